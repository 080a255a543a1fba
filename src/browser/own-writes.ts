/**
 * What a tab writes while it leads: its own store does it at once. Another tab may take that store at any moment, so each write is
 * kept in mind until it is durable. What is not by then is ordered from whoever leads next, and who awaits it notices nothing.
 *
 *     write ─▶ the store here ─▶ durable, with the mark that it is done: forgotten
 *                    └─ the store is taken ─▶ an order with the same number (following.ts)
 *
 * Always true: no write is refused because another tab leads, and none is done twice.
 */
import type { Dot } from '../../crdts/dot.ts';
import type { Edit } from '../../crdts/engine.ts';
import type { HearsayError } from '../../crdts/error.ts';
import { removalsUnder } from '../../crdts/handles.ts';
import type { Lists } from '../../crdts/list-counts.ts';
import type { Path } from '../../crdts/path.ts';
import type { Entry } from '../../crdts/record.ts';
import { checkHandleOptions } from '../node/checks.ts';
import { Commit } from '../node/group-commit.ts';
import { type Receipt, Write } from '../node/write.ts';
import type { Demand, WritingHost } from '../store/store-host.ts';
import { intentOf } from './intent.ts';
import { isOfRole, type Order } from './tabs.ts';
import { positions } from '../store/positions.ts';

/** A write that may have to be done elsewhere. */
export interface Kept {
  readonly number: number;
  readonly what: readonly Edit[] | { readonly removeUnder: Path };
  readonly demand: Demand;
}

/** As another tab is told to do it, without waiting for other nodes. */
export const orderOf = ({ number, what, demand: { operationId } }: Kept): Order => ({
  number,
  what: 'removeUnder' in what ? what : what.map(intentOf),
  w: undefined,
  timeoutMs: undefined,
  operationId,
});

/** Whoever has another tab do what was not done here. */
export interface Successor {
  /** In their order. Each gets a write that stands for it. */
  adopt(kept: readonly Kept[]): ReadonlyMap<Kept, Write>;
  /** For a write that is durable, when what it asked for beyond that is not known yet. */
  standIn(dots: readonly Dot[], demand: Demand): Write;
}

export class OwnWrites implements WritingHost {
  readonly #host: WritingHost;
  readonly #demand: Demand;
  readonly #nextNumber: () => number;
  /** The oldest first. */
  #kept: Kept[] = [];
  /** Frames on their way to the disk, each with the last write that it has. */
  readonly #underWay: { readonly frame: number; readonly number: number }[] = [];
  #composing: { readonly edits: Edit[]; write: Write | undefined } | null = null;
  #end: (successor: ((kept: Kept, write: Write) => Write) | null) => void = () => {};
  /** null: the tab is closed, and nobody does what is left. */
  readonly #successor = new Promise<((kept: Kept, write: Write) => Write) | null>((resolve) => (this.#end = resolve));

  /** `demand`: of writes that come with none of their own, as the host knows it, too. */
  constructor(host: WritingHost, demand: Demand, nextNumber: () => number) {
    this.#demand = demand;
    this.#host = host;
    this.#nextNumber = nextNumber;
  }

  entries(path: Path): readonly Entry[] {
    return this.#host.entries(path);
  }

  scan(start: Path, end: Path, reverse?: boolean): Iterable<readonly [Path, readonly Entry[]]> {
    return this.#host.scan(start, end, reverse);
  }

  get lists(): Lists | undefined {
    return this.#host.lists;
  }

  nowMs(): number {
    return Date.now();
  }

  readonly check = checkHandleOptions;
  readonly positions = positions;

  // ---------------------------------------------------------------- writing

  write(edits: readonly Edit[], demand?: Demand): Write {
    const composing = this.#composing;
    if (composing === null) return this.#keep(edits, demand, () => this.#host.write(edits, demand));
    composing.edits.push(...edits);
    return (composing.write = this.#host.write(edits, demand));
  }

  removeUnder(prefix: Path, demand?: Demand): Write {
    if (this.#composing !== null) return this.write(removalsUnder(this, prefix), demand);
    return this.#keep({ removeUnder: prefix }, demand, () => this.#host.removeUnder(prefix, demand));
  }

  batch(compose: () => unknown, demand?: Demand): Write {
    if (this.#composing !== null) return this.#host.batch(compose, demand);
    const composing = { edits: [], write: undefined };
    this.#composing = composing;
    try {
      const carryOut = (): Write => this.#host.batch(compose, demand);
      return this.#keep(composing.edits, demand, carryOut, () => composing.write);
    } finally {
      this.#composing = null;
    }
  }

  /** `begun`: what a batch has given out before it was refused. */
  #keep(
    what: Kept['what'],
    demand: Demand = this.#demand,
    carryOut: () => Write,
    begun?: () => Write | undefined,
  ): Write {
    const kept: Kept = { number: this.#nextNumber(), what, demand };
    // First: what is written may leave for the disk at once.
    this.#kept.push(kept);
    let write: Write;
    try {
      write = carryOut();
    } catch (error) {
      if (!isOfRole(error)) {
        this.#kept.pop();
        throw error;
      }
      // The store was taken, and this tab is about to follow.
      write = begun?.() ?? refused(error);
    }
    write.successor = (error) => this.#inherited(kept, write, error);
    return write;
  }

  async #inherited(kept: Kept, write: Write, error: HearsayError): Promise<Receipt> {
    const successorOf = isOfRole(error) ? await this.#successor : null;
    if (successorOf === null) throw error;
    return successorOf(kept, write);
  }

  // ---------------------------------------------------------------- what becomes of them

  /** The last write that goes with this frame; undefined: none does that is not in an earlier one. */
  committing(frame: number): number | undefined {
    const number = this.#kept.at(-1)?.number;
    if (number === undefined || number === this.#underWay.at(-1)?.number) return undefined;
    this.#underWay.push({ frame, number });
    return number;
  }

  /** This frame is durable, and all before it. */
  durable(frame: number): void {
    let done = 0;
    while ((this.#underWay[0]?.frame ?? Number.POSITIVE_INFINITY) <= frame) done = this.#underWay.shift()?.number ?? 0;
    const next = this.#kept.findIndex(({ number }) => number > done);
    this.#kept.splice(0, next < 0 ? this.#kept.length : next);
  }

  /** The writes that are not durable yet, oldest first. */
  get kept(): readonly Kept[] {
    return this.#kept;
  }

  /** The disk has refused what is not durable: nobody is to do it. */
  giveUp(): void {
    this.#kept = [];
  }

  /** Another tab leads: what is not durable is done there. */
  handOn(successor: Successor): void {
    const adopted = successor.adopt(this.#kept.splice(0));
    this.#end((kept, write) => adopted.get(kept) ?? successor.standIn(write.dots, kept.demand));
  }

  /** The tab is closed. */
  end(): void {
    this.#end(null);
  }
}

function refused(error: HearsayError): Write {
  const never = new Commit();
  never.fail(error);
  return new Write(() => Promise.reject(error)).settle(never, []);
}
