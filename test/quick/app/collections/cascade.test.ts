/**
 * A delete reaches the same rows in a store, in the HTTP client and in the HTTP routes, and so does the purge of a trash.
 *
 * Each case has a random schema and random stored rows. These include trees, cycles, diamonds, orphans, invalid rows and
 * rows in a trash. One node gets a copy of the case for each way to delete. The oracle shares no code with the library.
 */
import fc from 'fast-check';
import { beforeEach, expect, test, vi } from 'vitest';
import { z } from 'zod';
import { PATH_BYTES_MAX } from '../../../../crdts/encoding/path.ts';
import { Client } from '../../../../src/api/client/index.ts';
import {
  collection,
  defineCollection,
  type Definition,
  pushSchema,
  ref,
  storedAs,
} from '../../../../src/app/collections/index.ts';
import type { Store } from '../../../../src/index.ts';
import { runs } from '../../../support/effort.ts';
import { eventually } from '../../../support/eventually.ts';
import { indexed } from '../../../support/features/indexes.ts';
import { afterEachTidy, openStore, tidy } from '../../../support/stores.ts';

afterEachTidy();
// Invalid rows and erasing deletes give warnings.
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

/** The oracle. It removes each row that cascades from a removed one until none is left, and then empties the references. */
function rowsAfterDelete({ tables, rows, root }: Case): Row[] {
  const gone = rows.filter(({ table, id }) => table === root.table && id === root.id);
  const isBroken = (row: Row, at: number): boolean =>
    gone.some(({ table, id }) => table === tables[row.table]!.references[at]?.parent && id === row.parentIds[at]);
  const goes = (row: Row): boolean =>
    tables[row.table]!.references.some(({ onDelete }, at) => onDelete === 'cascade' && isBroken(row, at));
  for (const _ of rows) gone.push(...rows.filter((row) => !gone.includes(row) && goes(row)));
  return rows
    .filter((row) => !gone.includes(row))
    .map((row) => ({ ...row, parentIds: row.parentIds.map((id, at) => (isBroken(row, at) ? undefined : id)) }));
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
    await client.request('DELETE', `/v1/keys/${key}`, { query: { cascade: true } });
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
  await store.batch(() => {
    for (const { name } of copies)
      for (const [key, field, value] of given.rows.flatMap((row) => recordsOf(given, row))) {
        const register =
          field === undefined ? store.register(`${name}-${key}`) : store.map(`${name}-${key}`).field(field).register();
        void register.set(value);
      }
  });
  const expected = rowsAfterDelete(given)
    .flatMap((row) => recordsOf(given, row).map((record) => JSON.stringify(record)))
    .sort();
  for (const { name, remove, definitions } of copies) {
    if (given.isIndexed) for (const each of definitions) collection(store, each);
    await indexed(store);
    await remove(node, definitions[given.root.table]!, given.root.id);
    await eventually(async () => expect(String(await storedUnder(store, `${name}-`))).not.toContain('~purged'));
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
