/**
 * Decides whether an export should keep the file that it replaces. An export has no clock, so it cannot tell a delete
 * from lost history or a mistyped name. It keeps the file if it lacks most of that file's keys, or any of them
 * while the node is not current.
 *
 * In every format, a line begins with its key or id. So the text before the first comma stands for the key.
 */
import { createReadStream } from 'node:fs';
import { textLines } from '../input/text.ts';
import { type Earlier, sizeOf } from './output-file.ts';

/** The most keys that are looked up. They are spread evenly over the file. */
const SAMPLE_MAX = 1_024;
const KEY_CHARS_MAX = 1_100;

export interface Exported {
  /** Why the export has no items. Undefined if it has some. */
  readonly whyEmpty: string | undefined;
  readonly allowEmpty: boolean | undefined;
  /** False if the node may lack writes of other members. */
  readonly isCurrent: boolean;
}

export async function earlierExport(
  file: string,
  part: string,
  { whyEmpty, allowEmpty, isCurrent }: Exported,
): Promise<Earlier | undefined> {
  const bytes = await sizeOf(file);
  if (bytes === 0 || (whyEmpty !== undefined && allowEmpty)) return undefined;
  // A file that cannot be read as text is no export, and may be a backup.
  const lacksMost = await lacksMostOf(part, file).catch(() => true);
  if (!lacksMost && (isCurrent || !(await lacksAnyOf(part, file)))) return undefined;
  const lack = lacksMost ? 'The export lacks most keys' : 'The node may not be current, and the export lacks some keys';
  return {
    reason: whyEmpty ?? `${lack} of the file that it replaces`,
    isEmpty: whyEmpty !== undefined,
    // The file may itself be the poor result of an earlier run.
    supersedes: async (kept) => (await sizeOf(kept)) <= bytes,
  };
}

async function lacksMostOf(later: string, earlier: string): Promise<boolean> {
  let sample: string[] = [];
  let [count, stride] = [0, 1];
  for await (const keys of keysIn(earlier)) {
    for (const key of keys) {
      if (count++ % stride !== 0 || sample.push(key) < SAMPLE_MAX) continue;
      sample = sample.filter((_, at) => at % 2 === 0);
      stride *= 2;
    }
  }
  const missing = new Set(sample);
  const half = missing.size / 2;
  for await (const keys of keysIn(later)) {
    for (const key of keys) missing.delete(key);
    if (missing.size <= half) return false;
  }
  return missing.size > half;
}

/** Exports list their keys in the same order, so one pass over both is enough. A file in another order counts as lacking. */
async function lacksAnyOf(later: string, earlier: string): Promise<boolean> {
  const batches = keysIn(later);
  let [found, at] = [new Array<string>(), 0];
  try {
    for await (const keys of keysIn(earlier)) {
      for (const key of keys) {
        while (found[at] !== key) {
          if (++at < found.length) continue;
          const next = await batches.next();
          if (next.done) return true;
          [found, at] = [next.value, 0];
        }
      }
    }
    return false;
  } finally {
    await batches.return(undefined);
  }
}

/** The lines around the items of JSON Lines and of a JSON array. */
const FRAME = /^(?:\{"(?:export|end)":|[[\]]?$)/;

async function* keysIn(file: string): AsyncGenerator<string[]> {
  let isFirst = true;
  for await (const lines of textLines(createReadStream(file))) {
    const hasCsvHeader = isFirst && lines[0]?.startsWith('{') === false;
    isFirst = false;
    yield lines
      .slice(hasCsvHeader ? 1 : 0)
      .map((line) => line.slice(0, KEY_CHARS_MAX).split(',', 1)[0] as string)
      .filter((key) => !FRAME.test(key));
  }
}
