/**
 * The event of law 16: an offline user deletes a row, and undoes that at once.
 *
 * The undo is a restore, which beats an earlier delete and is listed as unsaved after a purge. Both are intended. So the user leaves alone
 * the rows that another replica has deleted or restored meanwhile, by themselves or with a parent.
 */
import { MARK, MARK_SUFFIX } from '../../../../crdts/deletes/mark-path.ts';
import { keyPrefix, nameAt, type Path, typed } from '../../../../crdts/encoding/path.ts';
import { hasCode } from '../../../../crdts/errors/error.ts';
import { type Entry, ofKind } from '../../../../crdts/records/record.ts';
import { EDITED, ID_SUFFIX, TRASHED, TRASHED_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { collection } from '../../../app/collections/collection.ts';
import type { Definition } from '../../../app/collections/schema/definition.ts';
import { sourceOf } from '../../../app/live/source.ts';
import { Random } from '../../kit/random.ts';
import { EXPECTED_OF_ACTIONS } from '../device.ts';
import { engineOf } from '../ledger.ts';
import { type Facts, startOfRefusal } from './facts.ts';
import { type Leaf, type View, whereOf } from './leaf.ts';
import type { Stage } from './stage.ts';
import { isUnder } from './story.ts';

/** The share of a device's rows that its user deletes. */
const DELETE_CHANCE = 0.5;

/** Returns how the names of the facts begin that the refusals of these deletes would give (facts.ts). */
export function makeMistakes(stage: Stage, leaf: Leaf, leaves: readonly Leaf[], seed: number): string[] {
  const random = Random.of(seed);
  if (leaf.views.length === 0) return [];
  const view = random.pick(leaf.views);
  const others = leaves.flatMap((each) =>
    each === leaf ? [] : each.views.filter(({ space }) => space === view.space),
  );
  const writable = leaf.role.access.get(view.space)?.write ?? [];
  const keys = new Set<string>();
  const stop = sourceOf(view.data).onWrite((touched) => {
    for (const path of touched.keys()) keys.add(nameAt(path, 0));
  });
  for (const rows of Object.values(view.collections)) {
    const { definition } = rows;
    for (const { id } of view.process.run(() => rows.query().get())) {
      const key = `${definition.name}/${id}`;
      if (!random.chance(DELETE_CHANCE) || !isUnder(key, writable)) continue;
      if (others.some((other) => hasDeleted(other, view, definition, id))) continue;
      stage.note(`${leaf.user} deletes ${key}${whereOf(view.space)}, and undoes that`, 'deletes undone');
      view.process.run(() => {
        try {
          for (const write of [rows.delete(id), view.history?.undo()]) write?.catch(() => {});
        } catch (error) {
          if (!hasCode(error, EXPECTED_OF_ACTIONS)) throw error;
        }
      });
    }
  }
  stop();
  // The undo removes the marks, and is refused with its delete.
  return [...keys].flatMap((key) =>
    [[], [MARK]].map((fields) => startOfRefusal(leaf.user, view.space, { key, fields, value: undefined })),
  );
}

/** True if `other` knows of a delete or restore that `own` lacks. */
function hasDeleted(other: View, own: View, definition: Definition, id: string): boolean {
  const map = typed(keyPrefix(`${definition.name}/${id}`), 'map');
  const liveAt = ({ process, data }: View, path: Path): Entry[] =>
    process.run(() => ofKind(engineOf(data).read(path).entries, 'live'));
  const hasSeen = ({ data }: View, { actor, n }: Entry): boolean => engineOf(data).clock.has(actor, n);
  if (liveAt(other, map + TRASHED_SUFFIX).some((mark) => !hasSeen(own, mark))) return true;
  if (liveAt(other, map.slice(0, -1) + MARK_SUFFIX).some((mark) => !hasSeen(own, mark))) return true;
  const isShown = other.process.run(() => collection(other.data, definition).get(id)) !== undefined;
  return !isShown && liveAt(own, map + ID_SUFFIX).some((insert) => hasSeen(other, insert));
}

/**
 * A restore leaves these fields behind, and rules may refuse them. They may also refuse a mistaken delete, such as that of another
 * user's row. `refusals` are the results of `makeMistakes`. The shown rows tell whether a row is deleted.
 */
export const withoutMarks = (facts: Facts, refusals: readonly string[]): Facts =>
  new Map(
    [...facts].filter(
      ([name]) =>
        !name.includes(`.${TRASHED}`) &&
        !name.includes(`.${EDITED}`) &&
        !refusals.some((each) => name.startsWith(each)),
    ),
  );
