/**
 * Finds the tabs of releases that cannot read blocks. The conversion of a store waits for them, because it locks them out.
 *
 * - A follower of any release waits for the leader's Web Lock (election.ts), even while it is hidden or hangs. One that
 *   reads blocks also holds a shared lock to say so.
 * - A hung leader that has been replaced holds no lock, so the tab that replaces it records the time.
 * - A frozen tab waits for no lock. Chromium still delivers its messages, so it answers a request for its work (tab-work.ts).
 *
 * Known limit: a frozen tab of 0.2.0 or earlier is not found, nor a former leader that hangs for over an hour. The leader
 * makes such a tab fail after the conversion (leading.ts).
 *
 * *Blocks* are the compressed format to which a large store converts its database (docs/reference/FORMATS.md). Tabs of
 * different releases must find each other, so the names of the locks, the channel and its messages' fields must not
 * change.
 */
import { soon } from '../../platform/system/timers.ts';

export const leaderLockOf = (name: string): string => `hearsay: ${name}`;
export const workChannelOf = (name: string): BroadcastChannel => new BroadcastChannel(`hearsay: ${name} (work)`);
const blocksLockOf = (name: string): string => `hearsay reads blocks: ${name}`;

/** The number of frozen tabs is unknown, so each conversion waits this long for their answers. */
const OBJECTION_MS = 1_000;
/** In `localStorage`. It names no store, because a tab hangs with all its stores. */
const HUNG_KEY = 'hearsay leader hung at';
/** Nothing tells when a replaced leader is closed. It is presumed to hang for this long. */
const HUNG_MS = 3_600_000;

/** Declares that this follower reads blocks, until `signal` aborts. */
export function declareBlocks(locks: LockManager, name: string, signal: AbortSignal): void {
  if (locks.query === undefined) return;
  const aborted = new Promise((resolve) => signal.addEventListener('abort', resolve));
  locks
    .request(blocksLockOf(name), { mode: 'shared', signal }, () => aborted)
    .catch(() => {
      // The election reports it if the browser denies locks.
    });
}

/** Call it when this tab replaces a silent leader. */
export function noteHungLeader(): void {
  try {
    localStorage.setItem(HUNG_KEY, `${Date.now()}`);
  } catch {
    // It is full, denied, or missing as in a worker.
  }
}

/** Returns undefined if the browser cannot tell, as over plain HTTP. */
export async function mayHaveOlderTabs(name: string): Promise<boolean | undefined> {
  if (hasLeaderHung() || (await hasObjection(name))) return true;
  return hasUndeclaredTabs(name).catch(() => undefined);
}

function hasObjection(name: string): Promise<boolean> {
  const channel = workChannelOf(name);
  return new Promise<boolean>((resolve) => {
    channel.onmessage = ({ data }) => data.busy !== null && !data.readsBlocks && resolve(true);
    channel.postMessage({ tab: '-', busy: null, asks: 'conversion' });
    // Read queued answers first: this thread may have been the slow one.
    setTimeout(() => soon(() => resolve(false)), OBJECTION_MS);
  }).finally(() => channel.close());
}

async function hasUndeclaredTabs(name: string): Promise<boolean> {
  const { held = [], pending = [] } = await navigator.locks.query();
  const declared = held.filter((lock) => lock.name === blocksLockOf(name)).map(({ clientId }) => clientId);
  return pending.some((lock) => lock.name === leaderLockOf(name) && !declared.includes(lock.clientId));
}

function hasLeaderHung(): boolean {
  try {
    return Math.abs(Date.now() - Number(localStorage.getItem(HUNG_KEY) ?? Infinity)) < HUNG_MS;
  } catch {
    return false;
  }
}
