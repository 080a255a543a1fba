/**
 * Encodes a payload as its difference from another: the lengths of their common start and end, and the bytes in between.
 * One keystroke in a long text then takes a few bytes.
 */
import { concat, Reader, refuseUnless, Writer } from '../../../../crdts/encoding/bytes.ts';

const writer = new Writer();

export function diff(base: Uint8Array, payload: Uint8Array): Uint8Array {
  const shorter = Math.min(base.length, payload.length);
  let start = 0;
  while (start < shorter && base[start] === payload[start]) start++;
  let end = 0;
  while (start + end < shorter && base[base.length - 1 - end] === payload[payload.length - 1 - end]) end++;
  writer.reset().varint(start);
  writer.varint(end);
  writer.bytes(payload.subarray(start, payload.length - end));
  return writer.finish();
}

/** Reverses `diff`. Throws `Malformed`. */
export function patch(base: Uint8Array, difference: Uint8Array): Uint8Array {
  const reader = new Reader(difference);
  const [start, end] = [reader.varint(), reader.varint()];
  refuseUnless(start + end <= base.length, 'a difference');
  return concat([base.subarray(0, start), reader.bytes(reader.left), base.subarray(base.length - end)]);
}
