/**
 * The callers of the row model agree: a store, the HTTP client, the HTTP routes, write rules and the purge of a trash. They
 * show the same rows, accept the same writes, and a delete reaches the same rows.
 *
 * Each case has a random schema and random stored rows. These include trees, cycles, diamonds, orphans, invalid rows and
 * rows in the trash of 0.6.0. One node gets a copy of the case for each way to write. The oracles share no code with the library.
 */
import fc from 'fast-check';
import { beforeEach, expect, test, vi } from 'vitest';
import { z } from 'zod';
import { PATH_BYTES_MAX } from '../../../../crdts/encoding/path.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import { Client } from '../../../../src/api/client/index.ts';
import {
  collection,
  type Collection,
  defineCollection,
  type Definition,
  type Fields,
  type Problem,
  pushSchema,
  readRows,
  ref,
  type RemoteCollection,
  storedAs,
  unique,
} from '../../../../src/app/collections/index.ts';
import { readerOf } from '../../../../src/core/replica/rules/validation/reader.ts';
import type { HearsayError, Store } from '../../../../src/index.ts';
import { isDefaultSeed, runs } from '../../../support/effort.ts';
import { indexed } from '../../../support/features/indexes.ts';
import { afterEachTidy, openStore, tidy } from '../../../support/stores.ts';

afterEachTidy();
// Invalid rows give warnings.
beforeEach(() => void vi.spyOn(console, 'warn').mockImplementation(() => {}));

interface Table {
  /** `parent` is the position of this table or an earlier one, because a definition cannot refer to a later one. */
  readonly references: readonly { readonly parent: number; readonly onDelete: 'cascade' | 'clear' }[];
  readonly hasTrash: boolean;
  readonly hasBelongings: boolean;
}

interface Row {
  readonly table: number;
  readonly id: string;
  /** For each reference of the table. */
  readonly parentIds: readonly (string | undefined)[];
  readonly state: 'plain' | 'invalid' | 'trashed';
}

interface Case {
  readonly tables: readonly Table[];
  readonly rows: readonly Row[];
  readonly root: Pick<Row, 'table' | 'id'>;
  /** With indexes on the node, the client finds children by them. */
  readonly isIndexed: boolean;
}

const IDS = ['a', 'b', 'c'];
const TRASH = { retentionMs: 86_400_000 };

const tableAt = (at: number): fc.Arbitrary<Table> =>
  fc.record({
    references: fc.array(fc.record({ parent: fc.nat(at), onDelete: fc.constantFrom('cascade', 'cascade', 'clear') }), {
      minLength: Math.min(at, 1),
      maxLength: 3,
    }),
    hasTrash: fc.boolean(),
    hasBelongings: fc.boolean(),
  });

const rowAt = (table: number, id: string): fc.Arbitrary<Row | undefined> =>
  fc.option(
    fc.record({
      table: fc.constant(table),
      id: fc.constant(id),
      parentIds: fc.array(fc.constantFrom(undefined, 'a', ...IDS), { minLength: 3, maxLength: 3 }),
      state: fc.constantFrom('plain', 'plain', 'plain', 'invalid', 'trashed'),
    }),
    { nil: undefined, freq: 8 },
  );

const POSITIONS = [0, 1, 2, 3];
const cases: fc.Arbitrary<Case> = fc.record({
  tables: fc.tuple(...POSITIONS.map(tableAt)),
  rows: fc
    .tuple(...POSITIONS.flatMap((table) => IDS.map((id) => rowAt(table, id))))
    .map((rows) => rows.filter((row) => row !== undefined)),
  root: fc.record({ table: fc.constantFrom(0, 0, 1), id: fc.constantFrom('a', 'a', 'b') }),
  isIndexed: fc.boolean(),
});

/**
 * The oracle. It removes each row that cascades from a removed one until none is left, and then empties the clearing references. A
 * row that is hidden for another reason stays.
 */
function rowsAfterDelete({ tables, rows, root }: Case): Row[] {
  const gone = rows.filter(({ table, id }) => table === root.table && id === root.id);
  // Undefined stands for every row that is not stored.
  const parentAt = (row: Row, at: number): Row | undefined =>
    rows.find(({ table, id }) => table === tables[row.table]!.references[at]?.parent && id === row.parentIds[at]);
  const isCascading = (row: Row, at: number): boolean => tables[row.table]!.references[at]?.onDelete === 'cascade';
  const parentsOf = (row: Row): (Row | undefined)[] =>
    row.parentIds.flatMap((id, at) => (id !== undefined && isCascading(row, at) ? [parentAt(row, at)] : []));
  const isTrashed = ({ state, table }: Row): boolean =>
    state === 'trashed' && tables[table]!.hasTrash && table !== root.table;
  const missing = new Set<Row | undefined>([undefined, ...rows.filter(isTrashed)]);
  for (const each of missing) for (const row of rows) if (parentsOf(row).includes(each)) missing.add(row);
  const isGone = (row: Row | undefined): boolean => gone.includes(row!);
  const goes = (row: Row): boolean =>
    !isTrashed(row) &&
    parentsOf(row).some(isGone) &&
    parentsOf(row).every((each) => isGone(each) || !missing.has(each));
  for (const _ of rows) gone.push(...rows.filter((row) => !gone.includes(row) && goes(row)));
  const isCleared = (row: Row, at: number): boolean => !isCascading(row, at) && isGone(parentAt(row, at));
  return rows
    .filter((row) => !gone.includes(row))
    .map((row) => ({ ...row, parentIds: row.parentIds.map((id, at) => (isCleared(row, at) ? undefined : id)) }));
}

