/**
 * Serialises the events of a stream into buffers, called *frames*, and limits the memory that slow readers hold.
 *
 * A change is the same for all watchers, so it is serialised once and all sockets send from one frame. A 1 MiB value
 * with a thousand watchers costs 1 MiB, not a gigabyte.
 *
 * Slow readers may each be stuck on a different frame, so the total size of unsent frames is limited. Above the limit,
 * the reader that has waited longest is disconnected. It can reconnect and resume where it stopped.
 */
import { POSITION, type ServerEvent } from './route.ts';

/** Size of the frame cache. It can be small, because all watchers receive a change at about the same time. */
const KEPT_BYTES_MAX = 8 * 2 ** 20;
/** The limit on frames that wait for slow readers. */
const WAITING_BYTES_MAX = 64 * 2 ** 20;

const NOTHING_MORE = Buffer.from('\n');

export class Frames {
  readonly #kept = new Map<string, Buffer>();
  #keptBytes = 0;
  /** The number of readers that wait for each buffer. */
  readonly #waiting = new Map<Buffer, number>();
  #waitingBytes = 0;
  /** Waiting readers, oldest first, each with the function that disconnects it. */
  readonly #readers = new Map<object, () => void>();

  /** Returns the serialised event, without its id. */
  of(told: ServerEvent): Buffer {
    const { event, state } = told;
    // Browsers remember the id of an event without data, but do not dispatch the event.
    if (event === POSITION) return NOTHING_MORE;
    const kept = state === undefined ? undefined : this.#kept.get(state);
    if (kept !== undefined) return kept;
    const { data } = told;
    const frame = Buffer.from(`event: ${event}\ndata: ${JSON.stringify(data)}\n\n`);
    // Do not cache a corrupt value: after repair it has the same `state`.
    if (state !== undefined && (data as { isDamaged?: true }).isDamaged !== true) this.#keep(state, frame);
    return frame;
  }

  #keep(state: string, frame: Buffer): void {
    if (frame.length > KEPT_BYTES_MAX) return;
    this.#kept.set(state, frame);
    this.#keptBytes += frame.length + state.length;
    if (this.#keptBytes <= KEPT_BYTES_MAX) return;
    // Evict half at once. If a Map's first entry is deleted repeatedly, each iteration must skip all deleted entries.
    for (const [oldest, each] of this.#kept) {
      if (this.#keptBytes <= KEPT_BYTES_MAX / 2) break;
      this.#kept.delete(oldest);
      this.#keptBytes -= each.length + oldest.length;
    }
  }

  /** Registers a frame that a reader has not consumed. Calls `drop` later to evict it. Returns a release function. */
  wait(frame: Buffer, drop: () => void): () => void {
    const reader = {};
    const count = this.#waiting.get(frame) ?? 0;
    this.#waiting.set(frame, count + 1);
    if (count === 0) this.#waitingBytes += frame.length;
    this.#readers.set(reader, drop);
    const end = (): void => {
      if (!this.#readers.delete(reader)) return;
      const left = (this.#waiting.get(frame) ?? 1) - 1;
      if (left > 0) return void this.#waiting.set(frame, left);
      this.#waiting.delete(frame);
      this.#waitingBytes -= frame.length;
    };
    for (const [other, dropOldest] of [...this.#readers]) {
      if (this.#waitingBytes <= WAITING_BYTES_MAX) break;
      if (other !== reader) dropOldest();
    }
    return end;
  }

  get waitingBytes(): number {
    return this.#waitingBytes;
  }
}
