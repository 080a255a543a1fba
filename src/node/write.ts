/**
 * What a write returns, and what it resolves to.
 *
 * A store takes tens of thousands of writes a second, and a promise for each, asked for or not, would cost more than the
 * write. So a `Write` is a thenable that makes nothing before it is awaited: then it waits for the commit that it shares with
 * others (group-commit.ts). A write that nobody awaits cannot become an unhandled rejection: the commit counts those, and the
 * store raises its `error` event for them.
 */
import { Clock, dotsOf } from '../../crdts/clock.ts';
import { type Actor, type Dot, formatActor } from '../../crdts/dot.ts';
import type { HearsayError } from '../../crdts/error.ts';
import type { Level } from '../quorum/levels.ts';
import type { Commit } from './group-commit.ts';
import type { Scope } from './scope.ts';

/** What an awaited write resolves to. */
export interface Receipt {
  /** The names of its events, `actor:n` each; none when there was nothing to do (removing what is not there). */
  readonly dots: readonly string[];
  /** It is on disk, as the store's `durability` says. */
  readonly durable: true;
  /** Ids of the members that were waited for and have it on disk too; none where nobody was. */
  readonly acknowledged: readonly string[];
  /**
   * Waits until more members have it, durable: see `ReplicatedOptions`. Resolves with who they are. Rejects with
   * `QuorumNotReached` when the time is over (the write stays, and spreads as always), `QuorumImpossible` when there are
   * too few members, `InvalidOption`, `StorageClosed`, and the signal's reason.
   */
  replicated(options?: ReplicatedOptions): Promise<Replication>;
}

export interface ReplicatedOptions {
  /** How many members, this one included when it is one. Default `quorum`: more than half of them. */
  readonly copies?: Level | undefined;
  /** ms to wait at most, 1 or more; default 5,000. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
  readonly scope?: Scope | undefined;
}

/** Who answered. */
export interface Replication {
  /** Ids of members. */
  readonly acknowledged: readonly string[];
  /** Of the other members, those that are down or slow among them. */
  readonly missing: readonly string[];
}

/** For those who make writes: waits for members to have some dots; as a clock, of this node. */
export type Replicate = (dots: readonly Dot[] | Clock, options: ReplicatedOptions) => Promise<Replication>;

/**
 * A write, done here and on its way to the disk. Await it to know that it is durable; or do not, and listen to the store's
 * `error` event. Awaiting it twice is fine.
 */
export class Write implements PromiseLike<Receipt> {
  /** Absent for what is written inside a batch, until the batch has ended, and for what goes on for longer. */
  #commit: Commit | undefined;
  #dots: readonly Dot[] | Clock = [];
  /** Resolves once it has one. */
  readonly #settled: Promise<void> | undefined;
  #isAwaited = false;
  /** Of what goes on for longer: resolves once it is as durable as any other write, and so goes on whatever happens. */
  noted?: (() => Promise<void>) | undefined;
  /** Of a page: who tells what became of it, when this store could not. Rejects with the error when nobody can. */
  successor?: ((error: HearsayError) => Promise<Receipt>) | undefined;
  readonly #replicate: Replicate;
  #replication: Promise<Replication> | undefined;

  /** `settled`: of one that is settled in a later turn. */
  constructor(replicate: Replicate, settled?: Promise<void>) {
    this.#replicate = replicate;
    this.#settled = settled;
  }

  /** For those who make writes: from now on it is part of `commit`, as these events. Once. */
  settle(commit: Commit, dots: readonly Dot[] | Clock): this {
    commit.count('write');
    this.#commit = commit;
    this.#dots = dots;
    return this;
  }

