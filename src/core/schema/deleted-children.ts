/**
 * Finds the children that a forced purge must erase besides those that went with the row. A child that was deleted before its parent
 * has a delete of its own, whose mark does not name the parent (crdts/deletes/mark.ts). Only its hidden reference does.
 */
import { CoveredRecords } from '../../../crdts/deletes/covered-records.ts';
import { keyPrefix, keysPrefix, nameAt, type Path } from '../../../crdts/encoding/path.ts';
import { addToGroup } from '../../../crdts/ordered/groups.ts';
import type { Edit } from '../../../crdts/records/records.ts';
import { isId } from '../../../crdts/rows/row-layout.ts';
import { type CascadeReferrer, type CascadeRow, planCascade, stepsOf } from './cascade.ts';
import { coverIn, type DeleteSource, deletionsHiding, editsOfPurge, slicesOf } from './deleting.ts';
import { existsAt } from './row-records.ts';
import { isCascading, type RowReference, rowsIn } from './row-state.ts';

type Referrer = CascadeReferrer & Pick<RowReference, 'column'>;

/** It reads the deleted rows of each collection once, so it serves the purges of one call. */
export class DeletedChildren {
  readonly #source: DeleteSource;
  readonly #markedUnder: (prefix: Path) => Iterable<Path>;
  readonly #mayWrite: (key: string) => boolean;
  /** By collection and field, and then by the id of the parent. */
  readonly #ids = new Map<string, Map<string, string[]>>();

  /** `markedUnder` yields the prefixes of the keys with marks, and maybe others. */
  constructor(source: DeleteSource, markedUnder: (prefix: Path) => Iterable<Path>, mayWrite: (key: string) => boolean) {
    this.#source = source;
    this.#markedUnder = markedUnder;
    this.#mayWrite = mayWrite;
  }

  /**
   * Returns the batches that purge them by force. Call it before the purge of `root`, and write them after that. They are batches of their
   * own, because a rule may let a user purge the row, but not a child that somebody else has deleted.
   */
  purges<R extends Referrer>(root: CascadeRow<R>, referrersOf: (parent: R['child']) => readonly R[]): Edit[][] {
    const name = `${root.collection.name}/${root.id}`;
    // A row that was purged without force has lost its values, but still has its mark.
    if (coverIn(this.#source, keyPrefix(name)) === undefined || existsAt(this.#source, name)) return [];
    const cascade = planCascade(root, (parent) => referrersOf(parent).filter(isCascading), 'groups');
    const steps = [...stepsOf(cascade, (referrer, id) => this.#idsByParent(referrer).get(id) ?? [])];
    const goesWithParent = (key: string): boolean =>
      deletionsHiding(this.#source, keyPrefix(key)).every(
        ({ parent }) => parent !== undefined && cascade.deleted.has(nameAt(parent, 0)),
      );
    return steps
      .filter(({ key }) => !goesWithParent(key) && this.#mayWrite(key))
      .flatMap(({ key }) => slicesOf(editsOfPurge(this.#source, keyPrefix(key), true)))
      .filter((edits) => edits.length > 0)
      .map(([first, ...rest]) => [{ ...first!, isSequel: true }, ...rest]);
  }

  #idsByParent({ child, column }: Referrer): ReadonlyMap<string, readonly string[]> {
    const field = `${child.name}\0${column.storedName}`;
    if (this.#ids.has(field)) return this.#ids.get(field)!;
    const ids = new Map<string, string[]>();
    for (const key of new Set(this.#markedUnder(keysPrefix(`${child.name}/`)))) {
      const name = nameAt(key, 0);
      const id = name.slice(child.name.length + 1);
      if (!isId(id) || deletionsHiding(this.#source, key).length === 0) continue;
      const lifted = new CoveredRecords(this.#source, true);
      const parent = rowsIn({ entries: (path) => lifted.entries(path), nowMs: () => 0 }).register(
        name,
        column.storedName,
      );
      if (isId(parent)) addToGroup(ids, parent, id);
    }
    this.#ids.set(field, ids);
    return ids;
  }
}
