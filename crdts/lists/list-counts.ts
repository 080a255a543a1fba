/**
 * Caches how many items lie in each part of a list, so that the item at an index can be found without reading all
 * earlier items. Items are ordered by strings called positions (positions.ts). The positions are divided into
 * contiguous ranges, called *stretches*:
 *
 *     from ''              32 items
 *     from a0Kx3f9Qcab02   0 items: all were moved away
 *     from a0Kx3f9Qcab1f   not counted yet
 *
 * Each stretch also lists the positions that changed after it was counted. Those are reread on the next query.
 *
 * Invariant: a stretch's count is correct, apart from the positions that it lists as changed. The code that stores the
 * records must therefore call `changed` for every record that changes.
 *
 * Stretches are counted lazily (list-order.ts). Longer lists have longer stretches, so the number of stretches grows
 * only with the square root of the list's length.
 *
 * In the code, a stretch is a `PositionRange`, and a position is a `place`. list.ts explains how moves are stored.
 */
import { toByteString } from '../encoding/bytes.ts';
import { AT, ITEM, TO } from './list-fields.ts';
import { endOfName, fieldPrefix, nameAt, type Path, TYPE_BYTES, typed } from '../encoding/path.ts';
import { isPosition } from './positions.ts';
import type { Entry } from '../records/record.ts';
import { firstIndex } from '../ordered/search.ts';

/** Number of lists cached per store. The least recently used is evicted. */
const LISTS_MAX = 64;
/** Number of stretches per list whose items are cached too. Enough for moving items between two positions. */
const KNOWN_MAX = 8;
/** A stretch with more items is split in two. */
const FOUND_MAX = 128;
/** Up to this many changed positions in a stretch are reread individually. Beyond that, the whole stretch is reread. */
const PLACES_MAX = 16;
/** Maximum number of changed items whose moved positions await a lookup. Beyond that, the whole list is recounted. */
const ITEMS_MAX = 4_096;

/** Bounds that sort before and after all positions. */
export const BEGIN = '';
export const END = '\xff';

/** An item and its current position. */
export interface Found {
  readonly id: string;
  readonly place: string;
}

/** Returns the index of the first item at or after `place`. */
export const indexIn = (found: readonly Found[], place: string): number =>
  firstIndex(found.length, (i) => (found[i] as Found).place >= place);

/** States that there is no item before `to`. Valid for one epoch of the list, and between two wall clock times. */
interface Skip {
  readonly to: string;
  readonly epoch: number;
  readonly sinceMs: number;
  readonly untilMs: number;
}

/** Fewer consecutive stretches than this are cheaper to step through than to look up. */
const SKIP_MIN = 16;

/** A range of positions, from `from` to the start of the next stretch. */
export class PositionRange {
  from: string;
  /** Number of items, or null if not counted yet. */
  count: number | null = null;
  /** Number of records read while counting, plus those written since. */
  recordCount = 0;
  /** The count is valid for `sinceMs` <= wall clock < `untilMs`, because items expire. */
  sinceMs = 0;
  untilMs = 0;
  /** The items, if the stretch was used recently. */
  found: Found[] | null = null;
  /** Positions that must be reread. */
  changed: string[] = [];
  /** The end of the series of empty stretches that starts here. See `skipEmpty`. */
  skip: Skip | undefined;

  constructor(from: string) {
    this.from = from;
  }

  get isEmpty(): boolean {
    return this.count === 0 && this.recordCount === 0 && this.changed.length === 0;
  }

  /** Returns true if the count is valid at `nowMs`, apart from the changed positions. */
  isSoAt(nowMs: number): boolean {
    return this.count !== null && this.sinceMs <= nowMs && nowMs < this.untilMs;
  }

  isKnownAt(nowMs: number): boolean {
    return this.changed.length === 0 && this.isSoAt(nowMs);
  }

  /** Drops the cached items, and also the count if it may be stale. */
  forget(isChanged = this.changed.length > 0): void {
    if (isChanged) this.count = null;
    this.found = null;
    this.changed = [];
  }
}

