/** An edit that meets the delete of its row is listed as unsaved, once, and nothing else is. */
import 'fake-indexeddb/auto';
import { describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import * as Y from 'yjs';
import { refusedActions, refusedWrites } from '../../../../src/app/accounts/index.ts';
import {
  collection,
  counter,
  defineCollection,
  readRows,
  rowRules,
  schemaRule,
  set,
} from '../../../../src/app/collections/index.ts';
import { HearsayProvider } from '../../../../src/app/documents/yjs.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import { Client } from '../../../../src/api/client/index.ts';
import { open as openPage } from '../../../../src/browser/open.ts';
import { Upload } from '../../../../src/core/sync/upload/upload.ts';
import { generateKey, issueToken, type OpenOptions, type Store } from '../../../../src/index.ts';
import { openLeaf, openProxied } from '../../../support/features/files.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { spacesOption } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, openStore, QUICK, temporaryDir, until } from '../../../support/stores.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
afterEachTidy();

const key = generateKey();
const projects = defineCollection('projects', { name: '' });
const tasks = defineCollection('tasks', { project: '', title: '', votes: counter(), tags: set<string>() });
const rowsOf = (store: Store) => collection(store, tasks);
const actionsOf = (store: Store) => refusedActions(store, [projects, tasks]);
const listedOn = (store: Store) =>
  actionsOf(store)
    .get()
    .flatMap(({ rows, writes, documents }) => [...rows.map(({ values }) => values), ...writes, ...documents]);
const yes = (): boolean => true;
const EDIT = { title: 'an hour of notes', votes: { add: 2 }, tags: { add: ['late'] } };
const RULES = {
  'no rules': undefined,
  'a plain rule': schemaRule(tasks),
  rowRules: rowRules(tasks, { insert: yes, update: yes, delete: yes }),
};
let pageCount = 0;

async function openFollower(options: OpenOptions): Promise<Store> {
  const name = `deleted rows ${pageCount++}`;
  const tabs = [await openPage({ name, ...options }), await openPage({ name, ...options })] as const;
  for (const tab of tabs) later(() => tab.close());
  return tabs[1];
}

/** Ann has inserted the rows a and b, and is offline. All stores show the collection, and so clear leftovers away. */
async function setUp(validate?: OpenOptions['validate'], place = 'Node') {
  const { member, proxy } = await openProxied({ key, validate, pace: QUICK, spaces: spacesOption() });
  const space = place === 'a named space' ? 'team' : undefined;
  if (space) await member.spaces.enable({ copies: 1 });
  const as = (user: string) => ({
    space,
    token: issueToken(key, { user, write: [''], spaces: [{ name: 'team', mode: 'write' }] }),
  });
  const [options, dir] = [{ ...as('ann'), join: [proxy.url] }, temporaryDir()];
  const openAnn = () =>
    place === 'a follower tab' ? openFollower(options) : openStore({ ...options, dir, role: 'leaf' });
  const ann = await openAnn();
  const hub = space ? ((await member.space(space)) as unknown as Store) : member;
  for (const store of [hub, ann])
    rowsOf(store)
      .query()
      .subscribe(() => {});
  for (const id of ['a', 'b']) await rowsOf(ann).insert({ id, title: 'old', votes: 5, tags: ['old'] });
  await ann.synced();
  proxy.cut();
  const reconnect = async (store = ann): Promise<void> => {
    proxy.mend();
    await store.synced();
  };
  const downloadOnly = async (): Promise<() => void> => {
    const held = vi.spyOn(Upload.prototype, 'advance').mockReturnValue(false);
    later(() => held.mockRestore());
    proxy.mend();
    await until(() => rowsOf(ann).get('a') === undefined);
    proxy.cut();
    return () => held.mockRestore();
  };
  const dirs = { bob: temporaryDir(), cat: temporaryDir() };
  const openOnline = (user: keyof typeof dirs = 'bob') =>
    openLeaf(`ws://127.0.0.1:${member.port}`, { ...as(user), storage: undefined, dir: dirs[user] });
  return { hub, ann, proxy, openAnn, openOnline, reconnect, downloadOnly };
}

const isCleared = (store: Store): boolean => Object.keys(store.map('tasks/a').toObject()).length === 0;

describe.each(Object.entries(RULES))('with %s', (_, validate) => {
  test.each(['Node', 'a follower tab', 'a named space'])('the values are listed once in %s', async (place) => {
    const { hub, ann, reconnect } = await setUp(validate, place);
    await rowsOf(ann).update('a', EDIT);
    await rowsOf(ann).update('b', { title: 'stands' });
    await rowsOf(hub).delete('a');
    await reconnect();
    expect(listedOn(ann)).toEqual([EDIT]);
    const [action] = actionsOf(ann).get();
    expect(action).toMatchObject({ reason: expect.stringContaining('deleted'), rows: [{ id: 'a', kind: 'update' }] });
    if (place === 'Node') await until(() => ann.status().device?.refused === refusedWrites(ann).get().length);
    await expect(ann.destroy()).rejects.toMatchObject({ code: 'WritesUnsent' });
    await actionsOf(ann).dismiss(action!.id);
    await until(() => hub.map('tasks/a').get('title') === undefined);
    await ann.synced();
    expect([listedOn(ann), rowsOf(hub).get('b')?.title]).toEqual([[], 'stands']);
  });

  test('the download comes first, and the device restarts before and after its upload', async () => {
    const { hub, ann, openAnn, reconnect, downloadOnly } = await setUp(validate);
    await rowsOf(ann).update('a', EDIT);
    await rowsOf(hub).delete('a');
    const release = await downloadOnly();
    await ann.close();
    release();
    for (const expected of [[EDIT], []]) {
      const again = await openAnn();
      await reconnect(again);
      expect(listedOn(again)).toEqual(expected);
      for (const { id } of actionsOf(again).get()) await actionsOf(again).dismiss(id);
      await again.close();
    }
  });

  test('the user inserts the id again before the upload', async () => {
    const { hub, ann, reconnect, downloadOnly } = await setUp(validate);
    await rowsOf(ann).update('a', EDIT);
    await rowsOf(hub).delete('a');
    (await downloadOnly())();
    await rowsOf(ann).insert({ id: 'a', title: 'new' });
    await reconnect();
    expect([listedOn(ann), rowsOf(hub).get('a')?.title]).toEqual([[EDIT], 'new']);
  });

  test('the upload comes first, and the others leave the values until their writer has the delete', async () => {
    const { hub, ann, openOnline, reconnect } = await setUp(validate);
    const bob = await openOnline();
    rowsOf(bob)
      .query()
      .subscribe(() => {});
    await rowsOf(ann).delete('a');
    await rowsOf(bob).update('a', EDIT);
    await bob.synced();
    await bob.close();
    await reconnect();
    await ann.synced();
    const again = await openOnline();
    expect([listedOn(again), listedOn(ann)]).toEqual([[EDIT], []]);
    rowsOf(again).query().get();
    await until(() => isCleared(hub));
  });

  test.each([false, true])('an undo before the upload lets the edit stand (delete seen: %s)', async (isSeen) => {
    const { hub, ann, reconnect, downloadOnly } = await setUp(validate);
    const history = undoHistory(hub);
    const counts: number[] = [];
    actionsOf(ann).subscribe(({ length }) => counts.push(length));
    await rowsOf(ann).update('a', EDIT);
    await rowsOf(hub).delete('a');
    if (isSeen) (await downloadOnly())();
    await history.undo();
    await reconnect();
    await ann.synced();
    expect([listedOn(ann), counts.filter(Boolean)]).toEqual([[], []]);
    expect(rowsOf(hub).get('a')).toMatchObject({ title: EDIT.title, votes: 7, tags: ['late', 'old'] });
  });
});

async function type(store: Store, at: string, text: string): Promise<void> {
  const provider = new HearsayProvider(store, at, new Y.Doc());
  provider.doc.getText().insert(0, text);
  await provider.saved();
  provider.destroy();
}

function textAt(store: Store, at: string): string {
  const doc = new Y.Doc();
  new HearsayProvider(store, at, doc).destroy();
  return doc.getText().toJSON();
}

test('the rest of the batch and a document under the row stand, and are not listed', async () => {
  const { hub, ann, reconnect } = await setUp();
  await ann.batch(() => ['a', 'b'].forEach((id) => void rowsOf(ann).update(id, { title: `new ${id}` })));
  await type(ann, 'tasks/a/body', 'text');
  await rowsOf(hub).delete('a');
  await reconnect();
  expect(listedOn(ann)).toEqual([{ title: 'new a' }]);
  expect([rowsOf(hub).get('b')?.title, textAt(hub, 'tasks/a/body')]).toEqual(['new b', 'text']);
});

test('two editors each get their own values, until an undo brings those back', async () => {
  const { ann, openOnline, reconnect, hub } = await setUp();
  const editors = [await openOnline(), await openOnline('cat')];
  const history = undoHistory(ann);
  await rowsOf(ann).delete('a');
  const edits = [EDIT, { project: 'x', votes: { add: 3 } }];
  for (const [i, store] of editors.entries()) await rowsOf(store).update('a', edits[i]!);
  for (const store of editors) await store.synced();
  await reconnect();
  await expect.poll(() => editors.map(listedOn)).toEqual(edits.map((edit) => [edit]));
  await history.undo();
  await expect.poll(() => editors.map(listedOn)).toEqual([[], []]);
  expect(rowsOf(hub).get('a')).toMatchObject({ title: EDIT.title, project: 'x', votes: 10 });
});

describe.each(['a member', 'Node', 'a follower tab', 'HTTP'])('before its writer has the delete, on %s', (place) => {
  /** Bob's edit is accepted, and he leaves. Ann's delete has not seen it. */
  async function hideEdit() {
    const { hub, ann, openOnline, reconnect } = await setUp(RULES.rowRules, place);
    const bob = await openOnline();
    await rowsOf(ann).delete('a');
    await rowsOf(bob).update('a', { ...EDIT, project: 'roof' });
    await bob.synced();
    await bob.close();
    await reconnect();
    await until(() => ann.map('tasks/a').get('title') === EDIT.title);
    const client = new Client(`http://127.0.0.1:${hub.port}`, { token: issueToken(key, { user: 'cat', write: [''] }) });
    const rows = place === 'HTTP' ? collection(client, tasks) : rowsOf(place === 'a member' ? hub : ann);
    return { hub, ann, client, rows, openOnline };
  }

  test('a second delete leaves the edit to be listed as unsaved', async () => {
    const { ann, rows, openOnline } = await hideEdit();
    await rows.delete('a');
    await ann.synced();
    const bob = await openOnline();
    await expect.poll(() => listedOn(bob)).toEqual([{ ...EDIT, project: 'roof' }]);
  });

  if (place === 'HTTP')
    test('so do a delete in a batch, and one of the map', async () => {
      const { hub, client } = await hideEdit();
      await client.batch([collection(client, tasks).toDelete('a')]);
      expect(hub.map('tasks/a').get('title')).toBe(EDIT.title);
      await client.map('tasks/a').clear();
      expect(hub.map('tasks/a').get('title')).toBe(EDIT.title);
    });

  test('an insert of the id is concurrent with the edit', async () => {
    const { ann, rows, openOnline } = await hideEdit();
    await rows.insert({ id: 'a', title: 'new', votes: 1 });
    await ann.synced();
    const bob = await openOnline();
    await expect
      .poll(() => rowsOf(bob).get('a'))
      .toEqual({ id: 'a', project: 'roof', title: 'new', votes: 3, tags: ['late'] });
    expect([bob.map('tasks/a').field('title').register().conflicts(), listedOn(bob)]).toEqual([
      ['new', EDIT.title],
      [],
    ]);
  });
});

test('an edit is not saved while a delete that the member has is still on its way', async () => {
  const { hub, ann, proxy } = await setUp();
  const write = rowsOf(ann).update('a', EDIT);
  await Promise.all(Array.from({ length: 300 }, (_, i) => hub.register(`filler/${i}`).set('x'.repeat(20_000))));
  await rowsOf(hub).delete('a');
  const receipt = await write;
  proxy.mend();
  await receipt.replicated({ copies: 1 });
  await expect(ann.device.saved()).rejects.toMatchObject({ code: 'WritesUnsent' });
  expect(listedOn(ann)).toEqual([EDIT]);
});

test('a writer that may only read by then still gets its edit back', async () => {
  const { hub, ann, reconnect } = await setUp();
  const [url, dir] = [`ws://127.0.0.1:${hub.port}`, temporaryDir()];
  const openBob = (rights: object) =>
    openLeaf(url, { token: issueToken(key, { user: 'bob', ...rights }), storage: undefined, dir });
  const bob = await openBob({ write: [''] });
  await rowsOf(ann).delete('a');
  await rowsOf(bob).update('a', EDIT);
  await bob.synced();
  await bob.close();
  await reconnect();
  const again = await openBob({ read: [''] });
  await expect.poll(() => listedOn(again)).toEqual([EDIT]);
});

test('a member removes the values of a leaf that has stayed away for 30 days, a minute after it finds them in a purged row', async () => {
  const { hub, ann, openOnline, reconnect } = await setUp();
  const bob = await openOnline();
  await rowsOf(ann).delete('a');
  await rowsOf(bob).update('a', EDIT);
  await bob.synced();
  await bob.close();
  vi.spyOn(hostOf(hub), 'nowMs').mockReturnValue(Date.now() + 31 * 86_400_000);
  const timers = vi.spyOn(globalThis, 'setTimeout');
  later(() => timers.mockRestore());
  const grace = () => timers.mock.calls.find(([{ name }, ms]) => name === 'end' && ms === 60_000)?.[0];
  await reconnect();
  await new Promise(setImmediate);
  expect(grace()).toBeUndefined();
  await rowsOf(hub).purge('a', { force: true });
  await until(() => grace() !== undefined);
  expect(isCleared(hub)).toBe(false);
  grace()?.();
  await until(() => isCleared(hub));
});

test.each([1, 1_000])('a delete that has seen the edit of %i tags lists nothing', async (length) => {
  const { hub, ann, reconnect } = await setUp();
  for (const id of ['a', 'b'])
    await rowsOf(ann).update(id, { title: 'seen', tags: Array.from({ length }, (_, i) => `${i}`) });
  await reconnect();
  await rowsOf(hub).delete('a');
  await rowsOf(ann).delete('b');
  await until(() => isCleared(ann));
  await ann.synced();
  expect(listedOn(ann)).toEqual([]);
});

test('a delete in slices never shows the row as a problem', async () => {
  const { hub, ann, reconnect } = await setUp();
  await rowsOf(ann).update('a', { tags: Array.from({ length: 3_000 }, (_, i) => `${i}`) });
  await reconnect();
  const problems: unknown[] = [];
  rowsOf(ann).problems.subscribe((each) => problems.push(...each.map(({ issues }) => issues)));
  await rowsOf(hub).delete('a');
  await until(() => isCleared(ann));
  expect(problems).toEqual([]);
});

test('rules keep out orphans and double names, and all that work is listed as unsaved', async () => {
  const { hub, ann, proxy, reconnect } = await setUp([
    rowRules(projects, {
      update: yes,
      insert: ({ after, reader }) => !readRows(reader, projects).find(({ name }) => name === after.name),
      delete: ({ id, reader, action }) =>
        action === 'restore' || !readRows(reader.after, tasks).find(({ project }) => project === id),
    }),
    rowRules(tasks, {
      update: yes,
      delete: yes,
      insert: ({ after, reader }) => after.project === '' || readRows(reader.after, projects).has(after.project),
    }),
  ]);
  const projectsOf = (store: Store) => collection(store, projects);
  const remove = (store: Store, id: string) =>
    store.batch(() => {
      void rowsOf(store).delete(`${id}1`);
      void projectsOf(store).delete(id);
      for (const under of [...store.keys(`projects/${id}/`)]) void store.delete(under);
    });
  for (const id of ['roof', 'yard', 'shed']) {
    await projectsOf(ann).insert({ id, name: id });
    await rowsOf(ann).insert({ id: `${id}1`, project: id });
  }
  await type(ann, 'projects/shed/plan', 'ten pages');
  await reconnect();
  proxy.cut();
  await rowsOf(ann).update('roof1', { title: 'notes' });
  await rowsOf(ann).insert({ project: 'roof', title: 'late child' });
  await remove(hub, 'roof');
  await remove(ann, 'yard');
  await rowsOf(hub).insert({ id: 'yard2', project: 'yard' });
  await projectsOf(ann).insert({ id: 'hers', name: 'Pond' });
  await rowsOf(ann).insert({ project: 'hers', title: 'child of a double' });
  await projectsOf(hub).insert({ id: 'theirs', name: 'Pond' });
  await reconnect();
  expect(listedOn(ann)).toMatchObject([
    { title: 'notes' },
    { title: 'late child' },
    {},
    {},
    { name: 'Pond' },
    { title: 'child of a double' },
  ]);

  const history = undoHistory(ann);
  await remove(ann, 'shed');
  await ann.synced();
  await history.undo();
  await ann.synced();
  for (const store of [hub, ann]) {
    expect(projectsOf(store).query().ids.get()).toEqual(['shed', 'theirs', 'yard']);
    expect(rowsOf(store).query().ids.get()).toEqual(['a', 'b', 'shed1', 'yard1', 'yard2']);
    expect(textAt(store, 'projects/shed/plan')).toBe('ten pages');
  }
});
