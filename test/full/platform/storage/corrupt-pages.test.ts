/**
 * Corrupts each page of a data file, in a way that the seed chooses. Many such pages would crash LMDB, so finishing the
 * test is itself a check.
 */
import { closeSync, mkdirSync, openSync, readFileSync, rmSync, writeFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import type { HearsayError } from '../../../../crdts/errors/error.ts';
import { markCleanShutdown } from '../../../../src/platform/storage/integrity/clean-shutdown.ts';
import { compactLmdb } from '../../../../src/platform/storage/lmdb/compact.ts';
import type { Storage } from '../../../../src/platform/storage/contract.ts';
import { openLmdb } from '../../../../src/platform/storage/lmdb/lmdb.ts';
import { Random } from '../../../../src/testing/kit/random.ts';
import { compact, openReadOnly, type ReadOnlyStore } from '../../../../src/index.ts';
import { findingsInDir } from '../../../support/storage/findings.ts';
import { PAGE_BYTES, withKnownPages } from '../../../support/storage/pages.ts';
import { afterEachTidy, codeOf, codeThrown, openStore, QUICK, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const KEYS_END = '\u0100';

type Entries = ReadonlyMap<string, string>;

interface Found {
  readonly entries: Entries;
  /** Where something cannot be read. */
  readonly gaps: readonly { readonly start: string; readonly end: string }[];
}

/** All that can be read, behind each damage, too. */
function readAll(storage: Storage): Found {
  const entries = new Map<string, string>();
  const gaps: { start: string; end: string }[] = [];
  for (let start = ''; ; start = gaps.at(-1)?.end as string) {
    try {
      for (const [key, value] of storage.range(start, KEYS_END))
        entries.set(key, Buffer.from(value).toString('latin1'));
      return { entries, gaps };
    } catch (error) {
      if (codeOf(error) !== 'PageDamaged') throw error;
      gaps.push((error as HearsayError).facts as { start: string; end: string });
    }
  }
}

async function lookInto(dir: string): Promise<Found> {
  const storage = await openLmdb({ dir, readOnly: true });
  try {
    return readAll(storage);
  } finally {
    await storage.close();
  }
}

/** null: refused, since the disk has damaged the file. */
function attempted<T>(act: () => T): T | null {
  try {
    return act();
  } catch (error) {
    if (codeOf(error) !== 'PageDamaged') throw error;
    return null;
  }
}

/** Leaves and two levels of branches, long values, and pages that are free again. */
async function fill(dir: string): Promise<void> {
  const storage = await openLmdb({ dir: await withKnownPages(dir), durability: 'relaxed' });
  const keyOf = (i: number): string => `key ${String(i).padStart(4, '0')} ${'x'.repeat(300)}`;
  for (let i = 0; i < 500; i++) storage.put(keyOf(i), Buffer.from(`value ${i}`));
  for (let i = 0; i < 5; i++) storage.put(`long ${i}`, Buffer.alloc(10_000, i));
  await storage.commit();
  for (let i = 0; i < 100; i++) storage.delete(keyOf(i));
  await storage.commit();
  for (let i = 200; i < 300; i += 10) storage.put(keyOf(i), Buffer.from(`later ${i}`));
  await storage.close();
}

/** Fills one page of a data file that may be open. */
function overwrite(dir: string, page: number, fill: number | Buffer): void {
  const fd = openSync(join(dir, 'data.mdb'), 'r+');
  writeSync(fd, Buffer.alloc(PAGE_BYTES, fill), 0, PAGE_BYTES, page * PAGE_BYTES);
  closeSync(fd);
}

const SEED = 47;

describe('a corrupt page', () => {
  test('loses only its own entries, and a writable file stays unchanged', async () => {
    const home = temporaryDir();
    await fill(home);
    const whole = readFileSync(join(home, 'data.mdb'));
    const { entries: all } = await lookInto(home);
    const random = new Random(SEED);
    const pageCount = whole.length / PAGE_BYTES;
    const pageAt = (page: number): Buffer => whole.subarray(page * PAGE_BYTES, (page + 1) * PAGE_BYTES);
    const ways: Readonly<Record<string, (page: number) => Buffer>> = {
      ones: () => Buffer.alloc(PAGE_BYTES, 0xff),
      zeros: () => Buffer.alloc(PAGE_BYTES),
      noise: () => Buffer.from(Array.from({ length: PAGE_BYTES }, () => random.int(256))),
      elsewhere: (page) => pageAt((page + 1 + random.int(pageCount - 1)) % pageCount),
    };
    const outcomes = { opens: 0, 'nothing is lost': 0, 'something is lost': 0 };
    const dir = join(home, 'damaged');
    for (let page = 0; page < pageCount; page++) {
      const way = random.pick(Object.keys(ways));
      const what = `page ${page}, ${way}`;
      const damaged = Buffer.from(whole);
      ways[way]?.(page).copy(damaged, page * PAGE_BYTES);
      rmSync(dir, { recursive: true, force: true });
      mkdirSync(dir);
      writeFileSync(join(dir, 'data.mdb'), damaged);

      const { entries, gaps } = await lookInto(dir);
      const changed = [...entries].filter(([key, value]) => all.get(key) !== value);
      // Within a long value anything may stand: what it is worth, the record says, and the fingerprint.
      expect(
        changed.filter(([key]) => !key.startsWith('long')),
        what,
      ).toEqual([]);
      expect(changed.length, what).toBeLessThanOrEqual(1);
      const lost = [...all.keys()].filter((key) => !entries.has(key));
      expect(lost.length, what).toBeLessThanOrEqual(12);
      expect(
        lost.filter((key) => !gaps.some(({ start, end }) => key >= start && key < end)),
        what,
      ).toEqual([]);

      const opened = await openLmdb({ dir }).catch(codeOf);
      if (opened !== 'PageDamaged') {
        outcomes.opens++;
        const found = readAll(opened as Storage);
        await (opened as Storage).close();
        expect(found, what).toEqual({ entries, gaps: [] });
        expect(lost, what).toEqual([]);
        continue;
      }
      expect(readFileSync(join(dir, 'data.mdb')).equals(damaged), what).toBe(true);
      outcomes[lost.length === 0 ? 'nothing is lost' : 'something is lost']++;
      if (random.int(5) > 0) continue;
      await compactLmdb(dir, () => {});
      expect(await lookInto(dir), what).toEqual({ entries, gaps: [] });
    }
    // Free pages; branches, the free list and where the file begins; leaves and long values.
    expect(Math.min(...Object.values(outcomes)), JSON.stringify(outcomes)).toBeGreaterThan(3);
  });

  test('is detected after a clean close too: at the first read of it, and before any write', async () => {
    const home = temporaryDir();
    await fill(home);
    const whole = readFileSync(join(home, 'data.mdb'));
    const dir = join(home, 'damaged');
    const data = join(dir, 'data.mdb');
    const outcomes = { 'does not open': 0, 'opens, and fails': 0, 'is good': 0 };
    for (let page = 0; page < whole.length / PAGE_BYTES; page++) {
      rmSync(dir, { recursive: true, force: true });
      mkdirSync(dir);
      const damaged = Buffer.from(whole).fill(page % 2 === 0 ? 0xff : 0, page * PAGE_BYTES, (page + 1) * PAGE_BYTES);
      writeFileSync(data, damaged);
      // As if the disk had done it, and no program.
      await markCleanShutdown(dir, data);
      const looked = await lookInto(dir);

      const opened = await openLmdb({ dir }).catch(codeOf);
      if (opened === 'PageDamaged') {
        outcomes['does not open']++;
        continue;
      }
      const storage = opened as Storage;
      const keys = [...looked.entries.keys()];
      const snapshot = storage.snapshot();
      const inSnapshot = attempted(() => [...snapshot.range('', KEYS_END, { reverse: page % 3 === 0 })].length);
      // All, or nothing that could pass for all. Where a branch is damaged, all are found by other ways.
      if (looked.gaps.length > 0 || inSnapshot !== null) {
        expect(inSnapshot, `page ${page}`).toBe(looked.gaps.length > 0 ? null : keys.length);
      }
      snapshot.close();
      for (const key of keys) storage.get(key);
      expect(readAll(storage), `page ${page}`).toEqual(looked);
      attempted(() => storage.put('a', Buffer.from('b')));
      const failure = await storage.commit().then(() => undefined, codeOf);
      expect(readFileSync(data).equals(damaged), `page ${page}`).toBe(failure !== undefined);
      await storage.close().catch(() => {});
      outcomes[failure === undefined ? 'is good' : 'opens, and fails']++;
      if (failure === undefined) continue;
      expect([failure, await openLmdb({ dir }).catch(codeOf)], `page ${page}`).toEqual(['PageDamaged', 'PageDamaged']);
    }
    expect(Math.min(...Object.values(outcomes)), JSON.stringify(outcomes)).toBeGreaterThan(1);
  });

  test('is found in an open store before its entries count as lost, or by the scan of a large file', async () => {
    for (const checkedFirstBytes of [undefined, 0]) {
      const dir = temporaryDir();
      await fill(dir);
      const file = join(dir, 'data.mdb');
      const { entries: all } = await lookInto(dir);
      const whole = readFileSync(file);
      const page = Math.floor(whole.indexOf('value 350') / PAGE_BYTES);
      const damage = (): void =>
        writeFileSync(file, whole.fill(0xff, page * PAGE_BYTES, (page + 1) * PAGE_BYTES), { flag: 'r+' });
      if (checkedFirstBytes === 0) damage();
      const storage = await openLmdb({ dir }, checkedFirstBytes === undefined ? {} : { checkedFirstBytes });
      const earlier = storage.snapshot();
      if (checkedFirstBytes === undefined) {
        storage.refuseDamaged?.();
        damage();
        expect(codeThrown(() => storage.refuseDamaged?.())).toBe('PageDamaged');
      }
      expect(await storage.damage).toMatchObject({ code: 'PageDamaged' });
      if (checkedFirstBytes === undefined) expect(codeThrown(() => earlier.get('long 1'))).toBe('PageDamaged');
      const { entries, gaps } = readAll(storage);
      expect(gaps).toHaveLength(1);
      expect(entries.size).toBeGreaterThan(all.size - 12);
      expect(codeThrown(() => storage.put('a', Buffer.from('b')))).toBe('PageDamaged');
      await expect(storage.commit()).rejects.toMatchObject({ code: 'PageDamaged' });
      await storage.close();
    }
  });

  test('is found by checked reads of an open store, whichever page it is', async () => {
    const home = temporaryDir();
    await fill(home);
    const whole = readFileSync(join(home, 'data.mdb'));
    const { entries: all } = await lookInto(home);
    const random = new Random(SEED);
    const dir = join(home, 'damaged');
    let foundCount = 0;
    for (let page = 0; page < whole.length / PAGE_BYTES; page++) {
      rmSync(dir, { recursive: true, force: true });
      mkdirSync(dir);
      writeFileSync(join(dir, 'data.mdb'), whole);
      const storage = await openLmdb({ dir, durability: 'relaxed' });
      const noise = Buffer.from(Array.from({ length: 64 }, () => random.int(256)));
      overwrite(dir, page, random.pick([0, 0xff, noise]));
      let count: number | null = null;
      storage.withPageChecks?.(() => {
        if (page % 3 === 0) for (const key of all.keys()) attempted(() => storage.get(key));
        count = attempted(() => [...storage.range('', KEYS_END, { reverse: page % 3 === 1 })].length);
      });
      if (count === null) {
        foundCount++;
        expect(await storage.damage, `page ${page}`).toMatchObject({ code: 'PageDamaged' });
      } else expect(count, `page ${page}`).toBe(all.size);
      await storage.close().catch(() => {});
    }
    expect(foundCount).toBeGreaterThan(30);
  });
});

/** Keys of a store, those that are damaged apart. */
async function keysOf(store: Pick<ReadOnlyStore, 'inspect'>): Promise<{ good: Set<string>; damaged: Set<string> }> {
  const found = { good: new Set<string>(), damaged: new Set<string>() };
  for (let after: string | undefined; ; ) {
    const { items, next } = await store.inspect().list({ limit: 1_000, after });
    for (const { name, isDamaged } of items) found[isDamaged === true ? 'damaged' : 'good'].add(name);
    if (next === null) return found;
    after = next;
  }
}

async function fillStore(dir: string): Promise<void> {
  const store = await openStore({ dir: await withKnownPages(dir) });
  for (let from = 0; from < 1_500; from += 500)
    await store.batch(() => {
      for (let i = from; i < from + 500; i++) store.register(`key ${i}`).set(`value ${i}`);
    });
  await store.close();
}

/** Returns the page from which a closed store of `fillStore` reads `key 700`. Free pages may have earlier copies of it. */
async function pageOfKey700(dir: string): Promise<number> {
  const whole = readFileSync(join(dir, 'data.mdb'));
  for (let at = whole.indexOf('value 700'); at >= 0; at = whole.indexOf('value 700', at + 1)) {
    const [copy, page] = [temporaryDir(), Math.floor(at / PAGE_BYTES)];
    writeFileSync(join(copy, 'data.mdb'), Buffer.from(whole).fill(0xff, page * PAGE_BYTES, (page + 1) * PAGE_BYTES));
    const looked = await openReadOnly({ dir: copy });
    const { good } = await keysOf(looked);
    await looked.close();
    if (!good.has('key 700')) return page;
  }
  throw new Error('No page has the value.');
}

describe('a node with a corrupt file', () => {
  test('does not start, can be read in place, and a salvage drops and lists the unreadable records', async () => {
    const home = temporaryDir();
    await fillStore(home);
    const whole = readFileSync(join(home, 'data.mdb'));
    const pageOf = (text: string): number => Math.floor(whole.lastIndexOf(text) / PAGE_BYTES);
    const random = new Random(SEED);
    // With them the page that says who the node is, and one with values.
    const pages = [pageOf('midentity'), await pageOfKey700(home)];
    while (pages.length < 12) pages.push(2 + random.int(whole.length / PAGE_BYTES - 2));
    let lostCount = 0;
    for (const page of pages) {
      const dir = join(home, `page ${page}`);
      mkdirSync(dir, { recursive: true });
      writeFileSync(join(dir, 'data.mdb'), Buffer.from(whole).fill(0xff, page * PAGE_BYTES, (page + 1) * PAGE_BYTES));
      const looked = await openReadOnly({ dir });
      const before = await keysOf(looked);
      await looked.close();
      const { lost } = await compact({ dir, salvage: true });
      const what = `page ${page}: ${JSON.stringify(lost)}`;
      // A free page is not looked at.
      if (lost === undefined) expect(before.damaged.size, what).toBe(0);
      else {
        expect(new Set(lost.keys), what).toEqual(before.damaged);
        expect(before.good.size + (lost.isAtLeast ? 50 : lost.keys.length), what).toBeGreaterThanOrEqual(1_500);
        lostCount += lost.keys.length;
      }
      expect(await findingsInDir(dir), what).toEqual([]);
      const store = await openStore({ dir });
      expect((await keysOf(store)).good, what).toEqual(before.good);
      await store.close();
      expect(await findingsInDir(dir), what).toEqual([]);
    }
    expect(lostCount).toBeGreaterThan(10);
  });

  test('lists lost records in key order, even if a page of the index is lost too', async () => {
    const dir = temporaryDir();
    await fillStore(dir);
    const file = join(dir, 'data.mdb');
    const bytes = readFileSync(file);
    // Only in the index the length of a path stands before it.
    for (const text of ['value 1300', '\n0key 600\0r'])
      for (let at = bytes.indexOf(text); at >= 0; at = bytes.indexOf(text))
        bytes.fill(0xff, at - (at % PAGE_BYTES), at - (at % PAGE_BYTES) + PAGE_BYTES);
    writeFileSync(file, bytes);
    const looked = await openReadOnly({ dir });
    const { good, damaged } = await keysOf(looked);
    await looked.close();
    expect(damaged).toContain('key 1300');
    expect([...damaged]).toEqual([...damaged].sort());
    expect(good.size + damaged.size).toBe(1_500);
  });

  // Unchecked, LMDB aborts when a cursor steps onto zeros, and follows offsets beyond the file in a page of ones.
  test.each([
    { finder: 'a lookup', byte: 0 },
    { finder: 'the scrub', byte: 0 },
    { finder: 'the scrub', byte: 0xff },
  ])('treats no record as lost when $finder finds a page of byte $byte: it fails, and stays readable', async (how) => {
    const dir = temporaryDir();
    await fillStore(dir);
    const page = await pageOfKey700(dir);
    const store = await openStore({ dir, pace: { ...QUICK, scrubMs: 10 } });
    // A write waits for the check of the whole file, which must not be what finds the page.
    await store.register('key 0').set('again');
    overwrite(dir, page, how.byte);
    if (how.finder === 'a lookup') expect(codeThrown(() => store.register('key 700').get())).toBe('PageDamaged');
    await until(() => store.status().state === 'failed');
    expect(store.status().failure).toMatchObject({ code: 'PageDamaged' });
    const { good, damaged } = await keysOf(store);
    expect(good.size + damaged.size).toBe(1_500);
    expect(damaged.size).toBeLessThan(60);
    expect(codeThrown(() => store.register('a').set(1))).toBe('PageDamaged');
    await store.close().catch(() => {});
    await expect(openStore({ dir })).rejects.toMatchObject({ code: 'PageDamaged' });
  });
});
