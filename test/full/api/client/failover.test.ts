/** `hearsay/client` with several URLs, against real members that stop, freeze or lose their responses. */
import { describe, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { Client, type Fetch, type WatchItem } from '../../../../src/api/client/index.ts';
import { createApi } from '../../../../src/api/http/api.ts';
import { closeHttpServer, createHttpServer, listen } from '../../../../src/api/http/server/server.ts';
import { generateKey, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { type Proxy, startProxy } from '../../../support/network/proxy.ts';
import { openCluster, openMember } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const urlOf = (store: Store): string => store.address ?? '';
const openNode = (): Promise<Store> => openStore({ storage: 'memory', listen: { port: 0 } });

/** Two nodes that do not replicate, so each shows exactly what the client has sent to it. */
const openStrangers = (): Promise<[Store, Store]> => Promise.all([openNode(), openNode()]);

/** Two members, and a cable to the first that a test can pull. */
async function openMembers(): Promise<{ first: Store; second: Store; cable: Proxy; client: Client; token: string }> {
  const [first, second] = (await openCluster(2, { key: generateKey(), each: (i) => ({ alone: i === 0 }) })) as [
    Store,
    Store,
  ];
  const token = await first.createToken({ name: 'test', mode: 'admin' });
  const cable = await cableTo(first);
  const stopping = new AbortController();
  later(() => stopping.abort());
  return {
    first,
    second,
    cable,
    token,
    client: new Client([cable.url, urlOf(second)], { token, WebSocket, signal: stopping.signal }),
  };
}

async function cableTo(store: Store): Promise<Proxy> {
  const cable = await startProxy(store.port ?? 0);
  later(() => cable.close());
  return cable;
}

const sums = (stores: readonly Store[]): number[] => stores.map((store) => store.counter('n').get());

describe('reads and writes', () => {
  test('stay with one node until it stops, and then with the next, in all spaces', async () => {
    const [first, second] = (await openCluster(2)) as [Store, Store];
    const client = new Client([urlOf(first), urlOf(second)]);
    const space = client.space('s');
    await space.counter('n').add(1, { w: 'all' });
    expect((await client.status()).name).toBe('m0');
    await first.close();
    expect((await client.status()).name).toBe('m1');
    expect(await space.counter('n').add()).toMatchObject({ value: 2 });
    expect(client.url.origin).toBe(urlOf(second));
    expect(await client.backupUrl()).toMatch(`${urlOf(second)}/v1/backup-download?ticket=`);
  });

  test.each<[string, Fetch]>([
    ['a browser gives no reason', () => Promise.reject(new TypeError('Failed to fetch'))],
    ['a proxy answers 502', async () => new Response('Bad Gateway', { status: 502 })],
    ['it is closing', async () => Response.json({ code: 'Closing', detail: '' }, { status: 503 })],
    ['it is silent', (_, { signal }) => new Promise((_resolve, reject) => signal.addEventListener('abort', reject))],
  ])('skip a node that is already down, when %s', async (_, down) => {
    const store = await openNode();
    const methods: string[] = [];
    const either: Fetch = (url, init) =>
      url.startsWith('http://down') ? (methods.push(init.method), down(url, init)) : fetch(url, init);
    const client = new Client(['http://down', urlOf(store)], { fetch: either });
    await Promise.all([1, 2, 3].map(() => client.counter('n').add()));
    expect(sums([store])).toEqual([3]);
    expect(methods).toEqual(['GET']);
  });

  test.each<[string, () => Promise<Response>]>([
    ['refuses the connection', () => Promise.reject(new TypeError('failed', { cause: { code: 'ECONNREFUSED' } }))],
    ['is leaving', async () => Response.json({ code: 'Leaving', detail: '' }, { status: 503 })],
    ['reaches no holder', async () => Response.json({ code: 'SpaceUnavailable', detail: '' }, { status: 503 })],
  ])('send a write to the next node if the first %s', async (_, refuse) => {
    const stores = await openStrangers();
    const either: Fetch = (url, init) =>
      init.method === 'POST' && url.startsWith(`${urlOf(stores[0])}/`) ? refuse() : fetch(url, init);
    await new Client(stores.map(urlOf), { fetch: either }).counter('n').add();
    expect(sums(stores)).toEqual([0, 1]);
  });

  test.each<[string, string, () => Promise<Response>]>([
    ['a reset', 'OutcomeUnknown', () => Promise.reject(new TypeError('failed', { cause: { code: 'ECONNRESET' } }))],
    ["a proxy's 504", 'OutcomeUnknown', async () => new Response('', { status: 504 })],
    ['a shutdown', 'Closing', async () => Response.json({ code: 'Closing', detail: '' }, { status: 503 })],
  ])('never repeat a write whose response is lost in %s, even with an idempotency key', async (_, code, lose) => {
    const stores = await openStrangers();
    const losing: Fetch = async (url, init) => {
      const response = await fetch(url, init);
      return init.method === 'POST' && url.startsWith(`${urlOf(stores[0])}/`) ? lose() : response;
    };
    const counter = new Client(stores.map(urlOf), { fetch: losing }).counter('n');
    await expect(counter.add(1, { idempotencyKey: 'a' })).rejects.toMatchObject({ code });
    expect(sums(stores)).toEqual([1, 0]);
    await counter.add(10);
    expect(sums(stores)).toEqual([1, 10]);
  });

  describe('with retryWrites', () => {
    const losingAt =
      (...stores: Store[]): Fetch =>
      async (url, init) => {
        const response = await fetch(url, init);
        const isLost = init.method === 'POST' && stores.some((store) => url.startsWith(`${urlOf(store)}/`));
        return isLost ? new Response('', { status: 504 }) : response;
      };

    test('repeat a write at the next node only if it has an idempotency key', async () => {
      const stores = await openStrangers();
      const counter = () =>
        new Client(stores.map(urlOf), { fetch: losingAt(stores[0]), retryWrites: true }).counter('n');
      await counter().add(1, { idempotencyKey: 'a' });
      await expect(counter().add(10)).rejects.toMatchObject({ code: 'OutcomeUnknown' });
      expect(sums(stores)).toEqual([11, 1]);
    });

    test('give up a node that freezes', async () => {
      const { first, second, cable, token } = await openMembers();
      const freezing: Fetch = (url, init) => {
        if (init.method === 'POST') cable.freeze();
        return fetch(url, init);
      };
      const client = new Client([cable.url, urlOf(second)], { token, fetch: freezing, retryWrites: true });
      await client.counter('n').add(1, { idempotencyKey: 'a', w: 'all' });
      expect(sums([first, second])).toEqual([1, 1]);
    });

    test('report no refusal and no outage after an attempt that may have run', async () => {
      const stores = await openStrangers();
      await stores[0].stock('cups').add(1);
      const clientOf = (losing: Fetch) => new Client(stores.map(urlOf), { fetch: losing, retryWrites: true });
      const take = clientOf(losingAt(stores[0])).stock('cups').take(1, { idempotencyKey: 'a' });
      await expect(take).rejects.toMatchObject({ code: 'OutcomeUnknown', cause: { code: 'SoldOut' } });
      const add = clientOf(losingAt(...stores))
        .counter('n')
        .add(1, { idempotencyKey: 'b' });
      await expect(add).rejects.toMatchObject({ code: 'OutcomeUnknown' });
    });
  });

  test('send a write to the next node if the first has begun to close', async () => {
    const stores = await openStrangers();
    const api = createApi(stores[0]);
    const server = createHttpServer(api);
    const { port } = await listen(server, { host: '127.0.0.1', port: 0 });
    later(() => closeHttpServer(server, api));
    const closingFirst: Fetch = async (url, init) => {
      if (init.method === 'POST') await api.close();
      return fetch(url, init);
    };
    await new Client([`127.0.0.1:${port}`, urlOf(stores[1])], { fetch: closingFirst }).counter('n').add();
    expect(sums(stores)).toEqual([0, 1]);
  });

  test('give up a read at a node that freezes', async () => {
    const [first, second] = await openStrangers();
    await second.register('who').set('second');
    const cable = await cableTo(first);
    const register = new Client([cable.url, urlOf(second)], { silenceMs: Infinity }).register('who');
    expect(await register.get()).toBeUndefined();
    cable.freeze();
    expect(await register.get()).toBe('second');
  });

  test('name every node when all are down, and work again when one is back', async () => {
    const stores = await openStrangers();
    const cables = await Promise.all(stores.map(cableTo));
    const client = new Client(cables.map(({ url }) => url));
    for (const cable of cables) cable.cut();
    await expect(client.counter('n').add()).rejects.toMatchObject({
      code: 'Unreachable',
      message: expect.stringMatching(cables.map(({ url }) => `(?=.*${url})`).join('')),
      facts: { hasRun: false },
    });
    cables[1]?.mend();
    await client.counter('n').add();
    expect(sums(stores)).toEqual([0, 1]);
  });

  test("throw an aborted signal's reason while the nodes are probed", async () => {
    const silent: Fetch = (_, { signal }) =>
      new Promise((_resolve, reject) => signal.addEventListener('abort', reject));
    const [own, shared] = [new AbortController(), new AbortController()];
    const client = new Client(['http://a', 'http://b'], { fetch: silent, signal: shared.signal });
    const [one, other] = [client.status({ signal: own.signal }), client.status()];
    own.abort(new Error('own'));
    await expect(one).rejects.toThrow('own');
    shared.abort(new Error('shared'));
    await expect(other).rejects.toThrow('shared');
  });
});

test('a client needs a URL, and exactly one to make a node leave or to recover agreement', async () => {
  expect(() => new Client([])).toThrow(expect.objectContaining({ code: 'InvalidUrl' }));
  const client = new Client((await openStrangers()).map(urlOf));
  await expect(client.leave()).rejects.toMatchObject({ code: 'InvalidOption' });
  await expect(client.agreement.recover({ absent: [], above: 1 })).rejects.toMatchObject({ code: 'InvalidOption' });
});

test('a session continues at the next node, and never reads older data there', async () => {
  const dir = temporaryDir();
  const [first, second] = (await openCluster(2, { each: (i) => (i === 1 ? { dir } : {}) })) as [Store, Store];
  const cable = await cableTo(second);
  const client = new Client([urlOf(first), cable.url]);
  const [shared, lost] = [client.session().register('a'), client.session().register('b')];
  await shared.set(1, { w: 'all' });
  await second.close();
  await lost.set(1);
  await first.close();
  cable.targetPort = (await openMember({ dir })).port ?? 0;
  expect(await shared.get()).toBe(1);
  await expect(lost.get({ timeoutMs: 50 })).rejects.toMatchObject({ code: 'Timeout' });
});

test.each(['events', 'websocket'] as const)(
  'a watch over %s resumes at the next node and misses nothing',
  async (transport) => {
    const { first, second, cable, client } = await openMembers();
    const items = client.watch('', { since: 'start', transport });
    const next = async (): Promise<WatchItem | void> => (await items.next()).value;
    expect([await next(), await next()]).toMatchObject([{ event: 'listing-begins' }, { event: 'listing-ends' }]);
    cable.cut();
    await first.register('missed').set(1);
    expect(await next()).toMatchObject({ key: 'missed' });
    expect(client.url.origin).toBe(urlOf(second));
    await items.return();
  },
);

describe('agreement', () => {
  test('a lock is renewed through the next node, and released there', async () => {
    const { first, cable, client } = await openMembers();
    await first.agreement.init();
    const revision = async (): Promise<number> =>
      (await new Client(urlOf(first)).request<{ revision: number }>('GET', '/v1/agreement/revision')).json.revision;
    const holding = async ({ signal, token }: { signal: AbortSignal; token: number }): Promise<void> => {
      cable.cut();
      const before = await revision();
      await eventually(async () => expect(await revision()).toBeGreaterThan(before));
      expect(signal.aborted).toBe(false);
      expect(await first.lease('report').holder()).toMatchObject({ token });
    };
    await client.lock('report', holding, { ttlMs: 6_000 });
    expect(await first.lease('report').holder()).toBeNull();
  });

  test('a worker continues at the next node, and a job whose response is lost is added once', async () => {
    const { first, second, cable, client } = await openMembers();
    await first.agreement.init();
    const done: unknown[] = [];
    const worker = client.queue('mail').work(({ value }) => void done.push(value), { onError() {} });
    await first.queue('mail').add('before');
    await until(() => done.length === 1);
    cable.cut();
    const losing: Fetch = async (url, init) => {
      const response = await fetch(url, init);
      return url === `${urlOf(first)}/v1/agreement/tries` ? new Response('', { status: 502 }) : response;
    };
    await new Client([urlOf(first), urlOf(second)], { fetch: losing }).queue('mail').add('after');
    await until(() => done.length === 2);
    await worker.stop();
    expect(done).toEqual(['before', 'after']);
    expect(await first.queue('mail').counts()).toMatchObject({ ready: 0, claimed: 0 });
  });

  test('a change moves on from a member that freezes, or that reaches no leader', async () => {
    const { first, second, cable, client } = await openMembers();
    await first.agreement.init();
    await client.agreed('a').set(1);
    cable.freeze();
    expect(await client.agreed('b').create(1, { timeoutMs: 60_000 })).toBe(true);
    const cutOff: Fetch = async (url, init) =>
      url === `${urlOf(first)}/v1/agreement/tries`
        ? Response.json({ type: 'unavailable', reason: 'no leader' })
        : fetch(url, init);
    expect(await new Client([urlOf(first), urlOf(second)], { fetch: cutOff }).agreed('c').create(1)).toBe(true);
  });
});
