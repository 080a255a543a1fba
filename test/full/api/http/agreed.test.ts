/** The HTTP routes of agreed keys, leases and queues. Every response is also checked against the OpenAPI document. */
import { expect, test } from 'vitest';
import { eventsOf } from '../../../../src/api/client/events.ts';
import { diagnose } from '../../../../src/api/diagnosis/diagnosis.ts';
import { documentOf } from '../../../../src/api/http/openapi.ts';
import { ROUTES } from '../../../../src/api/http/routes.ts';
import { runningNodeOf } from '../../../../src/api/types/running-node.ts';
import type { Store } from '../../../../src/index.ts';
import type { Status } from '../../../../src/api/types/responses.ts';
import type { VoterStatus } from '../../../../src/core/agreement/contract.ts';
import { countWaits, intercept, soleVoter } from '../../../support/agreement/agreed-http.ts';
import { Contract, type Document } from '../../../support/api/contract.ts';
import type { Answer } from '../../../support/api/http-fake.ts';
import { afterEachTidy, openStore, until } from '../../../support/stores.ts';

afterEachTidy();

const contract = new Contract(JSON.parse(JSON.stringify(documentOf(ROUTES))) as Document);

/** The response's JSON, with its status and `retry-after`. */
type Reply = Answer['json'];

function askerOf(store: Store, token?: string) {
  return async (request: string, body?: object, headers: Record<string, string> = {}): Promise<Reply> => {
    const [method = '', path = ''] = request.split(' ');
    const response = await fetch(`${store.address}${path}`, {
      method,
      headers: { 'content-type': 'application/json', ...(token && { authorization: `Bearer ${token}` }), ...headers },
      ...(body && { body: JSON.stringify(body) }),
    });
    const { status } = response;
    const json = (await response.json()) as object;
    const type = response.headers.get('content-type') ?? '';
    expect(contract.mismatchOf(contract.operationOf(method, path), { status, type, json }), request).toBeUndefined();
    return { ...json, status, retryAfter: response.headers.get('retry-after') };
  };
}

test('agreement is silent while it is off, and its errors name the command', async () => {
  const store = await openStore({ storage: 'memory', listen: { port: 0 } });
  const ask = askerOf(store);
  expect(await ask('GET /v1/status')).not.toHaveProperty('agreement');
  expect(JSON.stringify(await ask('GET /v1/doctor'))).not.toMatch(/agreement/i);
  expect(await store.metrics()).not.toContain('agreement');
  expect(await ask('GET /v1/agreement')).toMatchObject({ state: 'off' });
  const off = { status: 409, code: 'AgreementOff', detail: expect.stringContaining('hearsay agreement init') };
  expect(await ask('PUT /v1/agreed/a', { value: 1 })).toMatchObject(off);
  expect(await ask('GET /v1/agreed/a')).toMatchObject(off);
});

test('an operator turns it on, names the voters and recovers', async () => {
  const store = await openStore({ storage: 'memory', listen: { port: 0 } });
  const ask = askerOf(store);
  const { node } = store.status();
  const on = { state: 'available', leader: node, trustDisks: true, voters: [{ node, state: 'named' }] };
  expect(await ask('POST /v1/agreement/init', { trustDisks: true })).toMatchObject(on);
  expect(await ask('POST /v1/agreement/init', {})).toMatchObject({ status: 409, code: 'AgreementRefused' });
  expect(await ask('PUT /v1/agreement/voters', { voters: [node] })).toMatchObject(on);
  await ask('POST /v1/queues/mail', { op: 'add', value: 1 });
  expect(await ask('POST /v1/agreement/recover', { absent: [], above: 2 ** 50 })).toMatchObject({ state: 'available' });
  const { token } = await ask('POST /v1/leases/a', { op: 'acquire' });
  expect(token).toBeGreaterThan(2 ** 50);
  expect(await ask(`DELETE /v1/agreed/a?version=${token}`)).toMatchObject({ code: 'ValueChanged' });
  expect((await ask('GET /v1/status')).agreement).toMatchObject({ leases: [{ name: 'a', token }], queueCount: 1 });
  const metrics = await store.metrics();
  for (const line of ['state{state="available"} 1', 'leading 1', 'leases 1', 'jobs{state="ready"} 1'])
    expect(metrics).toContain(`\nhearsay_agreement_${line}\n`);
});

