/**
 * Makes a validation wait for events of other nodes that the leaf has and this member lacks (batch-validator.ts).
 *
 * 1. Ann writes the title "a" through member A, and Bob's leaf receives it.
 * 2. Bob overwrites it, and sends that write to member B, which does not have "a" yet. The rules refuse it.
 * 3. If B reverted it now, B could not write "a" again. Bob's leaf has dropped that dot, and would never get it back.
 * 4. So B postpones the batch until Ann's event has arrived.
 *
 * The event may never arrive: after a restore from a backup, all members may have lost it. So B asks the other members
 * whether they have it (inquiries.ts).
 *
 *     no wait ──events are missing──▶ asking ◀──▶ answered: all other members lack them
 *
 * A validation proceeds when the awaited events have arrived. It also proceeds when the wait is `answered` and has timed
 * out. There is no timer: the leaf sends a postponed batch again, and each attempt calls `advance`.
 */
import { Clock } from '../../../../../crdts/causality/clock.ts';
import type { Dot } from '../../../../../crdts/causality/dot.ts';
import type { Core, Now } from '../../../sync/core.ts';
import type { Link } from '../../../sync/link.ts';
import type { Inquiries } from './inquiries.ts';
import type { Change } from './rule.ts';

/**
 * Events that all members have lost may come again from their leaf, but nothing tells whether that device still exists.
 * So the events are given up when none of them has arrived for this long. See `ignoreEventsOfBatch` for an exception.
 */
const MISSING_EVENTS_WAIT_MS = 5_000;

const NOTHING = new Clock();

/** Whether work on a batch goes on now, or when the leaf sends the batch again. */
export type NextStep = 'proceed' | 'postpone';

export interface MissingEventsParts {
  readonly core: Core;
  readonly now: () => Now;
  /** Asks the other members which events they have. */
  readonly inquiries: Inquiries;
  /** The link to the leaf. */
  readonly link: Link;
}

interface Wait {
  /**
   * - `asking`: another member may have a missing event, so the wait cannot time out.
   * - `answered`: all other members were found to lack the missing events.
   */
  state: 'asking' | 'answered';
  /** The events of other nodes that the leaf had and this member lacked when the wait began. */
  readonly awaited: Clock;
  /** The leaf's own events that this member lacked when the wait began. */
  readonly leafEvents: Clock;
  /** The number of the inquiry that began with the wait. Earlier answers do not count. */
  readonly inquiry: number;
}

export class MissingEvents {
  readonly #parts: MissingEventsParts;
  /** The latest wait. It is kept after its events have arrived, to recognise the batches that have waited already. */
  #wait: Wait | null = null;
  /** How many awaited events were missing at the last count, and when the timeout last started. */
  #progress = { missingCount: 0, sinceMs: 0 };
  /** The members that may have a missing event, as of the last attempt. */
  #awaitedMembers: string[] = [];

  constructor(parts: MissingEventsParts) {
    this.#parts = parts;
  }

  /**
   * Begins or continues the wait for a batch that makes `changes`. May send questions to other members.
   * `lacking` is what the leaf had seen and this member lacked. An upload leaves out the leaf's unsent events.
   * With 'timed out', the batch goes on without the events.
   */
  advance(changes: readonly Change[], lacking: Clock): NextStep | 'timed out' {
    const { core, inquiries, link } = this.#parts;
    const { monoMs } = this.#parts.now();
    const leafEvents = link.rights?.ownOf(link.peer.ahead) ?? NOTHING;
    const missing = lacking.minus(leafEvents).minus(core.engine.clock);
    if (missing.isEmpty) return 'proceed';

    let wait = this.#wait;
    // In a busy cluster the leaf may always have some new event that this member lacks, and a batch could wait for
    // ever. But a write has replaced only what the leaf had seen before it. So a batch that is older than a finished
    // wait does not begin another one.
    if (wait === null || (core.engine.clock.contains(wait.awaited) && !isWrittenBefore(wait, changes))) {
      wait = this.#newWait(missing, leafEvents);
      this.#progress = { missingCount: missing.dotCount, sinceMs: monoMs };
    } else if (
      wait.state === 'answered' &&
      !wait.awaited.contains(missing) &&
      hasWriteSince(wait, changes, leafEvents)
    ) {
      // The leaf has received more events since the question, and has then written. The answers do not cover those events.
      wait = this.#newWait(missing, leafEvents);
    }
    this.#wait = wait;

    const missingCount = wait.awaited.minus(core.engine.clock).dotCount;
    if (missingCount === 0) return 'proceed';
    if (missingCount !== this.#progress.missingCount) this.#progress = { missingCount, sinceMs: monoMs };
    const hasTimedOut = monoMs - this.#progress.sinceMs >= MISSING_EVENTS_WAIT_MS;

    this.#awaitedMembers = inquiries.possibleHolders(missing, wait.inquiry);
    wait.state = this.#awaitedMembers.length === 0 ? 'answered' : 'asking';
    return wait.state === 'answered' && hasTimedOut ? 'timed out' : 'postpone';
  }

  /**
   * Call after carrying out a validation result for which `advance` has just returned 'timed out'. Keeps the awaited events that
   * came with that batch from restarting the timeout.
   *
   * 1. After a restore, Bob's leaf resends 30 lost compensating writes, each in its own batch. All 30 are awaited events.
   * 2. The wait times out, and the first batch is carried out. One awaited event has now arrived.
   * 3. That is no sign that another device is sending. If it counted, each of the other 29 would wait for a timeout of
   *    its own.
   */
  ignoreEventsOfBatch(): void {
    if (this.#wait === null) return;
    this.#progress.missingCount = this.#wait.awaited.minus(this.#parts.core.engine.clock).dotCount;
  }

  /** Whether all members were found to lack awaited events, and those are still missing. */
  get areLost(): boolean {
    return this.#wait?.state === 'answered' && !this.#parts.core.engine.clock.contains(this.#wait.awaited);
  }

  /** Names this member as awaited, so that the leaf defers what it forwards instead of retrying at once (sender.ts). */
  awaitOperator(): void {
    this.#awaitedMembers = [this.#parts.core.identity.node];
  }

  /** Returns the members that `advance` last waited for, and forgets them. */
  takeAwaitedMembers(): string[] {
    return this.#awaitedMembers.splice(0);
  }

  #newWait(awaited: Clock, leafEvents: Clock): Wait {
    const inquiry = this.#parts.inquiries.begin();
    return { state: 'asking', awaited, leafEvents, inquiry };
  }
}

/** Whether the leaf had made all `changes` when the wait began. A change without an event may be of any age. */
function isWrittenBefore(wait: Wait, changes: readonly Change[]): boolean {
  const isOld = ({ actor, n }: Dot): boolean => wait.leafEvents.has(actor, n);
  return changes.length > 0 && changes.every(({ added }) => added.length > 0 && added.every(isOld));
}

/** Whether `changes` add one of `leafEvents` that was unknown when the wait began. */
function hasWriteSince(wait: Wait, changes: readonly Change[], leafEvents: Clock): boolean {
  const isNew = ({ actor, n }: Dot): boolean => leafEvents.has(actor, n) && !wait.leafEvents.has(actor, n);
  return changes.some(({ added }) => added.some(isNew));
}
