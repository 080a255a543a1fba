/**
 * Plans what the delete of a row does to other rows. A row with a cascading reference to a deleted row is deleted too, also
 * if it is invalid. A clearing reference to a deleted row is emptied. Cycles and diamonds delete each row once.
 *
 * The planner reads and writes nothing. Its caller answers its searches, and leaves out the children that it may not delete.
 */

/** A field of `child` that refers to the rows of some collection. */
export interface CascadeReferrer {
  readonly child: { readonly name: string };
  readonly onDelete: 'cascade' | 'clear';
}

export interface CascadeRow<Referrer extends CascadeReferrer> {
  readonly collection: Referrer['child'];
  readonly id: string;
}

/** A row to delete, or one whose reference is emptied. `referrer.onDelete` says which. */
export interface CascadeStep<Referrer extends CascadeReferrer> extends CascadeRow<Referrer> {
  readonly key: string;
  readonly referrer: Referrer;
  readonly parentId: string;
  readonly parentKey: string;
}

/** Asks for the stored rows that have one of `parentIds` in the field of `referrer`. */
export interface Search<Referrer extends CascadeReferrer> {
  readonly referrer: Referrer;
  readonly parentIds: readonly string[];
  /** Call for each of them, before the next search. Returns undefined if the row was reached by another cascading reference. */
  readonly add: (id: string, parentId: string) => CascadeStep<Referrer> | undefined;
}

/**
 * Which rows' children are searched, breadth first.
 *
 *     rows      those of each deleted row, one row at a time
 *     groups    the same, but the rows from one search share the next searches. That saves reads of an index
 */
export type Walk = 'rows' | 'groups';

export interface Cascade<Referrer extends CascadeReferrer> {
  /** The plan is complete once all are answered. */
  readonly searches: Iterable<Search<Referrer>>;
  /** By key, in the order in which they were found. The root is the first. */
  readonly deleted: ReadonlyMap<string, CascadeRow<Referrer> | CascadeStep<Referrer>>;
  /** Returns the references to empty. Those in deleted rows are left out. */
  readonly cleared: () => CascadeStep<Referrer>[];
}

/** `referrersOf` returns the references to the rows of a collection. Their order is that of the searches. */
export function planCascade<Referrer extends CascadeReferrer>(
  root: CascadeRow<Referrer>,
  referrersOf: (parent: Referrer['child']) => readonly Referrer[],
  walk: Walk,
): Cascade<Referrer> {
  const deleted = new Map([[`${root.collection.name}/${root.id}`, root]]);
  const clearings: CascadeStep<Referrer>[] = [];
  function* searches(): Generator<Search<Referrer>, void> {
    const queue = [[root]];
    for (const parents of queue) {
      for (const referrer of referrersOf(parents[0]!.collection)) {
        const found: CascadeRow<Referrer>[] = [];
        const add: Search<Referrer>['add'] = (id, parentId) => {
          const step = {
            collection: referrer.child,
            id,
            key: `${referrer.child.name}/${id}`,
            referrer,
            parentId,
            parentKey: `${parents[0]!.collection.name}/${parentId}`,
          };
          if (referrer.onDelete === 'clear') clearings.push(step);
          else if (deleted.has(step.key)) return undefined;
          else {
            deleted.set(step.key, step);
            found.push(step);
          }
          return step;
        };
        yield { referrer, parentIds: parents.map(({ id }) => id), add };
        if (walk === 'rows') for (const row of found) queue.push([row]);
        if (walk === 'groups' && found.length > 0) queue.push(found);
      }
    }
  }
  const cleared = (): CascadeStep<Referrer>[] => clearings.filter(({ key }) => !deleted.has(key));
  return { searches: searches(), deleted, cleared };
}

/** Answers the searches with `childrenOf`, which returns ids. It reads only as far as the caller takes steps. */
export function* stepsOf<Referrer extends CascadeReferrer>(
  { searches }: Cascade<Referrer>,
  childrenOf: (referrer: Referrer, parentId: string) => Iterable<string>,
): Generator<CascadeStep<Referrer>, void> {
  for (const { referrer, parentIds, add } of searches)
    for (const parentId of parentIds)
      for (const id of childrenOf(referrer, parentId)) {
        const step = add(id, parentId);
        if (step !== undefined) yield step;
      }
}