const ITEMS = fieldPrefix('', ITEM).slice(0, -1);
/** Paths of the two maps that record moves, relative to the list's path. */
export const MOVES = [TO, AT].map((name) => typed(fieldPrefix('', name), 'map')) as [to: Path, at: Path];

export class ListCounts {
  readonly ranges: PositionRange[] = [new PositionRange(BEGIN)];
  /** The stretches whose items are cached, most recently used last. */
  #known: PositionRange[] = [];
  /** True if some item may have been moved. Undefined until first checked, in which case nothing is counted yet. */
  hasMoves: boolean | undefined;
  /** Changed items that may have been moved. Their current positions must be reread too. */
  readonly changedItems = new Set<string>();
  /** Incremented on every change. */
  version = 0;
  /** Incremented whenever an empty stretch may have gained an item. */
  epoch = 0;
  /** The key's deadline if the list was counted after that had passed, and otherwise 0. */
  expiredMs = 0;

  at(i: number): PositionRange {
    return this.ranges[i] as PositionRange;
  }

  endOf(i: number): string {
    return this.ranges[i + 1]?.from ?? END;
  }

  /** Returns the index of the stretch that contains `place`, or, with `isBefore`, the positions just before it. */
  indexOf(place: string, isBefore = false): number {
    const isBehind = ({ from }: PositionRange): boolean => from > place || (isBefore && from === place);
    return firstIndex(this.ranges.length, (i) => isBehind(this.at(i))) - 1;
  }

  /**
   * Returns the index of the first stretch from `start` on that may have items, or of the last stretch. A large delete
   * leaves thousands of empty stretches, so the end of such a series is cached.
   */
  skipEmpty(start: number, nowMs: number): number {
    const { skip } = this.at(start);
    if (skip?.epoch === this.epoch && skip.sinceMs <= nowMs && nowMs < skip.untilMs) return this.indexOf(skip.to);
    let [i, sinceMs, untilMs] = [start, Number.NEGATIVE_INFINITY, Number.POSITIVE_INFINITY];
    for (; i < this.ranges.length - 1; i++) {
      const range = this.at(i);
      if (range.count !== 0 || !range.isKnownAt(nowMs)) break;
      sinceMs = Math.max(sinceMs, range.sinceMs);
      untilMs = Math.min(untilMs, range.untilMs);
    }
    if (i - start >= SKIP_MIN) this.at(start).skip = { to: this.at(i).from, epoch: this.epoch, sinceMs, untilMs };
    return i;
  }

  /** Caches the items of a stretch for as long as it is among the most recently used. */
  keep(range: PositionRange, found: Found[]): void {
    range.found = found;
    if (this.#known.at(-1) === range) return;
    this.#known = this.#known.filter((each) => each !== range);
    if (this.#known.push(range) > KNOWN_MAX) this.#known.shift()?.forget();
  }

  /** Marks `place` as possibly changed. */
  recount(place: string): void {
    const { ranges } = this;
    let i = this.indexOf(place);
    const range = this.at(i);
    if (range.count === 0) this.epoch++;
    if (range.found === null || range.changed.push(place) > PLACES_MAX) range.forget(true);
    // Drop empty neighbours. Otherwise a list used as a queue would accumulate them.
    while (ranges[i + 1]?.isEmpty === true) ranges.splice(i + 1, 1);
    while (ranges[i - 1]?.isEmpty === true) [{ from: range.from }] = ranges.splice(--i, 1) as [PositionRange];
  }

  /** Records an item that has no time to live and has not been moved. */
  #add(id: string): void {
    const i = this.indexOf(id);
    const range = this.at(i);
    const { found } = range;
    if (found === null) return this.recount(id);
    const at = indexIn(found, id);
    if (found[at]?.place === id) return;
    if (range.count === 0) this.epoch++;
    found.splice(at, 0, { id, place: id });
    range.count = found.length;
    range.recordCount++;
    if (found.length > FOUND_MAX) this.#split(i);
  }

  #split(i: number): void {
    const range = this.at(i);
    if (range.found === null || range.changed.length > 0) return range.forget(true);
    const found = range.found.splice(FOUND_MAX / 2);
    const next = new PositionRange((found[0] as Found).place);
    [next.sinceMs, next.untilMs] = [range.sinceMs, range.untilMs];
    next.count = next.recordCount = found.length;
    range.count = range.recordCount = range.found.length;
    this.ranges.splice(i + 1, 0, next);
    this.keep(next, found);
  }

