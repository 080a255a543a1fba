/**
 * What src/app may ask about the replica of a space, or about its mirror in a follower tab (contract.ts). Unlike the reads
 * of a handle, these show no edit of a running batch and no unanswered write, and they include what a deadline or a
 * delete hides. They throw if the storage has failed or is closed.
 */
import type { DotQueue, Dots } from '../../../crdts/causality/clock.ts';
import type { Actor, Dot } from '../../../crdts/causality/dot.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Key, OrderedStore } from '../../../crdts/ordered/store.ts';
import { type StoredRecord, type Entry } from '../../../crdts/records/record.ts';
import type { RowRecords } from '../../../crdts/rows/row-access.ts';
import type { IndexKeeper, WordBudget } from '../../core/schema/index-keys.ts';
import type { UnclaimedEdit } from '../../../crdts/rows/leftovers.ts';

/** The argument of each method must be a clock of the same store. */
export interface StoreClock extends Dots {
  contains(other: StoreClock): boolean;
  intersect(other: StoreClock): StoreClock;
  minus(other: StoreClock): StoreClock;
}

/** Which events a replica has seen. */
export interface Knowledge {
  readonly clock: StoreClock;
  /** The events that the writers and senders of its records had seen, and that it lacks. */
  readonly causalContext: StoreClock;
  /** A cheaper test than `causalContext.isEmpty`. */
  readonly hasCausalContext: boolean;
  /** True while it is fetching prefixes that it has begun to hold. */
  readonly isWidened: boolean;
}

export interface ReplicaReader extends Knowledge {
  readonly isMirror: boolean;
  /** The replica has changes that are not in a commit yet. */
  readonly isDirty: boolean;
  /** True while some value is known to be corrupt, and no member has supplied the correct one yet. */
  readonly isDoubtful: boolean;
  /** True while a write rule runs, which is in the middle of the replica's work. */
  readonly isInRule: boolean;
  /** True for a leaf's copy of a space that has never synced. */
  readonly isUnsynced: boolean;
  /** The key prefixes that a leaf holds, or null for all. It is the same object until they change. */
  readonly interests: readonly string[] | null;
  /** True while a leaf is half way through dropping a prefix. */
  readonly isEvicting: boolean;
  /** True if the replica has begun to hold `path`, and may not have received its records yet. */
  isAwaited(path: Path): boolean;

  read(path: Path): StoredRecord;
  /** Yields the records with `start` <= path < `end`. */
  records(start: Path, end: Path): Iterable<readonly [Path, StoredRecord]>;
  /** Like `records`, but it passes corrupt records too. */
  paths(start: Path, end: Path): Iterable<Path>;
  /** Returns all records of an outermost map, or undefined if the caller must use `read`. */
  rowAt(map: Path): RowRecords | undefined;
  /** Returns what the marks of deletes leave of a record that `read` or `records` has given. */
  uncovered(path: Path, record: Pick<StoredRecord, 'entries' | 'summary'>): readonly Entry[];
  /** Yields the prefixes of the keys with marks that start with `prefix`. */
  markedKeys(prefix: Path): Iterable<Path>;
  /** Yields the prefixes of the keys that a delete has marked besides its root. */
  markedBy(id: string): Iterable<Path>;
  /** False only if no key has a deadline. */
  readonly mayHaveDeadlines: boolean;
  /** Returns up to `limit` paths of records that expired after `afterMs` and no later than `nowMs`. */
  expired(nowMs: number, limit: number, afterMs: number): Path[];
  /** The prefixes of the large deletes in progress. */
  removedPrefixes(): Path[];
  /** Returns up to `limit` held dots that are in `remaining`, and removes from that what it has covered. */
  walk(remaining: DotQueue, limit: number): (Dot & { readonly path: Path })[];

  /** The id of this node. */
  readonly node: string | undefined;
  /** The actor of this run. A mirror has none. */
  readonly actor: Actor | undefined;
  /** Whether a leaf's recent history has this actor. False in a mirror. */
  isOwnActor(actor: Actor): boolean;
  /** Whether the actor is known to be a member's. It reads all node records. */
  isMember(actor: Actor): boolean;
  /** The events of all runs of this node. */
  ownEvents(): Dots;
  /** The events that no member was known to have at the last commit. */
  unsentEvents(): Dots;
  /** This replica's events in the commit that is still open. A mirror has none. */
  openEvents(): Dots;

  /** Returns the values under a deleted row that a leaf may have written, and that this store has not copied yet. */
  unclaimedEdits(map: Path): readonly UnclaimedEdit[];
  /** Whether this leaf has copied edits of a deleted row that it has yet to list as unsaved. */
  hasUnlistedEdits(map: Path): boolean;

  /** A mirror's must not be changed. */
  readonly indexes: IndexStorage;
}

/** The stored indexes of collections. src/core/schema/index-keys.ts explains *index sets*, and lists their keys. */
export interface IndexStorage {
  /** Only the keys of index sets may be used. A change becomes part of the open batch. */
  readonly keys: IndexKeys;
  /** The valid sets, by the key of their head. */
  readonly sets: ReadonlyMap<Key, { readonly keeper?: IndexKeeper | undefined }>;
  /** By the prefix of each set: the names of the rows that the open batch has changed. */
  readonly open: ReadonlyMap<Path, ReadonlySet<string>>;
  /** That of the open batch. */
  readonly wordBudget: WordBudget;
  /** Starts to note changes for a set. The caller stores its head. */
  add(head: Key): void;
  /** From now on, `keeper` indexes the changed rows of this set. Without one, they are marked as stale. */
  keep(head: Key, keeper: IndexKeeper): void;
  drop(heads: Iterable<Key>): void;
  /** Indexes or marks the rows that the open batch has changed so far. */
  update(): void;
}

export type IndexKeys = Pick<OrderedStore, 'get' | 'put' | 'delete' | 'range'>;
