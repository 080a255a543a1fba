/**
 * Handles are the API through which an app reads and writes, as in `store.counter('visits').add(1)`. They work on any
 * `Host`: the in-memory `Replica` of this layer, or the durable store that `open()` returns.
 *
 * Reads are synchronous and return the current state of the local replica. The host decides what a write returns (`W`):
 * `void` in memory, an awaitable `Write` in a durable store.
 *
 * A handle holds a path and no data. Creating one is cheap and reads nothing, and a handle never goes stale.
 */
import { Opaque } from './opaque.ts';
import { readStored } from '../errors/corruption.ts';
import { HearsayError } from '../errors/error.ts';
import {
  type BiasOption,
  expiryAt,
  groupsIn,
  type Host,
  readRecord,
  removalOf,
  deleteUnder,
  removeUnder,
  type ScanOptions,
  type TtlOption,
} from './host.ts';
import { HostOwner } from './host-owner.ts';
import { type ItemLike, ListHandle } from '../lists/list.ts';
import { valueOfFields } from '../lists/list-fields.ts';
import {
  elementPath,
  endOfName,
  fieldPrefix,
  keyPrefix,
  keysPrefix,
  nameAt,
  type Path,
  parsePath,
  type TypeName,
  typed,
  typeNameOf,
} from '../encoding/path.ts';

import type { Entry } from '../records/record.ts';
import type { Edit } from '../records/records.ts';
import { StockHandle } from '../stocks/stock.ts';
import { isStockField, STOCK } from '../stocks/stock-path.ts';
import { addToCounter, counterValue, resetCounter } from '../types/counter.ts';
import { registerConflicts, registerValue, removeRecord, setRegister } from '../types/register.ts';
import { isOn, turnOn } from '../types/toggle.ts';
import type { Storable, Value } from '../encoding/value.ts';
import { checkPageOptions, refuseWriteOptions } from './misplaced-options.ts';

export {
  type BiasOption,
  type Host,
  isPresent,
  removalOf,
  removalsUnder,
  type ScanOptions,
  type TtlOption,
} from './host.ts';

function isOffWinning<W>(host: Host<W>, options?: BiasOption): boolean {
  if (options) host.check?.(options, 'wins');
  return options?.wins === 'off';
}

/** Base class of the handles: a host and the path of one typed value in it. */
class Handle<W> extends Opaque {
  protected readonly spaceHost: Host<W>;
  /** Internal. */
  readonly path: Path;

  constructor(host: Host<W>, path: Path) {
    super();
    this.spaceHost = host;
    this.path = path;
  }

  protected read<Result>(read: (entries: readonly Entry[], nowMs: number) => Result): Result {
    return readRecord(this.spaceHost, this.path, read);
  }

  protected write(edit: Edit): W {
    return this.spaceHost.write([edit]);
  }
}

/**
 * A register holds one value. If replicas write concurrently, the write with the latest timestamp wins, and
 * `conflicts()` returns all of the values until the next write replaces them.
 */
export class RegisterHandle<W, T extends Storable<T> = Value> extends Handle<W> {
  /**
   * Returns the value, or undefined if there is none. After concurrent writes, returns the winner. Each call decodes a
   * fresh copy, which the caller may modify.
   */
  get(): T | undefined {
    return this.read(registerValue) as T | undefined;
  }

  /**
   * Returns all concurrently written values, the winner first. The array is empty if the register has no value. More
   * than one element means a conflict: call `set` to resolve it.
   */
  conflicts(): T[] {
    return this.read(registerConflicts) as T[];
  }

  /**
   * Replaces the value, and any conflicting values that this replica has seen. Throws `InvalidValue`, `ValueTooDeep`
   * (over 32 levels), `ValueTooLarge` (over 1 MiB) or `InvalidTtl`.
   */
  set(value: T, options?: TtlOption): W {
    return this.write(setRegister(this.path, value, expiryAt(this.spaceHost, options)));
  }

  /** Removes the values that this replica has seen. A concurrent `set` survives. */
  delete(): W {
    refuseWriteOptions(arguments[0]);
    return this.write(removeRecord(this.path));
  }
}

/**
 * An integer counter that any replica can increment, decrement and reset. Concurrent additions are all counted, each
 * exactly once.
 */
export class CounterHandle<W> extends Handle<W> {
  /** Returns the value, or 0 if the counter does not exist. Beyond ±(2^53 − 1) the result is rounded: use `exact()`. */
  get(): number {
    return Number(this.exact());
  }