type Stored = readonly [key: string, field: string | undefined, value: string | number];

/** Returns the registers that store a row, its document and its file. */
function recordsOf({ tables, root }: Case, { table, id, parentIds, state }: Row): Stored[] {
  const { references, hasTrash, hasBelongings } = tables[table]!;
  const key = `t${table}/${id}`;
  const records: Stored[] = [
    [key, 'id', id],
    [key, 'title', state === 'invalid' ? 7 : 'Tea'],
  ];
  for (const [at, parentId] of parentIds.slice(0, references.length).entries())
    if (parentId !== undefined) records.push([key, `stored${at}`, parentId]);
  if (state === 'trashed' && hasTrash && table !== root.table) records.push([key, '~trashed', 1]);
  if (hasBelongings) records.push([`${key}/body`, undefined, 'text'], [`${key}/files/one`, undefined, 'bytes']);
  return records;
}

/** The root's collection has a trash only in a copy that is purged. */
function define({ tables, root }: Case, copy: string, isPurged: boolean): Definition[] {
  const definitions: Definition[] = [];
  for (const [table, { references, hasTrash, hasBelongings }] of tables.entries()) {
    const fields = references.map(({ parent, onDelete }, at) => [
      `parent${at}`,
      storedAs(`stored${at}`, ref(definitions[parent] ?? 'self', { onDelete, isOptional: true })),
    ]);
    const trash = (table === root.table ? isPurged : hasTrash) && TRASH;
    const belongings = hasBelongings ? { documents: ['body'], files: ['files'] } : {};
    const all = { title: z.string(), ...Object.fromEntries(fields) };
    definitions.push(defineCollection(`${copy}-t${table}`, all, { trash, ...belongings }));
  }
  return definitions;
}

type Way = (node: { store: Store; client: Client }, rows: Definition, id: string) => Promise<void>;

/** Each deletes a row, and purges it if the collection has a trash. */
const WAYS: Readonly<Record<string, Way>> = {
  async library({ store }, rows, id) {
    await collection(store, rows).delete(id);
    if (rows.trash) await collection(store, rows).purge(id);
  },
  async client({ client }, rows, id) {
    await collection(client, rows).delete(id);
    if (rows.trash) await collection(client, rows).purge(id);
  },
  async routes({ client }, rows, id) {
    const key = `${rows.name}/${id}`;
    await client.request('DELETE', `/v1/keys/${key}`, {});
    if (rows.trash)
      await client.request('POST', '/v1/batch', { body: { operations: [{ key, type: 'row', op: 'purge' }] } });
  },
};

async function openNode(): Promise<{ store: Store; client: Client }> {
  const store = await openStore({ storage: 'memory', listen: { port: 0 } });
  return { store, client: new Client(`http://127.0.0.1:${store.port}`) };
}

/** Returns the records whose keys start with `prefix`, without that prefix. */
async function storedUnder(store: Store, prefix: string): Promise<string[]> {
  const lines: string[] = [];
  for await (const { key, fields, value } of store.export({ prefix }))
    lines.push(JSON.stringify([key.slice(prefix.length), fields?.[0], value]));
  return lines.sort();
}

async function storeRows(store: Store, given: Case, copy: string): Promise<void> {
  await store.batch(() => {
    for (const [key, field, value] of given.rows.flatMap((row) => recordsOf(given, row))) {
      const register =
        field === undefined ? store.register(`${copy}-${key}`) : store.map(`${copy}-${key}`).field(field).register();
      void register.set(value);
    }
  });
}

async function check(given: Case): Promise<void> {
  const node = await openNode();
  const { store, client } = node;
  const copies = Object.entries(WAYS).flatMap(([way, remove]) =>
    [false, true].map((isPurged) => {
      const name = isPurged ? `${way}Purge` : way;
      return { name, remove, definitions: define(given, name, isPurged) };
    }),
  );
  await pushSchema(
    client,
    copies.flatMap(({ definitions }) => definitions),
  );
  for (const { name } of copies) await storeRows(store, given, name);
  const expected = rowsAfterDelete(given)
    .flatMap((row) => recordsOf(given, row).map((record) => JSON.stringify(record)))
    .sort();
  for (const { name, remove, definitions } of copies) {
    if (given.isIndexed) for (const each of definitions) collection(store, each);
    await indexed(store);
    await remove(node, definitions[given.root.table]!, given.root.id);
    expect(await storedUnder(store, `${name}-`), name).toEqual(expected);
  }
}

