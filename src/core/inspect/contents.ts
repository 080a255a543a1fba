/** Counts the records and bytes in a range of paths, up to a limit. */
import type { Engine } from '../../../crdts/engine/engine.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { StoredRecord } from '../../../crdts/records/record.ts';
import { readableRows } from './readable.ts';
import type { Contents } from './reports.ts';

/**
 * Counts at most `limit` records with `start` <= path < `end`. Throws `RecordDamaged` unless a `corrupt` callback is
 * given.
 */
export function contentsOf(
  engine: Engine,
  start: Path,
  end: Path,
  limit: number,
  corrupt?: (path: Path) => void,
): Contents {
  let records = 0;
  let bytes = 0;
  const rows = corrupt === undefined ? engine.records(start, end) : readableRows(engine, { start, end, corrupt });
  for (const [path, row] of rows) {
    if (records === limit) return { records, bytes, isMore: true };
    records++;
    bytes += bytesOf(path, row);
  }
  return { records, bytes, isMore: false };
}

/** The overhead of a dot: its id, its timestamp and its dot index entry. The entry also repeats the path. */
const DOT_BYTES = 40;

export const bytesOf = (path: Path, { entries }: StoredRecord): number =>
  entries.reduce((sum, { body }) => sum + body.length + path.length + DOT_BYTES, path.length);
