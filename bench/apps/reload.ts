/**
 * Measures a reload of a page in a real browser, from the start of the navigation until the page has the first 50 rows of
 * a filtered, sorted query. The reference is the same page with Dexie. Both have an index for the query.
 *
 * The time includes fetching the page's script over loopback, without a cache. Memory is the JavaScript heap with its
 * array buffers, after a garbage collection. `--records` sets the larger number of rows, and the smaller is a tenth of it.
 *
 * It measures after the rows were inserted, and again after each was edited. The first reload follows the last write at
 * once, and may find a compaction unfinished. The others wait until the page is idle.
 * `HEARSAY_BASELINE` may name a built checkout of another commit, which is then a second reference.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import type { Page } from 'playwright-core';
import { findWholeBrowser, Profile, serveSite } from '../../test/support/browser/browser.ts';
import { AS_SHIPPED } from './bundle.ts';
import { type Effort, type Figures, type Group, inTurns, type Row, rowOf } from '../harness/harness.ts';
import { BASELINE_DIR, findReference } from '../harness/references.ts';

export const reload: Group = { name: 'reload', run };

/** What each page's script provides. */
declare const app: {
  /** Settles with the ids of the first rows, and the time since the navigation started. */
  readonly first: Promise<{ readonly ids: readonly string[]; readonly ms: number }>;
  insert(rows: readonly object[]): Promise<void>;
  edit(rows: readonly object[]): Promise<void>;
};

const HEARSAY = `
  import { open } from 'hearsay';
  import { collection, defineCollection } from 'hearsay/collections';
  const tasks = defineCollection('tasks', { title: '', done: false, rank: 0, owner: '' }, { indexes: [['done', 'rank']] });
  const opened = open({ name: 'tasks' }).then((store) => ({ store, table: collection(store, tasks) }));
  const query = async () => (await opened).table.query({ where: { done: false }, orderBy: 'rank', limit: 50 }).get();
  async function insert(rows) {
    const { store, table } = await opened;
    await store.batch(() => rows.forEach((row) => table.insert(row)));
  }
  async function edit(rows) {
    const { store, table } = await opened;
    await store.batch(() => rows.forEach(({ id, title }) => table.update(id, { title: title + '!' })));
  }`;

/** IndexedDB cannot index a boolean, so `done` is stored as a number. */
const dexieApp = (dir: string): string => `
  import Dexie from ${JSON.stringify(dir)};
  const db = new Dexie('tasks');
  db.version(1).stores({ tasks: 'id, [done+rank]' });
  const query = () => db.tasks.where('[done+rank]').between([0, Dexie.minKey], [0, Dexie.maxKey]).limit(50).toArray();
  const insert = (rows) => db.tasks.bulkAdd(rows.map((row) => ({ ...row, done: Number(row.done) })));
  const edit = (rows) => db.tasks.bulkUpdate(rows.map(({ id, title }) => ({ key: id, changes: { title: title + '!' } })));`;

const START = `
  const first = query().then((rows) => ({ ms: performance.now(), ids: rows.map(({ id }) => id) }));
  globalThis.app = { first, insert, edit };`;

const BATCH_ROWS = 1_000;
const SINGLE_WRITES = 100;
/** A page is idle if its tasks take less than this share of an interval. */
const IDLE = { intervalMs: 500, share: 0.02 } as const;

async function* run({ isQuick, rounds, sizes }: Effort): AsyncGenerator<Row> {
  const command = findWholeBrowser();
  if (command === undefined) {
    process.stderr.write('reload: not measured, there is no Chromium here. CHROMIUM may name one.\n');
    return;
  }
  const dexie = findReference('dexie');
  const scripts = new Map([['ours', await bundled(HEARSAY)]]);
  if (dexie) scripts.set('Dexie', await bundled(dexieApp(dexie)));
  if (BASELINE_DIR) scripts.set('baseline', await bundled(HEARSAY, BASELINE_DIR));
  const largest = sizes.records ?? (isQuick ? 10_000 : 100_000);
  for (const count of [Math.ceil(largest / 10), largest]) {
    const profile = new Profile(command);
    const sites = await Promise.all(
      Array.from(scripts, async ([name, script]) => ({ name, ...(await serveSite(undefined, script)) })),
    );
    try {
      const context = await profile.start();
      const pages = new Map<string, Page>();
      for (const { name, origin } of sites) {
        const page = await context.newPage();
        await page.goto(origin);
        pages.set(name, page);
      }
      for (const how of ['insert', 'edit'] as const) yield* measured(pages, how, count, rounds);
    } finally {
      for (const site of sites) site.close();
      await profile.end();
    }
  }
}

