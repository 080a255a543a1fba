/**
 * The heartbeat schedule of one link. A side that waits for nothing may *rest*: its heartbeat announces that the next
 * one will come late. An *ordinary* heartbeat announces no rest, and a resting peer answers it at once.
 *
 * src/core/replica/links/heartbeats.ts explains resting, and decides when a link rests. Other code only asks for
 * frequent heartbeats, with `keepActive`, or for one now, with `hurry`. All points in time are monotonic time.
 */

export class HeartbeatState {
  #dueMs: number;
  #mayRest = false;
  /** When this side's announced rest ends. Null if its last heartbeat was an ordinary one. */
  #restUntilMs: number | null = null;
  #peerRestMs = 0;
  /** When this side sent the first ordinary heartbeat after it last heard the peer. */
  #pingedMs = Number.NEGATIVE_INFINITY;
  #activeUntilMs = Number.NEGATIVE_INFINITY;
  /** The next heartbeat must be an ordinary one. */
  #wantsAnswer = false;

  constructor(firstMs: number) {
    this.#dueMs = firstMs;
  }

  /** When this side sends its next heartbeat. */
  get dueMs(): number {
    return this.#dueMs;
  }

  /** Whether both sides may send fewer heartbeats while they wait for nothing. */
  get mayRest(): boolean {
    return this.#mayRest;
  }

  /** Whether this side's last heartbeat announced a rest. */
  get isResting(): boolean {
    return this.#restUntilMs !== null;
  }

  /** The duration of the rest that the peer's last heartbeat announced, or 0 if that was an ordinary one. */
  get peerRestMs(): number {
    return this.#peerRestMs;
  }

  /** Call it after the hellos, unless the link is between two holders of a named space. */
  allowRest(): void {
    this.#mayRest = true;
  }

  /** Neither sends nor expects heartbeats. Use it for a link that runs inside another one. */
  disable(): void {
    this.#dueMs = this.#peerRestMs = Number.POSITIVE_INFINITY;
  }

  /** Keeps this side from resting before `untilMs`. */
  keepActive(untilMs: number): void {
    this.#activeUntilMs = untilMs;
  }

  isKeptActive(nowMs: number): boolean {
    return nowMs < this.#activeUntilMs;
  }

  /** Makes a heartbeat due now. With `wantsAnswer`, it is an ordinary one, which a resting peer answers. */
  hurry(wantsAnswer: boolean): void {
    this.#wantsAnswer ||= wantsAnswer;
    this.#dueMs = 0;
    // The rest ends too, or `resumeRest` would postpone the heartbeat again.
    if (this.isResting) this.#restUntilMs = 0;
  }

  /** Whether this side wants an answer, or has not heard the peer since it asked for one. */
  awaitsAnswer(lastReceivedMs: number): boolean {
    return this.#wantsAnswer || this.#pingedMs > lastReceivedMs;
  }

  /** Records a heartbeat from this side. The next one is due after `delayMs`. */
  sent(isRest: boolean, delayMs: number, lastReceivedMs: number, nowMs: number): void {
    this.#dueMs = nowMs + delayMs;
    this.#wantsAnswer = false;
    this.#restUntilMs = isRest ? this.#dueMs : null;
    if (!isRest && this.#pingedMs <= lastReceivedMs) this.#pingedMs = nowMs;
  }

  /** Makes the next heartbeat due by `dueMs` at the latest. */
  interruptRest(dueMs: number): void {
    this.#dueMs = Math.min(this.#dueMs, dueMs);
  }

  /** Undoes `interruptRest`. */
  resumeRest(): void {
    this.#dueMs = this.#restUntilMs ?? this.#dueMs;
  }

  /** Records a heartbeat from the peer, and the rest that it announced. */
  received(restMs: number): void {
    this.#peerRestMs = restMs;
  }

  /** The time from which the peer's silence counts, if it was last heard at `lastReceivedMs`. */
  expectedMs(lastReceivedMs: number): number {
    const restEndMs = lastReceivedMs + this.#peerRestMs;
    return this.#pingedMs > lastReceivedMs ? Math.min(this.#pingedMs, restEndMs) : restEndMs;
  }
}
