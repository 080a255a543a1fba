/**
 * The one way in which requests write keys. A collection is *described* if the app has published its schema
 * (src/api/http/data/rows/values.ts, which also defines *stored name*, *issue* and *warning*). Under such a collection,
 * the writer takes names and types from the description, and confirms a row only if the app will show it. Any other key
 * is written as it is given.
 *
 * Each method *plans* an operation, and returns the function that writes it. A single request plans, checks and then
 * writes (`alone`). A batch plans and writes each operation in turn, and checks at its end (`finishBatch`).
 *
 * Write rules are asked before `InvalidRow` is thrown. So their refusals keep the code `WriteRefused`.
 */
import { type HearsayError, hasCode } from '../../../../crdts/errors/error.ts';
import type { Place } from '../../../../crdts/handles/handles.ts';
import { fieldPrefix, keyPrefix, nameAt } from '../../../../crdts/encoding/path.ts';
import { ID, ORDER, TRASHED } from '../../../../crdts/rows/row-layout.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import { holdsAll } from '../../../core/cluster/prefixes.ts';
import type { Catalog, DescribedCollection } from '../../../core/schema/catalog.ts';
import type { DescribedField } from '../../../core/schema/described-field.ts';
import {
  fieldFor,
  fieldInput,
  formOfName,
  issuesOfId,
  type RowIssue,
  valueInput,
} from '../../../core/schema/row-input.ts';
import type { BatchingHost, Writes } from '../../types/hosts.ts';
import type { ApiPlaces, BatchingPlaces } from '../../types/api-store.ts';
import { fromAnswer, fromJson, toJson } from '../json.ts';
import { invalidRequest } from '../request.ts';
import type { Body, Call } from '../route.ts';
import { checkKey, mayRead, mayWrite } from '../server/callers.ts';
import { type Fields, isFields, thingsAt } from './assignment.ts';
import { catalogForWrites } from './catalog.ts';
import { ColumnTypes } from './column-types.ts';
import type { AskedType } from './kinds.ts';
import { endOfOrder } from './order-end.ts';
import { checkPut, isBlindPut, type Put, putValue } from './put.ts';
import { childPurger, type DeleteScope, deleteSourceOf, editsOfRowDelete, writeSlices } from '../../rows/cascade.ts';
import { CheckedRow, checkRows, takenIdIssue, WARNINGS_MAX } from './rows/check.ts';
import { RowRelations } from './rows/relations.ts';
import { spaceOf } from '../../rows/lookups.ts';
import { describedEdits, describedObject, describedValue, type RowTarget } from './rows/values.ts';
import { type RowWrite, splitRowKey } from './rows/writing.ts';
import { type Address, operate, placeAt, remove } from './values.ts';
import { type Described, fieldsOf, firstPosition, putMap, unchangedAt } from './whole-map.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import {
  areRestorable,
  deletionsHiding,
  editsOfPurge,
  editsOfRestore,
  notInTrash,
  hasBeenRow,
} from '../../../core/schema/deleting.ts';
import { existsAt, isMarkedAt, isRestorableAt, isRowAt } from '../../../core/schema/row-records.ts';
import { isMarkPath } from '../../../../crdts/deletes/mark-path.ts';
import type { Edit } from '../../../../crdts/records/records.ts';

/**
 * The errors of a check. A retry with the same idempotency key must get the result of its first attempt instead,
 * whatever has changed since. The routes see to that, with `orEarlierAttempt` or a `Refusal`.
 */
export const CHECK_CODES = ['InvalidRow', 'WriteRefused'];

export interface Change {
  readonly written: Writes;
  readonly type: AskedType | undefined;
  /** Where it has written. A field has its stored name here. */
  readonly place: Place<Writes>;
  /** It has deleted a row, which is now in the trash. */
  readonly isTrashed?: boolean;
}

/** The type with which a write reaches the field of a row. */
const typeInRow = ({ fields }: Address, type: AskedType | undefined): AskedType | undefined =>
  fields.length > 1 ? 'map' : type;

