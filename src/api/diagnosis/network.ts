/**
 * Says why data does not flow, and what to do. It turns the members' contacts (contact.ts) into findings, the likeliest cause first.
 *
 * Invariant: if this node cannot sync with a member that should be on, some finding is `bad`. A member should be on
 * unless its contact is `off`. A leaf needs only one connected member, and then reports nothing about the others.
 *
 * One cause gives one finding. A node that reaches nobody more likely has a problem of its own than all others at once, so it
 * blames no member. It suggests removing one only from the side of a majority, because two sides that remove each other become
 * two clusters.
 */
import type { Member, Status, Target } from '../types/responses.ts';
import {
  type Cause,
  type Contact,
  contactOf,
  dialFailureOf,
  isAnnounced,
  isConnected,
  LOCAL_ERRORS,
  othersOf,
  targetOf,
} from './contact.ts';
import { bad, type Found, skipped, warning } from './finding.ts';
import type { Wording } from './freshness.ts';
import { isLoopback, listText, sentence } from './text.ts';

/** Nodes that have the same cause. */
interface Group {
  readonly names: string;
  /** Chooses a verb or pronoun by the number of nodes. */
  readonly word: (one: string, many: string) => string;
  /** ` at HOST:PORT` for one node with an address, and otherwise empty. */
  readonly at: string;
  /** The first node's latest error. */
  readonly error: string;
  /** The code of the failed dial that gives the evidence for the first node. */
  readonly code: string;
}

/** The problem and the advice for each cause. Findings about members are listed in the order of these properties. */
const WORDS: Readonly<Record<Cause, (group: Group) => readonly [text: string, todo: string]>> = {
  local: ({ names, code }) => {
    const [problem, todo = ''] = LOCAL_ERRORS[code] ?? [];
    return [`This node cannot dial ${names}: ${problem} (${code})`, todo];
  },
  stalled: ({ names }) => [
    `Connections with ${names} open, but no data crosses them`,
    'The network probably drops large packets, as a VPN with a wrong MTU does. Lower the MTU of that interface on both machines.',
  ],
  refused: ({ names, at, error }) => [
    `The link with ${names}${at} was refused: ${error}`,
    'On a member, "hearsay invite" prints the key, and "hearsay token create" makes a token for a leaf.',
  ],
  untrusted: ({ names, error }) => [
    `TLS with ${names} fails: ${error}`,
    'Check that the address serves TLS, with a current certificate for that name. If its issuer is unknown here, start this node with NODE_EXTRA_CA_CERTS.',
  ],
  frozen: ({ names, word, at }) => [
    `${names} ${word('does', 'do')} not answer, although ${word('its machine accepts', 'their machines accept')} connections${at}`,
    'The process is probably frozen or overloaded. Check it on that machine, and restart it if it hangs.',
  ],
  blocked: ({ names, word, at }) => [
    `${names} ${word('has announced itself', 'have announced themselves')} on the LAN, but connections${at} get no answer`,
    'A firewall probably blocks the port. Allow it on both machines, and switch off client isolation on the Wi-Fi.',
  ],
  'not listening': ({ names, word, at }) => [
    `${names} ${word('is', 'are')} not running: ${word('its machine rejects', 'their machines reject')} connections${at}`,
    `Start ${word('it', 'them')}. If ${word('it runs', 'they run')}, check the port, --host and the firewall there.`,
  ],
  moved: ({ names, word, at }) => [
    `${names} ${word('is', 'are')} not at the known address: a different node answers${at}`,
    `Start ${word('it', 'them')} with --lan, or with --join and the address of this node.`,
  ],
  'no route': ({ names, at }) => [
    `This machine has no route to ${names}${at}, or cannot resolve that name`,
    'Check the address, and that this machine is on the right network or VPN.',
  ],
  'no address': ({ names, word }) => [
    `${names} ${word('has', 'have')} not connected, and ${word('has', 'have')} no address that this node can dial`,
    `Run "hearsay doctor" on ${word('its machine', 'their machines')}.`,
  ],
  failing: ({ names, error }) => [
    `Connections with ${names} fail: ${error}`,
    'Check what else answers at that address, such as a proxy, and read the log there.',
  ],
  silent: ({ names, word, at }) => [
    `${names} ${word('does', 'do')} not answer${at}`,
    `Check that ${word('its machine is', 'their machines are')} on and on the network, and that no firewall blocks the port.`,
  ],
};

