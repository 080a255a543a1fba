/**
 * Keeps a valid take from being refused when a leaf sends its current records instead of batches (held-records.ts). A
 * line of a ledger has the timestamp of the last batch that raised it, so what *covers* a take may seem to follow it:
 *
 *     written: add 3 │ take 2 │ add 5          sent: take 2 │ add 8
 *
 * So a batch that lacks its cover is judged again, together with the later batches that have one. They are joined only
 * if all of them are allowed. Otherwise the take is postponed, and the leaf sends it again after they have their own
 * verdicts. It is also postponed while its cover may be among records that have not arrived.
 *
 * A postponed take is neither joined nor held, so a device gains nothing from the wait.
 */
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { Arrival, Judge, JudgeParts, Verdict } from './judge.ts';
import { stockCoveredBy, stockLackingCover } from './stocks.ts';

/** How long takes wait while the leaf's rounds keep failing. One record that is never valid fails all of them. */
const COVER_WAIT_MS = 30_000;
/** How often each held record may be judged again, on average. Beyond that, takes are postponed instead. */
const REPEATS_MAX = 8;

type Batch = readonly Arrival[];

/** Returns null if the batch is postponed. */
export type VerdictOn = (batch: Batch) => Verdict | null;

export class TakeCovers {
  readonly #parts: JudgeParts;
  readonly #judge: Judge;
  #hasPostponed = false;
  /** The wait begins at the end of a round, because one round may take longer than the whole wait. */
  #sinceMs = Infinity;

  constructor(parts: JudgeParts, judge: Judge) {
    this.#parts = parts;
    this.#judge = judge;
  }

  /** Call when a round ends or the leaf falls silent. With `isComplete`, all that it has sent has a verdict. */
  roundEnded(isComplete: boolean): void {
    if (isComplete) this.#hasPostponed = false;
    this.#sinceMs = this.#hasPostponed ? Math.min(this.#sinceMs, this.#parts.now().monoMs) : Infinity;
  }

  /** Returns the judge of `batches`, to be called in their order. `mayLack` tells whether a cover may be outside them. */
  among(batches: readonly Batch[], mayLack: () => boolean): VerdictOn {
    let covers: Map<Path, Set<number>> | undefined;
    let budget = REPEATS_MAX * batches.reduce((sum, { length }) => sum + length, 0);
    let position = 0;
    return (batch) => {
      position = batches.indexOf(batch, position);
      const alone = this.#judge.reachVerdict(batch);
      if (stockLackingCover(alone?.refusal) === null) return alone;
      if (budget <= 0) return this.#tryPostpone() ? null : alone;
      covers ??= coversIn(batches, this.#parts.link.info?.node ?? '');
      const together = new Set([position]);
      // A covering batch may take from another stock, and need a cover itself.
      for (let verdict = alone; ; ) {
        const map = stockLackingCover(verdict?.refusal);
        const candidates = [...((map && covers.get(map)) || [])];
        const added = candidates.filter((at) => at > position && !together.has(at));
        budget -= candidates.length - added.length;
        for (const at of added) together.add(at);
        if (added.length === 0 || budget <= 0) break;
        const all = [...together].sort((a, b) => a - b).flatMap((at) => batches[at] ?? []);
        budget -= all.length;
        verdict = this.#judge.reachVerdict(all);
        if (verdict === null || verdict.refusal === null) return verdict;
      }
      return (together.size > 1 || mayLack()) && this.#tryPostpone() ? null : alone;
    };
  }

  #tryPostpone(): boolean {
    if (this.#parts.now().monoMs - this.#sinceMs >= COVER_WAIT_MS) return false;
    this.#parts.core.count('rules: postponed');
    this.#hasPostponed = true;
    return true;
  }
}

/** Returns, by stock, the positions of the batches that may cover a take of the leaf. */
function coversIn(batches: readonly Batch[], leaf: string): Map<Path, Set<number>> {
  const covers = new Map<Path, Set<number>>();
  for (const [position, batch] of batches.entries())
    for (const { record } of batch) {
      const map = stockCoveredBy(record.path, leaf);
      if (map !== null) covers.set(map, (covers.get(map) ?? new Set<number>()).add(position));
    }
  return covers;
}
