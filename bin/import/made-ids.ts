/**
 * `--make-ids`: derives an id from the cells of a row, for files that have none, such as bank statements.
 *
 * The id is a hash of the column names and the filled cells. A row therefore has the same id in every file, and importing
 * a file again, or one that overlaps it, adds only the rows that are new (known-rows.ts). Equal rows in one file are all kept: the second
 * gets the suffix `-2`, and so on. Equal rows in two files cannot be told from an overlap, and are one row.
 *
 * Stored rows have these ids. Any change to the hashed text would double them at the next import.
 */
import { createHash } from 'node:crypto';
import type { Value } from '../../src/index.ts';
import { canonicalizer } from './canonical-text.ts';
import { flagsFor, quoted, refusal, type TableOptions } from './table.ts';

type Field = readonly [name: string, value: Value];

/** 80 bits. Among ten million rows, two share an id with a chance of 1 in 10^10. */
const HASH_DIGITS = 20;

/** Returns the function that gives the id of each of `rows` in turn. Each pass over a file needs a new one. */
export function idMaker<Row>(
  rows: readonly Row[],
  fieldsOf: (row: Row) => readonly Field[],
  { idPrefix = '', dateOrder }: TableOptions,
): (row: Row) => string {
  const counts = new Map<string, number>();
  const textOf = canonicalizer(function* () {
    for (const row of rows) for (const [, value] of fieldsOf(row)) yield value;
  }, dateOrder);
  return (row) => {
    const parts = fieldsOf(row).flatMap(([name, value]) => {
      const text = textOf(value);
      return text === ''
        ? []
        : JSON.stringify([
            name
              .normalize()
              .toLowerCase()
              .replace(/[\s_-]/g, ''),
            text,
          ]);
    });
    const hash = createHash('sha256').update(parts.sort().join()).digest('hex').slice(0, HASH_DIGITS);
    const count = (counts.get(hash) ?? 0) + 1;
    counts.set(hash, count);
    return idPrefix + hash + (count > 1 ? `-${count}` : '');
  };
}

/** Fewer rows may count 1, 2 by chance. */
const NUMBERED_ROWS_MIN = 3;

/** Throws if a column counts the rows from 0 or 1, because a row would then have another id in an overlapping file. */
export function checkNotNumbered(names: readonly string[], columnOf: (name: string) => Iterable<unknown>): void {
  const countsFrom = (first: number, name: string): boolean => {
    let next = first;
    for (const cell of columnOf(name)) {
      if (cell !== next && cell !== `${next}`) return false;
      next++;
    }
    return next - first >= NUMBERED_ROWS_MIN;
  };
  const numbered = names.find((name) => countsFrom(0, name) || countsFrom(1, name));
  if (numbered === undefined || names.length === 1) return;
  const others = names.filter((name) => name !== numbered);
  throw refusal(
    `Column ${quoted(numbered)} numbers the rows, so a row would get another id in a later file.`,
    `Make the ids from the other columns: add ${flagsFor('--key', others)}`,
  );
}
