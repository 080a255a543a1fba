/**
 * Carries trace contexts (the ids that tie a write to a distributed trace) over one link, so that the trace shows the
 * write arriving on other nodes (Sigelman et al., *Dapper*, 2010).
 *
 * The writer sends a `trace` message with the context and the write's dots, just before it pushes the records. The
 * receiver keeps the context until a record with one of those dots arrives, and then returns the effect `traced`.
 *
 * The context is opaque bytes here, and replication does not depend on it. It is sent only for traced writes, and only
 * between members. It is never forwarded or waited for. If it is lost, the trace is incomplete.
 *
 * ⚑ bounded: tracing must never overload a link. A peer that acknowledges nothing gets at most `SENT_MAX` contexts. At
 * most `EXPECTED_MAX` contexts wait for their records.
 */
import type { Clock } from '../../../crdts/causality/clock.ts';
import type { SentRecord } from '../../../crdts/records/record.ts';

/** Contexts sent since the peer's last acknowledgement. Each takes 100 bytes. */
const SENT_MAX = 64;
/**
 * Contexts waiting for their records, which may have come by another route or may never come. The oldest is evicted.
 */
const EXPECTED_MAX = 256;
/** A context expires after this many frames of records. Otherwise every later frame would be searched for it. */
const FRAMES_MAX = 64;

interface Expected {
  readonly dots: Clock;
  readonly context: Uint8Array;
  /** The last frame in which the dots are expected. */
  readonly untilFrame: number;
}

export class Traces {
  #sentCount = 0;
  readonly #expected: Expected[] = [];
  #frame = 0;

  /** Returns true if the peer may be sent another context, and counts it. */
  maySend(): boolean {
    if (this.#sentCount >= SENT_MAX) return false;
    this.#sentCount++;
    return true;
  }

  acknowledged(): void {
    this.#sentCount = 0;
  }

  /** The peer is about to send these events. */
  expect(dots: Clock, context: Uint8Array): void {
    if (this.#expected.length >= EXPECTED_MAX) this.#expected.shift();
    // Copy it, because it may be a view into a large message.
    this.#expected.push({ dots, context: context.slice(), untilFrame: this.#frame + FRAMES_MAX });
  }

  /** Returns the contexts that match the received records. Each context is returned once, for the first of its dots. */
  arrived(records: readonly SentRecord[]): Uint8Array[] {
    this.#frame++;
    while (this.#expected[0] !== undefined && this.#expected[0].untilFrame < this.#frame) this.#expected.shift();
    if (this.#expected.length === 0) return [];
    const contexts: Uint8Array[] = [];
    for (const { entries } of records) {
      for (const { actor, n } of entries) {
        const at = this.#expected.findIndex(({ dots }) => dots.has(actor, n));
        if (at < 0) continue;
        for (const { context } of this.#expected.splice(at, 1)) contexts.push(context);
      }
    }
    return contexts;
  }
}
