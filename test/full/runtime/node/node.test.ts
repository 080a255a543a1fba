/**
 * Nodes over real sockets. They converge despite partitions, invalid connections and failing disks, and leaves hold
 * only their prefixes.
 */
import { connect } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import type { Value } from '../../../../crdts/encoding/value.ts';
import { openLmdb } from '../../../../src/platform/storage/lmdb/lmdb.ts';
import type { OpenOptions, Store } from '../../../../src/index.ts';
import { LocalSpace } from '../../../../src/api/store/space/local-space.ts';
import { silent } from '../../../../src/runtime/node/logger.ts';
import { FaultStorage } from '../../../support/storage/fault-storage.ts';
import { type Proxy, startProxy } from '../../../support/network/proxy.ts';
import {
  afterEachTidy,
  codeOf,
  codeThrown,
  later,
  openStore,
  QUICK,
  temporaryDir,
  until,
} from '../../../support/stores.ts';

afterEachTidy();

const listening = (options: OpenOptions = { storage: 'memory' }): Promise<Store> =>
  openStore({ ...options, listen: { port: 0 } });

async function proxyTo(store: Store): Promise<Proxy> {
  const proxy = await startProxy(store.port as number);
  later(() => proxy.close());
  return proxy;
}

/** Everything in a store, by key and type. */
function contents(store: Store): Record<string, Value> {
  return Object.fromEntries(Array.from(store.scan(), ({ key, type, value }) => [`${type} ${key}`, value()]));
}

/** Two nodes with a cable between them. */
async function cabled(second: OpenOptions = { storage: 'memory' }): Promise<{ a: Store; b: Store; cable: Proxy }> {
  const a = await listening();
  const cable = await proxyTo(a);
  const b = await openStore({ ...second, join: [cable.url] });
  await b.synced();
  return { a, b, cable };
}

async function bothSynced(...stores: Store[]): Promise<void> {
  await Promise.all(stores.map((store) => store.synced()));
}

const fingerprints = (...stores: Store[]): Set<string> => new Set(stores.map((store) => store.status().fingerprint));

test('a node announces its addresses even while its storage is overloaded', async () => {
  const storage = new FaultStorage();
  const start = vi.spyOn(LocalSpace.prototype, 'start');
  const store = await openStore({ storage, alone: true });
  const { node } = start.mock.contexts[0] as LocalSpace;
  start.mockRestore();
  storage.hold();
  const value = new Uint8Array(1_000_000).fill(200);
  expect(
    codeThrown(() => {
      for (let i = 0; i < 200; i++) void store.register(`k${i}`).set(value);
    }),
  ).toBe('Overloaded');
  node.announce(['http://192.0.2.1:7717']);
  storage.release();
  await store.flush();
  expect(store.status().members.find(({ isSelf }) => isSelf)?.addresses).toEqual(['http://192.0.2.1:7717']);
});

