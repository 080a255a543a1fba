/**
 * The option `devSignIn`: `POST /dev/token?user=ann` answers with a token for that user, and asks for no password.
 *
 * Only Vite's development server has the route. Its tokens are signed with a key that is generated for the development
 * node, so they are worthless in any other cluster.
 */
import type { IncomingMessage } from 'node:http';
import type { Connect, ViteDevServer } from 'vite';
import { hasCode } from '../../../crdts/errors/error.ts';
import { isForeignPage } from '../../api/http/server/browsers.ts';
import { isAllowedHost } from './allowed-hosts.ts';
import { type Invitation, NOT_INVITED } from './invitation.ts';
import type { Store, IssueOptions } from '../../index.ts';

/** The rights of each user, as for `issueToken`. `true` stands for `{ write: [''] }`. */
export type DevSignIn = true | Omit<IssueOptions, 'user'> | ((user: string) => Omit<IssueOptions, 'user'>);

const TOKEN_PATH = '/dev/token';

export function tokenRoute(
  { config }: ViteDevServer,
  signIn: DevSignIn,
  invitation: Invitation,
  storeOf: () => Promise<Store | undefined>,
): Connect.NextHandleFunction {
  async function answer(request: IncomingMessage): Promise<[status: number, text: string]> {
    if (!isAllowedHost(request, config.server.allowedHosts) || isForeignPage(request, true))
      return [403, 'Only the pages of this development server may sign in.'];
    const user = new URLSearchParams(request.url?.slice(TOKEN_PATH.length)).get('user');
    if (request.method !== 'POST' || !user) return [400, `Use POST ${TOKEN_PATH}?user=NAME.`];
    const store = await storeOf();
    if (store === undefined) return [503, "The node is not running. See Vite's terminal."];
    if (!invitation.admits(request)) return [403, NOT_INVITED];
    try {
      return [200, await store.issueToken({ ...rightsOf(signIn, user), user })];
    } catch (error) {
      config.logger.error(`hearsay: devSignIn issued no token. ${String(error)}`);
      return [hasCode(error, ['InvalidToken']) ? 400 : 500, String(error)];
    }
  }
  return (request, response, next) => {
    if (request.url?.split('?', 1)[0] !== TOKEN_PATH) return next();
    const headers = { 'content-type': 'text/plain; charset=utf-8', 'cache-control': 'no-store' };
    answer(request).then(([status, text]) => void response.writeHead(status, headers).end(text), next);
  };
}

function rightsOf(signIn: DevSignIn, user: string): Omit<IssueOptions, 'user'> {
  if (signIn === true) return { write: [''] };
  return typeof signIn === 'function' ? signIn(user) : signIn;
}
