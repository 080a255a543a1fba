/**
 * The journal: values that were replaced or deleted here, the last of them, for whoever asks why a value is gone.
 *
 * A record holds only what was not replaced, so without it nobody can tell what stood there before. It is opt-in, this
 * node's own, never replicated, and bounded by entries and by bytes: the oldest go. It is written with what replaces the
 * value, in the same batch, so it never tells of what did not become durable. A value that is written again as it was is not
 * noted, nor is an addition to a counter, nor what the store itself keeps.
 *
 *     j number → entry       number 1, 2, 3 …; those there are make one run
 *     j        → since when it is kept (wall time, ms)
 *     J path number → length of the path, to find them by path
 *
 * Each entry carries the sum of the bytes of all before it, so that the bounds need no count of their own on the disk.
 */
import { Reader, Writer } from '../../crdts/bytes.ts';
import type { Actor, Dot } from '../../crdts/dot.ts';
import { keyOfNumber, numberOfKey } from '../../crdts/engine.ts';
import { parsePath, type Path, SYSTEM } from '../../crdts/path.ts';
import { type Entry, type Row, readRow, writeRow } from '../../crdts/record.ts';
import type { OrderedStore } from '../../crdts/store.ts';
import { StoredMap } from '../../crdts/stored-map.ts';
import { chainBegin } from '../../crdts/types/counter.ts';

export interface JournalBounds {
  /** Replaced values to keep, 1–100,000. */
  readonly entries: number;
  /** Bytes of paths and values in all. */
  readonly bytes: number;
}

export interface Replaced {
  readonly entry: Entry;
  /** The event that took its place; null: one that has left nothing here, such as a delete that is forgotten already. */
  readonly replacedBy: Dot | null;
  /** Wall time at which that came about here. */
  readonly atMs: number;
}

/** What the journal keeps by number. `before`: the bytes of all entries before it. */
interface Item extends Replaced {
  readonly path: Path;
  readonly before: number;
}

/** Entries removed at a time when all go. */
const PAGE = 1_000;

const NUMBERS_START = '\x01';
const KEYS_END = '\u0100';
const SINCE = '';

export class Journal {
  readonly #items: StoredMap<Uint8Array>;
  readonly #byPath: StoredMap<Uint8Array>;
  readonly #bounds: JournalBounds | null;
  /** The numbers there are: `first` … `next` − 1. */
  #first: number;
  #next: number;
  /** The bytes of all entries that ever were, and of those that went. */
  #total: number;
  #gone: number;

  /** `bounds`: null to read what is there, and note nothing. `nowMs`: when it begins, if it does now. */
  constructor(store: OrderedStore, shard: number, bounds: JournalBounds | null, nowMs: number) {
    const space = (letter: string): string => letter + String.fromCharCode(shard >> 8, shard & 0xff);
    this.#items = new StoredMap(store, space('j'), BYTES);
    this.#byPath = new StoredMap(store, space('J'), BYTES);
    this.#bounds = bounds;
    const [first, last] = [this.#edge(false), this.#edge(true)];
    this.#first = first?.number ?? 1;
    this.#next = (last?.number ?? 0) + 1;
    this.#gone = first?.item?.before ?? 0;
    this.#total = this.#gone;
    if (last !== null && last.item !== null) this.#total = last.item.before + sizeOf(last.item.path, last.item.entry);
    if (bounds === null) return;
    // The disk has damaged what the count begins or ends with: it begins anew.
    if (first?.item === null || last?.item === null) this.clear();
    if (this.sinceMs === null) this.#items.put(SINCE, varint(Math.max(0, Math.floor(nowMs))));
    this.#keepWithin(bounds);
  }

  #edge(reverse: boolean): { number: number; item: Item | null } | null {
    for (const [key, bytes] of this.#items.range(NUMBERS_START, KEYS_END, { reverse, limit: 1 }))
      return { number: numberOfKey(key), item: readItem(bytes) };
    return null;
  }

  /** Since when replaced values are noted; null: they are not, and none are here. */
  get sinceMs(): number | null {
    const bytes = this.#items.get(SINCE);
    return bytes === undefined ? null : new Reader(bytes).varint();
  }

  get entryCount(): number {
    return this.#next - this.#first;
  }

  get byteCount(): number {
    return this.#total - this.#gone;
  }

  /** The record at `path` was `before` and is `after`: to be called in the batch that changes it. */
  note(path: Path, before: Row, after: Row, nowMs: number): void {
    if (this.#bounds === null || path.startsWith(SYSTEM)) return;
    const left = new Set(after.entries);
    const gone = before.entries.filter((entry) => entry.kind === 'live' && !left.has(entry));
    if (gone.length === 0) return;
    const replacedBy = replacerOf(before, after);
    for (const entry of gone) {
      if (isKept(path, entry, after.entries)) continue;
      this.#add(path, { entry, replacedBy, atMs: Math.max(0, Math.floor(nowMs)) });
    }
  }

  #add(path: Path, { entry, replacedBy, atMs }: Replaced): void {
    const { bytes } = this.#bounds as JournalBounds;
    const size = sizeOf(path, entry);
    // It would push out all the others, and not fit even then.
    if (size > bytes) return;
    const number = this.#next++;
    this.#items.put(keyOfNumber(number), writeItem({ path, entry, replacedBy, atMs, before: this.#total }));
    this.#byPath.put(path + keyOfNumber(number), varint(path.length));
    this.#total += size;
    this.#keepWithin(this.#bounds as JournalBounds);
  }

  /** Each entry goes once, so this costs what adding them has cost. */
  #keepWithin({ entries, bytes }: JournalBounds): void {
    while (this.entryCount > entries || (this.byteCount > bytes && this.entryCount > 0)) this.#evict();
  }

