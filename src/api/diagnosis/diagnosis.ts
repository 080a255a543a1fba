/**
 * Finds a node's problems and suggests fixes. `GET /v1/doctor` and `hearsay doctor` both call `diagnose`, so they cannot
 * disagree. The command calls it itself, because it must also work with a stopped node and with one that lacks the route.
 *
 * What will stop the node later comes from warnings.ts, and is listed first under its check.
 *
 * Everything here is computed from facts that the caller passes in. It uses no disk and no network, and it loads
 * only this folder, so the command can import it without loading the library.
 */
import type { AgreementReport } from '../../runtime/coordination/operator.ts';
import type { Status } from '../types/responses.ts';
import { checkApp } from './app.ts';
import { backupsText, spanText } from './backups.ts';
import { isSwitchedOff, lackText, secondText } from './freshness.ts';
import { admittedText, RECOVERY_RISK, returnsText } from './recovery.ts';
import { counted } from './text.ts';
import { spacesProblemsOf } from './spaces.ts';
import { stockProblemsOf } from './stock.ts';
import { type Disk, diskText, providersOf, WARNING_CHECKS, type WarningKind, warningsOf } from './warnings.ts';
import { shownName } from './shown-name.ts';

export interface Finding {
  /** What was checked, such as `node` or `clocks`. */
  readonly check: string;
  /** `bad`: something does not or will not work. `warning`: it works but needs attention. */
  readonly state: 'good' | 'warning' | 'bad' | 'skipped';
  readonly text: string;
  /** The suggested fix, or null if there is nothing to do. */
  readonly todo: string | null;
}

export interface NodeFacts {
  /** Null if no node is running. */
  readonly status: Status | null;
  /** The file system of the data directory. Null if there is none. */
  readonly disk: Disk | null;
  /** The process's limit of open files. Null if it is unknown. */
  readonly openFilesMax: number | null;
}

/** Prepares text from another node, such as its name, for display. A terminal must escape control characters. */
type Quote = (text: string) => string;
const asIs: Quote = (text) => text;

type Found = Omit<Finding, 'check'>;

const good = (text: string): Found => ({ state: 'good', text, todo: null });
const bad = (text: string, todo: string): Found => ({ state: 'bad', text, todo });
const warning = (text: string, todo: string): Found => ({ state: 'warning', text, todo });
const skipped = (text: string): Found => ({ state: 'skipped', text, todo: null });

/** Returns the findings of all checks, in the order below. */
export function diagnose({ status, disk, openFilesMax }: NodeFacts, quote: Quote = asIs): Finding[] {
  const warnings = warningsOf(status, disk);
  const isFine = (kind: WarningKind): boolean => !warnings.some((each) => each.kind === kind);
  const linked = status === null || hasClosedLinks(status) ? null : status;
  const checks = {
    'open files': [checkOpenFiles(openFilesMax)],
    directory: disk !== null && isFine('disk') ? [good(diskText(disk))] : [],
    keys: status?.keyRotation === undefined ? [] : [ROTATION[status.keyRotation]],
    TLS: [],
    tokens: [],
    node: status === null ? [] : checkNode(status, quote),
    clocks: [...checkOwnClock(status), checkClocks(status)],
    members: status === null ? [] : [...checkFreshness(status, quote), ...checkMemberVersions(status)],
    agreement: linked === null ? [] : checkAgreement(linked, quote),
    spaces: linked === null ? [] : checkSpaces(linked, quote),
    backups: [
      ...(status?.backups && isFine('backups') ? [good(`Backups: ${backupsText(status.backups)}.`)] : []),
      // Only a node with a key counts refused proofs.
      ...(status?.backups && status.peers.refusedProofs !== null ? [KEY_COPY] : []),
    ],
    recovery: status === null ? [] : checkRecovery(status, quote),
    stock: status === null ? [] : stockProblemsOf(status, quote),
    'sign-in': providersOf(status).flatMap((each) => checkProvider(each, quote)),
    // The bad findings are among the warnings. With a certificate that ends, the pages outlive nothing.
    app: (linked === null ? [] : checkApp(linked, quote)).filter(({ state }) =>
      state === 'good' ? isFine('certificate') : state !== 'bad',
    ),
    LAN: status === null ? [] : checkDiscovery(status, quote),
  };
  return Object.entries(checks).flatMap(([check, all]) => [
    ...warnings
      .filter(({ kind }) => checkOf(kind) === check)
      .map(({ state, text, todo }) => ({ check, state, text: quote(text), todo: quote(todo) })),
    ...all.map((found) => ({ check, ...found })),
  ]);
}

