/**
 * Turns the bytes of files and pipes into text. Nothing is guessed: a byte order mark decides, then `--encoding`, and
 * otherwise the text is UTF-8. Node's own decoder is not used, because it reads Windows-1252 as Latin-1.
 *
 * Invalid bytes are refused, because a value with `�` in place of a letter would overwrite a good one. NULs are refused
 * too, because UTF-16 without a mark is often valid UTF-8 with a NUL beside each letter.
 */
import { getBOMEncoding, normalizeEncoding, TextDecoder } from '@exodus/bytes/encoding-lite.js';
import { InvalidArgumentError } from 'commander';
import { EXIT, Failure } from '../output/failure.ts';

/** The maximum line length. The largest value fits even if every character is escaped. */
const LINE_CHARS_MAX = 16 * 2 ** 20;

const MARK_BYTES_MAX = 3;

const ANY_NUL = /\0/;
/** A power failure leaves NULs at the end of a file, and another file may be appended to that. */
const NUL_BEFORE_TEXT = /\0[^\s\0\u001a]/;

const HINT = 'Save the text as UTF-8, or name the encoding that it has, as in --encoding windows-1252 or utf-16le.';

/** Parses the value of `--encoding`. */
export function parseEncoding(label: string): string {
  const encoding = normalizeEncoding(label);
  // The standard gives this name to encodings that it does not support.
  if (encoding !== null && encoding !== 'replacement') return encoding;
  throw new InvalidArgumentError('It must be the name of an encoding, such as windows-1252, utf-16le or shift_jis.');
}

/** Call it before decoding a named encoding. The tables for Chinese, Japanese and Korean would slow every command's start. */
export async function loadAllEncodings(): Promise<void> {
  await import('@exodus/bytes/encoding.js');
}

/** Returns the encoding of a text that begins with `start`. `named` is the value of `--encoding`. */
export const encodingOf = (start: Uint8Array, named = 'utf-8'): string => getBOMEncoding(start) ?? named;

/** Replaces invalid bytes with `�`. The result serves to recognise a format or to find a fault, and is never stored. */
export const previewOf = (bytes: Uint8Array, encoding: string): string => new TextDecoder(encoding).decode(bytes);

/** Decodes a whole text, without its mark. Throws `InvalidText` for invalid bytes, and for a match of `refusedNul`. */
export function decodeText(bytes: Uint8Array, named?: string, refusedNul: RegExp | null = ANY_NUL): string {
  const encoding = encodingOf(bytes, named);
  let text: string;
  try {
    text = new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    throw undecodable(previewOf(bytes, encoding), encoding, refusedNul);
  }
  checkNul(text, refusedNul);
  return text;
}

/**
 * Yields the lines of a chunked text in batches, without their line endings (LF, CR LF or CR). It holds only one chunk,
 * or the longest line, in memory. With `mayBeCut`, an incomplete last character is dropped, and NULs may end a line.
 * Throws `InvalidText` after it has yielded the earlier batches.
 */
export async function* textLines(
  chunks: AsyncIterable<Uint8Array>,
  mayBeCut = false,
  named?: string,
): AsyncGenerator<readonly string[], void> {
  const refusedNul = mayBeCut ? NUL_BEFORE_TEXT : ANY_NUL;
  let decoder: InstanceType<typeof TextDecoder> | undefined;
  let rest = '';
  let count = 0;
  const decoded = (bytes: Uint8Array, stream: boolean): string => {
    decoder ??= new TextDecoder(encodingOf(bytes, named), { fatal: true });
    try {
      return decoder.decode(bytes, { stream });
    } catch {
      // The chunk may begin with the end of a valid character.
      const preview = previewOf(bytes, decoder.encoding).replace(/^\ufffd+/, '');
      throw undecodable(rest + preview, decoder.encoding, refusedNul, count);
    }
  };
  for await (const chunk of withWholeMark(chunks)) {
    const text = rest + decoded(chunk, true);
    checkNul(text, refusedNul, count);
    // A final CR may be half of a CR LF.
    const lines = text.split(/\r\n|\n|\r(?!$)/);
    rest = lines.pop() as string;
    count += lines.length;
    if (lines.length > 0) yield lines;
    if (rest.length > LINE_CHARS_MAX)
      throw new Failure(EXIT.failed, 'InvalidText', `Line ${count + 1} is longer than ${LINE_CHARS_MAX} characters.`);
  }
  if (!mayBeCut) rest += decoded(new Uint8Array(), false);
  if (rest !== '') yield [rest.replace(/\r$/, '')];
}

/** Joins the first chunks, because a pipe may split a byte order mark. */
async function* withWholeMark(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void> {
  let start: Uint8Array | undefined = new Uint8Array();
  for await (const chunk of chunks) {
    const bytes: Uint8Array = start === undefined ? chunk : Buffer.concat([start, chunk]);
    start = start !== undefined && bytes.length < MARK_BYTES_MAX ? bytes : undefined;
    if (start === undefined) yield bytes;
  }
  if (start !== undefined) yield start;
}

function checkNul(text: string, refusedNul: RegExp | null, linesBefore = 0): void {
  const at = refusedNul === null ? -1 : text.search(refusedNul);
  if (at < 0) return;
  const what = 'has a NUL character, as in binary data, or in UTF-16 without a byte order mark';
  throw invalid(text.slice(0, at), linesBefore, what);
}

/** NULs take precedence: they tell more about the cause. */
function undecodable(preview: string, encoding: string, refusedNul: RegExp | null, linesBefore = 0): Failure {
  checkNul(preview, refusedNul, linesBefore);
  const at = Math.max(0, preview.indexOf('\ufffd'));
  return invalid(preview.slice(0, at), linesBefore, `is not valid ${encoding.toUpperCase()}`);
}

/** `before` is the text that precedes the fault. */
function invalid(before: string, linesBefore: number, what: string): Failure {
  const line = linesBefore + before.split(/\r\n|\n|\r/).length;
  return new Failure(EXIT.failed, 'InvalidText', `Line ${line} ${what}.`, { hint: HINT });
}
