/**
 * Replaces the concurrent versions of one record with a single version, but only if the caller has seen them all.
 *
 * An ordinary write replaces every version that the node holds, including one that arrived after the caller last read
 * the record. Here the caller names the versions that it saw, by their dots from `/v1/explain`. The check and the write
 * are one synchronous step. A version that has not reached this node yet is concurrent with the write, and survives.
 */
import { formatDot } from '../../../../crdts/causality/dot.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { Place } from '../../../../crdts/handles/handles.ts';
import { expiryAt, readRecord } from '../../../../crdts/handles/host.ts';
import { kindOfName } from '../../../../crdts/handles/map-kinds.ts';
import { elementPath, keyPrefixOf, type Path, typed } from '../../../../crdts/encoding/path.ts';
import { type Entry, expiryOf, liveEntries } from '../../../../crdts/records/record.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { decodeValue, overwrite, removeRecord, setRegister } from '../../../../crdts/types/register.ts';
import { keyExpiry } from '../data/expiry.ts';
import { writing } from '../consistency-options.ts';
import { fromJson } from '../json.ts';
import { invalidRequest } from '../request.ts';
import { type Answer, type Body, type Call, json, type Route } from '../route.ts';
import { list, NUMBER, object, oneOf, orNull, TEXT } from '../schema.ts';
import { refuseLedger } from '../data/stocks.ts';
import { type Address, placeAt, VALUE } from '../data/values.ts';
import { Writer } from '../data/writer.ts';
import { PLACE_FIELDS, PLACE_PARAMETERS, WARNINGS } from './keys.ts';

/** The types whose records can conflict. */
const TYPES = ['register', 'flag-disable-wins', 'set-remove-wins'] as const;
type Resolvable = (typeof TYPES)[number];

export const RESOLVE_ROUTE: Route = {
  method: 'POST',
  path: '/v1/resolve/{key}',
  /**
   * It replaces the versions of a record only if the caller has seen them all. `seen` lists their dots: those from
   * [`explain`](#inspection) whose outcome is `wins` or `loses`. If this node has any other set of versions, the
   * request fails with `ValueChanged` (409) and writes nothing. It is not a lock: a write on another node is
   * concurrent, and survives.
   *
   * - `{ seen, keep }` keeps the version with the dot `keep`, and its expiry time. If that has passed, the record's
   *   applies.
   * - `{ seen, value, ttlMs? }` writes a new value to a register. The expiry time stays, unless `ttlMs` is a number, or
   *   null for no expiry.
   *
   * A set needs `element` in the body.
   */
  summary: 'Replace the versions of a record with one of them or a new value, unless another version has arrived',
  needs: 'write',
  query: {
    type: { schema: oneOf(...TYPES), description: 'The type of the record. Default: register.' },
    field: PLACE_PARAMETERS.field,
  },
  body: object(
    {
      seen: { ...list(TEXT), description: 'The dots of the versions that may be replaced.' },
      'keep?': { ...TEXT, description: 'The dot of the version to keep, with its expiry time.' },
      'value?': VALUE,
      'ttlMs?': {
        ...orNull(NUMBER),
        description: 'With `value`: a new time to live, or null for none. Default: the expiry time stays.',
      },
      'element?': VALUE,
    },
    { examples: [{ seen: [], value: 'first' }] },
  ),
  answer: json(object({ ...PLACE_FIELDS, type: oneOf(...TYPES), dots: list(TEXT), 'warnings?': WARNINGS })),
  codes: [
    'ClockWrong',
    'InvalidRow',
    'InvalidTtl',
    'InvalidValue',
    'Leaving',
    'OutsideInterests',
    'PathTooLong',
    'RecordDamaged',
    'StorageFull',
    'StorageReadOnly',
    'ValueChanged',
    'ValueTooDeep',
    'ValueTooLarge',
    'WriteRefused',
  ],
  handle: resolve,
};

function resolve(call: Call): Promise<Answer> {
  const { part: key, query, body } = call;
  const [fields, type] = [query.all('field'), query.text<Resolvable>('type') ?? 'register'];
  check(type, fields, body);
  return writing(call, async (places) => {
    const writer = new Writer(call, places);
    const edit = replacement(writer, { key, fields }, type, body);
    const { dots } = await writer.alone(() => writer.host.write([edit]));
    return { key, ...(fields.length > 0 && { fields }), type, dots, ...writer.warningsField };
  });
}

function check(type: Resolvable, fields: readonly string[], body: Body): void {
  if ('keep' in body === 'value' in body) throw invalidRequest("The body needs either 'keep' or 'value'.");
  if ('value' in body && type !== 'register') throw invalidRequest("'value' applies only to registers. Use 'keep'.");
  if ('ttlMs' in body && 'keep' in body) throw invalidRequest("'ttlMs' applies only to 'value'.");
  if ('element' in body !== (type === 'set-remove-wins'))
    throw invalidRequest("'element' is required for a set, and does not apply to other types.");
  refuseLedger(fields);
  if (fields.some((field) => kindOfName(field) === 'document'))
    throw invalidRequest('A document merges its own versions. Edit it through its library (Yjs, Automerge).');
}

/** Works on records, because handles expose neither dots nor expiry times. */
function replacement(writer: Writer, address: Address, type: Resolvable, body: Body): Edit {
  const { host } = writer;
  const given = 'value' in body ? writer.register(address, fromJson(body['value'])) : undefined;
  const place = placeAt(writer.places, given?.address ?? address);
  const whole = typed(Place.prefixOf(place), type);
  const path: Path = 'element' in body ? elementPath(whole, fromJson(body['element'])) : whole;
  const versions = readRecord(host, path, liveEntries);
  const seen = new Set(body['seen'] as readonly string[]);
  if (versions.length !== seen.size || !versions.every((entry) => seen.has(dotOf(entry))))
    throw new HearsayError('ValueChanged', 'The value has changed since it was read. Nothing was written.');
  // A write of the key's own register replaces its deadline, so the value takes that over.
  const deadlineMs = path === typed(keyPrefixOf(path), 'register') ? keyExpiry(host, path) : 0;
  if (given !== undefined) {
    const ttlMs = body['ttlMs'] as number | null | undefined;
    const expires =
      ttlMs === undefined ? expiryOf(versions) || deadlineMs : ttlMs === null ? 0 : expiryAt(host, { ttlMs });
    return given.value === undefined ? removeRecord(path) : setRegister(path, given.value, expires);
  }
  const kept = versions.find((entry) => dotOf(entry) === body['keep']);
  if (kept === undefined) throw invalidRequest("'keep' must be one of the dots in 'seen'.");
  // A corrupt payload must not be written again as a new version.
  if (type === 'register')
    writer.keep(
      address,
      readRecord(host, path, () => decodeValue(kept.body)),
    );
  // A record lives until its last version expires. Keeping a version whose own time has passed must not delete it.
  const hasPassed = kept.expires !== 0 && kept.expires <= host.nowMs();
  return overwrite(path, kept.body.slice(), (hasPassed ? expiryOf(versions) : kept.expires) || deadlineMs);
}

const dotOf = ({ actor, n }: Entry): string => formatDot(actor, n);