async function* measured(
  pages: ReadonlyMap<string, Page>,
  how: 'insert' | 'edit',
  count: number,
  rounds: number,
): AsyncGenerator<Row> {
  const onEach = (measure: (page: Page) => Promise<Figures>): Record<string, () => Promise<Figures>> =>
    Object.fromEntries(Array.from(pages, ([name, page]) => [name, () => measure(page)]));
  const first = await inTurns(
    1,
    onEach(async (page) => {
      const figures = { writeMs: await written(page, how, count), ...(await reloaded(page, count)) };
      await idle(page);
      return figures;
    }),
  );
  const later = await inTurns(
    rounds,
    onEach((page) => reloaded(page, count)),
  );
  const single = await inTurns(rounds, onEach(singleWrites));
  const rows = `${count} ${how === 'edit' ? 'edited rows' : 'rows'}`;
  yield* compared({ name: `page: ${how} ${count} rows`, unit: 'ms' }, 'writeMs', first);
  yield* compared({ name: `page: reload right after writing ${rows}`, unit: 'ms' }, 'ms', first);
  yield* compared({ name: `page: reload to the first 50 of ${rows}`, unit: 'ms' }, 'ms', later);
  yield* compared({ name: `page: memory after a reload, ${rows}`, unit: 'MB' }, 'mb', later);
  yield* compared({ name: `page: one write among ${rows}`, unit: 'ms' }, 'ms', single);
}

function* compared(
  head: Pick<Row, 'name' | 'unit'>,
  figure: string,
  { ours = {}, Dexie, baseline }: Record<string, Figures>,
): Generator<Row> {
  yield rowOf(head, figure, ours, Dexie && ['Dexie', Dexie]);
  if (baseline)
    yield rowOf({ ...head, name: `${head.name}, against the baseline` }, figure, ours, ['baseline', baseline]);
}

/** `hearsay` is the package that contains `resolveDir`. */
async function bundled(source: string, resolveDir = fileURLToPath(new URL('.', import.meta.url))): Promise<string> {
  const { outputFiles } = await build({ stdin: { contents: source + START, resolveDir }, ...AS_SHIPPED });
  return outputFiles[0]?.text ?? '';
}

const rowAt = (
  i: number,
  count: number,
): { id: string; title: string; done: boolean; rank: number; owner: string } => ({
  id: `r${i}`,
  title: `Task number ${i}`,
  done: i % 3 === 0,
  rank: (i * 7_919) % count,
  owner: `u${i % 50}`,
});

/** Writes all rows, and returns the time in ms. */
async function written(page: Page, how: 'insert' | 'edit', count: number): Promise<number> {
  await page.bringToFront();
  const startMs = performance.now();
  for (let from = 0; from < count; from += BATCH_ROWS) {
    const rows = Array.from({ length: Math.min(BATCH_ROWS, count - from) }, (_, i) => rowAt(from + i, count));
    await page.evaluate(([method, json]) => app[method](JSON.parse(json)), [how, JSON.stringify(rows)] as const);
  }
  return performance.now() - startMs;
}

/** Edits one row after the other, and returns the mean time until an edit is durable. */
async function singleWrites(page: Page): Promise<Figures> {
  await page.bringToFront();
  return page.evaluate(async (count) => {
    const startMs = performance.now();
    for (let i = 0; i < count; i++) await app.edit([{ id: `r${i}`, title: `Edited at ${startMs}` }]);
    return { ms: (performance.now() - startMs) / count };
  }, SINGLE_WRITES);
}

async function idle(page: Page): Promise<void> {
  const session = await page.context().newCDPSession(page);
  await session.send('Performance.enable');
  for (let beforeMs = -Infinity; ; await sleep(IDLE.intervalMs)) {
    const { metrics } = await session.send('Performance.getMetrics');
    const busyMs = 1000 * (metrics.find(({ name }) => name === 'TaskDuration')?.value ?? 0);
    if (busyMs - beforeMs < IDLE.share * IDLE.intervalMs) return session.detach();
    beforeMs = busyMs;
  }
}

/** Throws if the page shows the wrong rows. */
async function reloaded(page: Page, count: number): Promise<Figures> {
  await page.bringToFront();
  await page.reload();
  const { ids, ms } = await page.evaluate(() => app.first);
  const open = Array.from({ length: count }, (_, i) => rowAt(i, count)).filter(({ done }) => !done);
  const expected = open.sort((a, b) => a.rank - b.rank).slice(0, 50);
  if (ids.join() !== expected.map(({ id }) => id).join()) throw new Error(`the query returned ${ids.join()}`);
  const session = await page.context().newCDPSession(page);
  await session.send('HeapProfiler.collectGarbage');
  const { usedSize, backingStorageSize } = await session.send('Runtime.getHeapUsage');
  await session.detach();
  return { ms, mb: (usedSize + backingStorageSize) / 1e6 };
}
