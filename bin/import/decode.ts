/**
 * Decodes a file that a spreadsheet or another program saved.
 *
 * Unlike bin/input/text.ts, this accepts Windows-1252, which Excel writes by default in Western countries. Legacy encodings
 * cannot be told apart with certainty, so it is assumed only if the result looks like Western text, and the command
 * reports the assumption.
 */
import { EXIT, Failure, usageFailure } from '../output/failure.ts';
import { decodeText, encodingOf, type TextEncoding } from '../input/text.ts';
import { checkNotForeign, SAVE_AS } from './foreign-formats.ts';
import { quoted } from './table.ts';

export interface Decoded {
  /** The text, without a byte order mark, and with LF for every line ending. */
  readonly text: string;
  readonly encoding: string;
  /** Set if the encoding is a guess. */
  readonly warning?: string;
}

const invalid = (message: string, hint: string): Failure => new Failure(EXIT.failed, 'InvalidText', message, { hint });

export function decodeFile(bytes: Buffer, wanted?: string): Decoded {
  checkNotForeign(bytes, unicodeOf(bytes));
  const decoded = wanted === undefined ? detected(bytes) : named(bytes, wanted);
  // Ctrl-Z and NUL pad the end of files from old programs.
  let end = decoded.text.length;
  while (end > 0 && '\0\u001a'.includes(decoded.text.charAt(end - 1))) end--;
  const text = decoded.text
    .slice(0, end)
    .replace(/^\ufeff+/, '')
    .replace(/\r\n?/g, '\n');
  const zero = text.indexOf('\0');
  if (zero >= 0) throw invalid(`Line ${lineAt(text, zero)} has a NUL byte: the file is binary, not text.`, SAVE_AS);
  return { ...decoded, text };
}

export function lineAt(text: string, index: number): number {
  let line = 1;
  for (let at = 0; at < index; at++) if (text[at] === '\n' || (text[at] === '\r' && text[at + 1] !== '\n')) line++;
  return line;
}

/** Without a byte order mark, UTF-16 shows in the zero bytes of its delimiters and line endings. */
export function unicodeOf(bytes: Buffer): TextEncoding {
  const encoding = encodingOf(bytes);
  const start = bytes.subarray(0, 4_096);
  if (encoding !== 'utf-8' || !start.includes(0)) return encoding;
  const [little, big] = (['utf-16le', 'utf-16be'] as const).map(
    (each) => new TextDecoder(each).decode(start).match(/[\n\r\t,;]/g)?.length ?? 0,
  ) as [number, number];
  // One match can be the last line ending of UTF-8 text that is padded with NULs.
  if (Math.max(little, big) < 2) return 'utf-8';
  return little > big ? 'utf-16le' : 'utf-16be';
}

/** Characters that are rare in Western text, and runs of letters as other alphabets produce them. */
const NOT_WESTERN = /[^\0-\u007f\u00a0À-ÿœ€£§©®™°±µ²½«»¿¡ªº–—‘’“”„…•]|[À-ÿ]{4}|[a-z][À-Þ]|[a-z][„“…•–—™²][a-z]/;
const UTF8_SEQUENCE = /[\u00c2\u00c3][\u0080-\u00bf]|[\u00e2\u00ef][\u0080-\u00bf]{2}/;

function detected(bytes: Buffer): Decoded {
  const encoding = unicodeOf(bytes);
  try {
    return { text: decodeText(bytes, encoding), encoding };
  } catch (error) {
    const { message } = error as Error;
    if (bytes.subarray(0, -1).includes(0) && !/^(?:fffe|feff)/.test(bytes.toString('hex', 0, 2)))
      throw invalid(`${message} The file has NUL bytes, so it is probably binary.`, SAVE_AS);
    if (encoding !== 'utf-8' || UTF8_SEQUENCE.test(bytes.toString('latin1')))
      throw invalid(`${message} The file mixes encodings or is truncated.`, 'Save it again as UTF-8.');
    const text = windows1252(bytes);
    if (NOT_WESTERN.test(text))
      throw invalid(
        `${message} The encoding of the file is unclear.`,
        'Save it as UTF-8, or name its encoding, such as --encoding windows-1252, windows-1250, windows-1251, macintosh or shift_jis.',
      );
    const at = text.search(/[^\0-\u007f]/);
    const sample = quoted(text.slice(Math.max(0, at - 10), at + 10));
    const warning = `The file is not UTF-8 and was read as Windows-1252. Line ${lineAt(text, at)} has ${sample}. If that is wrong, use --encoding.`;
    return { text, encoding: 'windows-1252', warning };
  }
}

function named(bytes: Buffer, label: string): Decoded {
  let decoder: InstanceType<typeof TextDecoder>;
  try {
    decoder = new TextDecoder(label, { fatal: true });
  } catch {
    throw usageFailure(`Unknown encoding ${quoted(label)}.`, 'Use a name such as utf-8, windows-1250 or shift_jis.');
  }
  const { encoding } = decoder;
  try {
    return { text: encoding === 'windows-1252' ? windows1252(bytes) : decoder.decode(bytes), encoding };
  } catch {
    const text = new TextDecoder(label).decode(bytes);
    throw invalid(`Line ${lineAt(text, text.indexOf('\ufffd'))} is not valid ${encoding}.`, 'Check --encoding.');
  }
}

/** The characters 0x80 to 0x9f. Some versions of Node decode them as Latin-1 control characters. */
const HIGH = '€\u0081‚ƒ„…†‡ˆ‰Š‹Œ\u008dŽ\u008f\u0090‘’“”•–—˜™š›œ\u009džŸ';

const windows1252 = (bytes: Buffer): string =>
  bytes.toString('latin1').replace(/[\u0080-\u009f]/g, (char) => HIGH.charAt(char.charCodeAt(0) - 0x80));
