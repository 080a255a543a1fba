/**
 * A sync point: a fixed goal to wait for when syncing. It is reached when the connected peers have everything that this
 * replica had when the point was created, and this replica has everything that they had reported. A leaf
 * also waits for the notices of those of its writes that were refused, and normally until its edits of deleted rows
 * are listed. A large removal that is under way counts whole, although most of its events are written later.
 *
 * The goal is fixed because waiting for equal clocks might never end: under constant writing, some replica always lacks
 * something.
 *
 * A *notice* tells a leaf that a write was refused (src/core/cluster/notices.ts). *Listed* means listed as unsaved
 * (src/core/replica/outcomes/lost-edits.ts).
 */
import type { Clock } from '../../../crdts/causality/clock.ts';
import type { Core } from './core.ts';
import type { ReplicationBacklog } from './rounds/replication-backlog.ts';
import type { Link } from './link.ts';

export class SyncMark {
  readonly #core: Core;
  readonly #replicationBacklog: ReplicationBacklog;
  /** What the peers must get. It is taken again once the removals that were under way have ended. */
  #mine: Clock;
  /** Whether one of those removals is still under way. Undefined if there was none, or `#mine` has their events. */
  #isRemoving: (() => boolean) | undefined;
  /** What each peer had and this replica lacked when the link was first checked. */
  readonly #theirs = new Map<Link, Clock>();
  /** The refusals that each member had announced when it had all of `#mine`. */
  readonly #refusals = new Map<Link, Clock | undefined>();
  /** The local batch that stores each member's refusals. */
  readonly #refusalBatches = new Map<Link, number>();
  /** What each member had yet to deliver when the other conditions were first met for its link. */
  readonly #rests = new Map<Link, Clock>();
  readonly #durable: () => number;
  readonly #unlisted: Clock | undefined;

  /**
   * `durable` returns the number of the last batch that is on disk. `isRemoving` is from `PendingRemovals.watch`.
   * `unlisted` is a leaf's `Outcomes.unlisted`, which changes in place.
   */
  constructor(
    core: Core,
    replicationBacklog: ReplicationBacklog,
    durable: () => number,
    isRemoving: (() => boolean) | undefined,
    unlisted?: Clock,
  ) {
    this.#isRemoving = isRemoving;
    this.#core = core;
    this.#durable = durable;
    this.#unlisted = unlisted;
    this.#replicationBacklog = replicationBacklog;
    this.#mine = core.engine.clock.clone();
    for (const link of core.memberLinks) link.expect();
  }

  /** True once at least one peer is connected, every peer has what was here, and this replica has what they had. */
  isReached(): boolean {
    this.#core.space?.demand();
    if (this.#isRemoving !== undefined) {
      if (this.#isRemoving()) return false;
      this.#isRemoving = undefined;
      this.#mine = this.#core.engine.clock.clone();
      for (const link of this.#core.memberLinks) link.expect();
    }
    const links = [...this.#core.links.values()].filter(({ isMuted }) => !isMuted);
    // Check every link without short-circuiting, so that the first call records all their clocks.
    return links.length > 0 && links.map((link) => this.#isReachedBy(link)).every(Boolean);
  }

  #isReachedBy(link: Link): boolean {
    if (!link.isReady) return false;
    const theirs = this.#theirs.get(link) ?? link.peer.ahead.clone();
    this.#theirs.set(link, theirs);
    const { clock } = this.#core.engine;
    const isHere = clock.contains(theirs) || link.notToCome?.contains(theirs.minus(clock)) === true;
    if (!isHere || !this.#replicationBacklog.isDelivered(link, this.#mine)) return false;
    return this.#hasRefusalsOf(link) && this.#hasListed(link);
  }

  #hasRefusalsOf(link: Link): boolean {
    if (!this.#refusals.has(link)) this.#refusals.set(link, link.refusalDots?.clone());
    const refusals = this.#refusals.get(link);
    if (refusals === undefined) return true;
    if (!this.#core.engine.clock.contains(refusals)) return false;
    // A refused write counts as unsaved until its notice is durable.
    const batch = this.#refusalBatches.get(link) ?? this.#core.batch();
    this.#refusalBatches.set(link, batch);
    return this.#durable() >= batch;
  }

  /**
   * An edit of a deleted row is listed once a member has delivered what it had when the leaf began to watch the edit. That
   * can be more than `#theirs`. The sync waits for only one more fixed goal, so an edit can still be listed later.
   */
  #hasListed(link: Link): boolean {
    if (!this.#core.memberLinks.has(link) || this.#unlisted?.overlaps(this.#mine) !== true) return true;
    const rest = this.#rests.get(link) ?? link.toCome.clone();
    this.#rests.set(link, rest);
    return !link.toCome.overlaps(rest);
  }
}
