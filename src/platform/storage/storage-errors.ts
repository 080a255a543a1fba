/** The errors that opening or writing an on-disk store can raise, and how system and LMDB errors map to them. */
import { constants } from 'node:os';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { diskSpaceOf, isFull, type Shortage, shortageAt } from './disk-space.ts';
import { messageOf } from './refusals.ts';

/** LMDB's code for a transaction in which an earlier operation has failed. */
const BAD_TRANSACTION = -30_782;

/**
 * Whether an error of LMDB may hide a full disk. LMDB reports a partial write as an I/O error, and that is how a full disk
 * usually shows. If several transactions are in flight, lmdb-js may reject one before it knows the cause.
 */
export function isVague(cause: unknown): boolean {
  const { code, commitError } = (cause ?? {}) as { code?: unknown; commitError?: unknown };
  return code === constants.errno.EIO || code === BAD_TRANSACTION || commitError !== undefined;
}

/** Classifies a failure to write `bytes` of entries. A vague error prompts a check of the free space. */
export function commitFailure(dir: string, cause: unknown, bytes: number): HearsayError {
  const code = (cause as { code?: unknown } | undefined)?.code;
  const isShort = (isVague(cause) || code === 'EIO') && diskSpaceOf(dir).freeBytes < bytes + SHORT_WRITE_BYTES;
  if (isShort || isFull(cause)) return storageFull(dir, cause);
  const { message } = readFailure(dir, cause) as Error;
  return DAMAGES.has(code) ? new HearsayError('StorageFailed', message, { dir }, cause) : storageFailed(dir, cause);
}

/**
 * A transaction also rewrites pages other than those of its entries. With less free space than this margin, it may not
 * have fitted.
 */
const SHORT_WRITE_BYTES = 256 * 1024;

/**
 * The most data that a 32-bit process may store. lmdb-js doubles its map as the file grows and keeps the old maps, so it
 * needs up to four times the file's size in address space. If it gets none, it crashes, at the latest at 1 GiB.
 */
export const MAPPED_BYTES_MAX = 400 * 2 ** 20;

export function storageFull(dir: string, cause: unknown, facts: Readonly<Record<string, unknown>> = {}): HearsayError {
  const remedy =
    facts['mapSizeMax'] === MAPPED_BYTES_MAX
      ? `A 32-bit Node holds at most ${MAPPED_BYTES_MAX / 2 ** 20} MiB. Reopen the store and delete data, or restore a backup of it with a 64-bit Node.`
      : 'Free up disk space or raise the size limit, then reopen the store.';
  const shortage = shortageAt(dir, cause);
  const text =
    shortage === null
      ? `The store in ${dir} is out of space. Earlier commits are kept. ${remedy}`
      : `The disk of the store in ${dir} ${shortage.problem}. Earlier commits are kept. ${shortage.remedy}, then reopen the store.`;
  return new HearsayError('StorageFull', text, { dir, ...facts }, cause);
}

/** The refusal of a store that stays open. */
export function diskFull(dir: string, freeBytesMin: number, shortage: Shortage | null): HearsayError {
  const { problem, remedy } = shortage ?? {
    problem: 'is full',
    remedy: `Free at least ${Math.ceil(freeBytesMin / 2 ** 20)} MiB`,
  };
  const text = `The disk of the store in ${dir} ${problem}, so writes are refused. ${remedy}. The store then resumes by itself.`;
  return new HearsayError('StorageFull', text, { dir, freeBytesMin });
}

export function storageRemoved(dir: string): HearsayError {
  const text =
    `The files of the store in ${dir} were deleted, with all their data. Writes are disabled. While this process runs, ` +
    '"hearsay export" can save what it can still read. Then restart it: it starts empty and fetches the data from other members.';
  return new HearsayError('StorageCleared', text, { dir });
}

export function storageFailed(dir: string, cause: unknown): HearsayError {
  const text =
    `The store in ${dir} failed (${detailOf(cause)}). Earlier commits are kept, and pending writes were dropped. ` +
    'Check the disk, then reopen the store.';
  return new HearsayError('StorageFailed', text, { dir }, cause);
}

/** LMDB's codes for corruption: a page is missing, a page has the wrong type, or the tree is too deep. */
const DAMAGES: ReadonlySet<unknown> = new Set([-30_797, -30_796, -30_787]);
/** Other LMDB codes that need their own advice. */
const READERS_FULL = -30_790;
const OTHER_VERSION = -30_794;

/** After a reader has shared an open file, lmdb-js appends this text to the next error, whatever its cause. */
const detailOf = (cause: unknown): string => messageOf(cause).replace(': Attempting to setup locks after open', '');

