/**
 * Real nodes in one process, over real sockets: quorums, sessions, membership and keys. The simulator covers
 * interleavings.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, onTestFinished, test } from 'vitest';
import { formatActor } from '../../../../crdts/causality/dot.ts';
import { keyPrefix, typed } from '../../../../crdts/encoding/path.ts';
import { setRegister } from '../../../../crdts/types/register.ts';
import { type OpenOptions, open, type Store } from '../../../../src/index.ts';
import { memoryStorage } from '../../../../src/platform/storage/memory.ts';
import { DETECTOR_PRESETS } from '../../../../src/core/cluster/detector.ts';
import { generateKey } from '../../../../src/platform/auth/key.ts';
import { createToken } from '../../../../src/platform/auth/issuer.ts';
import { silent } from '../../../../src/runtime/node/logger.ts';
import { Operations } from '../../../../src/core/quorum/operations.ts';
import { Readiness } from '../../../../src/api/store/space/readiness.ts';
import { World, type WireNode } from '../../../support/replicas/wire.ts';

const opened: Store[] = [];

afterEach(async () => {
  await Promise.allSettled(opened.splice(0).map((store) => store.close()));
});

const PACE = { checkMs: 500, sweepMs: 50 } as const;

async function openStore(options: Partial<OpenOptions>): Promise<Store> {
  const store = await open({ storage: 'memory', pace: PACE, detector: 'fast', ...options });
  opened.push(store);
  return store;
}

/** `count` members, each joined to the first, in sync. */
async function cluster(count: number, options: Partial<OpenOptions> = {}): Promise<Store[]> {
  const first = await openStore({ name: 'n0', listen: { port: 0 }, ...options });
  const stores = [first];
  for (let i = 1; i < count; i++) {
    stores.push(await openStore({ name: `n${i}`, listen: { port: 0 }, join: [first.address as string], ...options }));
  }
  await until(() => stores.every((store) => linkedMembers(store) === count - 1));
  return stores;
}

const linkedMembers = (store: Store): number =>
  store.status().links.filter(({ state, role }) => role === 'member' && state === 'equal').length;

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise((resolve) => setTimeout(resolve, 10));
}

const codeOf = (error: unknown): string => (error as { code?: string }).code ?? String(error);

