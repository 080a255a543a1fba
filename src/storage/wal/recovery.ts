/**
 * What a writer left in the log when he was killed, or his machine stopped. The next one reads it into memory and goes on behind its last frame;
 * it is moved into the tree while the store is in use. To move it first takes seconds, and more the larger the tree is.
 *
 * ⚑ log-first: before that, all that lies behind the last frame is cut off, and the rest synced. Else a frame that was left out could be made whole by
 * a torn one of the same number.
 *
 * Weakness: where a power cut has left a gap in a `relaxed` log, it is moved first. Who looks in from outside may have read the frames behind the gap,
 * so their numbers are not used again.
 */
import type { LogFiles } from './log-files.ts';
import { type Logged, type LogNote, readLogged } from './log-frames.ts';
import { moveInto } from './checkpoint.ts';
import type { Pending } from './pending.ts';
import { corruptLogError, logMissing } from '../storage-errors.ts';
import type { Tree } from './tree.ts';
import type { LogEnd } from './write-log.ts';

/** A log to go on with. */
export interface LeftLog extends LogEnd {
  /** The tree has this frame; `entries` are those of the later ones. */
  readonly has: number;
  readonly entries: Pending;
}

/** What it has of the log; null: all there is. */
export function noteOf(tree: Tree): LogNote | null {
  const snapshot = tree.snapshot();
  try {
    return snapshot.note();
  } finally {
    snapshot.close();
  }
}

/**
 * undefined: the tree has everything. `files` are the caller's to close, also after a throw.
 * Throws `PageDamaged`, `StorageTorn`, and as the tree does; nothing is lost by it.
 */
export async function takeOver(dir: string, tree: Tree, files: LogFiles): Promise<LeftLog | undefined> {
  const note = noteOf(tree);
  if (note === null) return undefined;
  const logged = readWhole(dir, note, files);
  const { entries, last, ends, hasGap } = logged;
  if (hasGap || last === note.has) {
    await empty(tree, files, note, logged);
    return undefined;
  }
  await files.open();
  for (const turn of [0, 1] as const) await files.cut(turn, ends[turn]?.end ?? 0);
  await syncBoth(files);
  // ⚑ old-builds: the tree has the format of this build before the log has a frame of it.
  await tree.write([], note);
  const turn = ends[0]?.number === last ? 0 : 1;
  return { run: note.run, has: note.has, entries, last, turn, at: ends[turn]?.end ?? 0 };
}

/** Afterwards the tree has everything, and there is no log. Throws as `takeOver` does. */
export async function recover(dir: string, tree: Tree, files: LogFiles, sliceEntries?: number): Promise<void> {
  const note = noteOf(tree);
  if (note !== null) await empty(tree, files, note, readWhole(dir, note, files), sliceEntries);
}

function readWhole(dir: string, note: LogNote, files: LogFiles): Logged {
  const read = files.read();
  if (read === null) throw logMissing(dir);
  const logged = readLogged(note, read);
  if (logged.lost !== null) throw corruptLogError(dir);
  return logged;
}

async function empty(tree: Tree, files: LogFiles, note: LogNote, logged: Logged, sliceEntries?: number): Promise<void> {
  try {
    await files.open();
    await syncBoth(files);
    await moveInto(tree, [logged.entries], { ...note, begun: logged.last }, null, sliceEntries);
  } finally {
    await files.close();
  }
  await files.remove();
}

/** ⚑ log-first: what a writer left who was killed may be on no disk yet. */
const syncBoth = (files: LogFiles): Promise<unknown> => Promise.all([files.sync(0), files.sync(1)]);
