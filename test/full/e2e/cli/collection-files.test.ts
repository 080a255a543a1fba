/** `hearsay import --collection` and `export --collection`, compared with what the app's own collections show. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { z } from 'zod';
import { Client, toJson } from '../../../../src/api/client/index.ts';
import {
  backfill,
  clearable,
  collection,
  converted,
  counter,
  defineCollection,
  defineSchema,
  pushSchema,
  ref,
  schemaRule,
  set,
  stock,
  storedAs,
  unique,
} from '../../../../src/app/collections/index.ts';
import { describeCollection } from '../../../../src/app/collections/schema-description/describe.ts';
import type { OpenOptions } from '../../../../src/index.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { afterEachTidy, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();
vi.setConfig({ testTimeout: 90_000 });

const JOBS = defineCollection(
  'jobs',
  {
    title: z.string().refine((title) => title !== 'TODO', 'too vague'),
    code: unique(z.string().toLowerCase().optional()),
    finished: storedAs('done', false),
    due: z.date().optional(),
    made: z.date().default(() => new Date()),
    cents: z
      .number()
      .default(5)
      .transform((euros) => euros * 100),
    hours: converted({ stored: z.string().default('1'), shown: z.number(), toShown: Number, toStored: String }),
    epic: ref('self', { onDelete: 'cascade' }),
    after: ref('self', { onDelete: 'clear' }),
    tags: set(z.string()),
    votes: counter(),
    left: stock(),
  },
  { isOrdered: true },
);

const FILE = `ID,Title,code,finished,due,epic,after,tags,votes,left
2,007,AB,yes,2027-01-15,1,3,"red, blue",4,3
1,=Roof,,no,,,,,,
3,Tiles,,,,,2,,-1,0
`;

async function member(options: OpenOptions = { storage: 'memory', validate: [schemaRule(JOBS)] }) {
  const store = await openStore({ listen: { port: 0 }, ...options });
  const url = `http://127.0.0.1:${store.port}`;
  const hearsay = (args: string[], input = '') => run(args, { env: { HEARSAY_URL: url }, input });
  const load = (input: string, ...flags: string[]) => hearsay(['import', '-', '--collection', 'jobs', ...flags], input);
  return { store, url, hearsay, load, jobs: collection(store, JOBS) };
}

const manyRows = (cells: string): string => Array.from({ length: 500 }, (_, at) => `r${at},${cells}\n`).join('');

test('the app shows an imported file, and a later file changes only its cells', async () => {
  const { jobs, load } = await member();
  await jobs.insert({ id: 'z', title: 'First' });
  expect((await load(FILE, '--dry-run')).err).toContain('3 new');
  expect(jobs.get('1')).toBeUndefined();
  expect((await load(FILE)).err).toContain('3 new');
  const due = new Date('2027-01-15');
  expect(jobs.query().get()).toMatchObject([
    { id: 'z' },
    { id: '2', title: '007', code: 'ab', finished: true, due, epic: '1', tags: ['blue', 'red'], votes: 4, left: 3 },
    { id: '1', title: '=Roof', finished: false, cents: 500 },
    { id: '3', after: '2', votes: -1 },
  ]);
  await jobs.update('2', { left: { take: 1 } });
  expect(JSON.parse((await load(FILE, '--json')).out)).toMatchObject({ unchanged: 3, keptStocks: 1 });
  const change = 'id,tags,votes,due\n2,red;green,1,\n';
  expect((await load(change)).err).toContain('--empty clear');
  expect(jobs.get('2')).toMatchObject({ title: '007', tags: ['green', 'red'], votes: 1, due, left: 2 });
  await load(change, '--empty', 'clear');
  expect(jobs.get('2')?.due).toBeUndefined();
});

test('a file of several requests is checked as a whole, and each problem has its line, row and field', async () => {
  const { jobs, load } = await member();
  await jobs.insert({ id: 'z', title: 'First', code: 'taken' });
  const start = `id,title,code,epic,cents\na,A,x,last,\n${manyRows('Row,,a,')}last,Last,,,\n`;
  const { code, err } = await load(`${start}b,TODO,,,\nc,,,,\nd,D,X,,\ne,E,taken,,\nf,F,,gone,\ng,G,,,7\n`);
  expect(code).toBe(1);
  for (const problem of [
    'Line 504, row "b", field "title": too vague',
    'Line 505, row "c", field "title": a value is required',
    'Line 506, row "d", field "code": line 2 has this value too',
    'Line 507, row "e", field "code": another row has this value',
    'Line 508, row "f", field "epic": there is no row',
    'Line 509, row "g", field "cents": the app would transform it',
  ])
    expect(err).toContain(problem);
  expect(err).toContain('\nLine 509');
  expect((await load(start.replace('Last,,,', 'Last,,r0,'))).err).toContain('cannot be below itself');
  expect(jobs.query().get()).toHaveLength(1);
  await load(start);
  expect(
    jobs
      .query()
      .get()
      .map(({ id }) => id),
  ).toEqual(['z', ...start.match(/(?<=\n)\w+/g)!]);
});

test('a request with one invalid row writes nothing, and a new row replaces leftovers', async () => {
  const { store, jobs, url } = await member();
  const post = (...rows: object[]) =>
    new Client(url).request('POST', '/v1/collection/import', { body: { collection: 'jobs', rows } });
  await store.import([
    { key: 'jobs/a', fields: ['~edited'], type: 'flag' },
    { key: 'jobs/a', fields: ['votes'], type: 'counter', value: 9 },
    { key: 'jobs/a', fields: ['left'], type: 'stock', value: 9 },
    { key: 'jobs/a', fields: ['epic'], type: 'register', value: 'gone' },
  ]);
  const valid = { id: 'a', values: { title: 'A', votes: 1, left: 2 } };
  for (const values of [{ title: 'TODO' }, { title: 'B', colour: 1 }, { title: 'B', tags: ['x'.repeat(2_000)] }])
    await expect(post(valid, { id: 'b', values })).rejects.toMatchObject({
      code: 'InvalidRow',
      facts: { key: 'jobs/b' },
    });
  expect(jobs.get('a')).toBeUndefined();
  await post(valid);
  expect(jobs.get('a')).toMatchObject(valid.values);
});

test('an import by prefix writes nothing unless the app shows every row and value', async () => {
  const { store, jobs, hearsay } = await member();
  const load = (text: string) => hearsay(['import', '-', '--prefix', 'jobs/'], text);
  const refused = {
    'id,title,votes\na,A,1\nb,,2\n': 'Line 3, row "b", field "title"',
    'id,title\na,A\nb,TODO\n': 'too vague',
    'id,title,epic\na,A,gone\n': 'field "epic"',
    'id,title,due\na,A,2027-01-15\n': 'field "due"',
    'id,title,finished\na,A,true\n': 'stores this field as "done"',
    'id,title,tags\na,A,red\n': 'field "tags"',
  };
  for (const [text, reason] of Object.entries(refused)) {
    const { code, err } = await load(text);
    expect([code, err]).toEqual([1, expect.stringContaining(reason)]);
    expect(err).toContain('--collection jobs');
  }
  expect(await load('id,title\na,A\nb/c,B\n')).toMatchObject({ code: 1, err: expect.stringContaining('Nothing was') });
  expect([...store.keys('jobs/')]).toEqual([]);

  const good = await load('id,title,epic,done,votes,left,tags,extra\na,A,b,true,4,3,"[""red""]",x\nb,B,,,,,,\n');
  expect(good).toMatchObject({ code: 0, err: expect.stringContaining('will not show "extra"') });
  expect((await load('id,votes\nb,2\n')).code).toBe(0);
  expect(['a', 'b'].map((id) => jobs.get(id))).toMatchObject([
    { title: 'A', finished: true, votes: 4, left: 3, tags: ['red'] },
    { title: 'B', votes: 2 },
  ]);
});

test('an export has the rows that the app shows, also from a backup and a directory', async () => {
  const dir = temporaryDir();
  const from = await member({ dir, validate: [schemaRule(JOBS)], backups: { dir: temporaryDir() } });
  await from.load(FILE);
  await from.jobs.update('1', { cents: 7, hours: 2.5 });
  const stored = { orphan: { title: 'O', epic: 'gone' }, hidden: {}, kept: { title: 'K', after: 'gone', due: 'soon' } };
  for (const [id, fields] of Object.entries(stored))
    for (const [name, value] of Object.entries({ ...fields, id })) await from.store.map(`jobs/${id}`).set(name, value);
  await from.jobs.update('kept', { made: new Date(5_000) });
  const shown = from.jobs.query().get();
  const expectRestored = async (file: string): Promise<void> => {
    const to = await member();
    expect((await to.load(file)).err).toContain('4 new');
    expect(to.jobs.query().get()).toEqual(shown);
  };
  const exported = (...flags: string[]) => from.hearsay(['export', '--collection', 'jobs', ...flags]);
  const csv = await exported('--format', 'csv');
  expect(csv.err).toMatch(/1 row whose parent is missing.*1 row without a valid value/s);
  expect(csv.out).toContain(
    'id,title,code,finished,due,made,cents,cents (stored),hours,epic,after,tags,votes,left\r\n',
  );
  expect(csv.out).toContain('\n2,007,ab,TRUE,2027-01-15,');
  await expectRestored(csv.out);
  expect((await from.load(csv.out)).err).toContain('4 unchanged');
  expect((await from.load(csv.out.replace(',700,', ',800,'))).err).toContain('row "1", field "cents"');
  await expectRestored(await (await fetch(`${from.url}/v1/export?collection=jobs&format=json`)).text());
  await from.hearsay(['backups', 'now']);
  await from.jobs.insert({ id: 'later', title: 'Later' });
  await expectRestored((await exported('--at', new Date().toISOString())).out);
  await from.jobs.delete('later');
  await from.store.close();
  await expectRestored((await run(['export', '--collection', 'jobs', '--dir', dir, '--format', 'csv'])).out);
});

test('a pushed schema serves a named space, and the commands say what only the code could check', async () => {
  const { url, load, hearsay, jobs } = await member({ storage: 'memory' });
  expect((await load(FILE)).err).toContain('hearsay schema push');
  await hearsay(['spaces', 'enable']);
  const client = new Client(url);
  await client.request('PUT', '/v1/schema', { body: { collections: [toJson(describeCollection(JOBS).description)] } });
  expect((await load(FILE, '--space', 'team')).err).toMatch(/may refuse some values of "title".*3 new/s);
  expect(await collection(client.space('team'), JOBS).get('2')).toMatchObject({ finished: true, votes: 4, left: 3 });
  expect(jobs.get('2')).toBeUndefined();
  const args = ['export', '--collection', 'jobs', '--out', join(temporaryDir(), 'jobs.csv')];
  expect(JSON.parse((await hearsay([...args, '--space', 'team', '--json'])).out)).toMatchObject({ rows: 3 });
  expect((await hearsay(args)).err).toContain('is kept as');
});

test('with --schema, a member without the code exports and imports what the app shows', async () => {
  const hours = converted({ stored: z.string(), shown: z.number(), toShown: Number, toStored: String });
  const definition = defineCollection('jobs', { hours });
  const schema = join(temporaryDir(), 'schema.mjs');
  writeFileSync(
    schema,
    `import { converted, defineCollection } from '${new URL('../../../../dist/src/app/collections/index.js', import.meta.url).href}';
    export const jobs = defineCollection('jobs', { hours: converted({ stored: '', shown: 0, toShown: Number, toStored: String }) });`,
  );
  const { store, url, load, hearsay } = await member({ storage: 'memory' });
  await pushSchema(new Client(url), [definition]);
  expect((await load('id,hours\na,2.5\n')).err).toContain('--schema');
  expect((await load('id,hours\na,2.5\n', '--schema', schema)).err).toContain('1 new');
  expect(collection(store, definition).get('a')).toEqual({ id: 'a', hours: 2.5 });
  const args = ['export', '--collection', 'jobs'];
  expect((await hearsay(args)).err).toContain('--schema');
  const { out } = await hearsay([...args, '--schema', schema]);
  expect(JSON.parse(out)).toEqual({ id: 'a', hours: 2.5, 'hours (stored)': '2.5' });
  expect((await load(out, '--schema', schema, '--format', 'jsonl')).err).toContain('1 unchanged');
});

test('commands name an invalid stored value, a field that the schema lacks, and a stored name', async () => {
  const { store, jobs, hearsay } = await member();
  await jobs.insert({ id: 'a', title: 'Roof' });
  await store.map('jobs/a').set('hours', 'a while');
  expect((await hearsay(['export', '--collection', 'jobs'])).err).toContain(
    '1 invalid value, such as "hours" of row "a"',
  );
  expect((await hearsay(['set', 'jobs/a', 'Tiles', '--field', 'titel'])).err).toContain(
    'titel: the schema has no such field',
  );
  expect((await hearsay(['get', 'jobs/a', '--field', 'finished'])).err).toContain('--field done');
});

test.each(['rules', 'a push'])('with %s, a backfill does not refill what an import has cleared', async (source) => {
  const definition = defineCollection('jobs', {
    note: clearable(z.string().optional()),
    rank: 3,
    mail: z.email().default(''),
    cents: z
      .number()
      .default(5)
      .transform((euros) => euros * 100),
  });
  const hasRules = source === 'rules';
  const { store, url, load } = await member({
    storage: 'memory',
    ...(hasRules && { validate: [schemaRule(definition)] }),
  });
  if (!hasRules) await pushSchema(new Client(url), [definition]);
  const jobs = collection(store, definition);
  await jobs.insert({ id: 'a', note: 'Urgent', rank: 1, mail: 'ann@example.com', cents: 7 });
  await load('id,note,rank,mail,cents\na,,,,\n', '--empty', 'clear');
  await backfill(store, definition, { note: () => 'Filled', rank: () => 9 });
  // Only the app's code knows the input of a transformed default.
  if (hasRules) await backfill(store, definition, { cents: () => 9 });
  expect([jobs.get('a'), jobs.problems.get()]).toEqual([{ id: 'a', rank: 3, mail: '', cents: 500 }, []]);
});

test('an empty stock cell leaves the stock unchanged, and the command suggests no flag', async () => {
  const { jobs, load } = await member();
  await jobs.insert({ id: 'a', title: 'A', left: 10 });
  for (const flags of [[], ['--empty', 'clear'], ['--empty', 'clear', '--stocktake']]) {
    const { err } = await load('id,left\na,\n', ...flags);
    expect(err).toContain('0 changed, 1 unchanged');
    expect(err).not.toContain('Left alone');
  }
  expect(jobs.get('a')?.left).toBe(10);
});

test('a dry run with --empty clear names the fields that it clears', async () => {
  const { jobs, load } = await member();
  await jobs.insert({ id: 'a', title: 'A', code: 'x', tags: ['red'], left: 10 });
  const file = 'id,code,tags,left,cents,cents (stored)\na,,,,,7\n';
  const flags = ['--dry-run', '--empty', 'clear'];
  expect((await load(file, ...flags)).out).toContain('jobs/a  {"cents (stored)":7}  clears code, tags\n');
  expect(JSON.parse((await load(file, ...flags, '--json')).out).first).toEqual([
    { key: 'jobs/a', value: { 'cents (stored)': 7 }, clears: ['code', 'tags'] },
  ]);
  expect((await load(file, '--dry-run')).out).not.toContain('clears');
});

test('a row whose stock is recounted counts as changed', async () => {
  const { jobs, load } = await member();
  await load('id,title,left\na,A,10\nb,B,10\nc,C,10\n');
  const file = 'id,title,left\na,A,8\nb,B,10\nc,Renamed,8\n';
  expect((await load(file, '--dry-run')).err).toContain('0 new, 1 changed, 2 unchanged');
  expect((await load(file, '--stocktake', '--dry-run')).err).toContain('0 new, 2 changed, 1 unchanged');
  expect((await load(file, '--stocktake')).err).toMatch(/Recounted 2 stocks.*0 new, 2 changed, 1 unchanged/s);
  expect(jobs.get('a')?.left).toBe(8);
});

test('--lookup finds a parent by its name, in another collection or in the file', async () => {
  const lists = defineCollection('lists', { name: '' });
  const fields = { title: '', list: ref(lists, { onDelete: 'clear' }), epic: ref('self', { onDelete: 'clear' }) };
  const jobs = defineCollection('jobs', fields);
  const { store, load } = await member({ storage: 'memory', validate: [schemaRule(lists), schemaRule(jobs)] });
  for (const [id, name] of Object.entries({ a: 'Garden', b: 'Home', c: 'Home' }))
    await collection(store, lists).insert({ id, name });
  const file = 'id,title,list,epic\n1,Dig,garden ,Plant\n2,Plant,,\n';
  expect((await load(file)).err).toContain('--lookup list=FIELD');
  expect((await load(file, '--lookup', 'list=nam')).err).toContain('has no field "nam"');
  expect((await load(file, '--lookup', 'list=name', '--lookup', 'epic=title')).err).toContain('2 new');
  expect(collection(store, jobs).get('1')).toMatchObject({ list: 'a', epic: '2' });
  expect((await load('id,list\n3,Home\n', '--lookup', 'list=name')).err).toContain('several rows of "lists": "b", "c"');
  expect((await load('id,list\n3,Shed\n', '--lookup', 'list=name')).err).toContain('no row of "lists"');
});

test('the error for a collection of named spaces says where it is', async () => {
  const { url, load } = await member({ storage: 'memory' });
  await pushSchema(new Client(url), defineSchema({ jobs: JOBS }, { spaces: 'team:' }));
  expect((await load(FILE)).err).toMatch(/start with "team:".*--space/s);
});
