/** Decodes the notices among a replica's records. src/cluster/notices.ts has their format. */
import { concat } from '../../crdts/bytes.ts';
import { Clock } from '../../crdts/clock.ts';
import type { Engine } from '../../crdts/engine.ts';
import type { Path } from '../../crdts/path.ts';
import { NO_BYTES } from '../../crdts/record.ts';
import { encodeValue, registerValue } from '../../crdts/types/register.ts';
import { decodeBatch, dotOfId, idAt, partsAt, type RefusedBatch, type StoredNotice } from '../cluster/notices.ts';

/** A leaf of an earlier release gets notices for this many records of a batch. */
export const BATCH_NOTICES_MAX = 20;

export const noticeAt = (engine: Engine, path: Path): StoredNotice | undefined =>
  registerValue(engine.read(path).entries, 0) as StoredNotice | undefined;

/** Returns what the notice at `path` says, or null if it or another of its parts is absent. */
export function refusedAt(engine: Engine, path: Path): RefusedBatch | null {
  const paths = partsAt(path);
  if (paths === null) {
    const notice = noticeAt(engine, path);
    return notice === undefined ? null : batchOfOne(idAt(path), notice);
  }
  const parts: Uint8Array[] = [];
  // Parts arrive in order, so the last one is usually the one that is absent.
  for (const each of paths.reverse()) {
    const part = noticeAt(engine, each)?.part;
    if (part === undefined) return null;
    parts.unshift(part);
  }
  return decodeBatch(concat(parts));
}

/** Converts a notice about one record. */
export function batchOfOne(id: string, notice: StoredNotice): RefusedBatch {
  const { key, fields, type, reason, atMs, batchSize } = notice;
  const dots = new Clock();
  dots.add(...dotOfId(id));
  const element = notice.element === undefined ? NO_BYTES : encodeValue(notice.element);
  const value = notice.value === undefined ? NO_BYTES : encodeValue(notice.value);
  const record = { id, key, fields, type, slot: '', element, value, isDropped: notice.isTooLarge === true };
  const missingCount = Math.max(0, batchSize - BATCH_NOTICES_MAX);
  return { reason, atMs, batchSize, batchCount: 1, missingCount, dots, records: [record] };
}
