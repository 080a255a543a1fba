/**
 * Lists what will stop a node or its cluster unless somebody acts. Nobody runs `doctor` while all seems well, so the
 * same list appears in the status, the console, the log and the metrics.
 *
 * Advice about a set-up that may be intended, such as an app without TLS, does not belong here: it would never go away.
 * The texts contain other nodes' names as they are, so a terminal must escape them.
 */
import type { Duplicate } from '../../core/replica/retries/reports.ts';
import type { Status } from '../types/responses.ts';
import type { SpacesStatus } from '../types/status.ts';
import type { PortFacts, TlsFacts, Warning } from '../types/warnings.ts';
import { checkApp } from './app.ts';
import { backupsProblemOf, spanText } from './backups.ts';
import { duplicateWarnings, SEARCH_LOGS } from './duplicates.ts';
import { isSwitchedOff } from './freshness.ts';
import { withDistinctNames } from './shown-status.ts';
import { bytesText, counted } from './text.ts';

/**
 * Each kind of warning, and the check of `doctor` that lists it. The kinds are public: they appear in the status, and
 * as labels of the metric `hearsay_warnings`.
 */
export const WARNING_CHECKS = {
  certificate: 'TLS',
  renewal: 'TLS',
  disk: 'directory',
  size: 'directory',
  backups: 'backups',
  member: 'members',
  trash: 'members',
  voter: 'agreement',
  table: 'agreement',
  token: 'tokens',
  connections: 'node',
  actors: 'node',
  provider: 'sign-in',
  app: 'app',
  duplicate: 'node',
  rules: 'node',
} as const;

export type WarningKind = keyof typeof WARNING_CHECKS;

export interface Disk {
  readonly freeBytes: number;
  readonly totalBytes: number;
  /** Absent if the file system does not limit the number of files. */
  readonly freeInodes?: number;
}

/** Only the running node has the optional facts. */
export interface WarningFacts {
  readonly nowMs: number;
  readonly status: (Status & Pick<SpacesStatus, 'spaceLeaves'>) | null;
  readonly disk: Disk | null;
  /** The size of the store's data file, and the most that this platform can map. */
  readonly size?: { readonly bytes: number; readonly bytesMax: number } | undefined;
  readonly port?: PortFacts | undefined;
  /** When this leaf's token expires, if nothing renews it. */
  readonly tokenExpiresMs?: number | undefined;
  /** The retried writes that count twice. */
  readonly duplicates?: readonly Duplicate[] | undefined;
  /** For each space whose purge waits for another member: since when. */
  readonly purgesWaitingSinceMs?: readonly number[] | undefined;
  /** Whether `duplicates` has reached its limit. */
  readonly mayLackDuplicates?: boolean | undefined;
  /** The cluster's listed tokens that are not revoked. */
  readonly tokens?: readonly { readonly createdMs: number; readonly expiresMs: number | null }[] | undefined;
}

const DAY_MS = 86_400_000;
/** Automatic renewals happen earlier than this. */
const NOTICE_MS = 14 * DAY_MS;
/** The share of a limit from which there is a warning. In the agreement table, one queue alone is refused at 78 %. */
const NEARLY_FULL = 0.7;
/** A cluster can have a thousand absent members. */
const PER_KIND_MAX = 10;

type Found = Omit<Warning, 'kind'>;

const warning = (text: string, todo: string, subject = ''): Found => ({ subject, state: 'warning', text, todo });
const bad = (text: string, todo: string, subject = ''): Found => ({ subject, state: 'bad', text, todo });

/** Returns the warnings, worst first. */
export function findWarnings(reported: WarningFacts): Warning[] {
  const facts = { ...reported, status: reported.status && withDistinctNames(reported.status) };
  const found: Record<WarningKind, Found[]> = {
    certificate: [...ownCertificate(facts), ...reportedCertificates(facts)],
    renewal: failedRenewal(facts),
    disk: lowDisk(facts),
    size: largeStore(facts),
    backups: lateBackups(facts),
    member: absentMembers(facts),
    trash: waitingPurges(facts),
    voter: missingVoters(facts),
    table: fullTable(facts),
    token: [...ownToken(facts), ...listedTokens(facts)],
    connections: manyConnections(facts),
    actors: manyActors(facts),
    provider: failingProviders(facts),
    app: brokenApp(facts),
    duplicate: [...unreadDuplicates(facts), ...duplicateWarnings(facts.duplicates ?? [])],
    rules: missingRules(facts),
  };
  return Object.entries(found)
    .flatMap(([kind, all]) => shortened(kind, all).map((each) => ({ kind, ...each })))
    .toSorted(worstFirst);
}

