/**
 * The layout of a data file, and of a browser's store. It is an ordered store on top of another one. Its callers see one key
 * per record, or whole rows through `rowAccess`. Below, a row of a collection costs one entry:
 *
 *     seen      r "tasks/1" m "done" r → …     r "tasks/1" m "id" r → …     r "tasks/1" m "title" r → …
 *     stored    r "tasks/1" m → a pack of all three (pack.ts)
 *
 * A record that does not fit in the pack is *loose*: it is stored under its own key, and the pack says that such records
 * exist. A map with many records has only loose ones, beside an empty pack. All other keys pass through.
 *
 * Invariant: a map has a pack if it has any record. One lookup therefore shows that a row does not exist.
 *
 * The pack used last stays decoded, and is written when another one is needed or at `closeBatch`. Work on a row mostly
 * touches its fields one after the other. A batch visits a row several times: to check it, to write it and to index
 * it. So the packs that it reads or writes, or has found absent, stay decoded until it closes. Only a new row
 * is dropped once it is written.
 *
 * A pack that cannot be decoded is never taken for an empty one. Each of its keys reads as an undecodable record, and a
 * range yields such a record under the key of the map. Deleting that key drops the pack, which is how the engine
 * recovers (`Repairs.shrinkToHeld`).
 */
import { copyOf, hasPrefix } from '../encoding/bytes.ts';
import { corruptRecordError } from '../errors/corruption.ts';
import { HearsayError, hasCode } from '../errors/error.ts';
import type { StoredRecord } from '../records/record.ts';
import type { RowAccess, RowValues } from '../rows/row-access.ts';
import { checkKey, type Key, KEY_BYTES_MAX, type OrderedStore, type RangeOptions } from '../ordered/store.ts';
import { endOfKeys } from '../ordered/stored-map.ts';
import { type Entry, overlaid, visible } from '../ordered/overlay.ts';
import { mapKeyOf, pathOfKey } from '../engine/key-layout.ts';
import { bytesOf, decodePack, encodePack, isPlain, type Pack, valueOf } from './pack.ts';

/** Reading one record decodes its whole pack, and writing one logs it. */
const PACK_RECORDS_MAX = 32;
/** Of suffixes and records. LMDB gives a value of about 2,000 bytes pages of its own. */
const PACK_BYTES_MAX = 1_600;
/** Leaves room in the pack for the small fields of a row that has a long text. */
const PACKED_RECORD_BYTES_MAX = 512;

/** About what a record with one dot takes besides its payload. */
const DOT_BYTES = 22;

const SURVIVORS_MAX = 1_000;
/** The rows of a full batch, if each has one field beside its id. */
const RECENT_MAX = 5_000;

/** Not a valid record. */
const UNREADABLE = Uint8Array.of(0xff);

/** A decoded pack. */
interface Held extends Pack {
  key: Key;
  /** The result of `sizeOf`, once a write has needed it. */
  size: number | undefined;
  /** True if it is in `#recent`. */
  isRecent: boolean;
  /** True if the map had no records when it was read. */
  readonly isNew: boolean;
  /** If true, the pack has only the record that stands for the unreadable ones. */
  isCorrupt: boolean;
  /** Set if the pack is on a corrupt page. It then counts as corrupt, and has no records. */
  readonly pageError?: HearsayError;
}

type Found = readonly [Key, RowValues | Uint8Array];

export interface PackedOptions {
  /** The store may have an older format, in which maps have no packs. Only for reading. Default false. */
  readonly mayBeOlder?: boolean;
}

export class PackedStore implements OrderedStore {
  readonly isCopying = true;
  readonly #below: OrderedStore;
  readonly #mayBeOlder: boolean;
  #held: Held | undefined;
  #isChanged = false;
  /**
   * Packs that equal those of the store below, except for `#held`. Each is absent, or was read for a write in this batch.
   * Other reads are not kept, because they would hide later corruption.
   */
  #recent = new Map<Key, Held>();
  /** Maps for which `closeBatch` must find out whether they have loose records, each with a key to search from. */
  #unsettled = new Map<Key, Key>();
  /**
   * For some maps, a loose key that such a search has found. No search is needed until that key is deleted, and the next
   * one starts there. Otherwise each commit would step over all deleted keys that are not checkpointed yet.
   */
  readonly #survivors = new Map<Key, Key>();

  constructor(below: OrderedStore, { mayBeOlder = false }: PackedOptions = {}) {
    this.#below = below;
    this.#mayBeOlder = mayBeOlder;
  }

  /** The size of the writes that the store below has not seen yet. */
  get heldBytes(): number {
    return this.#isChanged && this.#held !== undefined ? this.#held.key.length + sizeOf(this.#held) : 0;
  }

