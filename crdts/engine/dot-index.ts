/**
 * The durable dot index, which maps each dot to the path of the record that holds it. Sixteen consecutive dots of an
 * actor share one stored entry, a *group*. Dots that are written together have consecutive numbers and so mostly fall
 * into the same group. The index therefore adds very little to the cost of a write.
 *
 * There are two kinds of entry, told apart by the first letter of their key:
 *
 *     i   a group, such as dots 16 … 31 → for each dot held: its place in the group (0–15), path length and path
 *     d   a single dot → its path; used for long paths, and for all paths in stores of format 2 and earlier
 *
 * This layout, with `GROUP_DOTS`, is part of the store's format (docs/reference/FORMATS.md). Changes to a group collect
 * in memory until `save`, which writes the group once.
 *
 * Invariant: a dot with a `d` entry is not in its group.
 */
import { byteStringAt, copyOf, fromByteString, toByteString, Writer } from '../encoding/bytes.ts';
import type { Dot } from '../causality/dot.ts';
import type { Path } from '../encoding/path.ts';
import { dotOfKey, type DotPaths, keyOfDot } from '../records/records.ts';
import type { Key, OrderedStore } from '../ordered/store.ts';
import { StoredMap, type ValueCodec } from '../ordered/stored-map.ts';
import { kindPrefix } from './key-layout.ts';

/**
 * A group holds the dots whose keys (`keyOfDot`) differ only in the last four bits. Larger groups would make replacing
 * one dot expensive.
 */
const GROUP_DOTS = 16;

/** Longer paths get single entries, for the same reason. The length of a grouped path fits in one byte. */
const GROUPED_PATH_MAX = 100;

/** Maximum number of changed groups in memory, about 10 MB. Only rebuilding a whole store changes this many at once. */
const CHANGED_MAX = 2 ** 15;

const PATH: ValueCodec<Path> = { encode: fromByteString, decode: toByteString };
const NO_DOTS = new Uint8Array(0);
/** In memory, overwrites the place of a deleted dot. */
const GONE = 0xff;

const placeOf = (key: Key): number => key.charCodeAt(key.length - 1) & (GROUP_DOTS - 1);
/** Returns the key of the dot at `place` in the same group. For '', returns a key below all others. */
const keyAt = (key: Key, place: number): Key =>
  key.slice(0, -1) + String.fromCharCode((key.charCodeAt(key.length - 1) & -GROUP_DOTS) + place);

/**
 * Returns the offset in `group` of the dot at `place`, or the group's end if it is absent. The path starts two
 * bytes later.
 */
function find(group: Uint8Array, place: number): number {
  let at = 0;
  while (at < group.length && group[at] !== place) at = endOf(group, at);
  return at;
}

/** Compacts `group` in place, dropping deleted dots, and returns the remainder. */
function rest(group: Uint8Array): Uint8Array {
  let length = 0;
  for (let at = 0, end = 0; at < group.length; at = end) {
    end = endOf(group, at);
    if (group[at] === GONE) continue;
    if (length < at) group.copyWithin(length, at, end);
    length += end - at;
  }
  return length < group.length ? group.subarray(0, length) : group;
}

const endOf = (group: Uint8Array, at: number): number => at + 2 + (group[at + 1] ?? 0);
const pathAt = (group: Uint8Array, at: number): Path =>
  byteStringAt(group, at + 2, Math.min(endOf(group, at), group.length));

export class DotIndex implements DotPaths {
  readonly #groups: StoredMap<Uint8Array>;
  readonly #alone: StoredMap<Path>;
  /** Whether any single entry exists. Undefined until first checked. */
  #isAnyAlone: boolean | undefined;
  /** Groups that differ from the store, by the key of their first dot. */
  #changed = new Map<Key, Uint8Array>();
  /** The group most recently appended to, its first dot, and its contents. Dots usually arrive consecutively. */
  #last: Key = '';
  #lastDot: Dot | undefined;
  readonly #growing = new Writer();

