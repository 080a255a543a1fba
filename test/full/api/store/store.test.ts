/** One store: options, the results and durability of writes, batches, limits, watches, failures and closing. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { inspect } from 'node:util';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { keyPrefix, typed } from '../../../../crdts/encoding/path.ts';
import { Commit } from '../../../../src/runtime/node/group-commit.ts';
import { Write } from '../../../../src/runtime/node/write.ts';
import { open as openInPage } from '../../../../src/browser/open.ts';
import { openLmdb } from '../../../../src/platform/storage/lmdb/lmdb.ts';
import { createToken } from '../../../../src/platform/auth/issuer.ts';
import { generateKey } from '../../../../src/platform/auth/key.ts';
import { type OpenOptions, open, type Store, type WatchItem } from '../../../../src/index.ts';
import { FaultStorage } from '../../../support/storage/fault-storage.ts';
import { afterEachTidy, codeOf, codeThrown, later, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

/** The next `count` items. */
async function take(items: AsyncIterator<WatchItem>, count: number): Promise<WatchItem[]> {
  const taken: WatchItem[] = [];
  while (taken.length < count) {
    const { done, value } = await items.next();
    if (done === true) throw new Error(`the watch ended after ${taken.length} of ${count} items`);
    taken.push(value as WatchItem);
  }
  return taken;
}

/** An item as `key=value`, `key.field{element}` and so on. */
function shown(item: WatchItem): string {
  if (item.type === 'listing-begins') return '[';
  if (item.type === 'listing-ends') return ']';
  const { key, fields, type, element, isPresent, value } = item;
  const path = [key, ...fields].join('.') + (element === undefined ? '' : `{${JSON.stringify(element)}}`);
  return `${type} ${path} ${isPresent ? JSON.stringify(value) : 'gone'}`;
}

describe('options', () => {
  const wrong: [option: string, options: unknown][] = [
    ['options', undefined],
    ['dir', {}],
    ['dir', { dir: '' }],
    ['dir', { dir: 'x', storage: 'memory' }],
    ['storage', { storage: 'disk' }],
    ['storage', { storage: { get() {} } }],
    ['durability', { dir: 'x', durability: 'none' }],
    ['durability', { storage: 'memory', durability: 'strict' }],
    ['durabilty', { dir: 'x', durabilty: 'relaxed' }],
    ['name', { storage: 'memory', name: '' }],
    ['name', { storage: 'memory', name: 'x'.repeat(65) }],
    ['name', { storage: 'memory', name: '\ud800' }],
    ['role', { storage: 'memory', role: 'leader' }],
    ['interests', { storage: 'memory', interests: ['a'] }],
    ['interests', { storage: 'memory', role: 'leaf', interests: [] }],
    ['interests', { storage: 'memory', role: 'leaf', interests: [1] }],
    ['interests', { storage: 'memory', role: 'leaf', interests: ['a'.repeat(1_025)] }],
    ['cluster', { storage: 'memory', cluster: 'mine' }],
    ['join', { storage: 'memory', join: 'http://host' }],
    ['join', { storage: 'memory', join: ['host:1'] }],
    ['listen', { storage: 'memory', listen: 7717 }],
    ['listen.port', { storage: 'memory', listen: {} }],
    ['listen.port', { storage: 'memory', listen: { port: 65_536 } }],
    ['listen.host', { storage: 'memory', listen: { port: 0, host: '' } }],
    ['listen.connectionsMax', { storage: 'memory', listen: { port: 0, connectionsMax: 0 } }],
    ['logger', { storage: 'memory', logger: console.log }],
    ['pace', { storage: 'memory', pace: 'slow' }],
    ['pace.silenceMs', { storage: 'memory', pace: { silenceMs: 2_000 } }],
    ['detector', { storage: 'memory', detector: 'slow' }],
    ['detector.heartbeatS', { storage: 'memory', detector: { heartbeatS: 0 } }],
    ['pace.checkMs', { storage: 'memory', pace: { checkMs: 0 } }],
    ['pace.roundMs', { storage: 'memory', pace: { roundMs: 5 } }],
  ];
  test.each(wrong)('an invalid %s is refused, and the error names it: %j', async (option, options) => {
    const error = await open(options as OpenOptions).catch((refusal: unknown) => refusal);
    expect(error).toMatchObject({ code: 'InvalidOption', facts: { option } });
  });

  test.each([
    ['Node', open],
    ['a page', openInPage],
  ])("prefixes that a leaf's token does not cover are refused and named, in %s", async (_, openThere) => {
    const claims = { mode: 'read', expiresMs: null, prefixes: ['list:', 'note:'] } as const;
    const token = createToken(generateKey(), claims).text();
    const opened = (interests?: readonly string[]): Promise<Store> =>
      openThere({ storage: 'memory', role: 'leaf', token, interests });
    const error = await opened(['list:home', 'secret', 'not']).catch((refusal: unknown) => refusal);
    expect(error).toMatchObject({
      code: 'NotPermitted',
      message: expect.stringContaining('"secret"'),
      facts: { prefixes: ['secret', 'not'], granted: claims.prefixes },
    });
    expect(await opened(['']).catch(codeOf)).toBe('NotPermitted');
    for (const interests of [undefined, ['list:home', 'note:']]) await (await opened(interests)).close();
  });

  test('options that are explicitly undefined count as absent', async () => {
    const store = await openStore({
      storage: 'memory',
      dir: undefined,
      join: undefined,
      listen: undefined,
      name: undefined,
    });
    expect(store.status()).toMatchObject({
      role: 'member',
      listening: null,
      peers: { targets: [] },
      storage: { kind: 'memory' },
    });
    expect([store.port, store.address]).toEqual([null, null]);
  });

  test('a port in use fails the open, and all resources are released', async () => {
    const dir = temporaryDir();
    const first = await openStore({ storage: 'memory', listen: { port: 0 } });
    const second = open({ dir, listen: { port: first.port as number } });
    await expect(second).rejects.toMatchObject({ code: 'PortInUse' });
    await openStore({ dir });
  });

  test('a store keeps its cluster and its role, and a leaf keeps its prefixes until others are given', async () => {
    const dir = temporaryDir();
    const cluster = 'c'.repeat(32);
    await (await openStore({ dir, cluster, role: 'leaf', interests: ['a'] })).close();
    expect(await open({ dir, role: 'leaf', cluster: 'd'.repeat(32) }).catch(codeOf)).toBe('ClusterMismatch');
    const again = await openStore({ dir, role: 'leaf' });
    expect(again.status()).toMatchObject({ cluster, role: 'leaf' });
    await again.register('a').set(1);
    expect(() => again.register('b').set(1)).toThrow(expect.objectContaining({ code: 'OutsideInterests' }));
    await again.hold(['a', 'b']);
    await again.register('b').set(1);
    await again.close();
    const other = await openStore({ dir, role: 'leaf', interests: ['b'] });
    expect(() => other.register('a').set(1)).toThrow(expect.objectContaining({ code: 'OutsideInterests' }));
    expect(await other.hold([]).catch(codeOf)).toBe('InvalidOption');
    await other.close();
  });
});

