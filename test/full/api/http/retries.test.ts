/** Idempotency keys over HTTP: another request under a used key, and one request at two members. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { describe, expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import type { Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { openCluster, openMember } from '../../../support/features/spaces.ts';
import { afterEachTidy, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

async function send(store: Store, key: string, request: string, body?: unknown) {
  const [method, path] = request.split(' ') as [string, string];
  const response = await fetch(`${store.address}/v1/${path}`, {
    method,
    headers: { 'content-type': 'application/json', 'idempotency-key': key },
    body: typeof body === 'string' ? body : JSON.stringify(body),
  });
  return { ...((await response.json()) as { dots?: string[] }), status: response.status };
}

const REUSED = { status: 422, code: 'IdempotencyKeyReused' };
const take = (amount: number) => ({ key: 'cups', type: 'stock', op: 'take', amount });

/** Returns a connection that the member has accepted, and a keyed write to send over it. */
async function rawWrite(store: Store, path: string, value: string) {
  const socket = connect(store.port as number, '127.0.0.1');
  const head = `HTTP/1.1\r\nhost: 127.0.0.1:${store.port}\r\n`;
  socket.write(`GET /healthz ${head}\r\n`);
  await once(socket, 'data');
  const body = JSON.stringify({ value });
  const headers = `idempotency-key: k\r\ncontent-type: application/json\r\ncontent-length: ${body.length}`;
  return { socket, request: `PUT /v1/${path} ${head}${headers}\r\n\r\n${body}` };
}

test.each([
  ['destroy', 'keys/r'],
  ['resetAndDestroy', 'keys/r'],
  ['destroy', 'spaces/team/keys/r'],
] as const)('a stalled member drops a keyed write whose client has gone (%s, %s)', async (end, path) => {
  const store = await openMember();
  await store.spaces.enable();
  await send(store, 'first', `PUT ${path}`, { value: 'first' });
  const { socket, request } = await rawWrite(store, path, 'abandoned');
  socket.write(request);
  socket[end]();
  // The member runs in this process, so this stalls it.
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_000);
  await once(socket, 'close');
  await send(store, 'other', 'PUT keys/other', { value: 1 });
  // If the member had run the write, it would refuse this one for its key.
  expect(await send(store, 'k', `PUT ${path}`, { value: 'second' })).toMatchObject({ status: 200 });
});

test('without a stall, a member runs the keyed write of a client that has closed its sending side', async () => {
  const store = await openMember();
  // A busy machine may stall the member by itself.
  await eventually(async () => {
    const { socket, request } = await rawWrite(store, 'keys/r', 'sent');
    await once(socket.end(request).resume(), 'close');
    expect(store.register('r').get()).toBe('sent');
  });
});

