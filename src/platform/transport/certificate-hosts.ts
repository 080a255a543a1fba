/**
 * Decides whose certificate a node accepts when it dials a member by IP address. A router may deal out new addresses
 * at any time, so a certificate cannot be expected to list them. It must always be unexpired and from a trusted authority.
 *
 * - A member with the cluster key accepts any host. The handshake (seal.ts) authenticates the peer, and tells an
 *   impostor nothing.
 * - A leaf sends its token's claims before that, and a node without a key has no handshake. They accept only the hosts
 *   that they were told to join over TLS. The holder of such a certificate could pose as that host anyway.
 */
import type { dialWebSocket } from './ws.ts';

/** Development certificates commonly name these, so they identify nobody. */
const LOOPBACK = /^(localhost|127\.[\d.]+|::1)$/;

export class CertificateHosts {
  readonly #hasKey: boolean;
  /** The mesh limits the number of join URLs. */
  readonly #joined = new Set<string>();

  constructor(hasKey: boolean) {
    this.#hasKey = hasKey;
  }

  /** Call for each valid URL that the user gives to join. */
  joined(url: string): void {
    const { protocol, hostname } = new URL(url);
    const host = hostname.replace(/^\[|\]$/g, '');
    if ((protocol === 'https:' || protocol === 'wss:') && !LOOPBACK.test(host)) this.#joined.add(host);
  }

  /** Returns a dial that accepts these hosts. */
  wrap(dial: typeof dialWebSocket): typeof dialWebSocket {
    return (url, opened, failed, options) =>
      dial(url, opened, failed, { ...options, otherHosts: this.#hasKey ? 'any' : [...this.#joined] });
  }
}
