/**
 * Decides whether a batch is allowed, for a leaf (batch-validator.ts) or a client (client-edits.ts). It joins and reverts nothing.
 *
 * The checks run in this order, and the first refusal ends them:
 *
 * 1. The batch does not undo a refused addition to a counter.
 * 2. It does not get around the app's rules, as a key's deadline would (features.ts).
 * 3. The app's rules allow it (rule-runner.ts), and it erases no row whose undo they could refuse.
 * 4. It fits into the token's quota (quota.ts).
 * 5. It does not build on a refused edit of a document (document-barriers.ts).
 */
import { nameAt, type Path } from '../../../../../crdts/encoding/path.ts';
import { isCorruptionError } from '../../../../../crdts/engine/engine.ts';
import { readStored } from '../../../../../crdts/errors/corruption.ts';
import type { HearsayError } from '../../../../../crdts/errors/error.ts';
import type { Grant } from '../../../cluster/grants.ts';
import { bytesOf } from '../../../inspect/record-bytes.ts';
import type { Core } from '../../../sync/core.ts';
import type { CounterCompensations } from '../compensation/counters.ts';
import type { DocumentBarriers } from './document-barriers.ts';
import type { Notes } from '../compensation/compensation-notes.ts';
import type { ClusterRules } from '../missing-rules.ts';
import { type Usage, quotaPrefixesOf } from './quota.ts';
import type { Features } from './features.ts';
import { type Change, type Refusal, writesOf } from './rule.ts';
import type { RuleRunner } from './rule-runner.ts';
import { indexNotReady } from './reader.ts';

/** The reason that a leaf is given for a write that depends on a refused write. */
export const DEPENDS_ON_REFUSED = 'It depends on an earlier change, which was refused.';

/** A delete stores marks, which for a small row are several times its size. Up to this factor, it still counts as making room. */
const MARK_BYTES_A_BYTE = 16;

export interface EvaluatorParts {
  readonly core: Core;
  readonly wallMs: () => number;
  readonly runner: RuleRunner;
  /** With `counters`, they tell which additions were refused. */
  readonly notes: Notes;
  readonly counters: CounterCompensations;
  readonly barriers: DocumentBarriers;
  /** The bytes that count against quotas. */
  readonly usage: Usage;
  readonly features: Features;
  readonly cluster?: ClusterRules | undefined;
  /** Tells the consistency guard of a corrupt record. */
  readonly corrupt: (path: Path) => void;
}

export class Evaluator {
  readonly #parts: EvaluatorParts;
  readonly #runner: RuleRunner;
  /**
   * The corrupt records that were reported, until they change. A report starts a repair that closes all links, so each
   * record is reported only once.
   */
  readonly #reported = new Set<Path>();

  constructor(parts: EvaluatorParts) {
    this.#parts = parts;
    this.#runner = parts.runner;
  }

