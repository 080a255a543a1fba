/** Filters, pages, counts and sums give the result of a plain evaluation over arrays, while rows change. */
import fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import {
  collection,
  defineCollection,
  field,
  has,
  isEmpty,
  not,
  oneOf,
  set,
  startsWith,
} from '../../../../src/app/collections/index.ts';
import { IndexManager } from '../../../../src/app/collections/indexes/index-manager.ts';
import { keyOfQuery } from '../../../../src/app/collections/queries/query-key.ts';
import { runs } from '../../../support/effort.ts';
import { indexed, indexKeysOf } from '../../../support/features/indexes.ts';
import { afterEachTidy, openStore, temporaryDir, tidy } from '../../../support/stores.ts';

afterEachTidy();

const fields = { text: field<string | null | undefined>(undefined), size: 0, tags: set<string | number | boolean>() };
const TEXTS = ['', 'a', 'ab', 'abc', 'A', 'b', 'ä', 'a\0', '😀'];
const VALUES = {
  id: ['a', 'ab', 'b', 'c', 'd', 'e', 'f', 'g', 'h', 'é'],
  text: [...TEXTS, null, undefined],
  size: [-1, 0, 0.5, 1, 300],
  tags: ['', 'x', 'xy', 'y', 'z', 0, false, 1],
};
type Name = keyof typeof VALUES;
type Row = { id: string; text: string | null | undefined; size: number; tags: unknown[] };

/** A filter, and what it means. */
type Model = readonly [match: unknown, test: (value: unknown) => boolean];

const valueOf = (name: Name) => fc.constantFrom<unknown>(...VALUES[name]);
const tags = fc.uniqueArray(valueOf('tags'), { maxLength: 3 });
const equal = (name: Name) => valueOf(name).map((value): Model => [value, (shown) => shown === value]);
const prefix = fc
  .constantFrom(...TEXTS, 'x')
  .map((text): Model => [startsWith(text), (shown) => typeof shown === 'string' && shown.startsWith(text)]);
const empty = fc.constant<Model>([isEmpty(), (shown) => [undefined, null, '', '[]'].includes(shortOf(shown))]);
const shortOf = (shown: unknown) => (Array.isArray(shown) ? JSON.stringify(shown) : (shown as string));

/** Adds `oneOf` and `not` of the simple filters. */
const combined = (simple: fc.Arbitrary<Model>): fc.Arbitrary<Model> => {
  const any = fc
    .array(simple, { maxLength: 4 })
    .map((all): Model => [oneOf(all.map(([match]) => match)), (shown) => all.some(([, holds]) => holds(shown))]);
  const negated = fc
    .oneof(simple, any)
    .filter(([match]) => match !== undefined)
    .map(([match, holds]): Model => [not(match), (shown) => !holds(shown)]);
  return fc.oneof({ arbitrary: simple, weight: 3 }, { arbitrary: any, weight: 3 }, negated);
};

const element = combined(fc.oneof({ arbitrary: equal('tags'), weight: 8 }, prefix, empty));
const ofSet = fc.oneof(
  {
    weight: 4,
    arbitrary: fc
      .array(element, { minLength: 1, maxLength: 2 })
      .map(
        (all): Model => [
          has(...all.map(([match]) => match)),
          (shown) => all.every(([, holds]) => (shown as unknown[]).some(holds)),
        ],
      ),
  },
  empty,
  tags.map(
    (all): Model => [
      all,
      (shown) => (shown as []).length === all.length && (shown as []).every((x) => all.includes(x)),
    ],
  ),
);
const FILTERS: Record<Name, fc.Arbitrary<Model>> = {
  id: combined(fc.oneof(equal('id'), prefix, prefix)),
  text: combined(fc.oneof(equal('text'), equal('text'), prefix, empty)).filter(([match]) => match !== undefined),
  size: combined(equal('size')),
  tags: combined(ofSet),
};

const name = fc.constantFrom<Name>('text', 'size', 'tags', 'tags', 'id');
const sorts = fc.uniqueArray(fc.tuple(name, fc.constantFrom('asc', 'desc')), {
  maxLength: 3,
  selector: ([each]) => each,
});
type Sorts = [Name, string][];

/** It filters by the first fields of the index, and mostly sorts by the others. */
const queryFor = (index: Sorts) =>
  fc.tuple(fc.nat(index.length), fc.option(name, { freq: 2 })).chain(([count, other]) => {
    const names = [...index.slice(0, count).map(([each]) => each), ...(other ? [other] : [])];
    const reversed = index.slice(count).map(([each, way]) => [each, way === 'asc' ? 'desc' : 'asc']) as Sorts;
    return fc.record({
      filters: fc.record(Object.fromEntries(names.map((each) => [each, FILTERS[each]]))),
      orderBy: fc.oneof(fc.constantFrom(index.slice(count), reversed, index, index.toReversed()), sorts),
      limit: fc.constantFrom(undefined, 1, 2, 4),
    });
  });

