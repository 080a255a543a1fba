/**
 * What a node counts as it goes: plain numbers, and histograms that cost an addition. metrics.ts says how they are told.
 *
 * Everything here grows for as long as the process runs and is never reset: whoever looks twice subtracts. What can be asked
 * of somebody at any time (how many bytes wait, what a peer lacks) is not counted here, it is asked when somebody looks.
 */
import { Counts, Histogram, Histograms } from './histogram.ts';

/** Error codes of refused writes, kinds of requests with their ends: there are fewer than these, and never more. */
const CODES_MAX = 32;
const REQUESTS_MAX = 96;

/** How a wait for other members ended. */
export type WaitEnd =
  | 'reached'
  /** Its time was over. */
  | 'late'
  /** Nobody waits any more, or the node ended. */
  | 'ended';

export type WaitKind = 'write' | 'read' | 'session';

export class Meter {
  /** Reads of one path, and of ranges of them, by handles; and writes, the operations of a batch being one. */
  pointReads = 0;
  rangeReads = 0;
  writes = 0;
  /** Writes that were refused, by error code. */
  readonly refusedWrites = new Counts(CODES_MAX, ['Overloaded', 'StorageFailed', 'StorageFull']);
  /** From the moment a batch was closed until it was durable. */
  readonly commits = new Histogram();
  /** For each write, how long the first of its batch waited for the disk: no write of it waited longer. */
  readonly durable = new Histogram();
  /** Bytes to and from all peers. */
  bytesSent = 0;
  bytesReceived = 0;
  connections = 0;
  /** Attempts to reach somebody that came to nothing. */
  failedDials = 0;
  /** Waits for other members, by `kind end`; and how many were asked for, by `kind level end`. */
  readonly waits = new Histograms(REQUESTS_MAX);
  readonly levels = new Counts(REQUESTS_MAX);

  /** `copies`: as it was asked for; null where it is no number of members. */
  waited(kind: WaitKind, end: WaitEnd, seconds: number, copies: string | number | null): void {
    this.waits.of(`${kind} ${end}`).observe(seconds);
    if (copies !== null) this.levels.add(`${kind} ${typeof copies === 'number' ? 'number' : copies} ${end}`);
  }
}
