/**
 * Handles: how an app reads and writes. `store.counter('visits').add(1)` and its kin, over whatever can read rows and
 * take edits: the in-memory `Replica` of this floor, and the durable store that `open()` gives.
 *
 * Reads are synchronous and answer from this replica as it is now. What a write returns is the host's affair (`W`): nothing
 * in memory, a handle that can be awaited in a durable store.
 *
 * A handle is a name, not a thing: making one costs nothing and reads nothing, and it never goes stale.
 */
import { readStored } from './corruption.ts';
import { HearsayError } from './error.ts';
import {
  type BiasOption,
  expiryAt,
  groupsIn,
  type Host,
  readRecord,
  removalOf,
  removeUnder,
  type ScanOptions,
  type TtlOption,
} from './host.ts';
import { type ItemLike, ListHandle } from './list.ts';
import { valueOfFields } from './list-fields.ts';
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
} from './path.ts';

import type { Entry } from './record.ts';
import type { Edit } from './records.ts';
import { addToCounter, counterValue, resetCounter } from './types/counter.ts';
import { registerConflicts, registerValue, removeRecord, setRegister } from './types/register.ts';
import { isOn, turnOn } from './types/toggle.ts';
import type { Storable, Value } from './value.ts';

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

/** A path of one type, seen through a host. */
class Handle<W> {
  protected readonly host: Host<W>;
  readonly path: Path;

  constructor(host: Host<W>, path: Path) {
    this.host = host;
    this.path = path;
  }

  protected read<Result>(read: (entries: readonly Entry[], nowMs: number) => Result): Result {
    return readRecord(this.host, this.path, read);
  }

  protected write(edit: Edit): W {
    return this.host.write([edit]);
  }
}

/** One value; see types/register.ts. */
export class RegisterHandle<W, T extends Storable<T> = Value> extends Handle<W> {
  /** The value, undefined when there is none; with concurrent writes the winner. Each call decodes a fresh copy. */
  get(): T | undefined {
    return this.read(registerValue) as T | undefined;
  }

  /** Every concurrent value, the winner first. More than one: somebody should look, and write what is right. */
  conflicts(): T[] {
    return this.read(registerConflicts) as T[];
  }

  /** Throws `InvalidValue`, `ValueTooDeep`, `ValueTooLarge`, `InvalidTtl`. */
  set(value: T, options?: TtlOption): W {
    return this.write(setRegister(this.path, value, expiryAt(this.host, options)));
  }

  /** Removes the values seen here; a concurrent `set` survives. */
  delete(): W {
    return this.write(removeRecord(this.path));
  }
}

/** An exact counter; see types/counter.ts. */
export class CounterHandle<W> extends Handle<W> {
  /** The sum, 0 for a counter that is not there. Beyond ±(2^53 − 1) it is rounded: see `exact`. */
  get(): number {
    return Number(this.exact());
  }

  exact(): bigint {
    return this.read(counterValue);
  }

  /** `amount`: a safe integer of either sign, default 1. Throws `InvalidAmount`. */
  add(amount = 1): W {
    return this.write(addToCounter(this.path, amount));
  }

  subtract(amount = 1): W {
    return this.add(-amount);
  }

  /** Back to 0: takes away exactly what this replica has seen; concurrent additions survive. */
  reset(): W {
    return this.write(resetCounter(this.path));
  }
}

/** On or off; see types/toggle.ts. */
export class FlagHandle<W> extends Handle<W> {
  get(): boolean {
    return this.read(isOn);
  }

  enable(options?: TtlOption): W {
    return this.write(turnOn(this.path, expiryAt(this.host, options)));
  }

  disable(): W {
    return this.write(removalOf(this.path));
  }
}

/** A set of values; every element is its own record, so adding to a large set costs what adding to an empty one costs. */
export class SetHandle<W, T extends Storable<T> = Value> extends Handle<W> {
  /** Elements are the same when their canonical encodings are: `{a: 1, b: 2}` is `{b: 2, a: 1}`, 1 is not 1n. */
  has(element: T): boolean {
    return isOn(this.host.entries(elementPath(this.path, element)), this.host.nowMs());
  }

  add(element: T, options?: TtlOption): W {
    return this.write(turnOn(elementPath(this.path, element), expiryAt(this.host, options)));
  }

  /** Removes it as seen here; a concurrent `add` wins, or loses, by the set's kind. */
  remove(element: T): W {
    return this.write(removalOf(elementPath(this.path, element)));
  }

  /** Removes every element seen here. */
  clear(): W {
    return removeUnder(this.host, this.path);
  }

