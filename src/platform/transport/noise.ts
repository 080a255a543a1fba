/**
 * The Noise handshake Noise_NNpsk0_25519_ChaChaPoly_SHA256, and the encryption of the frames that follow it. Two sides
 * prove to each other that they share a 32-byte secret. They derive two fresh keys that cannot be recovered from the
 * secret alone. To *seal* data is to encrypt and authenticate it. In Noise's notation:
 *
 *     -> psk, e      the initiator mixes the secret into its keys, then sends an ephemeral X25519 key and a sealed
 *                    payload
 *     <- e, ee       the responder sends its ephemeral key and a sealed payload; both mix in the X25519 result
 *     then           one key per direction; each frame is sealed with the next frame number
 *
 * Both sides keep a running hash of the handshake messages and of the *prologue*, which is data that they agreed on
 * beforehand. The hash authenticates each payload, so decryption fails unless both sides saw the same bytes in the same
 * roles. The first message is authenticated before any X25519 operation, so an attacker can make the responder compute
 * nothing more costly than hashes. The ephemeral keys are discarded, so a leaked secret does not expose recorded
 * traffic (forward secrecy).
 *
 * The nonce of frame n is a 32-bit flag followed by n in 64 bits, both little-endian. The nonce is never sent, because
 * the receiver counts the frames itself. A modified, dropped, replayed or reordered frame therefore makes decryption
 * fail. The flag is 1 for the last frame in a direction and otherwise 0 (the STREAM construction). This distinguishes a
 * deliberate close from truncation. `FRAMES_MAX` keeps frame numbers from running out.
 *
 * ChaCha20-Poly1305 is used instead of AES-256-GCM. For 64 KiB, AES is 1.4 times as fast with hardware support (19 vs
 * 27 µs) but 4 times as slow without it, as on a Raspberry Pi (250 vs 65 µs, measured with the instructions disabled).
 * Small frames take 3–4 µs with either cipher, because Node creates an object for each frame.
 *
 * Sources: Perrin, *The Noise Protocol Framework* (revision 34, 2018), §5, §7.5, §9; the tests run its published
 * vectors. RFC 5869 (HKDF), RFC 7748 (X25519), RFC 8439 (ChaCha20-Poly1305). Hoang, Reyhanitabar, Rogaway, Vizár,
 * *Online authenticated-encryption and its nonce-reuse misuse-resistance* (2015), §7 (STREAM).
 */
import { concat } from '../../../crdts/encoding/bytes.ts';
import type { KeyPair, Primitives } from '../auth/primitives.ts';

/** The size of an ephemeral public key. */
export const EPHEMERAL_BYTES = 32;
/** The most frames per key. It lasts nine years at a million frames per second. The cipher itself allows 2^64. */
export const FRAMES_MAX = 2 ** 48;

const PROTOCOL = new TextEncoder().encode('Noise_NNpsk0_25519_ChaChaPoly_SHA256');
const NOTHING = new Uint8Array(0);

/** The result of a handshake. */
export interface Keys {
  readonly sealer: Sealer;
  readonly opener: Opener;
  /** The transcript hash. It is equal on both sides and unique to this connection. */
  readonly hash: Uint8Array;
}

/** The side that sends first. Call `write` and then `read`, once each. */
export class Initiator {
  readonly #state: SymmetricState;
  readonly #ephemeral: KeyPair;

  constructor(primitives: Primitives, psk: Uint8Array, prologue: Uint8Array, ephemeral = primitives.keyPair()) {
    this.#state = new SymmetricState(primitives, psk, prologue);
    this.#ephemeral = ephemeral;
  }

