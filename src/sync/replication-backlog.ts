/**
 * What a replica owes a peer: events that the peer lacks, and that this side may give it.
 *
 * A member gives everything. A leaf gives what it wrote, and hands on what lies under its grant. The rest of what it has seen the
 * peer has to get from members: who they are, keys that its token is not for, and what was replaced before it came here. A leaf
 * that moved to a member which lacks some of that is in sync with it all the same.
 */
import { Clock, dotCountOf } from '../../crdts/clock.ts';
import type { Core } from './core.ts';
import type { Link } from './link.ts';
import type { PeerClock } from './peer-clock.ts';

/** Events looked up at a time: the first that is owed ends the look. */
const EVENTS_A_LOOK = 64;

export class ReplicationBacklog {
  readonly #core: Core;
  /** What was found to be none of ours to give. An event stays where it is, so it stays so. */
  readonly #notOurs = new WeakMap<PeerClock, Clock>();

  constructor(core: Core) {
    this.#core = core;
  }

  /** Whether the peer has all that it can get from here; `noted`: of what was here at some moment. */
  arePaid(link: Link, noted?: Clock): boolean {
    const { behind } = link.peer;
    if (behind.isEmpty) return true;
    const lacking = noted === undefined ? behind : behind.intersect(noted);
    if (lacking.isEmpty || this.#core.role === 'member') return lacking.isEmpty;
    return this.#areNoneOurs(link, lacking);
  }

  /** How many events it is owed, as far as they have been looked at. */
  owedTo(peer: PeerClock): number {
    const notOurs = this.#notOurs.get(peer);
    return dotCountOf(notOurs === undefined ? peer.behind : peer.behind.minus(notOurs));
  }

  #areNoneOurs(link: Link, lacking: Clock): boolean {
    const { engine, identity } = this.#core;
    const notOurs = this.#notOurs.get(link.peer) ?? new Clock();
    this.#notOurs.set(link.peer, notOurs);
    const rest = lacking.minus(notOurs);
    // Those of others first: what is not ours is known then, also while something of ours is on its way.
    for (const isOwn of [false, true]) {
      const held = new Clock();
      rest.forEach((actor, from, to) => identity.isOwn(actor) === isOwn && held.add(actor, from, to));
      while (!held.isEmpty)
        for (const { actor, n, path } of engine.walk(held, EVENTS_A_LOOK)) {
          if (link.wants(path)) return false;
          notOurs.add(actor, n);
          rest.remove(actor, n, n);
        }
    }
    // Nothing is left of these. That its own were, a round tells; of others' it does not speak.
    for (const actor of [...rest.actors()]) {
      if (identity.isOwn(actor)) return false;
      for (const { from, to } of rest.intervalsOf(actor)) notOurs.add(actor, from, to);
    }
    return true;
  }
}
