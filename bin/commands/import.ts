/**
 * `hearsay import`: makes things be as lines of JSON say, some hundred of them in one request.
 *
 * Text in a foreign encoding and numbers that JSON would change are faults of the whole file, of the program that wrote it. A file
 * is looked through for them before anything is written; a pipe cannot be read twice, and is looked at as it comes. A line that is
 * wrong in itself ends the import where it stands: what came before it is written, and it is said how to go on behind it.
 *
 * An export has a header line and an end line. A header without an end line means that the file is truncated: its lines are
 * imported, and the command fails. A file without a header was not written by `hearsay export` and needs no end line.
 */
import { stat } from 'node:fs/promises';
import { parseJson } from '../../src/client/index.ts';
import { jsonText } from '../controls.ts';
import { EXIT, Failure, failureOf } from '../failure.ts';
import { bytesText } from '../format.ts';
import { cutLine, note, printJson } from '../output.ts';
import { Progress } from '../progress.ts';
import { sourceOf, type NodeOptions } from '../source.ts';
import { readLines, unreadable } from '../text-file.ts';

export interface ImportOptions extends NodeOptions {
  readonly skip?: number;
}

/** One request, and one batch at the node. */
const ITEMS_A_REQUEST = 500;
const CHARS_A_REQUEST = 512 * 1024;

/** What a line says, and which line it is. */
interface Item {
  readonly at: number;
  readonly json: object;
}

/** The node has said that something in the request cannot be, or is too much at once. */
const REFUSALS: ReadonlySet<unknown> = new Set([400, 413]);

/** Of a key, in an error. */
const KEY_COLUMNS = 60;

interface Imported {
  written: number;
  unchanged: number;
  expired: number;
}

const count = (number: number): string => number.toLocaleString('en-US');

export async function importValues(file: string, { json, skip = 0, ...options }: ImportOptions): Promise<void> {
  await using source = await sourceOf(options);
  const total = file === '-' ? null : await sizeOf(file);
  if (total !== null) await checkLines(file, skip);
  const all: Imported = { written: 0, unchanged: 0, expired: 0 };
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
    const body = { items: some.map((item) => item.json) };
    try {
      const result = await source.ask<Imported>('POST', '/v1/import', {}, body);
      for (const name of ['written', 'unchanged', 'expired'] as const) all[name] += result[name];
      doneCount = some.at(-1)?.at ?? doneCount;
    } catch (error) {
      if (!REFUSALS.has((error as { status?: unknown }).status)) throw error;
      if (some.length === 1) throw refusalOf(some[0] as Item, error);
      // Nothing of it was written. In halves, what comes before the line that is to blame is, and the line is found.
      const half = some.length >> 1;
      await send(some.slice(0, half));
      await send(some.slice(half));
    }
  };
  const sendAll = async (): Promise<void> => {
    await send(items);
    [items, chars] = [[], 0];
    progress.show(bytes, total);
  };
  const tellDone = (): void => {
    progress.end();
    // Saying what was done so far, for the way on is as long as what is left.
    if (doneCount > 0)
      note(`the first ${count(doneCount)} lines are imported; to go on behind them: --skip ${doneCount}`);
  };
  const interrupt = (): void => {
    tellDone();
    // Nobody listens any more: this time it ends the process, as whoever started it expects.
    process.kill(process.pid, 'SIGINT');
  };
  process.once('SIGINT', interrupt);
  try {
    for await (const lines of readLines(file, true)) {
      for (const line of lines) {
        lineCount++;
        bytes += Buffer.byteLength(line) + 1;
        openCount += nestingOf(line);
        if (lineCount <= skip || isBlank(line)) continue;
        if (fault !== undefined) throw fault;
        const item = itemOf(line, lineCount);
        if (item instanceof Failure) {
          // What stands before it is imported; and should nothing follow, the file was cut off here.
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
        items.push(item);
        chars += line.length;
        if (items.length >= ITEMS_A_REQUEST || chars >= CHARS_A_REQUEST) await sendAll();
      }
    }
    if (items.length > 0) await sendAll();
    if (fault !== undefined) throw isCut ? cutOff(lineCount, fault) : fault;
    if (openCount > 0) throw truncated(lineCount);
  } catch (error) {
    tellDone();
    throw error;
  } finally {
    process.off('SIGINT', interrupt);
  }
  progress.end();
  if (json) await printJson({ file, lines: lineCount, ...all, isWhole });
  else
    note(`${count(all.written)} written, ${count(all.unchanged)} were so already, ${count(all.expired)} have expired`);
  if (!isWhole && !json)
    note('the file has no last line that says it is whole, or lacks some of its lines: it may have been cut off');
}

