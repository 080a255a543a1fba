/**
 * Decides what one row of an imported file changes, and writes that.
 *
 * Invariant: a value that the app shows already gets no edit. So an import can be repeated, and importing an export
 * does not overwrite the values that only a newer version of the app can read.
 *
 * A *shown* value is what the app reads. It differs from the *stored form* if the app transforms the field
 * (shown-values.ts). `leftovers` are the records that remain of a deleted row (stored-row.ts).
 */
import { hasCode } from '../../../../../crdts/errors/error.ts';
import type { Host } from '../../../../../crdts/handles/host.ts';
import { keyPrefixOf, type Path } from '../../../../../crdts/encoding/path.ts';
import type { Edit } from '../../../../../crdts/records/records.ts';
import {
  editOf,
  ID,
  ID_SUFFIX,
  ORDER_SUFFIX,
  type RecordEdit,
  suffixOf,
  TRASHED,
} from '../../../../../crdts/rows/row-layout.ts';
import { StockHandle } from '../../../../../crdts/stocks/stock.ts';
import { editsOfNewStock } from '../../../../../crdts/stocks/stock-records.ts';
import { setRegister } from '../../../../../crdts/types/register.ts';
import type { Value } from '../../../../../crdts/encoding/value.ts';
import type { DescribedCollection } from '../../../../core/schema/catalog.ts';
import type { DescribedField } from '../../../../core/schema/described-field.ts';
import { lackingFields, type RowIssue, varyingDefaults } from '../../../../core/schema/row-input.ts';
import { STORED_SUFFIX } from '../../../text/collection-file.ts';
import { takenIdIssue } from '../rows/check.ts';
import type { ProposedRow } from '../rows/relations.ts';
import { hasTwoForms } from './columns.ts';
import { elementsByText, inputOf, isSameValue, shownValue } from './shown-values.ts';
import { StoredRow } from './stored-row.ts';
import { overLeftovers } from '../../../../../crdts/rows/leftovers.ts';
import { importedAdditions } from '../../../../../crdts/rows/imported-counter.ts';
import { unclaimedIn } from '../../../../core/replica/outcomes/lost-rows.ts';
import { deletionsBelow, deletionsHiding, areRestorable } from '../../../../core/schema/deleting.ts';
import { deleteSourceOf, type ReadingHost } from '../../../rows/cascade.ts';
import { editedFlagOf } from '../../../../core/schema/row-changes.ts';
import { randomNumber } from '../../../../platform/system/row-ids.ts';

export interface GivenRow {
  readonly id: string;
  /** By the name of the column. An empty cell is undefined. */
  readonly cells: Map<string, Value | undefined>;
}

export type EmptyCells = 'keep' | 'clear';

const LIMIT_CODES = ['InvalidAmount', 'InvalidValue', 'PathTooLong', 'ValueTooDeep', 'ValueTooLarge'] as const;

export class RowPlan implements ProposedRow {
  readonly collection: DescribedCollection;
  readonly id: string;
  readonly stored: StoredRow;
  readonly registers = new Map<string, Value | undefined>();
  readonly issues: RowIssue[] = [];
  keptStocks = 0;
  keptValues = 0;
  readonly #host: Host<unknown>;
  readonly #edits: Edit[] = [];
  readonly #newStocks = new Map<Path, number>();

  /** Writes nothing. Throws `PathTooLong`, `RecordDamaged`. */
  constructor(
    host: Host<unknown> & ReadingHost,
    collection: DescribedCollection,
    { id, cells }: GivenRow,
    empty: EmptyCells,
  ) {
    this.#host = host;
    this.collection = collection;
    this.id = id;
    this.stored = new StoredRow(host, collection, id);
    const taken = takenIdIssue(host, `${collection.name}/${id}`, collection.description.trash !== undefined);
    if (taken !== undefined) this.issues.push(taken);
    else if (this.stored.state !== 'present' && hasChildrenInTrash(host, keyPrefixOf(this.stored.map)))
      this.issues.push({
        field: ID,
        message: 'this row is in the trash with its children or files. Restore or purge it first',
      });
    if (this.stored.state === 'leftovers') {
      for (const { description } of collection.fields) this.registers.set(description.storedName, undefined);
      this.registers.set(TRASHED, undefined);
    }
    for (const field of collection.fields) {
      try {
        this.#planField(field, cells, empty);
      } catch (error) {
        if (!hasCode(error, LIMIT_CODES)) throw error;
        this.issues.push({ field: field.description.name, message: (error as Error).message.replace(/\.$/, '') });
      }
    }
    if (this.issues.length === 0) this.#complete();
  }

  get outcome(): 'created' | 'updated' | 'unchanged' {
    if (this.stored.state !== 'present') return 'created';
    return this.#edits.length + this.#newStocks.size > 0 ? 'updated' : 'unchanged';
  }

  /** Reads a register as it will be stored. */
  register(storedName: string): Value | undefined {
    return this.registers.has(storedName) ? this.registers.get(storedName) : this.stored.register(storedName);
  }

