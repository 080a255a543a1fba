/**
 * LMDB's file as it is on the disk, read without LMDB.
 *
 *     page 0, page 1   two meta pages; the one with the later transaction counts: page size, last page, the roots of two trees
 *     branch           child pages, each with the first key under it
 *     leaf             keys and values; a long value lies in pages of its own, a named database is a tree of its own
 *
 * Known for 64-bit machines that begin with the low byte; of others' files nothing is said.
 */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { endianness } from 'node:os';
import type { Key } from '../../../crdts/store.ts';

export const HEAD_BYTES = 24;
/** Of every page but a meta page: its number, who wrote it, what it is, where its list of nodes ends, and where the nodes begin. */
export const HEAD = { number: 0, transaction: 8, kind: 18, listEnd: 20, nodesBegin: 22, pageCount: 20 } as const;
export const PAGE = { branch: 1, leaf: 2, longValue: 4 } as const;
/** Keys of the file itself, beside the database with its records: what the file is, and what it has of the log (log-frames.ts). */
export const FORMAT_KEY = 'format';
export const LOG_KEY = 'log';
/** With those that no page of ours is: a meta page, and two of databases with several values for a key. */
export const KINDS = 0x6f;

/** Within a meta page. */
const META = {
  magic: 24,
  pageBytes: 48,
  freeRoot: 88,
  mainRoot: 136,
  lastPage: 144,
  transaction: 152,
  end: 160,
} as const;
const MAGIC = 0xbeefc0de;

/** Two halves of a number, what kind of node it is, and how long its key is. */
export const NODE_HEAD_BYTES = 8;
export const NODE = { kind: 4, keyBytes: 6, hasLongValue: 1, isTree: 2 } as const;
/** Within what a leaf says of a named database. */
const ROOT_AT = 40;
const NO_PAGE = 0xffff_ffff_ffff_ffffn;

/** Those that LMDB can have. */
const PAGE_BYTES = [256, 512, 1_024, 2_048, 4_096, 8_192, 16_384, 32_768, 65_536];

/** Whether files of this machine are known. */
export const isKnownHere = process.arch.includes('64') && endianness() === 'LE';
const isLittle = true;

export interface Meta {
  readonly pageBytes: number;
  /** Of the free pages. */
  readonly freeRoot: bigint | null;
  readonly mainRoot: bigint | null;
  readonly lastPage: bigint;
  readonly transaction: bigint;
}

/** What a page says of a key that leads to other pages. */
export interface PageNode {
  /** Of a branch, the first of those under `child`; '' for the first child. */
  readonly key: Key;
  readonly child: bigint | null;
  /** The root of a named database; null also of one that is empty. */
  readonly tree: bigint | null;
  readonly longValue: { readonly page: bigint; readonly pageCount: number } | null;
}

export class LmdbFile {
  readonly #file: number;

  /** Throws the file system's errors. To be closed. */
  constructor(path: string) {
    this.#file = openSync(path, 'r');
  }