const CAUSES = Object.keys(WORDS) as readonly Cause[];

/** Whether the contact looks the same when this node's network has failed as when the other node's has. */
const isUnanswered = (contact: Contact): boolean => contact === 'silent' || contact === 'no route';

const KEPT = 'Writes are kept, and sync when the network is back. Do not remove members.';

/**
 * Returns no findings if data flows with every member that should be on. `status` must come from `shownStatus`
 * (shown-status.ts), which makes the members' names distinct and disregards links that carry no data.
 */
export function networkProblemsOf(status: Status, wording: Wording): Found[] {
  const { state, isRemoved, failure, links } = status;
  // These nodes have no links for a reason of their own, so they cannot tell which members run.
  if (state !== 'open' || isRemoved || (failure !== null && links.length === 0)) return [];
  const others = othersOf(status.members);
  const isLinked = others.some(isConnected) || (others.length === 0 && status.sync !== 'cut off');
  const ownNetwork = isLinked ? null : ownNetworkProblemOf(status, others);
  if (ownNetwork !== null) return [ownNetwork];
  // One member is enough for a leaf.
  const ofMembers = isLinked && status.role === 'leaf' ? [] : memberProblemsOf(status, others, wording);
  const found = [...ofMembers, ...strangerProblemsOf(status, others, wording)];
  if (!isLinked && others.length === 0 && found.length === 0) return [nobodyFound(status, wording)];
  return found.toSorted((a, b) => Number(b.state === 'bad') - Number(a.state === 'bad'));
}

/** Returns what keeps this node from one member. */
export function problemsWith(status: Status, node: string, wording: Wording): Found[] {
  const others = othersOf(status.members);
  const member = others.find((each) => each.node === node);
  if (member === undefined || isConnected(member)) return [];
  const ownNetwork = others.some(isConnected) ? null : ownNetworkProblemOf(status, others);
  if (ownNetwork !== null) return [ownNetwork];
  if (contactOf(status, member) !== 'off') return memberProblemsOf(status, [member], wording);
  return [skipped(`${wording.quote(member.name)} seems to be switched off${sinceText([member], wording)}.`)];
}

// ---------------------------------------------------------------- this machine

const hostOf = (address: string): string => (URL.canParse(address) ? new URL(address).host : address);
const isLinkLocal = (host: string): boolean => host.startsWith('169.254.');

function ownNetworkProblemOf({ peers }: Status, others: readonly Member[]): Found | null {
  const { machineAddresses, targets, discovery, swarmConnections } = peers;
  const remote = [...others, ...targets]
    .flatMap(({ addresses }) => addresses.map(hostOf))
    .filter((host) => !isLoopback(host));
  const needsNetwork = remote.length > 0 || discovery !== null || swarmConnections !== null;
  if (machineAddresses === undefined || !needsNetwork) return null;
  if (machineAddresses.length === 0)
    return bad('This machine has no network address, so it reaches no member.', `Check its cable or Wi-Fi. ${KEPT}`);
  // Having only link-local addresses means that DHCP has failed, unless a member has one too, as when two laptops are
  // joined by a cable.
  if (!machineAddresses.every(isLinkLocal) || remote.length === 0 || remote.some(isLinkLocal)) return null;
  return bad(
    'This machine has got no address from the network, so it reaches no member.',
    `Check the router's DHCP server. ${KEPT}`,
  );
}

const NO_MEMBER_RUNS =
  'If the other members are off, start one. If this was the only one and its disk is empty, stop it and run "hearsay restore --lost-cluster" with its backups, or restart it with --alone to go on without them.';

