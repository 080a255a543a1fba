/**
 * How many items lie where in a list, so that the one at an index is found without reading over those before it. The places of a list are
 * cut into stretches, end to end:
 *
 *     from ''              32 items
 *     from a0Kx3f9Qcab02   none: all of them were moved away
 *     from a0Kx3f9Qcab1f   to be counted
 *
 * Always true: a stretch has as many items as it says, but for the places that it names as changed. So whoever holds records tells of each one
 * that changes (`changed`), and what that is about is looked at again when somebody asks.
 *
 * Only what is looked at is counted (list-order.ts). The longer a list, the longer its stretches: their number grows with the root of its length.
 */
import { toByteString } from './bytes.ts';
import { AT, ITEM, TO } from './list-fields.ts';
import { endOfName, fieldPrefix, nameAt, type Path, typed } from './path.ts';
import { isPosition } from './positions.ts';
import type { Entry } from './record.ts';
import { firstIndex } from './search.ts';

/** Lists of one store of which it is known: those that were asked for last. */
const LISTS_MAX = 64;
/** Stretches of a list whose items are kept as well: enough for who moves them between two places. */
const KNOWN_MAX = 8;
/** More items than these are two stretches. */
const FOUND_MAX = 128;
/** Places in a stretch that are looked at again one by one. With more, all of it is read. */
const PLACES_MAX = 16;
/** Changed items that are still to be looked for elsewhere. With more of them, everything is counted again. */
const ITEMS_MAX = 4_096;

/** Before all places, and behind them. */
export const BEGIN = '';
export const END = '\xff';

/** An item, and where it is now. */
export interface Found {
  readonly id: string;
  readonly place: string;
}

/** Of the first of them that is at `place` or behind it. */
export const indexIn = (found: readonly Found[], place: string): number =>
  firstIndex(found.length, (i) => (found[i] as Found).place >= place);

/** There is no item before `to`. This holds in one epoch of the list, and between two wall times. */
interface Skip {
  readonly to: string;
  readonly epoch: number;
  readonly sinceMs: number;
  readonly untilMs: number;
}

/** Runs of fewer stretches are cheaper to step through than to look up. */
const SKIP_MIN = 16;

/** Up to where the next one begins. */
export class Stretch {
  from: string;
  /** Items; null: to be counted. */
  count: number | null = null;
  /** Read for that, and written since. */
  recordCount = 0;
  /** So it is from the one moment on, and before the other: items expire. Wall time in ms. */
  sinceMs = 0;
  untilMs = 0;
  /** The items, where it was looked at lately. */
  found: Found[] | null = null;
  /** Places to be looked at again. */
  changed: string[] = [];
  /** Where the run of stretches without items that begins here ends; see `skipEmpty`. */
  skip: Skip | undefined;

  constructor(from: string) {
    this.from = from;
  }

  get isEmpty(): boolean {
    return this.count === 0 && this.recordCount === 0 && this.changed.length === 0;
  }

  /** But for what has changed. */
  isSoAt(nowMs: number): boolean {
    return this.count !== null && this.sinceMs <= nowMs && nowMs < this.untilMs;
  }

  isKnownAt(nowMs: number): boolean {
    return this.changed.length === 0 && this.isSoAt(nowMs);
  }

  /** Forgets its items, and how many there are, where that is not sure. */
  forget(isChanged = this.changed.length > 0): void {
    if (isChanged) this.count = null;
    this.found = null;
    this.changed = [];
  }
}

const ITEMS = fieldPrefix('', ITEM).slice(0, -1);
/** Of the maps that say where items were moved to, and what is there: behind the path of the list. */
export const MOVES = [TO, AT].map((name) => typed(fieldPrefix('', name), 'map')) as [to: Path, at: Path];

export class ListCounts {
  readonly stretches: Stretch[] = [new Stretch(BEGIN)];
  /** Those whose items are kept, the one looked at last at the end. */
  #known: Stretch[] = [];
  /** Some item may be elsewhere than where it was made; undefined: nobody has looked, and nothing is counted. */
  hasMoves: boolean | undefined;
  /** Items that have changed, and may be elsewhere: that is to be looked at again as well. */
  readonly changedItems = new Set<string>();
  /** Grows with each change. */
  version = 0;
  /** Grows whenever a stretch without items may have gained one. */
  epoch = 0;

  /** The stretch there. */
  at(i: number): Stretch {
    return this.stretches[i] as Stretch;
  }

  endOf(i: number): string {
    return this.stretches[i + 1]?.from ?? END;
  }

  /** Of the stretch that has `place`, or, with `isBefore`, what comes right before it. */
  indexOf(place: string, isBefore = false): number {
    const isBehind = ({ from }: Stretch): boolean => from > place || (isBefore && from === place);
    return firstIndex(this.stretches.length, (i) => isBehind(this.at(i))) - 1;
  }

  /**
   * The first stretch from `start` on that may have items, or the last one. A large delete leaves thousands without any, so the end of such a run
   * is remembered.
   */
  skipEmpty(start: number, nowMs: number): number {
    const { skip } = this.at(start);
    if (skip?.epoch === this.epoch && skip.sinceMs <= nowMs && nowMs < skip.untilMs) return this.indexOf(skip.to);
    let [i, sinceMs, untilMs] = [start, Number.NEGATIVE_INFINITY, Number.POSITIVE_INFINITY];
    for (; i < this.stretches.length - 1; i++) {
      const stretch = this.at(i);
      if (stretch.count !== 0 || !stretch.isKnownAt(nowMs)) break;
      sinceMs = Math.max(sinceMs, stretch.sinceMs);
      untilMs = Math.min(untilMs, stretch.untilMs);
    }
    if (i - start >= SKIP_MIN) this.at(start).skip = { to: this.at(i).from, epoch: this.epoch, sinceMs, untilMs };
    return i;
  }

