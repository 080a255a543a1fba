/** What the leaves of crowd.ts do. Many run in one child process, and store in memory. */
import { setPriority } from 'node:os';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import type * as Collections from '../../../src/app/collections/index.ts';
import { open, shipped } from '../../harness/shipped.ts';
import { hearsayTable, SYNC_TIMEOUT } from './hearsay-table.ts';
import { type User, userOf } from './user.ts';

export { used } from '../../harness/usage.ts';

export const CROWD_TASKS = import.meta.url;

export interface Leaf {
  readonly token: string;
  /** The collections that it holds. It holds nothing else. */
  readonly names: readonly string[];
}

/** As with `nice`. The member gets nine tenths of a core that it shares with such a process. */
const NICENESS = 10;
const LEAVES_AT_ONCE = 150;
const LAG_RESOLUTION_MS = 10;

const collections = await shipped<typeof Collections>('hearsay/collections');

/** For each leaf, a user of each of its collections. */
const leaves: User[][] = [];
const lag = monitorEventLoopDelay({ resolution: LAG_RESOLUTION_MS });

/** Resolves once all are in sync. */
export async function connectLeaves(address: string, all: readonly Leaf[]): Promise<void> {
  setPriority(NICENESS);
  const connect = async ({ token, names }: Leaf): Promise<User[]> => {
    const store = await open({ storage: 'memory', role: 'leaf', interests: names, token, join: [address] });
    await store.synced(SYNC_TIMEOUT);
    return names.map((name) => userOf(hearsayTable(collections, store, name)));
  };
  for (let from = 0; from < all.length; from += LEAVES_AT_ONCE)
    leaves.push(...(await Promise.all(all.slice(from, from + LEAVES_AT_ONCE).map(connect))));
}

export async function insertRows(): Promise<void> {
  await Promise.all(leaves.flat().map((user) => user.fill(1)));
}

export async function watchRows(): Promise<void> {
  await Promise.all(leaves.flat().map((user) => user.watchTyping()));
}

/** Returns the times of the keystrokes, by row. */
export function typeIntoRows(count: number, perSecond: number): Promise<number[][]> {
  return Promise.all(leaves.flat().map((user) => user.type(count, perSecond)));
}

/** Returns when the keystrokes showed, by leaf and row. */
export function whenRowsShowTyping(skipped: number, count: number): Promise<number[][][]> {
  return Promise.all(leaves.map((users) => Promise.all(users.map((user) => user.whenTypingShows(skipped, count)))));
}

export const watchLag = (): void => void lag.enable();

/** The 95th percentile of how late this process has run its timers since `watchLag`. */
export const lagMs = (): number => Math.max(0, lag.percentile(95) / 1e6 - LAG_RESOLUTION_MS);
