/**
 * Makes a map read as a given plain value, with as few writes as possible. It is the inverse of reading the whole map.
 *
 * A plain value has no types: 20 may be a register or a counter. So each field keeps the type that it has.
 *
 *     stored    price: register 6    stock: counter 20    tags: set {a}
 *     given     price: 7             stock: 20            tags: [a, b]     note: "new"
 *     written   set to 7             nothing              add b            a new register
 *
 * An equal value is not written, so it keeps its expiry time and its conflicts, and overrides no concurrent write.
 * A stock takes only the amount that it has (stocks.ts).
 *
 * Everything here must run inside one batch, because it may throw after it has written.
 */
import { toByteString } from '../../../../crdts/encoding/bytes.ts';
import { HearsayError, overLimit } from '../../../../crdts/errors/error.ts';
import { Place } from '../../../../crdts/handles/handles.ts';
import {
  groupsIn,
  type Host,
  isPresent,
  readRecord,
  removalOf,
  removalsUnder,
} from '../../../../crdts/handles/host.ts';
import { kindOfName, kindsIn } from '../../../../crdts/handles/map-kinds.ts';
import {
  elementPath,
  endOfName,
  endOfPrefix,
  fieldPrefix,
  nameAt,
  type Path,
  type TypeName,
  typed,
  typeNameOf,
} from '../../../../crdts/encoding/path.ts';
import { expiryOf, liveEntries } from '../../../../crdts/records/record.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { suffixOf } from '../../../../crdts/rows/row-layout.ts';
import { StockHandle } from '../../../../crdts/stocks/stock.ts';
import { editsOfNewStock } from '../../../../crdts/stocks/stock-records.ts';
import { randomNumber } from '../../../platform/system/row-ids.ts';
import { STOCK } from '../../../../crdts/stocks/stock-path.ts';
import { addToCounter, counterValue } from '../../../../crdts/types/counter.ts';
import { additionsOf } from '../../../../crdts/types/counter-additions.ts';
import { byPrecedence, encodeValue, overwrite } from '../../../../crdts/types/register.ts';
import { turnOn } from '../../../../crdts/types/toggle.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import { ITEMS_MAX, WHOLE_BYTES_MAX } from '../../../core/inspect/listing.ts';
import { matchItems, steadyItems } from './list-matching.ts';
import { checkFirstAmount, checkUnchanged, hasStock, isWhole, refuseLedger } from './stocks.ts';

export type Fields = Readonly<Record<string, Value>>;

export const isFields = (value: Value): value is Fields => Object.prototype.toString.call(value) === '[object Object]';

export interface AssignmentOptions {
  /** Keeps the fields that an object does not name, also in nested maps. */
  readonly isMerged: boolean;
  /** Refuses a value that its field's type cannot hold. Otherwise that value becomes a register. */
  readonly isStrict: boolean;
  /** The map is a row that takes the id of a deleted one. A late change to that row's stock must not apply to it. */
  readonly isInsert?: boolean;
  /** The expiry time of every given value, or 0 for none. If undefined, only the unchanged values keep theirs. */
  readonly expires?: number | undefined;
  /** The type of a field that the outermost map lacks. It must fit the value. Default: a register. */
  readonly typeOfNew?: ((field: string, value: Value) => FieldType) | undefined;
  /** The types of fields of the outermost map, whatever it stores under their names. They must fit the values. */
  readonly declared?: ReadonlyMap<string, FieldType> | undefined;
}

export type FieldType = TypeName | 'stock';

/** A *thing* is the data of one type at one place. Its path ends with that type. */
export const typeAt = (thing: Path): TypeName => typeNameOf(thing.charCodeAt(thing.length - 1));

/** Returns the things at a key or field that hold data. */
export const thingsAt = (host: Host<unknown>, place: Path): Path[] =>
  Array.from(
    groupsIn(host, place, () => place.length + 1),
    ([thing]) => thing,
  );

