/**
 * Chooses the actions of one run of `testConvergence`.
 *
 * With equal weights, one action always dominates: deliveries of 5 outrun sales of 1, so no run sells the last item.
 * Each run therefore draws its own weights, and leaves some actions out.
 *
 * Source: Groce et al., *Swarm testing* (2012). Quotas and bursts are our additions. The invariant sees only the end of
 * a run, so one late delivery hides that the shop was oversold. With a quota, an action runs a few times and then stops.
 */
import type { Random } from '../kit/random.ts';

const WEIGHTS = [1, 1, 4];
/** How often an action runs at most, if it has a quota. */
const QUOTAS = [0, 1, 1, 2, 3];
const QUOTA_CHANCE = 0.6;
/** How often an action may be repeated in a row on one replica. */
const BURSTS_MAX = [1, 1, 4];

interface Plan {
  readonly weight: number;
  readonly burstMax: number;
  left: number;
}

export class Swarm {
  readonly #random: Random;
  readonly #plans = new Map<string, Plan>();

  /** `names` must not be empty. */
  constructor(random: Random, names: readonly string[]) {
    this.#random = random;
    // One action has no quota, so that the run writes until its end.
    const steady = random.pick(names);
    for (const name of names) {
      const left = name !== steady && random.chance(QUOTA_CHANCE) ? random.pick(QUOTAS) : Infinity;
      this.#plans.set(name, { weight: random.pick(WEIGHTS), burstMax: random.pick(BURSTS_MAX), left });
    }
  }

  /** Returns the actions that one replica performs next. */
  next(): string[] {
    const weights = Array.from(this.#plans, ([name, { weight, left }]) => [name, left > 0 ? weight : 0] as const);
    const name = this.#random.weighted(Object.fromEntries(weights));
    const plan = this.#plans.get(name) as Plan;
    const count = Math.min(plan.left, this.#random.between(1, plan.burstMax));
    plan.left -= count;
    return Array.from({ length: count }, () => name);
  }
}
