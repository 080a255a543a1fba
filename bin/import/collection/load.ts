/**
 * `hearsay import --collection`. The member first checks all rows in dry runs, so a refused file writes nothing. It
 * checks each batch again as it writes it, because the data may have changed meanwhile.
 *
 * src/api/text/collection-file.ts describes the member's answers. With `--json`, their counts are printed under the
 * same names, which are public.
 */
import {
  type FileColumn,
  type ImportAnswer,
  type ImportCounts,
  noCounts,
  STORED_SUFFIX,
} from '../../../src/api/text/collection-file.ts';
import { EXIT, Failure, failureOf, usageFailure } from '../../output/failure.ts';
import { note, oneLine, printJson } from '../../output/output.ts';
import { Progress } from '../../output/progress.ts';
import { type Source, sourceOf } from '../../access/source.ts';
import { shellQuote } from '../../formats/format.ts';
import { counted } from '../../formats/spaces-text.ts';
import { decodeFile } from '../decode.ts';
import { openInput, readAll } from '../input.ts';
import { type CheckedTable, formatOf, type LoadOptions, preview } from '../load.ts';
import { noteKeptStocks, StockImport } from '../stocks.ts';
import { type Cell, checkRows, count, listOf, quoted, type Row } from '../table.ts';
import { collectionTable, rawExport } from './file.ts';
import { type Lookup, type LookupOptions, readLookups, withIds } from './lookups.ts';
import { Parents } from './parents.ts';
import { batchesOf, postRows } from './requests.ts';
import type { ValueOptions } from './values.ts';

export interface CollectionOptions extends LoadOptions, ValueOptions, LookupOptions {
  readonly skip?: number;
  readonly empty?: 'keep' | 'clear';
}

/** The check stops once it has found this many. */
const PROBLEMS_MAX = 20;

export async function importCollection(file: string, name: string, options: CollectionOptions): Promise<void> {
  const { prefix, stock, counter, skip, format, json } = options;
  if ((prefix ?? stock ?? counter ?? skip) !== undefined || format === 'export')
    throw usageFailure(
      '--collection cannot be combined with --prefix, --stock, --counter, --skip or --format export.',
      'The schema has the types. A prefix is part of the name, as in --collection user:7/tasks',
    );
  const bytes = await readAll(await openInput(file));
  await using source = await sourceOf(options);
  const columns = await columnsOf(source, name);
  const table = readRows(file, bytes, name, columns, await readLookups(source, columns, options), options);
  const { detected, encoding, warnings, rowCount } = table;
  if (!json) for (const warning of warnings) note(warning);
  const stocks = new StockImport(options);
  const upload = new RowUpload(source, name, table, new Parents(table, columns), { empty: options.empty, stocks });
  const expected = await upload.check(options.lookup === undefined ? columns : []);
  const counts = options.dryRun ? expected : await upload.write();
  const summary = {
    file,
    collection: name,
    ...detected,
    encoding,
    rows: rowCount,
    warnings,
    ...counts,
    ...stocks.json(),
  };
  if (!json && !options.dryRun) stocks.report();
  else if (!json && !options.stocktake) noteKeptStocks(counts.keptStocks);
  if (!json) noteCounts(rowCount, counts);
  const clearedIn = (row: Row): string[] => (options.empty === 'clear' ? clearedFields(row, columns) : []);
  if (options.dryRun) await preview(table, summary, { ...options, prefix: `${name}/` }, clearedIn);
  else if (json) await printJson(summary);
}

/** A field with two columns is cleared only if neither has a value. A stock is never cleared. */
function clearedFields({ cells }: Row, columns: readonly FileColumn[]): string[] {
  const fieldOf = ({ fields: [name = ''] = [] }: Cell): string =>
    name.endsWith(STORED_SUFFIX) ? name.slice(0, -STORED_SUFFIX.length) : name;
  const fields = new Set(cells.map(fieldOf));
  for (const cell of cells) if (cell.value !== undefined) fields.delete(fieldOf(cell));
  for (const { name, type } of columns) if (type === 'stock') fields.delete(name);
  return [...fields];
}

