/**
 * What a request asks of other members, beyond this node's own copy: how many are to have a write (`w`), from how many a
 * read shall know (`r`), how long that may take, which session it goes on with, and under which name it can be repeated.
 *
 *     PUT /v1/keys/cart?w=quorum&timeoutMs=2000
 *     hearsay-session: 3q2-7w…            (or: new)
 *     idempotency-key: order-17
 *
 * A session's answer has the header again, with what the next request is to bring, to this node or to another one.
 * ⚑ error-session: so has an error that comes after the session was caught up with. A write that too few members have
 * acknowledged stays.
 */
import { createHash } from 'node:crypto';
import type { ApiPlaces, ApiSession, Level, Waiting } from './api-store.ts';
import type { Json } from './json.ts';
import type { Parameters, Query } from './request.ts';
import type { Answer, Call, Caller } from './route.ts';
import { integer, type Schema, TEXT } from './schema.ts';

/** The value of the header that begins a session. */
const NEW_SESSION = 'new';

/** A client that waits longer than this has given up. */
const TIMEOUT_MS_MAX = 600_000;

const LEVEL: Schema = {
  type: 'string',
  pattern: '^(one|two|three|quorum|all|[1-9][0-9]{0,5})$',
  description: 'one of one, two, three, quorum, all, or a number of members',
};

const TIMEOUT = {
  timeoutMs: {
    schema: integer(1, TIMEOUT_MS_MAX),
    description: 'How long to wait for other members, in milliseconds; default 5,000.',
  },
} satisfies Parameters;

export const WRITE_PARAMETERS = {
  w: { schema: LEVEL, description: 'How many members have it, durable, before the answer; this one included.' },
  ...TIMEOUT,
} satisfies Parameters;

export const READ_PARAMETERS = {
  r: { schema: LEVEL, description: 'First brings what so many members have under the key here.' },
  ...TIMEOUT,
} satisfies Parameters;

export const SESSION_HEADER = 'hearsay-session';
export const OPERATION_HEADER = 'idempotency-key';

export const READ_HEADERS = {
  [SESSION_HEADER]: {
    schema: TEXT,
    description:
      '`new`, or what the last answer had: waits until this node has all that the session has seen and written.',
  },
} satisfies Parameters;

export const WRITE_HEADERS = {
  ...READ_HEADERS,
  [OPERATION_HEADER]: {
    schema: { type: 'string', pattern: '^[ -~]{1,128}$', description: '1–128 characters of ASCII' },
    description: 'A write that is repeated under it within 10 minutes does nothing, and answers as the first.',
  },
} satisfies Parameters;

export const SESSION_ANSWER = {
  [SESSION_HEADER]: { schema: TEXT, description: 'Where there was one in the request: for the next, at any member.' },
} satisfies Parameters;

/** Codes of what a request that asks for others can end in. */
export const DEMAND_CODES = [
  'InvalidSession',
  'QuorumImpossible',
  'QuorumNotReached',
  'SessionTooLarge',
  'StorageReadOnly',
  'Timeout',
];

type Asking = Pick<Call, 'store' | 'query' | 'headers' | 'signal' | 'caller' | 'requestId' | 'traceparent' | 'told'>;

/** What to do once all that was asked for is here; resolves with the answer's `json`. */
type Work = (places: ApiPlaces) => Told | Promise<Told>;
type Told = Json | object;

/** Reads when it may be answered from here. Throws `InvalidSession`, `Timeout`, `QuorumNotReached`, `QuorumImpossible`. */
export async function reading(asking: Asking, key: string, read: Work): Promise<Answer> {
  const { store, query } = asking;
  const r = levelOf(query, 'r');
  return inSession(asking, async () => {
    if (r !== undefined) await store.refresh(key, { r, ...waitingOf(asking) });
    return read(store);
  });
}

/** Writes when that may be done here. Throws `InvalidSession`, `Timeout`. */
export async function writing(asking: Asking, write: Work): Promise<Answer> {
  const { store, query, headers, caller } = asking;
  const w = levelOf(query, 'w');
  const operationId = operationOf(caller, headers[OPERATION_HEADER]?.toString());
  return inSession(asking, () => {
    // What waits for nobody has nothing to tell of in a log, and where it is traced it says under whom.
    const isPlain =
      w === undefined && operationId === undefined && !query.has('timeoutMs') && asking.traceparent === undefined;
    return write(isPlain ? store : store.with({ w, operationId, ...waitingOf(asking) }));
  });
}

async function inSession(asking: Asking, work: () => Told | Promise<Told>): Promise<Answer> {
  const session = await sessionOf(asking);
  const tell = async (): Promise<void> => {
    if (session !== undefined) asking.told[SESSION_HEADER] = await session.token();
  };
  try {
    const answer = { json: await work() };
    await tell();
    return answer;
  } catch (error) {
    // Should there be no token either, the error says what is wrong.
    await tell().catch(() => {});
    throw error;
  }
}

async function sessionOf(asking: Asking): Promise<ApiSession | undefined> {
  const text = asking.headers[SESSION_HEADER];
  if (text === undefined) return undefined;
  const token = text === NEW_SESSION ? undefined : String(text);
  return asking.store.session({ token, ...waitingOf(asking) });
}

/** How long it may wait, until when, and on whose behalf. */
const waitingOf = ({ query, signal, requestId, traceparent }: Asking): Waiting => ({
  timeoutMs: query.number('timeoutMs'),
  signal: signal(),
  scope: { requestId, traceparent },
});

/** Its form has been checked. */
function levelOf(query: Query, name: 'w' | 'r'): Level | undefined {
  const text = query.text<Exclude<Level, number>>(name);
  return text !== undefined && /^\d/.test(text) ? Number(text) : text;
}

/** Each token has names of its own: nobody can take another's, and have its write taken for a repetition. */
function operationOf({ token }: Caller, name: string | undefined): string | undefined {
  if (name === undefined || token === null) return name;
  return `${token.id} ${createHash('sha256').update(name).digest('base64url')}`;
}
