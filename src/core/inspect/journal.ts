/**
 * The journal keeps the most recently overwritten or deleted values, to explain why a value is gone.
 *
 * A record holds only current values, so earlier ones are otherwise lost. The journal is opt-in, local and never
 * replicated. It is limited in entries and bytes, and evicts the oldest entries first. An entry is written in the same
 * batch as the change, so it never describes a change that did not become durable. The journal skips rewrites of the
 * same value, counter additions, system records and the marks of deletes. A deleted row keeps its values until its purge.
 *
 *     j number → entry       numbers are 1, 2, 3 …, without gaps
 *     j        → when the journal was started (wall clock, ms)
 *     J path number → length of the path; an index by path
 *
 * Each entry stores the total size of all earlier entries, so enforcing the limits needs no separate counter on disk.
 */
import { Reader, toByteString, Writer } from '../../../crdts/encoding/bytes.ts';
import type { Actor, Dot } from '../../../crdts/causality/dot.ts';
import { isMarkPath } from '../../../crdts/deletes/mark-path.ts';
import { type Engine, keyOfNumber, numberOfKey } from '../../../crdts/engine/engine.ts';
import { parsePath, type Path, SYSTEM } from '../../../crdts/encoding/path.ts';
import {
  type Entry,
  ofKind,
  type StoredRecord,
  readStoredRecord,
  writeStoredRecord,
} from '../../../crdts/records/record.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import type { StoredMap } from '../../../crdts/ordered/stored-map.ts';
import { chainBegin } from '../../../crdts/types/counter.ts';
import { eraseJournal, journalMapsIn, KEYS_END } from './journal-keys.ts';

export interface JournalBounds {
  /** The maximum number of replaced values, 1–100,000. */
  readonly entries: number;
  /** The maximum total size of paths and values. */
  readonly bytes: number;
}

export interface Replaced {
  readonly entry: Entry;
  /** The dot that replaced it. Null if no trace of that dot remains, as with a garbage-collected delete. */
  readonly replacedBy: Dot | null;
  /** The wall-clock time at which it was replaced on this node. */
  readonly atMs: number;
}

/** A stored journal entry. `before` is the total size of all earlier entries. */
interface Item extends Replaced {
  readonly path: Path;
  readonly before: number;
}

const NUMBERS_START = '\x01';
const SINCE = '';

export interface JournalParts {
  readonly core: { readonly engine: Engine };
  /** Null if the replica adds nothing to its journal. */
  readonly journalBounds: JournalBounds | null;
  readonly now: () => { readonly wallMs: number };
}

export const journalOf = ({ core: { engine }, journalBounds, now }: JournalParts): Journal =>
  new Journal(engine.store, journalBounds, now().wallMs);

export class Journal {
  readonly #items: StoredMap<Uint8Array>;
  readonly #byPath: StoredMap<Uint8Array>;
  readonly #bounds: JournalBounds | null;
  /** The stored entries are numbered `first` to `next` − 1. */
  #first: number;
  #next: number;
  /** The total size of all entries ever added, and of those evicted. */
  #total: number;
  #gone: number;

