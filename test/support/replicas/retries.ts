/**
 * Simulates orders that are retried at other members, and checks that each has had one effect once the members have met.
 * The replicas and `Operations` are real. Members are cut off, crash, leave, are removed or restored, and stay away for
 * longer than an id lives. Order `i` adds 4^i, so a wrong sum names its order.
 */
import type { Edit } from '../../../crdts/engine/engine.ts';
import { Handles } from '../../../crdts/handles/handles.ts';
import { endOfPrefix } from '../../../crdts/encoding/path.ts';
import { hasLiveEntry } from '../../../crdts/records/record.ts';
import { MEMBER_ATTEMPTS, type RequestDigest } from '../../../src/core/quorum/attempt-notes.ts';
import { Operations } from '../../../src/core/quorum/operations.ts';
import type { Replica } from '../../../src/core/replica/replica.ts';
import type { SimulatedNode } from '../../../src/testing/core/simulated-node.ts';
import { failure } from '../../../src/testing/kit/failure.ts';
import { Random } from '../../../src/testing/kit/random.ts';
import { RuledCluster } from '../rules/simulate.ts';

export const HOUR_MS = 3_600_000;
const CUPS = 4_000;

export const replicaOf = (node: SimulatedNode) => node.core as Replica;

export class RetryingCluster extends RuledCluster {
  constructor(seed: number, memberCount: number) {
    super(seed, Array(memberCount).fill(null));
    this.cluster.run(2_000);
  }

  at(node: SimulatedNode) {
    return new Handles(this.cluster.writes.hostOf(node));
  }

  /** Writes a batch under an id, as a store does. Its calls do not read each other's edits. */
  attempt(node: SimulatedNode, id: string, compose: (data: Handles<void>) => unknown, request?: RequestDigest) {
    const operations = new Operations(replicaOf(node).engine, replicaOf(node).identity);
    const nowMs = this.cluster.processes.wallMs(node);
    if (operations.earlier(id, [], nowMs, request) !== null) return;
    const edits: Edit[] = [];
    compose(new Handles({ ...this.cluster.writes.hostOf(node), write: (more) => void edits.push(...more) }));
    this.write(node, operations.remembered(id, edits, nowMs, { request }));
  }

  split() {
    for (const member of this.members) this.disconnect(member);
  }

  meet(ms = 4_000) {
    this.connectMembers();
    this.cluster.run(ms);
  }

  /** Advances all wall clocks. New links tell the members at once that their clocks still agree. */
  skip(ms: number) {
    const linked = [...this.cluster.network.connections].map(({ ends }) => ends.map(({ node }) => this.members[node]!));
    this.split();
    for (const member of this.members) member.skews.push(member.skewMs + ms);
    for (const [a, b] of linked) this.connect(a!, b!);
    this.cluster.run(3_000);
  }

  noteCount(node: SimulatedNode) {
    const records = [...replicaOf(node).engine.records(MEMBER_ATTEMPTS, endOfPrefix(MEMBER_ATTEMPTS))];
    return records.filter(([, { entries }]) => hasLiveEntry(entries, 0)).length;
  }
}

const order = (i: number) => (data: Handles<void>) => {
  data.counter('takings').add(4 ** i);
  data.counter('credit').add(-(4 ** i));
  data.counter(`tab:${i}`).add(7);
  data.list('queue').push(i);
  data.stock('cups').take(1 + i);
  data.register(`order:${i}`).set('paid');
};

