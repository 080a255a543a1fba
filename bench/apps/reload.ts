/**
 * Measures a reload of a page in a real browser, from the start of the navigation until the page has the first 50 rows of
 * a filtered, sorted query. The reference is the same page with Dexie. Both have an index for the query.
 *
 * The time includes fetching the page's script over loopback, without a cache. Memory is the JavaScript heap with its
 * array buffers, after a garbage collection. `--records` sets the larger number of rows, and the smaller is a tenth of it.
 */
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import type { BrowserContext, Page } from 'playwright-core';
import { findWholeBrowser, Profile, serveSite } from '../../test/support/browser.ts';
import { AS_SHIPPED } from './bundle.ts';
import { type Effort, type Figures, type Group, inTurns, type Row, rowOf } from '../harness/harness.ts';
import { findReference } from '../harness/references.ts';

export const reload: Group = { name: 'reload', run };

/** What each page's script provides. */
declare const app: {
  /** Settles with the ids of the first rows, and the time since the navigation started. */
  readonly first: Promise<{ readonly ids: readonly string[]; readonly ms: number }>;
  insert(rows: readonly object[]): Promise<void>;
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
  }`;

/** IndexedDB cannot index a boolean, so `done` is stored as a number. */
const dexieApp = (dir: string): string => `
  import Dexie from ${JSON.stringify(dir)};
  const db = new Dexie('tasks');
  db.version(1).stores({ tasks: 'id, [done+rank]' });
  const query = () => db.tasks.where('[done+rank]').between([0, Dexie.minKey], [0, Dexie.maxKey]).limit(50).toArray();
  const insert = (rows) => db.tasks.bulkAdd(rows.map((row) => ({ ...row, done: Number(row.done) })));`;

const START = `
  const first = query().then((rows) => ({ ms: performance.now(), ids: rows.map(({ id }) => id) }));
  globalThis.app = { first, insert };`;

const BATCH_ROWS = 1_000;

async function* run({ isQuick, rounds, sizes }: Effort): AsyncGenerator<Row> {
  const command = findWholeBrowser();
  if (command === undefined) {
    process.stderr.write('reload: not measured, there is no Chromium here. CHROMIUM may name one.\n');
    return;
  }
  const dexie = findReference('dexie');
  const scripts = { ours: await bundled(HEARSAY), dexie: dexie && (await bundled(dexieApp(dexie))) };
  const largest = sizes.records ?? (isQuick ? 10_000 : 100_000);
  for (const count of [Math.ceil(largest / 10), largest]) {
    const profile = new Profile(command);
    const [ourSite, dexieSite] = await Promise.all([
      serveSite(undefined, scripts.ours),
      serveSite(undefined, scripts.dexie),
    ]);
    try {
      const context = await profile.start();
      const ourPage = await filled(context, ourSite.origin, count);
      const dexiePage = dexie && (await filled(context, dexieSite.origin, count));
      const figures = await inTurns(rounds, {
        ours: () => reloaded(ourPage, count),
        dexie: async () => (dexiePage ? reloaded(dexiePage, count) : {}),
      });
      const reference = dexie ? (['Dexie', figures.dexie] as const) : undefined;
      yield rowOf({ name: `page: reload to the first 50 of ${count} rows`, unit: 'ms' }, 'ms', figures.ours, reference);
      yield rowOf({ name: `page: memory after a reload, ${count} rows`, unit: 'MB' }, 'mb', figures.ours, reference);
    } finally {
      ourSite.close();
      dexieSite.close();
      await profile.end();
    }
  }
}

async function bundled(source: string): Promise<string> {
  const resolveDir = fileURLToPath(new URL('.', import.meta.url));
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

async function filled(context: BrowserContext, origin: string, count: number): Promise<Page> {
  const page = await context.newPage();
  await page.goto(origin);
  for (let from = 0; from < count; from += BATCH_ROWS) {
    const rows = Array.from({ length: Math.min(BATCH_ROWS, count - from) }, (_, i) => rowAt(from + i, count));
    await page.evaluate((json) => app.insert(JSON.parse(json)), JSON.stringify(rows));
  }
  return page;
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
