/** The recovery window, in which devices return what a restored cluster lacks. See docs/lan/RECOVERY.md. */
import type { RecoveryDevice } from '../../core/cluster/recovery-window.ts';
import type { SuspendedRight } from '../../core/cluster/rights-changes.ts';
import type { TurnedAway } from '../../core/cluster/turned-away.ts';

export type { RecoveryDevice, SuspendedRight, TurnedAway };

export interface RecoveryOptions {
  /** How long the window stays open from now, up to 90 days. Default: 7 days. */
  readonly durationMs?: number | undefined;
  /** Admits only the devices of these users, 1–1,000 of them. Default: every device. */
  readonly users?: readonly string[] | undefined;
}

export interface RecoveryOperator {
  /**
   * Opens the window on all members and for all spaces. Each device then returns the saved data that members lack, once, and
   * write rules are not asked about that. A modified client can meanwhile write anything that its token permits.
   *
   * If the window is open already, this replaces its end and its users, and keeps its progress. Resolves when it is durable
   * locally. Throws `InvalidOption`, `StorageFull`, `StorageClosed`.
   */
  open(options?: RecoveryOptions): Promise<void>;
  /** Closes the window: on this member at once, and on the others when they learn of it. Idempotent. Throws `StorageClosed`. */
  close(): Promise<void>;
  /**
   * Gives up the saved data that devices keep and the cluster lacks, and closes the window if it is open. Devices then revert
   * what the write rules refuse, and erase what they have no right to. That cannot be undone. It applies to the devices that
   * connect within 30 days. Throws `StorageFull`, `StorageClosed`.
   */
  decline(): Promise<void>;
  /**
   * Ends the suspension of this user's rights (`status().suspended`), so that `authorize` decides again. First repeat the
   * changes that the backup lacks. Throws `InvalidOption`, `StorageFull`, `StorageClosed`.
   */
  resume(user: string): Promise<void>;
}

export interface RecoveryStatus {
  readonly isOpen: boolean;
  /** Wall-clock times. */
  readonly openedAtMs: number;
  readonly closesAtMs: number;
  /** Null if it admits every device. */
  readonly users: readonly string[] | null;
  /** Up to 500 devices that have returned, and then up to 500 others. */
  readonly devices: readonly RecoveryDevice[];
  readonly returnedCount: number;
  /** The known devices that have not returned, or not with all their spaces. */
  readonly awaitedCount: number;
}
