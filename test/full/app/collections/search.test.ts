/** Search with large batches, over HTTP and across spaces, in any version of Unicode, and in the store of an older release. */
import { createHash } from 'node:crypto';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import * as collections from '../../../../src/app/collections/index.ts';
import { IndexManager } from '../../../../src/app/collections/indexes/index-manager.ts';
import { keysIn, wordsOf } from '../../../../src/app/collections/search/words.ts';
import { IndexSets } from '../../../../src/core/replica/data/index-sets.ts';
import type { open, Store } from '../../../../src/index.ts';
import { indexed, indexKeysOf, observedOf, reading } from '../../../support/features/indexes.ts';
import { buildRelease, hasRelease } from '../../../support/releases/released.ts';
import { afterEachTidy, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();
afterEach(() => void vi.restoreAllMocks());

const { collection, defineCollection, queryAcross, rowRules } = collections;
const FIELDS = { text: '', n: 0 };
const OPTIONS = { search: ['text'], indexes: ['n'] } as const;
const notes = defineCollection('notes', FIELDS, OPTIONS);
const plain = defineCollection('notes', FIELDS);
const SERVING = { listen: { port: 0 }, validate: rowRules(notes, { insert: () => true }) };

const urlOf = ({ port }: Store): string => `http://127.0.0.1:${port}`;
const idsOf = (rows: readonly { id: string }[]): string[] => rows.map(({ id }) => id);

/** Queries in a table of its own, so that it has to read its rows. */
const cold = (store: Store, options: object) =>
  reading(store, collection(store, defineCollection('notes', FIELDS, OPTIONS)).query(options).ids.get);

describe('a batch with 50,000 words', () => {
  const NUMBERS = Array.from({ length: 50 }, (_, n) => n);
  // The key of 一 has a zero byte.
  const WORDS = `一 ${Array.from({ length: 1_000 }, (_, n) => `w${n}`).join(' ')}`;
  const fill = (store: Store, { insert } = collection(store, notes)) =>
    store.batch(() => NUMBERS.map((n) => insert({ id: `r${n}`, n, text: `only${n}x ${WORDS}` })));
  const clear = (store: Store) => store.batch(() => NUMBERS.map((n) => collection(store, plain).delete(`r${n}`)));

  /** Returns a function that gives the most writes of one batch from now on. */
  function countWrites(store: Store): () => number {
    const { engine, indexSets } = observedOf(store);
    const counts = [0];
    for (const method of ['put', 'delete'] as const) {
      const write = engine.store[method].bind(engine.store);
      engine.store[method] = (key: string, value?: Uint8Array) => {
        counts[0]!++;
        write(key, value!);
      };
    }
    indexSets.save = () => {
      IndexSets.prototype.save.call(indexSets);
      counts.unshift(0);
    };
    return () => Math.max(...counts);
  }

  test.each(['a batch', 'an import', 'a sync', 'a build'])('is indexed and erased in parts after %s', async (way) => {
    const source = await openStore({ storage: 'memory', listen: { port: 0 } });
    const peers = way === 'a sync' ? ({ role: 'leaf', join: [source.address!] } as object) : {};
    const store = await openStore({ storage: 'memory', ...peers });
    if (way === 'a build') await fill(store, collection(store, plain));
    const mostWrites = countWrites(store);
    const rows = collection(store, notes);
    await indexed(store);
    await fill(source, collection(source, plain));
    if (way === 'a batch') await fill(store);
    const items = [];
    for await (const item of source.export()) items.push(item);
    if (way === 'an import') await store.import(items);
    await until(() => rows.count({ search: 'w999' }).get() === 50);
    await indexed(store);
    expect(cold(store, { search: 'only49x w7' })).toEqual({ result: ['r49'], rowCount: 1 });
    await clear(store);
    await indexed(store);
    expect(indexKeysOf(store)).toHaveLength(1);
    expect(mostWrites()).toSatisfy((count: number) => count > 20_000 && count < 30_000);
  });

  test('is found before its words are indexed, and the next run indexes them', async () => {
    const dir = temporaryDir();
    const steps = vi.spyOn(IndexManager.prototype, 'stepWords').mockReturnValue(false);
    let store = await openStore({ dir, ...SERVING });
    await fill(store);
    await indexed(store);
    const remote = collection(new Client(urlOf(store)), notes);
    for (const order of [{}, { orderBy: ['id', 'desc'] }, { orderBy: 'n' }, { isRanked: true }] as object[]) {
      const options = { search: 'only49x w7', limit: 1, ...order };
      expect([cold(store, options).result, idsOf(await remote.query(options))]).toEqual([['r49'], ['r49']]);
    }
    expect(cold(store, { search: 'only49x' }).rowCount).toBeGreaterThan(20);
    expect(cold(store, { where: { n: 49 } })).toEqual({ result: ['r49'], rowCount: 1 });
    await store.close();
    steps.mockRestore();
    store = await openStore({ dir });
    expect(cold(store, { search: 'only49x' }).result).toEqual(['r49']);
    await indexed(store);
    expect(cold(store, { search: 'only49x' })).toEqual({ result: ['r49'], rowCount: 1 });
    await store.close();

    // A program that has not declared the search deletes the rows.
    store = await openStore({ dir });
    const [head] = indexKeysOf(store);
    const mostWrites = countWrites(store);
    await clear(store);
    expect(cold(store, { search: 'w7' }).result).toEqual([]);
    await indexed(store);
    expect(indexKeysOf(store)).toEqual([head]);
    expect(mostWrites()).toBeLessThan(30_000);
  });
});

test('a ranked search has one order in a store, in pages, over HTTP and across spaces', async () => {
  const store = await openStore({ storage: 'memory', ...SERVING });
  await store.spaces.enable();
  const spaces = [await store.space('a'), await store.space('b')];
  const texts = ['Cable 10', 'C-12', 'Spare C-1', 'Bolt', 'C-1'];
  for (let at = 0; at < 20; at++) {
    const row = { id: `r${at}`, text: texts[at % 5]!, n: at % 3 };
    for (const space of [store, spaces[at % 2]!]) await collection(space, notes).insert(row);
  }
  await indexed(store);
  const [local, remote] = [collection(store, notes), collection(new Client(urlOf(store)), notes)];
  for (const more of [{}, { orderBy: 'n' }, { where: { n: 1 } }] as object[]) {
    const options = { search: 'C-1', isRanked: true, ...more };
    const paged = [];
    let after: string | undefined;
    do {
      const pageOptions = { ...options, limit: 3, after };
      const page = local.page(pageOptions).get();
      expect(await remote.page(pageOptions)).toEqual(page);
      const across = queryAcross(spaces, notes, pageOptions).get();
      expect(across.rows.map(({ row }) => row)).toEqual(page.rows);
      paged.push(...page.rows);
      after = page.next;
    } while (after !== undefined);
    expect(paged).toEqual(local.query(options).get());
    expect([...new Set(paged.map(({ text }) => text))]).toEqual(['C-1', 'Spare C-1', 'C-12', 'Cable 10']);
  }
});

test('the keys of every character are the same in every version of Unicode', () => {
  // A pictograph until Unicode 16, a capital since 16, and a letter with a decomposition since 15.
  expect(wordsOf('★ a\ua7cbb \u{1e030}')).toEqual(['★', 'a', '\ua7cb', 'b', '\u{1e030}']);
  const hash = createHash('sha256');
  for (let start = 0; start < 0x34000; start += 256) {
    const text = Array.from({ length: 256 }, (_, at) => `a${String.fromCodePoint(start + at).repeat(2)}${at}`).join(
      ' ',
    );
    hash.update([...keysIn(text, Infinity)!].join());
  }
  // If the keys change on purpose, raise WORDS_VERSION.
  expect(hash.digest('hex').slice(0, 16)).toBe('c941973f86080878');
});

const RELEASE = '0.3.0';

test.skipIf(!hasRelease(RELEASE))(
  'the index of words in the store of an older release',
  { timeout: 120_000 },
  async () => {
    const dir = temporaryDir();
    type Exports = typeof collections & { open: typeof open };
    const old = await buildRelease(RELEASE).load<Exports>('hearsay', 'hearsay/collections');
    const oldNotes = old.defineCollection('notes', FIELDS, OPTIONS);
    const oldStore = await old.open({ dir, ...SERVING, validate: old.rowRules(oldNotes, {}) });
    later(() => oldStore.close());
    for (const id of ['가방', 'tea', '★']) await old.collection(oldStore, oldNotes).insert({ id, text: id });
    // That release calls the field `host`.
    const [oldHead] = indexKeysOf({ spaceHost: Reflect.get(oldStore, 'host') } as never);
    expect(oldHead).toBeDefined();
    await oldStore.close();

    const store = await openStore({ dir, ...SERVING });
    expect(cold(store, { search: '갑' }).result).toEqual(['가방']);
    await indexed(store);
    expect(cold(store, { search: '★' })).toEqual({ result: ['★'], rowCount: 1 });
    expect(indexKeysOf(store)).not.toContain(oldHead);
  },
);

test.skipIf(!hasRelease('0.4.0'))('an index whose words a symbol has joined', { timeout: 120_000 }, async () => {
  const dir = temporaryDir();
  type Exports = typeof collections & { open: typeof open };
  const old = await buildRelease('0.4.0').load<Exports>('hearsay', 'hearsay/collections');
  const oldNotes = old.defineCollection('notes', FIELDS, OPTIONS);
  const oldStore = await old.open({ dir, ...SERVING, validate: old.rowRules(oldNotes, {}) });
  later(() => oldStore.close());
  await old.collection(oldStore, oldNotes).insert({ id: 'a', text: 'Acme™Widget' });
  expect(old.collection(oldStore, oldNotes).query({ search: 'acme™' }).ids.get()).toEqual(['a']);
  await oldStore.close();

  const store = await openStore({ dir, ...SERVING });
  expect(cold(store, { search: 'widget' }).result).toEqual(['a']);
  await collection(store, notes).insert({ id: 'b', text: 'Acme™Widget' });
  await indexed(store);
  expect(cold(store, { search: 'widget' }).result).toEqual(['a', 'b']);
});
