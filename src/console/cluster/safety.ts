/**
 * Says in one sentence whether the data is safe, and what to do if it is not.
 *
 * It counts the members that are known to have every write that this node has. It cannot count writes that were made
 * on the other side of a cut, and says so. Why a member is unreachable comes from the diagnosis (api/diagnosis/network.ts).
 */
import type { Status } from '../../api/client/index.ts';
import { type Graph, namesOf, type Vertex } from './graph.ts';

export interface Safety {
  /** `bad`: writes fail, or one lost disk may lose data that should have copies. `busy`: it resolves by itself. */
  readonly level: 'ok' | 'busy' | 'warn' | 'bad';
  readonly sentence: string;
  readonly advice?: string;
}

/** A connected member that was in sync this recently lacks only writes in transit. Less would flicker under load. */
const IN_TRANSIT_S = 3;

const count = (number: number, noun: string): string =>
  `${number.toLocaleString('en')} ${noun}${number === 1 ? '' : 's'}`;

export function safetyOf(status: Status, graph: Graph): Safety {
  if (status.state === 'failed') {
    return {
      level: 'bad',
      sentence: 'This node has failed: it serves reads, but rejects writes and does not sync.',
      advice: `${status.failure?.message ?? ''} Fix the cause, then restart the node.`.trim(),
    };
  }
  if (status.failure?.isRetrying) {
    return {
      level: 'bad',
      sentence: 'The disk of this node is full: it serves reads, but rejects writes.',
      advice: status.failure.message,
    };
  }
  if (status.isRemoved) {
    return {
      level: 'bad',
      sentence: 'This node was removed from its cluster, so its writes reach no other member.',
      advice: 'To bring it back, restart it with "hearsay start --rejoin".',
    };
  }
  if (status.leaf !== undefined) return safetyOfLeaf(status.leaf, status.sync === 'cut off');
  if (graph.vertices.length > 1)
    return safetyOfMember(
      graph,
      status.links.some(({ isQuiet }) => isQuiet),
    );
  return {
    level: 'warn',
    sentence: 'All writes are on this node only: if its disk fails, they are lost.',
    ...(status.sync !== 'cut off' && {
      advice: 'Start another node with "--join" and the address of this one, or download a backup on the Health page.',
    }),
  };
}

function safetyOfLeaf({ onlyHere, savedOn, offlineSinceMs }: NonNullable<Status['leaf']>, isCutOff: boolean): Safety {
  const unsent = `${count(onlyHere, 'write')} of this leaf ${onlyHere === 1 ? 'is' : 'are'} not known to be on any member`;
  if (isCutOff || offlineSinceMs !== null) {
    return {
      level: onlyHere > 0 ? 'bad' : 'warn',
      sentence: `${onlyHere > 0 ? unsent : 'All writes of this leaf have reached a member'}, and it is offline.`,
      advice: 'The leaf syncs as soon as it reaches a member.',
    };
  }
  if (onlyHere > 0) return { level: 'busy', sentence: `${unsent} yet.` };
  return { level: 'ok', sentence: `All writes of this leaf are on ${count(Math.max(1, savedOn), 'member')}.` };
}

const isKeepingUp = ({ reach, peer }: Vertex): boolean =>
  reach === 'direct' && (peer?.secondsSinceEqual ?? Infinity) < IN_TRANSIT_S;

/** A member at a quiet link is taken to have the writes of others until they are overdue, which takes up to a minute. */
function safetyOfMember({ vertices, far }: Graph, hasQuietLinks: boolean): Safety {
  const peers = vertices.slice(1);
  const holders = peers.filter((vertex) => vertex.peer?.eventsToSend === 0 || isKeepingUp(vertex));
  const isInTransit = holders.some(({ peer }) => peer?.eventsToSend !== 0);
  const except = hasQuietLinks ? ' older than a minute' : isInTransit ? ', except those in transit,' : '';
  const share = holders.length === peers.length ? 'all' : `${holders.length + 1} of`;
  const copies = (writes: string): string =>
    holders.length === 0
      ? 'No other member is known to have all writes of this node'
      : `${writes}${except} are on ${share} ${vertices.length} members`;
  const are = (some: readonly Vertex[]): string => `${namesOf(some)} ${some.length === 1 ? 'is' : 'are'}`;

  const vanished = far.filter(({ reach }) => reach !== 'off');
  if (far.length > 0 && vanished.length === 0) {
    return {
      level: 'busy',
      sentence: `${copies('All writes known here')}; ${are(far)} switched off.`,
      advice: 'Members exchange what they have missed when they are on at the same time.',
    };
  }
  if (vanished.length > 0) {
    return {
      level: holders.length === 0 ? 'bad' : 'warn',
      sentence: `${copies('All writes known here')}${holders.length === 0 ? ':' : ', but'} ${are(vanished)} unreachable.`,
      advice: `${vanished.length === 1 ? 'It' : 'They'} may be taking other writes, which merge when the members meet again.`,
    };
  }
  const direct = peers.filter(({ reach }) => reach === 'direct');
  const missing = Math.max(0, ...direct.map((each) => (isKeepingUp(each) ? 0 : (each.peer?.eventsToReceive ?? 0))));
  const behind = direct.filter((vertex) => !holders.includes(vertex));
  if (missing > 0 || behind.length > 0) {
    const who = missing > 0 ? `this node is catching up on ${count(missing, 'write')}` : `${are(behind)} catching up`;
    return {
      level: 'busy',
      sentence: `${copies('All writes known here')}; ${who}.`,
      advice: 'Keep the members running until the lag is zero.',
    };
  }
  const indirect = peers.filter(({ reach }) => reach === 'indirect');
  if (indirect.length === 0) return { level: 'ok', sentence: `${copies('All writes')}.` };
  return {
    level: 'warn',
    sentence: `${copies('All writes')}, but ${are(indirect)} reachable only through other members.`,
  };
}
