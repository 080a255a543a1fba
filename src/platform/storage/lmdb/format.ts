/**
 * Recognises a hearsay data file and its format, and rejects the files that this build must not open.
 *
 * The records are in the named database `records`. The root database has the key `format`, with a value such as `hearsay 9`.
 * A database with other contents is not hearsay's and is left unchanged, except for `lock.mdb`, which every LMDB reader
 * writes.
 *
 * The formats are:
 *
 *     hearsay 1    no WAL; each dot-index entry is stored separately
 *     hearsay 2    the same, with a WAL that may hold data that LMDB lacks
 *     hearsay 3    an optional WAL, and grouped dot-index entries (crdts/engine/dot-index.ts)
 *     hearsay 4    the same, once a large counter is split (crdts/engine/large-counters.ts)
 *     hearsay 5    the same, once spaces are enabled (src/core/spaces/keys.ts)
 *     hearsay 6    the same, once the number of copies has changed: holder lists then name it
 *     hearsay 7    all of that in the packed layout (crdts/packed/packed-store.ts), without spaces
 *     hearsay 8    the same, once spaces are enabled, which a salvage must know
 *     hearsay 9    like 7, but it may have entries that release 0.6.0 would misread
 *     hearsay 10   the same, once spaces are enabled
 *
 * All of them can be read, and only 9 and 10 are written. When a store is opened for writing, 7 and 8 only get the new
 * number, and older ones are migrated (../migrations/packed-layout.ts).
 */
import { closeSync, openSync, readSync } from 'node:fs';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { SPACES_KINDS } from '../../../core/sync/key-spaces.ts';
import { FORMAT_KEY, headBytesOf, MAGIC, WORD_BYTES } from '../integrity/lmdb-file.ts';
import { PLAIN_FORMAT, SPACES_FORMAT } from '../packed/formats.ts';
import { extentOf, isKnown } from '../integrity/page-check.ts';
import { DATA_FILE, statOf } from './directory.ts';
import type { Records, Root } from './lmdb-tree.ts';

/** The named database that holds all data. */
export const RECORDS = 'records';
/** Raise it when older code could misread what newer code writes. */
const FORMAT_VERSION = 10;
export const SPACES_FORMATS: readonly string[] = ['hearsay 5', 'hearsay 6', 'hearsay 8', SPACES_FORMAT];

/** Stored as the format while a store is being built. */
const UNFINISHED = 'hearsay unfinished';

/** Rejects a foreign or truncated file before LMDB opens it. */
export function refuseOtherFile(dir: string, dataPath: string): void {
  const found = statOf(dataPath);
  if (found === undefined) return;
  if (found.size === 0) throw truncated(dir, 'it is empty');
  const wordBytes = wordBytesOf(dataPath);
  if (wordBytes !== WORD_BYTES && !isKnown(dataPath)) {
    if (wordBytes !== undefined) throw otherWordSize(dir, wordBytes);
    throw foreign(dir, `${DATA_FILE} is not an LMDB file, or comes from a machine with a different byte order`);
  }
  const { bytes, isWhole } = extentOf(dataPath);
  if (!isWhole) throw truncated(dir, `it has ${bytes} bytes, and some records lie beyond its end`);
}

/** The word size of the process that created the file. Undefined if the first page is not LMDB's. */
function wordBytesOf(dataPath: string): number | undefined {
  const start = new Uint32Array(8);
  const file = openSync(dataPath, 'r');
  try {
    readSync(file, start, 0, start.byteLength, 0);
  } finally {
    closeSync(file);
  }
  return [8, 4].find((wordBytes) => start[headBytesOf(wordBytes) / start.BYTES_PER_ELEMENT] === MAGIC);
}

function otherWordSize(dir: string, wordBytes: number): HearsayError {
  const [theirs, ours] = [`${8 * wordBytes}-bit`, `${8 * WORD_BYTES}-bit`];
  const text =
    `The data file in ${dir} was written by a ${theirs} program, and this ${ours} Node cannot read its layout. Nothing was changed. ` +
    `Run "hearsay backup" with a ${theirs} Node and "hearsay restore" here, or join the cluster with an empty directory.`;
  return new HearsayError('FormatForeign', text, { dir });
}

function truncated(dir: string, why: string): HearsayError {
  const text =
    `The data file of the store in ${dir} is truncated: ${why}. Nothing was changed. If this is a copy, copy it again. Otherwise restore a backup, or ` +
    'move the directory away and let this node fetch its data from its peers.';
  return new HearsayError('StorageTorn', text, { dir });
}

/** Returns null if the database is completely empty and can be initialised. */
export function readFormat(dir: string, root: Root): string | null {
  const bytes = root.getBinary(FORMAT_KEY);
  if (bytes === undefined) {
    for (const key of root.getKeys({ limit: 1, start: '\0' })) {
      throw foreign(dir, `it holds the key ${JSON.stringify(key.slice(0, 40))}`);
    }
    return null;
  }
  return refuseFormat(dir, bytes);
}

/** Returns the format. Throws if this build cannot read it. */
export function refuseFormat(dir: string, bytes: Buffer): string {
  const format = bytes.toString('latin1', 0, 40);
  if (format === UNFINISHED) {
    const text = `The store in ${dir} is from a restore that did not finish. Remove the directory and restore again.`;
    throw new HearsayError('StorageTorn', text, { dir });
  }
  const version = /^hearsay ([1-9][0-9]{0,8})$/.exec(format)?.[1];
  if (version === undefined) throw foreign(dir, `its format is ${JSON.stringify(format)}`);
  if (Number(version) <= FORMAT_VERSION) return format;
  const text =
    `The store in ${dir} has format ${version}, but this version of hearsay supports formats up to ${FORMAT_VERSION}. ` +
    'Nothing was changed. Open it with the version that wrote it, or a newer one.';
  throw new HearsayError('FormatTooNew', text, { dir, format: Number(version), formatMax: FORMAT_VERSION });
}

/** Writes the format of a new store, and returns it. */
export function initFormat(root: Root, isUnfinished: boolean): string {
  const format = isUnfinished ? UNFINISHED : PLAIN_FORMAT;
  writeFormat(root, format);
  return format;
}

/** Gives an unfinished store its format. */
export function markFinished(root: Root, records: Records | undefined): void {
  const isUsed = (prefix: string): boolean =>
    [...(records?.getKeys({ start: prefix, limit: 1 }) ?? [])].some((key) => key.startsWith(prefix));
  writeFormat(root, SPACES_KINDS.some(isUsed) ? SPACES_FORMAT : PLAIN_FORMAT);
}

export function writeFormat(root: Root, format: string): void {
  root.transactionSync(() => {
    // The promise settles with the transaction. Returning it would make close() hang.
    void root.put(FORMAT_KEY, Buffer.from(format, 'latin1'));
  });
}

/** Returns a `FormatForeign` error. */
export function foreign(dir: string, why: string): HearsayError {
  const text = `${dir} holds a database that hearsay did not write: ${why}. Nothing was changed. Choose another directory.`;
  return new HearsayError('FormatForeign', text, { dir });
}
