/**
 * The sign-in of a site without a provider (server/links.ts). It takes a token from the address of the page:
 *
 *     #/sign-in/TOKEN             an existing user, or one whom the operator invites
 *     #/join/TEAM/SECRET/TOKEN    a new user, whom a team invites
 */
import { Client, ClientError } from 'hearsay/client';
import type { Auth, Session } from './types.ts';

const KEY = 'link-session';
const RENEW_AFTER_MS = 24 * 3_600_000;
const CHECK_MS = 3_600_000;

interface Issued {
  readonly user: string;
  readonly token: string;
}

const stored = (): (Session & Issued & { issuedMs: number }) | null => JSON.parse(localStorage.getItem(KEY) ?? 'null');
const keep = (name: string, issued: Issued) =>
  localStorage.setItem(KEY, JSON.stringify({ ...issued, name, issuedMs: Date.now() }));

const callWith = (token: string, name: 'renew' | 'signUp', input?: Record<string, string>) =>
  new Client(location.origin, { token }).call<Issued>(name, input);

const isSignInLink = () => location.hash.startsWith('#/sign-in/');
export const hasLink = (): boolean => isSignInLink() || /^#\/join(\/[^/]+){3}/.test(location.hash);

/** A link from “Add a device” has its user's name. */
export function nameInLink(): string | undefined {
  const name = isSignInLink() ? location.hash.split('/')[3] : undefined;
  return new URLSearchParams(`name=${name ?? ''}`).get('name')?.trim().slice(0, 40) || undefined;
}

async function redeem(name: string): Promise<Issued> {
  const [, screen, ...parts] = location.hash.split('/');
  try {
    if (screen === 'sign-in') return await callWith(parts[0], 'renew');
    return await callWith(parts[2], 'signUp', { team: parts[0], secret: parts[1], name });
  } catch (error) {
    if (!(error instanceof ClientError) || error.code === 'Unreachable') throw new Error('This needs a connection.');
    if (error.code.includes('Token')) throw new Error('This link has expired or is incomplete. Ask for a new one.');
    throw error;
  }
}

/** If the renewal fails, the old token serves on. The store asks for a sign-in once a member refuses it. */
async function getToken() {
  const session = stored();
  if (session !== null && Math.abs(Date.now() - session.issuedMs) > RENEW_AFTER_MS) {
    const issued = await callWith(session.token, 'renew').catch(console.warn);
    // The user may have signed out meanwhile.
    if (issued && stored()?.token === session.token) keep(session.name, issued);
  }
  return stored()?.token ?? null;
}

export function linkAuth(): Auth {
  // The store asks only shortly before its token expires, when the device may be asleep.
  setInterval(() => void getToken(), CHECK_MS);
  addEventListener('hashchange', () => isSignInLink() && stored() !== null && location.reload());
  return {
    async session() {
      const session = stored();
      return session === null || isSignInLink() ? null : { user: session.user, name: session.name };
    },
    async signIn(name) {
      const earlier = stored();
      if (earlier !== null && !isSignInLink())
        return alert(`Open a new sign-in link in this browser. The site's operator needs your id: ${earlier.user}`);
      const issued = await redeem(name);
      // The earlier user may have no other way back in.
      if (earlier !== null && earlier.user !== issued.user)
        throw new Error(`This link is for another user. ${earlier.name} must sign out here first.`);
      keep(name, issued);
      history.replaceState(null, '', isSignInLink() ? '/' : `/#/teams/${location.hash.split('/')[2]}`);
      location.reload();
    },
    async signOut() {
      localStorage.removeItem(KEY);
      location.replace('/');
    },
    getToken,
  };
}
