/**
 * The connection between a store and `hearsay/live`, which is a separate entry point. A store without live values has
 * no observer and pays nothing.
 */
import type { Edit, Engine } from '../../../../crdts/engine.ts';
import type { Path } from '../../../../crdts/path.ts';
import type { Key } from '../../../../crdts/store.ts';
import type { Coordination } from '../../../runtime/coordination/coordination.ts';
import type { Gateway } from '../../../runtime/coordination/gateway.ts';
import type { SignIn } from '../../../runtime/leaves/sign-in.ts';
import type { Write } from '../../../runtime/node/write.ts';
import type { StoredRefusal } from '../../../core/replica/stored-refusals.ts';
import type { FileAccess } from '../features/file-access.ts';
import type { UndoNote } from './undo-note.ts';

export interface Observer {
  /** Called in place of each local write. `what` is its edits, the prefix that it removes, or null for a batch. */
  aroundWrite(what: readonly Edit[] | Path | null, run: () => Write): Write;
  /** Called when a batch has closed, and with null also when the store has moved to another tab or has failed. */
  pathsChanged(paths: readonly Path[] | null): void;
  /** Called in a follower tab when reads stop showing these edits, although the store may not have applied them. */
  withdrawn?(edits: readonly Edit[]): void;
  /** Called when the store has been destroyed and reads as empty. */
  destroyed?(): void;
}

/** What reads come from: the replica, or the mirror in a follower tab. */
export interface Observed {
  readonly engine: Engine;
  readonly isDoubtful?: boolean;
  /** A member's write rules. */
  readonly rules?: { readonly isJudging: boolean } | undefined;
}

/** The storage of a mirror. */
export interface KeyHook {
  /** Called before a key changes, and with '' before each frame. */
  changing?: ((key: Key, value?: Uint8Array) => void) | undefined;
}

/** Shared by a store and all its handles and views. */
export interface ObserverSlot {
  /** The `Store`. Its type cannot be named here, because store.ts imports this file. */
  store?: object;
  observer?: Observer;
  files?: FileAccess;
  /** Present once agreed keys, locks or queues have been used. */
  coordination?: Coordination;
  /** Reaches the agreement table. It is called for every request, so it must be cheap after the first call. */
  agreement?: () => Promise<Gateway>;
  /** Durably deletes a stored key that is not a record. For `hearsay/accounts`. */
  forget?: (key: Key) => Promise<void>;
  /** Durably deletes and adds stored refusals. For refusals.ts. */
  changeRefusals?: (removed: readonly string[], added: readonly StoredRefusal[]) => Promise<void>;
  /** Durably stores notes of an undo history. See undo-log.ts. */
  noteUndos?: (notes: readonly UndoNote[]) => Promise<void>;
  /** In a follower tab: sends the note with its write, which was just made. Calls `stored` if the leader has taken it. */
  sendUndoNote?: (note: UndoNote<Write>, stored: () => void) => void;
  /** In a page: the latest connection options from any tab, as JSON. */
  connectionOptions?: () => string;
  observed?: Observed | undefined;
  signIn?: SignIn | undefined;
  /** If true, every read finds nothing. */
  isDestroyed?: boolean;
}

/** The global under which `hearsay/live` registers. It is not an import, because a page has the two in separate bundles. */
export const OPENED = Symbol.for('hearsay.live');

/** Gives a newly opened store its observer, if the program has loaded `hearsay/live`. */
export function opened<Store extends object>(store: Store): Store {
  (globalThis as { [OPENED]?: (store: Store) => void })[OPENED]?.(store);
  return store;
}

/** Makes handles and live values read as empty. */
export function showEmpty(slot: ObserverSlot): void {
  slot.isDestroyed = true;
  slot.observer?.destroyed?.();
  slot.observed = undefined;
}

export const observed = ({ observer }: ObserverSlot, what: readonly Edit[] | Path | null, run: () => Write): Write =>
  observer === undefined ? run() : observer.aroundWrite(what, run);
