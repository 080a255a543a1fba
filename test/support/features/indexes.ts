/** For tests of the indexes of collections. */
import { upkeepOf } from '../../../src/app/collections/indexes/upkeep.ts';
import { hostOf } from '../../../crdts/handles/host-owner.ts';
import { sourceOf } from '../../../src/app/live/source.ts';
import type { Observed } from '../../../src/api/store/space/context.ts';
import type { WritingOwner } from '../../../src/api/store/space/store-host.ts';

/** Resolves when the indexes of the store's collections have no background work left. */
export async function indexed(store: { flush(): Promise<void> }): Promise<void> {
  await store.flush();
  await new Promise<void>((resolve) => upkeepOf(sourceOf(store)).wake(resolve));
}

export const observedOf = (store: WritingOwner): Observed => hostOf(store).context?.observed as Observed;

/** Returns the stored keys of all indexes. */
export const indexKeysOf = (store: WritingOwner): string[] =>
  Array.from(observedOf(store).engine.store.range('q\0\0\0', 'r'), ([key]) => key);

/** Returns the result of `read`, and how many rows it read. A scan of a whole collection counts as infinitely many. */
export function reading<Result>(store: object, read: () => Result): { result: Result; rowCount: number } {
  const source = sourceOf(store);
  const scan = source.scan.bind(source);
  const [rowAt, pageOfRows] = [source.rowAt.bind(source), source.pageOfRows.bind(source)];
  let rowCount = 0;
  source.rowAt = (map) => {
    const row = rowAt(map);
    // Otherwise a scan follows.
    if (row !== undefined) rowCount++;
    return row;
  };
  source.pageOfRows = (start, end) => {
    rowCount = Number.POSITIVE_INFINITY;
    return pageOfRows(start, end);
  };
  source.scan = (start, end, reverse) => {
    rowCount += start.includes('\0') ? 1 : Number.POSITIVE_INFINITY;
    return scan(start, end, reverse);
  };
  try {
    return { result: read(), rowCount };
  } finally {
    Object.assign(source, { scan, rowAt, pageOfRows });
  }
}
