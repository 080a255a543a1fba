/** The routes of agreed keys, leases and queues. Each has its own names, and a token's prefixes apply to all of them. */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { encodeValue } from '../../../../crdts/types/register.ts';
import { fitText } from '../../../core/protocol/agreement-check.ts';
import { ATTEMPTS_MAX, type JobRow, type Outcome, TTL_MS_MAX, TTL_MS_MIN } from '../../../core/protocol/agreement.ts';
import {
  CHANGE_CODES,
  CHANGE_HEADERS,
  CHANGE_PARAMETERS,
  decide,
  decideWithin,
  gatewayOf,
  READ_CODES,
  TIMEOUT_PARAMETER,
  VIEW_CODES,
  WAIT_MS_MAX,
} from '../agreement/deciding.ts';
import { QUEUE_DEPTH } from '../agreement/report.ts';
import { JOB_STATE, KIND, pageOf, ROW, ROW_FIELDS, rowJson } from '../agreement/rows.ts';
import { fromJson } from '../json.ts';
import { invalidRequest, type Parameters } from '../request.ts';
import { type Answer, type Body, type Call, json, type Route } from '../route.ts';
import { BOOLEAN, COUNT, integer, list, object, oneOf, orNull, type Schema, TEXT } from '../schema.ts';
import { VALUE } from '../data/values.ts';

/** The same defaults as in the library. */
const LEASE_MS = 10_000;
const VISIBILITY_MS = 30_000;
const ATTEMPTS = 5;
const LIMIT = 100;

const PAGING = {
  after: { schema: TEXT, description: 'The `next` value of the previous page.' },
  limit: { schema: integer(1, 1_000), description: 'The most items. Default: 100.' },
} satisfies Parameters;

const LISTING = {
  prefix: { schema: TEXT, description: 'List only the names that begin with this text.' },
  ...PAGING,
} satisfies Parameters;

const page = (item: Schema) => json(object({ revision: COUNT, items: list(item), next: orNull(TEXT) }));

const VERSION: Schema = {
  ...COUNT,
  description: 'Change the key only if it has this version. 0 means absent. Default: any version.',
};
const TTL: Schema = integer(TTL_MS_MIN, TTL_MS_MAX);
const WAIT: Schema = { ...integer(0, WAIT_MS_MAX), description: 'How long to wait, in milliseconds. Default: 0.' };

/** The fields that each operation takes. Those that end in `?` are optional. */
const LEASE_FIELDS = { acquire: ['owner?', 'ttlMs?', 'waitMs?'], renew: ['token'], release: ['token'] };
const QUEUE_FIELDS = {
  add: ['value', 'job?', 'delayMs?', 'attemptsMax?'],
  claim: ['owner?', 'ttlMs?', 'waitMs?'],
  extend: ['job', 'token'],
  ack: ['job', 'token'],
  nack: ['job', 'token', 'delayMs?', 'error?'],
  requeue: ['job'],
  discard: ['job'],
};

/** The response of a change has the fields of the row, if it still exists. */
const CHANGED = { name: TEXT, revision: COUNT, 'kind?': KIND, 'version?': COUNT, ...ROW_FIELDS, 'waitedMs?': COUNT };

const changing = { needs: 'write', query: CHANGE_PARAMETERS, headers: CHANGE_HEADERS } as const;

const reading = (kind: 'key' | 'lease', path: string, what: string): Route[] => [
  {
    method: 'GET',
    path,
    summary: `List ${what}s from this member's view, which may be stale`,
    needs: 'read',
    query: LISTING,
    answer: page(ROW),
    codes: VIEW_CODES,
    handle: (call) => listRows(call, kind),
  },
  {
    method: 'GET',
    path: `${path}/{key}`,
    summary: `Read one ${what}; the read is linearizable`,
    needs: 'read',
    query: {
      local: { schema: BOOLEAN, description: "Read this member's view, which needs no majority and may be stale." },
      ...TIMEOUT_PARAMETER,
    },
    answer: json(
      object({ kind: KIND, name: TEXT, version: COUNT, ...ROW_FIELDS, revision: COUNT, isPossiblyStale: BOOLEAN }),
    ),
    codes: [...READ_CODES, 'NotFound'],
    handle: (call) => readRow(call, kind, what),
  },
];

