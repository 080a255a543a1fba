/**
 * Decides, for each other member, whether data flows between it and this node, and if not, the likeliest cause. Every command
 * and the console take a member's state from here, so they cannot disagree. network.ts puts the causes into words.
 *
 * The evidence is all in the node's status: the failure detector's state, the links that have failed, how the latest dial to
 * each address has ended, and the announcements on the LAN. The node dials a missing member every few seconds and checks who
 * answers, so a command needs no probe of its own.
 */
import type { Member, Status, Target } from '../types/responses.ts';
import { isSwitchedOff } from './freshness.ts';

/** Why this node cannot sync with another. */
export type Cause =
  /** This machine does not let the node open a connection. */
  | 'local'
  /** Links open, but no data crosses them. */
  | 'stalled'
  /** It answers, and refuses this node. */
  | 'refused'
  /** It answers, but TLS fails. */
  | 'untrusted'
  /** Its machine accepts the connection, but the node does not answer. */
  | 'frozen'
  /** It announces itself on the LAN, but connections to it fail. */
  | 'blocked'
  /** Its machine rejects connections to the port. */
  | 'not listening'
  /** A different node answers at its address. */
  | 'moved'
  /** This machine has no route to it, or cannot resolve its name. */
  | 'no route'
  /** It has no address that this node can dial. */
  | 'no address'
  /** Dials end with another error, such as a proxy's. */
  | 'failing'
  /** Nothing answers. */
  | 'silent';

export type Contact =
  | 'connected'
  /** There is no link yet, and no dial has failed. */
  | 'connecting'
  /**
   * It was shut down, or was last seen running before this node started. That counts too, because nobody sees the last
   * machine stop. See `isSwitchedOff` in src/core/replica/members/freshness.ts.
   */
  | 'off'
  /** This node needs no link to it: a leaf uses only a few members. */
  | 'not dialled'
  /** Only other members reach it, and they pass its writes on. */
  | 'relayed'
  | Cause;

/** The system's and the dialler's codes (`TargetStatus.failedAt`). Any other code means `local`, `untrusted` or `failing`. */
const CAUSE_OF_CODE: Readonly<Record<string, Cause>> = {
  NoAnswer: 'frozen',
  ECONNREFUSED: 'not listening',
  OtherNode: 'moved',
  SelfConnection: 'no address',
  Timeout: 'silent',
  ETIMEDOUT: 'silent',
  EHOSTUNREACH: 'silent',
  EHOSTDOWN: 'silent',
  ENETUNREACH: 'no route',
  ENOTFOUND: 'no route',
  EAI_AGAIN: 'no route',
};

/** The errors that a dial gets from its own machine, each with the problem and the advice. */
export const LOCAL_ERRORS: Readonly<Record<string, readonly [problem: string, todo: string]>> = {
  EMFILE: [
    'it has reached its limit of open files',
    'Raise the limit (ulimit -n, LimitNOFILE), or close files and sockets.',
  ],
  ENFILE: ['this machine has too many open files', 'Find the program that holds them, or raise fs.file-max.'],
  EACCES: ['this machine forbids it', "Allow the program in this machine's firewall, sandbox and routing rules."],
  EPERM: ['this machine forbids it', "Allow the program in this machine's firewall, sandbox and routing rules."],
  EADDRNOTAVAIL: ['this machine has no free port or address', 'Find the program that holds many connections.'],
  ENOBUFS: ['this machine has no memory for sockets', 'Free some memory, or close connections.'],
  ENOMEM: ['this machine has no memory for sockets', 'Free some memory, or close connections.'],
};

function causeOf(code: string, address: string): Cause {
  // A machine without IPv6 fails like this for every IPv6 address.
  if (code === 'EADDRNOTAVAIL' && address.includes('[')) return 'no route';
  if (Object.hasOwn(LOCAL_ERRORS, code)) return 'local';
  return CAUSE_OF_CODE[code] ?? (TLS_CODE.test(code) ? 'untrusted' : 'failing');
}

/** OpenSSL's reasons to reject a certificate, Node's own checks, and a handshake with a server that does not speak TLS. */
export const TLS_CODE = /CERT|^ERR_(TLS|SSL)_|^UNABLE_TO_|^INVALID_(CA|PURPOSE)$|^EPROTO$/;

/** A node has several addresses. An answer at one of them says more than silence at the others. */
const BY_EVIDENCE: readonly Cause[] = [
  'untrusted',
  'frozen',
  'failing',
  'not listening',
  'moved',
  'silent',
  'local',
  'no route',
  'no address',
];

/** A node answers a query on the LAN at least once a minute. */
const ANNOUNCED_S = 70;
/** A sign of a node counts as news only if it came this much later than the node was last seen. */
const NEWS_S = 3;

export interface DialFailure {
  readonly cause: Cause;
  /** The address that gives the evidence, if any. */
  readonly address: string | undefined;
  readonly code?: string;
}

export const targetOf = ({ peers }: Status, node: string): Target | undefined =>
  peers.targets.find((target) => target.node === node);

