/**
 * `hearsay status`: a one-screen summary of a node, its problems, its peers and their replication lag. It begins with the
 * likeliest problem and the next step, or with a sentence that there is none. If a table does not fit the terminal, the most
 * important rows are shown and the rest are counted.
 */
import { stripVTControlCharacters } from 'node:util';
import type { Link, Member, Status, Target, Usage } from '../../src/api/client/index.ts';
import { backupsText } from '../../src/api/diagnosis/backups.ts';
import { healthText, othersOf } from '../../src/api/diagnosis/contact.ts';
import { calmText, problemsOf, syncText } from '../../src/api/diagnosis/diagnosis.ts';
import { lackText } from '../../src/api/diagnosis/freshness.ts';
import { isCutOff } from '../../src/api/diagnosis/network.ts';
import { shownStatus } from '../../src/api/diagnosis/shown-status.ts';
import { stockProblemsOf } from '../../src/api/diagnosis/stock.ts';
import { agreementFacts, agreementProblemsOf } from '../formats/agreement-text.ts';
import { FEED_HEAD, feedRows } from '../formats/feeds-text.ts';
import {
  bytesText,
  equalText,
  lagText,
  memberLagText,
  membershipText,
  namerOf,
  releaseText,
  secondsText,
  trafficText,
} from '../formats/format.ts';
import { DEVICE_HEAD, deviceRows, windowText } from '../formats/recovery-text.ts';
import { isTerminal, oneLine, paint, print, printJson, table } from '../output/output.ts';
import { seenText, WORDING } from '../formats/freshness-text.ts';
import { sourceOf, type NodeOptions } from '../access/source.ts';
import { spacesFacts, spacesOffFacts, spacesProblemLines } from '../formats/spaces-text.ts';
import { withOwnCommands } from '../formats/suggested.ts';
import { warningLines } from '../formats/warnings-text.ts';
import { shownName } from '../../src/api/diagnosis/shown-name.ts';

export interface StatusOptions extends NodeOptions {
  readonly verbose?: boolean;
}

/** The minimum number of rows per table, however small the screen. */
const ROWS_MIN = 3;

export async function status({ json, verbose, ...options }: StatusOptions): Promise<void> {
  await using source = await sourceOf(options);
  // A failed node cannot count. Its status matters all the more.
  const [state, usage] = await Promise.all([source.client.status(), source.client.usage().catch(() => undefined)]);
  const answer = { ...state, ...(usage && { usage }) };
  if (json) return await printJson(answer);
  const { rows, columns } = process.stdout;
  const advise = (text: string): string => withOwnCommands(text, options);
  for (const line of statusLines(answer, { ...(isTerminal && { rows, columns }), isVerbose: verbose, advise }))
    await print(line);
}

type StatusWithUsage = Status & { readonly usage?: Usage };

interface Layout {
  /** The screen height, including one row for the shell's prompt. Default: unlimited. */
  readonly rows?: number;
  readonly columns?: number;
  /** Adds the details of links, dials and the failure detector. */
  readonly isVerbose?: boolean | undefined;
  /** Adapts the commands in a piece of advice. */
  readonly advise?: (text: string) => string;
}