export const AGREED_ROUTES: readonly Route[] = [
  ...reading('key', '/v1/agreed', 'agreed key'),
  {
    ...changing,
    method: 'PUT',
    path: '/v1/agreed/{key}',
    /**
     * With `version`, it fails with `ValueChanged` unless the key has that version. Version 0 means that the key is
     * absent.
     */
    summary: 'Set an agreed key, optionally only if it has a given version',
    body: object({ value: VALUE, 'version?': VERSION }),
    answer: json(object({ name: TEXT, version: COUNT, revision: COUNT })),
    codes: [...CHANGE_CODES, 'ValueChanged'],
    handle: (call) => put(call, call.body['version'] as number | undefined, valueIn(call.body)),
  },
  {
    ...changing,
    method: 'DELETE',
    path: '/v1/agreed/{key}',
    /** `version` works as for `PUT`. Without it, an absent key gives `isMissing`. */
    summary: 'Delete an agreed key, optionally only if it has a given version',
    query: { version: { schema: COUNT, description: VERSION.description as string }, ...CHANGE_PARAMETERS },
    answer: json(object({ name: TEXT, version: COUNT, revision: COUNT, 'isMissing?': BOOLEAN })),
    codes: [...CHANGE_CODES, 'ValueChanged'],
    handle: (call) => put(call, call.query.number('version'), null),
  },
  ...reading('lease', '/v1/leases', 'held lease'),
  {
    ...changing,
    method: 'POST',
    path: '/v1/leases/{key}',
    /**
     * - `acquire` takes `owner`, `ttlMs` (default 10,000) and `waitMs`. It returns the fencing `token`, or fails with
     *   `LockHeld`.
     * - `renew` and `release` need `token`. They fail with `LeaseLost` if the token does not hold the lease.
     *
     * The node does not renew a lease or a claim for you. Trust it for 90% of `ttlMs`, counted from when you first sent
     * the request, plus the response's `waitedMs`. Renew it after a third.
     */
    summary: 'Acquire, renew or release a lease',
    body: object(
      {
        op: oneOf(...Object.keys(LEASE_FIELDS)),
        'owner?': TEXT,
        'ttlMs?': TTL,
        'waitMs?': WAIT,
        'token?': COUNT,
      },
      {
        examples: [
          { op: 'acquire', ttlMs: 30_000 },
          { op: 'renew', token: 42 },
        ],
      },
    ),
    answer: json(object(CHANGED)),
    codes: [...CHANGE_CODES, 'LockHeld', 'LeaseLost'],
    handle: changeLease,
  },
  {
    method: 'GET',
    path: '/v1/queues',
    summary: "List the queues that have jobs, with their depths, from this member's view",
    needs: 'read',
    query: LISTING,
    answer: page(QUEUE_DEPTH),
    codes: VIEW_CODES,
    handle: listQueues,
  },
  {
    method: 'GET',
    path: '/v1/queues/{key}',
    summary: "List the jobs of a queue, oldest first, from this member's view",
    needs: 'read',
    query: {
      state: { schema: JOB_STATE, description: 'List only the jobs in this state.' },
      ...PAGING,
      after: { ...PAGING.after, schema: COUNT },
    },
    answer: page(ROW),
    codes: VIEW_CODES,
    handle: listJobs,
  },
  {
    ...changing,
    method: 'POST',
    path: '/v1/queues/{key}',
    /**
     * - `add` needs `value`, and takes `job`, `delayMs` and `attemptsMax` (default 5). It returns the id in `job`.
     *   `isAdded` is false if the queue already has that id.
     * - `claim` takes `owner`, `ttlMs` (default 30,000) and `waitMs`. It returns `job`, `value`, `token` and
     *   `attempts`. `job` is null if none is ready. Renew a claim like a lease.
     * - `extend` and `ack` need `job` and `token`. They restart the timeout, or delete the job. They fail with
     *   `LeaseLost` if the claim has ended. `ack` also works after expiry, until the next claim.
     * - `nack` needs `job` and `token`, and takes `delayMs` and `error`. The job is ready again after the delay, or
     *   dead after its last attempt.
     * - `requeue` and `discard` need `job`. They make a dead job ready, or delete any job. They fail with `NotFound` if
     *   there is none.
     */
    summary: 'Add, claim, extend, acknowledge, return, requeue or discard a job',
    body: object(
      {
        op: oneOf(...Object.keys(QUEUE_FIELDS)),
        'job?': { ...TEXT, description: 'The id of the job. `add` generates one by default.' },
        'value?': VALUE,
        'delayMs?': integer(0, TTL_MS_MAX),
        'attemptsMax?': integer(1, ATTEMPTS_MAX),
        'owner?': TEXT,
        'ttlMs?': { ...TTL, description: 'The visibility timeout. Default: 30,000.' },
        'waitMs?': WAIT,
        'token?': COUNT,
        'error?': TEXT,
      },
      {
        examples: [
          { op: 'add', value: { to: 'ann' } },
          { op: 'claim', waitMs: 30_000 },
          { op: 'ack', job: 'welcome', token: 42 },
        ],
      },
    ),
    answer: json(object({ ...CHANGED, 'job?': orNull(TEXT), 'isAdded?': BOOLEAN })),
    codes: [...CHANGE_CODES, 'LeaseLost', 'NotFound'],
    handle: changeQueue,
  },
];

