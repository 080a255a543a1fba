/**
 * Turns scrapes of `/metrics` into chart points. Counters and histograms are totals since the node started, so a rate or
 * a percentile comes from the difference of two scrapes. A restart resets the totals, and leaves a gap in the chart.
 */

export interface Sample {
  readonly timeMs: number;
  /** The metrics that have no labels, by name. */
  readonly values: ReadonlyMap<string, number>;
  /** The cumulative buckets of the write latency, in ascending order. */
  readonly buckets: readonly (readonly [boundMs: number, count: number])[];
}

/** Null means unknown, or for a latency, that nothing was written. */
export interface Point {
  readonly timeMs: number;
  readonly writesPerS: number | null;
  readonly receivedPerS: number | null;
  readonly medianMs: number | null;
  readonly p99Ms: number | null;
  readonly storedBytes: number | null;
  readonly freeBytes: number | null;
}

const WRITES = 'hearsay_writes_total';
const RECEIVED = 'hearsay_events_received_total';

/** Percentiles cover this period. One interval has too few writes on a quiet node. */
const WINDOW_MS = 30_000;
/** How long points are kept. */
const HISTORY_MS = 15 * 60_000;

export function sampleOf(text: string, timeMs: number): Sample {
  const plain = [...text.matchAll(/^(\w+) (\S+)$/gm)];
  const buckets = [...text.matchAll(/^hearsay_write_durable_seconds_bucket\{le="(.+?)"\} (\S+)$/gm)];
  return {
    timeMs,
    values: new Map(plain.map(([, name = '', value]) => [name, Number(value)])),
    buckets: buckets.map(([, bound, count]) => [bound === '+Inf' ? Infinity : Number(bound) * 1_000, Number(count)]),
  };
}

export class History {
  points: readonly Point[] = [];
  /** The samples of the node's current run that the percentiles still need. */
  #recent: readonly Sample[] = [];

  /** Adds a point. A scrape that failed is a sample of no text, and leaves a gap. */
  add(sample: Sample): void {
    const { timeMs, values } = sample;
    const last = this.#recent.at(-1);
    const previous = last !== undefined && continues(last, sample) ? last : undefined;
    const earlier = previous ? this.#recent.filter((each) => each === last || timeMs - each.timeMs <= WINDOW_MS) : [];
    const rateOf = (name: string): number | null =>
      previous
        ? (((values.get(name) ?? 0) - (previous.values.get(name) ?? 0)) * 1_000) / (timeMs - previous.timeMs)
        : null;
    const point = {
      timeMs,
      writesPerS: rateOf(WRITES),
      receivedPerS: rateOf(RECEIVED),
      medianMs: percentileOf(0.5, earlier[0], sample),
      p99Ms: percentileOf(0.99, earlier[0], sample),
      storedBytes: values.get('hearsay_storage_bytes') ?? null,
      freeBytes: values.get('hearsay_storage_free_bytes') ?? null,
    };
    this.#recent = [...earlier, sample];
    // Times must ascend, even if the browser's clock is set back.
    this.points = [...this.points.filter((each) => each.timeMs < timeMs && timeMs - each.timeMs <= HISTORY_MS), point];
  }
}

/** Returns true if both samples are from one run of the node. A comparison with a missing value is false. */
function continues(before: Sample, after: Sample): boolean {
  const started = 'process_start_time_seconds';
  return (
    after.timeMs > before.timeMs &&
    after.values.get(started) === before.values.get(started) &&
    [WRITES, RECEIVED].every((name) => Number(after.values.get(name)) >= Number(before.values.get(name)))
  );
}

/** Interpolates within a bucket, as Prometheus does. Above the highest bound, it returns that bound. */
function percentileOf(share: number, before: Sample | undefined, after: Sample): number | null {
  if (before === undefined) return null;
  const counts = after.buckets.map(([, count], i) => count - (before.buckets[i]?.[1] ?? 0));
  const rank = share * (counts.at(-1) ?? 0);
  if (rank <= 0) return null;
  const i = counts.findIndex((count) => count >= rank);
  const [lowMs = 0, highMs = 0] = [after.buckets[i - 1]?.[0], after.buckets[i]?.[0]];
  const [below = 0, upTo = 0] = [counts[i - 1], counts[i]];
  return highMs === Infinity ? lowMs : lowMs + ((highMs - lowMs) * (rank - below)) / (upTo - below);
}
