/**
 * A *pack* holds the small records of one map in one stored value. Its bytes are a tag, and then for each record, in
 * key order:
 *
 *     suffix     the record's key after the key of the map, with its length
 *     flags      one byte. If it is 0, the record's bytes follow, with their length. Otherwise the record is *plain*:
 *     actor      only if it differs from that of the plain record before it
 *     context    likewise: 0 for none, or 1 + the number of a shared causal context
 *     n, time    as differences from the plain record before it
 *     payload    with its length
 *
 * The fields of a row were mostly written together, so a field takes about 5 bytes besides its name and value. Plain
 * records pass in and out decoded. All other bytes are returned unchanged.
 *
 * Stores of formats 7 and 8 have packs with other tags (docs/reference/FORMATS.md). A write replaces those.
 */
import { type Actor, NUMBERS_END } from '../causality/dot.ts';
import { Reader, refuseUnless, Writer } from '../encoding/bytes.ts';
import {
  type CausalContext,
  decodeStoredRecord,
  type StoredRecord,
  TOMBSTONE,
  writeStoredRecord,
} from '../records/record.ts';

export interface Pack {
  /** Sorted. */
  readonly suffixes: string[];
  /** In the order of `suffixes`. Only a plain record may be decoded. */
  readonly values: (StoredRecord | Uint8Array)[];
  /** True if the map may also have *loose* records, which are stored under their own keys. */
  hasLoose: boolean;
}

/** No record starts with one of these tags, and any two differ in more than one bit. */
const WHOLE = 0x53;
const WITH_LOOSE = 0x6c;
const OLDER_WHOLE = 0x50;
const OLDER_WITH_LOOSE = 0x6f;

const IS_PLAIN = 1;
const HAS_ACTOR = 2;
const HAS_CONTEXT = 4;
const IS_TOMBSTONE = 8;

const writer = new Writer();
const recordWriter = new Writer();
/** The suffixes that were last read at each place. The rows of a collection mostly have the same. */
const lastSuffixes: string[] = [];
let lastActor = '\0'.repeat(8) as Actor;

/** A plain record has one dot, no time to live, and no clock of its own. */
export function isPlain({ entries, causalContext, head }: StoredRecord): boolean {
  if (head !== undefined || entries.length !== 1) return false;
  const { kind, n, time, expires } = entries[0]!;
  const isShared = causalContext === null || (typeof causalContext === 'number' && causalContext < NUMBERS_END);
  return isShared && expires === 0 && kind !== 'omitted' && n < NUMBERS_END && time < NUMBERS_END;
}

/** Returns the bytes that a value of a pack stands for. */
export function bytesOf(value: StoredRecord | Uint8Array): Uint8Array {
  if (value instanceof Uint8Array) return value;
  writeStoredRecord(recordWriter.reset(), value);
  return recordWriter.finish();
}

/** Reverses `bytesOf`. Any bytes that it would not give back stay as they are. */
export function valueOf(bytes: Uint8Array): StoredRecord | Uint8Array {
  const record = bytes[0] === 0 || bytes[0] === 1 ? decodeStoredRecord(bytes) : null;
  return record !== null && isPlain(record) && bytesOf(record).length === bytes.length ? record : bytes;
}

/** Returns a view that is valid until the next call of this function. */
export function encodePack({ suffixes, values, hasLoose }: Pack): Uint8Array {
  writer.reset().byte(hasLoose ? WITH_LOOSE : WHOLE);
  let actor = '';
  let context: CausalContext = null;
  let n = 0;
  let time = 0;
  for (let i = 0; i < values.length; i++) {
    const value = values[i]!;
    writer.byteStringBlob(suffixes[i]!);
    if (value instanceof Uint8Array) {
      writer.byte(0);
      writer.blob(value);
      continue;
    }
    const entry = value.entries[0]!;
    const flags = (entry.actor === actor ? 0 : HAS_ACTOR) | (value.causalContext === context ? 0 : HAS_CONTEXT);
    writer.byte(IS_PLAIN | flags | (entry.kind === TOMBSTONE ? IS_TOMBSTONE : 0));
    context = value.causalContext;
    if (flags & HAS_ACTOR) writer.byteString((actor = entry.actor));
    if (flags & HAS_CONTEXT) writer.varint(context === null ? 0 : (context as number) + 1);
    writer.zigzag(entry.n - n);
    writer.zigzag(entry.time - time);
    ({ n, time } = entry);
    writer.blob(entry.body);
  }
  return writer.view();
}

/** Returns null if the bytes are not a pack. The result has views of `bytes`. */
export function decodePack(bytes: Uint8Array): Pack | null {
  const tag = bytes[0];
  const pack: Pack = { suffixes: [], values: [], hasLoose: tag === WITH_LOOSE || tag === OLDER_WITH_LOOSE };
  try {
    if (tag === WHOLE || tag === WITH_LOOSE) readRecords(new Reader(bytes, 1), pack);
    else if (tag === OLDER_WHOLE || tag === OLDER_WITH_LOOSE) readOlderRecords(new Reader(bytes, 1), pack);
  } catch {
    return null;
  }
  return pack.hasLoose || pack.values.length > 0 ? pack : null;
}

function readRecords(reader: Reader, { suffixes, values }: Pack): void {
  let actor: Actor | undefined;
  let causalContext: number | null = null;
  let n = 0;
  let time = 0;
  while (!reader.done) {
    readSuffix(reader, suffixes);
    const flags = reader.byte();
    if (flags === 0) {
      values.push(reader.blob());
      continue;
    }
    if (flags & HAS_ACTOR) actor = lastActor = reader.byteStringLike(lastActor) as Actor;
    if (flags & HAS_CONTEXT) {
      const number = reader.varint();
      causalContext = number === 0 ? null : number - 1;
    }
    n += reader.zigzag();
    time += reader.zigzag();
    refuseUnless(flags < 2 * IS_TOMBSTONE && (flags & IS_PLAIN) !== 0 && actor !== undefined, 'a pack');
    refuseUnless(n >= 0 && n < NUMBERS_END && time >= 0 && time < NUMBERS_END, 'a pack');
    const kind = flags & IS_TOMBSTONE ? TOMBSTONE : 'live';
    values.push({ entries: [{ actor, n, time, kind, expires: 0, body: reader.blob() }], causalContext });
  }
}

function readSuffix(reader: Reader, suffixes: string[]): void {
  const place = suffixes.length;
  const length = reader.varint();
  const last = lastSuffixes[place];
  const suffix = last?.length === length ? reader.byteStringLike(last) : reader.byteString(length);
  refuseUnless(place === 0 || suffixes[place - 1]! < suffix, 'a pack');
  suffixes.push((lastSuffixes[place] = suffix));
}

const OLDER_MASK_BITS = 24;

/** After its suffix, each record has its length, a mask of the bytes that equal those of the record before it, and the others. */
function readOlderRecords(reader: Reader, { suffixes, values }: Pack): void {
  let before: Uint8Array = new Uint8Array(0);
  while (!reader.done) {
    readSuffix(reader, suffixes);
    const length = reader.varint();
    let mask = reader.byte() | (reader.byte() << 8) | (reader.byte() << 16);
    refuseUnless(mask >> Math.min(OLDER_MASK_BITS, length, before.length) === 0, 'a pack');
    recordWriter.reset();
    for (let at = 0; at < length; at++, mask >>= 1) recordWriter.byte(mask & 1 ? before[at]! : reader.byte());
    values.push((before = recordWriter.finish()));
  }
}
