/** `hearsay stock`, and stocks in the other commands. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { defineCollection, schemaRule, stock } from '../../../../src/app/collections/index.ts';
import type { Store } from '../../../../src/index.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { collect } from '../../../support/collect.ts';
import { openMember } from '../../../support/features/spaces.ts';
import { sellUnseen, shopWithLostMember } from '../../../support/features/stock-cluster.ts';
import { afterEachTidy, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const commandOn =
  ({ port }: Store) =>
  (line: string, input?: string) =>
    run(line.split(' '), { env: { HEARSAY_URL: `http://127.0.0.1:${port}` }, ...(input !== undefined && { input }) });

test('the commands treat a stock as one value', async () => {
  const [till, other] = [await openMember({ name: 'till' }), await openMember({ name: 'other' })];
  const hearsay = commandOn(till);
  const script = ['stock add cup 5', 'stock take cup 2', 'stock add row 1 --field left', 'get cup', 'ls', 'stock ls'];
  expect((await hearsay('shell', script.join('\n'))).out.split('\n')).toEqual([
    '5',
    '3',
    '1',
    '3',
    'cup\tstock\t3',
    'row\tmap\t{"left":1}',
    'cup\t3\ttill 3',
    'row → left\t1\ttill 1',
    '',
  ]);
  expect(await hearsay('stock take cup 4')).toMatchObject({ code: 1, err: expect.stringContaining('3 left') });
  for (const line of ['stock add row 5', 'stock allow-shortfall row', 'stock recount row 5', 'stock shares row'])
    expect(await hearsay(line), line).toMatchObject({ code: 1, err: expect.stringContaining('at: --field left') });
  expect(await hearsay('stock take row')).toMatchObject({
    code: 1,
    err: expect.stringMatching(/does not exist.*SoldOut.*--field left/s),
  });
  expect(till.map('row').toObject()).toEqual({ left: 1 });
  expect(await hearsay('set cup 9')).toMatchObject({ code: 1, err: expect.stringContaining('cup is a stock') });
  const { out } = await hearsay(`diff ${till.port} ${other.port}`);
  expect(out).toMatch(/^cup\tstock\ttill\tthis writer has taken 2 in all\t/m);
  expect(out).not.toContain('~stock');
}, 60_000);

test('import loads columns as stocks and counters, and does not offer sold items again', async () => {
  const till = await openMember();
  const load = () =>
    commandOn(till)('import - --format csv --prefix p/ --stock left --counter sold --json', 'id,left,sold\ncup,3,1\n');
  expect(await load()).toMatchObject({ code: 0 });
  const cup = till.map('p/cup');
  await cup.field('left').stock().take(2);
  expect(JSON.parse((await load()).out)).toMatchObject({ written: 0, keptStocks: 1 });
  expect([cup.field('left').stock().get(), cup.field('sold').counter().get()]).toEqual([1, 1]);
}, 60_000);

test("import gives the stocks in an earlier release's export their amounts, also when it is resumed", async () => {
  const till = await openMember();
  const recordsOf = (key: string, fields: string[], records: Record<string, number | undefined>) =>
    Object.entries(records).map(([name, value]) => ({
      key,
      fields: [...fields, `~stock:${name}`],
      type: value === undefined ? 'flag' : 'counter',
      value,
    }));
  const items = [
    ...recordsOf('cup', [], { '1:a+': 9, '2': undefined, '2:a+': 5, '2:a>b': 3, '2:b-': 2, '2:c+a': 1 }),
    ...recordsOf('deleted', [], { '1:a+': 4 }),
    ...recordsOf('row', ['left'], { '1': undefined, '1:a+': 1, '1:a-': 2 }),
  ];
  const text = [{ export: 1, createdMs: 1 }, ...items, { end: items.length }].map((each) => JSON.stringify(each));
  const hearsay = commandOn(till);
  expect(await hearsay('import -', text.slice(0, 4).join('\n'))).toMatchObject({ code: 1 });
  expect([...till.keys()]).toEqual([]);
  expect(await hearsay('import - --skip 4', text.join('\n'))).toMatchObject({ code: 0 });
  expect(await collect(till.export())).toEqual([
    { key: 'cup', type: 'stock', value: 4 },
    { key: 'row', fields: ['left'], type: 'stock', value: 0 },
  ]);
}, 60_000);

test('the share of an unfinished move is listed as a problem, and cannot be reclaimed', async () => {
  const till = await openMember({ name: 'till' });
  await till.stock('cup').add(3);
  await till.stock('cup').give('ca'.repeat(12), 3);
  const { out, err } = await commandOn(till)('shell', 'stock ls --problems\nstock reclaim cacacaca --yes');
  expect([out, err]).toEqual(['cup\t3\tcacacaca 3 (moving)\n', expect.stringContaining('repeat it')]);
  expect(till.stock('cup').share).toBe(0);
}, 60_000);

test('an operator finds the share of a lost member, reclaims it, and learns of the overdraft', async () => {
  const shop = await shopWithLostMember();
  const { till, cellar, lost } = shop;
  const hearsay = commandOn(till);
  expect((await hearsay('members remove cellar --force')).err).toContain(`It holds ${lost} in 1 stock`);
  await until(() => till.status().stock?.stranded === 1);
  expect(await till.metrics()).toMatch(/^hearsay_stocks_stranded 1$/m);
  expect((await hearsay('status')).out).toContain('! 1 stock has shares of replicas that have left or were removed.');

  const asked = await hearsay('stock reclaim cellar');
  expect(asked).toMatchObject({ code: 2, out: `teapot\t${lost}\n`, err: expect.stringContaining('sold twice') });
  expect(till.stock('teapot').shares()[cellar]).toBe(lost);
  expect((await hearsay('stock reclaim cellar --yes')).err).toContain(`Reclaimed ${lost} in 1 stock from cellar.`);

  await till.stock('teapot').take(10);
  await sellUnseen(shop, 2);
  await until(() => till.status().stock?.unpaid === 1);
  const { out } = await hearsay('shell', 'stock ls --problems\nexplain teapot');
  expect(out).toContain('teapot\t0\tcellar 0 (removed, overdrawn by 2)');
  expect(out).toContain(`cellar  holds 0: received ${lost}, taken 2, lost by reclaim ${lost}, overdrawn by 2`);
  expect(out).toContain(`till  holds 0: added 10, reclaimed ${lost}, taken 10, given ${lost}`);
  expect((await hearsay('doctor')).out).toContain('1 stock has an overdraft that is not covered');
}, 60_000);

const PRODUCTS = defineCollection('products', { price: 0, left: stock() });

async function twoMembers(): Promise<[Store, Store]> {
  const options = { listen: { port: 0 }, validate: schemaRule(PRODUCTS) };
  const till = await openMember(options);
  const office = await openMember(options, [till]);
  await until(() =>
    [till, office].every((each) => each.status().links.length > 0 && each.status().members.length === 2),
  );
  return [till, office];
}

const leftOn = (store: Store, id: string): number => store.map(`products/${id}`).field('left').stock().get();

const post = async ({ port }: Store, path: string, body: object): Promise<number> => {
  const headers = { 'content-type': 'application/json' };
  return (await fetch(`http://127.0.0.1:${port}/v1/${path}`, { method: 'POST', headers, body: JSON.stringify(body) }))
    .status;
};

test('imports and stocktakes that run on two members at once count once', async () => {
  const members = await twoMembers();
  const everywhere = async (path: string, body: object): Promise<void> => {
    expect(await Promise.all(members.map((member) => post(member, path, body)))).toEqual([200, 200]);
    for (const member of members) await member.refresh('', { isPrefix: true, r: 'all' });
  };
  for (const id of ['a', 'b', 'c']) {
    await everywhere('collection/import', { collection: 'products', rows: [{ id, values: { left: 10 } }] });
    expect(members.map((member) => leftOn(member, id))).toEqual([10, 10]);
    for (const amount of [14, 9]) {
      await everywhere(`keys/products%2F${id}?type=stock&field=left`, { op: 'recount', amount });
      expect(members.map((member) => leftOn(member, id))).toEqual([amount, amount]);
    }
  }
});

test.each([
  'import - --format csv --prefix products/ --number price --stock left',
  'import - --format csv --collection products',
])('%s takes stock, and loads the prices while a machine is off', async (line) => {
  const [till, office] = await twoMembers();
  const hearsay = commandOn(till);
  expect((await hearsay(line, 'id,price,left\ncup,6,24\npot,20,3\n')).code).toBe(0);
  await until(() => office.map('products/cup').field('left').stock().share > 0);
  const counted = 'id,price,left\ncup,6,5\npot,20,4\n';
  expect((await hearsay(line, counted)).err).toContain('add --stocktake');
  expect((await hearsay(`${line} --stocktake`, counted)).err).toContain('Recounted 2 stocks');
  expect((await hearsay('stock recount products/pot 2 --field left')).out).toBe('2\n');
  expect([leftOn(till, 'cup'), leftOn(till, 'pot')]).toEqual([5, 2]);

  await office.close();
  const next = 'id,price,left\ncup,7,5\nvase,30,8\n';
  expect(await hearsay(line, next)).toMatchObject({ code: 1, err: expect.stringContaining('Not created: 1 stock') });
  const prices = ['cup', 'vase'].map((id) => till.map(`products/${id}`).get('price'));
  expect([prices, leftOn(till, 'vase')]).toEqual([[7, 30], 0]);
  const stocktake = await hearsay(`${line} --stocktake`, 'id,price,left\ncup,7,9\n');
  expect([stocktake.code, leftOn(till, 'cup')]).toEqual([1, 5]);
  expect((await hearsay(`${line} --stocktake`, 'id,price,left\ncup,7,5\n')).code).toBe(1);
  expect((await hearsay(`${line} --without-quorum`, next)).code).toBe(0);
  expect(leftOn(till, 'vase')).toBe(8);
});

test.each([
  'import - --format csv --prefix products/ --number price --stock left',
  'import - --format csv --collection products',
])('%s says what it has written if a recount needs the share of a device that is off', async (line) => {
  const store = await openMember({ validate: schemaRule(defineCollection('products', { price: 0, left: stock() })) });
  const hearsay = commandOn(store);
  await hearsay(line, 'id,price,left\ncup,6,10\n');
  const device = await openStore({ dir: temporaryDir(), role: 'leaf', join: [String(store.address)] });
  await device.synced();
  await device.map('products/cup').field('left').stock().reserve(8);
  await device.close();
  const { code, err } = await hearsay(`${line} --stocktake`, 'id,price,left\ncup,7,1\n');
  expect(err).toMatch(/Part of the file was imported.*ShareUnreachable/s);
  expect([code, store.map('products/cup').get('price'), leftOn(store, 'cup')]).toEqual([1, 7, 10]);
});

test('the hint for a missed quorum names only options that the command has', async () => {
  const hearsay = commandOn((await shopWithLostMember()).till);
  const { err } = await hearsay('stock add cup 1 --w all --timeout 50ms');
  expect(err).toContain('lower --w.');
});

test('the commands record a sale that has happened, and name a shortfall', async () => {
  const till = await openMember({ name: 'till' });
  const hearsay = commandOn(till);
  const load = (flags: string) => hearsay(`import - --format csv --stock left${flags}`, 'id,left\ncup,1\n');
  await load('');
  expect((await load(' --allow-shortfall')).err).toContain('Now allowing a shortfall: 1 stock');
  expect((await load(' --allow-shortfall')).err).not.toContain('Now allowing');
  await hearsay('stock add pot 1');
  expect((await hearsay('stock take pot 2 --happened')).err).toContain('allow a shortfall first');
  expect((await hearsay('stock allow-shortfall pot')).out).toBe('1\n');
  expect((await hearsay('stock take cup 3 --field left --happened')).out).toBe('0\n');
  expect((await hearsay('stock ls --problems')).out).toContain('0 (short by 2)');
  expect((await hearsay('stock shares cup --field left')).err).toMatch(/Short by 2\. The latest takes:\n.* 3 by /);
  await until(() => till.status().stock?.short === 1);
  expect((await hearsay('status')).out).toContain('1 stock has a shortfall');
});

test('an import starts a deleted stock again only on request while a device has a share', async () => {
  const validate = schemaRule(defineCollection('products', { left: stock() }));
  const store = await openMember({ validate });
  const device = await openStore({ storage: 'memory', role: 'leaf', join: [String(store.address)] });
  await store.stock('pot').add(5);
  await store.map('products/a').field('left').stock().add(5);
  await device.synced();
  await device.stock('pot').reserve(2);
  await device.map('products/a').field('left').stock().reserve(2);
  const cwd = temporaryDir();
  const hearsay = (...lines: string[]) =>
    run(['shell', '--keep-going', '--url', String(store.address)], { cwd, input: lines.join('\n') });
  writeFileSync(join(cwd, 'rows.csv'), 'id,left\na,5\n');
  await hearsay('export pot --out pot.jsonl', 'del pot', 'del products/a');
  const imports = [
    'import pot.jsonl',
    'import rows.csv --collection products',
    'import rows.csv --prefix products/ --key id --stock left --stocktake',
  ];
  const deletes = ['del pot', 'del products/a'];
  const refused = await hearsay(...imports);
  expect(refused.err.match(/add --restart-stocks/g)?.length, refused.err).toBe(3);
  expect([refused.code, [...store.keys()]], refused.err).toEqual([1, []]);

  const quiet = await hearsay(...imports.map((line) => `${line} --restart-stocks`), ...deletes);
  expect([quiet.code, quiet.err.includes('deleted stock')], quiet.err).toEqual([0, false]);

  // Only the member had a share of the new stocks, but the device still has its shares of the first ones.
  const post = (more: object) =>
    fetch(`http://127.0.0.1:${store.port}/v1/import`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ items: [{ key: 'pot', type: 'stock', value: 5 }], ...more }),
    }).then((response) => response.json());
  expect(JSON.stringify(await post({}))).toContain('ShareUnreachable');
  expect([...store.keys()]).toEqual([]);
  expect(await post({ restartsStocks: true })).toMatchObject({ restartedStocks: 1 });
  await hearsay('del pot');

  await device.stock('pot').release();
  await device.map('products/a').field('left').stock().release();
  await device.synced();
  const again = await hearsay(...imports);
  expect([again.code, [...store.keys()]], again.err).toEqual([0, ['pot', 'products/a']]);
  expect(again.err).not.toContain('deleted stock');
});

test('import --collection refuses a deleted stock with a device share before its first write', async () => {
  const store = await openMember({ validate: schemaRule(defineCollection('products', { left: stock() })) });
  const device = await openStore({ storage: 'memory', role: 'leaf', join: [String(store.address)] });
  const hearsay = commandOn(store);
  await store.map('products/green').field('left').stock().add(10);
  await device.synced();
  await device.map('products/green').field('left').stock().reserve(5);
  await hearsay('del products/green');
  // The file takes several requests.
  const file = `id,left\n${Array.from({ length: 500 }, (_, at) => `r${at},\n`).join('')}green,30\n`;
  const load = (flags: string) => hearsay(`import - --format csv --collection products${flags}`, file);
  for (const flags of [' --dry-run', ''])
    expect(await load(flags)).toMatchObject({ code: 1, err: expect.stringContaining('add --restart-stocks') });
  expect([...store.keys()]).toEqual([]);
  expect(await load(' --restart-stocks')).toMatchObject({ code: 0 });
  expect(leftOn(store, 'green')).toBe(30);
});
