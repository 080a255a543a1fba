/**
 * A simulated member: the real `Spaces` on a machine, driven as src/core/spaces/contract.ts asks.
 *
 * The default space is not simulated. Its membership table is a plain map here, which the world spreads by gossip.
 */
import { MEMBER_STATUSES, type MemberStatus } from '../../core/cluster/membership.ts';
import type { Site } from '../../core/protocol/spaces.ts';
import type { LinkId, Now } from '../../core/protocol/terms.ts';
import type { IsUnread } from '../../core/replica/contract.ts';
import type { CopyParts, Pin, SpacesEffect, SpacesLimits } from '../../core/spaces/contract.ts';
import type { SpaceHost } from '../../core/spaces/space-replica.ts';
import { Spaces } from '../../core/spaces/spaces.ts';
import type { Timeline } from '../kit/timeline.ts';
import { failure } from '../kit/failure.ts';
import { cheapHash } from '../kit/random.ts';
import { CLUSTER, SimulatedCopy } from './copy.ts';
import { History, type Ledger } from './ledger.ts';
import type { Machine } from './machine.ts';
import type { End, Network } from './network.ts';

/** What a member needs from the world. */
export interface Platform {
  readonly timeline: Timeline;
  readonly network: Network;
  readonly limits: SpacesLimits;
  readonly slotCount: number;
  ledgerOf(space: string): Ledger;
  sent(from: Member, bytes: Uint8Array): void;
  /** Starts what runs on each member beside its spaces. */
  newService?: ((member: Member) => Service) | undefined;
}

/** It lasts for one run of the member's process. */
export interface Service {
  changed(space: string): void;
  isUnreadIn(space: string): IsUnread;
  halted(): void;
}

interface Known {
  readonly status: MemberStatus;
  readonly version: number;
}

/** A pinned copy. */
export interface Opened {
  readonly copy: SimulatedCopy;
  readonly release: () => void;
}

const rankOf = ({ status, version }: Known): number =>
  status === 'removed' ? Number.POSITIVE_INFINITY : 8 * version + MEMBER_STATUSES.indexOf(status);

export class Member {
  node: string;
  readonly machine: Machine;
  /** Null while the process is not running. */
  spaces: Spaces | null = null;
  service: Service | undefined;
  /** Its membership table. */
  readonly view = new Map<string, Known>();
  /** It has begun to drain in this run. */
  isLeaving = false;
  /** Read at each start. */
  site: Site = { zone: '', weight: 1 };
  readonly links = new Map<LinkId, End>();
  readonly #platform: Platform;
  readonly #suspects = new Set<string>();
  readonly #histories = new Map<string, History>();
  #tickAt: (monoMs: number) => void = () => {};
  /** The callers that wait for the open batch's commit. Null if no commit is scheduled. */
  #waiting: (() => void)[] | null = null;

  constructor(node: string, machine: Machine, platform: Platform) {
    this.node = node;
    this.machine = machine;
    this.#platform = platform;
  }

  get name(): string {
    return this.machine.name;
  }

  // ---------------------------------------------------------------- the process

  start(): void {
    if (this.spaces !== null) return;
    const { machine } = this;
    this.#tickAt = machine.timer(() => this.drive((spaces, now) => spaces.tick(now)));
    this.spaces = new Spaces({
      store: machine.disk,
      hash: cheapHash,
      random: () => machine.random.next(),
      randomBytes: (count) => machine.random.bytes(count),
      now: machine.now(),
      node: this.node,
      load: (parts) => this.#load(parts),
      wake: () => this.#tickAt(machine.now().monoMs),
      limits: this.#platform.limits,
      slotCount: this.#platform.slotCount,
      site: this.site,
    });
    this.service = this.#platform.newService?.(this);
    this.#publishMembers();
  }

