/**
 * Holds an upload of unknown contents on disk while it arrives. A member needs the hash list before the first chunk
 * (src/core/protocol/files.ts), and an HTTP client sends none.
 *
 * The temporary file is unlinked as soon as it is open, so a crash leaves no contents behind. An upload holds one chunk in memory.
 */
import { randomUUID } from 'node:crypto';
import { type FileHandle, open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { FairShare } from '../../core/cluster/fair-share.ts';
import { CHUNK_BYTES, FILE_BYTES_MAX, fileTooLarge } from '../../core/protocol/files.ts';
import { isFull, shortageAt } from '../../platform/storage/disk-space.ts';
import { hashOf } from './records.ts';
import type { Contents } from './stored-contents.ts';

/** Uploads in progress in this process. Each holds a file descriptor. */
const uploads = new FairShare(256);
/** The disk space of those uploads: ten of the largest files. */
const space = new FairShare(10 * FILE_BYTES_MAX);

export interface Spooled extends Contents {
  readonly size: number;
}

/**
 * Reads `source` to its end, and then calls `use`. The contents are valid until that resolves. Throws `FileTooLarge`,
 * `Overloaded`, `StorageFull`, and the errors of `source`.
 */
export async function spool<Result>(
  source: AsyncIterable<Uint8Array>,
  { dir, user }: { readonly dir: string; readonly user: string },
  use: (spooled: Spooled) => Promise<Result>,
): Promise<Result> {
  const [upload, bytes] = [uploads.claim(user), space.claim(user)];
  const hashes: Buffer[] = [];
  /** The last chunk, which stays in memory. So a small file needs no temporary one. */
  const last = Buffer.alloc(CHUNK_BYTES);
  let lastBytes = 0;
  let file: FileHandle | undefined;
  const writeLast = async (): Promise<void> => {
    if (!bytes.take(CHUNK_BYTES)) throw overloaded();
    file ??= await openUnlinked(dir);
    await file.appendFile(last);
    hashes.push(hashOf(last));
    lastBytes = 0;
  };
  try {
    if (!upload.take()) throw overloaded();
    let size = 0;
    for await (const part of source) {
      size += part.length;
      if (size > FILE_BYTES_MAX) throw fileTooLarge();
      for (let at = 0; at < part.length; ) {
        if (lastBytes === CHUNK_BYTES) await writeLast().catch((error: unknown) => rethrowIfFull(dir, error));
        const taken = part.subarray(at, at + CHUNK_BYTES - lastBytes);
        last.set(taken, lastBytes);
        lastBytes += taken.length;
        at += taken.length;
      }
    }
    const [writtenCount, rest] = [hashes.length, last.subarray(0, lastBytes)];
    if (size > 0) hashes.push(hashOf(rest));
    const chunk = async (index: number): Promise<Uint8Array> =>
      file === undefined || index === writtenCount
        ? rest
        : (await file.read(Buffer.alloc(CHUNK_BYTES), 0, CHUNK_BYTES, index * CHUNK_BYTES)).buffer;
    return await use({ size, hashes: Buffer.concat(hashes), chunk });
  } finally {
    upload.release();
    bytes.release();
    await file?.close();
  }
}

async function openUnlinked(dir: string): Promise<FileHandle> {
  const path = join(dir, `upload-${randomUUID()}.tmp`);
  const file = await open(path, 'ax+', 0o600);
  try {
    await rm(path);
    return file;
  } catch (error) {
    await file.close();
    throw error;
  }
}

function rethrowIfFull(dir: string, error: unknown): never {
  if (!isFull(error)) throw error;
  // The uploader need not learn the path.
  const problem = shortageAt(dir, error)?.problem ?? 'is full';
  throw new HearsayError(
    'StorageFull',
    `The disk ${problem}, so it has no room for the upload. Nothing was stored.`,
    {},
    error,
  );
}

const overloaded = (): HearsayError => new HearsayError('Overloaded', 'Too many uploads are in progress. Retry later.');
