/**
 * A simulated cluster: replicas, their disks and the network, in virtual time. It takes the place of src/runtime/node/node.ts.
 *
 * The replicas and the bytes that they exchange are real. Only time, randomness, disks and the network are simulated.
 * Everything happens inside a call, so the same calls always give the same result.
 *
 * Time advances only in `run`, and jumps from one occurrence to the next: a message arrives, a timer fires, a batch is
 * closed, or a batch becomes durable.
 *
 * This file handles time and connections. The rest is delegated to `processes`, `disasters`, `directions`, `membership`,
 * `rights`, `writes`, `clients` and `stocks`.
 */
import type { Effect, LinkId, Pace } from '../../core/protocol/terms.ts';
import { type DetectorOptions, detectorOptions } from '../../core/cluster/detector.ts';
import type { Proven } from '../../core/cluster/grants.ts';
import { WATCHED_ALL_MAX } from '../../core/cluster/neighbours.ts';
import { restMsOf } from '../../core/replica/links/heartbeats.ts';
import type { ReplicaCore } from '../../core/replica/contract.ts';
import { Clients } from './clients.ts';
import { Disasters } from './disasters.ts';
import { failure } from '../kit/failure.ts';
import type { SimulatedEvent } from './event.ts';
import { Membership } from './membership.ts';
import { type Direction, type End, Network } from './network.ts';
import { Oracle } from './oracle.ts';
import { Processes, type ProcessesOptions } from './processes.ts';
import { Rights } from './rights.ts';
import type { SimulatedNode } from './simulated-node.ts';
import { Stocks } from './stocks.ts';
import { Views } from './views.ts';
import { Directions, type DirectionsOptions } from './directions.ts';
import { describeMessage } from './wire.ts';
import { Witnesses } from './witnesses.ts';
import { Writes } from './writes.ts';

/**
 * More bytes in flight on one connection violate the flow-control window: 256 KiB of messages plus 256 KiB of parts.
 */
const FLIGHT_BYTES_MAX = (2 * 256 + 64) * 1024;
const MESSAGE_BYTES_MAX = 64 * 1024;

/** Long enough that most schedules end before the first heartbeat, so that no node becomes suspect. */
const HEARTBEAT_S = 5;

/** Close codes that only a dishonest peer should cause. */
const SUSPICIONS: ReadonlySet<string> = new Set(['NotPermitted', 'NotAsProven', 'OutsideGrant']);

/**
 * A schedule normally has a few hundred to a few thousand occurrences. More means that the replicas never become idle.
 */
const EVENTS_MAX = 40_000;
/** Above this number of nodes, `EVENTS_MAX` scales with the cluster's size. */
const NODES_FEW = 8;
/** In a large cluster, the limit applies to each such span, and grows by this much for each pair of nodes. */
const LARGE_WINDOW_MS = 10_000;
const EVENTS_A_PAIR = 100;
const LARGE_LOOK_MS = 250;

export interface ClusterOptions extends ProcessesOptions, DirectionsOptions {
  /** The number of members that it starts with. It matters only above ten. */
  readonly members?: number;
  readonly detector?: Partial<DetectorOptions>;
  /** The delay before a closed connection is redialled. Null means never. */
  readonly redialMs: number | null;
  /** How often members dial the members that they have no link with. Default: never. */
  readonly dialMs?: number;
  readonly isTraced?: boolean;
  /** Receives the trace, one line at a time. */
  readonly tell?: ((line: string) => void) | undefined;
  /** With `tell`, also trace every delivered message. */
  readonly isTellingAll?: boolean;
}

export class Cluster {
  readonly oracle: Oracle;
  readonly network: Network;
  readonly processes: Processes;
  readonly directions: Directions;
  readonly disasters: Disasters;
  readonly membership: Membership;
  readonly rights: Rights;
  readonly writes: Writes;
  readonly clients: Clients;
  readonly stocks: Stocks;
  readonly views: Views;
  readonly detector: DetectorOptions;
  readonly tell: ((line: string) => void) | undefined;
  readonly #options: ClusterOptions;
  readonly #witnesses: Witnesses;
  readonly #redials: { a: number; b: number; atMs: number }[] = [];
  #dialAtMs: number;
  #eventCount = 0;
  #countedSinceMs = 0;
  #bytes = 0;
  #messages = 0;
  #delivered = 0;