// ---------------------------------------------------------------- reading

async function readRow(call: Call, kind: 'key' | 'lease', what: string): Promise<Answer> {
  const { part: name, query, signal } = call;
  const isLocal = query.flag('local');
  const { revision, row } = isLocal
    ? await (await gatewayOf(call)).view({ kind, name }, signal()).then((view) => ({ ...view, row: view.rows[0] }))
    : await decide(call, () => ({ type: 'read', kind, name }));
  if (!row) throw new HearsayError('NotFound', `There is no ${what} ${JSON.stringify(name)}.`, { revision });
  return { json: { ...rowJson(row), revision, isPossiblyStale: isLocal } };
}

/** Returns the rows under the request's prefix and after its cursor, sorted in the order that the cursor uses. */
async function rowsAfter(call: Call, kind: 'key' | 'lease' | 'job') {
  const { query, signal } = call;
  const range = { kind, name: query.text('prefix') ?? '', isPrefix: true };
  const { revision, rows } = await (await gatewayOf(call)).view(range, signal());
  const after = query.text('after');
  const later = after === undefined ? rows : rows.filter(({ name }) => name > after);
  return { revision, rows: later.toSorted((a, b) => Number(a.name > b.name) - Number(a.name < b.name)) };
}

async function listRows(call: Call, kind: 'key' | 'lease'): Promise<Answer> {
  const { revision, rows } = await rowsAfter(call, kind);
  return { json: { revision, ...pageOf(rows, call.query.number('limit') ?? LIMIT, ({ name }) => name) } };
}

async function listQueues(call: Call): Promise<Answer> {
  const { revision, rows } = await rowsAfter(call, 'job');
  const items: ({ name: string } & Record<JobRow['state'], number>)[] = [];
  for (const { name, state } of rows as JobRow[]) {
    let last = items.at(-1);
    if (last?.name !== name) {
      if (items.length === (call.query.number('limit') ?? LIMIT))
        return { json: { revision, items, next: last?.name } };
      items.push((last = { name, delayed: 0, ready: 0, claimed: 0, dead: 0 }));
    }
    last[state]++;
  }
  return { json: { revision, items, next: null } };
}

async function listJobs(call: Call): Promise<Answer> {
  const { part: name, query, signal } = call;
  const { revision, rows } = await (await gatewayOf(call)).view({ kind: 'job', name }, signal());
  const [after = -1, wanted] = [query.number('after'), query.text('state')];
  const jobs = (rows as readonly JobRow[])
    .filter(({ added, state }) => added > after && state === (wanted ?? state))
    .toSorted((a, b) => a.added - b.added);
  return { json: { revision, ...pageOf(jobs, query.number('limit') ?? LIMIT, ({ added }) => String(added)) } };
}

// ---------------------------------------------------------------- changing

const valueIn = (body: Body): Uint8Array => encodeValue(fromJson(body['value']));

async function put(call: Call, expected: number | undefined, value: Uint8Array | null): Promise<Answer> {
  const name = call.part;
  const { isDone, revision, row } = await decide(call, () => ({ type: 'put', name, version: expected ?? null, value }));
  // Without a version nothing is compared, and deleting an absent key succeeds.
  if (isDone || expected === undefined)
    return { json: { name, version: value === null ? 0 : revision, revision, ...(!isDone && { isMissing: true }) } };
  const version = row?.version ?? 0;
  const found = row === null ? 'does not exist' : `has version ${version}`;
  const text = `The agreed key ${JSON.stringify(name)} ${found}. Expected ${expected === 0 ? 'no such key' : `version ${expected}`}.`;
  throw new HearsayError('ValueChanged', text, { version, revision });
}

interface Fields {
  readonly job: string;
  readonly token: number;
  readonly owner?: string;
  readonly ttlMs?: number;
  readonly waitMs?: number;
  readonly delayMs?: number;
  readonly attemptsMax?: number;
  readonly error?: string;
}

