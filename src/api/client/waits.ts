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
 * A later request can run on another node: through a load balancer, after a failover, or at another holder of a space.
 * That node may not know the key yet, so the requests also share a session. It makes the node wait for the first write.
 *
 * A browser sends a request again by itself if its reused connection breaks before the response. So there, every write gets a key.
 *
 * This works with every `/v1` node. If the caller gives no idempotency key, one is generated. Nodes remember these keys
 * for 10 minutes, which is the longest timeout of a write.
 */
import { type Answered, ClientError, type SendOptions } from './http.ts';
import { KEY_PATH, OPERATION_HEADER, type Sender, RESEND_KEY_START } from './sender.ts';

/** Below the 300 s of `fetch`, with time for the answer to arrive. */
const WAIT_MAX_MS = 240_000;

/** Error codes that mean that the wait timed out. */
const TIME_IS_OVER: ReadonlySet<string> = new Set(['QuorumNotReached', 'Timeout', 'LeaveFailed']);

export const SESSION_HEADER = 'hearsay-session';
/** The header value that starts a session. */
export const NEW_SESSION = 'new';

/** Reads that have a body. */
const READ_PATH = /^\/v1\/(spaces\/[^/]+\/)?(index|rows)$/;
/** Leaving, enabling spaces and deleting a space. Repeating them does nothing more. */
const IDEMPOTENT_PATH = /^\/v1\/(leave|spaces(\/[^/]+)?)$/;

/**
 * The most idempotency keys that a node accepts in 10 minutes (src/core/quorum/operations.ts). ⚑ try-once: only an
 * `Overloaded` error with this limit guarantees that nothing was written. The node also returns `Overloaded` after a
 * write, if too many requests are waiting for a quorum. The value must equal `OPERATIONS_MAX` in that file.
 */
const NAMES_MAX = 100_000;

/** Like `sender.ask`, but supports a `timeoutMs` of any length. A request that is unsafe to repeat is sent whole. */
export async function ask<Answer extends object>(
  sender: Sender,
  method: string,
  path: string,
  options: SendOptions = {},
): Promise<Answered<Answer>> {
  const waitMaxMs = Math.max(1, sender.options.waitMaxMs ?? WAIT_MAX_MS);
  const timeoutMs = timeoutOf(path, options);
  const isRead = method === 'GET' || method === 'HEAD';
  const isWrite = !isRead && KEY_PATH.test(path);
  const isRepeatable = isRead || isWrite || IDEMPOTENT_PATH.test(path) || READ_PATH.test(path);
  // NaN also takes this path, and the node rejects it.
  const isLong = timeoutMs !== undefined && timeoutMs > waitMaxMs && isRepeatable;
  const mayBeResent = isWrite && 'isSecureContext' in globalThis;
  if (!isLong && !mayBeResent) return sender.ask<Answer>(method, path, options);
  // Header names ignore case.
  const defined = Object.fromEntries(
    Object.entries(options.headers ?? {}).map(([name, value]) => [name.toLowerCase(), value]),
  );
  // If the node has no room for another key, or a removal exceeds one batch, the request is sent again without one.
  const needsNoKey = (error: unknown): boolean => defined[OPERATION_HEADER] === undefined && cannotHaveKey(error);
  if (!isLong) {
    const keyed = { ...options, headers: { [OPERATION_HEADER]: RESEND_KEY_START + newName(), ...defined } };
    return sender.ask<Answer>(method, path, keyed).catch((error: unknown) => {
      if (needsNoKey(error)) return sender.ask<Answer>(method, path, options);
      throw error;
    });
  }
  const headers: Record<string, string> = {
    ...(isWrite && { [OPERATION_HEADER]: newName(), [SESSION_HEADER]: NEW_SESSION }),
    ...defined,
  };
  let refusal: ClientError | undefined;
  for (let leftMs = timeoutMs; leftMs >= 1; leftMs -= waitMaxMs) {
    const piece = withTimeout(options, Math.min(waitMaxMs, leftMs));
    const beganMs = performance.now();
    try {
      return await sender.ask<Answer>(method, path, { ...piece, headers });
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      const { code } = error;
      // Without a key, it can wait only once.
      if (refusal === undefined && needsNoKey(error)) return sender.ask<Answer>(method, path, piece);
      // The write is done, and only the token failed, which the caller did not ask for. The key fetches the receipt.
      if (code === 'SessionTooLarge' && isWrite && defined[SESSION_HEADER] === undefined)
        return sender.ask<Answer>(method, path, {
          ...piece,
          headers: { ...defined, [OPERATION_HEADER]: headers[OPERATION_HEADER] as string },
        });
      // Once the write is applied, the quorum error says so, and no later error may hide that.
      if (!isWrite || refusal?.code !== 'QuorumNotReached' || code === 'QuorumNotReached') refusal = error;
      // An early error is not a timeout.
      if (!TIME_IS_OVER.has(code) || performance.now() - beganMs < 0.9 * (piece.waitMs as number)) break;
      if (!isWrite || code !== 'QuorumNotReached') continue;
      const session = error.headers?.get(SESSION_HEADER) ?? null;
      if (session === null) break;
      headers[SESSION_HEADER] = session;
    }
  }
  throw refusal;
}

const cannotHaveKey = (error: unknown): boolean =>
  error instanceof ClientError &&
  (error.code === 'BatchTooLarge' || (error.code === 'Overloaded' && error.facts?.['limit'] === NAMES_MAX));

/** Returns the request's `timeoutMs`. It is in the body for `/v1/leave`, and otherwise in the query. */
function timeoutOf(path: string, { query, body }: SendOptions): number | undefined {
  const parameters = path === '/v1/leave' ? (body as { timeoutMs?: unknown } | undefined) : query;
  const timeoutMs = parameters?.timeoutMs;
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
