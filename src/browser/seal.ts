/** Link encryption (transport/seal.ts) for browsers. A page only dials, and authenticates with a token. */
import type { DialOnce } from '../transport/contract.ts';
import * as dialer from '../transport/seal-dialer.ts';
import type { SealSelf } from '../transport/seal-dialer.ts';
import { parseToken, type Token } from '../auth/token.ts';
import { check } from '../node/checks.ts';
import { browserPrimitives } from './primitives.ts';

/** Wraps `dial` for a `Mesh`, so that each connection authenticates with `token` and is encrypted. */
export const sealedDial = (dial: DialOnce, token: Token, self: () => SealSelf): ReturnType<typeof dialer.sealedDial> =>
  dialer.sealedDial(dial, { primitives: browserPrimitives, credentials: { kind: 'leaf', token }, self });

/** Parses the `token` option. Throws `InvalidOption` or `InvalidToken`. */
export function tokenOf(text: unknown): Token {
  check('token', '(hidden)', typeof text === 'string', 'a token');
  return parseToken(text as string);
}
