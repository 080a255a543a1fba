/**
 * The *leftovers* of a deleted row are the values that its delete has not seen. No collection shows them.
 * src/core/replica/outcomes/lost-rows.ts finds those that their writer still needs.
 *
 * While a row can be restored, nothing of it may be erased: a late edit has replaced the value that the delete saw, so the
 * row would return without that field. Its leftovers are *attached* to the deletion instead (crdts/deletes/mark.ts).
 */
import { Clock } from '../causality/clock.ts';
import type { Dot } from '../causality/dot.ts';
import { coverOf, type ReadStored, storedOf } from '../deletes/cover.ts';
import { type Deletion, editsOfAddition } from '../deletes/mark.ts';
import { keyPrefixOf, type Path, typeOf } from '../encoding/path.ts';
import { type Host, isPresent, removalsUnder } from '../handles/host.ts';
import { unhide } from '../records/hidden.ts';
import { ofKind } from '../records/record.ts';
import type { Edit } from '../records/records.ts';
import { type Chain, chainOf } from '../types/chains.ts';
import { EDITED_SUFFIX, ID_SUFFIX, PURGED_SUFFIX } from './row-layout.ts';

/** A leftover value that its writer has yet to find. `id` has its timestamp and its dot. */
export interface UnclaimedEdit {
  readonly id: string;
  readonly path: Path;
  readonly isStockFlag: boolean;
}

type Reader = Pick<Host<unknown>, 'entries'>;

const has = (host: Reader, path: Path): boolean => isPresent(path, host.entries(path), 0);

/**
 * Whether the row has leftovers: an update has set its flag `~edited`, but it has no `id`. The result is false while
 * the row has `~purged`. Members look for that field to remove the children of a purged row, so it must stay until they
 * have.
 */
export const hasLeftovers = (host: Reader, map: Path): boolean =>
  has(host, map + EDITED_SUFFIX) && !has(host, map + ID_SUFFIX) && !has(host, map + PURGED_SUFFIX);

/** Like `hasLeftovers`, but true for any deleted row that is stored. A write through a plain handle sets no `~edited`. */
export const mayHaveLeftovers = (host: Reader, map: Path): boolean =>
  hasLeftovers(host, map) || (!has(host, map + ID_SUFFIX) && deletionsKeeping(host, map).length > 0);

/** Returns the deletions of the last deleted row with this id. There are none once the row is erased. */
export function deletionsKeeping(host: Reader, map: Path): Deletion[] {
  const read: ReadStored = (path) => storedOf(unhide(host.entries(path)));
  return coverOf(read, keyPrefixOf(map))?.ofLastRow(read) ?? [];
}

/**
 * Returns the edits after which the selected records of a deleted row show nothing. They attach the values to the row's deletions,
 * or erase them if it has none. A stock's ledger stays as it is.
 */
export function editsOfHiding(host: Host<unknown>, map: Path, isSelected: (path: Path, dot?: Dot) => boolean): Edit[] {
  const deletions = deletionsKeeping(host, map);
  const removals = removalsUnder(host, map);
  if (deletions.length === 0) return removals.filter(({ path }) => isSelected(path));
  const [seen, totals] = [new Clock(), [] as Chain[]];
  for (const { path } of removals) {
    for (const entry of ofKind(host.entries(path), 'live').filter((each) => isSelected(path, each))) {
      seen.add(entry.actor, entry.n);
      if (typeOf(path) === 'counter') totals.push(chainOf(entry));
    }
  }
  return seen.isEmpty ? [] : deletions.flatMap((each) => editsOfAddition(keyPrefixOf(map), each, { seen, totals }));
}

/**
 * Returns the batch that inserts a row where a deleted row had the same id. It has the insert's `edits`, and hides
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
  const kept = keptPathsOf(unclaimed);
  return [...editsOfHiding(host, map, (path) => !kept.has(path)), ...besideKept(edits, kept)];
}

export const keptPathsOf = (unclaimed: readonly UnclaimedEdit[]): Set<Path> =>
  new Set(unclaimed.flatMap(({ path, isStockFlag }) => (isStockFlag ? [] : path)));

export const besideKept = (edits: readonly Edit[], kept: ReadonlySet<Path>): Edit[] =>
  edits.map((edit) => (kept.has(edit.path) && typeOf(edit.path) === 'register' ? beside(edit) : edit));

/** Changes the edit of a register so that it adds its value beside the existing ones, instead of replacing them. */
export const beside = (edit: Edit): Edit => ({
  ...edit,
  isBeside: true,
  decide(keep, dot) {
    const decision = edit.decide([], dot);
    return decision && { ...decision, keep };
  },
});
