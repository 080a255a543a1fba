/** `unsentRows` and `copies` while offline, in Node and in the tabs of a page. In Chromium: e2e/browser/unsent-rows.test.ts. */
import 'fake-indexeddb/auto';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import * as Y from 'yjs';
import { Engine } from '../../../../crdts/engine/engine.ts';
import { refusedWrites } from '../../../../src/app/accounts/index.ts';
import { collection, defineCollection, unsentRows } from '../../../../src/app/collections/index.ts';
import { HearsayProvider } from '../../../../src/app/documents/yjs.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { open as openPage } from '../../../../src/browser/open.ts';
import { generateKey, issueToken, type Rule, type Space, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { openMember, openProxied } from '../../../support/features/files.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { FakeLocks } from '../../../support/browser/locks.ts';
import { afterEachTidy, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
vi.stubGlobal('navigator', { locks: new FakeLocks() });
afterEachTidy();
afterEach(() => void vi.restoreAllMocks());

type Data = Store | Space;

const key = generateKey();
const token = issueToken(key, { user: 'ann', write: [''], spaces: [{ name: 'home', mode: 'write' }] });
const notes = defineCollection('notes', { title: '' }, { documents: ['body'], files: ['files'], trash: false });
const validate: Rule = ({ key: name, newValue }) => (newValue !== 'bad' && !name.endsWith('locked')) || 'Not allowed.';
let pageCount = 0;

const marksIn = (data: Data): string[] => [...unsentRows(data, notes).get()].sort();
const withoutCopies = (data: Data): string[] =>
  collection(data, notes)
    .query()
    .ids.get()
    .filter((id) => data.copies(`notes/${id}`).holders.length === 0)
    .sort();

/** Subscribes, and returns what the listener has seen. */
function follow(data: Data): string[][] {
  const seen: string[][] = [];
  later(unsentRows(data, notes).subscribe((ids) => seen.push([...ids].sort())));
  return seen;
}

const reaches = (seen: string[][], ids: string[]): Promise<void> => eventually(() => expect(seen.at(-1)).toEqual(ids));

/** A device that has sent the rows `a` and `b`, and has received `theirs`. */
async function setUp(where: string, spaceName = 'default') {
  const { member, proxy } = await openProxied({ key, validate });
  await member.spaces.enable({ copies: 1 });
  const [dir, name] = [temporaryDir(), `unsent ${++pageCount}`];
  const spaceOf = async (store: Store): Promise<Data> => (spaceName === 'default' ? store : store.space(spaceName));
  const stores: Store[] = [];
  const openOne = async (): Promise<Data> => {
    const options = { join: [proxy.url], token };
    const store = await (where === 'Node'
      ? openStore({ ...options, role: 'leaf', dir })
      : openPage({ ...options, name }));
    later(() => store.close());
    stores.push(store);
    return spaceOf(store);
  };
  const restart = async (): Promise<Data> => {
    for (const store of stores.splice(0).reverse()) await store.close();
    if (where === 'a follower tab') await openOne();
    return openOne();
  };
  await collection(await spaceOf(member), notes).insert({ id: 'theirs' });
  const data = await restart();
  for (const id of ['a', 'b']) await collection(data, notes).insert({ id });
  await data.synced();
  return { member, proxy, data, restart, openOne, stores };
}

describe.each([
  ['Node', 'default'],
  ['Node', 'home'],
  ['the leader tab', 'default'],
  ['a follower tab', 'default'],
  ['a follower tab', 'home'],
])('in %s, in the space %s', (where, spaceName) => {
  test('the marks and the copies are right offline, after a restart, and after the upload', async () => {
    const { member, proxy, data, restart } = await setUp(where, spaceName);
    expect([marksIn(data), withoutCopies(data)]).toEqual([[], []]);
    proxy.cut();
    const rows = collection(data, notes);
    const writes = [rows.update('b', { title: 'Tea' }), rows.insert({ id: 'c' })];
    const bothMark = (each: Data): void =>
      expect([marksIn(each), withoutCopies(each)]).toEqual([
        ['b', 'c'],
        ['b', 'c'],
      ]);
    bothMark(data);
    await Promise.all(writes);
    bothMark(data);

    const reopened = await restart();
    bothMark(reopened);
    const { node } = member.status();
    expect(reopened.copies('notes/a')).toMatchObject({ holders: [node], missing: [] });
    expect(reopened.copies('notes/b')).toMatchObject({ holders: [], missing: [node] });
    const seen = follow(reopened);
    proxy.mend();
    await reaches(seen, []);
    expect(withoutCopies(reopened)).toEqual([]);
  });

  test('a delete is marked until it is sent, and a refused write until it is reverted', async () => {
    const { proxy, data } = await setUp(where, spaceName);
    const seen = follow(data);
    proxy.cut();
    await collection(data, notes).delete('a');
    await collection(data, notes).update('b', { title: 'bad' });
    await reaches(seen, ['a', 'b']);
    proxy.mend();
    await reaches(seen, []);
    await eventually(() => expect(refusedWrites(data).get()[0]).toMatchObject({ key: 'notes/b' }));
    expect(collection(data, notes).get('b')?.title).toBe('');
  });

  test('a document marks its row, also while it is disconnected, and other keys below a row do not', async () => {
    const { proxy, data } = await setUp(where, spaceName);
    const seen = follow(data);
    const doc = new Y.Doc();
    const provider = new HearsayProvider(data, 'notes/a/body', doc);
    later(() => provider.destroy());
    proxy.cut();
    await data.register('notes/b/other').set(1);
    provider.disconnect();
    doc.getText().insert(0, 'Tea');
    await reaches(seen, ['a']);
    provider.connect();
    await data.flush();
    expect(marksIn(data)).toEqual(['a']);
    proxy.mend();
    await reaches(seen, []);
    expect(seen).toEqual([[], ['a'], []]);
  });
});

describe.each(['default', 'home'])('in the tabs of a page, in the space %s', (spaceName) => {
  test('a file marks its row without a gap, also in a tab that never asks for files', async () => {
    const { proxy, data, restart, openOne } = await setUp('the leader tab', spaceName);
    const [own, other] = [follow(data), follow(await openOne())];
    proxy.cut();
    await filesOf(data).put('notes/a/files/menu', new Blob(['Tea']));
    expect(marksIn(data)).toEqual(['a']);
    await reaches(other, ['a']);
    expect(own).toEqual([[], ['a']]);
    const reopened = await restart();
    const seen = follow(reopened);
    await reaches(seen, ['a']);
    proxy.mend();
    await filesOf(reopened).uploaded();
    await reaches(seen, []);
  });

  test('a refused file marks its row until it is dismissed', async () => {
    const { data } = await setUp('a follower tab', spaceName);
    const [files, seen] = [filesOf(data), follow(data)];
    await files.put('notes/a/files/locked', new Blob(['Tea']));
    await eventually(async () => expect(await files.withheld()).toHaveLength(1));
    expect(marksIn(data)).toEqual(['a']);
    await files.dismiss('notes/a/files/locked');
    await reaches(seen, []);
  });

  test('the marks stay when the leader closes', async () => {
    const { proxy, data, stores } = await setUp('a follower tab', spaceName);
    const seen = follow(data);
    proxy.cut();
    await collection(data, notes).update('a', { title: 'Tea' });
    await stores[0]?.close();
    await collection(data, notes).update('b', { title: 'Mate' });
    await reaches(seen, ['a', 'b']);
    expect(seen).toEqual([[], ['a'], ['a', 'b']]);
    proxy.mend();
    await reaches(seen, []);
  });
});

test('a device that has only read names the member after an offline restart', async () => {
  const { member, proxy } = await openProxied({ key });
  await collection(member, notes).insert({ id: 'theirs' });
  const options = { name: `unsent ${++pageCount}`, join: [proxy.url], token };
  const first = await openPage(options);
  await first.synced();
  proxy.cut();
  await first.close();
  for (const tab of [await openPage(options), await openPage(options)]) {
    later(() => tab.close());
    expect(tab.copies('notes/theirs').holders).toEqual([member.status().node]);
  }
});

test('after an offline restart, a member that had stopped is not named for a later write', async () => {
  const { member, proxy } = await openProxied({ key });
  const other = await openMember({ key, join: [proxy.url] });
  await other.synced();
  const options = { role: 'leaf', dir: temporaryDir(), join: [proxy.url, other.address as string], token } as const;
  const ids = [member.status().node, other.status().node];
  const leaf = await openStore(options);
  await leaf.register('early').set(1);
  await until(() => leaf.copies('early').holders.length > 0 && other.register('early').get() === 1);
  await other.close();
  await leaf.register('late').set(1);
  await until(() => leaf.copies('late').holders.length > 0);
  proxy.cut();
  const early = leaf.copies('early');
  await leaf.close();
  const reopened = await openStore(options);
  expect(reopened.copies('early')).toEqual(early);
  expect(reopened.copies('late')).toEqual({ events: 1, holders: [ids[0]], missing: [ids[1]] });
});

test('an edit looks up only its own dots, however many rows there are', async () => {
  const { proxy, data } = await setUp('Node');
  const rows = collection(data, notes);
  const insert = (prefix: string) =>
    data.batch(() => {
      for (let at = 0; at < 500; at++) void rows.insert({ id: prefix + at });
    });
  await insert('sent ');
  await data.synced();
  proxy.cut();
  await insert('unsent ');
  const unsent = unsentRows(data, notes);
  expect(unsent.get().size).toBe(500);
  void rows.update('sent 7', { title: 'Tea' });
  const [walk, records] = [vi.spyOn(Engine.prototype, 'walk'), vi.spyOn(Engine.prototype, 'records')];
  const ids = unsent.get();
  expect(ids.size).toBe(501);
  expect(walk.mock.results.flatMap(({ value }) => value)).toHaveLength(2);
  expect(records).not.toHaveBeenCalled();
  void rows.update('sent 7', { title: 'Mate' });
  expect(unsent.get()).toBe(ids);
});

test('a destroyed store marks nothing, and a wrong argument throws', async () => {
  const { proxy, data, stores } = await setUp('the leader tab');
  const seen = follow(data);
  expect(() => unsentRows(data, 'notes' as never)).toThrow(/defineCollection/);
  proxy.cut();
  await collection(data, notes).insert({ id: 'c' });
  await reaches(seen, ['c']);
  await stores[0]?.destroy({ isForced: true });
  await reaches(seen, []);
});
