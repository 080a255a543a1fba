/**
 * Whether a data file is as the last writer of the store has left it: he found it good, or made it, and no program has written it since. What is left to
 * fear then is the disk itself, and that can be looked for once the store is open.
 *
 *     closed: 1835077 3551232 1797667123456789012      the file's number, its bytes, and when it was changed last
 */
import { type BigIntStats, readFileSync, statSync } from 'node:fs';
import { rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';

const NOTE_FILE = 'closed';
/** The clock of a file system stands still for up to 10 ms. */
const TRIES_MAX = 20;

/** Without a note the next start looks through the file first: what fails here costs no more than that. */
export async function noteLeft(dir: string, dataPath: string): Promise<void> {
  if (isAsLeft(dir, dataPath)) return;
  const note = join(dir, NOTE_FILE);
  try {
    const left = await stat(dataPath, { bigint: true });
    for (let tries = 0; tries < TRIES_MAX; tries++) {
      await writeFile(note, textOf(left), { mode: 0o664 });
      // A change from now on has to get another time than the last one.
      if ((await stat(note, { bigint: true })).ctimeNs > left.ctimeNs) return;
      await pause(1);
    }
  } catch {}
  await forgetLeft(dir);
}

export const forgetLeft = (dir: string): Promise<void> => rm(join(dir, NOTE_FILE), { force: true }).catch(() => {});

/** False also of a file with more bytes than `bytesMax`. */
export function isAsLeft(dir: string, dataPath: string, bytesMax = Infinity): boolean {
  try {
    const found = statSync(dataPath, { bigint: true });
    return found.size <= bytesMax && readFileSync(join(dir, NOTE_FILE), 'utf8') === textOf(found);
  } catch {
    return false;
  }
}

const textOf = ({ ino, size, ctimeNs }: BigIntStats): string => `${ino} ${size} ${ctimeNs}\n`;
