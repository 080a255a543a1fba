/** Decodes the records under one key into a row. */
import { readStored } from '../../../../crdts/errors/corruption.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import { isPosition } from '../../../../crdts/lists/positions.ts';
import type { RowRecords } from '../../../../crdts/rows/row-access.ts';
import {
  ID,
  ID_SUFFIX,
  isTrashMark,
  ORDER_SUFFIX,
  REMAINS_SUFFIXES,
  suffixOf,
  TRASHED_SUFFIX,
} from '../../../../crdts/rows/row-layout.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import { share } from '../../live/sharing.ts';
import type { Column, Shape } from '../schema/column.ts';
import { keyOf } from '../schema/equality.ts';
import { fieldsIn, type FieldValues } from './field-values.ts';
import type { Readings } from './readings.ts';
import { describe, isValid, type Issue, validate } from '../schema/validation.ts';
import { outputIn } from '../schema/row-defaults.ts';

export type AnyRow = { readonly id: string; readonly [name: string]: unknown };

/** A stored row that does not fit the schema. */
export interface Problem {
  readonly id: string;
  readonly issues: readonly Issue[];
  /** The row's fields as they are stored. */
  readonly stored: { readonly [name: string]: Value };
}

export function warnOfProblem({ name }: Shape, { id, issues }: Problem): void {
  const key = JSON.stringify(`${name}/${id}`);
  const advice = "The collection's `problems` lists all such rows.";
  console.warn(`hearsay: the row ${key} does not fit its schema (${describe(issues)}). ${advice}`);
}

/** What a key holds. Immutable. */
export interface StoredRow {
  readonly id: string;
  /** Undefined if the row is an orphan, is hidden by a trash, or is invalid and defaults cannot repair it. */
  readonly row: AnyRow | undefined;
  readonly problem: Problem | undefined;
  /** The position in the manual order, or '' if the row has none. */
  readonly position: string;
  /** Set if the row is in the trash, or a row that it cascades from is. That is no problem. */
  readonly isHidden?: true;
  /** Set if the row is in the trash, and a restore would show it. */
  readonly trashed?: TrashedRow<AnyRow>;
}

/** A row in the trash. */
export interface TrashedRow<R> {
  readonly row: R;
  /** The wall clock time of the delete, on the device that made it. */
  readonly trashedMs: number;
}

/** The issue of a counter or set field that a writer without the schema has filled. */
export const STORED_AS_REGISTER = 'the value is stored as a register, which a counter or set does not read';

/** The issue of a cascading reference whose row is missing. See src/core/schema/row-state.ts. */
export const ORPHANED = 'the row that it refers to is deleted, or has not arrived';

export const isOrphan = ({ problem }: StoredRow): boolean =>
  problem?.issues.some(({ message }) => message === ORPHANED) === true;

/** Says whether the row that a reference names is missing. */
export type IsMissing = (column: Column, id: string) => boolean;

export class RowReader {
  /** For each counter, stock and set: its suffix, that of a register with its name, and the column. */
  readonly #twins: readonly (readonly [Path, Path, Column])[];
  readonly #columns: readonly (readonly [Path, Column])[];
  readonly #references: readonly Column[];
  readonly #readings: Readings | undefined;
  readonly #isMissing: IsMissing | undefined;
  readonly #isInTrash: IsMissing | undefined;
  readonly #hasTrash: boolean;

  /**
   * With `readings`, a field shows the same output while its stored value is the same. Without `isMissing`, references
   * show as they are stored. `isInTrash` tells the missing rows that only a trash hides.
   */
  constructor(
    { columns, trash }: Pick<Shape, 'columns' | 'trash'>,
    readings?: Readings,
    isMissing?: IsMissing,
    isInTrash?: IsMissing,
  ) {
    this.#hasTrash = trash !== undefined;
    this.#isInTrash = isInTrash;
    this.#readings = readings;
    this.#isMissing = isMissing;
    this.#columns = Array.from(columns.values(), (column) => [suffixOf(column.storedName, column.type), column]);
    this.#references = [...columns.values()].filter(({ reference }) => reference !== undefined);
    this.#twins = this.#columns
      .filter(([, { type }]) => type !== 'register')
      .map(([suffix, column]) => [suffix, suffixOf(column.storedName, 'register'), column]);
  }

  /**
   * Decodes `records`, which are all those of a map. Returns `previous` itself if the result equals it, undefined if
   * there is nothing, and 'leftovers' for the remains of an edit that met a delete, and of a purge.
   */
  read(
    id: string,
    records: RowRecords,
    previous: StoredRow | undefined,
    onDecoded?: (row: AnyRow) => void,
  ): StoredRow | 'leftovers' | undefined {
    try {
      const next = readStored(records.map, () => {
        const fields = fieldsIn(records, Date.now());
        return fields && this.decode(id, fields);
      });
      if (typeof next !== 'object') return next;
      if (next.row !== undefined) onDecoded?.(next.row);
      return shared(previous, next);
    } catch (error) {
      const problem = { id, issues: [{ field: '', message: (error as Error).message }], stored: {} };
      return share(previous, { id, row: undefined, problem, position: '' });
    }
  }

