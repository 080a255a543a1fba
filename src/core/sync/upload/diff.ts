/**
 * Encodes a payload as its difference from a base payload. The difference has the length of their common prefix, the
 * length of their common suffix, and the payload's bytes in between. One keystroke in a long text then takes a few
 * bytes, in the leaf's history (history.ts) and in an upload (format.ts).
 *
 *     base 'Hello world', payload 'Hello, world'      difference: 5, 6, ','
 *
 * It finds only one changed range. If two changes are far apart, the difference includes all bytes between them.
 */
import { concat, Reader, refuseUnless, Writer } from '../../../../crdts/encoding/bytes.ts';

const writer = new Writer();

/** Returns the difference that turns `base` into `payload`. It can be a little longer than `payload` itself. */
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

/** Returns the payload from which `diff` made this difference. Throws `Malformed` if it does not fit `base`. */
export function patch(base: Uint8Array, difference: Uint8Array): Uint8Array {
  const reader = new Reader(difference);
  const [start, end] = [reader.varint(), reader.varint()];
  refuseUnless(start + end <= base.length, 'a difference');
  return concat([base.subarray(0, start), reader.bytes(reader.left), base.subarray(base.length - end)]);
}
