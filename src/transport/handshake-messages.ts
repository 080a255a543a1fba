/**
 * How the messages of the handshake (seal.ts) are laid out; docs/internals/PROTOCOL.md has them as a table. Nothing of a message is read but
 * lengths and numbers in fixed places, until its seal has opened.
 */
import { type Primitives, TAG_BYTES } from '../auth/primitives.ts';
import { EPHEMERAL_BYTES } from './noise.ts';

/** Versions of the handshake and of the frames that this build speaks. */
export const VERSION_MIN = 1;
export const VERSION_MAX = 1;

/** `hsl` begins every message of the handshake; no message of the protocol begins so, which are arrays of msgpack. */
export const MAGIC = Uint8Array.of(0x68, 0x73, 0x6c);
export const CHALLENGE = 0;
export const PROOF = 1;
export const ANSWER = 2;
export const HEAD_BYTES = MAGIC.length + 1;

export const NONCE_BYTES = 32;
export const HINT_BYTES = 8;
export const NODE_BYTES = 16;
/** head · versions · nonce · hint of the key · hint of the cluster */
export const CHALLENGE_BYTES = HEAD_BYTES + 2 + NONCE_BYTES + 2 * HINT_BYTES;
/** head · versions · version · kind · length of the claims; then the claims, and what is sealed */
export const KIND_AT = HEAD_BYTES + 2 + 1;
export const CLAIMS_LENGTH_AT = KIND_AT + 1;
export const PROOF_OPEN_BYTES = CLAIMS_LENGTH_AT + 2;
export const PROOF_SEALED_BYTES = EPHEMERAL_BYTES + NODE_BYTES + TAG_BYTES;
export const ANSWER_BYTES = HEAD_BYTES + EPHEMERAL_BYTES + NODE_BYTES + 1 + TAG_BYTES;

export const MEMBER = 0;
export const LEAF = 1;

/** What a listener makes of a token that was proven: its place in the list crosses the wire. */
export const LIVENESS_STATES = ['Welcome', 'TokenExpired', 'TokenRevoked', 'InvalidToken'] as const;

/** Of a cluster that has no id yet. */
export const NO_HINT = new Uint8Array(HINT_BYTES);

/** Tells those who know `what` that it is meant, for this nonce, and tells others nothing. */
export const hint = (primitives: Primitives, what: Uint8Array, nonce: Uint8Array): Uint8Array =>
  primitives.hmac(what, nonce).subarray(0, HINT_BYTES);

export const isPart = (bytes: Uint8Array, part: number): boolean =>
  bytes.length >= HEAD_BYTES && MAGIC.every((byte, i) => bytes[i] === byte) && bytes[MAGIC.length] === part;

/** An array of msgpack: a node without a key says hello. */
export function looksUnsealed([first = 0]: Uint8Array): boolean {
  return (first >= 0x90 && first <= 0x9f) || first === 0xdc || first === 0xdd;
}

/** The greatest that both speak. */
export function versionOf(versionMin: number, versionMax: number): number | undefined {
  const version = Math.min(versionMax, VERSION_MAX);
  return version >= Math.max(versionMin, VERSION_MIN) ? version : undefined;
}
