/** The work of a call follows its job, and not what else the store holds. Each test counts records or items, at two sizes. */
import * as v from 'valibot';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { z } from 'zod';
import { Engine } from '../../../crdts/engine/engine.ts';
import { Writer } from '../../../crdts/encoding/bytes.ts';
import { Client } from '../../../src/api/client/index.ts';
import { collection, defineCollection, field, ref, set, unsentRows } from '../../../src/app/collections/index.ts';
import { keepsInputs } from '../../../src/app/collections/schema/output-kinds.ts';
import { live } from '../../../src/app/live/index.ts';
import { RecordedKeys } from '../../../src/app/live/unsent/recorded-keys.ts';
import { ShownRecords } from '../../../src/core/replica/data/shown-records.ts';
import { afterEachTidy, codeThrown, openStore } from '../../support/stores.ts';

afterEachTidy();
afterEach(() => void vi.restoreAllMocks());

/** Returns the number of records that `run` reads, by path or in scans. */
function readsOf(run: () => unknown): number {
  const records = Reflect.get(Engine.prototype, 'records');
  let scanned = 0;
  const read = vi.spyOn(Engine.prototype, 'read');
  vi.spyOn(Engine.prototype, 'records').mockImplementation(function* (this: Engine, ...range) {
    for (const record of records.apply(this, range)) {
      scanned++;
      yield record;
    }
  });
  run();
  const count = scanned + read.mock.calls.length;
  vi.restoreAllMocks();
  return count;
}

const names = (length: number): string[] => Array.from({ length }, (_, at) => String(at).padStart(5, '0'));

describe('a set in a row', () => {
  test.each([
    ['no validator', set<string>()],
    ['zod', set(z.string().min(1))],
    ['valibot', set(v.pipe(v.string(), v.minLength(1)))],
  ])('with %s, changing one element does not read the others', async (_, likes) => {
    const posts = collection(await openStore(), defineCollection('posts', { likes }));
    await posts.insert({ id: 'a', likes: names(500) });
    for (const change of [{ add: ['new'] }, { add: ['00001'] }, { remove: ['00002'] }, { remove: ['absent'] }])
      expect(readsOf(() => posts.update('a', { likes: change }))).toBeLessThan(40);
    expect(posts.get('a')?.likes).toEqual([...names(500).toSpliced(2, 1), 'new']);
  });

  test('a validator that may change an element is not taken for one that keeps it', () => {
    const changing = [
      z.string().trim(),
      z.url(),
      z.string().url(),
      z.coerce.number(),
      z.string().catch('a'),
      z.object({}),
      v.pipe(v.string(), v.trim()),
      v.fallback(v.string(), 'a'),
    ];
    expect(changing.filter(keepsInputs)).toEqual([]);
  });
});

describe('deleted records', () => {
  test.each([false, true])('are read once on the way to the first key or element (reverse: %s)', async (reverse) => {
    // A leaf without a member keeps its tombstones.
    const store = await openStore({ storage: 'memory', role: 'leaf' });
    const [due, order] = [store.set<string>('due'), reverse ? names(500).toReversed() : names(500)];
    const add = (name: string): unknown => [due.add(name), store.register(`inbox/${name}`).set(1)];
    const remove = (name: string): unknown => [due.remove(name), store.delete(`inbox/${name}`)];
    const firsts = (): string[] => [
      ...due.values({ limit: 1, reverse }),
      ...store.keys('inbox/', { limit: 1, reverse }),
    ];
    const expectFirst = (name: string): void =>
      expect(readsOf(() => expect(firsts()).toEqual([name, `inbox/${name}`]))).toBeLessThan(40);
    await store.batch(() => order.forEach(add));
    await store.batch(() => order.slice(0, 400).forEach(remove));
    firsts();
    for (const name of order.slice(400, 450)) {
      expectFirst(name);
      remove(name);
    }
    await store.batch(() => {
      add(order[200]!);
      expect(firsts()[0]).toBe(order[200]);
    });
    expectFirst(order[200]!);
    remove(order[200]!);
    expectFirst(order[450]!);
  });

  test('are read once by the listings of the HTTP API', async () => {
    const store = await openStore();
    const rows = collection(store, defineCollection('rows', { title: '' }));
    for (const id of names(100)) void rows.insert({ id });
    for (const id of names(99)) void rows.delete(id);
    const list = async (): Promise<string[]> =>
      (await store.inspect().list({ prefix: 'rows/' })).items.map(({ name }) => name);
    await list();
    const shown = vi.spyOn(ShownRecords.prototype, 'seen');
    expect(await list()).toEqual(['rows/00099']);
    expect(shown.mock.calls.length).toBeLessThan(20);
    await rows.restore('00050');
    expect(await list()).toEqual(['rows/00050', 'rows/00099']);
  });

  test('hide no key that is added during a scan, and no row that is restored', async () => {
    const store = await openStore();
    const rows = collection(store, defineCollection('rows', { title: '' }));
    for (const id of names(100)) void rows.insert({ id });
    for (const id of names(100).slice(1)) void rows.delete(id);
    const keys = (): string[] => [...store.keys('rows/')].map((key) => key.slice(5));
    for (const _ of store.keys('rows/')) void store.register('rows/00000+').set(1);
    expect(keys()).toEqual(['00000', '00000+']);
    expect(readsOf(keys)).toBeLessThan(40);
    await store.batch(() => {
      void rows.restore('00050');
      expect(keys()).toContain('00050');
    });
    expect(keys()).toEqual(['00000', '00000+', '00050']);
  });
});

