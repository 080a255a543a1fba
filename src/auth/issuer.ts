/**
 * What members do with tokens (token.ts), and nobody else can, since it takes the cluster key: to make them, and to tell
 * whether one that is shown is good.
 */
import { HearsayError } from '../../crdts/error.ts';
import { hex } from '../protocol/terms.ts';
import type { ClusterKey } from './key.ts';
import { nodePrimitives } from './node-primitives.ts';
import { invalidToken, newClaims, parseToken, pskOf, Token, type TokenClaims } from './token.ts';

/** `expiresMs` is rounded up to a second. Throws `InvalidToken` for claims that no token can have. */
export function createToken(key: ClusterKey, wanted: Omit<TokenClaims, 'id'>, id: string = randomId()): Token {
  const [claims, bytes] = newClaims({ ...wanted, id });
  return new Token(claims, bytes, secretOf(key, bytes));
}

/** What a member mixes into a handshake with whoever shows these claims; they need not be valid. Secret. */
export const pskOfClaims = (key: ClusterKey, claimBytes: Uint8Array): Uint8Array =>
  pskOf(nodePrimitives, secretOf(key, claimBytes));

/** What decides, beside the secret, whether a token is taken. */
export interface TokenCheck {
  readonly isRevoked: (id: string) => boolean;
  /** Wall time. */
  readonly nowMs: number;
}

/** For a bearer of the text itself, as in an HTTP request. Throws `InvalidToken`, `TokenExpired` and `TokenRevoked`. */
export function verifyToken(text: string, key: ClusterKey, check: TokenCheck): TokenClaims {
  const token = parseToken(text);
  if (!token.hasSecret(nodePrimitives, secretOf(key, token.claimBytes))) {
    throw invalidToken('it was not made with the key of this cluster');
  }
  const refusal = refusalOf(token.claims, check);
  if (refusal !== undefined) throw refusal;
  return token.claims;
}

/** Why a token that was proven is not taken: `TokenRevoked` or `TokenExpired`; undefined: it is taken. */
export function refusalOf(
  { id, expiresMs }: Pick<TokenClaims, 'id' | 'expiresMs'>,
  { isRevoked, nowMs }: TokenCheck,
): HearsayError | undefined {
  if (isRevoked(id)) return new HearsayError('TokenRevoked', `the token ${id} was revoked: ask for a new one`, { id });
  if (expiresMs === null || nowMs < expiresMs) return undefined;
  const when = new Date(expiresMs).toISOString();
  return new HearsayError('TokenExpired', `the token ${id} has expired at ${when}: ask for a new one`, {
    id,
    expiresMs,
  });
}

const secretOf = (key: ClusterKey, claimBytes: Uint8Array): Uint8Array => nodePrimitives.hmac(key.tokenKey, claimBytes);

const randomId = (): string => hex(nodePrimitives.randomBytes(8));