  constructor(options: ClusterOptions) {
    this.#options = options;
    this.tell = options.tell;
    this.detector = detectorOptions({ heartbeatS: HEARTBEAT_S, ...options.detector });
    this.#dialAtMs = options.dialMs ?? Number.POSITIVE_INFINITY;
    this.network = new Network(options.seed);
    this.directions = new Directions(this.network, options);
    this.oracle = new Oracle(options.pace.expiryGraceMs ?? 60_000);
    const isExempt = (node: SimulatedNode): boolean =>
      this.disasters.affected.has(node) || this.rights.changed.has(node);
    const mayBeMissing = (event: SimulatedEvent): boolean =>
      this.rights.isKeptBack(event) || this.oracle.losses.isCorrupt(event.path);
    const views = (this.views = new Views(this.oracle, isExempt, mayBeMissing));
    this.processes = new Processes({
      views,
      options,
      detector: this.detector,
      oracle: this.oracle,
      carryOut: (node, effect) => this.#carryOut(node, effect),
      documentChanged: (node) => this.writes.documents.read(node, this.writes.hostOf(node)),
      emptied: (node) => this.disasters.empty(node),
      ended: (node) => this.#ended(node),
    });
    this.disasters = new Disasters(this.processes, this.oracle);
    this.rights = new Rights(this.processes, this.oracle);
    const { disasters, oracle, processes, tell, directions } = this;
    const membership = new Membership({ processes, oracle, disasters });
    const isBatchClosedAtOnce = options.sealMs === 0;
    const writes = new Writes({
      processes,
      oracle,
      disasters,
      splitBatches: this.rights.splitBatches,
      views,
      isTraced: options.isTraced === true,
      isBatchClosedAtOnce,
      tell,
    });
    this.membership = membership;
    this.writes = writes;
    this.clients = new Clients({ processes, oracle, disasters, membership, writes });
    this.stocks = new Stocks({ processes, oracle, disasters, writes, tell });
    this.#witnesses = new Witnesses({ processes, directions, disasters, membership, detector: this.detector });
  }

  get pace(): Pick<Pace, 'sweepMs' | 'expiryGraceMs'> {
    const { sweepMs = 1_000, expiryGraceMs = 60_000 } = this.#options.pace;
    return { sweepMs, expiryGraceMs };
  }

  get nodes(): readonly SimulatedNode[] {
    return this.processes.nodes;
  }

  get byteCount(): number {
    return this.#bytes;
  }

  /** The number of messages and connection closes delivered. */
  get deliveredCount(): number {
    return this.#delivered;
  }

  get messageCount(): number {
    return this.#messages;
  }

  /** Returns the counts of all replica runs and clients. Call it only once, at the end. */
  collectCounts(): ReadonlyMap<string, number> {
    this.processes.collect(this.clients.counts);
    this.processes.collect(this.stocks.counts);
    this.processes.collect(this.views.counts);
    this.processes.collect(this.oracle.losses.counts);
    this.processes.collectAll();
    return this.processes.counts;
  }

  // ---------------------------------------------------------------- time

  get nowMs(): number {
    return this.processes.nowMs;
  }

