/** Named spaces over HTTP and in the client: routes, tokens, forwarding, hints and shards. */
import { buffer } from 'node:stream/consumers';
import { crc32 } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { Client, type WatchItem } from '../../../../src/api/client/index.ts';
import { createApi, responseOf } from '../../../../src/api/http/api.ts';
import type { ApiSpaces } from '../../../../src/api/types/api-spaces.ts';
import { ROUTES } from '../../../../src/api/http/routes.ts';
import { MessagePipe } from '../../../../src/api/http/spaces/message-pipe.ts';
import { generateKey, openReadOnly, type Store } from '../../../../src/index.ts';
import type { Channel } from '../../../../src/core/spaces/contract.ts';
import { Contract, type Document } from '../../../support/api/contract.ts';
import { allSettled, openCluster, openMember } from '../../../support/features/spaces.ts';
import { afterEachTidy, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const clientOf = (store: Store, token?: string): Client => new Client(String(store.address), { token, WebSocket });
const idOf = (store: Store): string => store.status().node;
const coded = (code: string, status?: number): object => ({ code, ...(status && { status }) });
const turn = (): Promise<void> => new Promise((resolve) => void setImmediate(resolve));

/** Returns a name that starts with `prefix`, of a space whose only holder is `holder`. */
function nameOn(holder: Store, prefix: string): string {
  for (let i = 0; ; i++) if (holder.spaces.where(prefix + i).holders[0]?.node === idOf(holder)) return prefix + i;
}

/** Opens two members with one copy of each space. */
const openPair = async (options: Parameters<typeof openCluster>[1] = {}): Promise<[Store, Store]> =>
  (await openCluster(2, { copies: 1, ...options })) as [Store, Store];

async function nextKey(items: AsyncIterator<WatchItem>): Promise<string> {
  for (;;) {
    const { value } = await items.next();
    if (value.event === 'change') return value.key;
  }
}

/** Below `/v1/spaces/{name}`, in this order. */
const REQUESTS: readonly (readonly [request: string, status: number, body?: object])[] = [
  ['GET /keys/a', 404],
  ['PUT /keys/a?w=all&sloppy', 200, { value: 1 }],
  ['PUT /keys/a', 400, { value: 1, ttlMs: -1 }],
  ['POST /keys/n?type=counter', 200, { op: 'add' }],
  ['GET /keys/a?r=quorum', 200],
  ['GET /keys?values', 200],
  ['GET /documents/a', 200],
  ['GET /copies/a', 200],
  ['POST /resolve/b', 200, { seen: [], value: 1 }],
  ['POST /rows/t%2F1', 200, { op: 'update', edits: [] }],
  ['GET /rows/t%2F1', 200],
  ['GET /rows', 200],
  ['POST /rows', 200, { keys: ['a'] }],
  ['POST /index?prefix=a/', 200, { signature: '1,2', ranges: [], reverse: false, limit: 1 }],
  ['POST /batch', 200, { operations: [{ key: 'b', op: 'set', value: 2 }] }],
  ['GET /stocks', 200],
  ['GET /stocks/none', 404],
  ['POST /reclaim', 200, { holder: 'ab'.repeat(16), dryRun: true }],
  ['DELETE /keys/b', 200],
  ['GET /explain/a', 200],
  ['GET /pending', 200],
  ['GET /clock', 200],
  ['POST /differences', 200, { clock: 'AQA' }],
  ['POST /compare', 200, { from: 'HOLDER', to: 'HOLDER' }],
  ['POST /digests', 200, {}],
  ['GET /find', 200],
  ['POST /import', 200, { items: [{ key: 'c', type: 'register', value: 1 }] }],
  ['GET /usage', 200],
  ['GET /freshness', 200],
  ['GET /rights', 200],
  ['GET /schema', 200],
  ['POST /import/known', 200, { prefix: 'notes/', ids: ['a'] }],
  ['POST /collection/import', 200, { collection: 'notes', rows: [{ id: 'a', values: {} }], isDryRun: true }],
  ['POST /collection/import', 404, { collection: 'none', rows: [] }],
  ['GET /export', 200],
  ['GET /backup', 200],
  ['POST /backup', 200, {}],
  ['GET /backup?since=nonsense', 400],
  ['GET /backup?cluster', 400],
  // These members take no backups by themselves.
  ['GET /backups', 409],
  ['POST /backups', 409, {}],
  [`GET /backup-changes?backup=${'0'.repeat(32)}`, 409],
  ['POST /undelete', 409, { prefix: 'a' }],
  ['POST /verify', 200, {}],
  ['GET /watch?since=nonsense', 400],
  ['PUT /files/f', 200, {}],
  ['GET /files', 200],
  ['DELETE /files/f', 200],
  ['GET /files/f', 404],
  ['POST /move', 200, { prefix: 'none/' }],
  ['PUT /agreed/k', 200, { value: 1 }],
  ['GET /agreed/k', 200],
  ['GET /agreed', 200],
  ['DELETE /agreed/k', 200],
  ['POST /leases/l', 200, { op: 'acquire', owner: 'ann', ttlMs: 60_000 }],
  ['GET /leases/l', 200],
  ['GET /leases', 200],
  ['POST /queues/q', 200, { op: 'add', value: 1 }],
  ['GET /queues/q', 200],
  ['GET /queues', 200],
  ['GET /agreement/revision', 200],
  ['POST /agreement/tries', 200, { id: '0'.repeat(32), since: 0, operation: { type: 'read', kind: 'key', name: 'k' } }],
  ['GET /agreement/wait', 400],
  ['GET /agreement/watch?kind=nonsense', 400],
  ['GET ', 200],
  ['DELETE ', 200],
  ['GET /keys/a', 410],
];

test('every route of a space answers as the document says, on a holder and through another member', async () => {
  const [holder, other] = await openPair();
  await other.agreement.init({ voters: [idOf(other)] });
  const notes = { name: 'notes', fields: [], uniques: [], documents: [], files: [] };
  await clientOf(holder).request('PUT', '/v1/schema', { body: { collections: [notes] } });
  const contract = new Contract((await clientOf(holder).openapi()) as Document);
  const asked = new Set<string>();
  const ask = async (store: Store, method: string, path: string, status: number, body?: object): Promise<void> => {
    const response = await fetch(`${store.address}${path}`, {
      method,
      headers: { 'content-type': 'application/json' },
      ...(body && { body: JSON.stringify(body).replaceAll('HOLDER', idOf(holder)) }),
    });
    const [type, text] = [response.headers.get('content-type') ?? '', await response.text()];
    const operation = contract.operationOf(method, path);
    expect(response.status, `${method} ${path}: ${text}`).toBe(status);
    if (type.endsWith('json'))
      expect(contract.mismatchOf(operation, { status, type, json: JSON.parse(text) })).toBeUndefined();
    else expect(text).toMatch(/end\n$|"end":3\}\n$|event: report\n/);
    asked.add(`${method} ${operation.path}`);
  };
  for (const store of [holder, other]) {
    const root = `/v1/spaces/${encodeURIComponent(nameOn(holder, `a/b 100%?é🦉 ${store.status().name}`))}`;
    for (const [request, status, body] of REQUESTS) {
      const [method = '', path = ''] = request.split(' ');
      await ask(store, method, root + path, status, body);
    }
  }
  await ask(other, 'POST', '/v1/spaces', 200, { copies: 1 });
  await ask(other, 'POST', '/v1/spaces', 409, { copies: 'all' });
  await ask(other, 'GET', '/v1/spaces', 200);
  await ask(other, 'GET', '/v1/placement', 200);
  await ask(other, 'PUT', '/v1/placement', 200, { copies: 1 });
  await ask(other, 'POST', '/v1/reauthorize', 200, { user: 'ann' });
  for (const route of ['keys', 'schema', 'agreement/wait?name=k', 'agreement/watch'])
    await ask(other, 'GET', `/v1/spaces/a%0Ab/${route}`, 400);
  await ask(other, 'GET', '/v1/space-changes?since=1', 400);
  const routes = ROUTES.filter(({ path }) => /^\/v1\/(space|placement|reauthorize)/.test(path));
  expect([...asked].toSorted()).toEqual(routes.map(({ method, path }) => `${method} ${path}`).toSorted());
  expect([...holder.keys(), ...other.keys()]).toEqual([]);
});

