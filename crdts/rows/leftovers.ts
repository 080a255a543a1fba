/**
 * The *leftovers* of a deleted row are the values that were written concurrently with the delete, and so survived it. No
 * collection shows them. src/core/replica/outcomes/lost-rows.ts finds those that their writer still needs.
 */
import { type Path, typeOf } from '../encoding/path.ts';
import { type Host, isPresent, removalsUnder } from '../handles/host.ts';
import type { Edit } from '../records/records.ts';
import { EDITED_SUFFIX, ID_SUFFIX, PURGED_SUFFIX } from './row-layout.ts';

/** A leftover value that a leaf may have written, and has yet to find. `id` has its timestamp and its dot. */
export interface UnclaimedEdit {
  readonly id: string;
  readonly path: Path;
  readonly isStockFlag: boolean;
}

/**
 * Whether the row has leftovers: an update has set its flag `~edited`, but it has no `id`. The result is false while
 * the row has `~purged`. Members look for that field to remove the children of a purged row, so it must stay until they
 * have.
 */
export function hasLeftovers(host: Pick<Host<unknown>, 'entries'>, map: Path): boolean {
  const has = (suffix: Path): boolean => isPresent(map + suffix, host.entries(map + suffix), 0);
  return has(EDITED_SUFFIX) && !has(ID_SUFFIX) && !has(PURGED_SUFFIX);
}

/**
 * Returns the batch that inserts a row where a deleted row had the same id. It has the insert's `edits`, and removes
 * the old row's leftovers. The `unclaimed` values stay as if they were concurrent with the insert, which gives the same
 * result as if they had arrived after it. A stock's flag never stays, because the new row would get the old row's whole
 * amount.
 */
export function overLeftovers(
  host: Host<unknown>,
  map: Path,
  edits: readonly Edit[],
  unclaimed: readonly UnclaimedEdit[],
): Edit[] {
  const kept = new Set(unclaimed.flatMap(({ path, isStockFlag }) => (isStockFlag ? [] : path)));
  return [
    ...removalsUnder(host, map).filter(({ path }) => !kept.has(path)),
    ...edits.map((edit) => (kept.has(edit.path) && typeOf(edit.path) === 'register' ? beside(edit) : edit)),
  ];
}

/** Changes the edit of a register so that it adds its value beside the existing ones, instead of replacing them. */
export const beside = (edit: Edit): Edit => ({
  ...edit,
  isBeside: true,
  decide(keep, dot) {
    const decision = edit.decide([], dot);
    return decision && { ...decision, keep };
  },
});
