/**
 * Lets an HTTP client act as the owner of a node on its machine (platform/auth/owner.ts). It looks for the token only
 * after a refusal, so a node without a key costs no extra request, and a long-running program outlasts a node's restart.
 */
import { findOwner, type Owner } from '../../platform/auth/owner.ts';
import type { Fetch } from '../client/fetch.ts';

/** The most origins whose tokens one wrapper remembers. */
const ORIGINS_MAX = 64;

/**
 * Wraps `fetch` for the option `fetch` of a `Client`. If a node on this machine asks for a token, and this account can
 * read the node's data directory, requests get the owner's rights, as those of the `hearsay` command do. The URL must
 * have `localhost` or an IP address. A request that has its own token is left alone. A watch with
 * `transport: 'websocket'` does not use `fetch`, and needs a token.
 *
 *     const client = new Client('http://127.0.0.1:7717', { fetch: asOwner(fetch) });
 */
export function asOwner(fetch: Fetch): Fetch {
  const owners = new Map<string, Owner | undefined>();
  return async (target, init) => {
    if (init.headers['authorization'] !== undefined) return fetch(target, init);
    const url = new URL(target);
    const find = async (): Promise<Owner | undefined> => {
      const owner = await findOwner(url, init.signal);
      if (owners.size >= ORIGINS_MAX) owners.clear();
      owners.set(url.origin, owner);
      return owner;
    };
    const send = (owner: Owner | undefined): ReturnType<Fetch> =>
      owner === undefined
        ? fetch(target, init)
        : fetch(owner.origin + url.pathname + url.search, {
            ...init,
            headers: { ...init.headers, authorization: `Bearer ${owner.token}` },
          });
    // A stream can be sent only once.
    if (typeof init.body === 'object') return send(await find());
    const known = owners.get(url.origin);
    const response = await send(known);
    if (response.status !== 401) return response;
    const found = await find();
    if (found?.token === known?.token) return response;
    // An unread response would keep its connection busy.
    for await (const _ of response.body ?? []) break;
    return send(found);
  };
}
