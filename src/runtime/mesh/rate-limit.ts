/**
 * A token bucket with a burst size and a sustained rate. It limits untrusted input that is costly to act on.
 *
 * Invariant: in any t seconds, at most `burst` + t × `perSecond` calls succeed.
 */
export class RateLimit {
  readonly #burst: number;
  readonly #perSecond: number;
  #left: number;
  #atMs: number;

  constructor(burst: number, perSecond: number, nowMs: number) {
    this.#burst = burst;
    this.#perSecond = perSecond;
    this.#left = burst;
    this.#atMs = nowMs;
  }

  /** Takes one token. Returns false if none is available. */
  take(nowMs: number): boolean {
    const grownCount = ((nowMs - this.#atMs) / 1_000) * this.#perSecond;
    this.#left = Math.min(this.#burst, this.#left + grownCount);
    this.#atMs = nowMs;
    if (this.#left < 1) return false;
    this.#left--;
    return true;
  }
}
