/**
 * Redeems an invitation (invitation.ts) without revealing its code or the token. An app on a LAN often has no TLS, so
 * whoever records the traffic would otherwise get a token that writes all keys and never expires.
 *
 * The code's MAC is a secret of the page and the members. The page sends a *proof*: the code with a hash in place of
 * the MAC. The member answers with the token, encrypted under the MAC. Whoever replays the proof cannot read the answer.
 *
 *     answer    base64url(nonce (12) ‖ ChaCha20-Poly1305(the token's text))
 *
 * Known limit: without TLS, an attacker who changes packets can replace the page itself.
 */
import { concat } from '../../../crdts/encoding/bytes.ts';
import { fromBase64Url, toBase64Url } from '../system/base64.ts';
import type { Primitives } from './primitives.ts';

export const CODE_PREFIX = 'hi1_';
/** The expiry and the id, which are public. The MAC follows them. */
export const SIGNED_BYTES = 15;
export const MAC_BYTES = 15;
const NONCE_BYTES = 12;

const bytesOf = (code: string): Uint8Array => fromBase64Url(code.slice(CODE_PREFIX.length)) ?? new Uint8Array(0);

const derived = (primitives: Primitives, code: string, use: 'proof' | 'token', byteCount: number): Uint8Array =>
  primitives.hkdf(bytesOf(code), new Uint8Array(0), `hearsay invitation ${use} 1`, byteCount);

/** The result has the form of a code. */
export const proofOf = (primitives: Primitives, code: string): string =>
  CODE_PREFIX +
  toBase64Url(concat([bytesOf(code).subarray(0, SIGNED_BYTES), derived(primitives, code, 'proof', MAC_BYTES)]));

export function sealToken(primitives: Primitives, code: string, token: string): string {
  const nonce = primitives.randomBytes(NONCE_BYTES);
  const sealed = primitives.seal(derived(primitives, code, 'token', 32), nonce, [new TextEncoder().encode(token)]);
  return toBase64Url(concat([nonce, sealed]));
}

/** Returns undefined unless `sealToken` made `answer` with this code. */
export function openToken(primitives: Primitives, code: string, answer: string): string | undefined {
  const bytes = fromBase64Url(answer);
  const key = derived(primitives, code, 'token', 32);
  const text = bytes && primitives.open(key, bytes.subarray(0, NONCE_BYTES), bytes.subarray(NONCE_BYTES));
  return text && new TextDecoder().decode(text);
}
