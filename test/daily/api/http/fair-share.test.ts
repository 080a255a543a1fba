/** One user takes all of an HTTP limit on a running member, each time with a new token. Another user is still served. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { expect, test } from 'vitest';
import { encodeValue } from '../../../../crdts/types/register.ts';
import { createApi } from '../../../../src/api/http/api.ts';
import { gatewayOf } from '../../../../src/api/http/agreement/deciding.ts';
import { frames } from '../../../../src/api/http/streams/events.ts';
import { BODY_BYTES_MAX } from '../../../../src/api/http/json.ts';
import { createHttpServer, listen } from '../../../../src/api/http/server/server.ts';
import { generateKey, issueToken, type Store } from '../../../../src/index.ts';
import { OPERATIONS_MAX } from '../../../../src/core/quorum/operations.ts';
import { countWaits } from '../../../support/agreement/agreed-http.ts';
import { isThorough } from '../../../support/effort.ts';
import { eventually } from '../../../support/eventually.ts';
import { FaultStorage } from '../../../support/storage/fault-storage.ts';
import { allOf, ask, EventReader, type Sent } from '../../../support/api/http-fake.ts';
import { type ClusterOptions, holdersOf, openCluster, openMember } from '../../../support/features/spaces.ts';
import { afterEachTidy, later } from '../../../support/stores.ts';

afterEachTidy();

const key = generateKey();
const times = <T>(count: number, make: (i: number) => T): T[] => Array.from({ length: count }, (_, i) => make(i));
const portOf = ({ address }: Store): number => Number(new URL(address as string).port);
const as = (user: string): { authorization: string } => {
  const spaces = [{ prefix: '', mode: 'write' }] as const;
  return { authorization: `Bearer ${issueToken(key, { user, write: [''], spaces })}` };
};

const PUT = { method: 'PUT', body: { value: 1 } };
const statusOf = async (member: Store, user: string, path: string, sent: Sent = {}): Promise<number> =>
  (await ask(portOf(member), path, { ...sent, headers: { ...sent.headers, ...as(user) } })).status;

const gauge = async (member: Store, name: string): Promise<number> =>
  Number(new RegExp(`^hearsay_http_${name} (\\d+)`, 'm').exec(await member.metrics())?.[1]);

const headOf = (user: string, line: string, bodyBytes = 0): string =>
  `${line} HTTP/1.1\r\nhost: localhost\r\nauthorization: ${as(user).authorization}\r\n` +
  `content-type: application/json\r\ncontent-length: ${bodyBytes}\r\n\r\n`;

/** A connection that sends `text` and reads nothing. */
function raw(port: number, text = ''): Socket {
  const socket = connect(port, '127.0.0.1').on('error', () => {});
  later(() => socket.destroy());
  socket.write(text);
  return socket;
}

async function watch(member: Store, user: string, path = '/v1/watch'): Promise<EventReader> {
  const reader = new EventReader({ port: portOf(member) }, path, as(user));
  later(reader.close);
  await reader.status;
  return reader;
}

/** A member on which every request for a quorum waits. */
async function withoutQuorum(options: ClusterOptions = {}): Promise<Store> {
  const [member, other] = (await openCluster(2, { key, ...options })) as [Store, Store];
  await other.close();
  return member;
}

test('a user who fills the limit on requests with waits for a quorum does not block others', async () => {
  const member = await withoutQuorum();
  raw(portOf(member), headOf('ann', 'GET /v1/keys/a?r=all&timeoutMs=600000').repeat(1_024));
  await eventually(async () => expect(await gauge(member, 'under_way')).toBe(1_024));
  expect(await statusOf(member, 'bob', '/v1/keys/a?r=all&timeoutMs=1')).toBe(504);
  expect(await statusOf(member, 'ann', '/v1/keys/a', PUT)).toBe(503);
  expect(await statusOf(member, 'bob', '/v1/keys/a', PUT)).toBe(200);
  expect((await ask(portOf(member), '/v1/status')).status).toBe(200);
});

test('at the limit on streams, the oldest watch of the user who holds most ends', async () => {
  const member = await openMember({ key });
  const bobs = await watch(member, 'bob');
  const oldest = await watch(member, 'ann');
  for (let count = 2; count < 2_048; count += 93) await Promise.all(times(93, () => watch(member, 'ann')));
  expect(await (await watch(member, 'ann')).status).toBe(503);
  const eves = await watch(member, 'eve');
  expect(await oldest.next()).toBeUndefined();
  expect(await gauge(member, 'streams')).toBe(2_048);
  await member.register('a').set(1);
  for (const reader of [bobs, eves]) expect((await reader.next())?.data.value).toBe(1);
});