describe('membership', () => {
  test('three members discover each other through one, and form a full mesh', async () => {
    const stores = await cluster(3);
    await until(() =>
      stores.every((store) => store.status().members.filter(({ status }) => status === 'up').length === 3),
    );
    expect(
      stores[2]
        ?.status()
        .members.map(({ name }) => name)
        .sort(),
    ).toEqual(['n0', 'n1', 'n2']);
    expect(stores.every((store) => store.isReady)).toBe(true);
  });

  test('two members that join each other keep one link, and stop dialling', async () => {
    const ann = await openStore({ name: 'ann', listen: { port: 0 } });
    const bob = await openStore({ name: 'bob', listen: { port: 0 }, join: [ann.address as string] });
    ann.join(bob.address as string);
    // An address whose node is not known is dialled again and again. Two that dial at once have two links, until one is closed.
    await until(() =>
      [ann, bob].every((store) => {
        const { links, peers } = store.status();
        const [target, ...others] = peers.targets;
        return links.length === 1 && others.length === 0 && target?.node !== null && target?.state === 'linked';
      }),
    );
    expect(ann.status().links[0]?.node).toBe(bob.status().node);
  });

  test('a member that leaves has handed over all its writes, and no longer counts', async () => {
    const [a, b, c] = (await cluster(3)) as [Store, Store, Store];
    void c.register('late').set('but not lost');
    await c.leave();
    expect(c.status().state).toBe('closed');
    expect([a.register('late').get(), b.register('late').get()]).toEqual(['but not lost', 'but not lost']);
    await until(() =>
      [a, b].every((store) => store.status().members.filter(({ isCurrent }) => isCurrent).length === 2),
    );
    expect(
      await a
        .with({ w: 'all' })
        .register('x')
        .set(1)
        .then(({ acknowledged }) => acknowledged.length),
    ).toBe(2);
  });

  test('the only member cannot leave: the call fails, and it stays', async () => {
    const a = await openStore({});
    await expect(a.leave({ timeoutMs: 50 }).catch(codeOf)).resolves.toBe('LeaveFailed');
    await a.register('x').set(1);
  });

  test('a second call of leave is refused, and the first continues', async () => {
    const a = await openStore({});
    const first = a.leave({ timeoutMs: 100 }).catch(codeOf);
    expect(await a.leave({ timeoutMs: 50 }).catch(codeOf)).toBe('Leaving');
    expect(await first).toBe('LeaveFailed');
    await a.register('x').set(1);
  });

  test('a removed member is refused by all others until it rejoins under a new id', async () => {
    const [a, b, c] = (await cluster(3)) as [Store, Store, Store];
    const { node } = c.status();
    expect(await a.remove(node).catch(codeOf)).toBe('MemberAlive');
    expect(await a.remove('0'.repeat(32)).catch(codeOf)).toBe('MemberUnknown');
    expect(await a.remove(a.status().node).catch(codeOf)).toBe('RemoveSelf');
    await a.remove(node, { isForced: true });
    await until(() => c.status().isRemoved && linkedMembers(b) === 1 && linkedMembers(a) === 1);
    await until(() => b.status().members.find((member) => member.node === node)?.status === 'removed');
    expect(linkedMembers(c)).toBe(0);
    expect(c.status().peers.targets).toEqual([]);
  });

  test('a removed member warns once per start, with the remedy, and does not dial', async () => {
    const dir = mkdtempSync(join(tmpdir(), 'hearsay-removed-'));
    try {
      const [a] = (await cluster(2)) as [Store, Store];
      const options = { dir, storage: undefined, join: [a.address as string], name: 'c' };
      const c = await openStore(options);
      await until(() => linkedMembers(c) === 2);
      await a.remove(c.status().node, { isForced: true });
      await until(() => c.status().isRemoved);
      await c.close();
      const said: string[] = [];
      const note = (_: unknown, message: string): void => void said.push(message);
      const again = await openStore({ ...options, logger: { ...silent, info: note, error: note } });
      await until(() => said.length > 0);
      // There is nobody to dial, so nothing more to say.
      expect(again.status().peers.targets).toEqual([]);
      await again.close();
      expect(said).toEqual([expect.stringContaining('hearsay start --rejoin')]);
      const back = await openStore({ ...options, rejoin: true });
      await until(() => linkedMembers(back) === 2);
    } finally {
      await Promise.all(opened.splice(0).map((store) => store.close()));
      rmSync(dir, { recursive: true, force: true });
    }
  });
});

