/**
 * Repairs what verify.ts has found in the directory, the holder lists and the settings of a running member.
 *
 * directory.ts explains the directory's rows and the copy numbers, and keys.ts lists the stored keys.
 */
import { Engine } from '../../../crdts/engine/engine.ts';
import type { Key } from '../../../crdts/ordered/store.ts';
import type { Finding } from '../inspect/verify.ts';
import { SLOTS } from '../protocol/spaces.ts';
import { checkedBytes } from './checked.ts';
import type { Copies, CopiesParts } from './copies.ts';
import { nameOfCopy } from './directory.ts';
import { CHANGED, COPIES, LISTS, NEXT_COPY, numberOfKey, SETTINGS, SLOT_SUMS } from './keys.ts';
import { StoredSpaces } from './stored.ts';
import { rowOfStored } from './stored-row.ts';

type RepairParts = CopiesParts & { readonly copies: Copies };

/** The findings describe a snapshot, so each step reads the store again. A copy repairs its own records. */
export function repairDirectory(parts: RepairParts, findings: readonly Finding[]): void {
  for (const { storageKey, space } of findings) {
    if (storageKey?.startsWith(COPIES) === true) adopt(parts, numberOfKey(storageKey.slice(COPIES.length)));
    else if (storageKey !== undefined) rewrite(parts, storageKey, space);
  }
}

function rewrite({ context, directory, lists, owners }: RepairParts, key: Key, space: string | undefined): void {
  if (checkedBytes(key, context.store.get(key)) === null) context.delete(key);
  const slot = numberOfKey(key.slice(LISTS.length));
  if (space !== undefined) directory.repairRow(space);
  else if (key === SETTINGS || key === CHANGED) owners.rewrite();
  else if (key === NEXT_COPY) directory.repairNextCopy();
  else if (key.startsWith(SLOT_SUMS) && slot < SLOTS) directory.repairSum(slot);
  else if (key.startsWith(LISTS) && slot < context.slotCount) lists.rewrite(lists.at(slot));
}

/** Gives a copy its row back. If the space has a new copy by now, or the name is lost too, the keys are deleted. */
function adopt({ context, copies, directory }: RepairParts, copy: number): void {
  const name = nameOfCopy(context.store, copy);
  const row = name === undefined ? undefined : directory.get(name);
  if (row?.copy === copy) return;
  if (name === undefined || row !== undefined) return directory.eraseCopy(copy);
  const { store, hash } = context.options;
  const loaded = copies.get(name);
  // A space that was loaded as empty cannot change its keys. The next repair finds it unloaded, or with a new copy.
  if (loaded !== undefined && loaded.row?.copy !== copy) return;
  const engine = new Engine(new StoredSpaces(store, hash).copy(copy));
  directory.put(loaded?.row ?? rowOfStored(name, copy, engine, hash), undefined);
  directory.repairSum(context.slotOf(name));
}
