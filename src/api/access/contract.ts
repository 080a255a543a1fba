/**
 * The interface through which everything in src/app reaches a space. It has four parts:
 *
 *     read records           `entries` and `scan` show what handles show. `shared.replica` has the rest (replica.ts).
 *     subscribe to changes   `shared.subscribe`
 *     write a batch          `write`, `removeUnder` and `batch`, with the write options of the store or view
 *     keep local state       `shared.localState`, `refusals`, `withheld` and `unwritten` (local.ts)
 *
 * It works alike where the space is open and in a follower tab. There, reads come from a *mirror*, which applies each of
 * the leader's commits as one *frame* (src/browser/follower/mirror.ts).
 *
 * The store may come from another copy of hearsay than its caller, so the interface has a number
 * (crdts/handles/interface-number.ts). An instance of a class that crosses it has no private fields that the other side
 * can read. So a set of dots crosses as `Dots`, and `clockFrom` copies it.
 */
import type { Dot } from '../../../crdts/causality/dot.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Host, StockManager } from '../../../crdts/handles/host.ts';
import { type HostOwner, hostOf, checkCopyOf } from '../../../crdts/handles/host-owner.ts';
import type { Positions } from '../../../crdts/lists/positions.ts';
import type { Edit } from '../../../crdts/records/records.ts';
import type { RowRecords } from '../../../crdts/rows/row-access.ts';
import { notAStore } from '../../platform/system/checks.ts';
import type { Write } from '../../runtime/node/write.ts';
import type { FileAccess, TrashAccess } from './features.ts';
import type { LocalItems, LocalState, Refusals, UnwrittenWork, Withheld } from './local.ts';
import type { ReplicaReader } from './replica.ts';
import type { Dots } from '../../../crdts/causality/clock.ts';

/** The reads and writes of one store, handle of a space, or view. Reads inside a batch show its edits. */
export interface SpaceAccess extends Host<Write> {
  readonly shared: SharedSpace;
  /** True for a closed handle of a space. Other handles may still write to the space. */
  readonly isClosed?: boolean | undefined;
  /** That of a view's write options. */
  readonly operationId?: string | undefined;
  /** Throws `SpaceUnavailable` in a member's handle of a space that it has yet to receive. */
  readonly checkReadable?: (() => void) | undefined;
  /** Returns all records of an outermost map, or undefined if the caller must use `scan`. */
  rowAt?(map: Path): RowRecords | undefined;
  /** Returns the first records of a range by row, or undefined if the caller must use `scan`. */
  pageOfRows?(start: Path, end: Path): RowRecords[] | undefined;
  /** In a follower tab: the edits that reads show although the mirror lacks them. */
  readonly unapplied?: readonly Edit[] | undefined;

  readonly positions: Positions;
  /** `isRemote` is true in a follower tab. */
  readonly stocks?: (StockManager & { readonly isRemote?: boolean }) | undefined;
  removeUnder(prefix: Path): Write;
  /** Applies the writes that `compose` makes as one batch. */
  batch(compose: () => unknown): Write;
  taking(attempt: () => unknown): Write;
}

/** What the handles and views of a space share, in one tab or process. It is one object for as long as the space is open. */
export interface SharedSpace {
  /** The store, or a handle of the space that lives as long as the space. */
  readonly api: object | undefined;
  /** It is replaced when the store moves to another tab, and undefined once that is destroyed. */
  readonly replica: ReplicaReader | undefined;
  /** If true, every read finds nothing. */
  readonly isDestroyed: boolean;
  /** In a page: true while this tab lacks data that the leader tab has reported as synced. */
  readonly isBehindLeader: boolean;

  /** A subscriber stays for as long as the space does. A space without one pays nothing. */
  subscribe(subscriber: Subscriber): void;

  /** From now on, the delete of a key of this collection calls `deleter`, with the host of the store or view. */
  declareRows(collection: string, deleter: DeleteRow): void;

  /** Makes the quorum of the next write cover what is stored under `prefix`, which that write has skipped. */
  relyOn(prefix: Path): void;
  /** Runs the app's code while the store is in the middle of its own work. Writes throw `StorageReadOnly` meanwhile. */
  withoutWrites(run: () => void): void;
  /** Like `replica.unsentEvents`, up to this moment. Returns undefined unless the space is open in this tab or process. */
  unsentEvents(): Dots | undefined;
  /** In a follower tab: returns the unanswered write that reads show under this provisional dot. */
  pendingWriteOf(dot: Dot): Write | undefined;
  /** In a store that tabs share: writes this tab's unwritten work in all spaces. Resolves to the number of items that are left. */
  readonly flushTab: (() => Promise<number>) | undefined;

  localState<K extends keyof LocalItems>(kind: K): LocalState<K>;
  readonly refusals: Refusals;
  readonly withheld: Withheld;
  readonly unwritten: UnwrittenWork;

  readonly files: FileAccess | undefined;
  /** Undefined on a leaf. */
  readonly trash: TrashAccess | undefined;
}

export type DeleteRow = (host: SpaceAccess, id: string) => Write;

/** What it takes to keep indexes in a space, which no program may have opened. */
export interface IndexedSpace {
  readonly shared: SharedSpace;
  flush(): PromiseLike<unknown>;
}

/** Except in `aroundWrite`, the store is in the middle of its own work when it calls these. So they must not write. */
export interface Subscriber {
  /**
   * Called in place of each local write. `what` is its edits, the prefix that it removes, or null for a batch. What the
   * subscriber adds to `steps` is called once the write has ended for all subscribers, and may write.
   */
  aroundWrite(what: readonly Edit[] | Path | null, run: () => Write, steps: (() => void)[]): Write;
  /** Called before a record changes. With `isPrefix`, a removal is about to hide all records under `path`. */
  changing(path: Path, isPrefix?: boolean): void;
  /** A mirror is about to apply a frame. `pathsChanged` follows. */
  loading(): void;
  /**
   * Called when a batch has closed, and with null also when the store has moved to another tab or has failed. With
   * `isReplaced`, any record may have changed without a call of `changing`.
   */
  pathsChanged(paths: readonly Path[] | null, isReplaced: boolean): void;
  /** Called in a follower tab when reads stop showing these edits, although the store may not have applied them. */
  withdrawn(edits: readonly Edit[]): void;
  /** Called when the unsent or the unwritten work may have changed, although no record has. */
  moved(): void;
  /** Called when the store has been destroyed and reads as empty. */
  destroyed(): void;
}

/**
 * Returns the access of a store or space, or of one of its views or handles. Throws `VersionMismatch`, and `InvalidOption`
 * for anything else.
 */
export function accessOf(owner: object): SpaceAccess {
  checkCopyOf(owner);
  // An app may pass anything. The handles of an expiring key have a host of their own (crdts/deadlines/deadline-host.ts).
  type Found = (Partial<SpaceAccess> & { readonly plainHost?: Partial<SpaceAccess> }) | undefined;
  const host = hostOf((owner ?? {}) as HostOwner<Found>);
  const access = host?.plainHost ?? host;
  if (access?.shared?.api === undefined) throw notAStore(owner, 'one of its views or handles');
  return access as SpaceAccess;
}
