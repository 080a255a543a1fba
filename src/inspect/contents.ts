/** How much is there: records and bytes of a range of paths, counted up to a bound. */
import type { Engine } from '../../crdts/engine.ts';
import type { Path } from '../../crdts/path.ts';
import type { Row } from '../../crdts/record.ts';
import { readableRows } from './readable.ts';
import type { Contents } from './reports.ts';

/** The records with `start` <= path < `end`, at most `limit` of them. Throws `RecordDamaged`, unless `damaged` is to be told. */
export function contentsOf(
  engine: Engine,
  start: Path,
  end: Path,
  limit: number,
  corrupt?: (path: Path) => void,
): Contents {
  let records = 0;
  let bytes = 0;
  const rows = corrupt === undefined ? engine.rows(start, end) : readableRows(engine, { start, end, corrupt });
  for (const [path, row] of rows) {
    if (records === limit) return { records, bytes, isMore: true };
    records++;
    bytes += bytesOf(path, row);
  }
  return { records, bytes, isMore: false };
}

/** Beside its payload, a dot takes its name, its time and its place in the index of dots, which repeats the path. */
const DOT_BYTES = 40;

export const bytesOf = (path: Path, { entries }: Row): number =>
  entries.reduce((sum, { body }) => sum + body.length + path.length + DOT_BYTES, path.length);
