/**
 * The causal context of one message from a leaf whose clock is many intervals ahead.
 *
 * Each record of the message must keep those intervals, and a copy for each would cost records times intervals. So the
 * records share one stored context, even if they are joined one at a time. A record needs another only if its own
 * context, or that of its row, has dots that are neither among these nor in the local clock. Records that add the same
 * dots share again. The leaf pays for the remaining copies (src/core/sync/validation/rewrite-budget.ts).
 *
 * A *row* here is a record as it is stored (key-layout.ts).
 */
import { toByteString, Writer } from '../encoding/bytes.ts';
import { type Clock, clockOf } from '../causality/clock.ts';
import type { CausalContext, SentRecord } from '../records/record.ts';

/** With at most this many intervals, a copy for each record is cheap. */
const NARROW_INTERVALS_MAX = 64;

export class WideContext {
  /** What the leaf had seen and the local clock lacked. It includes the dots of the message, and never changes. */
  readonly dots: Clock;
  /** The contexts that the engine has made for this message, by the names of what they add to `dots`. */
  readonly derived = new Map<string, CausalContext>();
  readonly #clock: Clock;
  #known: Clock | null = null;
  readonly #names = new Map<number, string>();

  /** Returns null if `ahead` has few intervals, both with and without the dots of `records`. */
  static of(records: readonly SentRecord[], ahead: Clock, clock: Clock): WideContext | null {
    if (ahead.isEmpty || records.length === 0) return null;
    const entries = records.flatMap((record) => record.entries);
    const isWide = ({ intervalCount }: Clock): boolean => intervalCount > NARROW_INTERVALS_MAX;
    if (!isWide(ahead) && !isWide(ahead.minus(clockOf(entries)))) return null;
    // ⚑ omitted: this replica must not claim to have seen a dot whose payload it never got.
    const omitted = entries.filter(({ kind, actor, n }) => kind === 'omitted' && !clock.has(actor, n));
    const dots = ahead.clone();
    dots.removeAll(clockOf(omitted));
    return new WideContext(dots, clock);
  }

  private constructor(dots: Clock, clock: Clock) {
    this.dots = dots;
    this.#clock = clock;
  }

  /**
   * Names what a record and the context of its row add to `dots`. The name is empty if they add nothing. `resolve` looks
   * up a shared context.
   */
  nameOf(record: SentRecord, stored: CausalContext, resolve: (number: number) => Clock | null): string {
    const names = [
      typeof stored === 'number' ? this.#nameOfShared(stored, resolve) : this.#nameOfClock(stored),
      this.#nameOfClock(record.causalContext),
      this.#nameOfClock(record.causes),
    ];
    return names.join('') === '' ? '' : JSON.stringify(names);
  }

  #nameOfShared(number: number, resolve: (number: number) => Clock | null): string {
    const name = this.#names.get(number) ?? (this.#adds(resolve(number)) ? `shared ${number}` : '');
    this.#names.set(number, name);
    return name;
  }

  #nameOfClock(context: Clock | null | undefined): string {
    if (!context || !this.#adds(context)) return '';
    const writer = new Writer();
    context.write(writer);
    return `inline ${toByteString(writer.finish())}`;
  }

  #adds(context: Clock | null): boolean {
    if (context === null || this.dots.contains(context)) return false;
    if (this.#known === null) {
      this.#known = this.#clock.clone();
      this.#known.addAll(this.dots);
    }
    return !this.#known.contains(context);
  }
}
