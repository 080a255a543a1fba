/**
 * Consistency options of a request: the write quorum (`w`), the read quorum (`r`), the timeout, the session and the
 * idempotency key.
 *
 *     PUT /v1/keys/cart?w=quorum&timeoutMs=2000
 *     hearsay-session: 3q2-7w…            (or: new)
 *     idempotency-key: order-17
 *
 * If a request has the `hearsay-session` header, so does its response. The client sends that value, the session token,
 * with its next request, to this node or another.
 *
 * ⚑ error-session: an error response also carries the token, provided that the node had caught up with the session.
 * This matters because a write that fails to reach its quorum is not rolled back, and the session's next read must see
 * it.
 */
import { createHash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { Place } from '../../../crdts/handles/handles.ts';
import { Refusal } from '../../core/quorum/operations.ts';
import type { Level } from '../../core/protocol/terms.ts';
import { awaitsIndex } from '../../core/replica/rules/validation/reader.ts';
import type { Written } from '../types/hosts.ts';
import type { ApiPlaces, ApiSession, ApiView, Waiting } from '../types/api-store.ts';
import type { Json } from './json.ts';
import type { Parameters, Query } from './request.ts';
import { requestDigestOf } from './request-digest.ts';
import type { Answer, Call, Caller } from './route.ts';
import { BOOLEAN, integer, type Schema, TEXT } from './schema.ts';

/** The header value that starts a session. */
const NEW_SESSION = 'new';

/** The longest `timeoutMs`. A client will have given up by then. */
const TIMEOUT_MS_MAX = 600_000;

/** The interval at which a write is tried again while its rules wait for an index, and the default `timeoutMs`. */
const INDEX_POLL_MS = 50;
const INDEX_WAIT_MS = 5_000;

const LEVEL: Schema = {
  type: 'string',
  pattern: '^(one|two|three|quorum|all|[1-9][0-9]{0,5})$',
  description: 'one of one, two, three, quorum, all, or a number of members',
};

export const TIMEOUT_PARAMETER = {
  timeoutMs: {
    schema: integer(1, TIMEOUT_MS_MAX),
    description: 'How long to wait for other members, in milliseconds. Default: 5,000.',
  },
} satisfies Parameters;

export const WRITE_PARAMETERS = {
  w: {
    schema: LEVEL,
    description:
      'Write quorum: how many members, including this one, must store the write durably before the response.',
  },
  sloppy: {
    schema: BOOLEAN,
    description:
      'In a named space: members that are not holders count towards `w`, and this one stores the write if it reaches no holder.',
  },
  ...TIMEOUT_PARAMETER,
} satisfies Parameters;

export const READ_PARAMETERS = {
  r: {
    schema: LEVEL,
    description: 'Read quorum: before reading, pull what this many members have under the key, counting this one.',
  },
  ...TIMEOUT_PARAMETER,
} satisfies Parameters;

export const SESSION_HEADER = 'hearsay-session';
export const OPERATION_HEADER = 'idempotency-key';

export const READ_HEADERS = {
  [SESSION_HEADER]: {
    schema: TEXT,
    description:
      '`new`, or the value from the previous response. The node waits until it has everything that the session has read and written.',
  },
} satisfies Parameters;

export const WRITE_HEADERS = {
  ...READ_HEADERS,
  [OPERATION_HEADER]: {
    schema: { type: 'string', pattern: '^[ -~]{1,128}$', description: '1–128 ASCII characters' },
    description:
      'A write that is repeated with the same key within 10 minutes counts once. Another request with that key gets 422.',
  },
} satisfies Parameters;

export const SESSION_ANSWER = {
  [SESSION_HEADER]: {
    schema: TEXT,
    description: 'Present if the request had this header. Send it with the next request, to any member.',
  },
} satisfies Parameters;

/** Error codes of requests that use these options. */
export const DEMAND_CODES = [
  'InvalidSession',
  'QuorumImpossible',
  'QuorumNotReached',
  'SessionTooLarge',
  'StorageReadOnly',
  'Timeout',
];

type Asking = Pick<
  Call,
  'store' | 'space' | 'query' | 'headers' | 'signal' | 'caller' | 'requestId' | 'traceparent' | 'responseHeaders'
>;

/** The work to run once the preconditions are met. Its result becomes the response's `json`. */
type Work<Places> = (places: Places) => ResponseBody | Promise<ResponseBody>;
type ResponseBody = Json | object;

/**
 * Waits for the session and the read quorum, then reads. Throws `InvalidSession`, `Timeout`, `QuorumNotReached`,
 * `QuorumImpossible`.
 */
export async function reading(asking: Asking, key: string, read: Work<ApiPlaces>): Promise<Answer> {
  const { store, query } = asking;
  const r = levelOf(query, 'r');
  return inSession(asking, async () => {
    if (r !== undefined) await store.refresh(key, { r, ...waitingOf(asking) });
    return read(store);
  });
}

/** Waits for the session, then writes. `write` may run again if it has written nothing. Throws `InvalidSession`, `Timeout`, `NotReady`. */
export async function writing(asking: Call, write: Work<ApiView>): Promise<Answer> {
  const { store, query, headers, caller } = asking;
  const w = levelOf(query, 'w');
  const operationId = operationOf(caller, headers[OPERATION_HEADER]?.toString());
  return inSession(asking, () => {
    // A write that does not wait logs nothing, so it needs the request's scope only if it is traced.
    const isPlain =
      w === undefined && operationId === undefined && !query.has('timeoutMs') && asking.traceparent === undefined;
    const options: Waiting = isPlain ? {} : waitingOf(asking);
    const request = operationId === undefined ? undefined : requestDigestOf(asking);
    const scope = { ...options.scope, token: caller.token, request };
    const isSloppy = asking.space !== undefined && query.flag('sloppy');
    const places = store.with({ w, operationId, ...options, scope, ...(isSloppy && { sloppy: true }) });
    return whenIndexed(asking, () => write(places)).catch(markIfNotRun);
  });
}

/** The request is one write. If a full disk has refused that, the client may send it to another node. */
function markIfNotRun(error: unknown): never {
  if (!(error instanceof HearsayError) || error.code !== 'StorageFull' || error.facts['isRefused'] !== true)
    throw error;
  throw new HearsayError(error.code, error.message, { ...error.facts, hasRun: false });
}

/** Repeats a write, until the timeout, for as long as a rule needs an index that is being built. */
async function whenIndexed(asking: Asking, write: () => ResponseBody | Promise<ResponseBody>): Promise<ResponseBody> {
  const endMs = performance.now() + (asking.query.number('timeoutMs') ?? INDEX_WAIT_MS);
  for (;;) {
    try {
      return await write();
    } catch (error) {
      if (!awaitsIndex(error) || performance.now() >= endMs) throw error;
    }
    await sleep(INDEX_POLL_MS);
    asking.signal().throwIfAborted();
  }
}

/**
 * Waits for a write. If it fails with one of `codes`, an earlier attempt with the same idempotency key may be the cause.
 * The result is then that attempt's.
 */
export async function orEarlierAttempt(
  { headers }: Pick<Call, 'headers'>,
  places: ApiPlaces,
  codes: readonly string[],
  write: () => PromiseLike<Written>,
): Promise<Written> {
  try {
    return await write();
  } catch (error) {
    const mayBeRetry = headers[OPERATION_HEADER] !== undefined && error instanceof HearsayError;
    if (!mayBeRetry || !codes.includes(error.code)) throw error;
    const root = places.key('');
    // ⚑ try-once: no record has this path, so a retry succeeds only if the clock has the whole first attempt.
    return Place.hostOf(root).write([new Refusal(Place.prefixOf(root), error)]);
  }
}

async function inSession(asking: Asking, work: () => ResponseBody | Promise<ResponseBody>): Promise<Answer> {
  const session = await sessionOf(asking);
  const setSessionHeader = async (): Promise<void> => {
    if (session !== undefined) asking.responseHeaders[SESSION_HEADER] = await session.token();
  };
  try {
    const answer = { json: await work() };
    await setSessionHeader();
    return answer;
  } catch (error) {
    // If the session token fails too, report the original error.
    await setSessionHeader().catch(() => {});
    throw error;
  }
}

async function sessionOf(asking: Asking): Promise<ApiSession | undefined> {
  const text = asking.headers[SESSION_HEADER];
  if (text === undefined) return undefined;
  const token = text === NEW_SESSION ? undefined : String(text);
  return asking.store.session({ token, ...waitingOf(asking) });
}

/** Returns the timeout, the abort signal and the scope for logs and traces. */
export const waitingOf = ({ query, signal, requestId, traceparent }: Asking): Waiting => ({
  timeoutMs: query.number('timeoutMs'),
  signal: signal(),
  scope: { requestId, traceparent },
});

/** The schema has already validated the value. */
export function levelOf(query: Query, name: 'w' | 'r'): Level | undefined {
  const text = query.text<Exclude<Level, number>>(name);
  return text !== undefined && /^\d/.test(text) ? Number(text) : text;
}

/**
 * Scopes the idempotency key to the token, so that one client's key cannot suppress another client's write. A user
 * token's scope is its user, so that a retry with a renewed token is recognised. The result is the operation id, by
 * which other members find the stored record of an earlier attempt (src/core/quorum/operations.ts), so its
 * form must not change.
 */
export function operationOf({ token }: Caller, name: string | undefined): string | undefined {
  if (name === undefined || token === null) return name;
  // A user id has no control characters, so the line break is unambiguous.
  const [scope, text] = token.user === undefined ? [token.id, name] : ['user', `${token.user}\n${name}`];
  return `${scope} ${createHash('sha256').update(text).digest('base64url')}`;
}
