/** Every query of a collection with indexes gives the result of a plain scan, whatever happens to the store. */
import fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { z } from 'zod';
import { collection, counter, defineCollection, field } from '../../../../src/app/collections/index.ts';
import { IndexManager } from '../../../../src/app/collections/indexes/index-manager.ts';
import { PartReader, kindOf, partOf } from '../../../../src/app/collections/indexes/keys.ts';
import { compareRaw, orderOfValues } from '../../../../src/app/collections/queries/sorting.ts';
import type { Store, Value } from '../../../../src/index.ts';
import { runs } from '../../../support/effort.ts';
import { indexed } from '../../../support/features/indexes.ts';
import { afterEachTidy, openStore, temporaryDir, tidy } from '../../../support/stores.ts';
import { unlessMissing } from '../../../support/test-app/unless-missing.ts';

afterEachTidy();

const direction = fc.constantFrom('asc' as const, 'desc' as const);

test('the parts of a key sort like their values, and decode to them', () => {
  const text = fc.string({ unit: fc.constantFrom(...'\0\x01\x02a\x7f\x80\xff\u0100\u3fff\u4000\uffff😀'.split('')) });
  const value = fc.oneof(
    fc.double(),
    fc.integer(),
    fc.boolean(),
    text,
    fc.date({ noInvalidDate: true }),
    fc.constantFrom(null, undefined),
  );
  const compare = orderOfValues('binary');
  fc.assert(
    fc.property(value, value, direction, (a, b, way) => {
      const [left, right] = [partOf(a, way)!, partOf(b, way)!];
      expect(compareRaw(left, right) + 0).toBe(Math.sign(way === 'asc' ? compare(a, b) : compare(b, a)) + 0);
      const reader = new PartReader(left + right, 0);
      expect(reader.value(way, kindOf(a))).toEqual(Object.is(a, -0) ? 0 : a);
      expect(reader.at).toBe(left.length);
    }),
    { numRuns: runs(2_000) },
  );
});

const fields = {
  any: field<Value | undefined>(undefined) as never,
  done: false,
  rank: z.number().transform((n) => -n),
  title: z.string().max(3_000).default('ä'),
  votes: counter(),
};

const VALUES = {
  any: [
    undefined,
    null,
    Number.NaN,
    false,
    0,
    true,
    1,
    -1.5,
    2n,
    new Date(-5),
    new Date(5),
    '',
    'a',
    'B',
    [1],
    { a: 1 },
  ],
  done: [false, true],
  rank: [-1, 0, 1, 2.5],
  title: ['', 'a', 'A', 'ä', 'a\u0308', 'b', 'Z', 'z', '10', '9', 'x'.repeat(2_000)],
  votes: [-1, 0, 1, 300],
  id: ['a', 'ab', 'B', 'c', 'd', 'e', 'f', 'g', 'é', '\0', '\uffff', '😀'],
} satisfies Record<string, unknown[]>;
type Name = keyof typeof VALUES;

const name = fc.constantFrom(...(Object.keys(VALUES) as Name[]));
const valueOf = (name: Name): fc.Arbitrary<unknown> => fc.constantFrom<unknown>(...VALUES[name]);
const id = valueOf('id') as fc.Arbitrary<string>;
const values = fc.record(
  {
    any: valueOf('any'),
    done: valueOf('done'),
    rank: valueOf('rank'),
    title: valueOf('title'),
    votes: valueOf('votes'),
  },
  { requiredKeys: ['rank'] },
);
const sorts = fc.uniqueArray(fc.tuple(name, direction), { maxLength: 3, selector: ([name]) => name });
type Sorts = [Name, 'asc' | 'desc'][];

const isBound = (value: unknown): boolean =>
  value instanceof Date || (value !== undefined && typeof value !== 'object' && !Number.isNaN(value));
const rangeOf = (name: Name): fc.Arbitrary<object> => {
  const bound = valueOf(name).filter(isBound);
  return fc
    .record({ gt: bound, gte: bound, lt: bound, lte: bound }, { requiredKeys: [] })
    .map((all) => ({ [name]: Object.fromEntries(Object.entries(all).slice(-2)) }));
};
const equalities = (names: Name[]): fc.Arbitrary<object> =>
  fc.record(Object.fromEntries(names.map((name) => [name, valueOf(name).filter((value) => value !== undefined)])));
const isFew = ({ votes }: { votes: number }): boolean => votes < 1;

/** Mostly a query that is made for the index, with some parts that are not. */
const queryFor = (index: Sorts) =>
  fc.tuple(fc.nat(Math.min(2, index.length)), fc.nat(3), fc.boolean()).chain(([fixed, sorted, isReversed]) => {
    const free = index.slice(fixed);
    const own = free.slice(0, sorted).map(([name, way]) => [name, (way === 'asc') === isReversed ? 'desc' : 'asc']);
    const mostly = <T>(usual: fc.Arbitrary<T>, ...others: fc.Arbitrary<T>[]): fc.Arbitrary<T> =>
      fc.oneof({ arbitrary: usual, weight: 5 }, ...others);
    const fixedNames = index.slice(0, fixed).map(([name]) => name);
    return fc.record({
      where: mostly<unknown>(equalities(fixedNames), equalities([...fixedNames, 'done']), fc.constant(isFew)),
      range: fc.oneof(fc.constant(undefined), mostly(rangeOf(free[0]?.[0] ?? 'id'), name.chain(rangeOf))),
      orderBy: mostly<unknown>(fc.constant(own), sorts, fc.constant(index)),
      locale: fc.constantFrom(undefined, 'binary', 'sv'),
      limit: fc.constantFrom(undefined, 0, 1, 2, 3, 5),
    });
  });