/** Returns the check that lists a kind of warning. A node of a later release may report an unknown kind. */
export const checkOf = (kind: string): string => WARNING_CHECKS[kind as WarningKind] ?? 'node';

// ---------------------------------------------------------------- the machine

/** Each connection uses a file descriptor. A node may have 10,000 connections, and the store needs a few dozen more. */
const OPEN_FILES_LEAST = 4_096;

function checkOpenFiles(limit: number | null): Found {
  if (limit === null) return skipped('This system does not report the limit on open files.');
  const text = `A process may open ${limit === Number.POSITIVE_INFINITY ? 'any number of' : limit} files.`;
  if (limit >= OPEN_FILES_LEAST) return good(text);
  return warning(
    text,
    'Each connection uses one. Raise the limit with ulimit -n 65536, or with LimitNOFILE= in the systemd unit.',
  );
}

// ---------------------------------------------------------------- keys and sign-in

/** A node knows only its own keys. `hearsay key status` asks all members. */
const ROTATION = {
  spreading: warning(
    'A key rotation has begun, and this member still uses the old key.',
    'Resume it with "hearsay key rotate", which names the members that it waits for.',
  ),
  switched: warning(
    'A key rotation is unfinished: the old key still works.',
    'See "hearsay key status". When the devices have connected, end it with "hearsay key retire".',
  ),
};

/** No check can tell whether a copy exists. */
const KEY_COPY = skipped(
  'The cluster key is in no backup. Keep a copy off this machine, and again after a rotation: "hearsay invite" prints it.',
);

/** Returns nothing for a provider that has a warning. */
function checkProvider({ provider, keyCount, fetchedMs, error }: NonNullable<Status['oidc']>, quote: Quote): Found[] {
  if (error !== null) return [];
  if (fetchedMs === null) return [skipped(`The node is fetching the keys of ${quote(provider)}.`)];
  return keyCount > 0 ? [good(`The node has ${counted(keyCount, 'key')} of ${quote(provider)}.`)] : [];
}

// ---------------------------------------------------------------- the node

function checkRecovery({ recovery }: Status, quote: Quote): Found[] {
  if (recovery?.isOpen !== true) return [];
  const left = spanText(Math.max(0, recovery.closesAtMs - Date.now()));
  const text = `The recovery window is open for ${quote(admittedText(recovery.users))}, and closes in ${left}: ${returnsText(recovery)}.`;
  return [warning(text, `${RECOVERY_RISK} When the devices are back, run: hearsay recovery close`)];
}

function checkNode(status: Status, quote: Quote): Found[] {
  const { name, node, role, listening } = status;
  const problems = problemsOf(status, quote).map((text) => {
    const [what = '', ...todo] = text.split(/(?<=\.) (?=[A-Z])/);
    return bad(what, todo.length === 0 ? 'See: hearsay status' : todo.join(' '));
  });
  const where = listening === null ? 'does not listen' : `listens on ${listening.host}, port ${listening.port}`;
  const found = [
    good(`${quote(name)} (${node.slice(0, 8)}) runs as a ${role} and ${where}. Sync: ${syncText(status, quote)}.`),
    ...problems,
  ];
  const isOutside = (address: string): boolean => URL.canParse(address) && !isLoopback(new URL(address).hostname);
  const isHidden = listening !== null && isLoopback(listening.host);
  if (isHidden && othersOf(status).some(({ addresses }) => addresses.some(isOutside))) {
    const text = 'The node listens only on loopback, so members on other machines cannot connect to it.';
    found.push(warning(text, 'Start it with --lan, or with --host 0.0.0.0.'));
  }
  return found;
}