/** Returns the number of reverts. Throws `SimulationFailure`. */
export function simulateRetries(seed: number): number {
  const random = Random.of(seed, 11);
  const world = new RetryingCluster(seed, random.pick([2, 3, 3, 4]));
  const { cluster, members } = world;
  for (const member of members) world.at(member).stock('cups').add(CUPS);
  for (const member of members) member.skews.push(random.pick([0, 0, 0, -300, 300]));
  cluster.run(1_000);

  const disturb = () => {
    cluster.run(random.pick([0, 1, 10, 40, 200]));
    const node = random.pick(members);
    const fault = random.pick(['none', 'cut', 'cut', 'link', 'link', 'crash']);
    if (fault === 'cut') world.disconnect(node);
    if (fault === 'link') world.connect(node, random.pick(members));
    if (fault !== 'crash' || node.core === null) return;
    cluster.disasters.crash(node, random.int(2));
    cluster.processes.start(node);
  };

  const orders = Array.from({ length: 1 + random.int(6) }, (_, i) => i);
  const closed = new Set<number>();
  for (const i of orders) {
    for (let left = random.int(3); left > 0; left--) {
      world.attempt(random.pick(members), `order-${i}`, order(i));
      disturb();
    }
    // The client stops once an attempt is confirmed.
    const last = random.pick(members);
    world.attempt(last, `order-${i}`, order(i));
    cluster.processes.syncAll(last);
    disturb();
    if (random.chance(0.7)) continue;
    closed.add(i);
    world.at(random.pick(members)).counter(`tab:${i}`).reset();
  }

  if (random.chance(0.5)) world.skip(HOUR_MS);
  const [odd, witness] = [members.at(-1)!, members[0]!];
  const ending = random.pick(['stays', 'crashes', 'is restored', 'is removed', 'leaves']);
  for (let left = random.int(6); left > 0; left--) disturb();
  const loseLastOrder = (winner: SimulatedNode) => {
    const i = orders.push(orders.length) - 1;
    world.split();
    world.attempt(odd, 'last', order(i));
    cluster.run(1_000);
    world.attempt(winner, 'last', order(i));
  };
  if (ending === 'crashes' || ending === 'is restored') {
    // It happens between the arrival of the winner and the revert.
    world.meet();
    loseLastOrder(witness);
    const count = world.noteCount(odd);
    world.connectMembers();
    while (world.noteCount(odd) === count) cluster.runToNext();
    cluster.processes.syncAll(odd);
    const backup = odd.disk.backup();
    if (ending === 'is restored') world.meet();
    cluster.disasters.restore(odd, backup);
    cluster.run(2_000);
  } else if (ending !== 'stays') {
    // Its writes reach one member. Another has an attempt that it may never see.
    loseLastOrder(members.at(-2)!);
    world.connect(odd, witness);
    cluster.run(3_000);
    if (ending === 'leaves' && cluster.membership.leave(odd)) world.meet();
    cluster.disasters.crash(odd);
    cluster.membership.remove(witness, odd);
  }

  const check = () => {
    const sum = orders.reduce((all, i) => all + 4 ** i, 0);
    for (const member of members.filter(({ core }) => core !== null)) {
      const data = world.at(member);
      const expect = (what: string, actual: unknown, ...allowed: unknown[]) => {
        if (allowed.some((each) => JSON.stringify(each) === JSON.stringify(actual))) return;
        const text = `${member.name} has ${what} ${JSON.stringify(actual)}, not ${JSON.stringify(allowed[0])}`;
        failure('Miscounted', `Seed ${seed}: ${text}. ${odd.name} ${ending}.`);
      };
      expect('takings', data.counter('takings').get(), sum);
      expect('credit', data.counter('credit').get(), -sum);
      expect(
        'queue',
        [...data.list<number>('queue')].sort((a, b) => a - b),
        orders,
      );
      expect(
        'cups',
        data.stock('cups').get(),
        orders.reduce((left, i) => left - 1 - i, CUPS * members.length),
      );
      for (const i of orders) {
        expect(`order ${i}`, data.register(`order:${i}`).conflicts(), ['paid']);
        // A reset may come before or after the one addition.
        expect(`tab ${i}`, data.counter(`tab:${i}`).get(), 7, closed.has(i) ? 0 : 7);
      }
    }
  };
  world.meet();
  check();
  world.skip(HOUR_MS);
  check();
  if (world.noteCount(witness) > 0) failure('Miscounted', `Seed ${seed}: notes are left after an hour.`);
  return cluster.collectCounts().get('retry: duplicate reverted') ?? 0;
}