  /** Returns the value as a bigint, without rounding. */
  exact(): bigint {
    return this.read(counterValue);
  }

  /** Adds `amount` (default 1), which may be negative. Throws `InvalidAmount` if it is not a safe integer. */
  add(amount = 1): W {
    refuseWriteOptions(arguments[1]);
    return this.write(addToCounter(this.path, amount));
  }

  /** Subtracts `amount` (default 1). Throws `InvalidAmount` if it is not a safe integer. */
  subtract(amount = 1): W {
    refuseWriteOptions(arguments[1]);
    return this.add(-amount);
  }

  /** Resets the counter to 0 by cancelling the additions that this replica has seen. Concurrent additions survive. */
  reset(): W {
    refuseWriteOptions(arguments[0]);
    return this.write(resetCounter(this.path));
  }
}

/**
 * A boolean flag, initially off. If `enable` and `disable` are concurrent, `enable` wins, unless the handle was created
 * with `{ wins: 'off' }`.
 */
export class FlagHandle<W> extends Handle<W> {
  /** Returns true if the flag is on. */
  get(): boolean {
    return this.read(isOn);
  }

  /** Turns the flag on. With `ttlMs`, it turns off again after that time. Throws `InvalidTtl`. */
  enable(options?: TtlOption): W {
    return this.write(turnOn(this.path, expiryAt(this.spaceHost, options)));
  }

  /** Turns the flag off. */
  disable(): W {
    refuseWriteOptions(arguments[0]);
    return this.write(removalOf(this.path));
  }
}

/**
 * A set of values. If `add` and `remove` of one element are concurrent, `add` wins, unless the handle was created with
 * `{ wins: 'off' }`. Each element is a separate record, so the cost of adding one does not depend on the size of the
 * set.
 */
export class SetHandle<W, T extends Storable<T> = Value> extends Handle<W> {
  /**
   * Returns true if the set contains `element`. Elements are compared by value: `{a: 1, b: 2}` equals `{b: 2, a: 1}`,
   * but 1 does not equal 1n.
   */
  has(element: T): boolean {
    return isOn(this.spaceHost.entries(elementPath(this.path, element)), this.spaceHost.nowMs());
  }

  /**
   * Adds `element`. With `ttlMs`, the element expires after that time. The element becomes part of the record's path,
   * so one that takes the path over 1,024 bytes throws `PathTooLong`. Also throws `InvalidValue`, `ValueTooDeep` or
   * `InvalidTtl`.
   */
  add(element: T, options?: TtlOption): W {
    return this.write(turnOn(elementPath(this.path, element), expiryAt(this.spaceHost, options)));
  }

  /** Removes `element`. A concurrent `add` survives, unless the set was created with `{ wins: 'off' }`. */
  remove(element: T): W {
    refuseWriteOptions(arguments[1]);
    return this.write(removalOf(elementPath(this.path, element)));
  }

  /** Removes every element that this replica has seen. */
  clear(): W {
    refuseWriteOptions(arguments[0]);
    return removeUnder(this.spaceHost, this.path);
  }

  /**
   * Iterates over the elements, sorted by their binary encoding. Use `options` to read one page. It is safe to write
   * while iterating.
   */
  *values(options?: ScanOptions<T>): Generator<T> {
    for (const [path] of this.#paths(options)) yield readStored(path, () => parsePath(path).element) as T;
  }

  [Symbol.iterator](): Generator<T> {
    return this.values();
  }

  /** The number of elements. Computing it scans the whole set. */
  get size(): number {
    let count = 0;
    for (const _ of this.#paths()) count++;
    return count;
  }

  #paths(options?: ScanOptions<T>): Iterable<readonly [Path, unknown]> {
    checkPageOptions(options);
    return groupsIn(
      this.spaceHost,
      this.path,
      ({ length }) => length,
      options,
      (element) => elementPath(this.path, element),
    );
  }
}

/**
 * A key of the store or a field of a map. Its methods return a handle of each type. One place can hold several types at
 * once, and they are independent: writing the counter does not affect the register.
 */
export class Place<W> extends Opaque {
  protected readonly spaceHost: Host<W>;
  protected readonly prefix: Path;

  constructor(host: Host<W>, prefix: Path) {
    super();
    this.spaceHost = host;
    this.prefix = prefix;
  }

  /** Internal: for code that works on records, such as the HTTP API. */
  static hostOf<W>(place: Place<W>): Host<W> {
    return place.spaceHost;
  }

