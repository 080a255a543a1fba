/**
 * Which addresses of this machine others may reach it at.
 *
 * Link-local IPv6 addresses (fe80::…) are left out: they mean something only together with the name of a network
 * interface of the one who dials, and a URL has no place for it. IPv4 link-local ones (169.254.…) are kept: two laptops
 * with a cable between them have nothing else.
 */
import { isIPv4, isIPv6 } from 'node:net';
import type { NetworkInterfaceInfo } from 'node:os';

/** As `os.networkInterfaces()` gives it. */
export type Interfaces = Readonly<Record<string, readonly NetworkInterfaceInfo[] | undefined>>;

/** Addresses to announce. A machine with more has them on bridges and tunnels that lead nowhere. */
export const OWN_URLS_MAX = 16;

/**
 * The URLs at which a node that listens at `host`, `port` may be reached. A wildcard host (`0.0.0.0`: IPv4, `::`: both)
 * stands for every address but loopback and IPv6 link-local; with none, for loopback. Any other host stands for itself.
 */
export function ownUrls(host: string, port: number, isTls: boolean, interfaces: Interfaces): string[] {
  if (host !== '0.0.0.0' && host !== '::') return isLinkLocal6(host) ? [] : [urlOf(host, port, isTls)];
  const all = Object.values(interfaces).flatMap((infos) => infos ?? []);
  const usable = all.filter(({ address, family, internal }) => {
    return !internal && (family === 'IPv4' || host === '::') && !isLinkLocal6(address);
  });
  if (usable.length === 0) return [urlOf('127.0.0.1', port, isTls)];
  // IPv4 first: it is what most networks let through.
  const order = usable.toSorted((one, other) => one.family.localeCompare(other.family));
  return [...new Set(order.map(({ address }) => urlOf(address, port, isTls)))].slice(0, OWN_URLS_MAX);
}

export function urlOf(host: string, port: number, isTls: boolean): string {
  return `${isTls ? 'https' : 'http'}://${isIPv6(host) ? `[${host}]` : host}:${port}`;
}

/** fe80::/10, with or without the name of an interface. */
export const isLinkLocal6 = (address: string): boolean => isIPv6(address) && /^fe[89ab]/i.test(address);

/**
 * Whether an address that somebody announces may be dialled: one of a single machine, and no link-local IPv6. Loopback is
 * this machine, whoever says so.
 */
export function isAnnouncable(address: string): boolean {
  if (isIPv4(address)) {
    const [first = 0] = address.split('.', 1).map(Number);
    return first > 0 && first !== 127 && first < 224;
  }
  if (!isIPv6(address) || address.includes('%') || address.includes('.')) return false;
  const isUnspecifiedOrLoopback = /^[0:]*:0*1?$/.test(address);
  const isIPv4InDisguise = /^[0:]*:ffff:/i.test(address);
  return !isUnspecifiedOrLoopback && !isIPv4InDisguise && !/^ff/i.test(address) && !isLinkLocal6(address);
}

/** Every address with its interface, in a fixed order: another one means that connections may be dead. */
export function fingerprintOf(interfaces: Interfaces): string {
  const lines = Object.entries(interfaces).flatMap(([name, infos]) =>
    (infos ?? []).filter(({ internal }) => !internal).map(({ address }) => `${name} ${address}`),
  );
  return lines.toSorted().join('\n');
}
