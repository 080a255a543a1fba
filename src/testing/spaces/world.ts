/**
 * One simulated cluster with spaces, and what a user or an operator can do with it.
 *
 * docs/internals/SPACES.md explains holder lists and their states. Each space has a ledger (ledger.ts), which records
 * what was promised about its writes and checks that.
 */
import { Reader } from '../../../crdts/encoding/bytes.ts';
import { Engine } from '../../../crdts/engine/engine.ts';
import { shardOf } from '../../core/cluster/placement.ts';
import {
  type CopyCount,
  decodeSpacesMessage,
  type HolderList,
  readList,
  readSettings,
  type Settings,
  type Site,
} from '../../core/protocol/spaces.ts';
import { hex, type Outcome } from '../../core/protocol/terms.ts';
import { type Level, majorityOf } from '../../core/quorum/levels.ts';
import { checkedBytes, readChecked } from '../../core/spaces/checked.ts';
import type { SpacesLimits } from '../../core/spaces/contract.ts';
import { countsOf, sizeOf } from '../../core/spaces/copy-counts.ts';
import { entryOf, isServing, mergeLists, stateOf } from '../../core/spaces/holder-list.ts';
import { keyOfSlot, LISTS, SETTINGS } from '../../core/spaces/keys.ts';
import { isLaterChange } from '../../core/spaces/owners.ts';
import type { BorrowedCopy } from '../../core/spaces/quorum-reads.ts';
import type { Backup } from '../core/disk.ts';
import { failure } from '../kit/failure.ts';
import { SeededWorld } from '../kit/seeded-world.ts';
import { cheapHash, type Random } from '../kit/random.ts';
import type { Operation, SimulatedCopy } from './copy.ts';
import { Disk } from './disk.ts';
import { Leaf } from './leaf.ts';
import { type Holding, Ledger, type Write } from './ledger.ts';
import { Machine } from './machine.ts';
import { Member, type Platform } from './member.ts';
import { Network } from './network.ts';

/** The interval at which members dial, gossip and check each other's liveness. */
const STEP_MS = 50;
/** A member is suspected after this long without a message. */
const SUSPECT_MS = 400;
/** The timeout of a quorum request. */
const REQUEST_MS = 1_000;
/** How often `until` checks its condition. */
const POLL_MS = 5;

export class World extends SeededWorld implements Platform {
  readonly network: Network;
  /** A tenth of the real durations, or less. Read at each start of a member. */
  limits: SpacesLimits = {
    loadedMax: 2_000,
    probationMax: 64,
    idleMs: 800,
    compareMs: 500,
    retryMs: 25,
    stallMs: 1_200,
    dueMs: 600,
    scrubMs: 300,
  };
  slotCount = 1;
  /** The number of copies to enable spaces with. After changes, `noteCopies` sets it to the one that has won. */
  copies: CopyCount = 3;
  /** Every number of copies that was asked for. */
  readonly counts = new Set<CopyCount>();
  /** Gives each new member its zone and weight. */
  newSite = (): Site => ({ zone: '', weight: 1 });
  newService: Platform['newService'];
  isRelaxed = false;
  /** The chance that a member hears a connected member's table in one step. */
  gossipShare = 1;
  /** False once a disk has forgotten holder lists. Quorums then need not overlap. */
  doQuorumsOverlap = true;
  /** The members that have not left and were not removed. */
  readonly members: Member[] = [];
  readonly leaves: Leaf[] = [];
  readonly ledgers = new Map<string, Ledger>();
  /** While it is set, it counts the messages between members and their bytes, by type. */
  traffic: Map<string, { count: number; bytes: number }> | null = null;
  readonly removed = new Set<string>();
  readonly #left = new Set<string>();
  /** The members that have left, and whose release of a slot was lost with a disk. An operator must remove them. */
  readonly stranded = new Set<string>();
  #memberCount = 0;

  constructor(seed: number) {
    super(seed, POLL_MS);
    this.network = new Network(this.timeline, this.newRandom());
    this.#step();
  }

  ledgerOf(space: string): Ledger {
    const ledger = this.ledgers.get(space) ?? new Ledger(space);
    this.ledgers.set(space, ledger);
    return ledger;
  }

  slotOf(space: string): number {
    return shardOf(space, this.slotCount, cheapHash);
  }

