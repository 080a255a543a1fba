/** What `get` and `export` print can be given to `set` and `import`, and changes nothing. */
import { expect, test } from 'vitest';
import { collection, counter, defineCollection, set } from '../../../../src/app/collections/index.ts';
import { Random } from '../../../../src/testing/kit/random.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { runs } from '../../../support/effort.ts';
import { nextSeed } from '../../../support/seeds.ts';
import { afterEachTidy, openStore } from '../../../support/stores.ts';
import { fill, KINDS, recordsOf } from '../../../support/replicas/typed-data.ts';

afterEachTidy();

async function node() {
  const store = await openStore({ storage: 'memory', listen: { port: 0 } });
  const env = { HEARSAY_URL: `http://127.0.0.1:${store.port}` };
  return { store, hearsay: (line: string, input = '') => run(line.split(' '), { env, input }) };
}

test('get | set keeps the value, its type and its time to live', async () => {
  const { store, hearsay } = await node();
  const random = new Random(nextSeed());
  await store.batch(() => {
    for (const kind of KINDS) fill(store.key(kind), random, kind);
    store.register('text').set('12', { ttlMs: 3_600_000 });
  });
  const records = async () => (await recordsOf(store)).map((item) => ({ ...item, expiresMs: 'expiresMs' in item }));
  const before = await records();
  for (const key of [...KINDS, 'text'])
    expect((await hearsay(`set ${key} -`, (await hearsay(`get ${key}`)).out)).err).toContain('unchanged');
  expect(await records()).toEqual(before);
});

test.each(['csv', 'jsonl'])('importing an export as %s into its own store writes nothing', async (format) => {
  const { store, hearsay } = await node();
  const random = new Random(nextSeed());
  for (let i = 0; i < runs(200); i++)
    await store.batch(() => fill(store.key(`k${random.int(runs(150))}`), random, random.pick(KINDS)));
  const { fingerprint } = store.status();
  const { out, err } = await hearsay('import - --json', (await hearsay(`export --format ${format}`)).out);
  expect(err).toBe('');
  expect(JSON.parse(out)).toMatchObject({ written: 0, unchanged: expect.toSatisfy((count: number) => count > 100) });
  expect(store.status().fingerprint).toBe(fingerprint);
});

test('an edited row keeps its types through set, and through a table that has none', async () => {
  const { store, hearsay } = await node();
  const rows = collection(store, defineCollection('p', { price: 0, stock: counter(), tags: set<string>() }));
  await rows.insert({ id: 'cup', price: 6, stock: 20, tags: ['red'] });
  await hearsay('set p/cup - --type map', (await hearsay('get p/cup')).out.replace(':6', ':7'));
  expect(rows.get('cup')).toEqual({ id: 'cup', price: 7, stock: 20, tags: ['red'] });
  const load = async (text: string) => (await hearsay('import - --prefix p/', text)).err;
  expect(await load(`[${(await hearsay('get p/cup')).out}]`)).toContain(' 0 values written');
  expect(await load('id,price,stock\ncup,7,25\n')).toContain('1 values written, 2 unchanged');
  expect(await load('id,price,stock\ncup,9,many\n')).toContain('"stock" of "p/cup" is a counter');
  expect(rows.get('cup')).toEqual({ id: 'cup', price: 7, stock: 25, tags: ['red'] });
  await store.counter('p/visits').add(3);
  await load('key,value\nvisits,5\n');
  expect(await recordsOf(store, 'p/visits')).toEqual([{ key: 'p/visits', type: 'counter', value: 5 }]);
});

test('an import names the line of a cell that the stored stock cannot take', async () => {
  const { store, hearsay } = await node();
  await store.map('p/cup').field('left').stock().add(5);
  const { code, err } = await hearsay('import - --prefix p/', 'id,left\npot,1\ncup,lots\n');
  expect([code, err]).toEqual([1, expect.stringMatching(/Line 3: .*stock/)]);
});

test('a JSON array in a cell fills a set or list, and a new row is checked like a stored one', async () => {
  const { store, hearsay } = await node();
  const rows = collection(store, defineCollection('p', { note: '', stock: counter(), tags: set<string>() }));
  await rows.insert({ id: 'cup', stock: 20, tags: ['red'] });
  const steps = (id: string) => store.map(`p/${id}`).field('steps').list();
  await steps('cup').push(1);
  const load = async (text: string) => (await hearsay('import - --prefix p/', text)).err;
  await load('id,tags,steps,note\ncup,"[""b""]",[2],[3]\nnew,"[""b""]",[2],[3]\n');
  for (const id of ['cup', 'new']) {
    expect(rows.get(id)).toMatchObject({ tags: ['b'], note: '[3]' });
    expect(steps(id).slice()).toEqual([2]);
  }
  expect(await load('id,tags\nbad,[x\n')).toContain('"tags" of "p/bad" is a set');
  expect(await load('id,stock\nbad,many\n')).toContain('"stock" of "p/bad" is a counter');
  expect(store.has('p/bad')).toBe(false);
});