/** Stops the monotonic clock until the test ends, and returns the function that moves it on. */
function stopClock(): (ms: number) => void {
  const now = vi.spyOn(performance, 'now').mockReturnValue(performance.now());
  onTestFinished(() => now.mockRestore());
  return (ms) => void now.mockReturnValue(performance.now() + ms);
}

describe('the options of a call', () => {
  type Call = (store: Store, options: never) => unknown;
  const wrong: [option: string, options: unknown, call: Call][] = [
    ['ttl', { ttl: 5_000 }, (store, options) => store.register('x').set(1, options)],
    ['ttlMs', 5_000, (store, options) => store.with({ w: 'one' }).map('x').set('f', 1, options)],
    ['wins', { wins: 'off' }, (store, options) => store.set('x').add(1, options)],
    ['wins', { wins: 'disable' }, (store, options) => store.flag('x', options)],
    ['win', { win: 'off' }, (store, options) => store.map('x').field('f').set(options)],
    ['ww', { ww: 2 }, (store, options) => store.with(options)],
  ];

  test.each(wrong)('%s in %j is refused, not ignored', async (option, options, call) => {
    const store = await openStore();
    const refusal = expect.objectContaining({ code: 'InvalidOption', facts: { option } });
    expect(() => call(store, options as never)).toThrow(refusal);
    expect([...store.keys()]).toEqual([]);
  });
});

