/**
 * Random faults. Each run draws how often each kind happens, and leaves out about half of the kinds.
 *
 * They stay within what docs/backend/AGREEMENT.md promises. Only one member ever runs from a copy of its disk, and
 * then there are at least three voters. One member, the anchor, keeps its disk and takes part in every bootstrap and
 * recovery, so that there are no islands.
 *
 * *Islands* are groups of members that have bootstrapped separately. docs/internals/AGREEMENT.md explains bootstraps,
 * recoveries and `trustDisks`.
 */
import { EPOCH_REVISIONS } from '../../core/agreement/terms.ts';
import { failure } from '../kit/failure.ts';
import type { Random } from '../kit/random.ts';
import type { Client } from './client.ts';
import { type Disk, EMPTY_DISK, type Member } from './member.ts';
import { nodesOf, type World } from './world.ts';

/** The faults that lose no disk and need no operator. */
export const PASSING_FAULTS = [
  'partition',
  'leader isolated',
  'member isolated',
  'one-way stall',
  'link reset',
  'lingering link',
  'late messages',
  'crash',
  'power cut',
  'slow disk',
  'pause',
  'voter change',
  'client offline',
  'client loses tries',
  'client pause',
  'client sleep',
  'wall-clock jump',
] as const;

export const FAULTS = [...PASSING_FAULTS, 'wipe', 'restore', 'rollback', 'clone', 'late init', 'recovery'] as const;

export type Fault = (typeof FAULTS)[number];

export class Faults {
  readonly #world: World;
  readonly #random: Random;
  readonly #weights: Partial<Record<Fault, number>> = {};
  readonly #anchor: Member;
  /** The node whose disk is copied, or null in a run without copies. */
  readonly #copied: string | null;
  readonly #copies: Disk[] = [];
  readonly #trustDisks: boolean;
  readonly #longestMs: number;
  /** The nodes that have lost a disk or run from a copy. */
  readonly #lostDisks = new Set<string>();
  /** A wall clock that jumps back hides a sleep, so a client has only one of the two. */
  readonly #sleepers = new Map<Client, boolean>();
  #hasFewVoters = false;
  #hasLostVotes = false;
  #hasRecovered = false;
  /** The highest token that a successful recovery was asked to exceed. */
  #above = 0;
  #isStopped = false;

