/**
 * Measures what 1,000 distant leaves (`--leaves`) cost one member while a tenth of them type. Each typist edits a row in a
 * collection of its own, and three other leaves watch all those rows. The rest are idle, and each holds an empty collection.
 *
 * The leaves must not starve the member on two cores. So they store in memory, and run with a low priority in three
 * processes: the typists, the watchers and the idle ones. They may then be late themselves, which adds to the delay. The
 * row about their lag shows by how much. Separate watchers for each row would need more than the two cores.
 *
 * `HEARSAY_BASELINE` may name a built checkout of another commit, which is then the reference.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import {
  type Child,
  type Effort,
  type Figures,
  type Group,
  median,
  type Row,
  rowOf,
  within,
} from '../../harness/harness.ts';
import { BASELINE_DIR } from '../../harness/references.ts';
import { onBaseline } from '../../harness/shipped.ts';
import { used, usedDuring } from '../../harness/usage.ts';
import {
  CROWD_TASKS,
  connectLeaves,
  insertRows,
  lagMs,
  typeIntoRows,
  watchLag,
  watchRows,
  whenRowsShowTyping,
} from './crowd-tasks.ts';
import { delaysOf, percentile95 } from './figures.ts';
import { type Server, type Stage, withStage } from './stage.ts';
import { retainedBytes } from './tasks.ts';

export const distantCrowd: Group = { name: 'distant-crowd', run };

const WATCHERS = 3;
const LEAVES_PER_TYPIST = 10;
const KEYS_PER_SECOND = 5;
const PHASE_MS_MAX = 180_000;

const FIGURES = [
  ['cpuUs', "member's CPU per keystroke", 'µs'],
  ['cpuPercent', "member's CPU", '% of a core'],
  ['bytes', 'traffic per keystroke', 'bytes'],
  ['mb', "member's memory", 'MB'],
  ['medianMs', 'delay, median', 'ms'],
  ['p95Ms', 'delay, p95', 'ms'],
  ['keysPerSecond', 'keystrokes', 'per s'],
  ['lagMs', "leaves' own lag, p95", 'ms'],
  ['leavesCpuUs', "leaves' CPU per keystroke", 'µs'],
  ['reconnects', 'reconnects', 'in all'],
] as const;

async function* run({ isQuick, sizes }: Effort): AsyncGenerator<Row> {
  const leafCount = Math.max(sizes.leaves ?? (isQuick ? 40 : 1_000), WATCHERS + 1);
  const typistCount = Math.ceil(leafCount / LEAVES_PER_TYPIST);
  const staged = (): Promise<Figures> =>
    withStage(async (stage) => {
      const crowd = await within('connecting the crowd', gather(stage, leafCount, typistCount), PHASE_MS_MAX);
      return within('typing', measure(crowd, isQuick ? 4 : 20), PHASE_MS_MAX);
    });
  const ours = await staged();
  const reference = BASELINE_DIR === undefined ? undefined : (['baseline', await onBaseline(staged)] as const);
  for (const [figure, what, unit] of FIGURES)
    yield rowOf({ name: `${leafCount} distant leaves, ${typistCount} type: ${what}`, unit }, figure, ours, reference);
}

interface Crowd {
  readonly member: Server;
  readonly typists: Child;
  readonly watchers: Child;
  readonly idle: Child;
}

async function gather(stage: Stage, leafCount: number, typistCount: number): Promise<Crowd> {
  const member = await stage.member();
  const start = async (kind: string, holdings: readonly (readonly string[])[]): Promise<Child> => {
    const child = stage.spawn(CROWD_TASKS);
    const leaves = holdings.map((names, i) => ({ names, token: stage.tokenOf(kind + i) }));
    await child.call(connectLeaves, member.address, leaves);
    return child;
  };
  // A collection's name is also its key prefix. With the ending, no name is a prefix of another.
  const names = Array.from({ length: leafCount - WATCHERS }, (_, i) => `user${i}tasks`);
  const typedNames = names.slice(0, typistCount);
  const alone = (name: string): string[] => [name];
  const [typists, watchers, idle] = await Promise.all([
    start('typist', typedNames.map(alone)),
    start('watcher', Array<string[]>(WATCHERS).fill(typedNames)),
    start('idle', names.slice(typistCount).map(alone)),
  ]);
  await Promise.all([typists.call(insertRows), watchers.call(watchRows)]);
  return { member, typists, watchers, idle };
}

async function measure({ member, typists, watchers, idle }: Crowd, seconds: number): Promise<Figures> {
  const leavesCpuMs = async (): Promise<number> => {
    const usages = await Promise.all([typists, watchers, idle].map((child) => child.call(used)));
    return usages.reduce((sum, { cpuMs }) => sum + cpuMs, 0);
  };
  const keysEach = seconds * KEYS_PER_SECOND;
  // A leaf's first write also registers it, and the code warms up.
  const warmUpKeys = keysEach / 4;
  await typists.call(typeIntoRows, warmUpKeys, KEYS_PER_SECOND);
  await watchers.call(whenRowsShowTyping, 0, warmUpKeys);
  await sleep(1_000);

  await Promise.all([typists.call(watchLag), watchers.call(watchLag)]);
  const before = { leavesCpuMs: await leavesCpuMs(), dialCount: member.line.dialCount };
  let delaysMs: number[] = [];
  const { cpuMs, bytes, ms } = await usedDuring(member.child, async () => {
    const typedMs = await typists.call(typeIntoRows, keysEach, KEYS_PER_SECOND);
    const shownMs = await watchers.call(whenRowsShowTyping, warmUpKeys, keysEach);
    delaysMs = shownMs.flatMap((rows) => delaysOf(typedMs.flat(), rows.flat()));
  });
  const keyCount = delaysMs.length / WATCHERS;
  return {
    cpuUs: (1_000 * cpuMs) / keyCount,
    cpuPercent: (100 * cpuMs) / ms,
    bytes: bytes / keyCount,
    medianMs: median(delaysMs),
    p95Ms: percentile95(delaysMs),
    keysPerSecond: (1_000 * keyCount) / ms,
    leavesCpuUs: (1_000 * ((await leavesCpuMs()) - before.leavesCpuMs)) / keyCount,
    lagMs: Math.max(await typists.call(lagMs), await watchers.call(lagMs)),
    reconnects: member.line.dialCount - before.dialCount,
    mb: (await member.child.call(retainedBytes)) / 1e6,
  };
}
