/**
 * The app's own backend, which signs users in and gives them tokens. It stands in for a real one: it asks for no
 * password, gives the admin role to whoever signs in as "admin", lets anybody remove anybody from the team, and forgets
 * everything when it stops.
 */
import type { Store } from 'hearsay';
import type { Connect, Plugin } from 'vite';
import { prefixOf, TEAM } from './src/schema.ts';

const TOKEN_MS = Number(process.env['TOKEN_MS'] ?? 3_600_000);

export function backend(node: Promise<Store>): Plugin {
  const sessions = new Map<string, string>();
  const removed = new Set<string>();

  /** Returns the status and the body. */
  async function answer(url: URL, session: string, setSession: (id: string) => void): Promise<[number, string]> {
    const named = url.searchParams.get('user') ?? '';
    // A slash would let one user's prefix cover another's.
    const isName = /^[a-z0-9]{1,20}$/.test(named);
    if (url.pathname === '/sign-in') {
      if (!isName) return [400, 'A name is 1 to 20 small letters or digits.'];
      const id = crypto.randomUUID();
      sessions.set(id, named);
      setSession(id);
      return [200, ''];
    }
    const user = sessions.get(session);
    if (user === undefined) return [401, 'Sign in first.'];
    const store = await node;
    if (url.pathname === '/token') {
      const write = removed.has(user) ? [prefixOf(user)] : [prefixOf(user), TEAM];
      const claims = { role: user === 'admin' ? 'admin' : 'member' };
      return [200, await store.issueToken({ user, write, claims, ttlMs: TOKEN_MS, quotaBytes: 1_000_000 })];
    }
    if (url.pathname === '/sign-out') sessions.delete(session);
    else if (url.pathname === '/remove' && isName) {
      // In this order, so that the user's next token lacks the team.
      removed.add(named);
      await store.revokeUser(named);
    } else return [400, 'Unknown request.'];
    return [200, ''];
  }

  const handle: Connect.NextHandleFunction = (request, response, next) => {
    if (request.method !== 'POST') return next();
    const session = /\bsession=([\w-]+)/.exec(request.headers.cookie ?? '')?.[1] ?? '';
    const setSession = (id: string): void =>
      void response.setHeader('set-cookie', `session=${id}; HttpOnly; SameSite=Strict`);
    answer(new URL(request.url ?? '', 'http://backend'), session, setSession).then(
      ([status, body]) => void response.writeHead(status, { 'content-type': 'text/plain' }).end(body),
      next,
    );
  };
  return {
    name: 'backend',
    configureServer: ({ middlewares }) => void middlewares.use('/api', handle),
    configurePreviewServer: ({ middlewares }) => void middlewares.use('/api', handle),
  };
}