describe('quorums', () => {
  test('a write waits for the requested number of members, and names them', async () => {
    const [a, b, c] = (await cluster(3)) as [Store, Store, Store];
    const receipt = await a.with({ w: 'quorum' }).register('x').set(1);
    expect(receipt.acknowledged.length).toBeGreaterThanOrEqual(2);
    expect(receipt.acknowledged).toContain(a.status().node);
    const { acknowledged } = await receipt.replicated({ copies: 'all' });
    expect([...acknowledged].sort()).toEqual([a, b, c].map((store) => store.status().node).sort());
    expect(a.copies('x')).toMatchObject({ events: 1, missing: [] });
    expect(c.register('x').get()).toBe(1);
  });

  test('with too few members there are three outcomes: impossible, not reached, aborted', async () => {
    const [a, b] = (await cluster(2)) as [Store, Store];
    expect(() => a.with({ w: 'three' }).register('x').set(1)).toThrow(
      expect.objectContaining({ code: 'QuorumImpossible' }),
    );
    expect(a.has('x')).toBe(false);
    await b.close();
    await until(() => linkedMembers(a) === 0);
    const error = await a
      .with({ w: 'all', timeoutMs: 50 })
      .register('x')
      .set(1)
      .catch((e: unknown) => e);
    expect(error).toMatchObject({ code: 'QuorumNotReached', facts: { required: 2, missing: [b.status().node] } });
    expect(a.register('x').get()).toBe(1);
    const abort = AbortSignal.abort(new Error('enough'));
    expect(() => a.with({ w: 'all', signal: abort }).register('x').set(2)).toThrow('enough');
    expect(await a.refresh('x', { r: 'all', timeoutMs: 50 }).catch(codeOf)).toBe('QuorumNotReached');
    expect(() =>
      a
        .with({ w: 'many' as never })
        .register('x')
        .set(2),
    ).toThrow(expect.objectContaining({ code: 'InvalidOption' }));
  });

  test('[QUORUM] a node that has not met its cluster waits for a quorum, and then fails with a retryable error', async () => {
    const key = generateKey();
    const nobody = 'http://127.0.0.1:1';
    const late = await openStore({ name: 'late', key, listen: { port: 0 }, join: [nobody] });
    const error = await late
      .with({ w: 'quorum', timeoutMs: 50 })
      .register('x')
      .set(1)
      .catch((e: unknown) => e);
    expect(error).toMatchObject({ code: 'QuorumNotReached', facts: { required: null, acknowledged: [] } });
    expect(await late.refresh('x', { r: 2, timeoutMs: 50 }).catch(codeOf)).toBe('QuorumNotReached');
    // One copy is one copy, whoever counts.
    expect((await late.with({ w: 'one' }).register('x').set(2)).durable).toBe(true);
    await late.refresh('x', { r: 'one' });
    const waiting = late.with({ w: 'quorum' }).register('x').set(3);
    const tooMany = late.with({ w: 4 }).register('x').set(4);
    const [a, b] = (await cluster(2, { key })) as [Store, Store];
    late.join(a.address as string);
    expect((await waiting).acknowledged.length).toBeGreaterThanOrEqual(2);
    expect(await tooMany.catch(codeOf)).toBe('QuorumImpossible');
    await b.refresh('x', { r: 'all' });
    expect(b.register('x').get()).toBe(4);
  });

  test('a refresh fetches the writes of other members, including deletes', async () => {
    const [a, b, c] = (await cluster(3)) as [Store, Store, Store];
    await a.with({ w: 'all' }).set('tags').add('milk');
    await b.with({ w: 'quorum' }).set('tags').remove('milk');
    expect((await c.refresh('tags', { r: 'quorum' })).acknowledged).toHaveLength(2);
    expect(c.set('tags').has('milk')).toBe(false);
    await c.refresh('t', { r: 'all', isPrefix: true });
    await c.refresh('', { r: 'all', isPrefix: true });
  });

  test('a write that is retried with its operation id is applied once', async () => {
    const [a, b] = (await cluster(2)) as [Store, Store];
    const first = await a.with({ w: 'all', operationId: 'order 1' }).counter('orders').add(5);
    const again = await a.with({ w: 'all', operationId: 'order 1' }).counter('orders').add(5);
    const elsewhere = await b.with({ operationId: 'order 1' }).counter('orders').add(5);
    expect(again.dots).toEqual(first.dots);
    expect(elsewhere.dots).toEqual(first.dots);
    expect([a.counter('orders').get(), b.counter('orders').get()]).toEqual([5, 5]);
    await b.with({ operationId: 'order 2' }).batch((view) => {
      view.counter('orders').add(1);
      view.set('log').add('one');
    });
    await b.with({ operationId: 'order 2' }).batch((view) => void view.counter('orders').add(1));
    expect(b.counter('orders').get()).toBe(6);
    expect([...b.keys()]).toEqual(['log', 'orders']);
  });

  test('[ONCE] a retry on a member that has only the operation id waits for the rest of the write', async () => {
    const world = new World();
    world.beginMs = Date.now();
    const storages = [memoryStorage(), memoryStorage()] as const;
    const [n0, n1] = storages.map((store, i) => world.node(`n${i}`, { store })) as [WireNode, WireNode];
    const meet = (): void => {
      const link = world.connect(n0, n1);
      world.run(1_000);
      world.cut(link);
    };
    meet();
    const pay = setRegister(typed(keyPrefix('order'), 'register'), 'paid', 0);
    const edits = new Operations(n0.replica.engine, n0.replica.identity).remembered(
      'order 1',
      [pay],
      world.now().wallMs,
    );
    const dots = n0.replica.write(edits, world.now()).map(({ actor, n }) => `${formatActor(actor)}:${n}`);
    // The record of the order is in the next frame from now on, and that one does not arrive.
    for (const key of ['first', 'second']) n0.data.register(key).set('x'.repeat(40_000));
    n0.data.register('order').set('shipped');
    let frames = 0;
    world.tap = ({ from, bytes, message }) => {
      if (from === 'n0' && message?.type === 'records') frames++;
      return from === 'n0' && frames > 1 ? null : bytes;
    };
    meet();
    const { cluster } = n0.replica.status(world.now()) as { cluster: string };
    const b = await openStore({ name: 'n1', storage: storages[1], cluster, listen: { port: 0 } });
    const once = b.with({ operationId: 'order 1', timeoutMs: 50 });
    expect([...b.keys()]).toEqual(['first']);
    expect(await once.register('order').set('paid').catch(codeOf)).toBe('OperationPending');
    expect(b.has('order')).toBe(false);
    const again = b.with({ operationId: 'order 1' }).register('order').set('paid');
    await openStore({ name: 'n0', storage: storages[0], cluster, join: [b.address as string] });
    expect((await again).dots).toEqual(dots);
    expect(b.register('order').get()).toBe('shipped');
  });
});

