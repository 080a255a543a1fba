/**
 * Checks, before an import without `--collection` writes anything, that the app will show its rows and their values.
 * It applies to the keys of the collections that the member knows.
 *
 * Such an import stores each value as it is, under its header. So the values are first compared with the description
 * here, without the conversions that a member would apply. A dry run on the member then checks what needs the stored
 * rows or the app's code: required fields, references, unique values and validators.
 */
import { fromJson, parseJson } from '../../../src/api/client/index.ts';
import type { FileColumn } from '../../../src/api/text/collection-file.ts';
import type { PublishedCollection } from '../../../src/app/collections/index.ts';
import { Catalog, type DescribedCollection } from '../../../src/core/schema/catalog.ts';
import type { DescribedField } from '../../../src/core/schema/described-field.ts';
import type { Value } from '../../../src/index.ts';
import type { Source, SourceOptions } from '../../access/source.ts';
import { shellQuote } from '../../formats/format.ts';
import { EXIT, Failure } from '../../output/failure.ts';
import { StockImport } from '../stocks.ts';
import { type Cell, quoted, refusal, type Row, SLASH_HINT, type Table, type TableOptions } from '../table.ts';
import { columnsFor } from './file.ts';
import { Parents } from './parents.ts';
import { postRows } from './requests.ts';
import { PROBLEMS_MAX, problemText, RowUpload } from './upload.ts';

/** Returns a warning for each column that the schema lacks. Throws `InvalidRow`, or `InvalidItem` for an id with a slash. */
export async function checkShown(
  source: Source,
  table: Table,
  { prefix = '', space }: TableOptions & SourceOptions,
): Promise<string[]> {
  const catalog = await catalogOf(source, space || undefined);
  if (catalog.descriptions.length === 0) return [];
  const warnings = new Set<string>();
  for (const [name, rows] of rowsByCollection(catalog, table, prefix)) {
    const { columns = [] } = await postRows(source, name, [], { isDryRun: true });
    const unknown = checkValues(catalog.collection(name) as DescribedCollection, columns, rows);
    const { keyColumn, keyColumns = [keyColumn] } = table.detected;
    for (const header of unknown.filter((each) => !keyColumns.includes(each)))
      warnings.add(`The app will not show ${quoted(header)}, because it has no such field.`);
    const sent = { ...table, rowCount: rows.length, rows: () => registersOf(rows, columns) };
    const parts = { empty: undefined, stocks: new StockImport({}) };
    await new RowUpload(source, name, sent, new Parents(sent, columns), parts).check([]).catch((error: unknown) => {
      if (!(error instanceof Failure) || error.code !== 'InvalidRow') throw error;
      throw unshown(name, [error.message, ...error.details]);
    });
  }
  return [...warnings];
}

async function catalogOf(source: Source, space: string | undefined): Promise<Catalog> {
  const { collections } = await source.ask<{ collections: PublishedCollection[] }>('GET', '/v1/schema');
  return new Catalog(
    collections.map((description) => ({ description })),
    space,
  );
}

/** The key of each returned row is its id. */
function rowsByCollection(catalog: Catalog, table: Table, prefix: string): Map<string, Row[]> {
  const meant = prefix.endsWith('/') ? catalog.collection(prefix.slice(0, -1)) : undefined;
  const groups = new Map<string, Row[]>();
  for (const row of table.rows()) {
    const { name } = catalog.collectionAt(prefix + row.key) ?? {};
    if (name === undefined && meant !== undefined)
      throw refusal(
        `Line ${row.line}: the id ${quoted(row.key)} has a slash, so the app would not show the row.`,
        `Nothing was written. ${SLASH_HINT}`,
      );
    if (name === undefined) continue;
    const own = { ...row, key: (prefix + row.key).slice(name.length + 1) };
    if (!groups.get(name)?.push(own)) groups.set(name, [own]);
  }
  return groups;
}

/** Returns the headers that are no field. Throws `InvalidRow`. */
function checkValues(collection: DescribedCollection, columns: readonly FileColumn[], rows: readonly Row[]): string[] {
  const problems: string[] = [];
  const unknown = new Set<string>();
  for (const { line, key, cells } of rows) {
    const has = (header: string | undefined): boolean => cells.some(({ fields }) => fields?.[0] === header);
    for (const cell of cells) {
      const [header] = cell.fields ?? [];
      const fields = header === undefined ? [] : collection.storedAs(header);
      let issue: string | undefined;
      if (header === undefined) issue = 'a plain value is not a row';
      else if (fields.length > 0) {
        const issues = fields.map((field) => issueOf(field, cell));
        issue = issues.includes(undefined) ? undefined : issues[0];
      } else if (header !== 'id' && !unknown.has(header)) {
        const meant = collection.named(columnsFor(header, columns)[0]?.name ?? '')?.description.storedName;
        if (meant === undefined || has(meant)) unknown.add(header);
        else issue = `the app stores this field as ${quoted(meant)}`;
      }
      if (issue !== undefined) problems.push(problemText(line, key, header ?? 'value', issue));
    }
    if (problems.length >= PROBLEMS_MAX) break;
  }
  if (problems.length > 0) throw unshown(collection.name, problems.slice(0, PROBLEMS_MAX));
  return [...unknown];
}

/** The member gives a plain cell the type of its field (src/api/http/data/table-import.ts). */
function issueOf(field: DescribedField, { type: given, value = null }: Cell): string | undefined {
  const { type, isRequired } = field.description;
  if (given !== 'register' && given !== type) return `the app reads a ${type}, not a ${given}`;
  // Null stands for no value, and the app shows none either.
  if (type === 'register') return value === null && !isRequired ? undefined : field.toShown(value).issue;
  if (type !== 'set')
    return typeof value === 'bigint' || Number.isSafeInteger(value) ? undefined : 'expected a whole number';
  const elements = arrayIn(value);
  if (!Array.isArray(elements)) return 'expected a JSON array';
  return elements.map((element: Value) => field.toShown(element).issue).find((issue) => issue !== undefined);
}

function arrayIn(value: Value): Value {
  try {
    return typeof value === 'string' ? fromJson(parseJson(value)) : value;
  } catch {
    return value;
  }
}

/** Yields the rows with only their registers, each under the name of the column that has its stored form. */
function* registersOf(rows: readonly Row[], columns: readonly FileColumn[]): Generator<Row> {
  const names = new Map(columns.filter(({ type }) => type === 'register').map((each) => [each.storedName, each.name]));
  const renamed = ({ fields, type, value = null }: Cell): Cell[] => {
    const name = names.get(fields?.[0] ?? '');
    return name === undefined || type !== 'register' ? [] : [{ fields: [name], type, value }];
  };
  for (const row of rows) yield { ...row, cells: row.cells.flatMap(renamed) };
}

const unshown = (name: string, [first = '', ...details]: readonly string[]): Failure =>
  new Failure(EXIT.failed, 'InvalidRow', first, {
    details,
    hint: `Nothing was written, because the app would not show these rows as they are. Correct the file, or use --collection ${shellQuote(name)} in place of --prefix, which converts values and headers by the schema.`,
  });
