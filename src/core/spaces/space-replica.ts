/**
 * Runs a `Replica` as one copy of a space, on a member or on a leaf.
 *
 *     const replica = new Replica({ ...options, space: spaceOptions({ name, slot, actor, host, demand }) });
 *     const copy = new SpaceReplica(replica);
 *
 * The replica then takes its id from the default space (space-identity.ts), counts the slot's holders
 * (space-holders.ts), and has no periodic timers (space-upkeep.ts). Loading it and syncing it write no event.
 */
import type { Clock } from '../../../crdts/causality/clock.ts';
import { WINDOW } from '../cluster/recovery-window.ts';
import { REVOKED } from '../cluster/revocations.ts';
import type { LinkId, Now } from '../protocol/terms.ts';
import type { Replica } from '../replica/replica.ts';
import type { SpaceOptions, SpaceParts } from '../replica/space-hooks.ts';
import type { ConfirmedEvents } from './confirmed-events.ts';
import type { CopySummary } from './contract.ts';
import type { FileWork } from './file-work.ts';
import { SpaceHolders, type SpacePlace } from './space-holders.ts';
import { CopyIdentity, LeafIdentity } from './space-identity.ts';
import { SpaceUpkeep } from './space-upkeep.ts';
import { stateOf } from './stored-row.ts';

export type { SpaceHost } from './space-holders.ts';

/** The value of `ReplicaOptions.space`, for a member's copy or for a leaf. */
export const spaceOptions = (place: SpacePlace): SpaceOptions => ({
  name: place.name,
  identityOf: (engine, options) =>
    options.role === 'leaf'
      ? new LeafIdentity(engine, options)
      : new CopyIdentity(engine, options, place.host, place.actor),
  rulesOf: (engine, identity, links) => new SpaceHolders(place, engine, identity, links),
  hooksOf: (parts) => new SpaceUpkeep(parts, parts.core.space as SpaceHolders),
});

/** What a platform needs to implement `RunningCopy` and `CopyParts.commit`. Calls that take `now` may cause effects. */
export class SpaceReplica {
  readonly #upkeep: SpaceUpkeep;
  readonly #parts: SpaceParts;

  /** The replica must have been created with `spaceOptions`. */
  constructor({ space, returns }: Replica) {
    if (!(space instanceof SpaceUpkeep)) throw new TypeError('The replica was created without the option space.');
    this.#upkeep = space;
    this.#parts = space.parts;
    // A closed space is unloaded right after its return, before any sweep.
    if (returns) returns.onReturned = (lost) => space.confirmedEvents?.noteLost(lost);
  }

  /** Call right after `closeBatch`. Causal context is left out of the state, because it differs between equal copies. */
  summary(): CopySummary {
    const { engine } = this.#parts.core;
    return {
      state: stateOf(engine, this.#parts.contents.fingerprint.bytes()),
      actor: engine.actor,
      dueMs: this.#upkeep.dueMs,
    };
  }

  /** Members only. */
  get fileWork(): FileWork {
    return this.#upkeep.files as FileWork;
  }

  /** Leaves only. See confirmed-events.ts. */
  confirmedEvents(): Clock {
    return (this.#upkeep.confirmedEvents as ConfirmedEvents).get();
  }

  /** Call right after `connect`. The peer gets acknowledgements and this copy's clock, but no records. */
  mute(id: LinkId): void {
    const link = this.#parts.links.all.get(id);
    if (link !== undefined) link.isMuted = true;
  }

  /**
   * The holder list or the member's id has changed.
   * ⚑ same-list: answers received under the old list no longer count. Pending requests start again.
   */
  holdersChanged(now: Now): void {
    const { core, hangUp, links, requests, run, tableChanged, tombstones } = this.#parts;
    run(now, () => {
      requests.reset();
      tombstones.forgetClocks();
      // ⚑ leaf-list: this includes the links of leaves, which learn the list only when they connect.
      for (const link of [...links.all.values()])
        hangUp(link, 'HoldersChanged', 'The holders of the space have changed. Reconnect.');
      // Closing one of two links to a member selects the clock of the other.
      tombstones.forgetClocks();
      if (core.identity instanceof CopyIdentity) core.identity.followHost();
      tableChanged();
    });
    if (requests.size > 0) this.#upkeep.holders.demand();
  }

  /** Closes the links of leaves whose tokens the default space has revoked, or for which its recovery window has changed. */
  revocationsChanged(now: Now): void {
    this.#parts.run(now, () => {
      this.#parts.leaves?.changed(REVOKED);
      this.#parts.recovery?.changed(WINDOW);
    });
  }

  /** Whether this copy has the events and GC watermarks that the member had when their open link began. */
  hasCaughtUpWith(node: string): boolean {
    return this.#upkeep.holders.hasCaughtUpWith(node);
  }

  /** Whether the member has advertised, under the current holder list, a clock that contains this copy's. */
  isContainedBy(node: string): boolean {
    return this.#parts.tombstones.clockOf(node)?.behind.isEmpty === true;
  }

  /** Whether a request, a peer's read, a removal or a rehash is unfinished. */
  get isWaiting(): boolean {
    return this.#upkeep.isWaiting;
  }

  /** Checks the next page of records for corruption. Returns true when a pass over all of them has ended. */
  scrub(now: Now): boolean {
    let isDone = true;
    this.#parts.run(now, () => (isDone = this.#parts.contents.guard.scrub()));
    return isDone;
  }
}
