/** A document whose row is deleted or purged concurrently: who lists it as unsaved, and when it is removed. */
import 'fake-indexeddb/auto';
import { afterEach, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import * as Y from 'yjs';
import { refusedActions } from '../../../../src/app/accounts/index.ts';
import { collection, defineCollection, defineRules, defineSchema } from '../../../../src/app/collections/index.ts';
import { HearsayProvider, refusedDocument, refusedPassages } from '../../../../src/app/documents/yjs.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { open as openPage } from '../../../../src/browser/open.ts';
import { generateKey, issueToken, type OpenOptions, type Store } from '../../../../src/index.ts';
import { openLeaf, openProxied } from '../../../support/features/files.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { afterEachTidy, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
afterEachTidy();
afterEach(() => void vi.restoreAllMocks());

const DAY_MS = 86_400_000;
const key = generateKey();
const tokenOf = (user: string): string => issueToken(key, { user, write: [''], ttlMs: 3 * DAY_MS });
const tasks = defineCollection('tasks', { title: '' }, { documents: ['body'] });
const BODY = 'tasks/a/body';

async function type(store: Store, word: string, at = BODY): Promise<void> {
  const provider = new HearsayProvider(store, at, new Y.Doc());
  const text = provider.doc.getText('text');
  text.insert(text.length, word);
  await provider.saved();
  provider.destroy();
}

function textOn(store: Store): string {
  const provider = new HearsayProvider(store, BODY, new Y.Doc());
  const text = provider.doc.getText('text').toJSON();
  provider.destroy();
  return text;
}

const listedOn = (store: Store) => refusedActions(store, [tasks]).get();
const listedAsUnsaved = (store: Store, at = BODY) => refusedDocument(store, at)?.getText('text').toJSON();
const dismissOn = (store: Store) => refusedActions(store, [tasks]).dismiss(listedOn(store)[0]!.id);
const isEmpty = (store: Store): boolean => [...store.keys()].length === 0;

/** Bob has written the task and its text. `proxy` can cut off everybody else. */
async function setUp(validate?: OpenOptions['validate']) {
  const { member, proxy } = await openProxied({ key, validate });
  const bob = await openLeaf(`ws://127.0.0.1:${member.port}`, { token: tokenOf('bob') });
  await collection(bob, tasks).insert({ id: 'a' });
  await type(bob, 'Tea');
  await bob.synced();
  const openUser = async (user: string): Promise<Store> => {
    const store = await openLeaf(proxy.url, { token: tokenOf(user) });
    collection(store, tasks);
    return store;
  };
  const remove = async (): Promise<void> => {
    await collection(bob, tasks).delete('a');
    await until(() => !member.has('tasks/a'));
  };
  return { member, proxy, bob, openUser, remove };
}

test.each(['Node', 'a follower tab'])(
  'in %s, the editor gets all of it back, and dismissing hides it',
  async (where) => {
    const { member, proxy, bob, openUser, remove } = await setUp();
    const openTab = async (): Promise<Store> => {
      const tab = await openPage({ name: 'orphan documents', join: [proxy.url], token: tokenOf('ann') });
      later(() => tab.close());
      return tab;
    };
    const ann = where === 'Node' ? await openUser('ann') : await openTab().then(openTab);
    const hers = collection(ann, tasks);
    await until(() => ann.has(BODY));
    proxy.cut();
    await type(ann, ' and cake');
    await remove();
    proxy.mend();
    await until(() => listedOn(ann).length > 0);
    const owner = { collection: 'tasks', prefix: '', id: 'a', name: 'body' };
    expect(listedOn(ann)).toMatchObject([{ documents: [{ key: BODY, kind: 'edit', owner }], missingCount: 0 }]);
    expect([listedAsUnsaved(ann), listedOn(bob), hers.get('a')]).toEqual(['Tea and cake', [], undefined]);
    await dismissOn(ann);
    await until(() => isEmpty(member) && isEmpty(ann));
    expect(listedOn(ann)).toEqual([]);
  },
);

test('an edit that reaches the member before the delete is listed as unsaved too', async () => {
  const { member, proxy, bob, openUser } = await setUp();
  const ann = await openUser('ann');
  proxy.cut();
  await collection(ann, tasks).delete('a');
  await type(bob, ' and cake');
  await bob.synced();
  proxy.mend();
  await until(() => listedOn(bob).length > 0);
  expect(listedAsUnsaved(bob)).toBe('Tea and cake');
  await bob.synced();
  await dismissOn(bob);
  await until(() => isEmpty(member));
  expect(listedOn(ann)).toEqual([]);
});

test('a device that gets the delete before it uses the collection lists its edit', async () => {
  const { proxy, remove } = await setUp();
  const dir = temporaryDir();
  const openAnn = () => openStore({ dir, role: 'leaf', join: [proxy.url], token: tokenOf('ann') });
  let ann = await openAnn();
  await ann.synced();
  proxy.cut();
  await type(ann, ' and cake');
  await ann.close();
  await remove();
  proxy.mend();
  ann = await openAnn();
  await until(() => !ann.has('tasks/a'));
  const hers = collection(ann, tasks);
  await until(() => listedOn(ann).length > 0);
  expect([listedAsUnsaved(ann), hers.get('a')]).toEqual(['Tea and cake', undefined]);
});

test.each(['edit', 'delete'])('with rules, the editor gets one item if the %s arrives first', async (first) => {
  const allow = (): boolean => true;
  const rules = defineRules(defineSchema({ tasks }), { tasks: { insert: allow, update: allow, delete: allow } });
  const { member, proxy, bob, openUser } = await setUp(rules);
  const ann = await openUser('ann');
  const [editor, deleter] = first === 'edit' ? [bob, ann] : [ann, bob];
  proxy.cut();
  await type(editor, ' and cake');
  await collection(deleter, tasks).delete('a');
  await bob.synced();
  proxy.mend();
  await until(() => listedOn(editor).length > 0);
  for (const each of [deleter, editor, editor]) await each.synced();
  expect([listedOn(editor).length, listedOn(deleter)]).toEqual([1, []]);
  // The second item of the document may be listed a moment later.
  await until(() => {
    if (listedOn(editor).length > 0) void dismissOn(editor);
    return isEmpty(member) && listedOn(editor).length === 0;
  });
});

test('a repeated delete leaves a document that is listed as unsaved', async () => {
  const { member, proxy, bob, openUser, remove } = await setUp();
  const ann = await openUser('ann');
  proxy.cut();
  await type(ann, ' and cake');
  await remove();
  proxy.mend();
  await until(() => listedAsUnsaved(ann) === 'Tea and cake' && bob.has(BODY));
  await collection(bob, tasks).delete('a');
  expect([bob.has(BODY), member.has(BODY)]).toEqual([true, true]);
});

test('an open editor sees the delete and the restore, and writes no deleted text again', async () => {
  const { member, bob, openUser, remove } = await setUp();
  const ann = await openUser('ann');
  const provider = new HearsayProvider(ann, BODY, new Y.Doc());
  later(() => provider.destroy());
  const deleted = new Promise<void>((resolve) => provider.on('deleted', resolve));
  await remove();
  await deleted;
  provider.doc.getText('text').insert(3, ' and cake');
  await provider.saved();
  await until(() => listedAsUnsaved(ann) === 'Tea and cake' && member.has(BODY));
  expect(textOn(member)).toBe('');
  await dismissOn(ann);
  await until(() => isEmpty(member) && isEmpty(bob));
  await collection(bob, tasks).restore('a');
  await type(bob, '!');
  await until(() => provider.doc.getText('text').toJSON() === 'Tea and cake!');
  provider.doc.getText('text').insert(0, 'Hot ');
  await until(() => textOn(member) === 'Hot Tea and cake!');
  expect(listedOn(ann)).toEqual([]);
});

test('a late edit stays listed, and an open editor stops, if a new row has the id', async () => {
  const { member, proxy, bob, openUser, remove } = await setUp();
  const ann = await openUser('ann');
  const provider = new HearsayProvider(ann, BODY, new Y.Doc());
  later(() => provider.destroy());
  provider.on('error', () => {});
  proxy.cut();
  provider.doc.getText('text').insert(3, ' and cake');
  await provider.saved();
  await remove();
  await collection(bob, tasks).insert({ id: 'a', title: 'New' });
  proxy.mend();
  await until(() => collection(ann, tasks).get('a')?.title === 'New' && listedAsUnsaved(ann) === 'Tea and cake');
  provider.doc.getText('text').insert(0, 'Hot ');
  await expect(provider.saved()).rejects.toMatchObject({ code: 'WriteRefused' });
  await ann.synced();
  expect([textOn(member), listedAsUnsaved(ann)]).toEqual(['', 'Hot Tea and cake']);
});

test('a purge erases the old text of a listed document, and leaves what its editor has typed', async () => {
  const { member, proxy, bob, openUser, remove } = await setUp();
  const ann = await openUser('ann');
  proxy.cut();
  await type(ann, ' and cake');
  await remove();
  proxy.mend();
  await until(() => listedAsUnsaved(ann) === 'Tea and cake');
  await collection(bob, tasks).purge('a');
  await until(() => listedAsUnsaved(ann) === '');
  await ann.synced();
  expect([refusedPassages(ann, BODY), textOn(member)]).toEqual([[' and cake'], '']);
  await dismissOn(ann);
  await until(() => isEmpty(member));
});

test('the item disappears if the row returns', async () => {
  const { proxy, bob, openUser, remove } = await setUp();
  const [ann, history] = [await openUser('ann'), undoHistory(bob)];
  proxy.cut();
  await type(ann, ' and cake');
  await remove();
  proxy.mend();
  await until(() => listedOn(ann).length > 0);
  await history.undo();
  await until(() => listedOn(ann).length === 0);
  expect([ann.has('tasks/a'), ann.has(BODY)]).toEqual([true, true]);
});

test('one editor does not remove what another has yet to get back', async () => {
  const { member, proxy, openUser, remove } = await setUp();
  const [ann, cat] = [await openUser('ann'), await openUser('cat')];
  proxy.cut();
  await Promise.all([type(ann, ' and cake'), type(cat, ' and milk')]);
  await remove();
  proxy.mend();
  await until(() => [ann, cat].every((each) => listedAsUnsaved(each)?.length === 'Tea and cake and milk'.length));
  for (const each of [ann, cat, ann]) await each.synced();
  await dismissOn(ann);
  await collection(ann, tasks).insert({ id: 'probe' });
  await until(() => cat.has('tasks/probe'));
  expect([listedOn(ann), listedAsUnsaved(cat), member.has(BODY)]).toEqual([[], expect.stringContaining('milk'), true]);
});

test('a document that is written before its row waits a day for it', async () => {
  const { member, openUser, remove } = await setUp();
  await remove();
  const ann = await openUser('ann');
  await type(ann, 'Draft', 'tasks/new/body');
  // This one shows that the device has looked at the first.
  await collection(ann, tasks).insert({ id: 'probe' });
  await collection(ann, tasks).delete('probe');
  await type(ann, 'Late', 'tasks/probe/body');
  await until(() => listedOn(ann).length > 0);
  expect(listedOn(ann).flatMap(({ documents }) => documents.map(({ key }) => key))).toEqual(['tasks/probe/body']);
  const realNow = Date.now;
  vi.spyOn(Date, 'now').mockImplementation(() => realNow() + DAY_MS);
  await until(() => listedOn(ann).length === 2);
  expect([listedAsUnsaved(ann, 'tasks/new/body'), member.has('tasks/new/body')]).toEqual(['Draft', true]);
});
