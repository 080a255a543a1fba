/**
 * CORS headers and preflight responses for the origins allowed by `--cors`, and for the pages of other members. A page
 * sends a token with each request. Cookies and other browser credentials are never used.
 */
import type { IncomingMessage } from 'node:http';
import { originOf } from './browsers.ts';
import type { Admission } from './callers.ts';

/** Request headers that a page may send, beyond the CORS safelist. */
const HEADERS_IN =
  'authorization, content-type, hearsay-session, idempotency-key, if-match, if-none-match, if-range, last-event-id, range, x-request-id';
/** Response headers that a page may read, beyond the CORS safelist. */
const HEADERS_OUT =
  'accept-ranges, allow, content-disposition, content-range, etag, hearsay-session, retry-after, www-authenticate, x-request-id';

/** How long a browser may cache a preflight response, in seconds. */
const MAX_AGE_S = 600;

/** A node without a key cannot verify a token, so it allows no other origin. */
const isAllowed = (origin: string | undefined, { origins, authority, isOfCluster }: Admission): origin is string =>
  origin !== undefined && (origins.includes(origin) || (authority !== null && isOfCluster?.(origin) === true));

/** Returns the CORS headers for any response. */
export function corsHeaders(request: IncomingMessage, admission: Admission): Readonly<Record<string, string>> {
  const origin = originOf(request);
  // A cache must not serve one origin's response to another.
  if (!isAllowed(origin, admission)) return admission.origins.length === 0 ? {} : { vary: 'origin' };
  return { vary: 'origin', 'access-control-allow-origin': origin, 'access-control-expose-headers': HEADERS_OUT };
}

/** Returns the headers of a preflight response, or undefined unless this is a preflight from an allowed origin. */
export function preflightHeaders(
  request: IncomingMessage,
  admission: Admission,
): Readonly<Record<string, string>> | undefined {
  const { method, headers } = request;
  const isQuestion = method === 'OPTIONS' && headers['access-control-request-method'] !== undefined;
  if (!isQuestion || !isAllowed(originOf(request), admission)) return undefined;
  return {
    ...corsHeaders(request, admission),
    'access-control-allow-methods': 'GET, PUT, POST, DELETE',
    'access-control-allow-headers': HEADERS_IN,
    'access-control-max-age': String(MAX_AGE_S),
    // A public page is calling a node on a private network. The operator permitted that by allowing the origin.
    ...(headers['access-control-request-private-network'] === 'true' && {
      'access-control-allow-private-network': 'true',
    }),
  };
}
