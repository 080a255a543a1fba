/**
 * References and unique values of described rows, with the meaning that src/app/collections/relations/relations.ts gives them.
 *
 *     await prepareUniques(host, tasks);
 *     const relations = new RowRelations(host, catalog);
 *     for (const row of rows) relations.propose(row);       so that a child may precede its parent
 *     const issues = rows.map((row) => relations.issuesOf(row));
 *
 * An instance keeps its answers, so use it within one synchronous step.
 *
 * A row is *described* if the member has the schema of its collection as plain data (src/core/schema/description.ts). A
 * *group* is a list of fields whose values must be unique together.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { hasCode } from '../../../../../crdts/errors/error.ts';
import { ID, isId, isTrashMark, TRASHED } from '../../../../../crdts/rows/row-layout.ts';
import type { Value } from '../../../../../crdts/encoding/value.ts';
import { indexNotReady } from '../../../../core/replica/rules/validation/reader.ts';
import type { Catalog, DescribedCollection } from '../../../../core/schema/catalog.ts';
import type { DescribedField } from '../../../../core/schema/described-field.ts';
import type { RowIssue } from '../../../../core/schema/row-input.ts';
import {
  appliedIn,
  isPurgedAt,
  type LookupSpace,
  type RecordSource,
  registerAt,
  RowLookup,
  signatureOf,
} from './lookups.ts';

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

/** `host` must be that of a store that can be written. */
export const spaceOf = (host: RecordSource): LookupSpace =>
  (host as RecordSource & { readonly context: { readonly observed: LookupSpace } }).context.observed;

const groupsOf = (collection: DescribedCollection): DescribedField[][] =>
  collection.description.uniques.map((names) => names.map((name) => collection.named(name)!));

/** Reads the unique values of a large collection in slices, so that `issuesOf` need not throw `indexNotReady`. */
export async function prepareUniques(host: RecordSource, collection: DescribedCollection): Promise<void> {
  for (const group of groupsOf(collection)) {
    const lookup = RowLookup.of(spaceOf(host), collection, group);
    while (lookup.state === 'building') await nextTurn();
  }
}

/** Its methods throw `RecordDamaged`. */
export class RowRelations {
  readonly #host: RecordSource;
  readonly #catalog: Catalog;
  readonly #isReadable: (key: string) => boolean;
  /** By key. */
  readonly #proposed = new Map<string, ProposedRow>();
  /**
   * Earlier answers by key. Each is about a row and the rows that it cascades from. It is *missing* if one of them does
   * not exist or is in the trash, *erased* if one does not exist, and *lost* if one does not exist and is not being
   * purged.
   */
  readonly #missing = new Map<string, boolean>();
  readonly #erased = new Map<string, boolean>();
  readonly #lost = new Map<string, boolean>();
  /** The ids of the checked rows, by collection, group and values. */
  readonly #claims = new Map<string, string>();

  /** A row that the caller may not read counts as present, as on a device that does not hold it. */
  constructor(host: RecordSource, catalog: Catalog, isReadable: (key: string) => boolean = () => true) {
    this.#host = host;
    this.#catalog = catalog;
    this.#isReadable = isReadable;
  }

  /** From now on the row counts as written. */
  propose(row: ProposedRow): void {
    this.#proposed.set(keyOf(row), row);
    this.#forget();
  }

  /** Reverts `propose`, for a row that is skipped. Its children need another check then. */
  withdraw(row: RowName): void {
    this.#proposed.delete(keyOf(row));
    this.#forget();
  }