test('a holder without a port serves values, sessions and streams through another member', async () => {
  const logged: Record<string, unknown>[] = [];
  const logger = { debug: (fields: object) => void logged.push({ ...fields }), info() {}, warn() {}, error() {} };
  const [other, holder] = await openPair({ each: (index) => (index === 1 ? { listen: undefined, logger } : {}) });
  expect(holder.address).toBeFalsy();
  const name = nameOn(holder, 'team/');
  const space = clientOf(other).space(name);

  // Reading creates nothing.
  expect(await space.register('a').get()).toBeUndefined();
  const watches = (['events', 'websocket'] as const).map((transport) => space.watch('', { since: 'start', transport }));
  for (const watch of watches) expect((await watch.next()).value).toMatchObject({ event: 'listing-begins' });
  expect([holder, other].map((store) => store.spaces.placement().local.stored)).toEqual([0, 0]);

  const large = '"é'.repeat(200_000);
  await space.register('large').set(large);
  expect(await space.register('large').get()).toBe(large);
  for (const watch of watches) {
    expect(await nextKey(watch)).toBe('large');
    await watch.return();
  }
  expect(other.spaces.placement().local.stored).toBe(0);

  const url = `${other.address}/v1/spaces/${encodeURIComponent(name)}/keys/x/y?raw`;
  const traceId = '1'.repeat(32);
  const headers = {
    'content-type': 'application/json',
    'x-request-id': 'r1',
    traceparent: `00-${traceId}-${'2'.repeat(16)}-01`,
  };
  await (await fetch(url, { method: 'PUT', headers, body: '[3]' })).text();
  expect(await space.register('x/y').get()).toEqual([3]);
  expect(JSON.stringify(logged.find(({ requestId }) => requestId === 'r1'))).toContain(traceId);
  const raw = await fetch(url);
  expect(raw.headers.get('content-security-policy')).toContain('sandbox');
  await raw.text();

  const session = space.session();
  await expect(session.counter('n').add(2, { w: 9 })).rejects.toMatchObject(coded('QuorumImpossible', 409));
  expect(session.token).toBeDefined();
  await session.register('s').set(1);
  expect(await space.session(session.token).register('s').get()).toBe(1);
  for (const elsewhere of [clientOf(other), clientOf(other).space('another')])
    await expect(elsewhere.session(session.token).register('s').get()).rejects.toMatchObject(coded('InvalidSession'));

  // An in-process caller is forwarded too.
  const reply = await createApi(other).ask({ method: 'PUT', url: new URL(url).pathname, body: { value: 7 } });
  expect(await responseOf(reply).json()).toMatchObject({ key: 'x/y' });
  expect(await space.register('x/y').get()).toBe(7);

  // Requests and watches that have ended keep no space in memory.
  await until(() => holder.spaces.placement().local.loaded === 0);
});

