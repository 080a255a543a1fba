/**
 * Makes a request through a tunnel (contract.ts). If none opens, the caller gets what plain HTTP would have given it: the
 * node's refusal of the token or the page, a proxy's error, or the network's.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { reasonOf } from '../../system/network-reason.ts';
import { SEALED_PATH } from './contract.ts';
import type { Dialled, Target } from './dial.ts';
import { Exchange, outgoingOf, type SealedInit, type SealedResponse } from './exchange.ts';
import { poolOf } from './pool.ts';

/**
 * `url` is below `node`, the node's URL. The tunnel proves the token of the header `authorization`, and is anonymous without one.
 * Throws `DependencyMissing`, or `Unreachable` if the request was not sent. Any other error means that it may have been.
 */
export async function sealedFetch(
  node: URL,
  url: string,
  init: SealedInit,
  socketClass?: typeof WebSocket,
): Promise<SealedResponse> {
  const { signal } = init;
  const { pathname, search } = new URL(url);
  // A proxy strips its prefix from the tunnel's URL, but cannot see the requests.
  const prefix = node.pathname.replace(/\/$/, '');
  const outgoing = outgoingOf(node.host, pathname.slice(prefix.length) + search, init);
  const token = init.headers['authorization']?.replace(/^Bearer /, '');
  const target: Target = { base: node.origin + prefix, token, socketClass };
  signal?.throwIfAborted();
  let dialled: Dialled;
  try {
    dialled = await poolOf(target).take(signal);
  } catch (error) {
    signal?.throwIfAborted();
    return explain(error as HearsayError, target.base, signal);
  }
  return new Exchange(dialled.tunnel, signal, () => poolOf(target).give(dialled)).run(outgoing);
}

/** A node's refusal is not authenticated, as in plain HTTP. */
async function explain(error: HearsayError, base: string, signal: AbortSignal | undefined): Promise<SealedResponse> {
  const refused = (why: string): SealedResponse => problem(401, 'TokenRefused', `The token was rejected. ${why}`);
  switch (error.code) {
    case 'InvalidToken':
      return refused(error.message);
    case 'WrongKey':
      return refused('Invalid token: it was not created with the key of this cluster.');
    case 'KeyUnexpected':
      return refused('This node has no cluster key to verify it with. Connect from the same machine, without a token.');
    case 'OriginForbidden':
      return problem(403, 'ForeignPage', 'The API rejects web pages from other sites. Allow the origin with --cors.');
    case 'DependencyMissing':
      throw error;
    case 'RouteUnknown':
      throw cannotEncrypt(base);
    case 'DialFailed':
      // The system's errors have codes such as ECONNREFUSED.
      if (/^E[A-Z_]+$/.test(String(Object(error.cause).code))) throw notResponding(base, error.cause);
      return probe(base, signal);
    default:
      throw notResponding(base, error);
  }
}

/** A WebSocket hides the response that refused it, so this asks again in plain HTTP, with no token and no data. */
async function probe(base: string, signal: AbortSignal | undefined): Promise<SealedResponse> {
  const init = { signal: signal ?? null, redirect: 'error', cache: 'no-store', credentials: 'omit' } as const;
  const { status, headers, body } = await fetch(base + SEALED_PATH, init).catch((cause: unknown) => {
    signal?.throwIfAborted();
    throw notResponding(base, cause);
  });
  await body?.cancel().catch(() => {});
  if (headers.has('x-request-id') && headers.get('content-type') === 'application/problem+json')
    throw cannotEncrypt(base);
  if (status >= 500) throw notResponding(base, new Error(`a proxy responded with status ${status}`));
  // The caller explains the status of another server. No success may pass for that of the request.
  return { status: status < 400 ? 404 : status, headers, body: null };
}

function problem(status: number, code: string, detail: string): SealedResponse {
  const body = (async function* () {
    yield new TextEncoder().encode(JSON.stringify({ code, detail }));
  })();
  return { status, headers: { get: () => null }, body };
}

function notResponding(base: string, cause: unknown): HearsayError {
  const [url, reason] = [new URL(base).origin, reasonOf(cause)?.replace(/\.$/, '')];
  const text = `No node responds at ${url}${reason === undefined ? '' : ` (${reason})`}.`;
  return new HearsayError('Unreachable', text, { url, hasRun: false }, cause);
}

function cannotEncrypt(base: string): HearsayError {
  const url = new URL(base).origin;
  const text = `The node at ${url} accepts no encrypted connection, so nothing was sent. Upgrade it if it runs 0.6.0 or earlier, let its proxy forward WebSockets at ${SEALED_PATH}, or use https.`;
  return new HearsayError('Unreachable', text, { url, hasRun: false, cannotEncrypt: true });
}
