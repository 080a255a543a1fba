/**
 * Finds the addresses at which other nodes can reach this machine.
 *
 * Link-local IPv6 addresses (fe80::…) are excluded. They need the name of the dialer's network interface, which a URL
 * cannot carry. Link-local IPv4 addresses (169.254.…) are kept, because two laptops joined by a cable have no others.
 */
import { BlockList, isIPv4, isIPv6 } from 'node:net';
import { type NetworkInterfaceInfo, networkInterfaces } from 'node:os';
import type { LanAddress } from './contract.ts';

/** The result of `os.networkInterfaces()`. */
export type Interfaces = Readonly<Record<string, readonly NetworkInterfaceInfo[] | undefined>>;

/** Returns this machine's interfaces, or undefined if it forbids listing them, as Android and some sandboxes do. */
export function listInterfaces(): Interfaces | undefined {
  try {
    return networkInterfaces();
  } catch {
    return undefined;
  }
}

/** The most addresses to announce. Any more usually belong to bridges and tunnels that peers cannot reach. */
export const OWN_URLS_MAX = 16;

/**
 * The interfaces that lead only to this machine's own containers and virtual machines. Every machine with Docker has the
 * same address on `docker0`, so another machine that dials it reaches itself. A bridge such as `br0` is usually the LAN.
 */
const HOST_ONLY =
  /^(docker|br-[\da-f]{8,}$|veth[\da-f]{7}|hassio|virbr|lx[cd]br|incusbr|podman|cni|vboxnet|vmnet|bridge1\d\d$|vEthernet \((WSL|Default Switch)|VirtualBox|VMware)/;

/** Leaves out loopback, and the networks of this machine's own containers and virtual machines. */
export const outwardInterfacesOf = (interfaces: Interfaces = {}): [name: string, infos: NetworkInterfaceInfo[]][] =>
  Object.entries(interfaces).flatMap(([name, infos = []]) =>
    HOST_ONLY.test(name) ? [] : [[name, infos.filter(({ internal }) => !internal)]],
  );

/** VPNs. Only the machines on the same VPN reach these addresses. */
const TUNNEL = /^(u?tun|tap|wg|tailscale|zt|vpn|ppp)/i;

/** Returns the addresses at which other machines may reach this one, the likeliest first. */
export function networkAddressesOf(interfaces: Interfaces | undefined): string[] {
  const ranked = outwardInterfacesOf(interfaces).flatMap(([name, infos]) =>
    infos
      .filter(({ address }) => !isLinkLocal6(address))
      .map(({ address }) => ({ address, rank: rankOf(name, address) })),
  );
  return [...new Set(ranked.toSorted((one, other) => one.rank - other.rank).map(({ address }) => address))];
}

/** IPv4 goes first, because it works on most networks. An interface that got no address from DHCP has a link-local one. */
function rankOf(name: string, address: string): number {
  if (address.startsWith('169.254.')) return 4;
  // Docker's address on a bridge that its user has named. It stays, because this machine may be a real gateway.
  if (/^172\.(1[7-9]|2\d|3[01])\.0\.1$/.test(address)) return 5;
  return (isIPv4(address) ? 0 : 2) + (TUNNEL.test(name) ? 1 : 0);
}

/**
 * Returns the hosts at which a server that listens on `host` is reached, best first. A wildcard (`0.0.0.0` for IPv4, `::`
 * for both) expands to the network addresses, or to loopback if there are none. Any other host is used as it is.
 */
export function reachableHosts(host: string, interfaces: Interfaces | undefined): string[] {
  if (host !== '0.0.0.0' && host !== '::') return [host];
  const addresses = networkAddressesOf(interfaces).filter((address) => host === '::' || isIPv4(address));
  return addresses.length === 0 ? ['127.0.0.1'] : addresses;
}

/** Returns the URLs that a node advertises if it listens on `host` and `port`. */
export const ownUrls = (host: string, port: number, isTls: boolean, interfaces: Interfaces | undefined): string[] =>
  reachableHosts(host, interfaces)
    .filter((each) => !isLinkLocal6(each))
    .slice(0, OWN_URLS_MAX)
    .map((each) => urlOf(each, port, isTls));

/** Returns the IPv4 addresses, except loopback, at which a node that listens on `host` accepts connections. */
export function lanAddressesOf(host: string, interfaces: Interfaces): LanAddress[] {
  const isWildcard = host === '0.0.0.0' || host === '::';
  return (isWildcard ? outwardInterfacesOf(interfaces) : Object.entries(interfaces))
    .flatMap(([, infos = []]) => infos)
    .filter(({ address, family, internal }) => family === 'IPv4' && !internal && (isWildcard || address === host))
    .slice(0, OWN_URLS_MAX)
    .map(({ address, cidr }) => ({ address, subnet: subnetOf(address, Number(cidr?.split('/')[1] ?? 32)) }));
}

function subnetOf(address: string, bitCount: number): string {
  const bytes = address
    .split('.')
    .map((byte, i) => Number(byte) & (0xff00 >> Math.min(8, Math.max(0, bitCount - 8 * i))));
  return `${bytes.join('.')}/${bitCount}`;
}

export const isInSubnet = (address: string, subnet: string): boolean =>
  isIPv4(address) && subnetOf(address, Number(subnet.split('/')[1])) === subnet;

/** The IPv6 side of a network interface. */
export interface Link6 {
  /** What follows the `%` of its link-local addresses: its name, or its number on Windows. */
  readonly zone: string;
  /** Its number, which changes when an adapter is plugged in again. */
  readonly index: number;
  /** Its addresses with their prefix lengths, such as `fd00::5/64`. */
  readonly subnets: readonly string[];
}

/** Returns the IPv6 side of each interface that has one, by each of the interface's IPv4 addresses. */
export function links6Of(interfaces: Interfaces, os: string = process.platform): Map<string, Link6> {
  const links = new Map<string, Link6>();
  for (const [name, infos = []] of Object.entries(interfaces)) {
    const index = infos.find(({ address }) => isLinkLocal6(address))?.scopeid;
    if (index === undefined) continue;
    const subnets = infos.flatMap(({ family, cidr }) => (family === 'IPv6' && cidr !== null ? [cidr] : []));
    const link = { zone: os === 'win32' ? String(index) : name, index, subnets };
    for (const { family, address } of infos) if (family === 'IPv4') links.set(address, link);
  }
  return links;
}

/** Whether the sender of an IPv6 packet is on the link. */
export function isOnLink6(sender: string, { zone, subnets }: Link6): boolean {
  if (sender.includes('%') || isLinkLocal6(sender)) return sender.endsWith(`%${zone}`);
  const list = new BlockList();
  for (const subnet of subnets) {
    const [address = '', bitCount] = subnet.split('/');
    list.addSubnet(address, Number(bitCount), 'ipv6');
  }
  return list.check(sender, 'ipv6');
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

/** Includes short forms such as `127.1`. A resolver takes `127.0.0.256` or `127.08` for a name, so those do not match. */
const LOOPBACK = /^(localhost|(::ffff:)?127(\.(25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)){1,3}|::1|\[::1\])$/;

/**
 * Whether a host, without a port, can only mean this machine. No name but `localhost` counts, because DNS may lead it
 * anywhere: `127.lab.example` can be a LAN address.
 */
export const isLoopbackHost = (host: string): boolean => LOOPBACK.test(host);
