/**
 * Keeps a valid row from being refused as incomplete when a leaf sends its current records instead of batches
 * (held-records.ts). A leaf does that for a member that was restored from a backup. A batch is then *torn* if a later one
 * has overwritten part of it:
 *
 *     written: insert { author, title } │ set title          sent: insert { author } │ set title
 *
 * So a torn batch that is refused is validated again with the leaf's later batches for the refused key, adding one at a time.
 * They are joined together as soon as the rules allow that. The leaf could have written them as one batch, so this allows
 * nothing new. Otherwise the first validation result stands.
 */
import { nameAt } from '../../../../../crdts/encoding/path.ts';
import { addToGroup } from '../../../../../crdts/ordered/groups.ts';
import type { BatchValidator } from '../validation/batch-validator.ts';
import type { Arrival, ValidationResult } from '../validation/result.ts';
import { READS_MAX } from '../validation/reader.ts';
import type { RuleRunner } from '../validation/rule-runner.ts';

/** How often each record may be validated again, on average. */
const REPEATS_MAX = 16;

type Batch = readonly Arrival[];

/** Serves the batches that held-records.ts releases together. */
export class TornBatches {
  readonly #validator: BatchValidator;
  readonly #runner: RuleRunner;
  /** The leaf's own batches, in the order of writing. A *position* is an index into this list. */
  readonly #batches: readonly Batch[];
  /** The position of the batch that was last validated again. */
  #position = 0;
  /** By key: the positions of the batches that write it, ascending. Undefined until it is needed. */
  #writers: Map<string, number[]> | undefined;
  /** The work that is left. Each record that is validated again costs 1, and so does each batch that a search passes over. */
  #budget: number;

  constructor(validator: BatchValidator, runner: RuleRunner, batches: readonly Batch[]) {
    this.#validator = validator;
    this.#runner = runner;
    this.#batches = batches;
    this.#budget = REPEATS_MAX * batches.reduce((sum, { length }) => sum + length, 0);
  }

  /**
   * Returns a validation result that allows the torn batch together with later ones, or else its validation result `alone`. Returns null if the
   * rules cannot validate them yet. Call it in the order of the batches.
   */
  validateWithOverwrites(torn: Batch, alone: ValidationResult): ValidationResult | null {
    this.#position = this.#batches.indexOf(torn, this.#position);
    const group = new Set([this.#position]);
    // The leaf's budget is checked only between batches, so the attempts share the limit of one.
    const readsEnd = this.#runner.chargedReadCount + READS_MAX;
    // A later batch may write other keys too, so the refused key can change.
    for (let { refusal } = alone; refusal !== null && this.#runner.chargedReadCount < readsEnd; ) {
      const next = this.#searchNextWriter(refusal.key, group);
      if (next === undefined) break;
      group.add(next);
      const arrivals = [...group].sort((a, b) => a - b).flatMap((at) => this.#batches[at] ?? []);
      this.#budget -= arrivals.length;
      const together = this.#validator.computeResult(arrivals);
      if (together === null || together.refusal === null) return together;
      refusal = together.refusal;
    }
    return alone;
  }

  /** Finds the next later batch outside `group` that writes `key`, and charges the search to `#budget`. */
  #searchNextWriter(key: string, group: ReadonlySet<number>): number | undefined {
    if (this.#budget <= 0) return undefined;
    this.#writers ??= writersIn(this.#batches);
    const positions = this.#writers.get(key) ?? [];
    const index = positions.findIndex((at) => at > this.#position && !group.has(at));
    // Passing over batches costs too, or many batches for one key would take quadratic time.
    this.#budget -= index < 0 ? positions.length : index;
    return positions[index];
  }
}

function writersIn(batches: readonly Batch[]): Map<string, number[]> {
  const writers = new Map<string, number[]>();
  for (const [position, batch] of batches.entries())
    for (const key of new Set(batch.map(({ record }) => nameAt(record.path, 0)))) addToGroup(writers, key, position);
  return writers;
}
