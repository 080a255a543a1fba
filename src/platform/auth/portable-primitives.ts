/**
 * The cryptographic primitives (primitives.ts) for pages and the HTTP client. They use plain JavaScript libraries, because pages
 * served over plain HTTP from another machine have no `crypto.subtle`. Random bytes come from `crypto.getRandomValues`,
 * which all pages have.
 *
 * The libraries are bundled into the published package, so users need not install them.
 *
 * Known limit: JavaScript's bigints are not constant-time. A timing attack could leak the ephemeral key of one
 * handshake.
 */
import { equalBytes } from '@noble/ciphers/utils.js';
import { x25519 } from '@noble/curves/ed25519.js';
import { hkdf } from '@noble/hashes/hkdf.js';
import { hmac } from '@noble/hashes/hmac.js';
import { sha256 } from '@noble/hashes/sha2.js';
import { concat } from '../../../crdts/encoding/bytes.ts';
import { portableCipher } from './portable-cipher.ts';
import type { Primitives } from './primitives.ts';

const encoder = new TextEncoder();

const randomBytes = (count: number): Uint8Array => crypto.getRandomValues(new Uint8Array(count));

export const portablePrimitives: Primitives = {
  randomBytes,

  sha256: (...parts) => sha256(concat(parts)),

  hmac: (key, bytes) => hmac(sha256, key, bytes),

  hkdf: (secret, salt, label, byteCount) => hkdf(sha256, secret, salt, encoder.encode(label), byteCount),

  keyPair(privateBytes = randomBytes(32)) {
    const secret = privateBytes.slice();
    return {
      // The first `getPublicKey` builds tables, which takes as long as twenty of these.
      publicBytes: x25519.scalarMult(secret, x25519.GuBytes),
      sharedWith(theirs) {
        try {
          return x25519.getSharedSecret(secret, theirs);
        } catch {
          return undefined;
        }
      },
    };
  },

  ...portableCipher,

  isEqual: equalBytes,
};