/** Returns the type of a thing, or `list` or `stock` for a map that holds nothing else. */
export function kindAt(host: Pick<Host<unknown>, 'scan' | 'nowMs'>, thing: Path): FieldType | 'list' {
  if (typeAt(thing) !== 'map') return typeAt(thing);
  const [kind, other] = kindsIn(host, thing);
  return other === undefined && (kind === 'list' || kind === 'stock') ? kind : 'map';
}

export const isList = (host: Host<unknown>, thing: Path): boolean => kindAt(host, thing) === 'list';

/** Whether the register reads as `value`. It compares bytes, because a corrupt value may not be decodable. */
export function holds(host: Host<unknown>, register: Path, value: Value): boolean {
  const [winner] = readRecord(host, register, liveEntries).toSorted(byPrecedence);
  return winner !== undefined && toByteString(winner.body) === toByteString(encodeValue(value));
}

/** Whether one response can hold everything under `prefix`. This bounds the cost of reading it. */
export function isReadable(host: Host<unknown>, prefix: Path): boolean {
  let [count, bytes] = [0, 0];
  for (const [, entries] of groupsIn(host, prefix, ({ length }) => length)) {
    for (const { body } of entries) bytes += body.length;
    if (++count > ITEMS_MAX || bytes > WHOLE_BYTES_MAX) return false;
  }
  return true;
}

/** A read appends this to the name of a field's second type. */
const TYPE_SUFFIX = / \([a-z-]+\)$/;

/** Its methods throw `TypeMismatch`, `BatchTooLarge`, `InvalidTtl`, and the errors of each type's writes. */
export class Assignment {
  readonly #host: Host<unknown>;
  readonly #options: AssignmentOptions;
  /** The prefixes of the stored data that the result depends on. */
  readonly compared: Path[] = [];
  #comparedCount = 0;
  /** Grows with each write. */
  changeCount = 0;

  constructor(host: Host<unknown>, options: AssignmentOptions) {
    this.#host = host;
    this.#options = options;
  }

