/**
 * Decides when a revocation is backed up. It does no I/O, and all times are monotonic.
 *
 * A restore from before a revocation makes the token valid again, so the first one is backed up within a second or so.
 * An app may revoke a token at each sign-out, however. So the wait grows with the number of such backups in the last
 * interval: with hourly backups it is 1 s, 10 s, 1 min, 5 min, and then 15 min. One backup covers all that have waited.
 */

/** Lets a script that revokes many tokens finish. */
const WAIT_MS_MIN = 1_000;
/** The waits, as parts of the interval. */
const WAITS = [0, 1 / 360, 1 / 60, 1 / 12, 1 / 4] as const;
/** Looking for revocations reads all of them, so a long import must not cause that every second. */
const UNSURE_WAIT_MS = 10_000;

export class RevocationPace {
  /** When to look for revocations that the last backup lacks. */
  dueMs = Number.POSITIVE_INFINITY;
  readonly #everyMs: number;
  #takenMs: number[] = [];

  constructor(everyMs: number) {
    this.#everyMs = everyMs;
  }

  /** A revocation has arrived, or may have if not `isSure`. */
  noticed(nowMs: number, isSure: boolean): void {
    const recentCount = this.#takenMs.filter((ms) => nowMs - ms < this.#everyMs).length;
    const waitMs = Math.max(isSure ? WAIT_MS_MIN : UNSURE_WAIT_MS, this.#everyMs * (WAITS[recentCount] as number));
    this.dueMs = Math.min(this.dueMs, nowMs + waitMs);
  }

  /** Returns whether the wait is over, and then ends it. */
  takeDue(nowMs: number): boolean {
    if (nowMs < this.dueMs) return false;
    this.dueMs = Number.POSITIVE_INFINITY;
    return true;
  }

  /** A backup is taken because of a revocation. */
  taken(nowMs: number): void {
    this.#takenMs = [...this.#takenMs, nowMs].slice(1 - WAITS.length);
  }
}
