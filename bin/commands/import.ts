/**
 * `hearsay import`: writes the values of an export, several hundred per request. bin/import/ reads CSV and other JSON.
 *
 * A wrong encoding, or a number that JSON would change, is a defect of the program that wrote the file. A file is
 * scanned for both before anything is written. A pipe cannot be read twice, so it is checked during the import. Any
 * other invalid line stops the import: the lines before it are written, and the command prints how to resume.
 *
 * An export has a header line and an end line. A header without an end line means that the file is truncated, and the
 * command fails: before it writes, unless it reads a pipe or has `--allow-open-end`. A file without a header was not
 * written by `hearsay export` and needs no end line.
 *
 * docs/reference/FORMATS.md describes the lines. Users keep their exports, so those of every earlier release must stay
 * importable.
 */
import { stat } from 'node:fs/promises';
import { type ImportResult, parseJson } from '../../src/api/client/index.ts';
import { jsonText } from '../output/controls.ts';
import { EXIT, Failure, failureOf, usageFailure } from '../output/failure.ts';
import { bytesText } from '../formats/format.ts';
import { type CollectionOptions, importCollection } from '../import/collection/load.ts';
import { openInput, readAll } from '../import/input.ts';
import { CSV_OPTIONS, importTable, ROWS_SHOWN, SHOWN_COLUMNS } from '../import/load.ts';
import { CHARS_A_REQUEST, ITEMS_A_REQUEST } from '../import/requests.ts';
import { type Item, Ledgers, mayBeOfStock } from '../import/ledgers.ts';
import { Skipped } from '../import/skipped.ts';
import { StockImport } from '../import/stocks.ts';
import { checkPrefix, count, refusal } from '../import/table.ts';
import { cutLine, note, print, printJson } from '../output/output.ts';
import { Progress } from '../output/progress.ts';
import { sourceOf } from '../access/source.ts';
import { readLines, unreadable } from '../input/text-file.ts';

export interface ImportOptions extends CollectionOptions {
  readonly collection?: string;
}

/** HTTP statuses for a request that is invalid or too large. */
const REFUSALS: ReadonlySet<unknown> = new Set([400, 413]);

/** The versions of the export format that this release reads. */
const VERSIONS: ReadonlySet<unknown> = new Set([1, 2]);

/** The maximum width of a key in an error message. */
const KEY_COLUMNS = 60;

interface Imported {
  written: number;
  unchanged: number;
  expired: number;
}

/** The options that only CSV and other JSON have. */
const TABLE_OPTIONS = [
  'key',
  'makeIds',
  'rows',
  'only',
  'ignore',
  'replaceSlash',
  ...CSV_OPTIONS,
  'stock',
  'counter',
] as const;

const GUESSED =
  'Read as an export, because the first line looks like a line of one. To import each line as a row instead, add --format jsonl.';

export async function importValues(file: string, options: ImportOptions): Promise<void> {
  const { format, skip, collection, lookup, empty, date, dateOrder, timeZone, setSeparator, yearsFrom, schema } =
    options;
  if ((options.idPrefix ?? options.knownRows) !== undefined && !options.makeIds)
    throw usageFailure('--id-prefix and --known-rows need --make-ids.');
  if (options.makeIds && options.knownRows === undefined && (options.stocktake || empty === 'clear'))
    throw usageFailure(
      '--make-ids leaves stored rows alone.',
      'For --stocktake or --empty clear, add --known-rows update.',
    );
  if (options.idPrefix?.includes('/')) throw usageFailure('--id-prefix cannot have a slash, because an id cannot.');
  if (collection !== undefined) return await importCollection(file, collection, options);
  if ((lookup ?? empty ?? date ?? timeZone ?? setSeparator ?? yearsFrom ?? schema) !== undefined)
    throw usageFailure(
      '--lookup, --empty, --date, --years-from, --time-zone, --set-separator and --schema need --collection.',
    );
  if (dateOrder !== undefined && !options.makeIds) throw usageFailure('--date-order needs --collection or --make-ids.');
  const isTable = (format ?? 'export') !== 'export' || TABLE_OPTIONS.some((name) => options[name] !== undefined);
  const isExport = format === 'export' || skip !== undefined;
  if (isTable && isExport)
    throw usageFailure('--skip and --format export cannot be combined with the options for CSV and JSON.');
  const input = await openInput(file, options.encoding);
  try {
    if (skip !== undefined && format === undefined && input.kind === 'other' && /\.[ct]sv$/i.test(file))
      throw usageFailure(
        '--skip applies only to exports.',
        'If lines precede the header of a CSV file, use --header-line.',
      );
    if (isTable || (!isExport && input.kind === 'other')) return await importTable(file, await readAll(input), options);
    const warnings = !isExport && input.kind === 'items' ? [GUESSED] : undefined;
    if (warnings !== undefined && !options.json) note(GUESSED);
    await (options.dryRun ? previewExport : importExport)(file, input.chunks, options, warnings);
  } finally {
    await input.close();
  }
}

