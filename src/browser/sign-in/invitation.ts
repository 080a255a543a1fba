/**
 * Obtains a token from an invitation link, so that the user need not type one. The link ends in `#invite=hi1_…`, and
 * `hearsay start --serve` shows it as a QR code. The page redeems the invitation at the node that serves it and keeps
 * the token in `localStorage`. An invitation works once, so it is then removed from the URL. In
 * `#device=Front&invite=hi1_…`, the first part names the token, and stays for the app to read unless the code is refused.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { openToken, proofOf } from '../../platform/auth/invitation-proof.ts';
import { portablePrimitives } from '../../platform/auth/portable-primitives.ts';
import { isExposed } from '../../platform/transport/sealed-http/contract.ts';
import { keptToken, placeOf } from './kept-token.ts';

const INVITE = /[#&]invite=(hi1_[\w-]+)/;

/** A page that already has a token waits no longer for a node. It may have loaded from its cache. */
const PATIENCE_MS = 5_000;

/**
 * Redeems the invitation in the page's URL and returns the token for the store `name`. Returns undefined if that yields
 * no token. Throws `InvitationRefused` or `TooManyTries`.
 */
export async function invitedToken(name: string, join: readonly string[] = []): Promise<string | undefined> {
  const { location, history } = globalThis;
  const localStorage = storageOfPage();
  const [part = '', code] = INVITE.exec(location?.hash ?? '') ?? [];
  if (localStorage === undefined || code === undefined) return undefined;
  const prefix = prefixOf(join);
  // The path in `join` may name the WebSocket endpoint alone.
  const answer = (await redeem(prefix, code, name)) ?? (prefix === '' ? null : await redeem('', code, name));
  // If the node is unreachable, keep the link for the next attempt.
  if (answer === null) return undefined;
  const rest = location.href.replace(part, '');
  history.replaceState(null, '', 'token' in answer ? rest : rest.replace(/#device=[^&]*$/, ''));
  if ('token' in answer) localStorage.setItem(placeOf(name), answer.token);
  else if (keptToken(name) === undefined) throw new HearsayError(answer.code, answer.detail);
  return 'token' in answer ? answer.token : undefined;
}

/** Accessing `localStorage` throws if the user has blocked site data. */
function storageOfPage(): Storage | undefined {
  try {
    return globalThis.localStorage;
  } catch {
    return undefined;
  }
}

type Answer = { readonly token: string } | { readonly code: string; readonly detail: string };

const NO_PROOFS: Answer = {
  code: 'InvitationRefused',
  detail: 'The node would take the invitation only in clear text. Upgrade it, then open the link again.',
};

/** Returns the path prefix of the node that serves the page, taken from `join`. */
function prefixOf(join: readonly string[]): string {
  const own = join.map((text) => new URL(text)).find(({ host }) => host === globalThis.location.host);
  return own?.pathname.replace(/(\/v1\/sync|\/)$/, '') ?? '';
}

/** Returns null if no node answers under `prefix`. */
async function redeem(prefix: string, code: string, name: string): Promise<Answer | null> {
  const { platform } = globalThis.navigator;
  const device = new URLSearchParams(globalThis.location.hash.slice(1)).get('device')?.trim();
  const post = (fields: object): Promise<Response> =>
    fetch(`${globalThis.location.origin}${prefix}/v1/invitations/redeem`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ ...fields, name: (device || `${name} ${platform}`.trim()).slice(0, 64) }),
      ...(keptToken(name) !== undefined && { signal: AbortSignal.timeout(PATIENCE_MS) }),
    });
  try {
    const response = await post({ code: proofOf(portablePrimitives, code), isProof: true });
    if (prefix !== '' && response.status === 404) return null;
    // A member of 0.6.0 takes no proof.
    if (response.status === 400 && isExposed(globalThis.location.origin)) return NO_PROOFS;
    if (response.status === 400) return (await (await post({ code })).json()) as Answer;
    const answer = (await response.json()) as Answer;
    if (!('token' in answer)) return answer;
    const token = openToken(portablePrimitives, code, answer.token);
    return token === undefined ? null : { token };
  } catch {
    return null;
  }
}