  get(key: Key): Uint8Array | undefined {
    const held = this.#heldFor(key);
    if (held === undefined) return this.#below.get(key);
    const value = held.values[held.suffixes.indexOf(key.slice(held.key.length))];
    if (value !== undefined || !held.hasLoose) return value && bytesOf(value);
    const loose = key.length > held.key.length ? this.#below.get(key) : undefined;
    if (loose !== undefined || !held.isCorrupt) return loose;
    if (held.pageError !== undefined) throw held.pageError;
    return UNREADABLE;
  }

  put(key: Key, value: Uint8Array): void {
    checkKey(key);
    const held = this.#heldFor(key);
    if (held === undefined) return this.#putBelow(key, value);
    const suffix = key.slice(held.key.length);
    const wasPacked = held.suffixes.includes(suffix);
    // A record whose key is that of the map has no other place. While a map has loose records, a new key may be one.
    const isSmall = value.length <= PACKED_RECORD_BYTES_MAX;
    if (suffix === '' || (isSmall && (wasPacked || !held.hasLoose)))
      return this.#set(held, suffix, valueOf(copyOf(value)));
    this.#remove(held, suffix);
    this.#isChanged ||= !held.hasLoose;
    held.hasLoose = true;
    this.#putBelow(key, value);
  }

  delete(key: Key): void {
    const held = this.#heldFor(key);
    if (held === undefined) return this.#below.delete(key);
    const wasPacked = this.#remove(held, key.slice(held.key.length));
    if (!held.hasLoose) return;
    if (!wasPacked && key.length > held.key.length) this.#below.delete(key);
    const survivor = this.#survivors.get(held.key);
    if (survivor !== undefined && survivor !== key) return;
    this.#survivors.delete(held.key);
    this.#unsettled.set(held.key, `${key}\0`);
  }

  readonly rowAccess: RowAccess = {
    get: (map, willWrite) => {
      const held = this.#hold(map);
      if (held.hasLoose) return undefined;
      if (willWrite) this.#remember(held);
      return held;
    },
    put: (map, suffix, record) => {
      if (!isPlain(record) || sizeOfValue(record) > PACKED_RECORD_BYTES_MAX) return false;
      const held = this.#hold(map);
      if (held.hasLoose || map.length + suffix.length > KEY_BYTES_MAX) return false;
      this.#set(held, suffix, record);
      return true;
    },
    range: (start, end, options) => this.#range(start, end, true, options),
    packs: () => {
      // The caller may read or replace the held pack.
      if (this.#held !== undefined) {
        this.#save();
        this.#clearRecent();
        this.#held = undefined;
      }
      return this.#below;
    },
  };

  /** Passes all writes to the store below. Call it before every commit. */
  closeBatch(): void {
    if (this.#unsettled.size > 0) {
      for (const [key, from] of this.#unsettled) this.#settle(this.#hold(key), from);
      this.#unsettled = new Map();
    }
    this.#save();
    if (this.#recent.size > 0) this.#clearRecent();
  }

  #settle(held: Held, from: Key): void {
    if (held.isCorrupt) return;
    const loose = this.#firstKey(from, endOfKeys(held.key)) ?? this.#firstKey(`${held.key}\0`, from);
    if (this.#survivors.size >= SURVIVORS_MAX) this.#survivors.clear();
    if (loose !== undefined) this.#survivors.set(held.key, loose);
    held.hasLoose = loose !== undefined;
    this.#isChanged = true;
  }

  #firstKey(start: Key, end: Key): Key | undefined {
    for (const [key] of this.#below.range(start, end, { limit: 1 })) return key;
    return undefined;
  }

  /** Drops what is held in memory. Call it when the store below has dropped writes. */
  forget(): void {
    this.#held = undefined;
    this.#recent = new Map();
    this.#isChanged = false;
    this.#unsettled = new Map();
    this.#survivors.clear();
  }

  #putBelow(key: Key, value: Uint8Array): void {
    this.#below.put(key, this.#below.isCopying === true ? value : copyOf(value));
  }

  // ---------------------------------------------------------------- the held pack

  /** Returns undefined if the key is in no map. */
  #heldFor(key: Key): Held | undefined {
    if (this.#held !== undefined && hasPrefix(key, this.#held.key)) return this.#held;
    const map = mapKeyOf(key);
    return map === undefined ? undefined : this.#hold(map);
  }

  #hold(key: Key): Held {
    const held = this.#held?.key === key ? this.#held : this.#switchTo(key);
    // The caller mostly comes back with the same string, and comparing a string with itself takes no time.
    held.key = key;
    return held;
  }

