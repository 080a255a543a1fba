/**
 * The text decoder for all files and pipes.
 *
 * Most programs write UTF-8, with or without a byte-order mark (BOM). PowerShell's `>` and Notepad's "Unicode" write
 * UTF-16 with a BOM. UTF-16 without a BOM is recognised by the zero byte in its first character: the input (JSON,
 * tokens) starts with an ASCII character and contains no NULs. Other encodings, such as Windows-1252, have no BOM and
 * cannot be told apart. They are rejected, because a wrong guess would overwrite a good value with one that has `�` in
 * place of a letter.
 */
import { EXIT, Failure } from '../output/failure.ts';

export type TextEncoding = 'utf-8' | 'utf-16le' | 'utf-16be';

const LF = 0x0a;
const CR = 0x0d;

/** The maximum line length. The largest value fits even if every character is escaped. */
const LINE_BYTES_MAX = 16 * 2 ** 20;

/** Detects the encoding from the first two bytes. */
export function encodingOf([first, second]: Uint8Array): TextEncoding {
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return 'utf-16le';
  if ((first === 0xfe && second === 0xff) || (first === 0 && second !== undefined && second !== 0)) return 'utf-16be';
  return 'utf-8';
}

/**
 * Decodes the text and strips its BOM. Throws `InvalidText` with the line number. If `bytes` is part of a longer text,
 * `linesBefore` is the number of lines that precede it.
 */
export function decodeText(bytes: Uint8Array, encoding: TextEncoding = encodingOf(bytes), linesBefore = 0): string {
  try {
    return decode(bytes, encoding);
  } catch (cause) {
    const line = linesBefore + lineOfFault(bytes, encoding);
    throw invalid(line, `is not valid ${encoding.slice(0, 6).toUpperCase()}`, cause);
  }
}

const decode = (bytes: Uint8Array, encoding: TextEncoding): string =>
  new TextDecoder(encoding, { fatal: true }).decode(bytes);

const invalid = (line: number, what: string, cause?: unknown): Failure =>
  new Failure(EXIT.failed, 'InvalidText', `Line ${line} ${what}.`, { cause });

function lineOfFault(bytes: Uint8Array, encoding: TextEncoding): number {
  let line = 1;
  for (let at = 0; at < bytes.length; line++) {
    const end = endOfLine(bytes, encoding, at);
    try {
      decode(bytes.subarray(at, end), encoding);
    } catch {
      return line;
    }
    at = end;
  }
  return line;
}

/**
 * Yields the lines of a chunked text in batches, without their line endings (LF, CR LF or CR). It holds only one chunk,
 * or the longest line, in memory. With `mayBeCut`, an incomplete character at the end is dropped. Throws `InvalidText`
 * after it has yielded the earlier batches.
 */
export async function* textLines(
  chunks: AsyncIterable<Uint8Array>,
  mayBeCut = false,
): AsyncGenerator<readonly string[], void> {
  let encoding: TextEncoding | undefined;
  let pending: Uint8Array = new Uint8Array();
  let count = 0;
  for await (const chunk of chunks) {
    pending = joined(pending, chunk);
    if (pending.length < 2) continue;
    encoding ??= encodingOf(pending);
    const end = endOfLines(pending, encoding);
    if (end > 0) {
      const lines = linesIn(decodeText(pending.subarray(0, end), encoding, count));
      count += lines.length;
      yield lines;
    }
    pending = pending.subarray(end);
    if (pending.length > LINE_BYTES_MAX) throw invalid(count + 1, `is longer than ${LINE_BYTES_MAX} bytes`);
  }
  if (pending.length > 0)
    yield linesIn((mayBeCut ? lastText : decodeText)(pending, encoding ?? encodingOf(pending), count));
}

/** Drops an incomplete final character, which indicates truncation rather than a different encoding. */
function lastText(bytes: Uint8Array, encoding: TextEncoding, linesBefore: number): string {
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes, { stream: true });
  } catch {
    return decodeText(bytes, encoding, linesBefore);
  }
}

function linesIn(text: string): string[] {
  const lines = text.split(/\r\n|\n|\r/);
  // The final line ending does not start another line.
  if (lines.at(-1) === '') lines.pop();
  return lines;
}

function joined(first: Uint8Array, second: Uint8Array): Uint8Array {
  if (first.length === 0) return second;
  const bytes = new Uint8Array(first.length + second.length);
  bytes.set(first);
  bytes.set(second, first.length);
  return bytes;
}

/** Returns the offset after the first line ending at or after `at`. */
function endOfLine(bytes: Uint8Array, encoding: TextEncoding, at: number): number {
  const size = sizeOf(encoding);
  for (let i = at; i < bytes.length; i += size) {
    const unit = unitAt(bytes, encoding, i);
    if (unit === LF || (unit === CR && unitAt(bytes, encoding, i + size) !== LF)) return i + size;
  }
  return bytes.length;
}

/** Returns the offset after the last line ending, or 0 if there is none. A trailing CR may be half of a CR LF. */
function endOfLines(bytes: Uint8Array, encoding: TextEncoding): number {
  const size = sizeOf(encoding);
  const last = bytes.length - (bytes.length % size) - size;
  for (let i = last; i >= 0; i -= size) {
    const unit = unitAt(bytes, encoding, i);
    if (unit === LF || (unit === CR && i < last)) return i + size;
  }
  return 0;
}

const sizeOf = (encoding: TextEncoding): number => (encoding === 'utf-8' ? 1 : 2);

/** Returns the code unit at `at`. In UTF-8, no byte of a multi-byte character is below 0x80, so none is CR or LF. */
function unitAt(bytes: Uint8Array, encoding: TextEncoding, at: number): number | undefined {
  if (encoding === 'utf-8') return bytes[at];
  const [low = 0, high = 0] = encoding === 'utf-16le' ? [bytes[at], bytes[at + 1]] : [bytes[at + 1], bytes[at]];
  return low | (high << 8);
}