const isLoopback = (host: string): boolean => /^(localhost$|::1$|\[::1\]$|127\.)/.test(host);

/** Returns the other current members, least healthy first. */
function othersOf({ members }: Status): Status['members'] {
  const states = ['down', 'suspect', null, 'alive'];
  const rankOf = ({ peer }: (typeof members)[number]): number => states.indexOf(peer?.state ?? null);
  return members
    .filter(({ isSelf, isCurrent }) => isCurrent && !isSelf)
    .toSorted((a, b) => rankOf(a) - rankOf(b) || a.name.localeCompare(b.name));
}

/** The number of members that the sync text names. */
const REASONS_MAX = 3;

/**
 * Describes the sync state. The JSON value is also 'catching up' when the node lacks nothing and only waits for another
 * member, such as one that has died and is not yet marked down. In that case the text names the member instead.
 */
export function syncText(status: Status, quote: Quote = asIs): string {
  const { sync, role, links, progress } = status;
  if (sync === 'cut off' && status.freshness?.isRestSwitchedOff) return 'alone: the other members are switched off';
  if (sync === 'cut off') return 'cut off: no member is connected';
  if (sync !== 'catching up') return sync ?? 'unknown';
  if (progress !== undefined) {
    const total = progress.eventsTotal.toLocaleString('en-US');
    return `${sync}: ${progress.percent} % (${progress.events.toLocaleString('en-US')} of ${total} events)`;
  }
  // An older node reports no progress.
  const connected = links.filter((link) => link.role === 'member' && ['equal', 'syncing'].includes(link.state));
  if (connected.some(({ state, eventsToReceive }) => state !== 'equal' && eventsToReceive !== 0)) return sync;
  const reasons = othersOf(status).flatMap(({ node, name, peer }) => {
    const link = connected.find((each) => each.node === node);
    if (link !== undefined) return (link.eventsToSend ?? 0) > 0 ? [`${quote(name)} is behind`] : [];
    // A leaf needs only one link, and no node waits for a member that is down.
    return role === 'leaf' || peer?.state === 'down' || isSwitchedOff(status, node)
      ? []
      : [`${quote(name)} is not connected`];
  });
  if (reasons.length === 0) return status.freshness?.isRestSwitchedOff ? 'up to date with connected members' : sync;
  const more = reasons.length > REASONS_MAX ? `, and ${reasons.length - REASONS_MAX} more` : '';
  return `up to date with connected members; ${reasons.slice(0, REASONS_MAX).join(', ')}${more}`;
}

/** A node whose disk is full closes its links. It then cannot tell which members run. */
const hasClosedLinks = ({ failure, links }: Status): boolean => failure !== null && links.length === 0;