  #switchTo(key: Key): Held {
    const last = this.#held;
    if (last?.isNew === true && last.values.length > 0) this.#release(last);
    else if (last !== undefined && (this.#isChanged || (last.values.length === 0 && !last.hasLoose)))
      this.#remember(last);
    this.#save();
    return (this.#held = this.#recent.get(key) ?? this.#read(key));
  }

  #remember(held: Held): void {
    if (held.isRecent) return;
    if (this.#recent.size >= RECENT_MAX) this.#clearRecent();
    this.#recent.set(held.key, held);
    held.isRecent = true;
  }

  /** A whole new row is indexed at once. Keeping its records until the batch closes would only burden the garbage collector. */
  #release(held: Held): void {
    if (held.isRecent) this.#recent.delete(held.key);
  }

  #clearRecent(): void {
    this.#recent = new Map();
    if (this.#held !== undefined) this.#held.isRecent = false;
  }

  #save(): void {
    const held = this.#held;
    if (!this.#isChanged || held === undefined) return;
    if (held.hasLoose || held.values.length > 0) this.#putBelow(held.key, encodePack(held));
    else this.#below.delete(held.key);
    this.#isChanged = false;
  }

  #read(key: Key): Held {
    try {
      return this.#decode(key, this.#below.get(key));
    } catch (error) {
      return this.#withoutPage(key, error);
    }
  }

  #decode(key: Key, bytes: Uint8Array | undefined): Held {
    const isDoubted = this.#unsettled.size > 0 && this.#unsettled.has(key);
    if (bytes === undefined) return heldOf(key, [], [], isDoubted || this.#mayBeOlder);
    const pack = decodePack(bytes);
    if (pack === null) return { ...heldOf(key, [''], [UNREADABLE], true), isCorrupt: true };
    return heldOf(key, pack.suffixes, pack.values, isDoubted || pack.hasLoose);
  }

