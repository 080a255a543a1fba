/**
 * Scenarios that lead the cluster into the situation that one rule exists for. Random faults reach most of them too,
 * but rarely. The seed still decides delays, elections and clock rates. Most scenarios assert nothing themselves: the
 * ledger checks every answer and view.
 *
 * The rules are those named `agreed-…` in docs/internals/RULES.md, and docs/internals/AGREEMENT.md defines the terms. A
 * scenario's name is a public profile (simulate.ts). test/support/mutants/agreement-mutants.ts names scenarios that
 * must fail without a rule, so a changed scenario must still reach its situation.
 */
import type { AgreementStatus } from '../../core/agreement/contract.ts';
import { type Operation, VALUE_BYTES_MAX } from '../../core/protocol/agreement.ts';
import { failure } from '../kit/failure.ts';
import { LeafViews } from './leaf-views.ts';
import { EMPTY_DISK, type Member } from './member.ts';
import { expect, found, must, type Six, start } from './scenario-steps.ts';
import { Workload } from './workload.ts';
import { nodesOf, type World } from './world.ts';

const put = (world: World, name = 'x', bytes = 8): Operation => ({
  type: 'put',
  name,
  version: null,
  value: world.random.bytes(bytes),
});
const read = (name = 'x'): Operation => ({ type: 'read', kind: 'key', name });
const acquire = (name: string): Operation => ({ type: 'acquire', name, owner: 'test', ttlMs: 60_000 });

async function mustRecover(world: World, members: readonly Member[], options?: { above: number }): Promise<void> {
  const error = await members[0]?.command({ type: 'recover', members: nodesOf(members), ...options });
  if (error) failure('NoService', `\`recover\` failed without a fault: ${error.message}`);
  await world.mustServe(5_000, 'after `recover`', members);
}

/** Writes at each of these members for `ms`, whether or not they can answer. It leaves `x` alone, so that its loss shows. */
async function writeAt(world: World, members: readonly Member[], ms: number, everyMs = 150): Promise<void> {
  for (let leftMs = ms; leftMs > 0; leftMs -= everyMs) {
    for (const member of members) void world.try(member, put(world, world.random.pick(['y', 'z'])));
    await world.sleep(everyMs);
  }
}

const isolate = (world: World, member: Member, isReset = true): void =>
  world.network.partition([member], world.members, isReset);

/** Asks for three new voters, and returns while their slow disks are catching up. */
async function beginChange(world: World): Promise<Six> {
  const members = await found(world, 6);
  for (const member of members.slice(3)) member.syncMs = 80;
  void members[0].command({ type: 'voters', voters: nodesOf(members.slice(3)) });
  await world.sleep(20);
  return members;
}

/** Ends all faults. Every member must then serve, and read what was decided. */
async function heal(world: World): Promise<void> {
  world.stopFaults();
  await world.mustServe(10_000, 'after the last fault');
  for (const member of world.members) for (const name of ['x', 'y', 'z']) await must(world, member, read(name));
}

/** Runs lock holders and workers with slow clocks against a leader with a fast one. */
async function holders(world: World, trouble: (client: World['clients'][number]) => Promise<void>): Promise<void> {
  for (const member of start(world, 3)) member.computer.rate = 1.05;
  await world.found(world.members);
  const workload = new Workload(world);
  workload.addProducer();
  const clients = [workload.addLockClient(800), workload.addLockClient(800), workload.addWorker(800)];
  for (const client of clients) client.computer.rate = 0.95;
  const endMs = world.timeline.nowMs + 8_000;
  await Promise.all(
    clients.map(async (client) => {
      while (world.timeline.nowMs < endMs) await trouble(client);
    }),
  );
  await workload.finish();
}

