/**
 * Remembers which tokens are authentic. An HTTP client sends its token with every request, and decoding and
 * authenticating it would take a sixth of a small one.
 *
 * Invariants: expiry and revocation are checked on every use. An entry counts only for the key that authenticated it.
 * Entries are found by the SHA-256 of the whole token, so the time of a lookup reveals nothing about a secret.
 */
import { hash } from 'node:crypto';
import { refusalOf, type TokenCheck, verifyToken } from '../../platform/auth/issuer.ts';
import type { ClusterKey } from '../../platform/auth/key.ts';
import type { TokenClaims } from '../../platform/auth/token.ts';

/** The limit for each key. Beyond it, the oldest entry is dropped. Encoded claims have at most 4 KiB. */
export const CACHED_TOKENS_MAX = 256;

export class TokenCache {
  readonly #byKey = new WeakMap<ClusterKey, Map<string, TokenClaims>>();

  /** Like `verifyToken`, but calls with the same token may share the result. */
  verify(text: string, key: ClusterKey, check: TokenCheck): TokenClaims {
    const digest = hash('sha256', text);
    const known = this.#byKey.get(key)?.get(digest);
    if (known === undefined) return this.#remember(key, digest, verifyToken(text, key, check));
    const refusal = refusalOf(known, check);
    if (refusal !== undefined) throw refusal;
    return known;
  }

  #remember(key: ClusterKey, digest: string, claims: TokenClaims): TokenClaims {
    const tokens = this.#byKey.get(key) ?? new Map<string, TokenClaims>();
    if (tokens.size === CACHED_TOKENS_MAX) tokens.delete(tokens.keys().next().value as string);
    this.#byKey.set(key, tokens.set(digest, claims));
    return claims;
  }
}