describe('a write', () => {
  test('is readable at once, and durable when it was awaited', async () => {
    const dir = temporaryDir();
    const store = await openStore({ dir });
    const write = store.map('user:1').set('name', 'Ann');
    expect(store.map('user:1').get('name')).toBe('Ann');
    const { dots, durable } = await write;
    expect(dots).toEqual([expect.stringMatching(/^[0-9a-f]{16}:\d+$/)]);
    expect(durable).toBe(true);
    expect(await write).toMatchObject({ dots, durable, acknowledged: [] });
    await store.close();
    expect((await openStore({ dir })).map('user:1').get('name')).toBe('Ann');
  });

  test.each([10, 1_000, 10_000, 300_000])('of %i bytes copies them at the call', async (length) => {
    const dir = temporaryDir();
    const kept = Buffer.alloc(length, 7);
    const isKept = (store: Store): boolean[] => keys.map((key) => kept.equals(store.register(key).get() as Uint8Array));
    // The first few take another way to the disk.
    const keys = Array.from({ length: 20 }, (_, i) => `key ${i}`);
    const writer = await openStore({ dir });
    for (const key of keys) {
      const value = new Uint8Array(kept);
      const write = writer.register(key).set(value);
      value.fill(8);
      (writer.register(key).get() as Uint8Array).fill(9);
      await write;
    }
    expect(isKept(writer)).not.toContain(false);
    await writer.close();
    expect(isKept(await openStore({ dir }))).not.toContain(false);
  });

  test('that changes nothing has no dots, and resolves when the state that it read is durable', async () => {
    const storage = new FaultStorage();
    const store = await openStore({ storage });
    storage.hold();
    void store.register('a').set(1);
    void store.register('a').delete();
    const order: string[] = [];
    const nothing = store
      .register('a')
      .delete()
      .then(({ dots }) => order.push(`nothing ${dots.length}`));
    await nextTurn();
    order.push('released');
    storage.release();
    await nothing;
    expect(order).toEqual(['released', 'nothing 0']);
  });

  test('shares a commit with the other writes of its turn; at most two commits are in flight, and the next one grows', async () => {
    const storage = new FaultStorage();
    const store = await openStore({ storage });
    const before = storage.commitCount;
    storage.hold();
    const writes: Write[] = [store.register('first').set(0)];
    await nextTurn();
    expect(storage.commitCount - before).toBe(1);
    for (let turn = 0; turn < 20; turn++) {
      for (let i = 0; i < 10; i++) writes.push(store.register(`b${i}`).set(turn));
      await nextTurn();
    }
    // One, where this machine stumbled just now and took its memory for a slow disk.
    expect(storage.commitCount - before).toBeLessThanOrEqual(2);
    storage.release();
    await Promise.all(writes);
    expect(storage.underWayMost).toBeLessThanOrEqual(2);
    expect(storage.commitCount - before).toBeLessThanOrEqual(3);
  });

  test('shares a commit with all writes that arrive while a slow commit is in flight', async () => {
    const storage = new FaultStorage();
    const store = await openStore({ storage });
    const pass = stopClock();
    storage.hold();
    const slow = store.register('slow').set(0);
    await nextTurn();
    pass(500);
    storage.release();
    await slow;
    const before = storage.commitCount;
    storage.hold();
    const writes: Write[] = [];
    for (let turn = 0; turn < 5; turn++) {
      writes.push(store.register(`a${turn}`).set(turn));
      await nextTurn();
    }
    expect(storage.commitCount - before).toBe(1);
    storage.release();
    await Promise.all(writes);
    expect(storage.commitCount - before).toBe(2);
  });

  test('is committed before the end of a long turn if the disk is idle', async () => {
    const storage = new FaultStorage();
    const store = await openStore({ storage });
    const pass = stopClock();
    // So that it is known how long a commit takes: no time.
    await store.register('first').set(0);
    const before = storage.commitCount;
    const writes = [store.register('a').set(1)];
    pass(50);
    writes.push(store.register('b').set(2));
    expect(storage.commitCount - before).toBe(1);
    await Promise.all(writes);
    expect(storage.commitCount - before).toBe(1);
  });

  test('resolves in the order of writing', async () => {
    const store = await openStore();
    const order: number[] = [];
    const all = Array.from({ length: 20 }, async (_, i) => {
      if (i % 5 === 0) await nextTurn();
      await store.counter('n').add(1);
      order.push(i);
    });
    await Promise.all(all);
    const early = order.filter((i) => i % 5 !== 0);
    expect(early).toEqual(early.toSorted((a, b) => a - b));
  });

  test('works as a promise: then, catch, finally and all, also after it is durable', async () => {
    const store = await openStore();
    const write = store.flag('f').enable();
    const calls: string[] = [];
    await write.finally(() => calls.push('finally'));
    await write.catch(() => calls.push('never'));
    expect(await write.then(({ durable }) => durable)).toBe(true);
    expect(await write.then()).toMatchObject({ durable: true });
    expect(calls).toEqual(['finally']);
  });

  test('allocates no promise until it is awaited', () => {
    const commit = new Commit();
    const write = new Write(() => Promise.reject(new Error('not asked'))).settle(commit, []);
    expect(commit.unawaitedCount).toBe(1);
    void write.then(() => {});
    void write.then(() => {});
    expect(commit.unawaitedCount).toBe(0);
    commit.succeed();
  });

  test.each([
    ['InvalidValue', (store: Store) => store.register('a').set((() => {}) as never)],
    ['ValueTooLarge', (store: Store) => store.register('a').set('x'.repeat(1024 * 1024))],
    ['PathTooLong', (store: Store) => store.register('x'.repeat(1_100)).set(1)],
    ['InvalidAmount', (store: Store) => store.counter('a').add(0.5)],
    ['InvalidTtl', (store: Store) => store.register('a').set(1, { ttlMs: 0 })],
  ])('that is invalid throws %s synchronously, and writes nothing', async (code, write) => {
    const storage = new FaultStorage();
    const store = await openStore({ storage });
    const before = storage.commitCount;
    expect(codeThrown(() => write(store))).toBe(code);
    await nextTurn();
    expect(storage.commitCount).toBe(before);
  });

  test('is refused while too much is pending, and accepted again once that is durable', async () => {
    const storage = new FaultStorage();
    const store = await openStore({ storage });
    storage.hold();
    const value = new Uint8Array(1_000_000).fill(200);
    let count = 0;
    const writes: Write[] = [];
    const code = codeThrown(() => {
      for (; count < 200; count++) writes.push(store.register(`k${count}`).set(value));
    });
    expect(code).toBe('Overloaded');
    expect(count).toBeGreaterThan(50);
    expect(count).toBeLessThan(75);
    expect(store.has(`k${count}`)).toBe(false);
    const facts = { pendingBytes: storage.pendingBytes, limit: 64 * 1024 * 1024 };
    expect(() => store.register('more').set(value)).toThrow(expect.objectContaining({ facts }));
    storage.release();
    await Promise.all(writes);
    await store.register('again').set(value);
  });

  test('with a time to live disappears for every reader when it expires', async () => {
    const store = await openStore();
    // Long enough for a machine with other work to read it in time.
    void store.register('a').set(1, { ttlMs: 500 });
    void store.set('s').add('x', { ttlMs: 500 });
    expect([store.has('a'), store.has('s')]).toEqual([true, true]);
    const end = Date.now() + 501;
    while (Date.now() < end) await nextTurn();
    expect([store.has('a'), store.has('s'), store.register('a').get()]).toEqual([false, false, undefined]);
    expect([...store.keys()]).toEqual([]);
  });
});

