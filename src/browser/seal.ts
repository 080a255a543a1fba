/** The seal (transport/seal.ts) as a web page has it: it dials, and proves a token. */
import type { DialOnce } from '../transport/contract.ts';
import * as dialer from '../transport/seal-dialer.ts';
import type { SealSelf } from '../transport/seal-dialer.ts';
import { parseToken, type Token } from '../auth/token.ts';
import { check } from '../node/checks.ts';
import { browserPrimitives } from './primitives.ts';

/** `dial`, and then the proof of `token`: what a `Mesh` dials with. What it opens are sealed connections. */
export const sealedDial = (dial: DialOnce, token: Token, self: () => SealSelf): ReturnType<typeof dialer.sealedDial> =>
  dialer.sealedDial(dial, { primitives: browserPrimitives, credentials: { kind: 'leaf', token }, self });

/** Throws `InvalidOption`, `InvalidToken`. */
export function tokenOf(text: unknown): Token {
  check('token', '(hidden)', typeof text === 'string', 'a token');
  return parseToken(text as string);
}