describe('sessions', () => {
  test('a session reads its writes at another member', async () => {
    const [a, b] = (await cluster(2)) as [Store, Store];
    for (let i = 0; i < 20; i++) {
      const here = await a.session();
      await here.register('cart').set(i);
      const there = await b.session({ token: await here.token() });
      expect(there.register('cart').get()).toBe(i);
    }
  });

  test('a token is small if all members have its writes; malformed tokens and those of other clusters are refused', async () => {
    const [a, b] = (await cluster(2)) as [Store, Store];
    for (let i = 0; i < 100; i++) void a.register(`k${i}`).set(i);
    await a.synced();
    const token = await (await a.session()).token();
    expect(token.length).toBeLessThan(60);
    const stranger = await openStore({});
    await stranger.register('x').set(1);
    const codes = [token.slice(1), `${token}AAAA`, '', 'é', 'A'.repeat(5_000)].map((text) =>
      b.session({ token: text }).catch(codeOf),
    );
    expect(await Promise.all(codes)).toEqual(Array.from(codes, () => 'InvalidSession'));
    expect(await stranger.session({ token }).catch(codeOf)).toBe('InvalidSession');
  });

  test('[SESSION] a member that was restored from an older copy accepts no session until it has caught up', async () => {
    const [a, b] = (await cluster(2)) as [Store, Store];
    const storage = memoryStorage();
    const copy = memoryStorage();
    const options = { name: 'c', storage, listen: { port: 0 } } as const;
    const c = await openStore({ ...options, join: [a.address as string, b.address as string] });
    await a.with({ w: 'all' }).register('x').set('old');
    await until(() => linkedMembers(c) === 2);
    for (const [entry, value] of storage.range('', '\u0100')) copy.put(entry, value);
    await a.with({ w: 'all' }).register('x').set('new');
    await until(() => linkedMembers(c) === 2 && linkedMembers(a) === 2);
    const token = await (await a.session()).token();
    await c.close();
    const back = await openStore({ ...options, storage: copy });
    expect(back.register('x').get()).toBe('old');
    expect((await back.session({ token })).register('x').get()).toBe('new');
  });

  test('[SESSION] a member that restarts alone accepts a session whose data it has, and no other', async () => {
    const [a, b] = (await cluster(2)) as [Store, Store];
    const storage = memoryStorage();
    const c = await openStore({ name: 'c', storage, join: [a.address as string] });
    await a.register('x').set(1);
    await until(() => c.register('x').get() === 1);
    await until(() => linkedMembers(a) === 2);
    const token = await (await a.session()).token();
    await c.session({ token });
    const copy = memoryStorage();
    for (const [entry, value] of storage.range('', '\u0100')) copy.put(entry, value);
    await a.register('x').set(2);
    const later = await (await a.session()).token();
    await Promise.all([a, b, c].map((store) => store.close()));
    const again = await openStore({ name: 'c', storage: copy });
    const own = await (await again.session()).token();
    expect((await again.session({ token: own })).register('x').get()).toBe(1);
    expect((await again.session({ token })).register('x').get()).toBe(1);
    expect(await again.session({ token: later, timeoutMs: 50 }).catch(codeOf)).toBe('Timeout');
  });

  test('a leaf that lacks the writes of a session accepts it after catching up with the members', async () => {
    const [a, b] = (await cluster(2)) as [Store, Store];
    const leaf = await openStore({ name: 'leaf', role: 'leaf', join: [b.address as string] });
    for (let i = 0; i < 20; i++) {
      await a.with({ w: 'all' }).register('x').set(i);
      const token = await (await a.session()).token();
      expect((await leaf.session({ token })).register('x').get()).toBe(i);
    }
  });

  test('a member that has not met the cluster yet waits, and does not reject a valid token', async () => {
    const [a] = (await cluster(2)) as [Store, Store];
    const session = await a.session();
    await session.register('cart').set('tea');
    const token = await session.token();
    const late = await openStore({ name: 'late', join: ['http://127.0.0.1:1'] });
    expect(await late.session({ token, timeoutMs: 50 }).catch(codeOf)).toBe('Timeout');
    const there = late.session({ token });
    late.join(a.address as string);
    expect((await there).register('cart').get()).toBe('tea');
  });

  test('a session that began before its node joined a cluster continues on that node', async () => {
    const alone = await openStore({ name: 'alone' });
    const session = await alone.session();
    await session.register('cart').set('tea');
    const token = await session.token();
    const [a] = (await cluster(1)) as [Store];
    alone.join(a.address as string);
    await alone.synced();
    expect((await alone.session({ token })).register('cart').get()).toBe('tea');
  });

  test('a session fails if the member cannot catch up in time', async () => {
    const [a, b] = (await cluster(2)) as [Store, Store];
    await b.close();
    await until(() => linkedMembers(a) === 0);
    await a.register('x').set(1);
    const token = await (await a.session()).token();
    const c = await openStore({ cluster: a.status().cluster as string });
    expect(await c.session({ token, timeoutMs: 50 }).catch(codeOf)).toBe('Timeout');
  });
});

