/**
 * Encodes the messages and positions of feeds. They are values (crdts/encoding/value.ts) without the limits on size and depth,
 * because the whole value of a key is made of many stored ones.
 *
 * The format must stay compatible: members of different releases exchange the messages (src/runtime/feed/tunnel.ts),
 * and consumers keep the positions (src/runtime/feed/position.ts).
 */
import { Reader, refuseUnless, Writer } from '../../../crdts/encoding/bytes.ts';
import { readValue, type Value, writeUnlimited } from '../../../crdts/encoding/value.ts';

/** No value starts with these bytes. */
const [ARRAY, OBJECT] = [0xfd, 0xfe];
/** A path has room for about 340 nested maps. */
const DEPTH_MAX = 512;

export function pack(value: unknown): Uint8Array {
  const writer = new Writer();
  write(writer, value as Value);
  return writer.finish();
}

function write(writer: Writer, value: Value): void {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array || value instanceof Date)
    return writeUnlimited(writer, value);
  const items: readonly Value[] = Array.isArray(value) ? value : Object.entries(value).flat();
  writer.byte(Array.isArray(value) ? ARRAY : OBJECT);
  writer.varint(items.length);
  for (const item of items) write(writer, item);
}

/** Throws `Malformed`. */
export function unpack(bytes: Uint8Array): unknown {
  const reader = new Reader(bytes);
  const value = read(reader, 0);
  refuseUnless(reader.done, WHAT);
  return value;
}

function read(reader: Reader, depth: number): Value {
  const tag = reader.peek();
  if (tag !== ARRAY && tag !== OBJECT) return readValue(reader);
  reader.byte();
  const count = reader.varint();
  refuseUnless(depth < DEPTH_MAX && count <= reader.left, WHAT);
  const next = (): Value => read(reader, depth + 1);
  if (tag === ARRAY) return Array.from({ length: count }, next);
  return Object.fromEntries(Array.from({ length: count / 2 }, () => [next(), next()])) as Value;
}

const WHAT = 'a message of a feed';