test('of concurrent creators exactly one wins, and versions guard later changes', async () => {
  const ask = askerOf(await soleVoter());
  const tries = await Promise.all([1, 2, 3, 4].map((value) => ask('PUT /v1/agreed/name:ann', { value, version: 0 })));
  expect(tries.map(({ status }) => status as number).toSorted((a, b) => a - b)).toEqual([200, 409, 409, 409]);
  const { version } = tries.find(({ status }) => status === 200)!;
  expect(tries.find(({ status }) => status === 409)).toMatchObject({ code: 'ValueChanged', facts: { version } });
  const value = { big: { $bigint: '12' }, none: null };
  const next = await ask('PUT /v1/agreed/name:ann', { value, version });
  expect(await ask('GET /v1/agreed/name:ann')).toMatchObject({ value, version: next.version, isPossiblyStale: false });
  expect(await ask('GET /v1/agreed/name:ann?local')).toMatchObject({ value, isPossiblyStale: true });
  expect(await ask(`DELETE /v1/agreed/name:ann?version=${version}`)).toMatchObject({ code: 'ValueChanged' });
  for (let i = 0; i < 2; i++)
    expect(await ask('DELETE /v1/agreed/name:ann')).toMatchObject({ status: 200, version: 0 });
  expect(await ask('GET /v1/agreed/name:ann')).toMatchObject({ status: 404 });
});

test('invalid input is refused with its cause', async () => {
  const ask = askerOf(await soleVoter());
  expect(await ask('PUT /v1/agreed/a', { value: 'x'.repeat(17_000) })).toMatchObject({ code: 'ValueTooLarge' });
  const names = { '~': 'KeyEmpty', 'a%00': 'InvalidKey', ['x'.repeat(513)]: 'KeyTooLong' };
  for (const [name, code] of Object.entries(names))
    expect(await ask(`PUT /v1/agreed/${name}`, { value: 1 })).toMatchObject({ status: 400, code });
  for (const body of [{ op: 'ack', job: 'a' }, { op: 'add' }, { op: 'add', value: 1, ttlMs: 500 }])
    expect(await ask('POST /v1/queues/q', body)).toMatchObject({ code: 'InvalidRequest' });
});

test('listings come in pages, and a value that cannot be decoded hides no other', async () => {
  const store = await soleVoter();
  const ask = askerOf(store);
  for (const name of ['k:b', 'k:a', 'other']) await ask(`PUT /v1/agreed/${name}`, { value: name });
  const gateway = await runningNodeOf(store)!.gateway!();
  const { signal } = new AbortController();
  const operation = { type: 'put', name: 'k:c', version: null, value: Uint8Array.of(0xff) } as const;
  await gateway.submit({ id: '0'.repeat(32), since: await gateway.since(signal), operation }, signal);
  const first = await ask('GET /v1/agreed?prefix=k:&limit=2');
  expect(first.items).toMatchObject([{ value: 'k:a' }, { value: 'k:b' }]);
  const second = await ask(`GET /v1/agreed?prefix=k:&after=${first.next}`);
  expect(second).toMatchObject({ items: [{ name: 'k:c', isDamaged: true }], next: null });
  for (const name of ['b', 'a', 'a']) await ask(`POST /v1/queues/${name}`, { op: 'add', value: 1 });
  expect(await ask('GET /v1/queues?limit=1')).toMatchObject({ items: [{ name: 'a', ready: 2 }], next: 'a' });
  expect(await ask('GET /v1/queues?after=a')).toMatchObject({ items: [{ name: 'b', ready: 1 }], next: null });
  const { next } = await ask('GET /v1/queues/a?limit=1');
  expect(await ask(`GET /v1/queues/a?after=${next}`)).toMatchObject({ items: [{ state: 'ready' }], next: null });
});

test('a watch sends all rows, then the changes', async () => {
  const store = await soleVoter();
  await store.agreed('k:a').set(1);
  const response = await fetch(`${store.address}/v1/agreement/watch?prefix=k:`);
  const events = eventsOf(response.body as AsyncIterable<Uint8Array>);
  const nextState = async (): Promise<object[]> => {
    for (const found: object[] = []; ; ) {
      const { event, data } = (await events.next()).value!;
      expect(contract.mismatchOfEvent(contract.operationOf('GET', '/v1/agreement/watch'), event, data)).toBeUndefined();
      if (event === 'revision') return found;
      found.push({ event, ...data });
    }
  };
  expect(await nextState()).toMatchObject([{ event: 'row', name: 'k:a', value: 1 }]);
  await store.agreed('other').set(0);
  await store.agreed('k:b').set(2);
  expect(await nextState()).toMatchObject([{ event: 'row', name: 'k:b', value: 2 }]);
  await store.agreed('k:a').delete();
  expect(await nextState()).toMatchObject([{ event: 'deleted', name: 'k:a' }]);
  await events.return();
});

