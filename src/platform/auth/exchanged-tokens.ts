/**
 * How a leaf keeps the tokens that members have given it for earlier ones, when the cluster key was rotated.
 *
 * Each token is encrypted under the one that it replaces. An app that passes its first token again thereby unlocks the
 * latest, and the device's disk alone still holds no secret.
 *
 *     link    base64url(nonce (12) ‖ ChaCha20-Poly1305(the new token's secret))
 *
 * Here a *link* is one such encrypted token. Leaves store their links (src/runtime/leaves/sign-in.ts), so this format
 * and the label in `keyOf` must not change.
 */
import { concat } from '../../../crdts/encoding/bytes.ts';
import { fromBase64Url, toBase64Url } from '../system/base64.ts';
import type { Primitives } from './primitives.ts';
import { Token } from './token.ts';

/** One link per rotation, of 80 characters. */
export const EXCHANGES_MAX = 1_000;

const NONCE_BYTES = 12;

const keyOf = (primitives: Primitives, token: Token): Uint8Array =>
  primitives.hkdf(token.sealPsk(primitives), new Uint8Array(0), 'hearsay exchange 1', 32);

/** Returns the link from `token` to the token with the same claims and this `secret`. */
export function linkTo(primitives: Primitives, token: Token, secret: Uint8Array): string {
  const nonce = primitives.randomBytes(NONCE_BYTES);
  return toBase64Url(concat([nonce, primitives.seal(keyOf(primitives, token), nonce, [secret])]));
}

/** Follows the links, oldest first. Returns `token` itself if none is for it. */
export function latestToken(primitives: Primitives, token: Token, links: readonly string[]): Token {
  return links.reduce((latest, link) => {
    const bytes = fromBase64Url(link);
    const secret =
      bytes && primitives.open(keyOf(primitives, latest), bytes.subarray(0, NONCE_BYTES), bytes.subarray(NONCE_BYTES));
    return secret === undefined ? latest : new Token(latest.claims, latest.claimBytes, secret);
  }, token);
}