test('a token works only in its own spaces, on a holder and through another member', async () => {
  const validate = ({ key, token }: { key: string; token: { user?: string } | null }): boolean =>
    key !== 'ruled' || token?.user === 'ann';
  const [holder, other] = await openPair({ key: generateKey(), validate });
  const [own, read, foreign, more] = ['ann:a', 'news', 'bob:', 'ann:b'].map((prefix) => nameOn(holder, prefix)) as [
    string,
    string,
    string,
    string,
  ];
  const admin = clientOf(holder);
  for (const name of [read, `${read}0`, foreign]) await admin.space(name).register('a').set(name);
  const spaces = [
    { prefix: 'ann:', mode: 'write' },
    { name: read, mode: 'read' },
    { name: own, mode: 'read' },
  ] as const;
  const { token } = await admin.issueToken({ user: 'ann', spaces, spacesMax: 1 });
  const listed = await holder.createToken({ name: 'all keys', mode: 'write' });
  const refused = coded('NotPermitted', 403);
  for (const store of [holder, other]) {
    const ann = clientOf(store, token);
    expect(await ann.space(more).register('a').get()).toBeUndefined();
    await ann.space(own).register('ruled').set(1);
    await expect(clientOf(store).space(own).register('ruled').set(2)).rejects.toMatchObject(coded('WriteRefused'));
    await expect(ann.space(more).register('a').set(1)).rejects.toMatchObject(coded('TooManySpaces', 409));
    expect(await ann.space(read).register('a').get()).toBe(read);
    for (const call of [
      () => ann.space(read).register('a').set(1),
      () => ann.space(foreign).register('a').get(),
      () => ann.space(foreign).watch('', { transport: 'websocket' }).next(),
      () => ann.space(foreign).export(),
      () => ann.space(own).backup(),
      () => ann.spaces.where(foreign),
      () => ann.spaces.delete(own),
      () => ann.spaces.placement(),
      () => ann.register('a').get(),
      () => ann.keys().next(),
      () => ann.status(),
      () => clientOf(store, listed).space(own).register('a').get(),
    ])
      await expect(call(), String(call)).rejects.toMatchObject(refused);
    expect(await ann.spaces.list()).toEqual({ names: [own, read], next: null });
    expect(await ann.spaces.list({ limit: 1 })).toEqual({ names: [own], next: own });
    expect(await ann.spaces.list({ after: own })).toEqual({ names: [read], next: null });
    expect(await ann.spaces.list({ prefix: 'ann:a' })).toEqual({ names: [own], next: null });
    expect(await clientOf(store, listed).spaces.list()).toEqual({ names: [], next: null });
    expect((await ann.rights()).spaces).toEqual(expect.arrayContaining([...spaces]));
  }

  const changes = await clientOf(holder, token).events('GET', '/v1/space-changes');
  await admin.space(foreign).register('a').set(2);
  await admin.spaces.delete(own);
  expect((await changes.next()).value).toMatchObject({ event: 'change', data: { name: own, isDeleted: true } });
  await changes.return();

  // A rule would check a hint against an empty space.
  await holder.close();
  await expect(clientOf(other).space(foreign).register('a').set(3, { sloppy: true })).rejects.toMatchObject(
    coded('SpaceUnavailable'),
  );
});

