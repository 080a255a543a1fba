/**
 * Decides one batch of a leaf, however it has arrived (gate.ts).
 *
 *     admitToRules ─▶ computeResult ─▶ scheduleResult ─▶ spareLost ─▶ carryOut: joined, or reverted
 *
 * The caller takes these steps in order. Each step but the last may postpone the batch.
 *
 * ⚑ refusal-waits: a compensating write can restore only what this member has. So while the leaf has events of others that are
 * missing here, a batch that is not allowed is *postponed*: its message is refused, and the leaf sends it again later.
 * This also keeps a write that the leaf only forwards from being refused in its name. See missing-events.ts.
 *
 * A batch is also postponed while the rules' reads have spent the leaf's budget (src/core/sync/validation/rewrite-budget.ts), or
 * if they meet a corrupt record or need an index that is being built.
 */
import { Clock, type DotSet } from '../../../../../crdts/causality/clock.ts';
import type { Actor, Dot } from '../../../../../crdts/causality/dot.ts';
import { type Edit, isCorruptionError } from '../../../../../crdts/engine/engine.ts';
import { nameAt, type Path } from '../../../../../crdts/encoding/path.ts';
import { join, except } from '../../../../../crdts/records/record.ts';
import type { Grant } from '../../../cluster/grants.ts';
import type { Core } from '../../../sync/core.ts';
import type { Link } from '../../../sync/link.ts';
import type { ReceiveHooks } from '../../../sync/receiver.ts';
import type { Compensations } from '../compensation/compensations.ts';
import { Declines } from '../compensation/declines.ts';
import type { Evaluator } from './evaluator.ts';
import type { Features } from './features.ts';
import { lacksCause, partsOf } from './forwarded.ts';
import { namesFutureAdditions, resetsFutureAdditions, UNKNOWN_ADDITIONS } from './counter-tombstones.ts';
import { MissingEvents, type MissingEventsParts, type NextStep } from './missing-events.ts';
import type { Notes } from '../compensation/compensation-notes.ts';
import type { Notices } from '../notifying/notices.ts';
import type { PreJoinStates } from '../receiving/pre-join.ts';
import { awaitsIndex, READS_MAX } from './reader.ts';
import type { Change, Refusal } from './rule.ts';
import type { RuleRunner } from './rule-runner.ts';
import type { Restores } from './restores.ts';
import { COMPENSATION_TIME } from '../compensation/values.ts';
import type { Arrival, ValidationResult } from './result.ts';

const UNREAD = 'The write rules have read too many records for this batch.';

/** Carrying it out changes nothing. */
const HELD_BACK: ValidationResult = { all: [], batch: [], changed: [], refusal: null, revivals: [] };

/** A member removes at most so many revivals (features.ts) for one batch. It refuses a batch that has more. */
const REVIVALS_MAX = 10_000;

/**
 * What the rules are asked about:
 *
 * - `each part`: the events of each writer's batch that the records carry (forwarded.ts). Usually there is one part.
 * - `net effect`: all parts together.
 */
type Scope = 'each part' | 'net effect';

/** rules.ts creates these parts, and describes each. */
export interface BatchValidatorParts extends MissingEventsParts {
  readonly evaluator: Evaluator;
  readonly runner: RuleRunner;
  readonly compensations: Compensations;
  readonly notes: Pick<Notes, 'mayExist' | 'originalOf' | 'refuseBlindly' | 'blindRefusalsOf'>;
  readonly notices: Pick<Notices, 'hasRoom'>;
  readonly restores: Pick<Restores, 'accepting'> | null;
  readonly features: Features;
  readonly receiveHooks: ReceiveHooks;
  /** Call when the leaf has events that all members have lost. Returns true if its refusals must wait for the operator. */
  readonly awaitsOperator: () => boolean;
}

export class BatchValidator {
  /** How often a batch was postponed because the rules could not validate it. When it grows, held-records.ts postpones the later ones. */
  uncheckedCount = 0;
  /** The wait for events of other nodes that the leaf has and this member lacks. */
  readonly missingEvents: MissingEvents;
  /** Leaves the writes of other leaves out of a refusal. */
  readonly declines: Declines;
  readonly #parts: BatchValidatorParts;
  readonly #core: Core;
  readonly #link: Link;
  readonly #evaluator: Evaluator;
  readonly #runner: RuleRunner;
  readonly #compensations: Compensations;
  /** Captures records before a join, so that compensating writes can follow what the join removes. */
  readonly #preJoinStates: PreJoinStates;
  /** Whether the wait for missing events had timed out when the last validation result was scheduled. */
  #hasWaitTimedOut = false;

