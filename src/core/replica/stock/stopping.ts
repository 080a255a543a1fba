/**
 * Lets a member that closes give its shares to the members that stay. Nobody could sell those shares while it is off. It
 * does so only if all other members stay (fair-shares.ts). Otherwise it only finishes the reviews that are due.
 *
 *     `stopping` to every peer ─▶ `staying` from every member that can take shares ─▶ a pass of reviews gives them away
 *
 * Both sides check that all others stay. A member of an earlier release does not check when it closes, and gives its
 * shares to any member that answers. Of two members that close together, at least one has the other's `stopping` before
 * it could answer, so at most one hands over.
 *
 * This file has both sides of that exchange. balancer.ts makes the gifts, and src/api/store/features/hand-over.ts waits
 * for them. A leaf gets `stopping` too, and only notes it (keeper.ts).
 */
import type { Link } from '../../sync/link.ts';
import { mayHandOver } from './fair-shares.ts';
import type { Reviews } from './reviews.ts';
import { nodeOf, type Shares } from './shares.ts';

/**
 * How far a member that closes has got with its shares.
 *
 * - `alone`: no other member is linked and running, so nobody can take a share.
 * - `asking`: all other members seem to stay, but not all have answered `stopping` with `staying` yet.
 * - `giving`: stocks are waiting for their review, which may give shares away.
 * - `given`: no review is due. A gift that arrives late leads back to `giving`.
 */
type StopState = 'alone' | 'asking' | 'giving' | 'given';

export class Stopping {
  readonly #shares: Shares;
  readonly #reviews: Reviews;
  /** The members that have answered this one's `stopping`. A share that is given to a silent member is lost to both. */
  readonly #answered = new Set<string>();
  #hasAllAnswers = false;

  constructor(shares: Shares, reviews: Reviews) {
    this.#shares = shares;
    this.#reviews = reviews;
  }

  // ---------------------------------------------------------------- on the member that closes

  /** Whether this member could give shares to another one if it closed now. */
  get canHandOver(): boolean {
    const shares = this.#shares;
    if (!shares.index.isUsed || !shares.isResident) return false;
    return shares.receivers.length > 0 || (shares.core.space !== undefined && this.#isFirst);
  }

  /** Whether reviews give away all that this member has not reserved, including gifts that arrive later. */
  get isGivingAll(): boolean {
    return this.#hasAllAnswers && this.#isFirst;
  }

  /** Sends `stopping` to all peers that know stocks. An idle space first opens its links. */
  begin(nowMs: number): void {
    const shares = this.#shares;
    shares.isStopping = true;
    this.#reviews.hurry(nowMs);
    if (this.#isFirst) shares.core.space?.demand();
    for (const link of shares.links) this.ready(link);
  }

  /** Call when a link has become ready. Its peer must know if this member is closing. */
  ready(link: Link): void {
    const shares = this.#shares;
    if (!shares.isStopping || link.info?.keepsStocks !== true) return;
    shares.send(link, { type: 'stopping', shard: shares.core.engine.shard });
  }

  /** Handles a member's `staying`. The last one starts the hand-over. */
  peerStays(link: Link): void {
    const shares = this.#shares;
    if (!shares.isStopping || link.info?.role !== 'member') return;
    this.#answered.add(nodeOf(link));
    const unlinked = [...shares.core.holders.listed()].filter(
      (node) => node !== shares.self && this.#readyLinksTo(node).length === 0,
    );
    this.#hasAllAnswers = [...shares.receivers, ...unlinked].every((node) => this.#answered.has(node));
    if (this.isGivingAll) this.#reviews.scheduleAll();
  }

  /** It has a meaning only after `begin`. */
  get state(): StopState {
    if (this.#isFirst && !this.#hasAllAnswers) return 'asking';
    if (this.#shares.runningLinks.length === 0) return 'alone';
    return this.#reviews.isIdle ? 'given' : 'giving';
  }

  /** Call if the time for the hand-over has run out. */
  abandon(): void {
    const { core } = this.#shares;
    core.log('warn', 'the hand-over of stocks has timed out; other members cannot sell the shares that stay here', {});
  }

  // ---------------------------------------------------------------- on the other members

  /** Answers a member's `stopping`. This member offers to take the shares if it stays, and sees that all others do. */
  answer(link: Link): void {
    const shares = this.#shares;
    if (!shares.isResident || !this.#allStayBut(nodeOf(link))) return;
    shares.send(link, { type: 'staying', shard: shares.core.engine.shard });
  }

  // ---------------------------------------------------------------- who stays

  get #isFirst(): boolean {
    return this.#allStayBut(this.#shares.self);
  }

  #allStayBut(closing: string): boolean {
    const others = [...this.#shares.core.holders.listed()].filter((node) => node !== closing);
    return mayHandOver(others.length + 1, others.filter((node) => this.#stays(node)).length);
  }

  /** The holders of an idle space have no links, so their links in the default space count. */
  #stays(node: string): boolean {
    const shares = this.#shares;
    if (node === shares.self) return !shares.isStopping;
    const links = this.#readyLinksTo(node);
    if (links.length === 0) return shares.core.space?.isReachable(node) === true;
    return links.some((link) => !shares.stoppingLinks.has(link));
  }

  #readyLinksTo(node: string): Link[] {
    return [...this.#shares.core.memberLinks].filter((link) => link.isReady && nodeOf(link) === node);
  }
}
