/**
 * Runs workloads at one size and at ten times that size, to show that time and memory grow no faster than the job.
 *
 * Each size runs once, in new processes. Memory is the peak of the largest process, without mapped files and without
 * forced garbage collection. The parent samples it, because a busy child runs no timers. That works only on Linux.
 */
import { randomBytes } from 'node:crypto';
import { LARGE, outstanding, randomKeys, USUAL } from '../harness/data.ts';
import { FILES, MIB, stream, transfer } from '../apps/files.ts';
import {
  childIds,
  type Effort,
  type Figures,
  type Group,
  inChild,
  type Row,
  rowOf,
  withChildren,
  withDirectory,
} from '../harness/harness.ts';
import { anonymousBytes, fillNew, load, PEER, start, synced } from '../harness/peer.ts';
import { insert, ROW_TASKS, readAll, reopen } from '../apps/row-tasks.ts';
import { firstSync, megabytesIn } from '../apps/rows.ts';
import { onBaseline, open } from '../harness/shipped.ts';

const GROWTH = import.meta.url;
const FACTOR = 10;
/** Trees get deeper, and single runs vary. */
const TIME_FACTOR_MAX = 1.5 * FACTOR;
/** A streamed file is never held whole. But the smaller one does not fill the storage's buffers. */
const STREAMING_MEMORY_FACTOR_MAX = 2.5;
const SAMPLE_MS = 10;

export const growth: Group = { name: 'growth', run };

/** By the name of a step, its `ms` and `memoryMb`, and `dataMb` if it stores or sends data. */
type Steps = Readonly<Record<string, Figures>>;

interface Workload {
  readonly unit: string;
  /** The smaller size, for a number of records. */
  readonly sizeOf: (records: number) => number;
  readonly measure: (dir: string, size: number) => Promise<Steps>;
}

const WORKLOADS: readonly Workload[] = [
  { unit: 'rows', sizeOf: (records) => records, measure: measureRows },
  { unit: 'registers', sizeOf: (records) => records, measure: measureRegisters },
  { unit: 'values of 10 kB', sizeOf: (records) => Math.ceil(records / 20), measure: measureLargeValues },
  // A file may have 100 MiB.
  { unit: 'MiB', sizeOf: (records) => Math.min(10, Math.ceil(records / 10_000)), measure: measureFile },
];

const FIGURES = [
  { figure: 'ms', label: 'time', unit: 'ms', atMost: TIME_FACTOR_MAX },
  { figure: 'memoryMb', label: 'peak memory', unit: 'MB', atMost: FACTOR },
  // Keys and numbers get a digit longer.
  { figure: 'dataMb', label: 'bytes', unit: 'MB', atMost: 1.1 * FACTOR },
] as const;

async function* run({ isQuick, sizes }: Effort): AsyncGenerator<Row> {
  for (const workload of WORKLOADS) {
    const size = workload.sizeOf(sizes.records ?? (isQuick ? 2_000 : 100_000));
    const small = await withDirectory((dir) => workload.measure(dir, size));
    const large = await withDirectory((dir) => workload.measure(dir, FACTOR * size));
    const baseline = await onBaseline(() => withDirectory((dir) => workload.measure(dir, FACTOR * size)));
    for (const [step, figures] of Object.entries(large)) {
      for (const { figure, label, unit, atMost } of FIGURES.filter((each) => each.figure in figures)) {
        const name = `${step} ${FACTOR * size} ${workload.unit}: ${label}`;
        const isBounded = step === 'streaming' && figure === 'memoryMb';
        const limit = { atMost: isBounded ? STREAMING_MEMORY_FACTOR_MAX : atMost };
        yield rowOf({ name, unit, limit }, figure, figures, [`with ${size}:`, small[step] ?? {}]);
        if (baseline[step])
          yield rowOf({ name: `${name}, beside the baseline`, unit }, figure, figures, ['baseline', baseline[step]]);
      }
    }
  }
}

/** Adds the peak memory of the child processes to the figures of `work`. */
async function watched(work: () => Promise<Figures>): Promise<Figures> {
  let peakBytes = 0;
  const timer = setInterval(() => (peakBytes = Math.max(peakBytes, ...childIds().map(anonymousBytes))), SAMPLE_MS);
  const figures = await work().finally(() => clearInterval(timer));
  return peakBytes === 0 ? figures : { ...figures, memoryMb: peakBytes / 1e6 };
}

async function measureRows(dir: string, count: number): Promise<Steps> {
  return {
    inserting: await watched(async () => {
      const { closedMs } = await inChild(ROW_TASKS, insert, dir, count);
      return { ms: closedMs, dataMb: megabytesIn(dir) };
    }),
    'reopening to 50 of': await watched(async () => ({ ms: (await inChild(ROW_TASKS, reopen, dir, count)).reopenMs })),
    'reading all': await watched(async () => ({ ms: (await inChild(ROW_TASKS, readAll, dir, count)).readMs })),
    'first sync of': await watched(async () => {
      const { syncMs, syncMb } = await firstSync(dir, count, true);
      return { ms: syncMs, dataMb: syncMb };
    }),
  };
}

async function measureRegisters(dir: string, count: number): Promise<Steps> {
  await inChild(PEER, fillNew, `${dir}/full`, count, USUAL);
  const sync = (): Promise<Figures> =>
    withChildren(async (spawn) => {
      const [full, fresh] = [spawn(PEER), spawn(PEER)];
      const address = await full.call(start, { dir: `${dir}/full` });
      await fresh.call(load);
      const beginMs = performance.now();
      await fresh.call(start, { dir: `${dir}/fresh`, join: [address] });
      await fresh.call(synced);
      return { ms: performance.now() - beginMs };
    });
  return { 'first sync of': await watched(sync) };
}

async function measureLargeValues(dir: string, count: number): Promise<Steps> {
  return { writing: await watched(() => inChild(GROWTH, writeLarge, dir, count)) };
}

/** The memory includes both nodes. Without streaming, it also includes the file and its copies. */
async function measureFile(dir: string, mib: number): Promise<Steps> {
  const measure = async (): Promise<Figures> => {
    const { uploadMs, downloadMs } = await inChild(FILES, transfer, dir, mib * MIB);
    return { ms: uploadMs + downloadMs };
  };
  return {
    'uploading and downloading': await watched(measure),
    streaming: await watched(() => withDirectory((other) => inChild(FILES, stream, other, mib))),
  };
}

/** In a child. Unlike writes.ts it repeats one value, so that its input takes no memory. */
export async function writeLarge(dir: string, count: number): Promise<Figures> {
  const store = await open({ dir });
  const keys = randomKeys(count, LARGE);
  const value = new Uint8Array(randomBytes(LARGE.valueBytes));
  const beginMs = performance.now();
  await outstanding(count, 256, (i) => store.register(keys[i] as string).set(value));
  await store.close();
  return { ms: performance.now() - beginMs };
}
