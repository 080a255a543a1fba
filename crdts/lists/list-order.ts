/**
 * Reads the items of a list (list.ts) in order, forwards or backwards, starting at an index or a position.
 *
 * The list is read one *stretch* at a time. A stretch is a range of positions whose item count is cached
 * (list-counts.ts). Its size is limited by the number of records in it rather than the number of items, because records
 * that show no item must be read too: a deleted item leaves a tombstone, and a moved item keeps its record at its
 * original position.
 *
 * In the code, a stretch is a `PositionRange`, and a position is a `place`.
 */
import { deadlinePath } from '../deadlines/deadline-path.ts';
import { isHidden, unhide } from '../records/hidden.ts';
import { type Host, isPresent, readRecord } from '../handles/host.ts';
import { BEGIN, END, type Found, indexIn, type ListCounts, Lists, MOVES, PositionRange } from './list-counts.ts';
import { ITEM } from './list-fields.ts';
import {
  endOfName,
  endOfPrefix,
  fieldPrefix,
  keyPrefixOf,
  type Path,
  PATH_BYTES_MAX,
  typed,
} from '../encoding/path.ts';
import { isPosition } from './positions.ts';
import { type Entry, expiryOf } from '../records/record.ts';
import { registerConflicts, registerValue } from '../types/register.ts';
import type { Value } from '../encoding/value.ts';

/** Records per stretch. Reading a stretch takes about 50 µs. */
const RECORDS_MAX = 32;
/** In a long list, a stretch gets one more record for every this many stretches. */
const RANGES_PER_RECORD = 64;
/** A scan steps over this many records of an item already known to exist, and then seeks past the item. */
const PASSED_MAX = 7;

/** Returns a bound that sorts after `place` and before every later position. */
const behind = (place: string): string => `${place}\x02`;

const isPlace = (name: Value | undefined): name is string => typeof name === 'string' && isPosition(name);

/** A peer can write any string as a position. One that is too long for a path holds no item. */
const hasPath = (map: Path, { length }: string): boolean => map.length + length + '0\0r'.length <= PATH_BYTES_MAX;

export const registerIn = (map: Path, name: string): Path => typed(fieldPrefix(map, name), 'register');

type Readable = Pick<Host<unknown>, 'entries' | 'scan' | 'nowMs' | 'lists'>;

/** The range being read: `from` <= position < `to`. */
interface Span {
  from: string;
  to: string;
  readonly recordsMax: number;
  recordCount: number;
}

export class ListOrder {
  readonly #host: Readable;
  readonly #list: Path;
  /** Paths of the maps that record moves: id → position, and position → id. */
  readonly to: Path;
  readonly at: Path;
  /** What was read is valid for `#sinceMs` <= wall clock < `#untilMs`, because items expire. */
  #sinceMs = 0;
  #untilMs = 0;

  /** `list` is the path of the map that stores the list. */
  constructor(host: Readable, list: Path) {
    this.#host = host;
    this.#list = list;
    this.to = list + MOVES[0];
    this.at = list + MOVES[1];
  }

  // ---------------------------------------------------------------- queries

  get length(): number {
    const counts = this.#counts();
    const nowMs = this.#host.nowMs();
    let length = 0;
    for (let i = 0; i < counts.ranges.length; i++) {
      if (!counts.at(i).isKnownAt(nowMs)) this.#count(counts, i, nowMs, false);
      length += counts.at(i).count ?? 0;
    }
    return length;
  }

  /** Returns the item at `index`. A negative index counts from the end. */
  nth(index: number): Found | undefined {
    const counts = this.#counts();
    const nowMs = this.#host.nowMs();
    const isReverse = index < 0;
    let left = isReverse ? -index - 1 : index;
    for (let i = isReverse ? counts.ranges.length - 1 : 0; i in counts.ranges; i += isReverse ? -1 : 1) {
      if (!isReverse && counts.at(i).count === 0) i = counts.skipEmpty(i, nowMs);
      if (!counts.at(i).isKnownAt(nowMs)) i = this.#count(counts, i, nowMs, isReverse);
      const count = counts.at(i).count ?? 0;
      if (left < count) return this.#itemsOf(counts, i).at(isReverse ? -left - 1 : left);
      left -= count;
    }
    return undefined;
  }

