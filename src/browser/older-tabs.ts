/**
 * Finds open tabs of releases that cannot read blocks, because converting a store would lock them out.
 *
 * A follower of any release waits for the leader's Web Lock (election.ts), even while it is hidden. One that reads blocks
 * also holds a shared lock to say so.
 *
 * Known limit: a frozen tab waits for no lock, so it is not found. It has left its pending writes to the leader (rescue.ts).
 */

export const leaderLockOf = (name: string): string => `hearsay: ${name}`;
const blocksLockOf = (name: string): string => `hearsay reads blocks: ${name}`;

/** Declares that this follower reads blocks, until `signal` aborts. */
export function declareBlocks(locks: LockManager, name: string, signal: AbortSignal): void {
  if (locks.query === undefined) return;
  const aborted = new Promise((resolve) => signal.addEventListener('abort', resolve));
  // The election reports it if the browser denies locks.
  locks.request(blocksLockOf(name), { mode: 'shared', signal }, () => aborted).catch(() => {});
}

/** Returns undefined if the browser cannot tell, as over plain HTTP. */
export async function hasOlderTabs(name: string): Promise<boolean | undefined> {
  try {
    const { held = [], pending = [] } = await navigator.locks.query();
    const current = held.filter((lock) => lock.name === blocksLockOf(name)).map(({ clientId }) => clientId);
    return pending.some((lock) => lock.name === leaderLockOf(name) && !current.includes(lock.clientId));
  } catch {
    return undefined;
  }
}
