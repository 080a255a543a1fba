/**
 * PUT of a whole value, in one atomic batch. Writing back what a GET returned changes nothing. assignment.ts finds the
 * writes for a map, and this file adds what concerns the map as a whole: its time to live, and being a row.
 *
 * Replacing deletes the other data that this node has seen in ordinary fields. It leaves the lists and documents in the
 * map, and a field that another node writes concurrently survives.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { Place } from '../../../../crdts/handles/handles.ts';
import { expiryAt, groupsIn, type Host, readRecord } from '../../../../crdts/handles/host.ts';
import { endOfName, fieldPrefix, nameAt, type Path, typed } from '../../../../crdts/encoding/path.ts';
import { expiryOf, liveEntries } from '../../../../crdts/records/record.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import {
  besideKept,
  keptPathsOf,
  mayHaveLeftovers,
  overLeftovers,
  type UnclaimedEdit,
} from '../../../../crdts/rows/leftovers.ts';
import { EDITED, EDITED_SUFFIX, ID, ID_SUFFIX, ORDER, ORDER_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { setRegister } from '../../../../crdts/types/register.ts';
import { turnOn } from '../../../../crdts/types/toggle.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import { ITEMS_MAX } from '../../../core/inspect/listing.ts';
import { unclaimedIn } from '../../../core/replica/outcomes/lost-rows.ts';
import type { BatchingHost, Writes } from '../../types/hosts.ts';
import { fromAnswer } from '../json.ts';
import { invalidRequest } from '../request.ts';
import type { Body } from '../route.ts';
import {
  Assignment,
  type Fields,
  type FieldType,
  holds,
  kindAt,
  isFields,
  isReadable,
  mismatch,
  thingsAt,
  tooMany,
  typeAt,
} from './assignment.ts';
import { type ColumnTypes, idIn } from './column-types.ts';
import { sharedExpiry } from './expiry.ts';
import { type AskedType, storedType } from './kinds.ts';
import { canonicalText } from './list-matching.ts';
import { batchingHostAt } from './store-host.ts';

/**
 * The given object, translated by the published schema of its collection (src/api/http/data/rows/values.ts). Names are
 * the stored ones, except in `translated`.
 */
export interface Described {
  /** Replaces the `value` of the body. */
  readonly fields: Fields;
  readonly declared: ReadonlyMap<string, FieldType>;
  /** The given names that `declared` covers. */
  readonly translated?: readonly string[];
  /** The registers to remove, also in a merge. */
  readonly emptied?: readonly string[];
  /** The fields to keep, also without a merge. */
  readonly spared?: readonly string[];
  /** For a new row of an ordered collection. */
  readonly position?: string | undefined;
}

/** Where the types of a row's fields come from. */
export interface Typing {
  readonly described?: Described | undefined;
  /** For the fields that no description has. */
  readonly columns: ColumnTypes;
}

/** Throws `InvalidRequest`, and as `Assignment`. Nothing is written then. */
export function putMap(place: Place<Writes>, body: Body, isMerged: boolean, { columns, described }: Typing): Writes {
  const batching = batchingHostAt(place);
  const { path: map } = place.map();
  const given = described?.fields ?? fromAnswer(body['value']);
  const isOverDeleted =
    isFields(given) && ID in given && hasOwnId(batching, map, given[ID]) && mayHaveLeftovers(batching, map);
  const unclaimed = isOverDeleted ? unclaimedIn(batching as Host<Writes>, map) : [];
  const host = unclaimed.length === 0 ? batching : besideUnclaimed(batching, unclaimed);
  const expires = expiresOf(host, body) ?? (isFields(given) && endsExpiry(host, map, given) ? 0 : undefined);
  const isRow = isFields(given) && (isMerged || ID in given) && isTypedRow(host, map);
  // A counter cannot expire.
  const hasColumns = !expires && isFields(given) && (isMerged || ID in given) && hasOwnId(host, map, given[ID]);
  const named = namedTypes(host, map, given, body, described?.translated);
  const typeOfNew = (field: string, value: Value): FieldType =>
    named.get(field) ?? (hasColumns ? columns.typeFor(nameAt(map, 0), field, value) : 'register');
  const options = { isMerged, isStrict: isRow, isInsert: isOverDeleted, typeOfNew, declared: described?.declared };
  const assignment = new Assignment(host, { ...options, expires });
  const isList = Array.isArray(given) && assignment.fits(map, given);
  const { [EDITED]: edited, ...others } = isList ? {} : fieldsOf(given);
  // The mark of an edited row is a flag, also in a copy of that row.
  const isMarked = edited === true && ID in others;
  const value = isMarked ? others : (given as Fields | readonly Value[]);
  const spared = (isRow || isMarked ? [EDITED, ORDER] : []).concat(described?.spared ?? []);
  return batching.batch(
    () => {
      if (isOverDeleted) batching.write(overLeftovers(batching, map, [], unclaimed));
      const wasExpiring = expires === undefined && expiresWhole(host, map);
      assignment.map(map, value, spared);
      for (const name of described?.emptied ?? []) assignment.remove(typed(fieldPrefix(map, name), 'register'));
      if (described?.position !== undefined) host.write([firstPosition(map, described.position, expires ?? 0)]);
      if (assignment.changeCount === 0) return;
      // Otherwise the changed fields would outlive the rest of the map.
      if (wasExpiring) new Assignment(host, { ...options, expires: 0 }).map(map, value, spared);
      if (isRow || isMarked) host.write([turnOn(map + EDITED_SUFFIX, expires ?? 0)]);
    },
    { reliesOn: assignment.compared },
  );
}

