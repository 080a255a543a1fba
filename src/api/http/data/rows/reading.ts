/**
 * Reads maps with the type of each field. A plain value cannot tell a counter from a register, and a schema needs to.
 *
 * The registers, counters, stocks, flags and sets of one map are read in one synchronous step, so a batch shows whole or not at
 * all. Nested maps are read afterwards. A listing yields between maps, and is not a snapshot.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { readStored } from '../../../../../crdts/errors/corruption.ts';
import { hasCode } from '../../../../../crdts/errors/error.ts';
import { groupsIn, type Host, isPresent } from '../../../../../crdts/handles/host.ts';
import type { MapKind } from '../../../../../crdts/handles/map-kinds.ts';
import {
  endOfName,
  endOfPrefix,
  fieldPrefix,
  nameAt,
  parsePath,
  type Path,
  type TypeName,
  typeNameOf,
  keyPrefix,
  keyPrefixOf,
  keyRange,
} from '../../../../../crdts/encoding/path.ts';
import { type Entry } from '../../../../../crdts/records/record.ts';
import { Ledger } from '../../../../../crdts/stocks/stock-ledger.ts';
import type { Value } from '../../../../../crdts/encoding/value.ts';
import { rivals } from '../../../../../crdts/types/register.ts';
import { ITEMS_MAX, WHOLE_BYTES_MAX } from '../../../../core/inspect/listing.ts';
import { plainNumber, valueOf } from '../../../../core/inspect/reading.ts';
import { type Json, toJson } from '../../json.ts';
import type { Call } from '../../route.ts';
import { kindAt } from '../assignment.ts';
import { limitOf } from '../listing.ts';
import { isSet } from '../values.ts';
import { hostOf } from '../../../../../crdts/handles/host-owner.ts';
import { coversKey } from '../../../../core/cluster/prefixes.ts';
import { isRestorableAt, mapAt } from '../../../../core/schema/row-records.ts';
import { areRestorable, deletionsHiding } from '../../../../core/schema/deleting.ts';
import { CoveredRecords } from '../../../../../crdts/deletes/covered-records.ts';
import { TRASHED } from '../../../../../crdts/rows/row-layout.ts';

/** The map that takes a page past this size is its last. */
const PAGE_BYTES = 2 ** 20;
/** Records to read between yields: a few milliseconds of work. */
const TURN_RECORDS = 512;

interface Field {
  readonly field: string;
  readonly type: TypeName;
  readonly kinds?: readonly MapKind[];
  value?: Json;
  hasConflict?: true;
}

interface Item {
  readonly key: string;
  readonly fields: readonly Field[];
  readonly isTruncated?: true;
  readonly isDamaged?: true;
}

/** What has been read of one map. */
class Spent {
  records = 0;
  bytes = 0;

  /** Returns false if the record does not fit in the response. */
  add(path: Path, entries: readonly Entry[]): boolean {
    this.records++;
    this.bytes += entries.reduce((sum, { body }) => sum + body.length, path.length);
    return !this.isFull;
  }

  get isFull(): boolean {
    return this.records > ITEMS_MAX || this.bytes > WHOLE_BYTES_MAX;
  }
}

type Asking = Pick<Call, 'store' | 'query'> & { readonly signal: AbortSignal };

/** Returns the map under `key`, with the fields that the query names, or all. Throws `RecordDamaged`, `PathTooLong`. */
export async function readRow({ store, query, signal }: Asking, key: string, spent = new Spent()): Promise<Item> {
  const item = fieldsAt(hostOf(store), store.key(key).map().path, query, spent);
  for (const field of item.isTruncated ? [] : item.fields) {
    if (field.type !== 'map' || field.kinds !== undefined || spent.isFull) continue;
    const value = await store.inspect().whole(key, { fields: [field.field], type: 'map', signal });
    if (value !== undefined) field.value = toJson(value);
    // A map that is too large has cost as much as a full response.
    spent.bytes += value === undefined ? WHOLE_BYTES_MAX : JSON.stringify(field.value).length;
    if (++spent.records % 16 === 0) await nextTurn();
  }
  return item;
}

