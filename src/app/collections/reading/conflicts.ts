/**
 * The fields of a row that were set to different values concurrently, and the edits that choose one.
 *
 * Values are compared as the row would show them. One that the schema rejects is not offered. Counters and sets merge,
 * so they have no conflicts. rival-inserts.ts finds the conflict of `id`.
 */
import { type FieldEdit, suffixOf, ID } from '../../../../crdts/rows/row-layout.ts';
import { registerConflicts } from '../../../../crdts/types/register.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import { type Live, LiveValue } from '../../live/live.ts';
import { share } from '../../live/sharing.ts';
import type { Column } from '../schema/definition.ts';
import { type Target, updateEdits } from '../writing/edits.ts';
import { isSame, type Parts } from '../schema/equality.ts';
import type { Fields, Row } from '../schema/fields.ts';
import type { Table } from './table.ts';
import type { Issue, Reading } from '../schema/validation.ts';
import { rivalInsertCount } from './rival-inserts.ts';

/** For each field that has a conflict: its values, the shown one first. `id` has the id once for each of several inserts. */
export type Conflicts<F extends Fields> = { readonly [Name in keyof F]?: readonly Row<F>[Name & keyof Row<F>][] } & {
  readonly id?: readonly string[];
};

export function liveConflicts(table: Table, id: string): Live<Conflicts<Fields>> {
  const cursor = table.cursor(String(id));
  let conflicts: Conflicts<Fields> | undefined;
  const read = (): Conflicts<Fields> => {
    const stored = table.get(id);
    if (stored === undefined || stored.isHidden) return {};
    const insertCount = rivalInsertCount(table, id);
    return Object.fromEntries([
      ...(insertCount > 0 ? [[ID, Array.from({ length: insertCount }, () => id)]] : []),
      ...[...table.definition.columns.values()].flatMap((column) => {
        const rivals = rivalsOf(table, id, column);
        return rivals.length > 1 ? [[column.name, rivals.map(({ output }) => output)]] : [];
      }),
    ]);
  };
  return new LiveValue(() => {
    cursor.pull(() => (conflicts = share(conflicts, read())));
    return conflicts as Conflicts<Fields>;
  }, cursor.follow);
}

/** A listed value is stored as its writer entered it, so that no transform applies twice. Throws like `updateEdits`. */
export function resolveEdits(table: Table, target: Target, choices: object): FieldEdit[] {
  const { definition } = table;
  if (typeof choices !== 'object' || choices === null || table.current(target.id) === undefined)
    return updateEdits(definition, target, choices);
  return Object.entries(choices as Parts).flatMap(([name, choice]): FieldEdit[] => {
    const column = definition.columns.get(name);
    const chosen = column && rivalsOf(table, target.id, column).find(({ output }) => isSame(output, choice));
    if (column === undefined || chosen?.input === undefined) return updateEdits(definition, target, { [name]: choice });
    return [{ field: column.storedName, type: 'register', op: 'set', value: chosen.input as Value }];
  });
}

/** Empty unless the register has concurrent values. */
function rivalsOf(table: Table, id: string, column: Column): Reading[] {
  if (column.type !== 'register') return [];
  const entries = table.hub.source.entries(table.pathOf(id) + suffixOf(column.storedName, 'register'));
  const inputs = entries.length > 1 ? registerConflicts(entries, Date.now()) : [];
  if (inputs.length < 2) return [];
  const read = (input: unknown): Reading | undefined => {
    const issues: Issue[] = [];
    const output = table.readings.output(id, column, input, issues);
    return issues.length === 0 ? { input, output } : undefined;
  };
  const rivals: Reading[] = [];
  for (const [rank, input] of inputs.entries()) {
    // An invalid winner shows as the default.
    const reading = read(input) ?? (rank === 0 ? read(undefined) : undefined);
    if (reading !== undefined && !rivals.some(({ output }) => isSame(output, reading.output))) rivals.push(reading);
  }
  return rivals;
}
