/**
 * A sorted set of objects, kept in chunks. It builds no key strings and no hash table, so loading or listing the
 * 100,000 rows of a full table takes milliseconds.
 */

/** A longer chunk is split in half. No chunk is empty. */
const CHUNK_MAX = 512;

export class SortedList<Id, Item extends Id> {
  readonly #compare: (a: Id, b: Id) => number;
  readonly #chunks: Item[][] = [];

  constructor(compare: (a: Id, b: Id) => number) {
    this.#compare = compare;
  }

  get(id: Id): Item | null {
    const chunk = this.#chunks[this.#chunkOf(id)];
    const item = chunk?.[this.#indexIn(chunk, id)];
    return item !== undefined && this.#compare(item, id) === 0 ? item : null;
  }

  /** Writes or deletes an item, and returns the previous one. */
  set(id: Id, item: Item | null): Item | null {
    const at = this.#chunkOf(id);
    const chunk = this.#chunks[at];
    if (chunk === undefined) {
      if (item !== null) this.#append(item);
      return null;
    }
    const index = this.#indexIn(chunk, id);
    const before = this.#compare(chunk[index]!, id) === 0 ? chunk[index]! : null;
    if (item !== null && before !== null) chunk[index] = item;
    else if (item !== null) chunk.splice(index, 0, item);
    else if (before !== null) chunk.splice(index, 1);
    if (chunk.length === 0) this.#chunks.splice(at, 1);
    if (chunk.length > CHUNK_MAX) this.#chunks.splice(at + 1, 0, chunk.splice(CHUNK_MAX / 2));
    return before;
  }

  /** Yields the items that do not sort before `id`. The list must not change meanwhile. */
  *from(id: Id): Generator<Item, void> {
    const first = this.#chunkOf(id);
    for (let at = first; at < this.#chunks.length; at++) {
      const chunk = this.#chunks[at]!;
      for (let index = at === first ? this.#indexIn(chunk, id) : 0; index < chunk.length; index++) yield chunk[index]!;
    }
  }

  all(): Item[] {
    const items: Item[] = [];
    for (const chunk of this.#chunks) items.push(...chunk);
    return items;
  }

  #append(item: Item): void {
    const last = this.#chunks.at(-1);
    if (last === undefined || last.length === CHUNK_MAX) this.#chunks.push([item]);
    else last.push(item);
  }

  /** The first chunk whose last item does not sort before `id`, or the number of chunks. */
  #chunkOf(id: Id): number {
    const chunks = this.#chunks;
    let low = 0;
    let high = chunks.length;
    // A whole table arrives in order, so try the last chunk first.
    for (let middle = high - 1; low < high; middle = (low + high) >>> 1) {
      const chunk = chunks[middle]!;
      if (this.#compare(chunk[chunk.length - 1]!, id) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** The position of the first item that does not sort before `id`. */
  #indexIn(chunk: readonly Item[], id: Id): number {
    let low = 0;
    let high = chunk.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#compare(chunk[middle]!, id) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
