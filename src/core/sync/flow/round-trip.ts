/**
 * Measures a link's round trip, and derives from it how much may be in flight.
 *
 * On a LAN, a confirmation takes about as long as the peer needs to handle the message. Sending more meanwhile would only make the
 * batches smaller and the peer's turns longer. On a *distant* link, most of that time is spent on the wire, and a sender that waits for it
 * leaves the line and the peer idle. So there, two things change:
 *
 * - The send window counts bytes as they are on the wire, after compression.
 * - A push follows the previous one after at least an eighth of the round trip, instead of after its acknowledgement.
 *
 *     LAN        push ──ack──▶ push ──ack──▶ push          writes are collected in between
 *     200 ms     push ─25 ms─ push ─25 ms─ push …          the first ack arrives after the eighth push
 *
 * The round trip is the shortest delay seen. A much longer delay means that messages are queueing, on a slow line or at an overloaded
 * peer. More pushes would lengthen that queue. So the link then has one in flight, as on a LAN. Each delay that is close to the
 * round trip allows one more again.
 *
 * Like TCP without timestamps, it times one message at a time. pacer.ts adapts the size of the window to the line's rate.
 */

/** A shorter round trip counts as a LAN. There, several pushes in flight cost up to 30 % more processor time, and save no time. */
const DISTANT_MS = 20;

/** A write waits for half a gap on average, at each hop. More pushes would shorten that, but each has a header and an acknowledgement. */
const PUSHES_A_ROUND_TRIP = 8;

/** The delay as a multiple of the round trip, above which messages count as queueing. */
const QUEUEING_FACTOR = 1.5;
/** The multiple up to which the line counts as having room, and the allowance for a commit, which the shortest delay may lack. */
const ROOM_FACTOR = 1.2;
const COMMIT_MS = 15;

export class RoundTrip {
  #shortestMs = Number.POSITIVE_INFINITY;
  #pushesARoundTrip = PUSHES_A_ROUND_TRIP;
  /** The number of the message that is being timed, or 0. */
  #timed = 0;
  #sentMs = 0;
  #skipped = 0;

  /** It is true until the first measurement. */
  get isDistant(): boolean {
    return this.#shortestMs >= DISTANT_MS;
  }

  /** How long after a push the next one may follow. Infinity if it must wait for the acknowledgement. */
  get pushGapMs(): number {
    const count = this.#pushesARoundTrip;
    return this.isDistant && count > 1 ? this.#shortestMs / count : Number.POSITIVE_INFINITY;
  }

  /** The limit on pushes in flight. It allows for the peer's time to acknowledge one. */
  get pushesMax(): number {
    return this.#pushesARoundTrip + 1;
  }

  /** Call when a message is sent that the peer answers or confirms at once. */
  sent(number: number, nowMs: number): void {
    if (this.#timed !== 0 || number === this.#skipped) return;
    this.#timed = number;
    this.#sentMs = nowMs;
  }

  /** The peer has received all messages up to `upTo`. */
  confirmed(upTo: number, nowMs: number): void {
    if (this.#timed === 0 || upTo < this.#timed) return;
    this.#timed = 0;
    const delayMs = nowMs - this.#sentMs;
    this.#shortestMs = Math.min(this.#shortestMs, delayMs);
    if (delayMs > QUEUEING_FACTOR * this.#shortestMs) this.#pushesARoundTrip = 1;
    else if (delayMs <= ROOM_FACTOR * this.#shortestMs + COMMIT_MS)
      this.#pushesARoundTrip = Math.min(this.#pushesARoundTrip + 1, PUSHES_A_ROUND_TRIP);
  }

  /** This message will get no answer. It may have been sent already. */
  skip(number: number): void {
    this.#skipped = number;
    if (this.#timed === number) this.#timed = 0;
  }
}
