/**
 * Files in an undo history. The key of a file holds only its *description*, and members store the contents. They free
 * the contents of a deleted or replaced file, so writing its description back would list a file that cannot be read.
 * The history therefore asks a *file manager*, src/app/files/restorer.ts, to keep the contents and to bring the file back.
 * `filesOf` starts the manager, and so does the first file change.
 *
 * A step (undo.ts) has a file change if `files.put` or `files.delete` reports one, or if any write removes a
 * description.
 */
import { removalOf } from '../../../../crdts/handles/host.ts';
import { endOfName, keyPrefix, nameAt, type Path, typed, typeOf } from '../../../../crdts/encoding/path.ts';
import { type Entry, liveEntries, namesOf, ofKind } from '../../../../crdts/records/record.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { replaceChunks } from '../../../../crdts/types/chunks.ts';
import {
  addValue,
  decodeValue,
  encodeValue,
  registerConflicts,
  registerValue,
  setRegister,
} from '../../../../crdts/types/register.ts';
import { descriptionIn, descriptionsAmong, type FileDescription } from '../../../core/protocol/files.ts';
import type { Source } from '../source.ts';
import { isUnrecorded } from '../unrecorded.ts';
import { noteWrittenBack, type WrittenBack } from '../written-back.ts';

/** Undefined stands for no file. */
type Version = FileDescription | undefined;

/**
 * Concurrent uploads to one key conflict. One file wins, and the others are *losers*. These are the losers beside a
 * change's `before` and `after`. They go and return with their winner.
 */
export interface Losers {
  readonly before: readonly FileDescription[];
  readonly after: readonly FileDescription[];
}

export interface FileChange {
  readonly key: string;
  /** The path of the key's register. */
  readonly path: Path;
  readonly before: Version;
  readonly after: Version;
  readonly losers: Losers;
  /** The wall clock time of the change. */
  readonly atMs: number;
}

export interface FileManager {
  /** The file that the key holds for this user, once all calls of `restore` have finished. */
  current(key: string): Version;
  /** Keeps the contents of a file that has just been deleted or replaced. */
  keep(key: string, description: FileDescription): void;
  /** True if no member can have heard of the file's delete, so that the caller may write its description back. */
  takeBackDelete(key: string, description: FileDescription): boolean;
  /** Makes the key hold this file again. For no file, the caller has already deleted the description. */
  restore(key: string, version: Version, losers: Losers): Promise<void>;
}

/** What the files and the histories of one store share. */
interface Shared {
  manager?: FileManager;
  readonly listeners: Set<(change: FileChange) => void>;
}

const sharedBySource = new WeakMap<Source, Shared>();

function sharedOf(source: Source): Shared {
  const shared = sharedBySource.get(source) ?? { listeners: new Set() };
  sharedBySource.set(source, shared);
  return shared;
}

/**
 * Sets the file manager of a store. Returns the function that reports a change to its histories, in which `before` has the
 * winner first. Inside a batch, the change belongs to the step of that batch.
 */
export function keepFiles(
  source: Source,
  manager: FileManager,
): (key: string, before: readonly FileDescription[], after: Version) => void {
  const shared = sharedOf(source);
  shared.manager = manager;
  return (key, [before, ...others], after) => {
    const losers = { before: others, after: [] };
    const change = { key, path: typed(keyPrefix(key), 'register'), before, after, losers, atMs: Date.now() };
    if (before !== after && !isUnrecorded(source)) for (const listener of [...shared.listeners]) listener(change);
  };
}

/** Returns the file that a record describes. A value with further fields, such as a `FileInfo`, is the app's own. */
export function fileIn(path: Path, entries: readonly Entry[], nowMs: number): Version {
  if (typeOf(path) !== 'register' || endOfName(path, 0) !== path.length - 1) return undefined;
  if (!entries.some(({ body }) => body.length >= DESCRIPTION_BYTES_MIN && body.length <= DESCRIPTION_BYTES_MAX))
    return undefined;
  const value = registerValue(entries, nowMs);
  const description = descriptionIn(value);
  return description && Object.keys(value as object).length === Object.keys(description).length
    ? description
    : undefined;
}

/** A value of another size need not be decoded. */
const DESCRIPTION_BYTES_MIN = 96;
const DESCRIPTION_BYTES_MAX = 2_000;

/**
 * Returns the edit that removes only the files that `isOwn` selects:
 *
 * 1. Ann and Bob concurrently upload to one key. Ann's file wins.
 * 2. Ann undoes her upload.
 * 3. Bob's file stays, and is now the winner. A delete of the key would have removed it too.
 */
export function removalOfFiles(path: Path, entries: readonly Entry[], isOwn: (file: FileDescription) => boolean): Edit {
  const live = ofKind(entries, 'live');
  const own = live.filter(({ body }) => descriptionsAmong([decodeValue(body)]).some(isOwn));
  return own.length === live.length ? removalOf(path) : replaceChunks(path, namesOf(own));
}

