/**
 * Computes when bytes arrive over one direction of a TCP connection. Time is passed in.
 *
 * It models slow start (RFC 5681): the sender begins with ten segments in flight, and each acknowledged byte allows one
 * more. So 14.6 kB leave in the first round trip, 29.2 kB in the second, and 58.4 kB in the third. After a pause, the
 * window is small again. Nothing is lost, so the window has no maximum.
 */

/** Ten segments (RFC 6928). */
const FIRST_WINDOW_BYTES = 14_600;
/** A pause of this length plus a round trip restarts slow start. It is the minimal retransmission timeout of RFC 6298. */
const PAUSE_MS = 1_000;

/** Two segments, which a receiver acknowledges together. */
export const PACKET_BYTES_MAX = 2_920;

/** One direction of a network path. All its connections share the bandwidth. */
export interface Path {
  readonly roundTripMs: number;
  bytesPerMs: number;
  /** When it has sent all that it was given. */
  freeMs: number;
}

export class TcpFlow {
  readonly #path: Path;
  #inFlight: { readonly bytes: number; readonly acknowledgedMs: number }[] = [];
  /** How many more bytes may leave before the next acknowledgement. */
  #allowedBytes = FIRST_WINDOW_BYTES;
  #lastSentMs = Number.NEGATIVE_INFINITY;

  constructor(path: Path) {
    this.#path = path;
  }

  /** Returns when a packet of at most `PACKET_BYTES_MAX` arrives. Packets arrive in the order of the calls. */
  send(bytes: number, writtenMs: number): number {
    const path = this.#path;
    if (writtenMs > this.#lastSentMs + path.roundTripMs + PAUSE_MS) {
      this.#inFlight = [];
      this.#allowedBytes = FIRST_WINDOW_BYTES;
    }
    let sentMs = Math.max(writtenMs, this.#lastSentMs);
    this.#allowedBytes -= bytes;
    while (this.#allowedBytes < 0) {
      const oldest = this.#inFlight.shift();
      if (oldest === undefined) throw new RangeError(`A packet of ${bytes} bytes exceeds the window.`);
      // Its bytes are no longer in flight, and the window grows by as many.
      this.#allowedBytes += 2 * oldest.bytes;
      sentMs = Math.max(sentMs, oldest.acknowledgedMs);
    }
    if (Number.isFinite(path.bytesPerMs)) {
      sentMs = Math.max(sentMs, path.freeMs) + bytes / path.bytesPerMs;
      path.freeMs = sentMs;
    }
    this.#lastSentMs = sentMs;
    this.#inFlight.push({ bytes, acknowledgedMs: sentMs + path.roundTripMs });
    return sentMs + path.roundTripMs / 2;
  }
}