const worstFirst = (a: Found, b: Found): number => Number(b.state === 'bad') - Number(a.state === 'bad');

/** Returns at most `PER_KIND_MAX` warnings. If there are more, the last one counts those that are left out. */
function shortened(kind: string, all: readonly Found[]): readonly Found[] {
  if (all.length <= PER_KIND_MAX) return all;
  const shown = all.toSorted(worstFirst).slice(0, PER_KIND_MAX - 1);
  const text = `${counted(all.length - shown.length, 'more warning')} of the kind "${kind}" are not shown.`;
  // The warning about a duplicate stays after the operator has corrected the data, so fixing one shows no other.
  const todo = kind === 'duplicate' ? SEARCH_LOGS : 'Fix the others to see them.';
  return [...shown, warning(text, todo, 'more')];
}

/** Returns the node's own list. For a stopped node, returns what can be seen from outside. */
export const warningsOf = (status: Status | null, disk: Disk | null = null): readonly Warning[] =>
  status?.warnings ?? findWarnings({ status, disk, nowMs: Date.now() });

// ---------------------------------------------------------------- what expires

interface Expiring {
  readonly what: string;
  readonly subject: string;
  readonly todo: string;
}

function expiry({ what, subject, todo }: Expiring, leftMs: number, noticeMs = NOTICE_MS): Found[] {
  if (leftMs <= 0) return [bad(`${what} has expired.`, todo, subject)];
  return leftMs < noticeMs ? [warning(`${what} expires in ${spanText(leftMs)}.`, todo, subject)] : [];
}

const RENEW = 'Replace the files of --tls-cert and --tls-key. No restart is needed. See docs/lan/TABLETS.md.';

/** A certificate for over half a year is renewed by a person, who may be on holiday. */
const noticeFor = ({ startsMs, expiresMs }: TlsFacts): number =>
  expiresMs - startsMs > 183 * DAY_MS ? 30 * DAY_MS : NOTICE_MS;

function ownCertificate({ status, port, nowMs }: WarningFacts): Found[] {
  const tls = port?.tls;
  if (status === null || tls === undefined) return [];
  const own = { what: `The certificate of ${status.name}`, subject: status.node, todo: RENEW };
  if (nowMs < tls.startsMs)
    return [bad(`${own.what} is not valid yet.`, "Check this machine's wall clock.", own.subject)];
  const issuer = {
    what: `An issuer of the certificate of ${status.name}`,
    subject: 'issuer',
    todo: 'Get a certificate with a new chain. If its root is new, install that on every device first.',
  };
  return [
    ...expiry(own, tls.expiresMs - nowMs, noticeFor(tls)),
    ...expiry(issuer, tls.issuersExpireMs - nowMs, noticeFor(tls)),
  ];
}

/** The members that serve an app report their certificates to each other. */
function reportedCertificates({ status, port, nowMs }: WarningFacts): Found[] {
  if (status === null) return [];
  return (status.appServers ?? []).flatMap(({ node, certificate }) => {
    const isKnownDirectly = node === status.node && port?.tls !== undefined;
    if (certificate === null || isKnownDirectly) return [];
    const what = `The certificate of ${nameOf(status, node)}`;
    return expiry({ what, subject: node, todo: RENEW }, certificate.expiresMs - nowMs);
  });
}

function failedRenewal({ port }: WarningFacts): Found[] {
  const failure = port?.tls?.renewalFailure ?? null;
  if (failure === null) return [];
  const todo = 'Repair the files before the node restarts. Until then, it keeps the old certificate.';
  return [warning(`The certificate cannot be reloaded. ${failure}`, todo)];
}

function ownToken({ tokenExpiresMs, nowMs }: WarningFacts): Found[] {
  if (tokenExpiresMs === undefined) return [];
  const todo =
    'It needs one to sync. Run "hearsay token create" on a member, and restart this node with the new token.';
  return expiry({ what: "This node's token", subject: 'own', todo }, tokenExpiresMs - nowMs);
}

/** Names no token, because only `admin` may list them. A token for less than four weeks is meant to end. */
function listedTokens({ tokens = [], nowMs }: WarningFacts): Found[] {
  const timesLeft = tokens
    .flatMap(({ createdMs, expiresMs }) =>
      expiresMs === null || expiresMs - createdMs < 2 * NOTICE_MS ? [] : [expiresMs - nowMs],
    )
    .filter((leftMs) => leftMs > 0 && leftMs < NOTICE_MS);
  if (timesLeft.length === 0) return [];
  const which = timesLeft.length === 1 ? 'A token expires' : `${counted(timesLeft.length, 'token')} expire, the first`;
  const todo = 'See "hearsay token list". Give each holder a new token, and revoke the old one.';
  return [warning(`${which} in ${spanText(Math.min(...timesLeft))}.`, todo, 'listed')];
}