function nobodyFound({ peers: { discovery, targets }, links, role }: Status, { quote }: Wording): Found {
  // Devices connect to a member that has started on an empty disk, but they never lead it to a cluster.
  const leafLinks = links.filter((link) => link.role === 'leaf');
  const mayBeMember = ({ node, addresses }: Target): boolean =>
    addresses.length > 0 && !leafLinks.some((link) => link.node === node);
  if (links.length > leafLinks.length || targets.some(mayBeMember))
    return warning('This node is still connecting to its cluster.', LOOK_AGAIN);
  const text = 'This node has not found a member of its cluster';
  const join = 'Restart this node with --join and the address of a member. "hearsay invite" on a member prints it.';
  const first = role === 'member' ? `${NO_MEMBER_RUNS} ` : '';
  if (discovery === null) return bad(`${text}.`, first + join);
  if (discovery.warning !== null) return bad(`${text}: LAN discovery fails (${quote(discovery.warning)}).`, join);
  const strangers = discovery.sightings.filter(({ isOurs }) => !isOurs).map(({ name }) => quote(name));
  if (strangers.length === 0)
    return bad(
      `${text} on the LAN.`,
      `${first}If a member runs with --lan, this network probably drops multicast. ${join}`,
    );
  return bad(
    `${text}, but has heard ${listText(strangers)} with a different cluster key.`,
    `To join those, restart this node with the command that "hearsay invite" prints there. Otherwise restart it with --join and the address of a member.`,
  );
}

// ---------------------------------------------------------------- members

const LOOK_AGAIN = 'Look again in a few seconds.';

function memberProblemsOf(status: Status, others: readonly Member[], wording: Wording): Found[] {
  const contacts = new Map(others.map((member) => [member, contactOf(status, member)]));
  const having = (isWanted: (contact: Contact) => boolean): Member[] =>
    [...contacts].flatMap(([member, contact]) => (isWanted(contact) ? [member] : []));
  const namesOf = (members: readonly Member[]): string => listText(members.map(({ name }) => wording.quote(name)));
  // `missing` includes the connected members, but it is used only if there are none.
  const missing = having((contact) => contact !== 'off' && contact !== 'not dialled' && contact !== 'connecting');
  const connectedCount = having((contact) => contact === 'connected').length;
  if (connectedCount === 0 && missing.length > 1 && missing.length === having(isUnanswered).length)
    return [cutOff(status, missing, namesOf(missing), wording)];

  const hasMajority = status.role === 'member' && 2 * (connectedCount + 1) > others.length + 1;
  const found = CAUSES.flatMap((cause) => {
    const members = having((contact) => contact === cause);
    const quotedOf = ({ node }: Member): string => (QUOTING.includes(cause) ? errorOf(targetOf(status, node)) : '');
    return [...new Set(members.map(quotedOf))].map((error) => {
      const alike = members.filter((member) => quotedOf(member) === error);
      return memberProblem(status, cause, alike, hasMajority, wording);
    });
  });
  const [relayed, connecting] = [having((each) => each === 'relayed'), having((each) => each === 'connecting')];
  if (relayed.length > 0) {
    const text = `This node reaches ${namesOf(relayed)} only through other members.`;
    found.push(
      warning(
        text,
        'Writes still get there, but quorum reads cannot count these members. Check the firewalls and routes between these machines.',
      ),
    );
  }
  if (connecting.length > 0 && found.length === 0)
    found.push(warning(`This node is connecting to ${namesOf(connecting)}.`, LOOK_AGAIN));
  return found;
}

function cutOff({ peers }: Status, missing: readonly Member[], names: string, wording: Wording): Found {
  const [own] = peers.machineAddresses ?? [];
  const [theirs] = missing.flatMap(({ addresses }) => addresses.map(hostOf)).filter((host) => !isLoopback(host));
  const where = own && theirs ? `: it has the address ${own}, and dials ${wording.quote(theirs)}` : '';
  return bad(
    `This node is cut off from ${names}${sinceText(missing, wording)}.`,
    `Unless they are all off, check this machine's network and firewall${where}. ${KEPT}`,
  );
}

function memberProblem(
  status: Status,
  cause: Cause,
  members: readonly Member[],
  hasMajority: boolean,
  wording: Wording,
): Found {
  const [first] = members as readonly [Member];
  const names = members.map(({ name }) => name);
  const [text, todo] = WORDS[cause](groupOf(names, targetOf(status, first.node), wording));
  if (cause !== 'silent' && cause !== 'not listening' && cause !== 'moved' && cause !== 'no address')
    return bad(sentence(text), todo);
  const mayBeGone = hasMajority && members.length === 1 && first.peer?.state === 'down';
  const removal = mayBeGone ? ` If it is permanently gone: hearsay members remove ${first.node.slice(0, 8)}` : '';
  return bad(`${text}${sinceText(members, wording)}.`, todo + removal);
}

