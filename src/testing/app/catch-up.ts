/**
 * Law 17: a copy that says `caught up` has every write that all members had when it last had no link.
 *
 * laws.ts lists the laws, and ledger.ts explains the ledger with its `Batch` and `Write`.
 */
import type { Space } from '../../api/store/space/space-api.ts';
import type { Store } from '../../api/store/store.ts';
import type { StoreStatus } from '../../api/types/status.ts';
import { violation } from './laws.ts';
import { engineOf, type Ledger } from './ledger.ts';
import type { TestedSpace } from './tested-space.ts';
import { nameOf } from './values.ts';

type Writes = Ledger['batches'][number]['writes'];

/** By the open copy: the writes that it must have once it has caught up. */
const dueIn = new WeakMap<Store | Space, Writes>();

/** `isOffline` is the truth. A tab's own status may be late. Returns whether it has compared any write. */
export function checkCatchUp(
  who: string,
  space: TestedSpace,
  copy: Store | Space,
  { catchUp }: StoreStatus,
  isOffline: boolean,
): boolean {
  const has = (holder: Store | Space, { entry }: Writes[number]): boolean =>
    engineOf(holder).clock.has(entry.actor, entry.n);
  // Members can lose a write again, as in a restore.
  const isOnAll = (write: Writes[number]): boolean => space.members.every((member) => has(member, write));
  if (space.isDeleted) return false;
  if (catchUp?.state !== 'caught up') {
    if (isOffline) dueIn.set(copy, space.ledger.batches.flatMap(({ writes }) => writes).filter(isOnAll));
    return false;
  }
  const due = dueIn.get(copy) ?? [];
  dueIn.delete(copy);
  const lacking = due.find((write) => !has(copy, write) && isOnAll(write));
  if (lacking !== undefined)
    throw violation(
      17,
      `${who} says that it has caught up${space.where}, but lacks a write to ${nameOf(lacking.path)}.`,
    );
  return due.length > 0;
}
