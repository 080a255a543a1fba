/**
 * A 32-bit hash of a key, for an in-memory table (pending.ts). Hashes are never stored. Each process uses a
 * random seed, so an attacker cannot prepare colliding keys.
 */
import type { Key } from '../../../../crdts/ordered/store.ts';

const SEED = (Math.random() * 2 ** 32) | 0;

/** Caches the last hash. A key is usually looked up in several tables and then written. */
let lastKey: Key = '';
let lastHash = 0;

export function hashOfKey(key: Key): number {
  if (key === lastKey) return lastHash;
  let hash = SEED;
  for (let i = 0; i < key.length; i++) hash = withByte(hash, key.charCodeAt(i));
  lastKey = key;
  lastHash = mixed(hash);
  return lastHash;
}

/** The same hash, for a key stored in `bytes`. */
export function hashOfKeyIn(bytes: Uint8Array, from: number, to: number): number {
  let hash = SEED;
  for (let i = from; i < to; i++) hash = withByte(hash, bytes[i] as number);
  return mixed(hash);
}

function withByte(hash: number, byte: number): number {
  const product = Math.imul(hash + byte, 0x2c1b3c6d);
  return product ^ (product >>> 15);
}

/** Mixes the bits so that each output bit depends on all input bits. */
function mixed(hash: number): number {
  const product = Math.imul(hash ^ (hash >>> 16), 0x297a2d39);
  return product ^ (product >>> 15);
}
