/** An import sets a counter by adding the difference. A repeat on a member that lacks the first import must not add it again. */
import type { Actor } from '../causality/dot.ts';
import { storedOf } from '../deletes/cover.ts';
import type { Path } from '../encoding/path.ts';
import { unhide } from '../records/hidden.ts';
import type { Entry } from '../records/record.ts';
import type { Edit } from '../records/records.ts';
import { additionsOf } from '../types/counter-additions.ts';
import { addToCounter } from '../types/counter.ts';

/**
 * The writer of the addition that a counter's first imported amount restores, as a seed's does (crdts/types/counter-undo.ts). No replica has
 * this actor. It is stored, so it must never change.
 */
const IMPORT_ACTOR = '~import\0' as Actor;

/**
 * Returns the edits with which an import adds `sum` to a counter that has these entries. If two members import a new counter while
 * apart, it gets the larger amount, and not their sum. Throws like `additionsOf`.
 */
export function importedAdditions(path: Path, entries: readonly Entry[], sum: bigint): Edit[] {
  return additionsOf(sum).map((amount, at) => {
    const edit = addToCounter(path, amount);
    if (at > 0 || amount === 0 || storedOf(unhide(entries)).length > 0) return edit;
    return {
      ...edit,
      origin: { counted: [[IMPORT_ACTOR, 1, amount < 0 ? 1 : 0, 0, Math.abs(amount)]], cancelled: [] },
    };
  });
}
