/**
 * A leaf's side of sign-in with a provider: sends the JWT to a member, and gets a user token (oidc/exchange.ts).
 *
 * The JWT goes only to the addresses in `join`, never to one that a peer has advertised, and redirects are not followed.
 * Where plain HTTP would show it, it goes through an anonymous tunnel (src/platform/transport/sealed-http/contract.ts).
 * Each address gets a head start, which ends early if it fails. So a frozen member delays a sign-in only briefly.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { SIGN_IN_PATH } from '../../platform/auth/jwt.ts';
import { abortWith } from '../../platform/system/abort.ts';
import type { Timer } from '../../platform/system/timers.ts';
import { SYNC_PATH } from '../../platform/transport/contract.ts';
import { isExposed } from '../../platform/transport/sealed-http/contract.ts';
import type { SealedInit } from '../../platform/transport/sealed-http/exchange.ts';
import { syncUrls } from '../../platform/transport/sync-url.ts';

const HEAD_START_MS = 2_000;
/** The answer is a token or an error, of a few kB. */
const ANSWER_CHARS_MAX = 2 ** 20;

/**
 * True if a member has refused the JWT, so that only another one can help. An unknown key does not count: the provider
 * may have published it a moment ago.
 */
export const isJwtRefusal = (error: unknown): error is HearsayError =>
  error instanceof HearsayError && (error.facts['check'] ?? 'key') !== 'key';

/** Returns the text of a user token. Throws a member's error, or `Unreachable` if none has responded. */
export async function redeemJwt(jwt: string, join: readonly string[], signal: AbortSignal): Promise<string> {
  const controller = new AbortController();
  const stopListening = abortWith(controller, signal);
  const waiting = join.map(signInUrl);
  let timer: Timer | undefined;
  let left = waiting.length;
  let failure = new HearsayError('Unreachable', 'Signing in with a JWT needs the option join.');
  return new Promise<string>((resolve, reject) => {
    const next = (): void => {
      clearTimeout(timer);
      if (left === 0 || controller.signal.aborted) return reject(failure);
      const url = waiting.shift();
      if (url === undefined) return;
      timer = setTimeout(next, HEAD_START_MS);
      post(url, jwt, controller.signal).then(resolve, (error: HearsayError) => {
        if (isJwtRefusal(error)) return reject(error);
        if (failure.code === 'Unreachable') failure = error;
        left--;
        next();
      });
    };
    next();
  }).finally(() => {
    clearTimeout(timer);
    stopListening();
    controller.abort();
  });
}

/** A path in the address counts as the prefix under which a proxy publishes the member. */
function signInUrl(address: string): string {
  const url = syncUrls(address)
    .map((text) => new URL(text.replace(/^ws/, 'http')))
    .find(({ pathname }) => pathname.endsWith(SYNC_PATH)) as URL;
  url.pathname = url.pathname.slice(0, -SYNC_PATH.length) + SIGN_IN_PATH;
  return url.href;
}

async function post(url: string, jwt: string, signal: AbortSignal): Promise<string> {
  const unreachable = (cause?: unknown): never => {
    const text = `No member responds at ${url}. Check the network, and that a proxy and --cors allow the request.`;
    throw new HearsayError('Unreachable', text, { url }, cause);
  };
  const headers = { 'content-type': 'application/json' };
  const init = { method: 'POST', headers, body: JSON.stringify({ token: jwt }), redirect: 'error', signal } as const;
  const asked = isExposed(url) ? askSealed(url, init) : fetch(url, init).then((response) => response.json());
  const answer = await asked.catch((cause) =>
    cause instanceof HearsayError ? Promise.reject(cause) : unreachable(cause),
  );
  const { token, code, detail, facts } = Object(answer) as Record<string, unknown>;
  if (typeof token === 'string') return token;
  if (typeof code !== 'string' || typeof detail !== 'string') return unreachable();
  throw new HearsayError(code, detail, Object(facts) as Record<string, unknown>);
}

async function askSealed(url: string, init: SealedInit): Promise<unknown> {
  const { sealedFetch } = await import('../../platform/transport/sealed-http/fetch.ts');
  const { body } = await sealedFetch(new URL('..', url), url, init);
  const decoder = new TextDecoder();
  let text = '';
  for await (const chunk of body ?? [])
    if ((text += decoder.decode(chunk, { stream: true })).length > ANSWER_CHARS_MAX) break;
  return JSON.parse(text);
}
