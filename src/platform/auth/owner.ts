/**
 * How a program proves that it runs as a node's owner. At each start, a node with a cluster key writes a new random
 * token to a file that only its account can read (api/http/server/owner-token.ts). The program needs only the URL:
 *
 *     program ── any request, with `connection: hearsay-owner` ─────────────────▶ node
 *     program ◀─ 401, with `hearsay-owner: HMAC(token, both ends of the socket) FILE` ── node
 *
 * It reads the file, and uses the token only if the HMAC matches the two ends as it sees them. Another program on that
 * port does not know the token, and an answer that it relays from the real node is for another connection. A program
 * that takes the port later gains nothing, because the token ends when its node stops listening.
 *
 * `connection` is a hop-by-hop header, so a proxy's visitors do not learn the path.
 */
import { createHmac } from 'node:crypto';
import { closeSync, constants, openSync, readSync } from 'node:fs';
import { get as httpGet, type IncomingMessage } from 'node:http';
import { get as httpsGet } from 'node:https';
import { isIP, type Socket } from 'node:net';
import { basename } from 'node:path';

export const OWNER_HEADER = 'hearsay-owner';
export const OWNER_FILE = 'owner.token';

/** A token has 64 characters. */
const FILE_BYTES_MAX = 256;
/** How long a node may take to answer. */
const ANSWER_MS = 30_000;

export interface Owner {
  readonly token: string;
  /** The only origin that may get the token. It has an IP address, because `localhost` can lead to two programs. */
  readonly origin: string;
}

/** Strips the prefix from an IPv4-mapped IPv6 address. */
export const plainAddress = (address: string | undefined): string => (address ?? '').replace(/^::ffff:/, '');

/** Whether the other end is on this machine: it uses loopback, or its address equals the local address. */
export function isOnThisMachine({ remoteAddress, localAddress }: Socket): boolean {
  const remote = plainAddress(remoteAddress);
  return /^(127\.|::1$)/.test(remote) || (remote !== '' && remote === plainAddress(localAddress));
}

/** Both ends of a connection compute the same proof. */
export function ownerProof(token: string, socket: Socket, side: 'node' | 'caller'): string {
  const ends = [
    `${plainAddress(socket.localAddress)} ${socket.localPort}`,
    `${plainAddress(socket.remoteAddress)} ${socket.remotePort}`,
  ];
  return createHmac('sha256', token)
    .update((side === 'node' ? ends : ends.toReversed()).join(' '))
    .digest('base64url');
}

/** Returns undefined unless the node at `url` runs on this machine, has a key, and this account can read its token. */
export async function findOwner(url: string | URL, signal?: AbortSignal): Promise<Owner | undefined> {
  const { protocol, hostname, port } = new URL(url);
  const host = hostname.replace(/^\[|\]$/g, '');
  if (host !== 'localhost' && isIP(host) === 0) return undefined;
  const options = {
    host,
    port,
    path: '/v1/rights',
    headers: { connection: `close, ${OWNER_HEADER}` },
    agent: false,
    // The proof authenticates the node, and this request has no secret.
    rejectUnauthorized: false,
    signal: AbortSignal.any([AbortSignal.timeout(ANSWER_MS), ...(signal ? [signal] : [])]),
  };
  return new Promise((resolve) => {
    const request = (protocol === 'https:' ? httpsGet : httpGet)(options, (response) => {
      resolve(ownerIn(response, protocol));
      response.destroy();
    });
    // The caller's own request reports why it fails.
    request.on('error', () => resolve(undefined));
  });
}

function ownerIn({ headers, socket }: IncomingMessage, protocol: string): Owner | undefined {
  const [proof, path] = String(headers[OWNER_HEADER]).split(' ');
  if (path === undefined || !isOnThisMachine(socket)) return undefined;
  const token = readOwnerToken(Buffer.from(path, 'base64url').toString());
  if (token === undefined || proof !== ownerProof(token, socket, 'caller')) return undefined;
  const address = plainAddress(socket.remoteAddress);
  return { token, origin: `${protocol}//${isIP(address) === 6 ? `[${address}]` : address}:${socket.remotePort}` };
}

/** Returns undefined if the file cannot be read. The path may come from a stranger, and name a device or a pipe. */
export function readOwnerToken(file: string): string | undefined {
  // Windows would send the user's credentials to the server of a network path.
  if (basename(file) !== OWNER_FILE || !/^(\/|[a-z]:\\)[^\\/]/i.test(file)) return undefined;
  let descriptor: number | undefined;
  try {
    descriptor = openSync(file, constants.O_RDONLY | (constants.O_NOFOLLOW ?? 0) | (constants.O_NONBLOCK ?? 0));
    const buffer = Buffer.alloc(FILE_BYTES_MAX);
    const length = readSync(descriptor, buffer, 0, buffer.length, 0);
    return /^ht1_[\w-]+/.exec(buffer.toString('latin1', 0, length))?.[0];
  } catch {
    return undefined;
  } finally {
    if (descriptor !== undefined) closeSync(descriptor);
  }
}
