/** What the HTTP API counts: answers by route and status, how long they took. What is open now it is asked for. */
import { Counts, Histograms } from './histogram.ts';

/** Routes with their methods: there are fewer, and each costs a histogram. */
const ROUTES_MAX = 96;
/** Of a route some ten statuses at most are possible, and few are met. */
const ANSWERS_MAX = 512;

/** What a request that fits no route counts for, since clients choose methods and paths; and an answer that was never sent. */
const NONE = 'none';

/** Asked when somebody looks. */
export interface HttpNow {
  /** Requests under way, event streams apart. */
  readonly underWay: () => number;
  readonly streams: () => number;
  readonly bodyBytes: () => number;
  readonly unreadBytes: () => number;
}

export class HttpMeter {
  /** By `method route status`, and `method route`. */
  readonly answers = new Counts(ANSWERS_MAX);
  /** Requests that ended in a bug of ours. */
  internalErrors = 0;
  readonly latencies = new Histograms(ROUTES_MAX);
  #now: HttpNow | null = null;

  /** The API says how to look into it. */
  attach(now: HttpNow): void {
    this.#now = now;
  }

  /** `method`, `route`: those of the table, such as `/v1/keys/{key}`; null: none fits. `status` null: the client had gone. */
  answered(method: string | null, route: string | null, status: number | null, seconds: number): void {
    const name = `${method ?? NONE} ${route ?? NONE}`;
    this.answers.add(`${name} ${status ?? NONE}`);
    if (status === 500) this.internalErrors++;
    this.latencies.of(name).observe(seconds);
  }

  underWay(): number {
    return this.#now?.underWay() ?? 0;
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
