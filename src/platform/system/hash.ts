import { hash } from 'node:crypto';

const digest = new Uint8Array(16);

/**
 * Returns the first half of the SHA-256 digest, for `ReplicaOptions.hash`. Every call returns the same array, so the
 * result is valid only until the next call.
 *
 * Allocating a buffer for the digest would cost twice as much as computing it. So this function asks Node for the
 * digest as a string, and copies that into the array.
 */
export function sha256(bytes: Uint8Array): Uint8Array {
  const text = hash('sha256', bytes, 'binary');
  for (let i = 0; i < digest.length; i++) digest[i] = text.charCodeAt(i);
  return digest;
}
