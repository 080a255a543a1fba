/**
 * Protects a node on this machine from web pages.
 *
 * A page from any site can make the visitor's browser connect to 127.0.0.1. There are three attacks:
 * - *Cross-site requests*: a form or `fetch` to http://127.0.0.1:7717. Browsers send the page's origin in `Origin` and
 *   its relation to the node in `Sec-Fetch-Site`. Other origins than the node's own are rejected, with the exceptions
 *   below. The API also requires the content type application/json, which a form cannot send.
 * - *WebSockets* to ws://127.0.0.1:7717 are not subject to CORS, so the upgrade checks `Origin` too.
 * - *DNS rebinding*: evil.example resolves to 127.0.0.1, so the browser treats the page as same-origin. The `Host`
 *   header still says evil.example, so only loopback names and the node's own address are accepted.
 *
 * A page that must prove a token or the cluster key may use any host name. It may also have an origin that the operator
 * has allowed, or that of another member. docs/reference/HTTP-DETAILS.md lists the allowed pages under "Origins".
 *
 * callers.ts applies these checks to requests of the API, and src/api/store/page-admission.ts to connections for sync.
 * Programs other than browsers send no `Origin`, and so pass the checks of the origin.
 */
import type { IncomingMessage } from 'node:http';
import { plainAddress } from '../../../platform/auth/owner.ts';

export const LOOPBACK_NAME = /^(localhost|127(?:\.\d{1,3}){3}|\[::1\])$/i;

/** Returns true if `Host` is safe from DNS rebinding: a loopback name, or the address that the client connected to. */
export function isOwnHost({ headers, socket }: IncomingMessage): boolean {
  const [, name = ''] = /^(.*?)(?::\d{1,5})?$/.exec(headers.host ?? '') ?? [];
  const own = plainAddress(socket.localAddress);
  return LOOPBACK_NAME.test(name) || (name !== '' && name === (own.includes(':') ? `[${own}]` : own));
}

/** Returns the origin of the page that made the request, or undefined if there is no `Origin` header. */
export const originOf = ({ headers }: IncomingMessage): string | undefined => headers.origin;

/** Headers by which a proxy marks a forwarded request. A page cannot add them to a WebSocket or a form. */
const PROXY_HEADERS = ['forwarded', 'x-forwarded-for', 'x-real-ip', 'via'] as const;

/**
 * Whether a proxy has forwarded the request. A proxy on this machine makes remote clients look local, so a node
 * without a key refuses such a request. Any program can send these headers, so they must never replace a token.
 */
export const isProxied = ({ headers }: { readonly headers: Readonly<Record<string, unknown>> }): boolean =>
  PROXY_HEADERS.some((name) => headers[name] !== undefined);

export const isEncrypted = ({ socket }: IncomingMessage): boolean =>
  (socket as { encrypted?: boolean }).encrypted === true;

/**
 * Returns true if the browser reports that a page from another origin made the request. An origin that matches `Host`
 * counts as the node's own, if `Host` passes `isOwnHost`. `isAnyHostSafe` skips that check. Set it if the request must
 * prove a token or key, which a DNS-rebinding page does not have.
 */
export function isForeignPage(request: IncomingMessage, isAnyHostSafe: boolean): boolean {
  const { origin, host, 'sec-fetch-site': site } = request.headers;
  // `none` means that the user made the request, as by typing the address. `same-site` includes other ports of this
  // host, so it counts as foreign.
  if (site !== undefined && site !== 'same-origin' && site !== 'none') return true;
  if (origin === undefined) return false;
  // A proxy that terminates TLS forwards the request of an https page in plain HTTP.
  const mayHaveTls = request.headers['x-forwarded-proto'] !== undefined || isProxied(request);
  if (isAnyHostSafe && mayHaveTls && origin === `https://${host}`) return false;
  const isSame = origin === `${isEncrypted(request) ? 'https' : 'http'}://${host}`;
  return !isSame || !(isAnyHostSafe || isOwnHost(request));
}

export interface Pages {
  /**
   * The origins that `--cors` allows, in addition to the one that matches `Host`. They count only with `hasKey`,
   * because an allowed page must still prove a token, and a node without a key cannot verify one.
   */
  readonly origins: readonly string[];
  /** Whether a member may have served a page of this origin (cluster-origins.ts). */
  readonly isOfCluster?: ((origin: string) => boolean) | undefined;
  /** True if every connection must first prove a token or the cluster key. */
  readonly hasKey: boolean;
}

/** Returns the reason why a page or program may not sync with this node, or undefined if it may. */
export function refusalOfUpgrade(
  request: IncomingMessage,
  { origins, isOfCluster, hasKey }: Pages,
): string | undefined {
  const origin = originOf(request);
  if (hasKey && origins.includes(origin ?? '')) return undefined;
  // Without a key, only loopback protects the data, and a proxy would let anyone join as a member.
  const isProtected = hasKey || (isOwnHost(request) && !isProxied(request));
  if (!isForeignPage(request, hasKey))
    return isProtected ? undefined : 'This node has no key, so it syncs only at localhost. Start it with --new.';
  // A page that another member has served may fail over to this node.
  if (origin !== undefined && isProtected && isOfCluster?.(origin)) return undefined;
  return `A web page from ${origin ?? 'another site'} may not connect to this node${hasKey ? '' : ', which has no key'}.`;
}