  /** The elements in the order of their encodings, all or a page of them. Writing while iterating is fine. */
  *values(options?: ScanOptions<T>): Generator<T> {
    for (const path of this.#paths(options)) yield readStored(path, () => parsePath(path).element) as T;
  }

  [Symbol.iterator](): Generator<T> {
    return this.values();
  }

  /** Counts by reading all elements. */
  get size(): number {
    let count = 0;
    for (const _ of this.#paths()) count++;
    return count;
  }

  #paths(options?: ScanOptions<T>): Iterable<Path> {
    return groupsIn(
      this.host,
      this.path,
      ({ length }) => length,
      options,
      (element) => elementPath(this.path, element),
    );
  }
}

/** What a key of the store and a field of a map have in common: any type may live there, several at once, each its own. */
export class Place<W> {
  protected readonly host: Host<W>;
  protected readonly prefix: Path;

  constructor(host: Host<W>, prefix: Path) {
    this.host = host;
    this.prefix = prefix;
  }

  register<T extends Storable<T> = Value>(): RegisterHandle<W, T> {
    return new RegisterHandle(this.host, typed(this.prefix, 'register'));
  }

  counter(): CounterHandle<W> {
    return new CounterHandle(this.host, typed(this.prefix, 'counter'));
  }

  flag(options?: BiasOption): FlagHandle<W> {
    return new FlagHandle(
      this.host,
      typed(this.prefix, isOffWinning(this.host, options) ? 'flag-disable-wins' : 'flag'),
    );
  }

  set<T extends Storable<T> = Value>(options?: BiasOption): SetHandle<W, T> {
    return new SetHandle(this.host, typed(this.prefix, isOffWinning(this.host, options) ? 'set-remove-wins' : 'set'));
  }

  map(): MapHandle<W> {
    return new MapHandle(this.host, typed(this.prefix, 'map'));
  }

  /** A list is a map whose fields are named by their places: see list.ts. */
  list<T extends Storable<T> = Value>(): List<W, T> {
    const list: List<W, T> = new ListHandle(
      this.host,
      typed(this.prefix, 'map'),
      (prefix, id) => new ListItem<W, T>(this.host, prefix, id, () => list.remove(id)),
    );
    return list;
  }

  /** What lives here: one for each type. */
  *things(): Generator<Thing> {
    const { length } = this.prefix;
    for (const path of groupsIn(this.host, this.prefix, () => length + 1)) {
      const type = typeNameOf(path.charCodeAt(length));
      yield { type, value: () => this.#whole(type) };
    }
  }

  #whole(type: TypeName): Value {
    if (type === 'register') return this.register().get() ?? null;
    if (type === 'map') return valueOfFields(new Map(Object.entries(this.map().toObject())));
    if (type === 'counter') {
      const exact = this.counter().exact();
      return Number.isSafeInteger(Number(exact)) ? Number(exact) : exact;
    }
    const path = typed(this.prefix, type);
    return type.startsWith('flag') ? new FlagHandle(this.host, path).get() : [...new SetHandle(this.host, path)];
  }

  /** True when anything lives here, of any type. */
  has(): boolean {
    return !this.things().next().done;
  }

  /** Removes what this replica has seen here, of every type; concurrent updates survive. */
  delete(): W {
    return removeUnder(this.host, this.prefix);
  }
}

/** An item of a list: whatever may live in a field of a map. */
export class ListItem<W, T extends Storable<T> = Value> extends Place<W> implements ItemLike<T> {
  /** It stays the same, wherever the item is moved. */
  readonly id: string;
  readonly #remove: () => W;

  constructor(host: Host<W>, prefix: Path, id: string, remove: () => W) {
    super(host, prefix);
    this.id = id;
    this.#remove = remove;
  }

  /**
   * The item as a map. Changing a field throws `TypeMismatch` while the item is an object that `push`, `insert` or `set` stored as one value:
   * the list would go on showing that object.
   */
  override map(): MapHandle<W> {
    const check = (): void => {
      if (Object.prototype.toString.call(this.register().get()) !== '[object Object]') return;
      const text = 'this list item is stored as one value, so its fields cannot be changed one by one';
      const advice = 'replace it with list.set(index, value), or create items with list.add().map()';
      throw new HearsayError('TypeMismatch', `${text}: ${advice}`, { id: this.id });
    };
    return new MapHandle(guarded(this.host, check), typed(this.prefix, 'map'));
  }

  /** Removes it from the list. What is written to it concurrently survives. */
  override delete(): W {
    return this.#remove();
  }

  /** What lives here, whole; a value where there are several types. Undefined: nothing does. */
  get value(): T | undefined {
    return (this.register().get() ?? this.things().next().value?.value()) as T | undefined;
  }
}

/** `host`, calling `check` before each write. */
const guarded = <W>(host: Host<W>, check: () => void): Host<W> =>
  new Proxy(host, {
    get(_, name: keyof Host<W>) {
      const member = host[name];
      if (typeof member !== 'function') return member;
      if (name === 'write' || name === 'removeUnder') check();
      return member.bind(host);
    },
  });

export type List<W, T extends Storable<T> = Value> = ListHandle<W, T, ListItem<W, T>>;

/** Named fields, each of any type, maps included. Update wins: what is written concurrently with a removal survives it. */
export class MapHandle<W> extends Handle<W> {
  /** A field, to be used as any type: `map.field('tags').set().add('x')`. */
  field(name: string): Place<W> {
    return new Place(this.host, fieldPrefix(this.path, name));
  }