  #passTo(atMs: number): void {
    this.processes.nowMs = Math.max(this.nowMs, atMs);
  }

  /** Advances virtual time by `ms`. */
  run(ms: number): void {
    const endMs = this.nowMs + ms;
    while (this.#step(endMs));
    this.processes.nowMs = endMs;
  }

  /** Advances to the next occurrence, however far away. Returns false if there is none. */
  runToNext(): boolean {
    return this.#step(Number.MAX_SAFE_INTEGER);
  }

  /** Runs the next occurrence. Returns false if none is due by `endMs`. */
  #step(endMs: number): boolean {
    let atMs = endMs;
    let direction: Direction | null = null;
    let node: SimulatedNode | null = null;
    for (const { index, pausedUntilMs, busyUntilMs } of this.nodes) {
      const next = this.network.inboxOf(index).next(pausedUntilMs);
      if (next === null) continue;
      const nextMs = Math.max(next.nextMs, pausedUntilMs, busyUntilMs);
      if (nextMs < atMs || (nextMs === atMs && (direction === null || this.#precedes(next, direction)))) {
        atMs = nextMs;
        direction = next;
      }
    }
    for (const each of this.nodes) {
      const dueMs = Math.min(each.tickAtMs, each.batchCloseAtMs, each.syncAtMs);
      const wakeMs = Math.max(dueMs, each.pausedUntilMs, each.busyUntilMs);
      // After a pause, the overdue timer fires before the waiting messages, which is the less favourable order.
      const isFirst = node === null && (direction === null || dueMs < wakeMs);
      if (wakeMs < atMs || (wakeMs === atMs && isFirst)) {
        atMs = wakeMs;
        node = each;
      }
    }
    if (this.#dialAtMs <= atMs && this.#dialAtMs <= endMs) {
      this.#passTo(this.#dialAtMs);
      this.#dialAtMs = this.nowMs + (this.#options.dialMs ?? Number.POSITIVE_INFINITY);
      // While all nodes are off, nobody can dial. Skip to the end of the wait, because a night of 14 hours
      // (incidents.ts) would otherwise have 50,000 such turns.
      if (this.nodes.every(({ core }) => core === null)) this.#dialAtMs = Math.max(this.#dialAtMs, endMs);
      this.dialMembers();
      return true;
    }
    const redial = this.#redials[0];
    if (redial !== undefined && redial.atMs <= atMs) return this.#redial(redial.atMs);
    if (direction === null && node === null) return false;
    this.#countEvent();
    this.#passTo(atMs);
    if (node === null) this.deliver(direction as Direction);
    else this.processes.wake(node);
    this.processes.charge(node ?? (this.nodes[(direction as Direction).to] as SimulatedNode));
    this.stocks.advance();
    return true;
  }

  /** Of two messages that arrive at the same time, the one for the lower link id goes first. */
  #precedes(a: Direction, b: Direction): boolean {
    return this.network.receiver(a).link < this.network.receiver(b).link;
  }

  #countEvent(): void {
    const { length } = this.nodes;
    let most = EVENTS_MAX * Math.max(1, length / NODES_FEW);
    if (this.isLarge) {
      // A large cluster runs for minutes, because a quiet link has a heartbeat only once in `restMs`. So the count
      // starts again every `LARGE_WINDOW_MS`. The limit is also higher, because each pair of members opens a link.
      if (this.nowMs >= this.#countedSinceMs + LARGE_WINDOW_MS)
        [this.#eventCount, this.#countedSinceMs] = [0, this.nowMs];
      most += EVENTS_A_PAIR * length ** 2;
    }
    if (++this.#eventCount > most) failure('Restless', `The cluster is still busy after ${most} messages and timers.`);
  }

  /** Whether the cluster has so many members that some links are quiet. */
  get isLarge(): boolean {
    return (this.#options.members ?? 0) > WATCHED_ALL_MAX + 1;
  }

  /** The longest time for which a member may not report what it has. 0 unless the cluster is large. */
  get restMs(): number {
    return this.isLarge ? restMsOf(this.detector) : 0;
  }

  /**
   * Advances to the next time at which a check of all nodes is worthwhile: the next occurrence, or in a large cluster a little
   * further. Returns false if there is none.
   */
  runToNextLook(): boolean {
    if (this.isLarge) this.run(LARGE_LOOK_MS);
    return this.runToNext();
  }

  /** True if no message, redial or batch is pending, so that only a timer can cause further activity. */
  get isQuiescent(): boolean {
    return (
      this.#redials.length === 0 &&
      this.nodes.every(
        ({ syncs, batchCloseAtMs }) => syncs.length === 0 && batchCloseAtMs === Number.POSITIVE_INFINITY,
      ) &&
      this.network.isEmpty
    );
  }

  // ---------------------------------------------------------------- replica effects

  #carryOut(node: SimulatedNode, effect: Effect): void {
    switch (effect.type) {
      case 'send':
        return this.#send(node, effect.link, effect.bytes);
      case 'close': {
        const end = this.network.end(effect.link);
        this.tell?.(`   ${node.name} closes its link: ${effect.code}, ${effect.reason}`);
        if (SUSPICIONS.has(effect.code) && !this.disasters.hasForged && !this.disasters.hasCloned)
          failure('Wronged', `${node.name} rejected an honest node: ${effect.code}, ${effect.reason}`);
        if (end?.isOpen) this.#closed(end);
        return;
      }
      case 'members':
        return;
      case 'left':
        this.tell?.(`   ${node.name} has left`);
        node.hasLeft = true;
        return;
      case 'removed':
        this.tell?.(`   ${node.name} has finished a removal`);
        return this.writes.emptied(node, effect.removed);
      case 'identified':
      case 'outdated':
      case 'traced':
      case 'presence':
        return;
      case 'liveness':
        this.tell?.(`   ${node.name} marks ${this.#nameOf(effect.node)} as ${effect.state}: ${effect.reason}`);
        // Without dialling, disconnected nodes never reconnect, so marking them down is correct.
        if (effect.state === 'down' && this.#options.dialMs !== undefined)
          this.#witnesses.checkDown(node, effect.node, effect.reason);
        return;
      case 'outcome':
        return this.clients.outcome(node, effect.outcome);
      case 'log':
        this.tell?.(`   ${node.name} logs ${effect.level}: ${effect.message} ${JSON.stringify(effect.fields)}`);
    }
  }

  #nameOf(id: string): string {
    return this.nodes.find((node) => node.ids.has(id))?.name ?? id;
  }

  #send({ index, name }: SimulatedNode, link: LinkId, bytes: Uint8Array): void {
    const end = this.network.end(link);
    if (end === undefined || end.node !== index) return failure('WrongLink', `${name} sent on another node's link.`);
    if (!end.isOpen) return;
    this.#bytes += bytes.length;
    this.#messages++;
    this.directions.send(end.out, bytes, this.nowMs);
    if (bytes.length > MESSAGE_BYTES_MAX)
      failure('MessageTooLong', `${name} sent ${bytes.length} bytes in one message.`);
    if (end.out.byteCount > FLIGHT_BYTES_MAX)
      failure('WindowNotKept', `${name} has ${end.out.byteCount} bytes in flight on one link.`);
  }

  // ---------------------------------------------------------------- connections

  connect(a: SimulatedNode, b: SimulatedNode): void {
    if (a === b || a.core === null || b.core === null || (a.role === 'leaf' && b.role === 'leaf')) return;
    if (this.processes.isPaused(a) || this.processes.isPaused(b)) return;
    const { ends } = this.directions.connect(a.index, b.index);
    const [ofA, ofB] = [provenBy(a), provenBy(b)];
    this.#opened(a, ends[0].link, ofB);
    this.#opened(b, ends[1].link, ofA);
  }

  #opened(node: SimulatedNode, link: LinkId, proven: Proven): void {
    const { core } = node;
    if (core === null || this.network.end(link)?.isOpen !== true) return;
    this.processes.call(node, (now) => core.connect(link, now, false, proven));
    this.processes.after(node);
  }

  /** Delivers the first message in flight now. */
  deliver(direction: Direction): void {
    const end = this.network.receiver(direction);
    const bytes = direction.shift();
    this.#delivered++;
    const node = this.nodes[end.node] as SimulatedNode;
    const { core } = node;
    if (core === null || !end.isOpen) return;
    if (this.#options.isTellingAll === true && this.tell !== undefined) this.#traceMessage(direction, bytes);
    if (bytes === null) {
      this.#closed(end);
      this.network.sweep();
      this.processes.call(node, (now) => core.disconnect(end.link, now));
    } else {
      this.processes.call(node, (now) => core.receive(end.link, bytes, now));
    }
    this.processes.after(node);
  }

  #traceMessage({ connection, from, to }: Direction, bytes: Uint8Array | null): void {
    const name = (index: number): string => (this.nodes[index] as SimulatedNode).name;
    const what = bytes === null ? 'connection closed' : describeMessage(bytes, this.oracle);
    this.tell?.(`      ${this.nowMs.toFixed(0)} ms: ${name(from)} → ${name(to)} (${connection}) ${what}`);
  }

  /** The node at `end` loses its connection now. The other end notices after the messages in flight. */
  drop(end: End): void {
    const node = this.nodes[end.node] as SimulatedNode;
    const { core } = node;
    if (!end.isOpen || this.processes.isPaused(node)) return;
    this.#closed(end);
    this.network.sweep();
    if (core === null) return;
    this.processes.call(node, (now) => core.disconnect(end.link, now));
    this.processes.after(node);
  }

  /** Closes one end and schedules the redial. */
  #closed(end: End): void {
    this.network.close(end, this.nowMs);
    const { redialMs } = this.#options;
    if (redialMs !== null) this.#redials.push({ a: end.node, b: end.out.to, atMs: this.nowMs + redialMs });
  }

  #redial(atMs: number): boolean {
    this.#passTo(atMs);
    const { a, b } = this.#redials.shift() as { a: number; b: number };
    if (this.network.between(a, b).length === 0)
      this.connect(this.nodes[a] as SimulatedNode, this.nodes[b] as SimulatedNode);
    return true;
  }

  /** Closes all connections of a process that has ended, and drops its pending client requests. */
  #ended(node: SimulatedNode): void {
    this.clients.ended(node);
    this.stocks.ended(node);
    // A schedule may have thousands of runs, so the limit applies between the ends of two processes.
    this.#eventCount = 0;
    for (const { ends } of this.network.connections) {
      for (const end of ends) if (end.node === node.index) this.network.close(end, this.nowMs);
    }
    this.network.sweep();
  }

  /** Every member dials every other that it has no link with, and each neighbour that it suspects. */
  dialMembers(): void {
    const { membership, processes, directions } = this;
    const isUp = (node: SimulatedNode): boolean => node.core !== null && !processes.isPaused(node);
    for (const a of membership.currentMembers().filter(isUp)) {
      for (const b of membership.isOut(a) ? [] : membership.currentMembers()) {
        if (a === b || a.core === null) continue;
        const isLinked = this.network.between(a.index, b.index).length > 0;
        if (isLinked && !(a.core.admin.isSuspect(b.id) && a.core.admin.isWatched(b.id))) continue;
        if (isUp(b) && directions.isOpen(a.index, b.index, this.nowMs)) this.connect(a, b);
        else this.#failDial(a, a.core, b);
      }
    }
  }

  #failDial(node: SimulatedNode, core: ReplicaCore, { id }: SimulatedNode): void {
    this.processes.call(node, (now) => core.admin.dialFailed(id, now));
    this.processes.after(node);
  }

  /** Releases all held messages and resumes all processes. From now on, messages arrive without delay. */
  endFaults(): void {
    this.#dialAtMs = Number.POSITIVE_INFINITY;
    for (const node of this.nodes) {
      this.processes.resume(node);
      node.starvedUntilMs = Math.min(node.starvedUntilMs, this.nowMs);
    }
    this.stocks.endHandOvers();
    this.directions.heal(this.nowMs);
    this.directions.removeDelays(this.nowMs);
  }
}

/** Returns the identity that an encrypted link would prove. By default, a leaf's token covers what it has held. */
function provenBy({ core, role, index, grant, granted, isEphemeral }: SimulatedNode): Proven {
  const { node } = core as ReplicaCore;
  if (role === 'member') return { node, role };
  const id = (isEphemeral ? 0 : index).toString(16).padStart(16, '0');
  return { node, role, grant: grant ?? { id, mode: 'write', prefixes: [...granted], expiresMs: null, isPlain: true } };
}