/** The words for these causes quote an error, so only members with the same error share a finding. */
const QUOTING: readonly Cause[] = ['refused', 'untrusted', 'failing'];

const errorOf = (target: Target | undefined): string => target?.refusal ?? target?.lastError ?? '';

function groupOf(names: readonly string[], target: Target | undefined, { quote }: Wording): Group {
  const address = names.length === 1 ? (dialFailureOf(target)?.address ?? target?.addresses[0]) : undefined;
  const host = address === undefined ? undefined : hostOf(address);
  return {
    names: listText(names.map(quote)),
    word: (one, many) => (names.length === 1 ? one : many),
    at: host === undefined || host === names[0] ? '' : ` at ${quote(host)}`,
    error: quote(errorOf(target)),
    code: dialFailureOf(target)?.code ?? '',
  };
}

/** The failure detector's silence begins again with each start of this node, so the time comes from `seenMs`. */
function sinceText(members: readonly Member[], { timeText }: Wording): string {
  const seenMs = Math.max(...members.map(({ peer }) => peer?.seenMs ?? 0));
  return seenMs > 0 ? ` (last seen ${timeText(seenMs)})` : '';
}

/** Whether this node reaches nobody, for a cause that `networkProblemsOf` names. Much else then fails too, and needs no advice of its own. */
export const isCutOff = (status: Status): boolean =>
  status.sync === 'cut off' &&
  networkProblemsOf(status, { quote: String, timeText: String }).some(({ state }) => state === 'bad');

/** Returns a remark on the members that raise no alarm although nobody has seen them stop. Null if there are none. */
export function unseenStopsOf(status: Status, wording: Wording): Found | null {
  const off = othersOf(status.members).filter(
    (member) => contactOf(status, member) === 'off' && member.peer?.seenAs !== 'stopped',
  );
  if (off.length === 0 || status.state !== 'open') return null;
  const { names, word } = groupOf(
    off.map(({ name }) => name),
    undefined,
    wording,
  );
  return skipped(
    `${names} ${word('seems', 'seem')} to be switched off${sinceText(off, wording)}. If not, check the network between the machines.`,
  );
}

// ---------------------------------------------------------------- nodes that are not members

/** Covers the addresses of `--join`, and the nodes that announce themselves on the LAN but have never connected. */
function strangerProblemsOf(status: Status, others: readonly Member[], wording: Wording): Found[] {
  const { targets, discovery } = status.peers;
  const members = new Set<string | null>(others.map(({ node }) => node));
  const memberHosts = new Set(
    targets.flatMap(({ node, addresses }) => (members.has(node) ? addresses.map(hostOf) : [])),
  );
  // A node that knows no other member depends on these targets, so all their failures are reported.
  const isNeeded = others.length === 0 && status.sync === 'cut off';
  return targets.flatMap((target) => {
    const failure = members.has(target.node) || target.state === 'linked' ? null : dialFailureOf(target);
    // An address from `join` may also be that of this node, or of a known member.
    if (failure === null || failure.cause === 'no address' || memberHosts.has(hostOf(failure.address ?? ''))) return [];
    const isBlocked = failure.cause === 'silent' && isAnnounced(status, target.node);
    if (!isNeeded && !isBlocked && failure.cause !== 'refused') return [];
    const sighted = discovery?.sightings.find(({ node }) => node === target.node)?.name;
    const name = sighted ?? hostOf(failure.address ?? '');
    const [text, todo] = WORDS[isBlocked ? 'blocked' : failure.cause](groupOf([name], target, wording));
    const ofJoin = target.node === null ? ' Or correct the address in --join.' : '';
    // Anybody on the LAN can announce a node, so a blocked one is only a warning, unless this node has found no member.
    return [(isNeeded || !isBlocked ? bad : warning)(sentence(text), todo + ofJoin)];
  });
}