  /** Internal: the start of the paths at a place. */
  static prefixOf(place: Place<unknown>): Path {
    return place.prefix;
  }

  /** Returns the register at this place. */
  register<T extends Storable<T> = Value>(): RegisterHandle<W, T> {
    return new RegisterHandle(this.spaceHost, typed(this.prefix, 'register'));
  }

  /** Returns the counter at this place. */
  counter(): CounterHandle<W> {
    return new CounterHandle(this.spaceHost, typed(this.prefix, 'counter'));
  }

  /** Returns the stock at this place. A stock is stored in the map at the same place. */
  stock(): StockHandle<W> {
    return new StockHandle(this.spaceHost, typed(this.prefix, 'map'));
  }

  /** Returns the flag at this place. `options.wins` selects the enable-wins (default) or the disable-wins flag. */
  flag(options?: BiasOption): FlagHandle<W> {
    return new FlagHandle(
      this.spaceHost,
      typed(this.prefix, isOffWinning(this.spaceHost, options) ? 'flag-disable-wins' : 'flag'),
    );
  }

  /** Returns the set at this place. `options.wins` selects the add-wins (default) or the remove-wins set. */
  set<T extends Storable<T> = Value>(options?: BiasOption): SetHandle<W, T> {
    return new SetHandle(
      this.spaceHost,
      typed(this.prefix, isOffWinning(this.spaceHost, options) ? 'set-remove-wins' : 'set'),
    );
  }

  /** Returns the map at this place. */
  map(): MapHandle<W> {
    return new MapHandle(this.spaceHost, typed(this.prefix, 'map'));
  }

  /** Returns the list at this place. A list is stored in the map at the same place, one field per item. */
  list<T extends Storable<T> = Value>(): List<W, T> {
    const list: List<W, T> = new ListHandle(
      this.spaceHost,
      typed(this.prefix, 'map'),
      (prefix, id) => new ListItem<W, T>(this.spaceHost, prefix, id, () => list.remove(id)),
    );
    return list;
  }

  /** Iterates over the contents of this place: one entry for each type that holds data. */
  *things(): Generator<Thing> {
    const { length } = this.prefix;
    for (const [path, entries] of groupsIn(this.spaceHost, this.prefix, () => length + 1))
      yield thingAt(this.spaceHost, path, entries);
  }

  /** Returns true if this place holds data of any type. */
  has(): boolean {
    return !this.things().next().done;
  }

  /**
   * Removes the data of every type that this replica has seen at this place. Concurrent updates survive, except on the
   * existing elements and flags that use `{ wins: 'off' }`.
   */
  delete(): W {
    refuseWriteOptions(arguments[0]);
    return deleteUnder(this.spaceHost, this.prefix);
  }
}

/** An item of a list. Like a field of a map, it can hold any type. */
export class ListItem<W, T extends Storable<T> = Value> extends Place<W> implements ItemLike<T> {
  /** Identifies the item on every replica. It does not change when the item is moved. */
  readonly id: string;
  readonly #remove: () => W;

  constructor(host: Host<W>, prefix: Path, id: string, remove: () => W) {
    super(host, prefix);
    this.id = id;
    this.#remove = remove;
  }

  /**
   * Returns the item as a map. Writing to that map throws `TypeMismatch` while the item is an object that `push`,
   * `insert` or `set` stored as a single value, because the list would keep returning that object.
   */
  override map(): MapHandle<W> {
    const check = (): void => {
      if (Object.prototype.toString.call(this.register().get()) !== '[object Object]') return;
      const text = 'Cannot change one field of a list item that is stored as a single value';
      const advice = 'replace it with list.set(index, value), or create items with list.add().map().';
      throw new HearsayError('TypeMismatch', `${text}: ${advice}`, { id: this.id });
    };
    return new MapHandle(guarded(this.spaceHost, check), typed(this.prefix, 'map'));
  }

  /** Removes the item from the list. Concurrent writes to the item survive. */
  override delete(): W {
    refuseWriteOptions(arguments[0]);
    return this.#remove();
  }

