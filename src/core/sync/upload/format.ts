/**
 * Encodes and decodes the batches of an `upload` message (upload.ts). The message has two byte strings. `records` has
 * the records of all batches, in the format of `writeRecords`. `heads` has these fields for each batch:
 *
 *     8 × the number of its records + flags
 *     its actor, only with flag 2
 *     the number of events skipped since the previous batch; with flag 2, since the start of the actor
 *     the number of its events
 *
 *     flag 1    the batch is split (see `Batch`)
 *     flag 2    the batch is the first, or has another actor than the previous one
 *     flag 4    the batch depends on a refused or withheld write
 *
 * Typing writes the same record again and again, so repeats are shortened. If an earlier record of the message has the
 * same path, the path is replaced by the byte 0xff and the distance back to that record. The payload of the first dot
 * is replaced by its difference from that record's first payload (diff.ts). A keystroke then takes about 30 bytes. For
 * example, the actor a sets a title in its event 7, and changes it in event 8:
 *
 *     heads      10, a, 6, 1                8, 0, 1
 *     records    the path, the payload      0xff 1, the difference
 *
 * There is one exception. If a record's first dot is *omitted* (listed without its payload), there is no difference to
 * send. Such a record keeps its full path.
 */
import { fromByteString, Reader, refuseUnless, Writer } from '../../../../crdts/encoding/bytes.ts';
import { type Actor, NUMBERS_END } from '../../../../crdts/causality/dot.ts';
import { PATH_BYTES_MAX, type Path } from '../../../../crdts/encoding/path.ts';
import { type Entry, NO_BYTES, readRecords, type SentRecord, writeRecords } from '../../../../crdts/records/record.ts';
import { FRAME_BYTES_MAX } from '../../protocol/messages.ts';
import { sizeOf } from '../flow/sizes.ts';
import { diff, patch } from './diff.ts';

/** The most batches in one message. A member validates them all in one synchronous step, which takes about 50 ms. */
export const BATCHES_MAX = 500;
/**
 * A short difference can decode to a large payload, so the bytes that decoding copies from earlier payloads are
 * limited. The leaf ends a message once they exceed this number.
 */
const COPIED_BYTES = 4 * 2 ** 20;
/**
 * The member's limit on those bytes. It is higher, because the last batch of a message may add a whole batch's size.
 */
const COPIED_BYTES_MAX = 16 * 2 ** 20;

const IS_SPLIT = 1;
const HAS_ACTOR = 2;
const DEPENDS_ON_REFUSED = 4;
const REPEATED = '\xff';

/**
 * The events of one actor with the numbers `from` to `to` inclusive, and the records as those events left them. For a
 * member without rules, it may be several successive batches merged into one.
 */
export interface Batch {
  readonly actor: Actor;
  readonly from: number;
  readonly to: number;
  /**
   * A *split* batch lacks the records of some events, because the leaf has lost the permission to send them. The member
   * refuses the rest, so that no half of a batch takes effect.
   */
  readonly isSplit: boolean;
  /** The batch depends on one that was refused or withheld (dependencies.ts), so the member must refuse it too. */
  readonly dependsOnRefused?: true;
  readonly records: readonly SentRecord[];
}

export interface Packed {
  readonly heads: Uint8Array;
  readonly records: Uint8Array;
}

/** Collects batches for one message until it is full, and encodes them. */
export class BatchWriter {
  readonly batches: Batch[] = [];
  readonly #records: SentRecord[] = [];
  /** For each path, the latest record in this message: its index, and the whole payload of its first dot. */
  readonly #last = new Map<Path, { readonly index: number; readonly payload: Uint8Array }>();
  readonly #bytesMax: number;
  #firstBytes = 0;
  #bytes = 0;
  #copiedBytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** The size of the records so far, as `sizeOf` estimates it. */
  get byteCount(): number {
    return this.#bytes;
  }

