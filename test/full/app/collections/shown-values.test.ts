/** A validator's input and output: what is stored, and that saving what is shown changes nothing. */
import { type } from 'arktype';
import fc from 'fast-check';
import * as v from 'valibot';
import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import {
  asInput,
  type Collection,
  collection,
  counter,
  defineCollection,
  type Fields,
  set,
} from '../../../../src/app/collections/index.ts';
import type { Validator } from '../../../../src/app/collections/schema/validator.ts';
import type { Store, Value } from '../../../../src/index.ts';
import { openPair } from '../../../support/features/pair.ts';
import { afterEachTidy, codeThrown, openStore } from '../../../support/stores.ts';

afterEachTidy();

const inMemory = (): Promise<Store> => openStore({ storage: 'memory' });
const cents = (euros: number): number => euros * 100;
const toDate = (given: string | number): Date => new Date(given);
let ticks = 0;
/** A clock that differs at each call. */
const now = (): number => ++ticks;

const STATES = [
  ['open', 'done'],
  ['open', 'done', 'blocked'],
] as const;

type Version = 0 | 1;
type Schema = Record<'price' | 'state' | 'note' | 'link' | 'made' | 'address' | 'lines' | 'tag' | 'size', Validator> & {
  readonly label: Validator;
};

/** Version 1 adds a state, a label, `zip` in the address and `unit` in the lines. */
const LIBRARIES: Record<string, (version: Version) => Schema> = {
  zod: (version) => ({
    price: z.number().default(5).transform(cents),
    state: z.enum(STATES[version]).default('open'),
    label: z.enum(STATES[version]),
    note: z.enum(STATES[version]).optional(),
    link: z.string().transform((text) => new URL(text)),
    made: z.number().default(now).transform(toDate),
    address: z.object({
      city: z.string(),
      rent: z.number().transform(cents),
      state: z.enum(STATES[version]).catch('open'),
      ...(version === 1 && { zip: z.string().optional() }),
    }),
    lines: z.array(
      z.object({ cost: z.number().transform(cents), ...(version === 1 && { unit: z.string().optional() }) }),
    ),
    tag: z.string().trim().toLowerCase(),
    size: z.number().transform(cents),
  }),
  valibot: (version) => ({
    price: v.optional(v.pipe(v.number(), v.transform(cents)), 5),
    state: v.optional(v.picklist(STATES[version]), 'open'),
    label: v.picklist(STATES[version]),
    note: v.optional(v.picklist(STATES[version])),
    link: v.pipe(
      v.string(),
      v.transform((text) => new URL(text)),
    ),
    made: v.optional(
      v.pipe(
        v.number(),
        v.transform((ms) => toDate(ms)),
      ),
      now,
    ),
    address: v.object({
      city: v.string(),
      rent: v.pipe(v.number(), v.transform(cents)),
      state: v.fallback(v.picklist(STATES[version]), 'open'),
      ...(version === 1 && { zip: v.optional(v.string()) }),
    }),
    lines: v.array(
      v.object({
        cost: v.pipe(v.number(), v.transform(cents)),
        ...((version === 1 && { unit: v.optional(v.string()) }) as object),
      }),
    ),
    tag: v.pipe(v.string(), v.trim(), v.toLowerCase()),
    size: v.pipe(v.number(), v.transform(cents)),
  }),
  arktype: (version) => {
    const state = type.enumerated(...STATES[version]);
    const size = type('number').pipe(cents);
    const [address, line] = [type({ city: 'string', rent: size, state: 'string' }), type({ cost: size })];
    return {
      price: type('number | undefined').pipe((euros) => cents(euros ?? 5)),
      state: state.or('undefined').pipe((given) => given ?? 'open'),
      label: state,
      note: state.or('undefined'),
      link: type('string').pipe((text) => new URL(text)),
      made: type('number | undefined').pipe((ms) => toDate(ms ?? now())),
      address: (version === 1 ? address.merge({ 'zip?': 'string' }) : address).onUndeclaredKey('delete'),
      lines: (version === 1 ? line.merge({ 'unit?': 'string' }) : line).onUndeclaredKey('delete').array(),
      tag: type('string').pipe((text) => text.trim().toLowerCase()),
      size,
    };
  },
};

function definitionOf(library: (version: Version) => Schema, version: Version) {
  const { label, tag, size, ...registers } = library(version);
  const added = version === 1 && { priority: 'normal', seen: library(version).made };
  const fields = { title: '', ...registers, votes: counter(), labels: set(label), tags: set(tag), sizes: set(size) };
  return defineCollection('c', { ...fields, ...added } as Fields);
}

const amount = fc.constantFrom(0, 1, 5, 100, 500);

