/** Undelete, and reads of a member's own backups, over HTTP. */
import { randomBytes } from 'node:crypto';
import { describe, expect, test, vi } from 'vitest';
import * as Y from 'yjs';
import { type BackupChanges, Client, type KeptBackup, type Undeleted } from '../../../../src/api/client/index.ts';
import { collection, counter, defineCollection, stock } from '../../../../src/app/collections/index.ts';
import { HearsayProvider } from '../../../../src/app/documents/yjs.ts';
import { generateKey, type Space, type Store } from '../../../../src/index.ts';
import { Node } from '../../../../src/runtime/node/node.ts';
import { openLeaf, openProxied } from '../../../support/features/files.ts';
import { holdersOf, openCluster, openMember } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const backedUp = () => ({ backups: { dir: temporaryDir() } });

function operatorOf(store: Store, space?: string, token?: string) {
  const client = new Client(store.address as string, { token });
  const remote = space === undefined ? client : client.space(space);
  return {
    remote,
    take: async () => (await remote.request<KeptBackup>('POST', '/v1/backups', { body: {} })).json,
    undelete: async (prefix: string, more: object = {}) =>
      (await remote.request<Undeleted>('POST', '/v1/undelete', { body: { prefix, ...more } })).json,
  };
}

async function deleteAll(data: Store | Space, prefix: string): Promise<void> {
  for (const key of [...data.keys(prefix)]) await data.key(key).delete();
}

function textOf(data: Store | Space, key: string, typed?: string): Promise<string> {
  const doc = new Y.Doc();
  const provider = new HearsayProvider(data, key, doc);
  if (typed !== undefined) doc.getText('t').insert(0, typed);
  return provider.saved().then(() => (provider.destroy(), doc.getText('t').toJSON()));
}