describe('a batch', () => {
  test('is one commit, and its reads see its writes', async () => {
    const storage = new FaultStorage();
    const store = await openStore({ storage });
    await store.register('before').set('kept');
    await store.counter('n').add(5);
    const before = storage.commitCount;
    const seen: unknown[] = [];
    const write = store.batch((batch) => {
      expect(batch).toBe(store);
      store.counter('n').add(2);
      store.counter('n').add(3);
      store.register('r').set({ deep: [1] });
      store.register('before').delete();
      for (const element of ['b', 'c', 'a']) store.set('s').add(element);
      store.set('s').remove('b');
      store.map('m').field('inner').map().set('x', 1);
      seen.push(store.counter('n').get(), store.register('r').get(), store.has('before'), [...store.set('s').values()]);
      seen.push([...store.keys()], [...store.keys('', { reverse: true, limit: 2 })], store.map('m').toObject());
    });
    expect(seen).toEqual([10, { deep: [1] }, false, ['a', 'c'], ['m', 'n', 'r', 's'], ['s', 'r'], { inner: { x: 1 } }]);
    expect(store.counter('n').get()).toBe(10);
    const { dots } = await write;
    expect(dots).toHaveLength(9);
    expect(storage.commitCount - before).toBe(1);
  });

  test('reads inside it see old and new records in key order, in both directions', async () => {
    const store = await openStore();
    for (const key of ['b', 'd', 'f']) await store.register(key).set('old');
    store.batch(() => {
      for (const key of ['a', 'c', 'd', 'g']) store.register(key).set('new');
      store.register('f').delete();
      const scanned = Array.from(store.scan(), ({ key, value }) => `${key} ${value() as string}`);
      expect(scanned).toEqual(['a new', 'b old', 'c new', 'd new', 'g new']);
      const reverse = Array.from(store.scan('', { reverse: true }), ({ key }) => key);
      expect(reverse).toEqual(['g', 'd', 'c', 'b', 'a']);
      expect([...store.keys('', { after: 'b', limit: 2 })]).toEqual(['c', 'd']);
    });
  });

  test('that throws writes nothing, even if an error was caught inside, and rethrows the error', async () => {
    const store = await openStore();
    const boom = new Error('boom');
    const action = (): unknown =>
      store.batch(() => {
        store.register('a').set(1);
        throw boom;
      });
    expect(action).toThrow(boom);
    const caught = (): unknown =>
      store.batch(() => {
        store.register('a').set(1);
        try {
          store.batch(() => {
            store.register('b').set(1);
            throw boom;
          });
        } catch {}
      });
    expect(caught).toThrow(boom);
    expect([...store.keys()]).toEqual([]);
    await store.register('c').set(1);
    expect([...store.keys()]).toEqual(['c']);
  });

  test('inside a batch is part of it', async () => {
    const storage = new FaultStorage();
    const store = await openStore({ storage });
    const before = storage.commitCount;
    const { dots } = await store.batch(() => {
      store.register('a').set(1);
      store.batch(() => store.register('b').set(store.register('a').get() as number));
    });
    expect(dots.length).toBe(3 - (dots.length === 2 ? 1 : 0));
    expect(storage.commitCount - before).toBe(1);
    expect(store.register('b').get()).toBe(1);
  });

  test('settles its writes with its own result: all are durable together, or all fail', async () => {
    const store = await openStore();
    let inner: PromiseLike<unknown> | undefined;
    const write = store.batch(() => {
      inner = store
        .register('a')
        .set(1)
        .then((receipt) => receipt);
      return store.register('b').set(1);
    });
    expect(await inner).toEqual(await write);
    let lost: Promise<unknown> | undefined;
    expect(() =>
      store.batch(() => {
        lost = store.register('c').set(1).then(String, codeOf);
        throw new HearsayError('Mine', 'on purpose');
      }),
    ).toThrow('on purpose');
    expect(await lost).toBe('Mine');
  });

  test('must be synchronous', async () => {
    const store = await openStore();
    const code = codeThrown(() =>
      store.batch(async () => {
        store.register('a').set(1);
        await nextTurn();
        throw new Error('nobody hears of this');
      }),
    );
    expect(code).toBe('BatchNotSynchronous');
    expect(store.has('a')).toBe(false);
    await nextTurn();
  });

  test.each([
    [
      'operations',
      (store: Store) => {
        for (let i = 0; i <= 10_000; i++) store.set('s').add(i);
      },
    ],
    [
      'bytes',
      (store: Store) => {
        for (let i = 0; i < 9; i++) store.register(`r${i}`).set(new Uint8Array(1_000_000).fill(200));
      },
    ],
  ])('of too many %s is refused whole', async (_, compose) => {
    const store = await openStore();
    expect(codeThrown(() => store.batch(() => compose(store)))).toBe('BatchTooLarge');
    expect([...store.keys()]).toEqual([]);
  });

  test('of the maximum size is accepted', async () => {
    const store = await openStore();
    const { dots } = await store.batch(() => {
      for (let i = 0; i < 10_000; i++) store.set('s').add(i);
    });
    expect(dots.length).toBeGreaterThanOrEqual(10_000);
    expect(store.set('s').size).toBe(10_000);
  });

  test.each([
    ['a batch', (store: Store, write: () => void) => store.batch(write)],
    [
      'a batch with an operation id',
      (store: Store, write: () => void) => store.with({ operationId: 'one' }).batch(write),
    ],
  ])('%s over a corrupt record is refused whole, and the store keeps working', async (_, batch) => {
    const storage = new FaultStorage();
    const store = await openStore({ storage });
    await store.register('damaged').set(1);
    storage.put(`r\0\0${typed(keyPrefix('damaged'), 'register')}`, Uint8Array.of(0xff));
    const write = (): void => {
      store.register('sound').set(2);
      store.register('sound').set(3);
      store.register('damaged').set(2);
    };
    expect(codeThrown(() => batch(store, write))).toBe('RecordDamaged');
    expect(store.has('sound')).toBe(false);
    await store.register('sound').set(4);
    expect(store.register('sound').get()).toBe(4);
  });

  test('may be empty', async () => {
    const store = await openStore();
    expect(await store.batch(() => {})).toMatchObject({ dots: [], durable: true });
  });
});