type Records = Pick<Host<unknown>, 'entries' | 'scan' | 'nowMs'>;

/** Nested maps have no value yet. */
function fieldsAt(host: Records, map: Path, query: Asking['query'], spent: Spent): Item {
  const key = nameAt(map, 0);
  const names = new Set(query.all('field'));
  const prefixes = names.size === 0 ? [map] : Array.from(names, (name) => fieldPrefix(map, name));
  const fields: Field[] = [];
  for (const prefix of prefixes) {
    for (const [path, entries] of groupsIn(host, prefix, (each) => endOfName(each, map.length) + 1)) {
      if (fields.length === ITEMS_MAX) return { key, fields, isTruncated: true };
      fields.push(readStored(path, () => fieldAt(host, map, path, entries, spent)));
    }
  }
  return { key, fields };
}

/** `entries` are those of the first record under `path`. */
function fieldAt(host: Records, map: Path, path: Path, entries: readonly Entry[], spent: Spent): Field {
  const type = typeNameOf(path.charCodeAt(path.length - 1));
  const field: Field = { field: nameAt(path, map.length), type };
  if (type === 'map') {
    if (kindAt(host, path) !== 'stock') return field;
    spent.add(path, entries);
    return { ...field, kinds: ['stock'], value: toJson(plainNumber(new Ledger(host, path).amount)) };
  }
  const nowMs = host.nowMs();
  // Counters and flags are small, so they are never left out.
  const fits = isSet(type) || spent.add(path, entries) || type !== 'register';
  const value = isSet(type) ? elementsAt(host, path, spent) : fits ? valueOf(type, entries, nowMs) : undefined;
  if (value !== undefined) field.value = toJson(value);
  if (type === 'register' && rivals(entries, nowMs).length > 1) field.hasConflict = true;
  return field;
}

function elementsAt(host: Records, set: Path, spent: Spent): Value[] | undefined {
  const elements: Value[] = [];
  for (const [path, entries] of host.scan(set, endOfPrefix(set))) {
    if (!spent.add(path, entries)) return undefined;
    if (isPresent(path, entries, host.nowMs())) elements.push(readStored(path, () => parsePath(path).element as Value));
  }
  return elements;
}

/** `limit` counts the keys of every type, so a page may have fewer items, or none. */
export async function listRows(asking: Asking): Promise<{ items: Item[]; next: string | null }> {
  const { store, query, signal } = asking;
  const prefix = query.text('prefix') ?? '';
  const range = { after: query.text('after'), limit: limitOf(query), reverse: query.flag('reverse') };
  if (query.flag('trashed')) return listTrash(asking, prefix, range);
  const page = await store.inspect().list({ prefix, ...range, signal });
  const maps = page.items.filter(
    ({ name, type }) => type === 'map' && !(query.flag('shallow') && name.includes('/', prefix.length)),
  );
  // Corrupt items come last, out of order. A page that ends early has only those before its cursor.
  const damaged = maps.filter(({ isDamaged }) => isDamaged).map(({ name }) => name);
  const items: Item[] = [];
  let bytes = 0;
  let records = 0;
  for (const { name: key, isDamaged } of maps) {
    if (isDamaged) continue;
    const spent = new Spent();
    const item = await readOrDamaged(asking, key, spent);
    if (item.fields.length > 0 || item.isDamaged) items.push(item);
    if ((bytes += spent.bytes) > PAGE_BYTES) {
      const sign = range.reverse ? -1 : 1;
      const passed = damaged.filter((name) => sign * Buffer.compare(Buffer.from(name), Buffer.from(key)) < 0);
      return { items: items.concat(passed.map(damagedItem)), next: key };
    }
    if ((records += spent.records + query.all('field').length) < TURN_RECORDS) continue;
    records = 0;
    await nextTurn();
    signal.throwIfAborted();
  }
  return { items: items.concat(damaged.map(damagedItem)), next: page.next };
}