/** How to revert a step. */
export interface Reversal {
  readonly edits: readonly Edit[];
  /** What it does to files. */
  readonly changes: readonly FileChange[];
  /** Call once the edits are written. Returns undefined if they are all that is needed. */
  readonly start: () => Promise<unknown> | undefined;
}

/** The files of one history. */
export class UndoFiles {
  readonly #source: Source;
  readonly #shared: Shared;
  readonly #startFiles: () => void;
  /** The changes that were reported during the running batch. */
  readonly #reported = new Map<Path, FileChange>();

  /** `startFiles` provides the manager, if the store can have files. */
  constructor(source: Source, startFiles: () => void = () => {}) {
    this.#startFiles = startFiles;
    this.#source = source;
    this.#shared = sharedOf(source);
  }

  /** Calls `record` for each change outside a batch. Returns a function that stops it. */
  follow(record: (change: FileChange) => void): () => void {
    const listener = (change: FileChange): void => {
      if (this.#source.isWriting) this.#reported.set(change.path, change);
      else record(change);
    };
    this.#shared.listeners.add(listener);
    return () => void this.#shared.listeners.delete(listener);
  }

  get reportedPaths(): Iterable<Path> {
    return this.#reported.keys();
  }

  /** Returns the changes of the write that has just ended. */
  changesIn(earlier: ReadonlyMap<Path, readonly Entry[]>): FileChange[] {
    const host = this.#source.access;
    const nowMs = host.nowMs();
    const changes = [...this.#reported.values()];
    for (const [path, entries] of earlier) {
      const [before, after] = [fileIn(path, entries, nowMs), fileIn(path, host.entries(path), nowMs)];
      if (before?.file === after?.file || this.#reported.has(path)) continue;
      const losers = { before: before ? descriptionsAmong(registerConflicts(entries, nowMs)).slice(1) : [], after: [] };
      changes.push({ key: nameAt(path, 0), path, before, after, losers, atMs: nowMs });
    }
    this.endWrite();
    return changes;
  }

  /** Call after each write, also if it failed. */
  endWrite(): void {
    if (this.#reported.size > 0) this.#reported.clear();
  }

  /** Has the manager keep the contents of the files that these changes have deleted or replaced. */
  keep(changes: readonly FileChange[]): void {
    if (changes.length > 0 && this.#shared.manager === undefined) this.#startFiles();
    for (const { key, before, losers } of changes)
      for (const file of before ? [before, ...losers.before] : []) this.#shared.manager?.keep(key, file);
  }

  /** Adds to the edits of a step what reverts its files. A file that somebody has changed since is left alone. */
  plan(files: readonly FileChange[], recordEdits: readonly Edit[]): Reversal {
    const { manager } = this.#shared;
    const host = this.#source.access;
    const nowMs = host.nowMs();
    const edits = [...recordEdits];
    const edited = new Set(edits.map(({ path }) => path));
    const changes: FileChange[] = [];
    const restored: FileChange[] = [];
    const writtenBack: WrittenBack[] = [];
    for (const file of files) {
      const { key, path, before, after, losers, atMs } = file;
      const entries = host.entries(path);
      const stored = fileIn(path, entries, nowMs);
      const hasOtherValue = stored === undefined && liveEntries(entries, nowMs).length > 0 && !edited.has(path);
      if (hasOtherValue || manager === undefined || manager.current(key)?.file !== after?.file) continue;
      if (before === undefined) {
        // The step has added the file, so the undo removes its description.
        const isOwn = (each: FileDescription): boolean =>
          [after, ...losers.after].some((own) => own?.file === each.file);
        if (!edited.has(path)) edits.push(removalOfFiles(path, entries, isOwn));
        restored.push(file);
      } else if (after === undefined && manager.takeBackDelete(key, before)) {
        // No member has heard of the delete, so the undo writes the descriptions back itself. Each gets an earlier time
        // than the one before it, so the same file wins again.
        for (const [rank, description] of [before, ...losers.before].entries()) {
          const edit =
            rank === 0 ? setRegister(path, description, 0) : addValue(path, encodeValue({ ...description }), 0);
          edits.push({ ...edit, origin: { time: (Math.floor(atMs) - rank) * 1_000 } });
          writtenBack.push({ key, description, atMs: nowMs });
        }
      } else {
        // Members may have freed the contents, so only the manager can bring the file back.
        restored.push(file);
      }
      changes.push({
        key,
        path,
        before: after,
        after: before,
        losers: { before: losers.after, after: losers.before },
        atMs: nowMs,
      });
    }
    noteWrittenBack(this.#source.store, writtenBack);
    const start = (): Promise<unknown> | undefined =>
      manager && restored.length > 0
        ? Promise.all(restored.map(({ key, before, losers }) => manager.restore(key, before, losers)))
        : undefined;
    return { edits, changes, start };
  }
}
