/**
 * Write rules on a member. This file creates their parts, and passes the replica's events on to them.
 * docs/internals/WRITE-RULES-PROTOCOL.md specifies the protocol, and decisions/0026-write-rules.md beside it gives the
 * reasons.
 *
 * A leaf applies its writes before any member sees them, and a join cannot take them back. So a member that refuses a
 * write must make *compensating writes*: events of its own that give every replica the old values again.
 *
 *     receiving/    collects a leaf's records into whole batches, in the order of writing     start with gate.ts
 *     validation/   decides whether a batch is allowed, and whether that must wait            start with batch-validator.ts
 *     compensation/ reverts a refused batch, without undoing concurrent writes                start with compensations.ts
 *     notifying/    tells the leaf what was refused                                           start with notices.ts
 *
 * The path of one batch:
 *
 * 1. Ann's leaf changes a title from "a" to "b", and uploads that. receiving/gate.ts passes the batch to the validator.
 * 2. validation/batch-validator.ts computes each record before and after the join, and stores nothing. validation/evaluator.ts checks
 *    those changes, and has validation/rule-runner.ts ask the app's rules. That gives a *validation result*.
 * 3. If the validation needs something that this member lacks, the batch is *postponed*: the leaf sends it again later.
 * 4. An allowed batch is joined. If it was concurrent with an earlier compensating write, it is applied to that too.
 * 5. For a refused batch, compensation/compensations.ts adds the dot of "b" to the clock without storing the value, and
 *    writes "a" again under a new dot. In the same commit, notifying/notices.ts writes a *notice* for Ann's leaf.
 *
 * The edits of an HTTP or Redis client are not applied yet, and so need no compensating write. validation/client-edits.ts passes
 * them to the evaluator, and a refusal throws before anything is written.
 *
 * A member without rules has this component too. It enforces quotas, and completes the compensating writes of other members.
 * If its cluster has rules, it takes no writes from users (missing-rules.ts).
 */
import { type Path, SYSTEM } from '../../../../crdts/encoding/path.ts';
import type { StoredRecord } from '../../../../crdts/records/record.ts';
import { NOTICES } from '../../cluster/notices.ts';
import type { Core, Now } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';
import type { Gate, ReceiveHooks } from '../../sync/receiver.ts';
import { encodeClock } from '../../sync/clocks/wire-clock.ts';
import type { ShownRecords } from '../data/shown-records.ts';
import type { Links } from '../links/links.ts';
import { ClientEdits } from './validation/client-edits.ts';
import { Compensations } from './compensation/compensations.ts';
import { CounterCompensations } from './compensation/counters.ts';
import { Digests } from './validation/digests.ts';
import { DocumentBarriers } from './validation/document-barriers.ts';
import { Evaluator } from './validation/evaluator.ts';
import type { Features } from './validation/features.ts';
import { type GateParts, LinkGate } from './receiving/gate.ts';
import type { HeldRecords } from './receiving/held-records.ts';
import { Inquiries } from './validation/inquiries.ts';
import { isNote, Notes, type Write } from './compensation/compensation-notes.ts';
import type { ClusterRules } from './missing-rules.ts';
import { Notices } from './notifying/notices.ts';
import { Usage } from './validation/quota.ts';
import type { RecordSource } from './validation/reader.ts';
import { Restores } from './validation/restores.ts';
import type { AnyRule } from './validation/rule.ts';
import { RuleRunner } from './validation/rule-runner.ts';
import { Unsettled } from './notifying/unsettled.ts';
import { type AddAll, ValueCompensations } from './compensation/values.ts';

export interface RulesParts {
  readonly core: Core;
  readonly now: () => Now;
  readonly hash: (bytes: Uint8Array) => Uint8Array;
  readonly links: Pick<Links, 'parking' | 'to'>;
  readonly writing: { readonly apply: Write; readonly addAll: AddAll; ensureActor(): void };
  /** What stocks, deadlines and the trash add to the rules. */
  readonly features: Features;
  readonly ledgerOf: NonNullable<RecordSource['ledgerOf']>;
  /** Returns the records as users see them at that wall clock time. */
  readonly shownAt: (nowMs: number) => ShownRecords;
  readonly cluster?: ClusterRules | undefined;
  /** Tells the consistency guard of a corrupt record. */
  readonly corrupt: (path: Path) => void;
}

