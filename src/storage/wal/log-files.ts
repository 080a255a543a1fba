/**
 * What the log asks of a disk: two files that are written over in turn. It is little, so that a test can have a disk of its own, whose power fails
 * between any two calls.
 */
import { constants, fdatasync, readFileSync, writeSync, writevSync } from 'node:fs';
import { type FileHandle, open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { giveToOwner } from '../lmdb/owner.ts';
import { unreadable } from '../storage-errors.ts';
import { syncStoreDirectory } from '../fsync.ts';

/** Which of the two. */
export type Turn = 0 | 1;

/** What fails throws, or rejects, with the system's error. */
export interface LogFiles {
  /** Opens both, and makes those that are missing, so that their names last. What is in them stays. */
  open(): Promise<void>;
  /** The parts one behind the other. undefined: they are written already. */
  write(turn: Turn, parts: readonly Uint8Array[], at: number): Promise<void> | undefined;
  /** Leaves so many bytes of it. */
  cut(turn: Turn, bytes: number): Promise<void>;
  /** Resolves once all that was written to it is on the disk. */
  sync(turn: Turn): Promise<void>;
  /** Both as they are now, also while they are written; null: one is not there. Throws `FileUnreadable`. */
  read(): [Buffer, Buffer] | null;
  close(): Promise<void>;
  /** Closed before. */
  remove(): Promise<void>;
}

const NAMES = ['log.0', 'log.1'] as const;

/**
 * More is written by another thread. Up to here it takes a few milliseconds, a tenth of what it took to make; and the sync begins at once, where
 * it would else wait for the next turn of the event loop.
 */
const AT_ONCE_BYTES_MAX = 4 * 2 ** 20;

/** A file grows by as much as it has, within these. Not for frames that are as large: all their bytes would be written twice. */
const ROOM_BYTES_MIN = 64 * 1024;
const ZEROS = new Uint8Array(2 ** 20);

interface LogFile {
  readonly handle: FileHandle;
  bytes: number;
  /** The last sync, of which the handle does not know. */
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
      // For those who may read the data file.
      const handle = await open(path, constants.O_RDWR | constants.O_CREAT, 0o664);
      this.#files.push({ handle, bytes: (await handle.stat()).size });
    }
    await giveToOwner(this.#dir, NAMES);
    await syncStoreDirectory(this.#dir);
  }

  get #paths(): string[] {
    return NAMES.map((name) => join(this.#dir, name));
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

  /** Zeros behind the end, so that the file does not grow for a while: then it is synced in half the time. */
  #makeRoom(file: LogFile, end: number): void {
    if (end <= file.bytes) return;
    file.bytes = end;
    const room = ZEROS.subarray(0, Math.max(ROOM_BYTES_MIN, Math.min(end, ZEROS.length)));
    try {
      file.bytes += writeSync(file.handle.fd, room, 0, room.length, end);
    } catch {
      // The frame is there. Whether there is room for the next one, that will tell.
    }
  }

  async cut(turn: Turn, bytes: number): Promise<void> {
    const file = this.#files[turn] as LogFile;
    await file.handle.truncate(bytes);
    file.bytes = bytes;
  }

  sync(turn: Turn): Promise<void> {
    const file = this.#files[turn] as LogFile;
    // The handle's own method takes a twentieth of a small commit longer.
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
      // Who has asked for it is told what became of it.
      await synced?.catch(() => {});
      await handle.close();
    }
  }

  async remove(): Promise<void> {
    for (const path of this.#paths) await rm(path, { force: true });
  }
}

/** The system may take some of it at a time. */
const restOf = (parts: readonly Uint8Array[], done: number): readonly Uint8Array[] =>
  done === 0 ? parts : [Buffer.concat(parts).subarray(done)];

async function writeWhole(file: FileHandle, parts: readonly Uint8Array[], length: number, at: number): Promise<void> {
  for (let done = 0; done < length; ) done += (await file.writev(restOf(parts, done), at + done)).bytesWritten;
}
