/**
 * Recognises the pages that any member of the cluster may have served. A page keeps its origin when its member dies, so
 * it can fail over only if the other members accept that origin. They derive it from the advertised addresses.
 *
 * A member that advertises `http://192.168.1.7:7717` does not know that users call it `nas.lan`. With a cluster key, its
 * scheme and port therefore count under every name that no public site can have. Former members count too, because
 * their pages may have unsent writes. Each such page must still prove a token.
 *
 * Without a key, the origin is the only protection. Only the loopback addresses of current members count.
 *
 * Known limit: an address that a member no longer advertises is not recognised, nor is a public name that none does.
 */
import { isIP } from 'node:net';
import { isCurrent, type MemberEntry } from '../../../core/cluster/membership.ts';
import { LOOPBACK_NAME } from './browsers.ts';

/** A single label, or a name in a domain that the public DNS does not delegate. */
const PRIVATE_NAME = /^[\w-]+$|\.(local|lan|home|home\.arpa|internal|localdomain|localhost)$/;

export type AddressedMember = Pick<MemberEntry, 'role' | 'status' | 'addresses'>;

/** Returns a test for the value of an `Origin` header. Invalid addresses are skipped. */
export function clusterOrigins(members: readonly AddressedMember[], hasKey: boolean): (origin: string) => boolean {
  const urls = members
    .filter((member) => hasKey || isCurrent(member))
    .flatMap(({ addresses }) => addresses.flatMap((address) => webUrlOf(address.replace(/^ws/i, 'http')) ?? []))
    .filter(({ hostname }) => hasKey || LOOPBACK_NAME.test(hostname));
  const advertised = new Set(urls.map(({ origin }) => origin));
  const unnamed = new Set(urls.filter(isUnnamed).map(schemeAndPort));
  return (origin) => {
    if (advertised.has(origin)) return true;
    const url = webUrlOf(origin);
    if (url?.origin !== origin || !unnamed.has(schemeAndPort(url))) return false;
    return LOOPBACK_NAME.test(url.hostname) || (hasKey && PRIVATE_NAME.test(url.hostname));
  };
}

const webUrlOf = (text: string): URL | undefined =>
  /^https?:/i.test(text) && URL.canParse(text) ? new URL(text) : undefined;

const isUnnamed = ({ hostname }: URL): boolean =>
  hostname === 'localhost' || hostname.startsWith('[') || isIP(hostname) !== 0;

const schemeAndPort = ({ protocol, port }: URL): string => protocol + port;
