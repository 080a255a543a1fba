/**
 * Seals the notes of changed rights that devices carry (src/core/replica/recovery/rights-notes.ts).
 *
 * A note is a nonce, and then the ciphertext. The nonce is a MAC of the plaintext, so it repeats only with the same note.
 * Devices store notes, so this format and the labels must not change.
 */
import type { NoteCipher } from '../../core/replica/recovery/rights-notes.ts';
import { type ClusterKey, derive, KEY_BYTES } from '../../platform/auth/key.ts';
import { nodePrimitives } from '../../platform/auth/node-primitives.ts';
import type { Keyring } from './keyring.ts';

const NONCE_BYTES = 12;

const keyOf = ({ tokenKey }: ClusterKey, use: 'note' | 'note nonce'): Uint8Array =>
  derive(tokenKey, `hearsay ${use} 1`, KEY_BYTES);

export const noteCipherOf = (keyring: Keyring): NoteCipher => ({
  seal: (plain) => {
    const nonce = nodePrimitives.hmac(keyOf(keyring.current, 'note nonce'), plain).subarray(0, NONCE_BYTES);
    return Buffer.concat([nonce, nodePrimitives.seal(keyOf(keyring.current, 'note'), nonce, [plain])]);
  },
  open: (sealed) => {
    if (sealed.length < NONCE_BYTES) return undefined;
    const [nonce, rest] = [sealed.subarray(0, NONCE_BYTES), sealed.subarray(NONCE_BYTES)];
    return keyring
      .all()
      .map((key) => nodePrimitives.open(keyOf(key, 'note'), nonce, rest))
      .find((plain) => plain !== undefined);
  },
});
