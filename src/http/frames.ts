/**
 * Events as they go over the wire, and what those that wait for slow readers hold in memory.
 *
 * A change is the same for all who watch it, so it is written out once, and all their sockets send from one buffer: a
 * value of 1 MiB costs a thousand watchers that, and not a gigabyte.
 *
 * What slow readers have not taken yet may still be as many states as there are readers. So all of it together has a
 * limit; beyond it the reader that has waited longest is dropped, and resumes when it comes back.
 */
import { POSITION, type ServerEvent } from './route.ts';

/** Written out and kept, in bytes: what is told to many is told to all of them within moments. */
const KEPT_BYTES_MAX = 8 * 2 ** 20;
/** Waiting for readers, in bytes. */
const WAITING_BYTES_MAX = 64 * 2 ** 20;

const NOTHING_MORE = Buffer.from('\n');

export class Frames {
  readonly #kept = new Map<string, Buffer>();
  #keptBytes = 0;
  /** Each buffer that waits, for how many readers. */
  readonly #waiting = new Map<Buffer, number>();
  #waitingBytes = 0;
  /** Who waits, the longest first, and what ends that. */
  readonly #readers = new Map<object, () => void>();

  /** All of an event but its id. */
  of(told: ServerEvent): Buffer {
    const { event, state } = told;
    // Browsers keep the id of an event without data, and tell nobody of it.
    if (event === POSITION) return NOTHING_MORE;
    const kept = state === undefined ? undefined : this.#kept.get(state);
    if (kept !== undefined) return kept;
    const { data } = told;
    const frame = Buffer.from(`event: ${event}\ndata: ${JSON.stringify(data)}\n\n`);
    // What was damaged is the same state once it is whole again.
    if (state !== undefined && (data as { isDamaged?: true }).isDamaged !== true) this.#keep(state, frame);
    return frame;
  }

  #keep(state: string, frame: Buffer): void {
    if (frame.length > KEPT_BYTES_MAX) return;
    this.#kept.set(state, frame);
    this.#keptBytes += frame.length + state.length;
    if (this.#keptBytes <= KEPT_BYTES_MAX) return;
    // Half of them at once: a Map that loses its first entry again and again steps over all that it has lost, each time.
    for (const [oldest, each] of this.#kept) {
      if (this.#keptBytes <= KEPT_BYTES_MAX / 2) break;
      this.#kept.delete(oldest);
      this.#keptBytes -= each.length + oldest.length;
    }
  }

  /** A reader has not taken a frame. `drop` is called, later, when there is no room for it any more. Returns what ends the wait. */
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