describe('a cluster key', () => {
  test('encrypts every link, and refuses a node with no key or another key', async () => {
    const key = generateKey();
    const [a, b] = (await cluster(2, { key })) as [Store, Store];
    await a.with({ w: 'all' }).register('x').set('sealed');
    expect(b.register('x').get()).toBe('sealed');
    const strangers = [
      await openStore({ join: [a.address as string] }),
      await openStore({ join: [a.address as string], key: generateKey() }),
    ];
    await until(() =>
      strangers.every((store) => store.status().peers.targets.some(({ lastError }) => lastError !== null)),
    );
    expect(strangers.map((store) => store.keys().next().done)).toEqual([true, true]);
    expect(strangers.map((store) => store.status().peers.targets[0]?.lastError)).toEqual([
      expect.stringContaining('has a cluster key'),
      expect.stringContaining('its cluster key differs'),
    ]);
  });

  test('is required to listen on a non-loopback address', async () => {
    expect(await open({ storage: 'memory', listen: { port: 0, host: '0.0.0.0' } }).catch(codeOf)).toBe('KeyRequired');
    expect(await open({ storage: 'memory', key: 'hk1_short' }).catch(codeOf)).toBe('InvalidKey');
    expect(await open({ storage: 'memory', role: 'leaf', key: generateKey() }).catch(codeOf)).toBe('InvalidOption');
    expect(await open({ storage: 'memory', discovery: 'lan' }).catch(codeOf)).toBe('InvalidOption');
  });

  test('admits a leaf with a token', async () => {
    const key = generateKey();
    const [a] = (await cluster(1, { key })) as [Store];
    await a.register('app:x').set(1);
    const token = createToken(key, { mode: 'write', expiresMs: null, prefixes: ['app:'] });
    const leaf = await openStore({
      role: 'leaf',
      interests: ['app:'],
      join: [a.address as string],
      token: token.text(),
    });
    await until(() => leaf.has('app:x'));
    await leaf.with({ w: 'one' }).register('app:y').set(2);
    expect(a.register('app:y').get()).toBe(2);
    expect((await leaf.refresh('app:y', { r: 'one' })).acknowledged).toEqual([a.status().node]);
    expect(await leaf.refresh('other').catch(codeOf)).toBe('OutsideInterests');
  });

  test('a leaf refuses writes that its token does not allow, and withholds earlier ones', async () => {
    const key = generateKey();
    const [a] = (await cluster(1, { key })) as [Store];
    const dir = mkdtempSync(join(tmpdir(), 'hearsay-grant-'));
    onTestFinished(() => rmSync(dir, { recursive: true }));
    const leaf: Partial<OpenOptions> = { storage: undefined, dir, role: 'leaf', interests: ['app:'] };
    const writer = await openStore(leaf);
    await writer.register('app:old').set(1);
    await writer.close();
    const token = createToken(key, { mode: 'read', expiresMs: null, prefixes: ['app:'] }).text();
    const reader = await openStore({ ...leaf, token, join: [a.address as string] });
    expect(() => reader.register('app:x').set(1)).toThrow(expect.objectContaining({ code: 'NotPermitted' }));
    await a.register('app:x').set(2);
    await until(() => reader.register('app:x').get() === 2);
    expect(a.has('app:old')).toBe(false);
  });
});

