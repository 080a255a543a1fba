/**
 * How a leaf stores the copy of a row that it has moved (moved-rows.ts): as one unlisted refusal, so that it outlives a restart,
 * and goes with the space. `refusedActions` reads it.
 */
import { Reader, Writer } from '../../../../crdts/encoding/bytes.ts';
import { NO_BYTES } from '../../../../crdts/records/record.ts';
import type { Refusals, StoredRefusal } from '../../../api/store/space/refusals.ts';
import { readRecord, type RefusedRecord, writeRecord } from '../../../core/cluster/notices.ts';
import { UNLISTED } from '../../../core/replica/outcomes/stored-refusals.ts';
import { hashOf } from '../indexes/signature.ts';
import type { OrphanRecord } from './orphans.ts';

const START = `${UNLISTED}moved-`;

const idOfCopy = (key: string): string => `${START}${hashOf(key, 1)}-${hashOf(key, 2)}`;

export const isCopy = ({ id }: StoredRefusal): boolean => id.startsWith(START);

/** With `isDropped`, no other reader of unlisted refusals decodes the value. */
export function copyOf(key: string, records: readonly OrphanRecord[]): StoredRefusal {
  const id = idOfCopy(key);
  const writer = new Writer();
  for (const record of records) writeRecord(writer, { id, slot: '', isDropped: false, ...record });
  const place = { id, key, fields: [], type: 'register', slot: '', element: NO_BYTES } as const;
  const verdict = { reason: '', atMs: Date.now(), batchSize: 1, batchCount: 1, missingCount: 0 };
  return { ...place, ...verdict, value: writer.finish(), isDropped: true };
}

/** Returns the records of the row with this key and of its children, or none if there is no copy. */
export function copiedRecords(refusals: Refusals, key: string): RefusedRecord[] {
  const copy = refusals.unlistedWith(idOfCopy(key));
  const records: RefusedRecord[] = [];
  if (copy?.key !== key) return records;
  for (const reader = new Reader(copy.value); !reader.done; ) records.push(readRecord(reader));
  return records;
}
