/**
 * Forwards a request to a serving holder of its space (forwarded.ts answers it), and relays the response.
 *
 * Invariants: a request makes one hop, because a member never forwards a forwarded request. A write that may have run is
 * never sent to another holder. The client decides that, because even with an idempotency key, readers can see a
 * repeated write twice until the holders have met.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { FairShare, userOf } from '../../../core/cluster/fair-share.ts';
import type { ApiSpaces } from '../../types/api-spaces.ts';
import type { RawBody } from '../request.ts';
import { type Answer, type Call, isWrite, type Route, type ServerEvent } from '../route.ts';
import { type Message, MessagePipe } from './message-pipe.ts';
import {
  BYTES,
  CANCELLED,
  DONE,
  FAILURE,
  type Failure,
  type ForwardedRequest,
  type Head,
  jsonOf,
  NOT_RUN,
  PROCEED,
  REQUEST,
  writeJson,
} from './wire.ts';

/**
 * The codes with which a member closes a tunnel without running its request. Members of other releases send them too,
 * so they must not change. After any other code, a write that was sent in full may have run.
 */
const REFUSALS: ReadonlySet<string | undefined> = new Set([NOT_RUN, 'Refused', 'SpacesOff']);

/** The interval at which a waiting read checks whether its holder is suspected. */
const SUSPICION_CHECK_MS = 250;

/** The memory limit for the bodies of all requests that this process is forwarding. */
const BODIES_BYTES_MAX = 64 * 2 ** 20;
const bodies = new FairShare(BODIES_BYTES_MAX);

export interface Forwarding {
  readonly spaces: ApiSpaces;
  readonly space: string;
  readonly route: Route;
  readonly call: Call;
  readonly url: string;
  readonly body: () => RawBody | undefined;
}

/**
 * Tries `nodes` in order. Returns undefined if none answered, and the request has had no effect. Throws the holder's
 * error, `OutcomeUnknown`, `Overloaded`, or the reason of the call's signal.
 */
export async function forward(forwarding: Forwarding, nodes: readonly string[]): Promise<Answer | undefined> {
  if (nodes.length === 0) return undefined;
  const body = forwarding.body();
  const bytes = body?.bytes.length ?? 0;
  const claim = bodies.claim(userOf(forwarding.call.caller.token));
  if (!claim.take(bytes))
    throw new HearsayError('Overloaded', 'Too many large request bodies are being forwarded. Try again later.');
  try {
    return await tryEach(forwarding, nodes, body);
  } finally {
    claim.release();
  }
}

async function tryEach(forwarding: Forwarding, nodes: readonly string[], body?: RawBody): Promise<Answer | undefined> {
  const { spaces, space, route, call } = forwarding;
  const signal = call.signal();
  for (const [index, node] of nodes.entries()) {
    signal.throwIfAborted();
    const channel = spaces.tunnel(node, 'http', new Uint8Array());
    if (channel === undefined) continue;
    const pipe = new MessagePipe(channel);
    pipe.readFor(userOf(call.caller.token));
    const exchange = new Exchange(pipe, forwarding, signal);
    // A frozen holder keeps its link for a long time. A read need not wait for that.
    const giveUp = (): void => {
      if (!isWrite(route) && isOvertaken(forwarding, node, nodes.slice(index + 1))) exchange.end();
    };
    const timer = setInterval(giveUp, SUSPICION_CHECK_MS);
    const answer = await exchange.start(body).finally(() => clearInterval(timer));
    if (answer !== undefined) return answer;
    signal.throwIfAborted();
    if (isWrite(route) && exchange.mayHaveRun) throw outcomeUnknown(space);
    // The body cannot be read again for another holder.
    if (exchange.upload === 'begun') throw spaceUnavailable(space, 'Nothing was stored. Send the file again.');
  }
  signal.throwIfAborted();
  return undefined;
}

const outcomeUnknown = (space: string): HearsayError =>
  new HearsayError(
    'OutcomeUnknown',
    `The connection to a holder of the space ${JSON.stringify(space)} ended before it answered. The write may have been applied, and may appear only when that holder is back.`,
    { space },
  );

/** Whether one of the `untried` holders is now preferred to `node`, which means that `node` is suspected. */
function isOvertaken({ spaces, space }: Forwarding, node: string, untried: readonly string[]): boolean {
  try {
    const { nodes } = spaces.route(space);
    return nodes.slice(0, Math.max(0, nodes.indexOf(node))).some((other) => untried.includes(other));
  } catch {
    // The space was deleted or the store has closed. Either ends the request by itself.
    return false;
  }
}

/** One attempt at one holder. */
class Exchange {
  /** Set when `start` returns no answer. */
  mayHaveRun = false;
  upload: 'unread' | 'begun' | 'sent' = 'unread';
  readonly #pipe: MessagePipe;
  readonly #forwarding: Forwarding;
  readonly #signal: AbortSignal;

  constructor(pipe: MessagePipe, forwarding: Forwarding, signal: AbortSignal) {
    this.#pipe = pipe;
    this.#forwarding = forwarding;
    this.#signal = signal;
    signal.addEventListener('abort', this.end);
  }

