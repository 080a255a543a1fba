/** Remembers since when blobs have been unused, for all spaces of a member. A space may be unloaded in the meantime. */
import type { Path } from '../../../crdts/encoding/path.ts';

/** Blobs whose grace period is running. Others start theirs in a later pass. */
const UNUSED_MAX = 10_000;
/** When the table is full, an entry of this many periods makes room. Its space has probably moved or was deleted. */
const STALE_PERIODS = 10;

export class GracePeriods {
  /** Monotonic times, oldest first. */
  readonly #sinceMs = new Map<Path, number>();

  /** Starts the period unless it is running. Returns the time that is left of it, which is negative once it is over. */
  leftMs(blob: Path, periodMs: number): number {
    const nowMs = performance.now();
    const sinceMs = this.#sinceMs.get(blob);
    if (sinceMs !== undefined) return sinceMs + periodMs - nowMs;
    const [oldest] = this.#sinceMs.size < UNUSED_MAX ? [] : this.#sinceMs;
    if (oldest !== undefined && nowMs - oldest[1] >= STALE_PERIODS * periodMs) this.end(oldest[0]);
    if (this.#sinceMs.size < UNUSED_MAX) this.#sinceMs.set(blob, nowMs);
    return periodMs;
  }

  end(blob: Path): void {
    this.#sinceMs.delete(blob);
  }
}