describe('the defaults of a store', () => {
  test('a default w applies to plain writes and batches, and a write may ask for less', async () => {
    const [a, b] = (await cluster(2, { w: 'all' })) as [Store, Store];
    expect((await a.register('x').set(1)).acknowledged).toHaveLength(2);
    expect((await a.batch(() => void a.register('y').set(1))).acknowledged).toHaveLength(2);
    expect((await a.with({ w: 'one' }).register('z').set(1)).acknowledged).toHaveLength(0);
    expect(b.register('y').get()).toBe(1);
  });

  test('stores with the same key have the same cluster id before they meet', async () => {
    const key = generateKey();
    const stores = [await openStore({ key, listen: { port: 0 } }), await openStore({ key, listen: { port: 0 } })];
    const [a, b] = stores as [Store, Store];
    a.join(b.address as string);
    b.join(a.address as string);
    await until(() => stores.every((store) => linkedMembers(store) === 1));
    expect(a.status().cluster).toBe(b.status().cluster);
    expect(a.status().cluster).not.toBe(a.status().node);
  });

  test('tokens are created, listed and revoked; a leaf with a revoked token is refused', async () => {
    const key = generateKey();
    const [a] = (await cluster(1, { key })) as [Store];
    const token = await a.createToken({ name: 'phone', mode: 'write', prefixes: ['app:'] });
    expect(a.tokens()).toMatchObject([{ name: 'phone', mode: 'write', prefixes: ['app:'], isRevoked: false }]);
    const leaf = await openStore({ role: 'leaf', interests: ['app:'], join: [a.address as string], token });
    await leaf.register('app:x').set(1);
    await until(() => a.has('app:x'));
    await a.revokeToken(a.tokens()[0]?.id as string);
    await until(() => a.status().links.length === 0 && leaf.status().links.length === 0);
    await until(() => leaf.status().peers.targets.some(({ lastError }) => lastError?.includes('revoked') === true));
    expect(await (await openStore({})).createToken({ name: 'x', mode: 'read' }).catch(codeOf)).toBe('KeyMissing');
  });
});

