/**
 * The format of the *notices* that tell a leaf of its refused writes (src/core/replica/rules/notifying/notices.ts). They lie among the
 * operation records, which leaves hold and expire, after a byte that no operation id contains.
 *
 *     <leaf> <id>                          one record of a batch, as earlier releases stored it
 *     <leaf> <id>-<crc>-<index>-<count>    one part of a whole batch
 *
 * An id is `<timestamp>-<actor>-<n>` of a refused event, in hexadecimal digits of fixed width. The events of a batch
 * share the first two.
 *
 * Members and leaves of different releases store and read these formats: the paths, the field names of `StoredNotice`,
 * and the order of the items that `encodeBatch` and its helpers write.
 */
import { Reader, Writer } from '../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../crdts/causality/clock.ts';
import { type Actor, type Dot, formatActor, parseActor } from '../../../crdts/causality/dot.ts';
import { type ParsedPath, type Path, SYSTEM } from '../../../crdts/encoding/path.ts';
import { decodeValue, encodeValue } from '../../../crdts/types/register.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import { NO_BYTES } from '../../../crdts/records/record.ts';

export const NOTICES: Path = `${SYSTEM}o\xfe`;

const NODE_DIGITS = 32;
const ID_DIGITS = 13 + 1 + 16 + 1 + 13;
const BATCH_DIGITS = 13 + 1 + 16;

/** Returns the prefix of the notices for one leaf. */
export const noticesOf = (node: string): Path => NOTICES + node;

export const leafOf = (path: Path): string => path.slice(NOTICES.length, NOTICES.length + NODE_DIGITS);

export const digits = (n: number, count = 13): string => n.toString(16).padStart(count, '0');

export const idOf = (time: number, { actor, n }: Dot): string => `${digits(time)}-${formatActor(actor)}-${digits(n)}`;

export function dotOfId(id: string): [Actor, number] {
  const [, actor = '', n = ''] = id.split('-');
  return [parseActor(actor), Number.parseInt(n, 16)];
}

export const idAt = (path: Path): string => path.slice(NOTICES.length + NODE_DIGITS).slice(0, ID_DIGITS);

/** Returns the start of the ids of all records of the same batch. */
export const batchOf = (id: string): string => id.slice(0, BATCH_DIGITS);

export const timeOf = (id: string): number => Number.parseInt(id, 16);

export const partPaths = (start: Path, count: number): Path[] =>
  Array.from({ length: count }, (_, index) => `${start}-${digits(index, 3)}-${digits(count, 3)}`);

/** Returns the paths of all parts of the batch, or null if the notice at `path` is about one record. */
export const partsAt = (path: Path): Path[] | null =>
  path.length > NOTICES.length + NODE_DIGITS + ID_DIGITS
    ? partPaths(path.slice(0, -8), Number.parseInt(path.slice(-3), 16))
    : null;

/** Returns the checksum of the batch that the notice at `path` is a part of. */
export const crcAt = (path: Path): number => Number.parseInt(path.slice(-16, -8), 16);

/** The value of a notice. */
export interface Notice {
  readonly key: string;
  /** The names of the enclosing map fields, outermost first. */
  readonly fields: readonly string[];
  readonly type: ParsedPath['type'] | 'document';
  /** The element that was added or removed. Sets only. */
  readonly element?: Value;
  /**
   * A register's value, the amount added to a counter, or true for a flag or element that was turned on. Absent for a
   * delete and for a document.
   */
  readonly value?: Value;
  /** The value is absent because it was too large to keep. */
  readonly isTooLarge?: true;
  /** Why the batch was refused. */
  readonly reason: string;
  /** The member's wall clock time at the refusal. */
  readonly atMs: number;
  /** The number of records in the refused batch. */
  readonly batchSize: number;
}

export interface StoredNotice extends Notice {
  /** Whose share of the limit on notices it uses (fair-share.ts). Absent if an older member wrote it. */
  readonly user?: string;
  /** A part of an encoded `RefusedBatch`. The other fields then describe its first record. */
  readonly part?: Uint8Array;
}

/** What the records of a refused batch have in common. */
export interface BatchRefusal extends Pick<Notice, 'reason' | 'atMs' | 'batchSize'> {
  /** More than 1 if several batches were combined. */
  readonly batchCount: number;
  /** Records that were dropped at a limit. */
  readonly missingCount: number;
  /** Whether the cause is that the row is gone. Undefined in what 0.5.0 or earlier has stored. */
  readonly lacksRow?: boolean | undefined;
}

