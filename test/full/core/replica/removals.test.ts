/** Large removals take effect at once for readers, run in slices, and are atomic under any fault. */
import { createWriteStream } from 'node:fs';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { describe, expect, test, vi } from 'vitest';
import { Removals } from '../../../../src/core/replica/data/removals.ts';
import { Progress } from '../../../../src/core/replica/progress.ts';
import { openReadOnly, restore, type Store } from '../../../../src/index.ts';
import { FaultStorage } from '../../../support/storage/fault-storage.ts';
import { findingsInDir } from '../../../support/storage/findings.ts';
import { afterEachTidy, codeOf, later, openStore, temporaryDir, until } from '../../../support/stores.ts';
import { startValve } from '../../../support/network/valve.ts';

afterEachTidy();

const COUNT = 3_000;

async function fill(store: Store): Promise<void> {
  await store.batch(() => {
    for (let i = 0; i < COUNT; i++) store.set('big').add(i);
    store.register('other').set('stays');
  });
}

/** What is still stored of a key. */
const eventsAt = (store: Store, key: string): number => store.copies(key).events;

async function exported(store: Pick<Store, 'export'>): Promise<string[]> {
  const keys = [];
  for await (const { key } of store.export()) keys.push(key);
  return keys;
}

describe('[REMOVALS] clearing a large set', () => {
  test('empties it at once, and keeps elements that are added meanwhile', async () => {
    const store = await openStore();
    await fill(store);
    const cleared = store.set('big').clear();
    expect([...store.set('big')]).toEqual([]);
    expect(store.set('big').has(7)).toBe(false);
    expect([...store.keys()]).toEqual(['other']);
    expect((await store.inspect().elements('big', { type: 'set' })).items).toEqual([]);
    expect((await store.inspect().list()).items.map(({ name }) => name)).toEqual(['other']);
    expect(eventsAt(store, 'big')).toBeGreaterThan(COUNT / 2);

    const [first, last, fresh] = [0, COUNT - 1, 'new'];
    await store.batch(() => {
      for (const element of [first, last, fresh]) store.set('big').add(element);
    });
    expect(new Set(store.set('big'))).toEqual(new Set([first, last, fresh]));

    const { dots } = await cleared;
    expect(new Set(dots).size).toBe(COUNT);
    expect(new Set(store.set('big'))).toEqual(new Set([first, last, fresh]));
    expect(store.register('other').get()).toBe('stays');
  });

  test('yields to other work', async () => {
    const store = await openStore();
    await fill(store);
    let isOver = false;
    const cleared = store.delete('big').then(() => (isOver = true));
    let turns = 0;
    while (!isOver) {
      await new Promise((resolve) => setImmediate(resolve));
      turns++;
    }
    await cleared;
    expect(turns).toBeGreaterThan(COUNT / 500);
  });

  test('does a bounded amount of work per turn, until its tombstones are dropped', async () => {
    const storage = new FaultStorage();
    const store = await openStore({ storage });
    await fill(store);
    const [deletes, ranges] = [vi.spyOn(storage, 'delete'), vi.spyOn(storage, 'range')];
    const most = { deletes: 0, ranges: 0 };
    const tick = Reflect.get(Progress.prototype, 'tick');
    const ticks = vi.spyOn(Progress.prototype, 'tick').mockImplementation(function (this: Progress, now) {
      for (const spy of [deletes, ranges]) spy.mockClear();
      tick.call(this, now);
      most.deletes = Math.max(most.deletes, deletes.mock.calls.length);
      most.ranges = Math.max(most.ranges, ranges.mock.calls.length);
    });
    later(() => ticks.mockRestore());
    await store.set('big').clear();
    await until(() => eventsAt(store, 'big') === 0);
    // A tombstone takes two deletes, and no range read of its own.
    expect(most.deletes).toBeGreaterThanOrEqual(100);
    expect(most.deletes).toBeLessThan(300);
    expect(most.ranges).toBeLessThan(30);
  });

  test('is a single batch inside a batch or with an operation id', async () => {
    const store = await openStore();
    await fill(store);
    await store.batch(() => {
      store.delete('big');
      store.set('big').add('only');
    });
    expect([...store.set('big')]).toEqual(['only']);
    await fill(store);
    await store.with({ operationId: 'once' }).delete('big');
    expect([...store.keys()]).toEqual(['other']);
    await store.set('big').add('again');
    await store.with({ operationId: 'once' }).delete('big');
    expect([...store.set('big')]).toEqual(['again']);
  });

  test('reaches other members completely, and keeps their concurrent additions', async () => {
    const b = await openStore({ storage: 'memory', listen: { port: 0 } });
    const a = await openStore({ storage: 'memory', join: [b.address as string] });
    await fill(a);
    await until(() => b.set('big').size === COUNT);
    const cleared = a.with({ w: 2 }).set('big').clear();
    await b.set('big').add('of b');
    await cleared;
    await until(() => [a, b].every((store) => store.set('big').size === 1 && store.set('big').has('of b')));
  });

  test.each([
    ['before', 'z'],
    ['after', 'a'],
  ])('keeps a remove-wins element that was off, and is added %s its slice', async (_when, element) => {
    const a = await openStore({ storage: 'memory', listen: { port: 0 } });
    const [toB, toC] = [await startValve(a), await startValve(a)];
    const b = await openStore({ storage: 'memory', join: [toB.url] });
    const c = await openStore({ storage: 'memory', join: [toC.url] });
    const setOf = (store: Store) => store.set('big', { wins: 'off' });
    const arrives = (from: Store, mark: string, write: () => unknown): Promise<void> => {
      from.batch(() => {
        write();
        from.flag(mark).enable();
      });
      return until(() => a.flag(mark).get());
    };
    await a.batch(() => {
      for (let i = 0; i < 300; i++) setOf(a).add(`m${i}`);
    });
    await until(() => [b, c].every((store) => setOf(store).size === 300));

    // Only `a` gets both the add of `c` and the remove that beats it.
    toC.holdFrom(() => true);
    await b.with({ w: 2 }).set('big', { wins: 'off' }).remove(element);
    toB.holdFrom(() => true);
    await arrives(c, 'lost', () => setOf(c).add(element));
    expect(setOf(a).has(element)).toBe(false);

    // The removal pauses after its first slice.
    const advance = vi.spyOn(Removals.prototype, 'advance');
    later(() => advance.mockRestore());
    const isDue = vi.spyOn(Removals.prototype, 'isDue').mockImplementation(function (this: Removals) {
      return !this.isIdle && advance.mock.calls.length === 0;
    });
    later(() => isDue.mockRestore());
    const cleared = setOf(a).clear();
    await until(() => advance.mock.calls.length > 0);
    await arrives(b, 'added', () => setOf(b).add(element));
    expect.soft([...setOf(a)]).toEqual([element]);

    isDue.mockRestore();
    for (const valve of [toB, toC]) valve.open();
    await cleared;
    expect([...setOf(a)]).toEqual([element]);
    await until(() => [b, c].every((store) => setOf(store).size === 1 && setOf(store).has(element)));
  });
});

