/**
 * What is missing of LMDB's file, and which of its pages the disk has damaged: looked for before LMDB reads them.
 *
 * LMDB maps the file into memory and takes it for whole and good. To read a page behind its end is the end of the process (SIGBUS), and so
 * is, for a cursor, a page that is none of a tree (an assertion). Neither is an error that could be caught.
 *
 *     the file is shorter than it says     walk the trees: does all that hangs on them lie within it? Pages at the end that were free
 *                                          again in the transaction that took them may never have been written
 *     pages may be damaged                 walk the records: which keys lie under pages that make no sense?
 */
import type { Key } from '../../../crdts/store.ts';
import { isKnownHere, LmdbFile, type Meta, type PageNode } from './lmdb-file.ts';
import { KnownPages, type LostPages, lostPages } from './lost-pages.ts';

/** A writer that is at work may change what is being walked. Then it is looked at again, so often. */
const TRIES = 5;

/** How many bytes are there, and that all which are needed are. */
export interface Extent {
  readonly bytes: number;
  readonly isWhole: boolean;
}

/** Throws the file system's errors. Costs two reads where the file is as long as it says. */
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

/** Whether every page that hangs on the roots lies within so many bytes. One that makes no sense leads nowhere. */
function isWithin(file: LmdbFile, meta: Meta, bytes: number): boolean {
  const isThere = (page: bigint, count: number): boolean =>
    (page + BigInt(count)) * BigInt(meta.pageBytes) <= BigInt(bytes);
  const pages = [meta.freeRoot, meta.mainRoot].filter((root) => root !== null);
  // Of a damaged file the pages may lead in a circle.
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

/** Keys from `start` on and before `end`: in a leaf, or nowhere (null), since the disk has damaged what leads to them. */
export interface Stretch {
  readonly start: Key;
  readonly end: Key;
  readonly leaf: bigint | null;
}

/** Behind every key. */
const KEYS_END: Key = '\u0100';

/**
 * All of the named database, in order. Nobody may write meanwhile. Reads all that is no long value: some 5 µs for each page, and twice that
 * where something is damaged.
 */
export function stretchesOf(file: LmdbFile, meta: Meta, database: string): Stretch[] {
  const root = file.rootOf(database, meta);
  const search = new Search(file, meta);
  if (root === undefined) search.found.push({ start: '', end: KEYS_END, leaf: null });
  else if (root !== null) search.look(root, '', KEYS_END);
  if (search.found.every(({ leaf }) => leaf !== null)) return search.found;
  if (meta.mainRoot !== null) search.known.add(meta.mainRoot);
  const lost = lostPages(file, meta, search.known);
  return [...search.found].flatMap((stretch) => (stretch.leaf === null ? search.filled(stretch, lost) : [stretch]));
}

/** Whether the file is LMDB's, as far as one of its first two pages says. */
export function isKnown(path: string): boolean {
  const file = new LmdbFile(path);
  try {
    return file.meta() !== null;
  } finally {
    file.close();
  }
}

class Search {
  readonly found: Stretch[] = [];
  readonly known: KnownPages;
  readonly #file: LmdbFile;
  readonly #meta: Meta;
  #left: bigint;

  constructor(file: LmdbFile, meta: Meta) {
    this.#file = file;
    this.#meta = meta;
    this.known = new KnownPages(meta);
    // Of a damaged file the pages may lead in a circle.
    this.#left = meta.lastPage + 1n;
  }

  look(page: bigint, start: Key, end: Key): void {
    this.known.add(page);
    const nodes = this.#left-- < 0n ? null : this.#file.nodes(page, this.#meta);
    if (nodes === null || !isInOrder(nodes, start, end)) return void this.found.push({ start, end, leaf: null });
    const isBranch = nodes[0]?.child !== undefined && nodes[0].child !== null;
    if (isBranch)
      return nodes.forEach(({ key, child }, i) =>
        this.look(child as bigint, i === 0 ? start : key, nodes[i + 1]?.key ?? end),
      );
    this.#leaf(page, nodes, start, end);
  }

  #leaf(page: bigint, nodes: readonly PageNode[], start: Key, end: Key): void {
    // A long value that is not there is a stretch of one key.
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

  /** What is left of a stretch that cannot be reached, once the leaves are known that nothing leads to. */
  filled(gap: Stretch, { leaves, isAll }: LostPages): Stretch[] {
    this.found.length = 0;
    const within = leaves.filter(({ first, last }) => first >= gap.start && last < gap.end);
    let from = gap.start;
    within.forEach(({ page, first, last }, i) => {
      // Between two of them there may have been another.
      if (!isAll && first > from) this.found.push({ start: from, end: first, leaf: null });
      const end = isAll ? (within[i + 1]?.first ?? gap.end) : `${last}\0`;
      this.#leaf(page, this.#file.nodes(page, this.#meta) ?? [], isAll ? from : first, end);
      from = end;
    });
    if (from < gap.end) this.found.push({ ...gap, start: from });
    return [...this.found];
  }
}

/** The first key of a branch says nothing. */
const isInOrder = (nodes: readonly PageNode[], start: Key, end: Key): boolean =>
  nodes.every(
    ({ key }, i) => (i === 0 ? key === '' || key >= start : key > (nodes[i - 1] as PageNode).key) && key < end,
  );
