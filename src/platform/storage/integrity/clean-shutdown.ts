/**
 * Records a clean shutdown in a marker file, so that the next open need not wait for the corruption check.
 *
 *     closed: 1835077 3551232 1797667123456789012      the data file's inode, size and ctime in nanoseconds
 *
 * The writer that left the marker had either created the data file or checked it. If the data file still matches the
 * marker, no program has written it since. Only the disk can then have corrupted it, so the check can run after the
 * store has opened.
 */
import { type BigIntStats, readFileSync, statSync } from 'node:fs';
import { rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';

const MARKER_FILE = 'closed';
/** File system timestamps may take up to 10 ms to advance, and the tries are at least 1 ms apart. */
const TRIES_MAX = 20;

/** Writes the marker file. Errors are ignored: without the marker, the next start simply checks the file first. */
export async function markCleanShutdown(dir: string, dataPath: string): Promise<void> {
  if (wasShutDownCleanly(dir, dataPath)) return;
  const marker = join(dir, MARKER_FILE);
  try {
    const left = await stat(dataPath, { bigint: true });
    for (let tries = 0; tries < TRIES_MAX; tries++) {
      await writeFile(marker, textOf(left), { mode: 0o664 });
      // A write to the data file within the same tick of the file system's clock would keep the recorded ctime, and go
      // unnoticed. The marker's own ctime shows whether that tick is over. If it never does, the marker is removed.
      if ((await stat(marker, { bigint: true })).ctimeNs > left.ctimeNs) return;
      await pause(1);
    }
  } catch {}
  await removeShutdownMarker(dir);
}

export const removeShutdownMarker = (dir: string): Promise<void> =>
  rm(join(dir, MARKER_FILE), { force: true }).catch(() => {});

/** Whether the file is unchanged since a clean shutdown. Always false if it is larger than `bytesMax`. */
export function wasShutDownCleanly(dir: string, dataPath: string, bytesMax = Infinity): boolean {
  try {
    const found = statSync(dataPath, { bigint: true });
    return found.size <= bytesMax && readFileSync(join(dir, MARKER_FILE), 'utf8') === textOf(found);
  } catch {
    return false;
  }
}

const textOf = ({ ino, size, ctimeNs }: BigIntStats): string => `${ino} ${size} ${ctimeNs}\n`;
