/**
 * How a leaf stores the copy of a row that it has moved (src/app/collections/orphans/moved-rows.ts): as one unlisted refusal, so
 * that it outlives a restart, and goes with the space.
 *
 * A copy has the fields, document chunks and file descriptions of the row and its children, in the form of refused records.
 * So `hearsay/accounts`, the documents and the files each read their part as they read any refusal.
 */
import { Reader, Writer } from '../../../../crdts/encoding/bytes.ts';
import { crc32 } from '../../../../crdts/encoding/crc32.ts';
import { NO_BYTES } from '../../../../crdts/records/record.ts';
import { ID } from '../../../../crdts/rows/row-layout.ts';
import { decodeValue } from '../../../../crdts/types/register.ts';
import { digits, readRecord, type RefusedRecord, writeRecord } from '../../../core/cluster/notices.ts';
import { descriptionIn, type FileDescription } from '../../../core/protocol/files.ts';
import { NO_ROW_REASON, ROW_DELETED, UNLISTED } from '../../../core/replica/outcomes/stored-refusals.ts';
import type { Refusals, StoredRefusal } from './refusals.ts';

const START = `${UNLISTED}moved-`;
/** The `reason` of a copy that the device has written again. */
const RETURNED = 'returned';

export interface Copy {
  /** Parents come before their children. A document that did not fit has one record, with `isDropped`. */
  readonly records: readonly RefusedRecord[];
  /** False if a row or a document did not fit. */
  readonly isComplete: boolean;
  /** The wall clock time of the move. */
  readonly atMs: number;
}

export interface CopiedFile {
  readonly key: string;
  readonly description: FileDescription;
}

/** Returns 16 hexadecimal digits. */
export function digestOf(key: string): string {
  const bytes = new TextEncoder().encode(key);
  return digits(crc32(bytes), 8) + digits(crc32(bytes.reverse()), 8);
}

export const storedCopiesIn = (refusals: Refusals): StoredRefusal[] => refusals.unlistedFrom(START);

/** True for the reason of a write that was not saved because its row is gone. */
export const lacksRow = (reason: string): boolean => reason === ROW_DELETED || reason.includes(NO_ROW_REASON);

/** With `isDropped`, a tab of an earlier release does not decode the value. */
export function storedCopy(key: string, { records, isComplete, atMs }: Copy): StoredRefusal {
  const writer = new Writer();
  for (const record of records) writeRecord(writer, record);
  const place = { id: START + digestOf(key), key, fields: [], type: 'register', slot: '', element: NO_BYTES } as const;
  const verdict = { reason: '', atMs, batchSize: 1, batchCount: 1, missingCount: Number(!isComplete) };
  return { ...place, ...verdict, value: writer.finish(), isDropped: true };
}

export function copyIn({ value, missingCount, atMs }: StoredRefusal): Copy {
  const records: RefusedRecord[] = [];
  for (const reader = new Reader(value); !reader.done; ) records.push(readRecord(reader));
  return { records, isComplete: missingCount === 0, atMs };
}

/** True if the device has written the row again from its copy. A refused insert of the row is then that return. */
export const isReturned = (refusals: Refusals, key: string): boolean =>
  refusals.unlistedWith(START + digestOf(key))?.reason === RETURNED;

export const asReturned = (copy: StoredRefusal): StoredRefusal => ({ ...copy, reason: RETURNED });

const erasedByList = new WeakMap<readonly StoredRefusal[], ReadonlyMap<string, Copy>>();

/** Returns the copies of the rows that a listed write has found gone, or whose return is listed, by the key of the row. */
export function erasedIn(refusals: Refusals): ReadonlyMap<string, Copy> {
  const { list } = refusals;
  const known = erasedByList.get(list);
  if (known !== undefined) return known;
  const copies = new Map<string, Copy>();
  const isErased = ({ key, fields, reason }: StoredRefusal): boolean =>
    lacksRow(reason) || (fields[0] === ID && isReturned(refusals, key));
  for (const key of new Set(list.filter(isErased).map(({ key }) => key))) {
    const stored = refusals.unlistedWith(START + digestOf(key));
    if (stored?.key === key) copies.set(key, copyIn(stored));
  }
  erasedByList.set(list, copies);
  return copies;
}

/** Of the files under one key, the winner comes last. */
export const filesIn = ({ records }: Copy): CopiedFile[] =>
  records.flatMap(({ key, type, fields, value }) => {
    const description = type === 'register' && fields.length === 0 ? descriptionIn(decodeValue(value)) : undefined;
    return description === undefined ? [] : { key, description };
  });

/** Returns the files of all copies, also of those whose move has no verdict yet. */
export const copiedFilesIn = (refusals: Refusals): CopiedFile[] =>
  storedCopiesIn(refusals).map(copyIn).flatMap(filesIn);