function valuesOf(version: Version, requiredKeys: ('link' | 'address' | 'lines')[]) {
  const state = fc.constantFrom(...STATES[version]);
  const text = fc.constantFrom('a', 'b');
  return fc.record(
    {
      price: amount,
      state,
      note: state,
      link: fc.constantFrom('http://a.test', 'http://b.test/x'),
      made: fc.nat(9),
      address: fc.record({ city: text, rent: amount, state, ...(version === 1 && { zip: text }) }),
      lines: fc.array(fc.record({ cost: amount, ...(version === 1 && { unit: text }) }), { maxLength: 3 }),
      votes: fc.integer({ min: -3, max: 3 }),
      labels: fc.array(state, { maxLength: 3 }),
      tags: fc.array(fc.constantFrom('Shop ', 'shop', 'Home'), { maxLength: 3 }),
      sizes: fc.array(amount, { maxLength: 3 }),
      ...(version === 1 && { priority: text }),
    },
    { requiredKeys },
  );
}

const writeOf = (...required: Parameters<typeof valuesOf>[1]) =>
  fc
    .constantFrom<Version>(0, 1)
    .chain((version) => fc.record({ version: fc.constant(version), values: valuesOf(version, required) }));

/** How 40cd10a inserted a row: it stored the output of a default if that was also a valid input. */
function insertAsReleased(store: Store, rows: Collection<Fields>, id: string, values: Record<string, unknown>): void {
  const map = store.map(`c/${id}`);
  void map.set('id', id);
  for (const { name, type: kind, schema } of rows.definition.columns.values()) {
    const given = values[name];
    if (kind === 'counter')
      void map
        .field(name)
        .counter()
        .add((given ?? 0) as number);
    else if (kind === 'set') for (const element of (given ?? []) as Value[]) void map.field(name).set().add(element);
    else {
      const { value: output } = check(schema, given);
      const stored = given === undefined && check(schema, output).issues === undefined ? output : given;
      if (stored !== undefined) void map.set(name, stored as Value);
    }
  }
}

const check = (schema: Validator, value: unknown) =>
  schema['~standard'].validate(value) as { value?: unknown; issues?: unknown };

/** How 40cd10a read a row, without the fields that have no stored value. */
function readAsReleased(store: Store, rows: Collection<Fields>, id: string): Record<string, unknown> {
  const stored = store.map(`c/${id}`).toObject();
  const row: Record<string, unknown> = { id };
  for (const { name, type: kind, schema } of rows.definition.columns.values()) {
    if (stored[name] === undefined) continue;
    const results = (kind === 'set' ? (stored[name] as Value[]) : [stored[name]]).map((each) => check(schema, each));
    const outputs = results.filter(({ issues }) => issues === undefined).map(({ value }) => value);
    // It listed an element twice if two inputs had the same output.
    if (kind === 'set') row[name] = [...new Set(outputs)];
    else row[name] = outputs.length === 1 ? outputs[0] : check(schema, undefined).value;
  }
  return row;
}