/** null: a pipe, which can be read once, or a device. */
async function sizeOf(file: string): Promise<number | null> {
  try {
    const found = await stat(file);
    return found.isFile() ? found.size : null;
  } catch (cause) {
    throw unreadable(file, cause);
  }
}

/** Throws what would be thrown on the way for the encoding or for a number. */
async function checkLines(file: string, skip: number): Promise<void> {
  let at = 0;
  for await (const lines of readLines(file, true)) {
    for (const line of lines) {
      if (++at <= skip) continue;
      try {
        parseJson(line);
      } catch (error) {
        // What is no JSON is told in its turn.
        if (!(error instanceof SyntaxError)) throw atLine(at, undefined, error);
      }
    }
  }
}

/** Files that were put together of several, or were being written when the power failed, have marks and zeros between lines. */
const isBlank = (line: string): boolean => /^[\s\0\u001a]*$/.test(line);

/** How V8 ends what it says of text that is no JSON; in newer versions with a line. */
const STOPPED = / in JSON at position (\d+)(?: \(line \d+ column \d+\))?$/;

/** Whether the line could be that of an export, were it not for its end: the parser says where it has stopped to understand. */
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

/** Or what is wrong with the line, where that is the line's own fault. Throws what is the whole file's. */
function itemOf(line: string, at: number): Item | Failure {
  const json = objectOf(line, at);
  return json instanceof Failure ? json : { at, json };
}

const cutOff = (at: number, cause: Failure): Failure =>
  new Failure(EXIT.failed, 'InvalidItem', `the file ends in the middle of line ${at}: it was cut off`, {
    cause,
    hint: 'All lines before that one are imported. Copy the file again, and import it: what is so already is left alone.',
  });

/** 1 for the header of an export, -1 for its end line, else 0. It never fails, so it also works on lines that are skipped. */
function nestingOf(line: string): number {
  if (!/"(?:export|end)"\s*:/.test(line)) return 0;
  try {
    const json = JSON.parse(line.trim()) as object;
    return 'key' in json ? 0 : Number('export' in json) - Number('end' in json);
  } catch {
    return 0;
  }
}

const truncated = (lineCount: number): Failure =>
  new Failure(
    EXIT.failed,
    'InvalidItem',
    `the export is truncated: its end line is missing from the ${count(lineCount)} lines read`,
    {
      hint: 'Those lines are imported. Copy or export the file again and import it. If you shortened it on purpose, remove its first line.',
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
  return noLine(at, 'it is no JSON object');
}

/** What a line is: its first one says what the file is, its last one that it is whole. */
function kindOf({ at, json }: Item): 'item' | 'head' | 'end' {
  if ('key' in json) return 'item';
  if ('end' in json) return 'end';
  if ('export' in json) {
    if (json.export === 1) return 'head';
    if (typeof json.export !== 'number') throw noLine(at, 'it does not say which version of exports this is');
    throw new Failure(EXIT.failed, 'FormatTooNew', 'a newer version of hearsay wrote this export: use that one');
  }
  throw noLine(at, 'it has no key');
}

const noLine = (at: number, why: string): Failure =>
  new Failure(EXIT.failed, 'InvalidItem', `line ${at} is no line of an export: ${why}`, {
    hint: 'Each line must be an object of its own, such as {"key":"greeting","type":"register","value":"hello"}',
  });

const refusalOf = ({ at, json }: Item, error: unknown): Failure => atLine(at, (json as { key?: unknown }).key, error);

function atLine(at: number, key: unknown, error: unknown): Failure {
  const { code, message, exitCode, hint } = failureOf(error);
  const name = key === undefined ? '' : `, key ${cutLine(jsonText(key), KEY_COLUMNS)}`;
  return new Failure(exitCode, code, `line ${at}${name}: ${message}`, {
    cause: error,
    ...(hint !== undefined && { hint }),
  });
}
