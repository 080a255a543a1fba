/**
 * Vite's rule for host names that are safe from DNS rebinding (`server.allowedHosts`). Vite applies it to the files
 * that it serves, but not to a plugin's WebSockets, and does not export it.
 *
 * One difference: `allowedHosts: true` adds no names. It would let any site read and write the data of a node without
 * a key.
 */
import type { IncomingMessage } from 'node:http';
import { isIP } from 'node:net';
import { isEncrypted } from '../../api/http/server/browsers.ts';

/** An entry of `allowed` that starts with a dot also matches its subdomains. */
export function isAllowedHost(request: IncomingMessage, allowed: readonly string[] | true = []): boolean {
  // A browser checks the name against the server's certificate.
  if (isEncrypted(request)) return true;
  const name = (request.headers.host ?? '').replace(/:\d+$/, '');
  if (isIP(name.replace(/^\[(.*)\]$/, '$1')) !== 0) return true;
  return ['.localhost', ...(allowed === true ? [] : allowed)].some((entry) =>
    entry.startsWith('.') ? `.${name}`.endsWith(entry) : name === entry,
  );
}
