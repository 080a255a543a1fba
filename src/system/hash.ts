import { hash } from 'node:crypto';

const digest = new Uint8Array(16);

/**
 * Returns the first half of the SHA-256 digest, for `ReplicaOptions.hash`. The result is valid until the next call. It
 * goes through a string into a reused array, because allocating a buffer costs twice as much as the hash.
 */
export function sha256(bytes: Uint8Array): Uint8Array {
  const text = hash('sha256', bytes, 'binary');
  for (let i = 0; i < digest.length; i++) digest[i] = text.charCodeAt(i);
  return digest;
}
