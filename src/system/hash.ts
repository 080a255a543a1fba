import { hash } from 'node:crypto';

const digest = new Uint8Array(16);

/**
 * Its first half, for `ReplicaOptions.hash`; good until the next call. By way of a string, and into the same bytes: a new buffer costs twice what
 * the hash does.
 */
export function sha256(bytes: Uint8Array): Uint8Array {
  const text = hash('sha256', bytes, 'binary');
  for (let i = 0; i < digest.length; i++) digest[i] = text.charCodeAt(i);
  return digest;
}
