/**
 * Scenarios for what locks and queues promise beyond safety: room, order, punctuality, and no needless dead letters.
 *
 * They follow the conventions of scenarios.ts.
 */
import { coordinate } from '../../runtime/coordination/coordination.ts';
import type { JobRow, Operation } from '../../core/protocol/agreement.ts';
import type { Handles } from './client.ts';
import { expect, found, must, start } from './scenario-steps.ts';
import type { World } from './world.ts';

const DAY_MS = 86_400_000;

const enqueue = (name: string, job: string, { bytes = 1, delayMs = 0, attemptsMax = 5 } = {}): Operation => ({
  type: 'enqueue',
  name,
  job,
  value: new Uint8Array(bytes),
  delayMs,
  attemptsMax,
});
const claim = (name: string, ttlMs = 60_000): Operation => ({ type: 'claim', name, owner: 'test', ttlMs });

const jobsOf = (world: World, name: string): JobRow[] =>
  (world.members[0]?.machine?.rows({ kind: 'job', name }) ?? []) as JobRow[];

/**
 * Restarts the leader, and waits until the next leader has put the new run of that voter into the head of the table
 * (docs/internals/AGREEMENT.md). Until then, the voter does not count towards a majority.
 */
async function restartLeader(world: World): Promise<void> {
  world.restart(world.leader() ?? world.random.pick(world.members));
  await world.mustServe(5_000, "after the leader's restart");
  await world.sleep(700);
}

