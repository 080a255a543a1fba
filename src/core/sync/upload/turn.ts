/**
 * Decides which link may upload, when a leaf is connected to several members that have write rules (upload.ts).
 *
 * ⚑ upload-one-validator: the leaf uploads to only one of those members, and the others get the results from it.
 * A second member may already have later batches from the first member, and would validate against the wrong state. So
 * the leaf uploads to the second member only after it has lacked the same event for `UPLOAD_STALL_MS`.
 *
 * Suppose that the leaf uploads to member A, and that member B has lacked the leaf's event 7 for 2 s:
 *
 * - If A lacks event 7 too, then A is making no progress. B takes over, and it is now A that waits for its turn.
 * - If A has event 7, then A and B probably cannot reach each other. A keeps its role. The leaf sends B all that it
 *   lacks, and then B waits again.
 *
 * A link to a member without rules never waits for a turn.
 */
import type { Dot } from '../../../../crdts/causality/dot.ts';
import type { Core } from '../core.ts';
import type { Link } from '../link.ts';
import { type Wait, waitFor } from './wait.ts';

/**
 * How long a link waits without progress before it uploads too. With a longer time, writes wait longer for a member
 * that has stopped answering. With a shorter time, two members validate the same batch more often.
 */
export const UPLOAD_STALL_MS = 2_000;

/** The part of `Uploads` through which the links of one leaf take turns. */
interface Shared {
  /** The link to the member that currently validates the leaf's batches. It may have closed since it was chosen. */
  validatingLink: Link | null;
}

export class Turn {
  readonly #core: Core;
  readonly #link: Link;
  readonly #shared: Shared;
  /** Since when this link has waited to send the same event. */
  #wait: Wait | null = null;
  /** True while this link may send although another one is the validating link. */
  #isCatchingUp = false;

  constructor(core: Core, link: Link, shared: Shared) {
    this.#core = core;
    this.#link = link;
    this.#shared = shared;
  }

  /**
   * Asks for the turn to send `first`, the earliest event that this link still has to upload. Returns 0 if the link may
   * send now. Otherwise it returns the monotonic time at which the link should ask again.
   */
  request(first: Dot, nowMs: number): number {
    const link = this.#link;
    const shared = this.#shared;
    if (link.info?.appliesRules !== true) return 0;
    if (shared.validatingLink?.isReady !== true) shared.validatingLink = link;
    if (shared.validatingLink === link || this.#isCatchingUp) return 0;
    this.#wait = waitFor(first, this.#wait, nowMs);
    const turnMs = this.#wait.sinceMs + UPLOAD_STALL_MS;
    if (nowMs < turnMs) return turnMs;
    this.#core.count('upload: turn taken');
    if (shared.validatingLink.peer.has(first.actor, first.n)) this.#isCatchingUp = true;
    else shared.validatingLink = link;
    return 0;
  }

  /** Call when this link has nothing left to send. A link that was only catching up then waits for its turn again. */
  allSent(): void {
    this.#isCatchingUp = false;
  }
}