describe.each(Object.entries(LIBRARIES))('%s', (_, library) => {
  const definitions = [definitionOf(library, 0), definitionOf(library, 1)] as const;

  function versionsIn(store: Store) {
    const versions = [collection(store, definitions[0]), collection(store, definitions[1])] as const;
    for (const rows of versions) rows.problems.get();
    return versions;
  }

  test('saving a shown row with another title writes only the title, in both versions', async () => {
    const { a, b, sync } = await openPair();
    const [here, there] = [versionsIn(a), versionsIn(b)];
    let count = 0;
    const story = fc.asyncProperty(
      writeOf('link', 'address', 'lines'),
      fc.boolean(),
      writeOf(),
      writeOf(),
      async (first, isReleased, mine, theirs) => {
        const id = `r${count++}`;
        const map = a.map(`c/${id}`);
        if (isReleased) insertAsReleased(a, here[first.version], id, first.values);
        else void here[first.version].insert({ id, ...first.values } as never);
        await sync();
        // These are concurrent, so the fields that both write have conflicts.
        void here[mine.version].update(id, mine.values as never);
        void there[theirs.version].update(id, theirs.values as never);
        await sync();
        for (const [version, rows] of here.entries()) {
          const [row, stored] = [rows.get(id)!, map.toObject()];
          expect(row).toMatchObject(readAsReleased(a, rows, id));
          const { id: _id, ...form } = row;
          const copy = { ...structuredClone({ ...row, link: null }), link: new URL(row.link as never) };
          for (const same of [row, form, copy]) expect((await rows.update(id, same as never)).dots).toEqual([]);
          const title = `title ${version}`;
          // One dot is the title, and the other marks the row as edited.
          expect((await rows.update(id, { ...row, title } as never)).dots).toHaveLength(2);
          expect(map.toObject()).toEqual({ ...stored, title, '~edited': true });
          expect(rows.get(id)).toEqual({ ...row, title });
        }
        void here[0].delete(id);
      },
    );
    await fc.assert(story, { seed: 36, numRuns: 30 });
  });

  test('editing one part of a shown value keeps the other parts as the newer version wrote them', async () => {
    const [old, next] = versionsIn(await inMemory());
    let count = 0;
    const story = fc.property(valuesOf(1, ['link', 'address', 'lines']), (values) => {
      const { id } = next.insert({ id: `r${count++}`, ...values } as never);
      type Parts = { address: object; lines: object[]; labels: string[]; sizes: number[] };
      const edited = (row: unknown, { address, lines, labels } = row as Parts) => ({
        ...(row as object),
        address: { ...address, city: 'Rome' },
        lines: lines.slice(1),
        labels: labels.filter((label) => label !== 'open'),
      });
      // Two lines that the old version cannot tell apart may stand for each other.
      const costs = values.lines.map(({ cost }) => cost);
      fc.pre(new Set(costs).size === costs.length);
      const expected = edited(next.get(id));
      void old.update(id, edited(old.get(id)) as never);
      expect(next.get(id)).toEqual(expected);
    });
    fc.assert(story, { seed: 36, numRuns: 100 });
  });

  test('a default is transformed once, and is the same for every reader and after every edit', async () => {
    const store = await inMemory();
    const [old, next] = versionsIn(store);
    const address = { city: 'a', rent: 1, state: 'open' };
    void old.insert({ id: 'x', link: 'http://a.test', address, lines: [] } as never);
    const { price, made, seen } = next.get('x')!;
    expect([price, made]).toEqual([500, old.get('x')?.made]);
    void next.update('x', { title: 'edited' } as never);
    expect(next.get('x')).toMatchObject({ price, made, seen });
  });
});

test.each([
  ['zod, after the transform', z.number().transform(cents).default(500), 500, undefined],
  ['zod, before the transform', z.number().default(5).transform(cents), 500, 5],
  ['zod, prefault', z.number().transform(cents).prefault(5), 500, 5],
  ['valibot', v.optional(v.pipe(v.number(), v.transform(cents)), 5), 500, 5],
  ['an encoding', z.string().default('a b').transform(encodeURIComponent), 'a%20b', 'a b'],
  ['a Date', z.string().transform(toDate).default(new Date(0)), new Date(0), new Date(0).toJSON()],
])('a default is stored as an input or not at all: %s', async (_, field, shown, stored) => {
  const store = await inMemory();
  const rows = collection(store, defineCollection('c', { field }));
  void rows.insert({ id: 'x' });
  expect([rows.get('x')?.field, store.map('c/x').get('field')]).toEqual([shown, stored]);
});

test('a nested default is stored, and a key that a transform computes is not', async () => {
  const store = await inMemory();
  const item = z.object({ at: z.number().default(now), cost: z.number().default(5).transform(cents) });
  const items = z.array(item.transform((each) => ({ ...each, isFree: each.cost === 0 })));
  const rows = collection(store, defineCollection('c', { items }));
  void rows.insert({ id: 'x', items: [{}, { at: 0 }] });
  const shown = rows.get('x')!.items;
  expect(shown).toMatchObject([{ cost: 500 }, { at: 0, cost: 500 }]);
  expect(store.map('c/x').get('items')).toEqual([{ at: shown[0]?.at }, { at: 0 }]);
});

test('update takes shown values, changed outputs and inputs, with types', async () => {
  const store = await inMemory();
  const fields = {
    title: '',
    price: z.number().transform(cents),
    due: z.iso.date().transform(toDate),
    trip: z.object({ from: z.string().transform(toDate), days: z.string().transform(Number) }),
    links: set(z.string().transform((text) => new URL(text))),
  };
  const { insert, update, get, editable } = collection(store, defineCollection('c', fields));
  void insert({ id: 'x', price: 5, due: '2030-01-02', trip: { from: '2031', days: '3' }, links: ['http://a.test'] });
  const row = get('x')!;
  void update('x', { ...row, title: 'tea', due: new Date('2030-05-06'), trip: { ...row.trip, days: '4' } });
  void update('x', { links: [...row.links, 'http://b.test'] });
  void update('x', { links: { remove: [new URL('http://a.test')] } });
  expect(store.map('c/x').toObject()).toMatchObject({
    price: 5,
    due: '2030-05-06',
    trip: { from: '2031', days: '4' },
    links: ['http://b.test'],
  });
  expect(codeThrown(() => update('x', { due: new Date(1) }))).toBe('InvalidRow');
  // @ts-expect-error: neither an input nor an output
  expect(codeThrown(() => update('x', { trip: { ...row.trip, days: true } }))).toBe('InvalidRow');
  void update('x', { price: asInput(500) });
  expect([get('x')?.price, editable('x', 'price').get(), editable('x', 'title').get()]).toEqual([50_000, 500, 'tea']);
});

