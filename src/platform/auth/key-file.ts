/**
 * Loads and saves the cluster key. It comes from a file that only its owner can read, or from the environment. It is
 * never a command-line argument, because all users of the machine can read those.
 *
 * Known limit: file permissions are not checked on Windows, where the mode is meaningless.
 */
import { randomBytes } from 'node:crypto';
import {
  closeSync,
  constants,
  fstatSync,
  fsyncSync,
  linkSync,
  openSync,
  readSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname } from 'node:path';
import { syncDirectoryNow } from '../storage/fsync.ts';
import { renamePathNow } from '../storage/held-files.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { asciiOf } from '../system/ascii.ts';
import { type ClusterKey, parseKey } from './key.ts';

export const KEY_VARIABLE = 'HEARSAY_KEY';

/** A key has 47 characters. The rest is room for whitespace. */
const FILE_BYTES_MAX = 1024;

export interface KeySource {
  /** Takes precedence over the environment. */
  readonly file?: string | undefined;
  /** The environment. The key is deleted from it, so that child processes and crash reports do not get it. */
  readonly env?: Record<string, string | undefined> | undefined;
}

/**
 * Returns the key, or undefined if none is configured. Throws `InvalidKey`, `KeyFileUnreadable`, or `KeyFileExposed` if
 * other users can access the file.
 */
export function loadKey({ file, env }: KeySource): ClusterKey | undefined {
  const text = env?.[KEY_VARIABLE];
  if (env !== undefined) delete env[KEY_VARIABLE];
  if (file !== undefined) return loadKeyFile(file);
  // Some supervisors represent an unset variable as an empty one.
  return text === undefined || text === '' ? undefined : parseKey(text);
}

/** Throws `InvalidKey`, `KeyFileUnreadable` and `KeyFileExposed`. */
export function loadKeyFile(file: string): ClusterKey {
  return parseKey(readPrivately(file));
}

/** Checks and reads through one descriptor, because the path could be replaced between the two steps. */
export function readPrivately(file: string, bytesMax: number = FILE_BYTES_MAX): string {
  let descriptor: number | undefined;
  try {
    // O_NONBLOCK avoids waiting for a writer if the path is a pipe.
    descriptor = openSync(file, constants.O_RDONLY | (constants.O_NONBLOCK ?? 0));
    const stats = fstatSync(descriptor);
    if (!stats.isFile()) throw unreadable(file, 'it is not a regular file');
    if (process.platform !== 'win32' && (stats.mode & 0o077) !== 0) throw exposed(file, stats.mode & 0o777);
    const buffer = Buffer.alloc(bytesMax + 1);
    const length = readSync(descriptor, buffer, 0, buffer.length, 0);
    if (length > bytesMax) throw unreadable(file, `it has more than ${bytesMax} bytes, but a key has 47`);
    return asciiOf(buffer.subarray(0, length));
  } catch (error) {
    throw error instanceof HearsayError ? error : unreadable(file, (error as Error).message, error);
  } finally {
    if (descriptor !== undefined) closeSync(descriptor);
  }
}

/**
 * Writes the key to a new file that only this user can read. The write is atomic, even on power loss. Unless `replace`
 * is set, throws `KeyFileExists` instead of destroying an existing key. Also throws `KeyFileNotWritable`.
 */
export function saveKey(file: string, key: ClusterKey, { replace = false }: { replace?: boolean } = {}): void {
  savePrivately(file, key.text(), replace);
}

/** Like `saveKey`, for any line of text. */
export function savePrivately(file: string, line: string, replace: boolean): void {
  const draft = `${file}.${randomBytes(6).toString('hex')}.tmp`;
  try {
    writeDurably(draft, `${line}\n`);
    if (replace) renamePathNow(draft, file);
    else publish(draft, file);
    syncDirectoryNow(dirname(file));
  } catch (error) {
    remove(draft);
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') {
      throw new HearsayError('KeyFileExists', `${file} already exists. Remove it or choose another path.`, {
        file,
      });
    }
    const text = `Cannot write the key to ${file}: ${(error as Error).message}.`;
    throw new HearsayError('KeyFileNotWritable', text, { file }, error);
  }
}

function writeDurably(file: string, text: string): void {
  const descriptor = openSync(file, 'wx', 0o600);
  try {
    writeFileSync(descriptor, text);
    fsyncSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
}

/** Uses a hard link because it fails if the file exists. A rename would overwrite it. */
function publish(draft: string, file: string): void {
  linkSync(draft, file);
  unlinkSync(draft);
}

function remove(file: string): void {
  try {
    unlinkSync(file);
  } catch {
    // The file was never created.
  }
}

function unreadable(file: string, why: string, cause?: unknown): HearsayError {
  return new HearsayError('KeyFileUnreadable', `Cannot read the key from ${file}: ${why}.`, { file }, cause);
}

function exposed(file: string, mode: number): HearsayError {
  const octal = mode.toString(8).padStart(3, '0');
  const text = `Other users can read or write the key file ${file} (mode ${octal}). Run "chmod 600 ${file}".`;
  return new HearsayError('KeyFileExposed', text, { file, mode: octal });
}