export function statusLines(reported: StatusWithUsage, layout: Layout = {}): string[] {
  const { rows = 0, columns = 80, isVerbose = false, advise = (text) => text } = layout;
  const status = shownStatus(reported);
  const { links, members, peers } = status;
  const top = [...leadLines(status, advise), '', ...facts(factsOf(status, isVerbose))];
  const others = othersOf(members);
  const known = new Set(others.map(({ node }) => node));
  const further = links.filter(({ node }) => node === null || !known.has(node));
  const waiting = peers.targets.filter(
    ({ state, lastError }) => state !== 'linked' && (state !== 'idle' || lastError !== null),
  );
  const feeds = (status.feeds ?? []).toSorted((a, b) => b.lagMs - a.lagMs);
  const tables = [
    {
      head: [...MEMBER_HEAD, ...(isVerbose ? DETAIL_HEAD : [])],
      lines: others.map((member) => [...memberRow(status, member), ...(isVerbose ? detailRow(member) : [])]),
      rest: 'run "hearsay members" to list all',
    },
    {
      head: DEVICE_HEAD,
      lines: status.recovery?.isOpen ? deviceRows(status.recovery) : [],
      rest: 'run "hearsay recovery status" to list all',
    },
    { head: FEED_HEAD, lines: feedRows(feeds, members), rest: 'run "hearsay feed list" to list all' },
    { head: LINK_HEAD, lines: further.map(linkRow), rest: '' },
    { head: DIAL_HEAD, lines: isVerbose ? waiting.map((target) => dialRow(target, namerOf(others))) : [], rest: '' },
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

/** Returns the problems, each with its next step, or one sentence that there is none. */
function leadLines(status: Status, advise: (text: string) => string): string[] {
  const further = [
    ...(isCutOff(status)
      ? []
      : [...agreementProblemsOf(status), ...spacesProblemLines(status, status.freshness?.isRestSwitchedOff)]),
    ...warningLines(status),
    ...stockLines(status, 'bad'),
  ];
  const lines = [
    ...problemsOf(status, oneLine).flatMap(({ state, text, todo }) => [
      paint(`! ${text}`, state === 'bad' ? 'red' : 'yellow'),
      `  ${advise(todo ?? '')}`,
    ]),
    ...further.map((text) => paint(`! ${advise(text)}`, 'red')),
  ];
  return lines.length > 0 ? lines : [calmText(status, oneLine)];
}

function factsOf(status: StatusWithUsage, isVerbose: boolean): (readonly [string, string])[] {
  const { storage, links, members } = status;
  const self = members.find(({ isSelf }) => isSelf);
  const release = status.release === undefined ? '' : `, hearsay ${oneLine(status.release)}`;
  return [
    ['node', `${oneLine(status.name)} (${status.node}), ${status.role}${selfText(self)}${release}`],
    ['cluster', status.cluster ?? 'none yet: it joins the cluster of the first node it connects to'],
    ['data', `${storage.kind}${storage.dir === null ? '' : ` in ${oneLine(storage.dir)}`}`],
    ...sizeFacts(status),
    ['contents', `${status.fingerprint} (fingerprint: the same on nodes that are in sync)`],
    ...(status.sync === null ? [] : [['sync', syncText(status, oneLine) + readinessText(status)] as const]),
    ...freshnessFacts(status),
    // A data directory has no information about connections or the node's key.
    ...(status.state === 'read-only' || (status.sync === 'cut off' && !isVerbose)
      ? []
      : [['peers', summary(links)] as const]),
    ...(status.state === 'read-only' ? [] : [['network', networkText(status)] as const]),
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

function sizeFacts({ usage, spaces, device }: StatusWithUsage): (readonly [string, string])[] {
  if (usage === undefined || usage.keys === null) return [];
  const { keys, countedMs, diskBytes, reclaimableBytes } = usage;
  const where = (spaces?.local.stored ?? 0) + (device?.spaces ?? 0) > 0 ? ' in the default space' : '';
  const count = `${keys.toLocaleString('en-US')} ${keys === 1 ? 'key' : 'keys'}${where}`;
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
      ? `yes${freshness.switchedOff.length > 0 ? ', up to the shutdown of the members that are off' : ''}`
      : `${freshness.state === 'unconfirmed' ? 'unconfirmed' : 'no'}: this node ${lackText(freshness, WORDING)}`;
  return [['current', text]];
}

const selfText = (self: Member | undefined): string =>
  self === undefined || self.status === 'up' || self.role === 'leaf' ? '' : `, ${self.status}`;

const blockers = ({ blockedBy, members }: Status): string => blockedBy.map(namerOf(members)).join(', ');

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
  if (refused.length > 0) parts.push(`rejected since the start: ${refused.join(', ')}`);
  parts.push(`LAN discovery ${discovery === null ? 'off' : discovery.state === 'listening' ? 'on' : discovery.state}`);
  if (swarmConnections !== null) parts.push(`${swarmConnections} hyperswarm connections`);
  return parts.join('; ');
}

const MEMBER_HEAD = ['MEMBER', 'STATUS', 'HEALTH', 'RELEASE', 'LAG', 'EQUAL', 'LAST SEEN'];

const memberRow = (of: Status, member: Member): string[] => [
  oneLine(member.name),
  membershipText(member.status),
  healthText(of, member),
  releaseText(member),
  memberLagText(member),
  equalText(member),
  seenText(member),
];

const DETAIL_HEAD = ['LINK', 'TRAFFIC', 'DETECTOR'];

const detailRow = ({ peer }: Member): string[] => [
  peer?.link ?? 'none',
  trafficText(peer?.bytesSent ?? 0, peer?.bytesReceived ?? 0),
  oneLine(peer?.reason ?? ''),
];

const LINK_HEAD = ['PEER', 'ROLE', 'RELEASE', 'LINK', 'LAG', 'TRAFFIC'];

const linkRow = (link: Link): string[] => [
  oneLine(shownName(link) ?? link.node ?? '(handshake pending)'),
  link.role ?? '',
  oneLine(link.release ?? ''),
  link.state,
  lagText(link.eventsToSend, link.eventsToReceive),
  trafficText(link.bytesSent, link.bytesReceived),
];

const DIAL_HEAD = ['DIALLING', 'ADDRESS', 'STATE', 'FAILURES', 'LAST ERROR'];

const dialRow = (
  { node, addresses, state, failures, lastError }: Target,
  nameOf: (node: string) => string,
): string[] => [
  node === null ? '(from --join)' : nameOf(node),
  oneLine(addresses[0] ?? ''),
  state,
  String(failures),
  oneLine(lastError ?? ''),
];