test('a form that is out of date does not transform its values again', async () => {
  const rows = collection(await inMemory(), defineCollection('c', { title: '', price: z.number().transform(cents) }));
  void rows.insert({ id: 'x', price: 5 });
  const form = rows.get('x')!;
  void rows.update('x', { price: 7 });
  const save = (): unknown => rows.update('x', { ...form, title: 'tea' });
  expect(codeThrown(save)).toBe('InvalidRow');
  // After this read, a single edit counts as a change back.
  expect(rows.get('x')?.price).toBe(700);
  expect(codeThrown(save)).toBe('InvalidRow');
  void rows.update('x', form);
  expect(rows.get('x')).toEqual({ id: 'x', title: '', price: 500 });
});

test('an output that the app has changed in place is a new value', async () => {
  const store = await inMemory();
  const rows = collection(store, defineCollection('c', { title: '', due: z.iso.date().transform(toDate) }));
  void rows.insert({ id: 'x', due: '2030-01-02' });
  const row = rows.get('x')!;
  row.due.setUTCFullYear(2040);
  void rows.update('x', row);
  expect(store.map('c/x').get('due')).toBe('2040-01-02');
  void rows.update('x', { due: '2030-01-02' });
  expect(rows.get('x')?.due).toEqual(new Date('2030-01-02'));
});

test('choosing a value again does not restore the earlier input that had the same output', async () => {
  const store = await inMemory();
  const rows = collection(store, defineCollection('c', { state: z.enum(['open', 'done']).catch('open') }));
  void store.batch(() => [store.map('c/x').set('id', 'x'), store.map('c/x').set('state', 'blocked')]);
  for (const state of ['done', 'open'] as const) void rows.update('x', { ...rows.get('x'), state });
  expect(store.map('c/x').get('state')).toBe('open');
});

test('a transform that sorts or renames does not mix up the parts of a value', async () => {
  const fields = {
    dates: z.array(z.string()).transform((all) => all.toSorted().map(toDate)),
    name: z
      .object({ first: z.string(), last: z.string().optional() })
      .transform(({ first, last }) => ({ full: [first, last].join(' ').trim() })),
  };
  const rows = collection(await inMemory(), defineCollection('c', fields));
  void rows.insert({ id: 'x', dates: ['2031', '2030'], name: { first: 'Ann', last: 'Lee' } });
  void rows.update('x', { dates: rows.get('x')!.dates.slice(1), name: { first: 'Bo' } });
  expect(rows.get('x')).toEqual({ id: 'x', dates: [new Date('2031')], name: { full: 'Bo' } });
});

test('the elements of a set are identified by their output', async () => {
  const { a, b, sync } = await openPair();
  const definition = defineCollection('c', { tags: set(z.string().trim().toLowerCase()) });
  const [here, there] = [collection(a, definition), collection(b, definition)];
  void here.insert({ id: 'x', tags: ['Home '] });
  await sync();
  void here.update('x', { tags: { add: ['Shop', 'home'] } });
  void there.update('x', { tags: { add: [' shop'] } });
  await sync();
  expect(here.get('x')?.tags.toSorted()).toEqual(['home', 'shop']);
  void here.update('x', { tags: { remove: ['shop', 'HOME'] } });
  expect(a.map('c/x').get('tags')).toBeUndefined();
});

test('an update that names only a conflicting or invalid field writes the shown value', async () => {
  const { a, b, sync } = await openPair();
  const definition = defineCollection('c', { title: '', labels: set(z.enum(['home'])) });
  const [here, there] = [collection(a, definition), collection(b, definition)];
  here.problems.get();
  void here.insert({ id: 'x' });
  await sync();
  void here.update('x', { title: 'tea' });
  void there.update('x', { title: 'rice' });
  await sync();
  const title = a.map('c/x').field('title').register();
  expect(title.conflicts()).toHaveLength(2);
  void here.update('x', { title: here.get('x')!.title });
  expect(title.conflicts()).toHaveLength(1);

  void a.map('c/x').field('labels').set().add('urgent');
  void here.update('x', { labels: [] });
  expect(here.problems.get()).toHaveLength(1);
  void here.update('x', { labels: undefined });
  expect(here.problems.get()).toEqual([]);
});
