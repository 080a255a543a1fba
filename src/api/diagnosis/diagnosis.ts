/**
 * Finds a node's problems and suggests fixes. `GET /v1/doctor` and `hearsay doctor` both call `diagnose`, so they cannot
 * disagree. The command calls it itself, because it must also work with a stopped node and with one that lacks the route.
 *
 * Why data does not flow comes from network.ts. What will stop the node later comes from warnings.ts, and is listed first under its check.
 *
 * Everything here is computed from facts that the caller passes in. It uses no disk and no network, and it loads
 * only this folder, so the command can import it without loading the library.
 */
import type { AgreementReport } from '../../runtime/coordination/operator.ts';
import type { Member, Status } from '../types/responses.ts';
import { checkApp } from './app.ts';
import { backupsText, spanText } from './backups.ts';
import { contactOf, isCause, isConnected, othersOf } from './contact.ts';
import { bad, type Finding, type Found, good, skipped, warning } from './finding.ts';
import { isSwitchedOff, lackText, secondText, type Wording } from './freshness.ts';
import { isCutOff, networkProblemsOf, unseenStopsOf } from './network.ts';
import {
  admittedText,
  RECOVERY_RISK,
  returnsText,
  SUSPENDED_ADVICE,
  suspendedText,
  turnedAwayAdvice,
  turnedAwayText,
} from './recovery.ts';
import { counted, isLoopback, listText, sentence } from './text.ts';
import { spacesProblemsOf } from './spaces.ts';
import { stockProblemsOf } from './stock.ts';
import { checkSwarm } from './swarm.ts';
import { type Disk, diskText, providersOf, WARNING_CHECKS, type WarningKind, warningsOf } from './warnings.ts';
import { shownName } from './shown-name.ts';
import { shownStatus } from './shown-status.ts';

export type { Finding };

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
const wordingOf = (quote: Quote): Wording => ({ quote, timeText: secondText });

