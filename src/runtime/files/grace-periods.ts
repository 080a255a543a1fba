/** Remembers since when copies have been unused, for all spaces of a member. A space may be unloaded in the meantime. */
import type { Path } from '../../../crdts/path.ts';

/** Copies whose grace period is running. Others start theirs in a later pass. */
const UNUSED_MAX = 10_000;
/** When the table is full, an entry of this many periods makes room. Its space has probably moved or was deleted. */
const STALE_PERIODS = 10;

export class GracePeriods {
  /** Monotonic times, oldest first. */
  readonly #sinceMs = new Map<Path, number>();

  /** Starts the period unless it is running. Returns the time that is left of it, which is negative once it is over. */
  leftMs(copy: Path, periodMs: number): number {
    const nowMs = performance.now();
    const sinceMs = this.#sinceMs.get(copy);
    if (sinceMs !== undefined) return sinceMs + periodMs - nowMs;
    const [oldest] = this.#sinceMs.size < UNUSED_MAX ? [] : this.#sinceMs;
    if (oldest !== undefined && nowMs - oldest[1] >= STALE_PERIODS * periodMs) this.end(oldest[0]);
    if (this.#sinceMs.size < UNUSED_MAX) this.#sinceMs.set(copy, nowMs);
    return periodMs;
  }

  end(copy: Path): void {
    this.#sinceMs.delete(copy);
  }
}
