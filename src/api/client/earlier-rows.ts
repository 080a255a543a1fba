/** Inserts rows through nodes of release 0.2.0, which reject `isDefault` before they write anything. */
import { hasCode } from '../../../crdts/errors/error.ts';

type Adapt = <Item extends object>(item: Item) => Item;

/** If the node knows no defaults, sends them again as ordinary values. */
export async function insertOnAnyRelease<Result>(send: (adapt: Adapt) => Promise<Result>): Promise<Result> {
  try {
    return await send((item) => item);
  } catch (error) {
    if (!hasCode(error, ['InvalidRequest']) || !/unknown field 'isDefault'/i.test(String(error))) throw error;
    return send((item) => ({ ...item, isDefault: undefined }));
  }
}
