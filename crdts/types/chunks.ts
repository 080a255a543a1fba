/**
 * Chunks: the changes of a document from another library, as opaque bytes. A record holds any number of chunks. Adding
 * one replaces none. A compaction replaces exactly the chunks that it has read.
 *
 *     A: add(x)                     ─┐ concurrent      both survive: x and yz
 *     B: replace(y and z, by yz)    ─┘
 *
 * A member that does not know about documents sees such a record as a register with concurrent values, and forwards it
 * unchanged. The payload is that of a register whose value is a byte array.
 */
import type { Edit } from '../records/records.ts';
import type { Path } from '../encoding/path.ts';
import { NO_BYTES, ofKind, TOMBSTONE } from '../records/record.ts';
import { encodeValue } from './register.ts';

/** Throws `ValueTooLarge`. */
export const addChunk = (path: Path, bytes: Uint8Array): Edit => replaceChunks(path, new Set(), encodeValue(bytes));

/** Replaces the dots named in `replaces` with the payload `body`. Without `body`, only removes them. */
export const replaceChunks = (path: Path, replaces: ReadonlySet<string>, body?: Uint8Array): Edit => ({
  path,
  replaces,
  decide: (seen) => {
    const live = ofKind(seen, 'live');
    const keep = live.filter(({ actor, n }) => !replaces.has(actor + n));
    if (body !== undefined) return { keep, kind: 'live', body, expires: 0 };
    return keep.length < live.length ? { keep, kind: TOMBSTONE, body: NO_BYTES, expires: 0 } : null;
  },
});
