/**
 * The replication backlog: the events that a peer lacks and this replica may send to it.
 *
 * A member sends everything. A leaf sends its own writes, and those of other writers where its access rights allow.
 * Some events in a leaf's clock can therefore reach the peer only from a member: membership records, writes to keys
 * outside the leaf's rights, notices of refused writes, and other writers' events that were overwritten or removed. The
 * code calls these events *not ours*. They are not in the leaf's backlog, so a leaf counts as in sync with a member
 * that lacks only such events.
 *
 * A leaf also counts as in sync if the member lacks events that it has deferred (sender.ts) or declined
 * (author-wait.ts), or saved ones that it has held back. Those states can end, so such events are not cached as not ours. `backlogOf` leaves out the
 * deferred events, but counts the declined ones.
 *
 * Only `isDelivered` finds out which events are not ours, and `backlogOf` uses what it has cached. A call of
 * `isDelivered` is therefore useful even if its result is ignored.
 */
import { Clock, dotCountOf } from '../../../../crdts/causality/clock.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import { NOTICES } from '../../cluster/notices.ts';
import type { Core } from '../core.ts';
import type { Link } from '../link.ts';
import type { PeerClock } from '../clocks/peer-clock.ts';

/** Events looked up at a time. The search stops at the first one that must be sent. */
const EVENTS_PER_LOOKUP = 64;

/**
 * Whether a member that gets this event from here acknowledges it, but does not add it to its clock. After a restore, a
 * leaf may send a notice that the members have lost. They take only the leaf's own deletes of notices (leaf-trust.ts).
 */
export const isIgnoredByMembers = ({ role, identity }: Core, path: Path, actor: Actor): boolean =>
  role === 'leaf' && path.startsWith(NOTICES) && !identity.isOwn(actor);

export class ReplicationBacklog {
  readonly #core: Core;
  /** Events that this replica cannot send, per peer. An event's path never changes, so the result can be cached. */
  readonly #notOurs = new WeakMap<PeerClock, Clock>();

  constructor(core: Core) {
    this.#core = core;
  }

  /**
   * Whether the peer has everything that it can get from this replica. `noted` is an earlier copy of the local clock,
   * and limits the check to the events in it.
   */
  isDelivered(link: Link, noted?: Clock): boolean {
    // A member does not update the peer's clock on a parked link to an idle leaf (src/core/replica/links/parking.ts).
    // The link records instead whether any of the leaf's records may have changed.
    if (link.parking !== null) return link.isSettled;
    // This leaf is sending its data back to a cluster that was restored (src/core/replica/recovery/returns.ts). Until
    // that is done, the member may lack a delete that the difference of the clocks does not show.
    if (link.isReturning) return false;
    const { behind } = link.peer;
    if (behind.isEmpty) return true;
    // `behind` has all dots that the peer lacks. On a quiet link, `lacking` omits those that it will get from others.
    const lacking = noted === undefined ? link.lacking : behind.intersect(noted);
    if (lacking.isEmpty || this.#core.role === 'member') return lacking.isEmpty;
    return this.#areNoneOurs(link, lacking);
  }

  /** The number of events in the backlog. Events that have not been examined yet are included. */
  backlogOf(node: string, peer: PeerClock): number {
    const link = this.#core.linksTo(node).find((each) => each.peer === peer);
    if (link?.isQuiet) return dotCountOf(link.lacking);
    const notOurs = this.#notOurs.get(peer);
    if (notOurs === undefined) return dotCountOf(peer.behind);
    const backlog = peer.behind.minus(notOurs);
    if (link?.deferred) backlog.removeAll(link.deferred);
    return dotCountOf(backlog);
  }

  /**
   * For a replica that closes. Returns a function that counts the events that its peers still lack and can get only from here:
   * its own, and those of its leaves. A member waits for its neighbours, or for its leaves if no member is connected. For a leaf,
   * one member is enough.
   */
  markLastWrites(): () => number {
    const core = this.#core;
    const last = new Clock();
    core.engine.clock.forEach((actor, from, to) => {
      if (core.identity.isOwn(actor) || core.isOfLinkedLeaf(actor)) last.add(actor, from, to);
    });
    const links = [...(core.memberLinks.size > 0 ? core.memberLinks : core.links.values())];
    let waiting = links.filter(({ info, isQuiet, isMuted }) => info !== null && !isQuiet && !isMuted);
    return () => {
      const open = waiting.filter(({ state }) => state !== 'closed');
      waiting = open.filter((link) => !link.isReady || !this.isDelivered(link, last));
      if (core.role === 'leaf' && waiting.length < open.length) waiting = [];
      // A link that is not ready, or is parked, may not know yet what its peer lacks.
      return waiting.reduce(
        (sum, link) => sum + 1 + dotCountOf(link.isReady ? link.peer.behind.intersect(last) : last),
        0,
      );
    };
  }

  /** On a leaf: whether none of the events in `lacking` must be sent. Adds those that it cannot send to `#notOurs`. */
  #areNoneOurs(link: Link, lacking: Clock): boolean {
    const { engine, identity } = this.#core;
    const notOurs = this.#notOurs.get(link.peer) ?? new Clock();
    this.#notOurs.set(link.peer, notOurs);
    const rest = lacking.minus(notOurs);
    if (link.declined !== null) rest.removeAll(link.declined);
    if (!link.held.isEmpty) rest.removeAll(link.held.minus(this.#core.confirmed()?.pending ?? link.held));
    if (link.deferred !== null) rest.removeAll(link.deferred);
    // Check other writers' events first, so that they are classified even while local writes are in flight.
    for (const isOwn of [false, true]) {
      const held = new Clock();
      rest.forEach((actor, from, to) => identity.isOwn(actor) === isOwn && held.add(actor, from, to));
      while (!held.isEmpty)
        for (const { actor, n, path } of engine.walk(held, EVENTS_PER_LOOKUP)) {
          if (link.wants(path) && !isIgnoredByMembers(this.#core, path, actor)) return false;
          notOurs.add(actor, n);
          rest.remove(actor, n, n);
        }
    }
    // The remaining events are not in the dot index, so they were overwritten or removed. The leaf's own are still in
    // the backlog, because the end of its next round adds them to the member's clock. Those of other writers are not.
    for (const actor of [...rest.actors()]) {
      if (identity.isOwn(actor)) return false;
      for (const { from, to } of rest.intervalsOf(actor)) notOurs.add(actor, from, to);
    }
    return true;
  }
}
