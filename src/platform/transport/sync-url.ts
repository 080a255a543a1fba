import { HearsayError } from '../../../crdts/errors/error.ts';
import { SYNC_PATH } from './contract.ts';

/**
 * Returns the WebSocket URLs to try, in order, for `http://host:port` or `ws://host:port`, or their TLS forms. Throws
 * `InvalidUrl`.
 *
 * A path in the address is ambiguous. It may be a prefix under which a proxy publishes the node, so that `SYNC_PATH`
 * must be appended, or it may be the WebSocket endpoint itself. Both are tried, the likelier one first: the prefix for
 * `http`, the endpoint for `ws`. A path that already ends in `SYNC_PATH` is always the endpoint.
 */
export function syncUrls(text: string): string[] {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  const protocol = url === undefined ? undefined : PROTOCOLS[url.protocol];
  if (url === undefined || protocol === undefined || url.host === '') {
    const how = 'Use http://host:port or ws://host:port.';
    throw new HearsayError('InvalidUrl', `Invalid node address ${JSON.stringify(text)}. ${how}`, { url: text });
  }
  const { pathname } = url;
  const at = (path: string): string => `${protocol}//${url.host}${path}${url.search}`;
  if (pathname.endsWith(SYNC_PATH)) return [at(pathname)];
  const prefixed = at(pathname.replace(/\/$/, '') + SYNC_PATH);
  if (pathname === '/') return [prefixed];
  return url.protocol === protocol ? [at(pathname), prefixed] : [prefixed, at(pathname)];
}

/** The first of `syncUrls`. */
export const syncUrl = (text: string): string => syncUrls(text)[0] as string;

const PROTOCOLS: Readonly<Record<string, string>> = { 'http:': 'ws:', 'https:': 'wss:', 'ws:': 'ws:', 'wss:': 'wss:' };
