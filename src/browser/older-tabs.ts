/**
 * Finds the tabs that the conversion of a store to blocks must wait for. It would lock out a tab of a release that cannot
 * read blocks. A hung tab of any release keeps its database connection, so the upgrade would wait for it. All writes would
 * wait behind the upgrade, which cannot be cancelled.
 *
 * A follower of any release waits for the leader's Web Lock (election.ts), even while it is hidden. One that reads blocks
 * also holds a shared lock to say so. The leader steals that lock, and only the followers that still run take it again.
 * A hung leader that has been replaced holds no lock, so the tab that replaces it records the time.
 *
 * A frozen tab waits for no lock, and has a connection if it was the leader. Chromium still delivers its messages, so it
 * answers a request for its work (tab-work.ts).
 *
 * Known limit: a frozen tab of 0.2.0 or earlier is not found. The leader makes it fail after the conversion (leading.ts).
 * If a tab that was not found blocks the upgrade, the storage reports a stall (indexeddb.ts).
 */
import { soon } from '../platform/system/timers.ts';

export const leaderLockOf = (name: string): string => `hearsay: ${name}`;
export const workChannelOf = (name: string): BroadcastChannel => new BroadcastChannel(`hearsay: ${name} (work)`);
const blocksLockOf = (name: string): string => `hearsay reads blocks: ${name}`;

/** The followers get as long to take their lock again as a leader gets to answer. */
const ANSWER = { pollMs: 50, timeoutMs: 5_000 } as const;
/** The number of frozen tabs is unknown, so each conversion waits this long for their answers. */
const OBJECTION_MS = 1_000;
/** In `localStorage`. It names no store, because a tab hangs with all its stores. */
const HUNG_KEY = 'hearsay leader hung at';
/** Nothing tells when a replaced leader is closed. It is presumed to hang for this long. */
const HUNG_MS = 3_600_000;

/** Declares that this follower runs and reads blocks, until `signal` aborts. */
export function declareBlocks(locks: LockManager, name: string, signal: AbortSignal): void {
  if (locks.query === undefined) return;
  const aborted = new Promise((resolve) => signal.addEventListener('abort', resolve));
  const hold = (): void =>
    void locks
      .request(blocksLockOf(name), { mode: 'shared', signal }, () => aborted)
      .catch((error: DOMException) => {
        // The lock was stolen. The election reports it if the browser denies locks.
        if (error.name === 'AbortError' && !signal.aborted) hold();
      });
  hold();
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
export async function hasOlderOrHungTabs(name: string): Promise<boolean | undefined> {
  if (hasLeaderHung() || (await hasObjection(name))) return true;
  try {
    if (await hasUndeclaredTabs(name)) return true;
    await navigator.locks
      .request(blocksLockOf(name), { steal: true }, () => {})
      .catch(() => {
        // The check for another space has stolen it in turn.
      });
    for (const endMs = performance.now() + ANSWER.timeoutMs; performance.now() < endMs; ) {
      if (!(await hasUndeclaredTabs(name))) return false;
      await new Promise((resolve) => setTimeout(resolve, ANSWER.pollMs));
    }
    return true;
  } catch {
    return undefined;
  }
}

function hasObjection(name: string): Promise<boolean> {
  const channel = workChannelOf(name);
  return new Promise<boolean>((resolve) => {
    channel.onmessage = ({ data }) => data.busy !== null && !data.allowsConversion && resolve(true);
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
