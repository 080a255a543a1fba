/**
 * Connects commands to a running node with `hearsay/client` over node:http. The built-in `fetch` is not used: it adds
 * 30 ms to every start, blocks some ports, and cannot skip certificate checks for a local node. Where plain HTTP would
 * show a token to the network, requests are encrypted as those of any client are.
 */
import { type IncomingMessage, request as httpRequest } from 'node:http';
import { request as httpsRequest } from 'node:https';
import { isIP } from 'node:net';
import { Readable } from 'node:stream';
import { checkServerIdentity } from 'node:tls';
import { Client, ClientError, type Fetch } from '../../src/api/client/index.ts';
import { nodeUrl } from '../../src/api/client/http.ts';
import { asOwner } from '../../src/api/store/as-owner.ts';
import { isExposed } from '../../src/platform/transport/sealed-http/contract.ts';
import { usageFailure } from '../output/failure.ts';
import { isLoopbackHost } from '../system/platform.ts';
import { shellSession } from '../shell/session.ts';
import { readText } from '../input/text-file.ts';

export interface NodeAddress {
  readonly url: string;
  /** The file that holds the token. Default: the value of HEARSAY_TOKEN, if set. Without either, the command acts as the node's owner. */
  readonly tokenFile?: string;
}

/** Returns a client whose requests all read this backup of the node. */
export function connectToBackup({ url, tokenFile }: NodeAddress, backup: string, silenceMs: number): Client {
  const send = senderTo(parseNodeUrl(url));
  const fetch: Fetch = (target, init) => send(`${target}${target.includes('?') ? '&' : '?'}backup=${backup}`, init);
  return new Client(parseNodeUrl(url), { fetch, token: tokenOf(tokenFile), silenceMs });
}

export function connect({ url, tokenFile }: NodeAddress): Client {
  const node = parseNodeUrl(url);
  return new Client(node, { fetch: senderTo(node), token: tokenOf(tokenFile) });
}

/** Accepts `localhost:7717`, `localhost` or `http://localhost:7717/`. Throws a usage failure for an invalid URL. */
export function parseNodeUrl(text: string): URL {
  try {
    return nodeUrl(text);
  } catch (error) {
    if (error instanceof ClientError) throw usageFailure(`'${text}' is not a valid node URL.`, URL_HINT);
    throw error;
  }
}

const URL_HINT = 'Example: http://127.0.0.1:7717';

function tokenOf(file: string | undefined, env = process.env): string | undefined {
  const text = file === undefined ? env['HEARSAY_TOKEN'] : readText(file);
  return text === undefined || text.trim() === '' ? undefined : text.trim();
}

/** For members' IP addresses, by origin: the name that the certificate there may have instead. */
const sharedNames = new Map<string, string>();

/**
 * Lets later requests to a member's IP address also accept a certificate for `name`, the members' shared multicast DNS
 * name. The member may have got that address after its certificate was issued, so the certificate may not list it.
 */
export function acceptSharedName(url: string, name: string): void {
  sharedNames.set(parseNodeUrl(url).origin, name);
}

function identityCheckAt({ origin }: URL): typeof checkServerIdentity {
  const name = sharedNames.get(origin);
  return (host, certificate) => {
    const hasName = name !== undefined && isIP(host) !== 0 && checkServerIdentity(name, certificate) === undefined;
    return hasName ? undefined : checkServerIdentity(host, certificate);
  };
}

/** A stream or a long wait has its own connection, so that it does not hold up the other requests of a command in the shell. */
const STREAM =
  /\/v1\/(spaces\/[^/]+\/)?(watch|verify|backups?|undelete|export|files\/.+|move|leave|feed-sessions.*|agreement\/(watch|wait))$/;

const overNodeHttp: Fetch = (target, { method, headers, body, signal }) => {
  const url = new URL(target);
  const isTls = url.protocol === 'https:';
  const bytes = typeof body === 'string' ? Buffer.from(body) : undefined;
  const upload = bytes === undefined ? (body as AsyncIterable<Uint8Array> | undefined) : undefined;
  const session = shellSession();
  return new Promise((resolve, reject) => {
    const request = (isTls ? httpsRequest : httpRequest)({
      // node:http expects an IPv6 address without the URL's brackets.
      host: url.hostname.replace(/^\[|\]$/g, ''),
      port: url.port === '' ? (isTls ? 443 : 80) : Number(url.port),
      // The certificate has the machine's public name, and a loopback connection cannot be intercepted on the network.
      ...(isTls && isLoopbackHost(url.hostname) && { rejectUnauthorized: false }),
      ...(sharedNames.has(url.origin) && { checkServerIdentity: identityCheckAt(url) }),
      method,
      path: url.pathname + url.search,
      headers: { ...headers, ...(bytes && { 'content-length': bytes.length }) },
      signal,
      agent: STREAM.test(url.pathname) ? undefined : session?.agents[isTls ? 'https' : 'http'],
    });
    request.once('response', (response: IncomingMessage) => {
      resolve({
        status: response.statusCode ?? 0,
        headers: { get: (name) => headerText(response.headers[name]) },
        body: response as AsyncIterable<Uint8Array>,
      });
    });
    request.on('error', reject);
    if (upload === undefined) return void request.end(bytes);
    const chunks = Readable.from(upload, { objectMode: false });
    chunks.once('error', (error) => request.destroy(error)).pipe(request);
    // A node that refuses the upload does not read the rest.
    request.once('response', (response) => {
      chunks.unpipe(request);
      response.once('end', () => request.writableEnded || request.destroy());
    });
  });
};

/** The owner's token goes only to an address of this machine. */
const unsealed = asOwner(overNodeHttp);

function senderTo(node: URL): Fetch {
  return async (target, init) => {
    const stop = shellSession()?.signal;
    const signal = stop === undefined ? init.signal : AbortSignal.any([init.signal, stop]);
    const hasSecret = init.headers['authorization'] !== undefined || new URL(target).pathname.endsWith('/v1/sign-in');
    const { sealedFetch } =
      hasSecret && isExposed(node) ? await import('../../src/platform/transport/sealed-http/fetch.ts') : {};
    return sealedFetch?.(node, target, { ...init, signal }) ?? unsealed(target, { ...init, signal });
  };
}

const headerText = (value: string | readonly string[] | undefined): string | null =>
  typeof value === 'string' ? value : (value?.join(', ') ?? null);