/** Like `listRows`. A deleted row is in no other listing, so this steps from key to key itself. */
async function listTrash(
  asking: Asking,
  prefix: string,
  { after, limit, reverse }: { after: string | undefined; limit: number; reverse: boolean },
): Promise<{ items: Item[]; next: string | null }> {
  const host: Records = hostOf(asking.store);
  let { start, end } = keyRange(prefix);
  const pass = (key: Path): void => {
    if (reverse) end = key < end ? key : end;
    else start = endOfPrefix(key) > start ? endOfPrefix(key) : start;
  };
  if (after !== undefined) pass(keyPrefix(after));
  const items: Item[] = [];
  let [bytes, records] = [0, 0];
  for (let count = 1; ; count++) {
    const path = start < end ? firstPathIn(host, start, end, reverse) : undefined;
    if (path === undefined) return { items, next: null };
    const [key, spent] = [nameAt(path, 0), new Spent()];
    const isLeftOut = asking.query.flag('shallow') && key.includes('/', prefix.length);
    const item = isLeftOut ? undefined : await trashedRow(asking, key, spent).catch(orDamaged(key));
    if (item !== undefined) items.push(item);
    if ((bytes += spent.bytes) > PAGE_BYTES || count === limit) return { items, next: key };
    pass(keyPrefixOf(path));
    if ((records += spent.records + 4) < TURN_RECORDS) continue;
    records = 0;
    await nextTurn();
    asking.signal.throwIfAborted();
  }
}

function firstPathIn(host: Records, start: Path, end: Path, reverse: boolean): Path | undefined {
  try {
    const [first] = host.scan(start, end, reverse);
    return first?.[0];
  } catch (error) {
    if (hasCode(error, ['RecordDamaged'])) return error.facts['path'] as Path;
    throw error;
  }
}

/** Returns the row as a restore would show it, with the time of its delete in `~trashed`, where the trash of 0.6.0 stores it. */
async function trashedRow(asking: Asking, key: string, spent: Spent): Promise<Item | undefined> {
  const host: Records = hostOf(asking.store);
  if (isRestorableAt(host, key)) return readRow(asking, key, spent);
  const deletions = deletionsHiding(host, keyPrefix(key));
  if (!areRestorable(deletions)) return undefined;
  const lifted = Object.assign(new CoveredRecords(host, true), { nowMs: () => host.nowMs() });
  const item = fieldsAt(lifted, mapAt(key), asking.query, spent);
  const time: Field = { field: TRASHED, type: 'register', value: deletions.at(-1)!.atMs };
  return { ...item, fields: [...item.fields.filter(({ field }) => field !== TRASHED), time] };
}

/** The map that takes the response past the size of a page is its last. */
export async function readRows(
  asking: Asking & Pick<Call, 'caller'>,
  keys: readonly string[],
): Promise<{ items: (Item | null)[] }> {
  const { store, caller, query, signal } = asking;
  const { context } = hostOf(store);
  const limits = [caller.prefixes, context?.observed?.interests];
  const items: (Item | null)[] = [];
  let [bytes, records] = [0, 0];
  for (const key of keys) {
    const isReadable = limits.every((prefixes) => coversKey(prefixes ?? null, key));
    const spent = new Spent();
    items.push(isReadable ? await readOrDamaged(asking, key, spent) : null);
    if ((bytes += spent.bytes) > PAGE_BYTES) break;
    if ((records += spent.records + query.all('field').length) < TURN_RECORDS) continue;
    records = 0;
    await nextTurn();
    signal.throwIfAborted();
  }
  return { items };
}

const readOrDamaged = (asking: Asking, key: string, spent: Spent): Promise<Item> =>
  readRow(asking, key, spent).catch(orDamaged(key));

const orDamaged =
  (key: string) =>
  (error: unknown): Item => {
    if (hasCode(error, ['RecordDamaged', 'PageDamaged'])) return damagedItem(key);
    throw error;
  };

const damagedItem = (key: string): Item => ({ key, fields: [], isDamaged: true });