describe('two nodes', () => {
  test('converge after writes on both sides, and notify their watchers', async () => {
    const { a, b } = await cabled();
    const items = b.watch('from a');
    await a.register('from a').set({ text: 'hello' });
    const { value: item } = await items.next();
    expect(item).toMatchObject({ key: 'from a', value: { text: 'hello' } });
    await b.set('tags').add('milk');
    await a.map('user').field('visits').counter().add(3);
    await b.map('user').field('visits').counter().add(4);
    await bothSynced(a, b);
    expect(contents(a)).toEqual({
      'register from a': { text: 'hello' },
      'set tags': ['milk'],
      'map user': { visits: 7 },
    });
    expect(contents(b)).toEqual(contents(a));
    expect(fingerprints(a, b).size).toBe(1);
  });

  test('keep working during a partition, and converge afterwards, including deletes', async () => {
    const { a, b, cable } = await cabled();
    for (let i = 0; i < 50; i++) void a.register(`k${i}`).set(i);
    await a.flush();
    await bothSynced(a, b);
    cable.cut();
    await until(() => a.status().links.length === 0 && b.status().links.length === 0);
    void a.delete('k1');
    void a.register('k2').set('a');
    void b.register('k2').set('b');
    void b.delete('k3');
    void a.counter('n').add(1);
    void b.counter('n').add(10);
    void a.set('s').add('a');
    void b.set('s').add('b');
    await Promise.all([a.flush(), b.flush()]);
    expect(a.counter('n').get()).toBe(1);
    cable.mend();
    await until(() => a.status().links.length === 1 && b.status().links.length === 1);
    await bothSynced(a, b);
    expect(contents(b)).toEqual(contents(a));
    expect(a.counter('n').get()).toBe(11);
    expect([...a.set('s').values()]).toEqual(['a', 'b']);
    expect(new Set(a.register('k2').conflicts())).toEqual(new Set(['a', 'b']));
    expect([a.has('k1'), a.has('k3')]).toEqual([false, false]);
    expect(fingerprints(a, b).size).toBe(1);
  });

  test('lose no acknowledged write when the link is cut repeatedly', async () => {
    const { a, b, cable } = await cabled();
    let isOver = false;
    const writer = async (store: Store, name: string): Promise<number> => {
      let count = 0;
      for (; !isOver; count++) {
        await store.register(`${name}${count}`).set('x'.repeat(500));
        await nextTurn();
      }
      return count;
    };
    const written = [writer(a, 'a'), writer(b, 'b')];
    for (let i = 0; i < 10; i++) {
      const before = cable.connectionCount;
      cable.cut();
      cable.mend();
      // Another dialer: the one before waits longer after each cut.
      b.join(`${cable.url}/?${i}`);
      await until(() => cable.connectionCount > before);
    }
    isOver = true;
    const [countA, countB] = await Promise.all(written);
    await bothSynced(a, b);
    expect([...a.keys()]).toHaveLength((countA as number) + (countB as number));
    expect(contents(b)).toEqual(contents(a));
  });

  test('a stalled link is closed and replaced', async () => {
    // The link must be closed before the failure detector suspects its peer, and dials again.
    const { a, b, cable } = await cabled({
      storage: 'memory',
      pace: { ...QUICK, silenceMs: 1_000 },
      detector: { heartbeatS: 0.25, deviationMinS: 0.1, pauseS: 30 },
    });
    const before = cable.connectionCount;
    cable.freeze();
    void a.register('x').set(1);
    await until(() => cable.connectionCount > before);
    await until(() => b.register('x').get() === 1);
    expect(Object.keys({ ...a.status().counts, ...b.status().counts })).toContain('link: closed, Silence');
  });

  test('a node that restarts at another address with its data catches up', async () => {
    const dir = temporaryDir();
    const a = await listening({ dir });
    const cable = await proxyTo(a);
    const b = await openStore({ storage: 'memory', join: [cable.url] });
    await a.register('x').set(1);
    await bothSynced(a, b);
    await a.close();
    await until(() => b.status().links.length === 0);
    await b.register('x').set(2);
    const again = await listening({ dir });
    expect(again.register('x').get()).toBe(1);
    cable.targetPort = again.port as number;
    await until(() => again.register('x').get() === 2);
    await bothSynced(again, b);
    expect(again.status().node).toBe(a.status().node);
    expect(again.status().actor).not.toBe(a.status().actor);
  });

  test('that join each other keep one link', async () => {
    const a = await listening();
    const b = await listening();
    a.join(b.address as string);
    b.join(a.address as string);
    a.join(b.address as string);
    await until(() => [a, b].every((store) => store.status().links.some(({ state }) => state === 'equal')));
    await until(() => [a, b].every((store) => store.status().links.length === 1));
    await a.register('x').set(1);
    await bothSynced(a, b);
    expect(b.register('x').get()).toBe(1);
    expect(a.status().peers.targets.filter(({ sources }) => sources.includes('join'))).toHaveLength(1);
  });

  test('a value of the maximum size and a batch of thousands of writes arrive intact', async () => {
    const { a, b } = await cabled();
    const value = new Uint8Array(500_000).map((_, i) => (i * 31) % 256);
    void a.register('large').set(value);
    void a.batch(() => {
      for (let i = 0; i < 5_000; i++) a.set('many').add(i);
    });
    await a.flush();
    await bothSynced(a, b);
    expect(b.register<Uint8Array>('large').get()).toEqual(value);
    expect(b.set('many').size).toBe(5_000);
    expect(fingerprints(a, b).size).toBe(1);
  });
});

