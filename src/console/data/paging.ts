/**
 * Pages through a listing in both directions. A position is one cursor and a direction, so every result page costs one
 * request, however far into the listing it is.
 */
import type { Page } from '../../api/client/index.ts';

export const PAGE_SIZE = 50;

/** `{}` is the first page, and `{ reverse: true }` the last. */
export interface Position {
  readonly after?: string | undefined;
  readonly reverse?: true;
}

export interface Shown<Item> {
  /** In ascending order. */
  readonly items: readonly Item[];
  readonly previous: Position | undefined;
  readonly next: Position | undefined;
}

export interface Listing<Item> {
  readonly read: (query: Position & { readonly limit: number }) => Promise<Page<Item>>;
  readonly cursorOf: (item: Item) => string;
  /** For listings that put corrupt items last. */
  readonly order?: (a: Item, b: Item) => number;
}

/** Falls back to the first or last page if all items beyond the position have been deleted. */
export async function readPage<Item>(listing: Listing<Item>, position: Position): Promise<Shown<Item>> {
  const { read, cursorOf, order } = listing;
  const { after, reverse } = position;
  const page = await read({ ...position, limit: PAGE_SIZE });
  const items = order ? page.items.toSorted(order) : reverse ? page.items.toReversed() : page.items;
  const edge = items.at(reverse ? -1 : 0);
  if (edge === undefined && after !== undefined) return readPage(listing, reverse ? {} : { reverse: true });
  const nextCursor = page.next ?? undefined;
  const back = after === undefined ? undefined : cursorOf(edge as Item);
  const [before, behind] = reverse ? [nextCursor, back] : [back, nextCursor];
  return {
    items,
    previous: before === undefined ? undefined : { after: before, reverse: true },
    next: behind === undefined ? undefined : { after: behind },
  };
}
