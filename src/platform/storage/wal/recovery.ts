/**
 * Crash recovery for the write-ahead log (WAL). The next process that opens the store for writing loads the frames that
 * are not checkpointed yet into memory, and appends after the last one. It checkpoints them while the store is in use,
 * because doing so before the store opens would take seconds, and longer for a larger store.
 *
 * ⚑ log-first: before the writer appends, everything after the last valid frame is truncated and the rest is synced. A
 * partly written frame, which recovery has discarded, could otherwise come back. The next frame gets the same number
 * and offset, so if its write is interrupted too, it may supply exactly the bytes that the discarded frame lacked.
 *
 * Limitation: with `relaxed` durability, commits are not synced, so a power cut can lose one frame and keep later ones.
 * Recovery discards the frames after such a gap. Their numbers must not be reused, because a read-only view may have
 * seen those frames. In this case recovery therefore checkpoints and deletes the WAL before the store opens.
 *
 * log-frames.ts defines *frames* and the *checkpoint position*. The *tree* is the LMDB data file (tree.ts).
 */
import { hasCode } from '../../../../crdts/errors/error.ts';
import type { LogFiles } from './log-files.ts';
import { type Logged, type CheckpointPosition, readLogged } from './log-frames.ts';
import { moveInto } from './checkpoint.ts';
import type { Pending } from './pending.ts';
import { corruptLogError, logMissing } from '../storage-errors.ts';
import type { Tree } from './tree.ts';
import type { LogEnd } from './write-log.ts';

/** A recovered WAL that the next writer continues. */
export interface LeftLog extends LogEnd {
  /** LMDB contains the frames up to this one. `entries` holds the later ones. */
  readonly has: number;
  readonly entries: Pending;
}

/** Returns the checkpoint position, or null if no WAL is needed. */
export function checkpointPositionOf(tree: Tree): CheckpointPosition | null {
  const snapshot = tree.snapshot();
  try {
    return snapshot.checkpointPosition();
  } finally {
    snapshot.close();
  }
}

/**
 * Recovers the previous writer's WAL. Returns undefined if LMDB has everything. The caller must close `files`, even
 * after an error. Throws `PageDamaged`, `StorageTorn` and any error from LMDB. An error loses no data.
 */
export async function takeOver(dir: string, tree: Tree, files: LogFiles): Promise<LeftLog | undefined> {
  const position = checkpointPositionOf(tree);
  if (position === null) return undefined;
  const logged = readWhole(dir, position, files);
  const { entries, last, ends, hasGap } = logged;
  if (hasGap) {
    await empty(tree, files, position, logged);
    return undefined;
  }
  if (last === position.has && (await fits(empty(tree, files, position, logged)))) return undefined;
  await files.open();
  for (const turn of [0, 1] as const) await files.cut(turn, ends[turn]?.end ?? 0);
  await syncBoth(files);
  const turn = ends[0]?.number === last ? 0 : 1;
  return { series: position.series, has: position.has, entries, last, turn, at: ends[turn]?.end ?? 0 };
}

/** Resolves with false if a write to LMDB finds the disk full. The store must open all the same, to serve reads. */
async function fits(write: Promise<void>): Promise<boolean> {
  try {
    await write;
    return true;
  } catch (error) {
    if (hasCode(error, ['StorageFull'])) return false;
    throw error;
  }
}

/** Checkpoints the whole WAL and deletes it. Throws the same errors as `takeOver`. */
export async function recover(dir: string, tree: Tree, files: LogFiles, sliceEntries?: number): Promise<void> {
  const position = checkpointPositionOf(tree);
  if (position !== null) await empty(tree, files, position, readWhole(dir, position, files), sliceEntries);
}

function readWhole(dir: string, position: CheckpointPosition, files: LogFiles): Logged {
  const read = files.read();
  if (read === null) throw logMissing(dir);
  const logged = readLogged(position, read);
  if (logged.lost !== null) throw corruptLogError(dir);
  return logged;
}

async function empty(
  tree: Tree,
  files: LogFiles,
  position: CheckpointPosition,
  logged: Logged,
  sliceEntries?: number,
): Promise<void> {
  try {
    await files.open();
    await syncBoth(files);
    await moveInto(tree, [logged.entries], { ...position, begun: logged.last }, null, sliceEntries);
  } finally {
    await files.close();
  }
  await files.remove();
}

/** ⚑ log-first: the writes of a killed process may not have reached the disk yet. */
const syncBoth = (files: LogFiles): Promise<unknown> => Promise.all([files.sync(0), files.sync(1)]);
