/** The data besides records that a page's tabs drop when the token stops covering a prefix. */
import 'fake-indexeddb/auto';
import { describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import * as Y from 'yjs';
import { open } from '../../../../src/browser/open.ts';
import { collection, defineCollection } from '../../../../src/app/collections/index.ts';
import { HearsayProvider } from '../../../../src/app/documents/yjs.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { PageDatabase, resultOf } from '../../../../src/app/files/page-database.ts';
import { generateKey, issueToken, type Store } from '../../../../src/index.ts';
import { live, undoHistory } from '../../../../src/app/live/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { contentsOf, openProxied } from '../../../support/features/files.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { FakeLocks } from '../../../support/browser/locks.ts';
import { afterEachTidy, later, until } from '../../../support/stores.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
vi.stubGlobal('navigator', { locks: new FakeLocks() });
afterEachTidy();

const key = generateKey();
let pageCount = 0;

describe.each(['the leader', 'a follower'])('in %s', (role) => {
  async function setUp() {
    const { member, proxy } = await openProxied({ key });
    const name = `lost rights ${++pageCount}`;
    let token = issueToken(key, { user: 'a', write: ['a/', 'team/'] });
    const newTab = async (): Promise<Store> => {
      const tab = await open({ name, join: [proxy.url], user: 'a', token: () => token });
      later(() => tab.close());
      return tab;
    };
    if (role !== 'the leader') await newTab();
    const tab = await newTab();
    await tab.synced();
    /** Goes offline, and leaves the user `read` besides the own prefix. */
    const lose = async (read: string[] = []): Promise<void> => {
      proxy.cut();
      token = issueToken(key, { user: 'a', write: ['a/'], read });
      await tab.renewToken();
      await until(() => tab.status().signIn?.write.length === 1);
    };
    const database = new PageDatabase(name);
    later(() => database.close());
    const keysWithBlocks = async (): Promise<string[]> => {
      const all = await database.run('read', ({ blocks }) => resultOf<[string][]>(blocks.getAllKeys()));
      return [...new Set(all.map(([name]) => name.slice(32)))].sort();
    };
    return { member, proxy, tab, lose, keysWithBlocks };
  }

  test('cached and prefetched files are removed at once', async () => {
    const { member, tab, lose, keysWithBlocks } = await setUp();
    const keys = ['a/own', 'team/pinned', 'team/read'];
    for (const key of keys) await filesOf(member).put(key, contentsOf(10));
    await until(() => keys.every((key) => tab.has(key)));
    const files = filesOf(tab);
    await Promise.all([files.get('a/own'), files.prefetch('team/pinned'), files.get('team/read')]);
    expect(await keysWithBlocks()).toEqual(keys);
    await lose();
    await eventually(async () => expect(await keysWithBlocks()).toEqual(['a/own']));
  });

  test('a file that was never uploaded stays until the app deletes it', async () => {
    const { proxy, tab, lose, keysWithBlocks } = await setUp();
    const files = filesOf(tab);
    proxy.cut();
    await files.put('team/draft', contentsOf(10));
    await lose();
    proxy.mend();
    await expect(files.uploaded()).rejects.toMatchObject({ code: 'NotPermitted' });
    expect((await files.get('team/draft'))?.size).toBe(10);
    await files.delete('team/draft');
    expect([await files.list(), await keysWithBlocks()]).toEqual([[], []]);
    await expect(files.delete('team/draft')).rejects.toMatchObject({ code: expect.stringMatching(/NotPerm|Outside/) });
    await eventually(() => tab.destroy());
  });

  test.each([[[]], [['team/']]])('the undo history drops the steps there, with %j still readable', async (read) => {
    const { member, tab, lose } = await setUp();
    await member.register('team/plan').set('secret');
    await until(() => tab.has('team/plan'));
    const history = undoHistory(tab, { groupMs: 0 });
    await tab.register('a/k').set(1);
    await tab.register('team/plan').delete();
    await tab.register('team/other').set(2);
    await history.undo();
    await lose(read);
    await until(() => !history.canRedo.get());
    await history.undo();
    expect([tab.has('a/k'), history.canUndo.get()]).toEqual([false, false]);
  });

  test('an open document is evicted without reporting a delete, and the cluster keeps it', async () => {
    const { member, proxy, tab, lose } = await setUp();
    const [doc, deleted] = [new Y.Doc(), vi.fn()];
    const provider = new HearsayProvider(tab, 'team/doc', doc);
    provider.on('deleted', deleted);
    doc.getText().insert(0, 'secret');
    await tab.synced();
    // With an edit that no member has acknowledged, the document would stop instead.
    await until(() => member.has('team/doc') && tab.status().leaf?.onlyHere === 0);
    await lose();
    proxy.mend();
    await tab.synced();
    await until(() => !tab.has('team/doc'));
    expect(deleted).not.toHaveBeenCalled();
    provider.destroy();
    await tab.synced();
    expect([tab.has('team/doc'), member.has('team/doc')]).toEqual([false, true]);
  });

  test('live values, collections and queries become empty', async () => {
    const { member, tab, lose } = await setUp();
    const todos = defineCollection('team/todos', { done: false });
    const { id } = collection(member, todos).insert({});
    const rows = collection(tab, todos);
    const [keys, query, unwatched] = [live(tab, 'team/'), rows.query({}), live(tab.map(`team/todos/${id}`))];
    const seen: number[] = [];
    later(query.subscribe((all) => seen.push(all.length)));
    await until(() => keys.get().length === 1 && seen.at(-1) === 1);
    expect(JSON.stringify(unwatched.get())).toContain(id);
    await lose();
    await until(() => seen.at(-1) === 0);
    expect([keys.get(), rows.get(id), unwatched.get()]).toEqual([[], undefined, {}]);
  });
});