describe('more nodes', () => {
  test("in a line forward each other's writes", async () => {
    const a = await listening();
    const b = await listening({ storage: 'memory', join: [a.address as string] });
    const c = await openStore({ storage: 'memory', join: [b.address as string] });
    void a.register('a').set(1);
    void b.register('b').set(2);
    void c.register('c').set(3);
    await until(() => [a, b, c].every((store) => [...store.keys()].length === 3));
    await bothSynced(a, b, c);
    expect(fingerprints(a, b, c).size).toBe(1);
  });

  test('a leaf holds and writes only its prefixes, and receives nothing else', async () => {
    const a = await listening();
    const leaf = await openStore({
      storage: 'memory',
      role: 'leaf',
      interests: ['user:ann:', 'shared'],
      join: [a.address as string],
    });
    void a.register('user:ann:name').set('Ann');
    void a.register('user:bob:name').set('Bob');
    void a.set('shared').add('milk');
    await a.flush();
    await until(() => leaf.has('user:ann:name') && leaf.has('shared'));
    await leaf.set('shared').add('tea');
    await leaf.register('user:ann:age').set(40);
    expect(() => leaf.register('user:bob:age').set(50)).toThrow(expect.objectContaining({ code: 'OutsideInterests' }));
    await until(() => a.register('user:ann:age').get() === 40 && a.set('shared').has('tea'));
    expect([...leaf.keys()]).toEqual(['shared', 'user:ann:age', 'user:ann:name']);
    await a.delete('user:ann:name');
    await until(() => !leaf.has('user:ann:name'));
    expect(a.status().links[0]).toMatchObject({ role: 'leaf' });
    expect(a.status().members).toHaveLength(1);
  });

  test('a watch that resumes on a leaf reports the keys of a newly held prefix', async () => {
    const a = await listening();
    for (const key of ['a', 'b1', 'b2']) await a.register(key).set(1);
    const leaf = await openStore({ storage: 'memory', role: 'leaf', interests: ['a'], join: [a.address as string] });
    await leaf.synced();
    const { clock } = leaf.watch();
    await leaf.hold(['a', 'b']);
    await leaf.synced();
    const told: string[] = [];
    for await (const item of leaf.watch('', { since: clock })) {
      if ('key' in item) told.push(item.key);
      if (item.type === 'listing-ends') break;
    }
    expect(told).toEqual(['a', 'b1', 'b2']);
  });

  test('a running leaf changes its prefixes: it fetches the new keys and drops the others', async () => {
    const a = await listening();
    const leaf = await openStore({ storage: 'memory', role: 'leaf', interests: ['home'], join: [a.address as string] });
    for (const list of ['home', 'work', 'garden']) await a.set(list).add('milk');
    await until(() => leaf.has('home'));
    const told: string[] = [];
    const watching = (async () => {
      for await (const item of leaf.watch()) if ('key' in item) told.push(item.key);
    })();
    await leaf.hold(['home', 'work']);
    await leaf.synced();
    expect([...leaf.keys()]).toEqual(['home', 'work']);
    await leaf.set('work').add('tea');
    await leaf.hold(['garden']);
    await until(() => [...leaf.keys()].join() === 'garden');
    expect(new Set(a.set('work').values())).toEqual(new Set(['milk', 'tea']));
    expect(await leaf.refresh('home').catch(codeOf)).toBe('OutsideInterests');
    await expect(a.hold(['home'])).rejects.toMatchObject({ code: 'InvalidOption' });
    await leaf.close();
    await watching;
    // A list that is let go has not been deleted, and one that is new is told of, however old.
    // The listing after `hold` repeats a key that has arrived before it.
    expect([told.filter((key) => key !== 'garden'), told.includes('garden')]).toEqual([['work', 'work'], true]);
  });

  test('of different clusters do not merge, and both report the mismatch', async () => {
    const a = await listening({ storage: 'memory', cluster: 'a'.repeat(32) });
    const warnings: unknown[] = [];
    const logger = { ...silent, warn: (fields: object) => void warnings.push(fields) };
    const b = await openStore({ storage: 'memory', cluster: 'b'.repeat(32), join: [a.address as string], logger });
    await a.register('x').set(1);
    await until(() => Object.keys(b.status().counts).some((name) => name.includes('ClusterMismatch')));
    expect(b.has('x')).toBe(false);
    await until(() => b.status().peers.targets[0]?.refusal?.startsWith('ClusterMismatch: ') === true);
    expect(warnings).toEqual([expect.objectContaining({ code: 'ClusterMismatch' })]);
    await expect(b.synced({ timeoutMs: 20 })).rejects.toMatchObject({ code: 'Timeout' });
  });

  test('a node detects that it is joining itself', async () => {
    const a = await listening();
    // Its own address it knows; of this name it finds out.
    a.join(`http://localhost:${a.port}`);
    await until(() => Object.keys(a.status().counts).some((name) => name.includes('SelfConnection')));
    await until(() => a.status().links.length === 0);
    await a.register('x').set(1);
  });
});

