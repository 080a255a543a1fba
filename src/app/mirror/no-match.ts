/**
 * Stops a copy whose options look mistyped. `--spaces 't:*'` is a valid prefix that no space has, and the
 * end of the copy deletes the rows of all spaces. `--collection task` likewise empties the table `tasks`.
 * A restart with other options would copy the rows again, but not the values of the user's own columns.
 *
 * Both need two things: an option that matches nothing, and rows that the options no longer cover. So a first copy may
 * be empty, and so may a copy after the data was deleted.
 *
 * A *copy* here is the delivery of all data after a reset of the feed. plan.ts explains resets and *sweeps*.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Mirrored } from './collections.ts';
import type { Database } from './database.ts';
import { qualified } from './names.ts';
import type { Settings } from './options.ts';
import { type Plan, spaceCell } from './plan.ts';

const refusal = (problem: string): HearsayError =>
  new HearsayError('MirrorConflict', `${problem} If that is intended, add --allow-empty (allowEmpty).`);

/** Call it after the plan's writes and before its sweeps. Throws `MirrorConflict`. */
export async function checkMatches(
  database: Database,
  { schema, scope, allowEmpty }: Settings,
  collections: readonly Mirrored[],
  plan: Plan,
): Promise<void> {
  if (plan.sweepAll === null || allowEmpty) return;
  const hasRows = async (tables: readonly string[], condition = 'true', values: unknown[] = []): Promise<boolean> => {
    for (const table of tables) {
      const rows = await database.query(`SELECT 1 FROM ${qualified(schema, table)} WHERE ${condition} LIMIT 1`, values);
      if (rows.length > 0) return true;
    }
    return false;
  };

  const all = Array.from(plan.work.keys(), ({ name }) => name);
  const hasMatch = await hasRows(all, "space <> '' AND starts_with(space, $1)", [spaceCell(scope.spaces ?? '')]);
  if (!hasMatch && (await hasRows(all, scope.defaultSpace ? "space <> ''" : 'true')))
    throw refusal(
      `No space with data starts with ${JSON.stringify(scope.spaces)}, so the mirror would only delete rows. Check --spaces, which takes a prefix without wildcards.`,
    );

  if (!(await hasRows(plan.retired))) return;
  for (const { hasSchema, table, definition } of collections)
    if (!hasSchema && !(await hasRows([table])))
      throw refusal(
        `The collection ${JSON.stringify(definition.name)} has no rows, and the mirror would empty ${plan.retired.join(', ')}. Check --collection.`,
      );
}