test('a lease has one holder, and a waiter gets it with a greater token', async () => {
  const store = await soleVoter();
  const waits = await countWaits(store);
  const ask = askerOf(store);
  const lease = (body: object): Promise<Reply> => ask('POST /v1/leases/report', body);
  const { token } = await lease({ op: 'acquire', owner: 'first', ttlMs: 600_000 });
  const held = { status: 409, code: 'LockHeld', facts: { owner: 'first' } };
  expect(await lease({ op: 'acquire' })).toMatchObject(held);
  expect(await ask('GET /v1/leases/report')).toMatchObject({ owner: 'first', token });
  expect(await ask('GET /v1/leases')).toMatchObject({ items: [{ name: 'report', token }] });
  expect(await lease({ op: 'renew', token })).toMatchObject({ status: 200, token });
  const waiter = lease({ op: 'acquire', waitMs: 60_000 });
  await until(() => waits.count === 1);
  expect(await lease({ op: 'acquire', waitMs: 20 })).toMatchObject(held);
  expect(await lease({ op: 'release', token })).toMatchObject({ status: 200 });
  expect((await waiter).token).toBeGreaterThan(token);
  for (const op of ['renew', 'release']) expect(await lease({ op, token })).toMatchObject({ code: 'LeaseLost' });
});

test.each(['its client disconnects', 'the node closes'])('a wait for a lease ends when %s', async (cause) => {
  const store = await soleVoter();
  let waiting: AbortSignal | undefined;
  await intercept(store, (real) => ({
    wait: (kind, name, after, signal) => real.wait(kind, name, after, (waiting = signal)),
  }));
  await askerOf(store)('POST /v1/leases/report', { op: 'acquire', ttlMs: 600_000 });
  const client = new AbortController();
  const status = fetch(`${store.address}/v1/leases/report`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ op: 'acquire', waitMs: 60_000 }),
    signal: client.signal,
  }).then(
    (response) => response.status,
    () => null,
  );
  await until(() => waiting !== undefined);
  if (cause === 'the node closes') await store.close();
  else client.abort();
  await until(() => waiting?.aborted === true);
  expect(waiting?.reason).toMatchObject({ code: 'Closing' });
  expect(await status).toBe(client.signal.aborted ? null : 503);
});

test('a job is added once, claimed, returned, requeued and acknowledged', async () => {
  const store = await soleVoter();
  const waits = await countWaits(store);
  const ask = askerOf(store);
  const queue = (body: object): Promise<Reply> => ask('POST /v1/queues/mail', body);
  expect(await queue({ op: 'claim' })).toMatchObject({ status: 200, job: null });
  const waiter = queue({ op: 'claim', waitMs: 60_000 });
  await until(() => waits.count === 1);
  const added = { op: 'add', job: 'a', value: 'hi', attemptsMax: 1 };
  expect([await queue(added), await queue(added)]).toMatchObject([{ isAdded: true }, { isAdded: false }]);
  const { job, token, ...claimed } = await waiter;
  expect(claimed).toMatchObject({ value: 'hi', attempts: 1 });
  expect(await queue({ op: 'extend', job, token })).toMatchObject({ state: 'claimed' });
  expect(await queue({ op: 'requeue', job })).toMatchObject({ code: 'NotFound' });
  expect(await queue({ op: 'nack', job, token, error: 'é'.repeat(600) })).toMatchObject({ state: 'dead' });
  expect(await queue({ op: 'ack', job, token })).toMatchObject({ code: 'LeaseLost' });
  expect((await ask('GET /v1/queues/mail?state=dead')).items).toMatchObject([{ job, error: 'é'.repeat(256) }]);
  await queue({ op: 'requeue', job });
  expect(await queue({ op: 'ack', job, token: (await queue({ op: 'claim' })).token })).toMatchObject({ status: 200 });
  expect(await queue({ op: 'discard', job })).toMatchObject({ code: 'NotFound' });
});

test('a request that is repeated with its key and `since` runs once for each token', async () => {
  const store = await soleVoter();
  const [own, other] = [askerOf(store), askerOf(store, await store.createToken({ name: 'other', mode: 'write' }))];
  const { revision } = await own('GET /v1/agreement/revision');
  const add = (ask: typeof own, query = `?since=${revision}`): Promise<Reply> =>
    ask(`POST /v1/queues/mail${query}`, { op: 'add', value: 1 }, { 'idempotency-key': 'order-17' });
  const first = await add(own);
  await own('POST /v1/queues/mail', { op: 'discard', job: first.job });
  expect(await add(own)).toEqual(first);
  expect((await store.queue('mail').counts()).ready).toBe(0);
  expect((await add(other)).job).not.toBe(first.job);
  expect(await add(own, '')).toMatchObject({ code: 'InvalidRequest' });
  const ahead = await own('PUT /v1/agreed/a?since=999999', { value: 1 }, { 'idempotency-key': 'new' });
  expect(ahead).toMatchObject({ code: 'OutcomeUnknown' });
});