  /**
   * Whether writes with this token must be validated. Undefined stands for the member's own program, and null for
   * another writer that has no token.
   */
  appliesTo(token: Grant | null | undefined): token is Grant | null {
    return token !== undefined && (this.#runner.hasRules || this.lacksRules || token?.quotaBytes !== undefined);
  }

  /** Whether the cluster has rules and this member has none. It must then not `evaluate` anything. */
  get lacksRules(): boolean {
    return this.#parts.cluster?.areMissing === true;
  }

  /**
   * Returns null if the whole batch is allowed. `leaf` is the id of the node that sends it. The `earlier` changes count
   * as stored, and a refusal reverts `whole` (forwarded.ts). Throws `RecordDamaged`, and `indexNotReady`.
   */
  evaluate(
    changes: readonly Change[],
    token: Grant | null,
    leaf?: string,
    earlier: readonly Change[] = [],
    whole = changes,
    nowMs = this.#parts.wallMs(),
  ): Refusal | null {
    try {
      const refusal =
        this.#checkUndos(changes) ??
        (this.#runner.hasRules ? this.#parts.features.checkBypasses(changes, token) : null) ??
        this.#runner.check(changes, { token, leaf, earlier, whole, nowMs }) ??
        (this.#runner.hasRules && leaf !== undefined ? this.#parts.features.checkErasures(changes, nowMs) : null) ??
        this.#checkQuota(changes, earlier, token, nowMs) ??
        this.#parts.barriers.check(changes);
      if (refusal === null) return null;
      // A refusal restores the old values, so none of them may be corrupt.
      for (const change of whole) readStored(change.path, () => writesOf(change, null, nowMs));
      return refusal;
    } catch (error) {
      if (isCorruptionError(error)) this.#report((error as HearsayError).facts['path']);
      throw error;
    }
  }

  /**
   * Refuses the undo of a refused addition to a counter.
   *
   * 1. A counter is at 10. Ann adds 500, and undoes that before she hears of a validation result.
   * 2. The member refuses the addition, and its compensating write subtracts 500.
   * 3. If it accepted the undo, the counter would be at −490.
   *
   * An upload marks such an undo as dependent (src/core/sync/upload/dependencies.ts). A leaf that sends records instead
   * of batches cannot, so the member looks at its notes of refused additions.
   */
  #checkUndos(changes: readonly Change[]): Refusal | null {
    const { notes, counters } = this.#parts;
    if (!notes.mayExist) return null;
    const path = changes.find((change) => counters.cancelsRefused(change))?.path;
    return path === undefined ? null : { path, key: nameAt(path, 0), reason: DEPENDS_ON_REFUSED };
  }

  /** A delete, and a batch that stores no more, are always allowed. So a user can make room, and undo that. */
  #checkQuota(
    changes: readonly Change[],
    earlier: readonly Change[],
    token: Grant | null,
    nowMs: number,
  ): Refusal | null {
    if (token?.quotaBytes === undefined) return null;
    const quota = token.quotaBytes;
    const { usage, features } = this.#parts;
    // The earlier changes are not stored yet, so `usage` lacks them.
    const all = earlier.concat(changes);
    const growthBy = (each: readonly Change[]): number =>
      each
        .filter(this.#runner.needsValidation)
        .reduce((sum, { path, before, after }) => sum + bytesOf(path, after) - bytesOf(path, before), 0);
    const storedGrowth = growthBy(all);
    const shown = this.#runner.deletesIn([], all, nowMs)?.forQuota();
    const growth = shown === undefined ? storedGrowth : growthBy(shown);
    if (storedGrowth <= MARK_BYTES_A_BYTE * Math.max(0, -growth) || usage.of(token, quota) + storedGrowth <= quota)
      return null;
    const prefixes = quotaPrefixesOf(token);
    const deleted = features.deletedBytes(prefixes);
    const fits = growth <= 0 || usage.of(token, quota + deleted) - deleted + growth <= quota;
    const room = fits ? features.makeRoom(prefixes, quota) : 'never';
    if (room === 'now') return null;
    if (room === 'later') throw indexNotReady('The write waits for the purge of deleted rows. Retry.');
    const [{ path }] = changes as [Change];
    return { path, key: nameAt(path, 0), reason: `The quota of ${quota} bytes would be exceeded. Delete some data.` };
  }

  // ---------------------------------------------------------------- corrupt records

  /**
   * Reports a record whose payload is corrupt. The engine reports those that it cannot decode, but does not read
   * payloads.
   */
  #report(path: unknown): void {
    const { core, corrupt } = this.#parts;
    if (typeof path !== 'string' || this.#reported.has(path) || !core.engine.storedRecord(path)) return;
    this.#reported.add(path);
    corrupt(path);
  }

  /** Call for every change to a record. If the record is corrupt again later, it is reported again. */
  changed(path: Path): void {
    if (this.#reported.size > 0) this.#reported.delete(path);
  }
}
