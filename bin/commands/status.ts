/**
 * `hearsay status`: a one-screen summary of a node, its problems, its peers and their replication lag. Problems come
 * first, each with a suggested fix. If a table does not fit the terminal, the most important rows are shown and the
 * rest are counted.
 */
import { stripVTControlCharacters } from 'node:util';
import type { Link, Member, Status, Target, Usage } from '../../src/api/client/index.ts';
import { backupsText } from '../../src/api/diagnosis/backups.ts';
import * as diagnosis from '../../src/api/diagnosis/diagnosis.ts';
import { healthText, isSwitchedOff, lackText } from '../../src/api/diagnosis/freshness.ts';
import { stockProblemsOf } from '../../src/api/diagnosis/stock.ts';
import { agreementFacts, agreementProblemsOf } from '../formats/agreement-text.ts';
import { FEED_HEAD, feedRows } from '../formats/feeds-text.ts';
import { bytesText, equalText, lagText, membershipText, namesOf, secondsText, trafficText } from '../formats/format.ts';
import { DEVICE_HEAD, deviceRows, windowText } from '../formats/recovery-text.ts';
import { isTerminal, oneLine, paint, print, printJson, table } from '../output/output.ts';
import { WORDING } from '../formats/freshness-text.ts';
import { sourceOf, type NodeOptions } from '../access/source.ts';
import { spacesFacts, spacesOffFacts, spacesProblemLines } from '../formats/spaces-text.ts';
import { warningLines } from '../formats/warnings-text.ts';
import { shownName } from '../../src/api/diagnosis/shown-name.ts';

/** The minimum number of rows per table, however small the screen. */
const ROWS_MIN = 3;

export async function status({ json, ...options }: NodeOptions): Promise<void> {
  await using source = await sourceOf(options);
  // An older node has no such route, and a failed node cannot count. Its status matters all the more.
  const [state, usage] = await Promise.all([source.client.status(), source.client.usage().catch(() => undefined)]);
  const answer = { ...state, ...(usage && { usage }) };
  if (json) await printJson(answer);
  else {
    const { rows, columns } = process.stdout;
    for (const line of isTerminal ? statusLines(answer, rows, columns) : statusLines(answer)) await print(line);
  }
}

type StatusWithUsage = Status & { readonly usage?: Usage };

/** `rows` is the screen height, including one row for the shell's prompt. 0 means unlimited. */
export function statusLines(status: StatusWithUsage, rows = 0, columns = 80): string[] {
  const { links, members, peers } = status;
  const problems = [
    ...problemsOf(status),
    ...clockTroubleOf(status),
    ...agreementProblemsOf(status),
    ...spacesProblemLines(status, status.freshness?.isRestSwitchedOff),
    ...warningLines(status),
    ...stockLines(status, 'bad'),
  ];
  const top = [...problems.map((text) => paint(`! ${text}`, 'red')), ...facts(factsOf(status))];
  const others = othersOf(members);
  const known = new Set(others.map(({ node }) => node));
  // Only the members shown count, so that a replaced id does not make its successor's name ambiguous.
  const names = namesOf(others);
  const further = links.filter(({ node }) => node === null || !known.has(node));
  const waiting = peers.targets.filter(
    ({ state, lastError }) => state !== 'linked' && (state !== 'idle' || lastError !== null),
  );
  const feeds = (status.feeds ?? []).toSorted((a, b) => b.lagMs - a.lagMs);
  const tables = [
    {
      head: MEMBER_HEAD,
      lines: others.map((member) => memberRow(status, member, names)),
      rest: 'run "hearsay members" to list all',
    },
    {
      head: DEVICE_HEAD,
      lines: status.recovery?.isOpen ? deviceRows(status.recovery) : [],
      rest: 'run "hearsay recovery status" to list all',
    },
    { head: FEED_HEAD, lines: feedRows(feeds, members), rest: 'run "hearsay feed list" to list all' },
    { head: LINK_HEAD, lines: further.map(linkRow), rest: '' },
    { head: DIAL_HEAD, lines: waiting.map((target) => dialRow(target, names)), rest: '' },
  ].filter(({ lines }) => lines.length > 0);
  const lines = [...top];
  for (const [i, { head, lines: all, rest }] of tables.entries()) {
    // Each table needs a blank line and a header. Reserve the minimum height for each later table.
    const behind = (tables.length - 1 - i) * (ROWS_MIN + 2);
    const taken = rowsOf(lines, columns);
    const room = rows === 0 ? all.length : Math.max(ROWS_MIN, rows - 1 - taken - 2 - behind);
    const shown = all.length > room ? all.slice(0, room - 1) : all;
    lines.push('', ...table(head, shown));
    if (shown.length < all.length) {
      lines.push(paint(`and ${all.length - shown.length} more${rest === '' ? '' : `; ${rest}`}`, 'dim'));
    }
  }
  return lines;
}

