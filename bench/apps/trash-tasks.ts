/** The steps of relations.ts that measure a trash. Each runs in a child process. */
import { deepStrictEqual, strictEqual } from 'node:assert';
import type * as Collections from '../../src/app/collections/index.ts';
import type { Store } from '../../src/index.ts';
import { type Figures, median } from '../harness/harness.ts';
import { open, shipped } from '../harness/shipped.ts';

export const TRASH_TASKS = import.meta.url;

const BATCH = 1_000;
const TASKS_PER_PROJECT = 100;
const LIST_ROWS = 50;
/** The lists that are timed in each store. As many others run first. */
const LIST_SAMPLES = 50;
/** A gossip message may fall into one sample, so the figure is the least of these. */
const BYTE_SAMPLES = 5;

const { childCount, collection, defineCollection, parent, ref } =
  await shipped<typeof Collections>('hearsay/collections');

function schemaOf(hasTrash: boolean) {
  const options = hasTrash ? { trash: { retentionMs: 30 * 86_400_000 } } : {};
  const people = defineCollection('people', { name: '' });
  const projects = defineCollection('projects', { name: '' }, options);
  const references = {
    project: ref(projects, { onDelete: 'cascade' }),
    assignee: ref(people, { onDelete: 'clear' }),
  };
  const tasks = defineCollection('tasks', { title: '', rank: 0, ...references }, { indexes: ['rank'], ...options });
  const comments = defineCollection('comments', { task: ref(tasks, { onDelete: 'cascade' }), text: '' });
  return { people, projects, tasks, comments };
}

async function insertAll(store: Store, count: number, insert: (i: number) => unknown): Promise<void> {
  for (let from = 0; from < count; from += BATCH)
    await store.batch(() => Array.from({ length: Math.min(BATCH, count - from) }, (_, i) => insert(from + i)));
}

/**
 * Returns the bytes that a device sends to delete and to restore a project, for each number of tasks. The projects are in one
 * store, so the dots of their writes have the same size.
 */
export async function bytesSent(taskCounts: readonly number[]): Promise<Figures[]> {
  const { projects, tasks } = schemaOf(true);
  await using member = await open({ storage: 'memory', listen: { port: 0 } });
  await using device = await open({ storage: 'memory', role: 'leaf', join: [member.address as string] });
  const rows = collection(device, projects);
  for (const [at, count] of taskCounts.entries()) {
    rows.insert({ id: `p${at}` });
    await insertAll(device, count, (rank) => collection(device, tasks).insert({ project: `p${at}`, rank }));
  }
  await device.synced();
  const sent = (): number => device.status().links.reduce((sum, link) => sum + link.bytesSent, 0);
  const bytesOf = async (write: () => PromiseLike<unknown>, project: string, shownCount: number): Promise<number> => {
    const before = sent();
    await write();
    await device.synced();
    const bytes = sent() - before;
    strictEqual(collection(member, tasks).count({ where: { project } }).get(), shownCount);
    return bytes;
  };
  const least = taskCounts.map(() => ({ delete: Number.POSITIVE_INFINITY, restore: Number.POSITIVE_INFINITY }));
  for (let sample = 0; sample < BYTE_SAMPLES; sample++) {
    for (const [at, figures] of least.entries()) {
      const id = `p${at}`;
      figures.delete = Math.min(figures.delete, await bytesOf(() => rows.delete(id), id, 0));
      figures.restore = Math.min(figures.restore, await bytesOf(() => rows.restore(id), id, taskCounts[at]!));
    }
  }
  return least;
}

/** `count` is the number of comments. There are a tenth as many tasks. */
export async function fillProjects(dir: string, hasTrash: boolean, count: number): Promise<void> {
  const { people, projects, tasks, comments } = schemaOf(hasTrash);
  const taskCount = count / 10;
  const groupCount = Math.ceil(taskCount / TASKS_PER_PROJECT);
  await using store = await open({ dir });
  await insertAll(store, groupCount, (i) => collection(store, people).insert({ id: `u${i}`, name: `Person ${i}` }));
  await insertAll(store, groupCount, (i) => collection(store, projects).insert({ id: `p${i}` }));
  await insertAll(store, taskCount, (i) => {
    const references = { project: `p${i % groupCount}`, assignee: `u${i % groupCount}` };
    return collection(store, tasks).insert({ id: `t${i}`, title: `Task number ${i}`, rank: i, ...references });
  });
  await insertAll(store, count, (i) => collection(store, comments).insert({ task: `t${i % taskCount}`, text: 'Yes' }));
}

/** Returns the median time of a list of tasks with their assignees and comment counts. */
export async function timeLists(dir: string, hasTrash: boolean, count: number): Promise<Figures> {
  const { people, tasks, comments } = schemaOf(hasTrash);
  await using store = await open({ dir });
  // A write waits until the opened file has been checked. Until then, reads are slower.
  await store.register('opened').set(true);
  const include = { owner: parent(people), count: childCount(comments) };
  const pageCount = Math.max(1, Math.floor(count / 10 / LIST_ROWS));
  const timesMs = Array.from({ length: 2 * LIST_SAMPLES }, (_, i) => {
    // The upper bound excludes nothing. It makes each query a new one, also if a small store repeats its pages.
    const range = { rank: { gte: LIST_ROWS * (i % pageCount), lt: count + i } };
    const beginMs = performance.now();
    const list = collection(store, tasks).query({ range, orderBy: 'rank', limit: LIST_ROWS, include }).get();
    const ms = performance.now() - beginMs;
    deepStrictEqual([list.length, list[0]?.count], [Math.min(LIST_ROWS, count / 10), 10]);
    return ms;
  });
  return { list: median(timesMs.slice(LIST_SAMPLES)) };
}
