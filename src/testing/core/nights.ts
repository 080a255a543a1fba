/**
 * Generates the schedules of the profile `nights`: a shop whose machines are switched off each evening.
 *
 *     morning   some members start, at different times; the tills start, and switch to the day's prefix
 *     day       all of them sell, stock, change prices and write keys that expire; a member may come late, or leave early
 *     evening   the members stop one after another, while the tills still sell
 *     night     14 hours pass, or a holiday
 *
 * All nodes are on during the first day. After that, one member may stay off for most of the schedule. A till holds what
 * that of examples/shop holds: the products, the tills' names, and the orders of one day. Each morning and each afternoon
 * has a `progress` step (progress.ts).
 */
import type { Random } from '../kit/random.ts';
import type { Operation } from './operations.ts';
import type { Profile } from './profiles.ts';
import type { Setup, Step } from './schedule.ts';

const HOUR_MS = 3_600_000;

/** A stock that allows no shortfall, and keys that only members hold. */
const TICKET = 'p-ticket';
const SESSIONS = ['k-1', 'k-2'];

const TICKET_COUNT = 60;

const ordersOf = (day: number): string => `s${day}-`;
export const heldOn = (day: number): string[] => ['p-', 't-', ordersOf(day)];

export class Nights {
  readonly #profile: Profile;
  readonly #random: Random;
  readonly #members: readonly number[];
  readonly #tills: readonly number[];
  readonly #on = new Set<number>();
  readonly #steps: Step[] = [];
  /** The stocks that allow a shortfall. */
  readonly #goods: string[] = [];
  /** The most tickets that a minority may hold: half of the first ones, one for rounding, and those that came or moved later. */
  #blockedMax = TICKET_COUNT / 2 + 1;
  #day = 0;
  #values = 0;

  constructor(profile: Profile, { members, leaves }: Setup, random: Random) {
    this.#profile = profile;
    this.#random = random;
    this.#members = Array.from({ length: members }, (_, i) => i);
    this.#tills = leaves.map((_, i) => members + i);
  }

  steps(dayCount: number): Step[] {
    const random = this.#random;
    const absent = this.#members.length > 1 && random.chance(0.7) ? random.pick(this.#members) : null;
    const returnDay = random.between(dayCount >> 1, dayCount);
    this.#install();
    for (this.#day = 0; this.#day < dayCount; this.#day++) {
      const members = this.#members.filter((member) => member !== absent || this.#day >= returnDay);
      if (this.#day > 0) this.#morning(members);
      this.#trade(members);
      this.#evening();
    }
    return this.#steps;
  }

  #install(): void {
    for (const node of [...this.#members, ...this.#tills]) this.#on.add(node);
    this.#steps.push(
      { do: 'progress' },
      { do: 'stock', node: 0, how: 'add', at: TICKET, amount: TICKET_COUNT },
      ...this.#newGoods(0),
      ...this.#tills.map((node) => this.#write(node, { op: 'set', at: `t-${node}`, value: ++this.#values })),
      { do: 'wait', ms: 2_000 },
    );
  }

  #newGoods(node: number): Step[] {
    const at = `p-goods${this.#goods.length}`;
    this.#goods.push(at);
    return [
      { do: 'stock', node, how: 'allow', at, amount: 0 },
      { do: 'stock', node, how: 'add', at, amount: 20 },
    ];
  }

