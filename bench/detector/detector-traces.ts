/**
 * Simulates the failure detector alone: a few nodes send only heartbeats, over links with realistic delays.
 *
 * Every node runs the production `FailureDetector`. Time, links, pauses, dialling and faults are simulated. The model
 * is not tuned to the detector: a link only maps a send time to an arrival time. `npm run detector` runs all
 * `TRACES`, and docs/reference/PERFORMANCE.md summarizes the results.
 *
 * After a pause, a node handles its overdue timer before the waiting messages, which is the less favourable order. All
 * randomness comes from the seed.
 */
import {
  FailureDetector,
  heartbeatDelayMs,
  type DetectorOptions,
  type LivenessState,
} from '../../src/core/cluster/detector.ts';
import { Random } from '../../src/testing/kit/random.ts';

// ---------------------------------------------------------------- delay models

/**
 * One direction between two nodes: maps a send time to an arrival time. The caller keeps messages in order, as TCP
 * does.
 */
export type Link = (sentMs: number, random: Random) => number;

/** An exponentially distributed time with this mean: the interval between independent events. */
const exponential = (meanMs: number, random: Random): number => -meanMs * Math.log(1 - random.next());
const uniform = (low: number, high: number, random: Random): number => low + (high - low) * random.next();

/** A wired LAN: the delay of a switch and two kernels. */
const wire = (random: Random): number => 0.2 + exponential(0.3, random);

export const LINKS = {
  lan: (): Link => (sentMs, random) => sentMs + wire(random),

  loss: (probability: number) => (): Link => lossyLink(probability),

  /**
   * A radio that saves power: every 10 s on average it delays all messages for 0.1 … 1.5 s. It loses 1 % of the
   * packets.
   */
  wifi: (): Link => {
    const lossy = lossyLink(0.01);
    const hold = holds(10_000, 100, 1_500);
    return (sentMs, random) => lossy(hold(sentMs, random) + exponential(3, random), random);
  },

  /**
   * A buffering middlebox: every 20 s on average it delays all messages for 0.5 … 2.5 s, and then delivers them at
   * once.
   */
  bursts: (): Link => {
    const hold = holds(20_000, 500, 2_500);
    return (sentMs, random) => hold(sentMs, random) + wire(random);
  },

  /** A WAN: 80 ± 20 ms, 2 % loss. */
  wan: (): Link => {
    const lossy = lossyLink(0.02);
    return (sentMs, random) => lossy(sentMs + uniform(60, 100, random), random);
  },
};

/**
 * A lost segment is resent after 200 ms, 400 ms, 800 ms and so on, and later ones wait. An idle link has no fast
 * retransmit.
 */
function lossyLink(probability: number): Link {
  return (sentMs, random) => {
    let atMs = sentMs + wire(random);
    for (let rtoMs = 200; random.chance(probability) && rtoMs < 60_000; rtoMs *= 2) atMs += rtoMs;
    return atMs;
  };
}

/** A message that is sent during a stall leaves when the stall ends. */
function holds(everyMs: number, leastMs: number, mostMs: number): Link {
  let fromMs = Number.NEGATIVE_INFINITY;
  let toMs = Number.NEGATIVE_INFINITY;
  return (sentMs, random) => {
    while (toMs < sentMs) {
      fromMs = Math.max(toMs, sentMs - 60_000) + exponential(everyMs, random);
      toMs = fromMs + uniform(leastMs, mostMs, random);
    }
    return sentMs < fromMs ? sentMs : toMs;
  };
}

/** A fault of one node, the victim, at a random moment. The other nodes are healthy. */
export type Fault =
  /** kill -9: connections end at once, dials are refused. It starts again at the end. */
  | 'crash'
  /** A power loss: connections stay open, and dials time out. */
  | 'power'
  /** SIGSTOP: the kernel still runs, so dials are accepted and never answered. */
  | 'stop'
  /** The machine sleeps: like `stop`, and its monotonic clock stops too. */
  | 'sleep'
  /** Its network is cut in both directions. */
  | 'cut'
  /** Its outgoing messages are lost, and it still receives. */
  | 'mute'
  /** Its messages to one peer are lost. Everything else works. */
  | 'mute-to-one';

export interface Trace {
  readonly name: string;
  readonly members: number;
  readonly link: () => Link;
  /** Every node pauses for `lengthS`, on average `everyS` after its previous pause. */
  readonly pauses?: { readonly everyS: number; readonly lengthS: number };
  /** Each timer is late by an exponential time of this mean. */
  readonly lagMs?: number;
  /** Clocks run fast or slow by up to this fraction. */
  readonly drift?: number;
  readonly fault?: { readonly type: Fault; readonly lengthS: number };
}

