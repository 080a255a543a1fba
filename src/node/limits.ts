/** The limits of a node, each with its reason. */

/** Operations in one batch. A batch is one transaction and is held in memory; larger ones hold up everyone else's. */
export const BATCH_OPERATIONS_MAX = 10_000;

/** Bytes of paths and values in one batch. A single value may have 1 MiB. */
export const BATCH_BYTES_MAX = 8 * 1024 * 1024;

/** Bytes that are written and not yet durable; beyond it writes are refused with `Overloaded`. They are all in memory. */
export const PENDING_BYTES_MAX = 64 * 1024 * 1024;

/**
 * Commits under way at once. With two, the next batch is put together while the disk works on this one; more would only
 * make smaller batches.
 */
export const COMMITS_MAX = 2;

/**
 * ms that a batch is put together at least before it goes to an idle disk in the middle of a turn. To commit costs some
 * 0.1 ms however little it is; beyond this that no longer matters.
 */
export const BATCH_CLOSE_EARLY_MS_MIN = 1;

/**
 * A commit that takes more than so many times what its writes took was mostly waiting. To write the pages of a record takes
 * lmdb about twice as long as we take to make it, so at 6 the sync is two thirds of the commit; below, overlapping gains
 * more than larger commits would.
 */
export const SLOW_DISK_RATIO = 6;

/** ms that a write or read waits for members when it is not told how long. Longer than any of them may pause. */
export const QUORUM_TIMEOUT_MS = 5_000;

/** ms that `close` waits for peers to take their goodbye. They find out anyway, a little later. */
export const GOODBYE_MS = 1_000;

/** Changed paths that wait for a slow watcher. More: less is read again from the index; each costs up to 1 KiB. */
export const WATCH_BUFFER_DEFAULT = 1_024;
export const WATCH_BUFFER_MAX = 1_000_000;
