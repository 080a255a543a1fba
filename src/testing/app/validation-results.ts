/**
 * Laws 1, 2 and 9. Watches how members validate and store batches, and compares that with the ledger.
 *
 * A validation result is a function of the batch and the member's data. So the validation results equal those of a member that got each batch
 * online, in the same order, if every batch is validated alone, in its device's order, and on the data that the earlier
 * accepted batches give. That is what is checked, which needs no second copy of the rules or the quota.
 *
 * With several members, each validates on the data that has reached it, so only the final data is compared. They may also
 * disagree about a batch. Either outcome is then correct, if it is whole.
 *
 * laws.ts lists the laws by number, and the *ledger* lists every batch of the space (ledger.ts). A batch is *disputed*
 * if one member has stored it and another has refused it.
 */
import type { Engine } from '../../../crdts/engine/engine.ts';
import { type Path, SYSTEM, typeOf } from '../../../crdts/encoding/path.ts';
import { type Entry, ofKind } from '../../../crdts/records/record.ts';
import { stockRecordAt } from '../../../crdts/stocks/stock-path.ts';
import { decodeValue } from '../../../crdts/types/register.ts';
import { descriptionIn } from '../../core/protocol/files.ts';
import type { Change, ReadingRule } from '../../core/replica/rules/validation/rule.ts';
import type { Rules } from '../../core/replica/rules/rules.ts';
import { excuseOf, type FaultId } from '../kit/excuses.ts';
import { violation } from './laws.ts';
import { describe, isEditedFlag, isRestoredFlag, type Ledger } from './ledger.ts';
import { fallsWithMove } from './moves.ts';
import { fallsWithAddition } from './stocks.ts';
import { dataOf, isCounter, isDocument, nameOf, shown } from './values.ts';
import { coversKey } from '../../core/cluster/prefixes.ts';
import type { Batch, Write } from './batch.ts';

/** The outcomes of this many disputed batches are tried in all combinations. */
const DISPUTED_MAX = 10;

export interface ValidationResultsParts {
  readonly ledger: Ledger;
  readonly hasRules: boolean;
  readonly isOneMember: boolean;
  /** Adds `text` to the story that a failure shows, and counts the name `counted` (world.ts). */
  readonly note: (text: string | null, counted?: string) => void;
  /** A member would catch an error that is thrown inside its work. */
  readonly fail: (error: Error) => void;
}

export class ValidationResults {
  /** Each change of rights, with the key prefixes that the user may certainly write after it. */
  readonly newRights: { readonly user: string; readonly write: readonly string[]; readonly read: readonly string[] }[] =
    [];
  readonly #parts: ValidationResultsParts;
  readonly #ledger: Ledger;
  /** The latest replica of each member. */
  readonly #engines = new Map<string, Engine>();
  #count = 0;
  /** The batch that a member is putting to the rules. */
  #validated: Batch | undefined;

  constructor(parts: ValidationResultsParts) {
    this.#parts = parts;
    this.#ledger = parts.ledger;
  }

  /** Counts a result that breaks a law, and that this known fault can explain. */
  excuse(id: FaultId): void {
    this.#parts.note(null, excuseOf(id));
  }

