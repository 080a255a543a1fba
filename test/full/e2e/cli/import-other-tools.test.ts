/** `hearsay import` of the files that other tools export. The tests add only flags that the command has printed. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { z } from 'zod';
import { collection, counter, defineCollection, ref, schemaRule, set } from '../../../../src/app/collections/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { afterEachTidy, openStore, temporaryDir } from '../../../support/stores.ts';
import { TOOL_EXPORTS } from '../../../support/features/tool-exports.ts';

afterEachTidy();
vi.setConfig({ testTimeout: 90_000 });

const ITEMS = defineCollection('items', {
  name: '',
  labels: set(z.string()),
  sizes: z.array(z.number()).optional(),
  done: false,
  due: z.date().nullish(),
  date: z.date().optional(),
  amount: 0,
  debit: 0,
  credit: 0,
});

async function member() {
  const store = await openStore({ storage: 'memory', listen: { port: 0 }, validate: [schemaRule(ITEMS)] });
  const env = { HEARSAY_URL: `http://127.0.0.1:${store.port}` };
  const load = (args: string[], input = '') => run(['import', ...args], { env, input });
  return { load, items: collection(store, ITEMS), rows: () => collection(store, ITEMS).query().get() };
}

const wordsOf = (flags: string): string[] =>
  Array.from(flags.matchAll(/'([^']*)'|\S+/g), ([all, inner]) => inner ?? all);

const TEA = { name: 'Buy tea' };
const AT = new Date('2027-02-01T09:30Z');
const PAID = { name: 'Tea shop', date: new Date('2027-01-04') };

test.each<[keyof typeof TOOL_EXPORTS, string[], object]>([
  ['trello.json', ['--rows cards', '--ignore idList --ignore closed'], { ...TEA, id: 'c1', due: AT }],
  ['trello.csv', ["--key 'Card ID'", "--ignore 'Card URL'"], { ...TEA, labels: ['Shop (green)', 'Soon (red)'] }],
  [
    'jira.csv',
    [
      "--key 'Issue key'",
      "--ignore 'Issue id' --ignore Comment",
      '--date-order dmy',
      '--years-from 2000',
      '--time-zone UTC',
    ],
    { ...TEA, id: 'GAR-1', due: AT, labels: ['shop', 'soon'] },
  ],
  ['asana.csv', ["--key 'Task ID'", '--only Name --only Due --only Labels'], { ...TEA, id: '1209876543210001' }],
  ['asana.json', ['--rows data', '--key gid', '--ignore resource_type'], { ...TEA, id: '11' }],
  ['todoist.csv', ['--make-ids', '--only NAME'], TEA],
  [
    'airtable.csv',
    ['--make-ids', '--allow-open-end', '--date-order mdy', '--time-zone UTC'],
    { ...TEA, due: AT, done: true, labels: ['shop', 'soon, please'] },
  ],
  ['airtable.json', ['--rows records', '--ignore createdTime'], { ...TEA, id: 'rec1', labels: ['shop'] }],
  ['notion.csv', ['--make-ids'], { ...TEA, due: new Date('2027-02-01T08:30Z'), done: true }],
  ['notion.md', ['--make-ids'], { ...TEA, labels: ['shop', 'soon'] }],
  ['sheets.csv', ['--make-ids'], { ...TEA, done: true }],
  ['bank-preamble.csv', ['--make-ids', '--date-order dmy', '--years-from 2000'], { ...PAID, amount: -4.5 }],
  [
    'bank-footer.csv',
    ['--last-line 6', '--make-ids', "--ignore Wert --ignore IBAN --ignore 'Währung'"],
    { ...PAID, debit: -4.5 },
  ],
  [
    'bank-summary.csv',
    ['--make-ids', '--totals skip', "--ignore 'Running Bal.'", '--date-order mdy'],
    { ...PAID, amount: -4.5 },
  ],
  ['bank-trailing-comma.csv', ['--make-ids', "--ignore Details --ignore Balance --ignore 'Check or Slip #'"], PAID],
  ['bank-note.csv', ['--last-line 3', '--make-ids'], { ...PAID, debit: 4.5 }],
  ['bank.json', ['--make-ids', '--rows transactions.booked'], { ...PAID, amount: -4.5 }],
])('the advice for %s leads to its rows', async (name, steps, row) => {
  const { load, rows } = await member();
  const file = join(temporaryDir(), name);
  writeFileSync(file, TOOL_EXPORTS[name]);
  const args = [file, '--collection', 'items'];
  for (const flags of steps) {
    expect(await load(args)).toMatchObject({ code: 1, err: expect.stringContaining(flags) });
    args.push(...wordsOf(flags));
  }
  expect(await load(args)).toMatchObject({ code: 0 });
  expect(rows()).toHaveLength(2);
  expect(rows()).toContainEqual(expect.objectContaining(row));
});

test.each([
  ['--collection', 'items'],
  ['--prefix', 'items/'],
])('with %s, repeated and overlapping statements add each payment once', async (...target) => {
  const { load, rows } = await member();
  const amountsAfter = async (lines: string, ...flags: string[]): Promise<number[]> => {
    expect(await load(['-', ...target, '--make-ids', ...flags], `name,amount\n${lines}`)).toMatchObject({ code: 0 });
    return rows()
      .map(({ amount }) => amount)
      .sort((a, b) => a - b);
  };
  const january = 'Rent,700\nTea,4\nTea,4\n';
  expect(await amountsAfter(january)).toEqual([4, 4, 700]);
  expect(await amountsAfter(january)).toEqual([4, 4, 700]);
  expect(await amountsAfter('Jam,6\nTea,4\nTea,4\nTea,4\n')).toEqual([4, 4, 4, 6, 700]);
  expect(await amountsAfter('Jam,6\n', '--id-prefix', 'savings-')).toEqual([4, 4, 4, 6, 6, 700]);
});

test.each([
  ['--collection', 'items'],
  ['--prefix', 'items/'],
])('with %s, the next statement leaves corrections and deletes alone', async (...target) => {
  const { load, rows, items } = await member();
  const namesAfter = async (more: string, ...flags: string[]): Promise<string[]> => {
    const file = `name,amount\nPOS 1,4\nCheck,1\nTest,2\n${more}`;
    expect(await load(['-', ...target, '--make-ids', ...flags], file)).toMatchObject({ code: 0 });
    return rows()
      .map(({ name }) => name)
      .sort();
  };
  await namesAfter('');
  const [tea, trashed, purged] = [4, 1, 2].map((amount) => rows().find((row) => row.amount === amount)!.id);
  await items.update(tea!, { name: 'Tea' });
  for (const id of [trashed!, purged!]) await items.delete(id);
  await items.purge(purged!, { force: true });
  expect(await namesAfter('Rent,700\n')).toEqual(['Rent', 'Tea']);
  expect(await namesAfter('', '--known-rows', 'update')).toEqual(['POS 1', 'Rent']);
});

test('a Postgres array fills a set, and is refused where it cannot be read', async () => {
  const { load, rows } = await member();
  await load(['-', '--collection', 'items'], 'id,labels\na,"{red,blue}"\n');
  expect(await load(['-', '--prefix', 'items/'], 'id,labels\na,"{x,y}"\n')).toMatchObject({ code: 1 });
  expect((await load(['-', '--collection', 'items'], 'id,sizes\na,"{1,2}"\n')).err).toContain('is not a JSON array');
  expect(rows()).toMatchObject([{ labels: ['blue', 'red'] }]);
});

test('a counter counts once if two members import its row while apart', async () => {
  const birds = defineCollection('birds', { name: '', count: counter() });
  const options = { storage: 'memory', listen: { port: 0 }, validate: [schemaRule(birds)] } as const;
  const stores = [await openStore(options), await openStore(options)] as const;
  for (const { port } of stores) {
    const args = ['import', '-', '--collection', 'birds', '--make-ids', '--url', `http://127.0.0.1:${port}`];
    expect(await run(args, { input: 'name,count\ncrow,4\n' })).toMatchObject({ code: 0 });
  }
  const [mine, theirs] = [collection(stores[0], birds), collection(stores[1], birds)];
  await theirs.update(theirs.query().ids.get()[0]!, { count: { add: 1 } });
  stores[0].join(String(stores[1].address));
  await eventually(() => expect(mine.query().get()).toMatchObject([{ name: 'crow', count: 5 }]));
});

test('a row that is in the trash with its children is not imported over them', async () => {
  const sites = defineCollection('sites', { name: '' });
  const notes = defineCollection('notes', { site: ref(sites, { onDelete: 'cascade' }) });
  const store = await openStore({ storage: 'memory', listen: { port: 0 }, validate: [schemaRule(sites)] });
  const rows = collection(store, sites);
  await rows.insert({ id: 'a' });
  await collection(store, notes).insert({ site: 'a' });
  await rows.delete('a');
  const args = ['import', '-', '--collection', 'sites', '--url', `http://127.0.0.1:${store.port}`];
  const load = () => run(args, { input: 'id,name\na,Marsh\n' });
  expect(await load()).toMatchObject({ code: 1, err: expect.stringContaining('Restore or purge it first') });
  await rows.restore('a');
  expect(await load()).toMatchObject({ code: 0 });
  expect([rows.get('a')?.name, collection(store, notes).count().get()]).toEqual(['Marsh', 1]);
});