test('at the limit on bodies being received, the oldest of the user who holds most is refused', async () => {
  const member = await openMember({ key });
  const almost = 'x'.repeat(BODY_BYTES_MAX - 1);
  const sockets = times(8, () => raw(portOf(member), headOf('ann', 'PUT /v1/keys/a', BODY_BYTES_MAX) + almost));
  await eventually(async () => expect(await gauge(member, 'body_bytes')).toBe(8 * almost.length));
  expect(await statusOf(member, 'ann', '/v1/keys/a', PUT)).toBe(503);
  expect(await statusOf(member, 'bob', '/v1/keys/a', PUT)).toBe(200);
  expect(String(await Promise.race(sockets.map((socket) => once(socket, 'data'))))).toContain('"code":"Overloaded"');
  expect(await gauge(member, 'body_bytes')).toBe(7 * almost.length);
});

test('at the limit on unread responses, a connection of the user who holds most is closed', async () => {
  const member = await withoutQuorum();
  await member.register('large').set('x'.repeat(1_000_000));
  // The responses queue behind one that waits, so the system's buffers take none of them.
  const waiting = headOf('ann', 'GET /v1/keys/a?r=all&timeoutMs=600000');
  raw(portOf(member), waiting + headOf('ann', 'GET /v1/keys/large').repeat(100));
  await eventually(async () => expect(await gauge(member, 'unread_bytes')).toBeGreaterThan(67_000_000));
  expect(await gauge(member, 'unread_bytes')).toBeLessThan(64 * 2 ** 20);
  expect(await statusOf(member, 'ann', '/v1/keys/large')).toBe(503);
  await member.map('row').set('large', 'x'.repeat(1_000_000));
  expect(await statusOf(member, 'ann', '/v1/rows', { method: 'POST', body: { keys: ['row'] } })).toBe(503);
  expect(await statusOf(member, 'bob', '/v1/keys/large')).toBe(200);
  await eventually(async () => expect(await gauge(member, 'under_way')).toBe(0));
});

test.runIf(isThorough)('a user whose waiting requests hold large bodies does not block others', async () => {
  const member = await withoutQuorum();
  const body = '{"value":1}'.padEnd(BODY_BYTES_MAX);
  for (let i = 1; i <= 36; i++) {
    raw(portOf(member), headOf('ann', `PUT /v1/keys/${i}?w=all&timeoutMs=600000`, body.length) + body);
    await eventually(() => expect(member.has(`${i}`)).toBe(true));
  }
  expect(await statusOf(member, 'ann', '/v1/keys/a', PUT)).toBe(503);
  expect(await statusOf(member, 'bob', '/v1/keys/a', PUT)).toBe(200);
});

test.runIf(isThorough)(
  'a user who fills the idempotency keys does not block others, and no key is forgotten',
  async () => {
    const member = await openMember({ key });
    const add = (user: string, name: string): Promise<number> =>
      statusOf(member, user, '/v1/keys/n?type=counter', {
        method: 'POST',
        body: { op: 'add', amount: 1 },
        headers: { 'idempotency-key': name },
      });
    expect(await add('ann', 'first')).toBe(200);
    const scope = { token: { id: '1', user: 'ann', mode: 'write', prefixes: [''], expiresMs: null } } as const;
    for (let i = 1; i < OPERATIONS_MAX; i++) {
      const write = member
        .with({ operationId: `${i}`, scope })
        .register('a')
        .set(i);
      if (i % 1_000 === 0) await write;
    }
    expect([await add('ann', 'second'), await add('bob', 'first'), await add('ann', 'first')]).toEqual([503, 200, 200]);
    expect(member.counter('n').get()).toBe(2);
  },
);

test('at the limit on connections, idle ones are closed and a watch is not', async () => {
  const member = await openMember();
  const api = createApi(member);
  const server = createHttpServer(api);
  server.maxConnections = 8;
  const { port } = await listen(server, { host: '127.0.0.1', port: 0 });
  later(() => server.close());
  const reader = new EventReader({ port }, '/v1/watch');
  later(reader.close);
  await reader.status;
  const request = 'GET /healthz HTTP/1.1\r\nhost: localhost\r\n';
  for (let i = 0; i < 20; i++) await once(raw(port, `${request}\r\n`), 'data');
  expect(await allOf(raw(port, `${request}connection: close\r\n\r\n`))).toContain('{"status":"ok"}');
  await member.register('a').set(1);
  expect((await reader.next())?.data.value).toBe(1);
});

