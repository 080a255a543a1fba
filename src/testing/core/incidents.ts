/**
 * Generates the schedules of the profiles `large` and `larger`: a cluster in which most links are quiet
 * (src/core/replica/links/quiet-links.ts) goes through one *incident* after another.
 *
 *     a fault ─▶ work ─▶ every member must notice the fault in time ─▶ work ─▶ the fault ends ─▶ all must be in sync again
 *
 * Single random faults would tell little here. A broken link is one of a thousand, and what is new in a large cluster is how
 * members learn of failures that they do not watch. The deadlines are those of docs/internals/GOSSIP.md, with the `lan` preset.
 */
import type { Random } from '../kit/random.ts';
import type { Setup, Step } from './schedule.ts';

/** When every member must suspect one that hangs, or several that fail together. */
const ONE_MS = 7_000;
const MANY_MS = 13_000;
/** The same for a single link that fails. If it is quiet, its next heartbeat may not be due for 25 s. */
const LINK_MS = 31_000;
/** When no member may be suspect any more, after a fault has ended. */
const RECOVERY_MS = 10_000;
/** A pause outlasts the deadlines, and the time until its members are down. */
const PAUSE_MS = 40_000;
const OVERLOAD_MS = 60_000;
const NIGHT_MS = 14 * 3_600_000;
/**
 * The wait between two incidents. A member *alerts* the others when it suspects a neighbour (suspicion.ts). After this
 * long without an alert, it sends the next one at once.
 */
const CALM_MS = 50_000;

const STOCK = 'stock';

export class Incidents {
  readonly #members: readonly number[];
  readonly #leaves: readonly number[];
  readonly #random: Random;
  /** Moving shares among all members takes most of a schedule's time, so only some have a stock. */
  readonly #hasStock: boolean;
  readonly #otherWork: () => Step[];

  /** `work` returns a few steps of ordinary use. */
  constructor({ members, leaves }: Setup, random: Random, work: () => Step[]) {
    this.#members = Array.from({ length: members }, (_, i) => i);
    this.#leaves = leaves.map((_, i) => members + i);
    this.#random = random;
    this.#hasStock = random.chance(0.3);
    this.#otherWork = work;
  }

  steps(count: number): Step[] {
    const incidents = [
      () => this.#hang(),
      () => this.#lostNeighbours(),
      () => this.#crashes(),
      () => this.#sites(),
      () => this.#badLinks(),
      () => this.#overload(),
      () => this.#night(),
    ];
    const steps: Step[] = [{ do: 'progress' }];
    if (this.#hasStock) steps.push({ do: 'stock', node: 0, how: 'add', at: STOCK, amount: 200 });
    steps.push(wait(5_000));
    for (let i = 0; i < count; i++) {
      if (i > 0) steps.push(wait(CALM_MS));
      steps.push(...this.#work(), ...this.#random.pick(incidents)());
      steps.push({ do: 'noticed', withinMs: RECOVERY_MS }, { do: 'progress' });
    }
    return steps;
  }

  #work(): Step[] {
    if (!this.#hasStock) return this.#otherWork();
    const how = this.#random.pick(['take', 'take', 'add'] as const);
    return [
      ...this.#otherWork(),
      { do: 'stock', node: this.#member(), how, at: STOCK, amount: this.#random.between(1, 20) },
    ];
  }

  #hang(): Step[] {
    return this.#paused({ do: 'pause', node: this.#member(), ms: PAUSE_MS }, ONE_MS);
  }

  #lostNeighbours(): Step[] {
    const isIncluded = this.#random.chance(0.5);
    return this.#paused({ do: 'pause-neighbours', node: this.#member(), ms: PAUSE_MS, isIncluded }, MANY_MS);
  }

  #paused(pause: Step, withinMs: number): Step[] {
    return [pause, { do: 'noticed', withinMs }, ...this.#work(), wait(PAUSE_MS)];
  }

  #crashes(): Step[] {
    const nodes = this.#some(this.#random.pick([0.05, 0.3, 0.6]));
    return [
      ...nodes.map((node): Step => ({ do: 'crash', node, kept: 0 })),
      { do: 'noticed', withinMs: ONE_MS },
      ...this.#work(),
      { do: 'progress' },
      ...nodes.map((node): Step => ({ do: 'start', node })),
    ];
  }

  /** Two sites lose each other. One pair of members may still connect them, and all writes must then cross it. */
  #sites(): Step[] {
    const nodes = this.#some(this.#random.pick([0.05, 0.5]));
    const [from, to] = [this.#random.pick(nodes), this.#members.find((node) => !nodes.includes(node)) ?? 0];
    const bridge: Step[] = [
      { do: 'release', from, to },
      { do: 'release', from: to, to: from },
    ];
    const hasBridge = this.#random.chance(0.6);
    return [
      { do: 'partition', nodes },
      ...(hasBridge ? bridge : []),
      { do: 'noticed', withinMs: hasBridge ? LINK_MS : MANY_MS },
      ...this.#work(),
      hasBridge ? { do: 'spread', withinMs: LINK_MS } : wait(this.#random.pick([1_000, 20_000])),
      { do: 'heal' },
    ];
  }

  /** Some pairs cannot reach each other, in one direction or in both. */
  #badLinks(): Step[] {
    const holds = this.#some(0.5).flatMap((from): Step[] => {
      const to = this.#member();
      const back: Step[] = this.#random.chance(0.5) ? [{ do: 'hold', from: to, to: from }] : [];
      return [{ do: 'hold', from, to }, ...back];
    });
    return [
      ...holds,
      ...this.#work(),
      // Among a few members, the holds may leave no route.
      ...(this.#members.length < 8 ? [] : [{ do: 'spread', withinMs: 3_000 } as const]),
      { do: 'noticed', withinMs: LINK_MS },
      { do: 'heal' },
    ];
  }

  /** An idle member has about 20 messages and timers a second, so the higher costs are more than it can keep up with. */
  #overload(): Step[] {
    const nodes = this.#some(this.#random.pick([0.1, 0.5, 1]));
    const starving = nodes.map(
      (node): Step => ({ do: 'starve', node, ms: OVERLOAD_MS, costMs: this.#random.pick([10, 40, 100, 400]) }),
    );
    return [...starving, ...this.#work(), wait(OVERLOAD_MS / 2), ...this.#work(), wait(OVERLOAD_MS / 2)];
  }

  /** All stop, one after another. In the morning some start and work, and the others come later. */
  #night(): Step[] {
    const early = this.#some(this.#random.pick([0.2, 0.7]));
    const starts = (nodes: readonly number[]): Step[] =>
      nodes.flatMap((node): Step[] => [{ do: 'start', node }, wait(100)]);
    return [
      ...this.#members.flatMap((node): Step[] => [{ do: 'stop', node }, wait(this.#random.pick([0, 300]))]),
      ...this.#leaves.map((node): Step => ({ do: 'stop', node })),
      wait(NIGHT_MS),
      ...this.#leaves.map((node): Step => ({ do: 'start', node })),
      ...starts(early),
      { do: 'progress' },
      ...this.#work(),
      ...starts(this.#members.filter((node) => !early.includes(node))),
    ];
  }

  #member(): number {
    return this.#random.pick(this.#members);
  }

  /** About this share of the members: at least one, and all only for a share of 1. */
  #some(share: number): number[] {
    const [taken, spared] = [this.#member(), this.#member()];
    return this.#members.filter(
      (node) => node === taken || share === 1 || (node !== spared && this.#random.chance(share)),
    );
  }
}

const wait = (ms: number): Step => ({ do: 'wait', ms });
