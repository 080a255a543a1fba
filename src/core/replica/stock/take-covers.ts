/**
 * Keeps a member from refusing a valid take when a leaf sends its current records instead of its batches. A leaf
 * does that if it has no history of its batches. The member holds such records,
 * groups them into batches by their timestamps, and releases those for validation (../rules/receiving/held-records.ts).
 *
 * The *cover* of a take is the records that make it valid, such as the addition that gave the leaf its share. A line of
 * a ledger has only the timestamp of the last batch that raised it, so the cover may seem to come after the take:
 *
 *     the leaf has written:   add 3 │ take 2 │ add 5
 *     the member sees:                take 2 │ add 8
 *
 * Validated alone, this take would exceed a share of 0. So a batch that lacks its cover is validated again, together
 * with the later batches that may contain the cover. If that group is valid, all of it is accepted. Otherwise the take
 * is *postponed*: the member drops it without refusing it, and the leaf sends it again after the later batches have
 * been validated on their own. The take is also postponed while its cover may be among records that have not arrived.
 * It is refused if no cover can come, or if the leaf's anti-entropy rounds have failed for `COVER_WAIT_MS`.
 *
 * The member neither stores a postponed take nor keeps it in memory, so a modified client gains nothing from the wait.
 */
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { BatchValidator, BatchValidatorParts } from '../rules/validation/batch-validator.ts';
import type { Arrival, ValidationResult } from '../rules/validation/result.ts';
import { stockCoveredBy, stockLackingCover } from './stock-validation.ts';

/**
 * How long takes are postponed while the leaf's anti-entropy rounds keep failing. The wait needs a limit, because a
 * single record that never becomes valid makes all of those rounds fail.
 */
const COVER_WAIT_MS = 30_000;
/**
 * How often each held record may be validated again, on average. This bounds the work that a leaf can cause. Beyond it,
 * takes are postponed without a search for their cover.
 */
const REPEATS_MAX = 8;

type Batch = readonly Arrival[];

/**
 * Validates one batch, like `BatchValidator.computeResult`. The result may also apply to later batches that cover
 * this one. Returns null if the batch is postponed.
 */
export type ResultOf = (batch: Batch) => ValidationResult | null;

/** The batches that held-records.ts releases together. A take's cover is looked for among them. */
interface Release {
  /** The batches in the order of writing. A *position* is an index into this list. */
  readonly batches: readonly Batch[];
  /** Whether a cover may be outside `batches`, for example because it has not arrived. */
  readonly mayLackCover: () => boolean;
  /** The position of the batch that is being validated. */
  position: number;
  /**
   * For each stock, the positions of the batches that may cover a take. It is computed when a take first needs a cover.
   */
  covers: Map<Path, Set<number>> | undefined;
  /**
   * The work that the searches for covers may still do. Validating a record again costs 1. So does skipping a covering
   * batch that is not later than the take, or is in the group already.
   */
  budget: number;
}

/**
 * How the search for a batch's cover has ended.
 *
 * - `covered`: the batch is valid together with later batches. `result` is the result for all of them.
 * - `unchecked`: the write rules could not validate those batches yet.
 * - `inconclusive`: later batches may be the cover, but the budget ran out, or they were refused together with the
 *   batch.
 * - `noCover`: no later batch of the release can be the cover.
 */
type Search =
  | { readonly type: 'covered'; readonly result: ValidationResult }
  | { readonly type: 'unchecked' | 'inconclusive' | 'noCover' };

export class TakeCovers {
  readonly #parts: BatchValidatorParts;
  readonly #validator: BatchValidator;
  /** Whether a take has been postponed since the leaf's last complete round. */
  #hasPostponed = false;
  /**
   * The monotonic time at which the wait of `COVER_WAIT_MS` began, or infinity if there is no wait. The wait begins
   * only at the end of the round that has postponed a take, because that round alone may take longer than the whole
   * wait.
   */
  #waitingSinceMs = Infinity;

  constructor(parts: BatchValidatorParts, validator: BatchValidator) {
    this.#parts = parts;
    this.#validator = validator;
  }

  /**
   * Call when an anti-entropy round of the leaf ends, or the leaf falls silent. `isComplete` says that everything that
   * the leaf has sent was accepted or refused.
   */
  roundEnded(isComplete: boolean): void {
    if (isComplete) this.#hasPostponed = false;
    if (this.#hasPostponed) this.#waitingSinceMs = Math.min(this.#waitingSinceMs, this.#parts.now().monoMs);
    else this.#waitingSinceMs = Infinity;
  }

  /**
   * Returns a function that validates one of `batches`. Call it for the batches in their order. Batches may be skipped.
   * `mayLackCover` tells whether a cover may be outside `batches`.
   */
  among(batches: readonly Batch[], mayLackCover: () => boolean): ResultOf {
    const recordCount = batches.reduce((sum, { length }) => sum + length, 0);
    const release: Release = {
      batches,
      mayLackCover,
      position: 0,
      covers: undefined,
      budget: REPEATS_MAX * recordCount,
    };
    return (batch) => this.#computeResult(batch, release);
  }

  #computeResult(batch: Batch, release: Release): ValidationResult | null {
    release.position = release.batches.indexOf(batch, release.position);
    const alone = this.#validator.computeResult(batch);
    const map = stockLackingCover(alone?.refusal);
    if (map === null) return alone;

    const search = this.#searchCover(map, release);
    if (search.type === 'covered') return search.result;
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
   * Validates the current batch together with the later batches that may cover its take from the stock at `firstMap`.
   * One of those batches may take from another stock, and need a cover itself. So the group grows until it is valid or
   * cannot grow any further.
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
      const result = this.#validator.computeResult(arrivals);
      if (result === null) return { type: 'unchecked' };
      if (result.refusal === null) return { type: 'covered', result };
      map = stockLackingCover(result.refusal);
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