  /** Handles a pack on a corrupt page. If the unreadable keys end inside the map, the loose records after them stay readable. */
  #withoutPage(key: Key, error: unknown): Held {
    if (!hasCode(error, ['PageDamaged']) || !String(error.facts['end']).startsWith(key)) throw error;
    return { ...heldOf(key, [], [], true), isCorrupt: true, pageError: error };
  }

  /** Returns false if the pack lacks the record. */
  #remove(held: Held, suffix: string): boolean {
    const at = held.suffixes.indexOf(suffix);
    if (at < 0) return false;
    if (held.size !== undefined) held.size -= suffix.length + sizeOfValue(held.values[at]!);
    held.suffixes.splice(at, 1);
    held.values.splice(at, 1);
    held.isCorrupt = false;
    return (this.#isChanged = true);
  }

  #set(held: Held, suffix: string, value: StoredRecord | Uint8Array): void {
    const { key, suffixes, values } = held;
    held.size = (held.size ?? sizeOf(held)) + sizeOfValue(value);
    let at = suffixes.indexOf(suffix);
    if (at >= 0) {
      held.size -= sizeOfValue(values[at]!);
      held.isCorrupt = false;
    } else {
      held.size += suffix.length;
      for (at = suffixes.length; at > 0 && suffixes[at - 1]! > suffix; at--) {
        suffixes[at] = suffixes[at - 1]!;
        values[at] = values[at - 1]!;
      }
      suffixes[at] = suffix;
    }
    values[at] = value;
    this.#isChanged = true;
    const keptCount = suffixes[0] === '' ? 1 : 0;
    if (values.length === keptCount || (values.length <= PACK_RECORDS_MAX && held.size <= PACK_BYTES_MAX)) return;
    held.hasLoose = true;
    held.size = undefined;
    while (values.length > keptCount) this.#putBelow(key + (suffixes.pop() as string), bytesOf(values.pop()!));
  }

  // ---------------------------------------------------------------- ranges

  range(start: Key, end: Key, options?: RangeOptions): Iterable<Entry> {
    return this.#range(start, end, false, options) as Iterable<Entry>;
  }

  /** Without `hasRows`, all values are bytes. */
  #range(start: Key, end: Key, hasRows: boolean, options: RangeOptions = {}): Iterable<Found> {
    const { reverse = false, limit = Infinity } = options;
    if (start >= end || limit <= 0) return [];
    const map = mapKeyOf(start);
    const held = map !== undefined && hasPrefix(end, map) ? this.#hold(map) : undefined;
    if (hasRows && held?.hasLoose === false && isWithin(held, start, end)) return [[held.key, held]];
    const entries = held
      ? this.#within(held, start, end, reverse, limit)
      : this.#across(start, end, reverse, limit, hasRows);
    return limit === Infinity || (Array.isArray(entries) && entries.length <= limit)
      ? entries
      : visible(entries, limit);
  }

  /** Like `#ofMap`, for a range that lies within the map. */
  #within(held: Held, start: Key, end: Key, reverse: boolean, limit: number): Iterable<Entry> {
    // Any key of the range may have been in the pack. A range that goes beyond the map has met the corruption already.
    if (held.pageError !== undefined) {
      const { code, message, facts } = held.pageError;
      throw new HearsayError(code, message, { ...facts, start, end });
    }
    // The range would miss the record that stands for the unreadable ones, unless it resumes right after that.
    if (held.isCorrupt && start > `${held.key}\0`) throw corruptRecordError(pathOfKey(held.key));
    return this.#ofMap(held, start, end, reverse, limit);
  }

  /** Returns the records of one map that are in the range: at least `limit`, if there are so many. */
  #ofMap(held: Held, start: Key, end: Key, reverse: boolean, limit: number): Iterable<Entry> {
    const packed = entriesOf(held, start, end, reverse);
    if (!held.hasLoose) return packed;
    // Otherwise a read of another map during the iteration would write to the store below.
    this.#save();
    const [first, last] = [`${held.key}\0`, endOfKeys(held.key)];
    const loose = this.#below.range(start > first ? start : first, end < last ? end : last, { reverse, limit });
    return packed.length === 0 ? loose : overlaid(packed, loose, reverse);
  }

  *#across(start: Key, end: Key, reverse: boolean, limit: number, hasRows: boolean): Generator<Found, void> {
    this.#save();
    // If the range starts inside a map, the pack of that map lies before the range.
    const first = mapKeyOf(start);
    const isInside = first !== undefined && first < start;
    if (isInside && !reverse) yield* this.#ofMap(this.#hold(first), start, end, reverse, limit);
    for (let [from, to] = [isInside ? endOfKeys(first) : start, end]; from < to; ) {
      let map: Key | undefined;
      let whole: Key | undefined;
      // Each entry yields a record, except for a pack whose records all lie after the range.
      for (const entry of this.#below.range(from, to, { reverse, limit: limit + 1 })) {
        const [key, value] = entry;
        map = mapKeyOf(key);
        if (map === undefined) {
          yield entry;
          continue;
        }
        const held = key === map ? this.#decode(map, value) : this.#withLoose(map, key);
        if (held.hasLoose) break;
        if (hasRows && isWithin(held, start, end)) yield [map, held];
        else for (const record of entriesOf(held, start, end, reverse)) yield record;
        whole = map;
        map = undefined;
      }
      if (map === undefined) break;
      if (map !== whole) yield* this.#ofMap(this.#hold(map), start, end, reverse, limit);
      if (reverse) to = map;
      else from = endOfKeys(map);
    }
    if (isInside && reverse) yield* this.#ofMap(this.#hold(first), start, end, reverse, limit);
  }

  /** Returns the pack of a map that has the loose record `key`. If a key is corrupt, the pack may not know of it. */
  #withLoose(map: Key, key: Key): Held {
    const held = this.#hold(map);
    if (!held.hasLoose) this.#unsettled.set(map, key);
    held.hasLoose = true;
    return held;
  }
}

function heldOf(key: Key, suffixes: string[], values: Pack['values'], hasLoose: boolean): Held {
  return {
    key,
    suffixes,
    values,
    hasLoose,
    isNew: !hasLoose && values.length === 0,
    isCorrupt: false,
    isRecent: false,
    size: undefined,
  };
}

const sizeOfValue = (value: StoredRecord | Uint8Array): number =>
  value instanceof Uint8Array ? value.length : DOT_BYTES + value.entries[0]!.body.length;

function sizeOf({ suffixes, values }: Pack): number {
  let bytes = 0;
  for (let i = 0; i < values.length; i++) bytes += suffixes[i]!.length + sizeOfValue(values[i]!);
  return bytes;
}

/** True if the pack has records, and all are in the range. */
const isWithin = ({ key, suffixes }: Held, start: Key, end: Key): boolean =>
  suffixes.length > 0 && key >= start && key < end && (end.length <= key.length || key + suffixes.at(-1)! < end);

function entriesOf(held: Held, start: Key, end: Key, reverse: boolean): Entry[] {
  const { key, suffixes, values } = held;
  const entries: Entry[] = [];
  const isInside = isWithin(held, start, end);
  for (let i = 0; i < values.length; i++) {
    const whole = key + (suffixes[i] as string);
    if (isInside || (whole >= start && whole < end)) entries.push([whole, bytesOf(values[i]!)]);
  }
  return reverse ? entries.reverse() : entries;
}
