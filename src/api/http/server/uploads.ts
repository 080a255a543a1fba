/**
 * Reads the body of an upload as a stream. It is read only as fast as the route takes it, so it needs no memory limit.
 *
 * A large file takes longer than the server's limit for a whole request. An upload has a least speed instead.
 */
import type { IncomingMessage } from 'node:http';
import { HearsayError } from '../../../../crdts/errors/error.ts';

/** An upload fails if the node waits this long for `PROGRESS_BYTES`. A leaf's upload has the same limit. */
const STALL_MS = 90_000;
const PROGRESS_BYTES = 64_000;
/** How long the rest of a failed upload is discarded, so that the client can read the error. */
const DISCARD_MS = 10_000;

const uploading = new WeakSet<object>();

/** Whether the limit for a whole request does not apply to this connection now. */
export const isUploading = (socket: object): boolean => uploading.has(socket);

/**
 * Ends only if the whole body has arrived. Throws `InvalidRequest` if the client disconnects, `RequestTimeout`, or the
 * signal's reason. `proceed` sends 100 Continue.
 */
export async function* uploadOf(
  request: IncomingMessage,
  signal: AbortSignal,
  proceed: () => void,
): AsyncGenerator<Uint8Array, void> {
  const { socket } = request;
  if ((request.headers['content-encoding'] ?? 'identity') !== 'identity')
    throw new HearsayError('InvalidRequest', 'An upload cannot have a content encoding. Send the bytes as they are.');
  if (request.headers.expect !== undefined) proceed();
  uploading.add(socket);
  let [leftMs, leftBytes] = [STALL_MS, PROGRESS_BYTES];
  try {
    for (;;) {
      signal.throwIfAborted();
      if (request.destroyed && !request.readableEnded)
        throw new HearsayError('InvalidRequest', 'The upload was interrupted. Nothing was stored.');
      const chunk = request.read() as Buffer | null;
      if (chunk !== null) {
        leftBytes -= chunk.length;
        if (leftBytes <= 0) [leftMs, leftBytes] = [STALL_MS, PROGRESS_BYTES];
        yield chunk;
      } else if (request.complete) return;
      else if (leftMs <= 0) throw new HearsayError('RequestTimeout', 'The upload has stalled. Nothing was stored.');
      else leftMs -= await change(request, signal, leftMs);
    }
  } finally {
    uploading.delete(socket);
    if (!request.complete) setTimeout(() => request.complete || socket.destroy(), DISCARD_MS).unref();
  }
}

/** Waits until there may be something to read, or a reason to stop. Returns how long that took. */
function change(request: IncomingMessage, signal: AbortSignal, timeoutMs: number): Promise<number> {
  const beginMs = performance.now();
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer);
      request.off('readable', end).off('close', end);
      signal.removeEventListener('abort', end);
      resolve(performance.now() - beginMs);
    };
    const timer = setTimeout(end, timeoutMs);
    request.on('readable', end).on('close', end);
    signal.addEventListener('abort', end);
  });
}