const write = fc.record({
  id: valueOf('id') as fc.Arbitrary<string>,
  values: fc.option(fc.record({ text: valueOf('text'), size: valueOf('size'), tags }), { freq: 6 }),
});
const story = fc.array(sorts, { minLength: 1, maxLength: 2 }).chain((indexes) =>
  fc.record({
    indexes: fc.constant(indexes),
    rows: fc.array(write, { minLength: 12, maxLength: 12 }),
    queries: fc.array(fc.oneof(...indexes.map(queryFor)), { minLength: 10, maxLength: 10 }),
    steps: fc.array(
      fc.tuple(fc.constantFrom('open', 'indexed', 'indexed', 'unseen'), fc.array(write, { maxLength: 3 })),
      {
        minLength: 3,
        maxLength: 3,
      },
    ),
  }),
);

/** Absent values come first, and all sets tie. */
function compareBy(orderBy: Sorts, a: Row, b: Row): number {
  for (const [each, way] of [...orderBy, ['id', 'asc'] as const]) {
    const [left, right] = [a, b].map((row) => (each === 'tags' ? null : (row[each] ?? null)));
    if (left !== right)
      return (left === null || (right !== null && left! < right!) ? -1 : 1) * (way === 'asc' ? 1 : -1);
  }
  return 0;
}

test('filters, pages, counts and sums equal a plain evaluation over arrays', { timeout: 600_000 }, async () => {
  const discard = vi.spyOn(IndexManager.prototype, 'discard');
  await fc.assert(
    fc.asyncProperty(story, async ({ indexes, rows, queries, steps }) => {
      const definition = () => defineCollection('rows', fields, { indexes: indexes as never });
      const [kept, plain] = [definition(), defineCollection('rows', fields)];
      const options = { dir: temporaryDir(), durability: 'relaxed' } as const;
      let store = await openStore(options);
      const model = new Map<string, Row>();
      const apply = (writes: typeof rows): void => {
        const { insert, update, delete: remove } = collection(store, plain);
        for (const { id, values } of writes) {
          if (values === null) void [remove(id), model.delete(id)];
          else void (model.has(id) ? update(id, values as never) : insert({ id, ...values } as never));
          if (values !== null) model.set(id, { id, ...values } as Row);
        }
      };
      const held = new Set<object>();
      const check = (): void => {
        // The first collection's values follow each change, and those of the second are new.
        for (const { query, page, count, sum } of [collection(store, kept), collection(store, definition())])
          for (const { filters, orderBy, limit } of queries) {
            const where = Object.fromEntries(Object.entries(filters).map(([each, [match]]) => [each, match]));
            const expected = [...model.values()]
              .filter((row) => Object.entries(filters).every(([each, [, holds]]) => holds(row[each as Name])))
              .sort((a, b) => compareBy(orderBy, a, b));
            const ids = expected.map(({ id }) => id);
            const sorted = { where, orderBy, locale: 'binary' };
            const values = [query({ ...sorted, limit } as never).ids, count({ where }), sum('size', { where })];
            for (const value of values) held.add(value);
            const paged: string[] = [];
            let after: string | undefined;
            do {
              const { rows: found, next } = page({ ...sorted, limit: 2, after } as never).get();
              paged.push(...found.map(({ id }) => id));
              after = next;
            } while (after !== undefined);
            const total = expected.reduce((all, { size }) => all + size, 0);
            const found = [...values.map(({ get }) => get()), paged];
            expect(found, keyOfQuery({ ...sorted, limit })).toEqual([ids.slice(0, limit), ids.length, total, ids]);
          }
      };
      apply(rows);
      collection(store, kept);
      await indexed(store);
      check();
      for (const [kind, writes] of steps) {
        if (kind === 'unseen') {
          await store.close();
          store = await openStore(options);
        }
        apply(writes);
        if (kind === 'unseen') await store.flush();
        if (kind === 'indexed') await indexed(store);
        check();
      }
      // No entry outlives its row.
      apply(VALUES.id.map((id) => ({ id, values: null })));
      await indexed(store);
      expect(indexKeysOf(store).filter((key) => !key.startsWith('q\0\0\0'))).toEqual([]);
      await tidy();
    }),
    { numRuns: runs(10), endOnFailure: true },
  );
  // A wrong entry would otherwise be hidden by a scan and a rebuild.
  expect(discard).not.toHaveBeenCalled();
});