describe.each([undefined, 'shop'])('in the space %s', (space) => {
  async function shop() {
    const store = space === undefined ? await openMember(backedUp()) : ((await openCluster(1, backedUp()))[0] as Store);
    return { store, data: space === undefined ? store : await store.space(space), ...operatorOf(store, space) };
  }

  test('every type comes back from before the delete, later changes stay, and a repeat changes nothing', async () => {
    const { data, remote, take, undelete } = await shop();
    const bytes = randomBytes(200_000);
    await data.register('p/old').set('deleted on purpose');
    await data.register('p/price').set(3);
    await take();
    await data.register('p/old').delete();
    await data.counter('p/count').add(100);
    await data.stock('p/stock').add(10);
    await data.set('p/tags', { wins: 'off' }).add('tea');
    await data.list('p/list').push('a');
    await data.list('p/list').push('b');
    await data.register('p/lease').set(1, { ttlMs: 60_000 });
    await data.register('p/token').set(1, { ttlMs: 600_000 });
    await textOf(data, 'p/note', 'Tea');
    await remote.files.put('p/photo', bytes);
    const good = await take();
    await data.stock('p/stock').take(4);
    await deleteAll(data, 'p/');
    await take();
    await data.register('p/price').set(4);
    await data.counter('p/count').add(-3);
    await take();
    vi.setSystemTime(Date.now() + 120_000);
    later(() => vi.useRealTimers());

    const plan = await undelete('p/', { dryRun: true });
    expect(plan).toMatchObject({ backup: good, files: 1, summed: { keys: ['p/count'] }, earlier: [{ count: 1 }] });
    expect(plan.restored.keys).toEqual(
      ['count', 'list', 'note', 'photo', 'stock', 'tags', 'token'].map((k) => `p/${k}`),
    );
    expect([...data.keys('p/')]).toEqual(['p/count', 'p/price']);
    expect((await undelete('p/')).restored).toEqual(plan.restored);
    await take();
    expect((await undelete('p/')).restored.count).toBe(0);
    expect((await undelete('p/', { backup: good.id, parts: true })).restored.count).toBe(0);

    expect([...data.keys('p/')]).toEqual([...plan.restored.keys, 'p/price'].sort());
    expect([data.register('p/price').get(), data.counter('p/count').get(), data.stock('p/stock').get()]).toEqual([
      4, 97, 6,
    ]);
    expect([[...data.set('p/tags', { wins: 'off' })], [...data.list('p/list')]]).toEqual([['tea'], ['a', 'b']]);
    expect(await textOf(data, 'p/note')).toBe('Tea');
    expect(Buffer.from(await ((await remote.files.get('p/photo')) as File).arrayBuffer()).equals(bytes)).toBe(true);
    vi.setSystemTime(Date.now() + 600_000);
    expect(data.register('p/token').get()).toBeUndefined();
  });

  test('a deleted row returns with its later update, and edits of other rows stay unless parts are asked for', async () => {
    const { data, take, undelete } = await shop();
    const rows = collection(data, defineCollection('products', { name: '', sold: counter() }));
    for (const id of ['again', 'edited', 'gone']) await rows.insert({ id, name: id, sold: 5 });
    await take();
    await rows.delete('gone');
    await data.map('products/gone').field('sold').counter().add(2);
    await rows.delete('again');
    await rows.insert({ id: 'again', name: 'new', sold: 1 });
    await data.map('products/edited').field('name').register().delete();
    const { restored, kept, backup } = await undelete('products/');
    expect([restored.keys, kept.keys]).toEqual([['products/gone'], ['products/again', 'products/edited']]);
    expect(['again', 'edited', 'gone'].map((id) => data.map(`products/${id}`).toObject())).toEqual([
      { id: 'again', name: 'new', sold: 1 },
      { id: 'edited', sold: 5 },
      { id: 'gone', name: 'gone', sold: 7 },
    ]);
    expect((await undelete('products/e', { parts: true })).backup).toEqual(backup);
    expect(data.map('products/edited').field('name').register().get()).toBe('edited');
  });

  test('a total that was entered again is not doubled, and gets its old amount only on request', async () => {
    const { data, take, undelete } = await shop();
    const counters = [data.counter('p/plain'), data.map('p/map').field('n').counter()];
    for (const each of counters) await each.add(100);
    await data.map('p/map').set('name', 'Tea');
    await take();
    await deleteAll(data, 'p/');
    for (const each of counters) await each.add(100);
    expect(await undelete('p/')).toMatchObject({
      restored: { keys: ['p/map'] },
      summed: { count: 0 },
      recounted: { keys: ['p/map', 'p/plain'] },
    });
    expect(counters.map((each) => each.get())).toEqual([100, 100]);
    for (const _ of [1, 2]) await undelete('p/', { addAmounts: true, parts: true });
    expect(counters.map((each) => each.get())).toEqual([200, 200]);
  });

  test('the stock of a row reopens with what was left, and one that was added to since is named', async () => {
    const { data, remote, take, undelete } = await shop();
    const rows = collection(data, defineCollection('products', { name: '', left: stock() }));
    await rows.insert({ id: 'tea', name: 'Tea', left: 10 });
    await data.stock('products/loose').add(5);
    const query = { backup: (await take()).id };
    await rows.stock('tea', 'left').take(3);
    await rows.delete('tea');
    await data.key('products/loose').delete();
    await data.stock('products/loose').add(2);
    await take();
    const read = async (path: string, more: object = {}) =>
      (await remote.request('GET', path, { query: { ...query, ...more } })).json;
    expect(await read('/v1/keys/products%2Floose', { type: 'stock' })).toMatchObject({ value: 5 });
    expect(await read('/v1/keys', { values: 'true' })).toMatchObject({
      items: [{ value: 5 }, { value: { left: 10 } }],
    });
    expect(await read('/v1/backup-changes', { prefix: 'products/l' })).toEqual({
      items: [{ key: 'products/loose', fields: [], type: 'stock', before: { value: 5 }, now: { value: 2 } }],
      next: null,
    });

    const loose = { keys: ['products/loose'] };
    expect(await undelete('products/')).toMatchObject({
      restored: { count: 1 },
      summed: { count: 0 },
      recounted: loose,
    });
    expect((await undelete('products/', { ...query, parts: true })).restored.count).toBe(0);
    expect(data.stock('products/loose').get()).toBe(2);
    for (const count of [1, 0])
      expect(await undelete('products/', { ...query, addAmounts: true })).toMatchObject({ summed: { count } });
    expect([rows.get('tea'), data.stock('products/loose').get()]).toMatchObject([{ name: 'Tea', left: 7 }, 7]);
    await rows.stock('tea', 'left').take(7);
    await expect(rows.stock('tea', 'left').take(1)).rejects.toMatchObject({ code: 'SoldOut' });
  });

  test('a row that was created again is listed for its old stock, and does not hide a missing key', async () => {
    const { data, take, undelete } = await shop();
    const rows = collection(data, defineCollection('products', { left: stock() }));
    for (const id of ['gone', 'tea']) await rows.insert({ id, left: 10 });
    const first = await take();
    await rows.stock('tea', 'left').take(3);
    expect((await undelete('products/')).backup).toBeNull();
    await rows.delete('gone');
    const good = await take();
    await rows.delete('tea');
    await rows.insert({ id: 'tea', left: 2 });
    await take();
    expect(await undelete('products/')).toMatchObject({ backup: first, restored: { keys: ['products/gone'] } });
    const listed = { backup: good, restored: { count: 0 }, kept: { keys: ['products/tea'] } };
    expect(await undelete('products/')).toMatchObject(listed);
    expect(rows.get('tea')?.left).toBe(2);
    await undelete('products/', { parts: true, addAmounts: true });
    expect([rows.get('tea')?.left, (await undelete('products/')).backup]).toEqual([9, null]);
  });

  test('a backup shows what has expired since, and an undelete leaves it away', async () => {
    const { store, data, remote, take, undelete } = await shop();
    await data.register('brief').set(1, { ttlMs: 60_000 });
    for (const key of ['gone', 'limited', 'renewed']) await data.register(key).set(2);
    const query = { backup: (await take()).id };
    for (const key of ['limited', 'renewed']) await data.register(key).set(2, { ttlMs: 60_000 });
    await take();
    await data.register('renewed').set(2);
    await take();
    // A sweep is an ordinary delete.
    await deleteAll(data, '');
    vi.setSystemTime(Date.now() + 120_000);
    later(() => vi.useRealTimers());
    const read = async (path: string) => (await remote.request('GET', path, { query })).json;
    expect(await read('/v1/keys/brief')).toMatchObject({ values: [{ value: 1 }] });
    for (const path of ['/v1/keys', '/v1/backup-changes'])
      expect(await read(path)).toHaveProperty('items.0.key', 'brief');
    const exported = await fetch(`${store.address}/v1${space ? `/spaces/${space}` : ''}/export?backup=${query.backup}`);
    expect(await exported.text()).toContain('"brief"');
    expect((await undelete('', query)).restored.keys).toEqual(['gone', 'renewed']);
  });

  test('a backup can be read and compared', async () => {
    const { data, remote, take } = await shop();
    await data.register('a').set(1);
    await data.stock('s').add(3);
    const query = { backup: (await take()).id };
    await data.register('a').delete();
    await data.stock('s').take(1);
    expect((await remote.request('GET', '/v1/keys/a', { query })).json).toMatchObject({ values: [{ value: 1 }] });
    expect((await remote.request<BackupChanges>('GET', '/v1/backup-changes', { query })).json.items).toEqual([
      { key: 'a', fields: [], type: 'register', before: { value: 1 }, now: null },
      { key: 's', fields: [], type: 'stock', before: { value: 3 }, now: { value: 2 } },
    ]);
    const unknown = remote.request('GET', '/v1/keys/a', { query: { backup: '0'.repeat(32) } });
    await expect(unknown).rejects.toMatchObject({ code: 'NotFound' });
  });
});

