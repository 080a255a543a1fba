/**
 * Finds truncation and corrupt pages in LMDB's file before LMDB reads it.
 *
 * LMDB maps the file into memory and assumes that it is intact. Reading past the end of the file kills the process with
 * SIGBUS, and reaching an invalid page kills it with a failed assertion. Neither can be caught.
 *
 * - *Truncation.* A file that is shorter than its meta page claims may still be valid, because trailing pages that one
 *   transaction allocated and freed may never have been written. `extentOf` therefore walks the trees to see whether
 *   every reachable page is in the file.
 * - *Corrupt pages.* `leafRangesOf` walks the tree of records to find the key ranges that invalid pages make unreadable.
 */
import type { Key } from '../../../../crdts/ordered/store.ts';
import { isKnownHere, LmdbFile, type Meta, type PageNode } from './lmdb-file.ts';
import { KnownPages, type LostPages, lostPages } from './lost-pages.ts';

/** An active writer may change the pages during the walk, so the walk is retried up to this many times. */
const TRIES = 5;

/** The size of the file, and whether it contains every reachable page. */
export interface Extent {
  readonly bytes: number;
  readonly isWhole: boolean;
}

/** Throws file system errors. Costs two reads if the file is as long as it claims. */
export function extentOf(path: string): Extent {
  const file = new LmdbFile(path);
  try {
    for (let tries = 0; ; tries++) {
      const { bytes } = file;
      const meta = file.meta();
      if (meta === null) return { bytes, isWhole: !isKnownHere };
      const isLong = (meta.lastPage + 1n) * BigInt(meta.pageBytes) <= BigInt(bytes);
      if (isLong || isWithin(file, meta, bytes)) return { bytes, isWhole: true };
      if (file.meta()?.transaction === meta.transaction || tries === TRIES) return { bytes, isWhole: false };
    }
  } finally {
    file.close();
  }
}

/** Whether every reachable page lies within the first `bytes` bytes. Invalid pages are not followed. */
function isWithin(file: LmdbFile, meta: Meta, bytes: number): boolean {
  const isThere = (page: bigint, count: number): boolean =>
    (page + BigInt(count)) * BigInt(meta.pageBytes) <= BigInt(bytes);
  const pages = [meta.freeRoot, meta.mainRoot].filter((root) => root !== null);
  // Pages of a corrupt file may form a cycle.
  let left = meta.lastPage + 1n;
  for (let page = pages.pop(); page !== undefined && left-- >= 0n; page = pages.pop()) {
    if (!isThere(page, 1)) return false;
    for (const { child, tree, longValue } of file.nodes(page, meta) ?? []) {
      if (longValue !== null && !isThere(longValue.page, longValue.pageCount)) return false;
      for (const below of [child, tree]) if (below !== null) pages.push(below);
    }
  }
  return true;
}

/**
 * A key range, from `start` (inclusive) to `end` (exclusive), and the leaf that holds it. `leaf` is null if corruption
 * has made the range unreadable.
 */
export interface LeafRange {
  readonly start: Key;
  readonly end: Key;
  readonly leaf: bigint | null;
}

/** Sorts after every key. */
const KEYS_END: Key = '\u0100';

/**
 * Returns the key ranges of the named database, in order. The file must not be written meanwhile. Reads every page
 * except long values, at about 5 µs per page, or twice that if there is corruption.
 */
export function leafRangesOf(file: LmdbFile, meta: Meta, database: string): LeafRange[] {
  const root = file.rootOf(database, meta);
  const search = new Search(file, meta);
  if (root === undefined) search.found.push({ start: '', end: KEYS_END, leaf: null });
  else if (root !== null) search.visit(root, '', KEYS_END);
  if (search.found.every(({ leaf }) => leaf !== null)) return search.found;
  if (meta.mainRoot !== null) search.known.add(meta.mainRoot);
  const lost = lostPages(file, meta, search.known);
  return [...search.found].flatMap((leafRange) =>
    leafRange.leaf === null ? search.filled(leafRange, lost) : [leafRange],
  );
}

/** Whether at least one of the first two pages is an LMDB meta page. */
export function isKnown(path: string): boolean {
  const file = new LmdbFile(path);
  try {
    return file.meta() !== null;
  } finally {
    file.close();
  }
}

class Search {
  readonly found: LeafRange[] = [];
  readonly known: KnownPages;
  readonly #file: LmdbFile;
  readonly #meta: Meta;
  #left: bigint;

  constructor(file: LmdbFile, meta: Meta) {
    this.#file = file;
    this.#meta = meta;
    this.known = new KnownPages(meta);
    // Pages of a corrupt file may form a cycle.
    this.#left = meta.lastPage + 1n;
  }

  visit(page: bigint, start: Key, end: Key): void {
    this.known.add(page);
    const nodes = this.#left-- < 0n ? null : this.#file.nodes(page, this.#meta);
    if (nodes === null || !isInOrder(nodes, start, end)) return void this.found.push({ start, end, leaf: null });
    const isBranch = nodes[0]?.child !== undefined && nodes[0].child !== null;
    if (isBranch)
      return nodes.forEach(({ key, child }, i) =>
        this.visit(child as bigint, i === 0 ? start : key, nodes[i + 1]?.key ?? end),
      );
    this.#leaf(page, nodes, start, end);
  }

  #leaf(page: bigint, nodes: readonly PageNode[], start: Key, end: Key): void {
    // A missing long value is an unreadable range of one key.
    let from = start;
    for (const { key, longValue } of nodes) {
      if (longValue === null) continue;
      this.known.add(longValue.page, longValue.pageCount);
      if (this.#file.isLongValue(longValue.page, this.#meta)) continue;
      this.found.push({ start: from, end: key, leaf: page }, { start: key, end: `${key}\0`, leaf: null });
      from = `${key}\0`;
    }
    this.found.push({ start: from, end, leaf: page });
  }

  /** Splits an unreadable range into the parts that orphaned leaves cover and the parts that remain unreadable. */
  filled(gap: LeafRange, { leaves, isAll }: LostPages): LeafRange[] {
    this.found.length = 0;
    const within = leaves.filter(({ first, last }) => first >= gap.start && last < gap.end);
    let from = gap.start;
    within.forEach(({ page, first, last }, i) => {
      // A leaf between two orphaned leaves may have been lost.
      if (!isAll && first > from) this.found.push({ start: from, end: first, leaf: null });
      const end = isAll ? (within[i + 1]?.first ?? gap.end) : `${last}\0`;
      this.#leaf(page, this.#file.nodes(page, this.#meta) ?? [], isAll ? from : first, end);
      from = end;
    });
    if (from < gap.end) this.found.push({ ...gap, start: from });
    return [...this.found];
  }
}

/** The first key of a branch is unused. */
const isInOrder = (nodes: readonly PageNode[], start: Key, end: Key): boolean =>
  nodes.every(
    ({ key }, i) => (i === 0 ? key === '' || key >= start : key > (nodes[i - 1] as PageNode).key) && key < end,
  );
