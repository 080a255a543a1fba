/**
 * A cheap histogram for durations (seconds) or sizes. Recording a value updates a few numbers. It uses no labels,
 * timestamps or allocation, because it runs on every commit.
 *
 * Buckets follow Prometheus: bucket i counts values above the previous bound and at most `bounds[i]`. The last bucket
 * counts the rest. Counts are reported cumulatively.
 */

/**
 * 0.1 ms to 10 s in steps of about 2.3×: from a commit to the page cache to a wait for a distant member. Each
 * additional bucket would add a line to every scrape.
 */
export const SECONDS_BOUNDS: readonly number[] = [
  0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
];

export class Histogram {
  readonly bounds: readonly number[];
  readonly #counts: number[];
  #count = 0;
  #sum = 0;

  /** `bounds` must be ascending. */
  constructor(bounds: readonly number[] = SECONDS_BOUNDS) {
    this.bounds = bounds;
    this.#counts = new Array<number>(bounds.length + 1).fill(0);
  }

  /** Records `value` as many times as `times` says. */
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

  /** Returns the number of values at or below each bound. The rest of `count` is above the last bound. */
  cumulative(): number[] {
    let below = 0;
    return this.bounds.map((_, i) => (below += this.#counts[i] as number));
  }
}

/** Histograms by name. Names beyond the first `namesMax` share one histogram. */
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

/** Counters by name. Names beyond the first `namesMax` share one counter. */
export class Counts {
  readonly #byName = new Map<string, number>();
  readonly #namesMax: number;

  /** The `known` names start at 0, because Prometheus cannot compute a rate for the first sample of a series. */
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

/** The shared name for everything beyond the limit. */
export const OTHERS = 'others';