const codeOf = (cause: unknown): unknown => (cause as { code?: unknown } | undefined)?.code;

/**
 * Converts a read error to `PageDamaged` (a corrupt page) or `Overloaded` (too many readers). Returns other errors
 * unchanged.
 */
export function readFailure(dir: string, cause: unknown): unknown {
  const code = codeOf(cause);
  if (DAMAGES.has(code)) return corruptPageError(dir, cause);
  return code === READERS_FULL ? tooManyReaders(dir, cause) : cause;
}

/** `facts` holds the unreadable range of storage keys (`start`, `end`), if known. */
export function corruptPageError(
  dir: string,
  cause?: unknown,
  facts: Readonly<Record<string, unknown>> = {},
): HearsayError {
  const why = cause === undefined ? '' : ` (${detailOf(cause)})`;
  const text =
    `The data file of the store in ${dir} has corrupt pages${why}, so some records cannot be read. Check the disk, stop the node, and ` +
    'run "hearsay compact --salvage" to copy the readable records to a new file. Other members then resend the rest.';
  return new HearsayError('PageDamaged', text, { dir, ...facts }, cause);
}

/** Classifies an error from opening or writing LMDB. */
export function lmdbFailure(dir: string, cause: unknown, os: NodeJS.Platform = process.platform): unknown {
  const failure = readFailure(dir, cause);
  if (failure !== cause) return failure;
  if (codeOf(cause) === OTHER_VERSION) {
    const text = `The store in ${dir} is in use by a program with a different LMDB version. Stop that program first.`;
    return new HearsayError('StorageLocked', text, { dir }, cause);
  }
  if (os === 'darwin' && codeOf(cause) === constants.errno.EPERM) {
    const text =
      `macOS does not let this program open the store in ${dir} (${detailOf(cause)}). Check that it may access the directory. ` +
      'If it runs in a sandbox, run it outside: the prebuilt lmdb needs System V semaphores, which the App Sandbox forbids.';
    return new HearsayError('StorageFailed', text, { dir }, cause);
  }
  if (isDenied(cause)) return notOurs(dir, cause);
  return storageFailed(dir, cause);
}

export const isDenied = (cause: unknown): boolean =>
  codeOf(cause) === 'EACCES' || codeOf(cause) === constants.errno.EACCES;

/** For a read-only open. A reader must not be advised to take the files away from the node. */
export function notReadable(dir: string, cause: unknown): HearsayError {
  const text = `This account may not read the store in ${dir}. Run this as the node's user or as root, or ask the running node with a token.`;
  return new HearsayError('FileUnreadable', text, { dir }, cause);
}

function notOurs(dir: string, cause: unknown): HearsayError {
  const text =
    `Some files of the store in ${dir} belong to another user and are not writable. Nothing was changed. Give them to the user that runs ` +
    'the node (chown -R), or start the node as their owner.';
  return new HearsayError('DirectoryNotWritable', text, { dir }, cause);
}

function tooManyReaders(dir: string, cause: unknown): HearsayError {
  const text = `Too many programs are reading the store in ${dir}. Stop some of them and retry.`;
  return new HearsayError('Overloaded', text, { dir }, cause);
}

/** A node is writing the store, and this reader cannot register in LMDB's reader table. */
export function readerUnseen(dir: string): HearsayError {
  const text =
    `A node is writing the store in ${dir}, and this user cannot register as a reader because lock.mdb is not writable. ` +
    'Read the store as the user that runs the node, or query the node (--url on the command line).';
  return new HearsayError('ReaderUnseen', text, { dir });
}

export function unreadable(dir: string, cause: unknown): HearsayError {
  const text = `Only the owner of ${dir} may read it. Read it as the user that runs the node, or query the node (--url on the command line).`;
  return new HearsayError('FileUnreadable', text, { file: dir }, cause);
}

/** A synced frame of the write-ahead log is missing or fails its checksum. */
export function corruptLogError(dir: string): HearsayError {
  const text =
    `The write-ahead log of the store in ${dir} is corrupt, so some recent writes cannot be read. Check the disk, then run ` +
    '"hearsay compact --salvage" to keep the readable data. Other members then resend the rest.';
  return new HearsayError('PageDamaged', text, { dir });
}

/** LMDB's checkpoint position refers to a write-ahead log whose files are gone. */
export function logMissing(dir: string): HearsayError {
  const text =
    `The write-ahead log (log.0 and log.1) of the store in ${dir} is missing. It holds the latest writes. Nothing was changed. If this is a copy, copy the ` +
    'whole directory. Otherwise restore a backup, or move the directory away and let this node fetch its data from its peers.';
  return new HearsayError('StorageTorn', text, { dir });
}
