/**
 * Long waits: for a quorum, for a session, or for a node to leave.
 *
 * A response must not take too long to start. `fetch` in Node and Bun gives up after 300 s, and proxies after about a
 * minute. The client would then report `Unreachable` for a write that succeeded, and a caller that retried a counter
 * addition would add twice. A wait longer than the option `waitMaxMs` is therefore split into several requests. They
 * share an idempotency key, so the write is applied only once:
 *
 *     PUT …?w=all&timeoutMs=240000   idempotency-key: K   ──▶ QuorumNotReached, after 240 s
 *     PUT …?w=all&timeoutMs=240000   idempotency-key: K   ──▶ writes nothing; waits for the first write's quorum
 *     …                                                   ──▶ the first write's receipt, or the last error after `timeoutMs`
 *
 * This works with every `/v1` node. If the caller gives no idempotency key, one is generated. Nodes remember these keys
 * for 10 minutes, which is the longest timeout of a write.
 */
import { ClientError, type Sender, type SendOptions } from './http.ts';

/** Below the 300 s of `fetch`, with time for the answer to arrive. */
const WAIT_MAX_MS = 240_000;

/** Error codes that mean that the wait timed out. */
const TIME_IS_OVER: ReadonlySet<string> = new Set(['QuorumNotReached', 'Timeout', 'LeaveFailed']);

const OPERATION_HEADER = 'idempotency-key';

/**
 * The most idempotency keys that a node accepts in 10 minutes (src/quorum/operations.ts). ⚑ try-once: only an
 * `Overloaded` error with this limit guarantees that nothing was written. The node also returns `Overloaded` after a
 * write, if too many requests are waiting for a quorum.
 */
const NAMES_MAX = 100_000;

type Answered<Answer> = Promise<{ readonly json: Answer; readonly headers: { get(name: string): string | null } }>;

/** Like `sender.ask`, but supports a `timeoutMs` of any length. */
export async function ask<Answer extends object>(
  sender: Sender,
  method: string,
  path: string,
  options: SendOptions = {},
): Answered<Answer> {
  const waitMaxMs = Math.max(1, sender.options.waitMaxMs ?? WAIT_MAX_MS);
  const timeoutMs = timeoutOf(path, options);
  // NaN also takes this path, and the node rejects it.
  if (timeoutMs === undefined || !(timeoutMs > waitMaxMs)) return sender.ask<Answer>(method, path, options);
  const isWrite = path.startsWith('/v1/keys/') && method !== 'GET' && method !== 'HEAD';
  const isNamed = options.headers?.[OPERATION_HEADER] !== undefined;
  const named = isWrite && !isNamed ? { ...options.headers, [OPERATION_HEADER]: newName() } : options.headers;
  let refusal: ClientError | undefined;
  for (let leftMs = timeoutMs; leftMs >= 1; leftMs -= waitMaxMs) {
    const pieceMs = Math.min(waitMaxMs, leftMs);
    const beganMs = performance.now();
    try {
      return await sender.ask<Answer>(method, path, { ...withTimeout(options, pieceMs), headers: named });
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      const { code, facts } = error;
      // If the node has no room for another key, or a removal exceeds one batch, retry without a key and wait only
      // once.
      const cannotBeNamed = code === 'BatchTooLarge' || (code === 'Overloaded' && facts?.['limit'] === NAMES_MAX);
      if (refusal === undefined && cannotBeNamed && !isNamed)
        return sender.ask<Answer>(method, path, withTimeout(options, pieceMs));
      // An early error is not a timeout. If the write was already applied, report the quorum error, which says so.
      const hasWaited = TIME_IS_OVER.has(code) && performance.now() - beganMs >= 0.9 * pieceMs;
      if (!hasWaited) throw isWrite && refusal?.code === 'QuorumNotReached' ? refusal : error;
      refusal = error;
    }
  }
  throw refusal;
}

/** Returns the request's `timeoutMs`. It is in the body for `/v1/leave`, and otherwise in the query. */
function timeoutOf(path: string, { query, body }: SendOptions): number | undefined {
  const told = path === '/v1/leave' ? (body as { timeoutMs?: unknown } | undefined) : query;
  const timeoutMs = told?.timeoutMs;
  return typeof timeoutMs === 'number' ? timeoutMs : undefined;
}

function withTimeout({ query, body, ...options }: SendOptions, timeoutMs: number): SendOptions {
  const isInQuery = query?.['timeoutMs'] !== undefined;
  return {
    ...options,
    query: isInQuery ? { ...query, timeoutMs } : query,
    body: isInQuery || body === undefined ? body : { ...(body as object), timeoutMs },
    waitMs: timeoutMs,
  };
}

/** Browsers provide `randomUUID` only in secure contexts. */
const newName = (): string =>
  Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, '0')).join('');
