/**
 * The dot index as a durable node keeps it: dot → path, sixteen dots an entry. What is written together is numbered in a row, so that most of
 * the index costs a write next to nothing.
 *
 *     i dots 16 … 31 → for each that is held its place, the length of its path, and the path      a group
 *     d dot → path                     one by itself: a long path; and all of them in stores of format 2 and before
 *
 * A group that changes is kept in memory until `save`, which writes it once.
 *
 * Always true: an entry `d` is of a dot that is not in its group.
 */
import { byteStringAt, copyOf, fromByteString, toByteString, Writer } from './bytes.ts';
import type { Path } from './path.ts';
import type { DotPaths } from './records.ts';
import type { Key, OrderedStore } from './store.ts';
import { StoredMap, type ValueCodec } from './stored-map.ts';

/** A group: the dots whose keys differ in the last four bits (`keyOfDot`). With more of them, to replace one dot would write much. */
const GROUP_DOTS = 16;

/** Longer ones are by themselves, for the same reason. The length of a shorter one is a byte. */
const GROUPED_PATH_MAX = 100;

/** Groups that are kept in memory: some 10 MB. Only who puts a whole store together changes as many at once. */
const CHANGED_MAX = 2 ** 15;

const PATH: ValueCodec<Path> = { encode: fromByteString, decode: toByteString };
const NO_DOTS = new Uint8Array(0);
/** In memory, in the place of a dot that was deleted. */
const GONE = 0xff;

const placeOf = (key: Key): number => key.charCodeAt(key.length - 1) & (GROUP_DOTS - 1);
/** Of the same group, the dot at this place; of '', what comes before all keys. */
const keyAt = (key: Key, place: number): Key =>
  key.slice(0, -1) + String.fromCharCode((key.charCodeAt(key.length - 1) & -GROUP_DOTS) + place);

/** Where in a group the dot at this place begins, its path two bytes behind; where the group ends when it is not held. */
function find(group: Uint8Array, place: number): number {
  let at = 0;
  while (at < group.length && group[at] !== place) at = endOf(group, at);
  return at;
}

/** What is left of a group without those that are gone. It is used up. */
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
  /** undefined: nobody has looked yet. */
  #isAnyAlone: boolean | undefined;
  /** By the key of their first dot, those that the store has otherwise, or not at all. */
  #changed = new Map<Key, Uint8Array>();
  /** The group that was put into last, and what it is by now: dots come one after the other. */
  #last: Key = '';
  readonly #growing = new Writer();

  /** `space`: what the keys begin with, by their letter. */
  constructor(store: OrderedStore, space: (letter: string) => string) {
    this.#groups = new StoredMap(store, space('i'), {
      // A store in memory would keep the slab that it lies in, with all that the group was before.
      encode: (bytes) => (store.isCopying === true ? bytes : bytes.slice()),
      decode: (bytes) => bytes,
    });
    this.#alone = new StoredMap(store, space('d'), PATH);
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
    }
    this.#growing.byte(placeOf(key));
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
    // What the store has is not to be changed.
    const own = this.#changed.get(first) ?? copyOf(group);
    own[at] = GONE;
    if (own !== group) this.#change(first, own);
  }

  /** Writes what has changed. */
  save(): void {
    this.#join();
    for (const [first, changed] of this.#changed) {
      const group = rest(changed);
      if (group.length > 0) this.#groups.put(first, group);
      else this.#groups.delete(first);
    }
    // Not `clear`: an emptied Map leads to its next contents, and keeps all that it ever had until the next full collection.
    if (this.#changed.size > 0) this.#changed = new Map();
  }

  range(start: Key, end: Key): Iterable<readonly [Key, Path]> {
    // Within a group nothing has to be looked for.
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

/** Both in one order. */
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