async function columnsOf(source: Source, name: string): Promise<readonly FileColumn[]> {
  try {
    return (await postRows(source, name, [], { isDryRun: true })).columns ?? [];
  } catch (cause) {
    if (failureOf(cause).code !== 'RouteUnknown') throw cause;
    const hint = 'Upgrade it, or import with --prefix.';
    throw new Failure(EXIT.failed, 'RouteUnknown', 'The node is of an earlier release, and knows no schema.', {
      cause,
      hint,
    });
  }
}

/** Decodes, parses and converts a whole file. Throws `InvalidText` or `InvalidItem`. */
function readRows(
  file: string,
  bytes: Buffer,
  name: string,
  columns: readonly FileColumn[],
  lookups: readonly Lookup[],
  options: ValueOptions,
): CheckedTable {
  const { text, encoding, warning } = decodeFile(bytes, options.encoding);
  if (/^\{"export":\d+,"createdMs"/.test(text)) throw rawExport();
  const table = collectionTable(
    text,
    options.format ?? (text === '' ? 'jsonl' : formatOf(file, text)),
    columns,
    options,
  );
  const rows = withIds(table, lookups, options);
  const checked = checkRows({ ...table, rows }, `${name}/`);
  const given = new Set(table.detected.columns?.map((column) => column.name));
  const warnings = [
    ...(warning === undefined ? [] : [warning]),
    ...(table.warnings ?? []),
    ...codeWarnings(columns, given),
  ];
  return { ...table, rows, ...checked, encoding, warnings };
}

const WITHOUT_CODE = {
  transform: 'The app may transform the values of',
  check: 'The app may refuse some values of',
  default: 'New rows store no default for',
} as const;

const codeWarnings = (columns: readonly FileColumn[], given: ReadonlySet<string>): string[] =>
  (['transform', 'check', 'default'] as const).flatMap((lack) => {
    const affected = columns.filter(
      ({ name, lacks }) => lacks?.includes(lack) && given.has(name) === (lack !== 'default'),
    );
    const names = listOf(affected.map(({ name }) => name));
    return affected.length === 0
      ? []
      : [`This member does not run the app's validators. ${WITHOUT_CODE[lack]} ${names}.`];
  });

function noteCounts(rowCount: number, { created, updated, unchanged, keptValues }: ImportCounts): void {
  if (keptValues > 0)
    note(
      `Left alone: ${counted(keptValues, 'stored value')} with an empty cell in the file. --empty clear removes such values.`,
    );
  note(`${counted(rowCount, 'row')}: ${count(created)} new, ${count(updated)} changed, ${count(unchanged)} unchanged`);
}

interface UploadParts {
  readonly empty: string | undefined;
  readonly stocks: StockImport;
}

class RowUpload {
  readonly #table: CheckedTable;
  readonly #name: string;
  readonly #stocks: StockImport;
  readonly #post: (rows: readonly Row[], isDryRun: boolean) => Promise<ImportAnswer>;
  #lastPosition: string | undefined;

  constructor(source: Source, name: string, table: CheckedTable, parents: Parents, { empty, stocks }: UploadParts) {
    this.#table = table;
    this.#name = name;
    this.#stocks = stocks;
    this.#post = (rows, isDryRun) => {
      const body = { isDryRun, empty, otherIds: parents.of(rows), lastPosition: this.#lastPosition };
      const post = (fields: object): Promise<ImportAnswer> => postRows(source, name, rows, { ...body, ...fields });
      return isDryRun ? stocks.check(post) : stocks.send(post);
    };
  }

  /** Throws `InvalidRow`, with a line for each problem, or `ShareUnreachable`. It suggests `--lookup` for a reference among `columns`. */
  async check(columns: readonly FileColumn[]): Promise<ImportCounts> {
    let reference: FileColumn | undefined;
    const counts = noCounts();
    const problems: string[] = [];
    // A claim is the hash of a unique value that a row would take. The member sees one request at a time, so duplicates
    // across requests are found here.
    const claimLines = new Map<string, number>();
    for await (const { rows, reports = [] } of this.#answers(true, counts)) {
      const lines = new Map(rows.map(({ key, line }) => [key, line]));
      for (const { id, issues, claims } of reports) {
        const line = lines.get(id) as number;
        reference ??= columns.find(({ name, parent }) => parent && issues.some(({ field }) => field === name));
        const repeated = claims
          .filter(({ hash }) => claimLines.has(hash))
          .map(({ field, hash }) => ({ field, message: `line ${claimLines.get(hash)} has this value too` }));
        for (const { hash } of claims) claimLines.set(hash, line);
        for (const { field, message } of [...issues, ...repeated])
          problems.push(`Line ${line}, row ${quoted(id)}, field ${quoted(field)}: ${oneLine(message)}.`);
      }
      if (problems.length > PROBLEMS_MAX) break;
    }
    if (problems.length === 0) return counts;
    const more = problems.length > PROBLEMS_MAX ? `These are the first ${PROBLEMS_MAX} problems. ` : '';
    const byName = reference
      ? ` If the file has names instead of ids, use --lookup ${shellQuote(reference.name)}=FIELD`
      : '';
    const [first = '', ...details] = problems.slice(0, PROBLEMS_MAX);
    throw new Failure(EXIT.failed, 'InvalidRow', first, {
      details,
      hint: `${more}Nothing was written. Correct the file, and import it again.${byName}`,
    });
  }

  async write(): Promise<ImportCounts> {
    const counts = noCounts();
    try {
      for await (const { lastPosition } of this.#answers(false, counts)) this.#lastPosition = lastPosition;
      return counts;
    } catch (error) {
      this.#stocks.reportFailure();
      if (rowsIn(counts) > 0)
        note(`At least the first ${count(rowsIn(counts))} rows were imported. It is safe to repeat the import.`);
      throw error;
    }
  }

  /** Sends the whole file, and adds each answer to `counts`. */
  async *#answers(isDryRun: boolean, counts: ImportCounts): AsyncGenerator<Answered, void> {
    using progress = new Progress(isDryRun ? 'check' : 'import', 'rows');
    for (const batch of batchesOf(this.#table.rows())) {
      for await (const answer of this.#send(batch, isDryRun)) {
        for (const name of Object.keys(counts) as (keyof ImportCounts)[]) counts[name] += answer[name];
        progress.show(rowsIn(counts), this.#table.rowCount);
        yield answer;
      }
    }
  }

  async *#send(rows: readonly Row[], isDryRun: boolean): AsyncGenerator<Answered, void> {
    try {
      yield { ...(await this.#post(rows, isDryRun)), rows };
    } catch (cause) {
      const { code, message, exitCode } = failureOf(cause);
      // Removing an element from a stored set also counts towards the limit of a batch, and only the member knows how
      // many elements a set loses. So a request that is too large is split in half.
      if (code === 'BatchTooLarge' && rows.length > 1) {
        yield* this.#send(rows.slice(0, rows.length >> 1), isDryRun);
        return yield* this.#send(rows.slice(rows.length >> 1), isDryRun);
      }
      const { facts } = cause as { facts?: { key?: unknown } };
      const row = rows.find(({ key }) => code.endsWith('TooLarge') || `${this.#name}/${key}` === facts?.key);
      throw row === undefined ? cause : new Failure(exitCode, code, `Line ${row.line}: ${message}`, { cause });
    }
  }
}

type Answered = ImportAnswer & { readonly rows: readonly Row[] };

const rowsIn = ({ created, updated, unchanged }: ImportCounts): number => created + updated + unchanged;
