/**
 * Says which events a leaf has seen under which path prefixes. A leaf that has recently added prefixes has seen more under
 * its earlier ones, so there can be several items. A leaf sends the list when it begins to return its data, and members
 * store what they conclude from it in the same format (src/core/replica/recovery/).
 */
import { Reader, refuseUnless, Writer } from '../../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../../crdts/causality/clock.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';

/** A leaf has one item, and one more for each time that it has added prefixes since it was last in sync. */
export const SEEN_ITEMS_MAX = 64;
/** A leaf holds up to 300 prefixes, three for each right, and its token may divide them by 300 more. */
const PREFIXES_MAX = 600;

export interface SeenUnder {
  readonly prefixes: readonly Path[];
  readonly dots: Clock;
}

export function encodeSeen(items: readonly SeenUnder[]): Uint8Array {
  const writer = new Writer();
  for (const { prefixes, dots } of items) {
    writer.varint(prefixes.length);
    for (const prefix of prefixes) writer.byteStringBlob(prefix);
    dots.write(writer);
  }
  return writer.finish();
}

/** Throws `Malformed`. */
export const decodeSeen = (bytes: Uint8Array): SeenUnder[] => readSeen(new Reader(bytes));

/** Reads to the end. Throws `Malformed`. */
export function readSeen(reader: Reader): SeenUnder[] {
  const items: SeenUnder[] = [];
  while (!reader.done) {
    const length = reader.varint();
    refuseUnless(length <= PREFIXES_MAX && items.length < SEEN_ITEMS_MAX, 'a list of seen events');
    items.push({ prefixes: Array.from({ length }, () => reader.byteStringBlob()), dots: Clock.read(reader) });
  }
  return items;
}
