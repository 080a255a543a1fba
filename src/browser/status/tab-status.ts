/**
 * The store's status as one tab shows it. The leader asks the store. A follower shows the leader's last report, with
 * its own state and failure, and with those of its writes that the leader had not applied then.
 *
 * A report can overtake its data, which must first become durable and reach the mirror. Until then, a follower shows
 * neither `in sync`, `caught up` nor `hasSynced`. The rest of a report, such as a failure, shows at once.
 *
 * The *mirror* is a follower's copy of the store, and a *frame* is one numbered commit
 * (src/browser/follower/mirror.ts). A report is the message `leads` in tabs.ts.
 */
import { withoutLinks } from '../../api/store/space/local-space.ts';
import type { Store } from '../../api/store/store.ts';
import type { StoreStatus } from '../../api/types/status.ts';
import { LEAF_SPACE_KEY, UNSYNCED_KEY } from '../../core/cluster/identity.ts';
import { storeClosed } from '../../platform/storage/refusals.ts';
import type { Mirror } from '../follower/mirror.ts';
import type { ForwardedWrite } from '../tabs/tabs.ts';
import type { Termination } from '../tabs/termination.ts';

export interface TabStatusParts {
  /** Returns the store if it is open in this tab. */
  readonly store: () => Pick<Store, 'status'> | null;
  /** Returns this tab's writes that the leader has not answered. */
  readonly forwardedWrites: () => readonly ForwardedWrite[];
  /** Returns true once this tab has no work left and is closing. */
  readonly isOver: () => boolean;
  readonly isDestroyed: () => boolean;
  readonly termination: Pick<Termination, 'failure' | 'isInDoubt'>;
}

export class TabStatus {
  readonly #parts: TabStatusParts;
  #reported: StoreStatus | undefined;
  /** The number of this tab's last write that `#reported` includes. */
  #applied = 0;
  /** The first frame for which the reported `sync` holds. Later ones do not count, or steady writes would hide it forever. */
  #syncFrame = 0;
  /** The first frame for which the reported `catchUp` holds. */
  #catchUpFrame = 0;
  /** Identifies the period in which the leader's `sync` has stayed as reported. */
  #syncPeriod = '';
  /** What reads show. Undefined unless they come from a mirror. */
  #mirrored: { readonly last: number; readonly hasSynced: boolean } | undefined;

  constructor(parts: TabStatusParts) {
    this.#parts = parts;
  }

  /** The last status from a leader, unchanged. */
  get reported(): StoreStatus | undefined {
    return this.#reported;
  }

  /**
   * Saves a leader's status. `applied` is the number of this tab's last write that it includes, and `frame` has its data.
   * `syncPeriod` differs from that of the last report if the leader or its `sync` has changed in between.
   */
  save(status: StoreStatus, applied = this.#applied, frame = 0, syncPeriod = ''): void {
    const looksSame = status.sync === this.#reported?.sync && status.isReady === this.#reported.isReady;
    const isSame = looksSame && syncPeriod === this.#syncPeriod;
    const isStandalone = status.sync === 'in sync' && status.links.length === 0;
    this.#syncFrame = isStandalone ? 0 : Math.min(frame, isSame ? this.#syncFrame : Infinity);
    const isSameCatchUp = status.catchUp?.state === this.#reported?.catchUp?.state;
    this.#catchUpFrame = Math.min(frame, isSameCatchUp ? this.#catchUpFrame : Infinity);
    this.#syncPeriod = syncPeriod;
    this.#reported = status;
    this.#applied = applied;
  }

  /** True while this tab lacks data that the leader had when it reached the reported `sync`. */
  get isBehind(): boolean {
    return this.#mirrored !== undefined && this.#mirrored.last < this.#syncFrame;
  }

  get #lacksCatchUp(): boolean {
    return this.#mirrored !== undefined && this.#mirrored.last < this.#catchUpFrame;
  }

  /** Call when reads show a new state of the mirror, or no mirror. Returns whether the status may have changed. */
  mirrorChanged(mirror: Mirror | undefined): boolean {
    const limits = (): string => [this.isBehind, this.#lacksCatchUp, this.#mirrored?.hasSynced].join();
    const before = limits();
    const has = (key: string): boolean => mirror?.has(key) === true;
    this.#mirrored = mirror && { last: mirror.last, hasSynced: has(LEAF_SPACE_KEY) && !has(UNSYNCED_KEY) };
    return this.#reported !== undefined && limits() !== before;
  }

  /** The next leader cannot open the storage yet. Returns whether the status has changed. */
  stalled(failure: StoreStatus['failure'] | undefined): boolean {
    if (!failure || this.#reported === undefined) return false;
    this.#reported = { ...this.#reported, failure };
    return true;
  }

  /** Throws the failure, or `StorageClosed`, if the store is not in this tab and no leader has reported. */
  read(): StoreStatus {
    const { store, isOver, isDestroyed, termination } = this.#parts;
    let status = store()?.status() ?? this.#asFollower();
    // A commit that is in flight fails when `destroy` deletes the database.
    if (isDestroyed()) return { ...withoutLinks(status), state: 'closed', failure: null };
    // A failure drops the pending writes, which the last count may lack.
    if (termination.failure && status.device?.isSaved)
      status = { ...status, device: { ...status.device, isSaved: false, uncounted: 1 } };
    return termination.isInDoubt && !isOver() ? { ...status, state: 'open', failure: null } : status;
  }

  #limitedToMirror(status: StoreStatus): StoreStatus {
    return {
      ...status,
      ...(status.sync === 'in sync' && this.isBehind && { sync: 'catching up' }),
      ...(status.catchUp?.state === 'caught up' &&
        this.#lacksCatchUp && { catchUp: { state: 'catching up', asOfMs: null } }),
      ...(status.hasSynced && this.#mirrored?.hasSynced === false && { hasSynced: false }),
    };
  }

  #asFollower(): StoreStatus {
    const { forwardedWrites, isOver, termination } = this.#parts;
    const error = termination.failure;
    if (this.#reported === undefined) throw error ?? storeClosed();
    // A tab that has ended hears no more from the leader.
    const hasEnded = isOver() || error !== undefined;
    const reported = this.#limitedToMirror(hasEnded ? withoutLinks(this.#reported) : this.#reported);
    const stall = reported.failure?.isRetrying && !isOver() ? reported.failure : null;
    const failure = error === undefined ? stall : { code: error.code, message: error.message };
    const state = isOver() ? 'closed' : error === undefined ? 'open' : 'failed';
    const { leaf, sync, device, local } = reported;
    // The leader does not count what has not reached it.
    const count = forwardedWrites().filter(({ number }) => number > this.#applied).length;
    if (leaf === undefined || count === 0) return { ...reported, state, failure };
    const unsent = { ...leaf, onlyHere: leaf.onlyHere + count, savedOn: 0 };
    const all = device && { device: { ...device, isSaved: false, unsent: device.unsent + count } };
    const space = local && { local: { ...local, unsent: local.unsent + count } };
    return {
      ...reported,
      ...all,
      ...space,
      state,
      failure,
      leaf: unsent,
      sync: sync === 'in sync' ? 'catching up' : sync,
    };
  }
}