  #morning(members: readonly number[]): void {
    const random = this.#random;
    const first = random.pick(members);
    const starting = [
      ...members.filter((member) => member === first || random.chance(0.35)),
      ...this.#tills.filter(() => random.chance(0.85)),
    ];
    for (const node of this.#shuffled(starting)) {
      this.#start(node);
      this.#sellOrWait();
    }
    this.#check();
  }

  #check(): void {
    this.#steps.push({ do: 'progress' }, { do: 'blocked-at-most', at: TICKET, amount: this.#blockedMax });
  }

  #start(node: number): void {
    const steps: Step[] = [{ do: 'start', node }];
    // A page that is opened asks for the day's prefixes at once. One that has slept does so a moment later.
    if (this.#tills.includes(node))
      steps.splice(this.#random.int(2), 0, { do: 'prefixes', node, prefixes: heldOn(this.#day) });
    this.#steps.push(...steps, { do: 'dial' });
    this.#on.add(node);
  }

  #trade(members: readonly number[]): void {
    const random = this.#random;
    const manager = random.pick(members);
    if (this.#on.has(manager) && random.chance(0.4)) this.#steps.push(...this.#newGoods(manager));
    for (let left = random.between(...this.#profile.steps); left > 0; left--) {
      const member = random.pick(members);
      if (!random.chance(0.04)) this.#work(random.pick([...this.#on]));
      else if (!this.#on.has(member)) this.#start(member);
      else if (this.#members.some((other) => other !== member && this.#on.has(other))) this.#stop(member);
      this.#wait();
    }
    this.#check();
  }

  #evening(): void {
    for (const node of this.#shuffled([...this.#on])) {
      this.#stop(node);
      this.#sellOrWait();
    }
    this.#steps.push({ do: 'wait', ms: (14 + 24 * this.#random.pick([0, 0, 0, 1, 20])) * HOUR_MS });
  }

  #stop(node: number): void {
    this.#on.delete(node);
    if (this.#random.chance(0.05)) this.#steps.push({ do: 'crash', node, kept: 0 });
    else if (this.#tills.includes(node)) this.#steps.push({ do: 'stop', node });
    // A hand-over ends within 3 s, but stocks.ts checks that only after a message or a timer. So the step `stop`
    // follows, in case the member still runs.
    else this.#steps.push({ do: 'hand-over', node }, { do: 'wait', ms: 3_100 }, { do: 'stop', node });
  }

  #sellOrWait(): void {
    const tills = this.#tills.filter((till) => this.#on.has(till));
    if (tills.length > 0 && this.#random.chance(0.4)) this.#sell(this.#random.pick(tills));
    this.#wait();
  }

  #work(node: number): void {
    const random = this.#random;
    const [value, amount] = [++this.#values, random.between(1, 4)];
    const product = random.pick(this.#profile.keys);
    const work = random.weighted({ sell: 10, deliver: 2, reserve: 1, price: 5, drop: 1, count: 2, session: 2 });
    if (work === 'sell') return this.#sell(node);
    const steps = {
      deliver: { do: 'stock', node, how: 'add', at: random.pick([TICKET, ...this.#goods]), amount },
      reserve: { do: 'stock', node, how: 'stand', at: TICKET, amount },
      price: this.#write(node, { op: 'set', at: product, value }),
      drop: this.#write(node, { op: 'unset', at: product }),
      count: this.#write(node, { op: 'add', at: product, amount }),
      session: this.#write(node, { op: 'set', at: random.pick(SESSIONS), value, ttlMs: amount * HOUR_MS }),
    } satisfies Record<string, Step>;
    const step = steps[work];
    if (step.do === 'stock' && step.at === TICKET) this.#blockedMax += amount;
    this.#steps.push(step);
  }

  #sell(node: number): void {
    const value = ++this.#values;
    const at = this.#random.chance(0.4) ? TICKET : this.#random.pick(this.#goods.slice(-2));
    this.#steps.push(
      { do: 'stock', node, how: at === TICKET ? 'take' : 'sell', at, amount: 1 },
      this.#write(node, { op: 'set', at: `${ordersOf(this.#day)}${value}`, value }),
    );
  }

  #write(node: number, operation: Operation): Step {
    return { do: 'write', node, ops: [operation] };
  }

  #wait(): void {
    this.#steps.push({ do: 'wait', ms: this.#random.pick(this.#profile.waits ?? [0]) });
  }

  #shuffled(nodes: readonly number[]): number[] {
    const rest = [...nodes];
    return nodes.flatMap(() => rest.splice(this.#random.int(rest.length), 1));
  }
}
