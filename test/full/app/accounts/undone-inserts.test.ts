/** The undo of an insert deletes the row. What others have saved under it meanwhile is listed as unsaved. */
import { describe, expect, test } from 'vitest';
import * as Y from 'yjs';
import { explainRow, refusedActions, saveAgain } from '../../../../src/app/accounts/index.ts';
import { collection, defineCollection, ref, rowRules } from '../../../../src/app/collections/index.ts';
import { HearsayProvider } from '../../../../src/app/documents/yjs.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { generateKey, issueToken, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { openProxied } from '../../../support/features/files.ts';
import { afterEachTidy, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const key = generateKey();
const yes = (): true => true;

/** Ann has inserted the project `new`, and is now offline. The task `t` is in `old`, and has the comment `c`. */
async function setUp(hasTrash: boolean, hasRules: boolean) {
  const trash = hasTrash && { retentionMs: 30 * 86_400_000 };
  const projects = defineCollection('projects', { name: '' }, { trash, title: 'name', documents: ['body'] });
  const tasks = defineCollection('tasks', { project: ref(projects, { onDelete: 'cascade' }), title: '' }, { trash });
  const comments = defineCollection('comments', { task: ref(tasks, { onDelete: 'cascade' }) }, { trash });
  const all = [projects, tasks, comments];
  const anything = { insert: yes, update: yes, delete: yes, restore: yes };
  const rules = [rowRules(projects, anything), rowRules(tasks, anything), rowRules(comments, anything)];
  const { member, proxy } = await openProxied({ key, validate: hasRules ? rules : undefined });
  const appOn = (store: Store) => ({
    store,
    projects: collection(store, projects),
    tasks: collection(store, tasks),
    comments: collection(store, comments),
    refused: refusedActions(store, all),
  });
  const openDevice = async (user: string, url: string, dir = temporaryDir()) =>
    appOn(await openStore({ dir, role: 'leaf', join: [url], token: issueToken(key, { user, write: [''] }) }));
  const bobsDir = temporaryDir();
  const openBob = () => openDevice('bob', `ws://127.0.0.1:${member.port}`, bobsDir);
  const [server, ann, bob] = [appOn(member), await openDevice('ann', proxy.url), await openBob()];
  await member.batch(() => {
    server.projects.insert({ id: 'old' });
    server.tasks.insert({ id: 't', project: 'old' });
    server.comments.insert({ id: 'c', task: 't' });
  });
  const history = undoHistory(ann.store);
  await ann.projects.insert({ id: 'new', name: 'Garden' });
  await until(() => [ann, bob].every((app) => app.projects.get('new') && app.comments.get('c')));
  await ann.store.synced();
  proxy.cut();
  await until(() => ann.store.status().leaf?.offlineSinceMs !== null);
  /** Ann's undo is later than Bob's work. */
  const undo = async (): Promise<void> => {
    const nowMs = Date.now();
    await until(() => Date.now() > nowMs);
    await history.undo();
    proxy.mend();
    await until(() => server.projects.get('new') === undefined);
  };
  return { all, server, bob, openBob, history, undo };
}

describe.each([false, true])('with rules: %s', (hasRules) => {
  test.each([
    { hasTrash: false, isClosed: false },
    { hasTrash: false, isClosed: true },
    { hasTrash: true, isClosed: false },
    { hasTrash: true, isClosed: true },
  ])('a saved move is listed, and its row can return (trash: $hasTrash, closed: $isClosed)', async (story) => {
    const { all, server, bob: before, openBob, undo } = await setUp(story.hasTrash, hasRules);
    await before.tasks.update('t', { project: 'new' });
    await before.store.synced();
    if (story.isClosed) await before.store.close();
    await undo();
    const bob = story.isClosed ? await openBob() : before;
    await eventually(() =>
      expect(bob.refused.get()).toMatchObject([{ rows: [{ kind: 'update', id: 't', values: { project: 'new' } }] }]),
    );
    const { rows, reason } = bob.refused.get()[0]!;
    expect(explainRow(bob.store, all, rows[0]!, reason).get()).toMatchObject({
      cause: { title: 'Garden', state: 'deleted' },
      canSaveAgain: true,
    });
    await saveAgain(bob.store, all, rows[0]!, { project: 'old' });
    await eventually(() =>
      expect([server.tasks.get('t')?.project, server.comments.get('c')?.id, bob.refused.get()]).toEqual([
        'old',
        'c',
        [],
      ]),
    );
  });

  test('with a trash, a saved new row is listed, and dismissing it removes nothing', async () => {
    const { server, bob, history, undo } = await setUp(true, hasRules);
    await bob.tasks.insert({ id: 'u', project: 'new', title: 'Pond' });
    await bob.store.synced();
    await undo();
    await eventually(() =>
      expect(bob.refused.get()).toMatchObject([{ rows: [{ kind: 'insert', id: 'u', values: { title: 'Pond' } }] }]),
    );
    await bob.refused.dismiss(bob.refused.get()[0]!.id);
    await bob.store.synced();
    await history.redo();
    await eventually(() => expect([server.tasks.get('u')?.title, bob.tasks.get('u')?.title]).toEqual(['Pond', 'Pond']));
  });

  test('with a trash, a saved document is listed, and dismissing it removes nothing', async () => {
    const { server, bob, history, undo } = await setUp(true, hasRules);
    const provider = new HearsayProvider(bob.store, 'projects/new/body', new Y.Doc());
    provider.doc.getText('text').insert(0, 'Dig');
    await provider.saved();
    provider.destroy();
    await bob.store.synced();
    await undo();
    await eventually(() => expect(bob.refused.get()).toMatchObject([{ documents: [{ key: 'projects/new/body' }] }]));
    await bob.refused.dismiss(bob.refused.get()[0]!.id);
    await bob.store.synced();
    await history.redo();
    await until(() => bob.projects.get('new') !== undefined);
    await bob.store.synced();
    expect(server.store.has('projects/new/body')).toBe(true);
  });
});
