/**
 * The cryptographic primitives (primitives.ts) for pages and the HTTP client. They use plain JavaScript libraries, because pages
 * served over plain HTTP from another machine have no `crypto.subtle`. Random bytes come from `crypto.getRandomValues`,
 * which all pages have.
 *
 * The libraries are bundled into the published package, so users need not install them. HMAC and HKDF are built on
 * sha256.ts, which every page has already loaded.
 *
 * The library's ready-made X25519 export would pull in Ed25519, which is 7 kB gzipped. So this file builds X25519 from
 * the library's Montgomery ladder (its scalar multiplication) and the constants of RFC 7748. Each handshake runs the
 * ladder twice, which takes a few ms in total.
 *
 * Known limit: JavaScript's bigints are not constant-time. A timing attack could leak the ephemeral key of one
 * handshake.
 */
import { equalBytes } from '@noble/ciphers/utils.js';
import { montgomery } from '@noble/curves/abstract/montgomery.js';
import { concat } from '../../../crdts/encoding/bytes.ts';
import { portableCipher } from './portable-cipher.ts';
import type { Primitives } from './primitives.ts';
import { BLOCK_BYTES, sha256 } from './sha256.ts';

const encoder = new TextEncoder();

const randomBytes = (count: number): Uint8Array => crypto.getRandomValues(new Uint8Array(count));

/** RFC 2104, §2. */
function hmac(key: Uint8Array, bytes: Uint8Array): Uint8Array {
  const padded = new Uint8Array(BLOCK_BYTES);
  padded.set(key.length > BLOCK_BYTES ? sha256(key) : key);
  const hash = (pad: number, text: Uint8Array): Uint8Array => sha256(concat([padded.map((byte) => byte ^ pad), text]));
  return hash(0x5c, hash(0x36, bytes));
}

export const portablePrimitives: Primitives = {
  randomBytes,

  sha256: (...parts) => sha256(concat(parts)),

  hmac,

  // RFC 5869, §2.2 and §2.3.
  hkdf(secret, salt, label, byteCount) {
    const key = hmac(salt, secret);
    const blocks: Uint8Array[] = [];
    for (let i = 1; 32 * blocks.length < byteCount; i++)
      blocks.push(hmac(key, concat([...blocks.slice(-1), encoder.encode(label), Uint8Array.of(i)])));
    return concat(blocks).slice(0, byteCount);
  },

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

  ...portableCipher,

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
