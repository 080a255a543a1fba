/**
 * Applies the row model (src/core/schema/row-state.ts, row-checks.ts) to described rows, as a request leaves them.
 *
 *     await prepareUniques(host, tasks);
 *     const relations = new RowRelations(host);
 *     for (const row of rows) relations.propose(row);       so that a child may precede its parent
 *     const issues = rows.map((row) => relations.issuesOf(row));
 *
 * An instance keeps its answers, so use it within one synchronous step.
 *
 * A row is *described* if the member has the schema of its collection as plain data (src/core/schema/description.ts). A
 * *group* is a list of fields whose values must be unique together.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { ID, isId, TRASHED } from '../../../../../crdts/rows/row-layout.ts';
import type { Value } from '../../../../../crdts/encoding/value.ts';
import { indexNotReady } from '../../../../core/replica/rules/validation/reader.ts';
import type { DescribedCollection, DescribedReference } from '../../../../core/schema/catalog.ts';
import type { DescribedField } from '../../../../core/schema/described-field.ts';
import { cycleIssue, formsTree, noRowIssue, takenIssue } from '../../../../core/schema/row-checks.ts';
import type { RowIssue } from '../../../../core/schema/row-input.ts';
import { type RecordSource, registerAt } from '../../../../core/schema/row-records.ts';
import {
  hiddenAs,
  isCascading,
  isErased,
  isMissing,
  nothingKnown,
  rowsIn,
  type RowSource,
} from '../../../../core/schema/row-state.ts';
import { appliedIn, RowLookup, signatureOf, spaceOf } from '../../../rows/lookups.ts';

export interface RowName {
  readonly collection: DescribedCollection;
  readonly id: string;
  /** If the caller has it already. */
  readonly key?: string;
}

/** A row that exists after a write. The host may show that write already. */
export interface ProposedRow extends RowName {
  /** The registers that the write sets, by stored name. Undefined removes one. The others are read from the host. */
  readonly registers: ReadonlyMap<string, Value | undefined>;
  /** The write changes only some fields, which it may also do while a trash hides the row. */
  readonly isEdit?: boolean;
}

export const keyOf = ({ collection, id, key }: RowName): string => key ?? `${collection.name}/${id}`;

const groupsOf = (collection: DescribedCollection): DescribedField[][] =>
  collection.description.uniques.map((names) => names.map((name) => collection.named(name)!));

/** Reads the unique values of a large collection in slices, so that `issuesOf` need not throw `indexNotReady`. */
export async function prepareUniques(host: RecordSource, collection: DescribedCollection): Promise<void> {
  for (const group of groupsOf(collection)) {
    const lookup = RowLookup.of(spaceOf(host), collection, group);
    while (lookup.state === 'building') await nextTurn();
  }
}

/** Returns the ids of the stored rows that may have these values, or undefined if there are too many rows. Throws `indexNotReady`. */
function candidatesOf(
  host: RecordSource,
  collection: DescribedCollection,
  fields: readonly DescribedField[],
  signature: string,
): Iterable<string> | undefined {
  const lookup = RowLookup.of(spaceOf(host), collection, fields);
  if (lookup.state === 'too large') return undefined;
  if (lookup.state !== 'ready') throw indexNotReady();
  return lookup.candidates(spaceOf(host), signature);
}

/** Its methods throw `RecordDamaged`. */
export class RowRelations {
  readonly #host: RecordSource;
  /** By key. */
  readonly #proposed = new Map<string, ProposedRow>();
  /** The stored rows and the proposed ones. */
  readonly #rows: Required<Omit<RowSource, 'onMissing'>>;
  /** The ids of the checked rows, by collection, group and values. */
  readonly #claims = new Map<string, string>();