  sent(_: Member, bytes: Uint8Array): void {
    this.timeline.count('messages between members');
    if (this.traffic === null) return;
    const type = decodeSpacesMessage(bytes)?.type ?? 'unknown';
    const before = this.traffic.get(type) ?? { count: 0, bytes: 0 };
    this.traffic.set(type, { count: before.count + 1, bytes: before.bytes + bytes.length });
  }

  // ---------------------------------------------------------------- time

  get running(): Member[] {
    return this.members.filter(({ spaces }) => spaces !== null);
  }

  #step(): void {
    this.timeline.after(STEP_MS, () => this.#step());
    this.network.sweep();
    const { running, random } = this;
    for (const a of running) {
      const ends = new Map(Array.from(a.links.values(), (end) => [end.other.machine, end]));
      for (const b of this.members) {
        if (a === b) continue;
        const cutMs = this.network.cutMs(a.machine, b.machine);
        const end = ends.get(b.machine);
        const isLinked = end !== undefined && !end.other.isClosed;
        a.suspect(b.node, (cutMs ?? 0) > SUSPECT_MS || (cutMs === null && b.spaces === null));
        if (cutMs !== null || b.spaces === null) continue;
        if (isLinked && random.chance(this.gossipShare)) a.mergeMembers(b);
        else if (!isLinked && a.node < b.node) this.link(a, b);
      }
      if (a.isLeaving && a.spaces?.isHandedOver === true) this.#finishLeaving(a);
    }
    for (const leaf of this.leaves) {
      if (!leaf.isOnline || leaf.isAttached || running.length === 0) continue;
      const member = random.pick(running);
      if (this.network.cutMs(leaf.machine, member.machine) === null) leaf.attach(member);
    }
  }

  link(a: Member, b: Member): void {
    const [atA, atB] = this.network.connect(a.machine, a.node, b.machine, b.node);
    a.connected(atA);
    b.connected(atB);
  }

  // ---------------------------------------------------------------- members

  /** Starts a member that joins. With a backup, it is a restore under a new id. */
  addMember(node = hex(this.random.bytes(16)), backup?: Backup): Member {
    const name = 'ABCDEFGHIJKLMNOPQRSTUVWXYZ'[this.#memberCount++] ?? `M${this.#memberCount}`;
    const machine = new Machine(name, this.timeline, this.newRandom());
    Object.assign(machine, { disk: new Disk(backup), isRelaxed: this.isRelaxed, onMoved: () => this.checkDisks() });
    const member = new Member(node, machine, this);
    member.site = this.newSite();
    member.setStatus(node, this.members.length === 0 ? 'up' : 'joining');
    this.timeline.note(`${name} joins as ${node}`);
    this.members.push(member);
    this.#noteOrphans();
    member.start();
    return member;
  }

  addLeaf(space: string): Leaf {
    const leaf = new Leaf(space, new Machine(`leaf ${this.leaves.length + 1}`, this.timeline, this.newRandom()), this);
    this.leaves.push(leaf);
    return leaf;
  }

  /** Enables spaces on the first member, once all members know each other. */
  async enable(): Promise<void> {
    const { members } = this;
    const isKnown = (): boolean => members.every((a) => members.every((b) => a.statusOf(b.node) === 'up'));
    await this.until(isKnown, 60_000, STEP_MS);
    let outcome: Error | null | undefined;
    members[0]?.drive((spaces, now) => spaces.enable(this.copies, now, (error) => (outcome = error)));
    await this.until(() => outcome !== undefined, 5_000);
    if (outcome !== null) failure('Stuck', `Enabling spaces failed without a fault: ${outcome?.message}`);
  }

  /** Asks a member to change the number of copies. Returns false if it refuses at once. */
  setCopies(member: Member, copies: CopyCount): boolean {
    if ((member.spaces?.copies ?? null) === null) return false;
    let isRefused = false;
    member.drive((spaces, now) => spaces.setCopies(copies, now, (error) => (isRefused = error !== null)));
    if (isRefused) return false;
    this.counts.add(this.copies).add(copies);
    for (const { writes } of this.ledgers.values())
      for (const write of writes) write.promisedCount = Math.min(write.promisedCount, this.#keptCount);
    return true;
  }

  /** Sets `copies` to the latest change that any member has. A crash or a concurrent change may have undone others. */
  noteCopies(): void {
    const all = this.counts.size === 0 ? [] : this.members.flatMap((member) => this.#settingsOn(member) ?? []);
    const latest = all.reduce((a, b) => (isLaterChange(b.change, a?.change) ? b : a), all[0]);
    this.copies = (latest?.change ?? latest)?.copies ?? this.copies;
  }

  #settingsOn({ machine }: Member): Settings | undefined {
    return readChecked(SETTINGS, machine.disk.stored.get(SETTINGS), readSettings);
  }

  /** Whether some slot may be under `copies: 'all'`. */
  get mayBeAll(): boolean {
    return this.copies === 'all' || this.counts.has('all');
  }

  /** The copies of a write that members must not erase. */
  get #keptCount(): number {
    return Math.min(...[this.copies, ...this.counts].map((count) => (count === 'all' ? 1 : count)));
  }

  /** Ends a member's process. With `random`, a random part of what can be lost survives. */
  crash(member: Member, event: 'crash' | 'power cut' = 'crash', random?: Random): void {
    member.halt(event === 'power cut');
    this.#replaceDisk(member, () => member.machine.disk.after(event, random));
  }

  /** Ends a member's process, and puts an older copy of its directory in place. */
  rollBack(member: Member, backup: Backup): void {
    member.halt(false);
    this.doQuorumsOverlap = false;
    this.#replaceDisk(member, () => new Disk(backup));
    this.#noteStranded();
  }

  #noteStranded(): void {
    for (let slot = 0; slot < this.slotCount; slot++) {
      const list = this.members.map((member) => this.listOn(member, slot)).reduce(mergeLists, []);
      for (const node of this.#left) if (stateOf(list, node) !== 'released') this.stranded.add(node);
    }
  }

  /** `replace` returns null if the disk is lost. */
  #replaceDisk({ machine }: Member, replace: () => Disk | null): void {
    const isDeleted = ({ space }: Ledger): boolean => machine.disk.rowOf(space)?.isDeleted === true;
    const before = Array.from(
      this.ledgers.values(),
      (ledger) => [ledger, machine.disk.clockOf(ledger.space), isDeleted(ledger)] as const,
    );
    const disk = replace();
    machine.disk = disk ?? new Disk();
    for (const [ledger, clock, wasDeleted] of before) {
      if (wasDeleted && !isDeleted(ledger)) ledger.lostDeletion(machine.disk.clockOf(ledger.space));
      ledger.hasLostEvents ||= !machine.disk.clockOf(ledger.space).contains(clock);
      ledger.lost(clock, disk?.clockOf(ledger.space) ?? null);
    }
  }

