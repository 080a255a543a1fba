/**
 * The sign-in of a site without a provider (server/links.ts). It takes a link from the address of the page:
 *
 *     #/sign-in/TOKEN/NAME        an existing user, or one whom the operator invites
 *     #/join/TEAM/SECRET/TOKEN    a new user, whom a team invites
 *
 * The link leaves the address bar and the tab's history at once. It waits in `sessionStorage`, so it survives a reload.
 */
import { Client, ClientError } from 'hearsay/client';
import type { Auth, Session } from './types.ts';

const SESSION = 'link-session';
const LINK = 'link';
/** All tabs share it, so the user can also retry by opening the link again. */
const ATTEMPT = 'link-attempt';
const RENEW_AFTER_MS = 24 * 3_600_000;
const CHECK_MS = 3_600_000;

interface Issued {
  readonly user: string;
  readonly token: string;
}

const storedSession = (): (Session & Issued & { issuedMs: number }) | null =>
  JSON.parse(localStorage.getItem(SESSION) ?? 'null');
const keep = (name: string, issued: Issued) =>
  localStorage.setItem(SESSION, JSON.stringify({ ...issued, name, issuedMs: Date.now() }));

const callWith = (token: string, name: 'renew' | 'signIn' | 'signUp', input?: Record<string, string>) =>
  new Client(location.origin, { token }).call<Issued>(name, input);

const isSignInLink = (link: string) => link.startsWith('#/sign-in/');
const isInvitation = (link: string) => /^#\/join(\/[^/]+){3}/.test(link);

/** The link that this tab has opened and not used yet, or ''. */
export const pendingLink = () => sessionStorage.getItem(LINK) ?? '';

/** Returns whether the address had a link. A user who is signed in accepts an invitation in the app instead. */
function takeLink() {
  const { hash } = location;
  if (!isSignInLink(hash) && !(isInvitation(hash) && storedSession() === null)) return false;
  sessionStorage.setItem(LINK, hash);
  history.replaceState(null, '', '/');
  return true;
}

/** Forgets the pending link, and loads the app. */
export function leaveLink(address = '/') {
  sessionStorage.removeItem(LINK);
  history.replaceState(null, '', address);
  location.reload();
}

/** A link from “Add a device” has its user's name. */
export function nameIn(link: string): string | undefined {
  const name = isSignInLink(link) ? link.split('/')[3] : undefined;
  return new URLSearchParams(`name=${name ?? ''}`).get('name')?.trim().slice(0, 40) || undefined;
}

async function redeem(link: string, name: string): Promise<Issued> {
  const parts = link.split('/').slice(2);
  const attempt = localStorage.getItem(ATTEMPT) ?? crypto.randomUUID();
  localStorage.setItem(ATTEMPT, attempt);
  // An earlier user may have unsent work here, and no other way back in.
  const expected = storedSession()?.user;
  try {
    if (isSignInLink(link)) return await callWith(parts[0], 'signIn', { attempt, ...(expected && { expected }) });
    return await callWith(parts[2], 'signUp', { attempt, team: parts[0], secret: parts[1], name });
  } catch (error) {
    const code = error instanceof ClientError ? error.code : '';
    if (code.includes('Token')) throw new Error('This link has expired or is incomplete. Ask for a new one.');
    if (code === 'NotPermitted' || code === 'InvalidRequest') throw error;
    throw new Error('The server did not answer. Check your connection, and try again.');
  }
}

/** If the renewal fails, the old token serves on. The store asks for a sign-in once a member refuses it. */
async function getToken() {
  const session = storedSession();
  if (session !== null && Math.abs(Date.now() - session.issuedMs) > RENEW_AFTER_MS) {
    const issued = await callWith(session.token, 'renew').catch(console.warn);
    // The user may have signed out meanwhile.
    if (issued && storedSession()?.token === session.token) keep(session.name, issued);
  }
  return storedSession()?.token ?? null;
}

export function linkAuth(): Auth {
  // The store asks only shortly before its token expires, when the device may be asleep.
  setInterval(() => void getToken(), CHECK_MS);
  takeLink();
  addEventListener('hashchange', () => takeLink() && storedSession() !== null && location.reload());
  return {
    async session() {
      const session = storedSession();
      return session === null || pendingLink() !== '' ? null : { user: session.user, name: session.name };
    },
    async signIn(name) {
      const link = pendingLink();
      const isNewUser = isInvitation(link);
      // Somebody has signed in from another tab meanwhile, so the invitation is for them to accept.
      if (isNewUser && storedSession() !== null) return leaveLink(`/${link}`);
      keep(name, await redeem(link, name));
      localStorage.removeItem(ATTEMPT);
      leaveLink(isNewUser ? `/#/teams/${link.split('/')[2]}` : '/');
    },
    async signOut() {
      for (const key of [SESSION, ATTEMPT]) localStorage.removeItem(key);
      location.replace('/');
    },
    getToken,
  };
}
