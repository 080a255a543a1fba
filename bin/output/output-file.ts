/** Writes a command's output file, so that a failure never leaves a partial file in place of an older one. */
import { constants, copyFile, open, realpath, rename, rm, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { shortageAt } from '../../src/platform/storage/disk-space.ts';
import { EXIT, Failure } from './failure.ts';
import { note } from './output.ts';
import { syncDirectory } from '../system/sync-directory.ts';

/** Writes a file under a temporary name, and renames it once it is complete and synced to disk. */
export async function replaceFile(file: string, write: (part: string) => Promise<void>): Promise<void> {
  const part = `${file}.part`;
  try {
    await write(part);
    const handle = await open(part, 'r+');
    try {
      await handle.sync();
    } finally {
      await handle.close();
    }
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

/**
 * Keeps a copy of a file that an empty result is about to replace, and warns. Such a result may be right, but more often
 * comes from a mistyped name than from deleted data. The copy replaces no larger one, because the file may itself be the
 * empty result of an earlier run.
 */
export async function keepEarlier(file: string, reason: string, advice = 'Check for a mistyped name.'): Promise<void> {
  const bytes = await sizeOf(file);
  let kept = `${file}.before-empty`;
  for (let number = 2; (await sizeOf(kept)) > bytes; number++) kept = `${file}.before-empty-${number}`;
  await replaceFile(kept, (part) => copyFile(file, part, constants.COPYFILE_FICLONE));
  note(`${reason}, so the earlier ${file} is kept as ${kept}.`, `${advice} --allow-empty keeps no such copy.`);
}

function systemFailure(file: string, error: unknown): unknown {
  const { syscall, message } = error as NodeJS.ErrnoException;
  if (syscall === undefined) return error;
  const shortage = shortageAt(file, error);
  const why = shortage === null ? ` (${message}).` : `, because its disk ${shortage.problem}. ${shortage.remedy}.`;
  return new Failure(EXIT.failed, 'OutputFailed', `Cannot write ${file}${why}`, { cause: error });
}
