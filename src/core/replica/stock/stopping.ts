/**
 * Lets a member that closes give its shares to the members that stay. Nobody could sell those shares while it is off.
 *
 *     `stopping` to every peer ─▶ `staying` from a member that can take shares ─▶ a pass of reviews gives them away
 *
 * This file has both sides of that exchange. reviews.ts makes the gifts, and src/api/store/features/hand-over.ts waits
 * for them. A leaf gets `stopping` too, and only notes it (keeper.ts).
 */
import type { Link } from '../../sync/link.ts';
import type { Reviews } from './reviews.ts';
import type { Shares } from './shares.ts';

/**
 * How far a member that closes has got with giving its shares away.
 *
 * - `alone`: no other member is linked and running, so nobody can take the shares.
 * - `asking`: no member that may take the shares has answered `stopping` with `staying` yet.
 * - `giving`: such a member has answered, and stocks are waiting for their review, which gives the share away.
 * - `given`: no review is due. A gift that arrives late leads back to `giving`.
 */
type StopState = 'alone' | 'asking' | 'giving' | 'given';

export class Stopping {
  readonly #shares: Shares;
  readonly #reviews: Reviews;

  constructor(shares: Shares, reviews: Reviews) {
    this.#shares = shares;
    this.#reviews = reviews;
  }

  // ---------------------------------------------------------------- on the member that closes

  /** Whether this member could give shares to another one if it closed now. */
  get canHandOver(): boolean {
    const shares = this.#shares;
    return shares.index.isUsed && shares.isResident && shares.receivers.length > 0;
  }

  /**
   * Sends `stopping` to all peers that know stocks. The members that answer with `staying` get what this member has not
   * reserved, including gifts that arrive later.
   */
  begin(): void {
    const shares = this.#shares;
    shares.isStopping = true;
    for (const link of shares.links) shares.send(link, { type: 'stopping', shard: shares.core.engine.shard });
  }

  /** Handles a member's `staying`. The first member that can take the shares starts the hand-over. */
  peerStays(link: Link): void {
    const shares = this.#shares;
    if (!shares.isStopping) return;
    const hadNoReceiver = shares.receivers.length === 0;
    shares.stayingLinks.add(link);
    if (hadNoReceiver) this.#reviews.scheduleAll();
  }

  /** It has a meaning only after `begin`. */
  get state(): StopState {
    const shares = this.#shares;
    if (shares.runningLinks.length === 0) return 'alone';
    if (shares.receivers.length === 0) return 'asking';
    return this.#reviews.isIdle ? 'given' : 'giving';
  }

  /** Call if the time for the hand-over has run out. */
  abandon(): void {
    const { core } = this.#shares;
    core.log('warn', 'the hand-over of stocks has timed out; other members cannot sell the shares that stay here', {});
  }

  // ---------------------------------------------------------------- on the other members

  /** Answers a member's `stopping`. This member offers to take the shares if it is resident and is not closing too. */
  answer(link: Link): void {
    const shares = this.#shares;
    if (!shares.isResident || shares.isStopping) return;
    shares.send(link, { type: 'staying', shard: shares.core.engine.shard });
  }
}