test('four users watch spaces that do not exist, and a fifth writes hers', async () => {
  const [member] = (await openCluster(1, { key, limits: { loadedMax: 200 } })) as [Store];
  for (const user of ['ann', 'bob', 'cem', 'dan']) {
    const readers = await Promise.all(times(50, (i) => watch(member, user, `/v1/spaces/${user}${i}/watch`)));
    expect(new Set(await Promise.all(readers.map(({ status }) => status)))).toEqual(new Set([200]));
  }
  expect(await statusOf(member, 'ann', '/v1/spaces/more/keys/a?timeoutMs=1')).toBe(503);
  expect(await statusOf(member, 'eve', '/v1/spaces/eve/keys/a', PUT)).toBe(200);
  expect(member.spaces.placement().local.loaded).toBeLessThanOrEqual(200);
});

test('a write that loses its space while it waits for a quorum has an unknown outcome', async () => {
  const member = await withoutQuorum({ limits: { loadedMax: 2 } });
  const write = (space: string) =>
    ask(portOf(member), `/v1/spaces/${space}/keys/a?w=all&timeoutMs=600000`, { ...PUT, headers: as('ann') });
  const writes = [write('one'), write('two')];
  await eventually(() => expect(member.spaces.placement().local.stored).toBe(2));
  expect(await statusOf(member, 'bob', '/v1/spaces/bob/keys/a', PUT)).toBe(200);
  expect((await Promise.race(writes)).json).toMatchObject({ code: 'OutcomeUnknown' });
});

test('a holder whose capacity one user fills still acknowledges the writes of others', async () => {
  const members = await openCluster(2, { key, limits: { loadedMax: 8 } });
  const [full, other] = holdersOf(members, 'bob').holders as [Store, Store];
  await Promise.all(times(8, (i) => watch(full, 'ann', `/v1/spaces/ann${i}/watch`)));
  expect(await statusOf(other, 'bob', '/v1/spaces/bob/keys/a?w=all&timeoutMs=20000', PUT)).toBe(200);
});

test.runIf(isThorough)('a user whose forwarded requests hold large bodies does not block others', async () => {
  const members = await openCluster(3, { key, copies: 2 });
  const [holder, absent] = holdersOf(members, 'team').holders as [Store, Store];
  const relay = members.find((member) => member !== holder && member !== absent) as Store;
  const team = await holder.space('team');
  await absent.close();
  const send = (user: string, name: string, query: string, mebibytes: number): Socket => {
    const body = '{"value":1}'.padEnd(mebibytes * 2 ** 20);
    return raw(portOf(relay), headOf(user, `PUT /v1/spaces/team/keys/${name}${query}`, body.length) + body);
  };
  for (let i = 0; i < 9; i++) {
    send('ann', `${i}`, '?w=all&timeoutMs=600000', 7);
    await eventually(() => expect(team.has(`${i}`)).toBe(true));
  }
  expect(String(await once(send('ann', 'a', '', 2), 'data'))).toMatch(/^HTTP.1.1 503/);
  expect(String(await once(send('bob', 'a', '', 2), 'data'))).toMatch(/^HTTP.1.1 200/);
});

test('at the limit on waits for leases, the oldest of the user who holds most is refused', async () => {
  const member = await openMember({ key });
  await member.agreement.init();
  const waits = await countWaits(member);
  const lease = (user: string, name: string, body: object) =>
    ask(portOf(member), `/v1/leases/${name}`, { method: 'POST', body, headers: as(user) });
  const wait = { op: 'acquire', waitMs: 60_000 };
  await lease('eve', 'a', { op: 'acquire', ttlMs: 60_000 });
  const { token } = (await lease('eve', 'b', { op: 'acquire', ttlMs: 60_000 })).json;
  const oldest = lease('ann', 'a', wait);
  await eventually(() => expect(waits.count).toBe(1));
  for (let i = 1; i < 256; i++) lease('ann', 'a', wait).catch(() => {});
  await eventually(() => expect(waits.count).toBe(256));
  expect((await lease('ann', 'a', wait)).json).toMatchObject({ code: 'Overloaded' });
  const bobs = lease('bob', 'b', wait);
  expect((await Promise.race([oldest, bobs.then(() => undefined)]))?.json).toMatchObject({ code: 'Overloaded' });
  await lease('eve', 'b', { op: 'release', token });
  expect((await bobs).status).toBe(200);
});

