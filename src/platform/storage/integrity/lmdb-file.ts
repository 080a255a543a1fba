/**
 * Parses LMDB's data file directly, without LMDB.
 *
 *     page 0, page 1   meta pages; the one with the later transaction is current: page size, last page, two tree roots
 *     branch           child pages, each with its first key
 *     leaf             keys and values; a long value has its own (overflow) pages, and a named database its own tree
 *
 * Page numbers, transaction ids and sizes have the machine's word size, so the offsets differ between 32 and 64 bits.
 * Files on big-endian machines are not checked.
 */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { endianness } from 'node:os';
import type { Key } from '../../../../crdts/ordered/store.ts';

/** The word size of this process, which is 4 for a 32-bit Node on any kernel. */
export const WORD_BYTES = /64|s390x/.test(process.arch) ? 8 : 4;

/** The size of a page header. */
export const headBytesOf = (wordBytes: number): number => 2 * wordBytes + 8;
export const HEAD_BYTES = headBytesOf(WORD_BYTES);
/**
 * Offsets in the header of a non-meta page: page number, transaction, type, end of the node list and start of the
 * nodes.
 */
export const HEAD = {
  number: 0,
  transaction: WORD_BYTES,
  kind: HEAD_BYTES - 6,
  listEnd: HEAD_BYTES - 4,
  nodesBegin: HEAD_BYTES - 2,
  pageCount: HEAD_BYTES - 4,
} as const;
export const PAGE = { branch: 1, leaf: 2, longValue: 4 } as const;
/**
 * Stored keys in LMDB's root database: the file format, and the checkpoint position of the write-ahead log
 * (log-frames.ts).
 */
export const FORMAT_KEY = 'format';
export const LOG_KEY = 'log';
/**
 * The mask of page types. It includes three that must not occur in our trees: meta pages, and two types for databases
 * with duplicate keys.
 */
export const KINDS = 0x6f;

/** Offsets in a meta page. */
const META =
  WORD_BYTES === 8
    ? { magic: 24, pageBytes: 48, freeRoot: 88, mainRoot: 136, lastPage: 144, transaction: 152, end: 160 }
    : { magic: 16, pageBytes: 32, freeRoot: 56, mainRoot: 84, lastPage: 88, transaction: 92, end: 96 };
/** It follows the header of a meta page, in native byte order. */
export const MAGIC = 0xbeefc0de;
/** How often a meta page is read again while it keeps changing. */
const META_TRIES = 3;

/** A node header has two halves of a number (value size or child page), the node type and the key length. */
export const NODE_HEAD_BYTES = 8;
export const NODE = { kind: 4, keyBytes: 6, hasLongValue: 1, isTree: 2 } as const;
/** The offset of the root page in the record that describes a named database. */
const ROOT_AT = 8 + 4 * WORD_BYTES;
const NO_PAGE = BigInt.asUintN(8 * WORD_BYTES, -1n);

/** The page sizes that LMDB supports. */
const PAGE_BYTES = [256, 512, 1_024, 2_048, 4_096, 8_192, 16_384, 32_768, 65_536];

/** Whether this machine's file layout is supported. */
export const isKnownHere = endianness() === 'LE';
const isLittle = true;

export interface Meta {
  readonly pageBytes: number;
  /** The root of the free list. */
  readonly freeRoot: bigint | null;
  readonly mainRoot: bigint | null;
  readonly lastPage: bigint;
  readonly transaction: bigint;
}

/** A node that refers to other pages. */
export interface PageNode {
  /** In a branch, the first key under `child`, or '' for the first child. */
  readonly key: Key;
  readonly child: bigint | null;
  /** The root of a named database. Null for other nodes and for an empty database. */
  readonly tree: bigint | null;
  readonly longValue: { readonly page: bigint; readonly pageCount: number } | null;
}

export class LmdbFile {
  readonly #file: number;

  /** Throws file system errors. The caller must call `close`. */
  constructor(path: string) {
    this.#file = openSync(path, 'r');
  }

