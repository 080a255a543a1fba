/**
 * Lists keys, map fields and set elements for remote clients, either in pages or as one whole value.
 *
 * Each listing is a single pass that reads each record once. A map's fields and their values are adjacent records. If
 * only names are needed, the pass seeks past large containers. A pass may cross a million tombstones or read ten
 * thousand elements, so each function is a generator that yields regularly.
 *
 * As with a store scan, concurrent writes may or may not be visible.
 *
 * Each yield is a *turn*, in which other work can run. A *thing* is the value of one type at a key or a field.
 */
import { isBlank, rangeUntil } from '../../../crdts/handles/host.ts';
import { decodeMark } from '../../../crdts/deletes/mark.ts';
import { isMarkPath } from '../../../crdts/deletes/mark-path.ts';
import type { Engine } from '../../../crdts/engine/engine.ts';
import { isPresent } from '../../../crdts/handles/handles.ts';
import { valueOfFields } from '../../../crdts/lists/list-fields.ts';
import {
  elementPath,
  endOfName,
  endOfPrefix,
  fieldPrefix,
  keyPrefixOf,
  keysPrefix,
  nameAt,
  type ParsedPath,
  parsePath,
  type Path,
  TYPE_BYTES,
  typed,
  type TypeName,
  typeNameOf,
} from '../../../crdts/encoding/path.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import { Ledger } from '../../../crdts/stocks/stock-ledger.ts';
import { isTransferPath, STOCK, stockRecordAt } from '../../../crdts/stocks/stock-path.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import type {
  ElementOptions,
  ElementPage,
  ListedThing,
  ListOptions,
  ThingPage,
  TypedValue,
  WholeOptions,
} from './reports.ts';
import { contentsOf } from './contents.ts';
import { uncovered } from './deleted-rows.ts';
import { LIMIT_DEFAULT, nameOfCorrupt, prefixOf } from './place.ts';
import { readableRows } from './readable.ts';
import { plainNumber, valueOf } from './reading.ts';
import { validatedRows } from './validated-rows.ts';
import type { Subject } from './subject.ts';

/** Records or bytes to read between yields: about 2 ms of work. */
const STEP = 256;
const STEP_BYTES = 2 ** 18;

/**
 * The maximum number of elements and fields in one value, including nested ones, and their maximum size. Larger values
 * must be read in pages.
 */
export const ITEMS_MAX = 10_000;
export const WHOLE_BYTES_MAX = 8 * 2 ** 20;

/** The item that takes a page past this size is its last. */
const PAGE_BYTES = 2 ** 20;

/** The maximum number of records counted per container when sizes are requested. */
const COUNTED_MAX = 1_000;
/** The item that takes a page past this many records is its last. */
const PAGE_RECORDS = 10_000;

/** A seek costs about as much as reading this many records. */
const PASSED_MAX = 7;

type Turns<Result> = Generator<void, Result>;

/** With `readsBlanks`, `seen` gets every record. */
type Readable = Pick<Subject, 'engine' | 'seen'> & { readonly readsBlanks?: true };

/** The position of a pass. `next` and `leave` return true when the caller should yield. */
class Cursor {
  readonly #engine: Engine;
  readonly #seen: Subject['seen'];
  readonly #readsBlanks: boolean;
  #start: Path;
  #end: Path;
  readonly #reverse: boolean;
  /** Receives the paths of corrupt records, which are skipped. If undefined, a corrupt record throws. */
  readonly #corrupt: ((path: Path) => void) | undefined;
  #rows!: Iterator<readonly [Path, readonly Entry[]]>;
  #sinceTurn = 0;
  #bytesSinceTurn = 0;
  /** '' after the last record. */
  path!: Path;
  entries!: readonly Entry[];
  /** The size of the current record, and of all earlier ones. */
  bytes = 0;
  bytesPassed = 0;

