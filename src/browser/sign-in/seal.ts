/**
 * What only a page with a token needs: link encryption (transport/seal.ts), invitations, renewal and signing out. It is one file in
 * the build, so a page that has opened its store can sign out while offline.
 */
import type { DialOnce } from '../../platform/transport/contract.ts';
import * as dialer from '../../platform/transport/seal-dialer.ts';
import type { SealSelf } from '../../platform/transport/seal-dialer.ts';
import { parseToken, type Token } from '../../platform/auth/token.ts';
import { check } from '../../platform/system/checks.ts';
import { portablePrimitives } from '../../platform/auth/portable-primitives.ts';

export { SignIn, userToOpen } from '../../runtime/leaves/sign-in.ts';
export { checkAllSent, checkReturned, destroyStore } from '../../api/store/destroying.ts';
export { destroyPage, guardViews } from '../storage/erase.ts';
export { invitedToken } from './invitation.ts';
export { portablePrimitives };
export { TokenRelay } from './token-relay.ts';

/** Wraps `dial` for a `Mesh`, so that each connection authenticates with `token` and is encrypted. */
export const sealedDial = (dial: DialOnce, token: Token, self: () => SealSelf): ReturnType<typeof dialer.sealedDial> =>
  dialer.sealedDial(dial, { primitives: portablePrimitives, credentials: { kind: 'leaf', token }, self });

/** Parses the `token` option. Throws `InvalidOption` or `InvalidToken`. */
export function tokenOf(text: unknown): Token {
  check('token', '(hidden)', typeof text === 'string', 'a token or a function');
  return parseToken(text as string);
}
