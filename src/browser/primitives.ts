/**
 * The cryptographic primitives (auth/primitives.ts) for browsers. They use plain JavaScript libraries, because pages
 * served over plain HTTP from another machine have no `crypto.subtle`. Random bytes come from `crypto.getRandomValues`,
 * which all pages have.
 *
 * The libraries are bundled into the published package, so users need not install them.
 *
 * The library's ready-made X25519 export would pull in Ed25519, which is 7 kB gzipped. So this file builds X25519 from
 * the library's Montgomery ladder (its scalar multiplication) and the constants of RFC 7748. Each handshake runs the
 * ladder twice, which takes a few ms in total.
 *
 * Known limit: JavaScript's bigints are not constant-time. A timing attack could leak the ephemeral key of one
 * handshake.
 */
import { chacha20poly1305 } from '@noble/ciphers/chacha.js';
import { equalBytes } from '@noble/ciphers/utils.js';
import { montgomery } from '@noble/curves/abstract/montgomery.js';
import { hkdf } from '@noble/hashes/hkdf.js';
import { hmac } from '@noble/hashes/hmac.js';
import { sha256 } from '@noble/hashes/sha2.js';
import { concat } from '../../crdts/bytes.ts';
import { type Primitives, TAG_BYTES } from '../auth/primitives.ts';

const encoder = new TextEncoder();

const randomBytes = (count: number): Uint8Array => crypto.getRandomValues(new Uint8Array(count));

export const browserPrimitives: Primitives = {
  randomBytes,

  sha256: (...parts) => sha256(concat(parts)),

  hmac: (key, bytes) => hmac(sha256, key, bytes),

  hkdf: (secret, salt, label, byteCount) => hkdf(sha256, secret, salt, encoder.encode(label), byteCount),

  keyPair(privateBytes = randomBytes(32)) {
    const secret = privateBytes.slice();
    return {
      publicBytes: x25519.getPublicKey(secret),
      sharedWith(theirs) {
        try {
          return x25519.getSharedSecret(secret, theirs);
        } catch {
          return undefined;
        }
      },
    };
  },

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

  isEqual: equalBytes,
};

const P = 2n ** 255n - 19n;

const x25519 = montgomery({
  P,
  type: 'x25519',
  // RFC 7748, §5.
  adjustScalarBytes(bytes) {
    const adjusted = Uint8Array.from(bytes);
    adjusted[0]! &= 248;
    adjusted[31]! &= 127;
    adjusted[31]! |= 64;
    return adjusted;
  },
  powPminus2(x) {
    let power = 1n;
    for (let square = x, rest = P - 2n; rest > 0n; rest >>= 1n) {
      if (rest & 1n) power = (power * square) % P;
      square = (square * square) % P;
    }
    return power;
  },
});
