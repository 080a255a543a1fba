/**
 * Plays stories in which a team works under the rules of server/rules.ts, while devices go offline and crash. No work may
 * be lost. Users also try what their role forbids, as a changed page could.
 */
import { type AppDevice, testApp } from 'hearsay/testing';
import { expect, test } from 'vitest';
import { rules } from '../server/rules.ts';
import { comments, memberId, members, projects, tasks, teamSpace, teamWork } from '../src/schema.ts';

const collections = { projects, tasks, comments, members };
const ROLES = { ann: 'owner', bob: 'editor', cy: 'viewer' } as const;
/** What `authorize` gives every member of a team. */
const RIGHTS = { read: [''], write: teamWork.prefixes };

type Device = AppDevice<typeof collections>;

/** Returns an action on a random row of the list, or of the trash. */
const withRow =
  (name: 'projects' | 'tasks', from: 'list' | 'trash', act: (id: string, device: Device) => unknown) =>
  (device: Device) => {
    const rows = device.collections[name];
    const all: readonly { id: string }[] =
      from === 'list' ? rows.query().get() : rows.trashed.get().map(({ row }) => row);
    return all.length > 0 ? act(device.random.pick(all).id, device) : undefined;
  };
const withTask = (act: (id: string, device: Device) => unknown) => withRow('tasks', 'list', act);

const trashActions = (name: 'projects' | 'tasks') => ({
  [`delete ${name}`]: withRow(name, 'list', (id, { collections }) => collections[name].delete(id)),
  [`restore ${name}`]: withRow(name, 'trash', (id, { collections }) => collections[name].restore(id)),
  [`purge ${name}`]: withRow(name, 'trash', (id, { collections }) => collections[name].purge(id)),
});

test('every change is saved or listed as unsaved, and a viewer adds no task', async () => {
  const { counts } = await testApp({
    collections,
    rules,
    users: { ann: {}, bob: {}, cy: {} },
    // Bob is removed from the team at times.
    spaces: { [teamSpace('1')]: { ann: RIGHTS, bob: [RIGHTS, null], cy: RIGHTS } },
    setup({ collections }) {
      for (const [user, role] of Object.entries(ROLES))
        void collections.members.insert({ id: memberId(user), user, name: user, role });
      for (const id of ['garden', 'house']) {
        void collections.projects.insert({ id, name: id });
        void collections.tasks.insert({ id: `tidy-${id}`, title: 'Tidy', author: 'bob', assignee: 'cy', project: id });
      }
    },
    actions: {
      add: ({ collections, user }) => collections.tasks.insert({ title: 'Order tea', author: user }),
      complete: withTask((id, { collections }) => collections.tasks.update(id, { done: true })),
      tag: withTask((id, { collections }) => collections.tasks.update(id, { tags: { add: ['bug'] } })),
      comment: withTask((task, { collections, user }) =>
        collections.comments.insert({ task, text: 'Hi', author: user }),
      ),
      move: withRow('projects', 'list', (project, device) =>
        withTask((id, { collections }) => collections.tasks.update(id, { project }))(device),
      ),
      ...trashActions('tasks'),
      ...trashActions('projects'),
    },
    hasUndo: true,
    invariant: ({ collections }) =>
      collections.tasks.query({ where: { author: 'cy' } }).get().length === 0 || 'A viewer has added a task.',
    // Without `seed`, each run plays new stories.
    seed: 1,
    runs: 5,
    steps: 80,
  });
  expect(counts['batches accepted']).toBeGreaterThan(0);
  expect(counts['batches refused']).toBeGreaterThan(0);
});