test('without a holder, only a sloppy write that needs no earlier value succeeds, and it is handed over', async () => {
  const dir = temporaryDir();
  const [other, holder] = await openPair({ each: (index) => (index === 1 ? { dir, durability: 'relaxed' } : {}) });
  const name = nameOn(holder, 'team:');
  const space = clientOf(other).space(name);
  expect(await space.counter('n').add(5, { sloppy: true })).toMatchObject({ value: 5, isSloppy: false });
  const backupOf = async (cluster: boolean): Promise<Buffer> => buffer(await clientOf(other).backup({ cluster }));
  expect([(await backupOf(false)).includes(name), (await backupOf(true)).includes(name)]).toEqual([false, true]);
  const events = await space.bytes('GET', '/v1/watch');
  await holder.close();
  // The forwarded watch ends, cleanly or not.
  await buffer(events).catch((error: unknown) => expect(error).toMatchObject(coded('Unreachable')));

  const view = await openReadOnly({ dir });
  const offline = new Client('localhost', { fetch: view.fetch });
  expect(await offline.spaces.list()).toEqual({ names: [name], next: null });
  expect(await offline.space(name).counter('n').get()).toBe(5);
  await expect(offline.space(name).counter('n').add()).rejects.toMatchObject(coded('StorageReadOnly'));
  await view.close();

  const sloppy = { sloppy: true };
  for (const call of [
    () => space.counter('n').get(),
    () => space.watch().next(),
    () => space.register('a').set(1),
    () => space.key('n').delete(sloppy),
    () => space.set('s').remove(1, sloppy),
    () => space.set('s', { wins: 'off' }).add(1, sloppy),
    () => space.flag('f').disable(sloppy),
    () => space.list('l').push(1, sloppy),
  ])
    await expect(call(), String(call)).rejects.toMatchObject(coded('SpaceUnavailable', 503));
  expect(other.spaces.placement().local.stored).toBe(0);
  expect(await space.counter('n').add(2, sloppy)).toMatchObject({ value: undefined, isSloppy: true });
  expect(await space.register('a').set(1, { ...sloppy, w: 'quorum' })).toMatchObject({
    acknowledged: [idOf(other)],
    isSloppy: true,
  });
  await expect(space.register('a').get()).rejects.toMatchObject(coded('SpaceUnavailable'));

  await allSettled([other, await openMember({ dir, durability: 'relaxed' }, [other])]);
  expect([await space.counter('n').get(), await space.register('a').get()]).toEqual([7, 1]);
});

