/**
 * Decodes the writes that a leaf has withheld (src/core/replica/outcomes/withholding.ts).
 *
 * That file defines the stored format and the states of such a write. An item's id is the rest of its stored key, in
 * hexadecimal.
 */
import { Reader } from '../../../../crdts/encoding/bytes.ts';
import { documentsAt } from '../../../../crdts/documents/chunk-path.ts';
import { Clock } from '../../../../crdts/causality/clock.ts';
import { type ParsedPath, parsePath } from '../../../../crdts/encoding/path.ts';
import { type Entry, readStoredRecord, TOMBSTONE } from '../../../../crdts/records/record.ts';
import { dotOfKey } from '../../../../crdts/records/records.ts';
import type { Key, OrderedStore } from '../../../../crdts/ordered/store.ts';
import { chainOf } from '../../../../crdts/types/counter.ts';
import { decodeValue } from '../../../../crdts/types/register.ts';
import { isOff } from '../../../../crdts/types/toggle.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import { UNSENT_KEY } from '../../../runtime/leaves/unsent-writes.ts';
import { DELIVERED, FINAL, UNCHECKED, WITHHELD, WITHHELD_END } from '../../../core/replica/outcomes/withholding.ts';

/** The last state that this device gave to one register, flag, counter or set element. */
export interface WithheldWrite {
  readonly id: string;
  readonly key: string;
  /** The names of the enclosing map fields, outermost first. A list item is a field too. */
  readonly fields: readonly string[];
  /** `document` is a chunk of a Yjs or Automerge document, as it is stored. */
  readonly type: ParsedPath['type'] | 'document';
  /** A register's value, a flag's state, a set's element, or the sum added to a counter. Undefined for other deletes. */
  readonly value: Value | undefined;
  /** True for a delete, the removal of an element, and the reset of a counter. */
  readonly isDelete: boolean;
  /** For a counter: `value` is the sum of several additions, and members may have the earlier ones. */
  readonly isSum: boolean;
  /**
   * True once every member has confirmed that it lacks the write, or the space is deleted. If a member has it, the item
   * disappears. No member answers for a space that the user may not read.
   */
  readonly isFinal: boolean;
  readonly reason: 'NotPermitted';
}

export const keyOfId = (id: string): Key =>
  WITHHELD + id.replace(/../g, (digits) => String.fromCharCode(Number.parseInt(digits, 16)));

const idOfKey = (key: Key): string =>
  Array.from(key.slice(WITHHELD.length), (char) => char.charCodeAt(0).toString(16).padStart(2, '0')).join('');

/**
 * Yields the withheld writes. Those of one run of the app come in the order in which they were made. The `known` items
 * are not decoded again.
 */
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
