/**
 * Who asks, and what that caller may do.
 *
 *     a program on this machine, without a token ─▶ everything
 *     anybody with a token of this cluster       ─▶ what the token says: read, write or admin, under its prefixes
 *     a page of another origin                   ─▶ the same, if the node was told to serve that origin; never without
 *     anybody else                               ─▶ nothing but what needs nobody in particular
 *
 * A token that is shown is always checked, also on this machine: so one can try what it may do. What a proxy passes on is
 * not of this machine, wherever the proxy is. What keeps the pages of browsers out is in browsers.ts.
 *
 * Known limit: without TLS a token can be read on its way, and used, by whoever is on it.
 */
import type { IncomingMessage } from 'node:http';
import { HearsayError } from '../../crdts/error.ts';
import { refusalOf, verifyToken } from '../auth/issuer.ts';
import type { ClusterKey } from '../auth/key.ts';
import { isForeignPage, isOnThisMachine, isOwnHost, originOf } from './browsers.ts';
import type { Query } from './request.ts';
import { type Caller, type Needs, NEEDS, type Route } from './route.ts';

/** What tells tokens of this cluster from others, and those that were revoked. */
export interface Authority {
  readonly key: ClusterKey;
  readonly isRevoked: (id: string) => boolean;
}

export interface Admission {
  /** null: this node has no cluster key, and can check no token. */
  readonly authority: Authority | null;
  /** Of the pages that may ask, with a token, beside those of this node. */
  readonly origins: readonly string[];
}

/** Who holds the store in its own process. */
export const OWNER: Caller = { mode: 'admin', prefixes: null, token: null };

/**
 * `bearer`: the token, for requests that cannot have it in a header. Throws `TokenRequired`, `TokenRefused`, `TokenExpired`,
 * `TokenRevoked`, `ForeignHost`, `ForeignPage`.
 */
export function callerOf(
  request: IncomingMessage,
  { authority, origins }: Admission,
  bearer = bearerOf(request),
): Caller {
  const isPermitted = origins.includes(originOf(request) ?? '');
  if (!isPermitted && isForeignPage(request, bearer !== undefined)) {
    throw new HearsayError('ForeignPage', 'the API does not answer to web pages of other sites: see --cors');
  }
  if (bearer !== undefined) return callerWith(bearer, authority);
  if (isPermitted || !isOnThisMachine(request) || isPassedOn(request)) {
    const text = 'only programs on the machine of the node need no token: send the header authorization: Bearer ht1_…';
    throw new HearsayError('TokenRequired', `${text} ("hearsay token create" makes one)`);
  }
  if (!isOwnHost(request)) {
    throw new HearsayError('ForeignHost', 'reach the API as localhost or by its address, not by another name');
  }
  return OWNER;
}

/** Throws `TokenRefused` for a header that is there and has no token. */
function bearerOf({ headers: { authorization } }: IncomingMessage): string | undefined {
  if (authorization === undefined) return undefined;
  const token = /^Bearer +(\S+)$/i.exec(authorization)?.[1];
  if (token === undefined) throw refused('the header is to be authorization: Bearer ht1_…');
  return token;
}

function callerWith(text: string, authority: Authority | null): Caller {
  if (authority === null) throw refused('this node has no cluster key, and can check none: on its machine, send none');
  const { key, isRevoked } = authority;
  try {
    const { id, mode, prefixes, expiresMs } = verifyToken(text, key, { isRevoked, nowMs: Date.now() });
    return { mode, prefixes: prefixes.includes('') ? null : prefixes, token: { id, expiresMs } };
  } catch (error) {
    if (error instanceof HearsayError && error.code === 'InvalidToken') throw refused(error.message);
    throw error;
  }
}

const refused = (why: string): HearsayError =>
  new HearsayError('TokenRefused', `the token of this request is not taken: ${why}`);

/** A proxy on this machine says by these that the request is somebody else's. */
const PASSED_ON = ['forwarded', 'x-forwarded-for', 'x-real-ip', 'via'] as const;

const isPassedOn = ({ headers }: IncomingMessage): boolean => PASSED_ON.some((name) => headers[name] !== undefined);

/** A token is not taken any more, in the middle of a stream. */
export const hasEnded = ({ token }: Caller, authority: Authority | null): boolean =>
  token !== null &&
  authority !== null &&
  refusalOf(token, { isRevoked: authority.isRevoked, nowMs: Date.now() }) !== undefined;

const rank = (needs: Needs): number => NEEDS.indexOf(needs);

/** Whether the caller may ask this route at all. Throws `NotPermitted`. */
export function checkMode({ mode }: Caller, { needs }: Route): void {
  if (rank(mode) >= rank(needs)) return;
  const text = `the token is for mode ${mode}, and this needs one for ${needs}`;
  throw new HearsayError('NotPermitted', text, { mode, needs });
}

/**
 * Where a route is about one key, or about those under a prefix: whether the caller may touch them. What is about no key
 * is for everybody who may ask it. Throws `NotPermitted`.
 */
export function checkPrefix({ prefixes }: Caller, { path, query: known }: Route, part: string, query: Query): void {
  if (prefixes === null) return;
  const isOfPrefix = known?.['prefix'] !== undefined;
  const key = path.endsWith('/{key}') ? part : isOfPrefix ? (query.text('prefix') ?? '') : undefined;
  if (key === undefined || prefixes.some((prefix) => key.startsWith(prefix))) return;
  const text = `the token is for keys that begin with ${prefixes.map((prefix) => JSON.stringify(prefix)).join(', ')}: name such a ${isOfPrefix ? 'prefix' : 'key'}`;
  throw new HearsayError('NotPermitted', text, { prefixes });
}
