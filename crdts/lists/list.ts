/**
 * Lists: ordered items that any replica can insert, move and delete. Each item has a stable id.
 *
 * Items are ordered by *positions*, which are strings that sort in list order (positions.ts). The code calls a position
 * a *place*. An item's id is the position at which it was inserted. A list is stored as a map with one field per item,
 * named `|` followed by the id. Lists therefore behave like maps: a write survives a concurrent delete, and an item can
 * hold any type.
 *
 * Moving an item does not move its field. The new position is recorded in two nested maps:
 *
 *     ~to   id → position     the later of two concurrent moves wins
 *     ~at   position → id     sorted by position
 *
 * A move takes effect only if both maps agree, so every item appears exactly once. A move never revives a deleted item.
 * list-order.ts merges the original and the moved positions into one order.
 *
 * Deleting an item keeps its entries in those maps, so that if a concurrent edit revives the item, it reappears at its
 * last position. Only the most recently deleted items keep their entries. Their ids are listed in a ring buffer in
 * `~to` (fields `#0`, `#1`, …; `#` says which is next). When an id is overwritten in the ring, that item's entries are
 * removed.
 *
 * Positions get longer when many items are inserted into one gap, and a path has a maximum length. So as a last resort,
 * the items with long positions around the gap are relocated to shorter ones, in the same order. Items with short
 * positions are never relocated. Known limit: if another replica concurrently moves one of the relocated items, that
 * move may lose. If it concurrently inserts between two of them, the new item ends up next to the relocated group
 * instead.
 */
import { HearsayError } from '../errors/error.ts';
import { expiryAt, type Host, removalsUnder, type TtlOption } from '../handles/host.ts';
import type { Found } from './list-counts.ts';
import { ITEM } from './list-fields.ts';
import { ListOrder, registerIn } from './list-order.ts';
import { removeFields } from '../handles/map-kinds.ts';
import { fieldPrefix, PATH_BYTES_MAX, type Path } from '../encoding/path.ts';
import { isPosition, type Positions } from './positions.ts';
import type { Edit } from '../records/records.ts';
import { removeRecord, setRegister } from '../types/register.ts';
import type { Storable, Value } from '../encoding/value.ts';
import { Opaque } from '../handles/opaque.ts';
import { refuseWriteOptions } from '../handles/misplaced-options.ts';

/**
 * A position may use half of the path length that the list's path leaves, and at least this many characters. The other
 * half is for the item's contents.
 */
const PLACE_CHARS_MIN = 160;
/** Initial and maximum number of items to relocate on each side of a gap. All their moves must fit in one batch. */
const REACH_MIN = 16;
const REACH_MAX = 1_024;
/** Maximum number of deleted items that keep their moves. Each takes three records. */
const DELETED_MOVES_MAX = 256;
const RING = '#';

/** The properties that a list requires of its items. */
export interface ItemLike<T> {
  readonly id: string;
  readonly value: T | undefined;
}

/** Selects a page of a list. */
export interface ItemsOptions {
  /** Start after the item with this id (before it, with `reverse`). */
  readonly after?: string | undefined;
  /** Return at most this many items. By default there is no limit. */
  readonly limit?: number | undefined;
  /** Iterate from the end to the start. */
  readonly reverse?: boolean | undefined;
}

/** The positions on either side of a gap that contains no item. Null stands for that end of the list. */
type Gap = readonly [left: string | null, right: string | null];

/**
 * An ordered list. Sequences of items that replicas insert concurrently at the same point do not interleave. An index
 * refers to the list as this replica currently sees it. To refer to an item across changes, use its id.
 */
export class ListHandle<W, T extends Storable<T>, Item extends ItemLike<T>> extends Opaque {
  protected readonly spaceHost: Host<W>;
  /** Internal: the path of the map that stores the list. */
  readonly path: Path;
  readonly #order: ListOrder;
  readonly #itemAt: (prefix: Path, id: string) => Item;

  /** Internal: use `list`. */
  constructor(host: Host<W>, path: Path, itemAt: (prefix: Path, id: string) => Item) {
    super();
    this.spaceHost = host;
    this.path = path;
    this.#order = new ListOrder(host, path);
    this.#itemAt = itemAt;
  }

  // ---------------------------------------------------------------- reading

  /** The number of items. */
  get length(): number {
    return this.#order.length;
  }

  /** Returns the item at `index`, or undefined if there is none. A negative index counts from the end. */
  at(index: number): Item | undefined {
    const found = this.#order.nth(index);
    return found && this.item(found.id);
  }