  /** Like `read`, for fields that come from anywhere. The result is not frozen. */
  decode(id: string, fields: FieldValues): StoredRow | 'leftovers' {
    const exists = fields.has(ID_SUFFIX);
    if (!exists && (REMAINS_SUFFIXES.some((suffix) => fields.has(suffix)) || this.#hasOnlyRemains(fields)))
      return 'leftovers';
    const issues: Issue[] = exists ? [] : [{ field: ID, message: 'a row needs this field, set to its id' }];
    const row: { id: string; [name: string]: unknown } = { id };
    let isUsable = exists;
    for (const [suffix, column] of this.#columns) {
      if (column.type === 'counter') row[column.name] = fields.counter(suffix);
      else if (column.type === 'stock') row[column.name] = fields.stock(suffix);
      else if (column.type === 'set') row[column.name] = outputsOf(column, fields.elements(suffix), issues);
      else {
        const { length } = issues;
        row[column.name] = this.#output(id, column, fields.register(suffix), issues);
        if (issues.length === length) continue;
        if (isValid(column, undefined)) row[column.name] = this.#output(id, column, undefined, []);
        else isUsable = false;
      }
    }
    let isHidden = false;
    for (const column of this.#references) {
      const { name, reference } = column;
      const parent = row[name] as string | undefined;
      if (parent === undefined || this.#isMissing?.(column, parent) !== true) continue;
      row[name] = undefined;
      if (reference?.onDelete === 'clear') continue;
      if (this.#isInTrash?.(column, parent) === true) isHidden = true;
      else issues.push({ field: name, message: ORPHANED });
      isUsable = false;
    }
    for (const [suffix, twin, { name, type }] of this.#twins) {
      if (!fields.has(twin) || (type === 'set' ? fields.elements(suffix).length > 0 : fields.has(suffix))) continue;
      const value = fields.register(twin);
      if (Array.isArray(value) ? value.length > 0 : value) issues.push({ field: name, message: STORED_AS_REGISTER });
    }
    const stored = fields.register(ORDER_SUFFIX);
    const position = typeof stored === 'string' && isPosition(stored) ? stored : '';
    const mark = this.#hasTrash ? fields.register(TRASHED_SUFFIX) : undefined;
    if (isHidden || isTrashMark(mark)) {
      const trashed = isUsable && isTrashMark(mark) && { trashed: { row, trashedMs: mark } };
      return { id, row: undefined, problem: undefined, position, isHidden: true, ...trashed };
    }
    return {
      id,
      row: isUsable ? row : undefined,
      problem: issues.length === 0 ? undefined : { id, issues, stored: fields.all() },
      position,
    };
  }

  /**
   * True if the only fields of the schema that have values are sets and stocks. Without `id`, those count as leftovers
   * although the row has no `~edited`, because two kinds of write do not set that flag. A refused removal brings its
   * elements back, also into a row that its writer has deleted since. The other is an addition by a stock's handle.
   */
  #hasOnlyRemains(fields: FieldValues): boolean {
    const filled = this.#columns.filter(([suffix, { type }]) =>
      type === 'set' ? fields.elements(suffix).length > 0 : fields.has(suffix),
    );
    return filled.length > 0 && filled.every(([, { type }]) => type === 'set' || type === 'stock');
  }

  #output(id: string, column: Column, input: unknown, issues: Issue[]): unknown {
    return this.#readings ? this.#readings.output(id, column, input, issues) : outputIn(id, column, input, issues);
  }
}

/** Like `share`. Nobody else refers to a row that was just decoded, so a first version needs no copy. */
function shared(previous: StoredRow | undefined, next: StoredRow): StoredRow {
  if (previous !== undefined || next.problem !== undefined || next.isHidden) return share(previous, next);
  const row = next.row as Record<string, unknown>;
  for (const name of Object.keys(row)) if (typeof row[name] === 'object') row[name] = share(undefined, row[name]);
  Object.freeze(row);
  return next;
}

/** Returns the valid elements of a set. Inputs with the same output are one element. */
export function outputsOf(column: Column, inputs: readonly Value[], issues: Issue[]): unknown[] {
  const elements = new Map<string, unknown>();
  for (const input of inputs) {
    const { length } = issues;
    const element = validate(column, input, issues);
    if (issues.length === length) elements.set(keyOf(element), element);
  }
  return [...elements.values()];
}
