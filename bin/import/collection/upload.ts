/** Sends the rows of a file to a member, which checks them by the collection's schema, and then writes them. */
import {
  type FileColumn,
  type ImportAnswer,
  type ImportCounts,
  noCounts,
} from '../../../src/api/text/collection-file.ts';
import type { Source } from '../../access/source.ts';
import { shellQuote } from '../../formats/format.ts';
import { EXIT, Failure, failureOf } from '../../output/failure.ts';
import { note, oneLine } from '../../output/output.ts';
import { Progress } from '../../output/progress.ts';
import type { StockImport } from '../stocks.ts';
import { count, quoted, type Row, type Table } from '../table.ts';
import type { Parents } from './parents.ts';
import { batchesOf, postRows } from './requests.ts';

/** The check stops once it has found this many. */
export const PROBLEMS_MAX = 20;

type CountedTable = Table & { readonly rowCount: number };

interface UploadParts {
  readonly empty: string | undefined;
  readonly stocks: StockImport;
}

export class RowUpload {
  readonly #table: CountedTable;
  readonly #name: string;
  readonly #stocks: StockImport;
  readonly #post: (rows: readonly Row[], isDryRun: boolean) => Promise<ImportAnswer>;
  #lastPosition: string | undefined;

  constructor(source: Source, name: string, table: CountedTable, parents: Parents, { empty, stocks }: UploadParts) {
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
        for (const { field, message } of [...issues, ...repeated]) problems.push(problemText(line, id, field, message));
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

export const problemText = (line: number, id: string, field: string, message: string): string =>
  `Line ${line}, row ${quoted(id)}, field ${quoted(field)}: ${oneLine(message)}.`;