/** Returns the findings of all checks, in the order below. */
export function diagnose(facts: NodeFacts, quote: Quote = asIs): Finding[] {
  const { disk, openFilesMax } = facts;
  const status = facts.status && shownStatus(facts.status);
  const warnings = warningsOf(status, disk);
  const isFine = (kind: WarningKind): boolean => !warnings.some((each) => each.kind === kind);
  const linked = status === null || hasClosedLinks(status) ? null : status;
  const isAlone = status !== null && isCutOff(status);
  // On a node that is cut off, these problems are only effects of that, so they lose their advice and raise no alarm.
  const asEffects = (all: Found[]): Found[] =>
    isAlone ? all.map((each) => (each.todo === null ? each : skipped(each.text))) : all;
  // The keys are public, as `Finding.check`. bin/commands/doctor.ts shows only the checks that it lists too.
  const checks = {
    'open files': [checkOpenFiles(openFilesMax)],
    directory: disk !== null && isFine('disk') ? [good(diskText(disk))] : [],
    keys: status?.keyRotation === undefined ? [] : [ROTATION[status.keyRotation]],
    TLS: [],
    tokens: [],
    swarm: status === null ? [] : checkSwarm(status),
    node: status === null ? [] : checkNode(status, quote),
    clocks: checkClocks(status, quote),
    members:
      status === null
        ? []
        : [
            ...checkFreshness(status, quote),
            ...checkReleases(status, quote),
            ...checkOutdated(status, quote),
            ...checkMembers(linked, quote),
          ],
    agreement: linked === null ? [] : asEffects(checkAgreement(linked, quote)),
    spaces: linked === null ? [] : asEffects(checkSpaces(linked, quote)),
    backups: [
      ...(status?.backups && isFine('backups') ? [good(`Backups: ${backupsText(status.backups)}.`)] : []),
      // `refusedProofs` is null if the node has no cluster key.
      ...(status?.backups && status.peers.refusedProofs !== null ? [KEY_COPY] : []),
    ],
    recovery: status === null ? [] : [...checkRecovery(status, quote), ...checkTurnedAway(status)],
    stock: status === null ? [] : stockProblemsOf(status, quote),
    'sign-in': providersOf(status).flatMap((each) => checkProvider(each, quote)),
    // warnings.ts already lists the bad findings. The good one says that the pages outlive any one member, so it is
    // left out while there is a warning about a certificate.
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

function checkTurnedAway({ turnedAway, suspended, recovery }: Status): Found[] {
  const listing = 'To list them, run: hearsay recovery status';
  return [
    ...(turnedAway ? [warning(turnedAwayText(turnedAway), `${turnedAwayAdvice(recovery)} ${listing}`)] : []),
    ...(suspended ? [warning(suspendedText(suspended), `${SUSPENDED_ADVICE} ${listing}`)] : []),
  ];
}

function checkRecovery({ recovery }: Status, quote: Quote): Found[] {
  if (recovery?.isOpen !== true) return [];
  const left = spanText(Math.max(0, recovery.closesAtMs - Date.now()));
  const text = `The recovery window is open for ${quote(admittedText(recovery.users))}, and closes in ${left}: ${returnsText(recovery)}.`;
  return [warning(text, `${RECOVERY_RISK} When the devices are back, run: hearsay recovery close`)];
}

function checkNode(status: Status, quote: Quote): Found[] {
  const { name, node, role, listening } = status;
  const where = listening === null ? 'does not listen' : `listens on ${listening.host}, port ${listening.port}`;
  const problems = nodeProblemsOf(status, quote);
  const sync = problems.length === 0 ? ` Sync: ${syncText(status, quote)}.` : '';
  const found = [good(`${quote(name)} (${node.slice(0, 8)}) runs as a ${role} and ${where}.${sync}`), ...problems];
  const isOutside = (address: string): boolean => URL.canParse(address) && !isLoopback(new URL(address).hostname);
  const isHidden = role === 'member' && listening !== null && isLoopback(listening.host);
  if (isHidden && othersOf(status.members).some(({ addresses }) => addresses.some(isOutside))) {
    const text = 'The node listens only on loopback, so members on other machines cannot connect to it.';
    found.push(warning(text, 'Start it with --lan, or with --host 0.0.0.0.'));
  }
  return found;
}

/** The number of members that the sync text names. */
const REASONS_MAX = 3;

/**
 * Describes the sync state. The JSON value is also 'catching up' when the node lacks nothing and only waits for another
 * member, such as one that has died and is not yet marked down. In that case the text names the member instead.
 */
export function syncText(reported: Status, quote: Quote = asIs): string {
  const status = shownStatus(reported);
  const { sync, links, progress, freshness } = status;
  const others = othersOf(status.members).map((member) => ({ ...member, contact: contactOf(status, member) }));
  if (sync === 'cut off' && freshness?.isRestSwitchedOff && networkProblemsOf(status, wordingOf(quote)).length === 0)
    return `alone: the other members ${freshness.state === 'current' ? 'are' : 'seem to be'} switched off`;
  if (sync === 'cut off') return 'cut off: no member is connected';
  if (sync === 'in sync' && status.role === 'member' && others.some(({ contact }) => isCause(contact)))
    return 'in sync with the connected members only';
  if (sync !== 'catching up') return sync ?? 'unknown';
  if (progress !== undefined) {
    const total = progress.eventsTotal.toLocaleString('en-US');
    return `${sync}: ${progress.percent} % (${progress.events.toLocaleString('en-US')} of ${total} events)`;
  }
  const connected = links.filter((link) => link.role === 'member' && ['equal', 'syncing'].includes(link.state));
  if (connected.some(({ state, eventsToReceive }) => state !== 'equal' && eventsToReceive !== 0)) return sync;
  const reasons = others.flatMap(({ node, name, peer, contact }) => {
    const link = connected.find((each) => each.node === node);
    if (link !== undefined) return (link.eventsToSend ?? 0) > 0 ? [`${quote(name)} is behind`] : [];
    // A leaf needs only one link, and no node waits for a member that is down.
    return status.role === 'leaf' || peer?.state === 'down' || contact === 'off'
      ? []
      : [`${quote(name)} is not connected`];
  });
  if (reasons.length === 0) return freshness?.isRestSwitchedOff ? 'up to date with connected members' : sync;
  const more = reasons.length > REASONS_MAX ? `, and ${reasons.length - REASONS_MAX} more` : '';
  return `up to date with connected members; ${reasons.slice(0, REASONS_MAX).join(', ')}${more}`;
}

/** A node whose disk is full closes its links. It then cannot tell which members run. */
const hasClosedLinks = ({ failure, links }: Status): boolean => failure !== null && links.length === 0;

/** Returns the problems of the node, its network and its wall clock, the likeliest cause of the others first. */
export function problemsOf(reported: Status, quote: Quote = asIs): Found[] {
  const status = shownStatus(reported);
  const isProblem = ({ todo }: Found): boolean => todo !== null;
  return [
    ...nodeProblemsOf(status, quote),
    ...checkClocks(status, quote),
    ...checkDiscovery(status, quote),
    ...checkTurnedAway(status),
  ].filter(isProblem);
}

/** Returns the sentence that stands first if there is no problem. */
export function calmText(status: Status | null, quote: Quote = asIs): string {
  if (status === null) return 'No node is running, and this machine has no problem that would stop one.';
  if (status.state === 'read-only')
    return 'This is what the directory holds. Only a running node knows the state of its members.';
  const shown = shownStatus(status);
  const stopped = stoppedOf(shown).map(({ name }) => quote(name));
  const sentences = [
    unseenStopsOf(shown, wordingOf(quote))?.text ?? 'No problems found.',
    stopped.length > 0 && `${listText(stopped)} ${stopped.length === 1 ? 'was' : 'were'} shut down.`,
    shown.agreement?.state === 'unavailable' &&
      'Locks, queues and agreed keys are unavailable until every voter is on.',
  ];
  return sentences.filter(Boolean).join(' ');
}

const stoppedOf = (status: Status): Member[] =>
  othersOf(status.members).filter((member) => contactOf(status, member) === 'off' && member.peer?.seenAs === 'stopped');

function nodeProblemsOf(status: Status, quote: Quote): Found[] {
  const { state, failure, wentBack, isRemoved, isReturning } = status;
  const found: Found[] = [];
  if (failure?.isRetrying) found.push(withAdvice(quote(failure.message)));
  else if (failure !== null) found.push(withAdvice(`The node has failed [${failure.code}]: ${quote(failure.message)}`));
  else if (state !== 'open' && state !== 'read-only') found.push(withAdvice(`The node is ${state}`));
  if (isRemoved)
    found.push(
      bad(
        'The node was removed from its cluster and does not sync.',
        'To rejoin under a new id, restart it with --rejoin.',
      ),
    );
  found.push(...networkProblemsOf(status, wordingOf(quote)));
  if (isReturning && !isRemoved) {
    const text = 'The node was offline and sends nothing until it has caught up with a member.';
    found.push(bad(text, 'If no other member is left, restart it with --alone.'));
  }
  if (wentBack) {
    const text =
      "Peers had events under this node's id that it lacked: its data was rolled back, or a copy of its directory ran elsewhere.";
    found.push(bad(text, 'Stop any copy. The node fetches those events by itself.'));
  }
  return found;
}

/** The first sentence of an error's message is the problem, and the rest is the fix. */
function withAdvice(message: string): Found {
  const [text = '', ...todo] = sentence(message).split(/(?<=\.) (?=[A-Z])/);
  return bad(text, todo.join(' ') || "See the node's log.");
}

/** Returns one line if the node has noticed a problem with wall clocks, and none otherwise. */
function clockTroubleOf({ clockTrouble }: Status): string[] {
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
  return [skipped(`This node ${lackText(freshness, wordingOf(quote))}.`)];
}

/** Returns nothing for a member that has a problem, because the check `node` names it. */
function checkMembers(status: Status | null, quote: Quote): Found[] {
  if (status === null) return [];
  const others = othersOf(status.members);
  if (others.length === 0) return status.sync === 'cut off' ? [] : [skipped('The cluster has no other members.')];
  return [
    ...others
      .filter(isConnected)
      .map((member) => good(`${quote(member.name)} is connected${runsText(member, quote)}.`)),
    ...stoppedOf(status).map(({ name, peer }) =>
      skipped(`${quote(name)} was shut down at ${secondText(peer?.seenMs ?? 0)}.`),
    ),
    ...[unseenStopsOf(status, wordingOf(quote)) ?? []].flat(),
  ];
}

/** Releases up to this one do not state theirs. */
export const SILENT_RELEASE = '0.5.0';

const runsText = ({ peer }: Member, quote: Quote): string =>
  peer?.release === undefined ? '' : `, and runs hearsay ${quote(peer.release ?? `${SILENT_RELEASE} or earlier`)}`;

function checkReleases({ release, links }: Status, quote: Quote): Found[] {
  if (release === undefined) return [];
  const newer = links.filter(
    (link) => link.role === 'member' && (link.release ?? '').localeCompare(release, 'en', { numeric: true }) > 0,
  );
  if (newer.length === 0) return [];
  const names = listText(newer.map((link) => quote(shownName(link) ?? 'a peer')));
  const todo = 'Upgrade this node. Upgrade a cluster one node at a time.';
  return [warning(`This node runs hearsay ${quote(release)}, which is older than that of ${names}.`, todo)];
}

/** A member that is turned away is a problem, because it counts for no quorum. A leaf only works as if it were offline. */
function checkOutdated({ peers: { outdated = [] }, members }: Status, quote: Quote): Found[] {
  const describe = (role: 'member' | 'leaf', noun: string): string | undefined => {
    const names = outdated
      .filter((peer) => peer.role === role)
      .map(({ node, name }) => members.find((each) => each.node === node)?.name || name || node?.slice(0, 8))
      .map((name) => quote(name ?? 'an unnamed one'));
    if (names.length === 0) return undefined;
    return `This node turns away ${counted(names.length, noun)} with a release of hearsay that is too old: ${listText(names)}.`;
  };
  const [ofMembers, ofLeaves] = [describe('member', 'member'), describe('leaf', 'device')];
  const update =
    'Update their app, which then sends their unsent work. The page Devices of the console shows their users.';
  return [
    ...(ofMembers ? [bad(ofMembers, 'Upgrade each of them. See docs/lan/UPGRADING.md.')] : []),
    ...(ofLeaves ? [warning(ofLeaves, update)] : []),
  ];
}

function checkDiscovery({ peers: { discovery }, sync }: Status, quote: Quote): Found[] {
  if (discovery === null) return [];
  if (discovery.warning !== null) {
    const text = `LAN discovery's last attempt has failed: ${sentence(quote(discovery.warning))}`;
    // For a node that is cut off, the check `node` has the likelier cause.
    return [sync === 'cut off' ? skipped(text) : warning(text, 'List the nodes with --join instead.')];
  }
  // Announcements are remembered for minutes, so they do not show that the network still works.
  if (sync === 'cut off' || discovery.sightings.length === 0) return [skipped('LAN discovery is on.')];
  const ours = discovery.sightings.filter(({ isOurs }) => isOurs).length;
  const others = discovery.sightings.length - ours;
  return [
    good(
      `In the last 5 minutes, LAN discovery has heard ${counted(ours, 'node')} of this cluster and ${others} of other clusters.`,
    ),
  ];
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
  return `Voters ${freshness.state === 'current' ? 'are' : 'seem to be'} switched off: ${off.join(', ')}.${effect === null ? '' : ` ${effect}`}`;
}

/**
 * Returns null unless one more restart would leave no majority of the voters `named`. A voter is `named` if it is
 * connected and the agreement table names its current run. After a restart, the leader must first name the new run.
 * Without that majority, a quorum needs all voters, unless `trustDisks` is set (docs/internals/AGREEMENT.md).
 */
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
      'Agreement was bootstrapped twice, by separate parts of the cluster. All its requests are refused.',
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

function checkClocks(status: Status | null, quote: Quote): Found[] {
  if (status === null) return [skipped('No node has sent its status, so wall clocks cannot be compared.')];
  // A problem that may already be over is only a warning.
  const own = clockTroubleOf(status).map((text) =>
    (status.clockTrouble?.kind === 'unset' ? bad : warning)(text, USE_NTP),
  );
  const skews = status.links.flatMap(({ clockSkewMs, ...link }) =>
    clockSkewMs === null ? [] : [{ link, ms: clockSkewMs }],
  );
  if (skews.length === 0) return [...own, skipped('No peer is connected, so wall clocks cannot be compared.')];
  const wrong = skews
    .filter(({ ms }) => Math.abs(ms) >= SKEW_MS)
    .map(({ link, ms }) => {
      const offset = `${offsetText(Math.abs(ms))} ${ms > 0 ? 'ahead of' : 'behind'}`;
      const text = `The wall clock of ${quote(shownName(link) ?? 'a peer')} is ${offset} this node's, so the wrong concurrent write may win.`;
      return bad(text, USE_NTP);
    });
  if (wrong.length > 0) return [...own, ...wrong];
  const most = skews.reduce((max, { ms }) => Math.max(max, Math.abs(ms)), 0);
  const subject =
    skews.length === 1
      ? 'The wall clock of 1 connected node is'
      : `The wall clocks of ${skews.length} connected nodes are`;
  return [...own, good(`${subject} within ${Math.ceil(most)} ms of this node's.`)];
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