/** A PUT over a deleted row is an insert. It must neither see nor replace the late edits that their writers have yet to find. */
function besideUnclaimed(host: BatchingHost, unclaimed: readonly UnclaimedEdit[]): Host<Writes> {
  const kept = keptPathsOf(unclaimed);
  return {
    entries: (path) => (kept.has(path) ? [] : host.entries(path)),
    *scan(start, end, reverse) {
      for (const record of host.scan(start, end, reverse)) if (!kept.has(record[0])) yield record;
    },
    write: (edits) => host.write(besideKept(edits, kept)),
    nowMs: () => host.nowMs(),
    check: (options, name) => host.check?.(options, name),
    positions: host.positions!,
    stocks: host.stocks,
  };
}

/** As after the app's `insert`, a concurrent move wins. */
export const firstPosition = (map: Path, position: string, expires: number): Edit => ({
  ...setRegister(map + ORDER_SUFFIX, position, expires),
  origin: 'default',
});

/** Returns the `types` of the given fields. Throws `InvalidRequest`, or `TypeMismatch` if a value or a stored field disagrees. */
function namedTypes(
  host: Host<Writes>,
  map: Path,
  given: Value,
  { types = {} }: Body,
  skipped: readonly string[] = [],
): Map<string, FieldType> {
  const named = new Map<string, FieldType>();
  for (const [field, type] of Object.entries(types as Readonly<Record<string, unknown>>)) {
    if (type !== 'register' && type !== 'counter' && type !== 'set' && type !== 'stock')
      throw invalidRequest("Each value of 'types' must be register, counter, set or stock.");
    if (!isFields(given) || !Object.hasOwn(given, field) || skipped.includes(field)) continue;
    const [key, value] = [nameAt(map, 0), given[field]];
    const isInteger = typeof value === 'bigint' || Number.isSafeInteger(value);
    if (type === 'set' ? !Array.isArray(value) : type !== 'register' && !isInteger)
      throw mismatch(key, field, type, "'types' gives it that type.");
    const other = thingsAt(host, fieldPrefix(map, field)).find((thing) => kindAt(host, thing) !== type);
    if (other !== undefined) {
      const text = `The field ${JSON.stringify(field)} of ${JSON.stringify(key)} is a ${kindAt(host, other)}, not a ${type}. To change its type, delete it first.`;
      throw new HearsayError('TypeMismatch', text, { key, field });
    }
    named.set(field, type);
  }
  return named;
}

/** Merges an object into a guest copy, which has nothing to compare it with. Each property becomes a register. */
export function putMapBlindly(place: Place<Writes>, body: Body, { described }: Typing): Writes {
  const host = Place.hostOf(place);
  const expires = expiresOf(host, body) ?? 0;
  return host.write(
    Object.entries(described?.fields ?? fieldsOf(fromAnswer(body['value']))).map(([name, value]) =>
      setRegister(typed(fieldPrefix(place.map().path, name), 'register'), value, expires),
    ),
  );
}

