/**
 * Finds the pages of LMDB's B+ tree that are unreachable because a page above them is corrupt. A corrupt branch page
 * then loses no data, because the leaf pages below it still exist and each contains its own keys.
 *
 * In every state of the file, each page is either used once or on the free list. A scan of the whole file therefore
 * finds the unreachable pages by elimination:
 *
 *     all pages − reachable pages − free pages = corrupt pages and the pages that only they referred to
 *
 * If the free list is corrupt too, nothing is recovered, because a freed leaf with old data cannot be told from a
 * current one.
 */
import type { Key } from '../../../../crdts/ordered/store.ts';
import { type LmdbFile, type Meta, WORD_BYTES, wordAt } from './lmdb-file.ts';
import { isTreeSound } from './soundness.ts';

/** An orphaned leaf: no readable page refers to it. */
export interface LostLeaf {
  readonly page: bigint;
  readonly first: Key;
  readonly last: Key;
}

/** The set of pages that are reachable or free. */
export class KnownPages {
  readonly #isKnown: Uint8Array;

  constructor({ lastPage }: Meta) {
    this.#isKnown = new Uint8Array(Number(lastPage) + 1);
  }

  has(page: number): boolean {
    return this.#isKnown[page] === 1;
  }

  add(page: bigint | number, count = 1): void {
    this.#isKnown.fill(1, Number(page), Number(page) + count);
  }
}

export interface LostPages {
  /** In key order. */
  readonly leaves: readonly LostLeaf[];
  /** True if the scan found no further corrupt pages, so that `leaves` is complete. */
  readonly isAll: boolean;
}

/** `known` must hold all reachable pages, including corrupt ones. This function adds the free pages to it. */
export function lostPages(file: LmdbFile, meta: Meta, known: KnownPages): LostPages {
  if (!addFree(file, meta, known)) return { leaves: [], isAll: false };
  const leaves: LostLeaf[] = [];
  let isAll = true;
  for (let page = 2; page <= Number(meta.lastPage); page++) {
    if (known.has(page)) continue;
    // Skip long values, whose contents may look like any page.
    const pageCount = file.longValuePages(BigInt(page), meta);
    if (pageCount > 0) page += pageCount - 1;
    else if (file.nodes(BigInt(page), meta) === null) isAll = false;
    else {
      const keys = file.leafKeys(BigInt(page), meta);
      if (keys !== null) leaves.push({ page: BigInt(page), ...keys });
    }
  }
  return { leaves: leaves.toSorted((a, b) => (a.first < b.first ? -1 : 1)), isAll };
}

/** Returns false if the free list is corrupt. */
function addFree(file: LmdbFile, meta: Meta, known: KnownPages): boolean {
  const pages = meta.freeRoot === null ? [] : [meta.freeRoot];
  // Pages of a corrupt file may form a cycle.
  let left = meta.lastPage;
  for (let page = pages.pop(); page !== undefined; page = pages.pop()) {
    const nodes = left-- > 0n ? file.nodes(page, meta) : null;
    if (nodes === null) return false;
    known.add(page);
    const below = nodes.flatMap(({ child }) => (child === null ? [] : [child]));
    pages.push(...below);
    if (below.length > 0) continue;
    for (const { longValue } of nodes) if (longValue !== null) known.add(longValue.page, longValue.pageCount);
    for (const [, list] of file.entries(page, meta)) {
      if (list === null) return false;
      addList(list, known);
    }
  }
  return true;
}

/**
 * A free list is a count followed by page numbers. 0 is an unused element, and −n precedes the first of n consecutive
 * pages.
 */
function addList(list: Uint8Array, known: KnownPages): void {
  const view = new DataView(list.buffer, list.byteOffset, list.length);
  const numberAt = (i: number): number => Number(BigInt.asIntN(8 * WORD_BYTES, wordAt(view, WORD_BYTES * i)));
  const end = Math.min(numberAt(0) + 1, Math.floor(list.length / WORD_BYTES));
  for (let i = 1; i < end; i++) {
    const number = numberAt(i);
    if (number > 0) known.add(number);
    else if (number < 0 && ++i < end) known.add(numberAt(i), -number);
  }
}

/**
 * Returns the latest state of the file, or null if both meta pages are corrupt.
 *
 * If one meta page is corrupt, it may have been the newer one, so the pages are scanned for the root of the next
 * transaction. A writer may have been killed during that transaction, so it is used only if its tree is intact.
 */
export function latestOf(file: LmdbFile, database: string): Meta | null {
  const [meta, earlier] = file.metas();
  if (meta === undefined || earlier !== undefined) return meta ?? null;
  const pages = BigInt(Math.floor(file.bytes / meta.pageBytes));
  for (let page = 2n; page < pages; page++) {
    const transaction = file.transactionOf(page, meta);
    if (transaction !== meta.transaction + 1n) continue;
    const root = file.nodes(page, meta)?.find(({ key }) => key === `${database}\0`)?.tree;
    // The free list of this state is unknown.
    const next = { ...meta, transaction, mainRoot: page, freeRoot: NOWHERE, lastPage: pages - 1n };
    if (typeof root === 'bigint' && isTreeSound(file, next, root)) return next;
  }
  return meta;
}

/** A page number that belongs to no tree. */
const NOWHERE = 0n;