  /** Call inside a batch. `position` is for a new row of an ordered collection. */
  write(host: Host<unknown>, position: string | undefined): void {
    const { map, state } = this.stored;
    if (this.outcome === 'unchanged') return;
    const mark = state === 'present' ? editedFlagOf(map) : setRegister(map + ID_SUFFIX, this.id, 0);
    const edits = [mark, ...this.#edits];
    if (position !== undefined) edits.push({ ...setRegister(map + ORDER_SUFFIX, position, 0), origin: 'default' });
    host.write(state === 'leftovers' ? overLeftovers(host, map, edits, unclaimedIn(host, map)) : edits);
    for (const [path, amount] of this.#newStocks) {
      if (state !== 'present') host.write(editsOfNewStock(host, path, randomNumber()));
      new StockHandle(host, path).add(amount);
    }
  }

  #planField(field: DescribedField, cells: GivenRow['cells'], empty: EmptyCells): void {
    const { name, type } = field.description;
    if (!cells.has(name) && !cells.has(name + STORED_SUFFIX)) return;
    const shown = cells.get(name);
    const storedForm = hasTwoForms(field) ? cells.get(name + STORED_SUFFIX) : undefined;
    const before = this.stored.value(field);
    const isShown = (value: Value | undefined): boolean => isSameValue(field, value, shownValue(field, before));
    if (shown === undefined && storedForm === undefined) {
      // A stock cannot be cleared, and an empty cell is not a count of 0.
      if (type === 'stock' || before === undefined || isShown(shownValue(field, undefined))) return;
      if (empty === 'clear') this.#change(field, before, clearedValue(field));
      else this.keptValues++;
      return;
    }
    const knowsShown = field.hasCode || !hasTwoForms(field);
    const isCurrent = this.stored.state === 'present' && knowsShown && isShown(shown);
    if (isCurrent && storedForm === undefined) return;
    const { value, issue } = inputOf(field, shown, storedForm);
    if (issue !== undefined) this.issues.push({ field: name, message: issue });
    else if (!isCurrent && !isSameValue(field, value, before)) this.#change(field, before, value);
  }

  #change(field: DescribedField, before: Value | undefined, value: Value | undefined): void {
    const { storedName, type } = field.description;
    if (type === 'register') this.registers.set(storedName, value);
    const path = this.stored.map + suffixOf(storedName, type);
    if (type === 'counter') {
      const difference = BigInt((value ?? 0) as number) - BigInt((before ?? 0) as number);
      if (difference !== 0n) this.#edits.push(...importedAdditions(path, this.#host.entries(path), difference));
    } else if (type !== 'stock') for (const edit of editsBetween(field, before, value)) this.#add(edit);
    // Setting the amount of a stock would offer the items that were sold meanwhile.
    else if (before !== undefined) this.keptStocks++;
    else if (Number.isSafeInteger(value)) this.#newStocks.set(path, Number(value));
    else this.issues.push({ field: field.description.name, message: 'expected a whole number below 2^53' });
  }

  #complete(): void {
    const valueOf = ({ description }: DescribedField): Value | undefined => this.register(description.storedName);
    this.issues.push(...lackingFields(this.collection, valueOf));
    // A cleared default such as the current time would otherwise differ at each read.
    const isSettled = (field: DescribedField): boolean =>
      valueOf(field) !== undefined ||
      (this.stored.state === 'present' && !this.registers.has(field.description.storedName));
    for (const { field, value } of varyingDefaults(this.collection, isSettled)) {
      const { storedName } = field.description;
      this.registers.set(storedName, value);
      this.#add({ field: storedName, type: 'register', op: 'set', value: value as Value, isDefault: true });
    }
  }

  #add(edit: RecordEdit): void {
    this.#edits.push(editOf(this.stored.map, edit));
  }
}

/** A new row with its id would keep a restore from bringing those back, and no file can replace them. */
function hasChildrenInTrash(host: ReadingHost, key: Path): boolean {
  const deletions = deletionsHiding(host, key);
  return (
    areRestorable(deletions) && deletions.some(({ id }) => deletionsBelow(deleteSourceOf(host), key, id).length > 0)
  );
}

/** Returns what an emptied field stores. As in the app, a value keeps a backfill from filling the field again. */
function clearedValue(field: DescribedField): Value | undefined {
  const { type, shows, isPartial, isClearable, defaultValue, hasVaryingDefault } = field.description;
  // `#complete` computes a varying default.
  if (type !== 'register' || hasVaryingDefault) return undefined;
  if (isClearable) return null;
  if (defaultValue === undefined) return undefined;
  if (field.hasCode) return field.storedDefault();
  // The description has the default as it is shown, which need not be a valid input.
  const isInput = shows === undefined && !isPartial && field.toShown(defaultValue).issue === undefined;
  return isInput ? defaultValue : undefined;
}

function editsBetween(described: DescribedField, before: Value | undefined, after: Value | undefined): RecordEdit[] {
  const { storedName: field, type } = described.description;
  if (type === 'register')
    return [after === undefined ? { field, type, op: 'delete' } : { field, type, op: 'set', value: after }];
  const held = elementsByText((before ?? []) as Value[]);
  const wanted = elementsByText((after ?? []) as Value[]);
  // An element that this version of the app does not show may be that of a newer one.
  const removed = [...held].filter(([text, value]) => !wanted.has(text) && !described.toShown(value).issue);
  const added = [...wanted].filter(([text]) => !held.has(text));
  return [
    ...removed.map(([, value]) => ({ field, type: 'set', op: 'remove', value }) as const),
    ...added.map(([, value]) => ({ field, type: 'set', op: 'add', value }) as const),
  ];
}