/** Lives for one attempt of a request, which is one synchronous step. */
export class Writer {
  readonly places: ApiPlaces;
  readonly host: BatchingHost;
  /** In a batch: the index of the operation that is planned. */
  operation: number | undefined;
  /** In a batch: the keys of the rows that it deletes. */
  deletedRows: ReadonlySet<string> = new Set();
  readonly #call: Call;
  readonly #viewHost: BatchingHost;
  #knownCatalog: Catalog | undefined;
  #childPurger: ReturnType<typeof childPurger> | undefined;
  /** By key. */
  readonly #rows = new Map<string, CheckedRow>();
  /** By collection. */
  readonly #guesses = new Map<string, ColumnTypes>();
  /** By collection: the last position that this request has written. */
  readonly #lastPositions = new Map<string, string>();
  readonly #warnings = new Set<string>();

  /** `view` is the request's, if `places` adds a limit to it. */
  constructor(call: Call, places: BatchingPlaces, view = places) {
    this.places = places;
    this.host = hostOf(places);
    this.#viewHost = hostOf(view);
    this.#call = call;
  }

  get #catalog(): Catalog {
    this.#knownCatalog ??= catalogForWrites(this.#call);
    return this.#knownCatalog;
  }

  /** Most keys without rows have no slash, and their writes do not read the schema. */
  #collectionAt(key: string): DescribedCollection | undefined {
    return key.includes('/') ? this.#catalog.collectionAt(key) : undefined;
  }

  // ---------------------------------------------------------------- checking

  /** Checks the one planned operation, and writes it. Throws `InvalidRow`, `indexNotReady`, and as `write`. */
  alone<Result>(write: () => Result): Result {
    try {
      this.#check();
    } catch (error) {
      if (!hasCode(error, ['InvalidRow'])) throw error;
      void this.host.batch(() => {
        write();
        this.#askRules(error);
        throw error;
      });
      throw error;
    }
    return write();
  }

  /** Call inside the batch, after its last operation. Throws like `alone`. */
  finishBatch(): void {
    try {
      this.#check();
    } catch (error) {
      if (hasCode(error, ['InvalidRow'])) this.#askRules(error);
      throw error;
    }
  }

  /** A rule's reason is for the app's users, and may not name the field that a script has to correct. */
  #askRules({ facts }: HearsayError): void {
    const { field, message } = (facts['issues'] as readonly RowIssue[])[0]!;
    try {
      this.host.askRules();
    } catch (error) {
      const isOfRow = hasCode(error, ['WriteRefused']) && error.facts['key'] === facts['key'];
      if (isOfRow && !error.message.includes(message.split('. ')[0]!))
        error.message += ` Check the field ${field}: ${message}.`;
      throw error;
    }
  }

  /** For the response, after the write has been awaited. */
  get warningsField(): { readonly warnings?: readonly string[] } {
    return this.#warnings.size === 0 ? {} : { warnings: [...this.#warnings].slice(0, WARNINGS_MAX) };
  }

  #check(): void {
    if (this.#rows.size === 0) return;
    const { isHint, caller } = this.#call;
    const relations = isHint ? undefined : new RowRelations(this.host, (key) => mayRead(caller, key));
    for (const warning of checkRows([...this.#rows.values()], relations)) this.#warnings.add(warning);
  }

  // ---------------------------------------------------------------- planning

  put(address: Address, put: Put): () => Change {
    checkPut(put);
    const { key, fields } = address;
    const types = (put.body['types'] ?? {}) as Readonly<Record<string, string>>;
    this.#noteTypes(key, fields.length === 0 ? Object.keys(types) : []);
    const target = this.#targetAt(key);
    if (target === undefined) return this.#putAsGiven(address, put);
    const given = fromAnswer(put.body['value']);
    if (fields.length > 0) return this.#putField(target, address, put, given);
    if (put.type === 'map' && isFields(given)) {
      const mode = this.#call.isHint ? 'hint' : put.isMerged ? 'merge' : 'replace';
      const isNew = !target.row.exists;
      const described = describedObject(target, fieldsOf(given), { types, mode });
      const position = isNew && target.row.exists && !(ORDER in given) ? this.#append(target.row) : undefined;
      return this.#putAsGiven(address, put, { ...described, position });
    }
    // A plain value under the collection's prefix, such as `tasks/last-sync`, is no attempt to write a row.
    const isMeantAsRow = (put.type ?? 'register') === 'register' && (isFields(given) || target.row.exists);
    if (isMeantAsRow && unchangedAt(this.places.key(key), put.type, put.body) === undefined) noteRegisterAsRow(target);
    return this.#putAsGiven(address, put);
  }

  #putAsGiven(address: Address, put: Put, described?: Described): () => Change {
    const place = placeAt(this.places, address);
    const typing = { columns: this.#guessesAt(address.key), described };
    return () => ({ place, ...putValue(place, put, this.#call.isHint === true, typing) });
  }

  #putField(target: RowTarget, address: Address, put: Put, given: Value): () => Change {
    const { key, fields } = address;
    const name = fields[0]!;
    // A read gives a stock as a number, with the type `map`.
    const asked = typeInRow(address, put.type === 'map' && typeof given === 'number' ? 'stock' : put.type);
    const field = this.#fieldToWrite(target, name, asked);
    const withValue = (value: Value): Put => ({
      ...put,
      type: 'register',
      body: { ...put.body, value: toJson(value) },
    });
    if (name === ID && (asked ?? 'register') === 'register') {
      // A position would outlive an id that expires.
      const lacksPosition = !target.row.exists && target.row.read(ORDER) === undefined;
      const position = lacksPosition && !put.body['ttlMs'] ? this.#append(target.row) : undefined;
      const putId = this.#putAsGiven(address, withValue(idOf(target, given)));
      return position === undefined ? putId : () => this.#withPosition(target, position, putId);
    }
    if (name === TRASHED && (asked ?? 'register') === 'register') target.row.registers.set(TRASHED, given);
    if (field === undefined) return this.#putAsGiven(address, put);
    const { storedName, type } = field.description;
    const stored = { key, fields: [storedName] };
    const place = placeAt(this.places, stored);
    const value = describedValue(target, name, field, given);
    if (value === undefined) return () => ({ place, type, written: remove(place, type) });
    if (type === 'register') return this.#putAsGiven(stored, withValue(value));
    if (target.row.issues.length > 0) return this.#putAsGiven(stored, put);
    const described = { fields: { [storedName]: value }, declared: new Map([[storedName, type]]) };
    const typing = { columns: this.#guessesAt(key), described };
    return () => ({ place, type, written: putMap(this.places.key(key), put.body, true, typing) });
  }

  #withPosition({ place }: RowTarget, position: string, write: () => Change): Change {
    let change: Change | undefined;
    const written = this.host.batch(() => {
      change = write();
      void this.host.write([firstPosition(place.map().path, position, 0)]);
    });
    return { ...change!, written };
  }

  /** Returns the position for a new row, unless it has no manual order or is a guest copy. Throws `indexNotReady`. */
  #append({ collection: { name, description } }: CheckedRow): string | undefined {
    if (!description.isOrdered || this.#call.isHint) return undefined;
    this.#notePosition(name, endOfOrder(spaceOf(this.host), name));
    const position = this.host.positions!.between(this.#lastPositions.get(name) ?? null, null);
    this.#notePosition(name, position);
    return position;
  }

  #notePosition(collection: string, position: string): void {
    if (position > (this.#lastPositions.get(collection) ?? '')) this.#lastPositions.set(collection, position);
  }

  operate(address: Address, type: AskedType, body: Body): () => Change {
    const { key, fields } = address;
    const [name] = fields;
    this.#noteTypes(key, fields.slice(0, 1));
    const planned = (at: Address, operation: Body): (() => Change) => {
      const place = placeAt(this.places, at);
      return () => ({ place, type, written: operate(place, type, operation) });
    };
    const target = name === undefined ? undefined : this.#targetAt(key);
    if (target === undefined || name === undefined) return planned(address, body);
    const isRemoval = body['op'] === 'remove' || body['op'] === 'take';
    const asked = typeInRow(address, type);
    const field = isRemoval
      ? fieldFor(target.row.collection, name, asked).field
      : this.#fieldToWrite(target, name, asked);
    if (field === undefined) return planned(address, body);
    const stored = { key, fields: [field.description.storedName] };
    if (type !== 'set' || body['value'] === undefined) return planned(stored, body);
    const given = fromJson(body['value']);
    // An invalid element must stay removable.
    if (isRemoval && placeAt(this.places, stored).set().has(given)) return planned(stored, body);
    const { value = given, issue } = valueInput(field, given, formOfName(field, name));
    if (issue !== undefined && !isRemoval) target.row.issues.push({ field: name, message: issue });
    return planned(stored, { ...body, value: toJson(value) });
  }

  remove(address: Address, asked: AskedType | undefined): () => Change {
    const stored = this.addressToRemove(address);
    const { key, fields } = stored;
    // A name in the app means one type. Another field may keep its value under the same stored name.
    const renamed = stored === address ? undefined : this.#collectionAt(key)?.named(address.fields[0]!);
    const type = asked ?? renamed?.description.type;
    const isWhole = fields.length === 0 && (type ?? 'map') === 'map';
    if (isWhole && this.#knownAt(key) !== undefined && isRowAt(this.host, key)) return this.deleteRow(address, type);
    if (isWhole) this.#rows.delete(key);
    const row = fields.length === 1 && (type ?? 'register') === 'register' ? this.#rowAt(key) : undefined;
    if (row?.exists || row?.registers.has(fields[0]!)) row.registers.set(fields[0]!, undefined);
    const place = placeAt(this.places, stored);
    return () => ({ place, type, written: remove(place, type) });
  }

  /**
   * Returns the address with the field's stored name. If the row also stores something under the field's name in the
   * app, as an earlier version of the app may have, the address stays as it is, so that this value is removed first.
   */
  addressToRemove(address: Address): Address {
    const { key, fields } = address;
    const collection = fields.length === 1 ? this.#collectionAt(key) : undefined;
    const storedName = collection && fieldFor(collection, fields[0]!).field?.description.storedName;
    if (storedName === undefined || storedName === fields[0]) return address;
    const isStored = thingsAt(this.host, fieldPrefix(this.places.key(key).map().path, fields[0]!)).length > 0;
    return isStored ? address : { key, fields: [storedName] };
  }

  // ---------------------------------------------------------------- deleted rows

  /** Unlike the checks of values, a delete also follows the collections that the member's program uses, and the caller's `outline`. */
  #catalogs(outline?: Catalog): Catalog[] {
    return [this.#catalog, this.host.context?.trash?.catalog ?? [], outline ?? []].flat();
  }

  #knownAt(key: string, outline?: Catalog): DescribedCollection | undefined {
    return key.includes('/') ? this.#catalogs(outline).flatMap((each) => each.collectionAt(key) ?? [])[0] : undefined;
  }

  readonly #mayWrite = (key: string): boolean => mayWrite(this.#call.caller, key);

  /** With `isStrict`, a child that the caller may read but not write fails the delete. */
  #scope(root: string, outline: Catalog | undefined, isStrict = false): DeleteScope {
    const { caller } = this.#call;
    const onSearch = (collection: string, keys: readonly string[]): void => {
      const left = keys.find((key) => mayRead(caller, key) && !mayWrite(caller, key));
      if (left !== undefined && isStrict) checkKey(caller, left, true);
      // The warning must not depend on rows that the caller may not read. With an outline, it could search their fields.
      if (left !== undefined || !holdsAll(caller.prefixes, [`${collection}/`]))
        this.#warnings.add(`${root}: rows of ${collection} that the caller may not write keep their references`);
    };
    return { host: this.host, catalogs: this.#catalogs(outline), mayWrite: this.#mayWrite, onSearch };
  }

  #writeDelete(root: string, edits: readonly Edit[]): Writes {
    return writeSlices(this.#viewHost, edits, ({ message }) =>
      this.#warnings.add(`${root}: some of its children were refused, and stay as orphans (${message})`),
    );
  }

  /** Deletes a row as its collection does, with as much of the cascade as is known. Throws `InvalidRequest`, `indexNotReady`. */
  deleteRow({ key, fields }: Address, type: AskedType | undefined, outline?: Catalog, isStrict = false): () => Change {
    if (fields.length > 0 || (type ?? 'map') !== 'map')
      throw invalidRequest("'row' and 'cascade' delete a whole row. Omit the field and the type.");
    const place = this.places.key(key);
    // No key without a slash can have a mark.
    if (key.lastIndexOf('/') < 1 || !hasBeenRow(this.host, keyPrefix(key)))
      return () => ({ place, type, written: remove(place, 'map') });
    const edits = editsOfRowDelete(this.#scope(key, outline, isStrict), key);
    return () => {
      const written = this.#writeDelete(key, edits);
      // What the batch has written to these rows is hidden now, also a cleared reference.
      for (const each of markedKeysOf(edits).filter((one) => this.#rows.has(one))) {
        if (existsAt(this.host, each)) this.#rows.get(each)!.registers.clear();
        else this.#rows.delete(each);
      }
      return { place, type, written, isTrashed: edits.length > 0 };
    };
  }

  /** Like `deleteRow`, but throws `InvalidRequest` if the collection is unknown, and `NotPermitted` for a child that is read-only. */
  cascade(address: Address, type: AskedType | undefined, outline?: Catalog): () => Change {
    if (address.fields.length > 0 || this.#knownAt(address.key, outline) !== undefined)
      return this.deleteRow(address, type, outline, true);
    throw invalidRequest(
      `'cascade' needs a row of a collection, but the node knows none for ${JSON.stringify(address.key)}. See "hearsay schema".`,
    );
  }

  /**
   * Whether this is a clearing reference to a row that the batch deletes. A client of 0.6.0 removes those first, and a restore
   * could not bring them back.
   */
  isClearedByDelete({ key, fields }: Address, parentId: unknown): boolean {
    const references = this.deletedRows.size > 0 && fields.length === 1 ? this.#knownAt(key)?.references : undefined;
    const reference = references?.find(({ column }) => column.storedName === fields[0]);
    const parent = `${reference?.parent.name}/${String(parentId)}`;
    return reference?.onDelete === 'clear' && this.deletedRows.has(parent) && existsAt(this.host, parent);
  }

  /** Whether the row is in the trash of 0.6.0. Only a collection with the option `trash` had one. */
  #isInOldTrash(key: string): boolean {
    const collection = this.#knownAt(key);
    return (collection === undefined || collection.trash !== undefined) && isMarkedAt(this.host, key);
  }

  /** Unlike the plans, this and `purge` write at once. They must run inside a batch. Throws `NotFound`. */
  restore(key: string): void {
    const { host } = this;
    const deletions = deletionsHiding(host, keyPrefix(key));
    const isOld = this.#isInOldTrash(key);
    if (!isOld && existsAt(host, key)) return;
    if (!(isOld ? isRestorableAt(host, key) : areRestorable(deletions))) throw notInTrash(...splitRowKey(key));
    // Members restore the children that the caller may not write.
    const edits = editsOfRestore(deleteSourceOf(host), keyPrefix(key), deletions).filter(({ path }) =>
      this.#mayWrite(nameAt(path, 0)),
    );
    const absent = new Set([key, ...markedKeysOf(edits).filter((each) => !existsAt(host, each))]);
    void writeSlices(this.#viewHost, edits);
    for (const each of absent) {
      const row = existsAt(host, each) ? this.#rowAt(each) : undefined;
      row?.registers.delete(TRASHED);
      if (row !== undefined) row.restored = isOld ? 'old' : each === key ? 'root' : 'child';
    }
  }

  purge(key: string, force: boolean, outline?: Catalog): void {
    if (!this.#isInOldTrash(key)) {
      const later = force
        ? (this.#childPurger ??= childPurger(this.host, this.#mayWrite))(key, this.#catalogs(outline))
        : [];
      const warn = ({ message }: Error): unknown =>
        this.#warnings.add(`${key}: some children that were deleted before it stay in the trash (${message})`);
      return void writeSlices(
        this.#viewHost,
        editsOfPurge(deleteSourceOf(this.host), keyPrefix(key), force),
        warn,
        later,
      );
    }
    this.#rows.delete(key);
    void this.#writeDelete(key, editsOfRowDelete(this.#scope(key, outline), key, force ? 'erasing' : 'final'));
  }

  // ---------------------------------------------------------------- rows and registers

  /** Plans an insert or update, and returns it as the caller must write it. */
  row(write: RowWrite): RowWrite {
    const key = `${write.collection}/${write.id}`;
    for (const { field, type } of write.edits) if (type !== 'register') this.#noteTypes(key, [field]);
    const row = this.#rowAt(key);
    if (row === undefined) return write;
    for (const { position } of write.positions) this.#notePosition(write.collection, position);
    const lacksPosition = write.isInsert && !write.positions.some(({ id }) => id === write.id);
    const position = lacksPosition ? this.#append(row) : undefined;
    const own = position === undefined ? [] : [{ id: write.id, position, isDefault: true }];
    return describedEdits(row, { ...write, positions: [...write.positions, ...own] });
  }

  /** Plans the resolution of a register, and returns what the caller must write. An undefined value removes it. */
  register(address: Address, given: Value): { readonly address: Address; readonly value: Value | undefined } {
    const { key, fields } = address;
    const [name] = fields;
    const target = this.#targetAt(key);
    if (target !== undefined && name === undefined && (isFields(given) || target.row.exists)) noteRegisterAsRow(target);
    if (target === undefined || name === undefined) return { address, value: given };
    const field = this.#fieldToWrite(target, name, typeInRow(address, 'register'));
    if (field === undefined)
      return { address, value: name === ID && fields.length === 1 ? idOf(target, given) : given };
    return {
      address: { key, fields: [field.description.storedName] },
      value: describedValue(target, name, field, given),
    };
  }

  /** Plans keeping one of a register's concurrent values. Another version of the app may have written it. */
  keep({ key, fields }: Address, value: Value): void {
    const row = fields.length === 1 ? this.#rowAt(key) : undefined;
    if (row === undefined) return;
    const name = fields[0]!;
    row.noteFieldWrite();
    row.registers.set(name, value);
    const message = fieldFor(row.collection, name, 'register').field?.toShown(value).issue;
    if (message !== undefined) row.warnings.push({ field: name, message });
  }

  /** Returns undefined unless the key is that of a described row. */
  #targetAt(key: string): RowTarget | undefined {
    const row = this.#rowAt(key);
    return row && { row, host: this.host, place: this.places.key(key) };
  }

  #rowAt(key: string): CheckedRow | undefined {
    const collection = this.#collectionAt(key);
    if (collection === undefined) return undefined;
    const row = this.#rows.get(key) ?? new CheckedRow(this.host, collection, key);
    this.#rows.set(key, row);
    if (row.issues.length === 0) row.operation = this.operation;
    return row;
  }

  #fieldToWrite({ row }: RowTarget, name: string, type: AskedType | undefined): DescribedField | undefined {
    const { field, issue } = fieldFor(row.collection, name, type);
    if (issue !== undefined) row.issues.push({ field: name, message: issue });
    else if (field === undefined) row.noteUnknownField(name);
    row.noteFieldWrite();
    return field;
  }

  #guessesAt(key: string): ColumnTypes {
    const collection = key.slice(0, key.lastIndexOf('/') + 1);
    if (!this.#guesses.has(collection)) this.#guesses.set(collection, new ColumnTypes(this.host));
    return this.#guesses.get(collection)!;
  }

  #noteTypes(key: string, fields: readonly string[]): void {
    for (const field of fields) this.#guessesAt(key).noteWritten(key, field);
  }
}

const markedKeysOf = (edits: readonly Edit[]): string[] =>
  edits.filter(({ path }) => isMarkPath(path)).map(({ path }) => nameAt(path, 0));

function noteRegisterAsRow({ row }: RowTarget): void {
  const message = 'a row is a map, not a register. Use type=map (--type map), or write one of its fields';
  row.issues.push({ field: 'row', message });
}

/** Returns what to store in the field `id`. */
function idOf({ row, host }: RowTarget, given: Value): Value {
  const issues = issuesOfId(row.id, given);
  const taken = takenIdIssue(host, row.key, row.collection.description.trash !== undefined);
  row.issues.push(...issues, ...(taken ? [taken] : []));
  row.registers.set(ID, row.id);
  return issues.length === 0 ? row.id : given;
}

/** See `Route.isBlind`. Assigning a described counter, set or stock needs its value, and so does emptying a register. */
export function isBlindPutAt(catalog: Catalog, { key, fields: [name] }: Address, put: Put): boolean {
  const collection = catalog.collectionAt(key);
  if (collection === undefined || !isBlindPut(put)) return isBlindPut(put);
  const given = fromAnswer(put.body['value']);
  const values: Fields = name !== undefined ? { [name]: given } : isFields(given) ? given : {};
  return Object.entries(values).every(([each, value]) => {
    const { field } = fieldFor(collection, each);
    if (field === undefined) return true;
    const input = fieldInput(field, value, formOfName(field, each));
    return input.issue !== undefined || (field.description.type === 'register' && input.value !== undefined);
  });
}
