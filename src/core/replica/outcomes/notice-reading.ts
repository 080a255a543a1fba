/**
 * Decodes the notices among a replica's records. A *notice* is a system record in which a member tells a leaf that a
 * batch was refused, with the batch's values and the reason. A large batch is divided into several records, the *parts*
 * of the notice. src/core/cluster/notices.ts has the format.
 *
 * A notice with a corrupt payload is not an error here, because there may be no intact copy to fetch. It is read as a
 * refusal whose content is missing, so that the leaf still learns that a write was refused.
 */
import { concat } from '../../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../../crdts/causality/clock.ts';
import { crc32 } from '../../../../crdts/encoding/crc32.ts';
import type { Engine } from '../../../../crdts/engine/engine.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import { NO_BYTES, ofKind } from '../../../../crdts/records/record.ts';
import { byPrecedence, decodeValue, encodeValue } from '../../../../crdts/types/register.ts';
import {
  crcAt,
  decodeBatch,
  dotOfId,
  idAt,
  partsAt,
  type RefusedBatch,
  type StoredNotice,
} from '../../cluster/notices.ts';

/** Earlier releases stored one notice for each record of a refused batch, but at most this many. */
const BATCH_NOTICES_MAX = 20;

/**
 * Stands for a notice that cannot be decoded. It needs a `user`, even an empty one. A member takes a part without a
 * user for a summary of dropped batches, and would not count it towards the limit on notices
 * (rules/notifying/notices.ts).
 */
const CORRUPT: StoredNotice = {
  ...{ key: '', fields: [], type: 'register', isTooLarge: true, user: '' },
  ...{ reason: 'The notice of a refused write is corrupt.', atMs: 0, batchSize: 1 },
};

/** Decodes the payload of a notice. It never throws: for an invalid payload, it returns a placeholder. */
export function noticeIn(body: Uint8Array): StoredNotice {
  try {
    const notice = decodeValue(body) as unknown as StoredNotice;
    const { key, fields, type, reason, atMs, batchSize, user = '', part = NO_BYTES } = notice;
    const isValid =
      Array.isArray(fields) &&
      [key, type, reason, user, ...fields].every((each) => typeof each === 'string') &&
      [atMs, batchSize].every(Number.isFinite) &&
      part instanceof Uint8Array;
    return isValid ? notice : CORRUPT;
  } catch {
    return CORRUPT;
  }
}

/** Returns the notice or the part that is stored at `path`, or undefined if there is none. */
export function noticeAt(engine: Engine, path: Path): StoredNotice | undefined {
  const [entry] = ofKind(engine.read(path).entries, 'live').toSorted(byPrecedence);
  return entry && noticeIn(entry.body);
}

/**
 * Returns the refused batch that the notice at `path` describes. `path` may be that of any part. Returns null while a
 * part is absent.
 */
export function refusedAt(engine: Engine, path: Path): RefusedBatch | null {
  const paths = partsAt(path);
  const notices: StoredNotice[] = [];
  // Parts arrive in order, so looking for the last one first usually finds an incomplete notice with one read.
  for (const each of paths?.reverse() ?? [path]) {
    const notice = noticeAt(engine, each);
    if (notice === undefined) return null;
    notices.unshift(notice);
  }
  const notice = notices.find((each) => each !== CORRUPT) ?? CORRUPT;
  if (paths === null) return batchOfOne(idAt(path), notice);
  const bytes = concat(notices.map(({ part }) => part ?? NO_BYTES));
  // If a part is corrupt, the checksum of the whole fails. But every part also describes the batch's first record, so
  // any intact part can still tell roughly what was refused.
  return crc32(bytes) === crcAt(path) ? decodeBatch(bytes) : outlineOf(path, notice);
}

/**
 * Returns what a single part tells about its batch: the reason, and which record was the first. The batch's other
 * records are counted as missing.
 */
export const outlineOf = (path: Path, part: StoredNotice): RefusedBatch => ({
  ...batchOfOne(idAt(path), part),
  missingCount: part.batchSize - 1,
});

/** Converts a notice that describes only one record into a refused batch with that record. */
function batchOfOne(id: string, notice: StoredNotice): RefusedBatch {
  const { key, fields, type, reason, atMs, batchSize } = notice;
  const dots = new Clock();
  dots.add(...dotOfId(id));
  const element = notice.element === undefined ? NO_BYTES : encodeValue(notice.element);
  const value = notice.value === undefined ? NO_BYTES : encodeValue(notice.value);
  const record = { id, key, fields, type, slot: '', element, value, isDropped: notice.isTooLarge === true };
  const missingCount = Math.max(0, batchSize - BATCH_NOTICES_MAX);
  return { reason, atMs, batchSize, batchCount: 1, missingCount, dots, records: [record] };
}
