/** `hearsay export --collection`: writes the rows that the app shows, as they arrive from the node. */
import { createWriteStream } from 'node:fs';
import { pipeline } from 'node:stream/promises';
import {
  type ExportEnd,
  FILE_FORMATS,
  type FileColumn,
  type FileFormat,
  type FileWriter,
  fileWriter,
  type JsonRow,
  STORED_SUFFIX,
} from '../../src/api/text/collection-file.ts';
import { asciiJson } from '../output/controls.ts';
import { usageFailure } from '../output/failure.ts';
import { listOf, quoted } from '../import/table.ts';
import { isTerminal, note, printJson } from '../output/output.ts';
import { earlierExport } from '../output/earlier-export.ts';
import { privateStdout, replaceFile, targetOf } from '../output/output-file.ts';
import { isRecoded } from '../system/platform.ts';
import { Progress } from '../output/progress.ts';
import { sourceOf } from '../access/source.ts';
import { counted } from '../formats/spaces-text.ts';
import { type AppSchema, appSchemaOf } from '../input/app-schema.ts';
import { textLines } from '../input/text.ts';
import { type ExportOptions, reportMissing } from './export.ts';
import { checkCompleteness } from '../access/freshness.ts';

/** What the first and last lines of the node's response have said. */
interface Frame {
  columns: readonly FileColumn[];
  counts: ExportEnd;
}

export async function exportCollection(name: string, prefix: string, options: ExportOptions): Promise<void> {
  const { out, json, allowEmpty } = options;
  if (prefix !== '')
    throw usageFailure('--collection takes no prefix.', 'Make it part of the name, as in --collection user:7/tasks');
  const format = options.format ?? FILE_FORMATS.find((each) => out?.toLowerCase().endsWith(`.${each}`)) ?? 'jsonl';
  const target = out === undefined ? out : await targetOf(out, 'use "hearsay export" without --out');
  const app = options.schema === undefined ? undefined : await appSchemaOf(options.schema, name, options.space);
  await using source = await sourceOf(options);
  const isCurrent = await checkCompleteness(source, options);
  const chunks = await source.data.bytes('GET', '/v1/export', { query: { collection: name } });
  const frame: Frame = { columns: [], counts: { end: 0, orphans: 0, hidden: 0 } };
  const text = fileText(chunks, format, frame, target === undefined, app);
  if (target === undefined) await pipeline(text, privateStdout(), { end: false });
  else
    await replaceFile(target, async (part) => {
      await pipeline(text, createWriteStream(part));
      const whyEmpty = frame.counts.end === 0 ? `The app shows no rows of ${quoted(name)}` : undefined;
      return earlierExport(target, part, { whyEmpty, allowEmpty, isCurrent });
    });
  report(frame);
  const { end: rows, orphans, hidden, trashed, invalid } = frame.counts;
  if (target === undefined) return;
  if (json) await printJson({ file: out, collection: name, rows, orphans, hidden, trashed, invalid });
  else note(`${out}: ${counted(rows, 'row')}`);
}

async function* fileText(
  chunks: AsyncIterable<Uint8Array>,
  format: FileFormat,
  frame: Frame,
  isPrinted: boolean,
  app: AppSchema | undefined,
): AsyncGenerator<string> {
  using progress = new Progress('export', 'rows');
  const isAscii = isPrinted && format !== 'csv' && isRecoded(isTerminal);
  let writer: FileWriter | undefined;
  let rowOf = (row: JsonRow): JsonRow => row;
  let rowCount = 0;
  for await (const lines of textLines(chunks, true)) {
    let text = '';
    for (const line of lines) {
      const json = JSON.parse(line) as JsonRow;
      if (writer === undefined) {
        frame.columns = json['columns'] as readonly FileColumn[];
        if (app !== undefined) ({ columns: frame.columns, rowOf } = app.completing(frame.columns));
        writer = fileWriter(format, frame.columns);
        text += writer.start;
      } else if ('id' in json) {
        text += writer.row(rowOf(json), rowCount === 0);
        rowCount++;
      } else {
        frame.counts = json as unknown as ExportEnd;
        text += writer.end;
      }
    }
    // A progress bar would mix with rows that are printed to the terminal.
    if (!isPrinted || !isTerminal) progress.show(rowCount);
    yield isAscii ? asciiJson(text) : text;
  }
}

function report({ columns, counts }: Frame): void {
  const stored = columns.map(({ name }) => name).filter((name) => name.endsWith(STORED_SUFFIX));
  const unchecked = columns.filter(({ lacks }) => lacks !== undefined).map(({ name }) => name);
  if (stored.length > 0) note(`These columns have the values from before the app transforms them: ${listOf(stored)}.`);
  if (stored.some((name) => !columns.some((column) => column.name + STORED_SUFFIX === name)))
    note("The node lacks the app's code. To also get the values that the app shows, add --schema FILE.");
  if (unchecked.length > 0)
    note(`The app's validators did not run. It may hide or replace some values of ${listOf(unchecked)}.`);
  if (counts.trashed !== undefined)
    note(`Left out, as in the app: ${counted(counts.trashed, 'row')} that a trash hides.`);
  if (counts.orphans > 0) note(`Left out, as in the app: ${counted(counts.orphans, 'row')} whose parent is missing.`);
  if (counts.hidden > 0)
    note(`Left out, as in the app: ${counted(counts.hidden, 'row')} without a valid value in a required field.`);
  if (counts.invalid !== undefined) {
    const { count, id, field } = counts.invalid;
    note(
      `Replaced by the default, as in the app: ${counted(count, 'invalid value')}, such as ${quoted(field)} of row ${quoted(id)}.`,
      'An export without --collection has the stored values.',
    );
  }
  reportMissing(counts);
}
