/** Reads text from files and pipes. `-` is standard input. Input that cannot be decoded is rejected with a hint. */
import { createReadStream, readFileSync } from 'node:fs';
import { EXIT, Failure } from '../output/failure.ts';
import { refuseInputInShell } from '../shell/session.ts';
import { decodeText, textLines } from './text.ts';

/** Larger than the default chunk size, because a line can be 1 MiB long. */
const PIECE_BYTES = 2 ** 20;

/** Reads a whole small file. Throws `FileUnreadable` or `InvalidText`. */
export function readText(file: string): string {
  let bytes: Uint8Array;
  try {
    bytes = readFileSync(file);
  } catch (cause) {
    throw unreadable(file, cause);
  }
  try {
    return decodeText(bytes);
  } catch (error) {
    throw notText(error, file);
  }
}

/** Yields the lines of a file of any size, in batches. Throws `FileUnreadable` or `InvalidText`. */
export async function* readLines(file: string): AsyncGenerator<readonly string[], void> {
  if (file === '-') refuseInputInShell();
  const input = file === '-' ? process.stdin : createReadStream(file, { highWaterMark: PIECE_BYTES });
  try {
    yield* textLines(input as AsyncIterable<Buffer>);
  } catch (error) {
    throw (error as { syscall?: unknown }).syscall === undefined ? notText(error, file) : unreadable(file, error);
  }
}

export const unreadable = (file: string, cause: unknown): Failure =>
  new Failure(EXIT.failed, 'FileUnreadable', `Cannot read ${file} (${(cause as Error).message}).`, { cause });

/** Adds the file name and a hint to an `InvalidText` error that has none. Returns other errors unchanged. */
function notText(error: unknown, file: string): unknown {
  const { code, message, hint } = error as { code?: unknown; message: string; hint?: string };
  if (code !== 'InvalidText' || hint !== undefined) return error;
  const where = file === '-' ? 'standard input' : file;
  return new Failure(EXIT.failed, 'InvalidText', `Cannot decode ${where}. ${message}`, {
    hint: 'Save it as UTF-8. To convert a file from an older Windows program: iconv -f WINDOWS-1252 -t UTF-8 FILE',
    cause: error,
  });
}
