/**
 * Writes a JSON object to a map in one atomic batch. Each property becomes a register in the field of that name, so a
 * nested object is one value.
 *
 * Replacing deletes the other data that this node has seen in ordinary fields. It leaves the lists and documents in the
 * map, and a field that another node writes concurrently survives.
 */
import { overLimit } from '../../../../crdts/error.ts';
import type { Place } from '../../../../crdts/handles.ts';
import { expiryAt, type Host, isPresent, removalOf } from '../../../../crdts/host.ts';
import { kindOfName } from '../../../../crdts/map-kinds.ts';
import { endOfPrefix, fieldPrefix, nameAt, type Path, typed } from '../../../../crdts/path.ts';
import type { Edit } from '../../../../crdts/records.ts';
import { setRegister } from '../../../../crdts/types/register.ts';
import type { Value } from '../../../../crdts/value.ts';
import type { Writes } from '../../types/api-store.ts';
import { fromJson } from '../json.ts';
import { invalidRequest } from '../request.ts';
import type { Body } from '../route.ts';

/** The most fields to write, and the most records to replace. It is the size of the largest batch. */
const RECORDS_MAX = 10_000;

/** Throws `InvalidRequest`, `BatchTooLarge`, and as `RegisterHandle.set`. Nothing is written then. */
export function putMap(place: Place<Writes>, body: Body, isMerged: boolean): Writes {
  const host = place['host'];
  const { path: map } = place.map();
  const expires = expiryAt(host, { ttlMs: body['ttlMs'] as number | undefined });
  const writes = fieldsOf(body['value']).map(([name, value]) =>
    setRegister(typed(fieldPrefix(map, name), 'register'), value, expires),
  );
  const removals = isMerged ? [] : removalsExcept(host, map, new Set(writes.map(({ path }) => path)));
  if (removals.length + writes.length > RECORDS_MAX) throw tooMany();
  return host.write([...removals, ...writes]);
}

function fieldsOf(json: unknown): [string, Value][] {
  const value = fromJson(json);
  if (Object.prototype.toString.call(value) !== '[object Object]')
    throw invalidRequest('The value of a map must be a JSON object, such as {"name": "Ann"}.');
  const fields = Object.entries(value as Readonly<Record<string, Value>>);
  if (fields.length > RECORDS_MAX) throw tooMany();
  return fields;
}

function removalsExcept(host: Host<Writes>, map: Path, kept: ReadonlySet<Path>): Edit[] {
  const edits: Edit[] = [];
  let count = 0;
  for (const [path, entries] of host.scan(map, endOfPrefix(map))) {
    // Expired records count as present, as in any removal.
    if (!isPresent(path, entries, 0)) continue;
    if (++count > RECORDS_MAX) throw tooMany();
    if (!kept.has(path) && kindOfName(nameAt(path, map.length)) === 'map') edits.push(removalOf(path));
  }
  return edits;
}

const tooMany = (): Error =>
  overLimit(
    'BatchTooLarge',
    'The number of records to write or replace',
    RECORDS_MAX,
    'merge the object in smaller parts, and delete the map first to replace it',
  );