const quiet = (name: string, link: () => Link, more: Partial<Trace> = {}): Trace => ({
  name,
  members: 5,
  link,
  ...more,
});
const faulty = (name: string, type: Fault, lengthS: number, more: Partial<Trace> = {}): Trace => ({
  ...quiet(name, LINKS.lan, more),
  fault: { type, lengthS },
});

const PAUSES = { everyS: 60, lengthS: 2 };

/** Traces without faults, in which every suspicion is a false positive. */
export const QUIET: readonly Trace[] = [
  quiet('LAN', LINKS.lan),
  quiet('LAN, 2-s pauses on either side', LINKS.lan, { pauses: PAUSES }),
  quiet('LAN, two members, 2-s pauses', LINKS.lan, { pauses: PAUSES, members: 2 }),
  quiet('LAN, timers 50 ms late, clocks ±1 %', LINKS.lan, { lagMs: 50, drift: 0.01 }),
  quiet('LAN, timers 400 ms late', LINKS.lan, { lagMs: 400 }),
  quiet('bursts', LINKS.bursts),
  quiet('Wi-Fi that saves power', LINKS.wifi),
  quiet('Wi-Fi, 2-s pauses on either side', LINKS.wifi, { pauses: PAUSES }),
  quiet('1 % loss', LINKS.loss(0.01)),
  quiet('5 % loss', LINKS.loss(0.05)),
  quiet('20 % loss', LINKS.loss(0.2)),
  quiet('far away, 2 % loss', LINKS.wan),
];

/** Traces in which one node fails repeatedly. */
export const FAULTS: readonly Trace[] = [
  faulty('crash', 'crash', 40),
  faulty('crash, two members', 'crash', 40, { members: 2 }),
  faulty('plug pulled', 'power', 40),
  faulty('plug pulled, two members', 'power', 40, { members: 2 }),
  faulty('cable cut', 'cut', 40),
  faulty('nobody hears it', 'mute', 40),
  faulty('one does not hear it', 'mute-to-one', 40),
  faulty('SIGSTOP 3 s', 'stop', 3),
  faulty('SIGSTOP 30 s', 'stop', 30),
  faulty('lid closed 60 s', 'sleep', 60),
  faulty('crash, Wi-Fi', 'crash', 40, { link: LINKS.wifi }),
  faulty('crash, 5 % loss', 'crash', 40, { link: LINKS.loss(0.05) }),
  faulty('crash, timers 400 ms late', 'crash', 60, { lagMs: 400 }),
  faulty('crash, 2-s pauses on either side', 'crash', 40, { pauses: PAUSES }),
];

// ---------------------------------------------------------------- the nodes

/** An unanswered dial times out after this long. The backoff ceiling between dials doubles from 0.25 to 5 s. */
const DIAL_TIMEOUT_MS = 3_000;
const DIAL_PAUSE_MIN_MS = 250;
const DIAL_PAUSE_MAX_MS = 5_000;
/** The minimum time before each fault, plus up to as much at random. It is enough to learn the heartbeat intervals. */
const HEALTHY_MS = 90_000;
/**
 * State changes within this time after a fault has ended are still attributed to it, because reconnecting takes time.
 */
const SETTLE_MS = 8_000;

export interface Found {
  /** Seconds from the fault to the state change, on the nodes that should detect it. */
  readonly suspectS: number[];
  readonly downS: number[];
  /** The number of state changes of each kind if every node detected every fault. */
  chances: number;
  pairDays: number;
  /** False positives: state changes about nodes that were healthy or only paused. */
  wrongSuspects: number;
  wrongDowns: number;
  /** The duration of the longest false suspicion, in seconds. */
  wrongLongestS: number;
}

/** At equal times, events of a lower kind run first. */
const TICK = 0;
const BEAT = 1;
const OTHER = 2;

interface Happening {
  readonly atMs: number;
  readonly kind: number;
  readonly order: number;
  /** The node that runs the event, which waits while that node is paused. null: the environment. */
  readonly node: Node | null;
  readonly act: () => void;
}

interface Node {
  readonly index: number;
  readonly id: string;
  detector: FailureDetector;
  /** Incremented at every crash, which cancels the events scheduled before it. */
  run: number;
  isRunning: boolean;
  stillUntilMs: number;
  /** The speed of its monotonic clock relative to true time, and how long it has slept. */
  readonly rate: number;
  sleptMs: number;
  tickAtMs: number;
  /** The indexes of the peers that it dials, because it has no link to them or suspects them. */
  readonly dialling: Set<number>;
}