/** Checks the syntax of an export and shows its first items. Only a node checks the items themselves. */
async function previewExport(
  file: string,
  chunks: AsyncIterable<Buffer>,
  options: ImportOptions,
  warnings?: readonly string[],
): Promise<void> {
  const { json, encoding, skip = 0, prefix = '' } = options;
  const items: Item[] = [];
  let [at, itemCount, openCount] = [0, 0, 0];
  for await (const lines of readLines(file, { encoding, mayBeCut: true, chunks })) {
    for (const line of lines) {
      openCount += nestingOf(line);
      if (++at <= skip || isBlank(line)) continue;
      const item = itemOf(line, at);
      if (item instanceof Failure) throw item;
      if (kindOf(item) === 'item' && !isContents(item) && ++itemCount <= ITEMS_A_REQUEST) items.push(item);
    }
  }
  checkFirstItems(items, options);
  const first = items.slice(0, ROWS_SHOWN).map((item) => prefixed(item.json, prefix));
  if (openCount > 0) throw new Failure(EXIT.failed, 'InvalidItem', truncated(at).message);
  if (json) return await printJson({ file, format: 'export', items: itemCount, first, warnings });
  await print(`format     export\nitems      ${count(itemCount)}\n`);
  for (const item of first) await print(cutLine(jsonText(item).slice(0, 4 * SHOWN_COLUMNS), SHOWN_COLUMNS));
  note('Dry run: nothing was written.');
}

const isContents = ({ json }: Item): boolean => 'type' in json && /^file-(hashes|chunk)$/.test(String(json.type));

/** A pipe cannot be read twice, so the items of the first request stand for all. An import that resumes has passed. */
function checkFirstItems(items: readonly Item[], options: ImportOptions): void {
  const values = items.filter((item) => !isContents(item)).map(({ json }) => json);
  if (!options.skip) checkPrefix(values, options);
}

function prefixed(json: object, prefix: string): object {
  const { key } = json as { key: unknown };
  return prefix === '' || typeof key !== 'string' ? json : { ...json, key: prefix + key };
}