/** Returns why the dials since the last link have failed, or null if none has. */
export function dialFailureOf(target: Target | undefined): DialFailure | null {
  if (target === undefined) return null;
  const { addresses, failedAt, failures, refusal } = target;
  if (typeof refusal === 'string') return { cause: 'refused', address: addresses[0] };
  const [best] = failedAt
    .filter(({ code }) => code !== 'Duplicate')
    .map(({ address, code }) => ({ address, code, cause: causeOf(code, address) }))
    .toSorted((a, b) => BY_EVIDENCE.indexOf(a.cause) - BY_EVIDENCE.indexOf(b.cause));
  return best ?? (addresses.length === 0 && failures > 0 ? { cause: 'no address', address: undefined } : null);
}

/** Whether the node has announced itself on the LAN lately, and after its silence of `silenceS` began. */
export function isAnnounced({ peers }: Status, node: string | null, silenceS = Number.POSITIVE_INFINITY): boolean {
  const sinceS = peers.discovery?.sightings.find((sighting) => sighting.node === node)?.silenceS;
  return sinceS !== undefined && sinceS < Math.min(ANNOUNCED_S, silenceS - NEWS_S);
}

/** A link stays open for a while after the network has failed, so the link of a suspected member does not count. */
export const isConnected = ({ peer }: Pick<Member, 'peer'>): boolean =>
  (peer?.link === 'syncing' || peer?.link === 'equal') && (peer.state ?? 'alive') === 'alive' && !peer.failedLinks;

export function contactOf(status: Status, member: Member): Contact {
  const { node, peer } = member;
  if (isConnected(member)) return 'connected';
  const target = targetOf(status, node);
  const cause = dialFailureOf(target)?.cause;
  // This node could not tell whether the member has started again.
  if (cause === 'local') return cause;
  const isStopped = peer?.seenAs === 'stopped';
  if (cause === undefined && peer?.failedLinks && !isStopped) return 'stalled';
  // These show that it runs, whatever was last known of it. But a proxy accepts connections for a member that has stopped.
  const isRunning = cause === 'refused' || cause === 'untrusted' || (cause === 'frozen' && !isStopped);
  const isOff = (isStopped || isSwitchedOff(status, node)) && !isRunning;
  if (!isOff && isRelayed(status, member)) return 'relayed';
  // Only silence points to a firewall. A member that was killed has also announced itself lately, but its machine
  // rejects connections.
  if (cause === 'silent' && isAnnounced(status, node, peer?.silenceS ?? undefined)) return 'blocked';
  if (isOff) return 'off';
  if (cause !== undefined) return cause;
  if (peer?.state === 'suspect' || peer?.state === 'down') return 'silent';
  return !peer?.link && (target?.state ?? 'idle') === 'idle' ? 'not dialled' : 'connecting';
}

/** Members renew what they have heard every 5 to 10 s, at each hop. */
const RELAYED_S = 30;

/** Whether a connected member hears it, or has lately passed on news from it that is younger than this node's own. */
function isRelayed({ members }: Status, { peer }: Member): boolean {
  const connected = members.filter(isConnected);
  if (connected.some(({ node }) => peer?.heardBy?.includes(node))) return true;
  // This code may run on another machine, so its own wall clock is of no use.
  const nowMs = Math.max(...connected.map((other) => other.peer?.seenMs ?? 0));
  const ageS = (nowMs - (peer?.heardMs ?? 0)) / 1_000;
  return nowMs > 0 && peer?.seenAs === 'running' && ageS < Math.min(RELAYED_S, (peer.silenceS ?? 0) - NEWS_S);
}

/** Whether data should flow with this contact, and does not. */
export const isCause = (contact: Contact): contact is Cause =>
  !['connected', 'connecting', 'off', 'not dialled', 'relayed'].includes(contact);

const STATE_RANKS = ['down', 'suspect', null, 'alive'];
const rankOf = ({ peer }: Member): number => STATE_RANKS.indexOf(peer?.state ?? null);

/** Returns the other current members, least healthy first. */
export const othersOf = (members: readonly Member[]): Member[] =>
  members
    .filter(({ isSelf, isCurrent }) => isCurrent && !isSelf)
    .toSorted((a, b) => rankOf(a) - rankOf(b) || a.name.localeCompare(b.name));

/**
 * One word for a table. The failure detector calls a member `alive` for some seconds after its link has closed, and after this
 * node's start, so that word is kept for members that are connected.
 */
export function healthText(status: Status, member: Member): string {
  const contact = status.state === 'read-only' ? 'not dialled' : contactOf(status, member);
  const state = member.peer?.state ?? '';
  // A member that was shut down over 14 days ago no longer counts as switched off. It shows as `down`, because it needs
  // attention.
  if (contact === 'off' && (state !== 'down' || isSwitchedOff(status, member.node)))
    return member.peer?.seenAs === 'stopped' ? 'off' : 'off?';
  if (contact === 'stalled' || contact === 'relayed') return contact;
  return state === 'alive' && contact !== 'connected' ? 'no link' : state;
}
