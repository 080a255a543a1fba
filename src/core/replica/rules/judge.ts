/**
 * Decides one batch of a leaf, however it has arrived (gate.ts).
 *
 *     verdictOn ─▶ isPostponed ──no──▶ carryOut: joined, or reverted
 *
 * ⚑ refusal-waits: a correction can restore only what this member has. So while the leaf has events of others that are
 * missing here, a batch that is not allowed is *postponed*: its message is refused, and the leaf sends it again later.
 * This also keeps a write that the leaf only forwards from being refused in its name.
 *
 * A batch is also postponed while the rules' reads have spent the leaf's budget (src/core/sync/rewrite-budget.ts), or
 * if they meet a corrupt record or need an index that is being built.
 */
import { Clock, type DotSet } from '../../../../crdts/causality/clock.ts';
import type { Actor, Dot } from '../../../../crdts/causality/dot.ts';
import { isCorruptionError } from '../../../../crdts/engine/engine.ts';
import { nameAt, type Path } from '../../../../crdts/encoding/path.ts';
import { type Entry, join, type SentRecord } from '../../../../crdts/records/record.ts';
import type { WideContext } from '../../../../crdts/engine/wide-context.ts';
import type { Grant } from '../../cluster/grants.ts';
import type { Core, Now } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';
import type { ReceiveHooks } from '../../sync/receiver.ts';
import { lacksCause, partsOf } from './forwarded.ts';
import type { Inquiries } from './inquiries.ts';
import { addRepeatedRemovals } from './late-removals.ts';
import { namesFutureAdditions, resetsFutureAdditions, UNKNOWN_ADDITIONS } from './links.ts';
import type { PreJoinStates } from './pre-join.ts';
import { awaitsIndex, READS_MAX } from './reader.ts';
import type { HappenedTakes } from '../../inspect/happened-takes.ts';
import type { Change, Refusal } from './rule.ts';
import type { Restores } from './restores.ts';
import { CORRECTION_TIME, except, type PreJoinState } from './values.ts';
import { checkLedgers } from './stocks.ts';

/**
 * Events that all members have lost may come again from their leaf, but nothing tells whether that device still exists.
 * So they are given up when none of them has arrived for this long.
 */
const MISSING_EVENTS_WAIT_MS = 5_000;

const NOTHING = new Clock();

const UNREAD = 'The write rules have read too many records for this batch.';

export const SURPLUS = 'It depends on an earlier change, which was refused.';

export interface RuleEvaluator {
  readonly hasNotes: boolean;
  readonly restores: Pick<Restores, 'accepting'> | null;
  readonly happenedTakes: Pick<HappenedTakes, 'accepting'>;
  readonly chargedReadCount: number;
  applyTo(token: Grant | null): boolean;
  evaluate(
    changes: readonly Change[],
    token: Grant | null,
    leaf?: string,
    earlier?: readonly Change[],
    whole?: readonly Change[],
  ): Refusal | null;
  isDiscarded(change: Change): boolean;
  discard(changes: readonly Change[]): void;
  mayRefuse(link: Link): boolean;
  mayBeEarly(changes: readonly Change[]): boolean;
  revert(changes: readonly Change[], refusal: Refusal, link: Link): void;
  follow(preJoinState: PreJoinState): void;
  followed(change: Change, preJoinState: PreJoinState): Change;
  noted(notes: readonly Path[]): void;
  originalOf(entry: Entry): Dot | undefined;
}

export interface JudgeParts {
  readonly core: Core;
  readonly now: () => Now;
  readonly evaluator: RuleEvaluator;
  readonly inquiries: Inquiries;
  readonly link: Link;
  readonly receiveHooks: ReceiveHooks;
}

/** A record of a batch. The leaf's clock moves on, so what it covered on arrival is kept with it. */
export interface Arrival {
  readonly record: SentRecord;
  /** The dots that the leaf covered and this member lacked. `covered` has those that this member knew. */
  readonly ahead: Clock;
  readonly covered: DotSet;
  /** Set if `ahead` is too wide to copy for each record of the message. */
  readonly wide?: WideContext | null;
}

export interface Verdict {
  readonly all: readonly Arrival[];
  /** Those of `all` that change a record. */
  readonly batch: readonly Arrival[];
  readonly changed: readonly Change[];
  /** Null if the batch is allowed. */
  readonly refusal: Refusal | null;
}