export class Simulation {
  readonly found: Found = {
    suspectS: [],
    downS: [],
    chances: 0,
    pairDays: 0,
    wrongSuspects: 0,
    wrongDowns: 0,
    wrongLongestS: 0,
  };
  readonly #trace: Trace;
  readonly #options: DetectorOptions;
  readonly #random: Random;
  readonly #queue = new Queue();
  readonly #nodes: Node[] = [];
  /**
   * Indexed by from · members + to: the link, the arrival time of its last message, and its number of reconnections.
   */
  readonly #links: { link: Link; lastMs: number; generation: number }[] = [];
  readonly #suspectedAtMs = new Map<string, number>();
  #nowMs = 0;
  #endMs = 0;
  #victim: Node | null = null;
  #deafest: Node | null = null;
  #faultMs = 0;
  #faultEndMs = Number.NEGATIVE_INFINITY;
  /** The nodes that have detected the current fault. */
  readonly #noticed = new Set<string>();

  constructor(trace: Trace, options: DetectorOptions, seed: number) {
    this.#trace = trace;
    this.#options = options;
    this.#random = Random.of(seed);
    for (let index = 0; index < trace.members; index++) {
      this.#nodes.push({
        index,
        id: `node-${index}`,
        detector: new FailureDetector(`node-${index}`, options),
        run: 0,
        isRunning: false,
        stillUntilMs: 0,
        rate: 1 + (trace.drift ?? 0) * uniform(-1, 1, this.#random),
        sleptMs: 0,
        tickAtMs: Number.POSITIVE_INFINITY,
        dialling: new Set(),
      });
    }
    for (let i = 0; i < trace.members ** 2; i++) this.#links.push({ link: trace.link(), lastMs: 0, generation: 0 });
    for (const node of this.#nodes) {
      this.#start(node);
      if (trace.pauses !== undefined) this.#planPause(node);
    }
    if (trace.fault !== undefined) this.#planFault();
  }

  runFor(days: number): Found {
    this.#endMs = this.#nowMs + days * 86_400_000;
    const endMs = this.#endMs;
    this.found.pairDays += days * this.#trace.members * (this.#trace.members - 1);
    for (let next = this.#queue.peek(); next !== undefined && next.atMs <= endMs; next = this.#queue.peek()) {
      this.#queue.pop();
      this.#nowMs = next.atMs;
      const { node } = next;
      if (node !== null && node.stillUntilMs > next.atMs) {
        this.#queue.push(node.stillUntilMs, next.kind, node, next.act);
        continue;
      }
      next.act();
    }
    this.#nowMs = endMs;
    return this.found;
  }

  // ---- what a process does

  #start(node: Node): void {
    node.run++;
    node.isRunning = true;
    node.detector = new FailureDetector(node.id, this.#options);
    node.tickAtMs = Number.POSITIVE_INFINITY;
    node.dialling.clear();
    for (const peer of this.#nodes) node.detector.watch(peer.id, this.#monoMs(node));
    for (const peer of this.#nodes) {
      if (peer === node) continue;
      for (const at of [node.index * this.#nodes.length + peer.index, peer.index * this.#nodes.length + node.index]) {
        this.#renew(at);
      }
      if (!peer.isRunning) continue;
      this.#later(0, OTHER, peer, () =>
        this.#handle(peer, () => peer.detector.reconnected(node.id, this.#monoMs(peer), true)),
      );
    }
    this.#planBeat(node);
    this.#planTick(node);
  }

  #planBeat(node: Node): void {
    const delayMs = heartbeatDelayMs(this.#options, this.#random.next()) / node.rate + this.#lagMs();
    this.#later(delayMs, BEAT, node, () => {
      const suspects = new Set(node.detector.suspects());
      for (const peer of this.#nodes) if (peer !== node) this.#send(node, peer, suspects);
      this.#planBeat(node);
    });
  }

  #planTick(node: Node): void {
    const inMs = (node.detector.nextMs() - this.#monoMs(node)) / node.rate;
    const atMs = this.#nowMs + Math.max(0, inMs) + this.#lagMs();
    // An early timer does no harm, because it sets the next one.
    if (node.tickAtMs <= atMs && node.tickAtMs > this.#nowMs) return;
    node.tickAtMs = atMs;
    this.#later(atMs - this.#nowMs, TICK, node, () => {
      if (node.tickAtMs > atMs) return;
      node.tickAtMs = Number.POSITIVE_INFINITY;
      const now = { monoMs: this.#monoMs(node), wallMs: this.#nowMs };
      for (const livenessState of node.detector.tick(now)) this.#told(node, livenessState);
      this.#planTick(node);
    });
  }

  #handle(node: Node, act: () => void): void {
    act();
    this.#planTick(node);
  }

  #send(from: Node, to: Node, suspects: ReadonlySet<string>): void {
    const at = this.#links[from.index * this.#nodes.length + to.index]!;
    // A message that is sent during a partition stays at the sender, and a new connection drops it.
    if (!this.#canReach(from, to)) return;
    at.lastMs = Math.max(at.lastMs, at.link(this.#nowMs, this.#random));
    const { generation } = at;
    this.#later(at.lastMs - this.#nowMs, OTHER, to, () => {
      if (at.generation !== generation) return;
      this.#handle(to, () => {
        const nowMs = this.#monoMs(to);
        to.detector.heartbeat(from.id, nowMs);
        to.detector.suspectedBy(from.id, suspects, nowMs);
      });
    });
  }

  // ---- dialling, as the mesh does it: peers without a link, and suspected peers

  #dial(from: Node, to: Node, failures = 0): void {
    if (failures === 0 && from.dialling.has(to.index)) return;
    from.dialling.add(to.index);
    const ceilingMs = Math.min(DIAL_PAUSE_MAX_MS, DIAL_PAUSE_MIN_MS * 2 ** failures);
    this.#later(this.#random.next() * ceilingMs, OTHER, from, () => {
      const [isAnswered, tookMs] = this.#answerTo(from, to);
      this.#later(tookMs, OTHER, from, () => {
        if (isAnswered && to.isRunning) {
          from.dialling.delete(to.index);
          this.#renew(from.index * this.#nodes.length + to.index);
          this.#renew(to.index * this.#nodes.length + from.index);
          this.#handle(from, () => from.detector.reconnected(to.id, this.#monoMs(from)));
          this.#later(0, OTHER, to, () => this.#handle(to, () => to.detector.reconnected(from.id, this.#monoMs(to))));
        } else {
          this.#handle(from, () => from.detector.dialFailed(to.id, this.#monoMs(from)));
          if (from.detector.statusOf(to.id, this.#monoMs(from))?.state === 'alive') from.dialling.delete(to.index);
          else this.#dial(from, to, failures + 1);
        }
      });
    });
  }

  /** Whether a dial is answered, and its duration in ms. The handshake takes three segments. */
  #answerTo(from: Node, to: Node): [boolean, number] {
    if (!this.#canReach(from, to) || !this.#canReach(to, from)) return [false, DIAL_TIMEOUT_MS];
    if (!to.isRunning) return this.#trace.fault?.type === 'power' ? [false, DIAL_TIMEOUT_MS] : [false, 1];
    const there = this.#links[from.index * this.#nodes.length + to.index]!.link;
    const back = this.#links[to.index * this.#nodes.length + from.index]!.link;
    let atMs = this.#nowMs;
    for (let trip = 0; trip < 2; trip++) {
      atMs = back(Math.max(there(atMs, this.#random), to.stillUntilMs), this.#random);
    }
    return atMs - this.#nowMs <= DIAL_TIMEOUT_MS ? [true, atMs - this.#nowMs] : [false, DIAL_TIMEOUT_MS];
  }

  #renew(at: number): void {
    const link = this.#links[at]!;
    link.lastMs = 0;
    link.generation++;
  }

  // ---- the environment

  #planPause(node: Node): void {
    const { everyS, lengthS } = this.#trace.pauses!;
    this.#later(exponential(1_000 * everyS, this.#random), OTHER, null, () => {
      node.stillUntilMs = Math.max(node.stillUntilMs, this.#nowMs + 1_000 * lengthS);
      // The next pause is scheduled after this one ends, because overlapping pauses would form a longer one.
      this.#later(1_000 * lengthS, OTHER, null, () => this.#planPause(node));
    });
  }

  #planFault(): void {
    this.#later(uniform(HEALTHY_MS, 2 * HEALTHY_MS, this.#random), OTHER, null, () => {
      const { type, lengthS } = this.#trace.fault!;
      // Skip a fault that the end of the run would cut short, because not all nodes could detect it.
      if (this.#nowMs + 1_000 * lengthS > this.#endMs) return this.#planFault();
      const victim = this.#random.pick(this.#nodes);
      this.#victim = victim;
      this.#deafest = this.#random.pick(this.#nodes.filter((node) => node !== victim));
      this.#faultMs = this.#nowMs;
      this.#faultEndMs = this.#nowMs + 1_000 * lengthS;
      this.#noticed.clear();
      this.found.chances += type === 'mute-to-one' ? 1 : this.#nodes.length - 1;
      if (type === 'crash' || type === 'power') this.#kill(victim, type);
      if (type === 'stop' || type === 'sleep') victim.stillUntilMs = this.#faultEndMs;
      if (type === 'sleep') victim.sleptMs += 1_000 * lengthS;
      this.#later(1_000 * lengthS, OTHER, null, () => {
        if (!victim.isRunning) this.#start(victim);
        this.#planFault();
      });
    });
  }

  #kill(victim: Node, type: Fault): void {
    victim.isRunning = false;
    victim.run++;
    for (const peer of this.#nodes) {
      if (peer === victim) continue;
      this.#renew(victim.index * this.#nodes.length + peer.index);
      if (type === 'crash') this.#dial(peer, victim);
    }
  }

  #canReach(from: Node, to: Node): boolean {
    if (this.#nowMs >= this.#faultEndMs) return true;
    switch (this.#trace.fault?.type) {
      case 'cut':
        return from !== this.#victim && to !== this.#victim;
      case 'mute':
        return from !== this.#victim;
      case 'mute-to-one':
        return from !== this.#victim || to !== this.#deafest;
      default:
        return true;
    }
  }

  /** Whether the fault or its consequences justify a suspicion of `peer` by `observer`. */
  #isRight(observer: Node, peer: Node): boolean {
    if (this.#nowMs > this.#faultEndMs + SETTLE_MS) return false;
    switch (this.#trace.fault?.type) {
      case undefined:
        return false;
      case 'mute-to-one':
        return peer === this.#victim && observer === this.#deafest;
      case 'cut':
        return peer === this.#victim || observer === this.#victim;
      default:
        return peer === this.#victim;
    }
  }

  #told(observer: Node, { peer: id, state }: LivenessState): void {
    const peer = this.#nodes.find((node) => node.id === id)!;
    const pair = `${observer.id} ${id}`;
    if (state === 'alive') {
      const sinceMs = this.#suspectedAtMs.get(pair);
      this.#suspectedAtMs.delete(pair);
      if (sinceMs === undefined) return;
      this.found.wrongLongestS = Math.max(this.found.wrongLongestS, (this.#nowMs - sinceMs) / 1_000);
      return;
    }
    this.#dial(observer, peer);
    if (!this.#isRight(observer, peer)) {
      if (state === 'suspect') {
        this.found.wrongSuspects++;
        this.#suspectedAtMs.set(pair, this.#nowMs);
      } else {
        this.found.wrongDowns++;
      }
    } else if (peer === this.#victim && !this.#noticed.has(`${state} ${pair}`)) {
      this.#noticed.add(`${state} ${pair}`);
      (state === 'suspect' ? this.found.suspectS : this.found.downS).push((this.#nowMs - this.#faultMs) / 1_000);
    }
  }

  #monoMs(node: Node): number {
    return (this.#nowMs - node.sleptMs) * node.rate;
  }

  #lagMs(): number {
    return this.#trace.lagMs === undefined ? 0 : exponential(this.#trace.lagMs, this.#random);
  }

  /** With `node`, the event runs only if that process has not crashed, and not while it is paused. */
  #later(delayMs: number, kind: number, node: Node | null, act: () => void): void {
    const run = node?.run;
    this.#queue.push(
      this.#nowMs + delayMs,
      kind,
      node,
      node === null ? act : () => (node.run === run ? act() : undefined),
    );
  }
}

/** A binary heap of events, ordered by time, then kind, then scheduling order. */
class Queue {
  readonly #heap: Happening[] = [];
  #order = 0;

  push(atMs: number, kind: number, node: Node | null, act: () => void): void {
    const heap = this.#heap;
    const added: Happening = { atMs, kind, order: this.#order++, node, act };
    let at = heap.length;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (!isBefore(added, heap[parent]!)) break;
      heap[at] = heap[parent]!;
      at = parent;
    }
    heap[at] = added;
  }

  peek(): Happening | undefined {
    return this.#heap[0];
  }

  pop(): void {
    const heap = this.#heap;
    const last = heap.pop()!;
    if (heap.length === 0) return;
    let at = 0;
    for (;;) {
      let child = 2 * at + 1;
      if (child >= heap.length) break;
      if (child + 1 < heap.length && isBefore(heap[child + 1]!, heap[child]!)) child++;
      if (!isBefore(heap[child]!, last)) break;
      heap[at] = heap[child]!;
      at = child;
    }
    heap[at] = last;
  }
}

const isBefore = (a: Happening, b: Happening): boolean =>
  a.atMs !== b.atMs ? a.atMs < b.atMs : a.kind !== b.kind ? a.kind < b.kind : a.order < b.order;