test.each([
  ['requests', 4_096, 1],
  ['bytes', 1_024, 16 * 1_024],
])('at the limit on %s that wait for the voters, the oldest of the user who holds most is lost', async (_, n, size) => {
  const member = await openMember({ key });
  await member.agreement.init();
  const gateway = await gatewayOf({ store: member });
  const since = await gateway.since(new AbortController().signal);
  const value = encodeValue('x'.repeat(size > 1 ? size - 8 : 1));
  let count = 0;
  const submit = async (user: string): Promise<string> => {
    const operation = { type: 'put', name: 'a', value, version: 0 } as const;
    const request = { id: `${++count}`.padStart(32, '0'), since, operation };
    return (await gateway.submit(request, new AbortController().signal, user)).type;
  };
  const [oldest, ...others] = await Promise.all([...times(n + 1, () => submit('ann')), submit('bob')]);
  expect([oldest, ...others.slice(-2)]).toEqual(['lost', 'refused', 'outcome']);
  expect(new Set(others.slice(0, -2))).toEqual(new Set(['outcome']));
});

test('a user who fills the limit on large deletes does not block others', async () => {
  const member = await openMember({ key });
  await Promise.all(times(102, (i) => member.batch(() => times(129, (n) => member.set(`${i}`).add(n)))));
  const remove = (user: string, i: number) => {
    const scope = { token: { id: `${i}`, user, mode: 'write', prefixes: [''], expiresMs: null } } as const;
    return member.with({ scope }).delete(`${i}`);
  };
  // No delete can finish within this turn.
  const deletes = times(100, (i) => remove('ann', i));
  expect(() => remove('ann', 100)).toThrow(expect.objectContaining({ code: 'Overloaded' }));
  await Promise.all([...deletes, remove('bob', 101)]);
  expect([...member.keys()]).toEqual(['100']);
  await remove('ann', 100);
});

test.each([
  ['the default space', ['/v1']],
  ['several spaces', ['/v1/spaces/a', '/v1/spaces/b', '/v1/spaces/c']],
])('a user who fills the limit on writes that are not durable in %s does not block others', async (_, roots) => {
  const storage = new FaultStorage();
  const [member] = (await openCluster(1, { key, storage, limits: { idleMs: 600_000 } })) as [Store];
  const put = (user: string, i: number, value: string): Promise<number> =>
    statusOf(member, user, `${roots[i % roots.length]}/keys/${user}${i}`, { method: 'PUT', body: { value } });
  await Promise.all(roots.map((_root, i) => put('eve', i, '')));
  const large = 'x'.repeat(1_000_000);
  // In the second round, the first user's earlier writes must not count.
  for (const [greedy, modest] of [
    ['ann', 'bob'],
    ['bob', 'ann'],
  ] as const) {
    storage.hold();
    later(() => storage.release());
    const writes = times(70, (i) => put(greedy, i, large));
    // Only a refusal is answered while the disk is held.
    expect(await Promise.race(writes)).toBe(503);
    await eventually(async () => expect(await gauge(member, 'under_way')).toBe(68));
    expect(await Promise.all(roots.map((_root, i) => put(greedy, i, '')))).toEqual(roots.map(() => 503));
    const served = put(modest, 0, 'small');
    await eventually(async () => expect(await gauge(member, 'under_way')).toBe(69));
    storage.release();
    expect(await served).toBe(200);
    expect((await Promise.all(writes)).filter((status) => status === 200)).toHaveLength(68);
  }
});

test('at the limit on events that watchers have not read, a watcher of the user who holds most is closed', async () => {
  const member = await withoutQuorum();
  const stall = async (user: string, name: string, bytes: number): Promise<void> => {
    await member.register(name).set('x'.repeat(bytes));
    // The stream queues behind a request that waits, so the system's buffers take none of it.
    const waiting = headOf(user, 'GET /v1/keys/a?r=all&timeoutMs=600000');
    raw(portOf(member), waiting + headOf(user, `GET /v1/watch?since=start&prefix=${name}`));
  };
  const waitingTenths = (): number => Math.floor(frames.waitingBytes / 100_000);
  await stall('bob', 'bob', 500_000);
  await eventually(() => expect(waitingTenths()).toBe(5));
  for (let i = 0; i < 66; i++) await stall('ann', `ann${i}.`, 1_000_000);
  await eventually(() => expect(waitingTenths()).toBe(665));
  await stall('eve', 'eve', 700_000);
  // One of Ann's frames has gone. Bob's is older, and is still there.
  await eventually(() => expect(waitingTenths()).toBe(665 + 7 - 10));
});
