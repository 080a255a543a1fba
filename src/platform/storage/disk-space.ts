/**
 * Measures a disk, and tells why a write has found no room on it. A disk that shows free space still refuses writes if it has no
 * free inodes, or if a quota is used up. More free space helps with neither.
 *
 * Commands use this too, so it imports nothing of the library.
 */
import { existsSync, type StatsFs, statfsSync } from 'node:fs';
import { constants } from 'node:os';
import { dirname, resolve } from 'node:path';

export interface DiskSpace {
  readonly freeBytes: number;
  readonly totalBytes: number;
  /** How many more files fit. Absent if the file system has no such limit. */
  readonly freeInodes?: number;
}

export const diskSpaceIn = ({ bavail, blocks, bsize, ffree, files }: StatsFs): DiskSpace => ({
  freeBytes: bavail * bsize,
  totalBytes: blocks * bsize,
  ...(files > 0 && { freeInodes: ffree }),
});

export function diskSpaceOf(dir: string): DiskSpace {
  try {
    return diskSpaceIn(statfsSync(dir));
  } catch {
    // If the disk does not respond at all, lack of space is not the cause.
    return { freeBytes: Infinity, totalBytes: Infinity };
  }
}

/**
 * 112 is Windows' code for a full disk, and -30792 is LMDB's MDB_MAP_FULL. lmdb-js reports numbers where Node reports
 * names.
 */
const FULL_CODES: readonly unknown[] = [
  'ENOSPC',
  constants.errno.ENOSPC,
  ...(process.platform === 'win32' ? [112] : []),
  -30_792,
];

/** For a failed copy, lmdb-js reports only the system's message and no code. */
const FULL_TEXTS = /^(No space left on device|There is not enough space on the disk)/;
const QUOTA_TEXTS = /^Dis[ck] quota exceeded/;

interface SystemError {
  readonly code?: unknown;
  readonly errno?: unknown;
  readonly message?: string;
}

/** Whether `error` means that the disk or LMDB's map is full, or that a quota is used up. */
export function isFull(error: unknown): boolean {
  const { code, message = '' } = (error ?? {}) as SystemError;
  return isOverQuota(error) || (code === undefined ? FULL_TEXTS.test(message) : FULL_CODES.includes(code));
}

/** Node has no name for EDQUOT. Its `code` is "Unknown system error -122" on Linux, so only `errno` identifies it. */
function isOverQuota(error: unknown): boolean {
  const { code, errno, message = '' } = (error ?? {}) as SystemError;
  if (code === undefined) return QUOTA_TEXTS.test(message);
  return code === 'EDQUOT' || code === constants.errno.EDQUOT || errno === -constants.errno.EDQUOT;
}

/** What a disk lacks, other than free space. Both are parts of a sentence, without a full stop. */
export interface Shortage {
  /** Completes "The disk …". */
  readonly problem: string;
  /** An imperative. */
  readonly remedy: string;
}

const QUOTA: Shortage = {
  problem: 'has reached a quota',
  remedy: 'Raise the disk quota of this user or directory, or delete files that count towards it',
};

const INODES: Shortage = {
  problem: 'has no free inodes',
  remedy: 'Delete files from it, because their number is at its limit (see "df -i")',
};

/** A failed step may have removed its files again by the time that the disk is measured. A store has fewer than this. */
const FEW_INODES = 16;
/** With less, the disk lacks space too. Some file systems then report no inodes, because they allocate those on demand. */
const SOME_BYTES = 2 ** 20;

/** Returns null if the disk lacks space, or if nothing else explains `cause`. That may be an error of ours around the system's. */
export function shortageOf(cause: unknown, { freeBytes, freeInodes = Infinity }: DiskSpace): Shortage | null {
  const errors = [cause, (cause as Error | undefined)?.cause];
  if (errors.some(isOverQuota)) return QUOTA;
  return errors.some(isFull) && freeInodes < FEW_INODES && freeBytes >= SOME_BYTES ? INODES : null;
}

/** Like `shortageOf`, for the disk of `path`, which need not exist. */
export function shortageAt(path: string, cause: unknown): Shortage | null {
  let dir = resolve(path);
  while (!existsSync(dir) && dirname(dir) !== dir) dir = dirname(dir);
  return shortageOf(cause, diskSpaceOf(dir));
}

/** Returns two sentences about the shortage, or `otherwise` if the disk only lacks space. */
export function shortageText(path: string, cause: unknown, otherwise: string): string {
  const shortage = shortageAt(path, cause);
  return shortage === null ? otherwise : `The disk of ${path} ${shortage.problem}. ${shortage.remedy}.`;
}
