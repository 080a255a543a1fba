/** Ordinary stories in which a delete meets other work. No collection has an option, and nothing is lost. */
import { describe, expect, test } from 'vitest';
import { refusedActions } from '../../../../src/app/accounts/index.ts';
import { collection, defineCollection, ref, rowRules, set, stock } from '../../../../src/app/collections/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { generateKey, issueToken, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { openProxied } from '../../../support/features/files.ts';
import { afterEachTidy, openStore, until } from '../../../support/stores.ts';

afterEachTidy();

const key = generateKey();
const yes = (): true => true;

/** One member, and two devices. Ann can go offline. Bob's task `t` is in the project `old`, and `new` is empty. */
async function openBoard(hasRules: boolean) {
  const projects = defineCollection('projects', { name: '' });
  const tasks = defineCollection('tasks', {
    project: ref(projects, { onDelete: 'cascade' }),
    author: '',
    title: '',
    tags: set<string>(),
    left: stock(),
  });
  const comments = defineCollection('comments', { task: ref(tasks, { onDelete: 'cascade' }), text: '' });
  const rules = [
    // Nobody may delete a comment by itself.
    rowRules(comments, { insert: yes }),
    rowRules(projects, { insert: yes, update: yes, delete: yes }),
    rowRules(tasks, {
      insert: ({ user, after }) => after.author === user || 'Not your name.',
      update: ({ after }) => after.title !== 'spam' || 'No spam.',
      delete: yes,
    }),
  ];
  const { member, proxy } = await openProxied({ key, validate: hasRules ? rules : undefined });
  const appOn = (store: Store) => ({
    store,
    projects: collection(store, projects),
    tasks: collection(store, tasks),
    comments: collection(store, comments),
    refused: refusedActions(store, [projects, tasks, comments]),
  });
  const openDevice = async (user: string, url: string) => {
    const token = issueToken(key, { user, write: [''] });
    const app = appOn(await openStore({ storage: 'memory', role: 'leaf', join: [url], token }));
    await app.store.synced();
    await until(() => app.tasks.get('t') !== undefined);
    return { ...app, history: undoHistory(app.store) };
  };
  const server = appOn(member);
  await member.batch(() => {
    for (const id of ['old', 'new']) server.projects.insert({ id });
    server.tasks.insert({ id: 't', project: 'old', author: 'bob', tags: ['urgent'], left: 5 });
    server.comments.insert({ id: 'c', task: 't', text: 'Hi' });
  });
  const [ann, bob] = [await openDevice('ann', proxy.url), await openDevice('bob', `ws://127.0.0.1:${member.port}`)];
  const sync = async (): Promise<void> => {
    for (const { store } of [ann, bob, ann]) await store.synced();
  };
  /** Ann is offline during `story`. The member has all that Bob wrote in it before she returns. */
  const whileAnnIsOffline = async (story: () => Promise<unknown>): Promise<void> => {
    proxy.cut();
    await until(() => ann.store.status().leaf?.offlineSinceMs !== null);
    await story();
    await bob.store.synced();
    proxy.mend();
    await sync();
  };
  return { server, ann, bob, sync, whileAnnIsOffline };
}

describe.each([false, true])('with rules: %s', (hasRules) => {
  test('a moved row survives the delete of its old parent', async () => {
    const { server, ann, bob, whileAnnIsOffline } = await openBoard(hasRules);
    await whileAnnIsOffline(async () => {
      await bob.tasks.update('t', { project: 'new' });
      await ann.projects.delete('old');
    });
    for (const { projects, tasks, comments, refused } of [server, ann, bob])
      await eventually(() => {
        expect([projects.get('old'), tasks.get('t')?.project]).toEqual([undefined, 'new']);
        expect([comments.get('c')?.text, refused.get()]).toEqual(['Hi', []]);
      });
  });

  test('a new row under a deleted parent is listed with its stock', async () => {
    const { ann, bob, whileAnnIsOffline } = await openBoard(hasRules);
    await whileAnnIsOffline(async () => {
      await ann.tasks.insert({ id: 'n', project: 'new', author: 'ann', left: 4 });
      await bob.projects.delete('new');
    });
    await eventually(() => expect(ann.refused.get()).toMatchObject([{ rows: [{ id: 'n', values: { left: 4 } }] }]));
  });

  test('a row that has gone with its parent cannot be restored, but can be purged', async () => {
    const { server, ann, bob, sync } = await openBoard(hasRules);
    await ann.projects.delete('old');
    expect(() => ann.tasks.restore('t')).toThrow(expect.objectContaining({ code: 'NotFound' }));
    await ann.tasks.purge('t');
    await ann.projects.restore('old');
    await sync();
    for (const { projects, tasks, comments, refused } of [server, ann, bob])
      await eventually(() => {
        expect([projects.get('old')?.id, tasks.get('t'), tasks.trashed.get()]).toEqual(['old', undefined, []]);
        expect([comments.problems.get(), refused.get()]).toEqual([[], []]);
      });
  });

  test("a member's edit is listed there, and returns with its row", async () => {
    const { server, ann, whileAnnIsOffline } = await openBoard(hasRules);
    await whileAnnIsOffline(async () => {
      await ann.tasks.delete('t');
      await server.tasks.update('t', { title: 'Tea' });
    });
    await eventually(() => expect(server.refused.get()).toMatchObject([{ rows: [{ values: { title: 'Tea' } }] }]));
    await server.tasks.restore('t');
    await eventually(() => expect([server.tasks.get('t')?.title, server.refused.get()]).toEqual(['Tea', []]));
  });

  test('an undone delete keeps its rows, and a tag that was removed meanwhile stays removed', async () => {
    const { server, ann, bob, whileAnnIsOffline } = await openBoard(hasRules);
    await whileAnnIsOffline(async () => {
      await bob.tasks.update('t', { tags: [] });
      await ann.projects.delete('old');
      await ann.history.undo();
    });
    for (const { tasks, refused } of [server, ann, bob])
      await eventually(() => expect([tasks.get('t')?.tags, refused.get()]).toEqual([[], []]));
  });

  test('all deliveries to a deleted row are handed back', async () => {
    const { ann, bob, whileAnnIsOffline } = await openBoard(hasRules);
    await whileAnnIsOffline(async () => {
      await ann.tasks.delete('t');
      for (const add of [10, 3]) {
        await bob.tasks.update('t', { left: { add } });
        await bob.store.synced();
      }
    });
    await eventually(() =>
      expect(bob.refused.get().flatMap(({ rows }) => rows.map(({ values }) => values))).toEqual([
        { left: { add: 13 } },
      ]),
    );
  });
});

test('a purge is refused with its delete', async () => {
  const { server, ann, bob, whileAnnIsOffline } = await openBoard(true);
  await whileAnnIsOffline(async () => {
    await ann.tasks.update('t', { project: 'new', title: 'spam' });
    await ann.projects.delete('old');
    await ann.projects.purge('old');
  });
  for (const { projects, tasks } of [server, ann, bob])
    await eventually(() => expect([projects.get('old')?.id, tasks.get('t')?.project]).toEqual(['old', 'old']));
});
