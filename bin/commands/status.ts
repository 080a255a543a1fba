/**
 * `hearsay status`: one node at a glance, on one screen: what it is, what is wrong with it, who is there, how far each is, and
 * why that is so. What somebody should do something about comes first, with what to do. Where a table has more lines than the
 * terminal has left, those that matter come first, and the rest are counted.
 */
import { stripVTControlCharacters } from 'node:util';
import type { Link, Member, Status, Target } from '../../src/client/index.ts';
import { equalText, lagText, namesOf, trafficText } from '../format.ts';
import { isTerminal, oneLine, paint, print, printJson, table } from '../output.ts';
import { sourceOf, type NodeOptions } from '../source.ts';

/** Clocks that are further apart let the wrong one of two concurrent writes win, and values expire at the wrong time. */
export const SKEW_MS = 1_000;

/** What a table is cut to, however small the screen. */
const ROWS_MIN = 3;

export async function status({ json, ...options }: NodeOptions): Promise<void> {
  await using source = await sourceOf(options);
  const answer = await source.client.status();
  if (json) await printJson(answer);
  else {
    const { rows, columns } = process.stdout;
    for (const line of isTerminal ? statusLines(answer, rows, columns) : statusLines(answer)) await print(line);
  }
}

/** `rows`: of the screen, one of which the shell takes for its prompt; 0 where there is no end. */
export function statusLines(status: Status, rows = 0, columns = 80): string[] {
  const { links, members, peers } = status;
  const problems = [...problemsOf(status), ...clockTroubleOf(status)];
  const top = [...problems.map((text) => paint(`! ${text}`, 'red')), ...facts(factsOf(status))];
  const others = othersOf(members);
  const known = new Set(others.map(({ node }) => node));
  // Of those that are shown, so that an id that was replaced does not make its successor's name ambiguous.
  const names = namesOf(others);
  const further = links.filter(({ node }) => node === null || !known.has(node));
  const waiting = peers.targets.filter(
    ({ state, lastError }) => state !== 'linked' && (state !== 'idle' || lastError !== null),
  );
  const tables = [
    { head: MEMBER_HEAD, lines: others.map((member) => memberRow(member, names)), rest: 'hearsay members shows all' },
    { head: LINK_HEAD, lines: further.map(linkRow), rest: '' },
    { head: DIAL_HEAD, lines: waiting.map((target) => dialRow(target, names)), rest: '' },
  ].filter(({ lines }) => lines.length > 0);
  const lines = [...top];
  for (const [i, { head, lines: all, rest }] of tables.entries()) {
    // Each has an empty line above it, and a head; those behind it get the least that they may have.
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

/** Of the screen: what is wider than it goes on in the next one. Colours take no room. */
const rowsOf = (lines: readonly string[], columns: number): number =>
  lines.reduce((sum, line) => sum + Math.max(1, Math.ceil(stripVTControlCharacters(line).length / (columns || 80))), 0);

const STATE_RANKS = ['down', 'suspect', null, 'alive'];

/** The other members, those that one should look at first. */
export const othersOf = (members: readonly Member[]): Member[] =>
  members
    .filter(({ isSelf, isCurrent }) => isCurrent && !isSelf)
    .toSorted((a, b) => rankOf(a) - rankOf(b) || a.name.localeCompare(b.name));

const rankOf = ({ peer }: Member): number => STATE_RANKS.indexOf(peer?.state ?? null);

function factsOf(status: Status): (readonly [string, string])[] {
  const { storage, links, members } = status;
  const self = members.find(({ isSelf }) => isSelf);
  return [
    ['node', `${oneLine(status.name)} (${status.node}), ${status.role}${selfText(self)}`],
    ['cluster', status.cluster ?? 'none yet: it will be that of the first node it meets'],
    ['data', `${storage.kind}${storage.dir === null ? '' : ` in ${oneLine(storage.dir)}`}`],
    ['contents', `${status.fingerprint} (the same on nodes that are equal)`],
    ...(status.sync === null ? [] : [['sync', syncText(status)] as const]),
    // A directory knows nothing of connections, nor of the key that a node has beside it.
    ...(status.state === 'read-only'
      ? []
      : [['peers', summary(links)] as const, ['network', networkText(status)] as const]),
    ...(status.blockedBy.length === 0 ? [] : [['deletes', `remembered until ${blockers(status)} has them`] as const]),
  ];
}

const syncText = ({ sync, isReady }: Status): string =>
  `${sync}${isReady ? '' : ', not ready: no member was met since it started'}`;

const selfText = (self: Member | undefined): string =>
  self === undefined || self.status === 'up' || self.role === 'leaf' ? '' : `, ${self.status}`;

// ---------------------------------------------------------------- what is wrong

/** What somebody should do something about, and what. */
export function problemsOf(status: Status): string[] {
  const { state, failure, wentBack, isRemoved, isReturning, members, peers, links } = status;
  const found: string[] = [];
  if (failure !== null) found.push(`it has failed: ${oneLine(failure.message)} [${failure.code}]`);
  else if (state !== 'open' && state !== 'read-only') found.push(`it is ${state}`);
  if (isRemoved) {
    found.push(
      'it was removed from its cluster and syncs with nobody. To come back under a new id: hearsay start --rejoin',
    );
  } else if (isReturning) {
    found.push(
      'it was away, and gives nothing to others before it has caught up with one. If none is left: hearsay start --alone',
    );
  }
  if (wentBack) {
    found.push(
      'it went back in time, or a copy of its directory ran elsewhere: peers have had events under its id that were not here',
    );
  }
  for (const { node, name, peer, isCurrent } of members) {
    // One that was removed hears nobody, whoever is there.
    if (isRemoved || !isCurrent || peer?.state !== 'down') continue;
    const why = peer.reason === null ? '' : ` (${oneLine(peer.reason)})`;
    found.push(`${oneLine(name)} is down${why}. If it never comes back: hearsay members remove ${node.slice(0, 8)}`);
  }
  for (const { name, clockSkewMs } of links) {
    if (clockSkewMs === null || Math.abs(clockSkewMs) < SKEW_MS) continue;
    const way = clockSkewMs > 0 ? 'ahead of' : 'behind';
    found.push(`the clock of ${oneLine(name ?? 'a peer')} is ${offsetText(Math.abs(clockSkewMs))} ${way} this one`);
  }
  for (const { addresses, refusal } of isRemoved ? [] : peers.targets) {
    if (typeof refusal !== 'string') continue;
    const where = oneLine(addresses[0] ?? 'a node without an address');
    found.push(`no link with ${where}: ${oneLine(refusal)}. Put that right, or leave the address out of --join`);
  }
  if (peers.discovery !== null && peers.discovery.warning !== null) found.push(oneLine(peers.discovery.warning));
  return found;
}

/** What the node has noticed about wall clocks: one line, or none. */
export function clockTroubleOf({ clockTrouble }: Status): string[] {
  const offset = offsetText(clockTrouble?.offsetMs ?? 0);
  switch (clockTrouble?.kind) {
    case 'unset':
      return ['its clock is not set: writes with a time to live are refused, and its other writes lose conflicts'];
    case 'set back':
      return [`its clock was set back by ${offset}: values written before that may win conflicts and expire late`];
    case 'future writes':
      return [`it received writes dated ${offset} ahead of its clock: they win conflicts until they are overwritten`];
    default:
      return [];
  }
}

const UNITS = [
  ['years', 365.25 * 86_400_000],
  ['days', 86_400_000],
  ['hours', 3_600_000],
] as const;

function offsetText(ms: number): string {
  const [unit, unitMs] = UNITS.find(([, each]) => ms >= 2 * each) ?? ['s', 1_000];
  return `${(ms / unitMs).toFixed(1)} ${unit}`;
}

function blockers({ blockedBy, members }: Status): string {
  const names = namesOf(members);
  return blockedBy.map((node) => oneLine(names.get(node) ?? node)).join(', ');
}

// ---------------------------------------------------------------- what is

function facts(rows: readonly (readonly [string, string])[]): string[] {
  return rows.map(([label, text]) => `${paint(label.padEnd(9), 'dim')} ${text}`);
}

function summary(links: readonly Link[]): string {
  if (links.length === 0) return 'none connected';
  const equalCount = links.filter(({ state }) => state === 'equal').length;
  return `${links.length} connected, ${equalCount} of them equal to this one`;
}

function networkText({ listening, role, peers: { discovery, refusedProofs, swarmConnections } }: Status): string {
  const parts = [listening === null ? 'does not listen' : `listens at ${listening.host}, port ${listening.port}`];
  // A leaf has no key, and seals its links with its token.
  if (role !== 'leaf') parts.push(refusedProofs === null ? 'no key: links are in the open' : 'links are sealed');
  const refused = Object.entries(refusedProofs ?? {}).map(([code, count]) => `${count} × ${code}`);
  if (refused.length > 0) parts.push(`turned away: ${refused.join(', ')}`);
  if (discovery === null) parts.push('does not look around on the LAN');
  else parts.push(`LAN ${discovery.state}, ${heardText(discovery.sightings)}`);
  if (swarmConnections !== null) parts.push(`${swarmConnections} connections by hyperswarm`);
  return parts.join('; ');
}

function heardText(sightings: readonly { readonly isOurs: boolean }[]): string {
  const ours = sightings.filter(({ isOurs }) => isOurs).length;
  const others = sightings.length - ours;
  return `${ours} of this cluster heard${others === 0 ? '' : `, ${others} of others`}`;
}

const MEMBER_HEAD = ['MEMBER', 'STATUS', 'SEEN', 'LINK', 'LAG', 'EQUAL', 'TRAFFIC', 'WHY'];

function memberRow({ node, name, status, peer }: Member, names: ReadonlyMap<string, string>): string[] {
  return [
    oneLine(names.get(node) ?? name),
    status,
    peer?.state ?? '',
    peer?.link ?? 'none',
    lagText(peer?.eventsToSend, peer?.eventsToReceive),
    equalText(peer?.secondsSinceEqual),
    trafficText(peer?.bytesSent ?? 0, peer?.bytesReceived ?? 0),
    peer?.state === 'alive' ? '' : oneLine(peer?.reason ?? ''),
  ];
}

const LINK_HEAD = ['PEER', 'ROLE', 'LINK', 'LAG', 'TRAFFIC'];

const linkRow = (link: Link): string[] => [
  oneLine(link.name ?? link.node ?? '(not introduced yet)'),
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
  oneLine(node === null ? '(to join)' : (names.get(node) ?? node)),
  oneLine(addresses[0] ?? ''),
  state,
  String(failures),
  oneLine(lastError ?? ''),
];
