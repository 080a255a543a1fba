/**
 * Orders of events that each aim at one rule of change feeds. They must pass with it.
 *
 * A name before a colon, such as `feed-read`, is a rule in docs/internals/RULES.md, and docs/internals/FEED.md defines
 * the terms. The names in `FEED_SCRIPTS` are public profiles. test/support/mutants/feed-mutants.ts names scenarios that
 * must fail without a rule, so a changed scenario must still reach its situation.
 */
import type { FeedSession, SessionBatch, SessionOptions } from '../../../runtime/feed/contract.ts';
import type { FeedLimits } from '../../../runtime/feed/member.ts';
import { failure } from '../../kit/failure.ts';
import type { Member } from '../member.ts';
import { ownersIn, settle } from '../rest.ts';
import { must, SPACE, STEP_MS } from '../scenarios.ts';
import type { World } from '../world.ts';
import { HOME } from './host.ts';
import { LIMITS, Rig } from './rig.ts';

interface Setting {
  readonly copies: number;
  readonly memberCount?: number;
  readonly prefix?: string;
  readonly limits?: Partial<FeedLimits>;
}

/** A cluster with a feed, whose sessions the scenario runs by hand. */
class Scene {
  readonly world: World;
  readonly rig: Rig;

  constructor(world: World, { copies, memberCount = copies, prefix = '', limits }: Setting) {
    const scope = { spaces: SPACE, prefix };
    this.world = world;
    this.rig = new Rig(world, { spaces: [SPACE], scope, limits: { ...LIMITS, ...limits }, keepsTombstones: false });
    world.copies = copies;
    for (let count = 0; count < memberCount; count++) world.addMember();
  }

  /** Returns the holders of slot 0, and after them the other members. */
  async begin(): Promise<[Member, Member, Member, Member]> {
    const { world } = this;
    await world.enable();
    await settle(world, HOME);
    await world.sleep(STEP_MS);
    return [...new Set([...ownersIn(world, 0), ...world.members])] as [Member, Member, Member, Member];
  }

  open(member: Member, options: SessionOptions = {}): Promise<FeedSession> {
    return this.rig.open(member, { ...this.rig.scope, ...options });
  }

  grow(member: Member, level: 'one' | 'quorum' | 'all', space = SPACE): Promise<void> {
    return must('a write is acknowledged', this.rig.audit.grow(member, space, 'g', level));
  }

  /** Resolves with undefined if there is no batch in time, or the session ends. */
  next(session: FeedSession, ms = STEP_MS): Promise<SessionBatch | undefined> {
    const late = new AbortController();
    void this.world.sleep(ms).then(() => late.abort());
    return session.next(late.signal).catch(() => undefined);
  }

  /** Stores batches until none has come for `ms`. */
  async drain(session: FeedSession, isAcknowledged = true, ms = STEP_MS): Promise<void> {
    for (let batch = await this.next(session, ms); batch !== undefined; batch = await this.next(session, ms)) {
      this.rig.apply(batch);
      if (isAcknowledged) await session.ack(batch.sequence);
    }
  }

  async remove(member: Member, key: string): Promise<void> {
    await this.rig.audit.remove(member, SPACE, key, 'all');
    const opened = member.open(SPACE);
    const isDropped = (): boolean => opened?.copy.replica.engine.tombstones(1).length === 0;
    await must('the tombstone is dropped', this.world.until(isDropped, 2_000));
    opened?.release();
  }

  check(space = SPACE): void {
    const difference = this.rig.audit.differenceIn(this.rig.sink, space, this.rig.scope.prefix ?? '', () => false);
    if (difference !== undefined) failure('Diverged', difference);
  }
}

/** feed-written: the session's member is cut off with a write, and the consumer starts again on the other side. */
async function loneWrite(world: World): Promise<void> {
  const scene = new Scene(world, { copies: 3 });
  const [a, b, c] = await scene.begin();
  await scene.grow(a, 'all');
  const session = await scene.open(a);
  await scene.drain(session);
  world.partition([[b, c]], false);
  await scene.grow(a, 'one');
  await scene.drain(session, false);
  scene.rig.leases.expire(0);
  await scene.drain(await scene.open(b, { from: null }));
}

/** Cuts C off from the other holders. D holds nothing, and reaches all three. It prefers its oldest link, which is to C. */
async function isolate(world: World, [a, b, c, d]: readonly [Member, Member, Member, Member]): Promise<void> {
  world.partition([
    [a, b, d],
    [c, d],
  ]);
  for (const holder of [a, b]) world.network.reset(d.machine, holder.machine);
  await world.sleep(3 * STEP_MS);
  await must('the oldest link is to the lagging holder', [...d.links.values()][0]?.remote === c.node);
}

/** feed-read: a new session reads at a holder that lacks what an earlier one has delivered, without an acknowledgement. */
async function laggingHolder(world: World): Promise<void> {
  const scene = new Scene(world, { copies: 3, memberCount: 4 });
  const members = await scene.begin();
  const [a, , , d] = members;
  await scene.grow(a, 'all');
  await isolate(world, members);
  await scene.grow(a, 'quorum');
  const session = await scene.open(a);
  await scene.drain(session, false);
  await session.close();
  await scene.drain(await scene.open(d), true, 1_500);
  scene.check();
}