  /** Ends the process. The caller replaces the disk. */
  halt(isSilent: boolean): void {
    for (const [name, amount] of Object.entries(this.spaces?.local().counts ?? {}))
      this.#platform.timeline.count(name, amount);
    this.#platform.network.ended(this.machine, isSilent);
    this.machine.halt();
    this.service?.halted();
    this.service = undefined;
    this.spaces = this.#waiting = null;
    this.isLeaving = false;
    for (const each of [this.links, this.#suspects, this.#histories]) each.clear();
  }

  drive(call: (spaces: Spaces, now: Now) => void): void {
    const { spaces, machine } = this;
    if (spaces === null) return;
    call(spaces, machine.now());
    for (const effect of spaces.takeEffects()) this.#carryOut(effect);
    this.#commitSoon(spaces);
    this.#tickAt(spaces.nextTickMs());
    if (this.service !== undefined) this.#platform.timeline.woke();
  }

  #commitSoon(spaces: Spaces): void {
    if (!spaces.isDirty || this.#waiting !== null) return;
    const waiting: (() => void)[] = (this.#waiting = []);
    this.machine.after(this.machine.random.pick([0, 0, 1]), () => {
      const { batch, isForced } = spaces.closeBatch();
      this.#waiting = null;
      this.machine.commit(isForced, [() => this.drive((_, now) => spaces.durable(batch, now)), ...waiting]);
    });
  }

  #carryOut(effect: SpacesEffect): void {
    if (effect.type === 'send') {
      this.#platform.sent(this, effect.bytes);
      this.links.get(effect.link)?.send(effect.bytes);
    } else if (effect.type === 'changed') this.service?.changed(effect.name);
    else if (effect.type === 'close') failure('HungUp', `${this.name} closed a link: ${effect.reason}`);
    else if (effect.type === 'log' && effect.level === 'error')
      failure('Logged', `${this.name}: ${effect.message} ${JSON.stringify(effect.fields)}`);
  }

  #load(parts: CopyParts): SimulatedCopy {
    const { timeline } = this.#platform;
    const spaces = this.spaces as Spaces;
    const history = (spaces.rowOf(parts.name) && this.#histories.get(parts.name)) ?? new History();
    this.#histories.set(parts.name, history);
    return new SimulatedCopy(parts, {
      role: 'member',
      machine: this.machine,
      timeline,
      host: this.#host(),
      ledger: this.#platform.ledgerOf(parts.name),
      history,
      isUnread: this.service?.isUnreadIn(parts.name),
      entering: () => spaces.setNow(this.machine.now()),
      afterStored: (action) => {
        this.#commitSoon(spaces);
        if (this.#waiting === null) this.machine.afterCommits(action);
        else this.#waiting.push(action);
      },
    });
  }

  #host(): SpaceHost {
    return {
      node: () => this.node,
      cluster: () => CLUSTER,
      memberOf: (node) => {
        const known = this.view.get(node);
        return known && { node, name: node, role: 'member', incarnation: 1, status: known.status, addresses: [] };
      },
      isRevoked: () => false,
      isTrusted: (node) => !this.#suspects.has(node),
    };
  }

  // ---------------------------------------------------------------- other members

  connected(end: End): void {
    const link = this.#platform.timeline.nextSequence();
    this.links.set(link, end);
    end.onMessage = (bytes) => this.drive((spaces, now) => spaces.received(link, bytes, now));
    end.onClose = () => {
      this.links.delete(link);
      this.drive((spaces, now) => spaces.closed(link, now));
    };
    this.drive((spaces, now) => spaces.opened(link, end.remote, now));
  }

  suspect(node: string, isSuspected: boolean): void {
    if (this.#suspects.has(node) === isSuspected) return;
    if (isSuspected) this.#suspects.add(node);
    else this.#suspects.delete(node);
    this.drive((spaces, now) => spaces.setSuspected(node, isSuspected, now));
  }

  isSuspected(node: string): boolean {
    return this.#suspects.has(node);
  }

  statusOf(node: string): MemberStatus | undefined {
    return this.view.get(node)?.status;
  }

  setStatus(node: string, status: MemberStatus): void {
    this.view.set(node, { status, version: (this.view.get(node)?.version ?? 0) + 1 });
    this.#publishMembers();
  }

  /** Merges another member's table. A joining member is up once it has the table of one that is. */
  mergeMembers(other: Member): void {
    const changed = [...other.view].filter(([node, theirs]) => {
      const mine = this.view.get(node);
      return mine === undefined || rankOf(theirs) > rankOf(mine);
    });
    for (const [node, known] of changed) this.view.set(node, known);
    if (this.statusOf(this.node) === 'joining' && other.statusOf(other.node) === 'up') this.setStatus(this.node, 'up');
    else if (changed.length > 0) this.#publishMembers();
  }

  #publishMembers(): void {
    const members = Array.from(this.view, ([node, { status }]) => ({ node, status }));
    this.drive((spaces, now) => spaces.setMembers(this.node, members, now));
  }

  // ---------------------------------------------------------------- using spaces

  /** Returns null if the member is down, or refuses for an expected reason. */
  open(space: string): Opened | null {
    let pin: Pin | undefined;
    try {
      this.drive((spaces, now) => (pin = spaces.pin(space, now)));
    } catch (error) {
      const { code } = error as { code?: string };
      if (code !== 'Overloaded' && code !== 'SpaceDeleted' && code !== 'SpacesOff') throw error;
      this.#platform.timeline.count(`open refused: ${code}`);
    }
    if (pin === undefined) return null;
    const { spaces } = this;
    const pinned = pin;
    return {
      copy: pinned.running as SimulatedCopy,
      release: () => {
        spaces?.setNow(this.machine.now());
        if (spaces === this.spaces) pinned.release();
      },
    };
  }
}