/** Returns the problems that need action. The first sentence of each is the problem, and the rest is the fix. */
export function problemsOf(status: Status, quote: Quote = asIs): string[] {
  const { state, failure, wentBack, isRemoved, isReturning, members, peers, links } = status;
  const found: string[] = [];
  if (failure?.isRetrying) found.push(sentence(quote(failure.message)));
  else if (failure !== null) found.push(`The node has failed [${failure.code}]: ${sentence(quote(failure.message))}`);
  else if (state !== 'open' && state !== 'read-only') found.push(`The node is ${state}.`);
  if (isRemoved) {
    found.push(
      'The node was removed from its cluster and does not sync. To rejoin under a new id: hearsay start --rejoin',
    );
  } else if (isReturning) {
    found.push(
      'The node was offline and sends nothing until it has caught up with a member. If no other member is left: hearsay start --alone',
    );
  }
  if (wentBack) {
    found.push(
      "Peers had events under this node's id that it lacked: its data was rolled back, or a copy of its directory ran elsewhere.",
    );
  }
  for (const { node, name, peer, isCurrent } of members) {
    // A removed node receives no heartbeats, so it cannot tell which members are down.
    if (isRemoved || hasClosedLinks(status) || !isCurrent || peer?.state !== 'down') continue;
    // A member that was shut down weeks ago is among the warnings.
    if (peer.seenAs === 'stopped' || isSwitchedOff(status, node)) continue;
    const why = peer.reason === null ? '' : ` (${quote(peer.reason)})`;
    found.push(`${quote(name)} is down${why}. If it is permanently gone: hearsay members remove ${node.slice(0, 8)}`);
  }
  for (const { clockSkewMs, ...link } of links) {
    if (clockSkewMs === null || Math.abs(clockSkewMs) < SKEW_MS) continue;
    const way = clockSkewMs > 0 ? 'ahead of' : 'behind';
    found.push(
      `The wall clock of ${quote(shownName(link) ?? 'a peer')} is ${offsetText(Math.abs(clockSkewMs))} ${way} this node's.`,
    );
  }
  for (const { addresses, refusal } of isRemoved ? [] : peers.targets) {
    if (typeof refusal !== 'string') continue;
    const where = quote(addresses[0] ?? 'a node without an address');
    found.push(
      `The link with ${where} was refused: ${sentence(quote(refusal))} Fix the cause, or remove the address from --join.`,
    );
  }
  if (peers.discovery !== null && peers.discovery.warning !== null) found.push(quote(peers.discovery.warning));
  // An address from `join` may also be that of a known member.
  return [...new Set(found)];
}

/** Returns one line if the node has noticed a problem with wall clocks, and none otherwise. */
export function clockTroubleOf({ clockTrouble }: Status): string[] {
  const offset = offsetText(clockTrouble?.offsetMs ?? 0);
  switch (clockTrouble?.kind) {
    case 'unset':
      return [
        "This node's wall clock is not set: writes with a time to live are rejected, and its other writes lose conflicts.",
      ];
    case 'set back':
      return [
        `This node's wall clock was set back by ${offset}: values written before that may win conflicts and expire late.`,
      ];
    case 'future writes':
      return [
        `This node received writes dated ${offset} ahead of its wall clock: they win conflicts until they are overwritten.`,
      ];
    default:
      return [];
  }
}

/** Members that are down have findings of their own, so this one is never an alarm. */
function checkFreshness({ freshness }: Status, quote: Quote): Found[] {
  if (freshness === undefined || freshness.state === 'current') return [];
  return [skipped(`This node ${lackText(freshness, { quote, timeText: secondText })}.`)];
}

function checkMemberVersions({ counts }: Status): Found[] {
  const newer = counts['ignored: unknown type of message'] ?? 0;
  if (newer === 0) return [];
  const text = `A peer runs a newer version: it sent ${newer} messages of types that this node does not know.`;
  return [warning(text, 'Upgrade this node. Upgrade a cluster one node at a time.')];
}

function checkDiscovery({ peers: { discovery } }: Status, quote: Quote): Found[] {
  if (discovery === null) return [];
  if (discovery.warning !== null) return [warning(quote(discovery.warning), 'List the nodes with --join instead.')];
  const ours = discovery.sightings.filter(({ isOurs }) => isOurs).length;
  const others = discovery.sightings.length - ours;
  return [good(`LAN discovery found ${ours} nodes of this cluster and ${others} of other clusters.`)];
}