  /** A member dies with its disk, and an operator removes it on another one. */
  remove(member: Member, at: Member): void {
    this.#giveUp(member);
    member.halt(false);
    this.#replaceDisk(member, () => null);
    this.members.splice(this.members.indexOf(member), 1);
    this.#noteStranded();
    at.setStatus(member.node, 'removed');
  }

  /** A member is removed, and rejoins at once under a new id, with its data. */
  rejoin(member: Member): void {
    const before = member.node;
    const hangUp = (): void => {
      for (const end of member.links.values()) end.close();
    };
    hangUp();
    member.machine.after(0, () => {
      // A link may have been dialled in between.
      hangUp();
      this.#giveUp(member);
      member.node = hex(this.random.bytes(16));
      this.timeline.note(`${member.name} rejoins as ${member.node}`);
      member.setStatus(before, 'removed');
      member.setStatus(member.node, 'up');
    });
  }

  /** Reads promise nothing about the writes whose only serving holder is removed. */
  #giveUp(member: Member): void {
    this.removed.add(member.node);
    this.#noteOrphans();
    for (const { space, writes } of this.ledgers.values()) {
      const others = this.members.filter((other) => other !== member && this.#isServing(other, space));
      for (const write of this.#isServing(member, space) ? writes : [])
        write.isForgotten ||=
          !others.some(({ machine }) => machine.disk.clockOf(space).has(write.actor, write.n)) &&
          (write.isOnQuorum || write.isEverywhere);
    }
  }

  /** A member whose list has only removed serving holders may start the slot anew, whatever the others do. */
  #noteOrphans(): void {
    for (const member of this.removed.size === 0 ? [] : this.members)
      for (let slot = 0; slot < this.slotCount; slot++) {
        const serving = this.listOn(member, slot).filter(({ state }) => isServing(state));
        if (serving.length > 0 && serving.every(({ node }) => this.removed.has(node))) this.doQuorumsOverlap = false;
      }
  }

  /** Starts draining. The member leaves once it has handed everything over. Returns false if it is refused. */
  leave(member: Member): boolean {
    try {
      member.drive((spaces, now) => spaces.drain(true, now));
    } catch (error) {
      if ((error as { code?: string }).code === 'LeaveFailed') return false;
      throw error;
    }
    return (member.isLeaving = member.spaces !== null);
  }

