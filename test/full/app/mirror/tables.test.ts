/** The tables that a mirror makes of a real store in real Postgres: types, odd names and values, and changing schemas. */
import { type } from 'arktype';
import * as v from 'valibot';
import { describe, expect, test } from 'vitest';
import * as z from 'zod';
import {
  collection,
  counter,
  defineCollection,
  defineSchema,
  field,
  ref,
  set,
  stock,
  storedAs,
  unique,
} from '../../../../src/app/collections/index.ts';
import { mirror, type MirrorOptions } from '../../../../src/app/mirror/index.ts';
import type { Store, Value } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { columnsOf, QUIET, startMirror, withPostgres } from '../../../support/servers/mirror.ts';
import { hasPostgres } from '../../../support/servers/postgres.ts';
import { openMember } from '../../../support/features/spaces.ts';
import { afterEachTidy } from '../../../support/stores.ts';

afterEachTidy();

const tasks = defineCollection('tasks', { title: z.string(), done: false });

const writeMap = (store: Store, key: string, fields: Record<string, Value>) =>
  store.batch(() => {
    for (const [name, value] of Object.entries(fields)) void store.map(key).set(name, value);
  });

describe.skipIf(!hasPostgres)('the tables of a mirror', () => {
  const newDatabase = withPostgres();

  async function setUp(common: Partial<MirrorOptions> = {}) {
    const [target, store] = await Promise.all([newDatabase(), openMember()]);
    const copy = (options: Partial<MirrorOptions> = {}) =>
      mirror(store, { to: target.to, once: true, logger: QUIET, ...common, ...options });
    const problems = () =>
      target.sql<{ key: string; reason: string }>('SELECT key, reason FROM hearsay.mirror_problems ORDER BY key');
    return { ...target, store, copy, problems };
  }

  test("a schema's collections get a table each", async () => {
    const { sql, store, copy } = await setUp();
    const team = defineSchema({ tasks, name: { key: 'name' } });
    await collection(store, tasks).insert({ id: 'a', title: 'Tea' });
    for (const collections of [team, [team, tasks, 'orders']]) {
      await copy({ collections });
      expect(await sql('SELECT id, title FROM hearsay.tasks')).toEqual([{ id: 'a', title: 'Tea' }]);
    }
  });

  test('references and unique fields have their types before any row exists', async () => {
    const { sql, copy } = await setUp();
    const comments = defineCollection('comments', {
      task: ref(tasks, { onDelete: 'cascade' }),
      answers: ref('self', { onDelete: 'clear' }),
      slug: unique(z.string()),
      serial: storedAs('number', unique(z.int())),
    });
    await copy({ collections: [comments] });
    expect(await columnsOf(sql, 'comments')).toMatchObject({
      task: 'text',
      answers: 'text',
      slug: 'text',
      serial: 'int8',
    });
  });

  test('a stock is its amount, and follows a take', async () => {
    const { sql, store, copy } = await setUp();
    const products = defineCollection('products', { left: stock() });
    await collection(store, products).insert({ id: 'a', left: 5 });
    await store.stock('pot').add(3);
    await copy({ collections: [products] });
    await collection(store, products).update('a', { left: { take: 2 } });
    await copy({ collections: [products] });
    expect(await columnsOf(sql, 'products')).toMatchObject({ left: 'int8' });
    expect(await sql('SELECT "left"::int, _more FROM hearsay.products')).toEqual([{ left: 3, _more: null }]);
    expect(await sql('SELECT key, type, value FROM hearsay.other_keys')).toEqual([
      { key: 'pot', type: 'stock', value: 3 },
    ]);
  });

  test('rows, other keys, deletes and deleted spaces arrive while it runs', async () => {
    const { to, sql, store } = await setUp();
    await store.spaces.enable();
    const team = await store.space('team:1');
    await collection(team, tasks).insert({ id: 'a', title: 'Tea' });
    await collection(store, tasks).insert({ id: 'a', title: 'Home' });
    await team.counter('visits').add(3);
    const running = startMirror(store, { to, collections: [tasks] });
    const rows = () => sql('SELECT space, id, title, done FROM hearsay.tasks ORDER BY space');
    const home = { space: '', id: 'a', title: 'Home', done: false };
    await eventually(() => expect(running.hasLogged('caught up')).toBe(true));
    expect(await rows()).toEqual([home, { space: 'team:1', id: 'a', title: 'Tea', done: false }]);
    expect(await sql('SELECT space, key, type, value FROM hearsay.other_keys')).toEqual([
      { space: 'team:1', key: 'visits', type: 'counter', value: 3 },
    ]);

    await collection(team, tasks).update('a', { done: true });
    await collection(store, tasks).delete('a');
    await eventually(async () =>
      expect(await rows()).toEqual([{ space: 'team:1', id: 'a', title: 'Tea', done: true }]),
    );
    await store.spaces.delete('team:1');
    await eventually(async () =>
      expect([await rows(), await sql('SELECT * FROM hearsay.other_keys')]).toEqual([[], []]),
    );
    await expect(running.stop()).resolves.toBeUndefined();
  });

  test('columns have their types before any row exists', async () => {
    const fields = {
      ...{ text: '', number: 0, flag: false, votes: counter(), tags: set<string>(), renamed: storedAs('old', '') },
      ...{ zInt: z.int().nullable(), zEnum: z.enum(['x', 'y']), zDate: z.date().optional(), zBig: z.bigint() },
      ...{ zUnion: z.union([z.string(), z.number()]), zLength: z.string().transform((text) => text.length) },
      ...{ zBytes: z.instanceof(Uint8Array), zObject: z.object({ zip: z.string() }), zCoerced: z.coerce.date() },
      ...{ vText: v.optional(v.string()), vDate: v.date(), vUnion: v.union([v.string(), v.date()]) },
      ...{
        aEnum: type('"x" | "y"'),
        aDate: type('Date | null'),
        typed: field<number>(1),
        unknown: field(),
        given: z.string(),
      },
    };
    const { sql, copy } = await setUp();
    await copy({
      collections: [defineCollection('all', fields, { isOrdered: true })],
      types: { 'all.given': 'timestamptz' },
    });
    expect(await columnsOf(sql, 'all')).toEqual({
      ...{ space: 'text', id: 'text', _generation: 'int8', _more: 'jsonb', _position: 'text' },
      ...{ text: 'text', number: 'float8', flag: 'bool', votes: 'int8', tags: 'jsonb', renamed: 'text' },
      ...{ zInt: 'int8', zEnum: 'text', zDate: 'timestamptz', zBig: 'numeric', zUnion: 'jsonb', zLength: 'float8' },
      ...{
        zBytes: 'bytea',
        zObject: 'jsonb',
        zCoerced: 'timestamptz',
        vText: 'text',
        vDate: 'timestamptz',
        vUnion: 'jsonb',
      },
      ...{ aEnum: 'text', aDate: 'timestamptz', typed: 'float8', given: 'timestamptz' },
    });
  });

  test('a time that is given as text keeps its microseconds', async () => {
    const { sql, store, copy } = await setUp({ collections: ['t'] });
    const times = ['2030-01-02T03:04:05.678912+02:00', '1969-12-31T23:59:59.999999999Z', '2030-01-02T03:04:05.5Z'];
    for (const [id, at] of times.entries()) await writeMap(store, `t/${id}`, { at });
    await copy({ types: { 't.at': 'timestamptz' } });
    expect(await sql("SELECT (at AT TIME ZONE 'UTC')::text AS at FROM hearsay.t ORDER BY id")).toEqual([
      { at: '2030-01-02 01:04:05.678912' },
      { at: '1969-12-31 23:59:59.999999' },
      { at: '2030-01-02 03:04:05.5' },
    ]);
  });

  test('values stay data', async () => {
    const { sql, store, copy, problems } = await setUp({ collections: ['t'] });
    const text = `'); DROP TABLE t; -- "\\ {a,b} $1 😀 \\u0000 \\ud800`;
    const json = { text, 'n\0l': ['\0', '␀0'], at: new Date(0), $x: 1n, nan: Number.NaN };
    await writeMap(store, 't/1', {
      s: text,
      n: Number.NaN,
      big: -(10n ** 40n),
      at: new Date('-000043-03-15T12:00Z'),
      json,
    });
    await writeMap(store, 't/2', { s: 'NULL', n: 5e-324, at: new Date(8.64e15), bytes: Uint8Array.of(0, 92, 255) });
    await writeMap(store, 't/3', { s: 'a\0b␀0', n: -Infinity, at: new Date('2030-01-02T03:04:05.678Z') });
    await copy();
    const at = 'round(extract(epoch FROM at) * 1000)::float8 AS at';
    expect(await sql(`SELECT s, n, big, ${at}, bytes, json FROM hearsay.t ORDER BY id`)).toEqual([
      {
        ...{ s: text, n: Number.NaN, big: `-1${'0'.repeat(40)}`, at: Date.parse('-000043-03-15T12:00Z'), bytes: null },
        json: {
          text,
          'n␀0l': ['␀0', '␀␀0'],
          at: { $date: '1970-01-01T00:00:00.000Z' },
          $$x: { $bigint: '1' },
          nan: { $number: 'NaN' },
        },
      },
      { s: 'NULL', n: 5e-324, big: null, at: 8.64e15, bytes: Buffer.of(0, 92, 255), json: null },
      { s: 'a␀0b␀␀0', n: -Infinity, big: null, at: Date.parse('2030-01-02T03:04:05.678Z'), bytes: null, json: null },
    ]);
    expect(await problems()).toEqual([]);
  });

  test('names stay data, and different names stay different', async () => {
    const long = 'é'.repeat(40);
    const fields = [
      'a"; --',
      'Case',
      'case',
      'space',
      '~space',
      'xmin',
      '_more',
      '_generation',
      'n\0l',
      'n_l',
      '',
      `${long}1`,
      `${long}2`,
      't',
    ];
    const names = [
      'x"; --',
      'T',
      't',
      't_pkey',
      'excluded',
      'other_keys',
      'mirror_state',
      'n\0l',
      `${long}1`,
      `${long}2`,
      'a/b',
      'a_b',
    ];
    const { sql, store, copy, problems } = await setUp({ collections: names, schema: 'my "schema"' });
    for (const name of names)
      await writeMap(store, `${name}/1`, Object.fromEntries(fields.map((each, i) => [each, i])));
    const keys = ['k\0', 'k␀', 'k␀0', '\0'.repeat(500), '␀'.repeat(335)];
    for (const key of keys) await store.register(key).set(1);
    await copy();
    await copy({ reload: true });
    const tables = await sql<{ path: string }>(
      `SELECT format('%I.%I', schemaname, tablename) AS path FROM pg_tables
        WHERE schemaname LIKE 'my%' AND tablename NOT IN ('other_keys', 'mirror_state', 'mirror_problems')`,
    );
    expect(tables).toHaveLength(names.length);
    for (const { path } of tables) {
      const [{ space, id, _generation, _more, ...own } = {}] = await sql(`SELECT * FROM ${path}`);
      expect([space, id, _more]).toEqual(['', '1', null]);
      expect(new Set(Object.values(own))).toEqual(new Set(fields.keys()));
      expect(own).toMatchObject({ 'a"; --': 0, Case: 1, case: 2, '~space': 3, '~xmin': 5 });
    }
    await sql('ALTER SCHEMA "my ""schema""" RENAME TO hearsay');
    const stored = await sql<{ key: string }>('SELECT key FROM hearsay.other_keys');
    const restored = stored.map(({ key }) => key.replaceAll(/␀(.)/g, (_, next) => (next === '0' ? '\0' : '␀')));
    expect(restored.sort()).toEqual(keys.sort());
    expect(await problems()).toEqual([]);
  });

  test('a row with 2,000 fields has 300 columns, and the rest in _more', async () => {
    const { sql, store, copy, problems } = await setUp({ collections: ['wide'] });
    const fields = Object.fromEntries(Array.from({ length: 2_000 }, (_, i) => [`f${i}`, String(i).padEnd(23, 'x')]));
    await writeMap(store, 'wide/1', fields);
    await copy();
    const [{ space, id, _generation, _more, ...own } = {}] = await sql('SELECT * FROM hearsay.wide');
    expect([space, id, Object.keys(own).length]).toEqual(['', '1', 299]);
    expect({ ...own, ...(_more as object) }).toEqual(fields);
    expect(await problems()).toEqual([]);
  });

  test('a value that does not fit is NULL and reported, until it is fixed', async () => {
    const notes = defineCollection('notes', {
      first: z.string().transform((text) => text.slice(0, 1)),
      at: field<Date | string>(new Date(0)),
    });
    const { to, sql, store, problems } = await setUp();
    await collection(store, notes).insert({ id: 'odd', first: '😀', at: '2030-02-31' });
    await collection(store, notes).insert({ id: 'old', first: 'a', at: new Date(-8e15) });
    await writeMap(store, 'tasks/default', { id: 'default', title: 'Tea', done: 'yes' });
    await writeMap(store, 'tasks/hidden', { id: 'hidden', title: 7 });
    const running = startMirror(store, { to, collections: [notes, tasks] });
    await eventually(() => expect(running.hasLogged('caught up')).toBe(true));
    expect(await problems()).toEqual([
      {
        key: 'notes/odd',
        reason:
          "first: the value does not fit the column's type, text; at: the value does not fit the column's type, timestamptz",
      },
      { key: 'notes/old', reason: expect.stringMatching(/^at: /) },
      { key: 'tasks/default', reason: 'done: expected a boolean' },
      { key: 'tasks/hidden', reason: expect.stringMatching(/^title: /) },
    ]);
    expect(running.hasLogged('"key":"tasks/hidden"')).toBe(true);
    expect(await sql("SELECT first, at, _more FROM hearsay.notes WHERE id = 'odd'")).toEqual([
      { first: null, at: null, _more: { at: '2030-02-31' } },
    ]);
    expect(await sql('SELECT id, done FROM hearsay.tasks')).toEqual([{ id: 'default', done: false }]);

    await collection(store, notes).update('odd', { first: 'b', at: '2030-02-28T23:30-05:00' });
    await collection(store, notes).delete('old');
    await writeMap(store, 'tasks/default', { done: true });
    await writeMap(store, 'tasks/hidden', { title: 'Seven' });
    await eventually(async () => expect(await problems()).toEqual([]));
    expect(await sql('SELECT id FROM hearsay.tasks')).toHaveLength(2);
  });

  test("a row that a user's constraint refuses is reported, and the others are written", async () => {
    const { sql, store, copy, problems } = await setUp({ collections: [tasks] });
    const rows = collection(store, tasks);
    await rows.insert({ id: '3', title: 'fine' });
    await copy();
    await sql("ALTER TABLE hearsay.tasks ADD CHECK (title <> 'bad')");
    await rows.update('3', { title: 'bad' });
    for (const id of ['1', '2', '4', '5']) await rows.insert({ id, title: id === '5' ? 'bad' : id });
    await copy();
    expect(await sql('SELECT id FROM hearsay.tasks ORDER BY id')).toEqual([{ id: '1' }, { id: '2' }, { id: '4' }]);
    const reason = expect.stringContaining('violates check constraint');
    expect(await problems()).toEqual([
      { key: 'tasks/3', reason },
      { key: 'tasks/5', reason },
    ]);
  });

  test("what is not a map goes to other_keys, also under a collection's name", async () => {
    const { sql, store, copy } = await setUp({ collections: [tasks] });
    await collection(store, tasks).insert({ id: 'a', title: 'Tea' });
    await store.register('tasks/a').set({ id: 'a', title: 'Not a row' });
    await store.counter('tasks/a').add(2);
    await writeMap(store, 'tasks/a/files/1', { size: 1 });
    await copy();
    expect(await sql('SELECT title FROM hearsay.tasks')).toEqual([{ title: 'Tea' }]);
    expect(await sql('SELECT key, type, value, other_values FROM hearsay.other_keys ORDER BY key')).toEqual([
      { key: 'tasks/a', type: 'counter', value: 2, other_values: { register: { id: 'a', title: 'Not a row' } } },
      { key: 'tasks/a/files/1', type: 'map', value: { size: 1 }, other_values: null },
    ]);
  });

  test('_more has the types of a field that the definition does not read', async () => {
    const products = defineCollection('products', { tags: set(z.string()), stock: counter(), price: 0 });
    const { sql, store, copy } = await setUp({ collections: [products] });
    await collection(store, products).insert({ id: 'a', tags: ['z'], stock: 2, price: 3 });
    await writeMap(store, 'products/a', { tags: ['x', 'y'], stock: 'lots' });
    await store.map('products/a').field('price').counter().add(7);
    await writeMap(store, 'products/b', { id: 'b', tags: ['x'] });
    await copy();
    const _more = { 'tags (register)': ['x', 'y'], 'stock (register)': 'lots', 'price (counter)': 7 };
    expect(await sql('SELECT tags, stock::int, price, _more FROM hearsay.products ORDER BY id')).toEqual([
      { tags: ['z'], stock: 2, price: 3, _more },
      { tags: [], stock: 0, price: 0, _more: { 'tags (register)': ['x'] } },
    ]);
  });

  test('a prefix with * puts the collections of all users in one table', async () => {
    const { sql, store, copy } = await setUp({ collections: [tasks.under('user:*/'), tasks.under('shared/')] });
    for (const prefix of ['user:1/', 'user:2/', 'shared/', 'user:1/deep/'])
      await collection(store, tasks.under(prefix)).insert({ id: 'a', title: prefix });
    await copy();
    expect(await sql('SELECT collection, id, title FROM hearsay.user_tasks ORDER BY 1')).toEqual([
      { collection: 'user:1/tasks', id: 'a', title: 'user:1/' },
      { collection: 'user:2/tasks', id: 'a', title: 'user:2/' },
    ]);
    expect(await sql('SELECT title FROM hearsay.shared_tasks')).toEqual([{ title: 'shared/' }]);
    expect(await sql('SELECT key FROM hearsay.other_keys')).toEqual([{ key: 'user:1/deep/tasks/a' }]);
  });

  test('changed fields and collections change the rows that were copied before', async () => {
    const { sql, store, copy } = await setUp();
    await writeMap(store, 'tasks/a', { id: 'a', title: '12', done: true, rank: 3 });
    const rows = (columns: string) => sql(`SELECT ${columns} FROM hearsay.tasks`);
    const others = () => sql('SELECT key FROM hearsay.other_keys');
    await copy();
    expect(await others()).toEqual([{ key: 'tasks/a' }]);
    await copy({ collections: [tasks] });
    expect([await others(), await rows('title, _more')]).toEqual([[], [{ title: '12', _more: { rank: 3 } }]]);

    const generation = await rows('_generation');
    await copy({ collections: [tasks] });
    expect(await rows('_generation')).toEqual(generation);

    const changed = (colour: string) => [
      defineCollection('tasks', { title: z.string().transform(Number), rank: 0, colour }),
    ];
    await copy({ collections: changed('red') });
    expect(await rows('title, done, rank, colour, _more')).toEqual([
      { title: 12, done: null, rank: 3, colour: 'red', _more: { done: true } },
    ]);
    await copy({ collections: changed('blue') });
    expect(await rows('colour')).toEqual([{ colour: 'blue' }]);
    await copy();
    expect([await others(), await rows('id')]).toEqual([[{ key: 'tasks/a' }], []]);
  });

  test('a dropped table or column is made again, and a user keeps their own columns', async () => {
    const { to, sql, store } = await setUp();
    await collection(store, tasks).insert({ id: 'a', title: 'Tea' });
    startMirror(store, { to, collections: [tasks] });
    const hasTitles = (count: number) =>
      eventually(async () =>
        expect(await sql('SELECT FROM hearsay.tasks WHERE title IS NOT NULL')).toHaveLength(count),
      );
    await hasTitles(1);
    await sql('DROP TABLE hearsay.tasks');
    await collection(store, tasks).insert({ id: 'b', title: 'Milk' });
    await hasTitles(2);
    await sql("ALTER TABLE hearsay.tasks DROP title, ADD mine text; UPDATE hearsay.tasks SET mine = 'kept'");
    await collection(store, tasks).insert({ id: 'c', title: 'Jam' });
    await hasTitles(3);
    expect(await sql("SELECT FROM hearsay.tasks WHERE mine = 'kept'")).toHaveLength(2);
  });

  test('it refuses tables, columns and schemas that are not its own, and leaves them alone', async () => {
    const { sql, copy } = await setUp();
    const conflict = (text: string) => ({ code: 'MirrorConflict', message: expect.stringContaining(text) });
    await sql("CREATE SCHEMA hearsay; CREATE TABLE hearsay.tasks AS SELECT 'mine' AS title");
    await expect(copy({ collections: [tasks] })).rejects.toMatchObject(conflict('"hearsay"."tasks" exists'));
    await copy({ collections: ['notes'] });
    expect(await sql('SELECT * FROM hearsay.tasks')).toEqual([{ title: 'mine' }]);
    await sql('ALTER TABLE hearsay.notes ADD text text');
    await expect(copy({ collections: [defineCollection('notes', { text: '' })] })).rejects.toMatchObject(
      conflict('a column "text"'),
    );
    await expect(copy({ name: 'other' })).rejects.toMatchObject(conflict('mirrors the feed "mirror"'));
    await sql('CREATE TABLE public.mirror_state (x int)');
    await expect(copy({ schema: 'public' })).rejects.toMatchObject(conflict('"public"."mirror_state" exists'));
  });

  test('a view that blocks a change of type is kept, and the error says what to do', async () => {
    const { sql, copy } = await setUp({ collections: [tasks] });
    await copy();
    await sql('CREATE VIEW titles AS SELECT title FROM hearsay.tasks');
    await expect(copy({ types: { 'tasks.title': 'jsonb' } })).rejects.toMatchObject({
      code: 'MirrorRefused',
      message: expect.stringContaining('Drop the views'),
    });
  });

  test('a standby continues where the first mirror stopped, without copying again', async () => {
    const { to, sql, store } = await setUp();
    const first = startMirror(store, { to, collections: [tasks] });
    await eventually(() => expect(first.hasLogged('caught up')).toBe(true));
    const second = startMirror(store, { to, collections: [tasks] });
    await eventually(() => expect(second.hasLogged('standby')).toBe(true));
    for (const [i, id] of ['a', 'b', 'c'].entries()) {
      if (id === 'c') await first.stop();
      await collection(store, tasks).insert({ id, title: id });
      await eventually(async () => expect(await sql('SELECT FROM hearsay.tasks')).toHaveLength(i + 1));
    }
    expect(second.hasLogged('copying all data')).toBe(false);
  });

  test('a database that was restored from a backup gets all data again', async () => {
    const { sql, store, copy } = await setUp({ collections: [tasks] });
    await collection(store, tasks).insert({ id: 'deleted', title: '' });
    await copy();
    await sql('CREATE TABLE state AS TABLE hearsay.mirror_state; CREATE TABLE rows AS TABLE hearsay.tasks');
    await collection(store, tasks).delete('deleted');
    await collection(store, tasks).insert({ id: 'new', title: '' });
    await copy();
    await sql(`TRUNCATE hearsay.mirror_state, hearsay.tasks;
      INSERT INTO hearsay.mirror_state TABLE state; INSERT INTO hearsay.tasks TABLE rows`);
    await copy();
    expect(await sql('SELECT id FROM hearsay.tasks')).toEqual([{ id: 'new' }]);
  });

  test('a restore is noticed while the cluster is idle', async () => {
    const { to, sql, store } = await setUp();
    const running = startMirror(store, { to, collections: [tasks] });
    await eventually(() => expect(running.hasLogged('caught up')).toBe(true));
    await sql('CREATE TABLE state AS TABLE hearsay.mirror_state');
    await collection(store, tasks).insert({ id: 'new', title: '' });
    const isCopied = () => eventually(async () => expect(await sql('SELECT id FROM hearsay.tasks')).toHaveLength(1));
    await isCopied();
    await sql('TRUNCATE hearsay.mirror_state, hearsay.tasks; INSERT INTO hearsay.mirror_state TABLE state');
    await isCopied();
  });

  test('a user needs no more than to own the schema', async () => {
    const { to, sql, copy } = await setUp({ collections: [tasks] });
    await sql('CREATE ROLE reports LOGIN');
    const asUser = { to: to.replace('postgres@', 'reports@') };
    await expect(copy(asUser)).rejects.toMatchObject({
      code: 'MirrorRefused',
      message: expect.stringContaining('needs CREATE'),
    });
    await sql('CREATE SCHEMA hearsay AUTHORIZATION reports');
    await copy(asUser);
    expect(await columnsOf(sql, 'tasks')).toMatchObject({ title: 'text' });
  });

  test('invalid options and unusable databases are refused', async () => {
    const { to, sql, copy } = await setUp();
    const invalid: Partial<MirrorOptions>[] = [
      { to: 'mysql://127.0.0.1/app' },
      { schema: 'x'.repeat(64) },
      { collections: [tasks, 'tasks'] },
      { collections: [{} as never] },
      { collections: [tasks], types: { 'tasks.titel': 'text' } },
      { collections: [tasks], types: { 'tasks.title': 'text; --' as never } },
    ];
    for (const options of invalid) await expect(copy(options)).rejects.toMatchObject({ code: 'InvalidOption' });
    await expect(copy({ to: `${to}_absent` })).rejects.toThrow('Create the database');
    await sql("CREATE DATABASE latin TEMPLATE template0 ENCODING 'LATIN1'");
    await expect(copy({ to: to.replace(/test_\d+$/, 'latin') })).rejects.toThrow('encoding LATIN1');
  });
});
