/**
 * Generates random schedules, biased by a profile. A schedule depends only on its seed and profile, so those are enough
 * to reproduce it.
 *
 * Tests keep fixed seeds, and so does the command that a failure prints. One more draw from `#random`, or another order
 * of the draws, changes the schedules of those seeds. A new choice avoids that by using a generator of its own, as
 * `historyBytes` does.
 */
import { HISTORY_BYTES_MAX } from '../../core/sync/upload/history.ts';
import { Incidents } from './incidents.ts';
import { heldOn, Nights } from './nights.ts';
import type { Operation } from './operations.ts';
import {
  PACES,
  type Profile,
  type ProfileName,
  PROFILES,
  SHARES,
  FAST_DETECTOR,
  LAN,
  SLOW_PACE,
  VISITS,
} from './profiles.ts';
import { Random } from '../kit/random.ts';
import type { Schedule, Setup, Step, StepName } from './schedule.ts';

/** One in this many schedules attaches trace context to its writes. */
const TRACED_SEEDS = 5;

/**
 * The sizes of a leaf's history of overwritten unsent events (history.ts). A small one overflows, and with 0
 * the leaf has none.
 */
const HISTORY_SIZES = [0, 400, HISTORY_BYTES_MAX, HISTORY_BYTES_MAX];

const WAITS = [0, 1, 2, 5, 10, 20, 40, 100];

/**
 * Generates the schedule for a seed. Without `profile`, the seed chooses one. With `members`, the cluster has exactly
 * that many members and no leaves.
 */
export function randomSchedule(seed: number, profile?: ProfileName, members?: number): Schedule {
  const random = Random.of(seed, 0);
  const name = profile ?? random.weighted(SHARES);
  return new Generator(seed, name, random, members).schedule();
}

const FAULT_STEPS: readonly StepName[] = [
  'break',
  'hold',
  'partition',
  'lose',
  'repeat',
  'refuse',
  'crash',
  'hold-disk',
  'skew',
];

/** A profile with visitors is long only for their sake. */
const STEPS_WITHOUT_VISITORS = 80;

const DAY_MS = 86_400_000;

/** Long enough for idle links to back off and for their heartbeats to be due. */
const IDLE_MS = 70_000;

class Generator {
  readonly #seed: number;
  readonly #name: ProfileName;
  readonly #profile: Profile;
  readonly #random: Random;
  readonly #setup: Setup;
  readonly #nodeCount: number;
  #values = 0;

  constructor(seed: number, name: ProfileName, random: Random, members?: number) {
    this.#seed = seed;
    this.#name = name;
    this.#profile = PROFILES[name];
    this.#random = random;
    const setup = this.#withTills(this.#withVisitors(this.#drawSetup()));
    this.#setup = members === undefined ? setup : { ...setup, members, leaves: [] };
    this.#nodeCount = this.#setup.members + this.#setup.leaves.length;
  }