async function importExport(
  file: string,
  chunks: AsyncIterable<Buffer>,
  options: ImportOptions,
  warnings?: readonly string[],
): Promise<void> {
  const { json, encoding, skip = 0, prefix = '' } = options;
  await using source = await sourceOf(options);
  const total = file === '-' ? null : await sizeOf(file);
  if (total !== null) await checkLines(file, options);
  const all: Imported = { written: 0, unchanged: 0, expired: 0 };
  const skipped = new Skipped();
  const stocks = new StockImport(options);
  const ledgers = new Ledgers();
  let lineCount = 0;
  let doneCount = skip;
  let bytes = 0;
  let isWhole = false;
  let itemCount = 0;
  /** Headers minus end lines: several exports may be concatenated, or sorted. */
  let openCount = 0;
  let fault: Failure | undefined;
  let isCut = false;
  let items: Item[] = [];
  let chars = 0;
  using progress = new Progress('import', '', { textOf: bytesText });
  const send = async (some: readonly Item[]): Promise<void> => {
    const body = { items: some.map((item) => prefixed(item.json, prefix)) };
    try {
      const result = await stocks.send((fields) =>
        source.ask<ImportResult>('POST', '/v1/import', {}, { ...body, ...fields }),
      );
      for (const name of ['written', 'unchanged', 'expired'] as const) all[name] += result[name];
      skipped.add(result);
      doneCount = Math.max(doneCount, some.at(-1)?.at ?? 0);
    } catch (error) {
      if (!REFUSALS.has((error as { status?: unknown }).status)) throw error;
      const [{ at, json }] = some as [Item];
      if (some.length === 1) throw atLine(at, (json as { key?: unknown }).key, error);
      // The node wrote no value. Bisect to import the preceding lines and find the rejected one.
      const half = some.length >> 1;
      await send(some.slice(0, half));
      await send(some.slice(half));
    }
  };
  const sendAll = async (): Promise<void> => {
    if (doneCount === 0) checkFirstItems(items, options);
    await send(items);
    [items, chars] = [[], 0];
    progress.show(bytes, total);
  };
  const printSummary = (): void => {
    progress.end();
    stocks.reportFailure();
    // Report progress, so that the user can resume instead of starting over.
    const done = skip > 0 ? 'skipped or imported' : 'imported';
    if (doneCount > skip) note(`The first ${count(doneCount)} lines were ${done}. To resume, use --skip ${doneCount}`);
  };
  const interrupt = (): void => {
    printSummary();
    // The handler ran once and is gone, so this signal terminates the process as the parent expects.
    process.kill(process.pid, 'SIGINT');
  };
  process.once('SIGINT', interrupt);
  try {
    for await (const lines of readLines(file, { encoding, mayBeCut: true, chunks })) {
      for (const line of lines) {
        lineCount++;
        bytes += Buffer.byteLength(line) + 1;
        openCount += nestingOf(line);
        // An export by an earlier release lists the records of each stock, which bin/import/ledgers.ts adds up after
        // the last line. An interrupted import has therefore not written them. --skip must not skip any, because a part
        // of the records would give a wrong amount.
        if (lineCount <= skip && mayBeOfStock(line)) {
          const item = itemOf(line, lineCount);
          if (!(item instanceof Failure)) ledgers.collect(item);
        }
        if (lineCount <= skip || isBlank(line)) continue;
        if (fault !== undefined) throw fault;
        const item = itemOf(line, lineCount);
        if (item instanceof Failure) {
          // Import the preceding lines. If no line follows, the file may have been truncated here.
          await sendAll();
          doneCount = lineCount - 1;
          fault = item;
          isCut = isCutOff(line);
          continue;
        }
        const kind = kindOf(item);
        if (kind === 'end') isWhole = skip > 0 || (item.json as { end: unknown }).end === itemCount;
        if (kind !== 'item') continue;
        itemCount++;
        if (ledgers.collect(item)) continue;
        items.push(item);
        chars += line.length;
        if (items.length >= ITEMS_A_REQUEST || chars >= CHARS_A_REQUEST) await sendAll();
      }
    }
    if (items.length > 0) await sendAll();
    if (fault !== undefined) throw isCut ? cutOff(lineCount, fault) : fault;
    if (openCount > 0) throw truncated(lineCount);
    for (const item of ledgers.items()) if (items.push(item) >= ITEMS_A_REQUEST) await sendAll();
    if (items.length > 0) await sendAll();
  } catch (error) {
    printSummary();
    throw error;
  } finally {
    process.off('SIGINT', interrupt);
  }
  progress.end();
  if (json) await printJson({ file, lines: lineCount, ...all, ...skipped.json(), ...stocks.json(), isWhole, warnings });
  else note(`${count(all.written)} written, ${count(all.unchanged)} unchanged, ${count(all.expired)} expired`);
  stocks.report();
  skipped.report();
  if (!isWhole && !json)
    note('The file may be incomplete: it has no end line, or its end line counts a different number of items.');
}

/** Returns null for a pipe or a device, which can be read only once. */
async function sizeOf(file: string): Promise<number | null> {
  try {
    const found = await stat(file);
    return found.isFile() ? found.size : null;
  } catch (cause) {
    throw unreadable(file, cause);
  }
}

/** Scans the file and throws if it has a wrong encoding or an inexact number, or lacks its end. */
async function checkLines(file: string, { skip = 0, encoding, allowOpenEnd }: ImportOptions): Promise<void> {
  let [at, openCount] = [0, 0];
  for await (const lines of readLines(file, { encoding, mayBeCut: true })) {
    for (const line of lines) {
      openCount += nestingOf(line);
      if (++at <= skip) continue;
      try {
        parseJson(line);
      } catch (error) {
        // Syntax errors are reported when the import reaches their line.
        if (!(error instanceof SyntaxError)) throw atLine(at, undefined, error);
      }
    }
  }
  if (openCount > 0 && !allowOpenEnd)
    throw refusal(
      truncated(at).message,
      'Nothing was written. Copy or export the file again. To import the lines that it has, add --allow-open-end.',
    );
}