  #evict(): void {
    const key = keyOfNumber(this.#first);
    const item = this.#item(key);
    this.#first++;
    this.#items.delete(key);
    if (item === null) return;
    this.#gone = item.before + sizeOf(item.path, item.entry);
    this.#byPath.delete(item.path + key);
  }

  /** null: it is not there, or the disk has damaged it. */
  #item(key: string): Item | null {
    const bytes = this.#items.get(key);
    return bytes === undefined ? null : readItem(bytes);
  }

  /** Values that stood at `path`, the last replaced first; at most `limit`. */
  of(path: Path, limit: number): Replaced[] {
    const keys = Array.from(this.#byPath.range(path + NUMBERS_START, path + NUMBERS_END, { reverse: true, limit }));
    return keys.flatMap(([key]) => this.#item(key.slice(path.length)) ?? []);
  }

  /** The first path with `start` <= path < `end` of which something is noted; null: none. */
  firstPath(start: Path, end: Path): Path | null {
    for (const [key, length] of this.#byPath.range(start, end, { limit: 1 }))
      return key.slice(0, new Reader(length).varint());
    return null;
  }

  /** Forgets everything, and that it was kept: for a store that is opened without a journal. */
  clear(): void {
    for (const map of [this.#items, this.#byPath]) {
      for (;;) {
        const page = Array.from(map.range('', KEYS_END, { limit: PAGE }), ([key]) => key);
        for (const key of page) map.delete(key);
        if (page.length < PAGE) break;
      }
    }
    this.#first = this.#next;
    this.#gone = this.#total;
  }
}

/** Behind every number as a key: its first byte says how many follow, seven at most. */
const NUMBERS_END = '\x09';

const BYTES = { encode: (bytes: Uint8Array): Uint8Array => bytes, decode: (bytes: Uint8Array): Uint8Array => bytes };

/** About what an entry and its place in the two indexes take. */
const sizeOf = (path: Path, { body }: Entry): number => 2 * path.length + body.length + 64;

/** Something new says the same: a value that was written again, a chain of additions that goes on. */
function isKept(path: Path, entry: Entry, after: readonly Entry[]): boolean {
  const isCounter = parsePath(path).type === 'counter';
  return after.some((other) => {
    if (other.kind !== 'live') return false;
    if (isCounter) return other.actor === entry.actor && beginOf(other) === beginOf(entry);
    return other.body.length === entry.body.length && other.body.every((byte, i) => byte === entry.body[i]);
  });
}

/** NaN, which is no other's: the disk had damaged it. */
function beginOf(entry: Entry): number {
  try {
    return chainBegin(entry);
  } catch {
    return Number.NaN;
  }
}

function replacerOf(before: Row, after: Row): Dot | null {
  const known = new Set(before.entries);
  const [latest] = after.entries.filter((entry) => !known.has(entry)).toSorted((a, b) => b.time - a.time);
  return latest === undefined ? null : { actor: latest.actor, n: latest.n };
}

const writer = new Writer();

function varint(n: number): Uint8Array {
  writer.reset().varint(n);
  return writer.finish();
}

function writeItem({ path, entry, replacedBy, atMs, before }: Item): Uint8Array {
  writer.reset().byteStringBlob(path);
  writer.varint(before);
  writer.varint(atMs);
  writer.byteStringBlob(replacedBy?.actor ?? '');
  writer.varint(replacedBy?.n ?? 0);
  writeRow(writer, { entries: [entry], causalContext: null });
  return writer.finish();
}

/** null for what is none: a journal is not worth a store. */
function readItem(bytes: Uint8Array): Item | null {
  try {
    const reader = new Reader(bytes);
    const path = reader.byteStringBlob();
    const before = reader.varint();
    const atMs = reader.varint();
    const actor = reader.byteStringBlob() as Actor;
    const n = reader.varint();
    const [entry] = readRow(reader).entries;
    return entry === undefined ? null : { path, before, atMs, replacedBy: n === 0 ? null : { actor, n }, entry };
  } catch {
    return null;
  }
}
