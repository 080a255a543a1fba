/** The steps of rows.ts, for hearsay and for SQLite. Each runs in a child process, and checks the rows that it reads. */
import { deepStrictEqual } from 'node:assert';
import { createRequire } from 'node:module';
import type * as Collections from '../../src/app/collections/index.ts';
import type { Role } from '../../src/core/protocol/terms.ts';
import type { Store } from '../../src/index.ts';
import { Random } from '../../src/testing/kit/random.ts';
import { load } from '../harness/peer.ts';
import { open, shipped } from '../harness/shipped.ts';
import { used } from '../harness/usage.ts';

export { used };

export const ROW_TASKS = import.meta.url;

const BATCH = 1_000;
const PAGE = 50;
const SYNC_TIMEOUT_MS = 600_000;

const { collection, defineCollection } = await shipped<typeof Collections>('hearsay/collections');

const TASKS = defineCollection(
  'tasks',
  { title: '', done: false, rank: 0, owner: '' },
  { indexes: [['done', 'rank']] },
);

type Task = Readonly<{ id: string; title: string; done: boolean; rank: number; owner: string }>;

/** About 83 bytes as JSON. The ranks are a permutation, unless `count` is a multiple of 7,919. */
export const rowAt = (i: number, count: number): Task => ({
  id: `r${i}`,
  title: `Task number ${i}`,
  done: i % 3 === 0,
  rank: (i * 7_919) % count,
  owner: `u${i % 50}`,
});

/** The row that is edited in this place. */
export const scatteredRowAt = (i: number, count: number): Task => rowAt((i * 7_919) % count, count);

/** Calls `write` with each number below `count`, for a library whose batches are synchronous. */
export function inBatches(count: number, batch: (work: () => void) => void, write: (i: number) => unknown): void {
  for (let from = 0; from < count; from += BATCH)
    batch(() => {
      for (let i = from; i < Math.min(from + BATCH, count); i++) write(i);
    });
}

type Inserted = Record<'insertMs' | 'closedMs', number>;
type Reopened = Record<'reopenMs' | 'againMs', number>;
type Read = Record<'readMs', number>;

interface Ranked {
  readonly rank: number;
}

/** Throws unless `page` has the first open tasks by rank. Edits have added `shift` to each rank. */
function checkPage(page: readonly Ranked[], count: number, shift = 0): void {
  const ranks = new Float64Array(count).map((_, i) => (rowAt(i, count).done ? Number.NaN : rowAt(i, count).rank));
  const first = [...ranks.sort().subarray(0, PAGE)].filter((rank) => !Number.isNaN(rank));
  deepStrictEqual(
    page.map(({ rank }) => rank - shift),
    first,
  );
}

function timeReading(count: number, read: () => readonly Ranked[]): Read {
  const beginMs = performance.now();
  const rows = read();
  const readMs = performance.now() - beginMs;
  deepStrictEqual(new Set(rows.map(({ rank }) => rank)).size, count);
  return { readMs };
}

/** Times opening and reading the first page, twice: the second time, the code is loaded and compiled. */
async function timeReopening(
  count: number,
  openAndRead: () => Promise<{ page: readonly Ranked[]; close: () => unknown }>,
): Promise<Reopened> {
  const once = async (): Promise<number> => {
    const beginMs = performance.now();
    const { page, close } = await openAndRead();
    const ms = performance.now() - beginMs;
    checkPage(page, count);
    await close();
    return ms;
  };
  return { reopenMs: await once(), againMs: await once() };
}

// ---------------------------------------------------------------- hearsay

const firstPage = (store: Store): readonly Ranked[] =>
  collection(store, TASKS)
    .query({ where: { done: false }, orderBy: 'rank', limit: PAGE })
    .get();

export async function insert(dir: string, count: number): Promise<Inserted> {
  const store = await open({ dir });
  const tasks = collection(store, TASKS);
  const beginMs = performance.now();
  for (let from = 0; from < count; from += BATCH) {
    await store.batch(() => {
      for (let i = from; i < Math.min(from + BATCH, count); i++) tasks.insert(rowAt(i, count));
    });
  }
  const insertMs = performance.now() - beginMs;
  await store.close();
  return { insertMs, closedMs: performance.now() - beginMs };
}

export async function reopen(dir: string, count: number): Promise<Reopened> {
  await load();
  return timeReopening(count, async () => {
    const store = await open({ dir });
    return { page: firstPage(store), close: () => store.close() };
  });
}

/** Adds `count` to every rank, in scattered order. */
export async function editAll(dir: string, count: number): Promise<Record<'editMs', number>> {
  const store = await open({ dir });
  const tasks = collection(store, TASKS);
  const beginMs = performance.now();
  for (let from = 0; from < count; from += BATCH) {
    await store.batch(() => {
      for (let i = from; i < Math.min(from + BATCH, count); i++) {
        const { id, rank } = scatteredRowAt(i, count);
        tasks.update(id, { rank: rank + count });
      }
    });
  }
  const editMs = performance.now() - beginMs;
  await store.close();
  return { editMs };
}

