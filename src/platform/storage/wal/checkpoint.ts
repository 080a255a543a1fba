/**
 * A checkpoint copies entries from the write-ahead log into LMDB. It works in slices and uses several transactions, so
 * that it does not block the event loop.
 *
 * The slices follow the order of the keys, so neighbours, which share an LMDB page, are written together. Slicing in
 * arrival order would rewrite ten times as many pages.
 *
 * ⚑ half-moved: readers must be able to tell that LMDB holds only part of a checkpoint. A position that says the checkpoint has
 * begun is therefore stored with every slice: on a full disk, any of them may be the first that fits. The position that says it
 * is complete is stored only once all entries are on disk.
 *
 * The *position* is the checkpoint position of log-frames.ts, and a *layer* is a set of writes in memory (pending.ts).
 */
import { Turns } from '../../system/turns.ts';
import type { CheckpointPosition } from './log-frames.ts';
import { type Entry, overlaid } from '../../../../crdts/ordered/overlay.ts';
import type { Pending } from './pending.ts';
import type { Tree } from './tree.ts';

/** Entries passed to LMDB at a time. A slice takes about 0.25 ms. */
export const SLICE_ENTRIES = 125;
/**
 * The maximum number of slices in flight. Waiting slices share LMDB's next transaction, which needs a free page for each one that it
 * changes. So large transactions make the file grow. They need fewer fsyncs, which helps a slow disk to keep up.
 */
const SLICES_AHEAD = { usual: 32, behind: 512 } as const;

/** The entries of two passes. Fewer fill the pages less. With more, the passes rarely share a transaction and its pages. */
const WINDOW_ENTRIES = 1_000;
/** With fewer than a dozen entries in a page, a second pass splits more pages than it fills. */
const SMALL_ENTRY_BYTES_MAX = 300;
/** LMDB leaves more than half of the larger entries in a page that it splits, so only every third fits in afterwards. */
const TINY_ENTRY_BYTES_MAX = 155;

/** Time used per turn of the event loop. Other work may have to wait for more than one such step. */
export const CHECKPOINT_STEP_MS = 1.5;

/**
 * Writes `layers` (newest last) to LMDB. The position `done` is stored with the last slice, and `begun` with the others.
 * `turnMs` is called repeatedly for the current time budget per turn of the event loop.
 * `isBehind` tells whether writers would soon have to wait. Rejects if an LMDB write fails.
 */
export async function moveInto(
  tree: Tree,
  layers: readonly Pending[],
  begun: CheckpointPosition,
  done: CheckpointPosition | null,
  sliceEntries = SLICE_ENTRIES,
  turnMs: () => number = () => CHECKPOINT_STEP_MS,
  isBehind: () => boolean = () => true,
): Promise<void> {
  const turns = new Turns(turnMs);
  const writes: Promise<void>[] = [];
  const entries = inTwoPasses(inOrder(layers));
  let slice = sliceOf(entries, sliceEntries);
  for (; slice.length === sliceEntries; slice = sliceOf(entries, sliceEntries)) {
    const written = tree.write(slice, begun);
    // A rejection is reported by the awaits below.
    written.catch(() => {});
    writes.push(written);
    await writes[writes.length - SLICES_AHEAD[isBehind() ? 'behind' : 'usual']];
    if (turns.isOver) await turns.next();
  }
  await Promise.all(writes);
  await tree.write(slice, done);
}

/** Returns the newest entry for each key, in key order. */
function inOrder([oldest, ...newer]: readonly Pending[]): Iterable<Entry> {
  return newer.reduce((older, layer) => overlaid(layer.entryViews(), older, false), oldest?.entryViews() ?? []);
}

/**
 * Fills LMDB's pages. LMDB splits a full page in the middle, so ascending inserts would leave each page half empty. Here
 * three of five entries make those pages, and the other two then fill them to about five sixths. A larger second pass
 * would split many of them again. Of entries above `TINY_ENTRY_BYTES_MAX`, two of three come first.
 */
function* inTwoPasses(entries: Iterable<Entry>): Generator<Entry, void> {
  const later: Entry[] = [];
  let count = 0;
  for (const entry of entries) {
    const bytes = entry[0].length + entry[1].length;
    const isLater = bytes > TINY_ENTRY_BYTES_MAX ? count % 3 === 1 : count % 5 === 1 || count % 5 === 3;
    if (isLater && bytes <= SMALL_ENTRY_BYTES_MAX) later.push(entry);
    else yield entry;
    if (++count % WINDOW_ENTRIES === 0) yield* later.splice(0);
  }
  yield* later;
}

function sliceOf(entries: Iterator<Entry>, count: number): Entry[] {
  const slice: Entry[] = [];
  while (slice.length < count) {
    const next = entries.next();
    if (next.done === true) break;
    slice.push(next.value);
  }
  return slice;
}
