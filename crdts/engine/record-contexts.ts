/**
 * The per-record causal contexts of an engine (engine.ts). A row stores its context inline, or as the number of a shared
 * one (shared-contexts.ts). A context matters only for the dots that the clock lacks.
 *
 * This file computes the contexts and keeps their union. The engine decides which rows get them.
 *
 * A *row* here is a record as it is stored (key-layout.ts). The union is called `uncovered`, because the clock does not
 * contain its dots yet.
 */
import { Reader, type Writer } from '../encoding/bytes.ts';
import { Clock, type DotSet, roughlyMinus } from '../causality/clock.ts';
import { SplitRecord } from './large-counters.ts';
import type { CausalContext, StoredRecord, SentRecord } from '../records/record.ts';
import { SharedContexts } from './shared-contexts.ts';
import type { OrderedStore } from '../ordered/store.ts';
import type { WideContext } from './wide-context.ts';
import { kindPrefix } from './key-layout.ts';

export class RecordContexts {
  readonly #store: OrderedStore;
  readonly #clock: Clock;
  readonly #unionKey: string;
  readonly #shared: SharedContexts;
  /**
   * Every dot that is in some row's causal context and not in the clock. May also contain dots that are in the clock.
   */
  #uncovered = new Clock();
  #isUncoveredChanged = false;

  /** `clock` is the engine's own, which changes in place. */
  constructor(store: OrderedStore, clock: Clock) {
    this.#store = store;
    this.#clock = clock;
    this.#unionKey = kindPrefix('u');
    this.#shared = new SharedContexts(store, kindPrefix('s'));
    const union = store.get(this.#unionKey);
    if (union !== undefined) {
      const reader = new Reader(union);
      this.#shared.next = reader.varint();
      this.#uncovered.addAll(Clock.read(reader));
    }
  }

  /** Returns the dots that are in some row's context and not in the clock. */
  uncovered(): Clock {
    return this.#uncovered.minus(this.#clock);
  }

  get isEmpty(): boolean {
    if (!this.#uncovered.isEmpty) this.#uncovered = this.lacking(this.#uncovered);
    return this.#uncovered.isEmpty;
  }

  resolve(causalContext: CausalContext): Clock | null {
    // An unknown number belongs to a context that was pruned because the clock contains it.
    return typeof causalContext === 'number' ? this.#shared.get(causalContext) : causalContext;
  }

  /**
   * ⚑ omitted: the result excludes the row's own dots. A peer that receives such a dot without its payload would
   * otherwise treat it as replaced.
   */
  lackingOutside(row: StoredRecord, causalContext: Clock): Clock {
    const lacking = this.lacking(causalContext);
    const isFew = row instanceof SplitRecord && lacking.actorCount < row.head.liveCount;
    const entries = isFew ? [...lacking.actors()].flatMap((actor) => row.liveOf(actor)) : row.entries;
    if (isFew) lacking.removeAll(row.head.tombstones);
    for (const { actor, n } of entries) lacking.remove(actor, n);
    return lacking;
  }

  /**
   * Subtracts the clock approximately. During an initial sync the clock has a gap for each replaced event, and a causal
   * context must not get an interval for each gap.
   */
  lacking(causalContext: Clock): Clock {
    return roughlyMinus(causalContext, this.#clock);
  }

  /** Returns null if the clock contains the whole causal context. */
  unpruned(causalContext: CausalContext): Clock | null {
    const clock = this.resolve(causalContext);
    return clock === null || this.#clock.contains(clock) ? null : clock;
  }

  /**
   * Adds `more` to a causal context. Returns the context unchanged if that adds nothing, because a shared number costs
   * a record only one byte.
   */
  extended(causalContext: CausalContext, more: Clock | null): CausalContext {
    const own = this.unpruned(causalContext);
    if (more === null || more.isEmpty) return own === null ? null : causalContext;
    if (own === null) return more;
    return own.contains(more) ? causalContext : sumOf(more, this.lacking(own));
  }

  /** Returns the context that a row keeps after joining `record`. Shared contexts stay in memory, so a unique one is inline. */
  extendedWide(stored: CausalContext, record: SentRecord, wide: WideContext): CausalContext {
    const name = this.additionTo(wide, record, stored);
    let kept = wide.derived.get(name);
    const isShared = name === '' || kept !== undefined;
    if (kept === undefined && name === '') kept = wide.dots;
    else if (kept === undefined) {
      const more = wide.dots.clone();
      for (const part of [record.causalContext, record.causes]) if (part) more.addAll(this.lacking(part));
      kept = this.extended(stored, more);
    }
    if (kept instanceof Clock && (isShared || kept.isLarge)) kept = this.share(kept);
    wide.derived.set(name, kept);
    return kept;
  }

  share(causalContext: Clock): number {
    const { next } = this.#shared;
    const { number, dots } = this.#shared.add(causalContext);
    if (this.#shared.next !== next) this.uncover(dots);
    return number;
  }

  uncover(causalContext: Clock): void {
    this.#uncovered.addAll(causalContext);
    this.#isUncoveredChanged = true;
  }

  additionTo(wide: WideContext, record: SentRecord, stored: CausalContext): string {
    return wide.nameOf(record, stored, (number) => this.#shared.get(number));
  }

  /** Removes these dots from the union. The caller must remove them from the context of every row. */
  forget(dots: Clock): void {
    this.#uncovered.removeAll(dots);
    this.#isUncoveredChanged = true;
  }

  /** Empties the union. The caller must then `uncover` the context of every row. */
  clearUnion(): void {
    this.#uncovered.clear();
    this.#isUncoveredChanged = true;
  }

  prune(): void {
    this.#shared.prune(this.#clock);
  }

  save(writer: Writer): void {
    if (!this.#isUncoveredChanged) return;
    this.#isUncoveredChanged = false;
    this.#uncovered = this.lacking(this.#uncovered);
    writer.reset().varint(this.#shared.next);
    this.#uncovered.write(writer);
    this.#store.put(this.#unionKey, writer.finish());
  }
}

/** Returns the union, or null if it is empty. The result may be `b` itself. */
export function sumOf(a: Clock | null, b: Clock | null): Clock | null {
  if (a === null || a.isEmpty) return b === null || b.isEmpty ? null : b;
  const sum = a.clone();
  if (b !== null) sum.addAll(b);
  return sum;
}

/** The dots of both sets, without a copy. */
export const union = (a: DotSet, b: DotSet): DotSet => ({ has: (actor, n) => a.has(actor, n) || b.has(actor, n) });
