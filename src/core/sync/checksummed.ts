/**
 * Stored values that start with their checksum. No peer has a copy of a leaf's own state, and no fingerprint covers it,
 * so only the value itself can show that it is corrupt.
 */
import { Reader, refuseUnless, Writer } from '../../../crdts/encoding/bytes.ts';
import { crc32 } from '../../../crdts/encoding/crc32.ts';

/**
 * Every key in this range must have such a value, because src/core/inspect/verify.ts reports any other as corrupt. It
 * includes a leaf's history (src/core/sync/upload/history.ts) and its refusals (stored-refusals.ts). Some keys outside
 * it use the same stored format.
 */
export const CHECKSUMMED_KEYS = { start: 'h\0\0o', end: 'h\0\0t' } as const;

export function withChecksum(content: Uint8Array): Uint8Array {
  const writer = new Writer();
  writer.varint(crc32(content));
  writer.bytes(content);
  return writer.finish();
}

/** Returns null if the value is absent or corrupt. */
export function readChecksummed<Result>(
  value: Uint8Array | undefined,
  read: (reader: Reader) => Result,
): Result | null {
  if (value === undefined) return null;
  try {
    const reader = new Reader(value);
    refuseUnless(reader.varint() === crc32(value.subarray(reader.at)), 'a checksum');
    return read(reader);
  } catch {
    return null;
  }
}
