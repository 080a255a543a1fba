/**
 * Signing in by link, for a site without a provider. A device keeps a user token, and renews it while it is in use.
 *
 * The token's claim `link` says what it is for. A `user` may renew it. A `guest` holds an invitation, and may only sign up.
 * The first such token comes from the operator (invite.js). A provider's user has no such claim, and so cannot get a token
 * that would outlast their account.
 */
import { randomUUID } from 'node:crypto';
import { type FunctionCall, HearsayError, type Store } from 'hearsay';
import { QUOTA_BYTES } from '../src/schema.ts';
import { INVITATION_MS, functions as teamFunctions } from './teams.ts';

/** The longest life of a user token. A device that stays away for longer needs a new link. */
const SESSION_MS = 30 * 24 * 3_600_000;
const DEVICE_LINK_MS = 10 * 60_000;

type Claims = FunctionCall['claims'];

export const isGuest = (claims: Claims): boolean => claims['link'] === 'guest';

export const functions = {
  /** Exchanges the token of a sign-in link, or of a device, for one with a full life. */
  async renew(store: Store, { user, claims }: FunctionCall) {
    requireLink(claims, 'user');
    return { user, token: await tokenOf(store, user, 'user', SESSION_MS) };
  },

  /** Returns the token of a link that signs the caller in on another device. */
  async deviceToken(store: Store, { user, claims }: FunctionCall) {
    requireLink(claims, 'user');
    return tokenOf(store, user, 'user', DEVICE_LINK_MS);
  },

  /** Returns a token to send with an invitation, because only the holder of a token can call a function. */
  async guestToken(store: Store, { claims }: FunctionCall) {
    requireLink(claims, 'user');
    return tokenOf(store, `guest-${randomUUID()}`, 'guest', INVITATION_MS);
  },

  /** Uses an invitation up for a new user. The id is new too, so the link's author cannot act as that user. */
  async signUp(store: Store, call: FunctionCall) {
    requireLink(call.claims, 'guest');
    const user = randomUUID();
    await teamFunctions.join(store, { ...call, user });
    return { user, token: await tokenOf(store, user, 'user', SESSION_MS) };
  },
};

const tokenOf = (store: Store, user: string, link: 'user' | 'guest', ttlMs: number) =>
  store.issueToken({ user, ttlMs, claims: { link }, quotaBytes: QUOTA_BYTES });

function requireLink(claims: Claims, link: 'user' | 'guest') {
  if (claims['link'] !== link) throw new HearsayError('NotPermitted', 'This needs a sign-in by link.');
}
