/**
 * Checksums for the values of the directory, the holder lists and the settings. Members pass these values on. Without a
 * checksum, one changed bit could delete a space on every member, or change who counts for a quorum.
 *
 * A stored value ends with the CRC-32 of its key and its other bytes.
 *
 * keys.ts lists these values. Their format is stored, and differs from that of src/core/sync/checksummed.ts.
 */
import { concat, fromByteString, Reader, toByteString } from '../../../crdts/encoding/bytes.ts';
import { crc32 } from '../../../crdts/encoding/crc32.ts';
import type { Key } from '../../../crdts/ordered/store.ts';
import { keyOfNumber } from './keys.ts';

const CHECKSUM_BYTES = 4;

const checksumOf = (key: Key, bytes: Uint8Array): string =>
  keyOfNumber(crc32(concat([fromByteString(key), bytes])), CHECKSUM_BYTES);

export const withChecksum = (key: Key, bytes: Uint8Array): Uint8Array =>
  concat([bytes, fromByteString(checksumOf(key, bytes))]);

/** Returns the value without its checksum, or null if it is absent or corrupt. */
export function checkedBytes(key: Key, value: Uint8Array | undefined): Uint8Array | null {
  if (value === undefined || value.length < CHECKSUM_BYTES) return null;
  const bytes = value.subarray(0, -CHECKSUM_BYTES);
  return toByteString(value.subarray(-CHECKSUM_BYTES)) === checksumOf(key, bytes) ? bytes : null;
}

/** Decodes a value. Returns undefined if it is absent or corrupt. */
export function readChecked<Value>(
  key: Key,
  value: Uint8Array | undefined,
  read: (reader: Reader) => Value,
): Value | undefined {
  const bytes = checkedBytes(key, value);
  return bytes === null ? undefined : read(new Reader(bytes));
}
