/**
 * What an announcement looks like in DNS-SD, and reading those of others.
 *
 *     _hearsay._tcp.local           PTR   <node id>._hearsay._tcp.local
 *     <node id>._hearsay._tcp…      SRV   port 7717, host hearsay-<node id>.local
 *                                   TXT   c=<tag>  n=<node id>  v=1  m=<name>  t=1 (only with TLS)
 *     hearsay-<node id>.local       A, AAAA
 *
 * A PTR with time to live 0 is a goodbye. The host is a name of its own, since machines on one network may well have the
 * same name, and then each would seem to have the other's addresses too.
 *
 * Packets come from anybody: nothing in them is believed before it was looked at, nothing is thrown, and what is read from
 * one is bounded by `PACKET_RECORDS_MAX` and `PACKET_NODES_MAX`.
 *
 * Sources: RFC 6762 (multicast DNS), RFC 6763 (DNS-based service discovery).
 */
import { isIPv4 } from 'node:net';
import { isAnnouncable, urlOf } from './addresses.ts';
import { ANNOUNCED_NAME_CHARS_MAX, type Announcement, type Sighting } from './contract.ts';

/** Without underscore, as bonjour-service takes it. */
export const SERVICE_TYPE = 'hearsay';
export const SERVICE_NAME = `_${SERVICE_TYPE}._tcp.local`;

/** Records of a packet that are looked at. An announcement has 5 and one for each address; 9 kB, the largest packet, hold some hundreds. */
const PACKET_RECORDS_MAX = 256;

/** Nodes of a packet. Each announces itself in a packet of its own; only reflectors put several into one. */
const PACKET_NODES_MAX = 16;

/** Addresses of a node that are passed on. */
const SIGHTING_URLS_MAX = 8;

/** A string of a TXT record has at most 255 bytes, `m=` included. */
const NAME_BYTES_MAX = 200;

export interface Heard {
  readonly sightings: readonly Sighting[];
  /** Nodes that said goodbye. */
  readonly goodbyes: readonly string[];
  /** Announcements of our service that make no sense. */
  readonly refused: number;
}

/** For the TXT record. */
export function textOf({ tag, node, version, name, isTls }: Announcement): Record<string, string> {
  return { c: tag, n: node, v: `${version}`, m: cutOff(name), ...(isTls === true && { t: '1' }) };
}

/** The host that the announcement's addresses belong to. */
export const hostOf = (node: string): string => `hearsay-${node}.local`;

/**
 * What a response tells of nodes. `packet`: as `dns-packet` decodes it; `from`: the address it came from, which is tried
 * before those that are in it.
 */
export function readPacket(packet: unknown, from: string): Heard {
  const records = recordsOf(packet);
  const sightings = new Map<string, Sighting>();
  const goodbyes = new Set<string>();
  let refused = 0;
  for (const { type, name, ttl, data } of records) {
    if (type !== 'PTR' || !isSame(name, SERVICE_NAME)) continue;
    const node = typeof data === 'string' ? nodeOf(data) : undefined;
    const isTooMany = sightings.size + goodbyes.size >= PACKET_NODES_MAX;
    if (node === undefined || isTooMany) refused++;
    else if (ttl === 0) goodbyes.add(node);
    else {
      const sighting = sightingOf(node, data as string, records, from);
      if (sighting === undefined) refused++;
      else sightings.set(node, sighting);
    }
  }
  return { sightings: [...sightings.values()], goodbyes: [...goodbyes], refused };
}

interface DnsRecord {
  readonly type: string;
  readonly name: string;
  readonly ttl: number;
  readonly data: unknown;
}

function recordsOf(packet: unknown): DnsRecord[] {
  const { answers, additionals } = (packet ?? {}) as { answers?: unknown; additionals?: unknown };
  const all = [answers, additionals].flatMap((list) => (Array.isArray(list) ? (list as unknown[]) : []));
  return all.slice(0, PACKET_RECORDS_MAX).filter(isRecord);
}

function isRecord(value: unknown): value is DnsRecord {
  const { type, name, ttl } = (value ?? {}) as Partial<DnsRecord>;
  return typeof type === 'string' && typeof name === 'string' && typeof ttl === 'number';
}

/** Names of DNS have no case. */
const isSame = (one: string, other: string): boolean => one.toLowerCase() === other.toLowerCase();

function nodeOf(instance: string): string | undefined {
  const [, node] = /^([0-9a-f]{32})\.(.*)$/i.exec(instance) ?? [];
  return node !== undefined && isSame(instance.slice(33), SERVICE_NAME) ? node.toLowerCase() : undefined;
}

function sightingOf(node: string, instance: string, records: readonly DnsRecord[], from: string): Sighting | undefined {
  const find = (type: string): unknown =>
    records.find((each) => each.type === type && each.ttl > 0 && isSame(each.name, instance))?.data;
  const { port, target } = (find('SRV') ?? {}) as { port?: unknown; target?: unknown };
  const { c: tag, n, v, m: name, t } = textsOf(find('TXT'));
  if (!isPort(port) || typeof target !== 'string' || n !== node) return undefined;
  if (tag === undefined || !/^[0-9a-f]{16}$/.test(tag) || v === undefined || !/^[1-9]\d{0,5}$/.test(v))
    return undefined;
  const addresses = records
    .filter(({ type, ttl, name: host }) => (type === 'A' || type === 'AAAA') && ttl > 0 && isSame(host, target))
    .map(({ data }) => data)
    .filter((data) => typeof data === 'string' && isAnnouncable(data)) as string[];
  // The packet has come from there: nothing is likelier to work. Loopback, too, when it did.
  if (isIPv4(from)) addresses.unshift(from);
  const urls = [...new Set(addresses)].slice(0, SIGHTING_URLS_MAX).map((address) => urlOf(address, port, t === '1'));
  return { node, name: printable(name ?? ''), tag, version: Number(v), urls };
}

const isPort = (value: unknown): value is number =>
  typeof value === 'number' && Number.isInteger(value) && value > 0 && value < 65_536;

/** The strings `key=value` of a TXT record, of which the first of a key counts. */
function textsOf(data: unknown): { readonly [key in 'c' | 'n' | 'v' | 'm' | 't']?: string } {
  const texts = new Map<string, string>();
  for (const item of Array.isArray(data) ? (data as unknown[]).slice(0, PACKET_RECORDS_MAX) : [data]) {
    if (!(item instanceof Uint8Array)) continue;
    const [, key, value] = /^([cnvmt])=(.*)$/su.exec(Buffer.from(item).toString()) ?? [];
    if (key !== undefined && value !== undefined && !texts.has(key)) texts.set(key, value);
  }
  return Object.fromEntries(texts);
}

/** It is shown on terminals: no control characters, no characters that turn the direction of what follows. */
function printable(name: string): string {
  const characters = Array.from(name.replace(/[\p{C}\u2028\u2029]/gu, ''));
  return characters.slice(0, ANNOUNCED_NAME_CHARS_MAX).join('');
}

/** As many whole characters as fit. */
function cutOff(name: string): string {
  const bytes = Buffer.from(name);
  return bytes.length <= NAME_BYTES_MAX ? name : bytes.toString('utf8', 0, NAME_BYTES_MAX).replace(/\uFFFD+$/, '');
}
