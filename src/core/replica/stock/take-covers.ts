/**
 * Keeps a valid take from being refused when a leaf sends its current records instead of batches (held-records.ts). A
 * line of a ledger has the timestamp of the last batch that raised it, so what *covers* a take may seem to follow it:
 *
 *     written: add 3 │ take 2 │ add 5          sent: take 2 │ add 8
 *
 * So a batch that lacks its cover is judged again, together with the later batches that may have that cover. The batches
 * are joined only if all of them are allowed. Otherwise the take is postponed, and the leaf sends it again after the later
 * batches have their own verdicts. The take is also postponed while its cover may be among records that have not arrived.
 * It is refused if no cover can come, or if the leaf's rounds have failed for `COVER_WAIT_MS`.
 *
 * A postponed take is neither joined nor held, so a device gains nothing from the wait.
 */
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { Judge, JudgeParts } from '../rules/judging/judge.ts';
import type { Arrival, Verdict } from '../rules/judging/verdict.ts';
import { stockCoveredBy, stockLackingCover } from './stock-judging.ts';

/** How long takes wait while the leaf's rounds keep failing. One record that is never valid fails all of those rounds. */
const COVER_WAIT_MS = 30_000;
/** How often each held record may be judged again, on average. Beyond that, takes are postponed instead. */
const REPEATS_MAX = 8;

type Batch = readonly Arrival[];

/** Judges one batch, like `Judge.reachVerdict`. The verdict may include later batches. Returns null if it is postponed. */
export type VerdictOn = (batch: Batch) => Verdict | null;

/** The batches that held-records.ts releases together. A take's cover is looked for among them. */
interface Release {
  /** The batches in the order of writing. A *position* is an index into this list. */
  readonly batches: readonly Batch[];
  /** Whether a cover may be outside `batches`, for example because it has not arrived. */
  readonly mayLackCover: () => boolean;
  /** The position of the batch that is being judged. */
  position: number;
  /** By stock: the positions of the batches that may cover a take. Undefined until a take needs a cover. */
  covers: Map<Path, Set<number>> | undefined;
  /** The work that searches may still do. Judging a record again costs 1, and so does passing over a covering batch. */
  budget: number;
}

/**
 * How the search for a batch's cover has ended.
 *
 * - `covered`: the batch is allowed together with later batches. `verdict` is that on all of them.
 * - `unchecked`: the rules could not judge those batches yet.
 * - `inconclusive`: later batches may be the cover, but the budget ran out, or they were refused together with the batch.
 * - `noCover`: no later batch of the release can be the cover.
 */
type Search =
  { readonly type: 'covered'; readonly verdict: Verdict } | { readonly type: 'unchecked' | 'inconclusive' | 'noCover' };

export class TakeCovers {
  readonly #parts: JudgeParts;
  readonly #judge: Judge;
  /** Whether a take has been postponed since the leaf's last complete round. */
  #hasPostponed = false;
  /**
   * The monotonic time from which `COVER_WAIT_MS` runs, or infinity while it does not run. It starts at the end of the round
   * that has postponed a take, because that round alone may take longer than the whole wait.
   */
  #waitingSinceMs = Infinity;

  constructor(parts: JudgeParts, judge: Judge) {
    this.#parts = parts;
    this.#judge = judge;
  }

  /** Call when a round ends or the leaf falls silent. With `isComplete`, all that the leaf has sent has a verdict. */
  roundEnded(isComplete: boolean): void {
    if (isComplete) this.#hasPostponed = false;
    if (this.#hasPostponed) this.#waitingSinceMs = Math.min(this.#waitingSinceMs, this.#parts.now().monoMs);
    else this.#waitingSinceMs = Infinity;
  }

  /**
   * Returns the function that judges each of `batches`. Call it in their order, though batches may be skipped.
   * `mayLackCover` tells whether a cover may be outside `batches`.
   */
  among(batches: readonly Batch[], mayLackCover: () => boolean): VerdictOn {
    const recordCount = batches.reduce((sum, { length }) => sum + length, 0);
    const release: Release = {
      batches,
      mayLackCover,
      position: 0,
      covers: undefined,
      budget: REPEATS_MAX * recordCount,
    };
    return (batch) => this.#reachVerdict(batch, release);
  }

  #reachVerdict(batch: Batch, release: Release): Verdict | null {
    release.position = release.batches.indexOf(batch, release.position);
    const alone = this.#judge.reachVerdict(batch);
    const map = stockLackingCover(alone?.refusal);
    if (map === null) return alone;

    const search = this.#searchCover(map, release);
    if (search.type === 'covered') return search.verdict;
    if (search.type === 'unchecked') return null;
    const mayBeCoveredLater = search.type === 'inconclusive' || release.mayLackCover();
    if (!mayBeCoveredLater || this.#hasWaitedTooLong) return alone;
    this.#parts.core.count('rules: postponed');
    this.#hasPostponed = true;
    return null;
  }

  get #hasWaitedTooLong(): boolean {
    return this.#parts.now().monoMs - this.#waitingSinceMs >= COVER_WAIT_MS;
  }

  /**
   * Judges the current batch together with the later batches that may cover its take from the stock at `firstMap`. One of
   * those may take from another stock, and need a cover itself. So the group grows until it is allowed or cannot grow.
   */
  #searchCover(firstMap: Path, release: Release): Search {
    if (release.budget <= 0) return { type: 'inconclusive' };
    const { batches, position } = release;
    release.covers ??= coversIn(batches, this.#parts.link.info?.node ?? '');
    const group = new Set([position]);
    // The stock for which the group lacks a cover. Null if the group is refused for any other reason.
    let map: Path | null = firstMap;
    while (map !== null) {
      const candidates = [...(release.covers.get(map) ?? [])];
      const added = candidates.filter((at) => at > position && !group.has(at));
      release.budget -= candidates.length - added.length;
      for (const at of added) group.add(at);
      if (added.length === 0 || release.budget <= 0) break;

      const arrivals = [...group].sort((a, b) => a - b).flatMap((at) => batches[at] ?? []);
      release.budget -= arrivals.length;
      const verdict = this.#judge.reachVerdict(arrivals);
      if (verdict === null) return { type: 'unchecked' };
      if (verdict.refusal === null) return { type: 'covered', verdict };
      map = stockLackingCover(verdict.refusal);
    }
    return { type: group.size > 1 ? 'inconclusive' : 'noCover' };
  }
}

/** Returns, by stock, the positions of the batches that may cover a take of the leaf. */
function coversIn(batches: readonly Batch[], leaf: string): Map<Path, Set<number>> {
  const covers = new Map<Path, Set<number>>();
  for (const [position, batch] of batches.entries()) {
    for (const { record } of batch) {
      const map = stockCoveredBy(record.path, leaf);
      if (map === null) continue;
      const positions = covers.get(map) ?? new Set<number>();
      positions.add(position);
      covers.set(map, positions);
    }
  }
  return covers;
}