describe('[REMOVALS] a removal that is under way', () => {
  async function pair(role: 'member' | 'leaf') {
    const peer = await openStore({ storage: 'memory', listen: { port: 0 } });
    const options = { dir: join(temporaryDir(), 'store'), role, join: [`ws://127.0.0.1:${peer.port}`] };
    const writer = await openStore(options);
    await fill(writer);
    await writer.synced();
    expect(peer.set('big').size).toBe(COUNT);
    return { peer, writer, options };
  }

  test.each(['member', 'leaf'] as const)('holds up synced() on a %s', async (role) => {
    const { peer, writer } = await pair(role);
    void writer.set('big').clear();
    expect.soft(writer.status().sync).toBe('catching up');
    await writer.synced();
    expect(peer.set('big').size).toBe(0);
    await until(() => writer.status().sync === 'in sync');
  });

  test('holds up synced() after a restart', async () => {
    const { peer, writer, options } = await pair('leaf');
    void writer.set('big').clear();
    await writer.close();
    expect(peer.set('big').size).toBeGreaterThan(0);
    await (await openStore(options)).synced();
    expect(peer.set('big').size).toBe(0);
  });
});

describe('[REMOVALS] an interrupted removal', () => {
  test('resumes at the next start, and read-only views, backups and exports already show none of its records', async () => {
    const dir = join(temporaryDir(), 'store');
    const first = await openStore({ dir });
    await fill(first);
    const cleared = first.set('big').clear();
    // It is noted, and so as durable as any other write.
    const closing = first.close();
    expect((await cleared).durable).toBe(true);
    await closing;

    const looked = await openReadOnly({ dir });
    expect([...looked.keys()]).toEqual(['other']);
    expect(await exported(looked)).toEqual(['other']);
    const file = join(temporaryDir(), 'backup');
    await pipeline(looked.backup(), createWriteStream(file));
    await looked.close();
    expect(await findingsInDir(dir)).toEqual([]);

    const copy = join(temporaryDir(), 'copy');
    await restore({ dir: copy, files: [file], keepId: true });
    for (const each of [dir, copy]) {
      const again = await openStore({ dir: each });
      expect([...again.keys()]).toEqual(['other']);
      await until(() => eventsAt(again, 'big') === 0);
      await again.close();
      expect(await findingsInDir(each)).toEqual([]);
    }
  });

  test('rejects its caller if the disk fails', async () => {
    const storage = new FaultStorage();
    const store = await openStore({ storage });
    store.on('error', () => {});
    await fill(store);
    const cleared = store.set('big').clear();
    storage.fail();
    expect(await cleared.then(() => 'done', codeOf)).toBe('StorageFailed');
  });
});