  /**
   * The whole value of the item, or undefined if it does not exist. If the item holds several types, the register takes
   * precedence.
   */
  get value(): T | undefined {
    return (this.register().get() ?? this.things().next().value?.value()) as T | undefined;
  }
}

/** Wraps `host` so that `check` runs before each write. */
const guarded = <W>(host: Host<W>, check: () => void): Host<W> =>
  new Proxy(host, {
    get(_, name: keyof Host<W>) {
      const member = host[name];
      if (typeof member !== 'function') return member;
      if (name === 'write' || name === 'removeUnder') check();
      return member.bind(host);
    },
  });

/** An ordered list. Any replica can insert, move and delete items, and each item has a stable id. */
export type List<W, T extends Storable<T> = Value> = ListHandle<W, T, ListItem<W, T>>;

/**
 * A map of named fields. Each field can hold any type, including another map. Fields merge independently. If a field is
 * updated and removed concurrently, the update survives.
 */
export class MapHandle<W> extends Handle<W> {
  /** Returns a field, which can be used as any type: `map.field('tags').set().add('x')`. */
  field(name: string): Place<W> {
    return new Place(this.spaceHost, fieldPrefix(this.path, name));
  }

  /** Sets the register in a field. Shorthand for `field(name).register().set(value)`. */
  set<T extends Storable<T>>(name: string, value: T, options?: TtlOption): W {
    return this.field(name).register<T>().set(value, options);
  }

  /** Returns the value of the register in a field, or undefined if there is none. Use `field` to read other types. */
  get(name: string): Value | undefined {
    return this.field(name).register().get();
  }

  /** Returns true if the field holds data of any type. */
  has(name: string): boolean {
    return this.field(name).has();
  }

  /** Removes the data of every type that this replica has seen in a field. See `Place.delete`. */
  delete(name: string): W {
    refuseWriteOptions(arguments[1]);
    return this.field(name).delete();
  }

  /** Removes the data that this replica has seen in all fields. */
  clear(): W {
    refuseWriteOptions(arguments[0]);
    return deleteUnder(this.spaceHost, this.path);
  }

  /**
   * Iterates over the names of the fields that hold data, in UTF-8 order. Use `options` to read one page. It is safe to
   * write while iterating.
   */
  *keys(options?: ScanOptions): Generator<string> {
    yield* namesIn(this.spaceHost, this.path, this.path, options);
  }

  /**
   * Returns the whole map as a plain object. Registers become their values, counters and stocks numbers, flags booleans, maps
   * objects, and sets and lists arrays. If a field holds several types, each type after the first appears as `name
   * (type)`.
   */
  toObject(): { [name: string]: Value } {
    return Object.fromEntries(fieldsIn(this.spaceHost, this.path));
  }
}

function fieldsIn<W>(host: Host<W>, map: Path): Map<string, Value> {
  const fields = new Map<string, Value>();
  for (const [path, entries] of groupsIn(host, map, (each) => endOfName(each, map.length) + 1)) {
    const name = nameIn(path, map);
    const type = lastTypeOf(path);
    if (type === 'flag' && isStockField(name)) fields.set(STOCK, new StockHandle(host, map).get());
    else fields.set(fields.has(name) ? `${name} (${type})` : name, wholeValue(host, path, type, entries));
  }
  return fields;
}

/** Yields the name of each field of the map at `level` that holds data and whose path starts with `prefix`. If `level` is '', yields keys instead. */
function* namesIn<W>(host: Host<W>, level: Path, prefix: Path, options?: ScanOptions): Generator<string> {
  checkPageOptions(options);
  const endOf = (path: Path): number => endOfName(path, level.length);
  for (const [place] of groupsIn(host, prefix, endOf, options, (name) => fieldPrefix(level, name)))
    yield nameIn(place, level);
}

const nameIn = (path: Path, level: Path): string => readStored(path, () => nameAt(path, level.length));

const lastTypeOf = (path: Path): TypeName => typeNameOf(path.charCodeAt(path.length - 1));

/** `path` ends with a type. `entries` were just read from the first record under it, and are used unless the store changes before `value` is called. */
function thingAt<W>(host: Host<W>, path: Path, entries: readonly Entry[]): Thing {
  const type = lastTypeOf(path);
  const { revision } = host;
  return {
    type,
    value: () =>
      wholeValue(host, path, type, revision !== undefined && revision === host.revision ? entries : undefined),
  };
}

/** `known`: the current dots of the record at `path`, if the caller has them. */
function wholeValue<W>(host: Host<W>, path: Path, type: TypeName, known: readonly Entry[] | undefined): Value {
  if (type === 'map') {
    const fields = fieldsIn(host, path);
    return (fields.size === 1 ? fields.get(STOCK) : undefined) ?? valueOfFields(fields);
  }
  if (type.startsWith('set')) return [...new SetHandle(host, path)];
  return readStored(path, () => {
    const entries = known ?? host.entries(path);
    if (type === 'register') return registerValue(entries, host.nowMs()) ?? null;
    if (type !== 'counter') return isOn(entries, host.nowMs());
    const exact = counterValue(entries);
    return Number.isSafeInteger(Number(exact)) ? Number(exact) : exact;
  });
}

/** The data of one type at a key or field. */
export interface Thing {
  readonly type: TypeName;
  /** Reads the whole value: a set as an array, a map as an object. The cost is proportional to its size. */
  readonly value: () => Value;
}

/** One result of `scan`: the data of one type under one key. */
export interface ScanItem extends Thing {
  readonly key: string;
}

/** The top-level API of a store: returns handles by key, and lists and deletes keys. */
export class Handles<W, H extends Host<W> = Host<W>> extends HostOwner<H> {
  // The intersection lets `new Handles(host)` infer `W`.
  constructor(host: H & Host<W>) {
    super(host);
  }

