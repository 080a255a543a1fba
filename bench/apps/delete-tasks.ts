/** The steps of deletes.ts. Each runs in a child process. */
import { strictEqual } from 'node:assert';
import type * as Collections from '../../src/app/collections/index.ts';
import type { Store } from '../../src/index.ts';
import { type Figures, median } from '../harness/harness.ts';
import { open, shipped } from '../harness/shipped.ts';
import { megabytesIn } from './rows.ts';
import { heapMb } from './relation-tasks.ts';

export const DELETE_TASKS = import.meta.url;

const BATCH = 500;
const LIVE_ROWS = 1_000;
/** The queries that are timed in each store. As many others run first. */
const SAMPLES = 50;

const { collection, defineCollection, ref } = await shipped<typeof Collections>('hearsay/collections');

const items = defineCollection('items', { title: '', rank: 0 }, { indexes: ['rank'] });

async function inBatches(store: Store, from: number, to: number, write: (i: number) => unknown): Promise<void> {
  for (let at = from; at < to; at += BATCH)
    await store.batch(() => Array.from({ length: Math.min(BATCH, to - at) }, (_, i) => write(at + i)));
}

async function insertAndDelete(store: Store, from: number, to: number, rankOf: (i: number) => number): Promise<void> {
  const rows = collection(store, items);
  for (let at = from; at < to; at += BATCH) {
    const end = Math.min(to, at + BATCH);
    await inBatches(store, at, end, (i) => rows.insert({ id: `d${i}`, title: `Item number ${i}`, rank: rankOf(i) }));
    await inBatches(store, at, end, (i) => rows.delete(`d${i}`));
  }
}

/** The deleted rows have the ranks of the live ones, so every query would meet them. */
export async function fillTasks(dir: string, deletedCount: number): Promise<void> {
  await using store = await open({ dir, durability: 'relaxed' });
  const rows = collection(store, items);
  await inBatches(store, 0, LIVE_ROWS, (rank) => rows.insert({ id: `l${rank}`, title: `Item number ${rank}`, rank }));
  await insertAndDelete(store, 0, deletedCount, (i) => i % LIVE_ROWS);
}

export async function timeQueries(dir: string): Promise<Figures> {
  await using store = await open({ dir });
  const rows = collection(store, items);
  // A write waits until the opened file has been checked. Until then, reads are slower.
  await store.register('opened').set(true);
  // The upper bound excludes nothing, and makes each query a new one.
  const range = (i: number, gte: number): { rank: { gte: number; lt: number } } => ({
    rank: { gte, lt: LIVE_ROWS + i },
  });
  const timed = (expected: number, read: (i: number) => number, count = 2 * SAMPLES): number => {
    const timesMs = Array.from({ length: count }, (_, i) => {
      const beginMs = performance.now();
      strictEqual(read(i), expected);
      return performance.now() - beginMs;
    });
    return median(timesMs.slice(Math.floor(count / 2)));
  };
  const firstMs = timed(20, (i) => rows.query({ range: range(i, 9 * i), orderBy: 'rank', limit: 20 }).get().length);
  const countMs = timed(LIVE_ROWS, (i) => rows.count({ range: range(i, 0) }).get());
  const all = rows.query({ orderBy: 'title' });
  const scanMs = timed(LIVE_ROWS, () => all.get().length, 1);
  const memoryMb = heapMb();
  strictEqual(all.get().length, LIVE_ROWS);
  return { firstMs, countMs, scanMs, memoryMb };
}

/** The times are those of the calls on a device, which block it. */
export async function timeCascade(taskCount: number): Promise<Figures> {
  const projects = defineCollection('projects', {});
  const tasks = defineCollection('tasks', { title: '', project: ref(projects, { onDelete: 'cascade' }) });
  await using member = await open({ storage: 'memory', listen: { port: 0 } });
  await using device = await open({ storage: 'memory', role: 'leaf', join: [member.address as string] });
  const rows = collection(device, projects);
  await rows.insert({ id: 'p' });
  await inBatches(device, 0, taskCount, (i) =>
    collection(device, tasks).insert({ project: 'p', title: `Task number ${i}` }),
  );
  await device.synced();
  const sent = (): number => device.status().links.reduce((sum, link) => sum + link.bytesSent, 0);
  const measure = async (call: 'delete' | 'restore', shownCount: number): Promise<[ms: number, bytes: number]> => {
    const [beginMs, before] = [performance.now(), sent()];
    const write = rows[call]('p');
    const ms = performance.now() - beginMs;
    await write;
    await device.synced();
    strictEqual([...member.keys('tasks/')].length, shownCount);
    return [ms, sent() - before];
  };
  const [deleteMs, sentBytes] = await measure('delete', 0);
  const [restoreMs] = await measure('restore', taskCount);
  return { deleteMs, sentBytes, restoreMs };
}

export async function churn(dir: string, count: number): Promise<Figures> {
  await using store = await open({ dir, durability: 'relaxed' });
  await insertAndDelete(store, 0, count / 2, (i) => i);
  const halfMb = megabytesIn(dir);
  await insertAndDelete(store, count / 2, count, (i) => i);
  return { halfMb, diskMb: megabytesIn(dir) };
}