  /** For those who make writes: whoever awaits it waits for `replication` as well, and is told of the last one. */
  waitingFor(replication: Promise<Replication>): this {
    const before = this.#replication;
    this.#replication = before === undefined ? replication : before.then(() => replication);
    // Nobody may be waiting: then it is only not known to be where it was to be.
    for (const promise of [replication, this.#replication]) promise.catch(() => {});
    return this;
  }

  /** For those who make writes: its events. */
  get dots(): readonly Dot[] {
    return this.#dots instanceof Clock ? [...dotsOf(this.#dots)] : this.#dots;
  }

  /**
   * Rejects with `StorageFailed` or `StorageFull` when the disk did not take it: it is lost then, here and everywhere. With a
   * `w`, also as `Receipt.replicated` does: then it is here, and spreads.
   */
  // oxlint-disable-next-line unicorn/no-thenable -- being awaited is what it is for
  then<Kept = Receipt, Lost = never>(
    onDurable?: ((receipt: Receipt) => Kept | PromiseLike<Kept>) | null,
    onFailed?: ((error: HearsayError) => Lost | PromiseLike<Lost>) | null,
  ): Promise<Kept | Lost> {
    // A batch ends in the turn it began in.
    if (this.#commit === undefined)
      return (this.#settled ?? Promise.resolve()).then(() => this.then(onDurable, onFailed));
    if (!this.#isAwaited) {
      this.#isAwaited = true;
      this.#commit.count('awaited');
    }
    const receive = (replication: Replication | void): Kept | PromiseLike<Kept> => {
      const acknowledged = replication?.acknowledged ?? NOBODY;
      const receipt =
        this.#dots instanceof Clock
          ? receiptOfMany(this.#dots, this.#replicate, acknowledged)
          : new WriteReceipt(this.#dots, this.#replicate, acknowledged);
      return onDurable ? onDurable(receipt) : (receipt as unknown as Kept);
    };
    const { promise } = this.#commit;
    const { successor } = this;
    const fail =
      successor === undefined ? onFailed : (error: HearsayError) => successor(error).then(onDurable, onFailed);
    const replication = this.#replication;
    if (replication === undefined) return promise.then(receive, fail);
    return promise.then(() => replication).then(receive, fail) as Promise<Kept | Lost>;
  }

  catch<Lost = never>(onFailed?: ((error: HearsayError) => Lost | PromiseLike<Lost>) | null): Promise<Receipt | Lost> {
    return this.then(null, onFailed);
  }

  finally(onSettled?: (() => void) | null): Promise<Receipt> {
    return this.then().finally(onSettled);
  }
}

const NOBODY: readonly string[] = [];

class WriteReceipt implements Receipt {
  readonly dots: readonly string[];
  readonly durable = true;
  readonly acknowledged: readonly string[];
  readonly #named: readonly Dot[];
  readonly #replicate: Replicate;

  constructor(dots: readonly Dot[], replicate: Replicate, acknowledged: readonly string[]) {
    this.dots = dots.map(dotText);
    this.acknowledged = acknowledged;
    this.#named = dots;
    this.#replicate = replicate;
  }

  replicated(options: ReplicatedOptions = {}): Promise<Replication> {
    return this.#replicate(this.#named, options);
  }
}

/** Of a million events the names are made when somebody looks at them. */
function receiptOfMany(
  events: Clock,
  replicate: Replicate,
  acknowledged: readonly string[],
): Receipt & { latest(count: number): readonly string[] } {
  let dots: readonly string[] | undefined;
  return {
    get dots() {
      return (dots ??= Array.from(dotsOf(events), dotText));
    },
    latest: (count) => latestOf(events, count).map(dotText),
    durable: true,
    acknowledged,
    replicated: (options = {}) => replicate(events, options),
  };
}

/** The last so many, in their order. */
function latestOf(events: Clock, count: number): Dot[] {
  const runs: { readonly actor: Actor; readonly from: number; readonly to: number }[] = [];
  events.forEach((actor, from, to) => runs.push({ actor, from, to }));
  const latest: Dot[] = [];
  for (const { actor, from, to } of runs.toReversed())
    for (let n = to; n >= from && latest.length < count; n--) latest.push({ actor, n });
  return latest.toReversed();
}

/** The texts of one run's dots differ in their numbers alone. */
let lastActor: Actor | undefined;
let lastActorText = '';

function dotText({ actor, n }: Dot): string {
  if (actor !== lastActor) {
    lastActor = actor;
    lastActorText = `${formatActor(actor)}:`;
  }
  return lastActorText + n;
}
