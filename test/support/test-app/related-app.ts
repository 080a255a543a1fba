/**
 * An app with references and unique fields, for `testApp`. Deleting a project clears its tasks' reference. Deleting a
 * task cascades to its subtasks, their comments and their documents.
 */
import * as Y from 'yjs';
import { z } from 'zod';
import { refusedActions } from '../../../src/app/accounts/index.ts';
import {
  counter,
  defineCollection,
  defineRules,
  defineSchema,
  ref,
  unique,
} from '../../../src/app/collections/index.ts';
import { HearsayProvider } from '../../../src/app/documents/yjs.ts';
import type { HearsayError } from '../../../src/index.ts';
import type { AppAction, AppDevice, AppTestOptions, UserRights } from '../../../src/testing/app/options.ts';

const projects = defineCollection('projects', { slug: unique(z.string()) });
const tasks = defineCollection(
  'tasks',
  {
    author: z.string(),
    code: unique(''),
    project: ref(projects, { onDelete: 'clear' }),
    above: ref('self', { onDelete: 'cascade' }),
  },
  { documents: ['body'] },
);
const comments = defineCollection('comments', {
  task: ref(tasks, { onDelete: 'cascade' }),
  author: z.string(),
  text: '',
  likes: counter(),
});
const schema = defineSchema({ projects, tasks, comments });

const yes = (): true => true;
const rules = defineRules(schema, {
  projects: { insert: yes, update: yes, delete: yes },
  tasks: {
    insert: ({ user, after }) => after.author === user || 'Not your name.',
    update: yes,
    delete: ({ user, before }) => user !== 'cat' || before.author === user || 'Not your task.',
    restore: yes,
  },
  comments: {
    insert: ({ user, after }) => (after.author === user && after.text !== 'spam') || 'No spam.',
    update: yes,
    delete: ({ user, before }) => before.author === user || 'Not your comment.',
  },
});

type Related = typeof schema.collections;
type Device = AppDevice<Related, undefined>;

const anyOf = ({ collections, random }: Device, name: keyof Related): string | undefined =>
  random.pick<{ readonly id: string }>(collections[name].query().get())?.id;

/** Calls `action` with a random row, if there is one. */
const withRow =
  (name: keyof Related, action: (device: Device, id: string) => unknown): AppAction<Related, undefined> =>
  (device) => {
    const id = anyOf(device, name);
    return id && action(device, id);
  };

/** There are few values, so that users often want the same one. The device refuses one that it knows to be taken. */
const withValue = ({ random }: Device, write: (value: string) => unknown): unknown =>
  unlessInvalid(() => write(random.pick(['a', 'b', 'c'])));

function unlessInvalid(write: () => unknown): unknown {
  try {
    return write();
  } catch (error) {
    if ((error as HearsayError).code !== 'InvalidRow') throw error;
    return undefined;
  }
}

const comment = withRow('tasks', ({ collections, user, random }, task) =>
  collections.comments.insert({ task, author: user, text: random.pick(['spam', 'tea', 'rice', 'salt']), likes: 1 }),
);
const deleteTask = withRow('tasks', ({ collections }, id) => collections.tasks.delete(id));
const addProject: AppAction<Related, undefined> = (device) =>
  withValue(device, (slug) => device.collections.projects.insert({ slug }));
const deleteProject = withRow('projects', ({ collections }, id) => collections.projects.delete(id));

const ACTIONS: Record<string, AppAction<Related, undefined>> = {
  comment,
  commentAgain: comment,
  deleteTask,
  addProject,
  deleteProject,
  addTask: (device) =>
    device.collections.tasks.insert({
      author: device.user,
      project: anyOf(device, 'projects'),
      above: device.random.chance(0.5) ? anyOf(device, 'tasks') : undefined,
    }),
  setCode: withRow('tasks', (device, id) => withValue(device, (code) => device.collections.tasks.update(id, { code }))),
  moveTask: withRow('tasks', (device, id) =>
    unlessInvalid(() =>
      device.collections.tasks.update(
        id,
        device.random.chance(0.5) ? { project: anyOf(device, 'projects') } : { above: anyOf(device, 'tasks') },
      ),
    ),
  ),
  describe: withRow('tasks', async ({ space, random }, id) => {
    const doc = new Y.Doc();
    doc.clientID = random.int(2 ** 32);
    const provider = new HearsayProvider(space, `tasks/${id}/body`, doc).on('error', () => {});
    doc.getText().insert(0, 'text');
    await provider.saved().finally(() => provider.destroy());
  }),
  editComment: withRow('comments', (device, id) => {
    const task = anyOf(device, 'tasks');
    return device.collections.comments.update(
      id,
      device.random.pick([{ text: 'edited' }, { likes: { add: 1 } }, task ? { task } : {}]),
    );
  }),
  deleteComment: withRow('comments', ({ collections }, id) => collections.comments.delete(id)),
  dismiss: ({ space }) => {
    const refused = refusedActions(space, schema);
    return Promise.all(refused.get().map(({ id }) => refused.dismiss(id)));
  },
};

const FOCUSED = { orphans: { comment, deleteTask }, duplicates: { addProject, deleteProject } };

export interface RelatedOptions
  extends Pick<AppTestOptions, 'tabs' | 'faults' | 'hasRedo' | 'space' | 'spaces' | 'members' | 'scenario'> {
  readonly hasRules?: boolean;
  readonly hasUndo?: boolean;
  /** With a kind of conflict, users do only what leads to it. */
  readonly relations?: 'all' | keyof typeof FOCUSED;
}

export function relatedApp({
  relations = 'all',
  hasRules = true,
  hasUndo = true,
  ...options
}: RelatedOptions): AppTestOptions<Related, undefined> {
  const { space } = options;
  const lesser: UserRights[] =
    space === undefined
      ? [
          { read: [''] },
          { write: ['comments/'], read: [''] },
          { write: schema.without('projects').prefixes },
          { write: ['comments/'] },
        ]
      : [{ spaces: [{ name: space, mode: 'read' }] }];
  return {
    ...options,
    collections: schema,
    rules: hasRules ? rules : undefined,
    users: { ann: {}, bob: {}, cat: [{}, ...lesser] },
    hasUndo,
    setup: ({ store, collections }) =>
      store.batch(() => {
        collections.projects.insert({ id: 'home', slug: 'home' });
        for (const id of ['a', 'b', 'c', 'd']) collections.tasks.insert({ id, author: 'ann', project: 'home' });
        collections.tasks.insert({ id: 'e', author: 'bob', above: 'a' });
        for (const task of ['a', 'e']) collections.comments.insert({ task, author: 'bob' });
      }),
    actions: relations === 'all' ? ACTIONS : FOCUSED[relations],
  };
}
