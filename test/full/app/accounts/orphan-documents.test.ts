/** A document whose row is deleted or purged concurrently: who lists it as unsaved, and when it is removed. */
import 'fake-indexeddb/auto';
import { afterEach, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import * as Y from 'yjs';
import { keyPrefix, typed } from '../../../../crdts/encoding/path.ts';
import { ID_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { eraserOf } from '../../../../src/api/http/data/rows/cascade.ts';
import { refusedActions } from '../../../../src/app/accounts/index.ts';
import { collection, defineCollection, defineRules, defineSchema, ref } from '../../../../src/app/collections/index.ts';
import { outlineOf } from '../../../../src/app/collections/schema-description/outline.ts';
import { HearsayProvider, refusedDocument } from '../../../../src/app/documents/yjs.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import { open as openPage } from '../../../../src/browser/open.ts';
import { NODES } from '../../../../src/core/cluster/node-record.ts';
import { Catalog } from '../../../../src/core/schema/catalog.ts';
import { eraseCascade } from '../../../../src/core/schema/row-changes.ts';
import { generateKey, issueToken, type OpenOptions, type Store } from '../../../../src/index.ts';
import { openLeaf, openProxied } from '../../../support/features/files.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { afterEachTidy, later, openStore, temporaryDir, until } from '../../../support/stores.ts';
import { clockFrom } from '../../../../crdts/causality/clock.ts';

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
  'in %s, the editor gets all of it back, and dismissing removes it',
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

test('a device that gets the delete before it uses the collection needs no tombstone', async () => {
  const { member, proxy, remove } = await setUp();
  const dir = temporaryDir();
  const openAnn = () => openStore({ dir, role: 'leaf', join: [proxy.url], token: tokenOf('ann') });
  let ann = await openAnn();
  await ann.synced();
  proxy.cut();
  await type(ann, ' and cake');
  await ann.close();
  await remove();
  const id = typed(keyPrefix('tasks/a'), 'map') + ID_SUFFIX;
  await until(() => hostOf(member).entries(id).length === 0);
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

test.each(['in the app', 'over HTTP'])(
  'a repeated delete %s leaves a document that is listed as unsaved',
  async (how) => {
    const { member, proxy, bob, openUser, remove } = await setUp();
    const ann = await openUser('ann');
    proxy.cut();
    await type(ann, ' and cake');
    await remove();
    proxy.mend();
    await until(() => listedOn(ann).length > 0 && listedAsUnsaved(ann) === 'Tea and cake' && bob.has(BODY));
    if (how === 'in the app') await collection(bob, tasks).delete('a');
    else {
      const catalog = new Catalog([{ description: outlineOf(tasks) }]);
      const deleted = new Map([['tasks/a', { collection: catalog.collection('tasks')!, id: 'a' }]]);
      await member.batch(() => eraseCascade(eraserOf(hostOf(member)), deleted, []));
    }
    expect([bob.has(BODY), member.has(BODY)]).toEqual([true, true]);
  },
);

/** Returns the keys of the listed documents, once the device has looked at all earlier ones. */
async function listedKeysOn(store: Store): Promise<string[]> {
  const probe = 'tasks/probe/body';
  const keys = () => listedOn(store).flatMap(({ documents }) => documents.map(({ key }) => key));
  await collection(store, tasks).insert({ id: 'probe' });
  await collection(store, tasks).delete('probe');
  await type(store, 'Late', probe);
  await until(() => keys().includes(probe));
  return keys().filter((key) => key !== probe);
}

test("dismissing removes a member's chunks, although its node record arrived after them", async () => {
  const { member, proxy, openUser, remove } = await setUp();
  const ann = await openUser('ann');
  const { engine } = hostOf(ann).context!.observed!;
  proxy.cut();
  await type(ann, ' and cake');
  await remove();
  await type(member, 'Milk');
  const records = engine.records.bind(engine);
  const spy = vi.spyOn(engine, 'records');
  spy.mockImplementation((start, end, ...rest) => records(start, start === NODES ? start : end, ...rest));
  proxy.mend();
  await until(() => listedOn(ann).length > 0 && listedAsUnsaved(ann)?.includes('Milk') === true);
  spy.mockRestore();
  await ann.synced();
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

test.each(['projects/p/body', 'notes/n/body'])('a purge that waits leaves a late edit of %s', async (at) => {
  const options = { documents: ['body'] };
  const projects = defineCollection('projects', {}, { ...options, trash: { retentionMs: DAY_MS } });
  const notes = defineCollection('notes', { project: ref(projects, { onDelete: 'cascade' }) }, options);
  const { member, proxy } = await openProxied({ key });
  const bob = await openLeaf(`ws://127.0.0.1:${member.port}`, { token: tokenOf('bob') });
  await collection(bob, projects).insert({ id: 'p' });
  await collection(bob, notes).insert({ id: 'n', project: 'p' });
  for (const each of ['projects/p/body', 'notes/n/body']) await type(bob, 'Tea', each);
  await bob.synced();
  const dir = temporaryDir();
  const openAnn = () => openStore({ dir, role: 'leaf', join: [proxy.url], token: tokenOf('ann') });
  let ann = await openAnn();
  await ann.synced();
  proxy.cut();
  await type(ann, ' and cake', at);
  await collection(bob, projects).delete('p');
  await collection(bob, projects).purge('p');
  await until(() => member.map('projects/p').has('~purged'));
  proxy.mend();
  // A restore of the document is written while the first call waits.
  for (const _ of [1, 2]) await ann.synced();
  await ann.close();
  // The member gets to know the schema only now.
  collection(member, projects);
  await until(() => !member.has('projects/p') && !member.has('notes/n'));
  expect([...member.keys()]).toEqual([at]);
  ann = await openAnn();
  collection(ann, projects);
  await until(() => listedOn(ann).length > 0);
  expect([listedAsUnsaved(ann, at), listedOn(bob)]).toEqual(['Tea and cake', []]);
  await dismissOn(ann);
  await until(() => isEmpty(member));
});
