/**
 * Whether this copy of the default space has caught up since the node started. A disk may have been replaced by an older
 * copy, so a node cannot rely on its own data before then. A named space decides this by itself
 * (src/core/spaces/space-holders.ts).
 *
 *     unsure ──has all that an established member has──▶ caught up ──again, once all members know this node──▶ known
 *        ▲                                                                                                       │
 *        └───────────────────────────────────────── takes a new id ──────────────────────────────────────────────┘
 *
 * Independently of that, a node may be told to *stand alone*. It is then the *founder* of its cluster if it knows no
 * established member, and otherwise the only *survivor*.
 *
 * An *established* member is a current one that has completed its initial sync (src/core/cluster/membership.ts).
 */
import type { Core } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';
import type { Roster } from './roster.ts';

export class CatchUp {
  readonly #core: Core;
  readonly #roster: Roster;
  #progress: 'unsure' | 'caught up' | 'known' = 'unsure';
  #aloneAs: 'founder' | 'survivor' | null = null;
  /** The member that was last found not to know this node. It is checked first, since it may be off for weeks. */
  #unaware = '';

  constructor(core: Core, roster: Roster) {
    this.#core = core;
    this.#roster = roster;
  }

  get isAlone(): boolean {
    return this.#aloneAs !== null;
  }

  /** Whether a further catch-up would change nothing. */
  get isDone(): boolean {
    return this.#progress === 'known';
  }

  standAlone(): void {
    this.#aloneAs = this.#core.identity.established.size > 0 ? 'survivor' : 'founder';
    this.#roster.standAlone();
  }

  /** Call when this node takes a new id. */
  forget(): void {
    this.#progress = 'unsure';
    this.#roster.forget();
  }

  /** Call when this replica has everything that the link's peer has. */
  caughtUp(link: Link): void {
    if (!this.isDone && this.#roster.isIn(link)) this.#progress = this.#isKnownToAll() ? 'known' : 'caught up';
  }

  /** Whether every other member has seen this node's latest run, which is this one or the one before. */
  #isKnownToAll(): boolean {
    const core = this.#core;
    const { node } = core.identity;
    const run = core.identity.nodes().get(node)?.runs.at(-1);
    if (run === undefined) return false;
    const members = core.holders.listed();
    const isUnaware = (member: string): boolean => member !== node && core.clockOf(member)?.has(run.actor, 1) !== true;
    if (members.has(this.#unaware) && isUnaware(this.#unaware)) return false;
    this.#unaware = [...members].find(isUnaware) ?? '';
    return this.#unaware === '';
  }

  /**
   * ⚑ returning: whether this copy does not count for reads, because it may lack acknowledged writes. The node is new,
   * had left, or was restored from an older copy. A restore cannot be ruled out until it has caught up with a member.
   */
  get isBehind(): boolean {
    const { identity } = this.#core;
    if (this.#core.role === 'member' && !this.isAlone && (identity.isReturning || identity.self.status === 'joining'))
      return true;
    if (this.#progress !== 'unsure' || this.#aloneAs === 'survivor') return false;
    return !this.#roster.isKnown || identity.established.size > 0;
  }

  /**
   * Whether this replica has everything that is reported to be on all members. A leaf is not one of those members.
   * ⚑ one-of-all: the reporter must know of this node. Catching up before that may have missed later writes.
   */
  get isOneOfAll(): boolean {
    if (this.isBehind) return false;
    const isMember = this.#core.role === 'member';
    if (this.#core.holders.listed().size === (isMember ? 1 : 0)) return this.isAlone;
    return isMember && (this.isDone || this.#aloneAs === 'survivor');
  }
}
