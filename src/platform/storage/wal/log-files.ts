/**
 * The file operations of the write-ahead log, on two files that are overwritten alternately. The interface is small so
 * that tests can substitute a disk that loses power between any two calls.
 */
import { constants, fdatasync, readFileSync, writeSync, writevSync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { join } from 'node:path';
import { giveToOwner, OWNER_ONLY } from '../lmdb/owner.ts';
import { unreadable } from '../storage-errors.ts';
import { syncStoreDirectory } from '../fsync.ts';
import { removePath } from '../held-files.ts';

/** The index of a WAL file. */
export type Turn = 0 | 1;

/** Failures throw or reject with the operating system's error. */
export interface LogFiles {
  /** Opens both files and keeps their contents. Creates missing files and makes their directory entries durable. */
  open(): Promise<void>;
  /** Writes the parts consecutively at offset `at`. Returns undefined if the write completed synchronously. */
  write(turn: Turn, parts: readonly Uint8Array[], at: number): Promise<void> | undefined;
  /** Truncates the file to `bytes`. */
  cut(turn: Turn, bytes: number): Promise<void>;
  /** Resolves once everything written to the file is on disk. */
  sync(turn: Turn): Promise<void>;
  /**
   * Returns the current contents of both files, even during writes, or null if one is missing. Throws `FileUnreadable`.
   */
  read(): [Buffer, Buffer] | null;
  close(): Promise<void>;
  /** Deletes both files. Call `close` first. */
  remove(): Promise<void>;
}

export const LOG_NAMES = ['log.0', 'log.1'] as const;

/**
 * Larger writes use the thread pool. A write of this size takes a few milliseconds, a tenth of the time needed to
 * produce it. Writing synchronously lets the sync start immediately, and not in the next turn of the event loop.
 */
const AT_ONCE_BYTES_MAX = 4 * 2 ** 20;

/**
 * A file is extended by its current size, between these two limits. Large frames do not extend it in advance, because
 * all their bytes would be written twice.
 */
const ROOM_BYTES_MIN = 64 * 1024;
const ZEROS = new Uint8Array(2 ** 20);

interface LogFile {
  readonly handle: FileHandle;
  bytes: number;
  /** The last sync. The handle does not track it. */
  synced?: Promise<void>;
}

export class LogFilesOfDirectory implements LogFiles {
  readonly #dir: string;
  #files: LogFile[] = [];

  constructor(dir: string) {
    this.#dir = dir;
  }

  async open(): Promise<void> {
    for (const path of this.#paths) {
      const handle = await open(path, constants.O_RDWR | constants.O_CREAT, OWNER_ONLY);
      this.#files.push({ handle, bytes: (await handle.stat()).size });
    }
    await giveToOwner(this.#dir, LOG_NAMES);
    await syncStoreDirectory(this.#dir);
  }

  get #paths(): string[] {
    return LOG_NAMES.map((name) => join(this.#dir, name));
  }

  write(turn: Turn, parts: readonly Uint8Array[], at: number): Promise<void> | undefined {
    const file = this.#files[turn] as LogFile;
    const { handle } = file;
    const length = parts.reduce((sum, part) => sum + part.length, 0);
    if (length > AT_ONCE_BYTES_MAX) return writeWhole(handle, parts, length, at);
    for (let done = 0; done < length; ) done += writevSync(handle.fd, restOf(parts, done), at + done);
    if (length < ROOM_BYTES_MIN) this.#makeRoom(file, at + length);
    return undefined;
  }

  /** Preallocates zeros after the end. A file that does not grow syncs in half the time. */
  #makeRoom(file: LogFile, end: number): void {
    if (end <= file.bytes) return;
    file.bytes = end;
    const room = ZEROS.subarray(0, Math.max(ROOM_BYTES_MIN, Math.min(end, ZEROS.length)));
    try {
      file.bytes += writeSync(file.handle.fd, room, 0, room.length, end);
    } catch {
      // The frame itself is written. If the disk is full, the next write reports it.
    }
  }

  async cut(turn: Turn, bytes: number): Promise<void> {
    const file = this.#files[turn] as LogFile;
    await file.handle.truncate(bytes);
    file.bytes = bytes;
  }

  sync(turn: Turn): Promise<void> {
    const file = this.#files[turn] as LogFile;
    // `handle.datasync()` would make a small commit 5% slower.
    return (file.synced = new Promise((resolve, reject) =>
      fdatasync(file.handle.fd, (error) => (error === null ? resolve() : reject(error))),
    ));
  }

  read(): [Buffer, Buffer] | null {
    try {
      const [first, second] = this.#paths as [string, string];
      return [readFileSync(first), readFileSync(second)];
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === 'ENOENT') return null;
      throw code === 'EACCES' ? unreadable(this.#dir, error) : error;
    }
  }

  async close(): Promise<void> {
    for (const { handle, synced } of this.#files.splice(0)) {
      // The caller of `sync` receives any error.
      await synced?.catch(() => {});
      await handle.close();
    }
  }

  async remove(): Promise<void> {
    for (const path of this.#paths) await removePath(path);
  }
}

/** Returns the unwritten remainder after a partial write. */
const restOf = (parts: readonly Uint8Array[], done: number): readonly Uint8Array[] =>
  done === 0 ? parts : [Buffer.concat(parts).subarray(done)];

async function writeWhole(file: FileHandle, parts: readonly Uint8Array[], length: number, at: number): Promise<void> {
  for (let done = 0; done < length; ) done += (await file.writev(restOf(parts, done), at + done)).bytesWritten;
}
