/**
 * The batches of an undo history, and the steps that they form. A *step* is what one undo reverts: one batch, or
 * several that continue typing in the same registers. An undo is a batch too, and forms the step that redo reverts.
 *
 * A file is stored as a register that holds its *description*. To a step, that register reads as absent, because
 * files.ts brings files back in another way.
 *
 * undo.ts introduces the history and its rules. trace.ts defines *trace* and *overtaken*, and units.ts defines *unit*.
 */
import { isPresent } from '../../../../crdts/handles/host.ts';
import { type Path, typeOf } from '../../../../crdts/encoding/path.ts';
import { type Entry, expiryOf, liveEntries } from '../../../../crdts/records/record.ts';
import { isCounterPresent } from '../../../../crdts/types/counter.ts';
import { byPrecedence, decodeValue, rivals } from '../../../../crdts/types/register.ts';
import type { DeletedDocument } from '../deleted-documents.ts';
import { expandSummary } from './counters.ts';
import type { KeyDeadline } from './deadlines.ts';
import { type FileChange, fileIn } from './files.ts';
import type { RowChange } from './rows.ts';
import type { StockChange } from './stocks.ts';
import { type BatchInfo, type Change, isCounter, isSameBody } from './trace.ts';
import type { Unit } from './units.ts';

/** The approximate memory of a change and its trace, without the path and the values. */
const CHANGE_BYTES = 300;
/** The approximate memory of a key and two descriptions. */
const FILE_CHANGE_BYTES = 1_000;
/** The approximate memory of an entry without its value. */
const DOT_BYTES = 80;

/** What a batch has changed that cannot be reverted by writing its records back. */
export interface OtherChanges {
  readonly files: readonly FileChange[];
  /** An undo has restored them. Any other batch has deleted them. */
  readonly documents: readonly DeletedDocument[];
  readonly stocks: readonly StockChange[];
  readonly rows: readonly RowChange[];
}

export interface Batch extends OtherChanges {
  readonly info: BatchInfo;
  /**
   * Includes writes that had no effect, because a refusal may give them one:
   *
   * 1. A title is "a". Ann sets it to "b" twice.
   * 2. A member refuses the first write.
   * 3. The second one now changes "a" to "b", and is a step that Ann can undo.
   */
  readonly changes: readonly Change[];
  readonly units: readonly Unit[];
  readonly deadlines: readonly KeyDeadline[];
  /** The rows that it has inserted, by the path of their map. */
  readonly newRows: ReadonlyMap<Path, NewRow>;
}

/** What an insert has left, besides its changes. Whatever differs from it later is the work of others. */
export interface NewRow {
  /** The values of its counters and stocks (`amountsIn`). */
  readonly amounts: ReadonlyMap<Path, bigint>;
  /** The records that `keysUnder` had already. */
  readonly pathsUnder: ReadonlySet<Path>;
}

export interface Step {
  readonly batches: Batch[];
  /** The number of its first batch. */
  readonly number: number;
  /** True if an undo has written it. It then belongs on the redo stack. False for a redo. */
  readonly isUndo: boolean;
  /** The latest undo or redo of this step. */
  revertedBy?: BatchInfo;
  /** The write that this undo or redo has reverted. */
  readonly reverts: BatchInfo | undefined;
  /** How many of its undos or redos members have refused for their own contents, and not for a dependency. */
  refusalCount: number;
  /** Undo has found nothing to revert, or has given up. */
  isSkipped?: true;
}

export const unrefused = ({ batches }: Step): Batch[] => batches.filter(({ info }) => !info.isRefused);

/** Returns what the unrefused batches of a step have done together, apart from inserting rows. */
export function changesOf(step: Step): Map<Path, Change> {
  const changes = new Map<Path, Change>();
  for (const change of unrefused(step).flatMap((batch) => batch.changes)) {
    if (change.isOfNewRow) continue;
    const first = changes.get(change.trace.path);
    changes.set(change.trace.path, first === undefined ? change : { ...first, after: change.after });
  }
  return changes;
}

