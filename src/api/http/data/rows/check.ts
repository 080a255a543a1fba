/**
 * Collects what one request does to described rows, and then says whether the app will show them. Rows are checked as the
 * whole request leaves them, so a batch may write a child before its parent, or replace a required field in two steps.
 *
 * An *issue* fails the request. A *warning* goes into the response of a write that has to stay possible, such as the first
 * field of a row that a script builds field by field.
 *
 * A collection or row is *described* if the member has its schema as plain data (src/core/schema/description.ts).
 */
import { HearsayError } from '../../../../../crdts/errors/error.ts';
import { ID, TRASHED } from '../../../../../crdts/rows/row-layout.ts';
import type { Value } from '../../../../../crdts/encoding/value.ts';
import type { DescribedCollection } from '../../../../core/schema/catalog.ts';
import { reservationOf } from '../../../../core/schema/row-changes.ts';
import { invalidRow, lackingFields, REQUIRED, type RowIssue } from '../../../../core/schema/row-input.ts';
import { type RecordSource, registerAt } from '../../../../core/schema/row-records.ts';
import type { ProposedRow, RowRelations } from './relations.ts';

/** For one response. */
export const WARNINGS_MAX = 20;

const IN_TRASH: RowIssue = {
  field: TRASHED,
  message: 'the row, or one that it belongs to, is in the trash. Until that is restored, the app hides the row',
};

export class CheckedRow implements ProposedRow {
  readonly collection: DescribedCollection;
  readonly id: string;
  readonly key: string;
  readonly registers = new Map<string, Value | undefined>();
  readonly issues: RowIssue[] = [];
  readonly warnings: RowIssue[] = [];
  /** The most that the request writes to it. Only a `row` has to be complete, and `removals` need no parent. */
  extent: 'removals' | 'fields' | 'row' = 'removals';
  /** The request brings it back: by itself, with its parent, or from the trash of 0.6.0, where a row above it may still hide it. */
  restored: 'root' | 'child' | 'old' | undefined;
  /** In a batch: the index of the operation to blame. */
  operation: number | undefined;
  readonly #host: RecordSource;

  constructor(host: RecordSource, collection: DescribedCollection, key: string) {
    this.#host = host;
    this.collection = collection;
    this.id = key.slice(collection.name.length + 1);
    this.key = key;
  }

  /** Returns a register as the request has left it so far. */
  read(storedName: string): Value | undefined {
    return this.registers.has(storedName)
      ? this.registers.get(storedName)
      : registerAt(this.#host, this.key, storedName);
  }

  get exists(): boolean {
    return this.read(ID) !== undefined;
  }

  get isEdit(): boolean {
    return !this.registers.has(ID);
  }

  noteFieldWrite(): void {
    if (this.extent === 'removals') this.extent = 'fields';
  }

  /** It may be a typing mistake, or a field of another version of the app. */
  noteUnknownField(name: string): void {
    if (name !== ID && !name.startsWith('~'))
      this.warnings.push({ field: name, message: 'the schema has no such field, so the app does not show it' });
  }

  /** Call for a write that replaces all fields, before its values are noted. */
  noteReplacement(): void {
    this.extent = 'row';
    for (const { description } of this.collection.fields) this.registers.set(description.storedName, undefined);
    this.registers.set(ID, this.id);
  }
}

const RESERVED = {
  trash: 'the row is in the trash. Restore or purge it first',
  purge: 'the row was in the trash, and is still being purged. Try again later',
};

/** Returns why a whole row cannot be written under the key. */
export function takenIdIssue(source: RecordSource, key: string, hasTrash: boolean): RowIssue | undefined {
  const reservation = reservationOf(source, key, hasTrash);
  return reservation && { field: ID, message: RESERVED[reservation] };
}

/** Returns the warnings. Without `relations`, it checks only the given values. Throws `InvalidRow`, `indexNotReady`. */
export function checkRows(rows: readonly CheckedRow[], relations: RowRelations | undefined): string[] {
  for (const row of rows) refuse(row, row.issues);
  if (relations === undefined) return [];
  const existing = new Set(rows.filter((row) => row.exists));
  for (const row of existing) relations.propose(row);
  for (const row of rows) {
    if (existing.has(row)) checkExisting(row, relations);
    else checkAbsent(row);
  }
  const textsOf = (row: CheckedRow): string[] =>
    row.warnings.map(({ field, message }) => `${row.key}: ${field}: ${message}`);
  return rows.flatMap(textsOf).slice(0, WARNINGS_MAX);
}

function checkExisting(row: CheckedRow, relations: RowRelations): void {
  const { collection, extent, registers, restored } = row;
  const lacking = lackingFields(collection, ({ description }) => row.read(description.storedName));
  const isWritten = ({ field }: RowIssue): boolean => registers.has(collection.named(field)!.description.storedName);
  refuse(row, extent === 'row' ? lacking : lacking.filter(isWritten));
  if (restored === 'root') refuse(row, relations.missingParentIssues(row));
  if (restored !== undefined && !collection.hasRowRules) refuse(row, relations.uniqueIssues(row));
  const isHidden = (extent !== 'removals' || restored === 'old') && relations.hiddenAs(row) === 'trashed';
  if (isHidden) row.warnings.push(IN_TRASH);
  if (extent === 'removals') return;
  for (const issue of lacking) row.warnings.push(hiddenUntilFixed(issue));
  // Row rules find unique values in the stored indexes, which cost no memory.
  refuse(row, collection.hasRowRules ? relations.referenceIssues(row) : relations.issuesOf(row));
}

/** A single field or a merge without `id` creates no row: a vote for a deleted task must not bring back an empty task. */
function checkAbsent(row: CheckedRow): void {
  if (row.registers.has(ID)) refuse(row, [{ field: ID, message: `${REQUIRED}. To delete the row, delete its key` }]);
  if (row.extent !== 'removals') row.warnings.push(hiddenUntilFixed({ field: ID, message: REQUIRED }));
}

const hiddenUntilFixed = ({ field, message }: RowIssue): RowIssue => ({
  field,
  message: `${message}. Until then, the app hides the row`,
});

function refuse({ collection, id, operation }: CheckedRow, issues: readonly RowIssue[]): void {
  if (issues.length === 0) return;
  const error = invalidRow(collection, id, issues);
  throw operation === undefined ? error : inOperation(operation, error);
}

/** Adds the index of a batch's operation to an error. */
export const inOperation = (operation: number, error: HearsayError): HearsayError =>
  new HearsayError(error.code, `operations[${operation}]: ${error.message}`, { ...error.facts, operation }, error);