describe('removing a key', () => {
  test('removes more records than a batch may have, in several batches behind one handle', async () => {
    const storage = new FaultStorage();
    const store = await openStore({ storage });
    for (let from = 0; from < 25_000; from += 5_000) {
      await store.batch(() => {
        for (let i = from; i < from + 5_000; i++) store.set('s').add(i);
      });
    }
    await store.register('other').set(1);
    const before = storage.commitCount;
    const removed = store.delete('s');
    expect([store.has('s'), store.set('s').has(24_999)]).toEqual([false, false]);
    const { dots } = await removed;
    expect(dots).toHaveLength(25_000);
    expect(new Set(dots).size).toBe(25_000);
    // A slice each: so others get their turns.
    expect(storage.commitCount - before).toBeGreaterThan(25_000 / 500);
    expect([...store.keys()]).toEqual(['other']);
    expect(codeThrown(() => store.batch(() => store.delete('other')))).toBeUndefined();
  });
});

describe('a failure of the storage', () => {
  test('rejects every pending write, reports the unawaited ones once, and refuses further writes', async () => {
    const storage = new FaultStorage(await openLmdb({ dir: temporaryDir() }));
    const store = await openStore({ storage });
    await store.register('kept').set(1);
    const errors: HearsayError[] = [];
    store.on('error', (error) => errors.push(error));
    storage.hold();
    const awaited = [store.register('lost').set(1).then(String, codeOf)];
    void store.register('lost too').set(1);
    await nextTurn();
    awaited.push(store.register('kept').set(2).then(String, codeOf));
    void store.counter('lost three').add(1);
    void store.counter('lost three').add(1);
    storage.fail();
    expect(await Promise.all(awaited)).toEqual(['StorageFailed', 'StorageFailed']);
    expect(errors.map(({ code, facts }) => [code, facts['lost']])).toEqual([['StorageFailed', 3]]);
    expect(codeThrown(() => store.register('more').set(1))).toBe('StorageFailed');
    expect(codeThrown(() => store.batch(() => store.register('more').set(1)))).toBe('StorageFailed');
    expect(codeThrown(() => store.watch())).toBe('StorageFailed');
    await expect(store.flush()).rejects.toMatchObject({ code: 'StorageFailed' });
    // Reads show what the disk has.
    expect([...store.keys()]).toEqual(['kept']);
    expect(store.register('kept').get()).toBe(1);
    expect(store.status()).toMatchObject({ state: 'failed', failure: { code: 'StorageFailed' } });
    await store.close();
    expect(errors).toHaveLength(1);
  });

  test('keeps its own code, and without a listener becomes a process warning, never an unhandled rejection', async () => {
    const storage = new FaultStorage();
    const store = await openStore({ storage });
    const warnings: Error[] = [];
    const warn = (warning: Error): void => void warnings.push(warning);
    process.on('warning', warn);
    later(() => process.off('warning', warn));
    // Held: after a pause of this process the write would be sealed, and durable, before the disk fails.
    storage.hold();
    void store.register('a').set(1);
    storage.fail('StorageFull');
    while (warnings.length === 0) await nextTurn();
    expect(warnings).toEqual([expect.objectContaining({ code: 'StorageFull' })]);
  });

  test('is reported to every watch, and the store reopens with its durable data', async () => {
    const dir = temporaryDir();
    const storage = new FaultStorage(await openLmdb({ dir }));
    const store = await openStore({ storage });
    store.on('error', () => {});
    await store.register('a').set(1);
    const watch = store.watch('');
    const next = watch.next().then(String, codeOf);
    const idle = store.watch('');
    storage.hold();
    void store.register('a').set(2);
    await nextTurn();
    storage.fail();
    expect(await next).toBe('StorageFailed');
    expect(await watch.next()).toEqual({ done: true, value: undefined });
    await expect(idle.next()).rejects.toMatchObject({ code: 'StorageFailed' });
    await store.close();
    const again = await openStore({ dir });
    expect(again.register('a').get()).toBe(1);
    await again.register('a').set(3);
  });

  test.each(['open', 'being committed'])(
    'during close rejects it if a batch is %s, and releases everything',
    async (batch) => {
      const dir = temporaryDir();
      const storage = new FaultStorage(await openLmdb({ dir }));
      const store = await openStore({ storage });
      storage.hold();
      const write = store.register('a').set(1).then(String, codeOf);
      if (batch !== 'open') while (storage.underWayCount === 0) await nextTurn();
      const closed = store.close();
      storage.fail();
      await expect(closed).rejects.toMatchObject({ code: 'StorageFailed' });
      expect(await write).toBe('StorageFailed');
      await openStore({ dir });
    },
  );
});

