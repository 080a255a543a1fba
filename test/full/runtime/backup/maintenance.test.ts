/** Maintenance of a real store, in the library and over HTTP: verify and repair, export and import, and compaction. */
import { chmodSync, existsSync, mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { compact, type ExportedItem, openReadOnly, type Store } from '../../../../src/index.ts';
import type { VerifyEvent, VerifyReport } from '../../../../src/core/inspect/reports.ts';
import type { Inspector } from '../../../../src/api/store/space/inspector.ts';
import { openLmdb } from '../../../../src/platform/storage/lmdb/lmdb.ts';
import { lockDirectory } from '../../../../src/platform/storage/lmdb/lock.ts';
import { changeDots } from '../../../support/storage/dots.ts';
import { values as anyValue } from '../../../support/arbitraries.ts';
import { afterEachTidy, codeOf, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const codeRejected = (work: Promise<unknown>): Promise<unknown> => work.then(() => 'nothing', codeOf);

async function eventsOf(inspector: Inspector, repair = false): Promise<VerifyEvent[]> {
  return collect(inspector.verify({ repair }));
}

async function collect<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const all: Item[] = [];
  for await (const item of items) all.push(item);
  return all;
}

const lastReport = (events: readonly VerifyEvent[]): VerifyReport => events.at(-1)?.data as VerifyReport;

/** Users' rows of a directory, byte for byte. */
async function rowsOn(dir: string): Promise<Map<string, string>> {
  const storage = await openLmdb({ dir, readOnly: true });
  const rows = Array.from(
    storage.range('r\0\0\x02', 'r\0\0\xff'),
    ([key, value]) => [key, Buffer.from(value).toString('hex')] as const,
  );
  await storage.close();
  return new Map(rows);
}

describe('[VERIFY] a store', () => {
  test('that is healthy is read in slices that yield to other work, also in memory and from a directory', async () => {
    const dir = temporaryDir();
    const store = await openStore({ dir });
    for (let i = 0; i < 20_000; i++) void store.register(`k${i}`).set(i);
    let turns = 0;
    let isOver = false;
    const others = (async () => {
      for (; !isOver; turns++) {
        void store.counter('turns').add(1);
        await new Promise((resolve) => setImmediate(resolve));
      }
    })();
    const events = await eventsOf(store.inspect());
    isOver = true;
    await others;
    expect(lastReport(events)).toMatchObject({ isGood: true, findings: [], counts: {} });
    expect(lastReport(events).records).toBeGreaterThanOrEqual(20_000);
    expect(turns).toBeGreaterThan(10);
    await using looked = await openReadOnly({ dir });
    expect(lastReport(await eventsOf(looked.inspect())).isGood).toBe(true);
    const inMemory = await openStore();
    await inMemory.register('a').set(1);
    expect(lastReport(await eventsOf(inMemory.inspect()))).toMatchObject({ isGood: true });
    const abort = AbortSignal.abort(new Error('enough'));
    await expect(collect(store.inspect().verify({ signal: abort }))).rejects.toThrow('enough');
  });

  test('with corrupt records lists them; a member resends them, and nothing else changes', async () => {
    const [dirA, dirB] = [temporaryDir(), temporaryDir()];
    const listen = { port: 0 };
    let a = await openStore({ dir: dirA, listen, name: 'a', alone: true });
    for (let i = 0; i < 300; i++) void a.register(`k${i}`).set(`value ${i}`);
    void a.set('tags').add('red');
    void a.map('m').field('deep').map().field('count').counter().add(5);
    await a.flush();
    // The scrub would find it before anybody asks: it waits.
    const pace = { scrubMs: 3_600_000, roundDelayMs: 20, checkMs: 100, sweepMs: 20 };
    let b = await openStore({ dir: dirB, listen, name: 'b', join: [a.address as string], pace });
    await until(() => a.status().fingerprint === b.status().fingerprint && b.status().isReady);
    await b.close();
    await a.flush();
    const [rowsA, rowsB] = [await rowsOn(dirA), await rowsOn(dirB)];
    const storage = await openLmdb({ dir: dirB });
    const keyOf = (part: string): string => [...rowsB.keys()].find((key) => key.includes(part)) as string;
    storage.put(keyOf('0k7\0'), Uint8Array.of(9, 9, 9));
    storage.delete(keyOf('0k8\0'));
    changeDots(storage, (index) => {
      for (const [key, path] of [...index.range('', '\u0100')]) if (path.includes('0k9\0')) index.delete(key);
    });
    // Another text: it makes sense, and only the sum knows better.
    const forged = Buffer.from(storage.get(keyOf('0k10\0')) as Uint8Array);
    storage.put(keyOf('0k10\0'), Buffer.from(forged.toString('latin1').replace('value 10', 'VALUE 10'), 'latin1'));
    await storage.close();

    {
      await using looked = await openReadOnly({ dir: dirB });
      expect(looked.register('k10').get()).toBe('VALUE 10');
      const { findings, isGood, counts } = lastReport(await eventsOf(looked.inspect(), true));
      expect(isGood).toBe(false);
      expect(findings.map(({ what, key }) => `${what} ${key}`)).toEqual(
        expect.arrayContaining([
          'record-unreadable k7',
          'record-missing k8',
          'dot-unindexed k9',
          'fingerprint-differs undefined',
        ]),
      );
      expect(counts).toMatchObject({ 'record-unreadable': 1, 'record-missing': 1, 'dot-unindexed': 1 });
      expect(lastReport(await eventsOf(looked.inspect(), true)).notRepaired).toContain('open read-only');
    }

    // b would dial a, and could be repaired before it reports.
    await a.close();
    b = await openStore({ dir: dirB, listen, name: 'b', pace, alone: true });
    const alone = lastReport(await eventsOf(b.inspect(), true));
    expect(alone.notRepaired).toContain('No member is connected');
    expect(alone.findings.length).toBeGreaterThan(0);
    a = await openStore({ dir: dirA, listen, name: 'a', alone: true });
    b.join(a.address as string);
    await until(() => b.status().links.some(({ state }) => state === 'equal'));
    const events = await eventsOf(b.inspect(), true);
    expect(events.filter(({ event }) => event !== 'progress').map(({ event }) => event)).toEqual([
      'repaired',
      'report',
    ]);
    expect(lastReport(events)).toMatchObject({ isGood: true });
    await until(() => a.status().fingerprint === b.status().fingerprint && a.status().clock === b.status().clock);
    await Promise.all([a.close(), b.close()]);
    const healed = await rowsOn(dirB);
    expect(await rowsOn(dirA)).toEqual(rowsA);
    expect([...healed.keys()]).toEqual([...rowsB.keys()]);
    for (const [key, bytes] of rowsB) if (!/0k(7|8|9)\0/.test(key)) expect(healed.get(key)).toBe(bytes);
    await using looked = await openReadOnly({ dir: dirB });
    for (const i of [7, 8, 9, 10]) expect(looked.register(`k${i}`).get()).toBe(`value ${i}`);
    expect(lastReport(await eventsOf(looked.inspect())).isGood).toBe(true);
  });
});

describe('[EXPORT] export and import', () => {
  async function filled(): Promise<Store> {
    const store = await openStore();
    const expiresMs = Date.now() + 3_600_000;
    void store.register('text').set('tea');
    void store.register('expiring').set('soon', { ttlMs: 3_600_000 });
    void store.register('gone').set(1);
    void store.register('gone').delete();
    void store.register('brief').set(1, { ttlMs: 1 });
    void store.counter('visits').add(12).then();
    void store.counter('below').subtract(3);
    for (let i = 0; i < 3; i++) void store.counter('vast').add(Number.MAX_SAFE_INTEGER);
    void store.flag('on').enable();
    void store.flag('off', { wins: 'off' }).enable();
    void store.flag('off', { wins: 'off' }).disable();
    void store.set('tags').add('red');
    void store.set('tags').add({ at: new Date(0), big: 12n, bytes: Uint8Array.of(1, 2) });
    void store.set('tags', { wins: 'off' }).add('blue', { ttlMs: 3_600_000 });
    void store.map('user').field('name').register().set('Ann');
    void store.map('user').field('deep').map().field('er').set().add(1);
    void store.register('large').set('x'.repeat(1_000_000));
    void store.register('').set('the empty key');
    await store.flush();
    await until(() => Date.now() > expiresMs - 3_599_990);
    return store;
  }

  test('round-trip every type, and a second import writes nothing', async () => {
    const store = await filled();
    const items = await collect(store.export());
    const copy = await openStore();
    for (const value of [0.5, -3e-323, Number.NaN, Number.POSITIVE_INFINITY])
      expect(await codeRejected(copy.import([{ key: 'x', type: 'counter', value }]))).toBe('InvalidItem');
    expect(await copy.import(items)).toEqual({ written: items.length, unchanged: 0, expired: 0 });
    expect(await collect(copy.export())).toEqual(items);
    expect(await copy.import(items)).toEqual({ written: 0, unchanged: items.length, expired: 0 });
    const { actor, clock } = copy.status();
    await copy.import(items);
    expect(copy.status()).toMatchObject({ actor, clock });
    expect(copy.map('user').toObject()).toEqual({ deep: { er: [1] }, name: 'Ann' });
    expect(items.filter(({ key }) => ['gone', 'brief', 'off'].includes(key))).toEqual([]);
    expect((await collect(store.export({ prefix: 'user' }))).map(({ key }) => key)).toEqual(['user', 'user']);
  });

  test('a counter with the value 0 exists after an import, also in a list', async () => {
    const [store, copy] = [await openStore(), await openStore()];
    for (const votes of [2, 1, 0]) {
      const counter = store.list('polls').add().counter();
      counter.add(votes + 1);
      counter.subtract(1);
    }
    const items = await collect(store.export());
    expect(await copy.import(items)).toEqual({ written: 3, unchanged: 0, expired: 0 });
    expect([...copy.list('polls')]).toEqual([2, 1, 0]);
    expect(await copy.import(items)).toEqual({ written: 0, unchanged: 3, expired: 0 });
  });

  test.each([
    { key: 'a', type: 'text', value: 1 },
    { key: 'a', type: 'map', value: 1 },
    { key: 'a', type: 'flag', value: 1 },
    { key: 'a', type: 'set', element: 1, value: 'x' },
  ])('%j is not a valid item', async (item) => {
    const store = await openStore();
    expect(await codeRejected(store.import([item as never]))).toBe('InvalidItem');
  });

  test('an import sets a counter to its value from any state, and sees earlier items of the same batch', async () => {
    const store = await openStore();
    await store.counter('c').add(100);
    const item = (value: number): ExportedItem => ({ key: 'c', type: 'counter', value });
    expect(await store.import([item(7), item(7), item(9), item(9)])).toEqual({ written: 2, unchanged: 2, expired: 0 });
    expect(store.counter('c').get()).toBe(9);
    expect(await store.import([{ key: 'r', type: 'register', value: 1, expiresMs: 5 }])).toMatchObject({ expired: 1 });
  });

  test('an import sets a counter exactly, even beyond the range of one addition', async () => {
    const store = await openStore();
    const max = BigInt(Number.MAX_SAFE_INTEGER);
    for (const value of [max + 1n, max + 2n, -max - 2n, 3n * max, -(2n ** 57n) - 1n, 2n ** 57n + 1n, 5n]) {
      expect(await store.import([{ key: 'c', type: 'counter', value }])).toMatchObject({ written: 1 });
      expect(store.counter('c').exact()).toBe(value);
      expect(await store.import(await collect(store.export()))).toMatchObject({ written: 0, unchanged: 1 });
    }
    // As a number, as people and other programs write it.
    await store.import([{ key: 'c', type: 'counter', value: -(2 ** 57) }]);
    expect(store.counter('c').exact()).toBe(-(2n ** 57n));
    // It would take so many additions that the node did nothing else for minutes.
    const endless: ExportedItem = { key: 'c', type: 'counter', value: 10n ** 20n };
    expect(await codeRejected(store.import([endless]))).toBe('InvalidAmount');
    expect(store.counter('c').exact()).toBe(-(2n ** 57n));
  });

  test('an import is refused as a whole if one item is invalid', async () => {
    const store = await openStore();
    const good: ExportedItem = { key: 'good', type: 'register', value: 1 };
    const wrong: readonly object[] = [
      { key: 'a', type: 'register' },
      { key: 'a', type: 'counter', value: 'x' },
      { key: 'a', type: 'counter', value: 1, expiresMs: Date.now() + 1_000_000 },
      { key: 'a', type: 'set' },
      { key: 'a', type: 'flag', expiresMs: -1 },
      { key: 'a', type: 'flag', expiresMs: 0.5 },
    ];
    for (const each of wrong)
      expect(await codeRejected(store.import([good, each as ExportedItem]))).toBe('InvalidItem');
    expect(store.has('good')).toBe(false);
  });

  test('round-trip arbitrary values over HTTP', async () => {
    const from = await openStore({ storage: 'memory', listen: { port: 0 } });
    const to = await openStore({ storage: 'memory', listen: { port: 0 } });
    const values = fc.sample(anyValue, { numRuns: 60, seed: 7 });
    values.forEach((value, i) => {
      void from.register(`k${i}`).set(value);
      void from.set('all').add(value);
    });
    for (const amount of [Number.MAX_SAFE_INTEGER, 1]) void from.counter('large').add(amount);
    await from.flush();
    const client = new Client(from.address as string);
    const chunks = await collect(await client.bytes('GET', '/v1/export'));
    const [head, ...lines] = Buffer.concat(chunks).toString().trim().split('\n');
    expect(JSON.parse(head as string)).toMatchObject({ export: 1 });
    const end = JSON.parse(lines.pop() as string) as object;
    expect(end).toEqual({ end: lines.length });
    const answer = await new Client(to.address as string).request('POST', '/v1/import', {
      body: { items: lines.map((line) => JSON.parse(line) as object) },
    });
    expect(answer.json).toMatchObject({ written: lines.length });
    expect(await collect(to.export())).toEqual(await collect(from.export()));
  });
});

describe('[COMPACT] a directory', () => {
  async function bloated(): Promise<string> {
    const dir = temporaryDir();
    const first = await openStore({ dir });
    for (let i = 0; i < 3_000; i++) void first.register(`k${i}`).set('x'.repeat(500));
    // Closing moves the values from the log into the data file.
    await first.close();
    const store = await openStore({ dir });
    for (let i = 0; i < 2_900; i++) void store.register(`k${i}`).delete();
    await store.flush();
    await store.close();
    return dir;
  }

  test('shrinks to the size of its data and keeps that data, even after an earlier attempt was killed', async () => {
    const dir = await bloated();
    mkdirSync(join(dir, 'compacting'));
    writeFileSync(join(dir, 'compacting', 'data.mdb'), 'half');
    const before = await rowsOn(dir);
    chmodSync(join(dir, 'data.mdb'), 0o600);
    const { mode } = statSync(join(dir, 'data.mdb'));
    const { bytesBefore, bytesAfter } = await compact({ dir });
    expect(statSync(join(dir, 'data.mdb'))).toMatchObject({ size: bytesAfter, mode });
    expect(bytesAfter).toBeLessThan(bytesBefore / 2);
    expect(await rowsOn(dir)).toEqual(before);
    expect(readdirSync(dir).filter((name) => name !== 'lock.mdb')).toEqual(['closed', 'data.mdb']);
    const store = await openStore({ dir });
    expect([...store.keys()]).toHaveLength(100);
    await store.register('new').set(1);
    expect(lastReport(await eventsOf(store.inspect())).isGood).toBe(true);
  });

  test('fills the pages that deletes have left partly empty', async () => {
    const dir = temporaryDir();
    const keys = Array.from({ length: 6_000 }, (_, i) => `x${String(i).padStart(4, '0')}`);
    const first = await openLmdb({ dir });
    for (const key of keys) first.put(key, new Uint8Array(200));
    await first.close();
    const second = await openLmdb({ dir });
    // LMDB merges pages only when they are less than a quarter full.
    for (const key of keys.filter((_, i) => i % 3 !== 0)) second.delete(key);
    await second.close();
    const { bytesAfter } = await compact({ dir });
    expect(bytesAfter / (2_000 * 200)).toBeLessThan(1.5);
    const copy = await openLmdb({ dir, readOnly: true });
    expect(Array.from(copy.range('x', 'y'), ([key]) => key)).toEqual(keys.filter((_, i) => i % 3 === 0));
    await copy.close();
  });

  test('that is in use or has no store: StorageLocked or StorageMissing, and it stays unchanged', async () => {
    const dir = await bloated();
    const lock = await lockDirectory(dir);
    expect(await codeRejected(compact({ dir }))).toBe('StorageLocked');
    expect(existsSync(join(dir, 'compacting'))).toBe(false);
    await lock.release();
    const store = await openStore({ dir });
    expect(await codeRejected(compact({ dir }))).toBe('StorageLocked');
    await store.close();
    const empty = temporaryDir();
    expect(await codeRejected(compact({ dir: empty }))).toBe('StorageMissing');
    expect(readdirSync(empty)).toEqual([]);
  });

  test('is compacted while a reader has it open, and the reader keeps its snapshot', async () => {
    const dir = await bloated();
    await using looked = await openReadOnly({ dir });
    await compact({ dir });
    expect([...looked.keys()]).toHaveLength(100);
    const store = await openStore({ dir });
    await store.register('later').set(1);
    expect(looked.has('later')).toBe(false);
    expect([...store.keys()]).toHaveLength(101);
  });
});
