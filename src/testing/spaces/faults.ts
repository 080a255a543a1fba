/**
 * Random faults and changes of the membership. They stay within what spaces promise: one member per run is removed, and
 * with `copies: 'all'` one member at a time leaves.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Backup } from '../core/disk.ts';
import type { Random } from '../kit/random.ts';
import type { Member } from './member.ts';
import type { World } from './world.ts';

const WEIGHTS = {
  'a member joins': 4,
  'a member leaves': 4,
  'a member stays': 1,
  'a member is removed with its disk': 1,
  'a member rejoins under a new id': 0.5,
  'a member crashes': 3,
  'a member loses power': 2,
  'a disk is slow': 2,
  'a backup is taken': 2,
  'a backup is restored as a new member': 1,
  'a directory is rolled back': 0.5,
  'a copy fails': 1,
  'a space is deleted': 0.3,
  'the network is partitioned': 4,
  'a link stalls one way': 2,
  'a link breaks': 2,
  'the network heals': 4,
  'a leaf restarts': 1,
  'a leaf goes offline': 1,
};

/** What an operator does in the runs that change the settings. */
const CHANGES = {
  'the number of copies changes': 10,
  'a member restarts in another zone': 2,
};

type Fault = keyof typeof WEIGHTS | keyof typeof CHANGES;
export const FAULTS = Object.keys(WEIGHTS) as readonly (keyof typeof WEIGHTS)[];

const MEMBERS_MAX = 8;

export class Faults {
  readonly #world: World;
  readonly #random: Random;
  readonly #spaces: readonly string[];
  /** Each run has its own mix, because an order that is rare in one mix is common in another. */
  readonly #weights: Partial<Record<Fault, number>>;
  #backup: { readonly member: Member; readonly node: string; readonly backup: Backup } | null = null;
  #hasRemoved = false;
  #isOver = false;

  constructor(world: World, spaces: readonly string[], isChanging = false) {
    const random = (this.#random = world.newRandom());
    this.#world = world;
    this.#spaces = spaces;
    this.#weights = Object.fromEntries(FAULTS.map((fault) => [fault, WEIGHTS[fault] * random.pick([0, 0.3, 1, 1, 3])]));
    this.#weights['the network heals'] = WEIGHTS['the network heals'];
    if (isChanging) Object.assign(this.#weights, CHANGES);
  }

  async injectFor(ms: number, gapMs: number): Promise<void> {
    const { timeline } = this.#world;
    for (const endMs = timeline.nowMs + ms; timeline.nowMs < endMs; ) {
      await this.#world.sleep(this.#random.int(gapMs));
      const fault = this.#random.weighted(this.#weights);
      const member = this.#random.pick(this.#world.members);
      const details = this.#inject(fault, member);
      if (details === false) continue;
      timeline.note(`FAULT ${fault}: ${details === true ? member.name : details}`);
      timeline.count(`fault: ${fault}`);
    }
    this.#isOver = true;
  }

  /** Returns false if the fault does not apply now. Otherwise true, or what it hit if that is not just the member. */
  #inject(fault: Fault, member: Member): boolean | string {
    const [world, random] = [this.#world, this.#random];
    const { members, network, timeline } = world;
    const other = random.pick(members);
    const isRunning = member.spaces !== null;
    const isUp = (each: Member): boolean => each.statusOf(each.node) === 'up';
    const isSteady = !this.#hasRemoved && !members.some(({ isLeaving }) => isLeaving);
    const mayShrink = !world.mayBeAll || isSteady;
    // Somebody else must know the holder lists and the membership.
    const knowsAll = (each: Member): boolean =>
      isUp(each) &&
      Array.from({ length: world.slotCount }, (_, slot) => world.listOn(each, slot)).every((list) => list.length > 0);
    const mayRemove = (): boolean => mayShrink && !this.#hasRemoved && other !== member && knowsAll(other);
    switch (fault) {
      case 'a member joins':
        return members.length < MEMBERS_MAX && world.addMember().name;
      case 'a member leaves':
        return isRunning && isUp(member) && mayShrink && world.leave(member);
      case 'a member stays':
        if (!member.isLeaving || world.mayBeAll) return false;
        world.stay(member);
        return true;
      case 'a member is removed with its disk':
        if (!mayRemove()) return false;
        world.remove(member, other);
        return (this.#hasRemoved = true);
      case 'a member rejoins under a new id':
        if (!isRunning || member.isLeaving || !isUp(member) || !mayRemove()) return false;
        world.rejoin(member);
        return (this.#hasRemoved = true);
      case 'a member crashes':
      case 'a member loses power':
        if (!isRunning || (member.isLeaving && world.mayBeAll)) return false;
        world.crash(member, fault === 'a member crashes' ? 'crash' : 'power cut', random);
        return this.#startLater(member);
      case 'the number of copies changes': {
        const copies = random.pick([1, 1, 2, 3, 3, 4, 5, 'all'] as const);
        return (copies !== 'all' || isSteady) && world.setCopies(member, copies) && `${copies}, on ${member.name}`;
      }
      case 'a member restarts in another zone':
        if (!isRunning || member.isLeaving) return false;
        world.crash(member, 'crash', random);
        member.site = world.newSite();
        return this.#startLater(member);
      case 'a disk is slow':
        member.machine.commitMs = 300;
        timeline.after(random.int(1_500), () => (member.machine.commitMs = 2));
        return true;
      case 'a backup is taken':
        if (!knowsAll(member)) return false;
        this.#backup = { member, node: member.node, backup: member.machine.disk.backup() };
        return true;
      case 'a backup is restored as a new member':
        if (this.#backup === null || members.length >= MEMBERS_MAX) return false;
        return world.addMember(undefined, this.#backup.backup).name;
      case 'a directory is rolled back':
        if (this.#backup?.node !== member.node) return false;
        world.rollBack(member, this.#backup.backup);
        return this.#startLater(member);
      case 'a copy fails': {
        const opened = member.open(random.pick(this.#spaces));
        opened?.copy.end();
        opened?.copy.parts.fail(new HearsayError('StorageFailed', 'A simulated failure.'));
        return opened !== null;
      }
      case 'a space is deleted':
        if (!isRunning || this.#spaces.length < 2) return false;
        world.deleteSpace(member, this.#spaces[0] as string);
        return true;
      case 'the network is partitioned': {
        const all = [...members, ...world.leaves];
        // A machine on both sides makes the partition partial.
        const sides = all.map(() => random.weighted({ left: 3, right: 2, both: 1 }));
        const groups = ['left', 'right'].map((not) => all.filter((_, i) => sides[i] !== not));
        world.partition(groups, random.chance(0.5));
        return groups.map((group) => group.map(({ machine }) => machine.name).join(' ')).join(' | ');
      }
      case 'a link stalls one way':
        network.stall(member.machine, other.machine);
        return `${member.name} to ${other.name}`;
      case 'a link breaks':
        network.reset(member.machine, other.machine);
        return `${member.name} to ${other.name}`;
      case 'the network heals':
        network.heal();
        return 'everywhere';
      default: {
        const leaf = world.leaves[random.int(world.leaves.length)];
        if (leaf === undefined) return false;
        if (fault === 'a leaf restarts') leaf.restart();
        else {
          leaf.isOnline = false;
          leaf.detach();
          timeline.after(random.int(4_000), () => (leaf.isOnline ||= !this.#isOver));
        }
        return leaf.machine.name;
      }
    }
  }

  #startLater(member: Member): true {
    const world = this.#world;
    world.timeline.after(this.#random.pick([0, 100, 1_500]), () => world.members.includes(member) && member.start());
    return true;
  }
}