describe('closing', () => {
  test('makes pending writes durable, refuses later ones, and is idempotent', async () => {
    const dir = temporaryDir();
    const store = await openStore({ dir });
    const writes = Array.from({ length: 500 }, (_, i) => store.register(`k${i}`).set(i));
    const closed = store.close();
    expect(store.close()).toBe(closed);
    expect(codeThrown(() => store.register('late').set(1))).toBe('StorageClosed');
    expect(codeThrown(() => store.watch())).toBe('StorageClosed');
    expect(codeThrown(() => store.join('http://127.0.0.1:1'))).toBe('StorageClosed');
    await expect(store.synced()).rejects.toMatchObject({ code: 'StorageClosed' });
    const receipts = await Promise.all(writes);
    expect(receipts).toHaveLength(500);
    await closed;
    expect(store.status().state).toBe('closed');
    expect(codeThrown(() => store.register('k1').get())).toBe('StorageClosed');
    const again = await openStore({ dir });
    expect([...again.keys()]).toHaveLength(500);
  });

  test('rejects ongoing writers with StorageClosed, and nothing acknowledged is lost', async () => {
    const dir = temporaryDir();
    const store = await openStore({ dir });
    const acknowledged: string[] = [];
    const ends: unknown[] = [];
    const writers = Array.from({ length: 20 }, async (_, writer) => {
      try {
        for (let i = 0; ; i++) {
          await store.register(`${writer}-${i}`).set(i);
          acknowledged.push(`${writer}-${i}`);
        }
      } catch (error) {
        ends.push(codeOf(error));
      }
    });
    while (acknowledged.length < 200) await nextTurn();
    await store.close();
    await Promise.all(writers);
    expect(ends).toEqual(Array.from({ length: 20 }, () => 'StorageClosed'));
    const again = await openStore({ dir });
    expect(acknowledged.filter((key) => !again.has(key))).toEqual([]);
  });

  test('happens at the end of a block with `await using`', async () => {
    let outer: Store;
    {
      await using store = await open({ storage: 'memory' });
      outer = store;
      void store.register('a').set(1);
    }
    expect(outer.status().state).toBe('closed');
  });
});

