/**
 * Lists: items in an order that everybody may change, each with an id that stays.
 *
 * A list is kept as a map, whose fields are its items. An item's field is named by its place (positions.ts), behind a bar, so that they lie in
 * order. So it has the laws of maps: what is written concurrently with a delete survives it, and an item may hold whatever a field may.
 *
 * An item that is moved stays where it lies, and two more fields of the map say where it is to be found:
 *
 *     ~to   id → place     the latest of two concurrent moves wins
 *     ~at   place → id     in order
 *
 * A move counts where both say the same, so that the item is there, and once. It brings nothing back that was deleted. list-order.ts reads
 * both orders as one.
 *
 * A deleted item keeps its move, so that a concurrent edit brings it back at its last place. To bound what that leaves behind, the ids of such
 * items go into a ring of slots in `~to` (`#0`, `#1`, …; `#` is the next slot). The move of an id that drops out of the ring is removed.
 *
 * Places grow when many items go into one gap, and a path has a maximum length. As a last resort, the items with long places around the gap are
 * moved to shorter ones, in the same order. Items with short places are never moved. Known limit: if another replica concurrently moves one of
 * the relocated items, its move may lose; if it inserts between two of them, its item ends up next to the group.
 */
import { HearsayError } from './error.ts';
import { expiryAt, type Host, removalsUnder, type TtlOption } from './host.ts';
import type { Found } from './list-counts.ts';
import { ITEM } from './list-fields.ts';
import { ListOrder, registerIn } from './list-order.ts';
import { removeFields } from './map-kinds.ts';
import { fieldPrefix, PATH_BYTES_MAX, type Path } from './path.ts';
import { isPosition, type Positions } from './positions.ts';
import type { Edit } from './records.ts';
import { removeRecord, setRegister } from './types/register.ts';
import type { Storable, Value } from './value.ts';

/** A place may take half of what the list's path leaves, and at least this much. The other half is for what the item holds. */
const PLACE_CHARS_MIN = 160;
/** Items on either side that are moved, at first and at most: a batch holds the moves of them all. */
const REACH_MIN = 16;
const REACH_MAX = 1_024;
/** Deleted items that keep their moves. Each takes three records. */
const DELETED_MOVES_MAX = 256;
const RING = '#';

/** What a list gives of an item. */
export interface ItemLike<T> {
  readonly id: string;
  readonly value: T | undefined;
}

export interface ItemsOptions {
  /** Start behind the item with this id (before it, with `reverse`). */
  readonly after?: string | undefined;
  readonly limit?: number | undefined;
  readonly reverse?: boolean | undefined;
}

/** The places on both sides, without an item between them; null: the end of the list. */
type Gap = readonly [left: string | null, right: string | null];

export class ListHandle<W, T extends Storable<T>, Item extends ItemLike<T>> {
  protected readonly host: Host<W>;
  /** Of the map. */
  readonly path: Path;
  readonly #order: ListOrder;
  readonly #itemAt: (prefix: Path, id: string) => Item;

  constructor(host: Host<W>, path: Path, itemAt: (prefix: Path, id: string) => Item) {
    this.host = host;
    this.path = path;
    this.#order = new ListOrder(host, path);
    this.#itemAt = itemAt;
  }

  // ---------------------------------------------------------------- reading

  /** How many there are. */
  get length(): number {
    return this.#order.length;
  }

  /** The item at `index`; from the end where it is negative. */
  at(index: number): Item | undefined {
    const found = this.#order.nth(index);
    return found && this.item(found.id);
  }

  /** The value at `index`: `at(index)?.value`. */
  get(index: number): T | undefined {
    return this.at(index)?.value;
  }

  /** The item with that id, whether or not it is there. Throws `ItemUnknown` for what no item can have. */
  item(id: string): Item {
    return this.#itemAt(this.#prefixOf(checkId(id)), id);
  }

