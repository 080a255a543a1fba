/**
 * Decides when a leaf retries an upload message that the member has refused, and when it gives up (upload.ts).
 *
 * The pause before a retry is half the time for which the upload has been stuck at the same event. A leaf that has been
 * stuck for 1 s pauses for 0.5 s, then for 0.75 s, and so on up to 2 s.
 *
 * Most refusals are temporary, as when the member must hear from another member before it can validate a batch. The
 * member then sends `postponed`, and the leaf retries without limit. Giving up would send the writes by anti-entropy,
 * without their history, and so an outage could decide whether the rules accept a write.
 *
 * A refusal without such an explanation probably means that the batch exceeds a limit on records, which no retry can
 * change. After 20 s of those refusals, the leaf falls back to anti-entropy.
 */
import type { Dot } from '../../../../crdts/causality/dot.ts';
import type { Core } from '../core.ts';
import type { Link } from '../link.ts';
import { type Wait, waitFor } from './wait.ts';

/** How long to retry a batch that the member refuses without explanation, before falling back to anti-entropy. */
const GIVE_UP_MS = 20_000;
/** The bounds of the pause before a retry. */
const RETRY_MS_MIN = 50;
const RETRY_MS_MAX = 2_000;

export class Backoff {
  /** The upload sends nothing before this monotonic time. */
  untilMs = 0;
  readonly #core: Core;
  readonly #link: Link;
  /** Since when the member has refused the same batch, for any reason. It sets the length of the pause. */
  #stall: Wait | null = null;
  /** Since when the member has refused that batch without explanation. It decides when to give up. */
  #unexplained: Wait | null = null;
  /** The link's `postponed` at the previous refusal. If the link now has another object, a new one has arrived. */
  #postponed: Link['postponed'] = null;

  constructor(core: Core, link: Link) {
    this.#core = core;
    this.#link = link;
  }

  /** Starts the pause after a refusal. `first` is the first of the leaf's events that the member lacks. */
  afterRefusal(first: Dot, nowMs: number): 'retry' | 'give up' {
    const { refusalDots, postponed } = this.#link;
    // A member with too many undelivered notices for this leaf postpones further batches that it would revert. On a
    // slow link the notices may take long to arrive, so that time does not count as being stuck.
    if (refusalDots !== null && !this.#core.engine.clock.contains(refusalDots)) this.#stall = this.#unexplained = null;
    if (postponed !== this.#postponed) this.#unexplained = null;
    this.#postponed = postponed;
    this.#unexplained = waitFor(first, this.#unexplained, nowMs);
    this.#stall = waitFor(first, this.#stall, nowMs);
    this.untilMs = nowMs + Math.min(Math.max(RETRY_MS_MIN, (nowMs - this.#stall.sinceMs) / 2), RETRY_MS_MAX);
    return nowMs - this.#unexplained.sinceMs >= GIVE_UP_MS ? 'give up' : 'retry';
  }

  /** Starts the shortest pause, and returns the time at which it ends. */
  pauseBriefly(nowMs: number): number {
    return (this.untilMs = nowMs + RETRY_MS_MIN);
  }
}
