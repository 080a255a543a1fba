/**
 * Signing in by link, for a site without a provider. A device keeps a user token, and renews it while it is in use.
 *
 * The token's claim `link` says what it is for:
 *
 *     user       a signed-in device, which may renew it
 *     sign-in    a link from the operator (invite.js) or from “Add a device”, which may only call `signIn`
 *     guest      an invitation, which may only call `signUp`
 *
 * A provider's user has no such claim, and so cannot get a token that would outlast their account.
 *
 * A link works for one browser. That browser sends a random `attempt` with it, and keeps it until it has the reply. So it
 * can try again after a lost reply, and the link is useless to anybody who finds it later.
 */
import { randomUUID } from 'node:crypto';
import { type FunctionCall, HearsayError, type Store } from 'hearsay';
import * as z from 'zod';
import { QUOTA_BYTES } from '../src/schema.ts';
import { QUORUM } from './roles.ts';
import { INVITATION_MS, parse, functions as teamFunctions, uuidOf } from './teams.ts';

/** The longest life of a user token. A device that stays away for longer needs a new link. */
const SESSION_MS = 30 * 24 * 3_600_000;
const DEVICE_LINK_MS = 10 * 60_000;

type Claims = FunctionCall['claims'];
type Link = 'user' | 'sign-in' | 'guest';

/** Returns the only function that the token of a link may call, or undefined for the token of a signed-in user. */
export const onlyFunctionOf = ({ link }: Claims) =>
  link === 'sign-in' ? 'signIn' : link === 'guest' ? 'signUp' : undefined;

export const functions = {
  /** Uses a sign-in link up. `expected` is the user whose data the browser holds, if any. */
  async signIn(store: Store, { user, claims, input }: FunctionCall) {
    requireLink(claims, 'sign-in');
    const { attempt, expected = user } = parse({ attempt: z.uuid(), expected: z.string().optional() }, input);
    // This comes first, so that the link still works for its own user.
    if (expected !== user)
      throw new HearsayError('NotPermitted', 'This link is for another user. Sign out here first.');
    if (!(await claim(store, claims, attempt)))
      throw new HearsayError('NotPermitted', 'This link has expired or was used. Ask for a new one.');
    return sessionOf(store, user);
  },

  /** Uses an invitation up for a new user. Their id follows from `attempt`, so the link's author cannot act as them. */
  async signUp(store: Store, call: FunctionCall) {
    requireLink(call.claims, 'guest');
    const { attempt } = parse({ attempt: z.uuid() }, call.input);
    const user = uuidOf(call.user, attempt);
    await teamFunctions.join(store, { ...call, user });
    return sessionOf(store, user);
  },

  /** Exchanges the token of a device for one with a full life. */
  async renew(store: Store, { user, claims }: FunctionCall) {
    requireLink(claims, 'user');
    return sessionOf(store, user);
  },

  /** Returns the token of a link that signs the caller in on another device. */
  async deviceToken(store: Store, { user, claims }: FunctionCall) {
    requireLink(claims, 'user');
    const link = { link: 'sign-in', id: randomUUID(), issuedMs: Date.now() };
    return store.issueToken({ user, ttlMs: DEVICE_LINK_MS, claims: link });
  },

  /** Returns a token to send with an invitation, because only the holder of a token can call a function. */
  async guestToken(store: Store, { claims }: FunctionCall) {
    requireLink(claims, 'user');
    return store.issueToken({ user: `guest-${randomUUID()}`, ttlMs: INVITATION_MS, claims: { link: 'guest' } });
  },
};

/** Returns false if another attempt has used the link. The record is in the default space, which no user can read. */
async function claim(store: Store, claims: Claims, attempt: string) {
  const { id, issuedMs } = parse({ id: z.uuid(), issuedMs: z.number() }, claims);
  // After a restore, an older link may have been used since the backup.
  if (issuedMs < (store.status().recovery?.openedAtMs ?? 0)) return false;
  const key = `links/${id}`;
  // The record outlasts every token. It has only a hash, so a backup does not let anybody repeat the attempt.
  const usedBy = store.with(QUORUM).set<string>(key);
  const mine = uuidOf(attempt);
  const isOnlyMine = async () => {
    await store.refresh(key, { r: 'quorum' });
    return [...usedBy.values()].every((each) => each === mine);
  };
  if (!(await isOnlyMine())) return false;
  // Two browsers may get this far at once. Quorums overlap, so at most one of them finds only its own attempt.
  await usedBy.add(mine, { ttlMs: SESSION_MS });
  return isOnlyMine();
}

async function sessionOf(store: Store, user: string) {
  const token = await store.issueToken({ user, ttlMs: SESSION_MS, claims: { link: 'user' }, quotaBytes: QUOTA_BYTES });
  return { user, token };
}

function requireLink(claims: Claims, link: Link) {
  if (claims['link'] !== link) throw new HearsayError('NotPermitted', 'This needs a sign-in by link.');
}