/** Counts the screen rows that the lines take up, including wrapping and ignoring colour codes. */
const rowsOf = (lines: readonly string[], columns: number): number =>
  lines.reduce((sum, line) => sum + Math.max(1, Math.ceil(stripVTControlCharacters(line).length / (columns || 80))), 0);

const STATE_RANKS = ['down', 'suspect', null, 'alive'];

/** Returns the other current members, least healthy first. */
export const othersOf = (members: readonly Member[]): Member[] =>
  members
    .filter(({ isSelf, isCurrent }) => isCurrent && !isSelf)
    .toSorted((a, b) => rankOf(a) - rankOf(b) || a.name.localeCompare(b.name));

const rankOf = ({ peer }: Member): number => STATE_RANKS.indexOf(peer?.state ?? null);

function factsOf(status: StatusWithUsage): (readonly [string, string])[] {
  const { storage, links, members } = status;
  const self = members.find(({ isSelf }) => isSelf);
  return [
    ['node', `${oneLine(status.name)} (${status.node}), ${status.role}${selfText(self)}`],
    ['cluster', status.cluster ?? 'none yet: it joins the cluster of the first node it connects to'],
    ['data', `${storage.kind}${storage.dir === null ? '' : ` in ${oneLine(storage.dir)}`}`],
    ...sizeFacts(status.usage),
    ['contents', `${status.fingerprint} (fingerprint: the same on nodes that are in sync)`],
    ...(status.sync === null ? [] : [['sync', syncText(status) + readinessText(status)] as const]),
    ...freshnessFacts(status),
    // A data directory has no information about connections or the node's key.
    ...(status.state === 'read-only'
      ? []
      : [['peers', summary(links)] as const, ['network', networkText(status)] as const]),
    ...agreementFacts(status),
    ...spacesFacts(status),
    ...spacesOffFacts(status),
    ...(status.backups === undefined ? [] : [['backups', backupsText(status.backups)] as const]),
    ...(status.recovery === undefined ? [] : [['recovery', windowText(status.recovery)] as const]),
    ...stockLines(status, 'warning').map((text) => ['stock', text] as const),
    ...(status.blockedBy.length === 0
      ? []
      : [['deletes', `tombstones are kept until they reach ${blockers(status)}`] as const]),
  ];
}

const stockLines = (status: Status, wanted: 'bad' | 'warning'): string[] =>
  stockProblemsOf(status, oneLine).flatMap(({ state, text, todo }) => (state === wanted ? [`${text} ${todo}`] : []));

/** An older count is shown with its age. */
const FRESH_MS = 5_000;

/** A smaller saving is not shown. */
const RECLAIMABLE_BYTES_MIN = 10_000_000;

function sizeFacts(usage: Usage | undefined): (readonly [string, string])[] {
  if (usage === undefined || usage.keys === null) return [];
  const { keys, countedMs, diskBytes, reclaimableBytes } = usage;
  const count = `${keys.toLocaleString('en-US')} ${keys === 1 ? 'key' : 'keys'}`;
  const ageMs = Date.now() - (countedMs ?? 0);
  const age = ageMs < FRESH_MS ? '' : ` (counted ${secondsText(ageMs / 1_000)} ago)`;
  const unfinished = keys === 0 ? 'keys not counted yet' : `at least ${count} (the count is incomplete)`;
  const text = countedMs === null ? unfinished : count + age;
  const freed = reclaimableBytes ?? 0;
  const saving = freed < RECLAIMABLE_BYTES_MIN ? '' : ` ("hearsay compact" would free about ${bytesText(freed)})`;
  return [['size', diskBytes === null ? text : `${text}, ${bytesText(diskBytes)} on disk${saving}`]];
}

function readinessText({ isReady, sync }: Status): string {
  if (isReady) return '';
  return sync === 'cut off' ? '; not ready: no member has responded since the node started' : '; not ready yet';
}

/** A node without other members has nothing to miss. */
function freshnessFacts({ freshness, members }: Status): (readonly [string, string])[] {
  if (freshness === undefined || (freshness.state === 'current' && othersOf(members).length === 0)) return [];
  const text =
    freshness.state === 'current'
      ? 'yes'
      : `${freshness.state === 'unconfirmed' ? 'unconfirmed' : 'no'}: this node ${lackText(freshness, WORDING)}`;
  return [['current', text]];
}

