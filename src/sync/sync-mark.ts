/**
 * A moment to be in sync with: all that was here when it was noted, and all that peers had told by then.
 *
 * Why not wait until clocks are equal: under constant writing somebody always lacks something, so that moment need never come.
 */
import type { Clock } from '../../crdts/clock.ts';
import type { Core } from './core.ts';
import type { ReplicationBacklog } from './replication-backlog.ts';
import type { Link } from './link.ts';

export class SyncMark {
  readonly #core: Core;
  readonly #replicationBacklog: ReplicationBacklog;
  readonly #mine: Clock;
  /** What each peer had and this replica lacked, when it was first asked about. */
  readonly #theirs = new Map<Link, Clock>();

  constructor(core: Core, replicationBacklog: ReplicationBacklog) {
    this.#core = core;
    this.#replicationBacklog = replicationBacklog;
    this.#mine = core.engine.clock.clone();
  }

  /** True once every connected peer has what was here, and this replica what they had; there has to be one. */
  isReached(): boolean {
    const links = [...this.#core.links.values()];
    // All are looked at, so that the first call notes all of them.
    return links.length > 0 && links.map((link) => this.#isMet(link)).every(Boolean);
  }

  #isMet(link: Link): boolean {
    if (!link.isReady) return false;
    const theirs = this.#theirs.get(link) ?? link.peer.ahead.clone();
    this.#theirs.set(link, theirs);
    const { clock } = this.#core.engine;
    const isHere = clock.contains(theirs) || link.notToCome?.contains(theirs.minus(clock)) === true;
    return isHere && this.#replicationBacklog.arePaid(link, this.#mine);
  }
}