test('a register and a counter that Redis clients would add up are added only on request, unless they belonged together', async () => {
  const store = await openMember(backedUp());
  const { take, undelete } = operatorOf(store);
  const field = store.map('field').field('n');
  for (const key of ['both', 'lowered', 'register']) await store.register(key).set('100');
  for (const key of ['both', 'counter', 'lowered', 'text']) await store.counter(key).add(-30);
  await store.batch(() => [store.register('reset').set(1), store.counter('reset').add(1), field.counter().add(50)]);
  await take();
  for (const key of ['both', 'counter', 'field', 'lowered', 'register', 'text']) await store.key(key).delete();
  await store.counter('reset').reset();
  for (const key of ['counter', 'lowered']) await store.register(key).set('100');
  await store.batch(() => [store.register('text').set('tea'), store.counter('register').add(1)]);
  await field.register().set(50);
  const doubtful = { keys: ['counter', 'field', 'lowered', 'register'] };
  expect((await undelete('', { dryRun: true })).recounted.keys).toEqual(['field']);
  expect(await undelete('', { parts: true })).toMatchObject({
    restored: { keys: ['both', 'reset', 'text'] },
    summed: { count: 0 },
    recounted: doubtful,
  });
  expect(await undelete('', { parts: true, addCounters: true })).toMatchObject({
    restored: doubtful,
    summed: doubtful,
  });
});

