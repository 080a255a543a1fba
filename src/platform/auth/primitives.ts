/**
 * The cryptographic primitives for sealed connections and tokens. They are passed in, because a web page has no
 * `node:crypto`, and a page served over plain HTTP has no `crypto.subtle` either.
 *
 * The implementations are node-primitives.ts and portable-primitives.ts. test/quick/browser/primitives.test.ts checks that
 * they give identical results. All functions are synchronous and neither modify nor keep their arguments. The caller
 * owns the results.
 */

/** The size of the authentication tag that `seal` appends. */
export const TAG_BYTES = 16;

export interface Primitives {
  /** Cryptographically secure random bytes, at most 65,536. */
  readonly randomBytes: (count: number) => Uint8Array;

  /** Hashes the concatenation of the parts. */
  readonly sha256: (...parts: readonly Uint8Array[]) => Uint8Array;
  /** HMAC-SHA256 (RFC 2104). */
  readonly hmac: (key: Uint8Array, bytes: Uint8Array) => Uint8Array;
  /** HKDF-SHA256 (RFC 5869). Returns `byteCount` bytes that differ for each `label`. */
  readonly hkdf: (secret: Uint8Array, salt: Uint8Array, label: string, byteCount: number) => Uint8Array;

  /** Creates an X25519 (RFC 7748) key pair from 32 `privateBytes`, which are random by default. */
  readonly keyPair: (privateBytes?: Uint8Array) => KeyPair;

  /**
   * ChaCha20-Poly1305 (RFC 8439). Returns the encrypted concatenation of `parts`, followed by the tag. `key` has 32
   * bytes. `nonce` has 12 and must never repeat for a key. `covered` is associated data: it is not in the result, but
   * `open` must be given the same bytes.
   */
  readonly seal: (key: Uint8Array, nonce: Uint8Array, parts: readonly Uint8Array[], covered?: Uint8Array) => Uint8Array;
  /** Returns the plaintext, or undefined unless `seal` produced `sealed` with the same arguments. */
  readonly open: (
    key: Uint8Array,
    nonce: Uint8Array,
    sealed: Uint8Array,
    covered?: Uint8Array,
  ) => Uint8Array | undefined;

  /** Compares in constant time for inputs of equal length. */
  readonly isEqual: (a: Uint8Array, b: Uint8Array) => boolean;
}

/** An X25519 key pair. The private key is not exposed. */
export interface KeyPair {
  /** 32 bytes. */
  readonly publicBytes: Uint8Array;
  /** Returns the secret shared with the owner of `theirs`, or undefined if `theirs` is invalid or a low-order point. */
  readonly sharedWith: (theirs: Uint8Array) => Uint8Array | undefined;
}

export type Cipher = Pick<Primitives, 'seal' | 'open'>;
