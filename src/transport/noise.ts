/**
 * Noise_NNpsk0_25519_ChaChaPoly_SHA256: two sides that share a secret of 32 bytes prove that to each other, and get two
 * fresh keys that the secret alone does not give away.
 *
 *     -> psk, e      the initiator mixes in the secret, sends its ephemeral X25519 key, and seals a payload
 *     <- e, ee       the responder sends its own; both mix in the shared secret of the two; it seals a payload
 *     then           a key per direction; every frame is sealed under the next number
 *
 * All that was said so far (and the prologue, which is agreed on outside) goes into a running hash `h` that each seal
 * covers: where the two sides have not seen the very same bytes, in the same roles, nothing opens. The first message opens
 * before any X25519 is computed, so a stranger costs hashes only. Whoever learns the secret later cannot read what was
 * recorded (forward secrecy), since the ephemeral keys are gone.
 *
 * The last frame of a direction is sealed under another nonce than a frame of the same number would be (the flag of the
 * STREAM construction), so an end that was said can be told from one that was cut.
 *
 * Nonce of frame n: the 32-bit flag (0; 1 for the last), then n in 64 bits, both little-endian. It is never sent: a frame
 * that was changed, dropped, repeated or moved does not open. Frame numbers are not used up: `FRAMES_MAX`.
 *
 * ChaCha20-Poly1305 rather than AES-256-GCM, which is 1.4 times as fast for 64 KiB where the processor has instructions
 * for it (19 against 27 µs), and 4 times as slow where it has none, as a Raspberry Pi (250 against 65 µs, measured with
 * them turned off). Small frames cost the same 3–4 µs with either: Node makes an object for each.
 *
 * Sources: Perrin, *The Noise Protocol Framework* (revision 34, 2018), §5, §7.5, §9; its published test vectors are a test.
 * RFC 5869 (HKDF), RFC 7748 (X25519), RFC 8439 (ChaCha20-Poly1305). Hoang, Reyhanitabar, Rogaway, Vizár, *Online
 * authenticated-encryption and its nonce-reuse misuse-resistance* (2015), §7 (STREAM).
 */
import { concat } from '../../crdts/bytes.ts';
import type { KeyPair, Primitives } from '../auth/primitives.ts';

/** An ephemeral public key. */
export const EPHEMERAL_BYTES = 32;
/** Frames under one key. At a million a second it lasts nine years; the cipher itself would bear 2^64. */
export const FRAMES_MAX = 2 ** 48;

const PROTOCOL = new TextEncoder().encode('Noise_NNpsk0_25519_ChaChaPoly_SHA256');
const NOTHING = new Uint8Array(0);

/** What a handshake ends in. */
export interface Keys {
  readonly sealer: Sealer;
  readonly opener: Opener;
  /** The hash of all that was said: the same on both sides, on no other connection. */
  readonly hash: Uint8Array;
}

/** The side that speaks first. `write`, then `read`; each once. */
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

  /** undefined: the other side does not share the secret, or has seen something else than this one. */
  read(message: Uint8Array): { payload: Uint8Array; keys: Keys } | undefined {
    const theirs = message.subarray(0, EPHEMERAL_BYTES);
    this.#state.mixEphemeral(theirs);
    if (!this.#state.mixShared(this.#ephemeral, theirs)) return undefined;
    const payload = this.#state.open(message.subarray(EPHEMERAL_BYTES));
    return payload === undefined ? undefined : { payload, keys: this.#state.split(true) };
  }
}

/** The side that answers. `read`, then `write`; each once. */
export class Responder {
  readonly #primitives: Primitives;
  readonly #state: SymmetricState;
  #theirs: Uint8Array = NOTHING;

  constructor(primitives: Primitives, psk: Uint8Array, prologue: Uint8Array) {
    this.#primitives = primitives;
    this.#state = new SymmetricState(primitives, psk, prologue);
  }

  /** undefined: as in `Initiator`. Computes hashes only. */
  read(message: Uint8Array): Uint8Array | undefined {
    this.#theirs = message.subarray(0, EPHEMERAL_BYTES);
    this.#state.mixEphemeral(this.#theirs);
    return this.#state.open(message.subarray(EPHEMERAL_BYTES));
  }

  /** undefined: the other side, which shares the secret, has sent an ephemeral key that is none. */
  write(payload: Uint8Array, ephemeral = this.#primitives.keyPair()): { message: Uint8Array; keys: Keys } | undefined {
    this.#state.mixEphemeral(ephemeral.publicBytes);
    if (!this.#state.mixShared(ephemeral, this.#theirs)) return undefined;
    const message = concat([ephemeral.publicBytes, this.#state.seal(payload)]);
    return { message, keys: this.#state.split(false) };
  }
}

/** §5.2: the chaining key, the hash of all that was said, and the key of the next seal. */
class SymmetricState {
  readonly #primitives: Primitives;
  #chainingKey: Uint8Array;
  #hash: Uint8Array;
  #key: Uint8Array;
  #sealCount = 0;

  /** Everything up to and with the token `psk`, which in this pattern is the first. */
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
    // §9.2: with a pre-shared key, so that no two handshakes seal under one key.
    this.#mixKey(publicBytes);
  }

  /** False: `theirs` is a point that gives the same secret with every key. */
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

  /** One key is the initiator's, the next the responder's. */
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

  /** §4.3: HKDF of RFC 5869, with the chaining key as its salt and no info; 2 or 3 outputs of 32 bytes. */
  #hkdf(input: Uint8Array, count: 2 | 3): [Uint8Array, ...Uint8Array[]] {
    const all = this.#primitives.hkdf(input, this.#chainingKey, '', count * 32);
    const rest = Array.from({ length: count - 1 }, (_, i) => all.slice((i + 1) * 32, (i + 2) * 32));
    return [all.slice(0, 32), ...rest];
  }
}

/** Seals the frames of one direction, one after the other. */
export class Sealer {
  readonly #primitives: Primitives;
  readonly #key: Uint8Array;
  readonly #nonce = new Uint8Array(12);
  #number: number;

  /** `number`: of the first frame. */
  constructor(primitives: Primitives, key: Uint8Array, number = 0) {
    this.#primitives = primitives;
    this.#key = key;
    this.#number = number;
  }

  /** True: no frame may be sealed any more but the last one. */
  get isSpent(): boolean {
    return this.#number >= FRAMES_MAX;
  }

  /** `parts`: the content, in pieces. `isLast`: none may follow. */
  seal(parts: readonly Uint8Array[], isLast = false): Uint8Array {
    setNonce(this.#nonce, this.#number++, isLast);
    return this.#primitives.seal(this.#key, this.#nonce, parts);
  }
}

/** Opens them on the other side. */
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

  /** undefined: these bytes are not what the other side has sealed next. Then nothing has changed here. */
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

/** Byte by byte: a frame is too small a thing to make a view for. */
function setNonce(nonce: Uint8Array, number: number, isLast: boolean): void {
  nonce[0] = isLast ? 1 : 0;
  let rest = number;
  for (let i = 4; i < 12; i++) {
    nonce[i] = rest % 256;
    rest = Math.floor(rest / 256);
  }
}
