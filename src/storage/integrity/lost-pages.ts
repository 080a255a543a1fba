/**
 * What a damaged page led to, found by looking through the whole file. A branch that the disk has spoilt costs nothing then: the leaves
 * below it are there, and each says itself which keys it has.
 *
 *     all pages − those that the trees lead to − those that are free     = the damaged ones, and what they alone led to
 *
 * LMDB keeps that sum: in every state of the file each page is used once, or free. Where the list of free pages is damaged too, nothing is
 * taken: an old leaf looks as good as a new one.
 */
import type { Key } from '../../../crdts/store.ts';
import type { LmdbFile, Meta } from './lmdb-file.ts';
import { isTreeSound } from './soundness.ts';

/** A leaf that nothing leads to. */
export interface LostLeaf {
  readonly page: bigint;
  readonly first: Key;
  readonly last: Key;
}

/** Pages that a tree leads to, or that are free. */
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
  /** In the order of their keys. */
  readonly leaves: readonly LostLeaf[];
  /** No page was found that makes no sense, beside those that were known to be damaged: there were no others. */
  readonly isAll: boolean;
}

/** `known`: all that the trees lead to, damaged ones too; is told of the free ones. */
export function lostPages(file: LmdbFile, meta: Meta, known: KnownPages): LostPages {
  if (!addFree(file, meta, known)) return { leaves: [], isAll: false };
  const leaves: LostLeaf[] = [];
  let isAll = true;
  for (let page = 2; page <= Number(meta.lastPage); page++) {
    if (known.has(page)) continue;
    // What lies in a long value may look like anything.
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

/** False: what says so is damaged. */
function addFree(file: LmdbFile, meta: Meta, known: KnownPages): boolean {
  const pages = meta.freeRoot === null ? [] : [meta.freeRoot];
  // Of a damaged file the pages may lead in a circle.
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

/** How many there are, then the pages; 0 is a gap, and −n stands before the first of n pages in a row. */
function addList(list: Uint8Array, known: KnownPages): void {
  const view = new DataView(list.buffer, list.byteOffset, list.length);
  const end = Math.min(Number(view.getBigInt64(0, true)) + 1, list.length >> 3);
  for (let i = 1; i < end; i++) {
    const number = Number(view.getBigInt64(8 * i, true));
    if (number > 0) known.add(number);
    else if (number < 0 && ++i < end) known.add(Number(view.getBigInt64(8 * i, true)), -number);
  }
}

/**
 * The last state of the file; null: both pages that say where it begins are damaged. With one of them gone it may be that of the other, or the
 * one after it, whose root is then found among the pages. That may also be one that a writer was killed in; so it counts where it is whole.
 */
export function latestOf(file: LmdbFile, database: string): Meta | null {
  const [meta, earlier] = file.metas();
  if (meta === undefined || earlier !== undefined) return meta ?? null;
  const pages = BigInt(Math.floor(file.bytes / meta.pageBytes));
  for (let page = 2n; page < pages; page++) {
    const transaction = file.transactionOf(page, meta);
    if (transaction !== meta.transaction + 1n) continue;
    const root = file.nodes(page, meta)?.find(({ key }) => key === `${database}\0`)?.tree;
    // Of this one nobody knows which pages are free.
    const next = { ...meta, transaction, mainRoot: page, freeRoot: NOWHERE, lastPage: pages - 1n };
    if (typeof root === 'bigint' && isTreeSound(file, next, root)) return next;
  }
  return meta;
}

/** A page that is none of a tree. */
const NOWHERE = 0n;
