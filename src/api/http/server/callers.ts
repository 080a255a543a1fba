/**
 * Authenticates a request and checks its permissions.
 *
 *     the owner's token (owner-token.ts) ─▶ everything
 *     a token of this cluster            ─▶ the token's mode (read, write or admin), under its prefixes
 *     a page from another origin         ─▶ its token's rights, if the origin is allowed
 *     no token                           ─▶ public routes only
 *
 * With a cluster key, a caller's address grants nothing: other accounts and proxies use loopback too. A node without a
 * key cannot verify tokens. It listens only on loopback, and lets programs there do everything, unless they say that
 * they are a proxy. browsers.ts has the checks for web pages.
 */
import type { IncomingMessage } from 'node:http';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { refusalOf, type TokenCheck } from '../../../platform/auth/issuer.ts';
import type { TokenClaims } from '../../../platform/auth/token.ts';
import { mayRequest, prefixesOf, writableOf, writeRightsOf } from '../../../core/cluster/grants.ts';
import { grantIn } from '../../../core/cluster/space-grants.ts';
import type { Keyring } from '../../../runtime/keys/keyring.ts';
import { isOnThisMachine } from '../../../platform/auth/owner.ts';
import { isForeignPage, isOwnHost, isProxied, originOf } from './browsers.ts';
import type { OwnerToken } from './owner-token.ts';
import type { Query } from '../request.ts';
import { type Caller, type Needs, NEEDS, type Route } from '../route.ts';
import { coversKey, holdsAll } from '../../../core/cluster/prefixes.ts';
import { KEY_END } from '../../../../crdts/encoding/path.ts';

/** Verifies this cluster's tokens and knows which ones are revoked. */
export interface Authority {
  readonly keyring: Keyring;
  readonly isRevoked: TokenCheck['isRevoked'];
  readonly owner?: OwnerToken | undefined;
}

export interface Admission {
  /** Null if this node has no cluster key and so cannot verify tokens. */
  readonly authority: Authority | null;
  /** Page origins that may call the API with a token, in addition to the node's own. */
  readonly origins: readonly string[];
  /** Whether a member may have served a page of this origin. With a token, that page counts as the node's own. */
  readonly isOfCluster?: ((origin: string) => boolean) | undefined;
}

/** The caller with full permissions, such as the process that holds the store. */
export const OWNER: Caller = { mode: 'admin', prefixes: null, token: null };

/**
 * Identifies the caller. `bearer` is the token of a request that cannot send it in a header. Throws `TokenRequired`,
 * `TokenRefused`, `TokenExpired`, `TokenRevoked`, `ForeignHost`, `ForeignPage`.
 */
export function callerOf(
  request: IncomingMessage,
  { authority, origins, isOfCluster }: Admission,
  bearer = bearerOf(request),
): Caller {
  // A file page that is exempt from CORS, as in Electron, sends no `Origin`.
  const origin = originOf(request) ?? (request.headers['sec-fetch-site'] === 'cross-site' ? 'null' : undefined);
  const isPermitted = origin !== undefined && origins.includes(origin);
  // A proxy may rewrite Host. The browser then says that the page is the node's own, but not in every WebSocket request.
  const isOwnPage =
    bearer !== undefined &&
    (request.headers['sec-fetch-site'] === 'same-origin' || (origin !== undefined && isOfCluster?.(origin)));
  if (!isPermitted && !isOwnPage && isForeignPage(request, bearer !== undefined)) {
    throw new HearsayError('ForeignPage', 'The API rejects web pages from other sites. Allow the origin with --cors.');
  }
  if (bearer !== undefined) return callerWith(bearer, authority);
  if (authority !== null || isPermitted || !isOnThisMachine(request.socket) || isProxied(request)) {
    throw new HearsayError(
      'TokenRequired',
      'This request needs a token. Create one with "hearsay token create" and send the header "authorization: Bearer ht1_…".',
    );
  }
  if (!isOwnHost(request)) {
    throw new HearsayError(
      'ForeignHost',
      'Host name not allowed. Connect to localhost or to the IP address of the node.',
    );
  }
  return OWNER;
}

/** Throws `TokenRefused` if the header is present but contains no bearer token. */
function bearerOf({ headers: { authorization } }: IncomingMessage): string | undefined {
  if (authorization === undefined) return undefined;
  const token = /^Bearer +(\S+)$/i.exec(authorization)?.[1];
  if (token === undefined) throw refused('Expected the header "authorization: Bearer ht1_…".');
  return token;
}

