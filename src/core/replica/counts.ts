/**
 * Counts how often things happen in a replica, by name. docs/internals/PROTOCOL.md explains the names. The counts are
 * not stored, so they start from zero each time the process starts.
 */

/** This build knows about 100 names. */
const COUNTS_MAX = 256;
const COUNTED_OTHERWISE = 'others';

export class Counts {
  readonly #counts = new Map<string, number>();
  /** Events added to the clock, and how many of them were written here. */
  learned = 0;
  written = 0;

  /**
   * ⚑ bounded: some names include text from a peer, so there could be any number of them. Names beyond `COUNTS_MAX`
   * therefore share one counter.
   */
  count(name: string): void {
    const isRoom = this.#counts.size < COUNTS_MAX || this.#counts.has(name);
    const counted = isRoom ? name : COUNTED_OTHERWISE;
    this.#counts.set(counted, (this.#counts.get(counted) ?? 0) + 1);
  }

  get all(): Readonly<Record<string, number>> {
    return Object.fromEntries(this.#counts);
  }
}
