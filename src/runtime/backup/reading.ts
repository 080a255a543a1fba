/** Reads backup files from a disk, and reports the file system's errors as `FileUnreadable`. format.ts decodes them. */
import { createReadStream } from 'node:fs';
import { open } from 'node:fs/promises';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { messageOf } from '../../platform/storage/refusals.ts';
import { type BackupHeader, readBackup } from './format.ts';

/**
 * Returns the header of a backup. It checks only the header and the file's last line, so the records may still be
 * corrupt. Throws `FileUnreadable`, and the errors of `readBackup`.
 */
export async function headerIn(file: string): Promise<BackupHeader> {
  await refuseCutOff(file);
  for await (const piece of readBackup(chunksOf(file), file)) if (piece.type === 'header') return piece.header;
  throw new HearsayError('BackupBroken', `${file} is empty. Use another backup.`, { file });
}

/**
 * Throws `BackupBroken` unless the file ends with the last line of a backup, which must match `END_MARK` in format.ts.
 * `headerIn` stops reading after the header, so it would not otherwise notice a truncated file.
 */
async function refuseCutOff(file: string): Promise<void> {
  const handle = await open(file, 'r').catch((cause: unknown) => Promise.reject(unreadable(file, cause)));
  try {
    const { size } = await handle.stat();
    const { buffer } = await handle.read(Buffer.alloc(4), 0, 4, Math.max(0, size - 4));
    if (buffer.toString('latin1') === 'end\n') return;
  } finally {
    await handle.close();
  }
  throw new HearsayError('BackupBroken', `${file} is truncated or is not a backup. Use another backup.`, { file });
}

export function unreadable(file: string, cause: unknown): HearsayError {
  return new HearsayError('FileUnreadable', `Cannot read ${file} (${messageOf(cause)}).`, { file }, cause);
}

/** Calls `count` with the size of each chunk. */
export async function* chunksOf(file: string, count?: (bytes: number) => void): AsyncGenerator<Uint8Array> {
  try {
    for await (const chunk of createReadStream(file, { highWaterMark: 256 * 1024 }) as AsyncIterable<Uint8Array>) {
      count?.(chunk.length);
      yield chunk;
    }
  } catch (cause) {
    throw unreadable(file, cause);
  }
}