function callerWith(text: string, authority: Authority | null): Caller {
  if (authority === null)
    throw refused('This node has no cluster key to verify it with. Connect from the same machine, without a token.');
  const { keyring, isRevoked, owner } = authority;
  if (owner?.matches(text)) return OWNER;
  try {
    return callerAs(keyring.verify(text, { isRevoked, nowMs: Date.now() }));
  } catch (error) {
    if (error instanceof HearsayError && error.code === 'InvalidToken') throw refused(error.message);
    throw error;
  }
}

export const callerAs = (token: TokenClaims): Caller => ({
  mode: token.mode,
  prefixes: prefixesOf(token),
  token,
});

export const coversSpace = ({ token }: Caller, space: string): boolean =>
  token === null || grantIn(token, space) !== null;

/**
 * Returns the caller's rights for a route and the space that it names, or undefined if the token does not cover that
 * space. Throws `NotPermitted` for a route of the default space if the token has no keys there.
 */
export function callerFor(caller: Caller, { scope, path }: Route, space: string | undefined): Caller | undefined {
  const { token } = caller;
  if (token === null) return caller;
  if (space !== undefined) {
    const grant = grantIn(token, space);
    return grant === null ? undefined : callerAs(grant);
  }
  if (token.prefixes.length > 0 || scope !== undefined || path === '/v1/rights' || path === '/v1/token-exchange')
    return caller;
  throw new HearsayError('NotPermitted', 'The token covers only named spaces. Use the routes under /v1/spaces/.');
}

const refused = (why: string): HearsayError => new HearsayError('TokenRefused', `The token was rejected. ${why}`);

/** Returns true if the caller's token has expired or been revoked. Used to end open streams. */
export const hasEnded = ({ token }: Caller, authority: Authority | null): boolean =>
  token !== null &&
  authority !== null &&
  refusalOf(token, { isRevoked: authority.isRevoked, nowMs: Date.now() }) !== undefined;

const rank = (needs: Needs): number => NEEDS.indexOf(needs);

/** Throws `NotPermitted` unless the caller's mode is sufficient for the route. */
export function checkMode({ mode }: Caller, { needs }: Pick<Route, 'needs'>): void {
  if (rank(mode) >= rank(needs)) return;
  const text = `The caller has mode ${mode}, but this request needs mode ${needs}.`;
  throw new HearsayError('NotPermitted', text, { mode, needs });
}

/**
 * Throws `NotPermitted` if the route's key or prefix is outside the prefixes that the caller may read or, for a route
 * that writes, outside those that it may write. Routes that take neither are not restricted.
 */
export function checkPrefix(caller: Caller, route: Route, part: string, query: Query): void {
  const { path, scope, needs, query: known } = route;
  if (caller.token === null || scope === 'spaces' || route.isUserExport) return;
  const isOfPrefix = known?.['prefix'] !== undefined;
  const key = path.endsWith('/{key}') ? part : isOfPrefix ? (query.text('prefix') ?? '') : undefined;
  if (key === undefined || (route.filtersKeys && mayRequest(caller.token, key))) return;
  checkKey(caller, key, needs === 'write', isOfPrefix && !(known?.['exact'] && query.flag('exact')));
}

/** Throws `NotPermitted` unless the caller's prefixes allow reading the key, or writing it. */
export function checkKey(caller: Caller, key: string, isWrite: boolean, isOfPrefix = false): void {
  const { token } = caller;
  if (token === null) return;
  const prefixes = isWrite ? writableOf(token) : (caller.prefixes ?? ['']);
  if (isOfPrefix ? holdsAll(prefixes, [key]) : coversKey(prefixes, key)) return;
  const quoted = (isExact: boolean): string =>
    prefixes
      .flatMap((each) => (each.endsWith(KEY_END) === isExact ? JSON.stringify(isExact ? each.slice(0, -1) : each) : []))
      .join(', ');
  const text = `The caller may ${isWrite ? 'write' : 'read'} only ${quoted(true) && `${quoted(true)} and `}keys that begin with ${quoted(false)}. Use such a ${isOfPrefix ? 'prefix' : 'key'}.`;
  throw new HearsayError('NotPermitted', text, { prefixes: isWrite ? writeRightsOf(token) : token.prefixes });
}

export const mayWrite = (caller: Caller, key: string): boolean =>
  mayRead(caller, key) && (caller.token === null || coversKey(writableOf(caller.token), key));

export const mayRead = ({ prefixes }: Caller, key: string): boolean => coversKey(prefixes, key);
