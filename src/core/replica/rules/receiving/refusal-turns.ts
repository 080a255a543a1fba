/**
 * Makes a leaf's members take turns to refuse the reset of a counter (held-records.ts).
 *
 * A leaf resets a counter of 7, and pushes the reset to members A and B. If both refused it, each would write the 7 again,
 * and the leaf would read 14. So the members go in the order of their ids: A refuses at once, and B waits. Once A has
 * answered, the leaf has events that B lacks, and B waits for those events (missing-events.ts).
 */
import { Clock } from '../../../../../crdts/causality/clock.ts';
import type { BatchValidatorParts } from '../validation/batch-validator.ts';
import type { NextStep } from '../validation/missing-events.ts';

/** How long a member leaves the refusal of a reset to each member before it. */
const REFUSAL_WAIT_MS = 5_000;
/** A leaf has at most three members, so at most two come before this member. */
const TURNS_MAX = 2;

const NOTHING = new Clock();

export class RefusalTurns {
  readonly #parts: BatchValidatorParts;
  /** When this member began to wait for its turn, and the leaf's own events that it lacked then. */
  #wait: { readonly leafEvents: Clock; readonly sinceMs: number } | null = null;

  constructor(parts: BatchValidatorParts) {
    this.#parts = parts;
  }

  /** Begins or continues the wait for this member's turn. Call at each attempt to refuse a reset. */
  advance(): NextStep {
    const { core, link } = this.#parts;
    const { engine, holders, identity, forwarding } = core;
    const { monoMs } = this.#parts.now();
    const leafEvents = link.rights?.ownOf(link.peer.ahead) ?? NOTHING;
    // A removal without any event does not restart the wait. Otherwise each attempt would, and its turn would never come.
    if (this.#wait === null || (!leafEvents.isEmpty && engine.clock.contains(this.#wait.leafEvents)))
      this.#wait = { leafEvents, sinceMs: monoMs };
    const earlierMembers = [...holders.listed()].filter(
      (node) => node < identity.node && forwarding.secondHop?.reaches(link, node),
    );
    const waitMs = REFUSAL_WAIT_MS * Math.min(earlierMembers.length, TURNS_MAX);
    return monoMs - this.#wait.sinceMs >= waitMs ? 'proceed' : 'postpone';
  }
}
