/** Reads text from files and pipes. `-` is standard input. Errors name the file. */
import { createReadStream, readFileSync } from 'node:fs';
import { EXIT, Failure } from '../output/failure.ts';
import { refuseInputInShell } from '../shell/session.ts';
import { decodeText, textLines } from './text.ts';

/** Larger than the default chunk size, because a line can be 1 MiB long. */
const CHUNK_BYTES = 2 ** 20;

/** Reads a small file that hearsay has written, such as a token. Throws `FileUnreadable` or `InvalidText`. */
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
    throw notText(error, file, 'Save it as UTF-8. --encoding applies only to data, not to this file.');
  }
}

/** Throws `FileUnreadable`. */
export async function* readChunks(file: string): AsyncGenerator<Buffer, void> {
  if (file === '-') refuseInputInShell();
  try {
    yield* file === '-' ? process.stdin : createReadStream(file, { highWaterMark: CHUNK_BYTES });
  } catch (error) {
    throw unreadable(file, error);
  }
}

export interface Lines {
  readonly encoding?: string | undefined;
  /** See `textLines`. */
  readonly mayBeCut?: boolean;
  /** The contents, if the file is already open. */
  readonly chunks?: AsyncIterable<Buffer> | undefined;
}

/** Yields the lines of a file of any size, in batches. Throws `FileUnreadable` or `InvalidText`. */
export async function* readLines(
  file: string,
  { encoding, mayBeCut, chunks = readChunks(file) }: Lines,
): AsyncGenerator<readonly string[], void> {
  try {
    yield* textLines(chunks, mayBeCut, encoding);
  } catch (error) {
    throw notText(error, file);
  }
}

export const unreadable = (file: string, cause: unknown): Failure =>
  new Failure(EXIT.failed, 'FileUnreadable', `Cannot read ${file} (${(cause as Error).message}).`, { cause });

/** Adds the file name to an `InvalidText` error. Returns other errors unchanged. */
function notText(error: unknown, file: string, hint = (error as Failure).hint): unknown {
  if (!(error instanceof Failure) || error.code !== 'InvalidText') return error;
  const text = `Cannot decode ${file === '-' ? 'standard input' : file}. ${error.message}`;
  return new Failure(EXIT.failed, error.code, text, { ...(hint !== undefined && { hint }), cause: error });
}
