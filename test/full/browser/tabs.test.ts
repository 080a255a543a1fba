/**
 * The tabs of a page share one store, whichever is the leader. These tests use an in-memory IndexedDB and Node's
 * channels. test/daily/e2e/browser/store.test.ts uses real browsers, where tabs can crash.
 */
import 'fake-indexeddb/auto';
import { setMaxListeners } from 'node:events';
import { setImmediate as nextTurn } from 'node:timers/promises';
import fc from 'fast-check';
import { afterEach, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import * as Y from 'yjs';
import { collection, counter, defineCollection } from '../../../src/app/collections/index.ts';
import { HearsayProvider } from '../../../src/app/documents/yjs.ts';
import type { Actor } from '../../../crdts/causality/dot.ts';
import type { Edit } from '../../../crdts/engine/engine.ts';
import { Handles, type Host } from '../../../crdts/handles/handles.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import { editOf, intentOf } from '../../../src/browser/forwarded-writes/intent.ts';
import { Leading } from '../../../src/browser/leader/leading.ts';
import { open } from '../../../src/browser/open.ts';
import { openIndexedDb } from '../../../src/platform/storage/indexeddb/indexeddb.ts';
import {
  generateKey,
  type HearsayError,
  issueToken,
  type OpenOptions,
  open as openNode,
  type Store,
} from '../../../src/index.ts';
import { eventually } from '../../support/eventually.ts';
import { runs } from '../../support/effort.ts';
import { fakeLocalStorage } from '../../support/browser/local-storage.ts';
import { FakeLocks } from '../../support/browser/locks.ts';
import { useVirtualClock } from '../../support/virtual-clock.ts';

useVirtualClock();

Object.assign(globalThis, { localStorage: fakeLocalStorage() });

let count = 0;
const newName = (): string => `tabs ${++count}`;

const tabs = new Set<Store>();
afterEach(async () => {
  await Promise.all(Array.from(tabs, (tab) => tab.close()));
  tabs.clear();
});

async function newTab(name: string, options: OpenOptions = {}): Promise<Store> {
  const tab = await open({ ...options, name });
  tabs.add(tab);
  return tab;
}

async function close(tab: Store): Promise<void> {
  tabs.delete(tab);
  await tab.close();
}

test('an edit has the same effect after it is sent to another tab', () => {
  const edits: Edit[] = [];
  const host: Host<void> = {
    entries: () => [],
    scan: () => [],
    write: (all) => void edits.push(...all),
    nowMs: () => 5,
  };
  const handles = new Handles(host);
  handles.register('a').set({ x: [1n, new Date(5)] }, { ttlMs: 10 });
  handles.register('a').delete();
  handles.counter('a').add(7);
  handles.counter('a').subtract(9);
  handles.counter('a').add(0);
  handles.counter('a').reset();
  for (const wins of ['on', 'off'] as const) {
    handles.flag('a', { wins }).enable();
    handles.flag('a', { wins }).disable();
    handles.set('a', { wins }).add('x', { ttlMs: 3 });
    handles.set('a', { wins }).remove('x');
  }
  handles.map('a').field('b').counter().add(3);
  expect(edits).toHaveLength(15);
  const dot = { actor: 'abcdefgh' as Actor, n: 9 };
  for (const edit of edits) {
    const told = editOf(structuredClone(intentOf(edit)));
    const before: Entry[] = [];
    for (const n of [1, 2]) {
      const decided = edit.decide(before, { ...dot, n });
      expect(told.decide(before, { ...dot, n })).toEqual(decided);
      if (decided !== null) before.splice(0, before.length, ...decided.keep, { ...dot, n, time: n, ...decided });
    }
  }
});

test('every tab sees its own writes at once, and those of the others when they are durable', async () => {
  const name = newName();
  const [a, b] = [await newTab(name), await newTab(name)];
  const write = b.counter('n').add(2);
  expect([b.counter('n').get(), a.counter('n').get()]).toEqual([2, 0]);
  expect((await write).dots).toEqual([expect.stringMatching(/^[0-9a-f]{16}:\d+$/)]);
  expect(a.counter('n').get()).toBe(2);
  await a.register('x').set('tea');
  await eventually(() => expect(b.register('x').get()).toBe('tea'));
  await b.batch(() => {
    b.set('s').add(1);
    expect(b.set('s').has(1)).toBe(true);
    b.delete('x');
  });
  expect([a.set('s').has(1), a.has('x'), b.has('x')]).toEqual([true, false, false]);
  expect(b.status()).toMatchObject({ name, role: 'leaf', node: a.status().node });
});

test('an invalid write is refused in every tab', async () => {
  const name = newName();
  for (const tab of [await newTab(name), await newTab(name)]) {
    expect(() => tab.counter('n').add(0.5)).toThrow(expect.objectContaining({ code: 'InvalidAmount' }));
    const asked = (): unknown => tab.with({ w: 3 }).counter('n').add(1);
    expect(asked).toThrow(expect.objectContaining({ code: 'QuorumImpossible' }));
    expect(tab.counter('n').get()).toBe(0);
    await expect(tab.leave()).rejects.toMatchObject({ code: 'NotInBrowser' });
    await expect(tab.createToken({ name: 'x', mode: 'read' })).rejects.toMatchObject({ code: 'NotInBrowser' });
    const fails = (): void =>
      void tab.batch(() => {
        tab.counter('n').add(1);
        throw new RangeError('no');
      });
    expect(fails).toThrow(RangeError);
    expect(tab.counter('n').get()).toBe(0);
  }
});

test('a closed tab refuses reads, as leader or follower', async () => {
  const name = newName();
  const closed = expect.objectContaining({ code: 'StorageClosed' });
  const [leads, follows] = [await newTab(name), await newTab(name)];
  await leads.counter('n').add(1);
  for (const tab of [follows, leads]) {
    await close(tab);
    expect(() => tab.counter('n').get()).toThrow(closed);
    expect(() => [...tab.keys()]).toThrow(closed);
    expect(() => tab.copies('n')).toThrow(closed);
    expect(() => tab.watch()).toThrow(closed);
    await expect(tab.export().next()).rejects.toEqual(closed);
    await expect(tab.synced()).rejects.toEqual(closed);
    expect(tab.status().state).toBe('closed');
  }
});

test('the held prefixes are shared by all tabs, and survive a change of leader', async () => {
  const name = newName();
  const [a, b] = [await newTab(name, { interests: ['a'] }), await newTab(name, { interests: ['a'] })];
  await expect(b.register('b').set(1)).rejects.toMatchObject({ code: 'OutsideInterests' });
  await b.hold(['b']);
  await b.register('b').set(1);
  await close(a);
  await b.register('b').set(2);
  await expect(Promise.resolve().then(() => b.register('a').set(2))).rejects.toMatchObject({
    code: 'OutsideInterests',
  });
  await close(b);
  const c = await newTab(name);
  await c.register('b').set(3);
});

test.each([
  ['with locks', new FakeLocks()],
  ['without locks', undefined],
])('all tabs join the URLs of the latest open, and the leader changes only if they differ, %s', async (_, locks) => {
  vi.stubGlobal('WebSocket', WebSocket);
  vi.stubGlobal('navigator', { locks });
  const nodes: Store[] = [];
  for (let i = 0; i < 2; i++) nodes.push(await openNode({ storage: 'memory', alone: true, listen: { port: 0 } }));
  const [join, other] = nodes.map(({ address }) => [String(address)]);
  const name = newName();
  const leaders = new Set<string>();
  const channel = new BroadcastChannel(`hearsay: ${name} (tabs)`);
  channel.onmessage = (event) => {
    const { type, leader } = (event as MessageEvent<{ type: string; leader: string }>).data;
    if (type === 'leads') leaders.add(leader);
  };
  const joined = (tab: Store): unknown =>
    tab.status().peers.targets.flatMap(({ sources, addresses }) => (sources.includes('join') ? addresses : []));
  const expectJoined = (node: Store | undefined): Promise<void> =>
    eventually(() => {
      for (const tab of tabs) expect(joined(tab)).toEqual([expect.stringContaining(`:${node?.port}/`)]);
    });
  try {
    for (const options of [{}, { join }]) await newTab(name, options);
    await expectJoined(nodes[0]);
    const leaderCount = leaders.size;
    for (const options of [{ join }, {}, { join: [] }, { join }]) await newTab(name, options);
    await expectJoined(nodes[0]);
    expect(leaders.size).toBe(leaderCount);
    const last = await newTab(name, { join: other });
    await expectJoined(nodes[1]);
    for (const tab of tabs) await tab.counter('n').add(1);
    // Without locks several may try at once.
    if (locks !== undefined) expect(leaders.size).toBe(leaderCount + 1);
    await close(last);
    await newTab(name);
    await expectJoined(nodes[1]);
  } finally {
    channel.close();
    for (const node of nodes) await node.close();
    vi.unstubAllGlobals();
  }
});

/** Expects a listing, and returns its keys. */
async function listingOf(watch: ReturnType<Store['watch']>): Promise<string[]> {
  expect((await watch.next()).value?.type).toBe('listing-begins');
  const keys: string[] = [];
  for (let item; (item = (await watch.next()).value) && 'key' in item; ) keys.push(item.key);
  return keys;
}

test('a watch lists the remaining keys if the store is reopened with a narrower token', async () => {
  const [name, key] = [newName(), generateKey()];
  const a = await newTab(name, { token: issueToken(key, { user: 'ann', write: ['a', 'b'] }) });
  for (const each of ['a', 'b']) await a.register(each).set(1);
  const watch = a.watch();
  await newTab(name, { token: issueToken(key, { user: 'ann', write: ['a'] }) });
  await eventually(() => expect([...a.keys()]).toEqual(['a']));
  expect(await listingOf(watch)).toEqual(['a']);
  watch.end();
});

test('after an eviction, the watches of every tab list the remaining keys, and report no delete', async () => {
  vi.stubGlobal('WebSocket', WebSocket);
  const node = await openNode({ storage: 'memory', alone: true, listen: { port: 0 } });
  try {
    for (const key of ['a', 'b']) await node.register(key).set(1);
    const name = newName();
    const options = { join: [node.address as string] };
    const [a, b] = [await newTab(name, options), await newTab(name, options)];
    await a.synced();
    await eventually(() => expect([...b.keys()]).toEqual(['a', 'b']));
    const provider = new HearsayProvider(b, 'c', new Y.Doc());
    const deleted = vi.fn();
    provider.on('deleted', deleted).doc.getText().insert(0, 'text');
    await provider.saved();
    await b.synced();
    const watches = [a.watch(), b.watch()];
    const unaffected = [a.watch('a'), b.watch('a')];
    const first = unaffected.map((watch) => watch.next());
    await a.hold(['a']);
    await eventually(() => expect([...a.keys(), ...b.keys()]).toEqual(['a', 'a']));
    for (const watch of watches) expect(await listingOf(watch)).toEqual(['a']);
    await a.register('a').set(2);
    for (const item of [...first, ...watches.map((watch) => watch.next())])
      expect((await item).value).toMatchObject({ key: 'a', value: 2 });
    for (const watch of [...watches, ...unaffected]) watch.end();
    // This runs the comparison that would report a delete.
    provider.disconnect();
    expect(deleted).not.toHaveBeenCalled();
  } finally {
    await node.close();
    vi.unstubAllGlobals();
  }
});

test('the default write quorum is the same in every tab', async () => {
  const name = newName();
  for (const tab of [await newTab(name, { w: 3 }), await newTab(name, { w: 3 })]) {
    expect(() => tab.counter('n').add(1)).toThrow(expect.objectContaining({ code: 'QuorumImpossible' }));
    expect(() => tab.delete('n')).toThrow(expect.objectContaining({ code: 'QuorumImpossible' }));
  }
});

test('watches, sessions and requests continue after a change of leader', async () => {
  const name = newName();
  const [a, b] = [await newTab(name), await newTab(name)];
  const seen: unknown[] = [];
  const watching = (async () => {
    for await (const item of b.watch('w')) {
      if (item.type === 'register') seen.push(item.value);
      if (seen.at(-1) === 3) return;
    }
  })();
  const session = await b.session();
  await a.register('w1').set(1);
  await session.register('w2').set(2);
  await close(a);
  await b.register('w3').set(3);
  await watching;
  expect(seen).toEqual([1, 2, 3]);
  await expect(session.token()).resolves.toMatch(/^[\w-]+$/);
  expect((await b.inspect().explain('w1')).items).toHaveLength(1);
  const items = [];
  for await (const item of b.export()) items.push(item.key);
  expect(items).toEqual(['w1', 'w2', 'w3']);
});

test('a watch with two waiting readers reports each change once after a change of leader', async () => {
  const name = newName();
  const [a, b] = [await newTab(name), await newTab(name)];
  const watch = b.watch();
  const waiting = [watch.next(), watch.next()];
  const arrived = vi.spyOn(Leading.prototype, 'arrived');
  await close(a);
  await eventually(() => expect(arrived).toHaveBeenCalled());
  arrived.mockRestore();
  for (const key of ['x', 'y', 'z']) await b.register(key).set(1);
  const results = await Promise.all([...waiting, watch.next()]);
  expect(results.map(({ value }) => value)).toMatchObject([{ key: 'x' }, { key: 'y' }, { key: 'z' }]);
});

test.each(['leader', 'follower'])('a watch of a %s reports a failure once, and then ends', async (role) => {
  const name = newName();
  const [a, b] = [await newTab(name), await newTab(name)];
  for (const each of [a, b]) each.on('error', () => {});
  const tab = role === 'leader' ? a : b;
  const watch = tab.watch();
  const waiting = Promise.allSettled([watch.next(), watch.next()]);
  indexedDB.deleteDatabase(`hearsay: ${name}`);
  expect(await waiting).toMatchObject([{ reason: { code: 'StorageCleared' } }, { value: { done: true } }]);
  expect(await watch.next()).toEqual({ done: true, value: undefined });
  const watchAgain = async (): Promise<unknown> => tab.watch().next();
  await expect(watchAgain()).rejects.toMatchObject({ code: 'StorageCleared' });
  for (const each of [a, b]) await close(each).catch(() => {});
});

test.each(['leader', 'follower'])('a document opens in a %s whose store has failed, and reports that', async (role) => {
  const name = newName();
  const [a, b] = [await newTab(name), await newTab(name)];
  for (const each of [a, b]) each.on('error', () => {});
  const tab = role === 'leader' ? a : b;
  const written = new HearsayProvider(tab, 'doc', new Y.Doc());
  written.doc.getText().insert(0, 'text');
  await written.saved();
  written.destroy();
  indexedDB.deleteDatabase(`hearsay: ${name}`);
  await eventually(() => expect(tab.status().state).toBe('failed'));
  const errors: unknown[] = [];
  const provider = new HearsayProvider(tab, 'doc', new Y.Doc());
  provider.on('error', (error) => errors.push(error));
  await eventually(() => expect(errors).toMatchObject([{ code: 'StorageCleared' }]));
  expect(provider.doc.getText().toJSON()).toBe('text');
  provider.destroy();
  for (const each of [a, b]) await close(each).catch(() => {});
});

test('a follower tab gives the same answers as the leader', async () => {
  const name = newName();
  const tabs = [await newTab(name), await newTab(name)] as const;
  await tabs[0].register('k').set(1);
  const token = await (await tabs[0].session()).token();
  const outcomes = async (tab: Store): Promise<unknown[]> => {
    const all = [
      tab.session({ token, timeoutMs: 1_000 }).then((session) => session.register('k').get()),
      tab.session({ token: 'cut' }),
      tab.session({ token, timeoutMs: -1 }),
      tab.refresh('k', { r: 1, timeoutMs: 10 }),
      tab.refresh('k', { r: 'none' as never }),
      tab.synced({ timeoutMs: 10 }),
      tab.ready({ timeoutMs: 10 }),
      tab.hold([]),
      tab.revokeToken('x'),
      tab.leave(),
    ];
    return (await Promise.allSettled(all)).map((each) => {
      if (each.status === 'fulfilled') return each.value;
      const { code, message } = each.reason as HearsayError;
      return [code, message];
    });
  };
  const leads = await outcomes(tabs[0]);
  expect(leads).toContain(1);
  expect(await outcomes(tabs[1])).toEqual(leads);
});

test('an argument that cannot be sent to another tab is refused, and does not break a change of leader', async () => {
  const name = newName();
  const [a, b] = [await newTab(name), await newTab(name)];
  await a.register('x').set(1);
  expect(await b.inspect().list({ signal: new AbortController().signal })).toEqual(await a.inspect().list());
  await expect(b.inspect().list({ signal: AbortSignal.abort(new Error('enough')) })).rejects.toThrow('enough');
  await expect(b.refresh('x', { r: (() => 1) as never })).rejects.toMatchObject({ code: 'InvalidOption' });
  await b.hold(new Proxy(['x'], {}));
  await close(a);
  await b.register('x').set(2);
  expect(b.register('x').get()).toBe(2);
});

test('a listing is complete even if the leader changes while it is read', async () => {
  const name = newName();
  const [a, b] = [await newTab(name), await newTab(name)];
  for (let i = 0; i < 5; i++) await b.register(`user:${i}`).set(i);
  let listed = new Set<string>();
  let isListed = false;
  for await (const item of b.watch('user:', { since: 'start' })) {
    if (item.type === 'listing-begins') listed = new Set();
    else if (item.type === 'listing-ends') isListed = true;
    else if (item.isPresent) listed.add(item.key);
    else listed.delete(item.key);
    // What was deleted behind the reader is told behind the listing, unless another one has begun.
    if (isListed && !listed.has('user:0')) break;
    if (listed.size !== 3 || !tabs.has(a)) continue;
    await close(a);
    await b.delete('user:0');
  }
  expect([...listed]).toEqual(['user:1', 'user:2', 'user:3', 'user:4']);
});

test.each<[string, (store: Store) => Promise<unknown>, unknown]>([
  ['an export', (store) => store.export().next(), { done: false, value: expect.objectContaining({ key: 'n' }) }],
  ['synced', (store) => store.synced({ timeoutMs: 500 }).catch(({ code }) => code), 'Timeout'],
  ['ready', (store) => store.ready({ timeoutMs: 500 }).catch(({ code }) => code), 'Timeout'],
  ['the token of a session', async (store) => (await store.session()).token(), expect.stringMatching(/^[\w-]+$/)],
])('%s can be called while another tab closes', async (_, ask, answer) => {
  const name = newName();
  const node = await openNode({ storage: 'memory', alone: true, listen: { port: 0 } });
  await node.close();
  const options = { join: [node.address as string] };
  const [a, b] = [await newTab(name, options), await newTab(name, options)];
  const closing = close(a);
  b.counter('n').add(1);
  expect(await ask(b)).toEqual(answer);
  await closing;
});

test('a follower tab has all data once it is in sync, and stops waiting when its signal aborts', async () => {
  vi.stubGlobal('WebSocket', WebSocket);
  const node = await openNode({ storage: 'memory', alone: true, listen: { port: 0 } });
  await node.register('a').set('milk');
  const join = [node.address as string];
  for (let i = 0; i < 20; i++) {
    const [leads, follows] = [await newTab(newName(), { join }), await newTab(`tabs ${count}`, { join })];
    await follows.synced();
    expect(follows.register('a').get()).toBe('milk');
    if (i === 0) {
      const away = await openNode({ storage: 'memory', join });
      await away.ready();
      await away.close();
      await eventually(() => expect(follows.status().members).toHaveLength(2));
      const write = follows
        .with({ w: 2, signal: AbortSignal.timeout(20), timeoutMs: 60_000 })
        .counter('n')
        .add(1);
      await expect(Promise.resolve(write)).rejects.toMatchObject({ name: 'TimeoutError' });
    }
    await close(leads);
    await close(follows);
  }
  await node.close();
  vi.unstubAllGlobals();
});

test('the prefixes that a later tab sets apply to all tabs', async () => {
  const name = newName();
  const home = await newTab(name, { interests: ['home:'] });
  const work = await newTab(name, { interests: ['work:'] });
  await work.register('work:1').set(1);
  expect(() => home.register('home:1').set(1)).toThrow(expect.objectContaining({ code: 'OutsideInterests' }));
});

test('a write that is repeated with one operation id is shown once', async () => {
  const name = newName();
  for (const [i, tab] of [await newTab(name), await newTab(name)].entries()) {
    const once = tab.with({ operationId: `pay ${i}` });
    const clicks = [1, 2, 3].map(() => once.counter(`${i}`).add(1));
    expect(tab.counter(`${i}`).get()).toBe(1);
    await Promise.all(clicks);
    await expect(async () => once.counter(`${i}`).add(2)).rejects.toMatchObject({ code: 'IdempotencyKeyReused' });
    expect(tab.counter(`${i}`).get()).toBe(1);
  }
});

test('a refused write that is not awaited is reported in a follower tab', async () => {
  const name = newName();
  const warn = vi.spyOn(console, 'warn').mockImplementation(() => {});
  const [, follows] = [await newTab(name, { interests: ['list:'] }), await newTab(name)];
  follows.register('other').set(1);
  await eventually(() => expect(warn.mock.lastCall?.[1]).toMatchObject({ code: 'OutsideInterests' }));
  await expect(Promise.resolve(follows.register('other').set(1))).rejects.toMatchObject({ code: 'OutsideInterests' });
  expect(warn).toHaveBeenCalledTimes(1);
  warn.mockRestore();
});

test('a page reports that a node requires a token, and reports status changes at once', async () => {
  vi.stubGlobal('WebSocket', WebSocket);
  const closed = await openNode({ storage: 'memory', alone: true, key: generateKey(), listen: { port: 0 } });
  const stranger = await newTab(newName(), { join: [closed.address as string] });
  await eventually(() =>
    expect(stranger.status().peers.targets[0]?.refusal).toMatch(/Use a token or an invitation link/),
  );
  await closed.close();
  const node = await openNode({ storage: 'memory', alone: true, listen: { port: 0 } });
  const page = await newTab(newName(), { join: [node.address as string] });
  await page.synced();
  const told: unknown[] = [];
  void (async () => {
    for await (const { leaf } of page.watchStatus()) told.push([leaf?.onlyHere, leaf?.offlineSinceMs === null]);
  })();
  await eventually(() => expect(told.at(-1)).toEqual([0, true]));
  await node.close();
  await page.counter('n').add(1);
  await eventually(() => expect(told.at(-1)).toEqual([page.status().leaf?.onlyHere, false]));
  expect(page.status().leaf?.onlyHere).toBeGreaterThan(0);
  vi.unstubAllGlobals();
});

test.each([
  ['with locks', new FakeLocks()],
  ['without locks', undefined],
])('a lasting failure reaches every tab, and the store is writable when it is reopened, %s', async (_, locks) => {
  vi.stubGlobal('navigator', { locks });
  try {
    for (const writes of [0, 1]) {
      const name = newName();
      const all = [await newTab(name), await newTab(name), await newTab(name)];
      const told = all.map((tab) => {
        const codes: unknown[] = [];
        tab.on('error', ({ code }) => codes.push(code));
        void (async () => {
          for await (const { state, failure } of tab.watchStatus()) {
            if (state === 'open') continue;
            codes.push(state, failure?.code);
            return;
          }
        })();
        return codes;
      });
      await all[1]?.counter('n').add(1);
      const put = vi.spyOn(IDBObjectStore.prototype, 'put').mockImplementation(() => {
        throw new Error('broken');
      });
      const failed = { code: 'StorageFailed' };
      await expect(Promise.resolve(all[writes]?.counter('n').add(10))).rejects.toMatchObject(failed);
      for (const codes of told)
        await eventually(() => expect(codes).toEqual(['StorageFailed', 'failed', 'StorageFailed']));
      await expect(newTab(name)).rejects.toMatchObject(failed);
      put.mockRestore();
      await close(all[1] as Store);
      const [again, another] = [await newTab(name), await newTab(name)];
      for (const tab of [again, another]) await tab.counter('n').add(100);
      await eventually(() => expect(again.counter('n').get()).toBe(201));
      for (const tab of [all[0], all[2]]) {
        expect(() => tab?.counter('n').add(1)).toThrow(expect.objectContaining(failed));
        await expect(tab?.flush()).rejects.toMatchObject(failed);
        expect([tab?.counter('n').get(), tab?.status().state]).toEqual([1, 'failed']);
      }
    }
  } finally {
    vi.restoreAllMocks();
    vi.unstubAllGlobals();
  }
});

type Step = { readonly tab: number; readonly does: 'open' | 'close' | 'add' | 'put' | 'reset' };

const steps: fc.Arbitrary<Step[]> = fc.array(
  fc.record({
    tab: fc.nat(3),
    does: fc.constantFrom('open', 'close', 'add', 'add', 'put', 'put'),
  }),
  { maxLength: 40 },
);

test('tabs that open and close lose no write and apply none twice', async () => {
  await fc.assert(
    fc.asyncProperty(steps, async (schedule) => {
      const name = newName();
      const here = new Map<number, Store>();
      const under: Promise<unknown>[] = [];
      const puts = new Set<number>();
      let sum = 0;
      for (const [i, { tab, does }] of schedule.entries()) {
        const store = here.get(tab);
        if (does === 'open') {
          if (store === undefined) here.set(tab, await newTab(name));
        } else if (store !== undefined && does === 'close') {
          here.delete(tab);
          // The others go on while it says goodbye.
          under.push(close(store));
        } else if (store !== undefined) {
          under.push(Promise.resolve(does === 'add' ? store.counter('n').add(i) : store.set('s').add(i)));
          if (does === 'add') sum += i;
          else puts.add(i);
        }
      }
      await Promise.all(under);
      const last = await newTab(name);
      for (const store of [last, ...here.values()]) {
        await eventually(() => expect([store.counter('n').get(), store.set('s').size]).toEqual([sum, puts.size]));
      }
      await Promise.all([last, ...here.values()].map(close));
    }),
    { numRuns: runs(6) },
  );
}, 120_000);

test('tabs that open at the same time share one store', async () => {
  const name = newName();
  const all = await Promise.all([newTab(name), newTab(name), newTab(name)]);
  await Promise.all(all.flatMap((tab) => [tab.counter('n').add(1), tab.counter('n').add(10)]));
  for (const tab of all) await eventually(() => expect(tab.counter('n').get()).toBe(33));
});

test('a write is applied once even if the leader changes while it is in flight', async () => {
  const name = newName();
  const [a, b] = [await newTab(name), await newTab(name)];
  await a.counter('n').add(1);
  const taken = openIndexedDb({ name });
  const writes = [a, b, a].map((tab) => tab.counter('n').add(10));
  writes.push(a.batch(() => void a.counter('n').add(100)));
  await (await taken).close();
  writes.push(a.counter('n').add(1_000), b.counter('n').add(1_000));
  await Promise.all(writes);
  for (const tab of [a, b]) await eventually(() => expect(tab.counter('n').get()).toBe(2_131));
});

test.each(['leader', 'follower'])(
  "a %s's deletes hide its own inserts if the leader changes meanwhile",
  async (role) => {
    const name = newName();
    const [leader, follower] = [await newTab(name), await newTab(name)];
    const todos = defineCollection('todos', { title: '', votes: counter() });
    const rows = collection(role === 'leader' ? leader : follower, todos);
    await rows.insert({ id: 'old' });
    const taken = openIndexedDb({ name });
    const writes = [
      rows.insert({ id: 'a', title: 'first', votes: 5 }),
      rows.delete('a'),
      rows.insert({ id: 'a', title: 'second', votes: 2 }),
      rows.insert({ id: 'b', title: 'gone' }),
      rows.delete('old'),
      rows.delete('a'),
      rows.restore('a'),
    ];
    await (await taken).close();
    await Promise.all([...writes, rows.delete('b')]);
    for (const tab of [leader, follower])
      await eventually(() => {
        const all = collection(tab, todos);
        expect(all.query().get()).toEqual([{ id: 'a', title: 'second', votes: 2 }]);
        expect(
          all.trashed
            .get()
            .map(({ row }) => row.id)
            .toSorted(),
        ).toEqual(['b', 'old']);
      });
  },
);

test('a tab that is about to be frozen hands over leadership, even during its writes', async () => {
  const locks = new FakeLocks();
  const steals = vi.fn();
  const request = locks.request.bind(locks);
  locks.request = (name, options, granted) => {
    if (options.steal === true) steals();
    return request(name, options, granted);
  };
  vi.stubGlobal('navigator', { locks });
  const name = newName();
  /** Each tab has a page of its own, which only it hears. */
  const inPage = async (): Promise<{ page: EventTarget; tab: Store }> => {
    const page = new EventTarget();
    setMaxListeners(0, page);
    vi.stubGlobal('addEventListener', page.addEventListener.bind(page));
    return { page, tab: await newTab(name) };
  };
  try {
    const [first, second] = [await inPage(), await inPage()];
    const writes = [first.tab.counter('n').add(1), second.tab.counter('n').add(10)];
    first.page.dispatchEvent(new Event('freeze'));
    writes.push(first.tab.counter('n').add(100));
    await second.tab.counter('n').add(1_000);
    const third = await inPage();
    await third.tab.counter('n').add(10_000);
    first.page.dispatchEvent(new Event('resume'));
    await Promise.all(writes);
    for (const { tab } of [first, second, third]) await eventually(() => expect(tab.counter('n').get()).toBe(11_111));
    expect(steals).not.toHaveBeenCalled();
    await Promise.all([first, second, third].map(({ tab }) => close(tab)));
  } finally {
    vi.unstubAllGlobals();
  }
});

type Turn = 'open' | 'close' | 'add' | 'wait' | 'hang' | 'take' | 'hide' | 'freeze';

/** What each of three tabs does, one after the other, while the others do theirs. */
const turns: fc.Arbitrary<Turn[][]> = fc.array(
  fc.array(
    fc.constantFrom<Turn[]>('open', 'open', 'close', 'add', 'add', 'add', 'wait', 'hang', 'take', 'hide', 'freeze'),
    { maxLength: 12 },
  ),
  { minLength: 3, maxLength: 3 },
);

const RARE: [Turn[][]][] = [
  // The store is taken before the write is durable, and the tab reads before it has a mirror.
  [[['open', 'add', 'freeze', 'take'], [], []]],
  // The answer to a write arrives before the tab's copy of the store has it.
  [[['open', 'hide', 'wait', 'add', 'wait'], ['open', 'freeze'], ['open']]],
  [[[], ['open', 'add', 'hide', 'add', 'add', 'wait', 'wait'], ['open', 'open', 'open', 'add', 'wait', 'add']]],
];

test.each([
  ['with locks', new FakeLocks()],
  ['without locks', undefined],
])(
  'tabs lose no write, apply none twice and can close, however they lose leadership, %s',
  async (_, locks) => {
    vi.stubGlobal('navigator', { locks });
    const page = new EventTarget();
    setMaxListeners(0, page);
    vi.stubGlobal('addEventListener', page.addEventListener.bind(page));
    vi.stubGlobal('removeEventListener', page.removeEventListener.bind(page));
    const play = async (name: string, key: string, schedule: readonly Turn[]): Promise<number> => {
      let tab: Store | undefined;
      let sum = 0;
      const writes: PromiseLike<unknown>[] = [];
      for (const turn of schedule) {
        if (turn === 'open') tab ??= await newTab(name);
        // Longer than a tab that begins waits for an answer.
        else if (turn === 'hang') Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300);
        else if (turn === 'take') await (await openIndexedDb({ name })).close();
        else if (turn === 'hide') page.dispatchEvent(new Event('pagehide'));
        else if (turn === 'freeze') {
          page.dispatchEvent(new Event('freeze'));
          await nextTurn();
          page.dispatchEvent(new Event('resume'));
        } else if (turn === 'wait') await writes.at(-1);
        else if (turn === 'add' && tab !== undefined) {
          sum++;
          writes.push(Promise.resolve(tab.counter(key).add(1)));
        } else if (turn === 'close' && tab !== undefined) {
          await close(tab);
          tab = undefined;
        }
        // Its own writes it sees at once.
        if (tab !== undefined) expect(tab.counter(key).get()).toBe(sum);
      }
      await Promise.all(writes);
      if (tab !== undefined) await close(tab);
      return sum;
    };
    try {
      await fc.assert(
        fc.asyncProperty(turns, async (schedules) => {
          const name = newName();
          const sums = await Promise.all(schedules.map((schedule, i) => play(name, `n${i}`, schedule)));
          const last = await newTab(name);
          expect(schedules.map((_, i) => last.counter(`n${i}`).get())).toEqual(sums);
          await close(last);
        }),
        { numRuns: runs(5), examples: RARE },
      );
    } finally {
      vi.unstubAllGlobals();
    }
  },
  240_000,
);
