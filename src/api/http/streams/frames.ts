/**
 * Serialises the events of a stream into buffers, called *frames*, and limits the memory that slow readers hold.
 *
 * A change is the same for all watchers, so it is serialised once and all sockets send from one frame. A 1 MiB value
 * with a thousand watchers costs 1 MiB, not a gigabyte.
 *
 * Slow readers may each be stuck on a different frame, so the total size of unsent frames is limited. Above the limit,
 * the user who holds most loses the reader that has waited longest. It can reconnect and resume where it stopped. A
 * frame counts once towards the limit, and once for each user who waits for it.
 */
import { OWNER_USER } from '../../../core/cluster/fair-share.ts';
import { POSITION, type ServerEvent } from '../route.ts';

/** Size of the frame cache. It can be small, because all watchers receive a change at about the same time. */
const KEPT_BYTES_MAX = 8 * 2 ** 20;
/** The limit on frames that wait for slow readers. */
const WAITING_BYTES_MAX = 64 * 2 ** 20;

const NOTHING_MORE = Buffer.from('\n');

/** A set of waiting readers, and the size of their distinct frames. */
class Waiting {
  bytes = 0;
  /** Oldest first. */
  readonly readers = new Set<Reader>();
  /** The number of readers that wait for each frame. */
  readonly #counts = new Map<Buffer, number>();

  add(reader: Reader): void {
    const count = this.#counts.get(reader.frame) ?? 0;
    this.readers.add(reader);
    this.#counts.set(reader.frame, count + 1);
    if (count === 0) this.bytes += reader.frame.length;
  }

  delete(reader: Reader): void {
    if (!this.readers.delete(reader)) return;
    const left = (this.#counts.get(reader.frame) ?? 1) - 1;
    if (left > 0) return void this.#counts.set(reader.frame, left);
    this.#counts.delete(reader.frame);
    this.bytes -= reader.frame.length;
  }
}

interface Reader {
  readonly frame: Buffer;
  readonly user: string;
  /** Disconnects the reader. */
  readonly drop: () => void;
}

export class Frames {
  readonly #kept = new Map<string, Buffer>();
  #keptBytes = 0;
  readonly #all = new Waiting();
  /** Only users who have a waiting reader. */
  readonly #byUser = new Map<string, Waiting>();

  /** Returns the serialised event, without its id. */
  of(serverEvent: ServerEvent): Buffer {
    const { event, state } = serverEvent;
    // Browsers remember the id of an event without data, but do not dispatch the event.
    if (event === POSITION) return NOTHING_MORE;
    const kept = state === undefined ? undefined : this.#kept.get(state);
    if (kept !== undefined) return kept;
    const { data } = serverEvent;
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
  wait(frame: Buffer, drop: () => void, user = OWNER_USER): () => void {
    const reader = { frame, user, drop };
    const own = this.#byUser.get(user) ?? new Waiting();
    this.#byUser.set(user, own);
    own.add(reader);
    this.#all.add(reader);
    while (this.#all.bytes > WAITING_BYTES_MAX) {
      const evicted = this.#nextToEvict(reader);
      if (evicted === undefined) break;
      this.#release(evicted);
      evicted.drop();
    }
    return () => this.#release(reader);
  }

  /** Never returns `newest`, whose caller cannot release it yet, or a reader of a user within the fair share. */
  #nextToEvict(newest: Reader): Reader | undefined {
    let bytesMax = WAITING_BYTES_MAX / this.#byUser.size;
    let found: Reader | undefined;
    for (const { bytes, readers } of this.#byUser.values()) {
      if (bytes <= bytesMax) continue;
      const [oldest] = readers;
      if (oldest === newest) continue;
      bytesMax = bytes;
      found = oldest;
    }
    return found;
  }

  /** Idempotent. */
  #release(reader: Reader): void {
    const own = this.#byUser.get(reader.user);
    this.#all.delete(reader);
    own?.delete(reader);
    if (own?.readers.size === 0) this.#byUser.delete(reader.user);
  }

  get waitingBytes(): number {
    return this.#all.bytes;
  }
}
