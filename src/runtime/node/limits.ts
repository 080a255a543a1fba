/** The limits of a node, and the reason for each. */
import { provisionalDot } from '../../../crdts/causality/provisional.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Edit } from '../../../crdts/records/records.ts';

/**
 * Operations per batch. A batch is one transaction and is held in memory, so a larger one would delay other writers.
 */
export const BATCH_OPERATIONS_MAX = 10_000;

/** Bytes of paths and values per batch. A single value can be up to 1 MiB. */
export const BATCH_BYTES_MAX = 8 * 1024 * 1024;

export function batchTooLarge(): HearsayError {
  const text =
    `The batch exceeds ${BATCH_OPERATIONS_MAX} operations or ${BATCH_BYTES_MAX} bytes. ` +
    'Nothing was written. Split the batch.';
  return new HearsayError('BatchTooLarge', text, { operationsMax: BATCH_OPERATIONS_MAX, bytesMax: BATCH_BYTES_MAX });
}

/** For the edits of one call, which are a batch also outside `batch()`. Throws `BatchTooLarge`. */
export function checkBatch(edits: readonly Edit[]): void {
  let byteCount = 0;
  // Deciding against an empty record gives the size without a read.
  for (const { path, decide } of edits) byteCount += path.length + (decide([], ANY_DOT)?.body.length ?? 0);
  if (edits.length > BATCH_OPERATIONS_MAX || byteCount > BATCH_BYTES_MAX) throw batchTooLarge();
}

const ANY_DOT = provisionalDot('nobody', 1);

/** Bytes that are written but not yet durable, all held in memory. Above this, writes throw `Overloaded`. */
export const PENDING_BYTES_MAX = 64 * 1024 * 1024;

/**
 * Commits in flight. With two, the next batch is built while the disk writes the current one. More would only make
 * batches smaller.
 */
export const COMMITS_MAX = 2;

/**
 * How long a batch must be open before it can go to an idle disk in the middle of a turn. Every commit costs about 0.1
 * ms, which is negligible at this size. A disk whose last commit took less than this never counts as slow.
 */
export const BATCH_CLOSE_EARLY_MS_MIN = 1;

/**
 * A disk is slow if its last commit took more than this many times as long as the writes that built the batch.
 * group-commit.ts then keeps one commit in flight instead of `COMMITS_MAX`.
 *
 * LMDB takes about twice as long to write a record's pages as we take to build the record, so at 6 the fsync is two
 * thirds of the commit. Below that, overlapping commits gains more than larger ones would.
 */
export const SLOW_DISK_RATIO = 6;

/** The default time that a quorum write or read waits for members. It is longer than a member's acceptable pause. */
export const QUORUM_TIMEOUT_MS = 5_000;

/** How long `close` waits for peers to receive the goodbye. Otherwise they notice a little later. */
export const GOODBYE_MS = 1_000;

/**
 * Changed paths buffered for a slow watcher, at up to 1 KiB each. A larger buffer means fewer rereads from the index.
 */
export const WATCH_BUFFER_DEFAULT = 1_024;
/** The largest `bufferMax` that a watch accepts. The error message in src/api/store/space/watch.ts repeats the number. */
export const WATCH_BUFFER_MAX = 1_000_000;

/**
 * How long a member that is catching up makes its clients wait. It must serve even if a peer never finishes. A million
 * records take half a minute.
 */
export const CATCH_UP_MS = 120_000;
