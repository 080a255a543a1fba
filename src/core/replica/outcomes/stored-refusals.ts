/**
 * Defines the keys and the encoding with which a leaf stores its refused writes. The keys are local, and are never
 * replicated. refusal-inbox.ts writes the refusals, and in a browser every tab reads them.
 *
 *     h r <id>     one record of a refused batch, with the reason and the other facts about that batch
 *     h r ~<id>    an item of the leaf's local state, in the same format (src/api/store/space/local-state.ts)
 *     h s          the `RefusalState`
 *     h s w        the dots of the latest *withheld* events, blocked for good by a lost permission (withholding.ts)
 *
 * An id consists of the timestamp and the dot of the refused event (src/core/cluster/notices.ts). So the keys sort in
 * the order of writing, and the records of one batch are adjacent.
 *
 * Each value has a checksum. A corrupt record is listed as a refusal whose content is missing, so that the user still
 * learns of the loss. A corrupt state is read as an empty one.
 */
import { Reader, Writer } from '../../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../../crdts/causality/clock.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import type { Key, OrderedStore } from '../../../../crdts/ordered/store.ts';
import {
  readRecord,
  readBatchRefusal,
  type RefusedRecord,
  type BatchRefusal,
  writeRecord,
  writeBatchRefusal,
  BLANK,
  type StoredRefusal,
} from '../../cluster/notices.ts';
import { readChecksummed, withChecksum } from '../../sync/checksummed.ts';

export const REFUSED: Key = 'h\0\0r';
export const REFUSAL_STATE: Key = 'h\0\0s';
const WITHHELD_RANGES: Key = 'h\0\0sw';
/**
 * How many ranges of refused dots are kept, and how many of withheld dots. The refused dots also tell which notices
 * were copied already. This number exceeds the notices that can be on their way, so that none of those is copied twice.
 */
export const RANGES_MAX = 2_000;
/** The prefix of the ids of local state. No release lists such an id among the refused writes. */
export const UNLISTED = '~';

export interface RefusalState {
  /**
   * Grows with each change to the stored refusals or the withheld dots, so that readers know when to read them again.
   */
  version: number;
  /** The total size of the stored refusals, in bytes. */
  bytes: number;
  /**
   * The timestamp of the latest refused batch. The leaf's edits of documents carry it, to show a member that they were
   * made after the leaf had learned of that refusal (rules/validation/document-barriers.ts).
   */
  time: number;
  /** The ranges of the latest refused dots, oldest first. They stay when the app dismisses the refused writes. */
  readonly ranges: DotRange[];
}

interface DotRange {
  readonly actor: Actor;
  readonly from: number;
  to: number;
}

const CORRUPT = { ...BLANK, reason: 'A refused write is corrupt on this device.' };

export function encodeRefusal(batchRefusal: BatchRefusal, record: RefusedRecord): Uint8Array {
  const writer = new Writer();
  writeBatchRefusal(writer, batchRefusal);
  writeRecord(writer, record);
  return withChecksum(writer.finish());
}

/**
 * Yields the refusals whose ids are at least `start` and less than `end`, oldest first unless `reverse` is set. By
 * default, that is all refused writes and no local state.
 */
export function* refusalsIn(
  store: OrderedStore,
  start = '',
  end = UNLISTED,
  reverse = false,
): Generator<StoredRefusal> {
  for (const [key, bytes] of store.range(REFUSED + start, REFUSED + end, { reverse }))
    yield readChecksummed(bytes, readRefusal) ?? { ...CORRUPT, id: key.slice(REFUSED.length) };
}

const readRefusal = (reader: Reader): StoredRefusal => ({ ...readBatchRefusal(reader), ...readRecord(reader) });

export const stateIn = (store: OrderedStore): RefusalState =>
  readChecksummed(store.get(REFUSAL_STATE), readState) ?? { version: 0, bytes: 0, time: 0, ranges: [] };

function readState(reader: Reader): RefusalState {
  return { version: reader.varint(), bytes: reader.varint(), time: reader.varint(), ranges: readRanges(reader) };
}

function readRanges(reader: Reader): DotRange[] {
  const ranges: DotRange[] = [];
  while (!reader.done)
    ranges.push({ actor: reader.byteString(8) as Actor, from: reader.varint(), to: reader.varint() });
  return ranges;
}

export const withheldRangesIn = (store: OrderedStore): DotRange[] =>
  readChecksummed(store.get(WITHHELD_RANGES), readRanges) ?? [];

/** Adds these events to the stored dots that are withheld for good. Adding an event twice is safe. */
export function noteWithheld(store: OrderedStore, dots: Clock): void {
  const ranges = withheldRangesIn(store);
  const added = dots.minus(refusedDotsOf({ ranges }));
  if (added.isEmpty) return;
  added.forEach((actor, from, to) => ranges.push({ actor, from, to }));
  store.put(WITHHELD_RANGES, finishWith(new Writer(), ranges.slice(-RANGES_MAX)));
  const state = stateIn(store);
  store.put(REFUSAL_STATE, encodeState({ ...state, version: state.version + 1 }));
}

/**
 * Returns the `version` of the state: 0 if none is stored, and -1 if it cannot be read. Callers poll it, so it decodes
 * only the first bytes and does not verify the checksum.
 */
export function versionIn(store: OrderedStore): number {
  const stored = store.get(REFUSAL_STATE);
  if (stored === undefined) return 0;
  try {
    const reader = new Reader(stored);
    reader.varint();
    return reader.varint();
  } catch {
    return -1;
  }
}

export function encodeState({ version, bytes, time, ranges }: RefusalState): Uint8Array {
  const writer = new Writer();
  for (const count of [version, bytes, time]) writer.varint(count);
  return finishWith(writer, ranges);
}

function finishWith(writer: Writer, ranges: readonly DotRange[]): Uint8Array {
  for (const { actor, from, to } of ranges) {
    writer.byteString(actor);
    writer.varint(from);
    writer.varint(to);
  }
  return withChecksum(writer.finish());
}

export function refusedDotsOf({ ranges }: Pick<RefusalState, 'ranges'>): Clock {
  const dots = new Clock();
  for (const { actor, from, to } of ranges) dots.add(actor, from, to);
  return dots;
}