test('a counter whose reset was refused is not missing, until it is deleted', async () => {
  const store = await openMember({ ...backedUp(), validate: () => 'Only the server writes.' });
  const { take, undelete } = operatorOf(store);
  const counters = [store.counter('p/views'), store.map('p/tea').field('views').counter()];
  await store.map('p/tea').set('name', 'Tea');
  for (const each of counters) await each.add(10);
  const first = await take();
  for (const each of counters) await each.add(-3);
  const leaf = await openLeaf(`ws://127.0.0.1:${store.port}`);
  await deleteAll(leaf, 'p/');
  await leaf.synced();
  await take();
  for (const more of [{}, { parts: true }, { parts: true, backup: first.id }])
    expect(await undelete('p/', more)).toMatchObject({ restored: { count: 0 }, kept: { count: 0 } });
  expect(counters.map((each) => each.get())).toEqual([7, 7]);

  await deleteAll(store, 'p/');
  expect((await undelete('p/')).restored.keys).toEqual(['p/tea', 'p/views']);
  expect((await undelete('p/', { parts: true, backup: first.id })).restored.count).toBe(0);
  expect(counters.map((each) => each.get())).toEqual([7, 7]);
});

test('a reset that was concurrent with a refused one is undone', async () => {
  let isRefusing = true;
  const { member, proxy } = await openProxied({ ...backedUp(), validate: () => !isRefusing || 'Not now.' });
  const { take, undelete } = operatorOf(member);
  const views = member.counter('views');
  await views.add(10);
  await take();
  const [early, late] = [await openLeaf(proxy.url), await openLeaf(`ws://127.0.0.1:${member.port}`)];
  proxy.cut();
  await early.counter('views').reset();
  await views.add(5);
  await until(() => late.counter('views').get() === 15);
  await late.counter('views').reset();
  await late.synced();
  isRefusing = false;
  proxy.mend();
  await until(() => views.get() === 5);
  expect(await undelete('views', { addCounters: true })).toMatchObject({ summed: { keys: ['views'] } });
  expect(views.get()).toBe(15);
});

test('the delete is found in an older chain', async () => {
  const store = await openMember({ backups: { dir: temporaryDir(), keepMs: 4 * 3_600_000 } });
  await store.register('a').set(1);
  await store.backups.take();
  const good = await store.backups.take();
  await store.register('a').delete();
  for (let i = 0; i < 5; i++) await store.backups.take();
  expect((await operatorOf(store).undelete('a')).backup).toEqual(good);
  expect(store.register('a').get()).toBe(1);
});

