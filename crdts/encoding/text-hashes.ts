/** Short hashes of a text. They are part of stored names, so they never change. They do not resist an attacker. */
import { crc32 } from './crc32.ts';

/** FNV-1a with a final mix. The result has 32 bits. */
export function hashOf(text: string, seed = 0): number {
  let hash = 0x811c9dc5 ^ seed;
  for (let i = 0; i < text.length; i++) {
    hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
    hash ^= hash >>> 15;
  }
  return hash >>> 0;
}

/** Returns 16 hexadecimal digits. */
export function digestOf(text: string): string {
  const bytes = new TextEncoder().encode(text);
  return [crc32(bytes), crc32(bytes.reverse())].map((crc) => crc.toString(16).padStart(8, '0')).join('');
}
