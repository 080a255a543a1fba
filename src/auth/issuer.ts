/** Creates and verifies tokens (token.ts). Both need the cluster key, so only members can do this. */
import { HearsayError } from '../../crdts/error.ts';
import { hex } from '../protocol/terms.ts';
import type { ClusterKey } from './key.ts';
import { nodePrimitives } from './node-primitives.ts';
import { invalidToken, newClaims, parseToken, pskOf, Token, type TokenClaims } from './token.ts';

/** `expiresMs` is rounded up to a whole second. Throws `InvalidToken` for invalid claims. */
export function createToken(key: ClusterKey, wanted: Omit<TokenClaims, 'id'>, id: string = randomId()): Token {
  const [claims, bytes] = newClaims({ ...wanted, id });
  return new Token(claims, bytes, secretOf(key, bytes));
}

/** Returns the secret pre-shared key for a handshake with a leaf that presents these claims, valid or not. */
export const pskOfClaims = (key: ClusterKey, claimBytes: Uint8Array): Uint8Array =>
  pskOf(nodePrimitives, secretOf(key, claimBytes));

/** The inputs for checking revocation and expiry. */
export interface TokenCheck {
  readonly isRevoked: (id: string) => boolean;
  /** Wall-clock time. */
  readonly nowMs: number;
}

/** Verifies a bearer token, as sent in an HTTP request. Throws `InvalidToken`, `TokenExpired`, `TokenRevoked`. */
export function verifyToken(text: string, key: ClusterKey, check: TokenCheck): TokenClaims {
  const token = parseToken(text);
  if (!token.hasSecret(nodePrimitives, secretOf(key, token.claimBytes))) {
    throw invalidToken('it was not created with the key of this cluster');
  }
  const refusal = refusalOf(token.claims, check);
  if (refusal !== undefined) throw refusal;
  return token.claims;
}

/** Returns a `TokenRevoked` or `TokenExpired` error for an authentic token, or undefined if it is still valid. */
export function refusalOf(
  { id, expiresMs }: Pick<TokenClaims, 'id' | 'expiresMs'>,
  { isRevoked, nowMs }: TokenCheck,
): HearsayError | undefined {
  if (isRevoked(id)) return new HearsayError('TokenRevoked', `Token ${id} was revoked. Get a new one.`, { id });
  if (expiresMs === null || nowMs < expiresMs) return undefined;
  const when = new Date(expiresMs).toISOString();
  return new HearsayError('TokenExpired', `Token ${id} expired at ${when}. Get a new one.`, {
    id,
    expiresMs,
  });
}

const secretOf = (key: ClusterKey, claimBytes: Uint8Array): Uint8Array => nodePrimitives.hmac(key.tokenKey, claimBytes);

const randomId = (): string => hex(nodePrimitives.randomBytes(8));
