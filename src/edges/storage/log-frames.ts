/**
 * The log's bytes. Each commit is one *frame*, so that it is there whole or not at all:
 *
 *     run  number  synced  length  checksum │ entries (packed-entries.ts)
 *     8    8       8       4       4        │
 *
 * A *run* begins with a writer's first frame, and ends once the tree (LMDB) has all of them. Frames of another run are waste: files are written
 * over. `number` counts from 1 in each.
 * `synced` is the last frame that was known to be on the disk when this one was written. So a frame that is missing was never
 * promised to anybody, unless a good one says that it had been on the disk: then the disk has lost it.
 *
 * What the tree has of the log stands in the tree, written with the entries themselves (`LogNote`). Frames are moved into it in several
 * transactions, so it may have half of them: who reads needs all frames from `has` to `begun` beside it.
 */
import { crc32 } from 'node:zlib';
import { Reader, refuseUnless, Writer } from '../../../crdts/bytes.ts';
import { unpacked } from './packed-entries.ts';
import { Pending } from './pending.ts';

/** Eight random bytes, as a byte string. No value holds them but by a chance that need not be counted with. */
export type Run = string;

export interface LogNote {
  readonly run: Run;
  /** The tree has this frame, and all before it. */
  readonly has: number;
  /** The tree may have some of the entries up to this one. */
  readonly begun: number;
}

const RUN_BYTES = 8;
/** Where each part of a frame's head is. */
const AT = { number: 8, synced: 16, length: 24, checksum: 28, entries: 32 } as const;
export const HEAD_BYTES = AT.entries;

/** What stands before these entries. */
export function headOf(
  { run, number, synced }: { readonly run: Run; readonly number: number; readonly synced: number },
  entries: Uint8Array,
): Uint8Array {
  const head = Buffer.allocUnsafe(HEAD_BYTES);
  head.write(run, 0, 'latin1');
  head.writeDoubleLE(number, AT.number);
  head.writeDoubleLE(synced, AT.synced);
  head.writeUInt32LE(entries.length, AT.length);
  head.writeUInt32LE(checksumOf(head, entries), AT.checksum);
  return head;
}

const checksumOf = (head: Buffer, entries: Uint8Array): number => crc32(entries, crc32(head.subarray(0, AT.checksum)));

interface Frame {
  readonly number: number;
  readonly synced: number;
  readonly entries: Buffer;
  readonly end: number;
}

function frameAt(file: Buffer, from: number): Frame | null {
  if (from + AT.entries > file.length) return null;
  const end = from + AT.entries + file.readUInt32LE(from + AT.length);
  const entries = file.subarray(from + AT.entries, end);
  if (end > file.length || checksumOf(file.subarray(from), entries) !== file.readUInt32LE(from + AT.checksum))
    return null;
  return {
    number: file.readDoubleLE(from + AT.number),
    synced: file.readDoubleLE(from + AT.synced),
    entries,
    end,
  };
}

/** Every whole frame of a run, wherever it is: there may be a broken one before it, and older ones behind. */
function* framesOf(file: Buffer, run: Run): Generator<Frame> {
  const sought = Buffer.from(run, 'latin1');
  for (let at = file.indexOf(sought); at >= 0; ) {
    const frame = frameAt(file, at);
    if (frame !== null) yield frame;
    at = file.indexOf(sought, frame?.end ?? at + 1);
  }
}

/** What the log has and the tree lacks. */
export interface Logged {
  /** Of all those frames together. */
  readonly entries: Pending;
  /** The last frame of them. */
  readonly last: number;
  /** A frame that was on the disk, and is not whole any more; null: none. With one, `entries` has also what is behind it. */
  readonly lost: number | null;
}

/** `files`: the bytes of each file of the log, in any order. A frame that was never promised to anybody ends it, and is left out. */
export function readLogged({ run, has, begun }: LogNote, files: readonly Buffer[]): Logged {
  const frames = new Map<number, Frame>();
  let promised = begun;
  for (const file of files) {
    for (const frame of framesOf(file, run)) {
      promised = Math.max(promised, frame.synced);
      if (frame.number > has) frames.set(frame.number, frame);
    }
  }
  const entries = new Pending();
  let last = has;
  for (let next = frames.get(last + 1); next !== undefined; next = frames.get(last + 1)) {
    putEntries(next.entries, entries);
    last++;
  }
  if (last >= promised) return { entries, last, lost: null };
  const lost = last + 1;
  for (const number of [...frames.keys()].filter((frame) => frame > last).toSorted((a, b) => a - b)) {
    putEntries((frames.get(number) as Frame).entries, entries);
    last = number;
  }
  return { entries, last, lost };
}

function putEntries(bytes: Buffer, into: Pending): void {
  for (const [key, value] of unpacked(bytes)) into.put(key, value);
}

const NOTE_VERSION = 1;

export function encodeNote({ run, has, begun }: LogNote): Uint8Array {
  const writer = new Writer();
  writer.varint(NOTE_VERSION);
  writer.byteString(run);
  writer.varint(has);
  writer.varint(begun);
  return writer.finish();
}

/** Throws `Malformed`. */
export function decodeNote(bytes: Uint8Array): LogNote {
  const reader = new Reader(bytes);
  refuseUnless(reader.varint() === NOTE_VERSION, 'what the tree has of the log');
  return { run: reader.byteString(RUN_BYTES), has: reader.varint(), begun: reader.varint() };
}