describe('synced', () => {
  test('waits for a first peer, until it times out or is aborted', async () => {
    const a = await openStore();
    await expect(a.synced({ timeoutMs: 10 })).rejects.toMatchObject({ code: 'Timeout', facts: { timeoutMs: 10 } });
    const abort = new AbortController();
    const waiting = a.synced({ signal: abort.signal }).catch((reason: unknown) => reason);
    abort.abort('enough');
    expect(await waiting).toBe('enough');
    await expect(a.synced({ signal: AbortSignal.abort('no') })).rejects.toBe('no');
    const closed = a.synced().catch(codeOf);
    await a.close();
    expect(await closed).toBe('StorageClosed');
  });
});

describe('connections that are not from a peer', () => {
  test('are refused and counted, while peers keep syncing', async () => {
    const { a, b } = await cabled();
    const url = `ws://127.0.0.1:${a.port}/v1/sync`;
    const ended: Promise<unknown>[] = [];
    for (const garbage of [
      'GET / HTTP/9.9\r\n\r\n',
      '\x16\x03\x01\x00',
      '\0'.repeat(100),
      'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n',
    ]) {
      const socket = connect(a.port as number, '127.0.0.1');
      socket.on('error', () => {});
      socket.end(garbage);
      ended.push(new Promise((resolve) => socket.once('close', resolve).resume()));
    }
    for (const garbage of [
      new Uint8Array(0),
      new Uint8Array(1_000).fill(0xc1),
      new Uint8Array(60_000).fill(0x91),
      'text',
    ]) {
      const socket = new WebSocket(url, 'hearsay.1');
      socket.on('error', () => {});
      socket.once('open', () => socket.send(garbage));
      ended.push(new Promise((resolve) => socket.once('close', resolve)));
    }
    const foreign = new WebSocket(url, 'hearsay.1', { origin: 'http://evil.example' });
    foreign.on('error', () => {});
    ended.push(new Promise((resolve) => foreign.once('close', resolve)));
    await Promise.all(ended);
    expect(a.status().refused).toMatchObject({ origin: 1, badMessage: 1 });
    expect(a.status().refused.garbage).toBeGreaterThan(0);
    await b.register('still').set('here');
    await bothSynced(a, b);
    expect(a.register('still').get()).toBe('here');
    const api = await fetch(`${a.address}/v1/status`);
    expect(await api.json()).toMatchObject({ node: a.status().node });
  });
});

describe('a failing disk', () => {
  test('closes the links, sends no lost write to peers, and the node reopens with its durable data', async () => {
    const dir = temporaryDir();
    const a = await listening();
    const storage = new FaultStorage(await openLmdb({ dir }));
    const b = await openStore({ storage, join: [a.address as string] });
    b.on('error', () => {});
    await b.register('kept').set(1);
    await bothSynced(a, b);
    storage.hold();
    const lost = b.register('lost').set(1).then(String, codeOf);
    await a.register('from a').set(1);
    await nextTurn();
    storage.fail();
    expect(await lost).toBe('StorageFailed');
    await until(() => a.status().links.length === 0);
    expect(a.has('lost')).toBe(false);
    expect(b.status().peers.targets).toEqual([]);
    await b.close();
    const again = await openStore({ dir, join: [a.address as string] });
    await bothSynced(again, a);
    expect([...again.keys()]).toEqual(['from a', 'kept']);
    expect(fingerprints(a, again).size).toBe(1);
  });
});

describe('closing', () => {
  test('sends a goodbye, so that the peer need not wait for a timeout', async () => {
    const { a, b } = await cabled();
    await b.close();
    await until(() => a.status().links.length === 0);
    expect(a.status().counts).toMatchObject({ 'link: closed by the peer, Closing': 1 });
  });

  test('finishes even if a peer has stopped reading', async () => {
    const { b, cable } = await cabled();
    cable.freeze();
    await b.close();
  });

  test('emits `status` when a link opens or closes', async () => {
    const a = await listening();
    const seen: number[] = [];
    a.on('status', ({ links }) => seen.push(links.length));
    const b = await openStore({ storage: 'memory', join: [a.address as string] });
    await until(() => seen.includes(1));
    await b.close();
    await until(() => seen.at(-1) === 0);
  });
});
