/**
 * Causal contexts that are stored once, under a number, and that rows refer to (record-contexts.ts). The records of one message
 * share a context. A large context is always stored here, because a row is decoded on every read.
 *
 * During a first sync, the context of every message is nearly the sender's whole clock, which can be megabytes. Such a
 * context is stored as its difference from an earlier one, its *parent*:
 *
 *     number → the dots
 *     number → the dots that the parent lacks, the parent's number, the parent's dots that this context lacks
 *
 * A context is pruned once the clock contains it. An unknown number therefore stands for dots that are in the clock, and
 * a child stays valid without its parent. Numbers are never reused, even after a restart, because rows keep the numbers
 * of contexts that were pruned long ago.
 *
 * A *row* here is a record as it is stored (key-layout.ts).
 */
import { Reader, Writer } from '../encoding/bytes.ts';
import { Clock } from '../causality/clock.ts';
import { keyOfNumber, numberOfKey } from '../records/records.ts';
import type { OrderedStore } from '../ordered/store.ts';
import { endOfKeys } from '../ordered/stored-map.ts';

export class SharedContexts {
  /** The number of the next context. `RecordContexts` persists it. */
  next = 1;
  readonly #store: OrderedStore;
  readonly #prefix: string;
  readonly #contexts = new Map<number, Clock>();
  /** The large contexts of this run that have no parent: about one for each peer that is far ahead. */
  readonly #parents = new Map<number, Clock>();

  /** `prefix` is a key prefix reserved for the contexts. */
  constructor(store: OrderedStore, prefix: string) {
    this.#store = store;
    this.#prefix = prefix;
    for (const [key, value] of store.range(prefix, endOfKeys(prefix))) {
      const reader = new Reader(value);
      const dots = Clock.read(reader);
      const context = reader.done ? undefined : this.#contexts.get(reader.varint())?.clone();
      context?.removeAll(Clock.read(reader));
      context?.addAll(dots);
      this.#contexts.set(numberOfKey(key, prefix.length), context ?? dots);
    }
  }

  /** Returns null if the context was pruned. */
  get(number: number): Clock | null {
    return this.#contexts.get(number) ?? null;
  }

  /** Stores a context, which must not change afterwards. `dots` includes all its dots that no other context has. */
  add(context: Clock): { readonly number: number; readonly dots: Clock } {
    const [parentNumber = 0, parent] = [...this.#parents].find(([, each]) => each.isCopyOf(context)) ?? [];
    const dots = parent === undefined ? context : context.minus(parent);
    const writer = new Writer();
    dots.write(writer);
    if (parent !== undefined) {
      const lacking = parent.minus(context);
      if (dots.isEmpty && lacking.isEmpty) return { number: parentNumber, dots };
      writer.varint(parentNumber);
      lacking.write(writer);
    }
    const number = this.next++;
    this.#contexts.set(number, context);
    if (parent === undefined && context.isLarge) this.#parents.set(number, context);
    this.#store.put(this.#prefix + keyOfNumber(number), writer.finish());
    return { number, dots };
  }

  /** Drops the contexts that `clock` contains. */
  prune(clock: Clock): void {
    for (const [number, context] of this.#contexts) {
      if (!clock.contains(context)) continue;
      this.#contexts.delete(number);
      this.#parents.delete(number);
      this.#store.delete(this.#prefix + keyOfNumber(number));
    }
  }
}