/** Throws `InvalidRequest` if the body lacks a field that its operation needs, or has one that it would ignore. */
function fieldsOf<Op extends string>(body: Body, all: Readonly<Record<Op, readonly string[]>>): Fields & { op: Op } {
  const op = body['op'] as Op;
  const missing = all[op].find((field) => !field.endsWith('?') && body[field] === undefined);
  if (missing !== undefined) throw invalidRequest(`'${op}' needs '${missing}' in the body.`);
  const allowed = all[op].map((field) => field.replace('?', ''));
  const extra = Object.keys(body).find((field) => field !== 'op' && !allowed.includes(field));
  if (extra !== undefined) throw invalidRequest(`'${op}' does not take '${extra}'. It takes: ${allowed.join(', ')}.`);
  return body as unknown as Fields & { op: Op };
}

const ownerOf = ({ caller, from }: Call): string => caller.token?.user ?? (from || 'localhost');

const changed = (name: string, { revision, row }: Outcome, more: object = {}): Answer => ({
  json: { name, ...(row && rowJson(row)), revision, ...more },
});

/** A repeated request gets the row as it is now, which may have expired or have another holder. */
function checkHeld({ isDone, row, revision }: Outcome, token: number, what: string): void {
  if (!isDone || row === null || row.kind === 'key' || row.token !== token) throw lost(what, token, revision);
}

const lost = (what: string, token: number, revision: number): HearsayError =>
  new HearsayError('LeaseLost', `Token ${token} does not hold ${what}. It has expired or was released.`, { revision });

async function changeLease(call: Call): Promise<Answer> {
  const name = call.part;
  const what = `the lease ${JSON.stringify(name)}`;
  const { op, token, owner = ownerOf(call), ttlMs = LEASE_MS, waitMs = 0 } = fieldsOf(call.body, LEASE_FIELDS);
  if (op !== 'acquire') {
    const outcome = await decide(call, () => ({ type: op, name, token }));
    if (op === 'renew') checkHeld(outcome, token, what);
    else if (!outcome.isDone) throw lost(what, token, outcome.revision);
    return changed(name, op === 'renew' ? outcome : { ...outcome, row: null });
  }
  const outcome = await decideWithin(call, { type: op, name, owner, ttlMs }, waitMs);
  const { isDone, revision, row, waitedMs } = outcome;
  if (!isDone) {
    const holder = row?.kind === 'lease' ? row.owner : undefined;
    const text = `The lease ${JSON.stringify(name)} is held${holder === undefined ? '' : ` by ${JSON.stringify(holder)}`}.`;
    throw new HearsayError('LockHeld', text, { owner: holder, revision });
  }
  checkHeld(outcome, revision, what);
  return changed(name, outcome, { waitedMs });
}

async function changeQueue(call: Call): Promise<Answer> {
  const name = call.part;
  const fields = fieldsOf(call.body, QUEUE_FIELDS);
  const { op, token, delayMs = 0, attemptsMax = ATTEMPTS, error = '' } = fields;
  let { job } = fields;
  if (op === 'add') {
    const value = valueIn(call.body);
    const { isDone, revision } = await decide(call, (id) => ({
      type: 'enqueue',
      name,
      job: (job ??= id()),
      value,
      delayMs,
      attemptsMax,
    }));
    return { json: { name, job, isAdded: isDone, revision } };
  }
  if (op === 'claim') {
    const { owner = ownerOf(call), ttlMs = VISIBILITY_MS, waitMs = 0 } = fields;
    const outcome = await decideWithin(call, { type: op, name, owner, ttlMs }, waitMs);
    if (!outcome.isDone) return { json: { name, job: null, revision: outcome.revision } };
    checkHeld(outcome, outcome.revision, 'the job that it claimed');
    return changed(name, outcome, { waitedMs: outcome.waitedMs });
  }
  const what = `job ${JSON.stringify(job)} in the queue ${JSON.stringify(name)}`;
  if (op === 'requeue' || op === 'discard') {
    const { isDone, revision } = await decide(call, () => ({ type: op, name, job }));
    if (isDone) return { json: { name, job, revision } };
    throw new HearsayError('NotFound', `There is no ${op === 'requeue' ? 'dead ' : ''}${what}.`, { revision });
  }
  const outcome = await decide(call, () =>
    op === 'nack' ? { type: op, name, job, token, delayMs, error: fitText(error) } : { type: op, name, job, token },
  );
  if (op === 'extend') checkHeld(outcome, token, what);
  else if (!outcome.isDone) throw lost(what, token, outcome.revision);
  return changed(name, op === 'ack' ? { ...outcome, row: null } : outcome, { job });
}
