/** The holder's side of a forwarded request (forwarding.ts): reads it from its tunnel, and writes the response. */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { userOf } from '../../../core/cluster/fair-share.ts';
import { unlessAborted } from '../../../platform/system/abort.ts';
import { pump } from '../streams/events.ts';
import { problemOf } from '../problem.ts';
import { jsonText, type Reply } from '../reply.ts';
import type { RawBody } from '../request.ts';
import type { MessagePipe } from './message-pipe.ts';
import {
  BYTES,
  EVENT,
  FAILURE,
  type Failure,
  type ForwardedRequest,
  HEAD,
  type Head,
  jsonOf,
  PROCEED,
  REQUEST,
  writeJson,
} from './wire.ts';

export interface Received {
  readonly request: ForwardedRequest;
  readonly body: RawBody | undefined;
}

/** Returns undefined if the channel closed first. Throws `Overloaded`. */
export async function readRequest(pipe: MessagePipe): Promise<Received | undefined> {
  const first = await pipe.read();
  if (first?.type !== REQUEST) return undefined;
  const request = jsonOf<ForwardedRequest>(first);
  pipe.readFor(userOf(request.token));
  if (request.body === undefined) return { request, body: undefined };
  const second = await pipe.read();
  return second && { request, body: { ...request.body, bytes: second.bytes } };
}

/** Ends only if the whole upload has arrived. */
export async function* readUpload(pipe: MessagePipe, signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
  await pipe.write(PROCEED, new Uint8Array());
  for (;;) {
    const message = await unlessAborted(pipe.read(), signal);
    if (message?.type !== BYTES) throw new HearsayError('InvalidRequest', 'The upload was interrupted.');
    if (message.bytes.length === 0) return;
    yield message.bytes;
  }
}

/** Resolves when the response has been written in full or the channel has closed. `gone` stops a stream. */
export async function writeReply(
  pipe: MessagePipe,
  { status, headers, answer }: Reply,
  gone: AbortController,
): Promise<void> {
  const kind = 'events' in answer ? 'events' : 'bytes' in answer ? 'bytes' : 'whole';
  await writeJson(pipe, HEAD, { kind, status, headers } satisfies Head);
  if ('events' in answer)
    return pump(answer.events, gone, (each, hasId) =>
      writeJson(pipe, EVENT, { event: each.event, data: each.data, id: hasId ? each.id : undefined }),
    );
  if ('bytes' in answer) {
    for await (const chunk of answer.bytes) {
      if (!(await pipe.write(BYTES, chunk))) return;
      if (gone.signal.aborted) throw new HearsayError('Closing', 'The holder ended the response. Retry the request.');
    }
    return;
  }
  if ('raw' in answer || 'shared' in answer) await pipe.write(BYTES, 'raw' in answer ? answer.raw : answer.shared);
  else await pipe.write(BYTES, Buffer.from('text' in answer ? answer.text : jsonText(answer.json)));
}

export const writeFailure = (pipe: MessagePipe, error: unknown, headers: Failure['headers']): Promise<boolean> =>
  writeJson(pipe, FAILURE, { problem: problemOf(error), headers } satisfies Failure);
