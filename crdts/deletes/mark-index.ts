/**
 * An engine's index of the keys that have marks (mark.ts), and a cache of their covers. It is local, and needs no schema.
 *
 *     h D                                                 the index is complete
 *     h D k <key>                                         the key has marks. A member stores when it got the last root
 *     h D c <id> 0 <hash of the parent's key> <key>       the key has a mark with that id and parent
 *
 * A store of 0.6.0 may have received marks, and a restored backup has no local keys. Such a store is indexed once, by
 * `complete`. Until then, every read looks for marks.
 */
import { fromByteString } from '../encoding/bytes.ts';
import { crc32 } from '../encoding/crc32.ts';
import { keyPrefixOf, type Path, TYPE_BYTES } from '../encoding/path.ts';
import type { Key, OrderedStore } from '../ordered/store.ts';
import { endOfKeys } from '../ordered/stored-map.ts';
import { type Entry, NO_BYTES, ofKind } from '../records/record.ts';
import { type Cover, coverOf, type ReadStored, ROW_ID } from './cover.ts';
import { deletionsIn, type Deletion } from './mark.ts';
import { isMarkPath, MARK_SUFFIX, mayBeMarked } from './mark-path.ts';
import { isCorruptionError } from '../errors/corruption.ts';

const COMPLETE: Key = 'h\0\0D';
const MARKED: Key = 'h\0\0Dk';
const CHILDREN: Key = 'h\0\0Dc';
const HASH_CHARS = 7;

/** The covers and first segments that are cached, and the keys that one read of the index returns. */
const CACHED_MAX = 256;

const hashOf = (parent: Path): string => (crc32(fromByteString(parent)) >>> 0).toString(36).padStart(HASH_CHARS, '0');

const childKeysOf = (key: Path, entries: readonly Entry[]): Key[] =>
  deletionsIn(entries).flatMap(({ id, parent }) =>
    parent === undefined ? [] : `${CHILDREN}${id}\0${hashOf(parent)}${key}`,
  );

const isRegister = ({ path }: { readonly path: Path }): boolean => path.endsWith(TYPE_BYTES.register);

export class MarkIndex {
  readonly #store: OrderedStore;
  readonly #read: ReadStored;
  readonly #covers = new Map<Path, Cover | undefined>();
  /** By the start of a key, up to its first slash: whether any such key may have marks. */
  readonly #segments = new Map<Path, boolean>();
  #isComplete: boolean | undefined;
  /** Keys with many different first segments miss that cache, so a store without marks does not use it. */
  #mayHaveAny: boolean | undefined;

  constructor(store: OrderedStore, read: ReadStored) {
    this.#store = store;
    this.#read = read;
  }

