/**
 * The addresses that lead to this node itself, which must not be dialled.
 *
 * The addresses that the node listens on are remembered until they are replaced. Others, such as a router's address or
 * a host name, are discovered when the node dials them and reaches itself. These discovered addresses are forgotten
 * after a while, because they may later lead to another node.
 */

/** How long to skip an IP address that led to this node. It may later belong to another machine. */
export const OWN_ADDRESS_MS = 10 * 60_000;

/**
 * The same for a host name. A name can resolve to several machines, as a service name in a container cluster does, so
 * the next DNS answer may be another node.
 */
export const OWN_NAME_MS = 5_000;

/** Above this limit, the oldest address is forgotten. */
const OWN_ADDRESSES_MAX = 64;

const FOR_EVER = Number.POSITIVE_INFINITY;

export class OwnAddresses {
  /** The expiry time of each address. */
  readonly #untilMs = new Map<string, number>();

  has(url: string, nowMs: number): boolean {
    return nowMs < (this.#untilMs.get(url) ?? 0);
  }

  /** Replaces the listening addresses. Discovered addresses are kept. */
  set(urls: readonly string[]): void {
    for (const [url, untilMs] of this.#untilMs) if (untilMs === FOR_EVER) this.#untilMs.delete(url);
    for (const url of urls) this.#note(url, FOR_EVER);
  }

  /** Records that this node dialled `url` and reached itself. */
  found(url: string, nowMs: number): void {
    this.#note(url, nowMs + trustedForMs(url));
  }

  /** Forgets the discovered addresses. Call it when the network changes. */
  forgetFound(): void {
    for (const [url, untilMs] of this.#untilMs) if (untilMs !== FOR_EVER) this.#untilMs.delete(url);
  }

  #note(url: string, untilMs: number): void {
    this.#untilMs.delete(url);
    this.#untilMs.set(url, untilMs);
    const [oldest] = this.#untilMs.keys();
    if (this.#untilMs.size > OWN_ADDRESSES_MAX && oldest !== undefined) this.#untilMs.delete(oldest);
  }
}

/** An IPv4 address as `URL` normalises it. */
const IPV4 = /^\d+(\.\d+){3}$/;

function trustedForMs(url: string): number {
  const { hostname } = URL.canParse(url) ? new URL(url) : { hostname: '' };
  const isAddress = hostname === '' || hostname.startsWith('[') || IPV4.test(hostname) || hostname === 'localhost';
  return isAddress ? OWN_ADDRESS_MS : OWN_NAME_MS;
}