  #forget(): void {
    for (const known of [this.#missing, this.#erased, this.#lost]) if (known.size > 0) known.clear();
  }

  /**
   * Says why the app hides a stored row, if it does. It is `trashed` if it or a row that it cascades from is in the trash, or
   * is being purged. It is an `orphan` if such a row does not exist.
   */
  hiddenAs(row: RowName): 'trashed' | 'orphan' | undefined {
    const key = keyOf(row);
    if (this.#isTrashed(key, row.collection)) return 'trashed';
    const missing = this.#parentsOf(key, row.collection).filter((parent) => this.#isMissing(parent));
    if (missing.length === 0) return undefined;
    return missing.some((parent) => this.#isLost(parent)) ? 'orphan' : 'trashed';
  }

  /** Whether the row that `parentId` names in a reference of `child` is absent, an orphan, or hidden by a trash. */
  isParentMissing(child: DescribedCollection, field: DescribedField, parentId: string): boolean {
    return this.#isMissing(parentKey(child, field, parentId));
  }

  /** Of two checked rows with one unique value, the second gets the issue. Throws `indexNotReady`. */
  issuesOf(row: ProposedRow): RowIssue[] {
    const issues = this.referenceIssues(row);
    return issues.length > 0 ? issues : this.#uniqueIssues(row);
  }

  referenceIssues(row: ProposedRow): RowIssue[] {
    const { collection } = row;
    const key = keyOf(row);
    const issues: RowIssue[] = [];
    for (const field of collection.fields) {
      const { name, storedName, reference } = field.description;
      const parentId = reference && this.#read(key, storedName, row);
      if (!isId(parentId)) continue;
      const parent = parentKey(collection, field, parentId);
      const isChanged = (): boolean => registerAt(appliedIn(spaceOf(this.#host)), key, storedName) !== parentId;
      const isCascading = reference?.onDelete === 'cascade';
      const isTree = isCascading && reference.collection === collection.description.name;
      if (isTree && isChanged() && this.#leadsTo(parent, (each) => each === key, new Map()))
        issues.push({ field: name, message: 'a row cannot be below itself' });
      else if (!this.#isMissing(parent) || !(isCascading || isChanged())) continue;
      else if (this.#isErased(parent)) issues.push({ field: name, message: `there is no row with the id ${parentId}` });
      else if (row.isEdit !== true || isChanged())
        issues.push({ field: name, message: `the row with the id ${parentId} is in the trash` });
    }
    return issues;
  }

  /** Returns the ids of the stored rows that may have these values, or undefined if there are too many rows. Throws `indexNotReady`. */
  candidates(
    collection: DescribedCollection,
    fields: readonly DescribedField[],
    signature: string,
  ): Iterable<string> | undefined {
    const lookup = RowLookup.of(spaceOf(this.#host), collection, fields);
    if (lookup.state === 'too large') return undefined;
    if (lookup.state !== 'ready') throw indexNotReady();
    return lookup.candidates(signature);
  }

  /** A row that has a duplicate already may keep its value. The value of an orphan or a trashed row is taken, because it may return. */
  #uniqueIssues(row: ProposedRow): RowIssue[] {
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
        if (other === id || !this.#isReadable(otherKey) || !this.#exists(otherKey)) return false;
        return signatureOf(group, (name) => this.#read(otherKey, name)) === signature;
      };
      const claim = `${collection.name}\0${at}\0${signature}`;
      claims.push(claim);
      const others = [this.#claims.get(claim) ?? id, ...(this.candidates(collection, group, signature) ?? [])];
      const rival = others.find(isRival);
      if (rival === undefined) continue;
      const claimant = this.hiddenAs({ collection, id: rival }) === 'trashed' ? 'a row in the trash' : 'another row';
      const names = group.map(({ description }) => description.name);
      const message = `${claimant} has ${names.length === 1 ? 'this value' : `the same ${names.join(' and ')}`}`;
      issues.push({ field: names[0]!, message });
    }
    if (issues.length === 0) for (const claim of claims) this.#claims.set(claim, id);
    return issues;
  }

  #read(key: string, storedName: string, row = this.#proposed.get(key)): Value | undefined {
    return row?.registers.has(storedName) ? row.registers.get(storedName) : registerAt(this.#host, key, storedName);
  }

  /** A corrupt record is never mistaken for a deleted one. */
  #exists(key: string): boolean {
    return this.#proposed.has(key) || ifDamaged(true, () => registerAt(this.#host, key, ID) !== undefined);
  }

  #isTrashed(key: string, collection = this.#catalog.collectionAt(key)): boolean {
    return collection?.description.trash !== undefined && ifDamaged(false, () => isTrashMark(this.#read(key, TRASHED)));
  }

  #isMissing(key: string): boolean {
    return this.#reaches(key, this.#missing, (each) => !this.#exists(each) || this.#isTrashed(each));
  }

  #isErased(key: string): boolean {
    return this.#reaches(key, this.#erased, (each) => !this.#exists(each));
  }

  #isLost(key: string): boolean {
    const isPurged = (each: string): boolean => ifDamaged(true, () => isPurgedAt(this.#host, each));
    return this.#reaches(key, this.#lost, (each) => !this.#exists(each) && !isPurged(each));
  }

  /** Like `#leadsTo`, for the rows that the caller may read. */
  #reaches(key: string, known: Map<string, boolean>, isGoal: (key: string) => boolean): boolean {
    return known.get(key) ?? this.#leadsTo(key, (each) => this.#isReadable(each) && isGoal(each), known);
  }

  /** Whether cascading references lead from `start` to a goal. It adds to the `known` answers, and survives cycles. */
  #leadsTo(start: string, isGoal: (key: string) => boolean, known: Map<string, boolean>): boolean {
    const childOf = new Map<string, string | undefined>([[start, undefined]]);
    for (const key of childOf.keys()) {
      if (known.get(key) ?? isGoal(key)) {
        for (let each: string | undefined = key; each !== undefined; each = childOf.get(each)) known.set(each, true);
        return true;
      }
      if (known.has(key) || !this.#isReadable(key)) continue;
      for (const parent of this.#parentsOf(key)) if (!childOf.has(parent)) childOf.set(parent, key);
    }
    for (const key of childOf.keys()) known.set(key, false);
    return false;
  }

  /** Returns the keys that the row's cascading references name. */
  #parentsOf(key: string, collection = this.#catalog.collectionAt(key)): string[] {
    if (collection === undefined) return [];
    return collection.fields.flatMap((field) => {
      const { reference, storedName } = field.description;
      const id = reference?.onDelete === 'cascade' ? this.#read(key, storedName) : undefined;
      return isId(id) ? [parentKey(collection, field, id)] : [];
    });
  }
}

function ifDamaged(answer: boolean, test: () => boolean): boolean {
  try {
    return test();
  } catch (error) {
    if (hasCode(error, ['RecordDamaged'])) return answer;
    throw error;
  }
}

const parentKey = ({ under }: DescribedCollection, { description }: DescribedField, id: string): string =>
  `${under}${description.reference!.collection}/${id}`;
