/** Turns the columns that `--stock` and `--counter` name into stocks and counters. */
import { usageFailure } from '../output/failure.ts';
import { type Cell, quoted, refusal, type Table, type TableOptions } from './table.ts';

type AmountType = 'stock' | 'counter';

/** By the name of the column. Throws if the options give a column two types. */
export function amountTypesOf({ stock = [], counter = [], text = [] }: TableOptions): Map<string, AmountType> {
  const twice = [...stock, ...counter].find(
    (name) => text.includes(name) || (stock.includes(name) && counter.includes(name)),
  );
  if (twice !== undefined)
    throw usageFailure(
      `The column ${quoted(twice)} has two types.`,
      'Name it in only one of --stock, --counter and --text.',
    );
  return new Map([
    ...stock.map((name) => [name, 'stock'] as const),
    ...counter.map((name) => [name, 'counter'] as const),
  ]);
}

/** The rows of the result throw for a value that the type cannot hold. */
export function withAmounts(table: Table, options: TableOptions): Table {
  const types = amountTypesOf(options);
  if (types.size === 0) return table;
  const { columns, keyColumn, keyColumns = [keyColumn] } = table.detected;
  const key = [...keyColumns, 'id'].find((name) => types.has(name ?? ''));
  if (key !== undefined)
    throw usageFailure(`The column ${quoted(key)} identifies a row, so it cannot be a ${types.get(key)}.`);
  // The cells of a file with only keys and values have no field.
  const plain = [...types.keys()].find((name) => /^value$/i.test(name)) ?? '';
  const retyped = columns?.map(({ name, type }) => ({ name, type: types.get(name) ?? type }));
  return {
    ...table,
    detected: { ...table.detected, ...(retyped && { columns: retyped }) },
    *rows() {
      const unseen = new Set(columns === undefined ? types.keys() : []);
      for (const row of table.rows()) {
        const cells = row.cells.flatMap((cell) => {
          const name = cell.fields?.[0] ?? plain;
          const type = types.get(name);
          unseen.delete(name);
          if (type === undefined) return cell;
          return cell.value === null ? [] : amountCell(cell, type, name, row.line);
        });
        yield { ...row, cells };
      }
      const [name] = unseen;
      if (name !== undefined) throw refusal(`No row has the field ${quoted(name)}.`, 'Check --stock and --counter.');
    },
  };
}

function amountCell(cell: Cell, type: AmountType, name: string, line: number): Cell {
  const { value } = cell;
  if (Number.isSafeInteger(value) && (type === 'counter' || (value as number) >= 0)) return { ...cell, type };
  const shown = typeof value === 'string' ? quoted(value) : typeof value === 'object' ? 'the value' : String(value);
  throw refusal(
    `Line ${line}: ${shown} in column ${quoted(name)} is not a whole number${type === 'stock' ? ' from 0' : ''}.`,
    `Correct it. A ${type} counts whole units, such as pieces or grams.`,
  );
}