  /** A row that the caller may not read counts as present, as on a device that does not hold it. */
  constructor(host: RecordSource, isReadable: (key: string) => boolean = () => true) {
    this.#host = host;
    const stored = rowsIn(host);
    this.#rows = {
      holds: isReadable,
      exists: (key) => this.#proposed.has(key) || stored.exists(key),
      isPurged: stored.isPurged,
      register: (key, storedName) => {
        if (!isReadable(key)) return undefined;
        // A corrupt mark hides no row, as in the app. A corrupt reference fails the request.
        const isStoredMark = storedName === TRASHED && this.#proposed.get(key)?.registers.has(TRASHED) !== true;
        return isStoredMark ? stored.register(key, TRASHED) : this.#read(key, storedName);
      },
      known: nothingKnown(),
    };
  }

  /** From now on the row counts as written. */
  propose(row: ProposedRow): void {
    this.#proposed.set(keyOf(row), row);
    for (const known of Object.values(this.#rows.known)) if (known.size > 0) known.clear();
  }

  hiddenAs({ collection, id }: RowName): 'trashed' | 'orphan' | undefined {
    return hiddenAs(this.#rows, collection, id);
  }

  /** Whether `field` is a reference of `child`, and `parentId` names a missing row in it. */
  isParentMissing(child: DescribedCollection, field: DescribedField, parentId: string): boolean {
    const reference = child.references.find((each) => each.field === field);
    return reference !== undefined && isMissing(this.#rows, reference.parent, parentId);
  }

  /** Of two checked rows with one unique value, the second gets the issue. Throws `indexNotReady`. */
  issuesOf(row: ProposedRow): RowIssue[] {
    const issues = this.referenceIssues(row);
    return issues.length > 0 ? issues : this.uniqueIssues(row);
  }

  referenceIssues(row: ProposedRow): RowIssue[] {
    return row.collection.references.flatMap((reference) => this.#referenceIssue(row, reference) ?? []);
  }

  /** For a row that a restore brings back: its parents must be shown. */
  missingParentIssues(row: ProposedRow): RowIssue[] {
    return row.collection.references.filter(isCascading).flatMap((reference) => {
      const parentId = this.#read(keyOf(row), reference.column.storedName, row);
      return isId(parentId) && isMissing(this.#rows, reference.parent, parentId) ? noRowIssue(reference, parentId) : [];
    });
  }

  /** Unlike an app's update, a request is refused for an orphan also if it leaves the reference alone. */
  #referenceIssue(row: ProposedRow, reference: DescribedReference): RowIssue | undefined {
    const { column, parent } = reference;
    const key = keyOf(row);
    const parentId = this.#read(key, column.storedName, row);
    if (!isId(parentId)) return undefined;
    const isChanged = (): boolean => registerAt(appliedIn(spaceOf(this.#host)), key, column.storedName) !== parentId;
    const cycle = formsTree(reference) && isChanged() && cycleIssue(this.#rows, reference, row.id, parentId);
    if (cycle) return cycle;
    if (!isMissing(this.#rows, parent, parentId) || !(isCascading(reference) || isChanged())) return undefined;
    if (isErased(this.#rows, parent, parentId)) return noRowIssue(reference, parentId);
    if (row.isEdit === true && !isChanged()) return undefined;
    return { field: column.name, message: `the row with the id ${parentId} is in the trash` };
  }

  /** A row that has a duplicate already may keep its value. The value of an orphan, or of a row in the trash of 0.6.0, is taken, because it may return. */
  uniqueIssues(row: ProposedRow): RowIssue[] {
    const { collection, id } = row;
    const key = keyOf(row);
    const issues: RowIssue[] = [];
    const claims: string[] = [];
    for (const [at, group] of groupsOf(collection).entries()) {
      const signature = signatureOf(group, (name) => this.#read(key, name, row));
      const before = (name: string): Value | undefined => registerAt(appliedIn(spaceOf(this.#host)), key, name);
      if (signature === undefined || (before(ID) !== undefined && signatureOf(group, before) === signature)) continue;
      const isRival = (other: string): boolean => {
        const otherKey = keyOf({ collection, id: other });
        if (other === id || !this.#rows.holds(otherKey) || !this.#rows.exists(otherKey)) return false;
        return signatureOf(group, (name) => this.#read(otherKey, name)) === signature;
      };
      const claim = `${collection.name}\0${at}\0${signature}`;
      claims.push(claim);
      const others = [this.#claims.get(claim) ?? id, ...(candidatesOf(this.#host, collection, group, signature) ?? [])];
      const rival = others.find(isRival);
      if (rival === undefined) continue;
      const names = collection.description.uniques[at]!;
      issues.push(takenIssue(names, names[0]!, hiddenAs(this.#rows, collection, rival) === 'trashed'));
    }
    if (issues.length === 0) for (const claim of claims) this.#claims.set(claim, id);
    return issues;
  }

  #read(key: string, storedName: string, row = this.#proposed.get(key)): Value | undefined {
    return row?.registers.has(storedName) ? row.registers.get(storedName) : registerAt(this.#host, key, storedName);
  }
}
