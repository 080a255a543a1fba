/**
 * A *pack* holds the small records of one map in one stored value. Its bytes are a tag, and then for each record, in
 * key order:
 *
 *     suffix     the record's key after the key of the map, with its length
 *     length     of the record
 *     mask       3 bytes; bit i is set if byte i of the record equals byte i of the record before it
 *     bytes      the record without those bytes
 *
 * A record starts with its causal context, its actor, its event number and its time (crdts/records/record.ts). The fields of a
 * row were mostly written together, so about 19 of those 21 bytes repeat. The encoding does not depend on that: it
 * returns any bytes unchanged.
 */
import { Reader, refuseUnless, Writer } from '../../../../crdts/encoding/bytes.ts';
import { type StoredRecord, writeStoredRecord } from '../../../../crdts/records/record.ts';

export interface Pack {
  /** Sorted. */
  readonly suffixes: string[];
  /** In the order of `suffixes`. A record that was just written may not be encoded yet. */
  readonly values: (StoredRecord | Uint8Array)[];
  /** True if the map may also have *loose* records, which are stored under their own keys. */
  hasLoose: boolean;
}

/**
 * No record starts with these tags, and they differ in more than one bit. They are stored, and `MASKED_BYTES` is part
 * of the stored format too.
 */
const WHOLE = 0x50;
const WITH_LOOSE = 0x6f;

const MASKED_BYTES = 24;
const NO_BYTES: Uint8Array = new Uint8Array(0);

const writer = new Writer();
const recordWriter = new Writer();
/** The suffixes that were last read at each place. The rows of a collection mostly have the same. */
const lastSuffixes: string[] = [];

/** Returns the bytes that a value of a pack stands for. */
export function bytesOf(value: StoredRecord | Uint8Array): Uint8Array {
  if (value instanceof Uint8Array) return value;
  writeStoredRecord(recordWriter.reset(), value);
  return recordWriter.finish();
}

/** Returns a view that is valid until the next call of this function. */
export function encodePack({ suffixes, values, hasLoose }: Pack): Uint8Array {
  writer.reset().byte(hasLoose ? WITH_LOOSE : WHOLE);
  let before = NO_BYTES;
  for (let i = 0; i < values.length; i++) {
    const value = bytesOf(values[i]!);
    writer.byteStringBlob(suffixes[i] as string);
    writer.varint(value.length);
    let mask = 0;
    for (let at = Math.min(MASKED_BYTES, value.length, before.length) - 1; at >= 0; at--)
      if (value[at] === before[at]) mask |= 1 << at;
    writer.byte(mask);
    writer.byte(mask >> 8);
    writer.byte(mask >> 16);
    for (let at = 0; at < value.length; at++, mask >>= 1) if ((mask & 1) === 0) writer.byte(value[at] as number);
    before = value;
  }
  return writer.view();
}

/** Returns null if the bytes are not a pack. The result shares no memory with `bytes`. */
export function decodePack(bytes: Uint8Array): Pack | null {
  try {
    return readPack(bytes);
  } catch {
    return null;
  }
}

function readPack(bytes: Uint8Array): Pack {
  const reader = new Reader(bytes);
  const tag = reader.byte();
  refuseUnless(tag === WHOLE || tag === WITH_LOOSE, 'a pack');
  const pack: Pack = { suffixes: [], values: [], hasLoose: tag === WITH_LOOSE };
  let before = NO_BYTES;
  while (!reader.done) {
    const suffix = readSuffix(reader, pack.values.length);
    refuseUnless(pack.values.length === 0 || (pack.suffixes.at(-1) as string) < suffix, 'a pack');
    const length = reader.varint();
    let mask = reader.byte() | (reader.byte() << 8) | (reader.byte() << 16);
    refuseUnless(length <= MASKED_BYTES + reader.left, 'a pack');
    refuseUnless(mask >> Math.min(MASKED_BYTES, length, before.length) === 0, 'a pack');
    const value = allocate(length);
    let from = reader.at;
    for (let at = 0; at < length; at++, mask >>= 1) value[at] = (mask & 1 ? before[at] : bytes[from++]) as number;
    refuseUnless(from <= bytes.length, 'a pack');
    reader.at = from;
    pack.suffixes.push(suffix);
    pack.values.push((before = value));
  }
  refuseUnless(pack.hasLoose || pack.values.length > 0, 'a pack');
  return pack;
}

function readSuffix(reader: Reader, place: number): string {
  const length = reader.varint();
  const last = lastSuffixes[place];
  return (lastSuffixes[place] = last?.length === length ? reader.byteStringLike(last) : reader.byteString(length));
}

/** Records are views of a shared slab, because an array with its own memory takes a microsecond to allocate. */
const SLAB_BYTES = 8_192;
let slab = new ArrayBuffer(0);
let slabUsed = 0;

function allocate(length: number): Uint8Array {
  if (slabUsed + length > slab.byteLength) [slab, slabUsed] = [new ArrayBuffer(Math.max(SLAB_BYTES, length)), 0];
  slabUsed += length;
  return new Uint8Array(slab, slabUsed - length, length);
}
