/**
 * Encodes and parses announcements as DNS-SD records.
 *
 *     _hearsay._tcp.local           PTR   <node id>._hearsay._tcp.local
 *     <node id>._hearsay._tcp…      SRV   port 7717, host hearsay-<node id>.local
 *                                   TXT   c=<tag>  n=<node id>  v=1  m=<name>  t=1 (only with TLS)
 *     hearsay-<node id>.local       A, AAAA
 *
 * A PTR with a TTL of 0 is a goodbye. Each node uses its own host name, because two machines on a network may share a
 * name, and each would then appear to have the other's addresses.
 *
 * Packets are untrusted. Every field is validated, parsing never throws, and `PACKET_RECORDS_MAX` and
 * `PACKET_NODES_MAX` bound the work per packet.
 *
 * Sources: RFC 6762 (multicast DNS), RFC 6763 (DNS-based service discovery).
 */
import { isIPv4 } from 'node:net';
import type { ResponseOutgoingPacket } from 'multicast-dns';
import { type Interfaces, isDiallable, urlOf, outwardInterfacesOf } from './addresses.ts';
import { ANNOUNCED_NAME_CHARS_MAX, type Announcement, type Sighting } from './contract.ts';

export const SERVICE_NAME = '_hearsay._tcp.local';

/**
 * The most records read per packet. An announcement has 5, plus one per address. The largest packet (9 kB) can hold
 * hundreds.
 */
const PACKET_RECORDS_MAX = 256;

/** The most nodes read per packet. Each node sends its own packet, and only mDNS reflectors combine several. */
const PACKET_NODES_MAX = 16;

/** The most addresses reported per node. */
const SIGHTING_URLS_MAX = 8;

/** A TXT string has at most 255 bytes, including `m=`. */
const NAME_BYTES_MAX = 200;

export interface ParsedResponse {
  readonly sightings: readonly Sighting[];
  /** Nodes that sent a goodbye. */
  readonly goodbyes: readonly string[];
  /** The number of hearsay announcements that were malformed or over the limit. */
  readonly refused: number;
}

/** Returns the fields of the TXT record. */
export function textOf({ tag, node, version, name, isTls }: Announcement): Record<string, string> {
  return { c: tag, n: node, v: `${version}`, m: cutOff(name), ...(isTls === true && { t: '1' }) };
}

/** Returns the host name for a node's address records. */
export const hostOf = (node: string): string => `hearsay-${node}.local`;

export type Answer = ResponseOutgoingPacket['answers'][number];

/** Returns the records of a node on a machine with these interfaces. */
export function announcedRecords(announcement: Announcement, interfaces: Interfaces | undefined): Answer[] {
  const { node, port } = announcement;
  const [instance, host] = [`${node}.${SERVICE_NAME}`, hostOf(node)];
  const texts = Object.entries(textOf(announcement)).map(([key, value]) => `${key}=${value}`);
  // A tunnel has no hardware address.
  const addresses = outwardInterfacesOf(interfaces)
    .flatMap(([, infos]) => infos)
    .filter(({ mac }) => mac !== '00:00:00:00:00:00');
  return [
    { name: SERVICE_NAME, type: 'PTR', ttl: 28_800, data: instance },
    { name: instance, type: 'SRV', ttl: 120, data: { port, target: host } },
    { name: instance, type: 'TXT', ttl: 4_500, data: texts },
    // Tools list the kinds of service by this name (RFC 6763 §9).
    { name: '_services._dns-sd._udp.local', type: 'PTR', ttl: 120, data: SERVICE_NAME },
    ...addresses.map(
      ({ family, address }): Answer => ({
        name: host,
        type: family === 'IPv4' ? 'A' : 'AAAA',
        ttl: 120,
        data: address,
      }),
    ),
  ];
}

export interface Question {
  readonly name: string;
  readonly type: string;
}

/** Returns the response to a query, unless it is about other records. A query for the service gets them all. */
export function responseTo(questions: readonly Question[], records: readonly Answer[]): ResponseOutgoingPacket | null {
  const answers = records.filter((record) =>
    questions.some(({ name, type }) => (type === record.type || type === 'ANY') && isSame(name, record.name)),
  );
  const isForService = answers.some(({ name }) => name === SERVICE_NAME);
  const additionals = isForService ? records.filter((each) => each.type !== 'PTR' && !answers.includes(each)) : [];
  return answers.length === 0 ? null : { answers, additionals };
}

/**
 * Extracts announcements and goodbyes from a response decoded by `dns-packet`. `from` is the sender's address, which is
 * tried before the announced ones.
 */
export function readPacket(packet: unknown, from: string): ParsedResponse {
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

/** Returns the answers and additional records of a response. */
export function recordsOf(packet: unknown): DnsRecord[] {
  const { answers, additionals } = (packet ?? {}) as { answers?: unknown; additionals?: unknown };
  const all = [answers, additionals].flatMap((list) => (Array.isArray(list) ? (list as unknown[]) : []));
  return all.slice(0, PACKET_RECORDS_MAX).filter(isRecord);
}

function isRecord(value: unknown): value is DnsRecord {
  const { type, name, ttl } = (value ?? {}) as Partial<DnsRecord>;
  return typeof type === 'string' && typeof name === 'string' && typeof ttl === 'number';
}

/** DNS names are case-insensitive. */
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
    .filter((data) => typeof data === 'string' && isDiallable(data)) as string[];
  // The sender's address is the most likely to work, even if it is loopback.
  if (isIPv4(from)) addresses.unshift(from);
  const urls = [...new Set(addresses)].slice(0, SIGHTING_URLS_MAX).map((address) => urlOf(address, port, t === '1'));
  return { node, name: printable(name ?? ''), tag, version: Number(v), urls };
}

const isPort = (value: unknown): value is number =>
  typeof value === 'number' && Number.isInteger(value) && value > 0 && value < 65_536;

/** Parses the `key=value` strings of a TXT record. The first occurrence of a key wins. */
function textsOf(data: unknown): { readonly [key in 'c' | 'n' | 'v' | 'm' | 't']?: string } {
  const texts = new Map<string, string>();
  for (const item of Array.isArray(data) ? (data as unknown[]).slice(0, PACKET_RECORDS_MAX) : [data]) {
    if (!(item instanceof Uint8Array)) continue;
    const [, key, value] = /^([cnvmt])=(.*)$/su.exec(Buffer.from(item).toString()) ?? [];
    if (key !== undefined && value !== undefined && !texts.has(key)) texts.set(key, value);
  }
  return Object.fromEntries(texts);
}

/** Names are shown in terminals, so this strips control characters and bidirectional overrides. */
function printable(name: string): string {
  const characters = Array.from(name.replace(/[\p{C}\u2028\u2029]/gu, ''));
  return characters.slice(0, ANNOUNCED_NAME_CHARS_MAX).join('');
}

/** Truncates the name to the whole characters that fit. */
function cutOff(name: string): string {
  const bytes = Buffer.from(name);
  return bytes.length <= NAME_BYTES_MAX ? name : bytes.toString('utf8', 0, NAME_BYTES_MAX).replace(/\uFFFD+$/, '');
}
