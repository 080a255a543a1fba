/** `hearsay export`: prints the stored values as JSON Lines or CSV, and reports those that are corrupt. */
import { createWriteStream } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { Sheet, type SheetItem } from '../../src/api/text/sheet.ts';
import { asciiJson, harmlessJson, jsonText } from '../output/controls.ts';
import { EXIT, Failure, usageFailure } from '../output/failure.ts';
import { exactCountText } from '../formats/format.ts';
import { count, quoted } from '../import/table.ts';
import { isTerminal, note, printJson } from '../output/output.ts';
import { isRecoded } from '../system/platform.ts';
import { Progress } from '../output/progress.ts';
import { earlierExport, type Exported } from '../output/earlier-export.ts';
import { privateStdout, replaceFile, targetOf } from '../output/output-file.ts';
import { noteLeafSpaces, sourceOf, type NodeOptions, warnOfEmptySpace } from '../access/source.ts';
import { counted } from '../formats/spaces-text.ts';
import { textLines } from '../input/text.ts';
import { warnOfWildcards } from '../input/wildcards.ts';
import { checkCompleteness } from '../access/freshness.ts';

export interface ExportOptions extends NodeOptions {
  readonly dir?: string;
  readonly out?: string;
  readonly format?: 'jsonl' | 'csv' | 'json';
  readonly collection?: string;
  readonly schema?: string;
  readonly files?: boolean;
  readonly allowEmpty?: boolean;
}

export async function exportValues(
  prefix: string,
  { out, json, format, files, allowEmpty, ...options }: ExportOptions,
): Promise<void> {
  if (format === 'json') throw usageFailure('--format json needs --collection.', 'For stored keys, use jsonl or csv.');
  if (options.schema !== undefined) throw usageFailure('--schema needs --collection.');
  // The name cannot choose the format, because CSV leaves data out.
  if (format === undefined && /\.csv$/i.test(out ?? ''))
    throw usageFailure(`${out} needs --format.`, 'Add --format csv, or --format jsonl for all data as JSON Lines.');
  const target = out === undefined ? out : await targetOf(out, 'use "hearsay export" without --out');
  await using source = await sourceOf(options);
  const isCurrent = await checkCompleteness(source, options);
  await noteLeafSpaces(source, options);
  await warnOfEmptySpace(source, options);
  const chunks = await source.data.export(prefix, { files: files !== false && format !== 'csv' });
  if (format === 'csv') return await exportCsv(chunks, prefix, target, { out, json, allowEmpty, isCurrent });
  // Counts the lines after the header, including the end line. So it ends at 1 for an export without items.
  let lines = -1;
  let tail = '';
  using progress = new Progress('export', 'items');
  const seen = Readable.from(
    (async function* () {
      const decoder = new TextDecoder();
      const safe = target === undefined && isRecoded(isTerminal) ? asciiJson : harmlessJson;
      for await (const chunk of chunks) {
        for (const byte of chunk) if (byte === 0x0a) lines++;
        const text = safe(decoder.decode(chunk, { stream: true }));
        tail = (tail + text).slice(-LAST_LINE_CHARS);
        // A progress bar would mix with an export that is printed to the terminal.
        if (target !== undefined || !isTerminal) progress.show(lines);
        yield Buffer.from(text);
      }
    })(),
  );
  if (target === undefined) await pipeline(seen, privateStdout(), { end: false });
  else
    await replaceFile(target, async (part) => {
      await pipeline(seen, createWriteStream(part));
      return earlierExport(target, part, {
        whyEmpty: lines === 1 ? whyEmpty(prefix) : undefined,
        allowEmpty,
        isCurrent,
      });
    });
  progress.end();
  const end = endOf(tail);
  reportMissing(end);
  const { whole = 0, lines: contentLines = 0, withoutContents = 0 } = end.files ?? {};
  if (withoutContents > 0 && files !== false) {
    note(
      `The contents of ${counted(withoutContents, 'file')} are left out, because this node lacks them.`,
      'A leaf has none: export from a member, or add --no-files.',
    );
    process.exitCode = EXIT.failed;
  }
  if (lines === 1 && !json) noteNoKeys(prefix);
  if (target === undefined) return;
  const items = lines - 1 - contentLines;
  if (json)
    await printJson({ file: out, items, ...(end.files && { files: whole, filesWithoutContents: withoutContents }) });
  else note(`${out}: ${exactCountText(items)} items${whole > 0 ? `, including ${counted(whole, 'file')}` : ''}`);
}

