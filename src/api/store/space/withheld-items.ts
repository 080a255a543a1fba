/**
 * Decodes the writes that a leaf has withheld (src/core/replica/outcomes/withholding.ts).
 *
 * That file defines the stored format and the states of such a write. An item's id is the rest of its stored key, in
 * hexadecimal.
 */
import { Reader, Writer } from '../../../../crdts/encoding/bytes.ts';
import { documentsAt } from '../../../../crdts/documents/chunk-path.ts';
import { Clock } from '../../../../crdts/causality/clock.ts';
import { type ParsedPath, parsePath } from '../../../../crdts/encoding/path.ts';
import { type Entry, readStoredRecord, TOMBSTONE, writeStoredRecord } from '../../../../crdts/records/record.ts';
import { dotOfKey, keyOfDot } from '../../../../crdts/records/records.ts';
import type { Key, OrderedStore } from '../../../../crdts/ordered/store.ts';
import { chainOf } from '../../../../crdts/types/counter.ts';
import { decodeValue } from '../../../../crdts/types/register.ts';
import { isOff } from '../../../../crdts/types/toggle.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import { UNSENT_KEY } from '../../../runtime/leaves/unsent-writes.ts';
import { DELIVERED, FINAL, UNCHECKED, WITHHELD, WITHHELD_END } from '../../../core/replica/outcomes/withholding.ts';
import type { WithheldWrite, Withheld } from '../../access/local.ts';
import type { SpaceContext } from './context.ts';

export const keyOfId = (id: string): Key =>
  WITHHELD + id.replace(/../g, (digits) => String.fromCharCode(Number.parseInt(digits, 16)));

const idOfKey = (key: Key): string =>
  Array.from(key.slice(WITHHELD.length), (char) => char.charCodeAt(0).toString(16).padStart(2, '0')).join('');

/** See `Withheld.list`. */
export function* withheldIn(
  store: OrderedStore,
  known?: ReadonlyMap<string, WithheldWrite>,
  isDeleted = false,
): Generator<WithheldWrite> {
  let unsent: Clock | null | undefined;
  for (const [key, bytes] of store.range(WITHHELD, WITHHELD_END)) {
    const reader = new Reader(bytes);
    const state = reader.byte();
    if (state === DELIVERED) continue;
    if (state === UNCHECKED) {
      if (unsent === undefined) unsent = unsentIn(store);
      const { actor, n } = dotOfKey(key.slice(WITHHELD.length));
      if (unsent?.has(actor, n) === false) continue;
    }
    const id = idOfKey(key);
    const item = known?.get(id);
    const isFinal = isDeleted || state === FINAL;
    if (item?.isFinal === isFinal) {
      yield item;
      continue;
    }
    const path = reader.byteStringBlob();
    const entry = readStoredRecord(reader).entries[0] as Entry;
    const { element, ...place } = parsePath(path);
    yield {
      id,
      ...place,
      ...(documentsAt(path) !== null && { type: 'document' }),
      ...changeOf(place.type, entry, element),
      isSum: place.type === 'counter' && entry.kind === 'live' && chainOf(entry).begin < entry.n,
      isFinal,
      reason: 'NotPermitted',
    };
  }
}

export const withheldOf = (context: SpaceContext): Withheld => ({
  list: (known, isDeleted) => (context.observed ? withheldIn(context.observed.engine.store, known, isDeleted) : []),
  dotOf: (id) => dotOfKey(keyOfId(id).slice(WITHHELD.length)),
  idOf: ({ actor, n }) => idOfKey(WITHHELD + keyOfDot(actor, n)),
  add({ actor, n }, path, body) {
    const writer = new Writer();
    writer.byte(FINAL);
    writer.byteStringBlob(path);
    writeStoredRecord(writer, {
      entries: [{ actor, n, time: 0, kind: 'live', body, expires: 0 }],
      causalContext: null,
    });
    return context.notes.forget(WITHHELD + keyOfDot(actor, n), writer.finish());
  },
  dismiss: (id) => context.notes.forget(keyOfId(id)),
});

function changeOf(type: ParsedPath['type'], entry: Entry, element?: Value): Pick<WithheldWrite, 'value' | 'isDelete'> {
  const isDelete = entry.kind === TOMBSTONE;
  if (element !== undefined) return { value: element, isDelete: isDelete || isOff(entry) };
  if (type.startsWith('flag')) return { value: !isDelete && !isOff(entry), isDelete: false };
  if (isDelete) return { value: undefined, isDelete };
  if (type === 'register') return { value: decodeValue(entry.body), isDelete };
  const { plus, minus } = chainOf(entry);
  return { value: plus - minus, isDelete };
}

/** The dots that no member is known to have (src/runtime/leaves/unsent-writes.ts), or null if the store does not say. */
export function unsentIn(store: OrderedStore): Clock | null {
  const bytes = store.get(UNSENT_KEY);
  if (bytes === undefined) return null;
  const reader = new Reader(bytes);
  const dots = new Clock();
  for (let left = reader.varint(); left > 0; left--) {
    reader.varint();
    dots.addAll(Clock.read(reader));
  }
  return dots;
}
