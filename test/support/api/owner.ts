/**
 * A test owns the nodes that it starts. setup.ts makes `ownerFetch` the global `fetch`, so that a test can prepare and inspect a
 * node that has a key without creating a token. A test of who gets in uses `strangerFetch`. Child processes and browsers get no help.
 */
import { findOwner } from '../../../src/platform/auth/owner.ts';

const ORIGINAL = Symbol.for('hearsay.test.fetch');

/** The real `fetch`. This module can be loaded several times in one process. */
export const strangerFetch: typeof fetch = ((globalThis as { [ORIGINAL]?: typeof fetch })[ORIGINAL] ??= fetch);

/** With one of these headers, a request stands for a token's holder, a web page or a proxy's visitor. */
const OF_OTHERS = /^(authorization|origin|sec-fetch-site|forwarded|x-forwarded-for|x-real-ip|via)$/i;

export const isOfOwner = (headers: object = {}): boolean => !Object.keys(headers).some((name) => OF_OTHERS.test(name));

/** Returns undefined if the node has no key. */
export const ownerTokenAt = async (url: string | URL): Promise<string | undefined> => (await findOwner(url))?.token;

export async function ownerHeaders(url: string | URL): Promise<{ authorization?: string }> {
  const token = await ownerTokenAt(url);
  return token === undefined ? {} : { authorization: `Bearer ${token}` };
}

/** A public route can refuse with 401 too. The response to HEAD has no body. */
const lacksToken = async (response: Response): Promise<boolean> =>
  response.status === 401 && /^$|"TokenRequired"/.test(await response.clone().text());

export const ownerFetch: typeof fetch = async (url, init = {}) => {
  const headers = Object.fromEntries(new Headers(init.headers));
  if (url instanceof Request || !isOfOwner(headers)) return strangerFetch(url, init);
  const isStream = typeof init.body === 'object' && init.body !== null && Symbol.asyncIterator in init.body;
  const first = isStream ? undefined : await strangerFetch(url, init);
  if (first !== undefined && !(await lacksToken(first))) return first;
  const owner = await ownerHeaders(url);
  if (first !== undefined && owner.authorization === undefined) return first;
  await first?.body?.cancel();
  return strangerFetch(url, { ...init, headers: { ...headers, ...owner } });
};