export class Rules {
  /** Decides whether a batch is allowed. */
  readonly evaluator: Evaluator;
  /** Runs the app's rules for the evaluator. */
  readonly runner: RuleRunner;
  /** Validates what this member writes for an HTTP or Redis client. */
  readonly clientEdits: ClientEdits;
  /** Reverts the refused batches of leaves. */
  readonly compensations: Compensations;
  /** Asks the other members which events they have. */
  readonly inquiries: Inquiries;
  /** Recognises the undo of a delete. Null unless a rule has `needsRestores`. */
  readonly restores: Restores | null;
  /** The bytes that count against quotas. */
  readonly usage: Usage;
  readonly #parts: RulesParts;
  /** What members remember about their compensating writes. */
  readonly #notes: Notes;
  /** Tells leaves of their refused batches. */
  readonly #notices: Notices;
  /** Tells leaves of the additions that another member may have refused. */
  readonly #unsettled: Unsettled;
  /** One for each link that holds records. */
  readonly #holding = new Set<HeldRecords>();

  constructor(parts: RulesParts, rules: readonly AnyRule[] = []) {
    const { core, now, hash, writing, features, shownAt, corrupt, cluster } = parts;
    const { engine } = core;
    const ensureActor = (): void => writing.ensureActor();
    const write: Write = (edit, time) => {
      writing.ensureActor();
      writing.apply(edit, time);
    };
    const wallMs = (): number => now().wallMs;
    const linksTo = (node: string): readonly Link[] => parts.links.to(node);
    const recordsAt = (nowMs: number): RecordSource => recordsForRules(parts, nowMs);

    const notes = new Notes(engine, write, wallMs);
    const values = new ValueCompensations(engine, notes, write, (...all) => writing.addAll(...all));
    const counters = new CounterCompensations(engine, core.identity, notes, write);
    const notices = new Notices({
      features,
      engine,
      write,
      wallMs,
      linksTo,
      announce: (link, dots) => link.send({ type: 'refusal', dots: encodeClock(dots) }, core.batch()),
    });
    const barriers = new DocumentBarriers(core, write, wallMs);
    const needsRestores = rules.some((rule) => rule.needsRestores);
    const records = (): RecordSource => recordsAt(wallMs());
    const digests = new Digests(hash, wallMs);
    const restores = needsRestores ? new Restores({ engine, write, wallMs, digests, records }) : null;
    const usage = new Usage(engine);

    const common = { core, wallMs, notes, counters };
    this.runner = new RuleRunner({ ...common, features, restores, recordsAt }, rules);
    this.evaluator = new Evaluator({ ...common, runner: this.runner, barriers, usage, features, corrupt, cluster });
    this.clientEdits = new ClientEdits(core, this.evaluator, this.runner);
    this.compensations = new Compensations({
      ...common,
      values,
      notices,
      barriers,
      write,
      ensureActor,
      shownAt,
      linksTo,
    });
    this.inquiries = new Inquiries(core, now);
    this.restores = restores;
    this.#parts = parts;
    this.#notes = notes;
    this.#notices = notices;
    this.usage = usage;
    this.#unsettled = new Unsettled(core, linksTo);
  }

  /** Creates the gate through which one link's records reach the engine. */
  gate(link: Link, receiveHooks: ReceiveHooks, recovery: Pick<GateParts, 'postponesRefusal' | 'awaitsOperator'>): Gate {
    const { core, now, links, features } = this.#parts;
    const { evaluator, runner, compensations, inquiries, restores } = this;
    return new LinkGate({
      core,
      now,
      link,
      receiveHooks,
      ...recovery,
      wake: () => links.parking?.wake(link),
      evaluator,
      runner,
      compensations,
      inquiries,
      features,
      restores,
      notes: this.#notes,
      notices: this.#notices,
      holding: this.#holding,
      unsettled: this.#unsettled,
    });
  }

  /** Call for every change to a record. */
  changed(path: Path, before: StoredRecord, after: StoredRecord): void {
    this.evaluator.changed(path);
    this.restores?.changed(path, before, after);
    if (path[0] !== SYSTEM) this.usage.changed(path, before.entries, after.entries);
    else if (isNote(path)) this.#notes.changed();
    else if (path.startsWith(NOTICES)) this.#notices.changed(path, after);
  }

  /** Call after the peer's hello. */
  linkAccepted(link: Link): void {
    this.#notices.linkAccepted(link);
    this.#unsettled.linkAccepted(link);
  }

  sweep(now: Now): void {
    this.#notices.sweep();
    this.#unsettled.sweep();
    for (const held of this.#holding) held.sweep(now);
    this.#notes.sweep();
  }
}

/** Returns the records as users see them at that wall clock time. */
function recordsForRules({ ledgerOf, shownAt }: RulesParts, nowMs: number): RecordSource {
  const shown = shownAt(nowMs);
  return {
    entries: (path) => shown.entries(path),
    ledgerOf,
    scan: (start, end, reverse) => shown.scan(start, end, reverse),
  };
}