export const WORK_SCENARIOS: Readonly<Record<string, (world: World) => Promise<void>>> = {
  /** Three queues fill up, and then the keys. Leases and a small queue still work, and every job can be finished. */
  async backlog(world) {
    world.limits = { tableBytes: 40_000 };
    const [a, b] = await found(world);
    let count = 0;
    const fill = async (make: (id: string, bytes: number) => Operation): Promise<void> => {
      for (const bytes of [4_000, 200, 0]) while ((await world.try(b, make(`${count++}`, bytes))).type === 'outcome');
    };
    const mustFit = async (operation: Operation): Promise<void> => {
      const { type } = await world.try(b, operation);
      expect(type === 'outcome', 'Starved', `A backlog left no room for ${operation.type} of ${operation.name}.`);
    };
    for (const name of ['x', 'y', 'z']) {
      await fill((id, bytes) => enqueue(name, id, { bytes }));
      await mustFit({ type: 'put', name, version: null, value: new Uint8Array(500) });
    }
    await fill((name, bytes) => ({ type: 'put', name, version: null, value: new Uint8Array(bytes) }));
    await mustFit(enqueue('small', 'j'));
    await fill((id, bytes) => enqueue(id, id, { bytes }));
    for (let i = 0; i < 20; i++) await mustFit({ type: 'acquire', name: `lock${i}`, owner: 'test', ttlMs: 60_000 });
    await fill((name) => ({ type: 'acquire', name, owner: '', ttlMs: 60_000 }));
    for (;;) {
      const { row, revision: token } = await must(world, a, claim('x'));
      if (row?.kind !== 'job') break;
      const job = { name: 'x', job: row.job, token };
      const nack = { type: 'nack', ...job, delayMs: 0, error: 'e'.repeat(500) } as const;
      await mustFit(row.attempts === 1 ? nack : { type: 'ack', ...job });
    }
    await world.sleep(100);
    expect(jobsOf(world, 'x').length === 0, 'Starved', 'A full table was not worked off.');
  },

  /** Two claims of a job expire, and the leader changes. Only the second can still finish the job, even if it is dead. */
  async 'late-acks'(world) {
    const [, b] = await found(world);
    await must(world, b, enqueue('q', 'j', { attemptsMax: world.random.pick([2, 3]) }));
    const acks: Operation[] = [];
    for (let i = 0; i < 2; i++) {
      acks.push({ type: 'ack', name: 'q', job: 'j', token: (await must(world, b, claim('q', 200))).revision });
      await world.sleep(400);
    }
    await restartLeader(world);
    await must(world, b, acks[0] as Operation);
    expect((await must(world, b, acks[1] as Operation)).isDone, 'AckRefused', 'The last claim cannot finish its job.');
  },

  /** One job of a backlog crashes every worker that runs it. No other job may become a dead letter. */
  async 'crashing-job'(world) {
    const { random } = world;
    await found(world);
    const producer = world.addClient();
    const [attempts, poison, crashMs] = [random.pick([2, 3, 5]), random.int(20), random.pick([0, 30, 150])];
    for (let i = 0; i < 40; i++)
      await coordinate(producer, producer)
        .queue(`q${i % 2}`)
        .add(i, { attempts });
    const startProcess = (): void => {
      const client = world.addClient();
      const store = coordinate(client, client);
      const handle = async ({ value }: { value: unknown }): Promise<void> => {
        await client.sleep(value === poison ? crashMs : 100 + random.int(400));
        if (value !== poison) return;
        client.computer.halt();
        world.timeline.count('workers crashed');
        world.timeline.after(random.pick([100, 2_000]), () => world.timeline.spawn(async () => startProcess()));
        await new Promise(() => {});
      };
      for (const name of ['q0', 'q1']) store.queue(name).work(handle, { concurrency: 4, visibilityMs: 600 });
    };
    for (let count = random.pick([1, 2]); count > 0; count--) startProcess();
    const left = (): JobRow[] => [...jobsOf(world, 'q0'), ...jobsOf(world, 'q1')];
    const hasEnded = await world.until(() => left().every(({ state }) => state === 'dead'), 60_000, 100);
    expect(hasEnded, 'NoService', 'Jobs waited too long without a fault.');
    expect(left().length === 1, 'NeedlessDeadLetter', `One job crashes its worker, but ${left().length} are dead.`);
  },

  /** The leader restarts again and again during a delay or a backoff. One member's wall clock may be a day off. */
  async 'long-delay'(world) {
    const { random, timeline } = world;
    const delayMs = 12_000;
    const members = start(world, 3);
    for (const { computer } of members) computer.rate = 1;
    await world.found(members);
    const [wrong, jumpMs] = [random.pick(members), random.pick([0, DAY_MS, DAY_MS, -DAY_MS])];
    timeline.after(random.pick([0, 2_000]), () => wrong.computer.jump(jumpMs));
    await world.sleep(300);
    const [a] = members;
    const isBackoff = random.chance(0.5);
    const dueMs = timeline.nowMs + delayMs;
    let { revision } = await must(world, a, enqueue('q', 'j', { delayMs: isBackoff ? 0 : delayMs }));
    if (isBackoff) {
      const { revision: token } = await must(world, a, claim('q'));
      ({ revision } = await must(world, a, { type: 'nack', name: 'q', job: 'j', token, delayMs, error: '' }));
    }
    await world.sleep(300);
    // A restarted member may show an older view.
    const isReady = (): boolean =>
      jobsOf(world, 'q').some(({ state, version }) => state === 'ready' && version > revision);
    // With a wrong clock, the promise is one whole delay after the last election.
    const readiness = world.until(isReady, jumpMs === 0 ? delayMs + 500 : 2 * delayMs).then((isInTime) => {
      expect(isInTime, 'JobLate', 'A delayed job is overdue.');
      expect(timeline.nowMs >= dueMs, 'JobEarly', `A job was ready ${dueMs - timeline.nowMs} ms early.`);
    });
    timeline.spawn(() => readiness);
    while (timeline.nowMs < dueMs - 4_000) {
      // The next leader is elected by two members, which have no majority if their clocks differ.
      const leader = world.leader() ?? a;
      leader.stop(false);
      await world.sleep(random.pick([0, 800]));
      leader.start();
      await world.mustServe(5_000, "after the leader's restart");
      await world.sleep(700);
    }
    await readiness;
  },

  /** Callers in several processes and at several members want one lock. The leader changes while half of them wait. */
  async 'lock-line'(world) {
    const { random, timeline } = world;
    world.hasLeaves = random.chance(0.5);
    await found(world, 4);
    const processes = Array.from({ length: 7 }, () => {
      const client = world.addClient();
      const handles: Handles = coordinate(client, client, { owner: 'the same' });
      return { client, ...handles };
    });
    // A leaf connects on first use.
    for (const { agreed } of processes) await agreed('x').get();
    const [holder] = processes.splice(0, 1);
    const first = await holder!.lease('lock').acquire({ ttlMs: 600_000 });
    const served: number[] = [];
    const calls: Promise<void>[] = [];
    const arrive = async (count: number, among = processes): Promise<void> => {
      for (let left = count; left > 0; left--) {
        const { client, lock } = random.pick(among);
        const position = calls.length;
        const run = (): Promise<void> => {
          served.push(position);
          return client.sleep(100);
        };
        calls.push(lock('lock', run));
        await world.sleep(60 + random.int(20));
      }
    };
    await arrive(20);
    await restartLeader(world);
    await world.sleep(2_000);
    const answers = (): number => timeline.counts.get('answers: outcome') ?? 0;
    const before = answers();
    // The holder asks again while the lease is being passed on.
    await first.release();
    await arrive(1, [holder!]);
    await arrive(20);
    await Promise.all(calls);
    const isInOrder = served.every((position, i) => position === i);
    expect(isInOrder, 'WaiterOvertaken', `The callers got the lock in the order ${served.join(' ')}.`);
    const requests = answers() - before;
    expect(requests <= 3 * calls.length, 'NeedlessWake', `${calls.length} callers made ${requests} requests.`);
  },
};
