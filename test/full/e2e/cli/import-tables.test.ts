/** `hearsay import` of CSV and JSON, and `hearsay export` to CSV, against a node. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { collection, defineCollection } from '../../../../src/app/collections/index.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { afterEachTidy, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const LONG_MS = 60_000;
const PEOPLE = 'Staff;;\r\nnumber;name;age\r\n007;=Ann;31\r\n8;Bob;-4\r\n';

async function node() {
  const store = await openStore({ storage: 'memory', listen: { port: 0 } });
  const env = { HEARSAY_URL: `http://127.0.0.1:${store.port}` };
  return { store, hearsay: (args: string[], input = '') => run(args, { env, input }) };
}

test('an export without its end line writes nothing, unless a flag allows it', async () => {
  const store = await openStore({ storage: 'memory', listen: { port: 0 } });
  const file = join(temporaryDir(), 'cut.jsonl');
  writeFileSync(file, '{"export":1,"createdMs":1}\n{"key":"a","type":"register","value":1}\n');
  const args = ['import', file, '--url', `http://127.0.0.1:${store.port}`];
  expect(await run(args)).toMatchObject({ code: 1, err: expect.stringContaining('--allow-open-end') });
  expect([...store.keys()]).toEqual([]);
  await run([...args, '--allow-open-end']);
  expect([...store.keys()]).toEqual(['a']);
});

test(
  'imported rows form a collection, survive a CSV export, and a second import changes nothing',
  async () => {
    const [from, to] = [await node(), await node()];
    const args = ['import', '-', '--key', 'number', '--prefix', 'people/', '--json'];
    expect(JSON.parse((await from.hearsay(args, PEOPLE)).out)).toMatchObject({ rows: 2, written: 8 });
    expect(JSON.parse((await from.hearsay(args, PEOPLE)).out)).toMatchObject({ written: 0, unchanged: 8 });
    await from.store.counter('visits').add(3);
    await from.store.list('steps').push('one');
    const file = join(temporaryDir(), 'all.csv');
    expect(await from.hearsay(['export', '--out', file])).toMatchObject({
      code: 2,
      err: expect.stringContaining('Add --format csv'),
    });
    expect((await from.hearsay(['export', '--format', 'csv', '--out', file])).err).toMatch(
      /left out.*"steps".*3 rows/s,
    );
    expect(readFileSync(file, 'utf8')).toContain("people/007,31,'007,'=Ann,'007,\r\n");
    expect((await to.hearsay(['import', file])).code).toBe(0);
    const people = collection(to.store, defineCollection('people', { name: '', age: 0 }));
    expect(people.query().get()).toEqual([
      { id: '007', name: '=Ann', age: 31 },
      { id: '8', name: 'Bob', age: -4 },
    ]);
    expect(to.store.counter('visits').get()).toBe(3);
  },
  LONG_MS,
);

test(
  'lines that only resemble an export are read as one with a notice, and as rows with --format jsonl',
  async () => {
    const { store, hearsay } = await node();
    const lines = '{"key":"dark","type":"flag","enabled":false}\n';
    expect(await hearsay(['import', '-'], lines)).toMatchObject({
      code: 1,
      err: expect.stringMatching(/^Read as an export.*--format jsonl/),
    });
    const preview = await hearsay(['import', '-', '--dry-run', '--json'], lines);
    expect(JSON.parse(preview.out).warnings).toEqual([expect.stringContaining('--format jsonl')]);
    expect((await hearsay(['import', '-', '--format', 'jsonl'], lines)).code).toBe(0);
    expect(store.map('dark').get('enabled')).toBe(false);
    expect((await hearsay(['import', '-'], '{"export":1,"id":"a"}\n{"export":2,"id":"b"}\n')).err).toMatch(/^2 rows/);
  },
  LONG_MS,
);

test(
  'a dry run and a refused pipe write nothing',
  async () => {
    const { store, hearsay } = await node();
    const dry = await hearsay(['import', '-', '--key', 'number', '--dry-run'], PEOPLE);
    expect(dry.out).toMatch(/delimiter +";"\nheader +line 2\n.*age \(number\).*\n007 {2}\{"number":"007"/s);
    const item = '{"key":"a","type":"flag"}\n';
    expect((await hearsay(['import', '-', '--prefix', 'p/', '--dry-run'], item)).out).toContain('"key":"p/a"');
    const rows = Array.from({ length: 1_200 }, (_, i) => `${i},x\n`).join('');
    const refused = await hearsay(['import', '-'], `id,a\n${rows}5,y\n`);
    expect(refused).toMatchObject({ code: 1, err: expect.stringContaining('Line 1202 repeats the key "5" of line 7') });
    expect([...store.keys()]).toEqual([]);
  },
  LONG_MS,
);

test(
  'rows whose sets exceed one batch are sent in smaller requests',
  async () => {
    const { store, hearsay } = await node();
    await store.import([
      { key: 'posts/0', fields: ['id'], type: 'register', value: '0' },
      { key: 'posts/0', fields: ['tags'], type: 'set', element: 0 },
    ]);
    const tags = Array.from({ length: 25 }, (_, i) => i);
    const lines = Array.from({ length: 500 }, (_, i) => `p${i},"[${tags.join()}]"\n`);
    const { out } = await hearsay(['import', '-', '--prefix', 'posts/', '--json'], `id,tags\n${lines.join('')}`);
    expect(JSON.parse(out)).toMatchObject({ rows: 500, written: 1_000, unchanged: 0 });
    expect(store.map('posts/p499').toObject()).toEqual({ id: 'p499', tags });
  },
  LONG_MS,
);

test('--only and a nested key need no schema', { timeout: LONG_MS }, async () => {
  const { store, hearsay } = await node();
  await hearsay(['import', '-', '--key', 'number', '--prefix', 'p/', '--only', 'AGE'], PEOPLE);
  await hearsay(
    ['import', '-', '--key', 'id.S', '--prefix', 'p/', '--only', 'age'],
    '{"id":{"S":"9"},"age":5,"name":"Cy"}',
  );
  expect(
    collection(store, defineCollection('p', { name: '', age: 0 }))
      .query()
      .get(),
  ).toEqual([
    { id: '007', name: '', age: 31 },
    { id: '8', name: '', age: -4 },
    { id: '9', name: '', age: 5 },
  ]);
});

test.each(['csv', 'jsonl'])(
  'an export as %s gets its prefix a second time only on request',
  async (format) => {
    const { store, hearsay } = await node();
    await store.register('jobs/a').set(1);
    const { out } = await hearsay(['export', '--format', format]);
    const load = (...flags: string[]) => hearsay(['import', '-', '--prefix', 'jobs/', ...flags], out);
    const refused = { code: 1, err: expect.stringContaining('would become "jobs/jobs/a"') };
    expect([await load('--dry-run'), await load(), store.has('jobs/jobs/a')]).toMatchObject([refused, refused, false]);
    expect([(await load('--allow-double-prefix')).code, store.has('jobs/jobs/a')]).toEqual([0, true]);
  },
  LONG_MS,
);