  /**
   * Returns the place for `key`, which gives access to all types. Throws `PathTooLong` if the key is longer than about
   * 1,000 bytes.
   */
  key(key: string): Place<W> {
    return new Place(this.spaceHost, keyPrefix(key));
  }

  /** Returns the register under `key`: one value, where the last writer wins. `T` is not checked at run time. */
  register<T extends Storable<T> = Value>(key: string): RegisterHandle<W, T> {
    return this.key(key).register<T>();
  }

  /** Returns the counter under `key`: an integer that counts all concurrent additions. */
  counter(key: string): CounterHandle<W> {
    return this.key(key).counter();
  }

  /** Returns the stock under `key`: a counter that never falls below zero, also offline. */
  stock(key: string): StockHandle<W> {
    return this.key(key).stock();
  }

  /** Returns the flag under `key`: a boolean. By default, `enable` wins over a concurrent `disable`. */
  flag(key: string, options?: BiasOption): FlagHandle<W> {
    return this.key(key).flag(options);
  }

  /**
   * Returns the set under `key`. By default, `add` wins over a concurrent `remove`. To write a single value, use
   * `register(key).set(value)`.
   */
  set<T extends Storable<T> = Value>(key: string, options?: BiasOption): SetHandle<W, T> {
    return this.key(key).set<T>(options);
  }

  /** Returns the map under `key`: named fields of any type, which merge independently. */
  map(key: string): MapHandle<W> {
    return this.key(key).map();
  }

  /** Returns the list under `key`: ordered items that can be inserted, moved and deleted. */
  list<T extends Storable<T> = Value>(key: string): List<W, T> {
    return this.key(key).list<T>();
  }

  /** Returns true if `key` holds data of any type. */
  has(key: string): boolean {
    return this.key(key).has();
  }

  /**
   * Removes the data of every type that this replica has seen under `key`. Concurrent updates survive, except on the
   * existing elements and flags that use `{ wins: 'off' }`.
   */
  delete(key: string): W {
    refuseWriteOptions(arguments[1]);
    return this.key(key).delete();
  }

  /**
   * Iterates over the keys that start with `prefix` and hold data, in UTF-8 order. Use `options` to read one page. It
   * is safe to write while iterating.
   */
  *keys(prefix = '', options?: ScanOptions): Generator<string> {
    yield* namesIn(this.spaceHost, '', keysPrefix(prefix), options);
  }

  /**
   * Iterates over the data under the keys that start with `prefix`: one item for each key and type. `options.limit`
   * counts keys, not items. It is safe to write while iterating.
   */
  *scan(prefix = '', options: ScanOptions = {}): Generator<ScanItem> {
    checkPageOptions(options);
    const { after, until, reverse } = options;
    let { limit = Infinity } = options;
    const host = this.spaceHost;
    const thingsOf = (key: string): ScanItem[] => Array.from(this.key(key).things(), (thing) => ({ key, ...thing }));
    // A key's types are listed in ascending order in both directions, so only a forward scan can read them in the same pass as the keys.
    if (reverse) for (const key of this.keys(prefix, { after, until, limit, reverse })) yield* thingsOf(key);
    if (reverse || !(limit > 0)) return;
    let last: string | undefined;
    for (const [path, entries] of groupsIn(
      host,
      keysPrefix(prefix),
      (each) => endOfName(each, 0) + 1,
      { after, until },
      keyPrefix,
    )) {
      const key = nameIn(path, '');
      // The last key is read by itself, so that the scan does not search beyond it.
      if (key !== last && --limit < 1) return yield* thingsOf(key);
      last = key;
      const { type, value } = thingAt(host, path, entries);
      yield { key, type, value };
    }
  }
}