/** Throws `InvalidRequest`, `BatchTooLarge`. */
export function fieldsOf(value: Value): Fields {
  if (!isFields(value)) throw invalidRequest('The value of a map must be a JSON object, such as {"name": "Ann"}.');
  if (Object.keys(value).length > ITEMS_MAX) throw tooMany();
  return value;
}

/**
 * Returns the expiry time, 0 for `ttlMs: null`, or undefined if the body has no `ttlMs`. See `expires` in
 * assignment.ts.
 */
function expiresOf(host: Host<Writes>, { ttlMs }: Body): number | undefined {
  if (ttlMs === undefined) return undefined;
  return ttlMs === null ? 0 : expiryAt(host, { ttlMs: ttlMs as number });
}

/**
 * Whether a PUT without `ttlMs` must end the expiry of the given fields. Fields that expire together behave like one
 * register: a read reports their `ttlMs`, and a PUT without it makes them permanent.
 */
function endsExpiry(host: Host<Writes>, map: Path, given: Fields): boolean {
  if (groupsIn(host, map, ({ length }) => length).next().done) return false;
  return (
    sharedExpiry(
      host,
      map,
      Object.keys(fieldsOf(given)).map((name) => fieldPrefix(map, name)),
    ) > 0
  );
}

/** Whether everything in the map expires at one time, as after a PUT with `ttlMs`. */
function expiresWhole(host: Host<Writes>, map: Path): boolean {
  let common: number | undefined;
  for (const [, entries] of groupsIn(host, map, ({ length }) => length, { limit: ITEMS_MAX })) {
    const expires = expiryOf(entries);
    if (expires === 0 || expires !== (common ??= expires)) return false;
  }
  return common !== undefined;
}

/** Whether the map's key ends with the `given` id, or else with the stored one. */
export function hasOwnId(host: Host<unknown>, map: Path, given?: Value): boolean {
  const id = idIn(nameAt(map, 0));
  if (id === undefined || map.length !== endOfName(map, 0) + 1) return false;
  return given === undefined ? holds(host, map + ID_SUFFIX, id) : given === id;
}

/**
 * Whether the map is a row of a collection: it has its own id, and a field that is not a register. The id alone does not
 * tell, because plain objects often have one too.
 */
export function isTypedRow(host: Host<unknown>, map: Path): boolean {
  if (!hasOwnId(host, map)) return false;
  for (const [thing] of groupsIn(host, map, (path) => endOfName(path, map.length) + 1, { limit: ITEMS_MAX }))
    if (typeAt(thing) !== 'register') return true;
  return false;
}

/**
 * Accepts a PUT that repeats the value of a counter, set or list, which PUT cannot change. Without `asked`, it accepts
 * the value of the place's only type, which would otherwise gain a register. Returns undefined for any other PUT.
 */
export function putUnchanged(
  place: Place<Writes>,
  asked: AskedType | undefined,
  body: Body,
): { type: AskedType; written: Writes } | undefined {
  const found = unchangedAt(place, asked, body);
  return found && { type: found.type, written: found.host.batch(() => {}, { reliesOn: [found.thing] }) };
}

/** Finds the value that `putUnchanged` accepts. */
export function unchangedAt(
  place: Place<Writes>,
  asked: AskedType | undefined,
  { value, ttlMs }: Body,
): { type: AskedType; thing: Path; host: BatchingHost } | undefined {
  const host = batchingHostAt(place);
  // Only a register reads as text. This and the next test keep most PUTs from scanning.
  if (ttlMs !== undefined || typeof value === 'string') return undefined;
  if (
    asked === undefined
      ? readRecord(host, place.register().path, liveEntries).length > 0
      : !/^(counter|set|list)/.test(asked)
  )
    return undefined;
  const [thing, other] = asked
    ? [typed(Place.prefixOf(place), storedType(asked))]
    : thingsAt(host, Place.prefixOf(place));
  if (thing === undefined || other !== undefined || !isReadable(host, thing)) return undefined;
  const type = asked ?? typeAt(thing);
  const stored =
    type === 'list' ? place.list().slice() : [...place.things()].find((each) => each.type === type)?.value();
  if (canonicalText(stored ?? (type === 'counter' ? 0 : [])) !== canonicalText(fromAnswer(value))) return undefined;
  return { type, thing, host };
}
