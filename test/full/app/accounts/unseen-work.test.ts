/** Work that a delete has not seen is listed by its writer, also on a member, and a restore shows all of it. */
import { expect, test } from 'vitest';
import * as Y from 'yjs';
import { Client } from '../../../../src/api/client/index.ts';
import { refusedActions } from '../../../../src/app/accounts/index.ts';
import {
  collection,
  counter,
  defineCollection,
  ref,
  rowRules,
  schemaRule,
  stock,
} from '../../../../src/app/collections/index.ts';
import { HearsayProvider } from '../../../../src/app/documents/yjs.ts';
import { generateKey, issueToken, type OpenOptions, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { openLeaf } from '../../../support/features/files.ts';
import { spacesOption } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, openStore, QUICK, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const key = generateKey();
const PRODUCTS = defineCollection('products', { name: '', views: counter(), left: stock() });
const EDIT = { name: 'Green tea', views: { add: 2 }, left: { add: 10 } };
const EDITED = { id: 'tea', name: 'Green tea', views: 7, left: 14 };

function shopIn(store: Store) {
  const products = collection(store, PRODUCTS);
  const refused = refusedActions(store, [PRODUCTS]);
  later(products.query().subscribe(() => {}));
  const listed = () => refused.get().flatMap(({ rows, writes }) => [...rows.map(({ values }) => values), ...writes]);
  return { store, products, refused, listed };
}

/** The office has deleted the tea, and is offline until `meet`. */
async function setUp(space?: string, validate?: OpenOptions['validate']) {
  const options = { storage: 'memory', key, validate, pace: QUICK, spaces: spacesOption() } as const;
  const member = await openStore({ ...options, listen: { port: 0 } });
  if (space) await member.spaces.enable({ copies: 1 });
  const hub = shopIn(space ? ((await member.space(space)) as unknown as Store) : member);
  await hub.products.insert({ id: 'tea', name: 'Tea', views: 5, left: 4 });
  const token = (user: string) => issueToken(key, { user, write: [''], spaces: [{ name: 'shop', mode: 'write' }] });
  const device = async (user: string) => shopIn(await openLeaf(String(member.address), { space, token: token(user) }));
  const office = await device('office');
  await office.store.pauseSync();
  await office.products.delete('tea');
  const meet = async (): Promise<void> => {
    await office.store.resumeSync();
    await office.store.synced();
  };
  return { hub, office, device, meet, client: () => new Client(String(member.address), { token: token('api') }) };
}

test.each([undefined, 'shop'])('a member lists its edit until a restore shows it (space: %s)', async (space) => {
  const { hub, meet } = await setUp(space);
  await hub.products.update('tea', EDIT);
  await meet();
  await eventually(() => expect(hub.listed()).toEqual([EDIT]));
  await until(() => !hub.store.has('products/tea'));
  expect(hub.listed()).toEqual([EDIT]);
  await hub.products.restore('tea');
  await eventually(() => expect([hub.products.get('tea'), hub.listed()]).toEqual([EDITED, []]));
});

test('a member lists the edit of an HTTP client, and dismissing it erases nothing', async () => {
  const { hub, client, meet } = await setUp();
  await collection(client(), PRODUCTS).update('tea', EDIT);
  await meet();
  await eventually(() => expect(hub.listed()).toEqual([EDIT]));
  await hub.refused.dismiss(hub.refused.get()[0]!.id);
  await until(() => !hub.store.has('products/tea'));
  expect(hub.listed()).toEqual([]);
  await hub.products.restore('tea');
  expect(hub.products.get('tea')).toEqual(EDITED);
});

test('a new row with the id has none of the listed work', async () => {
  const { hub, meet } = await setUp();
  await hub.products.update('tea', EDIT);
  await meet();
  await eventually(() => expect(hub.listed()).toEqual([EDIT]));
  await hub.products.insert({ id: 'tea', name: 'Mate', left: 1 });
  expect([hub.products.get('tea'), hub.listed()]).toEqual([{ id: 'tea', name: 'Mate', views: 0, left: 1 }, [EDIT]]);
});

test.each([
  ['no rules', undefined],
  ['row rules', rowRules(PRODUCTS, { update: () => true, delete: ({ user }) => user === 'office' })],
])('two tills each get back their saved deliveries, with %s', async (_, validate) => {
  const { hub, device, meet } = await setUp(undefined, validate);
  const [first, second] = [await device('first'), await device('second')];
  for (const [till, add] of [
    [first, 10],
    [first, 3],
    [second, 2],
  ] as const) {
    await till.store.synced();
    await till.products.update('tea', { left: { add } });
    await till.store.synced();
  }
  await meet();
  const listed = () => [first.listed(), second.listed(), hub.listed()];
  await eventually(() => expect(listed()).toEqual([[{ left: { add: 13 } }], [{ left: { add: 2 } }], []]));
  await until(() => !hub.store.has('products/tea'));
  await hub.products.restore('tea');
  await eventually(() => expect([hub.products.get('tea')?.left, listed()]).toEqual([19, [[], [], []]]));
});

test('an offline addition is listed after a forced purge too', async () => {
  const { hub, device, meet } = await setUp();
  const till = await device('till');
  await till.store.pauseSync();
  await till.products.update('tea', { left: { add: 3 } });
  await meet();
  await hub.products.purge('tea', { force: true });
  await till.store.resumeSync();
  await eventually(() => expect(till.listed()).toEqual([{ left: { add: 3 } }]));
});

test('of two concurrent inserts, a delete hides only the amount that it has seen', async () => {
  const { hub, office, meet } = await setUp();
  await office.products.insert({ id: 'cup', left: 3 });
  await office.products.delete('cup');
  await hub.products.insert({ id: 'cup', left: 5 });
  await meet();
  expect([hub.products.get('cup')?.left, office.products.get('cup')?.left, hub.listed()]).toEqual([5, 5, []]);
});

test.each(['insert', 'PUT', 'merging PUT'])(
  "a client's %s of the id replaces no edit that its writer has yet to list",
  async (way) => {
    const { hub, device, meet, client } = await setUp(undefined, [schemaRule(PRODUCTS)]);
    const phone = await device('phone');
    await phone.products.update('tea', EDIT);
    await phone.store.synced();
    await phone.store.pauseSync();
    await meet();
    const value = { id: 'tea', name: 'Mate', views: 1, left: 1 };
    const query = { type: 'map', merge: way !== 'PUT' };
    if (way === 'insert') await collection(client(), PRODUCTS).insert(value);
    else await client().request('PUT', '/v1/keys/products/tea', { query, body: { value } });
    expect(hub.products.get('tea')).toEqual({ ...value, views: 3 });
    expect(hub.store.map('products/tea').field('name').register().conflicts()).toEqual(['Mate', 'Green tea']);
  },
);

test('a member that starts a collection lists the work that a delete has missed before', async () => {
  const projects = defineCollection('projects', { name: '' });
  const tasks = defineCollection('tasks', { project: ref(projects, { onDelete: 'cascade' }) }, { documents: ['body'] });
  const comments = defineCollection('comments', { text: '', task: ref(tasks, { onDelete: 'cascade' }) });
  const options = { dir: temporaryDir(), key, listen: { port: 0 } };
  let member = await openStore(options);
  await collection(member, projects).insert({ id: 'p' });
  await collection(member, tasks).insert({ id: 'seen', project: 'p' });
  const leaf = { dir: temporaryDir(), role: 'leaf', token: issueToken(key, { user: 'ann', write: [''] }) } as const;
  let office = await openStore({ ...leaf, join: [String(member.address)] });
  await office.synced();
  await office.pauseSync();
  await collection(office, projects).delete('p');
  await collection(member, tasks).insert({ id: 'late', project: 'p' });
  await collection(member, comments).insert({ id: 'c', task: 'late' });
  const provider = new HearsayProvider(member, 'tasks/seen/body', new Y.Doc());
  provider.doc.getText('text').insert(0, 'Tea');
  await provider.saved();
  provider.destroy();
  await Promise.all([office.close(), member.close()]);
  member = await openStore(options);
  office = await openStore({ ...leaf, join: [String(member.address)] });
  await office.resumeSync();
  await until(() => !member.has('projects/p'));
  later(
    collection(member, comments)
      .query()
      .subscribe(() => {}),
  );
  const refused = refusedActions(member, [projects, tasks, comments]);
  const listed = () =>
    refused.get().flatMap(({ rows, documents }) => [...rows.map(({ id }) => id), ...documents.map(({ key }) => key)]);
  await eventually(() => expect(listed().sort()).toEqual(['c', 'late', 'tasks/seen/body']));
});
