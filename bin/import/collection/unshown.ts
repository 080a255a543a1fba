/**
 * After an import without `--collection`, names what an app will not show. The member reads the stored rows in a dry
 * run that changes nothing, so the result is that of its validators, whichever types the import has guessed.
 */
import type { FileColumn } from '../../../src/api/text/collection-file.ts';
import { failureOf } from '../../output/failure.ts';
import { shellQuote } from '../../formats/format.ts';
import { oneLine } from '../../output/output.ts';
import type { Source } from '../../access/source.ts';
import { counted } from '../../formats/spaces-text.ts';
import { quoted, type Row, type Table } from '../table.ts';
import { columnsFor } from './file.ts';
import { batchesOf, postRows } from './requests.ts';

/** Never throws, because the import has succeeded. */
export async function unshownWarnings(
  source: Source,
  table: Table,
  prefix: string,
  names: Iterable<string>,
): Promise<string[]> {
  const warnings: string[] = [];
  for (const name of names) {
    try {
      warnings.push(...(await warningsFor(source, table, prefix, name)));
    } catch (error) {
      const { code, message } = failureOf(error);
      if (code !== 'NotFound' && code !== 'RouteUnknown')
        return [...warnings, `The rows were imported, but could not be compared with a schema. ${message}`];
    }
  }
  return warnings;
}

async function warningsFor(source: Source, table: Table, prefix: string, name: string): Promise<string[]> {
  const { columns = [] } = await postRows(source, name, [], { isDryRun: true });
  const headers = new Set<string>();
  function* bareRows(): Generator<Row> {
    for (const { line, key, cells } of table.rows()) {
      const id = (prefix + key).slice(name.length + 1);
      if (!(prefix + key).startsWith(`${name}/`) || !/^[^/]+$/.test(id)) continue;
      for (const { fields: [header = 'value'] = [] } of cells) headers.add(header);
      yield { line, key: id, cells: [] };
    }
  }
  /** By consequence: the first example, and the number of rows. */
  const findings = new Map<string, { readonly example: string; rowCount: number }>();
  for (const rows of batchesOf(bareRows())) {
    const { reports = [] } = await postRows(source, name, rows, { isDryRun: true });
    for (const { id, issues, unshown } of reports) {
      for (const issue of [...issues, ...unshown]) {
        const what = `${issues.includes(issue) ? 'hides rows because of' : 'will not show'} ${quoted(issue.field)}`;
        const finding = findings.get(what) ?? {
          example: `line ${rows.find(({ key }) => key === id)?.line}: ${oneLine(issue.message)}`,
          rowCount: 0,
        };
        finding.rowCount++;
        findings.set(what, finding);
      }
    }
  }
  const { keyColumn, keyColumns = [keyColumn] } = table.detected;
  const warnings = [
    ...[...headers].flatMap((header) => whyUnread(header, columns, header === 'id' || keyColumns.includes(header))),
    ...Array.from(
      findings,
      ([what, { example, rowCount }]) => `The app ${what} (${counted(rowCount, 'row')}), as on ${example}.`,
    ),
  ];
  const advice = `To convert and check the values by the schema, use --collection ${shellQuote(name)} in place of --prefix.`;
  return warnings.length === 0 ? [] : [...warnings, advice];
}

function whyUnread(header: string, columns: readonly FileColumn[], isKey: boolean): string[] {
  if (columns.some(({ storedName }) => storedName === header)) return [];
  const [meant] = columnsFor(header, columns);
  if (meant === undefined && isKey) return [];
  const reason = meant === undefined ? 'it has no such field' : 'it stores that field under another name';
  return [`The app will not show ${quoted(header)}, because ${reason}.`];
}
