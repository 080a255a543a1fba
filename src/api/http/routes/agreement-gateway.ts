/**
 * A member's `Gateway` over HTTP. `hearsay/client` runs its own retries, renewals and workers on these routes, as the
 * library does on a member. The watch and the revision also serve callers of the routes in agreed.ts.
 */
import { encodeValue } from '../../../../crdts/types/register.ts';
import { userOf } from '../../../core/cluster/fair-share.ts';
import { checkName, checkOperation, checkRange } from '../../../core/protocol/agreement-check.ts';
import type { Answer as TryAnswer, Operation, RowKind } from '../../../core/protocol/agreement.ts';
import { gatewayOf, READ_CODES, requestIdOf, VIEW_CODES } from '../agreement/deciding.ts';
import { eventsOf, KIND, ROW, rowJson, WATCH_EVENTS } from '../agreement/rows.ts';
import { checkKey, checkMode } from '../server/callers.ts';
import { fromJson } from '../json.ts';
import { invalidRequest } from '../request.ts';
import { type Answer, type Call, json, type Route, type ServerEvent } from '../route.ts';
import { BOOLEAN, COUNT, ID, object, oneOf, orNull, TEXT } from '../schema.ts';
import { VALUE } from '../data/values.ts';

const KIND_PARAMETER = { schema: KIND, description: 'Agreed keys, leases, or the jobs of queues. Default: key.' };

const OPERATION = object({
  type: oneOf(...'read put acquire renew release enqueue claim extend ack nack requeue discard'.split(' ')),
  name: TEXT,
  'kind?': KIND,
  'job?': TEXT,
  'version?': { type: ['integer', 'null'] },
  'value?': VALUE,
  'owner?': TEXT,
  'ttlMs?': COUNT,
  'token?': { type: 'integer' },
  'delayMs?': COUNT,
  'attemptsMax?': COUNT,
  'error?': TEXT,
});

export const GATEWAY_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/v1/agreement/revision',
    summary: 'Get a recent revision, for the parameter `since`',
    needs: 'read',
    answer: json(object({ revision: COUNT })),
    codes: READ_CODES,
    handle: async (call) => ({ json: { revision: await (await gatewayOf(call)).since(call.signal()) } }),
  },
  {
    method: 'GET',
    path: '/v1/agreement/watch',
    /** A `revision` event ends each state. States may be skipped. */
    summary: "Stream agreed keys, leases or jobs from this member's view: first all, then their changes",
    needs: 'read',
    query: {
      kind: KIND_PARAMETER,
      prefix: { schema: TEXT, description: 'Watch only the names that begin with this text.' },
      exact: { schema: BOOLEAN, description: 'Watch only the name that equals `prefix`.' },
      once: { schema: BOOLEAN, description: 'End after the first `revision` event.' },
    },
    answer: { type: 'events', events: WATCH_EVENTS },
    codes: VIEW_CODES,
    handle: watch,
  },
  {
    method: 'POST',
    path: '/v1/agreement/tries',
    summary: 'For client libraries: make one try of an operation; all but `read` need write permission',
    needs: 'read',
    body: object({ id: ID, since: COUNT, operation: OPERATION }),
    answer: json(
      object({
        type: oneOf('outcome', 'unavailable', 'lost', 'forgotten', 'refused'),
        'isDone?': BOOLEAN,
        'revision?': COUNT,
        'row?': orNull(ROW),
        'reason?': TEXT,
        'code?': TEXT,
        'message?': TEXT,
      }),
    ),
    codes: [...VIEW_CODES, 'ValueTooDeep', 'ValueTooLarge'],
    handle: tryOnce,
  },
  {
    method: 'GET',
    path: '/v1/agreement/wait',
    summary: 'For client libraries: get one event once a key has changed, a lease is free, or a job is ready',
    needs: 'read',
    query: {
      kind: KIND_PARAMETER,
      name: { schema: TEXT, description: 'The key, the lease or the queue.' },
      after: { schema: COUNT, description: 'The revision at which the last try was refused. Default: 0.' },
    },
    answer: { type: 'events', events: { wake: object({}) } },
    codes: READ_CODES,
    handle: wait,
  },
];

async function watch(call: Call): Promise<Answer> {
  const { query, signal } = call;
  const gateway = await gatewayOf(call);
  const kind = query.text<RowKind>('kind') ?? 'key';
  const range = { kind, name: query.text('prefix') ?? '', isPrefix: !query.flag('exact') };
  checkRange(range);
  const ended = signal();
  // An error that comes before the response starts gets its own status.
  const first = await gateway.view(range, ended);
  return { events: untilAborted(eventsOf(query.flag('once') ? [first] : gateway.watch(range, ended)), ended) };
}

async function tryOnce(call: Call): Promise<Answer> {
  const { body, caller, signal } = call;
  const { value, ...fields } = body['operation'] as { type: Operation['type']; name: string; value?: unknown };
  const isChange = fields.type !== 'read';
  if (isChange) checkMode(caller, { needs: 'write' });
  checkKey(caller, fields.name, isChange);
  // A `put` without a value deletes.
  const absent = fields.type === 'put' && { value: null };
  const operation = { ...fields, ...(value === undefined ? absent : { value: encodeValue(fromJson(value)) }) };
  checkOperation(operation as Operation);
  const id = requestIdOf(caller, body['id'] as string, fields.name, fields.type);
  const gateway = await gatewayOf(call);
  // An error response means that the try was not executed, which is not certain once it is submitted.
  const answer = await gateway
    .submit({ id, since: body['since'] as number, operation: operation as Operation }, signal(), userOf(caller.token))
    .catch((): TryAnswer => ({ type: 'lost' }));
  return { json: answer.type === 'outcome' ? { ...answer, row: answer.row && rowJson(answer.row) } : answer };
}

/** It is a stream, so that a long wait has heartbeats, ends with its token, and takes no permit from ordinary requests. */
async function wait(call: Call): Promise<Answer> {
  const { query, caller, signal } = call;
  const name = query.text('name');
  if (name === undefined) throw invalidRequest("The query needs 'name'.");
  checkKey(caller, name, false);
  checkName(name);
  const gateway = await gatewayOf(call);
  const ended = signal();
  await gateway.since(ended);
  async function* wake(key: string): AsyncGenerator<ServerEvent> {
    await gateway.wait(query.text<RowKind>('kind') ?? 'key', key, query.number('after') ?? 0, ended);
    yield { event: 'wake', data: {} };
  }
  return { events: untilAborted(wake(name), ended) };
}

/** The gateway rejects when a stream's signal aborts, but that is how every stream ends. */
async function* untilAborted(events: AsyncIterable<ServerEvent>, signal: AbortSignal): AsyncGenerator<ServerEvent> {
  try {
    yield* events;
  } catch (error) {
    if (!signal.aborted) throw error;
  }
}
