/**
 * How often something happened in this run, by name. What the names mean is in docs/internals/PROTOCOL.md. Nothing here is ever
 * stored: a new run counts from zero.
 */

/** This build knows about 100 names. */
const COUNTS_MAX = 256;
const COUNTED_OTHERWISE = 'others';

export class Counts {
  readonly #counts = new Map<string, number>();
  /** Events that the clock has gained, and those of them that were made here. */
  learned = 0;
  written = 0;

  /** ⚑ bounded: some names hold what a peer has said, and there may be no end of them. Those beyond `COUNTS_MAX` are counted as one. */
  count(name: string): void {
    const isRoom = this.#counts.size < COUNTS_MAX || this.#counts.has(name);
    const counted = isRoom ? name : COUNTED_OTHERWISE;
    this.#counts.set(counted, (this.#counts.get(counted) ?? 0) + 1);
  }

  get all(): Readonly<Record<string, number>> {
    return Object.fromEntries(this.#counts);
  }
}