// ---------------------------------------------------------------- what fills up

const FREE_BYTES_LEAST = 1_000_000_000;
/** A store needs few files, so it is another program that uses them up. */
const FREE_INODES_LEAST = 1_000;

export const diskText = ({ freeBytes, totalBytes }: Disk): string =>
  `The disk has ${bytesText(freeBytes)} free of ${bytesText(totalBytes)}.`;

function lowDisk({ disk, size }: WarningFacts): Found[] {
  if (disk === null) return [];
  const todo = 'Free some space. A store on a full disk rejects writes.';
  const { freeBytes, freeInodes = Infinity } = disk;
  if (freeBytes < FREE_BYTES_LEAST) return [bad(diskText(disk), todo)];
  if (freeInodes < FREE_INODES_LEAST) {
    const text = `The disk has free space, but only ${counted(freeInodes, 'free inode')}.`;
    return [warning(text, 'Delete files from it (see "df -i"). Without inodes, backups and uploads fail.')];
  }
  // A tenth of a large disk lasts for years, unless the store is large too.
  const wantedBytes = Math.max(Math.min(disk.totalBytes / 10, 5 * FREE_BYTES_LEAST), (size?.bytes ?? 0) / 5);
  return freeBytes < wantedBytes ? [warning(diskText(disk), todo)] : [];
}

function largeStore({ size }: WarningFacts): Found[] {
  if (size === undefined || size.bytes < NEARLY_FULL * size.bytesMax) return [];
  const text = `The store takes ${bytesText(size.bytes)} of the ${bytesText(size.bytesMax)} that a 32-bit Node can hold.`;
  return [warning(text, 'Delete data and run "hearsay compact", or restore a backup with a 64-bit Node.')];
}

function unreadDuplicates({ mayLackDuplicates }: WarningFacts): Found[] {
  if (mayLackDuplicates !== true) return [];
  const text = 'Too many retried writes count twice to list them all. Keys may be missing, and amounts may be too low.';
  return [warning(text, SEARCH_LOGS, 'unread')];
}

/** The same as in src/core/protocol/agreement.ts. It is copied, because diagnosis.ts must load only this folder. */
export const TABLE_BYTES_MAX = 8 * 2 ** 20;

function fullTable({ status }: WarningFacts): Found[] {
  const share = (status?.agreement?.bytes ?? 0) / TABLE_BYTES_MAX;
  if (share < NEARLY_FULL) return [];
  const text = `The agreement table is ${Math.floor(100 * share)}% full. Large queues are refused from 78%, and keys from 90%.`;
  return [warning(text, 'Delete agreed keys and dead letters, or add workers. Keep large values in ordinary keys.')];
}

function manyConnections({ status, port }: WarningFacts): Found[] {
  if (status === null || port === undefined) return [];
  const { attached = 0, relayed = 0 } = status.spaceLeaves ?? {};
  // The limit applies to connections, and again to the spaces that they carry.
  const count = Math.max(status.links.filter(({ role }) => role === 'leaf').length, attached + relayed);
  if (count < NEARLY_FULL * port.connectionsMax) return [];
  const text = `Leaves use ${count.toLocaleString('en-US')} of ${counted(port.connectionsMax, 'connection')}.`;
  return [warning(text, 'Raise --connections and the limit on open files, or add members.')];
}

/** The lowest limit that depends on actors: that of the runs that added to one counter. */
const ACTORS_MAX = 400_000;

function manyActors({ status }: WarningFacts): Found[] {
  if (status === null || status.actors < NEARLY_FULL * ACTORS_MAX) return [];
  const text = `The clock has ${counted(status.actors, 'actor')}. From 400,000, a counter may stop syncing.`;
  return [warning(text, 'Find the program that restarts so often. See "Old stores" in docs/reference/LIMITS.md.')];
}

// ---------------------------------------------------------------- what is missing

function missingRules({ status }: WarningFacts): Found[] {
  if (status?.writeRules !== 'missing') return [];
  const text = `${status.name} was started without its cluster's write rules. It turns devices away, and takes no writes from clients.`;
  const todo =
    'Restart it with --rules or --backend (in open: validate). If the cluster is to have no rules, restart each member once with --without rules (withoutRules).';
  return [bad(text, todo)];
}

