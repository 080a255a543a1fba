/**
 * The batches in an `upload` message. `heads` describes each batch, and `records` has the records of all of them, in the
 * format of `writeRecords`.
 *
 *     head      8 × its number of records + flags, [its actor], the gap before its first event, its number of events
 *     flags     1: it is split, 2: its actor differs from that of the batch before, 4: it depends on a refused write
 *
 * A path that an earlier record of the message has is written as the byte 0xff and that record's distance. The payload of
 * the first dot is then a difference from the first payload of that record. A keystroke thus takes about 30 bytes.
 * An omitted first dot has no payload, and so no difference. Members up to 0.4.0 expect one, so such a record keeps its path.
 */
import { fromByteString, Reader, refuseUnless, Writer } from '../../../../crdts/encoding/bytes.ts';
import { type Actor, NUMBERS_END } from '../../../../crdts/causality/dot.ts';
import { PATH_BYTES_MAX, type Path } from '../../../../crdts/encoding/path.ts';
import { type Entry, NO_BYTES, readRecords, type SentRecord, writeRecords } from '../../../../crdts/records/record.ts';
import { FRAME_BYTES_MAX } from '../../protocol/messages.ts';
import { sizeOf } from '../flow/sizes.ts';
import { diff, patch } from './diff.ts';

/** Batches per message. A member validates them in one step, which takes about 50 ms. */
export const BATCHES_MAX = 500;
/** Bytes per message that differences copy from earlier payloads. The last batch may add as much as a batch can hold. */
const COPIED_BYTES = 4 * 2 ** 20;
const COPIED_BYTES_MAX = 16 * 2 ** 20;

const IS_SPLIT = 1;
const HAS_ACTOR = 2;
const DEPENDS_ON_REFUSED = 4;
const REPEATED = '\xff';

/** The events `from`–`to` of one actor, as the records that they left. It may stand for several successive batches. */
export interface Batch {
  readonly actor: Actor;
  readonly from: number;
  readonly to: number;
  /** The records of some events are missing, because the leaf's token has stopped allowing them. */
  readonly isSplit: boolean;
  /** It depends on a batch that was listed as unsaved (dependencies.ts), so the member refuses it too. */
  readonly dependsOnRefused?: true;
  readonly records: readonly SentRecord[];
}

export interface Packed {
  readonly heads: Uint8Array;
  readonly records: Uint8Array;
}

/** Fills one message. */
export class BatchWriter {
  readonly batches: Batch[] = [];
  readonly #records: SentRecord[] = [];
  /** The last record with each path. */
  readonly #last = new Map<Path, { readonly index: number; readonly payload: Uint8Array }>();
  readonly #bytesMax: number;
  #firstBytes = 0;
  #bytes = 0;
  #copiedBytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** An estimate, as by `sizeOf`. */
  get byteCount(): number {
    return this.#bytes;
  }

  /** Returns false if the batch does not fit. The first one always does. */
  add(batch: Batch): boolean {
    const first = this.#records.length;
    const records = batch.records.map((record, at) => this.#shortened(record, first + at));
    const bytes = sum(records);
    const isFull = this.batches.length === BATCHES_MAX || this.#copiedBytes > COPIED_BYTES;
    // The next message would have to start with the whole payloads again.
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
  /** The bytes that decoding has copied. */
  readonly copiedBytes: number;
  /** For each record with a repeated path: its entries as they were sent. */
  readonly shortened: ReadonlyMap<SentRecord, readonly Entry[]>;
}

/** Throws `Malformed`. */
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
