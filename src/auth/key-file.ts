/**
 * Where a node has its cluster key from: a file that only its user can read, or the environment. Never an argument of a
 * command, which everybody on the machine can read.
 *
 * Known limit: on Windows a file's mode says nothing, and who may read it is not checked.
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
  renameSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname } from 'node:path';
import { syncDirectoryNow } from '../storage/fsync.ts';
import { HearsayError } from '../../crdts/error.ts';
import { asciiOf } from '../system/ascii.ts';
import { type ClusterKey, parseKey } from './key.ts';

export const KEY_VARIABLE = 'HEARSAY_KEY';

/** A key has 47 characters; more room than that is for white space only. */
const FILE_BYTES_MAX = 1024;

export interface KeySource {
  /** Goes before the environment. */
  readonly file?: string | undefined;
  /** The environment; the key is removed from it, so that no child process and no crash report gets it. */
  readonly env?: Record<string, string | undefined> | undefined;
}

/**
 * The key from where it is; undefined when there is none. Throws `InvalidKey`, `KeyFileUnreadable` and `KeyFileExposed`
 * (others may read the file).
 */
export function loadKey({ file, env }: KeySource): ClusterKey | undefined {
  const text = env?.[KEY_VARIABLE];
  if (env !== undefined) delete env[KEY_VARIABLE];
  if (file !== undefined) return loadKeyFile(file);
  // Set to nothing is how some supervisors say "not set".
  return text === undefined || text === '' ? undefined : parseKey(text);
}

/** Throws `InvalidKey`, `KeyFileUnreadable` and `KeyFileExposed`. */
export function loadKeyFile(file: string): ClusterKey {
  return parseKey(readPrivately(file));
}

/** Opened once, and looked at through what was opened: the file behind a name may change in between. */
function readPrivately(file: string): string {
  let descriptor: number | undefined;
  try {
    // Not to wait for a writer, where the name is that of a pipe.
    descriptor = openSync(file, constants.O_RDONLY | (constants.O_NONBLOCK ?? 0));
    const stats = fstatSync(descriptor);
    if (!stats.isFile()) throw unreadable(file, 'it is no file');
    if (process.platform !== 'win32' && (stats.mode & 0o077) !== 0) throw exposed(file, stats.mode & 0o777);
    const buffer = Buffer.alloc(FILE_BYTES_MAX + 1);
    const length = readSync(descriptor, buffer, 0, buffer.length, 0);
    if (length > FILE_BYTES_MAX) throw unreadable(file, `it has more than ${FILE_BYTES_MAX} bytes, and a key has 47`);
    return asciiOf(buffer.subarray(0, length));
  } catch (error) {
    throw error instanceof HearsayError ? error : unreadable(file, (error as Error).message, error);
  } finally {
    if (descriptor !== undefined) closeSync(descriptor);
  }
}

/**
 * Writes the key to a new file that only this user can read: all of it or nothing, also when the power fails. Throws
 * `KeyFileExists` (a key that is overwritten is gone) unless `replace`, and `KeyFileNotWritable`.
 */
export function saveKey(file: string, key: ClusterKey, { replace = false }: { replace?: boolean } = {}): void {
  const draft = `${file}.${randomBytes(6).toString('hex')}.tmp`;
  try {
    writeDurably(draft, `${key.text()}\n`);
    if (replace) renameSync(draft, file);
    else publish(draft, file);
    syncDirectoryNow(dirname(file));
  } catch (error) {
    remove(draft);
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') {
      throw new HearsayError('KeyFileExists', `there is a file ${file} already: remove it, or choose another`, {
        file,
      });
    }
    const text = `the key cannot be written to ${file}: ${(error as Error).message}`;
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

/** A second name for the draft fails where one is taken; renaming would not. */
function publish(draft: string, file: string): void {
  linkSync(draft, file);
  unlinkSync(draft);
}

function remove(file: string): void {
  try {
    unlinkSync(file);
  } catch {
    // It was never made.
  }
}

function unreadable(file: string, why: string, cause?: unknown): HearsayError {
  return new HearsayError('KeyFileUnreadable', `the key cannot be read from ${file}: ${why}`, { file }, cause);
}

function exposed(file: string, mode: number): HearsayError {
  const octal = mode.toString(8).padStart(3, '0');
  const text = `others than you may read or write the key in ${file} (mode ${octal}): say "chmod 600 ${file}"`;
  return new HearsayError('KeyFileExposed', text, { file, mode: octal });
}