export const SCENARIOS: Readonly<Record<string, (world: World) => Promise<void>>> = {
  /** A voter that missed a write campaigns. */
  async 'stale-candidate'(world) {
    const [a, b, c] = await found(world);
    isolate(world, c);
    await must(world, a, put(world));
    isolate(world, a);
    world.network.heal([b, c]);
    await writeAt(world, [b, c], 2_000);
    await heal(world);
  },

  /** The leader sleeps through an election, and wakes up with the belief that it still leads. */
  async 'deposed-leader'(world) {
    const [a, b, c] = await found(world);
    await must(world, a, put(world));
    isolate(world, a, false);
    if (world.random.chance(0.5)) void world.try(a, put(world, 'undecided'));
    await world.sleep(3);
    a.computer.stop(3_000, true);
    await must(world, b, put(world));
    await world.until(() => !a.computer.isStopped, 3_000, 5);
    void world.try(a, read());
    void world.try(a, put(world, 'undecided'));
    await world.sleep(10);
    world.network.heal([a, world.leader([b, c]) === b ? c : b]);
    await writeAt(world, [a, b, c], 1_000);
    await heal(world);
  },

  /** A former leader returns with an undecided step that has the revision of another, decided one. Then it leads again. */
  async 'diverged-voter'(world) {
    const [a, b] = await found(world);
    isolate(world, a, false);
    for (const name of ['x', 'y']) void world.try(a, put(world, name));
    await world.sleep(1_500);
    isolate(world, a);
    for (const name of ['x', 'z']) await must(world, b, put(world, name));
    world.network.heal();
    await world.sleep(500);
    await b.command({ type: 'voters', voters: [a.node] });
    await heal(world);
  },

  /** A whole table arrives on an old link, after the voter has accepted a later step on a new one. */
  async 'late-table'(world) {
    world.limits = { tableBytes: 4_000 };
    const [a, b, c] = await found(world);
    isolate(world, c);
    for (const bytes of [2_000, 2_000, 8]) await must(world, a, put(world, bytes > 8 ? 'y' : 'z', bytes));
    // It gets the view first, so that the only large message from the leader is the table.
    world.network.heal([b, c]);
    await world.sleep(300);
    world.network.heal([a, c]);
    await world.until(() => world.network.bytesInFlight(a, c) > 2_000, 500, 0.2);
    const arrive = world.network.linger(a, c);
    await world.sleep(500);
    isolate(world, b);
    await must(world, a, put(world));
    isolate(world, a);
    arrive();
    world.network.heal([b, c]);
    await writeAt(world, [b, c], 2_000);
    await heal(world);
  },

  /** A member follows a new leader whose view is still older than its own. */
  async 'older-view'(world) {
    const [a, b, c, d] = await found(world, 4);
    world.network.partition([d], [b, c], false);
    await must(world, a, put(world));
    world.network.partition([a], [b, c], true);
    await world.sleep(10);
    a.stop(false);
    b.syncMs = c.syncMs = 100;
    await world.until(() => world.leader([b, c]) !== undefined, 3_000, 5);
    world.network.heal([b, c, d]);
    await world.sleep(300);
    await heal(world);
  },

  /** Long delays make voters campaign at the same time. */
  async 'split-vote'(world) {
    await found(world, 5, 5);
    world.network.delayMs = 120;
    for (let round = 0; round < 3; round++) {
      const leader = world.leader();
      if (leader !== undefined) isolate(world, leader);
      await writeAt(world, world.members, 2_400, 200);
      world.network.heal();
    }
    world.network.delayMs = 2;
    await heal(world);
  },

  /** All members lose power just after a write was acknowledged. */
  async 'power-cut'(world) {
    const [a] = await found(world);
    for (const member of world.members) member.syncMs = 200;
    await must(world, a, put(world));
    for (const member of world.members) member.stop(true);
    await heal(world);
  },

  /** One of the two voters that know a write runs from an old copy, and the other is away. */
  async rollback(world) {
    const [a, b, c] = await found(world);
    const copy = b.disk;
    isolate(world, c);
    await must(world, a, put(world));
    isolate(world, a);
    world.restart(b, copy);
    world.network.heal([b, c]);
    await writeAt(world, [b, c], 3_000);
    await heal(world);
  },

  /** The same with a wiped voter. Even `trustDisks` must not count it. */
  async wipe(world) {
    const [a, b, c] = await found(world, 3, 3, true);
    isolate(world, c);
    await must(world, a, put(world));
    isolate(world, a);
    world.restart(b, EMPTY_DISK);
    world.network.heal([b, c]);
    await writeAt(world, [b, c], 3_000);
    await heal(world);
  },

  /** All voters are replaced at once, while most of the old ones are cut off from the leader. */
  async 'new-voters'(world) {
    const [a, b, c, d, e, f] = await beginChange(world);
    world.network.partition([a, d, e, f], [b, c], false);
    await world.sleep(300);
    await writeAt(world, [b, d], 3_000);
    await heal(world);
  },

  /** A leader is elected while both sets are named, and then loses the old voters, who never heard of the change. */
  async 'interrupted-change'(world) {
    const [a, b, c, d, e, f] = await beginChange(world);
    for (const member of [b, c]) isolate(world, member, false);
    await world.sleep(300);
    for (const member of [b, c]) isolate(world, member);
    await world.until(() => world.leader() === undefined, 3_000);
    world.network.heal([a, b, d, e, f]);
    await world.until(() => world.leader([a, d, e, f]) !== undefined, 3_000, 0.4);
    isolate(world, b);
    world.network.heal([b, c]);
    await writeAt(world, [b, d], 3_000);
    await heal(world);
  },

  /** Two members run `init` at once, with different voters. */
  async 'two-inits'(world) {
    const [a, b] = start(world, 3);
    await world.sleep(300);
    const init = (member: Member): Promise<unknown> =>
      member.command({ type: 'init', members: nodesOf(world.members), voters: [member.node], trustDisks: false });
    const errors = await Promise.all([init(a), init(b)]);
    expect(errors[0] !== null || errors[1] !== null, 'TwoFoundings', 'Two `init`s with the same members succeeded.');
    if (!(await world.serves(3_000))) await init(a);
    await writeAt(world, world.members, 500);
    await heal(world);
  },

  /** A minority recovers while the old majority still runs. */
  async 'minority-recovers'(world) {
    const [a, b, c] = await found(world);
    const { revision: kept } = await must(world, a, acquire('kept'));
    await world.sleep(100);
    isolate(world, c);
    await writeAt(world, [a], 1_000, 50);
    const { revision: lost } = await must(world, a, acquire('lost'));
    await mustRecover(world, [c]);
    const { revision } = await must(world, c, acquire('lost'));
    expect(revision > lost, 'TokenWentBack', `After the recovery, the token ${revision} followed ${lost}.`);
    await must(world, c, { type: 'renew', name: 'kept', token: kept });
    // Its retry reaches the old majority.
    const request = world.request(c, put(world));
    for (const member of [c, b]) await world.try(member, request);
    world.stopFaults();
    await world.mustServe(10_000, 'after the old voters met the recovered member');
  },

  /** Every member is restored from a backup, which has a view but no voting state. */
  async 'recovery-from-views'(world) {
    const members = await found(world);
    for (let i = 0; i < 10; i++) await must(world, members[0], put(world, `key${i}`));
    await world.sleep(300);
    const keysOf = ({ disk }: Member): number => disk.view?.rows.length ?? 0;
    const keyCount = Math.max(...members.map(keysOf));
    for (const member of members) member.stop(false);
    for (const member of members) world.restart(member, { stored: [], view: member.disk.view });
    expect(!(await world.serves(1_500)), 'TwoHistories', 'Members without voting state serve requests.');
    await mustRecover(world, world.members);
    for (let i = 0; i < keyCount; i++)
      expect(
        (await must(world, members[1], read(`key${i}`))).isDone,
        'WriteLost',
        `key${i} was in a view, but is gone.`,
      );
  },

  /** The members that know the latest epoch are lost. Only the operator knows a token of it. */
  async 'recovery-above'(world) {
    const [a, b, c, d, e] = await found(world, 5);
    // The recovery starts on a member with an older view, so that it is passed on.
    isolate(world, e);
    await must(world, a, acquire('kept'));
    await world.sleep(100);
    isolate(world, d);
    for (let count = world.random.between(1, 3); count > 0; count--) await mustRecover(world, [a, b, c]);
    const { revision: above } = await must(world, a, acquire('lost'));
    for (const member of [a, b, c]) world.removeMember(member);
    const hasViews = world.random.chance(0.7);
    if (!hasViews) for (const member of [d, e]) world.restart(member, EMPTY_DISK);
    world.network.heal();
    await world.sleep(500);
    await mustRecover(world, [e, d], { above });
    const { revision } = await must(world, e, acquire('lost'));
    expect(revision > above, 'TokenWentBack', `After a recovery above ${above}, the token is ${revision}.`);
    const { isDone } = await must(world, d, { type: 'renew', name: 'lost', token: above });
    expect(!isDone, 'TokenMisjudged', 'A token from before the recovery was accepted.');
  },

  /** A leaf moves to a member that lags, which later skips the whole life of a row. Then that member recovers alone. */
  async 'lagging-member'(world) {
    const [a, , , d] = await found(world, 4);
    const leaf = world.addLeaf(['a/', 'b/']);
    const moveTo = async (member: Member): Promise<void> => {
      leaf.only = member;
      leaf.disconnect();
      await world.sleep(1_500);
    };
    for (const name of ['a/kept', 'b/kept', 'c/kept']) await must(world, a, put(world, name));
    await moveTo(a);
    const views = new LeafViews(world, leaf, [{ kind: 'key', name: '', isPrefix: true }]);
    isolate(world, d);
    await must(world, a, put(world, 'a/brief'));
    await views.mustCatchUp();
    await moveTo(d);
    await must(world, a, { type: 'put', name: 'a/brief', version: null, value: null });
    world.network.heal();
    await views.mustCatchUp();

    await moveTo(a);
    isolate(world, d);
    await must(world, a, put(world, 'a/lost'));
    await views.mustCatchUp();
    await mustRecover(world, [d]);
    await moveTo(d);
    // The old majority still runs, in a lower epoch.
    await must(world, a, put(world, 'a/lost'));
    await moveTo(a);
    world.stopFaults();
    await world.mustServe(10_000, 'after the old voters met the recovered member');
    await must(world, a, put(world, 'a/new'));
    await views.mustCatchUp();

    // A narrower token takes effect without a member.
    a.stop(false);
    leaf.renewToken(['a/']);
    await views.mustCatchUp();
  },

  /** Two islands each run `init`, and then meet. */
  async islands(world) {
    const [a, b, c, d] = start(world, 4);
    world.ledger.hasIslands = true;
    world.network.partition([a, b], [c, d], true);
    await world.found([a, b], false, [a, b]);
    await world.found([c, d], false, [c, d]);
    await must(world, a, put(world, 'x'));
    await must(world, c, put(world, 'y'));
    world.network.heal();
    await world.sleep(2_000);
    world.restart(world.random.pick(world.members));
    await world.sleep(1_000);
    for (const member of world.members) {
      const answer = await world.try(member, read());
      const isRefused = answer.type === 'refused' && answer.code === 'AgreementConflict';
      expect(isRefused, 'ConflictMissed', `${member.node} knows two bootstraps, but its answer is ${answer.type}.`);
    }
    await mustRecover(world, world.members);
    for (const member of world.members) {
      const [x, y] = [await must(world, member, read('x')), await must(world, member, read('y'))];
      expect(x.isDone !== y.isDone, 'TablesMerged', 'A recovery must keep exactly one of the two tables.');
    }
  },

  /** A member without agreement links prevents `init`, and as a voter it is absent. */
  async 'unlinked-member'(world) {
    const [a, b, c] = start(world, 3);
    isolate(world, c);
    await world.sleep(300);
    const error = await a.command({ type: 'init', members: nodesOf(world.members), trustDisks: false });
    expect(error?.code === 'AgreementRefused', 'TwoFoundings', '`init` was not refused without one of the members.');
    world.network.heal();
    await world.found(world.members);
    isolate(world, c);
    await must(world, b, put(world));
    await world.sleep(200);
    const state = world.status(a)?.voters.find(({ node }) => node === c.node)?.state;
    expect(state === 'absent', 'WrongStatus', `A voter without a link is ${state}.`);
    await heal(world);
  },

  /** Without a fault there is no election, and waiters send nothing. After the leader's crash, another leads within 2 s. */
  async failover(world) {
    const [a, b, c, d] = await found(world, 4);
    const { revision } = await must(world, d, acquire('lock'));
    let isWoken = false;
    d.wait('lease', 'lock', revision, () => (isWoken = true));
    const { term } = world.status(a) as AgreementStatus;
    await world.sleep(5_000);
    expect(world.status(a)?.term === term, 'NeedlessElection', 'There was an election without a fault.');
    expect(!isWoken, 'NeedlessWake', 'A waiter was woken although the lease is held.');
    a.stop(world.random.chance(0.5));
    await world.mustServe(2_000, "after the leader's crash", [b, c, d]);
    expect(isWoken, 'WaiterLost', 'A waiter was not told of the new leader.');
  },

  /** At `wan` pace, a leader that is silent for 1.2 s stays. After its crash, another leads within 8 s. */
  async 'wan-failover'(world) {
    world.isWan = true;
    const [a, b, c] = await found(world);
    world.network.delayMs = 100;
    const { term } = world.status(a) as AgreementStatus;
    isolate(world, a, false);
    await world.sleep(1_200);
    world.network.heal();
    await writeAt(world, [b], 3_000, 500);
    expect(world.status(a)?.term === term, 'NeedlessElection', 'A short stall caused an election.');
    a.stop(world.random.chance(0.5));
    await world.mustServe(2_000, "after the leader's crash", [b, c]);
  },

  /** The table fills up, and then a new voter needs all of it, over links that break. */
  async 'full-table'(world) {
    world.limits = { tableBytes: 400_000 };
    const [a, b, c] = await found(world);
    const { revision: token } = await must(world, a, acquire('lock'));
    let count = 0;
    while ((await world.try(b, put(world, `key${count}`, VALUE_BYTES_MAX))).type === 'outcome')
      expect(++count * VALUE_BYTES_MAX <= 400_000, 'TableTooLarge', 'The table has grown past its limit.');
    expect(count > 20, 'NoService', `The table took only ${count} values.`);
    expect((await must(world, b, { type: 'renew', name: 'lock', token })).isDone, 'NoService', 'A renewal failed.');
    const d = world.addMember();
    for (let i = 0; i < 4; i++) {
      await world.sleep(100 + world.random.int(100));
      world.network.reset(a, d);
    }
    await world.sleep(300);
    const error = await b.command({ type: 'voters', voters: nodesOf([b, c, d]) });
    expect(error === null, 'NoService', `The change of voters failed: ${error?.message}`);
    for (const member of [a, b]) world.removeMember(member);
    await must(world, d, { type: 'put', name: 'key0', version: null, value: null });
    await must(world, d, put(world, 'x', VALUE_BYTES_MAX));
    expect(world.status(d)?.keyCount === count, 'WriteLost', 'The new voter lacks keys.');
  },

  /** Half of all tries are cut off and some arrive late, while the table remembers only four outcomes. */
  async retries(world) {
    world.limits = { outcomes: 4 };
    await found(world);
    const workload = new Workload(world);
    workload.thinkMs = 60;
    for (let i = 0; i < 3; i++) workload.addKeyClient().lossShare = 0.5;
    await world.sleep(3_000);
    world.stopFaults();
    await workload.finish();
  },

  /** Holders lose their connection, with short breaks in which one request or answer gets through. */
  'offline-holders': (world) =>
    holders(world, async (client) => {
      const ms = world.random.int(1_500);
      client.goOffline(ms);
      await world.sleep(ms + world.random.pick([0, 0, 3, 300]));
    }),

  'sleeping-holders': (world) =>
    holders(world, async (client) => {
      const ms = world.random.int(1_500);
      client.computer.stop(ms, true);
      await world.sleep(ms + world.random.int(1_500));
    }),
};