/** Returns nothing until spaces are enabled. */
function checkSpaces(status: Status, quote: Quote): Found[] {
  const problems = spacesProblemsOf(status, quote).map(({ needsHolders, ...found }) =>
    needsHolders && status.freshness?.isRestSwitchedOff ? skipped(found.text) : found,
  );
  if (status.spaces === undefined || problems.length > 0) return problems;
  const moveCount = status.spaces.moves.reduce((sum, { slots }) => sum + slots, 0);
  const moves = moveCount === 0 ? 'is on its owners' : `is available, with ${counted(moveCount, 'move')} left`;
  const zones = [...new Set(status.spaces.members.flatMap(({ zone }) => zone || []))].toSorted().map(quote);
  const spread = zones.length === 0 ? '' : ` Quorum writes survive the loss of any one zone: ${zones.join(', ')}.`;
  return [good(`Every slot ${moves}. This node stores ${counted(status.spaces.local.stored, 'space')}.${spread}`)];
}

// ---------------------------------------------------------------- agreement

/** Returns nothing while agreement is off. */
export function checkAgreement(status: Status, quote: Quote = asIs): Found[] {
  const { agreement, members } = status;
  if (agreement === undefined) return [];
  const { failure, jobCounts, queues } = agreement;
  const nameOf = (id: string): string => quote(members.find(({ node }) => node === id)?.name ?? id.slice(0, 8));
  if (failure !== null) {
    const text = `This node takes no part in agreement [${failure.code}]: ${sentence(quote(failure.message))}`;
    return [bad(text, 'Fix the cause and restart the node.')];
  }
  // A directory has no connections, so it would report every voter as absent.
  const found = status.state === 'read-only' ? [] : checkVoting(status, agreement, nameOf);
  if (jobCounts.dead > 0) {
    const names = queues.filter(({ dead }) => dead > 0).map(({ name }) => quote(name));
    const where =
      names.length === 0 ? '' : `, in ${names.slice(0, 3).join(', ')}${names.length > 3 ? ' and more' : ''}`;
    const text = `${jobCounts.dead} ${jobCounts.dead === 1 ? 'job is a dead letter' : 'jobs are dead letters'}${where}.`;
    found.push(warning(text, 'See: hearsay queue list QUEUE --state dead. Then requeue or discard each job.'));
  }
  return found;
}

function checkVoting(status: Status, agreement: AgreementReport, nameOf: (id: string) => string): Found[] {
  const offText = votersOffText(status, nameOf);
  if (offText === null) return [checkLeader(agreement, nameOf), ...checkVoters(agreement, nameOf)];
  return [...(agreement.state === 'available' ? [checkLeader(agreement, nameOf)] : []), skipped(offText)];
}

/** Lists the voters that are switched off, and the effect on agreement. Returns null if none is, or if there is another problem. */
export function votersOffText(status: Status, nameOf: (id: string) => string): string | null {
  const { agreement, freshness } = status;
  if (agreement === undefined || !freshness?.isRestSwitchedOff) return null;
  const off = agreement.voters.filter(({ node }) => isSwitchedOff(status, node)).map(({ node }) => nameOf(node));
  if (off.length === 0 || agreement.state === 'conflict' || agreement.isChangingVoters) return null;
  const effect =
    agreement.state === 'available'
      ? restartRiskOf(agreement)
      : 'Agreed keys, leases and queues are unavailable meanwhile.';
  return `Voters are switched off: ${off.join(', ')}.${effect === null ? '' : ` ${effect}`}`;
}

/** Null unless one more restart would leave no majority of named runs. */
function restartRiskOf({ state, voters, trustDisks }: AgreementReport): string | null {
  const named = voters.filter((voter) => voter.state === 'named').length;
  if (state !== 'available' || named === voters.length || 2 * (named - 1) > voters.length) return null;
  const isMissing = voters.some((voter) => voter.state !== 'named' && voter.state !== 'restarted');
  const until = trustDisks || !isMissing ? 'during the restart' : 'until every voter is back, or until a recovery';
  return `Do not restart another voter now: agreement would stop ${until}.`;
}

