/**
 * The channel on which a leaf learns that closed spaces have changed, so that it loads only those.
 *
 *     leaf    the names, as in lost-spaces.ts
 *     member  `hsc` · for some of the names: its index and the version of that space; again whenever a version changes
 *
 * A *version* is the digest of a holder's copy, and can only be compared for equality. A space that is empty, or that the user may
 * not read, has none. A member asks the holders of the other spaces with the same messages. It closes the channel with `ASK_AGAIN`
 * when the leaf should open a new one.
 */
import { Reader, refuseUnless, Writer } from '../../../crdts/encoding/bytes.ts';
import { hex, unhex } from './terms.ts';

export const CHANGES_QUERY = 'changes=1';

const START = 'hsc';
export const VERSION_BYTES = 8;

/** By name. A version has hexadecimal digits. */
export type Versions = ReadonlyMap<string, string>;

export function encodeVersions(names: readonly string[], versions: Versions): Uint8Array {
  const writer = new Writer();
  writer.byteString(START);
  for (const [index, name] of names.entries()) {
    const version = versions.get(name);
    if (version === undefined) continue;
    writer.varint(index);
    writer.bytes(unhex(version));
  }
  return writer.finish();
}

/** Throws `Malformed`. */
export function decodeVersions(names: readonly string[], bytes: Uint8Array): Versions {
  const reader = new Reader(bytes);
  const versions = new Map<string, string>();
  refuseUnless(reader.byteString(START.length) === START, 'the versions of spaces');
  while (!reader.done) {
    const name = names[reader.varint()];
    refuseUnless(name !== undefined, 'the index of a space');
    versions.set(name as string, hex(reader.bytes(VERSION_BYTES)));
  }
  return versions;
}
