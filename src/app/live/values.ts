/** Live values of handles and of key prefixes. */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type {
  CounterHandle,
  FlagHandle,
  List,
  MapHandle,
  RegisterHandle,
  SetHandle,
} from '../../../crdts/handles/handles.ts';
import { AT, ITEM, TO } from '../../../crdts/lists/list-fields.ts';
import { endOfName, endOfPrefix, keysPrefix, type Path, type TypeName } from '../../../crdts/encoding/path.ts';
import { isPosition } from '../../../crdts/lists/positions.ts';
import type { StockHandle } from '../../../crdts/stocks/stock.ts';
import { stockPrefix } from '../../../crdts/stocks/stock-path.ts';
import type { Storable, Value } from '../../../crdts/encoding/value.ts';
import type { Write } from '../../runtime/node/write.ts';
import type { AppStore } from '../../api/store/app-store.ts';
import { Cursor, type Hub, hubOf } from './hub.ts';
import { type Live, LiveValue } from './live.ts';
import { isSameArray } from './sharing.ts';
import { type Branch, NO_BRANCHES, objectOfFields, patch, type Records } from './tree.ts';

/** The data of one type under one key, as in `Store.scan`. */
export interface LiveKey {
  readonly key: string;
  readonly type: TypeName;
  readonly value: Value;
}

/** An item of a list. */
export interface LiveItem<T> {
  readonly id: string;
  readonly value: T;
}

const NO_ITEMS: readonly never[] = Object.freeze([]);
const NO_FIELDS = Object.freeze({});

/**
 * Returns the live value of a handle, or of all keys that start with `prefix`. The result is the same object for the
 * same data, so it is safe to call this in a render. Throws `InvalidOption`.
 *
 *     const stop = live(store.counter('visits')).subscribe((count) => console.log(count));
 */
export function live<T extends Storable<T>>(register: RegisterHandle<Write, T>): Live<T | undefined>;
export function live(counter: CounterHandle<Write> | StockHandle<Write>): Live<number>;
export function live(flag: FlagHandle<Write>): Live<boolean>;
export function live<T extends Storable<T>>(set: SetHandle<Write, T>): Live<readonly T[]>;
export function live(map: MapHandle<Write>): Live<{ readonly [name: string]: Value }>;
export function live<T extends Storable<T>>(list: List<Write, T>): Live<readonly LiveItem<T>[]>;
export function live(store: AppStore<Write>, prefix: string): Live<readonly LiveKey[]>;
export function live(owner: object, prefix?: string): Live<unknown> {
  const hub = hubOf(owner);
  // Only a handle has `path`, only a stock `take`, and only a list `moveAfter`. The last character of a handle's path
  // is its type, such as 'm' for a map (`TYPE_BYTES` in crdts/encoding/path.ts).
  if (!('path' in owner)) {
    if (!('scan' in owner) || typeof prefix !== 'string')
      throw new HearsayError('InvalidOption', 'live() takes a handle such as store.map(key), or a store and a prefix.');
    const start = keysPrefix(prefix);
    return hub.values.get(`keys ${start}`, () => liveTree(hub, start, 0, keysOf()));
  }
  const path = owner.path as Path;
  if ('take' in owner)
    return hub.values.get(`stock ${path}`, () =>
      liveTree(hub, stockPrefix(path), path.length, ([stock]) => stock?.value ?? 0),
    );
  const isList = 'moveAfter' in owner;
  return hub.values.get(`${isList ? 'list' : 'value'} ${path}`, () => {
    if (isList) return liveTree(hub, path, path.length, itemsOf());
    if (path.endsWith('m')) return liveTree(hub, path, path.length, objectOf);
    return liveTree(hub, path, levelOf(path), ([branch]) => plainValue(path, branch));
  });
}

/** Returns the offset of the last name in `path`, which ends with a type. */
function levelOf(path: Path, at = 0): number {
  const next = endOfName(path, at) + 1;
  return next < path.length ? levelOf(path, next) : at;
}

function liveTree<T>(hub: Hub, prefix: Path, level: number, show: (branches: readonly Branch[]) => T): Live<T> {
  const { source } = hub;
  const cursor = new Cursor(hub, prefix);
  let branches = NO_BRANCHES;
  let value = show(branches);
  const apply = (paths: ReadonlySet<Path> | null): void => {
    const records: Records =
      paths === null
        ? [...source.scan(prefix, endOfPrefix(prefix))]
        : [...paths].sort().map((path) => [path, source.entries(path)]);
    const next = patch(branches, level, { records, isWhole: paths === null, nowMs: Date.now(), source });
    if (next !== branches) value = show((branches = next));
  };
  return new LiveValue(() => {
    cursor.pull(apply);
    return value;
  }, cursor.follow);
}

/** The value of a register, counter, flag or set, as its handle reads it. */
function plainValue(path: Path, branch: Branch | undefined): unknown {
  const type = path.at(-1)?.toLowerCase();
  if (type === 'c') return Number(branch?.value ?? 0);
  if (branch !== undefined) return branch.value;
  return type === 's' ? NO_ITEMS : type === 'f' ? false : undefined;
}

const objectOf = (fields: readonly Branch[]): object =>
  fields.length === 0 ? NO_FIELDS : Object.freeze(objectOfFields(fields));

/** Wraps `make` so that an unchanged branch gives the same result. */
function perBranch<T>(make: (branch: Branch) => T): (branch: Branch) => T {
  const cache = new WeakMap<Branch, T>();
  return (branch) => cache.get(branch) ?? (cache.set(branch, make(branch)).get(branch) as T);
}

function keysOf(): (branches: readonly Branch[]) => readonly LiveKey[] {
  const keyOf = perBranch(({ name, type, value }) => Object.freeze({ key: name, type, value }));
  return (branches) => Object.freeze(branches.map(keyOf));
}

type Moves = Readonly<Record<string, Value>> | undefined;

/** Orders the items as list-order.ts does. */
function itemsOf(): (fields: readonly Branch[]) => readonly LiveItem<Value>[] {
  const itemOf = perBranch(({ name, value }) =>
    name.startsWith(ITEM) && isPosition(name.slice(1)) ? Object.freeze({ id: name.slice(1), value }) : false,
  );
  let previous: readonly LiveItem<Value>[] = NO_ITEMS;
  return (fields) => {
    const items: LiveItem<Value>[] = [];
    let to: Moves;
    let at: Moves;
    for (const field of fields) {
      const item = itemOf(field);
      if (item === false) {
        if (field.type === 'map' && field.name === TO) to = field.value as Moves;
        if (field.type === 'map' && field.name === AT) at = field.value as Moves;
      } else if (items.at(-1)?.id !== item.id) items.push(item);
      // As `ListItem.value` does, prefer the register of an item with several types.
      else if (field.type === 'register' && field.value !== null) items[items.length - 1] = item;
    }
    const ordered = to === undefined ? items : inMovedOrder(items, to, at);
    return isSameArray(previous, ordered) ? previous : (previous = Object.freeze(ordered));
  };
}

function inMovedOrder(items: readonly LiveItem<Value>[], to: NonNullable<Moves>, at: Moves): LiveItem<Value>[] {
  // As the name of a property, each id would be interned again.
  const places = new Map(Object.entries(to));
  const placed = items.map((item) => {
    const place = places.get(item.id);
    return { item, place: typeof place === 'string' && at?.[place] === item.id && isPosition(place) ? place : item.id };
  });
  return placed.sort((a, b) => (a.place < b.place ? -1 : 1)).map(({ item }) => item);
}
