/** ChaCha20-Poly1305 in plain JavaScript, for platforms that lack it: browsers and Bun. */
import { chacha20poly1305 } from '@noble/ciphers/chacha.js';
import { concat } from '../../../crdts/encoding/bytes.ts';
import { type Cipher, TAG_BYTES } from './primitives.ts';

export const portableCipher: Cipher = {
  seal(key, nonce, parts, covered) {
    const sealed = concat([...parts, new Uint8Array(TAG_BYTES)]);
    return chacha20poly1305(key, nonce, covered).encrypt(sealed.subarray(0, -TAG_BYTES), sealed);
  },

  open(key, nonce, sealed, covered) {
    const cipher = chacha20poly1305(key, nonce, covered);
    try {
      return cipher.decrypt(sealed);
    } catch {
      return undefined;
    }
  },
};