  /** Observes the calls of one member's replica to its rules. It changes none of their results. */
  watch(member: string, rules: Rules, engine: Engine): void {
    const { evaluator, compensations } = rules;
    const evaluate = evaluator.evaluate.bind(evaluator);
    const revert = compensations.revert.bind(compensations);
    const discard = compensations.discard.bind(compensations);
    const changed = rules.changed.bind(rules);
    this.#engines.set(member, engine);
    /** Whether this member's latest validation result allows the write. */
    const isAllowed = new Map<Write, boolean>();
    evaluator.evaluate = (changes, ...rest) => {
      const writes = this.#writesOf(changes);
      this.#validating(member, writes);
      const refusal = evaluate(changes, ...rest);
      this.#validated = undefined;
      // A validation result counts only when it is carried out. The member may postpone the batch.
      for (const write of writes) isAllowed.set(write, refusal === null);
      return refusal;
    };
    compensations.revert = (changes, refusal, ...rest) => {
      const writes = this.#writesOf(changes);
      const batches = new Set(writes.map(({ batch }) => batch));
      for (const batch of batches)
        this.#decided(batch, `${member} refuses ${batch.name}: ${refusal.reason}`, 'refused');
      for (const batch of batches) this.#checkRefusal(member, batch, writes, isAllowed);
      for (const write of writes) write.isRefused = true;
      for (const write of writes) write.batch.isAgainstRules ||= isAllowed.get(write) === false;
      const result = revert(changes, refusal, ...rest);
      for (const batch of batches) batch.compensation ??= engine.clock.clone();
      return result;
    };
    compensations.discard = (changes) => {
      const paths = changes.map(({ path }) => path);
      const batch = this.#ledger.record(engine, `the rules of ${member}`, paths, () => discard(changes));
      if (batch === undefined) return;
      this.writtenOnMember(batch, 'discards by members');
      try {
        checkDiscard(batch, changes);
      } catch (error) {
        this.#parts.fail(error as Error);
      }
    };
    rules.changed = (path, before, after) => {
      changed(path, before, after);
      if (path[0] === SYSTEM) return;
      if (isFile(path, after.entries)) this.#ledger.files.add(path);
      for (const write of after.entries.flatMap((entry) => this.#ledger.writeOf(entry) ?? [])) {
        // Members store the totals of a refused addition too, with a compensating write that cancels them.
        if (write.isStored || (write.isRefused && isAllowed.get(write) !== true)) continue;
        if (isAllowed.get(write) === false)
          this.#parts.fail(violation(1, `The rules refuse ${write.batch.name}, but ${member} stores it.`));
        if (!write.batch.isStored) this.#decided(write.batch, `${member} accepts ${write.batch.name}`, 'accepted');
        write.isStored = true;
      }
    };
  }

  /** A member's own batch is accepted at once. */
  writtenOnMember(batch: Batch, counted?: string): void {
    this.#parts.note(`${batch.name}: ${describe(batch)}`, counted);
    this.#number(batch);
    for (const write of batch.writes) write.isStored = true;
  }

  /** The number of members that have all events of the batch. */
  holderCountOf({ writes }: Batch): number {
    const hasAll = ({ clock }: Engine): boolean =>
      writes.every((write) => clock.has(write.entry.actor, write.entry.n) || this.isReplaced(write));
    return [...this.#engines.values()].filter(hasAll).length;
  }

  /**
   * Law 9: the rules have refused the whole batch, or it builds on work of its device that no member has accepted. A delete
   * builds on earlier moves (moves.ts), and a take on the additions to its stock.
   */
  #checkRefusal(
    member: string,
    batch: Batch,
    validated: readonly Write[],
    isAllowed: ReadonlyMap<Write, boolean>,
  ): void {
    if (batch.isRefused || batch.isStored) return;
    const fail = (why: string): void => this.#parts.fail(violation(9, `${member} refuses ${batch.name}, ${why}.`));
    // A device that has lost the right to a part of a batch has the rest refused, without the rules.
    const unsent = batch.writes.filter((write) => !validated.includes(write));
    const isSplit = this.newRights.some(
      ({ user, write }) =>
        `${batch.author} `.startsWith(`${user} `) && unsent.some(({ key }) => !coversKey(write, key)),
    );
    if (isSplit && !validated.some((write) => isAllowed.has(write))) return;
    const missing = batch.writes.find((write) => write.entry.kind === 'live' && !validated.includes(write));
    if (missing !== undefined) return fail(`without having seen its ${nameOf(missing.path)}`);
    if (batch.writes.some((write) => isAllowed.get(write) === false) || fallsWithMove(batch)) return;
    if (fallsWithAddition(batch, this.#ledger)) return;
    const mayDepend = !batch.isRecorded || batch.writes.some(({ path }) => isDocument(path));
    const keys = new Set(batch.intended.map(({ key }) => key));
    const isCause = (other: Batch): boolean =>
      other.author === batch.author &&
      other.number < batch.number &&
      !other.isAccepted &&
      other.intended.some(({ key }) => keys.has(key));
    if (!mayDepend || !this.#ledger.batches.some(isCause)) fail('although no rule does');
  }

  #writesOf(changes: readonly Change[]): Write[] {
    return changes.flatMap(({ added }) => added.flatMap((entry) => this.#ledger.writeOf(entry) ?? []));
  }

  #decided(batch: Batch, text: string, result: string): void {
    this.#number(batch);
    this.#parts.note(text, `batches ${result}`);
  }

  #number(batch: Batch): void {
    batch.resultNumber ??= ++this.#count;
    batch.resultMs ??= Date.now();
  }

  #validating(member: string, writes: readonly Write[]): void {
    const { hasRules, isOneMember, fail } = this.#parts;
    const [batch, other] = new Set(writes.map((write) => write.batch));
    if (batch === undefined) return;
    // A leaf forgets the batches that one member has. Another member without rules then gets its records, and checks only
    // their stocks. If it refuses them, `#checkRefusal` asks for the reason of each batch.
    const mayBeMerged = !hasRules && !isOneMember;
    if (other !== undefined && !mayBeMerged)
      return fail(violation(1, `${member} validates ${batch.name} and ${other.name} as one.`));
    if (other !== undefined) this.excuse('F106');
    for (const write of writes) write.isValidated = true;
    if (isOneMember) this.#validated = batch;
  }

  /** A rule that allows everything. It checks the data that the app's rules are given, once for each batch. */
  readonly rule: ReadingRule = (_, reader) => {
    const batch = this.#validated;
    this.#validated = undefined;
    if (batch === undefined) return true;
    // A batch that has marks and other writes is validated in phases (src/core/replica/trash/batch-marks.ts).
    const isPhased =
      batch.writes.some(({ isMark }) => isMark) &&
      !batch.writes.every((write) => write.isMark || isEditedFlag(write) || isRestoredFlag(write));
    const data = dataOf(reader);
    // The phase of the marks calls no rule if they hide only a stock.
    const isAfterMarks =
      isPhased &&
      this.#ledger.difference(data, (write) => write.isStored || (write.batch === batch && write.isMark)) === undefined;
    const isHiddenStock = (path: Path): boolean => isAfterMarks && stockRecordAt(path) !== null;
    const before = this.#ledger.difference(data, ({ isStored }) => isStored, isHiddenStock);
    const after = isPhased
      ? undefined
      : this.#ledger.difference(dataOf(reader.after), (write) => write.isStored || write.batch === batch);
    const text = before === undefined ? after && `after ${batch.name}, ${after}` : `before ${batch.name}, ${before}`;
    if (text !== undefined) this.#parts.fail(violation(1, `The rules are told that ${text}.`));
    return true;
  };

  /** Law 2. Call when nothing is in transit. */
  checkWhole(): void {
    for (const batch of this.#ledger.batches) {
      const stored = batch.writes.find(({ isStored }) => isStored);
      const missing = batch.writes.find((write) => !write.isStored && !this.isReplaced(write));
      if (stored === undefined || missing === undefined || stored.isRefused) continue;
      const text = `Of ${batch.name}, members stored ${nameOf(stored.path)}, but not ${nameOf(missing.path)}.`;
      throw violation(2, text);
    }
  }

  /** Whether an accepted write of the same device has taken its place. Without rules, nobody can tell that it was skipped. */
  isReplaced(write: Write): boolean {
    const later = this.#ledger.byPath.get(write.path) ?? [];
    // An addition carries only the earlier ones of its own actor.
    const replaces = ({ batch, entry, seen }: Write): boolean =>
      isCounter(write.path)
        ? entry.actor === write.entry.actor && (seen.has(write) || (entry.kind === 'live' && entry.n > write.entry.n))
        : batch.author === write.batch.author && seen.has(write);
    return !write.batch.isRefused && later.some((other) => other.isStored && replaces(other));
  }

  /** Law 1, for the batches of one device, oldest first. Leave out those that were withheld. */
  checkOrder(batches: readonly Batch[]): void {
    const { hasRules } = this.#parts;
    let previous: Batch | undefined;
    for (const batch of batches) {
      const { resultNumber, writes } = batch;
      const unvalidated = writes.find((write) => !write.isValidated && (write.isStored || this.isReplaced(write)));
      if (hasRules && unvalidated !== undefined)
        throw violation(
          1,
          `The rules never validated ${nameOf(unvalidated.path)} = ${unvalidated.after} of ${batch.name}.`,
        );
      if (resultNumber === undefined && writes.every((write) => this.isReplaced(write))) continue;
      // Without rules, successive batches may be stored in one step.
      const isLate = hasRules
        ? (previous?.resultNumber ?? Infinity) > (resultNumber ?? Infinity)
        : previous?.resultNumber === undefined;
      if (previous !== undefined && resultNumber !== undefined && isLate) {
        const when = previous.resultNumber === undefined ? 'never got one' : 'got one later';
        throw violation(1, `There is a validation result for ${batch.name}, but ${previous.name} ${when}.`);
      }
      previous = batch;
    }
  }

  /** Law 1, for the final data of a member. */
  checkData(member: string, data: ReadonlyMap<Path, string>): void {
    const ledger = this.#ledger;
    const disputed = ledger.batches.filter(({ isStored, isRefused }) => isStored && isRefused).slice(0, DISPUTED_MAX);
    const differenceIf = (kept: number): string | undefined =>
      ledger.difference(data, (write) => {
        const index = disputed.indexOf(write.batch);
        if (index >= 0) return ((kept >> index) & 1) === 1;
        return !write.batch.isRefused && (write.isStored || this.isReplaced(write));
      });
    for (let kept = 0; kept < 2 ** disputed.length; kept++) if (differenceIf(kept) === undefined) return;
    throw violation(1, `In the end, on ${member}, ${differenceIf(0)}.`);
  }
}

/** A member writes the description of a file when its upload ends. */
const isFile = (path: Path, entries: readonly Entry[]): boolean =>
  typeOf(path) === 'register' &&
  !isDocument(path) &&
  ofKind(entries, 'live').some(({ body }) => descriptionIn(decodeValue(body)) !== undefined);

/** Call after a member has discarded `changes`, which it does by `discard`. Each record must then read as before. */
function checkDiscard(discard: Batch, changes: readonly Change[]): void {
  for (const { path, before } of changes) {
    const after = discard.writes.find((write) => write.path === path)?.after;
    if (after !== undefined && !isDocument(path) && after !== shown(path, before))
      throw violation(5, `${discard.name} leaves ${nameOf(path)} as ${after}, but it was ${shown(path, before)}.`);
  }
}
