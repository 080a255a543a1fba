/** `--only` and `--ignore`: choose the columns to import. */
import { listOf, quoted, refusal, type TableOptions } from './table.ts';

/** Returns the test of a column's name. Throws if `--only` names a column that is not among `names`. */
export function chosenAmong(
  names: readonly string[],
  { only, ignore = [] }: TableOptions,
  line: number,
): (name: string) => boolean {
  checkNamed(names, only, '--only', line);
  const chosen = only && new Set(only.flatMap((wanted) => namedBy(wanted, names)));
  const ignored = new Set(ignore.flatMap((wanted) => namedBy(wanted, names)));
  return (name) => !ignored.has(name) && chosen?.has(name) !== false;
}

/** Throws for a misspelled `--ignore`, which would import the column. A collection needs no check: it refuses unknown columns. */
export function checkIgnored(names: readonly string[], { ignore }: TableOptions, line: number): void {
  checkNamed(names, ignore, '--ignore', line);
}

function checkNamed(names: readonly string[], wanted: readonly string[] | undefined, flag: string, line: number): void {
  const absent = wanted?.find((each) => namedBy(each, names).length === 0);
  if (absent !== undefined)
    throw refusal(
      `Line ${line}: no column is called ${quoted(absent)}. The columns are ${listOf(names)}.`,
      absent.includes(',') ? `Give each column its own ${flag}.` : `Check ${flag}.`,
    );
}

/** Of `Title` and `title`, a flag must be able to name one. */
const namedBy = (wanted: string, names: readonly string[]): string[] =>
  names.includes(wanted) ? [wanted] : names.filter((name) => name.toLowerCase() === wanted.trim().toLowerCase());
