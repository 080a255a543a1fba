/** `--only`: chooses the columns to import. */
import { listOf, quoted, refusal, type TableOptions } from './table.ts';

/** Returns the test of a column's name. Throws if `--only` names a column that is not among `names`. */
export function chosenAmong(names: readonly string[], { only }: TableOptions, line: number): (name: string) => boolean {
  if (only === undefined) return () => true;
  const chosen = only.flatMap((wanted) => {
    if (names.includes(wanted)) return [wanted];
    const found = names.filter((name) => name.toLowerCase() === wanted.trim().toLowerCase());
    if (found.length > 0) return found;
    throw refusal(
      `Line ${line}: no column is called ${quoted(wanted)}. The columns are ${listOf(names)}.`,
      wanted.includes(',') ? 'Give each column its own --only.' : 'Check --only.',
    );
  });
  return (name) => chosen.includes(name);
}
