/** The errors that both opening and writing a store on a disk can end in, and how to tell them apart. */
import { statfsSync } from 'node:fs';
import { constants } from 'node:os';
import { HearsayError } from '../../crdts/error.ts';
import { messageOf } from './refusals.ts';

/** LMDB's MDB_MAP_FULL, and a full disk of Windows; lmdb-js gives numbers where Node gives names. */
const FULL_CODES: readonly unknown[] = [
  'ENOSPC',
  'EDQUOT',
  constants.errno.ENOSPC,
  constants.errno.EDQUOT,
  ...(process.platform === 'win32' ? [112] : []),
  -30_792,
];

/** Of a copy that fails, lmdb-js tells the system's text alone. */
const FULL_TEXTS = /^(No space left on device|Disk quota exceeded|There is not enough space on the disk)/;

/** Whether `error` says that there was no room, on the disk or in the map. */
export function isFull(error: unknown): boolean {
  const { code } = (error ?? {}) as { code?: unknown };
  return code === undefined ? FULL_TEXTS.test(messageOf(error)) : FULL_CODES.includes(code);
}

/**
 * What went wrong when `bytes` of entries were to be written. LMDB reports a write that the disk took only in part as an
 * I/O error, and that is how most disks fill up; so on one, the room that is left is asked for.
 */
export function commitFailure(dir: string, cause: unknown, bytes: number): HearsayError {
  const code = (cause as { code?: unknown } | undefined)?.code;
  const isShort = (code === constants.errno.EIO || code === 'EIO') && freeBytesOf(dir) < bytes + SHORT_WRITE_BYTES;
  if (isShort || isFull(cause)) return storageFull(dir, cause);
  const { message } = readFailure(dir, cause) as Error;
  return DAMAGES.has(code) ? new HearsayError('StorageFailed', message, { dir }, cause) : storageFailed(dir, cause);
}

/** A transaction rewrites pages beside those of its entries: with less than this to spare, it may not have fitted. */
const SHORT_WRITE_BYTES = 256 * 1024;

function freeBytesOf(dir: string): number {
  try {
    const { bavail, bsize } = statfsSync(dir);
    return bavail * bsize;
  } catch {
    // The disk does not even answer: then it is not its room that was missing.
    return Infinity;
  }
}

export function storageFull(dir: string, cause: unknown, facts: Readonly<Record<string, unknown>> = {}): HearsayError {
  const text =
    `There is no room for more in the store in ${dir}. What was committed before is kept. ` +
    'Free space on its disk or raise its limit, then open the store again.';
  return new HearsayError('StorageFull', text, { dir, ...facts }, cause);
}

export function storageRemoved(dir: string): HearsayError {
  const text =
    `Somebody has removed the files of the store in ${dir}, and with them all that was in it. Nothing more is written. What this process can still ` +
    'read, "hearsay export" saves while it runs; then start it again: it begins anew, and fetches from other members what they have.';
  return new HearsayError('StorageCleared', text, { dir });
}

export function storageFailed(dir: string, cause: unknown): HearsayError {
  const text =
    `The store in ${dir} failed (${messageOf(cause)}). What was committed before is kept, the rest was dropped. ` +
    'Look at the disk, then open the store again.';
  return new HearsayError('StorageFailed', text, { dir }, cause);
}

/** LMDB's codes for what a disk has done to its pages: one is not there, is of the wrong kind, or leads ever deeper. */
const DAMAGES: ReadonlySet<unknown> = new Set([-30_797, -30_796, -30_787]);
/** Of the others those that have a remedy of their own. */
const READERS_FULL = -30_790;
const OTHER_VERSION = -30_794;

const codeOf = (cause: unknown): unknown => (cause as { code?: unknown } | undefined)?.code;

/** Throws on, as what it is: damage of a page (`PageDamaged`), too many readers (`Overloaded`), or what LMDB says. */
export function readFailure(dir: string, cause: unknown): unknown {
  const code = codeOf(cause);
  if (DAMAGES.has(code)) return corruptPageError(dir, cause);
  return code === READERS_FULL ? tooManyReaders(dir, cause) : cause;
}

/** `facts`: which keys of the storage, `start` and `end`, where that is known. */
export function corruptPageError(
  dir: string,
  cause?: unknown,
  facts: Readonly<Record<string, unknown>> = {},
): HearsayError {
  const why = cause === undefined ? '' : ` (${messageOf(cause)})`;
  const text =
    `The disk has damaged pages of the file of the store in ${dir}${why}: some records cannot be read. Look at the disk, stop the node, and ` +
    'let "hearsay compact --salvage" make a new file of all that can be; members then send the rest.';
  return new HearsayError('PageDamaged', text, { dir, ...facts }, cause);
}

/** What went wrong as LMDB opened a store, or wrote to it. */
export function lmdbFailure(dir: string, cause: unknown): unknown {
  const failure = readFailure(dir, cause);
  if (failure !== cause) return failure;
  if (codeOf(cause) === OTHER_VERSION) {
    const text = `The store in ${dir} is in use by a program with another version of LMDB: end that first.`;
    return new HearsayError('StorageLocked', text, { dir }, cause);
  }
  if (codeOf(cause) === 'EACCES' || codeOf(cause) === constants.errno.EACCES) return notOurs(dir, cause);
  return storageFailed(dir, cause);
}

function notOurs(dir: string, cause: unknown): HearsayError {
  const text =
    `Some files of the store in ${dir} belong to another user, and this one may not write them. Nothing was changed: give them to whoever runs ` +
    'the node (chown -R), or start it as their owner.';
  return new HearsayError('DirectoryNotWritable', text, { dir }, cause);
}

function tooManyReaders(dir: string, cause: unknown): HearsayError {
  const text = `Too many programs read the store in ${dir} at once: end some, and try again.`;
  return new HearsayError('Overloaded', text, { dir }, cause);
}

/** Somebody writes the store, and cannot know that it is being read. */
export function readerUnseen(dir: string): HearsayError {
  const text =
    `A node writes the store in ${dir}, and this user may read it, but not write lock.mdb there, by which the node would know of that. ` +
    'Read it as the user of the node, or ask the node (on the command line with --url).';
  return new HearsayError('ReaderUnseen', text, { dir });
}

export function unreadable(dir: string, cause: unknown): HearsayError {
  const text = `${dir} is for its owner alone: read it as the user of the node, or ask the node (on the command line with --url).`;
  return new HearsayError('FileUnreadable', text, { file: dir }, cause);
}

/** A frame of the log was on the disk, and is not what was written any more. */
export function corruptLogError(dir: string): HearsayError {
  const text =
    `The disk has damaged the log of the store in ${dir}: some of what was written last cannot be read. Look at the disk, and let ` +
    '"hearsay compact --salvage" keep all that can be; members then send the rest.';
  return new HearsayError('PageDamaged', text, { dir });
}

/** The tree lacks what was in it. */
export function logMissing(dir: string): HearsayError {
  const text =
    `The log of the store in ${dir} is missing: what was written last is in it, log.0 and log.1. Nothing was changed. If it is a copy, copy the ` +
    'whole directory; else restore a backup, or move the directory away and let this node fetch its data from the others.';
  return new HearsayError('StorageTorn', text, { dir });
}
