/** Reading all or nothing: who is to have a value whole has to hear of it where the disk has damaged a part. */
import { corruptRecordError } from '../../crdts/corruption.ts';
import type { Engine } from '../../crdts/engine.ts';
import type { Path } from '../../crdts/path.ts';
import type { Row } from '../../crdts/record.ts';
import { isLegible } from './corruption.ts';

/** As `engine.rows`. Throws `RecordDamaged`, also where the row can be read, and a value in it or its name makes no sense. */
export function* soundRows(engine: Engine, start: Path, end: Path, reverse = false): Generator<readonly [Path, Row]> {
  for (const row of engine.rows(start, end, reverse)) {
    if (!isLegible(...row)) throw corruptRecordError(row[0]);
    yield row;
  }
}
