/**
 * The references between the rows of one file. A row's *parent* is the row that it refers to. A member sees only the
 * rows of one request. So the command itself looks for cycles, and tells the member which parents the file has.
 */
import type { FileColumn } from '../../../src/api/text/collection-file.ts';
import { quoted, refusal, type Row, type Table } from '../table.ts';

interface Reference {
  readonly field: string;
  readonly parent: string;
}

const referencesIn = ({ cells }: Row, columns: readonly FileColumn[]): Reference[] =>
  columns.flatMap(({ name }) => {
    const parent = cells.find(({ fields }) => fields?.[0] === name)?.value;
    return typeof parent === 'string' ? [{ field: name, parent }] : [];
  });

export class Parents {
  readonly #columns: readonly FileColumn[];
  /** By id, with the cascading references that the search for cycles has not followed yet. */
  readonly #rows = new Map<string, { readonly line: number; readonly unfollowed: Reference[] }>();

  /** Throws if a row is below itself. */
  constructor(table: Table, columns: readonly FileColumn[]) {
    this.#columns = columns.filter(({ reference }) => reference === 'self' || reference === 'tree');
    if (this.#columns.length === 0) return;
    const trees = columns.filter(({ reference }) => reference === 'tree');
    for (const row of table.rows()) this.#rows.set(row.key, { line: row.line, unfollowed: referencesIn(row, trees) });
    for (const id of this.#rows.keys()) this.#checkAncestors(id);
  }

  /** Returns the ids that `rows` refer to, and that the file has. */
  of(rows: readonly Row[]): string[] {
    const ids = rows.flatMap((row) => referencesIn(row, this.#columns)).map(({ parent }) => parent);
    return [...new Set(ids)].filter((id) => this.#rows.has(id));
  }

  /** A tree may be too deep for recursion. */
  #checkAncestors(start: string): void {
    const path = [start];
    const onPath = new Set(path);
    for (let id = path.at(-1); id !== undefined; id = path.at(-1)) {
      const row = this.#rows.get(id);
      const next = row?.unfollowed.pop();
      if (next === undefined) {
        path.pop();
        onPath.delete(id);
        continue;
      }
      if (onPath.has(next.parent))
        throw refusal(
          `Line ${row?.line}, row ${quoted(id)}, field ${quoted(next.field)}: a row cannot be below itself.`,
          'Give it another parent.',
        );
      path.push(next.parent);
      onPath.add(next.parent);
    }
  }
}
