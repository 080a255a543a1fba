/**
 * Leaves out the rows that an earlier `--make-ids` import has added. The id shows that the file's row is the same as then,
 * so a stored row that differs is somebody's correction, and one that is gone is somebody's delete.
 *
 * A purged row leaves no trace. So each import adds its ids to a set (`importedKeyOf`), once their rows are written.
 */
import { importedKeyOf, type KnownRows } from '../../src/api/text/collection-file.ts';
import type { Source } from '../access/source.ts';
import { counted } from '../formats/spaces-text.ts';
import { note } from '../output/output.ts';
import { CELLS_A_REQUEST } from './requests.ts';
import type { Table, TableOptions } from './table.ts';

export interface NewRows extends Pick<Table, 'rows'> {
  /** The rows that are left out. `--json` prints these fields, so their names are public. */
  readonly counts: { readonly keptRows?: number; readonly deletedRows?: number };
  readonly leftOutCount: number;
  /** Call when the rows are written. */
  record(): Promise<void>;
}

export async function newRowsOf(source: Source, table: Table, prefix: string, options: TableOptions): Promise<NewRows> {
  const { makeIds, knownRows = 'keep' } = options;
  if (!makeIds) return { rows: () => table.rows(), counts: {}, leftOutCount: 0, record: async () => {} };
  const pages: string[][] = [];
  for (const { key } of table.rows())
    if ((pages.at(-1)?.length ?? CELLS_A_REQUEST) < CELLS_A_REQUEST) pages.at(-1)?.push(key);
    else pages.push([key]);
  const [kept, gone] = [new Set<string>(), new Set<string>()];
  for (const ids of knownRows === 'replace' ? [] : pages) {
    const { stored, deleted } = await source.ask<KnownRows>('POST', '/v1/import/known', {}, { prefix, ids });
    if (knownRows === 'keep') for (const id of stored) kept.add(id);
    for (const id of deleted) gone.add(id);
  }
  return {
    *rows() {
      for (const row of table.rows()) if (!kept.has(row.key) && !gone.has(row.key)) yield row;
    },
    counts: { keptRows: kept.size, deletedRows: gone.size },
    leftOutCount: kept.size + gone.size,
    async record() {
      for (const ids of pages) {
        const items = ids.map((element) => ({ key: importedKeyOf(prefix), type: 'set', element }));
        await source.ask('POST', '/v1/import', {}, { items });
      }
    },
  };
}

export function noteKnownRows({ counts: { keptRows, deletedRows } }: NewRows): void {
  if (keptRows)
    note(`Left alone: ${counted(keptRows, 'row')} imported before. --known-rows update writes the file's values.`);
  if (deletedRows)
    note(
      `Left out: ${counted(deletedRows, 'row')} deleted since an import. --known-rows replace adds such rows again.`,
    );
}
