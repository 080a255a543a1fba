/**
 * A node's counters and histograms. metrics.ts defines how they are exposed.
 *
 * They only grow while the process runs and are never reset, so a reader computes differences. Current values, such as
 * pending bytes or a peer's lag, are not kept here. They are read at each scrape.
 *
 * The values of `WaitKind` and `WaitEnd` are public as label values. The keys of `waits` and `levels` are split at
 * spaces into labels, so their parts must keep their order and contain no space.
 */
import { Counts, Histogram, Histograms } from './histogram.ts';

/** Limits on distinct error codes and request kinds. Fewer than these exist. */
const CODES_MAX = 32;
const REQUESTS_MAX = 96;

/** How a wait for other members ended. */
export type WaitEnd =
  | 'reached'
  /** The wait timed out. */
  | 'late'
  /** The caller cancelled the wait, or the node stopped. */
  | 'ended';

export type WaitKind = 'write' | 'read' | 'session';

export class Meter {
  /** Reads through handles, of one path or a range, and writes. A batch counts as one write. */
  pointReads = 0;
  rangeReads = 0;
  writes = 0;
  /** Rejected writes, by error code. */
  readonly refusedWrites = new Counts(CODES_MAX, ['Overloaded', 'StorageFailed', 'StorageFull']);
  /** The time from closing a batch until it is durable. */
  readonly commits = new Histogram();
  /**
   * For each write, how long the first write of its batch waited for the disk. That is an upper bound for the others.
   */
  readonly durable = new Histogram();
  /** Bytes to and from all peers. */
  bytesSent = 0;
  bytesReceived = 0;
  connections = 0;
  /** Failed connection attempts. */
  failedDials = 0;
  /** Wait durations, keyed by `kind end`. `levels` counts the requested quorums, keyed by `kind level end`. */
  readonly waits = new Histograms(REQUESTS_MAX);
  readonly levels = new Counts(REQUESTS_MAX);

  /** `copies` is the requested quorum, or null if the wait was not for a number of members. */
  waited(kind: WaitKind, end: WaitEnd, seconds: number, copies: string | number | null): void {
    this.waits.of(`${kind} ${end}`).observe(seconds);
    if (copies !== null) this.levels.add(`${kind} ${typeof copies === 'number' ? 'number' : copies} ${end}`);
  }
}