test('without a majority the request certainly failed, and may be repeated', async () => {
  const store = await soleVoter();
  await intercept(store, () => ({ submit: async () => ({ type: 'unavailable', reason: 'no leader' }) }));
  const reply = await askerOf(store)('PUT /v1/agreed/a?timeoutMs=50', { value: 1 });
  expect(reply).toMatchObject({ status: 503, code: 'NoMajority', retryAfter: '1' });
});

test('after a lost try every error is an unknown outcome, whose facts find the real one', async () => {
  const store = await soleVoter();
  const ask = askerOf(store);
  let tries = 0;
  await intercept(store, (real) => ({
    async submit(...values) {
      if (++tries === 2) return { type: 'refused', code: 'Overloaded', message: 'Too many requests.' };
      const answer = await real.submit(...values);
      return tries === 1 ? { type: 'lost' } : answer;
    },
  }));
  const create = { value: 1, version: 0 };
  const { facts, ...unknown } = await ask('PUT /v1/agreed/a', create);
  expect(unknown).toMatchObject({ status: 520, code: 'OutcomeUnknown', retryAfter: null });
  const repeated = await ask(`PUT /v1/agreed/a?since=${facts.since}`, create, {
    'idempotency-key': facts.idempotencyKey,
  });
  expect(repeated).toMatchObject({ status: 200, version: (await store.agreed('a').get()).version });
});

test("a token's mode and prefixes apply to tries, waits and the status", async () => {
  const store = await soleVoter();
  for (const name of ['own:1', 'secret']) await store.queue(name).add(1);
  await store.lease('secret').acquire();
  const ask = askerOf(store, await store.issueToken({ user: 'ann', write: ['own:'], read: ['shared:'] }));
  const reader = askerOf(store, await store.createToken({ name: 'reader', mode: 'read' }));
  const { revision: since } = await ask('GET /v1/agreement/revision');
  const tryAs = async (as: typeof ask, operation: object): Promise<unknown> =>
    (await as('POST /v1/agreement/tries', { id: '1'.repeat(32), since, operation })).status;
  const put = (name: string): object => ({ type: 'put', name, version: null, value: 1 });
  const read = (name: string): object => ({ type: 'read', kind: 'key', name });
  for (const operation of [put('own:1'), read('shared:1')]) expect(await tryAs(ask, operation)).toBe(200);
  for (const operation of [put('shared:1'), read('secret')]) expect(await tryAs(ask, operation)).toBe(403);
  expect([await tryAs(reader, read('own:1')), await tryAs(reader, put('own:1'))]).toEqual([200, 403]);
  expect(await ask('GET /v1/agreement/wait?name=secret')).toMatchObject({ status: 403 });
  expect(await ask('GET /v1/agreement')).toMatchObject({ leases: [], queues: [{ name: 'own:1' }] });
  for (const path of ['status', 'doctor']) expect(JSON.stringify(await ask(`GET /v1/${path}`))).not.toContain('secret');
});

test('the doctor names each problem of agreement', async () => {
  const { warnings: _, ...status } = (await askerOf(await soleVoter())('GET /v1/status')) as Status;
  const found = (change: object, states = 'named named named'): string[] => {
    const voters = states.split(' ').map((state, i) => ({ node: `v${i}`, state: state as VoterStatus['state'] }));
    const agreement = { ...status.agreement!, voters, ...change };
    return diagnose({ status: { ...status, agreement }, disk: null, openFilesMax: null })
      .filter(({ check, state }) => check === 'agreement' && state !== 'good')
      .map(({ state, text }) => `${state}: ${text}`);
  };
  const like = (...patterns: RegExp[]): unknown[] => patterns.map((pattern) => expect.stringMatching(pattern));
  expect(found({})).toEqual([]);
  expect(found({}, 'named named absent')).toEqual(like(/v2 is not connected/, /Do not restart.*until every voter/));
  expect(found({ trustDisks: true }, 'named named absent')).toEqual(like(/v2/, /Do not restart.*during the restart/));
  expect(found({}, 'named named restarted')).toEqual(like(/v2 has restarted/, /Do not restart/));
  expect(found({}, 'named named named named wiped')).toEqual(like(/^bad.*v4 has lost its voting state/));
  expect(found({}, 'named named recovering')).toEqual(like(/^bad.*v2.*unfinished recovery/, /until every voter/));
  expect(found({ state: 'unavailable', leader: null }, 'named absent')).toEqual(like(/^bad.*no leader/, /v1/));
  expect(found({ state: 'conflict' })).toEqual(like(/^bad.*bootstrapped twice/));
  expect(found({ bytes: 7 * 2 ** 20 })).toEqual(like(/87% full/));
  expect(found({ jobCounts: { dead: 2 }, queues: [{ name: 'mail', dead: 2 }] })).toEqual(like(/2 jobs.*in mail/));
  expect(found({ failure: { code: 'StorageFull', message: 'No space' } })).toEqual(like(/^bad.*StorageFull/));
});