const write = fc.oneof(
  { weight: 3, arbitrary: fc.record({ type: fc.constant('put' as const), id, values }) },
  fc.record({ type: fc.constant('delete' as const), id }),
  fc.record({ type: fc.constant('move' as const), id }),
  // Writes past the collection: invalid or missing values, other keys, and records that expire.
  fc.record({
    type: fc.constant('raw' as const),
    id,
    name,
    value: valueOf('any'),
    ttlMs: fc.constantFrom(undefined, 1e9),
  }),
);
type Written = typeof write extends fc.Arbitrary<infer W> ? W : never;

const step = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({
      type: fc.constantFrom('here', 'here', 'failed batch', 'peer'),
      writes: fc.array(write, { maxLength: 4 }),
    }),
  },
  { weight: 3, arbitrary: fc.record({ type: fc.constant('settle'), writes: fc.constant([]) }) },
  fc.record({ type: fc.constant('reopen'), writes: fc.array(write, { maxLength: 3 }) }),
);

const story = fc.array(sorts, { minLength: 1, maxLength: 2 }).chain((indexes) =>
  fc.record({
    indexes: fc.constant(indexes),
    isOrdered: fc.boolean(),
    rows: fc.array(fc.record({ type: fc.constant('put' as const), id, values }), { minLength: 6, maxLength: 14 }),
    queries: fc.array(fc.oneof(...indexes.map(queryFor)), { minLength: 6, maxLength: 6 }),
    steps: fc.array(step, { minLength: 4, maxLength: 10 }),
  }),
);

test('an indexed query, its pages and its count equal those of a plain scan', { timeout: 600_000 }, async () => {
  vi.spyOn(console, 'warn').mockImplementation(() => {});
  const discard = vi.spyOn(IndexManager.prototype, 'discard');
  await fc.assert(
    fc.asyncProperty(story, async ({ indexes, isOrdered, rows, queries, steps }) => {
      const fast = defineCollection('rows', fields, { isOrdered, indexes });
      // Writes and the expected results go through this one, which has a table of its own.
      const plain = defineCollection('rows', fields, { isOrdered });
      const apply = (store: Store, writes: readonly Written[]): void => {
        const c = collection(store, plain);
        for (const each of writes) {
          const { id } = each;
          if (each.type === 'delete') unlessMissing(() => c.delete(id));
          else if (each.type === 'move') unlessMissing(() => isOrdered && c.move(id, { after: null }));
          else if (each.type === 'raw') {
            const register = store
              .map(`rows/${id}${each.name === 'votes' ? '/nested' : ''}`)
              .field(each.name)
              .register();
            void (each.value === undefined
              ? register.delete()
              : register.set(each.value as Value, { ttlMs: each.ttlMs }));
          } else if (store.map(`rows/${id}`).get('id') !== undefined)
            unlessMissing(() => c.update(id, each.values as never));
          else void [unlessMissing(() => c.delete(id)), c.insert({ id, ...each.values } as never)];
        }
      };
      const dir = temporaryDir();
      const peer = await openStore({ storage: 'memory', listen: { port: 0 } });
      const options = { dir, durability: 'relaxed', role: 'leaf', join: [peer.address!] } as const;
      let store = await openStore(options);
      let checks = 0;
      const check = (): void => {
        const [actual, expected] = [collection(store, fast), collection(store, plain)];
        for (const query of queries as Record<string, unknown>[]) {
          // The first is kept up to date from change to change. A new function or locale makes a new query.
          const fresh = { ...query, locale: `${(query['locale'] as string) ?? 'en'}-x-${++checks}` };
          for (const each of query['locale'] === 'binary' ? [query, { ...query, limit: checks }] : [query, fresh]) {
            const { where, range, locale } = each as Record<string, unknown>;
            const live = actual.query(each as never);
            held.add(live).add(actual.count({ where, range, locale } as never));
            expect(live.get()).toEqual(expected.query(each as never).get());
            const all = expected.query({ ...each, limit: undefined } as never).ids.get();
            expect(actual.count({ where, range, locale } as never).get()).toBe(all.length);
            const paged: string[] = [];
            for (let after: string | undefined, isFirst = true; isFirst || after !== undefined; isFirst = false) {
              const page = actual.page({ ...each, limit: 3, after } as never).get();
              paged.push(...page.rows.map(({ id }) => id));
              after = page.next;
            }
            expect(paged).toEqual(all);
          }
        }
      };
      const held = new Set<object>();
      apply(store, rows);
      check();
      await indexed(store);
      for (const { type, writes } of steps) {
        if (type === 'here') apply(store, writes);
        else if (type === 'peer') {
          apply(peer, writes);
          await peer.flush();
          await store.synced();
        } else if (type === 'failed batch') {
          const compose = (): never => {
            apply(store, writes);
            for (const query of queries)
              collection(store, fast)
                .query({ ...query, limit: 4 } as never)
                .get();
            throw new Error('undone');
          };
          expect(() => store.batch(compose)).toThrow('undone');
        } else if (type === 'settle') await indexed(store);
        else {
          await store.close();
          store = await openStore(options);
          apply(store, writes);
          await store.flush();
        }
        check();
      }
      await tidy();
    }),
    // Shrinking would open stores for minutes.
    { numRuns: runs(20), endOnFailure: true },
  );
  // A wrong entry would otherwise be hidden by a scan and a rebuild.
  expect(discard).not.toHaveBeenCalled();
});