function lateBackups({ status }: WarningFacts): Found[] {
  const problem = status?.backups && backupsProblemOf(status.backups);
  return problem === undefined ? [] : [bad(...problem)];
}

/** Longer than a reboot. */
const AWAY_MS = 3_600_000;

function longAway(status: Status, nowMs: number): Status['members'] {
  // A removed node receives no heartbeats.
  if (status.isRemoved) return [];
  return status.members
    .filter(({ node, isCurrent, peer }) => isCurrent && peer?.state === 'down' && !isSwitchedOff(status, node))
    .filter((member) => silenceOf(member, nowMs) >= AWAY_MS);
}

/** The failure detector counts only this node's run. */
const silenceOf = ({ peer }: Status['members'][number], nowMs: number): number =>
  Math.max(1_000 * (peer?.silenceS ?? 0), nowMs - (peer?.seenMs ?? nowMs));

function absentMembers({ status, nowMs }: WarningFacts): Found[] {
  if (status === null) return [];
  return longAway(status, nowMs).map((member) =>
    warning(
      `${member.name} has been away for ${spanText(silenceOf(member, nowMs))} or more. New data has one copy fewer, and tombstones pile up.`,
      'Start it, or replace it. See docs/lan/RECOVERY.md.',
      member.node,
    ),
  );
}

/** Longer than a reboot. */
const PURGE_WAIT_MS = 600_000;

/** Names no space, because the reader may have no right to it. */
function waitingPurges({ purgesWaitingSinceMs = [], nowMs }: WarningFacts): Found[] {
  const waitMs = purgesWaitingSinceMs.reduce((longest, sinceMs) => Math.max(longest, nowMs - sinceMs), 0);
  if (waitMs < PURGE_WAIT_MS) return [];
  const text = `The trash does not empty. A purge has waited ${spanText(waitMs)} for a member that is away or has a wrong wall clock.`;
  return [warning(text, 'Start or remove that member, or set its clock. The purge is retried every 15 minutes.')];
}

function missingVoters({ status, nowMs }: WarningFacts): Found[] {
  if (status?.agreement === undefined || status.state === 'read-only') return [];
  const away = new Set(longAway(status, nowMs).map(({ node }) => node));
  const replace = 'hearsay agreement voters NODE…';
  return status.agreement.voters.flatMap(({ node, state }) => {
    const who = `The voter ${nameOf(status, node)}`;
    if (state === 'wiped')
      return [bad(`${who} has lost its voting state and cannot vote.`, `Name the voters again: ${replace}`, node)];
    if (state === 'recovering') {
      const again = 'If no recovery is running, repeat it: hearsay agreement recover';
      return [bad(`${who} has promised its vote to an unfinished recovery and cannot vote.`, again, node)];
    }
    if (!away.has(node)) return [];
    const text = `${who} has long been away. A power cut can now stop agreed keys, locks and queues.`;
    return [warning(text, `Start it, or replace it: ${replace}`, node)];
  });
}

export const providersOf = (status: Status | null): NonNullable<Status['oidcProviders']> =>
  status?.oidcProviders ?? (status?.oidc === undefined ? [] : [status.oidc]);

function failingProviders({ status }: WarningFacts): Found[] {
  return providersOf(status).flatMap(({ provider, keyCount, fetchedMs, error }) => {
    if (error === null) {
      if (fetchedMs === null || keyCount > 0) return [];
      const text = `No user can sign in with this provider: ${provider} publishes no keys.`;
      return [bad(text, 'Make it sign with RS256 or ES256.', provider)];
    }
    const todo = 'Check the provider, and --oidc-issuer or --oidc-jwks-url.';
    if (keyCount === 0) return [bad(`No user can sign in with this provider. ${error}`, todo, provider)];
    const text = `The node uses its saved ${counted(keyCount, 'key')} of ${provider}, and cannot learn of new or withdrawn ones.`;
    return [warning(`${text} ${error}`, todo, provider)];
  });
}

/** Open pages keep working, so these show only when a device reloads or a member dies. */
function brokenApp({ status }: WarningFacts): Found[] {
  if (status === null) return [];
  return checkApp(status, (text) => text).flatMap(({ state, text, todo }) =>
    state === 'bad' ? [bad(text, todo ?? '', text)] : [],
  );
}

const nameOf = ({ members }: Status, id: string): string =>
  members.find(({ node }) => node === id)?.name ?? id.slice(0, 8);
