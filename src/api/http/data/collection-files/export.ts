/**
 * `GET /v1/export?collection=`: streams the rows of a collection as the app shows them.
 *
 * Each row is read in one step, but the export is no snapshot. A first pass is needed only to sort a manual order, to
 * learn which transformed fields need a column with their stored form (shown-values.ts), and which dates have times.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { hasCode, HearsayError } from '../../../../../crdts/errors/error.ts';
import type { Host } from '../../../../../crdts/handles/host.ts';
import { ID, isId } from '../../../../../crdts/rows/row-layout.ts';
import type { Value } from '../../../../../crdts/encoding/value.ts';
import type { DescribedCollection } from '../../../../core/schema/catalog.ts';
import type { DescribedField } from '../../../../core/schema/described-field.ts';
import { lackingFields } from '../../../../core/schema/row-input.ts';
import {
  type ExportEnd,
  type FileColumn,
  type FileFormat,
  fileWriter,
  type JsonRow,
  STORED_SUFFIX,
  takesDatesAsText,
} from '../../../text/collection-file.ts';
import { toJson } from '../../json.ts';
import { invalidRequest } from '../../request.ts';
import type { Answer, Call } from '../../route.ts';
import { checkKey, mayRead } from '../../server/callers.ts';
import { catalogOf } from '../catalog.ts';
import { RowRelations } from '../rows/relations.ts';
import { collectionNamed, hasTwoForms, shownColumn, storedColumn } from './columns.ts';
import { isRestorable, shownValue } from './shown-values.ts';
import { idPages, PAGE_ROWS, StoredRow } from './stored-row.ts';
import { hostOf } from '../../../../../crdts/handles/host-owner.ts';

const MEDIA = { csv: 'text/csv; charset=utf-8', json: 'application/json', jsonl: 'application/jsonl' } as const;

const CHUNK_CHARS = 32 * 1024;
const DAY_MS = 86_400_000;
const KEYS_NAMED = 20;
/** The memory for sorting a manual order, and what a row takes besides its id and position. */
const ORDER_BYTES_MAX = 32 * 2 ** 20;
const PLACE_BYTES = 64;

export async function exportRows(call: Call, name: string): Promise<Answer> {
  if (call.query.has('prefix')) throw invalidRequest("Give either 'collection' or 'prefix'.");
  checkKey(call.caller, `${name}/`, false, true);
  const format = call.query.text('format') as FileFormat | undefined;
  const rows = new RowExport(call, name);
  await rows.survey();
  return { bytes: rows.chunks(format), headers: { 'content-type': MEDIA[format ?? 'jsonl'] } };
}

class RowExport {
  readonly #call: Call;
  readonly #host: Host<unknown>;
  readonly #collection: DescribedCollection;
  readonly #withStoredForm: Set<DescribedField>;
  /** The date fields in which the first pass has found no time of day. */
  readonly #withOnlyDays = new Set<DescribedField>();
  /** Each is a position, a zero and an id, so they sort as the app's rows do. */
  readonly #places: string[] = [];
  readonly #counts: ExportEnd = { end: 0, orphans: 0, hidden: 0 };

  constructor(call: Call, name: string) {
    this.#call = call;
    this.#host = hostOf(call.store);
    this.#collection = collectionNamed(catalogOf(call), name);
    this.#withStoredForm = new Set(this.#collection.fields.filter((field) => !canShow(field)));
  }

