/** Says what keeps a node from meeting peers through hyperswarm. A problem is `bad` only while the node reaches no member. */
import type { Status } from '../types/responses.ts';
import { contactOf, isConnected, othersOf } from './contact.ts';
import { bad, type Found, good, skipped, warning } from './finding.ts';

/** Returns no findings if hyperswarm is off. */
export function checkSwarm(status: Status): Found[] {
  const { swarm } = status.peers;
  if (swarm === undefined || status.state !== 'open') return [];
  if (swarm.dht === 'connecting') return [skipped('hyperswarm is still connecting to its DHT.')];
  const others = othersOf(status.members);
  const isMissed =
    others.length === 0 || others.some((each) => !isConnected(each) && contactOf(status, each) !== 'off');
  const problem = status.sync === 'cut off' && isMissed ? bad : warning;
  if (swarm.dht === 'unreachable')
    return [
      problem(
        "No node of hyperswarm's DHT answers, so this node cannot meet peers through it.",
        'Check that this network lets UDP out, and that the nodes in swarm.bootstrap run, if you have set it. This node keeps trying.',
      ),
    ];
  if (!swarm.hasRandomNat) return [good('hyperswarm reaches its DHT.')];
  const text =
    'This machine is behind a NAT that randomises ports, so it cannot connect to a peer that is behind one too.';
  const todo =
    'Run one member on a network without such a NAT, or at a public address. It relays the writes of the others.';
  return [others.length > 0 && others.every(isConnected) ? skipped(text) : problem(text, todo)];
}