  /** Sets a field that is a register: short for `field(name).register().set(value)`. */
  set<T extends Storable<T>>(name: string, value: T, options?: TtlOption): W {
    return this.field(name).register<T>().set(value, options);
  }

  /** Reads a field that is a register. */
  get(name: string): Value | undefined {
    return this.field(name).register().get();
  }

  has(name: string): boolean {
    return this.field(name).has();
  }

  /** Removes what was seen under a field, of every type. */
  delete(name: string): W {
    return this.field(name).delete();
  }

  /** Removes what was seen under every field. */
  clear(): W {
    return removeUnder(this.host, this.path);
  }

  /** The names of the fields where anything lives, in order, all or a page of them. Writing while iterating is fine. */
  *keys(options?: ScanOptions): Generator<string> {
    for (const [name] of placesIn(this.host, this.path, this.path, options)) yield name;
  }

  /**
   * The whole map as a plain object: registers by their value, counters by their sum, flags as booleans, sets as arrays,
   * maps as objects, and lists as arrays. Where several types live under one name, the name of each but the first gets its type in brackets.
   */
  toObject(): { [name: string]: Value } {
    const fields = new Map<string, Value>();
    for (const [name, place] of placesIn(this.host, this.path)) {
      for (const { type, value } of place.things()) fields.set(fields.has(name) ? `${name} (${type})` : name, value());
    }
    return Object.fromEntries(fields);
  }
}

/**
 * The places where anything lives and whose paths begin with `prefix`, with their names: the fields of the map at `level`,
 * or, where that is '', the keys.
 */
function* placesIn<W>(
  host: Host<W>,
  level: Path,
  prefix = level,
  options?: ScanOptions,
): Generator<[string, Place<W>]> {
  const endOf = (path: Path): number => endOfName(path, level.length);
  for (const place of groupsIn(host, prefix, endOf, options, (name) => fieldPrefix(level, name)))
    yield [readStored(place, () => nameAt(place, level.length)), new Place(host, place)];
}

/** One thing at one place: a key or a field, as one type. */
export interface Thing {
  readonly type: TypeName;
  /** Reads it whole: a set as an array, a map as an object. Costs what is in it. */
  readonly value: () => Value;
}

export interface ScanItem extends Thing {
  readonly key: string;
}

/** Handles by key: what a store offers at its top. */
export class Handles<W> {
  protected readonly host: Host<W>;

  constructor(host: Host<W>) {
    this.host = host;
  }

  /** Everything under one key. Throws `PathTooLong` for keys over about 1,000 bytes. */
  key(key: string): Place<W> {
    return new Place(this.host, keyPrefix(key));
  }

  register<T extends Storable<T> = Value>(key: string): RegisterHandle<W, T> {
    return this.key(key).register<T>();
  }

  counter(key: string): CounterHandle<W> {
    return this.key(key).counter();
  }

  flag(key: string, options?: BiasOption): FlagHandle<W> {
    return this.key(key).flag(options);
  }

  set<T extends Storable<T> = Value>(key: string, options?: BiasOption): SetHandle<W, T> {
    return this.key(key).set<T>(options);
  }

  map(key: string): MapHandle<W> {
    return this.key(key).map();
  }

  list<T extends Storable<T> = Value>(key: string): List<W, T> {
    return this.key(key).list<T>();
  }

  /** True when anything lives under `key`, of any type. */
  has(key: string): boolean {
    return this.key(key).has();
  }

  /** Removes what this replica has seen under `key`, of every type; concurrent updates survive. */
  delete(key: string): W {
    return this.key(key).delete();
  }

  /** The keys that begin with `prefix` and where anything lives, in UTF-8 order. Writing while iterating is fine. */
  *keys(prefix?: string, options?: ScanOptions): Generator<string> {
    for (const [key] of this.#places(prefix, options)) yield key;
  }

  /** What lives under the keys that begin with `prefix`: an item for each key and type. Writing while iterating is fine. */
  *scan(prefix?: string, options?: ScanOptions): Generator<ScanItem> {
    for (const [key, place] of this.#places(prefix, options)) {
      for (const thing of place.things()) yield { key, ...thing };
    }
  }

  #places(prefix = '', options?: ScanOptions): Iterable<[string, Place<W>]> {
    return placesIn(this.host, '', keysPrefix(prefix), options);
  }
}