test('a write to a live map reads no other field', async () => {
  const map = (await openStore()).map('m');
  for (const name of [...names(500), '__proto__']) void map.set(name, 0);
  const stop = live(map).subscribe(() => {});
  expect(readsOf(() => map.set('00001', 1))).toBeLessThan(10);
  expect(live(map).get()).toStrictEqual(map.toObject());
  stop();
});

test('a write to an unsent row does not list the other unsent rows', async () => {
  const store = await openStore({ storage: 'memory', role: 'leaf' });
  const notes = defineCollection('notes', { title: '' });
  const [rows, unsent] = [collection(store, notes), unsentRows(store, notes)];
  await rows.insert({ id: 'a' });
  expect([...unsent.get()]).toEqual(['a']);
  const listing = vi.spyOn(RecordedKeys.prototype, 'keys', 'get');
  await rows.update('a', { title: 'x' });
  expect([...unsent.get()]).toEqual(['a']);
  expect(listing).not.toHaveBeenCalled();
  await rows.insert({ id: 'b' });
  expect([...unsent.get()]).toEqual(['a', 'b']);
});

test.each(['alone', 'in a batch'])('an insert into a tree does not read all ancestors, %s', async (mode) => {
  const store = await openStore();
  const rows = collection(store, defineCollection('nodes', { parent: ref('self', { onDelete: 'cascade' }) }));
  const insertChain = (): void => {
    const counts = names(100).map((id, at, ids) => readsOf(() => rows.insert({ id, parent: ids[at - 1] })));
    expect(counts.at(-1)).toBeLessThanOrEqual(counts[5]!);
    void store.map('nodes/00000').delete('id');
    expect(codeThrown(() => rows.insert({ parent: '00099' }))).toBe('InvalidRow');
  };
  if (mode === 'alone') insertChain();
  else await store.batch(insertChain);
});

describe('what exceeds a limit is refused early', () => {
  const huge = new Uint8Array(16 * 2 ** 20);

  test('a row is one batch', async () => {
    const store = await openStore();
    const validate = vi.fn(() => true);
    const texts = Object.fromEntries(names(9).map((name) => [`text${name}`, '']));
    const rows = collection(store, defineCollection('rows', { tags: set(z.string().refine(validate)) }));
    const wide = collection(store, defineCollection('wide', texts));
    const large = Object.fromEntries(Object.keys(texts).map((name) => [name, 'x'.repeat(1_000_000)]));
    await Promise.all([rows.insert({ id: 'a' }), wide.insert({ id: 'a' })]);
    validate.mockClear();
    const tags = names(10_001);
    const writes = [
      () => rows.insert({ tags }),
      () => rows.update('a', { tags }),
      () => rows.update('a', { tags: { add: tags } }),
      () => wide.insert(large),
      () => wide.update('a', large),
    ];
    for (const write of writes) expect(codeThrown(write)).toBe('BatchTooLarge');
    expect(validate).not.toHaveBeenCalled();
    expect([...store.keys()]).toEqual(['rows/a', 'wide/a']);
  });

  test('a store does not encode the value', async () => {
    const store = await openStore();
    const rows = collection(
      store,
      defineCollection('rows', { data: field(null as unknown as Uint8Array), all: set() }),
    );
    await rows.insert({ id: 'a', all: [1] });
    const escaped = vi.spyOn(Writer.prototype, 'escaped');
    const writes = [
      () => store.register('x').set(huge),
      () => store.register('x').set({ parts: ['é'.repeat(2 ** 21)] }),
      () => store.set('x').add(huge),
      () => rows.insert({ data: huge }),
      () => rows.update('a', { data: huge }),
      () => rows.update('a', { all: [huge] }),
    ];
    for (const write of writes) expect(codeThrown(write)).toBe('ValueTooLarge');
    expect(escaped).not.toHaveBeenCalled();
  });

  test('a client sends nothing', async () => {
    const fetch = vi.fn();
    const client = new Client('http://127.0.0.1:1', { fetch });
    const operations = names(20).map((key) => ({ key, op: 'set' as const, value: 'x'.repeat(2 ** 19) }));
    for (const write of [client.register('x').set(huge), client.list('x').push([huge]), client.batch(operations)])
      await expect(write).rejects.toMatchObject({ code: 'BodyTooLarge' });
    expect(fetch).not.toHaveBeenCalled();
  });
});