  close(): void {
    closeSync(this.#file);
  }

  get bytes(): number {
    return fstatSync(this.#file).size;
  }

  /** Returns the latest meta page, or null if the file is not recognised. */
  meta(): Meta | null {
    return this.metas()[0] ?? null;
  }

  /**
   * Returns the latest meta page and the previous one, whose pages have not been reused yet. Fewer than two means that
   * a meta page is corrupt.
   */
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
    // A read that overlaps a commit can mix the old and the new meta page. Two equal reads rule that out.
    let view = this.#read(at, META.end);
    for (let tries = 0; tries < META_TRIES; tries++) {
      const before = view;
      view = this.#read(at, META.end);
      if (before === null || view === null || bytesOf(before).equals(bytesOf(view))) break;
    }
    if (view === null || view.getUint32(META.magic, isLittle) !== MAGIC) return null;
    const pageBytes = view.getUint32(META.pageBytes, isLittle);
    if (!PAGE_BYTES.includes(pageBytes)) return null;
    return {
      pageBytes,
      freeRoot: pageAt(view, META.freeRoot),
      mainRoot: pageAt(view, META.mainRoot),
      lastPage: wordAt(view, META.lastPage),
      transaction: wordAt(view, META.transaction),
    };
  }

  /** Reads `length` bytes at offset `at` into the start of `bytes`. Returns false if the file is too short. */
  readInto(bytes: Uint8Array, at: number, length: number): boolean {
    return Number.isSafeInteger(at) && readSync(this.#file, bytes, 0, length, at) === length;
  }

  /**
   * Returns the root of a named database, null if it is empty or missing, or undefined if the page that lists it is
   * corrupt.
   */
  rootOf(database: string, meta: Meta): bigint | null | undefined {
    const main = meta.mainRoot === null ? [] : this.nodes(meta.mainRoot, meta);
    return main === null ? undefined : (main.find(({ key }) => key === `${database}\0`)?.tree ?? null);
  }

  /** Returns null if the file is too short. */
  #read(at: number, length: number): DataView | null {
    const bytes = Buffer.allocUnsafe(length);
    if (!this.readInto(bytes, at, length)) return null;
    return new DataView(bytes.buffer, bytes.byteOffset, length);
  }

  /**
   * Returns all nodes of a branch, or the nodes of a leaf that refer to other pages. Returns null if the page is
   * missing or corrupt.
   */
  nodes(page: bigint, { pageBytes }: Meta): PageNode[] | null {
    const view = this.#read(Number(page) * pageBytes, pageBytes);
    if (view === null || wordAt(view, HEAD.number) !== page) return null;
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
      // Most nodes are short values. Skip them without allocating, as there may be millions.
      const leads =
        kind === PAGE.branch || (view.getUint16(node + NODE.kind, isLittle) & (NODE.hasLongValue | NODE.isTree)) !== 0;
      if (!isWithin(view, node, kind === PAGE.branch, pageBytes)) return null;
      if (leads) nodes.push(nodeAt(view, node, kind === PAGE.branch, pageBytes));
    }
    return nodes;
  }

  /** Returns the entries of a leaf that `nodes` has validated, in order. A missing long value is null. */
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

  /** Returns the transaction that wrote the page, or 0 if the page is missing or has the wrong number. */
  transactionOf(page: bigint, { pageBytes }: Meta): bigint {
    const view = this.#read(Number(page) * pageBytes, HEAD_BYTES);
    return view !== null && wordAt(view, HEAD.number) === page ? wordAt(view, HEAD.transaction) : 0n;
  }

  /** Returns the first and last key of a leaf, or null if the page is empty or not a leaf. */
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

  /** Returns the page count of the long value that starts at this page, or 0 if none starts here. */
  longValuePages(page: bigint, { pageBytes }: Meta): number {
    const view = this.#read(Number(page) * pageBytes, HEAD_BYTES);
    const isIt =
      view !== null &&
      wordAt(view, HEAD.number) === page &&
      (view.getUint16(HEAD.kind, isLittle) & KINDS) === PAGE.longValue;
    return isIt ? view.getUint32(HEAD.pageCount, isLittle) : 0;
  }

  #longValue(page: bigint, length: number, meta: Meta): Uint8Array | null {
    const view = this.isLongValue(page, meta) ? this.#read(Number(page) * meta.pageBytes + HEAD_BYTES, length) : null;
    return view === null ? null : new Uint8Array(view.buffer, view.byteOffset, length).slice();
  }
}

const bytesOf = (view: DataView): Buffer => Buffer.from(view.buffer, view.byteOffset, view.byteLength);

const isLater = (a: Meta, b: Meta): number => Number(b.transaction - a.transaction);

export const wordAt = (view: DataView, at: number): bigint =>
  WORD_BYTES === 8 ? view.getBigUint64(at, isLittle) : BigInt(view.getUint32(at, isLittle));

function pageAt(view: DataView, at: number): bigint | null {
  const page = wordAt(view, at);
  return page === NO_PAGE ? null : page;
}

/** Whether the key and value end within the page. */
function isWithin(view: DataView, at: number, isBranch: boolean, pageBytes: number): boolean {
  const value = at + NODE_HEAD_BYTES + view.getUint16(at + NODE.keyBytes, isLittle);
  if (isBranch) return value <= pageBytes;
  const isLong = (view.getUint16(at + NODE.kind, isLittle) & NODE.hasLongValue) !== 0;
  return value + (isLong ? WORD_BYTES : valueBytesAt(view, at)) <= pageBytes;
}

const valueBytesAt = (view: DataView, at: number): number =>
  view.getUint16(at, isLittle) + view.getUint16(at + 2, isLittle) * 0x1_0000;

function nodeAt(view: DataView, at: number, isBranch: boolean, pageBytes: number): PageNode {
  const kind = view.getUint16(at + NODE.kind, isLittle);
  const keyBytes = view.getUint16(at + NODE.keyBytes, isLittle);
  const value = at + NODE_HEAD_BYTES + keyBytes;
  const key = Buffer.from(view.buffer, view.byteOffset + at + NODE_HEAD_BYTES, keyBytes).toString('latin1');
  if (isBranch) {
    const child = BigInt(valueBytesAt(view, at)) + (WORD_BYTES === 8 ? BigInt(kind) << 32n : 0n);
    return { key, child, tree: null, longValue: null };
  }
  const tree = (kind & NODE.isTree) !== 0 ? pageAt(view, value + ROOT_AT) : null;
  const pageCount = Math.ceil((HEAD_BYTES + valueBytesAt(view, at)) / pageBytes);
  const longValue = (kind & NODE.hasLongValue) !== 0 ? { page: wordAt(view, value), pageCount } : null;
  return { key, child: null, tree, longValue };
}