  /** The faults of clients last up to `longestMs`, and those of members up to 3 s. */
  constructor(world: World, kinds: readonly Fault[], longestMs = 3_000) {
    this.#longestMs = longestMs;
    const random = world.newRandom();
    this.#world = world;
    this.#random = random;
    for (const kind of kinds) this.#weights[kind] = random.pick(kind === 'recovery' ? [0, 0, 1] : [0, 0, 1, 3]);
    this.#weights[random.pick(kinds)] = 3;
    if (random.chance(0.6)) this.#weights['leader isolated'] = this.#weights['member isolated'] = 4;
    this.#anchor = random.pick(world.members);
    const others = world.members.filter((member) => member !== this.#anchor);
    this.#copied = this.#weights.rollback || this.#weights.clone ? random.pick(others).node : null;
    this.#trustDisks = this.#copied === null && random.chance(0.25);
    world.network.delayMs = random.pick(world.isWan ? [20, 80, 200] : [1, 4, 20]);
  }

  /** Bootstraps agreement, in some runs by several `init`s at once and among faults. */
  async found(): Promise<void> {
    const world = this.#world;
    await world.sleep(300 * world.pace);
    if (this.#weights['late init']) {
      world.timeline.count('competing bootstraps');
      const inits = [0, 1, 2].map(async () => {
        await world.sleep(this.#random.int(8 * world.network.delayMs));
        if (this.#random.chance(0.2)) this.#inject(this.#random.pick(['crash', 'link reset', 'partition'] as const));
        await this.#init(this.#withAnchor());
      });
      await Promise.all(inits);
      await world.sleep(3_500 * world.pace);
      if (await world.serves(3_000)) return;
    }
    for (let tries = 0; tries < 3; tries++) {
      await this.#init(world.members);
      if (await world.serves(3_000)) return;
    }
    await world.mustServe(3_000, 'after `init` was repeated without a fault');
  }

  /** Inflicts faults for `durationMs`, about `gapMs` apart. Both are multiplied by the pace. */
  async injectFor(durationMs: number, gapMs = this.#random.pick([200, 600, 1_500])): Promise<void> {
    const { timeline, members, network, pace } = this.#world;
    const leaderCount = (): number | undefined => timeline.counts.get('new leaders seen');
    for (const endMs = timeline.nowMs + durationMs * pace; timeline.nowMs < endMs; ) {
      const copied = members.find(({ node }) => node === this.#copied);
      if (copied !== undefined) this.#copies.push(copied.disk);
      // Some faults meet the cluster while it handles the last one, or while a new leader takes its first steps.
      const [moment, before] = [this.#random.weighted({ any: 2, soon: 1, election: 1 }), leaderCount()];
      if (moment === 'election') await this.#world.until(() => leaderCount() !== before, 2 * gapMs * pace, 3);
      await timeline.sleep(this.#random.next() * (moment === 'any' ? 2 * gapMs * pace : 8 * (network.delayMs + 1)));
      // Without clients, half of them strike when a write is acknowledged, and only its quorum knows it.
      const leader = this.#world.leader();
      if (leader !== undefined && this.#world.clients.length === 0 && this.#random.chance(0.5)) {
        const name = `k${timeline.nextSequence()}-last`;
        await this.#world.try(leader, { type: 'put', name, version: 0, value: new Uint8Array(1) }, 200);
      }
      if (timeline.nowMs < endMs) this.#inject(this.#random.weighted(this.#weights));
    }
  }

  /** Ends all faults, and checks that service resumes: by itself if every voter id is left, or else by a recovery. */
  async end(): Promise<void> {
    const world = this.#world;
    this.#isStopped = true;
    for (const clone of world.members.slice(nodesOf(world.members).length)) world.removeMember(clone);
    world.stopFaults();
    if (!this.#hasLostVotes && !this.#hasRecovered) return world.mustServe(15_000, 'after the last fault');
    for (let tries = 0; !(await world.serves(6_000)); tries++) {
      if (world.members.some((member) => world.status(member)?.state === 'conflict'))
        failure('TwoFoundings', 'Two bootstraps are in conflict, although they shared an intact member.');
      if (tries === 4) failure('NoService', 'Repeated recoveries among all members did not restore service.');
      await this.#recover(world.members);
    }
    const revision = Math.min(...world.members.map(({ viewRevision }) => viewRevision));
    if (this.#above > 0 && revision <= this.#above)
      failure('TokenWentBack', `A member serves at revision ${revision} after a recovery above ${this.#above}.`);
  }

  #inject(fault: Fault): void {
    const [world, random] = [this.#world, this.#random];
    const { network, members, timeline } = world;
    const member = (random.chance(0.4) ? world.leader() : undefined) ?? random.pick(members);
    const peer = random.pick(members.filter((other) => other !== member));
    const client = world.clients.length === 0 ? undefined : random.pick(world.clients);
    const longestMs = random.pick([100, 1_000, 3_000, fault.startsWith('client') ? this.#longestMs : 3_000]);
    const ms = random.int(longestMs * world.pace);
    const later = (action: () => void): void => timeline.after(ms, () => this.#isStopped || action());
    const report = (subject: string): void => {
      timeline.count(`fault: ${fault}`);
      timeline.note(`FAULT ${fault}: ${subject}`);
    };
    const partition = (some: readonly Member[], others: readonly Member[]): void => {
      report(`${nodesOf(some).join()} from ${nodesOf(others).join()} for ${ms} ms`);
      network.partition(some, others, random.chance(0.5));
      later(() => network.heal([...some, ...others]));
    };
    const stop = (victims: readonly Member[]): void => {
      report(`${nodesOf(victims).join()} for ${ms} ms`);
      for (const victim of victims) victim.stop(fault === 'power cut');
      later(() => victims.forEach((victim) => members.includes(victim) && victim.start()));
    };
    const replaceDisk = (victim: Member, disk: Disk): void => {
      report(victim.node);
      this.#markDiskLost(victim);
      this.#hasLostVotes ||= disk.stored.length === 0;
      world.restart(victim, disk);
    };
    const copied = members.find(({ node }) => node === this.#copied);

    switch (fault) {
      case 'partition': {
        // Members on side 0 reach both of the others.
        const sides = members.map(() => random.pick([-1, -1, 0, 1, 1]));
        return partition(
          ...([-1, 1].map((side) => members.filter((_, i) => sides[i] === side)) as [Member[], Member[]]),
        );
      }
      case 'leader isolated':
        // Voters that were cut off return at the same moment, and take part in the election with their old tables.
        if (random.chance(0.7)) network.heal();
        return partition([world.leader() ?? member], members);
      case 'member isolated':
        return partition([peer], members);
      case 'one-way stall':
        report(`${member.node} to ${peer.node} for ${ms} ms`);
        network.stall(member, peer);
        return later(() => network.resume(member, peer));
      case 'link reset':
        report(`${member.node} and ${peer.node}`);
        return network.reset(member, peer);
      case 'lingering link':
        report(`${member.node} to ${peer.node} for ${ms} ms`);
        return timeline.after(ms, network.linger(member, peer));
      case 'late messages':
        report(`for ${ms} ms`);
        network.lateShare = 0.1;
        return later(() => (network.lateShare = 0));
      case 'crash':
        return stop([member]);
      case 'power cut':
        return stop(random.chance(0.5) ? [...members] : [member]);
      case 'slow disk':
        report(`${member.node} for ${ms} ms`);
        member.syncMs = random.pick([50, 300, 1_500]);
        return later(() => (member.syncMs = 2));
      case 'pause':
        report(`${member.node} for ${ms} ms`);
        return member.computer.stop(ms, random.chance(0.3));
      case 'voter change':
        report(`by ${member.node}`);
        return timeline.spawn(() => member.command({ type: 'voters', voters: this.#voters(members) }));
      case 'wipe':
      case 'restore':
        if (member.node === this.#anchor.node) return;
        return replaceDisk(member, fault === 'wipe' ? EMPTY_DISK : { stored: [], view: member.disk.view });
      case 'rollback':
        return copied && replaceDisk(copied, random.pick(this.#copies));
      case 'clone': {
        if (copied === undefined || nodesOf(members).length < members.length) return;
        report(`${copied.node} for ${ms} ms`);
        this.#markDiskLost(copied);
        // One of the two may discard its voting state.
        this.#hasLostVotes = true;
        const clone = world.addMember(copied.node, random.pick(this.#copies));
        return later(() => world.removeMember(random.pick([clone, clone, copied])));
      }
      case 'late init':
        report(`by ${member.node}`);
        return timeline.spawn(() => this.#init(members));
      case 'recovery':
        report('begins');
        return timeline.spawn(() => this.#recover(random.chance(0.5) ? members : this.#withAnchor()));
      default:
        if (client !== undefined) this.#injectOnClient(fault, client, ms, report);
    }
  }

  #injectOnClient(fault: Fault, client: Client, ms: number, report: (subject: string) => void): void {
    const isSleeper = this.#sleepers.get(client) ?? this.#random.chance(0.6);
    this.#sleepers.set(client, isSleeper);
    if (fault === 'wall-clock jump') {
      const jumpMs = this.#random.pick([300, 5_000, 86_400_000]) * (isSleeper ? 1 : this.#random.pick([1, -1, -1]));
      report(`${client.name} and a member by ${jumpMs} ms`);
      this.#random.pick(this.#world.members).computer.jump(jumpMs);
      return client.computer.run(0, () => client.computer.jump(jumpMs));
    }
    if (fault === 'client sleep' && !isSleeper) return;
    report(`${client.name} for ${ms} ms`);
    if (fault === 'client offline') return client.goOffline(ms);
    if (fault !== 'client loses tries') return client.computer.stop(ms, fault === 'client sleep');
    client.lossShare = 0.5;
    this.#world.timeline.after(ms, () => (client.lossShare = 0));
  }

  #markDiskLost({ node }: Member): void {
    this.#lostDisks.add(node);
    this.#checkRecoveries();
  }

  #checkRecoveries(): void {
    if (this.#hasRecovered && this.#lostDisks.size > (this.#hasFewVoters ? 0 : 1)) this.#world.mayHaveLostSteps = true;
  }

  #some(members: readonly Member[], count: number): Member[] {
    const rest = members.filter((member, i) => members.findIndex(({ node }) => node === member.node) === i);
    while (rest.length > count) rest.splice(this.#random.int(rest.length), 1);
    return rest;
  }

  #withAnchor(): Member[] {
    const others = this.#world.members.filter((member) => member !== this.#anchor);
    return [this.#anchor, ...this.#some(others, this.#random.between(this.#copied === null ? 0 : 2, 5))];
  }

  #voters(members: readonly Member[]): string[] {
    const counts = this.#copied === null ? [1, 2, 3, 3, 3, 3, 4, 5] : [3, 3, 3, 4, 5];
    const voters = nodesOf(this.#some(members, this.#random.pick(counts)));
    this.#hasFewVoters ||= voters.length < 3;
    this.#checkRecoveries();
    return voters;
  }

  #init(members: readonly Member[]): Promise<unknown> {
    const settings = { members: nodesOf(members), voters: this.#voters(members), trustDisks: this.#trustDisks };
    return this.#random.pick(members).command({ type: 'init', ...settings });
  }

  async #recover(members: readonly Member[]): Promise<void> {
    this.#hasRecovered = true;
    if (nodesOf(members).length < nodesOf(this.#world.members).length) this.#world.mayHaveLostSteps = true;
    const settings = { members: nodesOf(members), voters: this.#voters(members) };
    const above = this.#random.chance(0.3) ? this.#random.int(20) * EPOCH_REVISIONS + this.#random.int(100) : 0;
    const error = await this.#random.pick(members).command({ type: 'recover', ...settings, ...(above && { above }) });
    if (error === null) this.#above = Math.max(this.#above, above);
  }
}
