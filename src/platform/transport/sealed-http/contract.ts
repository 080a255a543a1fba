/**
 * *Sealed HTTP*: HTTP/1.1 inside the encrypted connection that leaves have (../seal.ts). Our own clients use it where plain
 * HTTP would show a token and data to the network.
 *
 *     fetch.ts ─▶ pool.ts ─▶ tunnel.ts ══ sealed WebSocket ══ tunnel.ts ─▶ src/api/http/server/sealed.ts ─▶ the HTTP server
 *
 * A *tunnel* stands for one TCP connection, so it carries one request at a time. Routes, limits, timeouts and aborts are
 * therefore those of HTTP. The handshake only shows that both ends know the token's secret. Each request then has the token in
 * its header, and the API checks it as usual.
 *
 * A request that exchanges a JWT for a token has none to prove. Its tunnel is *anonymous*: it hides the
 * request from those who listen, but not from an attacker who poses as the node.
 *
 * Invariant: a client that cannot open a tunnel fails. It never falls back to clear text.
 */

/** Where a node accepts tunnels. */
export const SEALED_PATH = '/v1/sealed';

/** The query of an anonymous tunnel. */
export const ANONYMOUS_QUERY = '?anonymous';

/** Whether plain requests to this URL may be read on the network. A host name other than `localhost` may lead anywhere. */
export function isExposed(url: string | URL): boolean {
  const { protocol, hostname } = new URL(url);
  return protocol === 'http:' && !/^(localhost|127(\.\d+){3}|\[::1\])$/.test(hostname);
}