  constructor(
    { engine, seen, readsBlanks }: Readable,
    start: Path,
    end: Path,
    reverse = false,
    corrupt?: (path: Path) => void,
  ) {
    this.#engine = engine;
    this.#seen = seen;
    this.#readsBlanks = readsBlanks === true;
    this.#corrupt = corrupt;
    this.#start = start;
    this.#end = end;
    this.#reverse = reverse;
    this.#begin();
  }

  #begin(): boolean {
    const read = (start: Path, end: Path): Generator<readonly [Path, readonly Entry[]]> => this.#read(start, end);
    this.#rows = this.#readsBlanks
      ? read(this.#start, this.#end)
      : this.#engine.blanks.scan(read, isBlank, this.#start, this.#end, this.#reverse);
    return this.next();
  }

  *#read(start: Path, end: Path): Generator<readonly [Path, readonly Entry[]]> {
    const [engine, reverse, report] = [this.#engine, this.#reverse, this.#corrupt];
    const corrupt = (path: Path): void => {
      // A skipped record must not become part of a blank range.
      engine.blanks.forget(path);
      report?.(path);
    };
    const rows =
      report === undefined
        ? validatedRows(engine, start, end, reverse)
        : readableRows(engine, { start, end, reverse, corrupt });
    for (const [path, { entries }] of rows) yield [path, this.#seen(path, entries)];
  }

  next(): boolean {
    this.bytesPassed += this.bytes;
    const { done, value } = this.#rows.next();
    if (done === true) {
      this.path = '';
      this.bytes = 0;
      return false;
    }
    [this.path, this.entries] = value;
    this.bytes = this.path.length;
    for (const { body } of this.entries) this.bytes += body.length;
    this.#bytesSinceTurn += this.bytes;
    if (++this.#sinceTurn < STEP && this.#bytesSinceTurn < STEP_BYTES) return false;
    this.#sinceTurn = this.#bytesSinceTurn = 0;
    return true;
  }

  /** Moves past all paths that start with `prefix`, in the cursor's direction. */
  leave(prefix: Path): boolean {
    let isDue = false;
    for (let passed = 0; this.path.startsWith(prefix); passed++) {
      if (passed === PASSED_MAX) {
        if (this.#reverse) this.#end = prefix;
        else this.#start = endOfPrefix(prefix);
        return this.#begin() || isDue;
      }
      isDue = this.next() || isDue;
    }
    return isDue;
  }
}

/** The remaining budget for one value. */
class Room {
  #items = ITEMS_MAX;
  #bytes = WHOLE_BYTES_MAX;
  isSpent = false;

  spend(bytes: number): void {
    this.#bytes -= bytes;
    this.isSpent = --this.#items < 0 || this.#bytes < 0;
  }
}

/** Returns one item per type under `place`, where the cursor must be. With `roomFor`, includes each value that fits. */
function* thingsAt(cursor: Cursor, place: Path, nowMs: number, roomFor: (() => Room) | null): Turns<TypedValue[]> {
  const things: TypedValue[] = [];
  while (cursor.path.startsWith(place)) {
    if (!isPresent(cursor.path, cursor.entries, nowMs)) {
      if (cursor.next()) yield;
      continue;
    }
    const thing = cursor.path.slice(0, place.length + 1);
    const type = typeNameOf(thing.charCodeAt(place.length));
    const room = roomFor?.();
    const value = room === undefined ? undefined : yield* wholeAt(cursor, thing, type, nowMs, room);
    things.push(value === undefined || room?.isSpent === true ? { type } : { type, value });
    if (cursor.leave(thing)) yield;
  }
  return things;
}

/** Returns the value of one type. The result is meaningless if `room` runs out. */
function* wholeAt(cursor: Cursor, thing: Path, type: TypeName, nowMs: number, room: Room): Turns<Value | undefined> {
  if (type === 'map') return yield* mapAt(cursor, thing, nowMs, room);
  if (type === 'set' || type === 'set-remove-wins') return yield* setAt(cursor, thing, nowMs, room);
  return recordAt(cursor, type, nowMs, room);
}

function recordAt(cursor: Cursor, type: ParsedPath['type'], nowMs: number, room: Room): Value | undefined {
  room.spend(cursor.bytes);
  return valueOf(type, cursor.entries, nowMs);
}

function* setAt(cursor: Cursor, set: Path, nowMs: number, room: Room): Turns<Value> {
  const elements: Value[] = [];
  while (cursor.path.startsWith(set) && !room.isSpent) {
    if (isPresent(cursor.path, cursor.entries, nowMs)) {
      room.spend(cursor.bytes);
      elements.push(parsePath(cursor.path).element as Value);
    }
    if (cursor.next()) yield;
  }
  return elements;
}

/**
 * If a field has several types, all but the first get the type as a suffix, as in `MapHandle.toObject`. A list becomes
 * an array, and a stock its amount.
 */
function* mapAt(cursor: Cursor, map: Path, nowMs: number, room: Room): Turns<Value> {
  const fields = new Map<string, Value>();
  const stock: (readonly [Path, readonly Entry[]])[] = [];
  while (cursor.path.startsWith(map) && !room.isSpent) {
    if (stockRecordAt(cursor.path)?.map === map) {
      if (stock.length === 0) room.spend(cursor.bytes);
      stock.push([cursor.path, cursor.entries]);
      // No turn is given inside a ledger, because half of a batch would give an amount that never was.
      cursor.next();
      continue;
    }
    const { path, entries } = cursor;
    if (!isPresent(path, entries, nowMs)) {
      if (cursor.next()) yield;
      continue;
    }
    const thing = path.slice(0, endOfName(path, map.length) + 1);
    const type = typeNameOf(path.charCodeAt(thing.length - 1));
    // Most fields are one record, which is read without the cost of a generator.
    const isRecord = type === 'register' || type === 'counter';
    const value = isRecord ? recordAt(cursor, type, nowMs, room) : yield* wholeAt(cursor, thing, type, nowMs, room);
    const name = nameAt(path, map.length);
    if (value !== undefined && !room.isSpent) fields.set(fields.has(name) ? `${name} (${type})` : name, value);
    if (isRecord ? cursor.next() : cursor.leave(thing)) yield;
  }
  const ledger = stock.length === 0 ? undefined : new Ledger({ scan: () => stock }, map);
  if (ledger?.exists !== true) return valueOfFields(fields);
  const amount = plainNumber(ledger.amount);
  return fields.size === 0 ? amount : valueOfFields(fields.set(STOCK, amount));
}

/** Returns the part of the range of `prefix` between `after` and `until`, in the direction of the listing. */
function rangeOf(prefix: Path, reverse: boolean, after?: Path, until?: Path): [start: Path, end: Path] {
  const [start, end] = rangeUntil(prefix, until, reverse);
  const [from, to] = rangeUntil(prefix, after, !reverse);
  return reverse ? [start, to] : [from, end];
}

/** Returns the path prefix of a map's fields, or '' to list keys. */
const levelOf = ({ key, fields = [] }: ListOptions): Path =>
  key === undefined ? '' : typed(prefixOf(key, fields), 'map');

/**
 * Returns a page of keys or map fields, with one item per type. Corrupt items come last. Throws `PathTooLong`,
 * `InvalidValue`.
 */
export function* listThings(subject: Subject, options: ListOptions): Turns<ThingPage> {
  const { engine, nowMs } = subject;
  const { prefix = '', limit = LIMIT_DEFAULT, reverse = false, hasValues = false, hasSizes = false } = options;
  const level = levelOf(options);
  const whole = level === '' ? keysPrefix(prefix) : level;
  const [after, until] = [options.after, options.until].map((name) =>
    name === undefined ? name : fieldPrefix(level, name),
  );
  const corrupt = new Set<Path>();
  const onCorrupt = (path: Path): void => void corrupt.add(path.slice(0, endOfName(path, level.length) + 1));
  const cursor = new Cursor(subject, ...rangeOf(whole, reverse, after, until), reverse, onCorrupt);
  const items: ListedThing[] = [];
  let last: string | null = null;
  let count = 0;
  let bytes = 0;
  let records = 0;
  const roomFor = hasValues ? (): Room => new Room() : null;
  while (cursor.path !== '') {
    if (!isPresent(cursor.path, cursor.entries, nowMs)) {
      if (cursor.next()) yield;
      continue;
    }
    if (count === limit || bytes > PAGE_BYTES || records > PAGE_RECORDS)
      return { items: withCorrupt(items, corruptThings(corrupt, level, last, reverse)), next: last };
    const place = cursor.path.slice(0, endOfName(cursor.path, level.length));
    const name = nameAt(place, level.length);
    // Types and elements stay in ascending order even if names are reversed.
    const inside = reverse ? new Cursor(subject, place, endOfPrefix(place), false, onCorrupt) : cursor;
    for (const thing of yield* thingsAt(inside, place, nowMs, roomFor)) {
      const size = hasSizes ? sizeOf(engine, typed(place, thing.type), onCorrupt) : undefined;
      records += size?.records ?? 0;
      items.push({ name, ...thing, ...size });
      if (hasSizes) yield;
    }
    if (reverse && cursor.leave(place)) yield;
    if (hasValues) bytes = reverse ? bytes + inside.bytesPassed : cursor.bytesPassed;
    last = name;
    count++;
  }
  return { items: withCorrupt(items, corruptThings(corrupt, level, null, reverse)), next: null };
}

/**
 * Appends the corrupt items. They replace any partly read item of the same name and type, whose value would be wrong.
 */
function withCorrupt(items: readonly ListedThing[], corrupt: Iterable<ListedThing>): ListedThing[] {
  const named = new Map(Array.from(corrupt, (thing) => [thing.type + thing.name, thing]));
  return [...items.filter(({ type, name }) => !named.has(type + name)), ...named.values()];
}

/** Yields the corrupt items up to the page's last name. Later ones appear on the next page. */
function* corruptThings(
  things: ReadonlySet<Path>,
  level: Path,
  last: string | null,
  reverse: boolean,
): Generator<ListedThing> {
  const bound = last === null ? null : fieldPrefix(level, last);
  for (const thing of things) {
    const isBefore = bound === null || (reverse ? thing >= bound : thing < endOfPrefix(bound));
    if (!isBefore) continue;
    yield { name: nameOfCorrupt(thing, level.length), type: typeOfCorrupt(thing), isDamaged: true };
  }
}

/** Falls back to register, the most common type, if the type byte is corrupt too. */
function typeOfCorrupt(thing: Path): TypeName {
  try {
    return typeNameOf(thing.charCodeAt(thing.length - 1));
  } catch {
    return 'register';
  }
}

const sizeOf = (engine: Engine, thing: Path, corrupt: (path: Path) => void): ReturnType<typeof contentsOf> =>
  contentsOf(engine, thing, endOfPrefix(thing), COUNTED_MAX, corrupt);

/** Returns a page of a set's elements. */
export function* listElements(
  subject: Subject,
  key: string,
  { fields = [], type, after, until, limit = LIMIT_DEFAULT, reverse = false }: ElementOptions,
): Turns<ElementPage> {
  const set = typed(prefixOf(key, fields), type);
  const range = rangeOf(
    set,
    reverse,
    ...[after, until].map((each) => (each === undefined ? each : elementPath(set, each))),
  );
  const cursor = new Cursor(subject, ...range, reverse);
  const items: Value[] = [];
  let bytes = 0;
  while (cursor.path !== '') {
    if (isPresent(cursor.path, cursor.entries, subject.nowMs)) {
      if (items.length === limit || bytes > PAGE_BYTES) return { items, isMore: true };
      bytes += cursor.bytes;
      items.push(parsePath(cursor.path).element as Value);
    }
    if (cursor.next()) yield;
  }
  return { items, isMore: false };
}

/**
 * Returns the values under one key or field, one item per type. An item that is too large for one response has no
 * value.
 */
export function* thingsOf(subject: Subject, key: string, fields: readonly string[]): Turns<TypedValue[]> {
  const place = prefixOf(key, fields);
  return yield* thingsAt(new Cursor(subject, place, endOfPrefix(place)), place, subject.nowMs, () => new Room());
}

/** Returns a set as an array or a map as an object. Returns undefined if it is too large for one response. */
export function* wholeOf(subject: Subject, key: string, { fields = [], type }: WholeOptions): Turns<Value | undefined> {
  const thing = typed(prefixOf(key, fields), type);
  const room = new Room();
  const value = yield* wholeAt(new Cursor(subject, thing, endOfPrefix(thing)), thing, type, subject.nowMs, room);
  return room.isSpent ? undefined : value;
}

/** One key with all its types. `things` is empty if it has only tombstones, expired records and what a delete covers. */
export interface WholeKey {
  /** The prefix of its paths. */
  readonly place: Path;
  readonly things: readonly TypedValue[];
  /** The types of each field of its map that is not just a register. Undefined if there is no such field. */
  readonly fieldTypes: Record<string, TypeName[]> | undefined;
  /** Its latest write or delete. */
  readonly latest: { readonly path: Path; readonly entry: Entry } | undefined;
  readonly recordCount: number;
  readonly bytes: number;
}

/** What the cursor has passed of one key. It keeps no tombstones, which have no limit. */
interface Passed {
  readonly place: Path;
  readonly present: Path[];
  latest: WholeKey['latest'];
  recordCount: number;
}

/** Yields the keys between two paths. It gives no turns, so the store must not change meanwhile. Throws `RecordDamaged`. */
export function* wholeKeys(engine: Engine, start: Path, end: Path, nowMs: number): Generator<WholeKey> {
  // The key of the cursor's record. After a key has been read, that is the next one.
  let passed: Passed | undefined;
  const seen: Subject['seen'] = (path, entries) => {
    if (passed === undefined || !path.startsWith(passed.place))
      passed = { place: keyPrefixOf(path), present: [], latest: undefined, recordCount: 0 };
    passed.recordCount++;
    const shown = uncovered(engine, path, entries);
    if (isPresent(path, shown, nowMs)) passed.present.push(path);
    for (const entry of entries)
      if (passed.latest === undefined || (entry.time > passed.latest.entry.time && !isUpkeep(path, entry)))
        passed.latest = { path, entry };
    return shown;
  };
  const cursor = new Cursor({ engine, seen, readsBlanks: true }, start, end);
  while (cursor.path !== '') {
    const [key, before] = [passed as Passed, cursor.bytesPassed];
    const turns = thingsAt(cursor, key.place, nowMs, () => new Room());
    let turn = turns.next();
    while (turn.done !== true) turn = turns.next();
    const { place, present, latest, recordCount } = key;
    const fieldTypes = fieldTypesIn(`${place}m`, present);
    yield { place, things: turn.value, fieldTypes, latest, recordCount, bytes: cursor.bytesPassed - before };
  }
}

/** Members move shares and close deletes in the background, which makes them no writers of the key. */
const isUpkeep = (path: Path, { kind, body }: Entry): boolean =>
  isTransferPath(path) || (kind === 'live' && isMarkPath(path) && decodeMark(body)?.kind === 'closure');

/** All paths belong to the key of `map`. */
function fieldTypesIn(map: Path, present: readonly Path[]): WholeKey['fieldTypes'] {
  let fields: Map<string, TypeName[]> | undefined;
  let field = '';
  let types: TypeName[] = [];
  for (const path of present) {
    if (path[map.length - 1] !== TYPE_BYTES.map) continue;
    const end = endOfName(path, map.length);
    const type = typeNameOf(path.charCodeAt(end));
    if (type !== 'register' && stockRecordAt(path)?.map === map) continue;
    const name = path.slice(map.length, end);
    if (name !== field) [field, types] = [name, []];
    if (types.at(-1) === type) continue;
    types.push(type);
    if (type !== 'register') (fields ??= new Map()).set(nameAt(path, map.length), types);
  }
  return fields && Object.fromEntries(fields);
}
