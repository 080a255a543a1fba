/**
 * Finds a replica's additions to a stock that the delete of its row has not seen. A ledger outlives its row, so its lines do not
 * show that by themselves. But a mark has the totals of each chain (crdts/deletes/mark.ts):
 *
 *     the till adds 4              its line: 4
 *     the office deletes the row   the mark's totals: 4
 *     the till adds 10, then 3     its line: 17, of which 13 are lost
 *
 * A forced purge and the erasing delete of 0.6.0 leave no mark. ../stock/stock-additions.ts has what a leaf knows then.
 */
import type { Deletion } from '../../../../crdts/deletes/mark.ts';
import { parsePath, type Path } from '../../../../crdts/encoding/path.ts';
import { isEntered } from '../../../../crdts/causality/timestamp.ts';
import { type Entry, NO_BYTES, ofKind, TOMBSTONE } from '../../../../crdts/records/record.ts';
import { bodyOf, chainKey, chainOf, greatest } from '../../../../crdts/types/chains.ts';
import { counterValue } from '../../../../crdts/types/counter.ts';
import { encodeValue } from '../../../../crdts/types/register.ts';
import { isOff } from '../../../../crdts/types/toggle.ts';
import type { LostEdit } from './lost-rows.ts';

/** Returns the deletions that may have ended a generation, given its stored flag. One that has seen a seal is of a later row. */
export function deletionsEnding(flag: readonly Entry[], deletions: readonly Deletion[]): Deletion[] {
  const seals = ofKind(flag, 'live').filter(isOff);
  return deletions.filter(({ seen }) => !seals.some(({ actor, n }) => seen.has(actor, n)));
}

/** Returns the selected dots of a line that have grown beyond what the deletions saw, the oldest first, each with that amount. */
export function growthBeyond(
  deletions: readonly Deletion[],
  line: readonly Entry[],
  isSelected: (entry: Entry) => boolean,
): (readonly [Entry, number])[] {
  const isSeen = ({ actor, n }: Entry): boolean => deletions.some(({ seen }) => seen.has(actor, n));
  const totals = greatest(deletions.flatMap((each) => each.totals));
  // The tombstones of a line subtract refused additions, which are listed already.
  const refusals = ofKind(line, TOMBSTONE);
  return ofKind(line, 'live')
    .filter((entry) => isEntered(entry) && isSelected(entry) && !isSeen(entry))
    .sort((a, b) => a.time - b.time)
    .flatMap((entry) => {
      const chain = totals.get(chainKey(chainOf(entry)));
      const before = chain ? counterValue([...refusals.filter(isSeen), { ...entry, body: bodyOf(chain) }]) : 0n;
      const amount = Number(counterValue([...refusals, entry]) - before);
      return amount > 0 ? [[entry, amount] as const] : [];
    });
}

/** Returns one edit for each line, with the sum of its additions and the id of the last. */
export function editsOfAdditions(additions: readonly { id: string; line: Path; amount: number }[]): LostEdit[] {
  const sums = new Map<Path, { readonly id: string; readonly amount: number }>();
  for (const { id, line, amount } of additions) sums.set(line, { id, amount: amount + (sums.get(line)?.amount ?? 0) });
  return Array.from(sums, ([path, { id, amount }]): LostEdit => {
    const { key, fields } = parsePath(path);
    const place = { path, key, fields, type: 'counter', slot: '', element: NO_BYTES } as const;
    return { ...place, id, value: encodeValue(amount), isDropped: false, isListed: false };
  });
}
