/**
 * The dots under which a tab's reads show one of its forwarded writes: first provisional ones, then those from the
 * leader.
 *
 * crdts/causality/provisional.ts defines provisional dots. The *mirror* is the tab's read-only copy of the store
 * (src/browser/follower/mirror.ts).
 */
import { type Clock, clockOf } from '../../../crdts/causality/clock.ts';
import type { Dot } from '../../../crdts/causality/dot.ts';
import type { BatchNames } from '../../runtime/node/write.ts';
import { provisionalDot } from '../../../crdts/causality/provisional.ts';

/** What the mirror has of a forwarded write. It has that before the leader's answer arrives. */
export interface Stored {
  dots(): readonly Dot[] | undefined;
  time(): number | undefined;
}

export class ForwardedWriteNames implements BatchNames {
  readonly #first: Dot;
  readonly #editCount: number;
  #stored: Stored | undefined;
  #time: number | undefined;
  #final: readonly Dot[] | undefined;
  #clock: Clock | undefined;

  constructor(tab: string, number: number, editCount: number, stored: Stored) {
    this.#first = provisionalDot(tab, number);
    this.#editCount = editCount;
    this.#stored = stored;
  }

  /** Call with the leader's answer. Without `dots`, those from the mirror stay. */
  settle(dots?: readonly Dot[]): void {
    this.#final = dots ?? this.#known ?? [];
    this.#time = this.time;
    this.#stored = undefined;
  }

  get time(): number | undefined {
    return this.#time ?? this.#stored?.time();
  }

  get #known(): readonly Dot[] | undefined {
    return (this.#final ??= this.#stored?.dots());
  }

  get dots(): readonly Dot[] {
    const { actor, n } = this.#first;
    return this.#known ?? Array.from({ length: this.#editCount }, (_, index) => ({ actor, n: n + index }));
  }

  has({ actor, n }: Dot): boolean {
    if (actor === this.#first.actor) return n >= this.#first.n && n < this.#first.n + this.#editCount;
    const known = this.#known;
    return known !== undefined && (this.#clock ??= clockOf(known)).has(actor, n);
  }
}