export interface RefusedRecord extends Pick<Notice, 'key' | 'fields' | 'type'> {
  readonly id: string;
  /**
   * For a document: the name of the field that holds the chunk. Otherwise, or if it is unknown, ''. It is unrelated to
   * the slots of placement.
   */
  readonly slot: string;
  /** Encoded, and empty if there is none. The value of a chunk is its payload. */
  readonly element: Uint8Array;
  readonly value: Uint8Array;
  /** The value was dropped at a limit. */
  readonly isDropped: boolean;
}

export interface RefusedBatch extends BatchRefusal {
  readonly dots: Clock;
  /** Never empty. */
  readonly records: readonly RefusedRecord[];
}

export function writeBatchRefusal(
  writer: Writer,
  { reason, atMs, batchSize, batchCount, missingCount, lacksRow }: BatchRefusal,
): void {
  writer.blob(
    encodeValue([reason, atMs, batchSize, batchCount, missingCount, ...(lacksRow === undefined ? [] : [lacksRow])]),
  );
}

export function readBatchRefusal(reader: Reader): BatchRefusal {
  const items = decodeValue(reader.blob()) as [string, number, number, number, number, boolean?];
  const [reason, atMs, batchSize, batchCount, missingCount, lacksRow] = items;
  return { reason, atMs, batchSize, batchCount, missingCount, lacksRow };
}

export function writeRecord(writer: Writer, record: RefusedRecord): void {
  const { id, key, fields, type, slot, isDropped, element, value } = record;
  writer.blob(encodeValue([id, key, [...fields], type, slot, isDropped]));
  writer.blob(element);
  writer.blob(value);
}

export function readRecord(reader: Reader): RefusedRecord {
  const items = decodeValue(reader.blob()) as [string, string, string[], Notice['type'], string, boolean];
  const [id, key, fields, type, slot, isDropped] = items;
  return { id, key, fields, type, slot, isDropped, element: reader.blobCopy(), value: reader.blobCopy() };
}

export function encodeBatch(batch: RefusedBatch): Uint8Array {
  const writer = new Writer();
  writeBatchRefusal(writer, batch);
  writer.varint(batch.records.length);
  for (const record of batch.records) writeRecord(writer, record);
  batch.dots.write(writer);
  return writer.finish();
}

/** Throws `Malformed`. */
export function decodeBatch(bytes: Uint8Array): RefusedBatch {
  const reader = new Reader(bytes);
  const refusal = readBatchRefusal(reader);
  const records: RefusedRecord[] = [];
  for (let left = reader.varint(); left > 0; left--) records.push(readRecord(reader));
  return { ...refusal, records, dots: Clock.read(reader) };
}

/** Combines batches into one that only says how much was refused, and names the last record. */
export function summaryOf(batches: readonly RefusedBatch[]): RefusedBatch {
  const last = batches.at(-1) as RefusedBatch;
  const dots = new Clock();
  let [batchCount, recordCount] = [0, 0];
  for (const batch of batches) {
    dots.addAll(batch.dots);
    batchCount += batch.batchCount;
    recordCount += batch.records.length + batch.missingCount;
  }
  const record = { ...(last.records[0] as RefusedRecord), value: new Uint8Array(0), isDropped: true };
  return { ...last, dots, batchCount, missingCount: recordCount - 1, records: [record] };
}

/**
 * The reason of an item that stands for a whole stored document, and has no change of its own
 * (src/app/collections/orphans/orphan-documents.ts).
 */
export const ORPHAN_DOCUMENT_REASON = 'What the document belongs to was deleted, or was never saved.';
/** The reason of an edit that was lost to a concurrent delete of its row (lost-edits.ts). */
export const ROW_DELETED = 'The row was deleted.';
/** The end of the reason for a write to a row that does not exist. The name of the collection comes before it. */
export const NO_ROW_REASON = 'has no such row. It may have been deleted, or its insert may have been refused.';

export interface StoredRefusal extends RefusedRecord, BatchRefusal {}

/**
 * Whether a write was not saved because its row is gone. Refusals that 0.5.0 or earlier has stored lack the flag
 * `lacksRow`, so without it the reason is searched for the last two texts above. They must therefore not change.
 */
export const lacksRow = ({ lacksRow: isStated, reason }: Pick<BatchRefusal, 'lacksRow' | 'reason'>): boolean =>
  isStated ?? (reason === ROW_DELETED || reason.includes(NO_ROW_REASON));

/** A template for a stored item: a batch of one record that has no key, value or reason. */
export const BLANK: Omit<StoredRefusal, 'id'> = {
  ...{ key: '', fields: [], type: 'register', slot: '', element: NO_BYTES, value: NO_BYTES, isDropped: true },
  ...{ reason: '', atMs: 0, batchSize: 1, batchCount: 1, missingCount: 0 },
};