  close(): void {
    closeSync(this.#file);
  }

  get bytes(): number {
    return fstatSync(this.#file).size;
  }

  /** The last state that was written; null: nothing is known of such a file. */
  meta(): Meta | null {
    return this.metas()[0] ?? null;
  }

  /** The last state, and the one before it: none of the pages of that are used again yet. Fewer: the disk has damaged a meta page. */
  metas(): Meta[] {
    if (!isKnownHere) return [];
    const first = this.#metaAt(0);
    const places = first === null ? PAGE_BYTES : [first.pageBytes];
    const others = places
      .map((pageBytes) => this.#metaAt(pageBytes))
      .filter((meta, i) => meta?.pageBytes === places[i]);
    return [first, ...others].filter((meta) => meta !== null && meta !== undefined).toSorted(isLater);
  }

  #metaAt(at: number): Meta | null {
    const view = this.#read(at, META.end);
    if (view === null || view.getUint32(META.magic, isLittle) !== MAGIC) return null;
    const pageBytes = view.getUint32(META.pageBytes, isLittle);
    if (!PAGE_BYTES.includes(pageBytes)) return null;
    return {
      pageBytes,
      freeRoot: pageAt(view, META.freeRoot),
      mainRoot: pageAt(view, META.mainRoot),
      lastPage: view.getBigUint64(META.lastPage, isLittle),
      transaction: view.getBigUint64(META.transaction, isLittle),
    };
  }

  /** Reads `length` bytes at `at` to the beginning of `bytes`. False: so many are not there. */
  readInto(bytes: Uint8Array, at: number, length: number): boolean {
    return Number.isSafeInteger(at) && readSync(this.#file, bytes, 0, length, at) === length;
  }

  /** The root of a named database; null: it is empty, or not there; undefined: the page that would say so makes no sense. */
  rootOf(database: string, meta: Meta): bigint | null | undefined {
    const main = meta.mainRoot === null ? [] : this.nodes(meta.mainRoot, meta);
    return main === null ? undefined : (main.find(({ key }) => key === `${database}\0`)?.tree ?? null);
  }

  /** null: so many bytes are not there. */
  #read(at: number, length: number): DataView | null {
    const bytes = Buffer.allocUnsafe(length);
    if (!this.readInto(bytes, at, length)) return null;
    return new DataView(bytes.buffer, bytes.byteOffset, length);
  }

  /** The nodes of a branch, or those of a leaf that lead on; null: the page is not there, or makes no sense. */
  nodes(page: bigint, { pageBytes }: Meta): PageNode[] | null {
    const view = this.#read(Number(page) * pageBytes, pageBytes);
    if (view === null || view.getBigUint64(HEAD.number, isLittle) !== page) return null;
    const kind = view.getUint16(HEAD.kind, isLittle) & KINDS;
    const [listEnd, nodesBegin] = [HEAD.listEnd, HEAD.nodesBegin].map((at) => view.getUint16(at, isLittle)) as [
      number,
      number,
    ];
    const room = pageBytes - HEAD_BYTES;
    if ((kind !== PAGE.branch && kind !== PAGE.leaf) || listEnd > nodesBegin || nodesBegin > room) return null;
    const nodes: PageNode[] = [];
    for (let at = HEAD_BYTES; at < HEAD_BYTES + listEnd; at += 2) {
      const node = HEAD_BYTES + view.getUint16(at, isLittle);
      if (node < HEAD_BYTES + nodesBegin || node + NODE_HEAD_BYTES > pageBytes) return null;
      // Most are short values, and of a million of them nothing is made.
      const leads =
        kind === PAGE.branch || (view.getUint16(node + NODE.kind, isLittle) & (NODE.hasLongValue | NODE.isTree)) !== 0;
      if (!isWithin(view, node, kind === PAGE.branch, pageBytes)) return null;
      if (leads) nodes.push(nodeAt(view, node, kind === PAGE.branch, pageBytes));
    }
    return nodes;
  }

  /** The keys and values of a leaf that `nodes` has found good, in order. A long value that is not there is null. */
  entries(page: bigint, meta: Meta): (readonly [Key, Uint8Array | null])[] {
    const view = this.#read(Number(page) * meta.pageBytes, meta.pageBytes) as DataView;
    const count = view.getUint16(HEAD.listEnd, isLittle) / 2;
    return Array.from({ length: count }, (_, i) => {
      const at = HEAD_BYTES + view.getUint16(HEAD_BYTES + 2 * i, isLittle);
      const { key, longValue } = nodeAt(view, at, false, meta.pageBytes);
      const begin = at + NODE_HEAD_BYTES + key.length;
      const length = valueBytesAt(view, at);
      if (longValue !== null) return [key, this.#longValue(longValue.page, length, meta)];
      return [key, new Uint8Array(view.buffer, view.byteOffset + begin, length).slice()];
    });
  }

  /** The transaction that wrote the page; 0: it is another, or not there. */
  transactionOf(page: bigint, { pageBytes }: Meta): bigint {
    const view = this.#read(Number(page) * pageBytes, HEAD_BYTES);
    return view?.getBigUint64(HEAD.number, isLittle) === page ? view.getBigUint64(HEAD.transaction, isLittle) : 0n;
  }

  /** The first and the last key of a leaf; null: it is none, or is empty. */
  leafKeys(page: bigint, meta: Meta): { first: Key; last: Key } | null {
    const nodes = this.nodes(page, meta);
    if (nodes === null || nodes.some(({ child }) => child !== null)) return null;
    const entries = this.entries(page, meta);
    const [first, last] = [entries[0], entries.at(-1)];
    return first === undefined || last === undefined ? null : { first: first[0], last: last[0] };
  }

  /** Whether a long value begins at this page. */
  isLongValue(page: bigint, meta: Meta): boolean {
    return this.longValuePages(page, meta) > 0;
  }

  /** How many pages the long value has that begins at this one; 0: none does. */
  longValuePages(page: bigint, { pageBytes }: Meta): number {
    const view = this.#read(Number(page) * pageBytes, HEAD_BYTES);
    const isIt =
      view !== null &&
      view.getBigUint64(HEAD.number, isLittle) === page &&
      (view.getUint16(HEAD.kind, isLittle) & KINDS) === PAGE.longValue;
    return isIt ? view.getUint32(HEAD.pageCount, isLittle) : 0;
  }

  #longValue(page: bigint, length: number, meta: Meta): Uint8Array | null {
    const view = this.isLongValue(page, meta) ? this.#read(Number(page) * meta.pageBytes + HEAD_BYTES, length) : null;
    return view === null ? null : new Uint8Array(view.buffer, view.byteOffset, length).slice();
  }
}

const isLater = (a: Meta, b: Meta): number => Number(b.transaction - a.transaction);

function pageAt(view: DataView, at: number): bigint | null {
  const page = view.getBigUint64(at, isLittle);
  return page === NO_PAGE ? null : page;
}

/** Whether key and value end where the page does, or before. */
function isWithin(view: DataView, at: number, isBranch: boolean, pageBytes: number): boolean {
  const value = at + NODE_HEAD_BYTES + view.getUint16(at + NODE.keyBytes, isLittle);
  if (isBranch) return value <= pageBytes;
  const isLong = (view.getUint16(at + NODE.kind, isLittle) & NODE.hasLongValue) !== 0;
  return value + (isLong ? 8 : valueBytesAt(view, at)) <= pageBytes;
}

const valueBytesAt = (view: DataView, at: number): number =>
  view.getUint16(at, isLittle) + view.getUint16(at + 2, isLittle) * 0x1_0000;

function nodeAt(view: DataView, at: number, isBranch: boolean, pageBytes: number): PageNode {
  const kind = view.getUint16(at + NODE.kind, isLittle);
  const keyBytes = view.getUint16(at + NODE.keyBytes, isLittle);
  const value = at + NODE_HEAD_BYTES + keyBytes;
  const key = Buffer.from(view.buffer, view.byteOffset + at + NODE_HEAD_BYTES, keyBytes).toString('latin1');
  if (isBranch) {
    const child = BigInt(valueBytesAt(view, at)) + (BigInt(kind) << 32n);
    return { key, child, tree: null, longValue: null };
  }
  const tree = (kind & NODE.isTree) !== 0 ? pageAt(view, value + ROOT_AT) : null;
  const pageCount = Math.ceil((HEAD_BYTES + valueBytesAt(view, at)) / pageBytes);
  const longValue = (kind & NODE.hasLongValue) !== 0 ? { page: view.getBigUint64(value, isLittle), pageCount } : null;
  return { key, child: null, tree, longValue };
}