  /** Keeps the items of a stretch while it is among those looked at last. */
  keep(stretch: Stretch, found: Found[]): void {
    stretch.found = found;
    if (this.#known.at(-1) === stretch) return;
    this.#known = this.#known.filter((each) => each !== stretch);
    if (this.#known.push(stretch) > KNOWN_MAX) this.#known.shift()?.forget();
  }

  /** What lies at `place` may not be what it was. */
  recount(place: string): void {
    const { stretches } = this;
    let i = this.indexOf(place);
    const stretch = this.at(i);
    if (stretch.count === 0) this.epoch++;
    if (stretch.found === null || stretch.changed.push(place) > PLACES_MAX) stretch.forget(true);
    // A list that is filled at one end and emptied at the other would keep them all.
    while (stretches[i + 1]?.isEmpty === true) stretches.splice(i + 1, 1);
    while (stretches[i - 1]?.isEmpty === true) [{ from: stretch.from }] = stretches.splice(--i, 1) as [Stretch];
  }

  /** An item is there for good, and where it was made. */
  #add(id: string): void {
    const i = this.indexOf(id);
    const stretch = this.at(i);
    const { found } = stretch;
    if (found === null) return this.recount(id);
    const at = indexIn(found, id);
    if (found[at]?.place === id) return;
    if (stretch.count === 0) this.epoch++;
    found.splice(at, 0, { id, place: id });
    stretch.count = found.length;
    stretch.recordCount++;
    if (found.length > FOUND_MAX) this.#split(i);
  }

  #split(i: number): void {
    const stretch = this.at(i);
    if (stretch.found === null || stretch.changed.length > 0) return stretch.forget(true);
    const found = stretch.found.splice(FOUND_MAX / 2);
    const next = new Stretch((found[0] as Found).place);
    [next.sinceMs, next.untilMs] = [stretch.sinceMs, stretch.untilMs];
    next.count = next.recordCount = found.length;
    stretch.count = stretch.recordCount = stretch.found.length;
    this.stretches.splice(i + 1, 0, next);
    this.keep(next, found);
  }

  /** `rest`: the path of a record, from the fields of the list on. `isSeen`: nothing hides the last of the versions. */
  changed(rest: Path, versions: readonly (readonly Entry[])[], isSeen: boolean): void {
    this.version++;
    if (rest.startsWith(ITEMS)) {
      const end = rest.indexOf('\0');
      const id = rest.slice(ITEMS.length, end);
      const isValue = isSeen && this.hasMoves === false && rest.length === end + 2 && rest.endsWith('r');
      if (isValue && isThereForGood(versions.at(-1)) && isPosition(id)) this.#add(id);
      else this.#changedItem(id);
      return;
    }
    const move = MOVES.find((map) => rest.startsWith(map));
    if (move === undefined) return;
    this.hasMoves = true;
    this.recount(nameAt(rest, move.length));
    if (rest.slice(endOfName(rest, move.length)) !== 'r') return;
    for (const { kind, body } of versions.flat()) {
      // Where the item was, or is: a text, taken as its bytes have it, since the disk may have damaged it. To look where nothing is does no harm.
      if (kind === 'live') this.recount(toByteString(body.subarray(1, -1)));
    }
  }

  #changedItem(id: string): void {
    this.recount(id);
    if (this.hasMoves !== true || this.changedItems.add(id).size <= ITEMS_MAX) return;
    this.changedItems.clear();
    this.stretches.splice(0, this.stretches.length, new Stretch(BEGIN));
  }
}

const isThereForGood = (entries: readonly Entry[] = []): boolean =>
  entries.some(({ kind, expires }) => kind === 'live' && expires === 0);

/** Of the lists in one store: all handles of a list share what is known of it. */
export class Lists {
  readonly #counts = new Map<Path, ListCounts>();
  /** The one asked for last, which comes last. */
  #last: Path | undefined;

  get isEmpty(): boolean {
    return this.#counts.size === 0;
  }

  /** Of the list that is kept as the map at `path`. */
  countsOf(path: Path): ListCounts {
    const counts = this.#counts.get(path) ?? new ListCounts();
    if (path === this.#last && this.#counts.has(path)) return counts;
    this.#last = path;
    this.#counts.delete(path);
    this.#counts.set(path, counts);
    const [oldest] = this.#counts.keys();
    if (this.#counts.size > LISTS_MAX) this.forget(oldest as Path);
    return counts;
  }

  /** The record at `path` is read otherwise than before. `versions`: its dots as they were read, and as they are now. */
  changed(path: Path, ...versions: readonly (readonly Entry[])[]): void {
    this.#changed(path, versions, false);
  }

  /** As `changed`, where it was written to below all that may hide it. */
  written(path: Path, before: readonly Entry[], after: readonly Entry[]): void {
    if (!this.isEmpty) this.#changed(path, [before, after], true);
  }

  #changed(path: Path, versions: readonly (readonly Entry[])[], isSeen: boolean): void {
    for (const [list, counts] of this.#counts)
      if (path.startsWith(list)) counts.changed(path.slice(list.length), versions, isSeen);
  }

  /** What is read under `prefix` has changed otherwise. */
  forget(prefix: Path): void {
    for (const [list, counts] of this.#counts) {
      if (!list.startsWith(prefix) && !prefix.startsWith(list)) continue;
      counts.version++;
      this.#counts.delete(list);
    }
  }
}
