/**
 * Measures what an app waits for with a large collection: inserting rows, their size on disk, the first query after a
 * restart, reading all rows, and a new device's first sync. Some are measured again after every row has been edited.
 * The cost of a first sync is also compared between a fresh store and a used one with the same rows.
 *
 * The reference is SQLite through better-sqlite3 (references.ts), with the same index and one fsync per batch.
 * TinyBase and Yjs run in memory (row-peers.ts). Each step
 * runs in a new process. The files were just written, so they are cached.
 */
import { cpSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { Role } from '../../src/core/protocol/terms.ts';
import {
  type Effort,
  type Figures,
  type Group,
  inChild,
  inTurns,
  type Row,
  rowOf,
  withChildren,
  withDirectory,
} from '../harness/harness.ts';
import { BASELINE_DIR, findReference } from '../harness/references.ts';
import { onBaseline } from '../harness/shipped.ts';
import { usedDuring } from '../harness/usage.ts';
import { ROW_PEERS, rowsInTinyBase, rowsInYjs } from './row-peers.ts';
import {
  editAll,
  editAllSqlite,
  insert,
  insertAndAge,
  insertSqlite,
  ROW_TASKS,
  readAll,
  readAllSqlite,
  reopen,
  reopenSqlite,
  serve,
  syncDevice,
  syncReplica,
} from './row-tasks.ts';

/** The absolute limits apply to this many rows. */
const USUAL_COUNT = 100_000;

export const rows: Group = { name: 'rows', run };

async function* run({ isQuick, rounds, sizes }: Effort): AsyncGenerator<Row> {
  const count = sizes.records ?? (isQuick ? 5_000 : USUAL_COUNT);
  const sqlite = findReference('better-sqlite3');
  const { ours, baseline, theirs, ...peers } = await inTurns(rounds, {
    ours: () => measureHearsay(count),
    baseline: () => onBaseline(() => measureHearsay(count)),
    theirs: async () => (sqlite === undefined ? {} : measureSqlite(sqlite, count)),
    TinyBase: () => inChild(ROW_PEERS, rowsInTinyBase, count),
    Yjs: () => inChild(ROW_PEERS, rowsInYjs, count),
  });
  const reference = sqlite === undefined ? undefined : (['SQLite', theirs] as const);
  const compared = (name: string, unit: string, figure: string, atMost?: number): Row =>
    rowOf({ name, unit, limit: reference && atMost ? { atMost } : undefined }, figure, ours, reference);
  const alone = (name: string, unit: string, figure: string, atMost?: number): Row =>
    rowOf({ name, unit, limit: count === USUAL_COUNT && atMost ? { atMost } : undefined }, figure, ours);

  yield compared(`inserting ${count} rows`, 'ms', 'insertMs', 3);
  yield compared(`inserting ${count} rows, and closing`, 'ms', 'closedMs');
  yield compared(`${count} rows on disk`, 'MB', 'diskMb', 4);
  yield compared(`reading all ${count} rows`, 'ms', 'readMs');
  for (const [name, figure] of [
    [`reopening to 50 of ${count} rows, first in its process`, 'reopenMs'],
    [`reopening to 50 of ${count} rows, once more`, 'againMs'],
  ] as const) {
    yield alone(name, 'ms', figure, 50);
    if (reference !== undefined) yield compared(`${name}, compared`, 'ms', figure);
  }
  yield alone(`first sync of ${count} rows`, 'ms', 'syncMs', 2_500);
  yield alone(`first sync of ${count} rows, traffic`, 'MB', 'syncMb', 4);
  yield alone(`first sync of ${count} rows with the index, to 50 rows`, 'ms', 'indexedSyncMs');
  const edited = [
    [`editing ${count} rows`, 'ms', 'editMs'],
    [`${count} edited rows on disk`, 'MB', 'editedDiskMb'],
    [`reading all ${count} edited rows`, 'ms', 'editedReadMs'],
    [`first sync of ${count} edited rows with the index`, 'ms', 'editedSyncMs'],
  ] as const;
  for (const [name, unit, figure] of edited) yield (figure === 'editMs' ? compared : alone)(name, unit, figure);
  for (const peer of Object.entries(peers))
    for (const [name, figure] of [
      [`inserting ${count} rows`, 'insertMs'],
      [`editing ${count} rows`, 'editMs'],
      [`first sync of ${count} rows`, 'indexedSyncMs'],
    ] as const)
      yield rowOf({ name: `${name}, beside ${peer[0]} in memory`, unit: 'ms' }, figure, ours, peer);
  yield* usedAgainstFresh(Math.ceil(count / 2), rounds);
  if (BASELINE_DIR === undefined) return;
  for (const [name, unit, figure] of [
    [`inserting ${count} rows`, 'ms', 'insertMs'],
    [`${count} rows on disk`, 'MB', 'diskMb'],
    [`reading all ${count} rows`, 'ms', 'readMs'],
    [`first sync of ${count} rows with the index`, 'ms', 'indexedSyncMs'],
    ...edited,
  ] as const)
    yield rowOf({ name: `${name}, beside the baseline`, unit }, figure, ours, ['baseline', baseline]);
}

async function* usedAgainstFresh(count: number, rounds: number): AsyncGenerator<Row> {
  const measured = await withDirectory(async (dir) => {
    const [fresh, aged] = [join(dir, 'fresh'), join(dir, 'aged')];
    await inChild(ROW_TASKS, insert, fresh, count);
    await inChild(ROW_TASKS, insertAndAge, aged, count);
    return inTurns(rounds, {
      memberFresh: () => costOfSync(fresh, count, 'member'),
      memberAged: () => costOfSync(aged, count, 'member'),
      leafFresh: () => costOfSync(fresh, count, 'leaf'),
      leafAged: () => costOfSync(aged, count, 'leaf'),
    });
  });
  for (const role of ['member', 'leaf'] as const) {
    const name = `a new ${role} gets ${count} rows with every field edited`;
    const [aged, fresh] = [measured[`${role}Aged`], ['unedited', measured[`${role}Fresh`]] as const];
    yield rowOf({ name: `${name}, CPU of both sides`, unit: 'ms' }, 'cpuMs', aged, fresh);
    yield rowOf({ name: `${name}, traffic`, unit: 'MB' }, 'mb', aged, fresh);
  }
}

/** Serves a copy of `source`, because a member that has joined stays in the store's membership table. */
const costOfSync = (source: string, count: number, role: Role): Promise<Figures> =>
  withDirectory((dir) =>
    withChildren(async (spawn) => {
      cpSync(source, join(dir, 'sender'), { recursive: true });
      const [sender, receiver] = [spawn(ROW_TASKS), spawn(ROW_TASKS)];
      const address = await sender.call(serve, join(dir, 'sender'));
      let receiverMs = 0;
      const { cpuMs, bytes } = await usedDuring(sender, async () => {
        receiverMs = await receiver.call(syncReplica, join(dir, 'receiver'), address, count, role);
      });
      return { cpuMs: cpuMs + receiverMs, mb: bytes / 1e6 };
    }),
  );

const measureHearsay = (count: number): Promise<Figures> =>
  withDirectory(async (dir) => ({
    ...(await inChild(ROW_TASKS, insert, dir, count)),
    diskMb: megabytesIn(dir),
    ...(await inChild(ROW_TASKS, reopen, dir, count)),
    ...(await firstSync(dir, count, false)),
    indexedSyncMs: (await firstSync(dir, count, true)).syncMs,
    ...(await inChild(ROW_TASKS, readAll, dir, count)),
    ...(await inChild(ROW_TASKS, editAll, dir, count)),
    editedDiskMb: megabytesIn(dir),
    editedReadMs: (await inChild(ROW_TASKS, readAll, dir, count)).readMs,
    editedSyncMs: (await firstSync(dir, count, true, count)).syncMs,
  }));

const measureSqlite = (library: string, count: number): Promise<Figures> =>
  withDirectory(async (dir) => ({
    ...(await inChild(ROW_TASKS, insertSqlite, library, dir, count)),
    diskMb: megabytesIn(dir),
    ...(await inChild(ROW_TASKS, reopenSqlite, library, dir, count)),
    ...(await inChild(ROW_TASKS, readAllSqlite, library, dir, count)),
    ...(await inChild(ROW_TASKS, editAllSqlite, library, dir, count)),
  }));

/** Serves the rows in `dir` to a new leaf in another process. Edits have added `shift` to each rank. */
export const firstSync = (dir: string, count: number, isIndexed: boolean, shift = 0): ReturnType<typeof syncDevice> =>
  withDirectory((deviceDir) =>
    withChildren(async (spawn) => {
      const address = await spawn(ROW_TASKS).call(serve, dir);
      return spawn(ROW_TASKS).call(syncDevice, deviceDir, address, count, isIndexed, shift);
    }),
  );

/** Counts all files, including logs. */
export const megabytesIn = (dir: string): number =>
  readdirSync(dir, { recursive: true, encoding: 'utf8' }).reduce(
    (sum, name) => sum + statSync(join(dir, name)).size,
    0,
  ) / 1e6;