/** feed-read: a running session prefers a holder that no longer gets writes. */
async function strandedHolder(world: World): Promise<void> {
  const scene = new Scene(world, { copies: 3, memberCount: 4 });
  const members = await scene.begin();
  const [a, , , d] = members;
  await scene.grow(a, 'all');
  await isolate(world, members);
  const session = await scene.open(d);
  await scene.drain(session);
  await scene.grow(a, 'quorum');
  await scene.drain(session, true, 2 * LIMITS.sweepMs);
  scene.check();
}

/** feed-lost: the only holder of a space is rolled back, and another member has the marks. */
async function rolledBack(world: World): Promise<void> {
  world.slotCount = 16;
  const scene = new Scene(world, { copies: 1, memberCount: 3 });
  await scene.begin();
  const holderOf = (space: string): Member => ownersIn(world, world.slotOf(space))[0] as Member;
  const home = holderOf(HOME);
  const space = Array.from({ length: 100 }, (_, i) => SPACE + i).find((name) => holderOf(name) !== home) as string;
  const holder = holderOf(space);
  await scene.grow(holder, 'all', space);
  await world.sleep(STEP_MS);
  const backup = holder.machine.disk.backup();
  await scene.rig.audit.insert(holder, space, 'all');
  const session = await scene.open(home);
  await scene.drain(session);
  scene.check(space);
  world.rollBack(holder, backup);
  holder.start();
  await scene.drain(session, true, 2 * LIMITS.sweepMs);
  scene.check(space);
}

/** feed-pruned: a key is deleted while the feed has no consumer, and its tombstone is dropped. */
async function prunedDelete(world: World): Promise<void> {
  const scene = new Scene(world, { copies: 1 });
  const [a] = await scene.begin();
  const key = await scene.rig.audit.insert(a, SPACE, 'all');
  const session = await scene.open(a);
  await scene.drain(session);
  await session.close();
  await scene.remove(a, key);
  await scene.drain(await scene.open(a));
  scene.check();
}

/** feed-order: a page without changes follows a batch that the consumer loses. */
async function quietPage(world: World): Promise<void> {
  const scene = new Scene(world, { copies: 1, prefix: 't' });
  const [a] = await scene.begin();
  const session = await scene.open(a);
  await scene.drain(session);
  await scene.rig.audit.insert(a, SPACE, 'all');
  await must('a batch is delivered', (await scene.next(session)) !== undefined);
  await scene.grow(a, 'all');
  await world.sleep(STEP_MS);
  await session.close();
  await scene.drain(await scene.open(a));
  scene.check();
}

/** feed-lease: a session has a batch ready, and has not noticed that another one has taken over. */
async function pausedSession(world: World): Promise<void> {
  const scene = new Scene(world, { copies: 1, limits: { batchChanges: 1 } });
  const [a] = await scene.begin();
  const paused = await scene.open(a);
  await scene.drain(paused);
  await scene.grow(a, 'all');
  await world.sleep(STEP_MS);
  scene.rig.leases.expire(5_000);
  await scene.grow(a, 'all');
  await scene.drain(await scene.open(a), false, 20);
  await scene.drain(paused, false);
}

/** feed-relisted: the consumer has seen a second listing begin, and has acknowledged only a part of the first. */
async function secondListing(world: World): Promise<void> {
  const scene = new Scene(world, { copies: 1, limits: { pageRecords: 1, batchChanges: 1 } });
  const { rig } = scene;
  const [a] = await scene.begin();
  for (let count = 0; count < 9; count++) await rig.audit.insert(a, SPACE, 'all');
  const session = await scene.open(a);
  const take = async (): Promise<SessionBatch> => {
    const batch = (await scene.next(session)) ?? failure('Stuck', 'The scenario expected another batch.');
    rig.apply(batch);
    return batch;
  };
  for (let count = 0; count < 4; count++) await session.ack((await take()).sequence);
  await scene.remove(a, 't9');
  while ((await take()).changes[0]?.type !== 'listing-begins');
  await session.close();
  await scene.drain(await scene.open(a));
  scene.check();
}

/** feed-backlog: writes come faster than a quorum confirms a page, so some read is always in progress. */
async function steadyWrites(world: World): Promise<void> {
  const scene = new Scene(world, { copies: 3 });
  const { rig } = scene;
  const [a] = await scene.begin();
  await rig.audit.insert(a, SPACE, 'all');
  await world.sleep(STEP_MS);
  world.network.delayMs = 20;
  let caughtUpCount = 0;
  const write = async (): Promise<void> => {
    for (let count = 0; count < 500 && caughtUpCount < 3; count++) {
      void rig.audit.grow(a, SPACE, 'g', 'one');
      await world.sleep(2);
    }
    await must('the feed catches up, again and again', caughtUpCount >= 3);
  };
  const read = async (): Promise<void> => {
    const session = await scene.open(a);
    while (caughtUpCount < 3) {
      const batch = await session.next();
      rig.apply(batch);
      if (batch.isCaughtUp) caughtUpCount++;
      await session.ack(batch.sequence);
    }
  };
  await Promise.all([write(), read()]);
}

export const FEED_SCRIPTS: Readonly<Record<string, (world: World) => Promise<void>>> = {
  'feed-lone-write': loneWrite,
  'feed-lagging-holder': laggingHolder,
  'feed-stranded-holder': strandedHolder,
  'feed-rolled-back': rolledBack,
  'feed-pruned-delete': prunedDelete,
  'feed-quiet-page': quietPage,
  'feed-paused-session': pausedSession,
  'feed-second-listing': secondListing,
  'feed-steady-writes': steadyWrites,
};
