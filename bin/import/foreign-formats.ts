/** Recognises files that import does not read by their first bytes, and says how to get their rows as CSV. */
import { previewOf } from '../input/text.ts';
import { EXIT, Failure } from '../output/failure.ts';

const WORKBOOK =
  'Open it in a spreadsheet, choose Save As, CSV UTF-8, and import that file. Save each sheet on its own.';
const STATEMENT = 'Download the statement from the bank as CSV, and import that file with --make-ids.';
const EXPORT_AGAIN = 'Export the data as CSV or JSON from the program that wrote the file.';

type Signature = readonly [pattern: RegExp, what: string, advice: string];

/** For bytes read as Latin-1. The first match counts. */
const BINARY: readonly Signature[] = [
  [
    /^PK\u0003\u0004.*(?:\[Content_Types\]\.xml|_rels\/|xl\/|docProps\/|opendocument|\.iwa)/s,
    'a workbook or another document, such as .xlsx, .ods or .numbers',
    WORKBOOK,
  ],
  [
    /^PK\u0003\u0004/,
    'a ZIP archive',
    'Unpack it, and import each CSV or JSON file in it. If it is an .xlsx workbook, choose Save As, CSV UTF-8 in a spreadsheet.',
  ],
  [/^\u00d0\u00cf\u0011\u00e0/, 'an .xls workbook or another Office document', WORKBOOK],
  [/^\u001f\u008b/, 'compressed with gzip', 'Unpack it with gunzip, and import the result.'],
  [/^%PDF-/, 'a PDF document', EXPORT_AGAIN],
  [
    /^SQLite format 3\0/,
    'an SQLite database',
    "Save a table as CSV: sqlite3 -header -csv FILE 'SELECT * FROM NAME' > rows.csv",
  ],
  [/^(?:\u00ff\u00fe\0\0|\0\0\u00fe\u00ff)/, 'UTF-32 text', 'Save it as UTF-8. --encoding does not support UTF-32.'],
];

/** For decoded text, without white space at its start. */
const TEXT: readonly Signature[] = [
  [/^(?:OFXHEADER:|(?:<\?xml[^>]*>\s*)?<\??OFX)/i, 'an OFX or QFX bank statement', STATEMENT],
  [/^!(?:Type:|Account\s*[\r\n]|Option:)/i, 'a QIF bank statement', STATEMENT],
  [/^<.*xsd:camt\.05/s, 'a CAMT bank statement', STATEMENT],
  [/^(?:\{1:F01|(?:.+[\r\n]+){0,3}:20:.*[\r\n]+:2[15]:)/, 'an MT940 bank statement', STATEMENT],
  [
    /^(?=<).*(?:<table|<html|<!doctype html|office:spreadsheet)/is,
    'HTML, or a workbook saved as XML',
    `If it has a table, o${WORKBOOK.slice(1)}`,
  ],
  [/^<(?:\?xml|!doctype|!--|rss)/i, 'XML', EXPORT_AGAIN],
  [/^BEGIN:V(?:CALENDAR|CARD)/i, 'an iCalendar or vCard file', EXPORT_AGAIN],
];

const START_BYTES = 2_048;

/** Throws `InvalidText` for a known format. `encoding` is that of the file if it is text. */
export function checkNotForeign(bytes: Buffer, encoding: string): void {
  const start = bytes.subarray(0, START_BYTES);
  const text = previewOf(start, encoding).trimStart();
  // A cell may have HTML too.
  const isMarkup = /^<(?:[?!]|html|table|meta|head|body|rss|OFX|(?:\w+:)?Document\s)/i.test(text);
  const [, what, hint] =
    BINARY.find(([pattern]) => pattern.test(start.toString('latin1'))) ??
    (text.startsWith('<') && !isMarkup ? undefined : TEXT.find(([pattern]) => pattern.test(text))) ??
    [];
  if (hint !== undefined)
    throw new Failure(EXIT.failed, 'InvalidText', `The file is ${what}, which import does not read.`, { hint });
}