function checkLeader({ state, leader, voters }: AgreementReport, nameOf: (id: string) => string): Found {
  if (state === 'conflict') {
    return bad(
      'Agreement was founded twice, by separate parts of the cluster. All its requests are refused.',
      'Choose one table. On a member that has it, run: hearsay agreement recover',
    );
  }
  if (state === 'available' && leader !== null) {
    const named = voters.filter((voter) => voter.state === 'named').length;
    return good(`${nameOf(leader)} leads agreement. Voters ready: ${named} of ${voters.length}.`);
  }
  return bad(
    'Agreement has no leader, so agreed keys, leases and queues are unavailable. Ordinary data is not affected.',
    'Start or reconnect the missing voters. Only if they are permanently gone: hearsay agreement recover',
  );
}

function checkVoters(agreement: AgreementReport, nameOf: (id: string) => string): Found[] {
  const { voters, isChangingVoters } = agreement;
  const replace = 'hearsay agreement voters NODE…';
  const found = voters.flatMap((voter) => {
    const who = `The voter ${nameOf(voter.node)}`;
    if (voter.state === 'absent')
      return [warning(`${who} is not connected.`, `Start it. If it is permanently gone, replace it: ${replace}`)];
    if (voter.state !== 'restarted') return [];
    const todo = 'The leader names it within seconds, unless a copy of the node is still running. Stop any copy.';
    return [warning(`${who} has restarted and is not named yet.`, todo)];
  });
  const risk = restartRiskOf(agreement);
  if (risk !== null) found.push(warning(risk, 'Wait until "hearsay agreement status" shows every voter as named.'));
  if (isChangingVoters) {
    const text =
      'The voters are being changed. Until that ends, a majority of both the old and the new ones is needed.';
    found.push(warning(text, 'Keep all of them running.'));
  }
  return found;
}

// ---------------------------------------------------------------- wall clocks

/** A larger wall-clock skew lets the wrong concurrent write win and makes values expire at the wrong time. */
const SKEW_MS = 1_000;

const USE_NTP = 'Synchronise all machines with a time server, for example: timedatectl set-ntp true';

/** A problem that may already be over is only a warning. */
function checkOwnClock(status: Status | null): Found[] {
  if (status === null) return [];
  const finding = status.clockTrouble?.kind === 'unset' ? bad : warning;
  return clockTroubleOf(status).map((text) => finding(text, USE_NTP));
}

function checkClocks(status: Status | null): Found {
  if (status === null) return skipped('No node has sent its status, so wall clocks cannot be compared.');
  const skews = status.links.flatMap(({ clockSkewMs }) => (clockSkewMs === null ? [] : [Math.abs(clockSkewMs)]));
  if (skews.length === 0) return skipped('No peer is connected, so wall clocks cannot be compared.');
  // The `node` check names each peer whose wall clock is far off.
  const most = Math.max(...skews);
  if (most >= SKEW_MS) {
    return bad(`Wall clocks are up to ${offsetText(most)} apart, so the wrong concurrent write may win.`, USE_NTP);
  }
  const subject =
    skews.length === 1
      ? 'The wall clock of 1 connected node is'
      : `The wall clocks of ${skews.length} connected nodes are`;
  return good(`${subject} within ${Math.ceil(most)} ms of this node's.`);
}

// ---------------------------------------------------------------- text

const OFFSET_UNITS = [
  ['years', 365.25 * 86_400_000],
  ['days', 86_400_000],
  ['hours', 3_600_000],
  ['minutes', 60_000],
] as const;

/** Formats the difference between two wall clocks: `3.5 s`, `12.0 minutes`, `57.0 years`. */
function offsetText(ms: number): string {
  const [unit, unitMs] = OFFSET_UNITS.find(([, each]) => ms >= 2 * each) ?? ['s', 1_000];
  return `${(ms / unitMs).toFixed(1)} ${unit}`;
}

/** Ends text from another source with a full stop, so that a sentence can follow it. */
const sentence = (text: string): string => (/[.?!]$/.test(text) ? text : `${text}.`);