/** Ends with the same rows as `insert`, but inserts drafts and then edits every field, in random order. */
export async function insertAndAge(dir: string, count: number): Promise<void> {
  const store = await open({ dir });
  const tasks = collection(store, TASKS);
  const random = new Random(1);
  const rows = Array.from({ length: count }, (_, i) => rowAt(i, count));
  const inserts = rows.map(
    ({ id, done }) =>
      () =>
        tasks.insert({ id, title: 'Draft', done: !done, rank: -1, owner: '-' }),
  );
  const edits = rows.flatMap(({ id, ...fields }) =>
    Object.entries(fields).map(
      ([field, value]) =>
        () =>
          tasks.update(id, { [field]: value }),
    ),
  );
  const shuffled = edits.map((edit) => ({ edit, order: random.next() })).sort((a, b) => a.order - b.order);
  const writes = [...inserts, ...shuffled.map(({ edit }) => edit)];
  for (let from = 0; from < writes.length; from += BATCH)
    await store.batch(() => writes.slice(from, from + BATCH).forEach((write) => void write()));
  await store.close();
}

export async function readAll(dir: string, count: number): Promise<Read> {
  const store = await open({ dir });
  const read = timeReading(count, () => collection(store, TASKS).query().get());
  await store.close();
  return read;
}

/** Returns the member's address. */
export const serve = async (dir: string): Promise<string> =>
  (await open({ dir, listen: { port: 0 } })).address as string;

/** If `isIndexed`, the device declares its collection first, and the time includes its first query. */
export async function syncDevice(
  dir: string,
  address: string,
  count: number,
  isIndexed: boolean,
  shift: number,
): Promise<Record<'syncMs' | 'syncMb', number>> {
  await load();
  const beginMs = performance.now();
  const store = await open({ dir, role: 'leaf', join: [address] });
  if (isIndexed) collection(store, TASKS);
  await store.synced({ timeoutMs: SYNC_TIMEOUT_MS });
  const page = isIndexed ? firstPage(store) : undefined;
  const syncMs = performance.now() - beginMs;
  const { sent, received } = used();
  if (page !== undefined) checkPage(page, count, shift);
  const last = rowAt(count - 1, count);
  deepStrictEqual({ ...collection(store, TASKS).row(last.id).get() }, { ...last, rank: last.rank + shift });
  return { syncMs, syncMb: (sent + received) / 1e6 };
}

/** Returns the processor time from `open` to `synced()` of a new replica, which then checks every row. */
export async function syncReplica(dir: string, address: string, count: number, role: Role): Promise<number> {
  await load();
  const before = used();
  const store = await open({ dir, join: [address], ...(role === 'leaf' ? { role } : { listen: { port: 0 } }) });
  await store.synced({ timeoutMs: SYNC_TIMEOUT_MS });
  const cpuMs = used().cpuMs - before.cpuMs;
  const tasks = collection(store, TASKS);
  for (let i = 0; i < count; i++) deepStrictEqual({ ...tasks.get(`r${i}`) }, rowAt(i, count));
  return cpuMs;
}

// ---------------------------------------------------------------- SQLite

/** The part of better-sqlite3 that is used here. */
export interface Database {
  exec(sql: string): void;
  prepare(sql: string): { run(...values: unknown[]): void; all<Found = Ranked>(...values: unknown[]): Found[] };
  close(): void;
}

/** Loads the package and its native code. The result opens a database in `dir` that syncs each commit. */
export function loadSqlite(library: string): (dir: string) => Database {
  const Sqlite = createRequire(import.meta.url)(library) as new (file: string) => Database;
  new Sqlite(':memory:').close();
  return (dir) => {
    const database = new Sqlite(`${dir}/tasks.db`);
    database.exec('pragma journal_mode = wal; pragma synchronous = full');
    return database;
  };
}

const transactionIn =
  (database: Database) =>
  (work: () => void): void => {
    database.exec('begin');
    work();
    database.exec('commit');
  };

export function editAllSqlite(library: string, dir: string, count: number): Record<'editMs', number> {
  const database = loadSqlite(library)(dir);
  const statement = database.prepare('update tasks set rank = ? where id = ?');
  const beginMs = performance.now();
  inBatches(count, transactionIn(database), (i) => {
    const { id, rank } = scatteredRowAt(i, count);
    statement.run(rank + count, id);
  });
  const editMs = performance.now() - beginMs;
  database.close();
  return { editMs };
}

export function insertSqlite(library: string, dir: string, count: number): Inserted {
  const database = loadSqlite(library)(dir);
  database.exec('create table tasks (id text primary key, title text, done integer, rank integer, owner text)');
  database.exec('create index open_by_rank on tasks (done, rank)');
  const statement = database.prepare('insert into tasks values (?, ?, ?, ?, ?)');
  const beginMs = performance.now();
  inBatches(count, transactionIn(database), (i) => {
    const { id, title, done, rank, owner } = rowAt(i, count);
    statement.run(id, title, Number(done), rank, owner);
  });
  const insertMs = performance.now() - beginMs;
  database.close();
  return { insertMs, closedMs: performance.now() - beginMs };
}

export function readAllSqlite(library: string, dir: string, count: number): Read {
  const database = loadSqlite(library)(dir);
  return timeReading(count, () => database.prepare('select * from tasks').all());
}

export function reopenSqlite(library: string, dir: string, count: number): Promise<Reopened> {
  const openSqlite = loadSqlite(library);
  return timeReopening(count, async () => {
    const database = openSqlite(dir);
    const page = database.prepare(`select * from tasks where done = 0 order by rank limit ${PAGE}`).all();
    return { page, close: () => database.close() };
  });
}