describe('another request under a used key', () => {
  test.each(['member', 'leaf'] as const)('gets 422 from a %s, and a retry gets the first receipt', async (role) => {
    const member = await openMember();
    const store =
      role === 'member'
        ? member
        : await openStore({ role, storage: 'memory', listen: { port: 0 }, join: [member.address!] });
    await store.ready();
    const first = await send(store, 'k', 'PUT keys/a', { value: { x: 1, y: 2 } });
    expect(await send(store, 'k', 'PUT keys/a', { value: { x: 1, y: 3 } })).toMatchObject(REUSED);
    expect(await send(store, 'k', 'PUT keys/b', { value: { x: 1, y: 2 } })).toMatchObject(REUSED);
    expect(await send(store, 'k', 'PUT keys/a?field=f', { value: { x: 1, y: 2 } })).toMatchObject(REUSED);
    expect(await send(store, 'k', 'DELETE keys/a')).toMatchObject(REUSED);
    const retry = await send(store, 'k', 'PUT keys/a?w=one&timeoutMs=9000', '{ "value": {"y": 2, "x": 1} }');
    expect(retry).toMatchObject({ status: 200, dots: first.dots });
    expect([...store.keys()]).toEqual(['a']);
  });

  test('gets 422 from another member, also if it would be sold out', async () => {
    const [first, second] = (await openCluster(2)) as [Store, Store];
    await first.stock('cups').add(3);
    await send(first, 'k', 'POST batch?w=all', { operations: [take(2)] });
    for (const amount of [1, 5])
      expect(await send(second, 'k', 'POST batch', { operations: [take(amount)] })).toMatchObject(REUSED);
    expect(second.stock('cups').get()).toBe(1);
  });

  test('differs from the retry of a row, which has new defaults or fewer edits', async () => {
    const store = await openMember();
    const set = (field: string, value: unknown) => ({ field, type: 'register', op: 'set', value });
    const vote = { field: 'votes', type: 'counter', op: 'add', value: 1 };
    const write = async (op: string, ...edits: object[]) =>
      (await send(store, op, 'POST rows/tasks/1', { op, edits })).status;
    for (const at of [1, 2])
      expect(await write('insert', set('title', 'a'), { ...set('at', at), isDefault: true })).toBe(200);
    expect(await write('insert', set('title', 'b'))).toBe(422);
    expect([await write('update', set('title', 'c'), vote), await write('update', vote)]).toEqual([200, 200]);
    expect(await write('update', set('title', 'd'), vote)).toBe(422);
    expect(store.map('tasks/1').field('votes').counter().get()).toBe(1);
  });

  test('gets 422 for an agreed key', async () => {
    const store = await openMember({ dir: temporaryDir(), alone: true });
    await store.agreement.init();
    const { revision } = (await (await fetch(`${store.address}/v1/agreement/revision`)).json()) as { revision: number };
    const put = (value: number) => send(store, 'k', `PUT agreed/a?since=${revision}`, { value });
    expect([await put(1), await put(2), await put(1)]).toMatchObject([{ status: 200 }, REUSED, { status: 200 }]);
  });
});

test('a body that is too deep to hash gets the error of its value', async () => {
  const body = `{"value": ${'['.repeat(50_000)}${']'.repeat(50_000)}}`;
  expect(await send(await openMember(), 'k', 'PUT keys/a', body)).toMatchObject({ code: 'ValueTooDeep' });
});

test.each([undefined, 'shop'])('a sale that two members have confirmed counts once (space: %s)', async (name) => {
  const dirs = [temporaryDir(), temporaryDir()];
  const spaceOf = async (store: Store) => (name === undefined ? store : store.space(name));
  const members = await openCluster(2, { each: (i) => ({ dir: dirs[i] }) });
  for (const member of members) await (await spaceOf(member)).with({ w: 'all' }).stock('cups').add(50);
  // A member that closes keeps only what it has reserved.
  for (const member of members) await (await spaceOf(member)).stock('cups').reserve(1);
  for (const member of members) await member.close();
  const operations = [
    take(1),
    { key: 'takings', type: 'counter', op: 'add', amount: 6 },
    { key: 'queue', type: 'list', op: 'insert', value: 'tea' },
    { key: 'empties', type: 'stock', op: 'add', amount: 1 },
  ];
  for (const dir of dirs) {
    const alone = await openMember({ dir });
    const request = name === undefined ? 'POST batch' : `POST spaces/${name}/batch`;
    expect(await send(alone, 'order-1', request, { operations })).toMatchObject({ status: 200 });
    await alone.close();
  }
  const first = await openMember({ dir: dirs[0] });
  const second = await openMember({ dir: dirs[1] }, [first]);
  const data = await spaceOf(second);
  const books = () => [
    data.stock('cups').get(),
    data.counter('takings').get(),
    [...data.list('queue')],
    data.stock('empties').get(),
  ];
  await eventually(() => expect(books()).toEqual([99, 6, ['tea'], 2]));
  const where = name === undefined ? '"empties"' : '"empties" in the space "shop"';
  await eventually(async () => {
    const { warnings } = await new Client(second.address!).status();
    const texts = warnings?.filter(({ kind }) => kind === 'duplicate').map(({ text }) => text);
    expect(texts).toEqual([expect.stringContaining(`added 1 too many to the stock of ${where}.`)]);
  });
});
