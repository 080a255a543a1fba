/**
 * The layout of the handshake messages (seal.ts), tabulated in docs/internals/PROTOCOL.md. Until a message is
 * authenticated, only lengths and numbers at fixed offsets are read from it.
 */
import { type Primitives, TAG_BYTES } from '../auth/primitives.ts';
import { EPHEMERAL_BYTES } from './noise.ts';

/** The handshake and frame version of this build. */
export const VERSION = 2;
/**
 * The version of the releases up to 0.2.0. A listener still offers it and checks such a proof, only so that it can name the
 * peer to the operator before it turns it away.
 */
export const VERSION_OUTDATED = 1;

/** Every handshake message begins with `hsl`. Protocol messages are msgpack arrays and never do. */
export const MAGIC = Uint8Array.of(0x68, 0x73, 0x6c);
export const CHALLENGE = 0;
export const PROOF = 1;
export const ANSWER = 2;
export const HEAD_BYTES = MAGIC.length + 1;

export const NONCE_BYTES = 32;
export const HINT_BYTES = 8;
export const NODE_BYTES = 16;
/** head · versions · nonce · key hint · cluster hint */
export const CHALLENGE_BYTES = HEAD_BYTES + 2 + NONCE_BYTES + 2 * HINT_BYTES;
/** head · versions · version · kind · claims length; then the claims and the sealed part */
export const KIND_AT = HEAD_BYTES + 2 + 1;
export const CLAIMS_LENGTH_AT = KIND_AT + 1;
export const PROOF_OPEN_BYTES = CLAIMS_LENGTH_AT + 2;
export const PROOF_SEALED_BYTES = EPHEMERAL_BYTES + NODE_BYTES + TAG_BYTES;
export const ANSWER_BYTES = HEAD_BYTES + EPHEMERAL_BYTES + NODE_BYTES + 1 + TAG_BYTES;

export const MEMBER = 0;
export const LEAF = 1;

/** The listener's decision on a valid proof. Its index in this list is sent on the wire. */
export const OUTCOMES = ['Welcome', 'TokenExpired', 'TokenRevoked', 'InvalidToken'] as const;

/** The hint for a cluster that has no id yet. */
export const NO_HINT = new Uint8Array(HINT_BYTES);

/** Returns a hint that a peer can check if it knows `what`. It is bound to the nonce and reveals nothing to others. */
export const hint = (primitives: Primitives, what: Uint8Array, nonce: Uint8Array): Uint8Array =>
  primitives.hmac(what, nonce).subarray(0, HINT_BYTES);

export const isPart = (bytes: Uint8Array, part: number): boolean =>
  bytes.length >= HEAD_BYTES && MAGIC.every((byte, i) => bytes[i] === byte) && bytes[MAGIC.length] === part;

/** Detects a msgpack array, which is the hello of a node without a key. */
export function looksUnsealed([first = 0]: Uint8Array): boolean {
  return (first >= 0x90 && first <= 0x9f) || first === 0xdc || first === 0xdd;
}