  write(payload: Uint8Array): Uint8Array {
    this.#state.mixEphemeral(this.#ephemeral.publicBytes);
    return concat([this.#ephemeral.publicBytes, this.#state.seal(payload)]);
  }

  /** Returns undefined if the peer has a different secret or saw a different transcript. */
  read(message: Uint8Array): { payload: Uint8Array; keys: Keys } | undefined {
    const theirs = message.subarray(0, EPHEMERAL_BYTES);
    this.#state.mixEphemeral(theirs);
    if (!this.#state.mixShared(this.#ephemeral, theirs)) return undefined;
    const payload = this.#state.open(message.subarray(EPHEMERAL_BYTES));
    return payload === undefined ? undefined : { payload, keys: this.#state.split(true) };
  }
}

/** The side that responds. Call `read` and then `write`, once each. */
export class Responder {
  readonly #primitives: Primitives;
  readonly #state: SymmetricState;
  #theirs: Uint8Array = NOTHING;

  constructor(primitives: Primitives, psk: Uint8Array, prologue: Uint8Array) {
    this.#primitives = primitives;
    this.#state = new SymmetricState(primitives, psk, prologue);
  }

  /** Returns undefined like `Initiator.read`. Performs no X25519 operation. */
  read(message: Uint8Array): Uint8Array | undefined {
    this.#theirs = message.subarray(0, EPHEMERAL_BYTES);
    this.#state.mixEphemeral(this.#theirs);
    return this.#state.open(message.subarray(EPHEMERAL_BYTES));
  }

  /** Returns undefined if the authenticated peer sent an invalid ephemeral key. */
  write(payload: Uint8Array, ephemeral = this.#primitives.keyPair()): { message: Uint8Array; keys: Keys } | undefined {
    this.#state.mixEphemeral(ephemeral.publicBytes);
    if (!this.#state.mixShared(ephemeral, this.#theirs)) return undefined;
    const message = concat([ephemeral.publicBytes, this.#state.seal(payload)]);
    return { message, keys: this.#state.split(false) };
  }
}

/** §5.2: the chaining key, the transcript hash and the current cipher key. */
class SymmetricState {
  readonly #primitives: Primitives;
  #chainingKey: Uint8Array;
  #hash: Uint8Array;
  #key: Uint8Array;
  #sealCount = 0;

  /** Processes the prologue and the `psk` token, which comes first in this pattern. */
  constructor(primitives: Primitives, psk: Uint8Array, prologue: Uint8Array) {
    this.#primitives = primitives;
    this.#hash = primitives.sha256(PROTOCOL);
    this.#chainingKey = this.#hash;
    this.#mixHash(prologue);
    const [chainingKey, hashed, key] = this.#hkdf(psk, 3);
    this.#chainingKey = chainingKey;
    this.#mixHash(hashed as Uint8Array);
    this.#key = key as Uint8Array;
  }

  mixEphemeral(publicBytes: Uint8Array): void {
    this.#mixHash(publicBytes);
    // §9.2: required with a pre-shared key, so that no two handshakes encrypt with the same key.
    this.#mixKey(publicBytes);
  }

  /** Returns false if `theirs` is invalid, such as a low-order point, which gives the same secret with every key. */
  mixShared(ours: KeyPair, theirs: Uint8Array): boolean {
    const shared = ours.sharedWith(theirs);
    if (shared !== undefined) this.#mixKey(shared);
    return shared !== undefined;
  }

  seal(payload: Uint8Array): Uint8Array {
    const sealed = this.#primitives.seal(this.#key, this.#nonce(), [payload], this.#hash);
    this.#mixHash(sealed);
    return sealed;
  }

  open(sealed: Uint8Array): Uint8Array | undefined {
    const payload = this.#primitives.open(this.#key, this.#nonce(), sealed, this.#hash);
    if (payload !== undefined) this.#mixHash(sealed);
    return payload;
  }

  /** The initiator sends with the first key and the responder with the second. */
  split(isInitiator: boolean): Keys {
    const [initiators, responders] = this.#hkdf(NOTHING, 2) as [Uint8Array, Uint8Array];
    const [ours, theirs] = isInitiator ? [initiators, responders] : [responders, initiators];
    const [sealer, opener] = [new Sealer(this.#primitives, ours), new Opener(this.#primitives, theirs)];
    return { sealer, opener, hash: this.#hash };
  }

  #nonce(): Uint8Array {
    return nonceOf(this.#sealCount++, false);
  }

  #mixHash(bytes: Uint8Array): void {
    this.#hash = this.#primitives.sha256(this.#hash, bytes);
  }

  #mixKey(input: Uint8Array): void {
    const [chainingKey, key] = this.#hkdf(input, 2);
    this.#chainingKey = chainingKey;
    this.#key = key as Uint8Array;
    this.#sealCount = 0;
  }

  /** §4.3: HKDF (RFC 5869) with the chaining key as salt and no info. Returns 2 or 3 outputs of 32 bytes. */
  #hkdf(input: Uint8Array, count: 2 | 3): [Uint8Array, ...Uint8Array[]] {
    const all = this.#primitives.hkdf(input, this.#chainingKey, '', count * 32);
    const rest = Array.from({ length: count - 1 }, (_, i) => all.slice((i + 1) * 32, (i + 2) * 32));
    return [all.slice(0, 32), ...rest];
  }
}

/** Encrypts the frames of one direction, in order. */
export class Sealer {
  readonly #primitives: Primitives;
  readonly #key: Uint8Array;
  readonly #nonce = new Uint8Array(12);
  #number: number;

  /** `number` is the number of the first frame. */
  constructor(primitives: Primitives, key: Uint8Array, number = 0) {
    this.#primitives = primitives;
    this.#key = key;
    this.#number = number;
  }

  /** True if the key is exhausted. Only the last frame may still be sealed. */
  get isSpent(): boolean {
    return this.#number >= FRAMES_MAX;
  }

  /** Seals the concatenation of `parts`. `isLast` marks the final frame. */
  seal(parts: readonly Uint8Array[], isLast = false): Uint8Array {
    setNonce(this.#nonce, this.#number++, isLast);
    return this.#primitives.seal(this.#key, this.#nonce, parts);
  }
}

/** Decrypts the frames of one direction, in order. */
export class Opener {
  readonly #primitives: Primitives;
  readonly #key: Uint8Array;
  readonly #nonce = new Uint8Array(12);
  #number: number;

  constructor(primitives: Primitives, key: Uint8Array, number = 0) {
    this.#primitives = primitives;
    this.#key = key;
    this.#number = number;
  }

  /** Returns undefined, without changing state, if `sealed` is not the peer's next frame. */
  open(sealed: Uint8Array, isLast = false): Uint8Array | undefined {
    setNonce(this.#nonce, this.#number, isLast);
    const content = this.#primitives.open(this.#key, this.#nonce, sealed);
    if (content !== undefined) this.#number++;
    return content;
  }
}

function nonceOf(number: number, isLast: boolean): Uint8Array {
  const nonce = new Uint8Array(12);
  setNonce(nonce, number, isLast);
  return nonce;
}

/** Writes byte by byte, because creating a DataView for each frame costs too much. */
function setNonce(nonce: Uint8Array, number: number, isLast: boolean): void {
  nonce[0] = isLast ? 1 : 0;
  let rest = number;
  for (let i = 4; i < 12; i++) {
    nonce[i] = rest % 256;
    rest = Math.floor(rest / 256);
  }
}
