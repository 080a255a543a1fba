/**
 * The members and their links, as far as one node knows them.
 *
 * A node knows its own links, and each member that it hears reports which members it cannot reach. It knows nothing
 * about the rest: from one side of a cut, a member that is down looks the same as one that runs on the other side.
 */
import type { Member, Status, Topology } from '../../api/client/index.ts';
import { contactOf, isConnected } from '../../api/diagnosis/contact.ts';
import { listText } from '../../api/diagnosis/text.ts';

/**
 * How this node reaches a member. `indirect`: only through another member. `unreachable`: neither it nor any member
 * that it hears does. `off`: it is only switched off. `unknown`: it has no link, and no reports to go by.
 */
export type Reach = 'self' | 'direct' | 'indirect' | 'unreachable' | 'off' | 'unknown';

export interface Vertex {
  readonly node: string;
  readonly name: string;
  readonly reach: Reach;
  readonly peer: Member['peer'];
}

export type LinkKnowledge = 'up' | 'broken' | 'unknown';

export interface Graph {
  /** This node first, then the current members by name. */
  readonly vertices: readonly Vertex[];
  /** This node and the members that it can sync with. */
  readonly near: readonly Vertex[];
  readonly far: readonly Vertex[];
  linkOf(one: Vertex, other: Vertex): LinkKnowledge;
}

export function graphOf(status: Status, topology: Topology): Graph {
  const others = status.members
    .filter(({ isCurrent, isSelf }) => isCurrent && !isSelf)
    .sort((a, b) => a.name.localeCompare(b.name, undefined, { numeric: true }));
  const connected = others.filter(isConnected);
  // The two responses are not from one instant. A report counts only while its member is connected.
  const reports = new Map(
    topology.items
      .filter((item) => connected.some(({ node }) => node === item.node))
      .map(({ node, unreachable }) => [node, new Set(unreachable)]),
  );
  const reachOf = (member: Member): Reach => {
    if (isConnected(member)) return 'direct';
    if (contactOf(status, member) === 'off') return 'off';
    if ([...reports.values()].some((unreachable) => !unreachable.has(member.node))) return 'indirect';
    return reports.size < connected.length ? 'unknown' : 'unreachable';
  };
  const self = status.members.find(({ isSelf }) => isSelf);
  const vertices: Vertex[] = [
    { node: status.node, name: self?.name ?? status.name, reach: 'self', peer: null },
    ...others.map((member) => ({ node: member.node, name: member.name, reach: reachOf(member), peer: member.peer })),
  ];
  return {
    vertices,
    near: vertices.filter((vertex) => !isFar(vertex)),
    far: vertices.filter(isFar),
    linkOf(one, other) {
      if (one.reach === 'self' || other.reach === 'self')
        return one.reach === 'direct' || other.reach === 'direct' ? 'up' : 'broken';
      const misses = [reports.get(one.node)?.has(other.node), reports.get(other.node)?.has(one.node)];
      return misses.includes(true) ? 'broken' : misses.includes(false) ? 'up' : 'unknown';
    },
  };
}

const isFar = ({ reach }: Vertex): boolean => reach === 'unreachable' || reach === 'off' || reach === 'unknown';

/** Lists up to three names, and counts the rest. */
export const namesOf = (vertices: readonly Pick<Vertex, 'name'>[]): string =>
  listText(vertices.map(({ name }) => name));