test('a watch ends when its space moves, and resumes without missing a change', async () => {
  const [first] = (await openCluster(1, { copies: 1 })) as [Store];
  const client = clientOf(first);
  const names = Array.from({ length: 24 }, (_, i) => `team:${i}`);
  const streams = await Promise.all(
    names.map(async (name) => {
      await client.space(name).register('before').set(1);
      const events = await client.space(name).events('GET', '/v1/watch');
      return { name, events, since: (await events.next()).value?.id };
    }),
  );
  const second = await openMember({}, [first]);
  await allSettled([first, second]);
  const moved = streams.find(({ name }) => first.spaces.where(name).holders[0]?.node === idOf(second))!;
  expect(await moved.events.next()).toEqual({ done: true, value: undefined });
  await client.space(moved.name).register('after').set(2);
  const resumed = client.space(moved.name).watch('', { since: moved.since });
  expect((await resumed.next()).value).toMatchObject({ key: 'after', value: 2 });
  await Promise.all([resumed, ...streams.map(({ events }) => events)].map((each) => each.return()));
});

/** Returns the two ends of a channel in this process. `sent` counts the bytes from the second end. */
function channelPair(): { ends: [Channel, Channel]; sent: { bytes: number } } {
  const sent = { bytes: 0 };
  let isClosed = false;
  const ends = [0, 1].map(
    (side): Channel => ({
      remote: '',
      bufferedBytes: 0,
      onMessage() {},
      onClose() {},
      send(bytes) {
        sent.bytes += side * bytes.length;
        if (!isClosed) queueMicrotask(() => ends[1 - side]?.onMessage(bytes));
      },
      close(code) {
        if (!isClosed) for (const end of ends) queueMicrotask(() => end.onClose(code, ''));
        isClosed = true;
      },
    }),
  ) as [Channel, Channel];
  return { ends, sent };
}

describe('forwarding', () => {
  /** Returns an API that forwards to these nodes, in order. `lost` runs a request, but its answer never arrives. */
  async function forwarderTo(nodes: readonly ('holder' | 'former' | 'lost' | 'frozen')[]) {
    const [holder] = (await openCluster(1, { limits: { scrubMs: 10 } })) as [Store];
    const tried: string[] = [];
    const pairs: ReturnType<typeof channelPair>[] = [];
    const isSuspected = (node: string): number => Number(node === 'frozen' && tried.includes(node));
    const spaces = {
      route: () => ({ isHere: false, nodes: nodes.toSorted((a, b) => isSuspected(a) - isSuspected(b)) }),
      tunnel(node: string): Channel {
        tried.push(node);
        pairs.push(channelPair());
        const [near, far] = pairs.at(-1)!.ends;
        if (node === 'frozen') return near;
        if (node === 'lost') far.send = () => far.close('Lost', '');
        (node === 'former' ? api : createApi(holder)).accept(far);
        return near;
      },
    } as unknown as ApiSpaces;
    const api = createApi(holder, { spaces: () => spaces });
    const add = async (headers = {}): Promise<unknown> => {
      const url = '/v1/spaces/s/keys/n?type=counter';
      return responseOf(await api.ask({ method: 'POST', url, headers, body: { op: 'add' } })).json();
    };
    return { holder, api, tried, pairs, add };
  }

  test('a member that has stopped serving does not forward again, and the next holder is asked', async () => {
    const { add, tried } = await forwarderTo(['former', 'holder']);
    expect(await add()).toMatchObject({ value: 1 });
    expect(tried).toEqual(['former', 'holder']);
  });

  test('after a lost answer, a read is repeated, but no write, even with an idempotency key', async () => {
    const { api, add, tried } = await forwarderTo(['lost', 'holder']);
    expect(await add()).toMatchObject(coded('OutcomeUnknown', 520));
    expect(await add({ 'idempotency-key': 'k' })).toMatchObject(coded('OutcomeUnknown', 520));
    expect(tried).toEqual(['lost', 'lost']);
    const reply = await api.ask({ url: '/v1/spaces/s/keys/n?type=counter' });
    expect(await responseOf(reply).json()).toMatchObject({ value: 2 });
  });

  test('a read moves on when its holder is suspected', async () => {
    const { api, tried } = await forwarderTo(['frozen', 'holder']);
    expect(await api.ask({ url: '/v1/spaces/s/keys' })).toMatchObject({ status: 200 });
    expect(tried).toEqual(['frozen', 'holder']);
  });

  test('a holder sends little more than the client reads, and stops when the client leaves', async () => {
    const { holder, api, pairs } = await forwarderTo(['holder']);
    const space = await holder.space('s');
    await space.batch(() => {
      for (let i = 0; i < 100; i++) void space.register(`k${i}`).set('x'.repeat(10_000));
    });
    await space.close();
    const leaving = new AbortController();
    for (const path of ['export', 'watch?since=start'])
      await api.ask({ url: `/v1/spaces/s/${path}`, signal: leaving.signal });
    await until(() => pairs.every(({ sent }) => sent.bytes > 60_000));
    for (let i = 0; i < 200; i++) await turn();
    for (const { sent } of pairs) expect(sent.bytes).toBeLessThan(90_000);
    const whole = await responseOf(await api.ask({ url: '/v1/spaces/s/export' })).text();
    expect(whole).toMatch(/"end":100\}\n$/);
    leaving.abort();
    await until(() => holder.spaces.placement().local.loaded === 0);
  });

  test('a message pipe closes if the other side ignores its window', async () => {
    const [near, far] = channelPair().ends;
    const pipe = new MessagePipe(near);
    for (let i = 0; i < 1_000; i++) far.send(Uint8Array.of(2));
    await turn();
    expect(pipe.closedAs).toBe('Malformed');
  });
});

