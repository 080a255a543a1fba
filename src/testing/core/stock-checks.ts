/**
 * Checks the stocks of a cluster whose faults have ended. Every replica must show the additions minus the takes. Then one
 * node takes all that is left, which must succeed: no share may be out of reach, wherever the faults have left it.
 */
import { failure } from '../kit/failure.ts';
import type { Random } from '../kit/random.ts';
import type { Cluster } from './cluster.ts';
import { clockOn } from './disk-clocks.ts';
import { rest } from './invariants.ts';
import { isHeld, keyOfPlace } from './operations.ts';
import type { SimulatedNode } from './simulated-node.ts';

/** Enough for the reviews that pay a debt or return a share. One that had to wait is repeated after 1 s. */
const QUIET_MS = 1_500;

/** `random` picks the node that takes. */
export function checkStocks(cluster: Cluster, random: Random): void {
  const { stocks } = cluster;
  if (stocks.totals.places.length === 0) return;
  finishCalls(cluster);
  cluster.run(QUIET_MS);
  rest(cluster);
  for (const at of stocks.totals.places) {
    const amount = checkAmount(cluster, at);
    if (amount <= 0) continue;
    const node = random.pick(holdersOf(cluster, at));
    cluster.tell?.(`${node.name} takes the ${amount} that are left of stock ${at}.`);
    stocks.call(node, { how: 'take', at, amount });
    finishCalls(cluster);
    rest(cluster);
    if (checkAmount(cluster, at) === 0) continue;
    const text = `All faults have ended, but ${node.name} cannot take the ${amount} that are left of stock ${at}.`;
    failure('StockUnavailable', `${text} ${stocks.lastRefusal}`);
  }
}

function finishCalls(cluster: Cluster): void {
  while (cluster.stocks.isWaiting) cluster.runToNext();
}

const holdersOf = ({ nodes, membership }: Cluster, at: string): SimulatedNode[] =>
  nodes.filter((node) => !membership.isOut(node) && isHeld(node.interests, keyOfPlace(at)));

/** Returns the additions minus the takes. */
function checkAmount(cluster: Cluster, at: string): number {
  const { stocks } = cluster;
  const nodes = holdersOf(cluster, at);
  // The oracle has checked that this clock lacks only events which a rolled-back disk has lost.
  const balance = stocks.totals.balanceOf(at, clockOn((nodes[0] as SimulatedNode).disk));
  for (const node of nodes) {
    const stock = stocks.handleOf(node, at);
    const [amount, shortfall] = [stock.get(), stock.shortfall];
    if (amount === Math.max(0, balance) && shortfall === (stock.allowsShortfall ? Math.max(0, -balance) : 0)) continue;
    const text = `${node.name} shows ${amount} of stock ${at} and a shortfall of ${shortfall}`;
    failure('StockNotExact', `${text}, but the additions minus the takes are ${balance}.`);
  }
  return balance;
}