describe('status', () => {
  test('a node with an address to join is cut off until it connects', async () => {
    const [a] = (await cluster(1)) as [Store];
    const b = await openStore({ join: [a.address as string] });
    expect(b.status().sync).toBe('cut off');
    for await (const { sync } of b.watchStatus()) if (sync === 'in sync') break;
    expect([a, b].map((store) => store.status().links.length)).toEqual([1, 1]);
    expect((await openStore({})).status().sync).toBe('in sync');
  });

  test('watchStatus reports changes, and ends with the store or its signal', async () => {
    const [a, b] = (await cluster(2)) as [Store, Store];
    const abort = new AbortController();
    const seen: string[] = [];
    const watching = (async () => {
      for await (const { sync, members } of a.watchStatus({ signal: abort.signal })) {
        seen.push(`${sync}, ${members.filter(({ isCurrent }) => isCurrent).length}`);
        if (members.some(({ status }) => status === 'left')) abort.abort();
      }
    })();
    await b.leave();
    await watching;
    expect(seen[0]).toBe('in sync, 2');
    expect(seen.at(-1)).toMatch(/, 1$/);
    const closing = (async () => {
      for await (const _ of a.watchStatus());
    })();
    await a.close();
    await closing;
  });

  test.each<[string, (readiness: Readiness) => unknown]>([
    ['nobody watched', (readiness) => readiness.moved(false)],
    ['only a reader of the status saw', (readiness) => readiness.status()],
  ])('a watcher is notified when the status returns to a reported state, after a change that %s', (_, notice) => {
    const link = { link: 1, role: 'member', state: 'equal' };
    const node = { status: () => ({ role: 'member', links: [link], members: [] }) };
    const readiness = new Readiness({ alone: true } as never, node as never);
    expect(readiness.moved(true)).toBe(true);
    link.state = 'syncing';
    notice(readiness);
    link.state = 'equal';
    expect([readiness.moved(true), readiness.moved(true)]).toEqual([true, false]);
  });

  test('names a suspected member, with the reason', async () => {
    const [a, b] = (await cluster(2)) as [Store, Store];
    const { node } = b.status();
    await b.close();
    const reportOf = (): { state: string | null; reason: string | null } =>
      a.status().members.find((member) => member.node === node)?.peer ?? { state: null, reason: null };
    await until(() => reportOf().state === 'suspect');
    expect(reportOf().reason).toMatch(/no sign of life for .* s/);
    expect(a.status().sync).toBe('cut off');
  });

  test('a member without a port is marked down after it closes, and the others are in sync', async () => {
    const detector = { ...DETECTOR_PRESETS.fast, downAfterS: 1 };
    const [a] = (await cluster(2, { detector })) as [Store, Store];
    const app = await openStore({ name: 'app', join: [a.address as string], detector });
    await until(() => linkedMembers(a) === 2);
    const { node } = app.status();
    await app.close();
    await until(() => a.status().members.find((member) => member.node === node)?.peer?.state === 'down');
    expect(a.status().sync).toBe('in sync');
  });
});
