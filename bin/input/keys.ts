/**
 * Encodes keys as lines for pipelines, as in `hearsay ls --keys --all user: | hearsay del -`.
 *
 * Usually the line is the key itself. A key that is empty or contains line endings or other control characters is
 * written as a JSON string. So is a key that looks like such a JSON string. Keys and lines therefore map one to one.
 */
import { jsonText } from '../output/controls.ts';
import { oneLine } from '../output/output.ts';
import { readLines } from './text-file.ts';

/** Encodes a key as a line. */
export const keyLine = (key: string): string => (needsQuotes(key) ? jsonText(key) : key);

/** Decodes a line written by `keyLine` or typed by a user. */
export function keyOfLine(line: string): string {
  const key = quotedText(line);
  return key !== undefined && needsQuotes(key) ? key : line;
}

function needsQuotes(key: string): boolean {
  if (key === '' || oneLine(key) !== key) return true;
  const within = quotedText(key);
  return within !== undefined && needsQuotes(within);
}

/** Returns undefined if the line is not a JSON string. */
function quotedText(line: string): string | undefined {
  if (!line.startsWith('"') || !line.endsWith('"')) return undefined;
  try {
    return JSON.parse(line) as string;
  } catch {
    return undefined;
  }
}

/** Yields the keys on standard input in batches, one key per line. Skips empty lines. */
export async function* keysFromInput(encoding: string | undefined): AsyncGenerator<readonly string[], void> {
  for await (const lines of readLines('-', { encoding })) yield lines.filter((line) => line !== '').map(keyOfLine);
}