  stay(member: Member): void {
    member.isLeaving = false;
    member.drive((spaces, now) => spaces.drain(false, now));
  }

  #finishLeaving(member: Member): void {
    const isStaying = (other: Member): boolean => !other.isLeaving && other.statusOf(other.node) === 'up';
    const isReachable = (other: Member): boolean => this.network.cutMs(member.machine, other.machine) === null;
    const witness = this.running.find((other) => isStaying(other) && isReachable(other));
    if (witness === undefined) return;
    this.timeline.note(`${member.name} has left`);
    this.timeline.count('members that left');
    member.setStatus(member.node, 'left');
    this.#left.add(member.node);
    witness.mergeMembers(member);
    member.halt(false);
    this.members.splice(this.members.indexOf(member), 1);
    this.checkDisks();
  }

  /** Cuts every machine off from those that are not in a group with it. A machine may be in several groups. */
  partition(groups: readonly (readonly (Member | Leaf)[])[], isReset = true): void {
    const all = [...this.members, ...this.leaves];
    this.network.heal();
    for (const a of all)
      for (const b of all) {
        if (groups.some((group) => group.includes(a) && group.includes(b))) continue;
        this.network.stall(a.machine, b.machine);
        if (isReset) this.network.reset(a.machine, b.machine);
      }
  }

  // ---------------------------------------------------------------- using spaces

  /** Opens a space, writes, and closes it once the write has its outcome. Resolves with whether it was acknowledged. */
  write(member: Member, space: string, operation: Operation, level: Level = 'one', isSloppy = false): Promise<boolean> {
    const opened = member.open(space);
    const writes = opened?.copy.write(operation) ?? [];
    if (opened === null || writes.length === 0 || level === 'one') {
      opened?.release();
      return Promise.resolve(opened !== null);
    }
    return this.#request(`${isSloppy ? 'sloppy ' : ''}writes to ${level}`, opened.release, (done) =>
      opened.copy.awaitCopies(writes, level, isSloppy, REQUEST_MS, (outcome) => {
        if (outcome.isReached) this.#acknowledged(space, writes, outcome, level === 'quorum' || level === 'all');
        done(outcome);
      }),
    );
  }

  /** Like `write`, on a leaf. It has one link, so its member reports on the other holders. */
  writeOnLeaf({ copy, space }: Leaf, operation: Operation, level: 'quorum' | 'all'): Promise<boolean> {
    const writes = copy.write(operation);
    if (writes.length === 0) return Promise.resolve(true);
    return this.#request(`writes of leaves to ${level}`, null, (done) =>
      copy.awaitCopies(writes, level, false, REQUEST_MS, (outcome) => {
        if (outcome.isReached) this.#acknowledged(space, writes, outcome, true);
        done(outcome);
      }),
    );
  }

  #acknowledged(space: string, writes: readonly Write[], { acknowledged, isSloppy }: Outcome, isQuorum: boolean): void {
    const names = acknowledged.map((node) => this.members.find((member) => member.node === node)?.name ?? node);
    for (const write of writes) {
      this.timeline.note(`${write.label} is acknowledged by ${names.join(', ')}${isSloppy ? ', sloppily' : ''}`);
      write.promisedCount = Math.min(acknowledged.length, this.#keptCount);
      write.isOnQuorum = isQuorum && isSloppy !== true;
    }
    if (isSloppy === true) this.timeline.count('writes that counted guests');
    this.#check(this.ledgerOf(space), writes);
  }

  /** Reads all keys of a space from a quorum, and checks the result. Resolves with whether the read succeeded. */
  read(member: Member, space: string): Promise<boolean> {
    const opened = member.open(space);
    if (opened === null) return Promise.resolve(false);
    return this.#readOn(opened.copy, this.ledgerOf(space).beginRead(member.name), 'quorum reads', opened.release);
  }

  readOnLeaf({ copy, space, machine }: Leaf): Promise<boolean> {
    return this.#readOn(copy, this.ledgerOf(space).beginRead(machine.name), 'quorum reads of leaves', null);
  }

  #readOn(
    copy: SimulatedCopy,
    check: (engine: Engine) => void,
    kind: string,
    release: (() => void) | null,
  ): Promise<boolean> {
    return this.#request(kind, release, (done) =>
      copy.read('quorum', REQUEST_MS, (outcome) => {
        if (outcome.isReached && this.doQuorumsOverlap) check(copy.replica.engine);
        done(outcome);
      }),
    );
  }

  /** Reads a space as a backup of the cluster does. */
  borrow(member: Member, space: string): void {
    if ((member.spaces?.copies ?? null) === null) return;
    const check = this.ledgerOf(space).beginRead(member.name);
    const read = (borrowed: BorrowedCopy): void => {
      if (this.doQuorumsOverlap) check(new Engine(member.machine.disk.copyOf(space)));
      this.timeline.count('spaces borrowed');
      member.machine.after(0, () =>
        member.drive((spaces, now) => {
          borrowed.release();
          spaces.tick(now);
        }),
      );
    };
    member.drive((spaces, now) => spaces.borrow(space, REQUEST_MS, now, (_, borrowed) => borrowed && read(borrowed)));
  }

  #request(
    kind: string,
    release: (() => void) | null,
    begin: (done: (outcome: Outcome) => void) => void,
  ): Promise<boolean> {
    return new Promise((resolve) => {
      let isOver = false;
      const end = (isReached: boolean): void => {
        if (isOver) return;
        isOver = true;
        this.timeline.count(`${kind}: ${isReached ? 'done' : 'failed'}`);
        this.timeline.woke();
        release?.();
        resolve(isReached);
      };
      begin(({ isReached }) => end(isReached));
      // A process that ends gives no outcome.
      this.timeline.after(REQUEST_MS + 50, () => end(false));
    });
  }

  /** Makes a session token. What it leaves out must be on every serving holder from now on. */
  takeSession(member: Member, space: string): void {
    const opened = member.open(space);
    if (opened === null) return;
    const omitted = member.machine.disk.clockOf(space).minus(opened.copy.replica.seenHere());
    const ledger = this.ledgerOf(space);
    const writes = ledger.writes.filter(({ actor, n, isEverywhere }) => !isEverywhere && omitted.has(actor, n));
    for (const write of writes) write.isEverywhere = true;
    this.timeline.count('events taken to be everywhere', writes.length);
    this.#check(ledger, writes);
    opened.release();
  }

  deleteSpace(member: Member, space: string): void {
    if ((member.spaces?.copies ?? null) === null) return;
    const ledger = this.ledgerOf(space);
    ledger.deletion ??= 'started';
    member.drive((spaces, now) =>
      spaces.delete(space, now.monoMs + REQUEST_MS, now, (error) => {
        if (error !== null) return;
        this.timeline.count('spaces deleted');
        ledger.deletion = 'confirmed';
      }),
    );
  }

  // ---------------------------------------------------------------- checks

  /** The holder list that a member has stored. */
  listOn({ machine }: Member, slot: number): HolderList {
    const key = LISTS + keyOfSlot(slot);
    const value = machine.disk.stored.get(key);
    return value === undefined ? [] : readList(new Reader(checkedBytes(key, value) as Uint8Array));
  }

  #isServing(member: Member, space: string): boolean {
    return isServing(stateOf(this.listOn(member, this.slotOf(space)), member.node));
  }

  checkDisks(): void {
    for (const ledger of this.ledgers.values()) this.#check(ledger, ledger.writes);
  }

  #check(ledger: Ledger, writes: readonly Write[]): void {
    if (writes.length === 0) return;
    const { space } = ledger;
    const holdings: Holding[] = this.members.map((member) => ({
      name: member.name,
      clock: member.machine.disk.clockOf(space),
      ...this.#standingOf(member, space),
    }));
    for (const { machine, space: held } of this.leaves)
      if (held === space)
        holdings.push({ name: machine.name, clock: machine.disk.clockOf(null), isServing: false, readCount: 0 });
    ledger.checkDisks(holdings, this.doQuorumsOverlap, writes);
  }

  /** With 'all', the size of a quorum depends on the reader's list, so only the reads themselves are checked. */
  #standingOf(member: Member, space: string): Pick<Holding, 'isServing' | 'readCount'> {
    const entry = entryOf(this.listOn(member, this.slotOf(space)), member.node);
    if (entry === undefined || !isServing(entry.state)) return { isServing: false, readCount: 0 };
    const first = (this.counts.size > 0 && this.#settingsOn(member)?.copies) || this.copies;
    return { isServing: true, readCount: majorityOf(Math.max(...countsOf(entry, first).map(sizeOf))) };
  }

  async run(main: () => Promise<void>): Promise<void> {
    try {
      await this.timeline.run(main);
    } finally {
      for (const member of this.members) member.halt(false);
    }
  }
}
