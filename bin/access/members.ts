/**
 * Finds the member that a command-line argument names, and an address at which it answers. `via` is the node that the
 * command asks for the list of members. Its token is also sent to each address that is tried.
 */
import { isIP } from 'node:net';
import type { Member, Status } from '../../src/api/client/index.ts';
import { problemsWith } from '../../src/api/diagnosis/network.ts';
import { namesOf, shownStatus } from '../../src/api/diagnosis/shown-status.ts';
import { WORDING } from '../formats/freshness-text.ts';
import { withOwnCommands } from '../formats/suggested.ts';
import { acceptSharedName, connect, type NodeAddress } from './client.ts';
import { cannotEncrypt, EXIT, Failure, failureOf, usageFailure } from '../output/failure.ts';
import { note, oneLine } from '../output/output.ts';

/** The minimum length of an id prefix. */
export const PREFIX_MIN = 4;

/** The timeout of each request here. A member may advertise addresses in networks that drop this machine's packets. */
const PROBE_MS = 10_000;

/** The most members that an error lists. */
const NAMES_MAX = 20;

const isCalled = ({ node, name }: Member, argument: string): boolean =>
  name === argument || node === argument || (argument.length >= PREFIX_MIN && node.startsWith(argument));

/** Finds a member by id, id prefix or name. Throws unless exactly one matches. */
export function memberOf(items: readonly Member[], argument: string): Member {
  const matches = items.filter((item) => item.status !== 'removed' && isCalled(item, argument));
  const [member, ...others] = matches;
  if (member === undefined) {
    const isGone = items.some((item) => isCalled(item, argument));
    const text = isGone ? `'${oneLine(argument)}' was already removed.` : `No member matches '${oneLine(argument)}'.`;
    throw new Failure(EXIT.failed, 'MemberUnknown', text, { hint: 'See: hearsay members' });
  }
  if (others.length === 0) return member;
  const list = matches.map(({ node, name }) => `${oneLine(name)} ${node}`).join(', ');
  throw usageFailure(
    `'${oneLine(argument)}' matches several members: ${list}.`,
    'Use the node id, or its first digits.',
  );
}

/** Whether an argument can only be an address: it has a scheme or a port, or is an IP address. */
export const isAddress = (argument: string): boolean =>
  /:\/\/|:\d+\/?$|^\d{1,5}$|^\[/.test(argument) || isIP(argument) > 0;

/** Returns the URL of the member that the node at `via` knows as `argument`. Any other argument is a URL or a host. */
export async function urlOfNode(argument: string, via: NodeAddress): Promise<string> {
  if (isAddress(argument)) return argument;
  // A failure to list the members is ignored, because a host name must also work on a machine that runs no node.
  const members = await connect(via)
    .members({ signal: AbortSignal.timeout(PROBE_MS) })
    .catch(() => []);
  if (!members.some((member) => member.status !== 'removed' && isCalled(member, argument))) {
    if (members.length > 0) await checkHost(argument, via, members);
    if (members.length > 0 && !argument.includes('.'))
      note(`No member is called '${oneLine(argument)}'. Trying it as a host name.`);
    return argument;
  }
  const { node, name, role, isSelf, addresses } = memberOf(members, argument);
  if (isSelf) return via.url;
  const sharedName = addresses.some((url) => /^(https|wss):/.test(url)) ? await sharedNameOf(node, via) : undefined;
  // Each request carries the token, so the addresses that a leaf claims are not tried. The name is tried last, if the
  // user typed it, because a node's name is often also its host name.
  for (const url of [...(role === 'member' ? addresses : []), ...(name === argument ? [name] : [])]) {
    try {
      if (sharedName !== undefined) acceptSharedName(url, sharedName);
      const status = await connect({ ...via, url }).status({ signal: AbortSignal.timeout(PROBE_MS) });
      if (status.node === node) return url;
    } catch (error) {
      if (cannotEncrypt(error) || [401, 403].includes((error as { status: number }).status)) throw failureOf(error);
    }
  }
  const text = `Cannot reach the ${role} '${oneLine(name)}' at a known address.`;
  throw new Failure(EXIT.unreachable, 'Unreachable', text, { hint: withOwnCommands(await causeOf(node, via), via) });
}

/** Returns a hint for an unreachable member: the problem that the node at `via` has with it, or else general advice. */
async function causeOf(node: string, via: NodeAddress): Promise<string> {
  const reported = await statusAt(via);
  const [problem] = reported === undefined ? [] : problemsWith(shownStatus(reported), node, WORDING);
  return problem === undefined
    ? 'Pass its URL instead. See: hearsay members'
    : `${problem.text} ${problem.todo ?? ''}`.trim();
}

const statusAt = (via: NodeAddress): Promise<Status | undefined> =>
  connect(via)
    .status({ signal: AbortSignal.timeout(PROBE_MS) })
    .catch(() => undefined);

/**
 * Returns the multicast DNS name under which a member serves its app, if the node at `via` reports one. The member's
 * TLS certificate may list that name and not its IP address (see `acceptSharedName`).
 */
async function sharedNameOf(node: string, via: NodeAddress): Promise<string | undefined> {
  return (await statusAt(via))?.appServers?.find((server) => server.node === node)?.mdns?.name;
}

/** Throws if nothing answers at `host`, which may be a mistyped name. The command itself reports any other error. */
async function checkHost(host: string, via: NodeAddress, members: readonly Member[]): Promise<void> {
  const signal = AbortSignal.timeout(PROBE_MS);
  try {
    await connect({ ...via, url: host }).status({ signal });
  } catch (cause) {
    const { code, message } = failureOf(cause);
    if (code !== 'Unreachable' && !signal.aborted) return;
    const current = members.filter(({ role, status }) => role === 'member' && status !== 'removed');
    const distinct = namesOf(current);
    // `memberOf` refuses a name that several members share, so the hint shows the start of their ids instead.
    const names = current.map(({ node, name }) => (distinct.get(node) === name ? oneLine(name) : node.slice(0, 8)));
    const more = names.length > NAMES_MAX ? ` and ${names.length - NAMES_MAX} more` : '';
    const text = `No member is called '${oneLine(host)}', and no node answers at that host name. ${message}`;
    const hint = `Members: ${names.slice(0, NAMES_MAX).join(', ')}${more}. Pass one of them, or a URL.`;
    throw new Failure(EXIT.unreachable, 'Unreachable', text, { hint, cause });
  }
}