/** NUL and Ctrl-Z also count as blank. They appear between concatenated files and after a power failure. */
const isBlank = (line: string): boolean => /^[\s\0\u001a]*$/.test(line);

/** Matches the end of V8's JSON syntax errors. Newer versions add a line and column. */
const STOPPED = / in JSON at position (\d+)(?: \(line \d+ column \d+\))?$/;

/** Whether the line is a truncated JSON object, that is, whether the parser failed only at its end. */
function isCutOff(line: string): boolean {
  const text = line.replace(/^\ufeff/, '');
  if (!/^\s*\{/.test(text)) return false;
  try {
    JSON.parse(text);
    return false;
  } catch (error) {
    const { message } = error as SyntaxError;
    const at = STOPPED.exec(message)?.[1];
    return at === undefined ? message === 'Unexpected end of JSON input' : isBlank(text.slice(Number(at)));
  }
}

/** Returns the item, or a failure if only this line is invalid. Throws for a defect of the whole file. */
function itemOf(line: string, at: number): Item | Failure {
  const json = objectOf(line, at);
  return json instanceof Failure ? json : { at, json };
}

const cutOff = (at: number, cause: Failure): Failure =>
  new Failure(EXIT.failed, 'InvalidItem', `The file is truncated in the middle of line ${at}.`, {
    cause,
    hint: 'All earlier lines were imported, unless you skipped them. Copy the file again and repeat the import; values that are up to date are skipped.',
  });

/** 1 for the header of an export, -1 for its end line, else 0. It never fails, so it also works on lines that are skipped. */
function nestingOf(line: string): number {
  if (!/"(?:export|end)"\s*:/.test(line)) return 0;
  try {
    const json = JSON.parse(line.trim()) as object;
    return 'key' in json ? 0 : Number('export' in json && VERSIONS.has(json.export)) - Number('end' in json);
  } catch {
    return 0;
  }
}

const truncated = (lineCount: number): Failure =>
  new Failure(
    EXIT.failed,
    'InvalidItem',
    `The export is truncated: none of the ${count(lineCount)} lines read is its end line.`,
    {
      hint: 'Those lines were imported, unless you skipped them. Copy or export the file again and repeat the import. If you shortened it on purpose, remove its first line.',
    },
  );

function objectOf(line: string, at: number): object | Failure {
  let json: unknown;
  try {
    json = parseJson(line.startsWith('\ufeff') ? line.slice(1) : line);
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw atLine(at, undefined, error);
  }
  if (typeof json === 'object' && json !== null && !Array.isArray(json)) return json;
  return noLine(at, 'is not a JSON object');
}

/** Classifies a line. The header identifies the format, and the end line shows that the file is complete. */
function kindOf({ at, json }: Item): 'item' | 'head' | 'end' {
  if ('key' in json) return 'item';
  if ('end' in json) return 'end';
  if ('export' in json) {
    if (VERSIONS.has(json.export)) return 'head';
    if (typeof json.export !== 'number') throw noLine(at, 'is an export header without a valid version');
    throw new Failure(
      EXIT.failed,
      'FormatTooNew',
      'A newer version of hearsay wrote this export. Import it with that version.',
    );
  }
  throw noLine(at, 'has no "key" field');
}

const noLine = (at: number, why: string): Failure =>
  new Failure(EXIT.failed, 'InvalidItem', `Line ${at} ${why}.`, {
    hint: 'Expected JSON Lines as written by "hearsay export", such as {"key":"greeting","type":"register","value":"hello"}',
  });

function atLine(at: number, key: unknown, error: unknown): Failure {
  const { code, message, exitCode, hint } = failureOf(error);
  const name = key === undefined ? '' : `, key ${cutLine(jsonText(key), KEY_COLUMNS)}`;
  return new Failure(exitCode, code, `Line ${at}${name}: ${message}`, {
    cause: error,
    ...(hint !== undefined && { hint }),
  });
}
