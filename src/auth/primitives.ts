/**
 * What the seal and the tokens need of cryptography, as an argument: a web page has no `node:crypto`, and one that came over
 * plain HTTP has no `crypto.subtle` either.
 *
 * Node's implementation is node-primitives.ts, that of a page src/browser/primitives.ts. Given the same bytes both return the
 * same bytes: test/browser/primitives.test.ts compares them. All is synchronous, nothing that is given is changed or kept, and what
 * is returned is the caller's.
 */

/** What a seal adds to its content. */
export const TAG_BYTES = 16;

export interface Primitives {
  /** Fit for keys; at most 65,536. */
  readonly randomBytes: (count: number) => Uint8Array;

  /** Of all parts, as if they were one. */
  readonly sha256: (...parts: readonly Uint8Array[]) => Uint8Array;
  /** HMAC-SHA256 (RFC 2104). */
  readonly hmac: (key: Uint8Array, bytes: Uint8Array) => Uint8Array;
  /** HKDF-SHA256 (RFC 5869): `byteCount` bytes, other ones for each `label`. */
  readonly hkdf: (secret: Uint8Array, salt: Uint8Array, label: string, byteCount: number) => Uint8Array;

  /** X25519 (RFC 7748). `privateBytes`: 32 of them; default: new random ones. */
  readonly keyPair: (privateBytes?: Uint8Array) => KeyPair;

  /**
   * ChaCha20-Poly1305 (RFC 8439): the content, which comes in `parts`, encrypted, and then the tag. `key`: 32 bytes; `nonce`:
   * 12, never twice with one key. `covered` is not in the result, but opens it: whoever opens it has to give the same.
   */
  readonly seal: (key: Uint8Array, nonce: Uint8Array, parts: readonly Uint8Array[], covered?: Uint8Array) => Uint8Array;
  /** The content; undefined when `sealed` is not what `seal` has made with the same arguments. */
  readonly open: (
    key: Uint8Array,
    nonce: Uint8Array,
    sealed: Uint8Array,
    covered?: Uint8Array,
  ) => Uint8Array | undefined;

  /** In a time that does not tell where two of the same length differ. */
  readonly isEqual: (a: Uint8Array, b: Uint8Array) => boolean;
}

/** Of X25519. The private key stays inside. */
export interface KeyPair {
  /** 32 bytes. */
  readonly publicBytes: Uint8Array;
  /** The secret shared with the owner of `theirs`; undefined when `theirs` gives the same secret with every key, or is none. */
  readonly sharedWith: (theirs: Uint8Array) => Uint8Array | undefined;
}
