/** The result of a request, before it is sent over a connection or returned in process. */
import { frames, idOf } from './streams/events.ts';
import { type Problem, problemOf } from './problem.ts';
import type { Answer } from './route.ts';
import { MethodNotAllowed } from './routes.ts';

export interface Reply {
  readonly status: number;
  /** Lower-case names. Includes `content-type` but not `content-length`. */
  readonly headers: Readonly<Record<string, string>>;
  readonly answer: Answer;
  /** Set by `askFor`: whose share of the limits the answer uses. */
  readonly user?: string | undefined;
}

const HEADERS = {
  // A response is valid only at the time it is sent.
  'cache-control': 'no-store',
  'x-content-type-options': 'nosniff',
  // Stops pages of other sites from loading it, even in an image tag.
  'cross-origin-resource-policy': 'same-origin',
};

export function replyOf(answer: Answer, media = 'application/json'): Reply {
  const headers = 'headers' in answer ? answer.headers : {};
  return {
    status: ('bytes' in answer && answer.status) || 200,
    headers: { ...HEADERS, 'content-type': media, ...headers },
    answer,
  };
}

export function refusalOf(error: unknown): Reply {
  const problem: Problem = problemOf(error);
  const { status } = problem;
  const headers = {
    ...HEADERS,
    'content-type': 'application/problem+json',
    ...(error instanceof MethodNotAllowed && { allow: error.allowed.join(', ') }),
    ...(status === 401 && { 'www-authenticate': 'Bearer' }),
    ...(status === 503 && { 'retry-after': String(secondsUntilRetry(problem)) }),
    ...(status === 429 && { 'retry-after': '60' }),
    ...(problem.code === 'Closing' && { connection: 'close' }),
  };
  return { status, headers, answer: { json: problem } };
}

/** Most temporary errors pass within a second. Longer ones set `retryMs`. */
const secondsUntilRetry = ({ facts }: Problem): number =>
  Math.max(1, Math.ceil(Number(facts?.['retryMs'] ?? 0) / 1_000));

export const jsonText = (json: unknown): string => `${JSON.stringify(json)}\n`;

/** Converts a reply to a `fetch` response, for in-process clients. */
export function responseOf({ status, headers, answer }: Reply): Response {
  return new Response(status === 304 ? null : bodyOf(answer), { status, headers });
}

function bodyOf(answer: Answer): ReadableStream<Uint8Array> | Uint8Array<ArrayBuffer> | string {
  if ('json' in answer) return jsonText(answer.json);
  if ('text' in answer) return answer.text;
  if ('raw' in answer) return new Uint8Array(answer.raw);
  if ('shared' in answer) return Buffer.from(answer.shared).toString();
  return streamOf('bytes' in answer ? answer.bytes : framesOf(answer.events));
}

async function* framesOf(events: Extract<Answer, { events: unknown }>['events']): AsyncGenerator<Uint8Array> {
  for await (const event of events) yield Buffer.concat([idOf(event), frames.of(event)]);
}

/** Requests the next chunk only after the previous one is consumed. */
function streamOf(source: AsyncIterable<Uint8Array>): ReadableStream<Uint8Array> {
  const iterator = source[Symbol.asyncIterator]();
  return new ReadableStream<Uint8Array>(
    {
      async pull(controller) {
        const { done, value } = await iterator.next();
        if (done === true) controller.close();
        else controller.enqueue(value);
      },
      async cancel() {
        await iterator.return?.();
      },
    },
    { highWaterMark: 0 },
  );
}
