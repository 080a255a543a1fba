/**
 * Keeps a member's voting state in a file of its own, which is fsynced whatever the store's durability, and is in no
 * backup. The state is a list of entries that the state machine appends to, and sometimes replaces.
 *
 *     header   "hearsay vote 1\n", node id (16), marker (8), CRC-32
 *     frame    marker (8), length (4), CRC-32 of the entries, CRC-32 of these fields, entries      (repeated)
 *     zeros    space for later frames, so that most fsyncs need not record a new file size
 *
 * A replacement is written to another file and renamed. An append writes one frame, and the next begins only after its
 * fsync. So only the last frame can be torn, and its entries were never reported durable. A bad frame counts as torn if
 * it is not the first, no marker follows it, and part of it is missing or still zero. Any other damage discards the whole
 * state: a voter that forgot only some of its promises could break them.
 *
 * The version is 2 once the entries may have rows of named spaces. An older release would take those for damage, and
 * discard the state. It refuses the version instead.
 *
 * The marker is random, so that no stored value can pass for a frame.
 */
import { randomBytes } from 'node:crypto';
import { writeSync } from 'node:fs';
import { type FileHandle, open, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { Reader, Writer } from '../../../crdts/encoding/bytes.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { syncDirectory } from '../../platform/storage/fsync.ts';
import { removePath, renamePath } from '../../platform/storage/held-files.ts';

export const VOTING_FILE = 'agreement.vote';
const NEW_FILE = `${VOTING_FILE}.new`;

const MAGIC = Buffer.from('hearsay vote 1\n');
const VERSION_AT = MAGIC.length - 2;
const SPACES_VERSION = '2'.charCodeAt(0);
const NODE_BYTES = 16;
const MARKER_BYTES = 8;
const MARKER_AT = MAGIC.length + NODE_BYTES;
const HEADER_BYTES = MARKER_AT + MARKER_BYTES + 4;
const FRAME_HEAD_BYTES = MARKER_BYTES + 12;
/** A disk writes a sector either whole or not at all. */
const SECTOR_BYTES = 512;
/** The file grows by this much at a time: about 2,000 small steps. */
const SPARE_BYTES = 256 * 1024;

export type Found =
  | { readonly type: 'none' }
  | { readonly type: 'corrupt'; readonly reason: string }
  | { readonly type: 'state'; readonly node: string; readonly entries: readonly Uint8Array[] };

/** Where the state machine's entries go. Calls must not overlap. After a rejection, repeat the same call or `close`. */
export interface VotingDisk {
  /** Resolves when the entries are durable. With `isWhole` they replace all others. */
  write(node: string, entries: readonly Uint8Array[], isWhole: boolean, hasSpaces?: boolean): Promise<void>;
  /** Removes the state. */
  erase(): Promise<void>;
  close(): Promise<void>;
}

/** For a store without a directory. The state machine itself holds the state for as long as the store is open. */
export const NO_DISK: VotingDisk = { write: async () => {}, erase: async () => {}, close: async () => {} };

export interface LoadedVote {
  readonly disk: VotingDisk;
  readonly found: Found | { readonly type: 'unreadable'; readonly cause: unknown };
}

/** Reads the voting state in a store's directory, which must be locked. Never rejects. */
export async function loadVote(dir: string | null): Promise<LoadedVote> {
  if (dir === null) return { disk: NO_DISK, found: { type: 'none' } };
  const disk = new VotingFile(dir);
  return { disk, found: await disk.load().catch((cause: unknown) => ({ type: 'unreadable', cause }) as const) };
}

export class VotingFile implements VotingDisk {
  readonly #dir: string;
  #handle: FileHandle | null = null;
  #marker: Uint8Array = new Uint8Array(MARKER_BYTES);
  /** The end of the last frame, and of the file. */
  #end = 0;
  #size = 0;
  #hasSpaces = false;

  constructor(dir: string) {
    this.#dir = dir;
  }

  /** Reads the state, and creates no file. Rejects with `FormatTooNew` or the system's error. */
  async load(): Promise<Found> {
    const path = join(this.#dir, VOTING_FILE);
    const bytes = await readFile(path).catch((error: NodeJS.ErrnoException) =>
      error.code === 'ENOENT' ? null : Promise.reject(error),
    );
    if (bytes === null) return { type: 'none' };
    const read = parse(bytes, path);
    if (typeof read === 'string') return { type: 'corrupt', reason: read };
    this.#handle = await open(path, 'r+');
    this.#marker = read.marker;
    this.#hasSpaces = bytes[VERSION_AT] === SPACES_VERSION;
    this.#size = this.#end = read.end;
    await this.#handle.truncate(read.end);
    // The previous process may have been killed before its fsync, and this one is about to rely on what it read.
    await this.#handle.sync();
    await syncDirectory(this.#dir);
    return { type: 'state', node: read.node, entries: read.entries };
  }

  async write(node: string, entries: readonly Uint8Array[], isWhole: boolean, hasSpaces = false): Promise<void> {
    const handle = this.#handle;
    if (isWhole || handle === null) return this.#replace(node, entries, hasSpaces);
    if (hasSpaces && !this.#hasSpaces) {
      // The header lies in one sector, so it is written whole or not at all.
      await handle.write(this.#headerOf(node, true), 0, HEADER_BYTES, 0);
      await handle.datasync();
      this.#hasSpaces = true;
    }
    return this.#append(handle, entries);
  }

  #headerOf(node: string, hasSpaces: boolean): Buffer {
    const header = Buffer.concat([MAGIC, Buffer.from(node, 'hex'), this.#marker], HEADER_BYTES);
    if (hasSpaces) header[VERSION_AT] = SPACES_VERSION;
    header.writeUInt32BE(crc32(header.subarray(0, -4)), HEADER_BYTES - 4);
    return header;
  }

  async #append(handle: FileHandle, entries: readonly Uint8Array[]): Promise<void> {
    const frame = frameOf(this.#marker, entries);
    const fits = this.#end + frame.length <= this.#size;
    const bytes = fits ? frame : Buffer.concat([frame], frame.length + SPARE_BYTES);
    // Copying into the page cache is quicker than a trip to the thread pool.
    for (let done = 0; done < bytes.length; )
      done += writeSync(handle.fd, bytes, done, bytes.length - done, this.#end + done);
    await handle.datasync();
    if (!fits) this.#size = this.#end + bytes.length;
    this.#end += frame.length;
  }

  async #replace(node: string, entries: readonly Uint8Array[], hasSpaces: boolean): Promise<void> {
    await this.close();
    this.#marker = randomBytes(MARKER_BYTES);
    this.#hasSpaces = hasSpaces;
    const bytes = Buffer.concat([this.#headerOf(node, hasSpaces), frameOf(this.#marker, entries)]);
    const path = join(this.#dir, NEW_FILE);
    this.#handle = await open(path, 'w', 0o600);
    try {
      await this.#handle.writeFile(bytes);
      await this.#handle.sync();
      await renamePath(path, join(this.#dir, VOTING_FILE));
      await syncDirectory(this.#dir);
    } catch (error) {
      // A repeated write must not append to the unfinished file.
      await this.close();
      throw error;
    }
    this.#size = this.#end = bytes.length;
  }

  async erase(): Promise<void> {
    await this.close();
    for (const name of [VOTING_FILE, NEW_FILE]) await removePath(join(this.#dir, name));
    await syncDirectory(this.#dir);
  }

  async close(): Promise<void> {
    const handle = this.#handle;
    this.#handle = null;
    await handle?.close();
  }
}

function frameOf(marker: Uint8Array, entries: readonly Uint8Array[]): Buffer {
  const writer = new Writer();
  for (const entry of entries) writer.blob(entry);
  const frame = Buffer.concat([marker, new Uint8Array(12), writer.view()]);
  frame.writeUInt32BE(writer.length, MARKER_BYTES);
  frame.writeUInt32BE(crc32(writer.view()), MARKER_BYTES + 4);
  frame.writeUInt32BE(crc32(frame.subarray(0, FRAME_HEAD_BYTES - 4)), FRAME_HEAD_BYTES - 4);
  return frame;
}

/** Whether the range is in the file and ends with the checksum of its other bytes. */
const isIntact = (bytes: Buffer, start: number, end: number): boolean =>
  end <= bytes.length && crc32(bytes.subarray(start, end - 4)) === bytes.readUInt32BE(end - 4);

const isZero = (bytes: Uint8Array): boolean => bytes.every((byte) => byte === 0);

interface Parsed {
  readonly node: string;
  readonly marker: Uint8Array;
  readonly entries: Uint8Array[];
  readonly end: number;
}

/** Returns the reason if the file is corrupt. */
function parse(bytes: Buffer, path: string): Parsed | string {
  if (!isIntact(bytes, 0, HEADER_BYTES)) return 'its header is corrupt';
  if (bytes[VERSION_AT] !== MAGIC[VERSION_AT] && bytes[VERSION_AT] !== SPACES_VERSION)
    throw new HearsayError('FormatTooNew', `${path} was written by a newer version of hearsay. Use that version.`);
  const marker = Buffer.from(bytes.subarray(MARKER_AT, MARKER_AT + MARKER_BYTES));
  const entries: Uint8Array[] = [];
  let end = HEADER_BYTES;
  for (;;) {
    const hasHead = isIntact(bytes, end, end + FRAME_HEAD_BYTES);
    const frameEnd = end + FRAME_HEAD_BYTES + (hasHead ? bytes.readUInt32BE(end + MARKER_BYTES) : 0);
    const body = bytes.subarray(end + FRAME_HEAD_BYTES, frameEnd);
    if (!hasHead || frameEnd > bytes.length || crc32(body) !== bytes.readUInt32BE(end + MARKER_BYTES + 4)) {
      const isLast = end > HEADER_BYTES && !bytes.includes(marker, end + 1);
      if (!isLast || !isUnfinished(bytes, end, frameEnd)) return `it is corrupt near byte ${end}`;
      return { node: bytes.toString('hex', MAGIC.length, MARKER_AT), marker, entries, end };
    }
    for (const reader = new Reader(body); !reader.done; ) entries.push(reader.blobCopy());
    end = frameEnd;
  }
}

/** Whether a sector's share of these bytes was never written. */
function isUnfinished(bytes: Buffer, start: number, end: number): boolean {
  if (end > bytes.length) return true;
  for (let at = start; at < end; ) {
    const next = Math.min(end, at - (at % SECTOR_BYTES) + SECTOR_BYTES);
    if (isZero(bytes.subarray(at, next))) return true;
    at = next;
  }
  return false;
}
