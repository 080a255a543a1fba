/** A correct app for `testApp`: a board with a trash, labels, an owner's rule for deletes, a named space and two tabs. */
import { defineCollection, defineRules, defineSchema, ref, unique } from '../../../src/app/collections/index.ts';
import { hasCode } from '../../../crdts/errors/error.ts';
import { type AppTestOptions, type AppTestReport, testApp } from '../../../src/testing/index.ts';

const trash = { retentionMs: 30 * 86_400_000 };
const cascade = { onDelete: 'cascade' } as const;
const projects = defineCollection('projects', { name: '', author: '' }, { trash });
const labels = defineCollection('labels', { name: unique('') }, { trash });
const tasks = defineCollection(
  'tasks',
  { title: '', done: false, author: '', project: ref(projects, cascade) },
  { trash, isOrdered: true },
);
const links = defineCollection(
  'links',
  { task: ref(tasks, cascade), label: ref(labels, cascade) },
  { unique: [['task', 'label']] },
);
const comments = defineCollection('comments', { task: ref(tasks, cascade) });
const collections = { projects, labels, tasks, links, comments };
const schema = defineSchema(collections);

const yes = (): true => true;
const anybody = { insert: yes, update: yes, delete: yes, restore: yes };
const own = {
  ...anybody,
  delete: ({ user, before }: { user: string | null; before: { author: string } }): boolean =>
    user === 'ann' || before.author === user,
};

type Options = AppTestOptions<typeof collections>;
type Action = Options['actions'][string];
type Random = Parameters<Action>[0]['random'];

const pick = <T>(random: Random, list: readonly T[]): T | undefined =>
  list.length > 0 ? random.pick(list) : undefined;
const one = <T>(random: Random, rows: { query(): { get(): readonly T[] } }): T | undefined =>
  pick(random, rows.query().get());

const actions: Record<string, Action> = {
  addProject: ({ collections: c, random, user }) => c.projects.insert({ name: `P${random.int(99)}`, author: user }),
  addLabel({ collections: c, random }) {
    try {
      return c.labels.insert({ name: `L${random.int(4)}` });
    } catch (error) {
      if (!hasCode(error, ['InvalidRow'])) throw error;
      return undefined;
    }
  },
  addTask({ collections: c, random, user }) {
    const project = one(random, c.projects);
    return project && c.tasks.insert({ title: `T${random.int(99)}`, project: project.id, author: user });
  },
  rename({ collections: c, random }) {
    const task = one(random, c.tasks);
    return task && c.tasks.update(task.id, { title: `R${random.int(99)}` });
  },
  tick({ collections: c, random }) {
    const task = one(random, c.tasks);
    return task && c.tasks.update(task.id, { done: !task.done });
  },
  moveTo({ collections: c, random }) {
    const [task, project] = [one(random, c.tasks), one(random, c.projects)];
    return task && project && c.tasks.update(task.id, { project: project.id });
  },
  reorder({ collections: c, random }) {
    const [task, other] = [one(random, c.tasks), one(random, c.tasks)];
    return task && other && task !== other && c.tasks.move(task.id, { after: other.id });
  },
  toggleLabel({ collections: c, random }) {
    const [task, label] = [one(random, c.tasks), one(random, c.labels)];
    if (task === undefined || label === undefined) return undefined;
    const id = `${task.id}:${label.id}`;
    return c.links.get(id) ? c.links.delete(id) : c.links.insert({ id, task: task.id, label: label.id });
  },
  comment({ collections: c, random }) {
    const task = one(random, c.tasks);
    return task && c.comments.insert({ task: task.id });
  },
  deleteComment({ collections: c, random }) {
    const comment = one(random, c.comments);
    return comment && c.comments.delete(comment.id);
  },
};
for (const name of ['projects', 'tasks', 'labels'] as const)
  for (const verb of ['delete', 'restore', 'purge'] as const)
    actions[`${verb} ${name}`] = ({ collections: { [name]: rows }, random }) => {
      const found: readonly { id: string }[] =
        verb === 'delete' ? rows.query().get() : rows.trashed.get().map(({ row }) => row);
      const row = pick(random, found);
      return row && rows[verb](row.id);
    };

const rights = { read: [''], write: [...schema.prefixes, 'presence'] };

export const testTrashBoard = (story: Pick<Options, 'seed' | 'runs' | 'replay'>): Promise<AppTestReport> =>
  testApp({
    collections,
    rules: defineRules(schema, { projects: own, tasks: own, labels: anybody, links: anybody, comments: anybody }),
    actions,
    users: { ann: {}, bob: {}, cy: {} },
    spaces: { 'team:1': { ann: rights, bob: rights, cy: [rights, null] } },
    setup({ collections: c }) {
      void c.labels.insert({ id: 'l', name: 'L0' });
      for (const [id, author] of Object.entries({ p: 'ann', q: 'bob' })) {
        void c.projects.insert({ id, name: id, author });
        void c.tasks.insert({ id: `t${id}`, title: id, project: id, author });
      }
    },
    hasUndo: true,
    tabs: 2,
    steps: 100,
    runs: 1,
    ...story,
  });