async function exportCsv(
  chunks: AsyncIterable<Uint8Array>,
  prefix: string,
  target: string | undefined,
  {
    out,
    json,
    allowEmpty,
    isCurrent,
  }: { readonly out: string | undefined; readonly json: boolean | undefined } & Omit<Exported, 'whyEmpty'>,
): Promise<void> {
  const hint = 'Export fewer keys by passing a prefix, or use --format jsonl.';
  const sheet = new Sheet((message) => new Failure(EXIT.failed, 'OutputFailed', message, { hint }));
  let itemCount = 0;
  let last = '';
  using progress = new Progress('export', 'items');
  for await (const lines of textLines(chunks, true)) {
    for (const line of lines) {
      // Each line is parsed once another follows it, because the last one may be truncated.
      if (last.startsWith('{"key"')) {
        sheet.add(JSON.parse(last) as SheetItem);
        progress.show(++itemCount);
      }
      last = line;
    }
  }
  progress.end();
  const { text, rowCount } = sheet.finish();
  const end = endOf(`${last}\n`);
  if (target === undefined) await pipeline(Readable.from([text]), privateStdout(), { end: false });
  else
    await replaceFile(target, async (part) => {
      await writeFile(part, text);
      return earlierExport(target, part, {
        whyEmpty: itemCount === 0 ? whyEmpty(prefix) : undefined,
        allowEmpty,
        isCurrent,
      });
    });
  if (sheet.leftOutCount > 0)
    note(
      `CSV cannot hold nested maps, lists or documents. Items left out: ${count(sheet.leftOutCount)}, the first under ${quoted(sheet.firstLeftOut)}.`,
    );
  if (sheet.expiringCount > 0)
    note(`CSV cannot hold expiry times. Items written without theirs: ${count(sheet.expiringCount)}.`);
  reportMissing(end);
  if (end.files !== undefined)
    note(`The contents of ${counted(end.files.withoutContents, 'file')} are left out. Use JSON Lines for them.`);
  if (itemCount === 0 && !json) noteNoKeys(prefix);
  if (target === undefined) return;
  if (json) await printJson({ file: out, rows: rowCount, leftOut: sheet.leftOutCount });
  else note(`${out}: ${exactCountText(rowCount)} ${rowCount === 1 ? 'row' : 'rows'}`);
}

const whyEmpty = (prefix: string): string =>
  prefix === '' ? 'There is nothing to export' : `No key starts with ${quoted(prefix)}`;

function noteNoKeys(prefix: string): void {
  if (prefix !== '') note(`No key starts with ${quoted(prefix)}.`);
  warnOfWildcards(prefix, 'hearsay export');
}

/** The end line can be long, because it lists some of the keys that have corrupt records. */
const LAST_LINE_CHARS = 64 * 1024;

interface EndLine {
  readonly missing?: { readonly damaged: number; readonly keys: readonly string[] };
  readonly files?: { readonly whole: number; readonly lines: number; readonly withoutContents: number };
}

const endOf = (tail: string): EndLine => JSON.parse(tail.slice(tail.lastIndexOf('\n', tail.length - 2) + 1)) as EndLine;

export function reportMissing(last: EndLine): void {
  if (last.missing === undefined) return;
  const { damaged, keys } = last.missing;
  const more = keys.length < damaged ? ', …' : '';
  note(
    `${exactCountText(damaged)} left out because ${damaged === 1 ? 'it is' : 'they are'} corrupt on disk: ${keys.map(jsonText).join(', ')}${more}`,
    'Run "hearsay verify" for details.',
  );
  process.exitCode = EXIT.failed;
}