  /**
   * Handles a changed record. `rest` is its path relative to the list. `isSeen` is true if nothing hides the last of
   * the `versions`.
   */
  changed(rest: Path, versions: readonly (readonly Entry[])[], isSeen: boolean): void {
    this.version++;
    if (rest.startsWith(ITEMS)) {
      const end = rest.indexOf('\0');
      const id = rest.slice(ITEMS.length, end);
      const isValue =
        isSeen && this.expiredMs === 0 && this.hasMoves === false && rest.length === end + 2 && rest.endsWith('r');
      if (isValue && isPermanent(versions.at(-1)) && isPosition(id)) this.#add(id);
      else this.#changedItem(id);
      return;
    }
    const move = MOVES.find((map) => rest.startsWith(map));
    if (move === undefined) return;
    this.hasMoves = true;
    this.recount(nameAt(rest, move.length));
    if (rest.slice(endOfName(rest, move.length)) !== 'r') return;
    for (const { kind, body } of versions.flat()) {
      // The payload is the item's old or new position. Use the raw bytes, since they may be corrupt. Rereading a wrong
      // position is harmless.
      if (kind === 'live') this.recount(toByteString(body.subarray(1, -1)));
    }
  }

  #changedItem(id: string): void {
    this.recount(id);
    if (this.hasMoves !== true || this.changedItems.add(id).size <= ITEMS_MAX) return;
    this.changedItems.clear();
    this.ranges.splice(0, this.ranges.length, new PositionRange(BEGIN));
  }
}

const isPermanent = (entries: readonly Entry[] = []): boolean =>
  entries.some(({ kind, expires }) => kind === 'live' && expires === 0);

/** The cached counts of the lists in one store. All handles of a list share them. */
export class Lists {
  /** The Redis port raises it. */
  capacity = LISTS_MAX;
  readonly #counts = new Map<Path, ListCounts>();
  /** The most recently used list, which is last in `#counts`. */
  #last: Path | undefined;
  /** Whether a list's key can have a deadline. */
  readonly mayExpire: () => boolean;

  constructor(mayExpire = (): boolean => false) {
    this.mayExpire = mayExpire;
  }

  get isEmpty(): boolean {
    return this.#counts.size === 0;
  }

  /** Returns the counts of the list stored as the map at `path`. */
  countsOf(path: Path): ListCounts {
    const counts = this.#counts.get(path) ?? new ListCounts();
    if (path === this.#last && this.#counts.has(path)) return counts;
    this.#last = path;
    this.#counts.delete(path);
    this.#counts.set(path, counts);
    if (this.#counts.size > this.capacity) this.#drop(...this.#counts.entries().next().value!);
    return counts;
  }

  /** Reports that the visible state of the record at `path` changed. `versions` are its old and new dots. */
  changed(path: Path, ...versions: readonly (readonly Entry[])[]): void {
    this.#changed(path, versions, false);
  }

  /** Like `changed`, for a write to the underlying store, beneath any layer that may hide the record. */
  written(path: Path, before: readonly Entry[], after: readonly Entry[]): void {
    if (!this.isEmpty) this.#changed(path, [before, after], true);
  }

  #changed(path: Path, versions: readonly (readonly Entry[])[], isSeen: boolean): void {
    // Each of the maps around the record may be a list.
    for (let at = endOfName(path, 0); at > 0 && path[at] === TYPE_BYTES.map; at = endOfName(path, at))
      this.#counts.get(path.slice(0, at + 1))?.changed(path.slice(at + 1), versions, isSeen);
  }

  /** Drops the counts of the lists that overlap `prefix`, after a change that was not reported record by record. */
  forget(prefix: Path): void {
    for (const [list, counts] of this.#counts)
      if (list.startsWith(prefix) || prefix.startsWith(list)) this.#drop(list, counts);
  }

  #drop(list: Path, counts: ListCounts): void {
    counts.version++;
    this.#counts.delete(list);
  }
}