test('a sharded key space stores each key in the space of its CRC-32', async () => {
  const client = clientOf(await openMember());
  await expect(client.space('a').register('a').get()).rejects.toMatchObject(coded('SpacesOff', 409));
  expect(await client.spaces.enable()).toEqual({ copies: 'all' });
  const events = client.sharded('events', 3);
  for (const key of ['', 'a', 'b', 'c', 'd', 'e', 'f', 'g', 'user/é🦉']) {
    await events.register(key).set(key);
    expect(events.spaceOf(key)).toBe(`events:3:${crc32(key) % 3}`);
    expect(await client.space(events.spaceOf(key)).register(key).get()).toBe(key);
  }
  expect((await client.spaces.list()).names).toEqual(events.spaces);
  expect(await client.sharded('events', 4).register('a').get()).toBeUndefined();
  for (const method of ['keys', 'watch', 'session'] as const)
    expect(() => events[method]()).toThrow('cannot span shards');
  for (const count of [0, 1.5, 65_537]) expect(() => client.sharded('a', count)).toThrow('number of shards');
  // `fetch` would resolve these to routes of the default space.
  for (const name of ['', '.', '..']) expect(() => client.space(name)).toThrow("A space's name");
});

test('a member that closes ends its tunnels, so that nothing waits for them', async () => {
  const [one, other] = await openPair();
  const pipe = new MessagePipe((one.spaces as ApiSpaces).tunnel(idOf(other), 'http', new Uint8Array()) as Channel);
  await one.close();
  expect(pipe.closedAs).toBe('Lost');
});

test('tunnels that close with long queues do not cost the members their link', async () => {
  const [one, other] = await openPair();
  (other.spaces as ApiSpaces).onTunnel(
    'leaf',
    (channel) => (channel.onMessage = (bytes) => channel.send(bytes.subarray(0, 1))),
  );
  const open = (): Channel | undefined => (one.spaces as ApiSpaces).tunnel(idOf(other), 'leaf', new Uint8Array());
  const bystander = open() as Channel;
  for (let i = 0; i < 40; i++) {
    const channel = open();
    for (let j = 0; j < 20; j++) channel?.send(new Uint8Array(50_000));
    channel?.close('Lost', 'The relayed leaf has disconnected.');
  }
  const outcome = new Promise((resolve) => {
    bystander.onMessage = () => resolve('answered');
    bystander.onClose = resolve;
  });
  bystander.send(Uint8Array.of(1));
  expect(await outcome).toBe('answered');
});

test('a watch of space names queues only the names that the token may see', async () => {
  const [store] = (await openCluster(1)) as [Store];
  const changes = (store.spaces as ApiSpaces).watch({}, (name) => name === 'own')[Symbol.asyncIterator]();
  for (const name of ['foreign', 'own']) await clientOf(store).space(name).register('a').set(1);
  expect((await changes.next()).value).toEqual({ name: 'own', isDeleted: false });
});
