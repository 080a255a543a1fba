/**
 * Writes a command's output file. A failure never leaves a partial file in place of an older one, and no other account
 * can read the file at any time.
 */
import { fchmodSync, fstatSync } from 'node:fs';
import { chmod, open, realpath, rename, rm, stat, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { shortageAt } from '../../src/platform/storage/disk-space.ts';
import { EXIT, Failure } from './failure.ts';
import { note } from './output.ts';
import { syncDirectory } from '../system/sync-directory.ts';

/** A file that has data which its replacement lacks. */
export interface Earlier {
  /** The start of a sentence. */
  readonly reason: string;
  /** Whether the replacement has no data at all. */
  readonly isEmpty: boolean;
  /** Whether it may replace a file that an earlier run has kept. */
  readonly supersedes: (kept: string) => Promise<boolean>;
}

const OWNER_ONLY = 0o600;
/** Beyond this, the command fails. Nobody is looking at the kept files then, and they would fill the disk. */
const KEPT_MAX = 100;

/**
 * Writes a file under a temporary name, and renames it once it is complete and synced to disk. `write` gets an empty
 * file. If it returns an `Earlier`, the old file is kept under another name.
 */
export async function replaceFile(file: string, write: (part: string) => Promise<Earlier | void>): Promise<void> {
  const part = `${file}.part`;
  try {
    // Another account may have a leftover open.
    await rm(part, { force: true });
    await writeFile(part, '', { flag: 'wx', mode: OWNER_ONLY });
    const earlier = await write(part);
    const handle = await open(part, 'r+');
    try {
      await handle.sync();
    } finally {
      await handle.close();
    }
    if (earlier) await keepEarlier(file, earlier);
    await renameWhenFree(part, file);
    syncDirectory(dirname(file));
  } catch (error) {
    await rm(part, { force: true });
    throw systemFailure(file, error);
  }
}

/** On Windows, a virus scanner may hold a new file. This waits about 5 s, as the storage does for its own files. */
async function renameWhenFree(from: string, to: string): Promise<void> {
  for (let pauseMs = 10; ; pauseMs *= 2) {
    try {
      return await rename(from, to);
    } catch (error) {
      const isHeld = ['EACCES', 'EBUSY', 'EPERM'].includes((error as NodeJS.ErrnoException).code ?? '');
      if (process.platform !== 'win32' || !isHeld || pauseMs > 3_000) throw error;
      await pause(pauseMs);
    }
  }
}

/**
 * Returns the path to replace, following symbolic links. Throws if it is a directory, a device or a pipe. `toPrint` tells
 * the user how the command writes to standard output.
 */
export async function targetOf(file: string, toPrint: string): Promise<string> {
  const target = await realpath(file).catch(() => file);
  const found = await stat(target).catch(() => null);
  if (found === null || found.isFile()) return target;
  const what = found.isDirectory() ? 'a directory' : 'a device or a pipe';
  throw new Failure(EXIT.failed, 'OutputFailed', `Cannot write ${file}: it is ${what}.`, {
    hint: `Pass a regular file. To write to standard output, ${toPrint}.`,
  });
}

/** Returns 0 if there is no such file. */
export const sizeOf = async (file: string): Promise<number> => (await stat(file).catch(() => null))?.size ?? 0;

async function keepEarlier(file: string, { reason, isEmpty, supersedes }: Earlier): Promise<void> {
  const first = `${file}.${isEmpty ? 'before-empty' : 'earlier'}`;
  let kept = first;
  for (let number = 2; (await sizeOf(kept)) > 0 && !(await supersedes(kept)); number++) {
    if (number > KEPT_MAX)
      throw new Failure(EXIT.failed, 'OutputFailed', `${reason}, and ${KEPT_MAX} earlier files are kept already.`, {
        hint: `Move ${first}* away, or choose another file name.`,
      });
    kept = `${first}-${number}`;
  }
  await renameWhenFree(file, kept);
  // It may be another user's, or on a disk without modes.
  await chmod(kept, OWNER_ONLY).catch(() => {});
  note(
    `${reason}, so the earlier ${file} is kept as ${kept}.`,
    isEmpty
      ? 'Check for a mistyped name, --url or --dir. --allow-empty keeps no such copy.'
      : 'Keep that file until you have checked that this is the right node, and that it has lost no data.',
  );
}

/** Returns standard output for a backup or an export. If the shell has just created a file for it, closes that to other accounts. */
export function privateStdout(): NodeJS.WriteStream {
  try {
    const found = fstatSync(process.stdout.fd);
    if (found.isFile() && found.size === 0) fchmodSync(process.stdout.fd, found.mode & 0o700);
  } catch {
    // The file is another user's, or its disk has no modes.
  }
  return process.stdout;
}

function systemFailure(file: string, error: unknown): unknown {
  const { syscall, message } = error as NodeJS.ErrnoException;
  if (syscall === undefined) return error;
  const shortage = shortageAt(file, error);
  const why = shortage === null ? ` (${message}).` : `, because its disk ${shortage.problem}. ${shortage.remedy}.`;
  return new Failure(EXIT.failed, 'OutputFailed', `Cannot write ${file}${why}`, { cause: error });
}
