/**
 * Lets a member that is closing hand its shares over to the members that keep running, because nobody could sell those
 * shares while it is off. It hands over only if all other members stay (fair-shares.ts explains why). Otherwise it only
 * finishes the reviews that are due.
 *
 * For example, A, B and C have 10 each, and A closes:
 *
 * 1. A sends `stopping` to every peer.
 * 2. B and C each see that all members except A keep running, and answer with `staying`.
 * 3. When A has both answers, it reviews all stocks, and gives 5 to B and 5 to C.
 *
 * Both sides check that all others stay. If two members close together, at least one of them has begun to close
 * before it gets the other's `stopping`, and does not answer. So at most one hands over.
 *
 * This file has both sides of the exchange. balancer.ts makes the gifts, and src/api/store/features/hand-over.ts waits
 * for them. A leaf gets `stopping` too, but only remembers it (share-manager.ts).
 */
import type { Link } from '../../sync/link.ts';
import { mayHandOver } from './fair-shares.ts';
import type { Reviews } from './reviews.ts';
import { nodeOf, type Shares } from './shares.ts';

/**
 * How far a member that is closing has got with the hand-over of its shares.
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
  /**
   * The members that have answered this member's `stopping`. The hand-over waits for the answers, because a silent
   * member may be unreachable. If a share were given to it, neither member could sell that share.
   */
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

  /** Begins the hand-over by sending `stopping` to all peers. An idle space first opens its links. */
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
    if (!shares.isStopping) return;
    shares.send(link, { type: 'stopping' });
  }

  /** Handles a member's `staying`. The last answer starts the review of all stocks, which gives the shares away. */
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

  /** The progress of the hand-over. It is meaningful only after `begin`. */
  get state(): StopState {
    if (this.#isFirst && !this.#hasAllAnswers) return 'asking';
    if (this.#shares.runningLinks.length === 0) return 'alone';
    return this.#reviews.isIdle ? 'given' : 'giving';
  }

  /** Logs a warning. Call it if the time for the hand-over has run out. */
  abandon(): void {
    const { core } = this.#shares;
    core.log('warn', 'the hand-over of stocks has timed out; other members cannot sell the shares that stay here', {});
  }

  // ---------------------------------------------------------------- on the other members

  /**
   * Handles another member's `stopping`. This member answers with `staying` only if it can take shares, and sees that
   * all members except the sender keep running.
   */
  answer(link: Link): void {
    const shares = this.#shares;
    if (!shares.isResident || !this.#allStayBut(nodeOf(link))) return;
    shares.send(link, { type: 'staying' });
  }

  // ---------------------------------------------------------------- who stays

  /**
   * Whether this member is the first to close, which means that there are other members and all of them keep running.
   */
  get #isFirst(): boolean {
    return this.#allStayBut(this.#shares.self);
  }

  #allStayBut(closing: string): boolean {
    const others = [...this.#shares.core.holders.listed()].filter((node) => node !== closing);
    return mayHandOver(others.length + 1, others.filter((node) => this.#stays(node)).length);
  }

  /**
   * Whether the member is running and has not begun to close. The holders of an idle space have no links in that space,
   * so their links in the default space count instead.
   */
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