  constructor(store: OrderedStore) {
    this.#groups = new StoredMap(store, kindPrefix('i'), {
      // Copy, or an in-memory store would retain the whole slab, including older versions of the group.
      encode: (bytes) => (store.isCopying === true ? bytes : bytes.slice()),
      decode: (bytes) => bytes,
    });
    this.#alone = new StoredMap(store, kindPrefix('d'), PATH);
  }

  get #hasAlone(): boolean {
    return (this.#isAnyAlone ??= [...this.#alone.range('', '\u0100', { limit: 1 })].length > 0);
  }

  #group(first: Key): Uint8Array {
    if (first === this.#last) this.#join();
    return this.#changed.get(first) ?? this.#groups.get(first) ?? NO_DOTS;
  }

  #join(): void {
    const first = this.#last;
    this.#last = '';
    this.#lastDot = undefined;
    if (first !== '') this.#change(first, this.#growing.finish());
  }

  #change(first: Key, group: Uint8Array): void {
    this.#changed.set(first, group);
    if (this.#changed.size > CHANGED_MAX) this.save();
  }

  get(key: Key): Path | undefined {
    const group = this.#group(keyAt(key, 0));
    const at = find(group, placeOf(key));
    if (at < group.length) return pathAt(group, at);
    return this.#hasAlone ? this.#alone.get(key) : undefined;
  }

  put(key: Key, path: Path): void {
    if (path.length > GROUPED_PATH_MAX) {
      this.#isAnyAlone = true;
      this.#alone.put(key, path);
      return;
    }
    const first = keyAt(key, 0);
    if (first !== this.#last) {
      this.#join();
      this.#growing.bytes(this.#group(first));
      this.#last = first;
      // The key of dot 0, which only a corrupt record has, is in a group of its own.
      if (first.length > 9) this.#lastDot = dotOfKey(first);
    }
    this.#growing.byte(placeOf(key));
    this.#growing.byteStringBlob(path);
  }

  /** Like `put`, but it builds no key for a dot in the same group as the last one. */
  add({ actor, n }: Dot, path: Path): void {
    const place = actor === this.#lastDot?.actor ? n - this.#lastDot.n : -1;
    if (n === 0 || place < 0 || place >= GROUP_DOTS || path.length > GROUPED_PATH_MAX)
      return this.put(keyOfDot(actor, n), path);
    this.#growing.byte(place);
    this.#growing.byteStringBlob(path);
  }

  delete(key: Key): void {
    const first = keyAt(key, 0);
    const group = this.#group(first);
    const at = find(group, placeOf(key));
    if (at === group.length) {
      if (this.#hasAlone) this.#alone.delete(key);
      return;
    }
    // The store's bytes must not be modified.
    const own = this.#changed.get(first) ?? copyOf(group);
    own[at] = GONE;
    if (own !== group) this.#change(first, own);
  }

  /** Writes the changed groups. */
  save(): void {
    this.#join();
    for (const [first, changed] of this.#changed) {
      const group = rest(changed);
      if (group.length > 0) this.#groups.put(first, group);
      else this.#groups.delete(first);
    }
    // Avoid `clear`: a cleared Map links to its next contents, and retains everything it ever held until the next full
    // collection.
    if (this.#changed.size > 0) this.#changed = new Map();
  }

  range(start: Key, end: Key): Iterable<readonly [Key, Path]> {
    // A range within one group needs no range scan of the store.
    const isOfOne = start !== '' && end <= keyAt(start, GROUP_DOTS - 1);
    if (!isOfOne) this.save();
    const first = keyAt(start, 0);
    const groups = isOfOne ? [[first, this.#group(first)] as const] : this.#groups.range(first, end);
    const grouped = dotsOf(groups, start, end);
    return this.#hasAlone ? merged(grouped, this.#alone.range(start, end)) : grouped;
  }
}

function* dotsOf(
  groups: Iterable<readonly [Key, Uint8Array]>,
  start: Key,
  end: Key,
): Generator<readonly [Key, Path], void> {
  for (const [first, group] of groups)
    for (let place = 0; place < GROUP_DOTS; place++) {
      const at = find(group, place);
      if (at >= group.length) continue;
      const key = keyAt(first, place);
      if (key >= start && key < end) yield [key, pathAt(group, at)];
    }
}

/** Merges two sorted sequences. */
function* merged<Value>(
  some: Iterable<readonly [Key, Value]>,
  others: Generator<readonly [Key, Value], void>,
): Generator<readonly [Key, Value], void> {
  try {
    let other = others.next().value;
    for (const each of some) {
      for (; other !== undefined && other[0] < each[0]; other = others.next().value) yield other;
      yield each;
    }
    for (; other !== undefined; other = others.next().value) yield other;
  } finally {
    others.return();
  }
}
