/** Inserts rows through nodes of release 0.2.0, which reject `isDefault` before they write anything. */
import { hasCode } from '../../../crdts/error.ts';
import type { FieldEdit } from '../../../crdts/row-layout.ts';

/** If the node knows no defaults, sends them again as ordinary values. */
export async function insertOnAnyRelease<Result>(
  edits: readonly FieldEdit[],
  send: (edits: readonly FieldEdit[]) => Promise<Result>,
): Promise<Result> {
  try {
    return await send(edits);
  } catch (error) {
    if (!hasCode(error, ['InvalidRequest']) || !/unknown field 'isDefault'/i.test(String(error))) throw error;
    return send(edits.map(({ isDefault: _, ...edit }) => edit));
  }
}
