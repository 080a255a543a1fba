/**
 * How a page comes to a token that nobody has typed: whoever opens it with the link of an invitation (`#invite=hi1_…`, as
 * `hearsay start --serve` shows it as a QR code) is given one by the node that serves the page. It is kept beside the store, and the
 * link forgotten: it works once.
 */
import { HearsayError } from '../../crdts/error.ts';

const INVITE = /[#&]invite=(hi1_[\w-]+)/;

/** Where the token of a store is kept. */
const placeOf = (name: string): string => `hearsay: ${name} (token)`;

/** The token that an earlier link has brought for the store `name`. */
export function keptToken(name: string): string | undefined {
  try {
    return localStorage.getItem(placeOf(name)) ?? undefined;
  } catch {
    // Denied or missing: no token was kept.
    return undefined;
  }
}

/** The token that the page's link brings for the store `name`; undefined: it brings none. Throws `InvitationRefused`, `TooManyTries`. */
export async function invitedToken(name: string, join: readonly string[] = []): Promise<string | undefined> {
  const { location, history } = globalThis;
  const localStorage = storageOfPage();
  const [part = '', code] = INVITE.exec(location?.hash ?? '') ?? [];
  if (localStorage === undefined || code === undefined) return undefined;
  const prefix = prefixOf(join);
  // The path in `join` may name the WebSocket endpoint alone.
  const answer = (await redeem(prefix, code, name)) ?? (prefix === '' ? null : await redeem('', code, name));
  // Without a network the link stays, for the next time.
  if (answer === null) return undefined;
  history.replaceState(null, '', location.href.replace(part, ''));
  if ('token' in answer) localStorage.setItem(placeOf(name), answer.token);
  else if (keptToken(name) === undefined) throw new HearsayError(answer.error.code, answer.error.message);
  return 'token' in answer ? answer.token : undefined;
}

/** Reading it throws where the user lets no site keep anything. */
function storageOfPage(): Storage | undefined {
  try {
    return globalThis.localStorage;
  } catch {
    return undefined;
  }
}

type Answer = { readonly token: string } | { readonly error: { readonly code: string; readonly message: string } };

/** The path prefix of the node that serves the page, as `join` names it. */
function prefixOf(join: readonly string[]): string {
  const own = join.map((text) => new URL(text)).find(({ host }) => host === globalThis.location.host);
  return own?.pathname.replace(/(\/v1\/sync|\/)$/, '') ?? '';
}

/** null: no node answers under that prefix. */
async function redeem(prefix: string, code: string, name: string): Promise<Answer | null> {
  const { platform } = globalThis.navigator;
  const body = JSON.stringify({ code, name: `${name} ${platform}`.trim().slice(0, 64) });
  const headers = { 'content-type': 'application/json' };
  try {
    const response = await fetch(`${globalThis.location.origin}${prefix}/v1/invitations/redeem`, {
      method: 'POST',
      headers,
      body,
    });
    return prefix !== '' && response.status === 404 ? null : ((await response.json()) as Answer);
  } catch {
    return null;
  }
}