export class Judge {
  /** How often a batch was postponed because the rules could not judge it. */
  uncheckedCount = 0;
  readonly #parts: JudgeParts;
  readonly #core: Core;
  readonly #link: Link;
  readonly #evaluator: RuleEvaluator;
  readonly #preJoinStates: PreJoinStates;
  /** What the leaf had and this member lacked when a batch was first postponed, and the leaf's events at that time. */
  #wait: {
    readonly awaited: Clock;
    readonly events: Clock;
    readonly inquiry: number;
  } | null = null;
  /** How many of the awaited events are missing, and since when. */
  #progress = { count: 0, sinceMs: 0 };
  #awaitedMembers: string[] = [];
  /** Whether all members were found to lack the awaited events. */
  #isAnswered = false;

  constructor(parts: JudgeParts, preJoinStates: PreJoinStates) {
    this.#parts = parts;
    this.#core = parts.core;
    this.#link = parts.link;
    this.#evaluator = parts.evaluator;
    this.#preJoinStates = preJoinStates;
  }

  get #token(): Grant | null {
    return this.#link.rights?.grant ?? null;
  }

  get hasRules(): boolean {
    return this.#link.rights !== null && this.#evaluator.applyTo(this.#token);
  }

  mayAskRules(): boolean {
    if (this.#link.rewrites?.allowsRules() !== false) return true;
    this.#core.count('refused: rules read too much');
    this.uncheckedCount++;
    return false;
  }

  /** With `reason`, the batch is refused without asking the rules. Returns null if the rules cannot judge it yet. */
  verdictOn(all: readonly Arrival[], reason?: string): Verdict | null {
    const { engine } = this.#core;
    this.#parts.receiveHooks.arriving(all.map(({ record }) => record));
    const changes = new Map<Path, Change>();
    const batch = all.filter(({ record: { path, entries, isPartial }, ahead, covered }) => {
      const row = engine.read(path);
      const earlier = changes.get(path);
      const seen = earlier?.after ?? row.entries;
      const after = join(
        seen,
        entries,
        engine.clock,
        engine.coverage(row, path),
        isPartial ? covered : either(ahead, covered),
      );
      const before = earlier?.before ?? seen;
      if (after !== seen) changes.set(path, { path, before, after, added: except(after, before) });
      // A record that changes nothing must not leave causal context, which would remove values that arrive later.
      return after !== seen;
    });
    const records = batch.map(({ record }) => record);
    addRepeatedRemovals(this.#core, this.#link.info?.node ?? '', records, changes);
    const changed = this.#followed([...changes.values()], batch);
    try {
      return { all, batch, changed, refusal: this.#refusalOf(changed, batch, reason) };
    } catch (error) {
      if (!isCorruptionError(error) && !awaitsIndex(error)) throw error;
      // The record is repaired or the index is built meanwhile, and the leaf sends the batch again.
      this.#core.count('rules: postponed');
      this.uncheckedCount++;
      return null;
    }
  }

  /** Whether the verdict may not be carried out yet. `lacking` is as for `mustWait`. */
  isPostponed({ changed, refusal }: Verdict, lacking: Clock): boolean {
    const isUnclear = (change: Change): boolean =>
      this.mayBeCorrection(change) || this.#evaluator.isDiscarded(change) || (!lacking.isEmpty && lacksCause(change));
    const mayWait = refusal !== null || this.#evaluator.mayBeEarly(changed) || changed.some(isUnclear);
    const isCrowded = refusal !== null && !this.#evaluator.mayRefuse(this.#link);
    return (mayWait && this.mustWait(changed, lacking)) || isCrowded;
  }

  /** Joins or reverts the batch. */
  carryOut({ all, batch, changed, refusal }: Verdict): void {
    const { engine } = this.#core;
    const { receiveHooks } = this.#parts;
    if (refusal !== null) this.#evaluator.revert(changed, refusal, this.#link);
    else {
      const kept = changed.filter((change) => !this.#evaluator.isDiscarded(change));
      this.#evaluator.restores?.accepting(kept, this.#token);
      this.#evaluator.happenedTakes.accepting(kept);
      const stateOf = this.#evaluator.hasNotes ? this.#preJoinStates.among(batch, coverageOf) : null;
      for (const arrival of batch) {
        const preJoinState = stateOf?.(arrival) ?? null;
        engine.receive([arrival.record], coverageOf(arrival), arrival.ahead, arrival.wide);
        if (preJoinState !== null) this.#evaluator.follow(preJoinState);
      }
      if (kept.length < changed.length)
        this.#evaluator.discard(changed.filter((change) => this.#evaluator.isDiscarded(change)));
    }
    // The leaf counts every dot of an acknowledged message as held here, also one that was already replaced.
    const replaced = new Clock();
    for (const { record } of all)
      for (const { kind, actor, n } of record.entries)
        if (kind === 'live' && !engine.clock.has(actor, n)) replaced.add(actor, n);
    if (!replaced.isEmpty) engine.complete(replaced);
    receiveHooks.taken(
      this.#link,
      batch.map(({ record }) => record),
    );
  }

  #refusalOf(changes: readonly Change[], batch: readonly Arrival[], reason: string | undefined): Refusal | null {
    const path = changes[0]?.path;
    if (path === undefined) return null;
    if (reason !== undefined) return { path, key: nameAt(path, 0), reason };
    const forged = this.#forgedAmong(changes, batch)?.path;
    if (forged !== undefined) return { path: forged, key: nameAt(forged, 0), reason: UNKNOWN_ADDITIONS };
    const overreach = checkLedgers(this.#core, this.#link.info?.node ?? '', changes);
    if (overreach !== null) return overreach;
    const before = this.#evaluator.chargedReadCount;
    try {
      return this.#evaluateParts(changes, before + READS_MAX);
    } finally {
      this.#link.rewrites?.chargeReads(this.#evaluator.chargedReadCount - before);
    }
  }

  #forgedAmong(changes: readonly Change[], batch: readonly Arrival[]): Change | undefined {
    const { engine, identity } = this.#core;
    const aheads = new Map(batch.map(({ record, ahead }) => [record.path, ahead]));
    return changes.find((change) => {
      const mayKnowMore = (actor: Actor): boolean =>
        identity.nodeOf(actor) === this.#link.info?.node || (aheads.get(change.path)?.max(actor) ?? 0) > 0;
      return namesFutureAdditions(change, engine.clock) || resetsFutureAdditions(change, engine.clock, mayKnowMore);
    });
  }

  #evaluateParts(changes: readonly Change[], readsEnd: number): Refusal | null {
    const { info, rewrites } = this.#link;
    let earlier: readonly Change[] = [];
    for (const part of partsOf(changes, (actor) => this.#core.identity.nodeOf(actor) === info?.node)) {
      for (const { path, before } of earlier.length === 0 ? [] : part) {
        if (this.#evaluator.chargedReadCount >= readsEnd) return { path, key: nameAt(path, 0), reason: UNREAD };
        rewrites?.charge(path, before.length);
      }
      const refusal = this.#evaluator.evaluate(part, this.#token, info?.node, earlier, changes);
      if (refusal !== null) return refusal;
      earlier = earlier.concat(part);
    }
    return null;
  }

  /** Adds to each change the reissues that it would remove. If it is refused, they are reissued again, in its name. */
  #followed(changes: Change[], batch: readonly Arrival[]): Change[] {
    if (!this.#evaluator.hasNotes) return changes;
    const stateOf = this.#preJoinStates.among(batch, coverageOf);
    const preJoinStates = new Map(batch.map((arrival) => [arrival.record.path, stateOf(arrival)]));
    return changes.map((change) => {
      const preJoinState = preJoinStates.get(change.path);
      return preJoinState ? this.#evaluator.followed(change, preJoinState) : change;
    });
  }

  /** A leaf forwards another member's correction without its note, so that member had better deliver it. */
  mayBeCorrection({ before, added }: Pick<Change, 'before' | 'added'>): boolean {
    const { identity } = this.#core;
    const latest = before.reduce((most, { time }) => Math.max(most, time), CORRECTION_TIME);
    return added.some(({ actor, time }) => identity.nodeOf(actor) !== this.#link.info?.node && time <= latest);
  }

  /** `lacking` is what the leaf had seen and this member lacked. An upload leaves out the leaf's unsent events. */
  mustWait(changes: readonly Change[], lacking: Clock): boolean {
    const { engine } = this.#core;
    const { inquiries } = this.#parts;
    const { monoMs } = this.#parts.now();
    const own = this.#link.rights?.ownOf(this.#link.peer.ahead) ?? NOTHING;
    const missing = lacking.minus(own).minus(engine.clock);
    if (missing.isEmpty) return false;
    // A leaf of a busy cluster may always be ahead, but an event has replaced only what the leaf had seen before it.
    const earlier = this.#wait;
    const isOld = ({ added }: Change): boolean =>
      added.length > 0 && added.every(({ actor, n }) => earlier?.events.has(actor, n));
    const isNew = ({ actor, n }: Dot): boolean => own.has(actor, n) && !earlier?.events.has(actor, n);
    if (earlier === null || (engine.clock.contains(earlier.awaited) && !(changes.length > 0 && changes.every(isOld)))) {
      this.#wait = { awaited: missing, events: own, inquiry: inquiries.begin() };
      this.#progress.count = 0;
    }
    // An answer says nothing about the events that the leaf has got since the question.
    else if (!earlier.awaited.contains(missing) && changes.some(({ added }) => added.some(isNew)) && this.#isAnswered)
      this.#wait = { awaited: missing, events: own, inquiry: inquiries.begin() };
    const { awaited, inquiry } = this.#wait as NonNullable<typeof earlier>;
    const count = awaited.minus(engine.clock).dotCount;
    if (count === 0) return false;
    if (count !== this.#progress.count) this.#progress = { count, sinceMs: monoMs };
    const { sinceMs } = this.#progress;
    this.#awaitedMembers = inquiries.possibleHolders(missing, inquiry);
    this.#isAnswered = this.#awaitedMembers.length === 0;
    return monoMs - sinceMs < MISSING_EVENTS_WAIT_MS || this.#awaitedMembers.length > 0;
  }

  /** Returns the members that `mustWait` has waited for since the last call. */
  takeAwaited(): string[] {
    return this.#awaitedMembers.splice(0);
  }
}

const coverageOf = ({ ahead, covered }: Arrival): DotSet => either(ahead, covered);

export const either = (a: DotSet, b: DotSet): DotSet => ({ has: (actor, n) => a.has(actor, n) || b.has(actor, n) });
