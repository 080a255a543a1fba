/**
 * Shares the limit on writes that are not durable yet among users (cluster/fair-share.ts).
 *
 * Only the writes of HTTP clients with a token are counted, so other writes cost nothing here. All remaining bytes of
 * the storage count as the owner's. A write's size is known only once it is applied, so a user may exceed the share by
 * one batch.
 */
import { FairShare, OWNER_USER } from '../../core/cluster/fair-share.ts';
import type { Storage } from '../../platform/storage/contract.ts';
import type { Commit } from './group-commit.ts';
import { PENDING_BYTES_MAX } from './limits.ts';

export class PendingWrites {
  readonly #room = new FairShare(PENDING_BYTES_MAX);

  /** Whether the user may write while the storage has `pendingBytes`. */
  admits(pendingBytes: number, user = OWNER_USER): boolean {
    if (pendingBytes <= PENDING_BYTES_MAX) return true;
    const rest = this.#room.claim(OWNER_USER);
    rest.add(Math.max(0, pendingBytes - this.#room.used));
    const isAdmitted = this.#room.admits(user, 1);
    rest.release();
    return isAdmitted;
  }

  /** Counts the bytes until the commit is durable or has failed. */
  add(user: string, bytes: number, commit: Commit): void {
    if (bytes <= 0) return;
    const claim = this.#room.claim(user);
    claim.add(bytes);
    commit.follow({ batchClosed: () => {}, settled: () => claim.release() });
  }
}

const byStorage = new WeakMap<Storage, PendingWrites>();

export function pendingWritesOf(storage: Storage): PendingWrites {
  const pending = byStorage.get(storage) ?? new PendingWrites();
  byStorage.set(storage, pending);
  return pending;
}

/** Makes a space count with the storage that holds it, so that a user has one share for all spaces. */
export function sharePendingWrites(space: Storage, storage: Storage): void {
  byStorage.set(space, pendingWritesOf(storage));
}