  /**
   * Yields the items after `place` in order, or, with `isReverse`, those before it in reverse order. Null yields all
   * items.
   */
  *from(place: string | null, isReverse = false): Generator<Found> {
    const last = isReverse ? BEGIN : END;
    let edge = isReverse ? (place ?? END) : place === null ? BEGIN : behind(place);
    while (edge !== last) {
      const counts = this.#counts();
      const { version } = counts;
      const nowMs = this.#host.nowMs();
      const start = counts.indexOf(edge, isReverse);
      let i = isReverse ? start : counts.skipEmpty(start, nowMs);
      if (i !== start) edge = counts.at(i).from;
      i = this.#count(counts, i, nowMs, isReverse, edge);
      const { from, untilMs } = counts.at(i);
      const found = this.#itemsOf(counts, i);
      let next = indexIn(found, edge) - (isReverse ? 1 : 0);
      edge = isReverse ? from : counts.endOf(i);
      for (; next in found; next += isReverse ? -1 : 1) {
        const each = found[next] as Found;
        yield each;
        if (counts.version === version && this.#host.nowMs() < untilMs) continue;
        // The list was written to in the meantime, or an item has expired.
        edge = isReverse ? each.place : behind(each.place);
        break;
      }
    }
  }

  /**
   * Returns the item's current position. A move does not count if one of its two records was deleted without the other.
   */
  placeOf(id: string): string {
    const place = this.#value(this.to, id);
    return isPlace(place) && this.#value(this.at, place) === id ? place : id;
  }

  /** Returns the concurrent values of a field of `to`, the winner first. */
  movesOf(name: string): Value[] {
    return hasPath(this.to, name) ? readRecord(this.#host, registerIn(this.to, name), registerConflicts) : [];
  }

  /** Returns the item at `place`. Pass false for `hasMoves` if no item has been moved. */
  itemAt(place: string, hasMoves = true): Found | undefined {
    if (!isPlace(place)) return undefined;
    const id = hasMoves ? this.#value(this.at, place) : undefined;
    if (isPlace(id) && this.#value(this.to, id) === place && this.has(id)) return { id, place };
    return (!hasMoves || this.placeOf(place) === place) && this.has(place) ? { id: place, place } : undefined;
  }

  has(id: string): boolean {
    if (!hasPath(this.#list, ITEM + id)) return false;
    const path = registerIn(this.#list, ITEM + id);
    if (this.#isPresent(path, this.#host.entries(path))) return true;
    const prefix = path.slice(0, -1);
    for (const [other, entries] of this.#host.scan(prefix, endOfPrefix(prefix)))
      if (this.#isPresent(other, entries)) return true;
    return false;
  }

  #value(map: Path, name: string): Value | undefined {
    if (!hasPath(map, name)) return undefined;
    return readRecord(this.#host, registerIn(map, name), (entries) => registerValue(entries, this.#noted(entries)));
  }

  #isPresent(path: Path, entries: readonly Entry[]): boolean {
    return isPresent(path, entries, this.#noted(entries));
  }

  /** Narrows the validity interval by the expiry times of these dots. Returns the current time. */
  #noted(entries: readonly Entry[]): number {
    const nowMs = this.#host.nowMs();
    for (const { expires } of entries) {
      if (expires > nowMs) this.#untilMs = Math.min(this.#untilMs, expires);
      else if (expires > 0) this.#sinceMs = Math.max(this.#sinceMs, expires);
    }
    return nowMs;
  }

  // ---------------------------------------------------------------- stretches

  /** A deadline hides items without a change of their records. So the list is counted anew when one passes, or is extended after that. */
  #cachedCounts(): ListCounts {
    const lists = this.#host.lists ?? new Lists();
    const counts = lists.countsOf(this.#list);
    const flag = lists.mayExpire() ? this.#host.entries(deadlinePath(keyPrefixOf(this.#list))) : [];
    const expiredMs = isHidden(flag) ? expiryOf(unhide(flag)) : 0;
    if (counts.expiredMs === expiredMs) return counts;
    lists.forget(this.#list);
    const fresh = lists.countsOf(this.#list);
    fresh.expiredMs = expiredMs;
    return fresh;
  }

  /** Returns the cached counts, with all changed positions marked. */
  #counts(): ListCounts {
    const counts = this.#cachedCounts();
    counts.hasMoves ??= this.#host.scan(this.to, endOfPrefix(this.to))[Symbol.iterator]().next().done !== true;
    for (const id of counts.changedItems) {
      const place = this.placeOf(id);
      if (place !== id) counts.recount(place);
    }
    counts.changedItems.clear();
    return counts;
  }

  /**
   * Ensures that the stretch at `i` is counted. If it is large, counts only the part after `edge` (before it, with
   * `isReverse`) and splits off the rest. Returns the index of the counted stretch.
   */
  #count(counts: ListCounts, i: number, nowMs: number, isReverse: boolean, edge?: string): number {
    const range = counts.at(i);
    const recordsMax = RECORDS_MAX + counts.ranges.length / RANGES_PER_RECORD;
    if (range.isSoAt(nowMs) && this.#repair(counts, range, 2 * recordsMax)) return i;
    if (range.count === 0) counts.epoch++;
    range.forget(true);
    const { from } = range;
    const to = counts.endOf(i);
    const span: Span = {
      from: isReverse ? from : (edge ?? from),
      to: isReverse ? (edge ?? to) : to,
      recordsMax,
      recordCount: 0,
    };
    const found = this.#found(counts, span, isReverse);
    if (span.to < to) counts.ranges.splice(i + 1, 0, new PositionRange(span.to));
    if (from < span.from) counts.ranges.splice(++i, 0, new PositionRange(span.from));
    const counted = counts.at(i);
    counted.recordCount = span.recordCount;
    this.#settle(counted, found);
    counts.keep(counted, found);
    return i;
  }

  #settle(range: PositionRange, { length }: readonly Found[]): void {
    range.count = length;
    range.sinceMs = this.#sinceMs;
    range.untilMs = this.#untilMs;
  }

  /**
   * Rereads the changed positions of a stretch. Returns false if the whole stretch must be reread, because it may have
   * become too large or empty.
   */
  #repair({ hasMoves }: ListCounts, range: PositionRange, recordsMax: number): boolean {
    const { found, changed } = range;
    if (changed.length === 0 || found === null) return changed.length === 0;
    [this.#sinceMs, this.#untilMs] = [range.sinceMs, range.untilMs];
    for (const place of changed) {
      const i = indexIn(found, place);
      const item = this.itemAt(place, hasMoves);
      found.splice(i, found[i]?.place === place ? 1 : 0, ...(item === undefined ? [] : [item]));
    }
    range.recordCount += changed.length;
    range.changed = [];
    this.#settle(range, found);
    return found.length > 0 && range.recordCount <= recordsMax;
  }

  /** Returns the items of a counted stretch. */
  #itemsOf(counts: ListCounts, i: number): readonly Found[] {
    const range = counts.at(i);
    if (range.count === 0) return [];
    const span = { from: range.from, to: counts.endOf(i), recordsMax: Number.POSITIVE_INFINITY, recordCount: 0 };
    const found = range.found ?? this.#found(counts, span, false);
    counts.keep(range, found);
    return found;
  }

  /** Returns the items in `span`, in order. Shortens `span` if it has too many records. */
  #found({ hasMoves }: ListCounts, span: Span, isReverse: boolean): Found[] {
    this.#sinceMs = Number.NEGATIVE_INFINITY;
    this.#untilMs = Number.POSITIVE_INFINITY;
    const made = this.#names(this.#list, ITEM, span, isReverse);
    const moved = new Set(hasMoves === true ? this.#names(this.to, '', span, isReverse) : []);
    const places = hasMoves === true ? this.#names(this.at, '', span, isReverse) : [];
    const found = new Map<string, Found>();
    for (const id of made)
      if (isPlace(id) && !(moved.has(id) && this.placeOf(id) !== id)) found.set(id, { id, place: id });
    for (const place of places) {
      const item = this.itemAt(place);
      if (item !== undefined) found.set(place, item);
    }
    return [...found.values()]
      .filter(({ place }) => span.from <= place && place < span.to)
      .sort((a, b) => (a.place < b.place ? -1 : 1));
  }

  /** Returns the names in `span` of the fields of `map` that start with `first` and hold data, without that prefix. */
  #names(map: Path, first: string, span: Span, isReverse: boolean): string[] {
    const prefix = fieldPrefix(map, first).slice(0, -1);
    const names: string[] = [];
    let [start, end] = [prefix + span.from, prefix + span.to];
    let name: string | undefined;
    let recordCount = 0;
    for (let passedCount = PASSED_MAX; passedCount === PASSED_MAX; ) {
      passedCount = 0;
      for (const [path, entries] of this.#host.scan(start, end, isReverse)) {
        const next = path.slice(prefix.length, endOfName(path, prefix.length) - 1);
        if (next !== name) {
          if (recordCount >= span.recordsMax) {
            if (isReverse) span.from = name as string;
            else span.to = next;
            break;
          }
          name = next;
          passedCount = 0;
        }
        recordCount++;
        if (names.at(-1) === name) {
          if (++passedCount < PASSED_MAX) continue;
          if (isReverse) end = prefix + name;
          else start = endOfPrefix(`${prefix}${name}\0`);
          break;
        }
        if (this.#isPresent(path, entries)) names.push(name);
      }
    }
    span.recordCount += recordCount;
    return names;
  }
}
