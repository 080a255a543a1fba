/**
 * HTTP API metrics: response counts by route and status, and latencies. Gauges are read from the API on demand.
 *
 * src/platform/telemetry/metrics/network.ts splits the keys of `answers` and `latencies` at spaces into public labels,
 * so their parts must keep their order and contain no space.
 */
import { Counts, Histograms } from './histogram.ts';

/** Above the number of method and route pairs. Each pair costs a histogram. */
const ROUTES_MAX = 128;
/** A route has at most about ten statuses, and few of them occur. */
const ANSWERS_MAX = 512;

/** The label for an unmatched route or an unsent response. Client-chosen methods and paths must not become labels. */
const NONE = 'none';

/** Gauges that are read at each scrape. */
export interface HttpNow {
  /** Requests in progress, excluding streams. */
  readonly inProgress: () => number;
  readonly streams: () => number;
  readonly bodyBytes: () => number;
  readonly unreadBytes: () => number;
}

export class HttpMeter {
  /** Keyed by `method route status`. `latencies` is keyed by `method route`. */
  readonly answers = new Counts(ANSWERS_MAX);
  /** Requests that failed with status 500, which indicates a bug. */
  internalErrors = 0;
  readonly latencies = new Histograms(ROUTES_MAX);
  #now: HttpNow | null = null;

  /** The API calls this to supply its gauges. */
  attach(now: HttpNow): void {
    this.#now = now;
  }

  /**
   * Records a response. `method` and `route` come from the route table, such as `/v1/keys/{key}`, and are null if no
   * route matched. `status` is null if the client disconnected first.
   */
  answered(method: string | null, route: string | null, status: number | null, seconds: number): void {
    const name = `${method ?? NONE} ${route ?? NONE}`;
    this.answers.add(`${name} ${status ?? NONE}`);
    if (status === 500) this.internalErrors++;
    this.latencies.of(name).observe(seconds);
  }

  inProgress(): number {
    return this.#now?.inProgress() ?? 0;
  }

  streams(): number {
    return this.#now?.streams() ?? 0;
  }

  bodyBytes(): number {
    return this.#now?.bodyBytes() ?? 0;
  }

  unreadBytes(): number {
    return this.#now?.unreadBytes() ?? 0;
  }
}
