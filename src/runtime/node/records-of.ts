/** Reads the records of an engine for the code that copies them: undeletes and moves. */
import type { Engine } from '../../../crdts/engine/engine.ts';
import { PendingRemovals } from '../../core/replica/data/pending-removals.ts';
import type { RecordReader } from '../files/stored-contents.ts';

/** Reads whole records, and hides deleted rows and what a large delete has yet to remove. Use it within one turn. */
export function recordsOf(
  engine: Engine,
  removed: Pick<PendingRemovals, 'seen'> = new PendingRemovals(engine),
): RecordReader {
  return {
    entries: (path) => removed.seen(path, engine.read(path).entries),
    *scan(start, end) {
      for (const [path, { entries }] of engine.records(start, end)) yield [path, removed.seen(path, entries)];
    },
  };
}