test('an undelete that is interrupted inside a large key is completed by a repeat', async () => {
  const store = await openMember(backedUp());
  const { take, undelete } = operatorOf(store);
  await store.batch(() => {
    for (let i = 0; i < 1_500; i++) void store.map('big').field(`c${i}`).counter().add(1);
  });
  await take();
  await store.key('big').delete();
  const write = Object.getOwnPropertyDescriptor(Node.prototype, 'write')?.value as Node['write'];
  let count = 0;
  const spy = vi.spyOn(Node.prototype, 'write').mockImplementation(function (this: Node, ...values) {
    if (values[0].length > 100 && ++count === 2) throw new Error('interrupted');
    return write.apply(this, values);
  });
  await expect(undelete('big')).rejects.toThrow();
  spy.mockRestore();
  expect(Object.keys(store.map('big').toObject())).toHaveLength(1_000);
  await take();
  await undelete('big');
  expect(Object.values(store.map('big').toObject())).toEqual(Array.from({ length: 1_500 }, () => 1));
  await store.map('big').field('c1').counter().reset();
  expect((await undelete('big')).restored.count).toBe(0);
});

test('two members that undelete while cut off from each other count nothing twice', async () => {
  const dirs = [0, 1].map(() => ({ dir: temporaryDir(), ...backedUp() }));
  const [ann, bob] = (await openCluster(2, { each: (index) => dirs[index] ?? {} })) as [Store, Store];
  const all = ann.with({ w: 'all' });
  await all.counter('p/count').add(5);
  await all.register('p/name').set('tea');
  await all.register('p/price').set(3);
  await operatorOf(ann).remote.files.put('p/file', Buffer.from('hello'), { w: 'all' });
  await ann.backups.take();
  await all.counter('p/count').add(2);
  await bob.backups.take();
  for (const key of [...ann.keys('p/')]) await all.key(key).delete();
  await bob.close();
  await ann.register('p/price').set(4);
  await operatorOf(ann).undelete('p/');
  await ann.close();
  const bobAgain = await openMember(dirs[1]);
  expect((await operatorOf(bobAgain).undelete('p/')).restored.count).toBe(4);
  const annAgain = await openMember(dirs[0], [bobAgain]);
  await until(() => annAgain.status().fingerprint === bobAgain.status().fingerprint);
  expect([annAgain.counter('p/count').get(), annAgain.register('p/price').get()]).toEqual([7, 4]);
  expect(annAgain.register('p/name').conflicts()).toEqual(['tea']);
  expect(await (await operatorOf(annAgain).remote.files.get('p/file'))?.text()).toBe('hello');
});

test('a member that does not hold a space forwards to one that does, and only admins get at backups', async () => {
  const stores = await openCluster(2, {
    copies: 1,
    key: generateKey(),
    each: (i) => ({ ...backedUp(), alone: i === 0 }),
  });
  const other = holdersOf(stores, 'shop').others[0] as Store;
  const { remote, take, undelete } = operatorOf(other, 'shop', await other.createToken({ name: 'a', mode: 'admin' }));
  const early = await take();
  await remote.register('a').set(1);
  const query = { backup: (await take()).id };
  await remote.register('a').delete();
  expect((await remote.request('GET', '/v1/keys/a', { query })).json).toMatchObject({ values: [{ value: 1 }] });
  await expect(undelete('', { backup: early.id })).rejects.toMatchObject({ code: 'BackupLacksSpace' });
  await undelete('');
  expect(await remote.register('a').get()).toBe(1);

  const writer = operatorOf(other, undefined, await other.createToken({ name: 'w', mode: 'write' }));
  await expect(writer.undelete('')).rejects.toMatchObject({ code: 'NotPermitted' });
  await expect(writer.remote.request('GET', '/v1/keys', { query })).rejects.toMatchObject({ code: 'NotPermitted' });
  await expect(operatorOf(await openMember()).undelete('')).rejects.toMatchObject({ code: 'BackupsOff' });
});