/** Whether the record reads differently after the change. */
export const isEffective = ({ trace: { path }, before, after, amount }: Change): boolean =>
  isCounter(path)
    ? amount !== 0n || isCounterPresent(before) !== isCounterPresent(after)
    : !readsTheSame(path, before, after, 0);

export const hasEffect = (batch: Batch): boolean => hasOtherChanges(batch) || batch.changes.some(isEffective);

const hasOtherChanges = ({ files, documents, stocks, rows }: OtherChanges): boolean =>
  files.length + documents.length + rows.length > 0 || stocks.some(({ amount }) => amount !== 0);

/** Whether `next` only types in the registers that `last` has changed, and nobody else has written them in between. */
export function continuesTyping(last: Batch, next: Batch): boolean {
  const traces = new Set(last.changes.filter(isEffective).map(({ trace }) => trace));
  const typed = next.changes.filter(isEffective);
  return (
    ![last, next].some(hasOtherChanges) &&
    typed.length === traces.size &&
    typed.every((change) => traces.has(change.trace) && isTyping(change)) &&
    next.changes.every(({ overtakenUpTo }) => overtakenUpTo < last.info.number)
  );
}

/** Whether the change replaces the value of a register with one that is no boolean. A boolean takes one byte. */
function isTyping({ trace: { path }, before, after }: Change): boolean {
  const value = valueIn(path, after, 0);
  if (typeOf(path) !== 'register' || value === undefined || valueIn(path, before, 0) === undefined) return false;
  return value.body.length > 1 || typeof decodeValue(value.body) !== 'boolean';
}

/** The approximate memory of a batch. */
export function bytesOf({ changes, files, documents, stocks, rows }: Batch): number {
  let bytes = files.length * FILE_CHANGE_BYTES + stocks.length * CHANGE_BYTES;
  for (const row of rows) bytes += CHANGE_BYTES + (row.type === 'inserted' ? row.earlier.length * DOT_BYTES : 0);
  for (const { trace, seen, made } of changes)
    bytes += [...expandSummary(seen), ...made].reduce(
      (sum, { body }) => sum + body.length,
      CHANGE_BYTES + trace.path.length,
    );
  for (const { path, entry } of documents.flatMap(({ parts }) => parts)) bytes += path.length + entry.body.length;
  return bytes;
}

/** Returns the entry that determines the record's value, or undefined if the record is absent. */
export function visible(path: Path, entries: readonly Entry[], nowMs: number): Entry | undefined {
  const [winner] = isPresent(path, entries, nowMs) ? liveEntries(entries, nowMs).toSorted(byPrecedence) : [];
  return winner && { ...winner, expires: expiryOf(entries) };
}

/** Like `visible`, but the description of a file reads as absent. */
export const valueIn = (path: Path, entries: readonly Entry[], nowMs: number): Entry | undefined =>
  fileIn(path, entries, nowMs) === undefined ? visible(path, entries, nowMs) : undefined;

/**
 * Whether two states of a record have the same value, and both or neither have a conflict. So a write that chooses the
 * shown value of a conflict is a change.
 */
export function readsTheSame(path: Path, a: readonly Entry[], b: readonly Entry[], nowMs: number): boolean {
  const value = valueIn(path, a, nowMs);
  const hasConflict = (entries: readonly Entry[]): boolean =>
    value !== undefined &&
    typeOf(path) === 'register' &&
    rivals(entries, nowMs).some((each) => !isSameBody(each, value));
  return isSameValue(value, valueIn(path, b, nowMs)) && hasConflict(a) === hasConflict(b);
}

/** Whether writing one over the other would change nothing. It says nothing about who wrote them. */
export const isSameValue = (a: Entry | undefined, b: Entry | undefined): boolean =>
  a === undefined || b === undefined ? a === b : a.expires === b.expires && isSameBody(a, b);
