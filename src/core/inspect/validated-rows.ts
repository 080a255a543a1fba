/** All-or-nothing reads, for callers that need a whole value and must fail if part of it is corrupt. */
import { corruptRecordError } from '../../../crdts/errors/corruption.ts';
import type { Engine } from '../../../crdts/engine/engine.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { StoredRecord } from '../../../crdts/records/record.ts';
import { isLegible } from './corruption.ts';

/** Like `engine.rows`. Throws `RecordDamaged`, also if a row decodes but its path or a value is invalid. */
export function* validatedRows(
  engine: Engine,
  start: Path,
  end: Path,
  reverse = false,
): Generator<readonly [Path, StoredRecord]> {
  for (const row of engine.records(start, end, reverse)) {
    if (!isLegible(...row)) throw corruptRecordError(row[0]);
    yield row;
  }
}
