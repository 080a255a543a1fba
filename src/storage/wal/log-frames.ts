/**
 * The log's bytes. Each commit is one *frame*, so that it is there whole or not at all:
 *
 *     run  number  synced  length  checksum │ entries (packed-entries.ts)
 *     8    8       8       4       4        │
 *
 * A *run* begins with a writer's first frame, and ends once the tree (LMDB) has all of them; after a crash the next writer goes on with it.
 * Frames of another run are waste: files are written over. `number` counts from 1 in each.
 * `synced` is the last frame that was known to be on the disk when this one was written. So a frame that is missing was never
 * promised to anybody, unless a good one says that it had been on the disk: then the disk has lost it.
 *
 * What the tree has of the log stands in the tree, written with the entries themselves (`LogNote`). Frames are moved into it in several
 * transactions, so it may have half of them: who reads needs all frames from `has` to `begun` beside it.
 */
import { crc32 } from 'node:zlib';
import { Reader, refuseUnless, Writer } from '../../../crdts/bytes.ts';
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
  /** Of each file: the last of those frames that is in it, and where that ends. Both 0: none is. */
  readonly ends: readonly Pick<Frame, 'number' | 'end'>[];
  /** Whole frames are left out, because one before them is not there. */
  readonly hasGap: boolean;
}

/** `files`: the bytes of each file of the log, in any order. A frame that was never promised to anybody ends it, and is left out. */
export function readLogged({ run, has, begun }: LogNote, files: readonly Buffer[]): Logged {
  const found = files.map((file) => [...framesOf(file, run)]);
  const promised = found.flat().reduce((most, { synced }) => Math.max(most, synced), begun);
  const frames = found
    .flat()
    .filter(({ number }) => number > has)
    .sort((left, right) => left.number - right.number);
  const unbroken = frames.reduce((last, { number }) => (number === last + 1 ? number : last), has);
  const lost = unbroken < promised ? unbroken + 1 : null;
  const highest = frames.at(-1)?.number ?? has;
  const last = lost === null ? unbroken : highest;
  const isTaken = ({ number }: Frame): boolean => number > has && number <= last;
  const entries = new Pending();
  for (const frame of frames.filter(isTaken)) entries.putPacked(frame.entries);
  const ends = found.map((ofFile) => {
    const { number = 0, end = 0 } = ofFile.findLast(isTaken) ?? {};
    return { number, end };
  });
  return { entries, last, lost, ends, hasGap: last < highest };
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