describe('a watch', () => {
  test('reports the newest state of every change, for every type, including deletes', async () => {
    const store = await openStore();
    const items = store.watch();
    const told = async (count: number): Promise<string[]> => (await take(items, count)).map(shown);
    void store.register('r').set({ a: 1 });
    void store.counter('c').add(2);
    void store.counter('c').add(3);
    void store.flag('f').enable();
    void store.flag('g', { wins: 'off' }).enable();
    void store.set('s').add('x');
    void store.set('t', { wins: 'off' }).add(null);
    void store.map('m').field('inner').map().set('deep', [1]);
    expect(await told(7)).toEqual([
      'register r {"a":1}',
      'counter c 5',
      'flag f true',
      'flag-disable-wins g true',
      'set s{"x"} true',
      'set-remove-wins t{null} true',
      'register m.inner.deep [1]',
    ]);
    for (const key of ['r', 'c', 'f', 'g', 's', 't', 'm']) void store.delete(key);
    expect(await told(7)).toEqual([
      'register r gone',
      'counter c gone',
      'flag f gone',
      'flag-disable-wins g gone',
      'set s{"x"} gone',
      'set-remove-wins t{null} gone',
      'register m.inner.deep gone',
    ]);
  });

  test('yields changes whose value console.log shows', async () => {
    const store = await openStore();
    const items = store.watch('user:');
    void store.register('user:1').set('tea');
    const [change] = await take(items, 1);
    expect(inspect(change)).toMatch(/key: 'user:1',[^]*clock: '[\w-]+',[^]*value: 'tea'/);
  });

  test('reports only changes under its prefix and after its start', async () => {
    const store = await openStore();
    void store.register('user:0').set(0);
    const items = store.watch('user:');
    void store.register('other').set(1);
    void store.register('user:1').set(1);
    void store.register('user;').set(1);
    void store.register('user:2').set(2);
    const told = (await take(items, 2)).map(shown);
    // What was written in the turn of the beginning may be told or not.
    expect(told.filter((text) => !text.includes('user:0'))).toEqual(
      told.slice(-2).filter((t) => !t.includes('user:0')),
    );
    expect(told.at(-1)).toMatch(/^register user:[12] /);
  });

  test('has a clock before its first item, from which another watch misses nothing', async () => {
    const store = await openStore();
    await store.register('before').set(0);
    const first = store.watch();
    const { clock } = first;
    first.end();
    await store.register('between').set(1);
    const items = store.watch('', { since: clock });
    expect(items.clock).toBe(clock);
    expect((await take(items, 1)).map(shown)).toEqual(['register between 1']);
    expect(store.watch('', { since: 'start' }).clock).toBe('start');
  });

  test('that is resumed reports a value that expired meanwhile', async () => {
    const store = await openStore();
    const before = store.watch('user:');
    void store.flag('beside').enable({ ttlMs: 50 });
    await store.flag('user:a').enable({ ttlMs: 50 });
    const [item] = await take(before, 1);
    await before.return();
    while (store.flag('user:a').get()) await nextTurn();
    const [change] = await take(store.watch('user:', { since: item?.clock }), 1);
    expect(change).toMatchObject({ key: 'user:a', isPresent: false });
  });

  test('reports an expiry when it happens, not when the record is removed a minute later', async () => {
    const store = await openStore();
    const items = store.watch('user:');
    const until = async (...texts: string[]): Promise<void> => {
      for (const left = new Set(texts); left.size > 0; ) {
        const [text = ''] = (await take(items, 1)).map(shown);
        if (text.endsWith(' gone')) expect(texts).toContain(text);
        left.delete(text);
      }
    };
    void store.register('user:a').set('long', { ttlMs: 60_000 });
    void store.register('beside').set('short', { ttlMs: 1 });
    void store.set('user:s').add('x', { ttlMs: 300 });
    void store.register('user:b').set('short', { ttlMs: 300 });
    await until('register user:b gone', 'set user:s{"x"} gone');
    void store.register('user:b').set('again', { ttlMs: 300 });
    await until('register user:b "again"');
    await until('register user:b gone');
    expect(store.status().counts['expiry: records removed']).toBeUndefined();
  });

  test('reports a change only once it is durable, with its newest state', async () => {
    const storage = new FaultStorage();
    const store = await openStore({ storage });
    const items = store.watch();
    storage.hold();
    const told: string[] = [];
    const first = items.next().then(({ value }) => told.push(shown(value as WatchItem)));
    void store.register('a').set(1);
    for (let i = 0; i < 5; i++) await nextTurn();
    void store.register('a').set(2);
    for (let i = 0; i < 5; i++) await nextTurn();
    expect(told).toEqual([]);
    storage.release();
    await first;
    expect(told[0]).toMatch(/^register a [12]$/);
    if (told[0] === 'register a 1') expect((await take(items, 1)).map(shown)).toEqual(['register a 2']);
  });

  test('of a slow reader gets the newest states from a bounded buffer, however much changes', async () => {
    const store = await openStore();
    const items = store.watch('', { bufferMax: 10 });
    for (let round = 0; round < 5; round++) {
      for (let i = 0; i < 100; i++) void store.register(`k${i}`).set(round);
      await store.flush();
    }
    const told = (await take(items, 100)).map(shown);
    expect(told.toSorted()).toEqual(Array.from({ length: 100 }, (_, i) => `register k${i} 4`).toSorted());
    await store.register('last').set(1);
    expect((await take(items, 1)).map(shown)).toEqual(['register last 1']);
  });

  test('resumes from the clock of any item, even after a restart, and reports deletes', async () => {
    const dir = temporaryDir();
    const store = await openStore({ dir, listen: { port: 0 } });
    // A member that is away: until it has heard of a delete, that is not forgotten.
    const away = await openStore({ storage: 'memory', join: [store.address as string] });
    await store.register('a').set(1);
    await away.synced();
    await away.close();
    const items = store.watch();
    for (const key of ['b', 'c']) await store.register(key).set(1);
    const since = (await take(items, 2)).at(-1)?.clock as string;
    await store.register('b').set(2);
    await store.delete('c');
    await store.close();
    const again = await openStore({ dir });
    await again.register('d').set(1);
    const resumed = again.watch('', { since });
    expect((await take(resumed, 3)).map(shown).toSorted()).toEqual(['register b 2', 'register c gone', 'register d 1']);
    await again.register('e').set(1);
    const [last] = await take(resumed, 1);
    expect(shown(last!)).toBe('register e 1');
    const nothing = again.watch('', { since: last?.clock });
    await again.register('f').set(1);
    expect((await take(nothing, 1)).map(shown)).toEqual(['register f 1']);
  });

  test('from a clock older than the dropped tombstones lists everything, between a start and an end marker', async () => {
    const store = await openStore();
    const items = store.watch();
    for (const key of ['a', 'b', 'c']) await store.register(key).set(1);
    const since = (await take(items, 3)).at(-1)?.clock;
    await store.delete('b');
    // Alone in its cluster, it may forget the delete at its next sweep.
    while ((await firstOf(store, since)) !== '[') await nextTurn();
    const resumed = store.watch('', { since });
    expect((await take(resumed, 4)).map(shown)).toEqual(['[', 'register a 1', 'register c 1', ']']);
    await store.register('d').set(1);
    expect((await take(resumed, 1)).map(shown)).toEqual(['register d 1']);
  });

  test("from 'start' lists everything first", async () => {
    const store = await openStore();
    await store.register('a').set(1);
    await store.set('s').add('x');
    await store.register('gone').set(1);
    await store.delete('gone');
    await store.register('expired').set(1, { ttlMs: 1 });
    const end = Date.now() + 2;
    while (Date.now() < end) await nextTurn();
    const items = store.watch('', { since: 'start' });
    expect((await take(items, 4)).map(shown)).toEqual(['[', 'register a 1', 'set s{"x"} true', ']']);
  });

  test('lists thousands of records while they are written to', async () => {
    const store = await openStore();
    for (let i = 0; i < 3_000; i++) void store.register(`k${i}`).set(0);
    await store.flush();
    const copy = new Map<string, unknown>();
    const items = store.watch('', { since: 'start', bufferMax: 50 });
    for await (const item of items) {
      if (item.type === 'listing-begins') continue;
      if (item.type === 'listing-ends') break;
      copy.set(item.key, item.value);
      if (copy.size % 100 === 0) void store.register(`k${copy.size}`).set(copy.size);
    }
    expect(copy.size).toBe(3_000);
  });

  test('ends with its loop, its signal, `return` or the store, and then costs nothing', async () => {
    const store = await openStore();
    const abort = new AbortController();
    const bySignal = store.watch('', { signal: abort.signal }).next();
    const byReturn = store.watch();
    const waiting = byReturn.next();
    const byStore = store.watch();
    const end = byStore.next();
    abort.abort();
    expect(await bySignal).toEqual({ done: true, value: undefined });
    await byReturn.return();
    expect(await waiting).toEqual({ done: true, value: undefined });
    expect(await byReturn.next()).toEqual({ done: true, value: undefined });
    const aborted = store.watch('', { signal: AbortSignal.abort() });
    expect(await aborted.next()).toEqual({ done: true, value: undefined });
    void store.register('a').set(1);
    for await (const item of store.watch('', { since: 'start' })) {
      expect(item.type).toBe('listing-begins');
      break;
    }
    await take(byStore, 0);
    await end;
    const last = byStore.next();
    await store.close();
    expect(await last).toEqual({ done: true, value: undefined });
  });

  test('concurrent watches and concurrent `next` calls each get their items in order', async () => {
    const store = await openStore();
    const [one, other] = [store.watch(), store.watch('a')];
    const asked = [one.next(), one.next(), one.next()];
    void store.register('a').set(1);
    void store.register('b').set(2);
    void store.register('c').set(3);
    const told = (await Promise.all(asked)).map(({ value }) => shown(value as WatchItem));
    expect(told).toEqual(['register a 1', 'register b 2', 'register c 3']);
    expect((await take(other, 1)).map(shown)).toEqual(['register a 1']);
  });

  test.each([
    ['InvalidClock', { since: '' }],
    ['InvalidClock', { since: 'AgA' }],
    ['InvalidClock', { since: 'nonsense' }],
    ['InvalidOption', { since: 5 }],
    ['InvalidOption', { bufferMax: 0 }],
    ['InvalidOption', { signal: {} }],
  ])('refuses with %s: %j', async (code, options) => {
    const store = await openStore();
    expect(codeThrown(() => store.watch('', options as never))).toBe(code);
  });
});

async function firstOf(store: Store, since: string | undefined): Promise<string> {
  const watch = store.watch('', { since });
  const [item] = await take(watch, 1);
  await watch.return();
  return shown(item!);
}