  async survey(): Promise<void> {
    const { isOrdered } = this.#collection.description;
    const transformed = this.#collection.fields.filter((field) => field.hasCode && hasTwoForms(field));
    for (const field of this.#collection.fields)
      if (canShow(field) && takesDatesAsText(shownColumn(this.#collection, field))) this.#withOnlyDays.add(field);
    const isDone = (): boolean => !isOrdered && transformed.length + this.#withOnlyDays.size === 0;
    if (isDone()) return;
    let bytes = 0;
    for await (const ids of idPages(this.#call.store, this.#collection, this.#call.signal())) {
      const places = ids.map((id) => `${this.#surveyRow(id, transformed)}\0${id}`);
      if (isDone()) return;
      if (!isOrdered) continue;
      this.#places.push(...places);
      for (const { length } of places) bytes += length + PLACE_BYTES;
      if (bytes > ORDER_BYTES_MAX)
        throw invalidRequest('The collection has too many rows to sort them in their manual order. Export its prefix.');
    }
    this.#places.sort();
  }

  /** Returns the row's position. */
  #surveyRow(id: string, transformed: readonly DescribedField[]): string {
    try {
      const row = new StoredRow(this.#host, this.#collection, id);
      for (const field of transformed)
        if (!isRestorable(field, validValue(row, field))) this.#withStoredForm.add(field);
      for (const field of this.#withOnlyDays) {
        const shown = shownValue(field, row.value(field));
        if (shown instanceof Date && shown.getTime() % DAY_MS !== 0) this.#withOnlyDays.delete(field);
      }
      return row.position;
    } catch (error) {
      // The second pass reports it.
      if (isDamage(error)) return '';
      throw error;
    }
  }

  /** Without a format, the rows are between a line with the columns and one with the counts. */
  async *chunks(format: FileFormat | undefined): AsyncGenerator<Uint8Array> {
    const columns = this.#columns();
    // The command line makes the file from tagged values, which a writer without columns leaves as they are.
    const writer = format === undefined ? fileWriter('jsonl', []) : fileWriter(format, columns);
    const counts = this.#counts;
    let text =
      format === undefined ? `${JSON.stringify({ collection: this.#collection.name, columns })}\n` : writer.start;
    for await (const ids of this.#pages()) {
      let relations = this.#relations();
      for (const id of ids) {
        const row = this.#readOrCount(id, relations);
        if (row === undefined) continue;
        text += writer.row(row, counts.end === 0);
        counts.end++;
        if (text.length < CHUNK_CHARS) continue;
        yield Buffer.from(text);
        text = '';
        relations = this.#relations();
      }
    }
    // A plain file has no place to say that it is incomplete.
    if (format !== undefined && counts.missing !== undefined)
      throw new HearsayError('RecordDamaged', 'Some rows are corrupt. Run "hearsay verify --repair".', counts.missing);
    yield Buffer.from(text + (format === undefined ? `${JSON.stringify(counts)}\n` : writer.end));
  }

  #columns(): FileColumn[] {
    return this.#collection.fields.flatMap((field) => [
      ...(canShow(field)
        ? [
            {
              ...shownColumn(this.#collection, field),
              ...(this.#withOnlyDays.has(field) && { hasOnlyDays: true as const }),
            },
          ]
        : []),
      ...(this.#withStoredForm.has(field) ? [storedColumn(field)] : []),
    ]);
  }

  async *#pages(): AsyncGenerator<string[], void> {
    const signal = this.#call.signal();
    if (!this.#collection.description.isOrdered) return yield* idPages(this.#call.store, this.#collection, signal);
    for (let at = 0; at < this.#places.length; at += PAGE_ROWS) {
      yield this.#places.slice(at, at + PAGE_ROWS).map((place) => place.slice(place.indexOf('\0') + 1));
      await nextTurn();
      signal.throwIfAborted();
    }
  }

  #relations(): RowRelations {
    return new RowRelations(this.#host, (key) => mayRead(this.#call.caller, key));
  }

  #readOrCount(id: string, relations: RowRelations): JsonRow | undefined {
    try {
      const row = this.#read(id, relations);
      if (typeof row === 'object') return row;
      if (row !== 'deleted') this.#counts[row] = (this.#counts[row] ?? 0) + 1;
    } catch (error) {
      if (!isDamage(error)) throw error;
      const missing = (this.#counts.missing ??= { damaged: 0, keys: [] });
      missing.damaged++;
      if (missing.keys.length < KEYS_NAMED) missing.keys.push(`${this.#collection.name}/${id}`);
    }
    return undefined;
  }

  /**
   * Returns the row, or why it is left out. It is `hidden` if it lacks its id, or a valid value of a required field.
   * All reasons but `deleted` are counted under these names in the end line, so they are public (`ExportEnd`).
   */
  #read(id: string, relations: RowRelations): JsonRow | 'deleted' | 'hidden' | 'orphans' | 'trashed' {
    const collection = this.#collection;
    const row = new StoredRow(this.#host, collection, id);
    if (row.state !== 'present') return row.state === 'leftovers' ? 'deleted' : 'hidden';
    const hiddenAs = relations.hiddenAs({ collection, id });
    if (hiddenAs !== undefined) return hiddenAs === 'orphan' ? 'orphans' : 'trashed';
    if (lackingFields(collection, (field) => row.value(field)).length > 0) return 'hidden';
    const values: Record<string, Value | undefined> = { [ID]: id };
    for (const field of collection.fields) {
      const { name } = field.description;
      const stored = row.value(field);
      const shown = canShow(field) ? shownValue(field, stored) : undefined;
      const isCleared = isId(shown) && relations.isParentMissing(collection, field, shown);
      if (hasInvalidValue(field, stored)) this.#countInvalid(id, name);
      if (!isCleared) values[name] = shown;
      if (this.#withStoredForm.has(field)) values[name + STORED_SUFFIX] = validValue(row, field);
    }
    return toJson(values as Value) as JsonRow;
  }

  #countInvalid(id: string, field: string): void {
    this.#counts.invalid ??= { count: 0, id, field };
    this.#counts.invalid.count++;
  }
}

function hasInvalidValue(field: DescribedField, stored: Value | undefined): boolean {
  const { type } = field.description;
  if (stored === undefined || type === 'counter' || type === 'stock') return false;
  return (type === 'set' ? (stored as readonly Value[]) : [stored]).some(
    (each) => field.toShown(each).issue !== undefined,
  );
}

const canShow = (field: DescribedField): boolean => field.hasCode || !hasTwoForms(field);

const isDamage = (error: unknown): boolean => hasCode(error, ['RecordDamaged', 'PageDamaged']);

/** Returns the stored value of a register or set, without what the app ignores. */
function validValue(row: StoredRow, field: DescribedField): Value | undefined {
  const stored = row.value(field);
  const isValid = (value: Value | undefined): boolean => field.toShown(value).issue === undefined;
  if (field.description.type === 'set') return ((stored ?? []) as readonly Value[]).filter(isValid);
  return isValid(stored) ? stored : undefined;
}