  #prefixOf(id: string): Path {
    return fieldPrefix(this.path, ITEM + id);
  }

  /** Items in their order, all or a page of them. Writing while iterating is fine. */
  *items({ after, limit = Infinity, reverse = false }: ItemsOptions = {}): Generator<Item> {
    if (limit < 1) return;
    let left = limit;
    for (const { id } of this.#order.from(after === undefined ? null : this.#placeOf(after), reverse)) {
      yield this.item(id);
      if (--left < 1) return;
    }
  }

  *values(options?: ItemsOptions): Generator<T> {
    for (const { value } of this.items(options)) if (value !== undefined) yield value;
  }

  [Symbol.iterator](): Generator<T> {
    return this.values();
  }

  /** As of an array. */
  slice(start = 0, end = Infinity): T[] {
    let [from, to] = [start, end];
    // Only the last ones are found without counting all.
    if (end < 0 || (start < 0 && end < Infinity)) {
      const { length } = this;
      from = start < 0 ? Math.max(0, length + start) : start;
      to = end < 0 ? length + end : end;
    }
    const values = Array.from(this.#found(from, to - from), ({ id }) => this.item(id).value);
    return values.filter((value) => value !== undefined);
  }

  /** `count` items from the one at `index` on; from the first one, where that lies before it. */
  *#found(index: number, count: number): Generator<Found> {
    // Also where one of them is no number.
    if (!(count >= 1)) return;
    const found = this.#order.nth(index) ?? (index < 0 ? this.#order.nth(0) : undefined);
    if (found === undefined) return;
    yield found;
    yield* first(this.#order.from(found.place), count - 1);
  }

  /** Throws `ItemUnknown`. */
  #placeOf(id: string): string {
    return this.#order.placeOf(checkId(id));
  }

  // ---------------------------------------------------------------- writing

  /** Adds a value at the end. */
  push(value: T, options?: TtlOption): W {
    return this.#put(this.#end(), value, options);
  }

  /** Adds a value, so that it is the item at `index`; behind the last one where there are fewer. As of `splice`, -1 is before the last one. */
  insert(index: number, value: T, options?: TtlOption): W {
    return this.#put(this.#gapAt(index), value, options);
  }

  /**
   * A new item, to be used as any type: `list.add().map().set('title', 'Tea')`. It is there once something is written to it. `after`: the id
   * of the item that it comes behind; null: at the beginning; absent: at the end. Throws `ItemUnknown`.
   */
  add({ after }: { readonly after?: string | null | undefined } = {}): Item {
    const { id, moves } = this.#new(
      after === undefined ? this.#end() : this.#gapBehind(after === null ? null : this.#placeOf(after)),
    );
    if (moves.length > 0) this.host.write(moves);
    return this.item(id);
  }

  #put(gap: Gap, value: T, options?: TtlOption): W {
    const { id, moves } = this.#new(gap);
    return this.host.write([...moves, this.#valueAt(id, value, options)]);
  }

  #valueAt(id: string, value: T, options?: TtlOption): Edit {
    return setRegister(registerIn(this.path, ITEM + id), value, expiryAt(this.host, options));
  }

  get #positions(): Positions {
    const { positions } = this.host;
    if (positions === undefined) throw new HearsayError('StorageReadOnly', 'this list can only be read', {});
    return positions;
  }

  // ---------------------------------------------------------------- where there is room

  /** A place in that gap; `moves` make room for it. */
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

  /** Where the next item is behind `place`, or, with `reverse`, before it. */
  #next(place: string | null, reverse: boolean): string | null {
    return this.#order.from(place, reverse).next().value?.place ?? null;
  }

  /** Before the item at `index`, once `except` has gone from the list. */
  #gapAt(index: number, except?: Found): Gap {
    let before: Found | undefined;
    if (index >= 1) before = this.#nthBut(index - 1, except) ?? this.#nthBut(-1, except);
    if (index < 0) before = this.#nthBut(except === undefined ? index - 1 : index, except);
    return this.#gapBehind(before?.place ?? null);
  }

  /** The item at `index` of the list without `except`. */
  #nthBut(index: number, except: Found | undefined): Found | undefined {
    const found = this.#order.nth(index);
    if (found === undefined || except === undefined) return found;
    if (index < 0) return found.place > except.place ? found : this.#order.nth(index - 1);
    return found.place < except.place ? found : this.#order.nth(index + 1);
  }

  /** Moves the items with long places around the one at `place` to shorter ones, except for `except`. `gap` is the one after that item. */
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

  // ---------------------------------------------------------------- changing what is there

  /** Sets the item at `index` to another value. Throws `ItemUnknown`. */
  set(index: number, value: T, options?: TtlOption): W {
    return this.host.write([this.#valueAt(this.#known(index).id, value, options)]);
  }

  /** Throws `ItemUnknown`. */
  #known(index: number): Found {
    const found = this.#order.nth(index);
    if (found !== undefined) return found;
    throw new HearsayError('ItemUnknown', `the list has no item ${index}`, { index });
  }

  /** Removes `count` items from `index` on (from the end where it is negative), as seen here; what is written to one of them concurrently survives. */
  delete(index: number, count = 1): W {
    return this.#removeAll(new Set(Array.from(this.#found(index, count), ({ id }) => id)));
  }

  /** Removes the item with that id. */
  remove(id: string): W {
    return this.#removeAll(new Set([id]));
  }

  #removeAll(ids: ReadonlySet<string>): W {
    const edits: Edit[] = [];
    const moved: string[] = [];
    for (const id of ids) {
      const removals = removalsUnder(this.host, this.#prefixOf(id));
      for (const removal of removals) edits.push(removal);
      if (removals.length > 0 && this.#order.movesOf(id).length > 0) moved.push(id);
    }
    let isAnyLeft = false;
    for (const { id } of this.#order.from(null)) if ((isAnyLeft = !ids.has(id))) break;
    // The moves of deleted items would keep an empty list under its key.
    return this.host.write(edits.concat(ids.size > 0 && !isAnyLeft ? this.#unmoveAll() : this.#keepMoves(moved, ids)));
  }

  /** Puts `moved` into the ring, and removes the moves of the deleted items that drop out. `deleted`: what the same write deletes. */
  #keepMoves(moved: readonly string[], deleted: ReadonlySet<string>): Edit[] {
    if (moved.length === 0) return [];
    const edits = moved.slice(DELETED_MOVES_MAX).flatMap((id) => this.#unmove(id));
    const note = (name: string, value: Value): number =>
      edits.push(setRegister(registerIn(this.#order.to, name), value, 0));
    const [next] = this.#order.movesOf(RING);
    let slot = typeof next === 'number' ? next >>> 0 : 0;
    for (const id of moved.slice(0, DELETED_MOVES_MAX)) {
      const name = RING + (slot++ % DELETED_MOVES_MAX);
      // Replicas that deleted concurrently have written to the same slot, so it may have several ids.
      for (const old of this.#order.movesOf(name))
        if (typeof old === 'string' && isPosition(old) && !deleted.has(old) && !this.#order.has(old))
          edits.push(...this.#unmove(old));
      note(name, id);
    }
    note(RING, slot);
    return edits;
  }

  #unmoveAll(): Edit[] {
    return [this.#order.to, this.#order.at].flatMap((map) => removalsUnder(this.host, map));
  }

  /** What says where the item was moved to is no more. */
  #unmove(id: string): Edit[] {
    const places = this.#order.movesOf(id);
    if (places.length === 0) return [];
    const texts = places.filter((place): place is string => typeof place === 'string');
    return [
      removeRecord(registerIn(this.#order.to, id)),
      ...texts.map((place) => removeRecord(registerIn(this.#order.at, place))),
    ];
  }

  /** Moves the item at `from`, so that it is then the one at `to`. Throws `ItemUnknown`. */
  move(from: number, to: number): W {
    const found = this.#known(from);
    return this.#moveInto(found.id, this.#gapAt(to, found));
  }

  /** Moves the item with that id behind another one; null: to the beginning. Throws `ItemUnknown`. */
  moveAfter(id: string, other: string | null): W {
    this.#placeOf(id);
    // A place of what is not there would stay under the key for good.
    if (!this.#order.has(id)) throw new HearsayError('ItemUnknown', `the list has no item with the id ${id}`, { id });
    if (id === other) return this.host.write([]);
    return this.#moveInto(id, this.#gapBehind(other === null ? null : this.#placeOf(other)));
  }

  #moveInto(id: string, gap: Gap): W {
    const { id: place, moves } = this.#new(gap, id);
    return this.host.write([...moves, ...this.#movesTo(id, place)]);
  }

  /** In this order the item is there at each moment, also for a member that gets them one by one. */
  #movesTo(id: string, place: string): Edit[] {
    const [, ...stale] = this.#unmove(id);
    return [
      setRegister(registerIn(this.#order.at, place), id, 0),
      setRegister(registerIn(this.#order.to, id), place, 0),
      ...stale,
    ];
  }

  /** Removes every item seen here. Other fields of the map, and documents in it, stay. */
  clear(): W {
    return removeFields(this.host, this.path, 'list');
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
  if (!isPosition(id)) throw new HearsayError('ItemUnknown', `no item of a list has the id ${id}`, { id });
  return id;
}
