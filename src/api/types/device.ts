/** The public types of `store.device`: the spaces that a leaf keeps. src/api/store/device/ implements them. */
import type { WaitOptions } from '../../platform/system/waiters.ts';

/** Why writes cannot be stored. */
export interface StoreFailure {
  readonly code: string;
  readonly message: string;
  /** The disk is full, or the browser's storage is full or away. The store stays open, and resumes by itself. */
  readonly isRetrying?: true;
  /** In the status of a store: the named space that has the failure. */
  readonly space?: string;
}

/** The user's work that is on no member. */
export interface UnsavedCounts {
  /** Writes and files that are yet to be uploaded. A batch counts as one. */
  readonly unsent: number;
  /** The items of `withheldWrites`, which the user has lost the right to make, and of `Files.withheld`. */
  readonly withheld: number;
  /** The items of `refusedWrites`. */
  readonly refused: number;
}

/** One space as the device has it. */
export interface Tally extends UnsavedCounts {
  /**
   * `lost`: the user may not read the space. `deleted`: it was deleted. In both cases its data is gone from the device,
   * except for the withheld and refused writes.
   */
  readonly state: 'held' | 'lost' | 'deleted';
  /**
   * Set while members refuse the user and lack data that they once had, as after a restore. The device keeps the space
   * until the right is back. `unsent` is at least 1 meanwhile, and the space's failure is `HistoryLost`.
   */
  readonly isTurnedAway?: true;
}

export interface DeviceSpace extends Tally {
  readonly name: string;
  /** True while the app has a handle of it. */
  readonly isOpen: boolean;
  /** Present if it is kept up to date. True once its data has arrived, so that it opens offline. */
  readonly isFetched?: boolean;
  /** The room that it takes on the device. */
  readonly bytes: number;
  /** Why it cannot be read, written or synced, or null. If it cannot be counted, the counts are the last known, and `unsent` is at least 1. */
  readonly failure: StoreFailure | null;
}

/** The sums over the default space and all named spaces, open or closed. */
export interface DeviceStatus extends UnsavedCounts {
  /** True if members have everything that the user wrote: the three counts and `uncounted` are 0. */
  readonly isSaved: boolean;
  /** The spaces whose work is unknown: those that have failed, and for a moment after a crash those that were open. */
  readonly uncounted: number;
  /** The number of named spaces on the device. */
  readonly spaces: number;
  /** Present while a named space has a failure. `list` has those of all spaces. */
  readonly failure?: StoreFailure;
}

export interface LostSpace {
  readonly name: string;
  readonly reason: 'NotPermitted' | 'SpaceDeleted';
}

export interface DropOptions {
  /** Also discards unsent, withheld and refused writes. Default: false. */
  readonly isForced?: boolean | undefined;
}

/** `store.device`: the spaces that a leaf keeps. On a member, every method throws `InvalidOption`. */
export interface Device {
  /** Lists the named spaces on this device, by name. It needs no network. Throws `StorageClosed`. */
  list(): Promise<DeviceSpace[]>;
  /**
   * Names the spaces that this device fetches in the background, also while they are closed or were never opened. It replaces the
   * earlier list, for all tabs and later runs. A space that leaves the list stays on the device. Resolves when the list is durable.
   * Throws `InvalidSpace`, `TooManySpaces` beyond 256, or `StorageClosed`.
   */
  keepUpToDate(names: readonly string[]): Promise<void>;
  /**
   * Removes a space from this device, if it is there. Members keep their copies. Open handles then read as empty, and
   * their writes throw `StorageClosed`. Throws `WritesUnsent`, and changes nothing, while the space has unsent, withheld
   * or refused writes, unless `isForced` is set. While online, it first waits up to 3 s for the upload.
   * Also throws `InvalidSpace`, `StorageClosed`, `StorageFailed`.
   */
  drop(name: string, options?: DropOptions): Promise<void>;
  /**
   * Resolves when `status().device.isSaved` is true, with the work of every tab and open document.
   * Once nothing is left to upload, it throws `WritesUnsent` if there
   * are withheld or refused writes, and the error of a space that has failed. Also throws `Timeout`, `StorageClosed`, or
   * the signal's reason.
   */
  saved(options?: WaitOptions): Promise<void>;
}