test('the library, the client, the routes and the purge reach the same rows', async () => {
  await fc.assert(fc.asyncProperty(cases, check).afterEach(tidy), { numRuns: runs(20) });
});

test.each(Object.keys(WAYS))('%s: a delete skips the documents and files whose keys would be too long', async (way) => {
  const node = await openNode();
  const long = 'x'.repeat(200);
  const notes = defineCollection('notes', {}, { trash: false, documents: [long], files: [`${long}s`] });
  const id = 'a'.repeat(PATH_BYTES_MAX - 100);
  await pushSchema(node.client, [notes]);
  await collection(node.store, notes).insert({ id });
  await WAYS[way]!(node, notes, id);
  expect(await storedUnder(node.store, 'notes/')).toEqual([]);
});

// ---------------------------------------------------------------- reads

/** The oracle for reads. It spreads each kind of absence down the cascading references until nothing changes. */
function readsOf({ tables, rows, root }: Case, table: number): { shown: object[]; orphanCount: number } {
  const rowOf = (table: number, id: string): Row | undefined =>
    rows.find((row) => row.table === table && row.id === id);
  const isTrashed = (row: Row): boolean =>
    row.state === 'trashed' && tables[row.table]!.hasTrash && row.table !== root.table;
  const linksOf = (row: Row) =>
    tables[row.table]!.references.flatMap(({ parent, onDelete }, at) => {
      const id = row.parentIds[at];
      return id === undefined ? [] : { at, id, isCascading: onDelete === 'cascade', parent: rowOf(parent, id) };
    });
  const parentsOf = (row: Row): (Row | undefined)[] =>
    linksOf(row).flatMap(({ isCascading, parent }) => (isCascading ? [parent] : []));
  // Undefined stands for every row that is not stored.
  const lost = new Set<Row | undefined>([undefined]);
  const missing = new Set<Row | undefined>([undefined, ...rows.filter(isTrashed)]);
  for (const set of [lost, missing])
    for (const each of set) for (const row of rows) if (parentsOf(row).includes(each)) set.add(row);
  const isHidden = (row: Row): boolean =>
    isTrashed(row) || parentsOf(row).some((parent) => missing.has(parent) && !lost.has(parent));
  const own = rows.filter((row) => row.table === table);
  const shown = own
    .filter((row) => !missing.has(row) && row.state !== 'invalid')
    .map((row) => {
      const kept = linksOf(row).filter(({ parent }) => !missing.has(parent));
      return { id: row.id, title: 'Tea', ...Object.fromEntries(kept.map(({ at, id }) => [`parent${at}`, id])) };
    });
  return { shown, orphanCount: own.filter((row) => missing.has(row) && !isHidden(row)).length };
}

const orphanCountIn = (problems: readonly Problem[]): number =>
  problems.filter(({ issues }) => issues.some(({ field }) => field.startsWith('parent'))).length;

async function checkReads(given: Case): Promise<void> {
  const { store, client } = await openNode();
  const definitions = define(given, 'read', false);
  await pushSchema(client, definitions);
  await storeRows(store, given, 'read');
  const records = hostOf(store);
  const reader = readerOf(
    records,
    () => records,
    () => ({ before: records, after: records }),
    Date.now(),
    {
      indexes: undefined,
      readCount: 0,
      awaitsIndex: false,
    },
  );
  for (const [table, rows] of definitions.entries()) {
    const expected = readsOf(given, table);
    const [local, remote] = [collection(store, rows), collection(client, rows)];
    expect({ shown: local.query().get(), orphanCount: orphanCountIn(local.problems.get()) }).toEqual(expected);
    expect({ shown: await remote.query(), orphanCount: orphanCountIn(await remote.problems()) }).toEqual(expected);
    expect(readRows(reader, rows).all()).toEqual(expected.shown);
    const response = await fetch(`http://127.0.0.1:${store.port}/v1/export?collection=${rows.name}`);
    const [, ...lines] = (await response.text()).trim().split('\n');
    const [end, ...shown] = lines.map((line) => JSON.parse(line) as { orphans: number }).reverse();
    expect({ shown: shown.reverse(), orphanCount: end!.orphans }).toEqual(expected);
  }
}

test('the library, the client, rules and an export show the same rows and orphans', async () => {
  await fc.assert(fc.asyncProperty(cases, checkReads).afterEach(tidy), { numRuns: runs(20) });
});

