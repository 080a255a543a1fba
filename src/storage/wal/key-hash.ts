/**
 * 32 bits of a key, for tables in memory (pending.ts, new-rows.ts). They are never stored, and others in each process: nobody can prepare keys
 * that all want one place.
 */
import type { Key } from '../../../crdts/store.ts';

const SEED = (Math.random() * 2 ** 32) | 0;

/** One key is looked for in several tables, and then often written. */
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

/** The same of a key that lies in `bytes`. */
export function hashOfKeyIn(bytes: Uint8Array, from: number, to: number): number {
  let hash = SEED;
  for (let i = from; i < to; i++) hash = withByte(hash, bytes[i] as number);
  return mixed(hash);
}

function withByte(hash: number, byte: number): number {
  const product = Math.imul(hash + byte, 0x2c1b3c6d);
  return product ^ (product >>> 15);
}

/** Other bits, each of which depends on all of these. */
export function mixed(hash: number): number {
  const product = Math.imul(hash ^ (hash >>> 16), 0x297a2d39);
  return product ^ (product >>> 15);
}