  readonly end = (): void => {
    this.#signal.removeEventListener('abort', this.end);
    this.#pipe.close(CANCELLED);
  };

  /** Returns undefined if the channel closed before the response began, or before a whole one was complete. */
  async start(body: RawBody | undefined): Promise<Answer | undefined> {
    let answer: Answer | undefined;
    try {
      const isSent = await this.#send(body);
      answer = await this.#receive();
      const hasAll = this.#forwarding.route.hasUpload ? this.upload === 'sent' : isSent;
      this.mayHaveRun = hasAll && !REFUSALS.has(this.#pipe.closedAs);
      return answer;
    } finally {
      if (answer === undefined || 'raw' in answer) this.end();
    }
  }

  async #send(body: RawBody | undefined): Promise<boolean> {
    const { route, call, url } = this.#forwarding;
    const request: ForwardedRequest = {
      // A HEAD is forwarded as its route's GET, and this member omits the body. Only for a stream of bytes is the HEAD
      // itself forwarded, so that the holder does not send the stream.
      method: route.answer.type === 'bytes' ? call.method : route.method,
      url,
      headers: Object.fromEntries(forwardedHeadersOf(route).map((name) => [name, call.headers[name]])),
      token: call.caller.token,
      requestId: call.requestId,
      traceparent: call.traceparent,
      body: body && { media: body.media, isRaw: body.isRaw },
    };
    if (!(await writeJson(this.#pipe, REQUEST, request))) return false;
    return body === undefined || this.#pipe.write(BYTES, body.bytes);
  }

  /** Stops early if the channel closes. The holder's error is then the next message. */
  async #sendUpload(): Promise<void> {
    const { upload } = this.#forwarding.call;
    if (upload === undefined) throw new HearsayError('InvalidRequest', 'An upload needs an HTTP connection.');
    this.upload = 'begun';
    for await (const chunk of upload()) if (chunk.length > 0 && !(await this.#pipe.write(BYTES, chunk))) return;
    if (await this.#pipe.write(BYTES, new Uint8Array())) this.upload = 'sent';
  }

  async #receive(): Promise<Answer | undefined> {
    let first = await this.#next();
    if (first?.type === PROCEED) {
      await this.#sendUpload();
      first = await this.#next();
    }
    if (first === undefined) return undefined;
    const { kind, status, headers } = jsonOf<Head>(first);
    if (kind === 'bytes') return { bytes: this.#stream(({ bytes }) => bytes, false), status, headers };
    if (kind === 'events') return { events: this.#stream(eventOf, true) };
    // A write has run by now, but an `Overloaded` from this read would suggest that it has not. So the error is
    // dropped, and the caller throws `OutcomeUnknown`.
    const whole = await this.#pipe.read().catch((error: unknown) => {
      if (!isWrite(this.#forwarding.route)) throw error;
    });
    return whole === undefined ? undefined : { raw: whole.bytes, headers };
  }

  /** Throws the holder's error. */
  async #next(): Promise<Message | undefined> {
    const message = await this.#pipe.read();
    if (message?.type !== FAILURE) return message;
    const { problem, headers } = jsonOf<Failure>(message);
    Object.assign(this.#forwarding.call.responseHeaders, headers);
    const isOlder = problem.code === 'RouteUnknown';
    const detail = isOlder
      ? 'A holder of the space runs an older release without this route. Upgrade it.'
      : problem.detail;
    throw new HearsayError(problem.code, detail, problem.facts);
  }

  /** As with a local response, an abort ends events quietly, but must not make bytes look complete. */
  #stream<Item>(itemOf: (message: Message) => Item, endsQuietly: boolean): AsyncIterableIterator<Item> {
    const end = async (): Promise<IteratorResult<Item>> => {
      this.end();
      return { done: true, value: undefined };
    };
    const next = async (): Promise<IteratorResult<Item>> => {
      try {
        const message = await this.#next();
        if (message !== undefined) return { done: false, value: itemOf(message) };
        if (!endsQuietly) this.#signal.throwIfAborted();
        if (this.#signal.aborted || this.#pipe.closedAs === DONE) return await end();
        throw spaceUnavailable(this.#forwarding.space, 'Retry the request.');
      } catch (error) {
        this.end();
        throw error;
      }
    };
    const stream = { next, return: end, [Symbol.asyncIterator]: () => stream };
    return stream;
  }
}

function eventOf(message: Message): ServerEvent {
  const { event, data, id } = jsonOf<ServerEvent>(message);
  return { event, data, id, isIdKept: id !== undefined };
}

export const spaceUnavailable = (space: string, advice: string): HearsayError =>
  new HearsayError(
    'SpaceUnavailable',
    `This node cannot reach a member that serves the space ${JSON.stringify(space)}. ${advice}`,
    { space },
  );

/** The length of an upload lets the holder refuse a file that is too large before it is sent. */
function forwardedHeadersOf({ headers = {}, hasUpload }: Route): string[] {
  return [...Object.keys(headers), ...(hasUpload ? ['content-length'] : [])];
}