  /** Returns the value at `index`, or undefined if there is none. Shorthand for `at(index)?.value`. */
  get(index: number): T | undefined {
    return this.at(index)?.value;
  }

  /**
   * Returns a handle for the item with this id, whether or not the item exists. Throws `ItemUnknown` if the id is
   * malformed.
   */
  item(id: string): Item {
    return this.#itemAt(this.#prefixOf(checkId(id)), id);
  }

  #prefixOf(id: string): Path {
    return fieldPrefix(this.path, ITEM + id);
  }

  /** Iterates over the items in list order. Use the options to read one page. It is safe to write while iterating. */
  *items({ after, limit = Infinity, reverse = false }: ItemsOptions = {}): Generator<Item> {
    if (limit < 1) return;
    let left = limit;
    for (const { id } of this.#order.from(after === undefined ? null : this.#placeOf(after), reverse)) {
      yield this.item(id);
      if (--left < 1) return;
    }
  }

  /** Like `items`, but yields the values. */
  *values(options?: ItemsOptions): Generator<T> {
    for (const { value } of this.items(options)) if (value !== undefined) yield value;
  }

  [Symbol.iterator](): Generator<T> {
    return this.values();
  }

  /** Returns the values from index `start` up to but not including `end`, like `Array.prototype.slice`. */
  slice(start = 0, end = Infinity): T[] {
    let [from, to] = [start, end];
    // These cases need the length, which counts all items. Reading only the tail does not.
    if (end < 0 || (start < 0 && end < Infinity)) {
      const { length } = this;
      from = start < 0 ? Math.max(0, length + start) : start;
      to = end < 0 ? length + end : end;
    }
    const values = Array.from(this.#found(from, to - from), ({ id }) => this.item(id).value);
    return values.filter((value) => value !== undefined);
  }

  /** Yields up to `count` items starting at `index`. A negative index beyond the start is clamped to the first item. */
  *#found(index: number, count: number): Generator<Found> {
    // The negated comparison also catches NaN.
    if (!(count >= 1)) return;
    const found = this.#order.nth(index) ?? (index < 0 ? this.#order.nth(0) : undefined);
    if (found === undefined) return;
    yield found;
    yield* first(this.#order.from(found.place), count - 1);
  }

  /** Returns the current position of an item. Throws `ItemUnknown` if the id is malformed. */
  #placeOf(id: string): string {
    return this.#order.placeOf(checkId(id));
  }

  // ---------------------------------------------------------------- writing

  /** Appends a value to the end of the list. Throws the same errors as a register's `set`. */
  push(value: T, options?: TtlOption): W {
    return this.#put(this.#end(), value, options);
  }

  /**
   * Inserts a value so that it becomes the item at `index`. An index past the end appends. A negative index counts from
   * the end, as in `Array.prototype.splice`: -1 inserts before the last item.
   */
  insert(index: number, value: T, options?: TtlOption): W {
    return this.#put(this.#gapAt(index), value, options);
  }

  /**
   * Returns a new item that can be used as any type: `list.add().map().set('title', 'Tea')`. The item appears in the
   * list once something is written to it.
   *
   * `after` is the id of the item to insert after. Pass null to insert at the start, or omit it to append. Throws
   * `ItemUnknown` if that id is malformed.
   */
  add({ after }: { readonly after?: string | null | undefined } = {}): Item {
    const { id, moves } = this.#new(
      after === undefined ? this.#end() : this.#gapBehind(after === null ? null : this.#placeOf(after)),
    );
    if (moves.length > 0) this.spaceHost.write(moves);
    return this.item(id);
  }

  #put(gap: Gap, value: T, options?: TtlOption): W {
    const { id, moves } = this.#new(gap);
    return this.spaceHost.write([...moves, this.#valueAt(id, value, options)]);
  }

  #valueAt(id: string, value: T, options?: TtlOption): Edit {
    return setRegister(registerIn(this.path, ITEM + id), value, expiryAt(this.spaceHost, options));
  }

  get #positions(): Positions {
    const { positions } = this.spaceHost;
    if (positions === undefined) throw new HearsayError('StorageReadOnly', 'This list is read-only.', {});
    return positions;
  }

  // ---------------------------------------------------------------- allocating positions

  /** Allocates a position in `gap`. `moves` are the edits, if any, that make room for it. */
  #new(gap: Gap, except?: string): { readonly id: string; readonly moves: readonly Edit[] } {
    const id = this.#positions.between(...gap);
    const charsMax = Math.max(PLACE_CHARS_MIN, (PATH_BYTES_MAX - this.path.length) / 2);
    const [left] = gap;
    if (id.length <= charsMax || left === null) return { id, moves: [] };
    const { moves, gap: wider } = this.#straighten(left, charsMax, except);
    return { id: this.#positions.between(...wider), moves };
  }

  #gapBehind(place: string | null): Gap {
    return [place, this.#next(place, false)];
  }

  #end(): Gap {
    return [this.#order.nth(-1)?.place ?? null, null];
  }

  /** Returns the position of the next item after `place` (before it, with `reverse`), or null if there is none. */
  #next(place: string | null, reverse: boolean): string | null {
    return this.#order.from(place, reverse).next().value?.place ?? null;
  }

  /** Returns the gap before the item at `index`, ignoring `except`. */
  #gapAt(index: number, except?: Found): Gap {
    let before: Found | undefined;
    if (index >= 1) before = this.#nthBut(index - 1, except) ?? this.#nthBut(-1, except);
    if (index < 0) before = this.#nthBut(except === undefined ? index - 1 : index, except);
    return this.#gapBehind(before?.place ?? null);
  }

  /** Returns the item at `index`, ignoring `except`. */
  #nthBut(index: number, except: Found | undefined): Found | undefined {
    const found = this.#order.nth(index);
    if (found === undefined || except === undefined) return found;
    if (index < 0) return found.place > except.place ? found : this.#order.nth(index - 1);
    return found.place < except.place ? found : this.#order.nth(index + 1);
  }

  /**
   * Moves the items with long positions around `place` to shorter positions, skipping `except`. The returned `gap`
   * follows the item that was at `place`.
   */
  #straighten(
    place: string,
    charsMax: number,
    except: string | undefined,
  ): { readonly moves: readonly Edit[]; readonly gap: Gap } {
    for (let reach = REACH_MIN; ; reach *= 2) {
      const crowded = (isReverse: boolean): Found[] => {
        const found = [...first(this.#order.from(place, isReverse), reach)];
        const end = found.findIndex((each) => each.place.length <= charsMax / 4);
        return end < 0 ? found : found.slice(0, end);
      };
      const [before, behind] = [crowded(true).toReversed(), crowded(false)];
      const here = this.#order.itemAt(place);
      const all = [...before, ...(here === undefined ? [] : [here]), ...behind];
      const lower = this.#next(before[0]?.place ?? place, true);
      const upper = this.#next(behind.at(-1)?.place ?? place, false);
      const places: string[] = [];
      for (const _ of all) places.push(this.#positions.between(places.at(-1) ?? lower, upper));
      if ((places[0]?.length ?? 0) > charsMax / 2 && reach < REACH_MAX) continue;
      const moves = all.flatMap(({ id }, i) => (id === except ? [] : this.#movesTo(id, places[i] as string)));
      const at = all.length - behind.length;
      return { moves, gap: [places[at - 1] ?? lower, places[at] ?? upper] };
    }
  }

  // ---------------------------------------------------------------- changing existing items

  /**
   * Replaces the value of the item at `index`. The item keeps its id. A negative index counts from the end. Throws
   * `ItemUnknown` if there is no such item.
   */
  set(index: number, value: T, options?: TtlOption): W {
    return this.spaceHost.write([this.#valueAt(this.#known(index).id, value, options)]);
  }

  /** Returns the item at `index`. Throws `ItemUnknown` if there is none. */
  #known(index: number): Found {
    const found = this.#order.nth(index);
    if (found !== undefined) return found;
    throw new HearsayError('ItemUnknown', `The list has no item at index ${index}.`, { index });
  }

  /**
   * Removes `count` items (default 1) starting at `index`. A negative index counts from the end. Concurrent writes to a
   * removed item survive.
   */
  delete(index: number, count = 1): W {
    refuseWriteOptions(arguments[2]);
    return this.#removeAll(new Set(Array.from(this.#found(index, count), ({ id }) => id)));
  }

  /** Removes the item with this id. Does nothing if the item is not in the list. */
  remove(id: string): W {
    refuseWriteOptions(arguments[1]);
    return this.#removeAll(new Set([id]));
  }

  #removeAll(ids: ReadonlySet<string>): W {
    const edits: Edit[] = [];
    const moved: string[] = [];
    for (const id of ids) {
      const removals = removalsUnder(this.spaceHost, this.#prefixOf(id));
      for (const removal of removals) edits.push(removal);
      if (removals.length > 0 && this.#order.movesOf(id).length > 0) moved.push(id);
    }
    let isAnyLeft = false;
    for (const { id } of this.#order.from(null)) if ((isAnyLeft = !ids.has(id))) break;
    // Otherwise the moves of deleted items would keep the key of an empty list alive.
    return this.spaceHost.write(
      edits.concat(ids.size > 0 && !isAnyLeft ? this.#removeMoves() : this.#keepMoves(moved, ids)),
    );
  }

  /**
   * Adds `moved` to the ring, and removes the moves of the deleted items that drop out. `deleted` holds the ids that
   * the same write deletes.
   */
  #keepMoves(moved: readonly string[], deleted: ReadonlySet<string>): Edit[] {
    if (moved.length === 0) return [];
    const edits = moved.slice(DELETED_MOVES_MAX).flatMap((id) => this.#removeMove(id));
    const put = (name: string, value: Value): number =>
      edits.push(setRegister(registerIn(this.#order.to, name), value, 0));
    const [next] = this.#order.movesOf(RING);
    let ringIndex = typeof next === 'number' ? next >>> 0 : 0;
    for (const id of moved.slice(0, DELETED_MOVES_MAX)) {
      const name = RING + (ringIndex++ % DELETED_MOVES_MAX);
      // Replicas that deleted concurrently have written to the same register, so it may have several ids.
      for (const old of this.#order.movesOf(name))
        if (typeof old === 'string' && isPosition(old) && !deleted.has(old) && !this.#order.has(old))
          edits.push(...this.#removeMove(old));
      put(name, id);
    }
    put(RING, ringIndex);
    return edits;
  }

  #removeMoves(): Edit[] {
    return [this.#order.to, this.#order.at].flatMap((map) => removalsUnder(this.spaceHost, map));
  }

  /** Returns the edits that remove the record of an item's move. */
  #removeMove(id: string): Edit[] {
    const places = this.#order.movesOf(id);
    if (places.length === 0) return [];
    const texts = places.filter((place): place is string => typeof place === 'string');
    return [
      removeRecord(registerIn(this.#order.to, id)),
      ...texts.map((place) => removeRecord(registerIn(this.#order.at, place))),
    ];
  }

  /**
   * Moves the item at index `from` so that it ends up at index `to`. Negative indexes count from the end. The item
   * keeps its id and contents. If replicas move one item concurrently, the later move wins. Throws `ItemUnknown` if
   * there is no item at `from`.
   */
  move(from: number, to: number): W {
    refuseWriteOptions(arguments[2]);
    const found = this.#known(from);
    return this.#moveInto(found.id, this.#gapAt(to, found));
  }

  /**
   * Moves the item `id` to just after the item `other`, or to the start if `other` is null. Throws `ItemUnknown` if
   * `id` is not in the list or `other` is malformed.
   */
  moveAfter(id: string, other: string | null): W {
    refuseWriteOptions(arguments[2]);
    this.#placeOf(id);
    // A move of a missing item would stay under the key forever.
    if (!this.#order.has(id)) throw new HearsayError('ItemUnknown', `The list has no item with id ${id}.`, { id });
    if (id === other) return this.spaceHost.write([]);
    return this.#moveInto(id, this.#gapBehind(other === null ? null : this.#placeOf(other)));
  }

  #moveInto(id: string, gap: Gap): W {
    const { id: place, moves } = this.#new(gap, id);
    return this.spaceHost.write([...moves, ...this.#movesTo(id, place)]);
  }

  /** The order of these edits keeps the item visible throughout, even on a member that receives them one at a time. */
  #movesTo(id: string, place: string): Edit[] {
    const [, ...stale] = this.#removeMove(id);
    return [
      setRegister(registerIn(this.#order.at, place), id, 0),
      setRegister(registerIn(this.#order.to, id), place, 0),
      ...stale,
    ];
  }

  /** Removes every item that this replica has seen. Ordinary fields and documents in the same map are kept. */
  clear(): W {
    refuseWriteOptions(arguments[0]);
    return removeFields(this.spaceHost, this.path, 'list');
  }
}

function* first<Each>(all: Iterable<Each>, count: number): Generator<Each> {
  if (count < 1) return;
  for (const each of all) {
    yield each;
    if (--count < 1) return;
  }
}

function checkId(id: string): string {
  if (!isPosition(id)) throw new HearsayError('ItemUnknown', `Invalid list item id: ${id}.`, { id });
  return id;
}
