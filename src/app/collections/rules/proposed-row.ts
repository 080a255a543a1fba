/** Groups the records of a batch by row, and decodes each row before and after the batch, for row-rules.ts. */
import { documentsAt } from '../../../../crdts/documents/chunk-path.ts';
import { isPresent } from '../../../../crdts/handles/host.ts';
import { isSameBytes } from '../../../../crdts/encoding/bytes.ts';
import { nameAt, parsePath, type Path, typeOf } from '../../../../crdts/encoding/path.ts';
import { isPosition } from '../../../../crdts/lists/positions.ts';
import { type Entry, ofKind, except } from '../../../../crdts/records/record.ts';
import { EDITED_SUFFIX, ID_SUFFIX, ORDER_SUFFIX, suffixOf, TRASHED_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { hasOutlivedDelete } from '../../../../crdts/rows/seed-marker.ts';
import { stockRecordAt } from '../../../../crdts/stocks/stock-path.ts';
import { byPrecedence, decodeValue } from '../../../../crdts/types/register.ts';
import type { SpaceReader, PathEntries } from '../../../core/replica/rules/validation/reader.ts';
import type { Change, Marking } from '../../../core/replica/rules/validation/rule.ts';
import { hasHappenedIn } from '../../../core/replica/stock/stock-validation.ts';
import { existsIn, mapAt, existsAt } from '../../../core/schema/row-records.ts';
import type { Column, Definition } from '../schema/definition.ts';
import { recordsOf } from './read-rows.ts';
import { rowOfRecords } from '../reading/row-records.ts';
import { type AnyRow, RowReader, STORED_AS_REGISTER, type StoredRow } from '../reading/rows.ts';
import type { Issue } from '../schema/validation.ts';
import { isMarkPath } from '../../../../crdts/deletes/mark-path.ts';

/** A stored row. A field that is invalid has its default, or is undefined. */
export interface RowState {
  readonly row: AnyRow;
  readonly issues: readonly Issue[];
  readonly position: string;
}

/** Decodes the rows of one definition, also those that do not fit it. */
export class RowDecoder {
  readonly definition: Definition;
  /** By the path of the field, relative to the map of its row. */
  readonly #columns: readonly (readonly [Path, Column])[];

  constructor(definition: Definition) {
    this.definition = definition;
    this.#columns = Array.from(definition.columns.values(), (each) => [suffixOf(each.storedName, each.type), each]);
  }

  columnAt(suffix: Path): Column | undefined {
    return this.#columns.find(([start]) => suffix.startsWith(start))?.[1];
  }

  /** `records` must include the row's id. Throws if one of them is corrupt. */
  decode(id: string, map: Path, records: readonly PathEntries[]): RowState {
    const read = (columns: Definition['columns']): StoredRow =>
      new RowReader({ columns }).read(id, rowOfRecords(map, records), undefined) as StoredRow;
    const { row, problem, position } = read(this.definition.columns);
    // To a rule, such a register is an unknown field, which another version of the app may write.
    const issues = problem?.issues.filter(({ message }) => message !== STORED_AS_REGISTER) ?? [];
    const corrupt = issues.find(({ field }) => field === '');
    if (corrupt !== undefined) throw new Error(corrupt.message);
    if (row !== undefined) return { row, issues, position };
    // The author of an invalid row must still be able to repair or delete it.
    const parts = Array.from(this.definition.columns, (column) => read(new Map([column])).row);
    return { row: Object.freeze(Object.assign({ id }, ...parts)), issues, position };
  }
}

/** What one batch does to one row, and to the keys under it. */
export class ProposedRow {
  /** The argument of `definition.under`, or ''. */
  readonly prefix: string;
  readonly id: string;
  changes: Change[] = [];
  readonly #decoder: RowDecoder;
  readonly #shown: SpaceReader;
  #chosen: SpaceReader | undefined;
  readonly #key: string;
  readonly #map: Path;
  #before: RowState | null | undefined;
  #existsAfter: boolean | undefined;

  constructor(decoder: RowDecoder, reader: SpaceReader, prefix: string, id: string) {
    this.prefix = prefix;
    this.id = id;
    this.#decoder = decoder;
    this.#shown = reader;
    this.#key = `${prefix}${decoder.definition.name}/${id}`;
    this.#map = mapAt(this.#key);
  }

  get key(): string {
    return this.#key;
  }

  /** A deleted row is read as a restore would show it, unless the batch inserts or restores it. So its edits can be validated. */
  get #reader(): SpaceReader {
    const isWritten = (): boolean => this.idChange !== undefined && !isRemoval(this.idChange);
    return (this.#chosen ??= this.#existsIn(this.#shown) || isWritten() ? this.#shown : this.#shown.withTrash);
  }

  /** Whether the row is shown before the batch. */
  get wasShown(): boolean {
    return this.#existsIn(this.#shown);
  }

  /** What the batch does to the marks of the row's own key. */
  get marking(): Marking | undefined {
    return this.changes.find(({ path, marking }) => marking !== undefined && path.startsWith(this.#map))?.marking;
  }

  /** The collection under the row's prefix. */
  get definition(): Definition {
    const { definition } = this.#decoder;
    return this.prefix === '' ? definition : definition.under(this.prefix);
  }

  /** Null if the row does not exist. */
  get before(): RowState | null {
    if (this.#before === undefined)
      this.#before = this.#existsIn(this.#reader) ? this.#decode(recordsOf(this.#reader, this.#map)) : null;
    return this.#before;
  }

  get existsAfter(): boolean {
    return (this.#existsAfter ??= this.#existsIn(this.#reader.after));
  }

  /** The change of the record that makes the row exist. */
  get idChange(): Change | undefined {
    return this.changes.find(({ path }) => path === this.#map + ID_SUFFIX);
  }

  /** True if the batch adds or removes only copies of the row's values. Additions to a counter or stock are never copies. */
  get keepsValues(): boolean {
    const isCopied = (change: Change): boolean => change.path.startsWith(this.#map) && keepsValue(change);
    return this.changes.every((change) => change.path === this.#map + EDITED_SUFFIX || isCopied(change));
  }

  /** See `RowUpdate.changed`. */
  get changed(): string[] {
    return this.namesOf(this.changes);
  }

  namesOf(changes: readonly Change[]): string[] {
    const marks = [EDITED_SUFFIX, TRASHED_SUFFIX].map((each) => this.#map + each);
    const paths = changes.map(({ path }) => path).filter((path) => !marks.includes(path) && !isMarkPath(path));
    return [...new Set(paths.map((path) => this.#nameOf(path)))];
  }

  /** The fields of the schema that the batch writes. */
  get columns(): Column[] {
    return [...new Set(this.#own.flatMap(({ path }) => this.#decoder.columnAt(path.slice(this.#map.length)) ?? []))];
  }

  /** See `RowInsert.happened`. */
  get happened(): string[] {
    const stocks = this.columns.filter(({ type }) => type === 'stock');
    const marked = stocks.filter(({ storedName }) =>
      hasHappenedIn(this.#reader, this.#map + suffixOf(storedName, 'stock'), this.changes),
    );
    return marked.map(({ name }) => name);
  }

  get hasTtl(): boolean {
    return this.#own.some(({ added }) => ofKind(added, 'live').some(({ expires }) => expires !== 0));
  }

  /**
   * True if the batch does to the row only what placing another row may do (order.ts): it gives the row its first
   * position, or, in an undo, removes a position for which `isOwn` is true.
   */
  isCarriedAlong(isOwn: (entry: Entry) => boolean): boolean {
    const [change, other] = this.changes.filter(({ path }) => path !== this.#map + EDITED_SUFFIX);
    if (change?.path !== this.#map + ORDER_SUFFIX || other !== undefined) return false;
    if (this.hasTtl || this.before === null) return false;
    if (isRemoval(change)) return except(ofKind(change.before, 'live'), change.after).every(isOwn);
    const positions = ofKind(change.added, 'live').map(({ body }) => decodeValue(body));
    return this.before.position === '' && positions.every((each) => typeof each === 'string' && isPosition(each));
  }

  /**
   * Yields the row as it will be stored. A written value that loses against a concurrent one stays in the record, and
   * shows once the winner is removed. So the row is also yielded as if those values had won.
   */
  *outcomes(): Generator<RowState> {
    const losers = new Map(this.#own.map((change) => [change.path, losersOf(change)]));
    const loserCount = [...losers.values()].reduce((most, { length }) => Math.max(most, length), 0);
    const { before, columns } = this;
    for (let at = -1; at < loserCount; at++) {
      const records = recordsOf(this.#reader.after, this.#map).map((record): PathEntries => {
        const loser = losers.get(record[0])?.[at];
        return loser === undefined ? record : [record[0], [loser]];
      });
      const after = this.#decode(records);
      // Other fields keep their value, also a default that differs at each read.
      const written = Object.fromEntries(columns.map(({ name }) => [name, after.row[name]]));
      yield before === null ? after : { ...after, row: Object.freeze({ ...before.row, ...written }) };
    }
  }

  get #own(): Change[] {
    return this.changes.filter(({ path }) => path.startsWith(this.#map));
  }

  #decode(records: readonly PathEntries[]): RowState {
    return this.#decoder.decode(this.id, this.#map, records);
  }

  #existsIn({ recordHost: records }: SpaceReader): boolean {
    return existsIn(records, this.#map) && !hasOutlivedDelete(records, this.#map);
  }

  #nameOf(path: Path): string {
    const { key, fields } = parsePath(path);
    const [field] = documentsAt(path) === null ? fields : fields.slice(0, -1);
    if (key !== this.#key || field === undefined) return key.slice(this.#key.length) || '/';
    return this.#decoder.columnAt(path.slice(this.#map.length))?.name ?? field;
  }
}

/**
 * Returns the rows that `changes` touch. A key under a row's key, such as `todos/7/body`, belongs to that row. So
 * `todos/7/todos/8` belongs to the row 8, and also to the row 7 if that exists. Otherwise `todos/7/` is a mere prefix.
 */
export function proposedRows(
  decoder: RowDecoder,
  changes: readonly Change[],
  reader: SpaceReader,
  isUnderAnyPrefix: boolean,
): ProposedRow[] {
  const name = `${decoder.definition.name}/`;
  const rows = new Map<string, ProposedRow>();
  for (const change of changes) {
    const key = nameAt(change.path, 0);
    for (const [depth, at] of rowStartsIn(key, name, isUnderAnyPrefix).entries()) {
      const [prefix, id = ''] = [key.slice(0, at), key.slice(at + name.length).split('/', 1)[0]];
      const row = rows.get(prefix + name + id) ?? new ProposedRow(decoder, reader, prefix, id);
      if (depth > 0 && !row.wasShown && !existsAt(reader.withTrash.recordHost, row.key)) continue;
      rows.set(prefix + name + id, row);
      row.changes.push(change);
    }
  }
  return [...rows.values()];
}

/** Returns the places at which `name` starts a segment and an id follows, the last one first. */
function rowStartsIn(key: string, name: string, isUnderAnyPrefix: boolean): number[] {
  const starts: number[] = [];
  for (let at = isUnderAnyPrefix ? key.length : 0; at >= 0; at--)
    if ((at === 0 || key[at - 1] === '/') && key.startsWith(name, at) && (key[at + name.length] ?? '/') !== '/')
      starts.push(at);
  return starts;
}

/** True if the change stores no value. Removing an element or flag in which off wins stores an *off*. A mark is no value. */
export const isRemoval = ({ path, after, added, marking }: Change): boolean =>
  marking !== undefined ||
  ofKind(added, 'live').length === 0 ||
  (typeOf(path).endsWith('wins') && !isPresent(path, after, 0));

function keepsValue({ path, before, after }: Change): boolean {
  if (typeOf(path) === 'counter' || stockRecordAt(path) !== null || documentsAt(path) !== null) return false;
  const [had, has] = [ofKind(before, 'live'), ofKind(after, 'live')];
  if (had.length === 0 || has.length === 0) return had.length === has.length;
  return [...had, ...has].every(({ body }) => isSameBytes(body, had[0]!.body));
}

function losersOf({ path, after, added }: Change): Entry[] {
  if (typeOf(path) !== 'register') return [];
  const [winner] = ofKind(after, 'live').toSorted(byPrecedence);
  return ofKind(added, 'live').filter(({ actor, n }) => actor !== winner?.actor || n !== winner.n);
}
