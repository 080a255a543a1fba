/**
 * A histogram that costs an addition: durations (seconds) or sizes are counted into buckets where they happen, and read when
 * somebody looks. No labels, no time, no allocation: what is measured on the way of every commit must not slow it down.
 *
 * The bounds are those of Prometheus' histograms: bucket i counts what is `bounds[i]` at most and more than the bound
 * before it; the last counts the rest. They are told cumulatively, as Prometheus wants them.
 */

/**
 * 0.1 ms to 10 s in steps of about 2.3. From a commit that a page cache takes to a wait for a member that is far away; finer
 * steps would tell more and cost a line in every scrape each.
 */
export const SECONDS_BOUNDS: readonly number[] = [
  0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
];

export class Histogram {
  readonly bounds: readonly number[];
  readonly #counts: number[];
  #count = 0;
  #sum = 0;

  /** `bounds`: ascending. */
  constructor(bounds: readonly number[] = SECONDS_BOUNDS) {
    this.bounds = bounds;
    this.#counts = new Array<number>(bounds.length + 1).fill(0);
  }

  /** `times`: how often it happened, for many that took the same. */
  observe(value: number, times = 1): void {
    const { bounds } = this;
    let i = 0;
    while (i < bounds.length && value > (bounds[i] as number)) i++;
    (this.#counts[i] as number) += times;
    this.#count += times;
    this.#sum += value * times;
  }

  get count(): number {
    return this.#count;
  }

  get sum(): number {
    return this.#sum;
  }

  /** How many were at most each of the bounds, in their order; beyond the last are `count` less the last. */
  cumulative(): number[] {
    let below = 0;
    return this.bounds.map((_, i) => (below += this.#counts[i] as number));
  }
}

/** Histograms by what they are about: as many as there are names, at most `namesMax`; the rest share one. */
export class Histograms {
  readonly #byName = new Map<string, Histogram>();
  readonly #namesMax: number;

  constructor(namesMax: number) {
    this.#namesMax = namesMax;
  }

  of(name: string): Histogram {
    const known = this.#byName.get(name);
    if (known !== undefined) return known;
    if (this.#byName.size >= this.#namesMax && name !== OTHERS) return this.of(OTHERS);
    const histogram = new Histogram();
    this.#byName.set(name, histogram);
    return histogram;
  }

  entries(): IterableIterator<[string, Histogram]> {
    return this.#byName.entries();
  }
}

/** Counts by name: as many as there are names, at most `namesMax`; the rest share one. */
export class Counts {
  readonly #byName = new Map<string, number>();
  readonly #namesMax: number;

  /** `known`: names that are there from the beginning, as 0: of what appears with its first time, no rate is known. */
  constructor(namesMax: number, known: readonly string[] = []) {
    this.#namesMax = namesMax;
    for (const name of known) this.#byName.set(name, 0);
  }

  add(name: string): void {
    const isNew = !this.#byName.has(name);
    const known = isNew && this.#byName.size >= this.#namesMax ? OTHERS : name;
    this.#byName.set(known, (this.#byName.get(known) ?? 0) + 1);
  }

  get(name: string): number {
    return this.#byName.get(name) ?? 0;
  }

  entries(): IterableIterator<[string, number]> {
    return this.#byName.entries();
  }
}

/** What there was no room for. */
export const OTHERS = 'others';
