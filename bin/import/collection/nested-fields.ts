/**
 * Reads the members of a JSON row's `fields` as its columns. Airtable, Jira and Django nest them so:
 *
 *     { "id": "rec1", "fields": { "name": "Tea" } }   is read as   { "id": "rec1", "name": "Tea" }
 *
 * The rows stay as they are if the flags name `fields` itself, or choose only columns outside it.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Located } from '../json-text.ts';
import { isObject } from '../json.ts';
import { flagsFor, isListed, quoted, refusal, type TableOptions } from '../table.ts';

/** Throws if a column to import has one value inside `fields`, and another outside. */
export function withFieldsLifted(
  rows: readonly Located[],
  { key = [], only, ignore = [] }: TableOptions,
): readonly Located[] {
  if ([key, ignore].flat().some((name) => /^fields(?:\.|$)/i.test(name))) return rows;
  const isOutside = (name: string): boolean =>
    rows.some(({ value }) => isObject(value) && isListed(Object.keys(value), name.trim()));
  if (only?.every(isOutside) && [key].flat().every((name) => name.includes('.') || isOutside(name))) return rows;
  const isImported = (name: string): boolean => !isListed(ignore, name) && (only === undefined || isListed(only, name));
  return rows.map((row) => {
    if (!isObject(row.value)) return row;
    const { fields, ...own } = row.value;
    if (!isObject(fields)) return row;
    const twice = Object.keys(own).find(
      (name) => Object.hasOwn(fields, name) && !isDeepStrictEqual(fields[name], own[name]) && isImported(name),
    );
    if (twice === undefined) return { line: row.line, value: { ...fields, ...own } };
    throw refusal(
      `Line ${row.line}: the row has one ${quoted(twice)} inside "fields", and another outside.`,
      `Remove or rename one in the file, or leave both out with ${flagsFor('--ignore', [twice])}`,
    );
  });
}
