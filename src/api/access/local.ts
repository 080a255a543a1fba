/**
 * What a leaf keeps for itself and never syncs, as src/app reaches it (contract.ts). Apart from the unwritten work, it
 * outlives a restart, all tabs share it, and it goes with the space. A member has none.
 *
 * Reads throw if the store has failed, or is moving to another tab. A change resolves when it is durable, and throws
 * `StorageClosed`.
 */
import type { Dots } from '../../../crdts/causality/clock.ts';
import type { Dot } from '../../../crdts/causality/dot.ts';
import type { ParsedPath, Path } from '../../../crdts/encoding/path.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import type { StoredRefusal } from '../../core/cluster/notices.ts';
import type { FileDescription } from '../../core/protocol/files.ts';

/** The items of one kind. */
export interface LocalState<K extends keyof LocalItems> {
  /** For the kinds whose items have no `name`. */
  get(key: string): LocalItems[K] | undefined;
  /** Leaves out corrupt items. */
  all(): LocalItems[K][];
  change(removed: readonly LocalItem[], added?: readonly LocalItems[K][]): Promise<void>;
  /** With `recordOf`, it lets a caller change items and listed refusals in one `Refusals.change`. */
  readonly idOf: (item: LocalItem) => string;
  readonly recordOf: (item: LocalItems[K]) => StoredRefusal;
}

export interface LocalItem {
  /** The key that the item is about. For a collection, it is its name and a slash. */
  readonly key: string;
  /** The end of the item's id. Default: a hash of `key`. */
  readonly name?: string;
}

/** The items of each kind. */
export interface LocalItems {
  /** The titles of a collection's rows, by id (kept-titles.ts). */
  readonly titles: LocalItem & { readonly titles: [string, string][] };
  /** The copy of a moved row (moved-copies.ts). `isReturned`: the device has written the row again from it. */
  readonly moved: LocalItem &
    Timed & { readonly bytes: Uint8Array; readonly isComplete: boolean; readonly isReturned: boolean };
  /** A move by an undo that has no validation result yet (undone-moves.ts). `field` is the stored name of the reference. */
  readonly undone: LocalItem & Timed & { readonly field: string; readonly parent: string };
  /** An orphan that was listed (src/app/collections/orphans/orphans.ts). `digest` changes with its values. */
  readonly orphan: Required<LocalItem> & { readonly reason: string; readonly digest: string };
  /** A text that has lost to a concurrent edit (lost-texts.ts). `name` is the id of its write. It is empty once dismissed. */
  readonly lost: Required<LocalItem> & { readonly field: string; readonly text: string };
  /** A file that an undo has written back (written-back.ts). `name` is the file's id. */
  readonly file: Required<LocalItem> & Timed & { readonly description: FileDescription };
}

type Timed = Pick<StoredRefusal, 'atMs'>;

/** The writes that members have refused. A closed store has none. */
export interface Refusals {
  readonly isOfLeaf: boolean;
  /** This device's latest refused events, including dismissed ones. It is the same object until the refusals change. */
  readonly dots: Dots;
  /** The timestamp of the latest refused batch. */
  readonly time: number;
  /** Changes whenever a write is withheld, and subscribers are then woken. Undefined if the store cannot be read. */
  readonly lastWithheld: string | undefined;
  /** The refused records that are not dismissed, oldest first. It is the same array until they change. */
  readonly list: readonly StoredRefusal[];
  /** Returns the records whose ids are at least `start` and less than `end`. */
  between(start: string, end: string): StoredRefusal[];
  /** Deletes the records with these ids, and stores `added`. */
  change(removed: readonly string[], added?: readonly StoredRefusal[]): Promise<void>;
  /** Like `change`. The calls of one turn are combined, so that dismissing a long list item by item reads it once. */
  dismiss(ids: readonly string[]): Promise<void>;
  /** Calls `wake` after the refusals have changed. Returns a function that stops it. */
  subscribe(wake: () => void): () => void;
}

/** The writes that the leaf has not sent, because its user lacks the right. */
export interface Withheld {
  /**
   * Those of one run of the app come in the order in which they were made. The `known` items are not decoded again.
   * With `isDeleted`, which says that the space is, all are final.
   */
  list(known?: ReadonlyMap<string, WithheldWrite>, isDeleted?: boolean): Iterable<WithheldWrite>;
  dotOf(id: string): Dot;
  idOf(dot: Dot): string;
  /** Lists the encoded value of a register that was never written, as a final item. */
  add(dot: Dot, path: Path, value: Uint8Array): Promise<void>;
  dismiss(id: string): Promise<void>;
}

/** The last state that this device gave to one register, flag, counter or set element. */
export interface WithheldWrite {
  readonly id: string;
  readonly key: string;
  /** The names of the enclosing map fields, outermost first. A list item is a field too. */
  readonly fields: readonly string[];
  /** `document` is a chunk of a Yjs or Automerge document, as it is stored. */
  readonly type: ParsedPath['type'] | 'document';
  /** A register's value, a flag's state, a set's element, or the sum added to a counter. Undefined for other deletes. */
  readonly value: Value | undefined;
  /** True for a delete, the removal of an element, and the reset of a counter. */
  readonly isDelete: boolean;
  /** For a counter: `value` is the sum of several additions, and members may have the earlier ones. */
  readonly isSum: boolean;
  /**
   * True once every member has confirmed that it lacks the write, or the space is deleted. If a member has it, the item
   * disappears. No member answers for a space that the user may not read.
   */
  readonly isFinal: boolean;
  readonly reason: 'NotPermitted';
}

/** The user's work that is only in this tab's memory and is not a write yet. It counts as unsent. */
export interface UnwrittenWork {
  /** The keys of the documents and files that the items belong to, with repeats. */
  readonly keys: string[];
  /** Counts one item until the result is called. `write` hands the item to the store at once, and must not throw. */
  hold(write?: () => void, key?: string): () => void;
}
