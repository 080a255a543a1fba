/**
 * Finds the addresses at which other nodes can reach this machine.
 *
 * Link-local IPv6 addresses (fe80::…) are excluded. They need the name of the dialer's network interface, which a URL
 * cannot carry. Link-local IPv4 addresses (169.254.…) are kept, because two laptops joined by a cable have no others.
 */
import { isIPv4, isIPv6 } from 'node:net';
import type { NetworkInterfaceInfo } from 'node:os';

/** The result of `os.networkInterfaces()`. */
export type Interfaces = Readonly<Record<string, readonly NetworkInterfaceInfo[] | undefined>>;

/** The most addresses to announce. Any more usually belong to bridges and tunnels that peers cannot reach. */
export const OWN_URLS_MAX = 16;

/**
 * Returns the URLs of a node that listens on `host` and `port`. A wildcard host (`0.0.0.0` for IPv4, `::` for both)
 * expands to all addresses except loopback and link-local IPv6, or to loopback if there are none. Any other host is
 * used as it is.
 */
export function ownUrls(host: string, port: number, isTls: boolean, interfaces: Interfaces): string[] {
  if (host !== '0.0.0.0' && host !== '::') return isLinkLocal6(host) ? [] : [urlOf(host, port, isTls)];
  const all = Object.values(interfaces).flatMap((infos) => infos ?? []);
  const usable = all.filter(({ address, family, internal }) => {
    return !internal && (family === 'IPv4' || host === '::') && !isLinkLocal6(address);
  });
  if (usable.length === 0) return [urlOf('127.0.0.1', port, isTls)];
  // IPv4 goes first, because it works on most networks.
  const order = usable.toSorted((one, other) => one.family.localeCompare(other.family));
  return [...new Set(order.map(({ address }) => urlOf(address, port, isTls)))].slice(0, OWN_URLS_MAX);
}

export function urlOf(host: string, port: number, isTls: boolean): string {
  return `${isTls ? 'https' : 'http'}://${isIPv6(host) ? `[${host}]` : host}:${port}`;
}

/** Matches fe80::/10, with or without an interface name. */
export const isLinkLocal6 = (address: string): boolean => isIPv6(address) && /^fe[89ab]/i.test(address);

/**
 * Returns true if an announced address may be dialled: it must be unicast and not link-local IPv6. Loopback is
 * rejected, because it would lead to this machine instead of the announcer.
 */
export function isDiallable(address: string): boolean {
  if (isIPv4(address)) {
    const [first = 0] = address.split('.', 1).map(Number);
    return first > 0 && first !== 127 && first < 224;
  }
  if (!isIPv6(address) || address.includes('%') || address.includes('.')) return false;
  const isUnspecifiedOrLoopback = /^[0:]*:0*1?$/.test(address);
  const isMappedIPv4 = /^[0:]*:ffff:/i.test(address);
  return !isUnspecifiedOrLoopback && !isMappedIPv4 && !/^ff/i.test(address) && !isLinkLocal6(address);
}

/** Lists all addresses with their interfaces in a fixed order. If the result changes, connections may be dead. */
export function fingerprintOf(interfaces: Interfaces): string {
  const lines = Object.entries(interfaces).flatMap(([name, infos]) =>
    (infos ?? []).filter(({ internal }) => !internal).map(({ address }) => `${name} ${address}`),
  );
  return lines.toSorted().join('\n');
}
