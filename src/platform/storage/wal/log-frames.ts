/**
 * The file format of the write-ahead log (WAL). The WAL is a sequence of *frames*. A frame holds one or more whole
 * commits, and is recovered completely or not at all. Its fields, with their sizes in bytes:
 *
 *     series  number  synced  length  checksum │ entries (packed-entries.ts)
 *     8       8       8       4       4        │
 *
 * `series` is a random id that a series of frames shares. The series starts with a writer's first frame and ends when
 * all its frames are checkpointed (copied) into LMDB. After a crash, the next writer continues the same series. Files
 * are overwritten in place and may still hold frames of earlier series, which readers ignore. `number` counts from 1 in
 * each series.
 *
 * `synced` is the number of the last frame known to be on disk when this frame was written. It tells recovery why a
 * frame is missing. If a valid frame says that the missing one was synced, the disk has lost it. Otherwise the missing
 * frame is treated as never acknowledged.
 *
 * LMDB stores the checkpoint position (`CheckpointPosition`) in the same transactions as the entries. A checkpoint
 * spans several transactions, so the position has two frame numbers. LMDB holds the frames up to `has` completely, and
 * may hold parts of the later frames up to `begun`. To see only whole commits, a reader must read those partly copied
 * frames from the WAL.
 */
import { crc32 } from 'node:zlib';
import { Reader, refuseUnless, Writer } from '../../../../crdts/encoding/bytes.ts';
import { Pending } from './pending.ts';

/** Eight random bytes, as a byte string. The chance that a stored value contains them is negligible. */
export type SeriesId = string;

export interface CheckpointPosition {
  readonly series: SeriesId;
  /** LMDB contains this frame and all earlier ones. */
  readonly has: number;
  /** LMDB may contain some entries of the frames up to this one. */
  readonly begun: number;
}

const SERIES_BYTES = 8;
/** Offsets of the fields of a frame header. */
const AT = { number: 8, synced: 16, length: 24, checksum: 28, entries: 32 } as const;
export const HEAD_BYTES = AT.entries;

/** Returns the frame header for these entries. */
export function headOf(
  { series, number, synced }: { readonly series: SeriesId; readonly number: number; readonly synced: number },
  entries: Uint8Array,
): Uint8Array {
  const head = Buffer.allocUnsafe(HEAD_BYTES);
  head.write(series, 0, 'latin1');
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

/**
 * Yields every valid frame of a series, at any offset. A corrupt frame may come before it, and older frames after it.
 */
function* framesOf(file: Buffer, series: SeriesId): Generator<Frame> {
  const sought = Buffer.from(series, 'latin1');
  for (let at = file.indexOf(sought); at >= 0; ) {
    const frame = frameAt(file, at);
    if (frame !== null) yield frame;
    at = file.indexOf(sought, frame?.end ?? at + 1);
  }
}

/** The frames of the WAL that are not checkpointed. */
export interface Logged {
  /** The merged entries of those frames. */
  readonly entries: Pending;
  /** The number of the last frame. */
  readonly last: number;
  /**
   * The first frame that was synced but is missing or corrupt, or null. If set, `entries` also includes the frames
   * after it.
   */
  readonly lost: number | null;
  /** For each file, the number and end offset of its last included frame. Both are 0 if it has none. */
  readonly ends: readonly Pick<Frame, 'number' | 'end'>[];
  /** True if valid frames were left out because an earlier frame is missing. */
  readonly hasGap: boolean;
}

/**
 * `files` holds the contents of the WAL files, in any order. Reading stops at the first missing frame, unless that
 * frame is known to have been synced.
 */
export function readLogged({ series, has, begun }: CheckpointPosition, files: readonly Buffer[]): Logged {
  const found = files.map((file) => [...framesOf(file, series)]);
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

const POSITION_VERSION = 1;

export function encodePosition({ series, has, begun }: CheckpointPosition): Uint8Array {
  const writer = new Writer();
  writer.varint(POSITION_VERSION);
  writer.byteString(series);
  writer.varint(has);
  writer.varint(begun);
  return writer.finish();
}

/** Throws `Malformed`. */
export function decodePosition(bytes: Uint8Array): CheckpointPosition {
  const reader = new Reader(bytes);
  refuseUnless(reader.varint() === POSITION_VERSION, 'the version of the checkpoint position');
  return { series: reader.byteString(SERIES_BYTES), has: reader.varint(), begun: reader.varint() };
}