  /** If `bounds` is null, the journal is read-only. `nowMs` is the start time if the journal is new. */
  constructor(store: OrderedStore, bounds: JournalBounds | null, nowMs: number) {
    [this.#items, this.#byPath] = journalMapsIn(store);
    this.#bounds = bounds;
    const [first, last] = [this.#edge(false), this.#edge(true)];
    this.#first = first?.number ?? 1;
    this.#next = (last?.number ?? 0) + 1;
    this.#gone = first?.item?.before ?? 0;
    this.#total = this.#gone;
    if (last !== null && last.item !== null) this.#total = last.item.before + sizeOf(last.item.path, last.item.entry);
    if (bounds === null) return;
    // The first or last entry is corrupt, so the size is unknown. Start over.
    if (first?.item === null || last?.item === null) this.clear();
    if (this.sinceMs === null) this.#items.put(SINCE, varint(Math.max(0, Math.floor(nowMs))));
    this.#keepWithin(bounds);
  }

  #edge(reverse: boolean): { number: number; item: Item | null } | null {
    for (const [key, bytes] of this.#items.range(NUMBERS_START, KEYS_END, { reverse, limit: 1 }))
      return { number: numberOfKey(key), item: readItem(bytes) };
    return null;
  }

  /** When the journal was started, or null if the store has no journal. */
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

  /** Records the change of `path` from `before` to `after`. Call it in the batch that makes the change. */
  note(path: Path, before: StoredRecord, after: StoredRecord, nowMs: number): void {
    if (this.#bounds === null || path.startsWith(SYSTEM) || isMarkPath(path)) return;
    const left = new Set(after.entries);
    const gone = before.entries.filter((entry) => entry.kind === 'live' && !left.has(entry));
    if (gone.length === 0) return;
    const replacedBy = replacerOf(before, after);
    const isCounter = parsePath(path).type === 'counter';
    const kept = new Set(ofKind(after.entries, 'live').map((entry) => contentOf(entry, isCounter)));
    for (const entry of gone) {
      const content = contentOf(entry, isCounter);
      if (content !== null && kept.has(content)) continue;
      this.#add(path, { entry, replacedBy, atMs: Math.max(0, Math.floor(nowMs)) });
    }
  }

  #add(path: Path, { entry, replacedBy, atMs }: Replaced): void {
    const { bytes } = this.#bounds as JournalBounds;
    const size = sizeOf(path, entry);
    // The entry would evict all others and still not fit.
    if (size > bytes) return;
    const number = this.#next++;
    this.#items.put(keyOfNumber(number), writeItem({ path, entry, replacedBy, atMs, before: this.#total }));
    this.#byPath.put(path + keyOfNumber(number), varint(path.length));
    this.#total += size;
    this.#keepWithin(this.#bounds as JournalBounds);
  }

  /** Each entry is evicted once, so the amortised cost is that of adding it. */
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

  /** Returns null if the entry is missing or corrupt. */
  #item(key: string): Item | null {
    const bytes = this.#items.get(key);
    return bytes === undefined ? null : readItem(bytes);
  }

  /** Returns up to `limit` earlier values of `path`, most recently replaced first. */
  of(path: Path, limit: number): Replaced[] {
    const keys = Array.from(this.#byPath.range(path + NUMBERS_START, path + NUMBERS_END, { reverse: true, limit }));
    return keys.flatMap(([key]) => this.#item(key.slice(path.length)) ?? []);
  }

  /** Returns the first journalled path with `start` <= path < `end`, or null. */
  firstPath(start: Path, end: Path): Path | null {
    for (const [key, length] of this.#byPath.range(start, end, { limit: 1 }))
      return key.slice(0, new Reader(length).varint());
    return null;
  }

  /** Erases the journal and its start time. Used when a store is opened without a journal. */
  clear(): void {
    eraseJournal([this.#items, this.#byPath]);
    this.#first = this.#next;
    this.#gone = this.#total;
  }
}

/** Sorts after every number key, whose first byte is its length (at most seven). */
const NUMBERS_END = '\x09';

/** The approximate stored size of an entry in both maps. */
const sizeOf = (path: Path, { body }: Entry): number => 2 * path.length + body.length + 64;

/**
 * A new dot with the same content carries an entry forward: it rewrites the same value, or extends the same counter
 * chain. Returns null if the entry is corrupt.
 */
function contentOf(entry: Entry, isCounter: boolean): string | null {
  try {
    return isCounter ? entry.actor + chainBegin(entry) : toByteString(entry.body);
  } catch {
    return null;
  }
}

function replacerOf(before: StoredRecord, after: StoredRecord): Dot | null {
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
  writeStoredRecord(writer, { entries: [entry], causalContext: null });
  return writer.finish();
}

/** Returns null for a corrupt entry. A corrupt journal must not fail the store. */
function readItem(bytes: Uint8Array): Item | null {
  try {
    const reader = new Reader(bytes);
    const path = reader.byteStringBlob();
    const before = reader.varint();
    const atMs = reader.varint();
    const actor = reader.byteStringBlob() as Actor;
    const n = reader.varint();
    const [entry] = readStoredRecord(reader).entries;
    return entry === undefined ? null : { path, before, atMs, replacedBy: n === 0 ? null : { actor, n }, entry };
  } catch {
    return null;
  }
}