  #drawSetup(): Setup {
    const random = this.#random;
    const { members, leaves, latencies, keys, does } = this.#profile;
    const prefixes = [...new Set(keys.map((key) => key[0] as string))];
    const latencyMs = random.pick(latencies);
    return {
      members: random.between(...members),
      leaves: Array.from({ length: random.between(...leaves) }, () =>
        does.regrant !== undefined || random.chance(0.4) ? null : [random.pick(prefixes)],
      ),
      // A member can confirm a leaf's writes only with regard to the members that it has heard of. So in a profile that
      // changes rights, all members start connected.
      links: does.regrant === undefined ? random.pick(['mesh', 'mesh', 'line', 'none']) : 'mesh',
      latencyMs,
      jitterMs: random.pick([0, latencyMs, 3 * latencyMs]),
      spreadMs: random.pick([0, 0, 5 * latencyMs, 30]),
      sealMs: random.pick([0, 0, 0, 1, 4]),
      syncMs: random.pick([0, 0, 0, 1, 5]),
      redialMs: random.pick([null, 5, 50]),
      pace: random.pick(PACES),
      ...(this.#profile.does.session !== undefined && this.#seed % 3 < 2 && { baseIntervals: this.#seed % 3 }),
      // Derived from the seed, because drawing another random number would change every existing seed's schedule.
      ...(this.#seed % TRACED_SEEDS === 0 && { isTraced: true }),
      historyBytes: Random.of(this.#seed, 11).pick(HISTORY_SIZES),
      ...(this.#profile.hasFastDetector === true ? FAST_DETECTOR : {}),
      ...(this.#profile.areVisits === true && this.#seed % 2 === 0 && { areLeavesFleeting: true }),
    };
  }

  /** Gives each leaf its own prefix. Visitors also hold the shared counter, and some idle leaves a shared key. */
  #withVisitors(setup: Setup): Setup {
    const { visitors, keys } = this.#profile;
    if (visitors === undefined) return setup;
    const leaves = setup.leaves.map((_, i) => {
      if (i < visitors.count) return [`u${i}-`, VISITS];
      return this.#random.chance(0.1) ? [`u${i}-`, this.#random.pick(keys)] : [`u${i}-`];
    });
    return { ...setup, leaves, links: 'mesh', redialMs: 50, pace: SLOW_PACE };
  }

  /** Gives a profile with days the leaves, the links and the timings of a real shop, and one with incidents those of a LAN. */
  #withTills(setup: Setup): Setup {
    if (this.#profile.incidents !== undefined)
      return { ...setup, links: 'mesh', redialMs: null, dialMs: 1_000, ...LAN };
    if (this.#profile.days === undefined) return setup;
    const leaves = setup.leaves.map(() => heldOn(0));
    return { ...setup, leaves, links: 'mesh', redialMs: 50, historyBytes: HISTORY_BYTES_MAX, ...LAN };
  }

  /** 0 if the caller has asked for a cluster without leaves. */
  get #visitorCount(): number {
    return Math.min(this.#profile.visitors?.count ?? 0, this.#setup.leaves.length);
  }

  schedule(): Schedule {
    return { format: 1, seed: this.#seed, profile: this.#name, setup: this.#setup, steps: this.#steps() };
  }

  #steps(): Step[] {
    const { days, incidents } = this.#profile;
    const random = this.#random;
    if (days) return new Nights(this.#profile, this.#setup, random).steps(random.between(...days));
    if (incidents === undefined) return this.#weightedSteps();
    const work = (): Step[] => this.#weightedSteps();
    return new Incidents(this.#setup, random, work).steps(random.between(...incidents));
  }

  #weightedSteps(): Step[] {
    const { steps, writesMin = 0, faultsMin = 0, does } = this.#profile;
    const isWithoutVisitors = this.#profile.visitors !== undefined && this.#visitorCount === 0;
    const count = isWithoutVisitors ? STEPS_WITHOUT_VISITORS : this.#random.between(...steps);
    const drawn = Array.from({ length: count }, (_, i): StepName => {
      // Spread the required writes and faults evenly over the schedule.
      if ((i * writesMin) % count < writesMin) return 'write';
      if (((i + (count >> 4)) * faultsMin) % count < faultsMin) return this.#random.pick(FAULT_STEPS);
      return this.#random.weighted(does);
    });
    return [
      ...(this.#profile.opening ?? []),
      ...drawn.flatMap((name, i) => {
        if (this.#visitorCount > 0) return [...this.#shortRuns(i, count), ...this.#withRecovery(this.#step(name))];
        if (does.stock !== undefined) return this.#withRecovery(this.#step(name), this.#random.pick([20, 100, 600]));
        return name === 'start' && this.#profile.areVisits === true ? this.#visit() : [this.#step(name)];
      }),
    ];
  }

  #node(): number {
    if (this.#visitorCount === 0) return this.#random.int(this.#nodeCount);
    // A uniform choice would nearly always hit an idle leaf.
    const { members } = this.#setup;
    return this.#random.int(this.#random.pick([members, members + this.#visitorCount, this.#nodeCount]));
  }

  #member(): number {
    return this.#random.int(this.#setup.members);
  }

  #pair(): { from: number; to: number } {
    const from = this.#node();
    if (this.#visitorCount > 0) {
      const to = from < this.#setup.members ? this.#node() : this.#memberOf(from);
      return this.#random.chance(0.5) ? { from, to } : { from: to, to: from };
    }
    return { from, to: (from + 1 + this.#random.int(Math.max(1, this.#nodeCount - 1))) % this.#nodeCount };
  }

  /** A page is closed, reopened, and writes after it has had time to sync. */
  #visit(): Step[] {
    const node = this.#setup.members + this.#random.int(this.#setup.leaves.length);
    const end: Step = this.#random.chance(0.1) ? { do: 'crash', node, kept: 0 } : { do: 'stop', node };
    const ms = this.#random.pick([5, 20, 60, 150]);
    const write: Step = { do: 'write', node, ops: [this.#operation(node)] };
    return [end, { do: 'start', node }, { do: 'move', leaf: node, to: this.#member() }, { do: 'wait', ms }, write];
  }

  /** The member that a leaf first connects to (run.ts). */
  #memberOf(leaf: number): number {
    return leaf % this.#setup.members;
  }

  /** The visitors' runs that precede step `index` of `count`. Halfway through, the cluster is idle for a while. */
  #shortRuns(index: number, count: number): Step[] {
    const runsBefore = (step: number): number => Math.floor((step * (this.#profile.visitors?.runs ?? 0)) / count);
    const steps: Step[] = index === count >> 1 ? [{ do: 'heal' }, { do: 'wait', ms: IDLE_MS }] : [];
    for (let run = runsBefore(index); run < runsBefore(index + 1); run++) steps.push(...this.#shortRun(run));
    return steps;
  }

  /** A visitor restarts or is replaced by a new device. It writes before it is in sync, so it needs a new actor. */
  #shortRun(run: number): Step[] {
    const random = this.#random;
    const visitor = run % this.#visitorCount;
    const node = this.#setup.members + visitor;
    const ops: Operation[] = [
      { op: 'set', at: `u${visitor}-${run}`, value: ++this.#values },
      { op: 'add', at: VISITS, amount: 1 },
    ];
    return [
      random.chance(0.1) ? { do: 'crash', node, kept: 0 } : { do: 'stop', node },
      ...(random.chance(0.5) ? [{ do: 'depart', node } as const] : []),
      { do: 'start', node },
      { do: 'write', node, ops },
      { do: 'move', leaf: node, to: this.#member() },
      { do: 'wait', ms: random.pick([1, 10, 30, 100]) },
    ];
  }

  /** Undoes a fault that would otherwise last: a node starts again and its peers reconnect, or its disk syncs. */
  #withRecovery(step: Step, ms = 100): Step[] {
    const wait: Step = { do: 'wait', ms };
    if (step.do === 'hold-disk') return [step, wait, { do: 'sync-disk', node: step.node }];
    if (step.do !== 'crash' && step.do !== 'stop' && step.do !== 'hand-over') return [step];
    const { node } = step;
    const { members } = this.#setup;
    const dials = Array.from({ length: this.#nodeCount }, (_, peer): Step[] => {
      if (peer < members) return node < members && peer !== node ? [{ do: 'connect', a: node, b: peer }] : [];
      const to = this.#memberOf(peer);
      return peer === node || to === node ? [{ do: 'move', leaf: peer, to }] : [];
    });
    return [step, wait, { do: 'start', node }, ...dials.flat()];
  }

  #step(name: StepName): Step {
    const random = this.#random;
    switch (name) {
      case 'write': {
        const node = this.#node();
        const count = random.chance(this.#profile.batch ?? 0) ? random.between(2, 4) : 1;
        return { do: name, node, ops: Array.from({ length: count }, () => this.#operation(node)) };
      }
      case 'empty': {
        const node = this.#node();
        return { do: name, node, at: this.#place(node) };
      }
      case 'stock': {
        const how = random.weighted({ add: 5, take: 10, sell: 4, reserve: 2, stand: 1, release: 1 });
        const node = this.#node();
        return { do: name, node, how, at: this.#place(node), amount: random.between(1, how === 'add' ? 8 : 4) };
      }
      case 'hand-over':
        return { do: name, node: this.#member() };
      case 'wait':
        return { do: name, ms: random.pick(this.#profile.waits ?? WAITS) };
      case 'connect': {
        const { from: a, to: b } = this.#pair();
        return { do: name, a, b };
      }
      case 'break': {
        const { from: a, to: b } = this.#pair();
        return { do: name, a, b, arrives: random.pick(['all', 'half', 'none']) };
      }
      case 'deliver':
        if (random.chance(0.3))
          return {
            do: name,
            ...this.#pair(),
            until: random.pick(['records', 'complete', 'ack', 'begin', 'alive'] as const),
          };
        return { do: name, ...this.#pair(), count: random.between(1, 4) };
      case 'hold':
      case 'release':
      case 'session':
      case 'refuse':
        return { do: name, ...this.#pair() };
      case 'forge': {
        const leaf = this.#setup.members + random.int(Math.max(1, this.#setup.leaves.length));
        return { do: name, from: leaf, to: this.#member() };
      }
      case 'pause':
        return { do: name, node: this.#node(), ms: random.pick([100, 200, 200, 500, 1_200, 3_000]) };
      case 'lose':
      case 'repeat':
      case 'garble':
        return { do: name, ...this.#pair(), index: random.int(4) };
      case 'latency':
        return { do: name, ...this.#pair(), ms: random.pick([0, 1, 10, 60, 200]) };
      case 'partition':
        return {
          do: name,
          nodes: [this.#node(), ...(random.chance(0.4) ? [this.#node()] : [])],
          ...(random.chance(0.4) ? { oneWay: true } : {}),
        };
      case 'crash':
        return { do: name, node: this.#node(), kept: random.chance(0.3) ? random.between(1, 3) : 0 };
      case 'skew':
        return { do: name, node: this.#node(), ms: random.pick([-DAY_MS, -50, 0, 0, 50, 3_000, DAY_MS]) };
      case 'move':
        return {
          do: name,
          leaf: this.#setup.members + random.int(Math.max(1, this.#setup.leaves.length)),
          to: this.#member(),
        };
      case 'rot':
        return {
          do: name,
          node: this.#member(),
          index: random.int(8),
          whole: random.chance(0.4),
          ...(random.chance(0.5) ? { garbled: true } : {}),
        };
      case 'prefixes': {
        const letters = [...new Set(this.#profile.keys.map((key) => key[0] as string))];
        // Include nested prefixes too.
        const prefixes = [...letters, ...this.#profile.keys].filter((prefix) => random.chance(0.5 / prefix.length));
        const node = this.#setup.members + random.int(Math.max(1, this.#setup.leaves.length));
        return { do: name, node, prefixes: prefixes.length === 0 ? null : prefixes };
      }
      case 'regrant': {
        const [write, read]: [string[], string[]] = [[], []];
        const letters = [...new Set(this.#profile.keys.map((key) => key[0] as string))];
        for (const letter of letters) random.pick([write, write, read, []]).push(letter);
        // A token covers at least one prefix.
        if (write.length + read.length === 0) read.push(random.pick(letters));
        return {
          do: name,
          node: this.#setup.members + random.int(Math.max(1, this.#setup.leaves.length)),
          write,
          read,
        };
      }
      case 'age':
        return { do: name, node: this.#node(), runs: random.between(1, 40) };
      case 'remove':
        return { do: name, node: this.#member(), by: this.#member() };
      case 'quorum-write': {
        const node = this.#node();
        return { do: name, node, ops: [this.#operation(node)], w: random.pick([0, 0, 1, 2, 3]) };
      }
      case 'quorum-read':
        return { do: name, node: this.#node(), key: random.pick(this.#profile.keys), r: random.pick([0, 0, 1, 2, 3]) };
      case 'leave':
      case 'rejoin':
      case 'restore':
      case 'clone':
      case 'wipe':
      case 'backup':
      case 'start':
      case 'stop':
      case 'hold-disk':
      case 'sync-disk':
      case 'depart':
      case 'watch':
        return { do: name, node: this.#node() };
      case 'blocked-at-most':
      case 'noticed':
      case 'spread':
      case 'pause-neighbours':
      case 'starve':
        throw new RangeError('Only a profile with days or with incidents knows the numbers of this step.');
      case 'heal':
      case 'dial':
      case 'progress':
      case 'check':
        return { do: name };
    }
  }

  #operation(node: number): Operation {
    const random = this.#random;
    const op = random.weighted(this.#profile.operations);
    const at = this.#place(node);
    const ttl = random.chance(this.#profile.ttl ?? 0) ? { ttlMs: random.pick([1, 20, 60, 150, 400]) } : {};
    const bias = random.chance(0.3) ? { wins: 'off' as const } : {};
    const { bulk } = this.#profile;
    const elements =
      bulk === undefined ? { element: random.int(3) } : { element: random.int(bulk), count: 1 + random.int(bulk) };
    switch (op) {
      case 'set':
        return { op, at, value: ++this.#values, ...this.#bytes(), ...ttl };
      case 'unset':
      case 'reset':
      case 'delete':
        return { op, at };
      case 'add':
        return { op, at, amount: random.between(-5, 9) };
      case 'change':
        return { op, at, value: ++this.#values };
      case 'compact':
        return { op, at };
      case 'enable':
        return { op, at, ...bias, ...ttl };
      case 'disable':
      case 'clear':
        return { op, at, ...bias };
      case 'insert':
        return { op, at, ...elements, ...bias, ...ttl };
      case 'remove':
        return { op, at, ...elements, ...bias };
      case 'list': {
        const how = random.weighted({ push: 3, insert: 2, edit: 2, move: 4, take: 3 });
        return { op, at, how, index: random.int(5), to: random.int(5), value: ++this.#values };
      }
    }
  }

  #bytes(): { bytes?: number } {
    const { bytes } = this.#profile;
    return bytes === undefined ? {} : { bytes: this.#random.pick([bytes, bytes, 100, Math.floor(bytes / 3)]) };
  }

  #place(node: number): string {
    const random = this.#random;
    const { keys, privateKeys, fields = [], does } = this.#profile;
    // If prefixes can change, writes to keys that the leaf does not hold are dropped when the step runs.
    const interests = does.prefixes === undefined ? (this.#setup.leaves[node - this.#setup.members] ?? null) : null;
    const shared = interests === null ? keys : keys.filter((key) => interests.some((prefix) => key.startsWith(prefix)));
    // Any member, and the leaf itself, may write under a leaf's own prefix.
    if (this.#visitorCount > 0 && (shared.length === 0 || random.chance(0.3)))
      return `${interests?.[0] ?? `u${random.int(this.#setup.leaves.length)}-`}x`;
    let at: string = random.pick(shared);
    if (privateKeys === true && random.chance(0.2)) at = `${at[0]}p${node}`;
    if (fields.length > 0 && random.chance(0.25)) at += `/${random.pick(fields)}`;
    if (fields.length > 1 && random.chance(0.1)) at += `/${random.pick(fields)}`;
    return at;
  }
}
