/**
 * Finds out whether another member has certain events, before a validation result relies on their absence.
 *
 * The clock that a member has advertised does not tell, because its messages may be late by any time. So this member
 * asks: it sends a `fetch` for an empty range, whose answer brings the other's current clock.
 *
 * An *inquiry* is a number that marks the moment at which a caller began to wait. Only the answer to a question that
 * was sent after that moment counts for it. One question is open per member, and serves all inquiries begun before it.
 */
import type { Clock } from '../../../../../crdts/causality/clock.ts';
import { NO_BYTES } from '../../../../../crdts/records/record.ts';
import type { Core, Now } from '../../../sync/core.ts';
import type { Link } from '../../../sync/link.ts';

/**
 * The request id of every question. member-role.ts recognises the answers by it, so no other `fetch` may use it. It is
 * above the ids of reads, and below those of src/core/replica/leaves/confirmations.ts.
 */
export const INQUIRY_REQUEST = 2 ** 47;

export class Inquiries {
  readonly #core: Core;
  readonly #now: () => Now;
  /** By a member's link: the latest inquiry that its last question serves, and the latest that it has answered. */
  readonly #states = new WeakMap<Link, { readonly asked: number; answered: number }>();
  #last = 0;

  constructor(core: Core, now: () => Now) {
    this.#core = core;
    this.#now = now;
  }

  /** Returns the number of a new inquiry. Only answers to later questions count for it. */
  begin(): number {
    return ++this.#last;
  }

  /** Returns the other members that may have some of `events`, and asks them. Call it again until none is left. */
  possibleHolders(events: Clock, inquiry: number): string[] {
    const { holders, identity, memberLinks, space } = this.#core;
    space?.demand();
    const lacksThem = (link: Link): boolean =>
      link.isReady && !link.peer.ahead.overlaps(events) && this.#hasAnswered(link, inquiry);
    return [...holders.listed()].filter(
      (node) => node !== identity.node && ![...memberLinks].some((link) => link.info?.node === node && lacksThem(link)),
    );
  }

  /** Whether every other member has answered that it lacks all of `events`. Asks them, so call it again if it is false. */
  areLost(events: Clock, inquiry: number): boolean {
    return this.possibleHolders(events, inquiry).length === 0 && this.#core.holders.copies() !== null;
  }

  #hasAnswered(link: Link, inquiry: number): boolean {
    const { asked = 0, answered = 0 } = this.#states.get(link) ?? {};
    if (answered >= inquiry) return true;
    if (asked > answered) return false;
    this.#states.set(link, { asked: this.#last, answered });
    const head = { told: link.takeUnadvertised(this.#now().monoMs) };
    link.send({ type: 'fetch', ...head, request: INQUIRY_REQUEST, start: NO_BYTES, end: NO_BYTES }, this.#core.batch());
    return false;
  }

  /** Call for a member's `fetched`, after applying the clock that came with it. */
  answered(link: Link): void {
    const state = this.#states.get(link);
    if (state !== undefined) state.answered = state.asked;
  }
}
