/**
 * Pages of other origins that the node was told to serve (`--cors`): what their browsers want to be told before and after.
 * A page shows a token in each request; cookies and other credentials of the browser are never asked for.
 */
import type { IncomingMessage } from 'node:http';
import { originOf } from './browsers.ts';

/** What a page may send beside what every page may. */
const HEADERS_IN = 'authorization, content-type, hearsay-session, idempotency-key, last-event-id, x-request-id';
/** What a page may read of an answer beside what every page may. */
const HEADERS_OUT = 'allow, hearsay-session, hearsay-warning, retry-after, www-authenticate, x-request-id';

/** A browser remembers the answer to its question so long, s. */
const MAX_AGE_S = 600;

/** Headers of every answer. */
export function corsHeaders(request: IncomingMessage, origins: readonly string[]): Readonly<Record<string, string>> {
  const origin = originOf(request);
  if (origins.length === 0) return {};
  // A cache shall not give one page what was said to another.
  if (origin === undefined || !origins.includes(origin)) return { vary: 'origin' };
  return { vary: 'origin', 'access-control-allow-origin': origin, 'access-control-expose-headers': HEADERS_OUT };
}

/** What a browser asks before it lets a page send more than a form could; undefined when this is no such question, or not one to answer. */
export function preflightHeaders(
  request: IncomingMessage,
  origins: readonly string[],
): Readonly<Record<string, string>> | undefined {
  const { method, headers } = request;
  const isQuestion = method === 'OPTIONS' && headers['access-control-request-method'] !== undefined;
  if (!isQuestion || !origins.includes(originOf(request) ?? '')) return undefined;
  return {
    ...corsHeaders(request, origins),
    'access-control-allow-methods': 'GET, PUT, POST, DELETE',
    'access-control-allow-headers': HEADERS_IN,
    'access-control-max-age': String(MAX_AGE_S),
    // A page of the internet that asks a node on the local network: whoever named its origin meant that.
    ...(headers['access-control-request-private-network'] === 'true' && {
      'access-control-allow-private-network': 'true',
    }),
  };
}
