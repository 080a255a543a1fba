/**
 * The cryptographic primitives (primitives.ts) for Node, using OpenSSL through `node:crypto`. Bun's `node:crypto`
 * lacks the cipher, so there it runs in JavaScript.
 *
 * Every frame of every link passes through `seal` and `open`. Their cost is mostly Node's call overhead, 3–4 µs for a
 * small frame. They therefore make as few calls as possible and avoid copying large inputs.
 */
import {
  createCipheriv,
  createDecipheriv,
  createHash,
  createHmac,
  createPrivateKey,
  createPublicKey,
  diffieHellman,
  generateKeyPairSync,
  getCipherInfo,
  hkdfSync,
  type KeyObject,
  randomBytes,
  timingSafeEqual,
} from 'node:crypto';
import { portableCipher } from './portable-cipher.ts';
import { type Cipher, type KeyPair, type Primitives, TAG_BYTES } from './primitives.ts';

const ALGORITHM = 'chacha20-poly1305';
const OPTIONS = { authTagLength: TAG_BYTES } as const;

/** Up to this size, concatenating the parts is cheaper than calling the cipher for each. */
const COPY_BYTES_MAX = 4096;

/** DER prefixes that let Node import a raw X25519 key (RFC 8410). */
const PUBLIC_DER = Buffer.from('302a300506032b656e032100', 'hex');
const PRIVATE_DER = Buffer.from('302e020100300506032b656e04220420', 'hex');

const nativeCipher: Cipher = {
  seal(key, nonce, parts, covered) {
    const length = parts.reduce((sum, part) => sum + part.length, 0);
    const cipher = createCipheriv(ALGORITHM, key, nonce, OPTIONS);
    if (covered !== undefined) cipher.setAAD(covered, { plaintextLength: length });
    const isForCipher = parts.length < 2 || (parts.length === 2 && length > COPY_BYTES_MAX);
    const sealed = Buffer.allocUnsafe(length + TAG_BYTES);
    let at = 0;
    for (const part of isForCipher ? parts : [Buffer.concat(parts, length)]) {
      sealed.set(cipher.update(part), at);
      at += part.length;
    }
    cipher.final();
    sealed.set(cipher.getAuthTag(), at);
    return sealed;
  },

  open(key, nonce, sealed, covered) {
    const at = sealed.length - TAG_BYTES;
    if (at < 0) return undefined;
    const decipher = createDecipheriv(ALGORITHM, key, nonce, OPTIONS);
    if (covered !== undefined) decipher.setAAD(covered, { plaintextLength: at });
    decipher.setAuthTag(sealed.subarray(at));
    const content = decipher.update(sealed.subarray(0, at));
    try {
      decipher.final();
      return content;
    } catch {
      return undefined;
    }
  },
};

export const nodePrimitives: Primitives = {
  randomBytes,

  sha256(...parts) {
    const hash = createHash('sha256');
    for (const part of parts) hash.update(part);
    return hash.digest();
  },

  hmac: (key, bytes) => createHmac('sha256', key).update(bytes).digest(),

  hkdf: (secret, salt, label, byteCount) => new Uint8Array(hkdfSync('sha256', secret, salt, label, byteCount)),

  keyPair(privateBytes) {
    if (privateBytes === undefined) {
      const { privateKey, publicKey } = generateKeyPairSync('x25519');
      return keyPairOf(privateKey, publicKey);
    }
    const der = Buffer.concat([PRIVATE_DER, privateBytes]);
    const privateKey = createPrivateKey({ key: der, format: 'der', type: 'pkcs8' });
    return keyPairOf(privateKey, createPublicKey(privateKey));
  },

  ...(getCipherInfo(ALGORITHM) === undefined ? portableCipher : nativeCipher),

  isEqual: (a, b) => a.length === b.length && timingSafeEqual(a, b),
};

const keyPairOf = (privateKey: KeyObject, publicKey: KeyObject): KeyPair => ({
  publicBytes: new Uint8Array(publicKey.export({ format: 'der', type: 'spki' }).subarray(PUBLIC_DER.length)),
  sharedWith(theirs) {
    try {
      const key = Buffer.concat([PUBLIC_DER, theirs]);
      return diffieHellman({ privateKey, publicKey: createPublicKey({ key, format: 'der', type: 'spki' }) });
    } catch {
      return undefined;
    }
  },
});