  /** Assigns an object to the map at `map`, or an array to its list. Fields in `spared` are never removed. */
  map(map: Path, value: Fields | readonly Value[], spared: readonly string[] = []): void {
    if (isFields(value) && this.#options.isMerged)
      for (const name of storedNamesOf(value)) this.#compare(fieldPrefix(map, name));
    else this.#compare(map);
    if (isFields(value)) this.#fields(map, value, this.#options.isMerged, spared, this.#options);
    else this.#list(map, value);
  }

  remove(thing: Path): void {
    this.#compare(thing);
    this.#write(removalsUnder(this.#host, thing));
  }

  /** Whether the type of `thing` can hold `value`. */
  fits(thing: Path, value: Value): boolean {
    const type = kindAt(this.#host, thing);
    if (type === 'register') return true;
    if (type === 'counter' || type === 'stock') return isWhole(value);
    if (type.startsWith('flag')) return typeof value === 'boolean';
    return type === 'map' ? isFields(value) : Array.isArray(value);
  }

  #compare(prefix: Path): void {
    this.compared.push(prefix);
    for (const _ of groupsIn(this.#host, prefix, ({ length }) => length))
      if (++this.#comparedCount > ITEMS_MAX) throw tooMany();
  }

  #write(edits: readonly Edit[]): void {
    if (edits.length === 0) return;
    this.changeCount++;
    this.#host.write(edits);
  }

  #fields(
    map: Path,
    fields: Fields,
    isMerged: boolean,
    spared: readonly string[] = [],
    { typeOfNew, declared }: Pick<AssignmentOptions, 'typeOfNew' | 'declared'> = {},
  ): void {
    refuseLedger(Object.keys(fields));
    const prefixes = isMerged ? storedNamesOf(fields).map((name) => fieldPrefix(map, name)) : [map];
    const stored = new Map<string, Path>();
    for (const prefix of prefixes) {
      for (const [thing] of groupsIn(this.#host, prefix, (path) => endOfName(path, map.length) + 1)) {
        const name = nameAt(thing, map.length);
        stored.set(stored.has(name) ? `${name} (${typeAt(thing)})` : name, thing);
      }
    }
    // A document reuses its fields. Writing back an earlier chunk would erase the edits in a later one.
    const isChunk = (name: string): boolean => kindOfName(name) === 'document';
    const skipsChunks = Object.keys(fields).some(isChunk) && kindsIn(this.#host, map).has('document');
    const targets = new Map<Path, Value>();
    for (const [name, value] of Object.entries(fields)) {
      if (skipsChunks && isChunk(name)) continue;
      const declaredType = declared?.get(name);
      if (declaredType !== undefined) {
        const storedName = name.replace(TYPE_SUFFIX, '');
        const path = map + suffixOf(declared?.has(storedName) ? storedName : name, declaredType);
        if (declaredType === 'stock' && hasStock(this.#host, path)) checkUnchanged(this.#host, path, value, name);
        targets.set(path, value);
        continue;
      }
      const thing = stored.get(name);
      if (name === STOCK && thing === undefined && hasStock(this.#host, map)) checkUnchanged(this.#host, map, value);
      else if (thing === undefined) {
        const type = typeOfNew?.(name, value) ?? 'register';
        targets.set(typed(fieldPrefix(map, name), type === 'stock' ? 'map' : type), value);
      } else if (kindAt(this.#host, thing) === 'stock') {
        checkUnchanged(this.#host, thing, value, name);
        targets.set(thing, value);
      } else if (this.fits(thing, value)) targets.set(thing, value);
      else if (this.#options.isStrict) throw mismatch(nameAt(thing, 0), name, kindAt(this.#host, thing));
      else targets.set(typed(fieldPrefix(map, name), 'register'), value);
    }
    for (const [name, thing] of isMerged ? [] : stored) {
      const isKept = targets.has(thing) || spared.includes(name) || kindOfName(nameAt(thing, map.length)) !== 'map';
      if (!isKept) this.#write(removalsUnder(this.#host, thing));
    }
    for (const [thing, value] of targets) this.#thing(thing, value, isMerged);
  }

  /** `value` must fit. */
  #thing(thing: Path, value: Value, isMerged: boolean): void {
    const type = typeAt(thing);
    if (type === 'register') this.#register(thing, value);
    else if (type === 'counter') this.#counter(thing, BigInt(value as number));
    else if (type.startsWith('flag')) this.#toggle(thing, value as boolean);
    else if (type.startsWith('set')) this.#set(thing, value as readonly Value[]);
    else if (isFields(value)) this.#fields(thing, value, isMerged);
    else if (isWhole(value)) this.#stock(thing, value);
    else this.#list(thing, value as readonly Value[]);
  }

  #keepsExpiry(path: Path): boolean {
    const { expires } = this.#options;
    return expires === undefined || expires === expiryOf(this.#host.entries(path));
  }

  #register(path: Path, value: Value): void {
    if (holds(this.#host, path, value) && this.#keepsExpiry(path)) return;
    this.#write([overwrite(path, encodeValue(value), this.#options.expires ?? 0)]);
  }

  #counter(path: Path, value: bigint): void {
    if (this.#options.expires)
      throw new HearsayError('InvalidTtl', "The map has a counter, which cannot expire. Omit 'ttlMs' or the counter.");
    const lacking = value - readRecord(this.#host, path, counterValue);
    if (lacking !== 0n || !isPresent(path, this.#host.entries(path), 0))
      this.#write(additionsOf(lacking).map((amount) => addToCounter(path, amount)));
  }

  #stock(map: Path, amount: number | bigint): void {
    if (this.#options.expires)
      throw new HearsayError('InvalidTtl', "The map has a stock, which cannot expire. Omit 'ttlMs' or the stock.");
    if (hasStock(this.#host, map)) return checkUnchanged(this.#host, map, amount);
    checkFirstAmount(map, amount);
    this.changeCount++;
    if (this.#options.isInsert) this.#write(editsOfNewStock(this.#host, map, randomNumber()));
    new StockHandle(this.#host, map).add(Number(amount));
  }

  #toggle(path: Path, isOn: boolean): void {
    const wasOn = isPresent(path, this.#host.entries(path), this.#host.nowMs());
    if (isOn && !(wasOn && this.#keepsExpiry(path))) this.#write([turnOn(path, this.#options.expires ?? 0)]);
    if (wasOn && !isOn) this.#write([removalOf(path)]);
  }

  #set(set: Path, elements: readonly Value[]): void {
    if (elements.length > ITEMS_MAX) throw tooMany();
    const wanted = new Set(elements.map((element) => elementPath(set, element)));
    for (const [path] of this.#host.scan(set, endOfPrefix(set))) if (!wanted.has(path)) this.#toggle(path, false);
    for (const path of wanted) this.#toggle(path, true);
  }

  #list(map: Path, values: readonly Value[]): void {
    if (values.length > ITEMS_MAX || !isReadable(this.#host, map)) throw tooMany();
    const list = new Place(this.#host, map.slice(0, -1)).list();
    const items = Array.from(list.items(), (item) => {
      const register = item.register();
      // This is the thing that `item.value` reads.
      const [first = register.path] = thingsAt(this.#host, Place.prefixOf(item));
      return {
        id: item.id,
        value: item.value ?? null,
        thing: (register.get() ?? null) === null ? first : register.path,
      };
    });
    const origins = matchItems(
      items.map(({ value }) => value),
      values,
    ).map((origin, at) =>
      origin !== undefined && this.fits(items[origin]?.thing as Path, values[at] as Value) ? origin : undefined,
    );
    const kept = new Set(origins);
    const removed = items.filter((_, at) => !kept.has(at));
    // A new value may be an edit of a removed item. As a register, it would lose the types of that item.
    if (kept.has(undefined) && removed.some(({ thing }) => typeAt(thing) !== 'register')) throw ambiguous(map);
    const steady = steadyItems(origins);
    if (items.length + values.length - 2 * steady.size > LIST_CHANGES_MAX)
      throw overLimit(
        'BatchTooLarge',
        'The number of list items to insert or remove',
        LIST_CHANGES_MAX,
        'use several requests',
      );
    if (steady.size < items.length) this.changeCount++;
    for (const { id } of removed.toReversed()) list.remove(id);
    let after: string | null = null;
    for (const [at, origin] of origins.entries()) {
      const item = origin === undefined ? undefined : items[origin];
      const id: string = item?.id ?? list.add({ after }).id;
      if (origin !== undefined && !steady.has(origin)) list.moveAfter(id, after);
      this.#thing(item?.thing ?? list.item(id).register().path, values[at] as Value, false);
      after = id;
    }
  }
}

/** Each change searches the list for its neighbours, and the node does nothing else meanwhile. A move counts twice. */
const LIST_CHANGES_MAX = 1_000;

const FORMS: Readonly<Record<string, string>> = {
  counter: 'an integer',
  stock: 'an integer',
  flag: 'true or false',
  set: 'an array',
  list: 'an array',
  map: 'an object',
};

/** Returns the fields that an object's names may refer to. A name precedes its form with a suffix, as in a read. */
const storedNamesOf = (fields: Fields): string[] =>
  [...new Set(Object.keys(fields).flatMap((name) => [name.replace(TYPE_SUFFIX, ''), name]))].sort();

export function mismatch(
  key: string,
  field: string,
  type: string,
  advice = 'To change its type, delete it first.',
): HearsayError {
  const form = FORMS[type.split('-')[0] as string];
  const text = `The field ${JSON.stringify(field)} of ${JSON.stringify(key)} is a ${type}, and takes ${form}. ${advice}`;
  return new HearsayError('TypeMismatch', text, { key, field });
}

function ambiguous(list: Path): HearsayError {
  const key = nameAt(list, 0);
  const text = `Cannot tell which items of a list in ${JSON.stringify(key)} were edited. Edit, insert, move and remove them in separate requests.`;
  return new HearsayError('TypeMismatch', text, { key });
}

export const tooMany = (): Error =>
  overLimit(
    'BatchTooLarge',
    'The number of records to write or replace',
    ITEMS_MAX,
    'merge the object in smaller parts, and delete the map first to replace it',
  );
