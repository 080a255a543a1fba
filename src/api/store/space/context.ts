/**
 * What a space shares with its handles and views. src/app sees it only through shared-space.ts.
 *
 * In a follower tab, reads come from a *mirror*, which applies each of the leader's commits as one *frame*
 * (src/browser/follower/mirror.ts).
 */
import type { Clock } from '../../../../crdts/causality/clock.ts';
import type { Actor, Dot } from '../../../../crdts/causality/dot.ts';
import type { Edit, Engine } from '../../../../crdts/engine/engine.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { Key } from '../../../../crdts/ordered/store.ts';
import type { Overwrites } from '../../../core/sync/upload/overwrites.ts';
import type { Identity } from '../../../core/cluster/identity.ts';
import type { IndexSets } from '../../../core/replica/data/index-sets.ts';
import type { Write } from '../../../runtime/node/write.ts';
import type { ApiIndexes } from '../../types/api-indexes.ts';
import type { SpaceFeatures, TrashFeature } from '../features/feature.ts';
import { Skipped } from './relied-on.ts';
import { Unwritten } from './unwritten.ts';
import type { StoredRefusal } from '../../../core/cluster/notices.ts';
import { type Subscriber, type DeleteRow } from '../../access/contract.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { PendingRemovals } from '../../../core/replica/data/pending-removals.ts';
import { attachImported } from '../../access/imported.ts';

/** What the store reports its changes to: the space's subscribers (subscribers.ts), or in a leader tab that tab's context. */
export interface Observer extends Pick<Subscriber, 'moved'>, Partial<Pick<Subscriber, 'withdrawn' | 'destroyed'>> {
  aroundWrite(what: readonly Edit[] | Path | null, run: () => Write): Write;
  pathsChanged(paths: readonly Path[] | null): void;
}

/** What reads come from: the replica, or the mirror in a follower tab. */
export interface Observed {
  readonly engine: Engine;
  readonly indexSets: IndexSets;
  /** The key prefixes that a leaf holds, or null for all. It is the same object until they change. */
  readonly interests?: readonly string[] | null;
  /** True for a mirror, which must not be written. */
  readonly isMirror?: boolean;
  /** True while some value is known to be corrupt, and no member has supplied the correct one yet. */
  readonly isDoubtful?: boolean;
  /** The replica has changes that are not in a commit yet. */
  readonly isDirty?: boolean;
  /** Where this replica's events of the open commit begin. Absent for a mirror. */
  firstOpenEvent?(): Dot | undefined;
  /** Absent for a mirror. */
  readonly identity?: Identity;
  /** Absent for a mirror. */
  readonly removals?: { readonly notes: PendingRemovals };
  /** A leaf's own recent events. Absent for a mirror. */
  readonly history?: { readonly overwrites: Overwrites; readonly runs: { has(actor: Actor): boolean } } | null;
  /** A member's write rules. */
  readonly rules?: { readonly runner: { readonly isRunning: boolean } } | undefined;
}

/** The storage of a mirror. */
export interface KeyHook {
  /** Called before a key changes, and with '' before each frame. */
  changing?: ((key: Key, value?: Uint8Array) => void) | undefined;
}

/** Changes to what a leaf stores about its own writes. None of it is replicated. A promise resolves once its change is durable. */
export interface LeafBookkeeping {
  /** Deletes a stored key that is not a record, or gives it the value `instead`. For withheld writes. */
  forget(key: Key, instead?: Uint8Array): Promise<void>;
  /** Deletes and adds stored refusals. For refusals.ts. */
  changeRefusals(removed: readonly string[], added: readonly StoredRefusal[]): Promise<void>;
  /** See `Delivery.unsentDots`. Returns undefined unless the space is open in this tab or process. */
  unsentDots?(): Clock | undefined;
  /** In a follower tab: returns the unanswered write that reads show under this provisional dot. */
  pendingWriteOf?(dot: Dot): Write | undefined;
}

export class SpaceContext {
  /** Local bookkeeping of a leaf, which is unrelated to the notes of members. */
  readonly notes: LeafBookkeeping;
  readonly skipped = new Skipped();
  readonly unwritten = new Unwritten(() => this.observer?.moved());
  /** The `SpaceApi` that lives as long as the space. Its type cannot be named here, because space-api.ts depends on this file. */
  space: object | undefined;
  features: SpaceFeatures = {};
  observer: Observer | undefined;
  /** For the HTTP API. Undefined unless this is a member whose rules name collections. */
  indexes: ApiIndexes | undefined;
  /** Undefined on a leaf. */
  trash: TrashFeature | undefined;
  /** By the name of each collection that the program has used. */
  readonly rowDeleters = new Map<string, DeleteRow>();
  /** Where the store is open: returns the edits of the batch that is being composed. */
  drafted = (): readonly Edit[] => [];
  /** Changes when the store moves to another tab. Undefined once it is destroyed. */
  observed: Observed | undefined;
  /** If true, every read finds nothing. */
  isDestroyed = false;
  /** See `SharedSpace.withoutWrites`. */
  isReadOnly = false;
  /** In a page: true while this tab lacks data that the leader tab has reported as synced. */
  isBehindLeader: (() => boolean) | undefined;
  /** In a store that tabs share: see `TabWork.flushHere`. */
  flushTab: (() => Promise<number>) | undefined;

  constructor(notes: LeafBookkeeping) {
    this.notes = notes;
  }

  /** Call when the app gets the space. Attaches the features that the program has imported. */
  opened(): void {
    if (this.space !== undefined) attachImported(this.space);
  }

  /** See `Subscriber.aroundWrite`. */
  aroundWrite(what: readonly Edit[] | Path | null, run: () => Write): Write {
    if (this.isReadOnly) throw new HearsayError('StorageReadOnly', 'A validator must not write to the store.');
    return this.observer === undefined ? run() : this.observer.aroundWrite(what, run);
  }

  /** Makes handles and live values read as empty. */
  showEmpty(): void {
    this.isDestroyed = true;
    this.observer?.destroyed?.();
    this.observed = undefined;
  }
}
