/**
 * Decides how many requests a file connection keeps in flight. Too few leave a distant line empty. Too many fill the
 * routers' queues, where the small writes of the sync link then wait behind them.
 *
 * The window aims at the chunks that the line delivers in two round trips. One keeps the line full, and the second lets
 * the rate rise. Each answer measures the rate: the chunks that arrived while it was awaited, divided by that time.
 *
 *     10 Mbit/s, 200 ms     20 chunks per second × 0.45 s, and one more: about 10
 *     64 kbit/s             every chunk is late: 1
 *
 * A low rate shrinks the window only if the answer is late. Otherwise it may just mean that little was requested, or that
 * TCP is in its slow start.
 *
 * A *chunk* here is a piece of a file's contents (src/core/protocol/files.ts). A request moves at most one.
 */
import { REQUESTS_MAX } from '../../core/protocol/files.ts';

/** Added to the two round trips. On a LAN, disks and hashing take longer than the network. */
const WORK_MS = 50;
/** An answer is late if it takes this much longer than the window aims at. */
const LATE_MS = 550;
/** A longer round trip is more likely a queue than a distance, and must not make that queue longer. */
const ROUND_TRIP_MS_MAX = 500;

/** The moment at which a request was sent. */
export interface Departure {
  readonly sentMs: number;
  readonly arrivedCount: number;
}

export class ChunkWindow {
  /** The member's limit on unanswered requests. */
  sizeMax = REQUESTS_MAX;
  #size = 1;
  /** The time of the fastest answer. */
  #roundTripMs = ROUND_TRIP_MS_MAX;
  #arrivedCount = 0;

  get size(): number {
    return Math.min(this.#size, this.sizeMax);
  }

  sent(nowMs: number): Departure {
    return { sentMs: nowMs, arrivedCount: this.#arrivedCount };
  }

  /** `chunk` is what the request has moved. The only chunk of a small file is `short`. */
  answered({ sentMs, arrivedCount }: Departure, nowMs: number, chunk: 'full' | 'short' | 'none'): void {
    const tookMs = Math.max(nowMs - sentMs, 1);
    this.#roundTripMs = Math.min(this.#roundTripMs, tookMs);
    if (chunk === 'none') return;
    const aimMs = 2 * this.#roundTripMs + WORK_MS;
    const fitting = Math.ceil(((++this.#arrivedCount - arrivedCount) * aimMs) / tookMs);
    // Many thumbnails arrive quickly on a line that would take long for as many full chunks.
    const sizeMax = chunk === 'full' ? this.sizeMax : REQUESTS_MAX;
    // One late answer may be due to one lost packet, so it takes at most half of the window.
    if (tookMs > aimMs + LATE_MS) this.#size = Math.min(this.#size, Math.max(fitting, Math.ceil(this.#size / 2)));
    // One more per answer doubles the window in each round trip, as TCP does.
    else if (this.#size <= fitting && this.#size < sizeMax) this.#size++;
  }

  /** After a pause the line may be slower, so a wide window has to be measured again. */
  paused(): void {
    this.#size = Math.min(this.#size, REQUESTS_MAX);
  }
}
