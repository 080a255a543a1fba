/**
 * Measures the time from opening a store to the first read, by store size. The files were just written, so they are
 * cached. The larger store is then compacted, which shows how much of its data file is unused.
 */
import { statSync } from 'node:fs';
import { openLmdb } from '../../src/platform/storage/lmdb/lmdb.ts';
import type { Store } from '../../src/index.ts';
import { USUAL } from '../harness/data.ts';
import {
  type Effort,
  type Figures,
  type Group,
  inChild,
  inTurns,
  type Row,
  withDirectory,
} from '../harness/harness.ts';
import { fill, fillNew, load, PEER, startHidden } from '../harness/peer.ts';
import { compact, open } from '../harness/shipped.ts';

const ROUNDS_MIN = 9;
const OPENING = import.meta.url;

export const opening: Group = { name: 'opening', run };

async function* run({ isQuick, rounds }: Effort): AsyncGenerator<Row> {
  const [few, many] = isQuick ? [1_000, 50_000] : [10_000, 1_000_000];
  yield* await withDirectory(async (dir) => {
    const small = { dir: `${dir}/small`, key: await inChild(PEER, fillNew, `${dir}/small`, few, USUAL) };
    const large = { dir: `${dir}/large`, key: await inChild(PEER, fillNew, `${dir}/large`, many, USUAL) };
    const times = await inTurns(Math.max(rounds, ROUNDS_MIN), {
      small: () => inChild(OPENING, openAndRead, small.dir, small.key),
      large: () => inChild(OPENING, openAndRead, large.dir, large.key),
    });
    const row: Row = {
      name: `opening to the first read, ${many} records`,
      unit: 'ms',
      ours: times.large['ms'] ?? Number.NaN,
      reference: { name: `${few} records`, value: times.small['ms'] ?? Number.NaN },
      limit: { atMost: 1.5 },
    };
    const rowsOf = (count: number, { ms = Number.NaN, againMs = Number.NaN }: Figures): Row[] => [
      { name: `opening ${count} records, first in its process`, unit: 'ms', ours: ms, limit: { atMost: 15 } },
      { name: `opening ${count} records, once more`, unit: 'ms', ours: againMs },
    ];
    const { bytesBefore, bytesAfter } = await compact({ dir: large.dir });
    const fileRow: Row = {
      name: `data file after ${many} inserts with random keys`,
      unit: 'MB',
      ours: bytesBefore / 1e6,
      reference: { name: 'compacted', value: bytesAfter / 1e6 },
    };
    return [row, ...rowsOf(few, times.small), ...rowsOf(many, times.large), fileRow];
  });
  yield* killedRows(`behind ${many / 5} writes at full speed`, rounds, (dir) =>
    inChild(OPENING, fillAndStay, dir, many / 5),
  );
  if (!isQuick) yield* killedRows('both files of the log full', rounds, (dir) => inChild(OPENING, fillLog, dir));
}

/** `leave` creates the directory of a killed node, and returns one of its keys. */
async function* killedRows(
  label: string,
  rounds: number,
  leave: (dir: string) => Promise<string>,
): AsyncGenerator<Row> {
  const { killed } = await inTurns(rounds, {
    killed: () => withDirectory(async (dir) => inChild(OPENING, readAndWrite, dir, await leave(dir))),
  });
  const { readMs = Number.NaN, writtenMs = Number.NaN, logBytes = Number.NaN } = killed;
  const name = `opening after a kill, ${label}`;
  yield { name, unit: 'ms', ours: readMs, limit: { atMost: 1_000 } };
  yield { name: `${name}, and a write`, unit: 'ms', ours: writtenMs, limit: { atMost: 1_000 } };
  yield { name: `log after a kill, ${label}`, unit: 'MiB', ours: logBytes / 2 ** 20, limit: { atMost: 64 } };
}

/**
 * Like `fillAndStay`, but checkpoints barely progress. These records fill the log to both its byte and its entry limit.
 */
export async function fillLog(dir: string): Promise<string> {
  const logPace = { moveBytes: Number.POSITIVE_INFINITY, fileEntriesMax: 400_000, sliceEntries: 1, turnMs: 0 };
  await startHidden({ storage: await openLmdb({ dir }, { logPace }) });
  return (await fill(365_000, { keyBytes: 16, valueBytes: 54 })).at(-1) ?? '';
}

/** In a child. */
export async function readAndWrite(dir: string, key: string): Promise<Figures> {
  await load();
  const logBytes = statSync(`${dir}/log.0`).size + statSync(`${dir}/log.1`).size;
  const beginMs = performance.now();
  const store = await openToRead(dir, key);
  const readMs = performance.now() - beginMs;
  await store.register(key).set(1);
  return { readMs, writtenMs: performance.now() - beginMs, logBytes };
}

/** In a child, which is killed when it has answered. Returns the last key. */
export async function fillAndStay(dir: string, count: number): Promise<string> {
  await startHidden({ dir });
  return (await fill(count, USUAL)).at(-1) ?? '';
}

/** In a child. Excludes the time to load the code, which is the same for every store. */
export async function openAndRead(dir: string, key: string): Promise<Figures> {
  await load();
  return { ms: await openingMs(dir, key), againMs: await openingMs(dir, key) };
}

async function openingMs(dir: string, key: string): Promise<number> {
  const beginMs = performance.now();
  const store = await openToRead(dir, key);
  const ms = performance.now() - beginMs;
  await store.close();
  return ms;
}

async function openToRead(dir: string, key: string): Promise<Store> {
  const store = await open({ dir });
  if (store.register(key).get() === undefined) throw new Error('the record that was written is not there');
  return store;
}