  constructor(parts: BatchValidatorParts, preJoinStates: PreJoinStates) {
    this.#parts = parts;
    this.#core = parts.core;
    this.#link = parts.link;
    this.#evaluator = parts.evaluator;
    this.#runner = parts.runner;
    this.#compensations = parts.compensations;
    this.#preJoinStates = preJoinStates;
    this.missingEvents = new MissingEvents(parts);
    this.declines = new Declines(parts.core, parts.link);
  }

  get #token(): Grant | null {
    return this.#link.rights?.grant ?? null;
  }

  get hasRules(): boolean {
    return this.#link.rights !== null && this.#evaluator.appliesTo(this.#token);
  }

  /** Postpones a batch, and counts that, if the rules have spent the leaf's budget of reads. */
  admitToRules(): NextStep {
    if (this.#link.rewrites?.allowsRules() !== false) return 'proceed';
    this.#core.count('refused: rules read too much');
    this.uncheckedCount++;
    return 'postpone';
  }

  /**
   * Announces the records to the receive hooks, runs the rules, and charges their reads to the leaf. Joins nothing.
   * With `reason`, the batch is refused without asking the rules. Returns null if the rules cannot validate the batch yet.
   */
  computeResult(all: readonly Arrival[], reason?: string, scope: Scope = 'each part'): ValidationResult | null {
    this.#parts.receiveHooks.arriving(all.map(({ record }) => record));
    const { batch, changes } = this.#previewJoin(all);
    const changed = this.#withCompensatingValues([...changes.values()], batch);
    const readsBefore = this.#runner.chargedReadCount;
    try {
      const refusal = this.#runChecks(changed, batch, reason, scope);
      const revivals = refusal === null ? this.#runner.revivalsBy(changed, REVIVALS_MAX + 1) : [];
      return { all, batch, changed, refusal: refusal ?? checkRevivals(revivals, this.#parts.features), revivals };
    } catch (error) {
      if (!isCorruptionError(error) && !awaitsIndex(error)) throw error;
      // The record is repaired or the index is built meanwhile, and the leaf sends the batch again.
      this.#core.count('rules: postponed');
      this.uncheckedCount++;
      return null;
    } finally {
      this.#link.rewrites?.chargeReads(this.#runner.chargedReadCount - readsBefore);
    }
  }

  /** Returns what joining `all` would change, and the arrivals that cause those changes. */
  #previewJoin(all: readonly Arrival[]): { batch: Arrival[]; changes: Map<Path, Change> } {
    const { engine } = this.#core;
    const batch: Arrival[] = [];
    const changes = new Map<Path, Change>();
    for (const arrival of all) {
      const { path, entries, isPartial } = arrival.record;
      const row = engine.read(path);
      // If a path arrives twice, the second record is joined with the result of the first.
      const earlier = changes.get(path);
      const current = earlier?.after ?? row.entries;
      const leafCoverage = isPartial ? arrival.covered : coverageOf(arrival);
      const after = join(current, entries, engine.clock, engine.coverage(row, path), leafCoverage);
      // A record that changes nothing must not leave causal context, which would remove values that arrive later.
      if (after === current) continue;
      const before = earlier?.before ?? current;
      changes.set(path, { path, before, after, added: except(after, before) });
      batch.push(arrival);
    }
    return { batch, changes };
  }

  /**
   * Decides whether the validation result is carried out now. If missing events could matter to it, this advances the wait
   * for them, which may send messages. `lacking` is what the leaf had seen and this member lacked.
   */
  scheduleResult({ changed, refusal, revivals }: ValidationResult, lacking: Clock): NextStep {
    const isUnclear = (change: Change): boolean =>
      this.mayBeCompensation(change) || this.#runner.isDiscarded(change) || (!lacking.isEmpty && lacksCause(change));
    // Missing events can matter to an allowed batch too. It may be a compensating write without its note, or have a part that a
    // rule has discarded but might allow after those events, or lack the reset whose effect it shows. If it revives
    // expired values, the leaf may know of an extended deadline, by which they have not expired.
    const mayWait =
      refusal !== null || revivals.length > 0 || this.#runner.mayBeEarly(changed) || changed.some(isUnclear);
    const lacksRoomForNotice = refusal !== null && !this.#parts.notices.hasRoom(this.#link);
    // The wait advances even if the lack of room postpones the batch anyway.
    const step = mayWait ? this.missingEvents.advance(changed, lacking) : 'proceed';
    this.#hasWaitTimedOut = step === 'timed out';
    return lacksRoomForNotice || step === 'postpone' ? 'postpone' : 'proceed';
  }

  /**
   * Returns the validation result to carry out, which erases nothing that the cluster has lost (../compensation/declines.ts).
   * Returns null if the batch is postponed. `reason` is as for `computeResult`, and `range` has the events of an uploaded batch.
   */
  spareLost(result: ValidationResult, reason?: string, range?: Clock): ValidationResult | null {
    const { declines } = this;
    const isBehindHeld = range !== undefined && declines.followsHeld(result);
    const own = isBehindHeld ? result : this.#spareOthers(result, reason);
    if (own === null || own.changed.length === 0 || (own.refusal === null && !isBehindHeld)) return own;
    if (declines.isHolding) return declines.holdBack(own, range) ? HELD_BACK : null;
    return this.awaitsOperator() ? null : own;
  }

  /** Whether a refusal is postponed until the operator decides. It is for a leaf that cannot have a batch held back. */
  awaitsOperator(): boolean {
    if (!this.missingEvents.areLost || !this.#parts.awaitsOperator()) return false;
    this.missingEvents.awaitOperator();
    return true;
  }

  /**
   * A refused batch that may carry a lost compensating write is accepted if its net effect is
   * allowed. If a refusal would undo writes of other leaves, this declines those, and validates
   * the rest again. Returns null if the batch is postponed.
   */
  #spareOthers(result: ValidationResult, reason: string | undefined): ValidationResult | null {
    if (reason === undefined && this.#mayCarryLostCompensation(result)) {
      const net = this.computeResult(result.all, undefined, 'net effect');
      if (net === null || net.refusal === null) return net;
    }
    if (result.refusal === null) return result;
    const rest = this.declines.declineOthers(result);
    if (rest === 'postpone') return null;
    if (rest === 'stands') return result;
    return this.computeResult(rest, reason);
  }

  /**
   * Whether a refused batch has several parts, and the events that it forwards are lost and may all be of members.
   *
   * 1. Bob adds 7 to a counter. His reset of it is refused, and the member writes the 7 again.
   * 2. The cluster is restored from a backup that has none of this.
   * 3. Bob's leaf has the 7 only in the compensating value, and sends that beside his reset.
   * 4. Refusing the reset again would revert the whole record, and lose the 7.
   *
   * Together the parts only add 7, and Bob gains nothing by forging that: he could add 7 himself. So the rules are
   * asked about this net effect. Nothing tells a compensating value from a member's ordinary write, so such a write counts too.
   */
  #mayCarryLostCompensation({ changed, refusal }: ValidationResult): boolean {
    if (refusal === null || !this.missingEvents.areLost || this.declines.isHolding) return false;
    const { identity } = this.#core;
    const { info, awaitsAuthors } = this.#link;
    const isOwnOrOfMember = ({ actor }: Dot): boolean => {
      const node = identity.nodeOf(actor);
      // The backup lacks the actors of later runs. Such an actor passes for a member's unless the leaf awaits authors.
      if (node === null) return !awaitsAuthors;
      return node === info?.node || identity.nodes().get(node)?.entry.role === 'member';
    };
    return changed.every(({ added }) => added.every(isOwnOrOfMember)) && this.#partsOf(changed).length > 1;
  }

  /** Joins or reverts the batch. */
  carryOut({ all, batch, changed, refusal, revivals }: ValidationResult): void {
    const { engine } = this.#core;
    const { features, notes, receiveHooks, restores } = this.#parts;
    if (refusal !== null) this.#revert(changed, refusal);
    else {
      const kept = changed.filter((change) => !this.#runner.isDiscarded(change));
      restores?.accepting(kept, this.#token);
      features.accepting(kept);
      this.#compensations.preventRevivals(revivals);
      const stateOf = notes.mayExist ? this.#preJoinStates.among(batch, coverageOf) : null;
      for (const arrival of batch) {
        const preJoinState = stateOf?.(arrival) ?? null;
        engine.receive([arrival.record], coverageOf(arrival), arrival.ahead, arrival.wide);
        if (preJoinState !== null) this.#compensations.follow(preJoinState);
      }
      if (kept.length < changed.length)
        this.#compensations.discard(changed.filter((change) => this.#runner.isDiscarded(change)));
    }
    // A value that arrives may be covered here already, because a write that replaced it came first. The join ignores
    // it. But the leaf counts every dot of an acknowledged message as held here, so it must enter the clock.
    const replaced = new Clock();
    for (const { record } of all)
      for (const { kind, actor, n } of record.entries)
        if (kind === 'live' && !engine.clock.has(actor, n)) replaced.add(actor, n);
    if (!replaced.isEmpty) engine.complete(replaced);
    if (this.#hasWaitTimedOut) this.missingEvents.ignoreEventsOfBatch();
    receiveHooks.taken(
      this.#link,
      batch.map(({ record }) => record),
    );
    features.carriedOut();
  }

  #revert(changes: readonly Change[], refusal: Refusal): void {
    const link = this.#link;
    this.#compensations.revert(changes, refusal, link);
    if (!link.awaitsAuthors || !this.missingEvents.areLost) return;
    // The leaf will lack a lost value that it has overwritten. Its full rounds must not delete that (held-records.ts).
    const paths = changes.map(({ path }) => path);
    this.#parts.notes.refuseBlindly(link.info?.node ?? '', paths);
  }

  /** Returns the first refusal: for `reason`, for forged additions, by a feature, or by the rules. */
  #runChecks(
    changes: readonly Change[],
    batch: readonly Arrival[],
    reason: string | undefined,
    scope: Scope,
  ): Refusal | null {
    const path = changes[0]?.path;
    if (path === undefined) return null;
    if (reason !== undefined) return { path, key: nameAt(path, 0), reason };
    const forged = this.#forgedAmong(changes, batch)?.path;
    if (forged !== undefined) return { path: forged, key: nameAt(forged, 0), reason: UNKNOWN_ADDITIONS };
    const overreach = this.#parts.features.checkLeafBatch(this.#link.info?.node ?? '', changes);
    if (overreach !== null) return overreach;
    const parts = scope === 'each part' ? this.#partsOf(changes) : [changes];
    return this.#evaluateParts(changes, parts, this.#runner.chargedReadCount + READS_MAX);
  }

  /** Returns a change that names or resets additions to a counter that the leaf cannot have seen. */
  #forgedAmong(changes: readonly Change[], batch: readonly Arrival[]): Change | undefined {
    const { engine, identity } = this.#core;
    const aheads = new Map(batch.map(({ record, ahead }) => [record.path, ahead]));
    return changes.find((change) => {
      const mayKnowMore = (actor: Actor): boolean =>
        identity.nodeOf(actor) === this.#link.info?.node || (aheads.get(change.path)?.max(actor) ?? 0) > 0;
      return (
        namesFutureAdditions(change, engine.clock, mayKnowMore) ||
        resetsFutureAdditions(change, engine.clock, mayKnowMore)
      );
    });
  }

  /** Separates the leaf's own events from those that it forwards (forwarded.ts). */
  #partsOf(changes: readonly Change[]): (readonly Change[])[] {
    return partsOf(changes, (actor) => this.#core.identity.nodeOf(actor) === this.#link.info?.node);
  }

  /**
   * Runs the rules on each part of the batch in turn. Each part after the first reads its records again, and
   * the leaf is charged for that. Such a part is refused once `chargedReadCount` has reached `readsEnd`.
   */
  #evaluateParts(changes: readonly Change[], parts: readonly (readonly Change[])[], readsEnd: number): Refusal | null {
    const { info, rewrites } = this.#link;
    let earlier: readonly Change[] = [];
    for (const part of parts) {
      for (const { path, before } of earlier.length === 0 ? [] : part) {
        if (this.#runner.chargedReadCount >= readsEnd) return { path, key: nameAt(path, 0), reason: UNREAD };
        rewrites?.charge(path, before.length);
      }
      const refusal = this.#evaluator.evaluate(part, this.#token, info?.node, earlier, changes);
      if (refusal !== null) return refusal;
      earlier = earlier.concat(part);
    }
    return null;
  }

  /**
   * Takes out of each change's `after` the compensating values that `Compensations.follow` would remove (../compensation/values.ts).
   *
   * 1. The title "a" was written again. Bob, offline, has deleted the original.
   * 2. The join alone would leave the compensating value, so the rules would not see that the title goes.
   * 3. With this they validate the delete. If they refuse it, the value is written once more.
   */
  #withCompensatingValues(changes: Change[], batch: readonly Arrival[]): Change[] {
    if (!this.#parts.notes.mayExist) return changes;
    const stateOf = this.#preJoinStates.among(batch, coverageOf);
    const preJoinStates = new Map(batch.map((arrival) => [arrival.record.path, stateOf(arrival)]));
    return changes.map((change) => {
      const preJoinState = preJoinStates.get(change.path);
      return preJoinState ? this.#compensations.followed(change, preJoinState) : change;
    });
  }

  /**
   * Whether the change may be another member's compensating write: it has another node's event that is not later than what the
   * record holds. A leaf forwards a compensating write without its note, so it is better to wait until that member delivers
   * both.
   */
  mayBeCompensation({ before, added }: Pick<Change, 'before' | 'added'>): boolean {
    const { identity } = this.#core;
    const latest = before.reduce((most, { time }) => Math.max(most, time), COMPENSATION_TIME);
    return added.some(({ actor, time }) => identity.nodeOf(actor) !== this.#link.info?.node && time <= latest);
  }
}

function checkRevivals(revivals: readonly Edit[], { revivalReason }: Features): Refusal | null {
  const path = revivals[REVIVALS_MAX]?.path;
  return path === undefined ? null : { path, key: nameAt(path, 0), reason: revivalReason };
}

const coverageOf = ({ ahead, covered }: Arrival): DotSet => either(ahead, covered);

export const either = (a: DotSet, b: DotSet): DotSet => ({ has: (actor, n) => a.has(actor, n) || b.has(actor, n) });