export const syncText = (status: Status): string => diagnosis.syncText(status, oneLine);

const selfText = (self: Member | undefined): string =>
  self === undefined || self.status === 'up' || self.role === 'leaf' ? '' : `, ${self.status}`;

// ---------------------------------------------------------------- problems

export const problemsOf = (status: Status): string[] => diagnosis.problemsOf(status, oneLine);

export const { clockTroubleOf } = diagnosis;

function blockers({ blockedBy, members }: Status): string {
  const names = namesOf(members);
  return blockedBy.map((node) => oneLine(names.get(node) ?? node)).join(', ');
}

// ---------------------------------------------------------------- summary and tables

function facts(rows: readonly (readonly [string, string])[]): string[] {
  return rows.map(([label, text]) => `${paint(label.padEnd(9), 'dim')} ${text}`);
}

function summary(links: readonly Link[]): string {
  // A peer may still refuse a link in an earlier state.
  const count = links.filter(({ state }) => state === 'syncing' || state === 'equal').length;
  if (count === 0) return 'none connected';
  const equalCount = links.filter(({ state }) => state === 'equal').length;
  return `${count} connected, ${equalCount} of them equal to this node`;
}

function networkText({ listening, role, peers: { discovery, refusedProofs, swarmConnections } }: Status): string {
  const parts = [listening === null ? 'not listening' : `listening on ${listening.host}, port ${listening.port}`];
  // A leaf has no cluster key. It encrypts its links with its token.
  if (role !== 'leaf') parts.push(refusedProofs === null ? 'no key: links are not encrypted' : 'links are encrypted');
  const refused = Object.entries(refusedProofs ?? {}).map(([code, count]) => `${count} × ${code}`);
  if (refused.length > 0) parts.push(`rejected: ${refused.join(', ')}`);
  if (discovery === null) parts.push('LAN discovery off');
  else parts.push(`LAN ${discovery.state}, ${sightingsText(discovery.sightings)}`);
  if (swarmConnections !== null) parts.push(`${swarmConnections} hyperswarm connections`);
  return parts.join('; ');
}

function sightingsText(sightings: readonly { readonly isOurs: boolean }[]): string {
  const ours = sightings.filter(({ isOurs }) => isOurs).length;
  const others = sightings.length - ours;
  return `found ${ours} of this cluster${others === 0 ? '' : `, ${others} of other clusters`}`;
}

const MEMBER_HEAD = ['MEMBER', 'STATUS', 'HEALTH', 'LINK', 'LAG', 'EQUAL', 'TRAFFIC', 'WHY'];

function memberRow(of: Status, member: Member, names: ReadonlyMap<string, string>): string[] {
  const { node, name, status, peer } = member;
  return [
    oneLine(names.get(node) ?? name),
    membershipText(status),
    healthText(of, member),
    peer?.link ?? 'none',
    lagText(peer?.eventsToSend, peer?.eventsToReceive),
    equalText(peer?.secondsSinceEqual),
    trafficText(peer?.bytesSent ?? 0, peer?.bytesReceived ?? 0),
    whyText(of, member),
  ];
}

export function whyText(status: Status, { node, peer }: Member): string {
  const isStopped = peer?.seenAs === 'stopped';
  if (typeof peer?.seenMs === 'number' && (isStopped || isSwitchedOff(status, node)))
    return `${isStopped ? 'shut down at' : 'last seen running at'} ${WORDING.timeText(peer.seenMs)}`;
  return peer?.state === 'alive' ? '' : oneLine(peer?.reason ?? '');
}

const LINK_HEAD = ['PEER', 'ROLE', 'LINK', 'LAG', 'TRAFFIC'];

const linkRow = (link: Link): string[] => [
  oneLine(shownName(link) ?? link.node ?? '(handshake pending)'),
  link.role ?? '',
  link.state,
  lagText(link.eventsToSend, link.eventsToReceive),
  trafficText(link.bytesSent, link.bytesReceived),
];

const DIAL_HEAD = ['DIALLING', 'ADDRESS', 'STATE', 'FAILURES', 'LAST ERROR'];

const dialRow = (
  { node, addresses, state, failures, lastError }: Target,
  names: ReadonlyMap<string, string>,
): string[] => [
  oneLine(node === null ? '(from --join)' : (names.get(node) ?? node)),
  oneLine(addresses[0] ?? ''),
  state,
  String(failures),
  oneLine(lastError ?? ''),
];
