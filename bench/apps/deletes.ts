/**
 * What deleted rows cost. Queries are compared with the same store without them. `--records` sets the number of deleted rows, and
 * the churn is ten times that.
 */
import { join } from 'node:path';
import {
  type Effort,
  type Figures,
  type Group,
  inChild,
  inTurns,
  type Row,
  rowOf,
  withDirectory,
} from '../harness/harness.ts';
import { churn, DELETE_TASKS, fillTasks, timeCascade, timeQueries } from './delete-tasks.ts';

export const deletes: Group = { name: 'deletes', run };

const USUAL_COUNT = 100_000;

async function* run({ isQuick, rounds, sizes }: Effort): AsyncGenerator<Row> {
  const count = sizes.records ?? (isQuick ? 1_000 : USUAL_COUNT);
  const { beside, without } = await withDirectory(async (root) => {
    const filled = async (deletedCount: number): Promise<() => Promise<Figures>> => {
      const dir = join(root, String(deletedCount));
      await inChild(DELETE_TASKS, fillTasks, dir, deletedCount);
      return () => inChild(DELETE_TASKS, timeQueries, dir);
    };
    return inTurns(rounds, { beside: await filled(count), without: await filled(0) });
  });
  for (const [name, unit, figure, limit] of [
    ['the first 20 rows by an index', 'ms', 'firstMs', { atMost: 2 }],
    ['a count', 'ms', 'countMs', { atMost: 2 }],
    ['a query without an index', 'ms', 'scanMs', undefined],
    ['heap after that query', 'MB', 'memoryMb', { atMost: 1.2 }],
  ] as const)
    yield rowOf({ name: `${name}, beside ${count} deleted rows`, unit, limit }, figure, beside, ['none', without]);

  const cascade = await inChild(DELETE_TASKS, timeCascade, count / 10);
  for (const [name, unit, figure] of [
    ['deleting', 'ms', 'deleteMs'],
    ['sent to delete', 'bytes', 'sentBytes'],
    ['restoring', 'ms', 'restoreMs'],
  ] as const)
    yield rowOf({ name: `${name} a project with ${count / 10} tasks`, unit }, figure, cascade);

  const disk = await withDirectory((dir) => inChild(DELETE_TASKS, churn, dir, 10 * count));
  // The forced purge begins only at 200,000 deleted rows.
  const limit = count >= USUAL_COUNT ? { atMost: 1.25 } : undefined;
  const head = { name: `disk after inserting and deleting ${10 * count} rows`, unit: 'MB', limit };
  yield rowOf(head, 'diskMb', disk, ['half as many', { diskMb: disk['halfMb']! }]);
}