  /** Adds the batch, or returns false if it does not fit. The first batch always fits, however large it is. */
  add(batch: Batch): boolean {
    const first = this.#records.length;
    const records = batch.records.map((record, at) => this.#shortened(record, first + at));
    const bytes = sum(records);
    const isFull = this.batches.length === BATCHES_MAX || this.#copiedBytes > COPIED_BYTES;
    // A batch that only repeats paths may exceed the usual limit, up to one frame beyond the first batch. Here it costs
    // only its differences, while a new message would have to start with the whole payloads again.
    const isRepeated = records.every(({ path }) => path[0] === REPEATED);
    const bytesMax = isRepeated ? this.#firstBytes + FRAME_BYTES_MAX : this.#bytesMax;
    if (this.batches.length === 0) this.#firstBytes = bytes;
    else if (isFull || this.#bytes + bytes > Math.max(bytesMax, this.#bytesMax)) return false;
    for (const [at, record] of batch.records.entries()) {
      this.#last.set(record.path, { index: first + at, payload: firstPayloadOf(record) });
      this.#records.push(records[at] as SentRecord);
    }
    this.batches.push(batch);
    this.#bytes += bytes;
    this.#copiedBytes += sum(batch.records) - bytes;
    return true;
  }

  #shortened(record: SentRecord, index: number): SentRecord {
    const earlier = this.#last.get(record.path);
    if (earlier === undefined || record.entries[0]?.kind === 'omitted') return record;
    const distance = new Writer();
    distance.varint(index - earlier.index);
    return withFirstPayload(record, REPEATED + distance.finishString(), (payload) => diff(earlier.payload, payload));
  }

  finish(): Packed {
    const [heads, records] = [new Writer(), new Writer()];
    let last: Batch | undefined;
    for (const batch of this.batches) {
      const { actor, from, to, isSplit, dependsOnRefused } = batch;
      const end = actor === last?.actor ? last.to : null;
      const flags =
        (isSplit ? IS_SPLIT : 0) + (end === null ? HAS_ACTOR : 0) + (dependsOnRefused ? DEPENDS_ON_REFUSED : 0);
      heads.varint(8 * batch.records.length + flags);
      if (end === null) heads.byteString(actor);
      heads.varint(from - (end ?? 0) - 1);
      heads.varint(to - from + 1);
      last = batch;
    }
    writeRecords(records, this.#records);
    return { heads: heads.finish(), records: records.finish() };
  }
}

export interface Unpacked {
  readonly batches: Batch[];
  /** How many bytes the records have grown by in decoding. The member charges them to the leaf's budget. */
  readonly copiedBytes: number;
  /** For each decoded record that was sent shortened, its entries as they arrived, with the difference. */
  readonly shortened: ReadonlyMap<SentRecord, readonly Entry[]>;
}

/** Reverses `BatchWriter`. Throws `Malformed` if the bytes are invalid or exceed a limit. */
export function readBatches(packed: Packed): Unpacked {
  const shortened = new Map<SentRecord, readonly Entry[]>();
  const records = readRecords(new Reader(packed.records), PATH_BYTES_MAX, true);
  let copiedBytes = 0;
  for (const [index, record] of records.entries()) {
    if (record.path[0] !== REPEATED) continue;
    const distance = new Reader(fromByteString(record.path), 1).varint();
    const earlier = records[index - distance];
    refuseUnless(distance > 0 && earlier !== undefined, 'an upload');
    const whole = withFirstPayload(record, earlier.path, (difference) => patch(firstPayloadOf(earlier), difference));
    copiedBytes += sizeOf(whole) - sizeOf(record);
    refuseUnless(copiedBytes <= COPIED_BYTES_MAX, 'an upload');
    records[index] = whole;
    shortened.set(whole, record.entries);
  }
  const heads = new Reader(packed.heads);
  const batches: Batch[] = [];
  let first = 0;
  while (!heads.done) {
    const head = heads.varint();
    const last = head % 4 >= HAS_ACTOR ? { actor: heads.byteString(8) as Actor, to: 0 } : batches.at(-1);
    refuseUnless(last !== undefined && batches.length < BATCHES_MAX, 'an upload');
    const from = last.to + heads.varint() + 1;
    const to = from + heads.varint() - 1;
    refuseUnless(from <= to && to < NUMBERS_END, 'an upload');
    const own = records.slice(first, (first += Math.floor(head / 8)));
    const batch = { actor: last.actor, from, to, isSplit: head % 2 === IS_SPLIT, records: own };
    batches.push(head % 8 >= DEPENDS_ON_REFUSED ? { ...batch, dependsOnRefused: true } : batch);
  }
  refuseUnless(first === records.length, 'an upload');
  return { batches, copiedBytes, shortened };
}

const sum = (records: readonly SentRecord[]): number => records.reduce((bytes, record) => bytes + sizeOf(record), 0);

const firstPayloadOf = ({ entries }: SentRecord): Uint8Array => entries[0]?.body ?? NO_BYTES;

function withFirstPayload(record: SentRecord, path: Path, change: (payload: Uint8Array) => Uint8Array): SentRecord {
  const entries = record.entries.map((entry, at) =>
    at === 0 && entry.kind !== 'omitted' ? { ...entry, body: change(entry.body) } : entry,
  );
  return { ...record, path, entries };
}