  get isComplete(): boolean {
    return (this.#isComplete ??= this.#store.get(COMPLETE) !== undefined);
  }

  /** False only if the key of this path has no marks. It mostly reads nothing, so other keys pay nothing for deleted rows. */
  mayHave(path: Path): boolean {
    this.#mayHaveAny ??= !this.isComplete || this.#page(MARKED, MARKED, 1).length > 0;
    if (!this.#mayHaveAny || !mayBeMarked(path)) return false;
    const segment = path.slice(0, path.indexOf('/') + 1);
    let mayHave = this.#segments.get(segment);
    if (mayHave === undefined) {
      mayHave = !this.isComplete || this.#page(MARKED + segment, MARKED + segment, 1).length > 0;
      if (this.#segments.size >= CACHED_MAX) this.#segments.clear();
      this.#segments.set(segment, mayHave);
    }
    return mayHave;
  }

  /** Returns the cover of this path's key, or undefined if it has no marks. Throws `RecordDamaged`. */
  coverAt(path: Path): Cover | undefined {
    if (!this.mayHave(path)) return undefined;
    const key = keyPrefixOf(path);
    if (this.#covers.has(key)) return this.#covers.get(key);
    const cover = coverOf(this.#read, key);
    if (this.#covers.size >= CACHED_MAX) this.#covers.clear();
    this.#covers.set(key, cover);
    return cover;
  }

  /** Whether the key of this path has marks. It decodes none, and so never throws. */
  has(path: Path): boolean {
    return this.mayHave(path) && (!this.isComplete || this.#store.get(MARKED + keyPrefixOf(path)) !== undefined);
  }

  /** Whether a `RowChange` of these records may change what their key's marks cover. It never throws. */
  decides(map: Path, records: readonly { readonly path: Path }[]): boolean {
    if (isMarkPath(map)) return records.length > 0;
    try {
      const cover = this.mayHave(map) && records.some(isRegister) ? this.coverAt(map) : undefined;
      const isIt = ({ reference }: Deletion): boolean =>
        reference !== undefined &&
        records.some(({ path }) => [reference.suffix, ROW_ID].includes(path.slice(cover!.key.length)));
      return cover !== undefined && (cover.deletions.some(isIt) || cover.voided.some(isIt));
    } catch (error) {
      if (isCorruptionError(error)) return false;
      throw error;
    }
  }

  /** Call after a `RowChange` of fields or a register, with its map and its first record. */
  changed(path: Path, before: readonly Entry[], after: readonly Entry[]): void {
    if (this.#covers.size > 0) this.#covers.delete(keyPrefixOf(path));
    if (!isMarkPath(path)) return;
    const key = keyPrefixOf(path);
    for (const each of childKeysOf(key, before)) this.#store.delete(each);
    for (const each of childKeysOf(key, after)) this.#store.put(each, NO_BYTES);
    if (ofKind(after, 'live').length === 0) return this.#store.delete(MARKED + key);
    if (this.#store.get(MARKED + key) === undefined) this.#store.put(MARKED + key, NO_BYTES);
    this.#segments.set(key.slice(0, key.indexOf('/') + 1), true);
    this.#mayHaveAny = true;
  }

  /** Indexes the marks among all records. Returns whether there are any. */
  complete(records: Iterable<readonly [Path, { readonly entries: readonly Entry[] } | null]>): boolean {
    const marks: (readonly [Path, readonly Entry[]])[] = [];
    for (const [path, record] of records) if (record !== null && isMarkPath(path)) marks.push([path, record.entries]);
    this.#store.put(COMPLETE, NO_BYTES);
    this.#isComplete = true;
    this.#mayHaveAny = undefined;
    this.#segments.clear();
    for (const [path, entries] of marks) this.changed(path, [], entries);
    return marks.length > 0;
  }

  /** Yields the prefixes of the marked keys that start with `prefix`, in order. It is safe to write while iterating. */
  keysUnder(prefix: Path): Generator<Path, void> {
    return this.#keys(MARKED + prefix, MARKED.length);
  }

  /** Like `keysUnder`, for the keys that a delete has marked besides its root. With `parent`, it yields that one's children, and rarely others. */
  childrenOf(id: string, parent?: Path): Generator<Path, void> {
    const start = `${CHILDREN}${id}\0`;
    return this.#keys(start + (parent === undefined ? '' : hashOf(parent)), start.length + HASH_CHARS);
  }

  *#keys(prefix: Key, at: number): Generator<Path, void> {
    for (let page = this.#page(prefix, prefix); page.length > 0; page = this.#page(prefix, `${page.at(-1)}\0`))
      for (const key of page) yield key.slice(at);
  }

  #page(prefix: Key, start: Key, limit = CACHED_MAX): Key[] {
    return Array.from(this.#store.range(start, endOfKeys(prefix), { limit }), ([key]) => key);
  }

  /** Returns what `setNote` has stored for a marked key. */
  noteOf(key: Path): Uint8Array | undefined {
    return this.#store.get(MARKED + key);
  }

  setNote(key: Path, note: Uint8Array): void {
    if (this.#read(key + MARK_SUFFIX).some(({ kind }) => kind === 'live')) this.#store.put(MARKED + key, note);
  }
}