// ---------------------------------------------------------------- writes

interface Step {
  readonly op: 'insert' | 'update' | 'delete' | 'restore';
  readonly name: 'projects' | 'tasks';
  readonly id: string;
  readonly values: Readonly<Record<string, string | undefined>>;
}

const ids = fc.constantFrom(...IDS);
const stepIn = (name: Step['name'], fields: Record<string, fc.Arbitrary<string>>): fc.Arbitrary<Step> =>
  fc.record({
    op: fc.constantFrom('insert', 'insert', 'update', 'update', 'delete', 'restore'),
    name: fc.constant(name),
    id: ids,
    values: fc.record(fields, { requiredKeys: [] }),
  });
const steps = fc.array(
  fc.oneof(stepIn('projects', { slug: ids }), stepIn('tasks', { project: ids, above: ids, pin: ids })),
  { minLength: 30, maxLength: 30 },
);

/** Without these rows, most writes would be refused for a missing parent. */
const FIRST_STEPS = (['projects', 'tasks'] as const).flatMap((name) =>
  ['a', 'b'].map((id): Step => ({ op: 'insert', name, id, values: {} })),
);

function boardOf(copy: string, hasTaskTrash: boolean): Record<Step['name'], Definition> {
  const projects = defineCollection(`${copy}-projects`, { slug: unique(z.string().optional()) }, { trash: TRASH });
  const fields = {
    project: ref(projects, { onDelete: 'cascade', isOptional: true }),
    above: ref('self', { onDelete: 'cascade', isOptional: true }),
    pin: ref(projects, { onDelete: 'clear', isOptional: true }),
  };
  const tasks = defineCollection(`${copy}-tasks`, fields, { trash: hasTaskTrash && TRASH });
  return { projects, tasks } as Record<Step['name'], Definition>;
}

type Writer = (node: { store: Store; client: Client }, rows: Definition, step: Step) => unknown;

const apply = (rows: Collection<Fields> | RemoteCollection<Fields>, { op, id, values }: Step): unknown =>
  op === 'insert' ? rows.insert({ id, ...values }) : op === 'update' ? rows.update(id, values) : rows[op](id);

const WRITERS: Readonly<Record<string, Writer>> = {
  library: ({ store }, rows, step) => apply(collection(store, rows), step),
  client: ({ client }, rows, step) => apply(collection(client, rows), step),
  routes({ client }, rows, { op, id, values }) {
    const edits = Object.entries(values).map(([field, value]) => ({ field, type: 'register', op: 'set', value }));
    const details = { insert: { edits }, update: { edits }, delete: {}, restore: {} }[op];
    const operations = [{ key: `${rows.name}/${id}`, type: 'row', op, ...details }];
    return client.request('POST', '/v1/batch', { body: { operations } });
  },
};

/** Leaves out `~edited`, which the routes also write for an unchanged value, and the time of a delete. */
async function stateUnder(store: Store, prefix: string): Promise<string[]> {
  const lines = await storedUnder(store, prefix);
  return lines.filter((line) => !line.includes('~edited')).map((line) => line.replace(/\d{10,}/, 'time'));
}

test('the library, the client and the routes accept the same writes, and store the same records', async () => {
  const outcomes = new Set<string>();
  async function checkWrites(given: readonly Step[], hasTaskTrash: boolean): Promise<void> {
    const node = await openNode();
    const copies = Object.entries(WRITERS).map(([way, write]) => ({ way, write, board: boardOf(way, hasTaskTrash) }));
    await pushSchema(
      node.client,
      copies.flatMap(({ board }) => Object.values(board)),
    );
    for (const step of [...FIRST_STEPS, ...given]) {
      // Only the library keeps an edit of a deleted row.
      if (step.op === 'update' && node.store.map(`library-${step.name}/${step.id}`).get('id') === undefined) continue;
      const results = [];
      for (const { way, write, board } of copies) {
        const outcome = await (async () => await write(node, board[step.name], step))().then(
          () => 'done',
          ({ code, facts }: HearsayError) => `${code} ${JSON.stringify(facts['issues'] ?? '')}`,
        );
        results.push({ outcome, state: await stateUnder(node.store, `${way}-`) });
      }
      const [library, client, routes] = results;
      expect(client).toEqual(library);
      // The routes have their own texts, and take the repeat of a stored value where a collection has no edit or refuses.
      expect(routes!.state).toEqual(library!.state);
      outcomes.add(library!.outcome);
    }
  }
  await fc.assert(fc.asyncProperty(steps, fc.boolean(), checkWrites).afterEach(tidy), { numRuns: runs(6) });
  const faults = ['RowExists', 'NotFound', 'no row with the id', 'below itself', 'another row'];
  for (const fault of isDefaultSeed ? faults : []) expect([...outcomes].join()).toContain(fault);
});
