/**
 * The `Write` that every write returns, and the `Receipt` that it resolves to.
 *
 * A store accepts tens of thousands of writes per second, and a promise for each would cost more than the write itself.
 * `Write` is therefore a thenable that creates no promise until it is awaited. It then waits for the commit that it
 * shares with other writes (group-commit.ts). A write that is never awaited cannot cause an unhandled rejection: the
 * commit counts such writes, and the store reports them in its `error` event.
 *
 * src/runtime/node/quorum.ts explains what a write skips and relies on.
 */
import { Opaque } from '../../../crdts/handles/opaque.ts';
import { Clock, dotsOf } from '../../../crdts/causality/clock.ts';
import { type Actor, type Dot, formatActor } from '../../../crdts/causality/dot.ts';
import type { HearsayError } from '../../../crdts/errors/error.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Level } from '../../core/quorum/levels.ts';
import type { Commit, WaitLimit } from './group-commit.ts';
import type { Scope } from './scope.ts';

/** The result of an awaited write. */
export interface Receipt {
  /**
   * The write's dots (event ids), each as `actor:n`. Empty if the write changed nothing, such as removing an absent
   * element.
   */
  readonly dots: readonly string[];
  /** The write is on disk, to the degree set by the store's `durability` option. */
  readonly durable: true;
  /** Ids of the members that acknowledged the write as durable. Empty if the write did not wait for other members. */
  readonly acknowledged: readonly string[];
  /** Present if the write reached `w` only because members that do not hold its space were counted. */
  readonly isSloppy?: true | undefined;
  /**
   * Waits until more members have stored the write durably, and resolves with their ids. See `ReplicatedOptions`.
   *
   * Rejects with `QuorumNotReached` on timeout; the write is not undone and continues to replicate. Also rejects with
   * `QuorumImpossible` if the cluster has too few members, `InvalidOption`, `StorageClosed`, or the signal's reason.
   * On a leaf, rejects with `WriteRefused` if a member has refused the write, and with `NotPermitted` if it is withheld.
   */
  replicated(options?: ReplicatedOptions): Promise<Replication>;
}

export interface ReplicatedOptions {
  /**
   * How many members must have the write, including this node if it is a member. Default: `quorum` (more than half).
   */
  readonly copies?: Level | undefined;
  /** Maximum wait in milliseconds, at least 1. Default: 5,000. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
  readonly scope?: Scope | undefined;
  /** See `WriteOptions.sloppy`. */
  readonly sloppy?: boolean | undefined;
}

/** Which members answered a quorum request. */
export interface Replication {
  /** Ids of the members that answered. */
  readonly acknowledged: readonly string[];
  /** Ids of the remaining members, including those that are down or slow. */
  readonly missing: readonly string[];
  /** See `Receipt.isSloppy`. */
  readonly isSloppy?: true | undefined;
}

/** Waits until members have the given dots. If the dots are given as a clock, they must be this node's own. */
export type Replicate = ((dots: readonly Dot[] | Clock, options: ReplicatedOptions) => Promise<Replication>) & {
  /** Set if it also waits for other events. */
  readonly reliance?: Reliance;
};

/** The earlier events that a write relies on, because it has skipped what they had done. */
export interface Reliance {
  readonly events: Clock;
  /** Set while large removals under these prefixes have yet to add their events. */
  prefixes: readonly Path[] | undefined;
}

/** The dots of a batch that another tab applies. */
export interface BatchNames {
  readonly dots: readonly Dot[];
  readonly time: number | undefined;
  has(dot: Dot): boolean;
}

/**
 * A write that has been applied locally and is being committed. Await it to know that it is durable, or ignore it and
 * listen for the store's `error` event. It can be awaited more than once.
 */
export class Write extends Opaque implements PromiseLike<Receipt> {
  /** Undefined until the enclosing batch ends, or until a sliced removal finishes. */
  #commit: Commit | undefined;
  #dots: readonly Dot[] | Clock = [];
  /** Resolves when `#commit` is set. */
  readonly #settled: Promise<void> | undefined;
  #isAwaited = false;
  /** Internal, for a sliced removal: resolves when the removal is durably recorded and so is certain to complete. */
  noted?: (() => Promise<void>) | undefined;
  /**
   * Internal, for browsers: gets the outcome from the next store if this one failed. Rejects if the outcome is unknown.
   */
  successor?: ((error: HearsayError) => Promise<Receipt>) | undefined;
  /** Internal, for browsers. */
  names?: BatchNames | undefined;
  /** Internal: ends a wait for this write early if the storage stalls. */
  limit?: WaitLimit | undefined;
  #replicate: Replicate;
  #replication: Promise<Replication> | undefined;

  /** `settled` is given for a write that joins a commit in a later turn. */
  constructor(replicate: Replicate, settled?: Promise<void>) {
    super();
    this.#replicate = replicate;
    this.#settled = settled;
  }

  /** Internal: attaches the write and its dots to `commit`. Call once. */
  settle(commit: Commit, dots: readonly Dot[] | Clock, replicate = this.#replicate): this {
    this.#replicate = replicate;
    commit.count('write');
    this.#commit = commit;
    this.#dots = dots;
    return this;
  }

  /** Internal: replaces the function that the receipt's `replicated` calls. */
  replicatingBy(replicate: Replicate): this {
    this.#replicate = replicate;
    return this;
  }

  /** Internal: makes the write also wait for `replication`. The receipt reports the last one that was added. */
  waitingFor(replication: Promise<Replication>): this {
    const before = this.#replication;
    this.#replication = before === undefined ? replication : before.then(() => replication);
    // The write may never be awaited, and a missed quorum must not become an unhandled rejection.
    for (const promise of [replication, this.#replication]) promise.catch(() => {});
    return this;
  }

  /** Internal: the write's dots. */
  get dots(): readonly Dot[] {
    return this.#dots instanceof Clock ? [...dotsOf(this.#dots)] : this.#dots;
  }

  /** Internal, for browsers. */
  get reliance(): Reliance | undefined {
    return this.#replicate.reliance;
  }

  /** Internal: the dots under which reads show the write now. In a tab, they can change until the write is durable. */
  get currentDots(): readonly Dot[] {
    return this.names?.dots ?? this.dots;
  }

  /** Internal: the timestamp of the write's values, once another tab has applied it. */
  get currentTime(): number | undefined {
    return this.names?.time;
  }

  /** Internal: whether reads show, or have shown, an event of this write under that dot. */
  hasMade(dot: Dot): boolean {
    const dots = this.#dots;
    if (this.names?.has(dot)) return true;
    if (dots instanceof Clock) return dots.has(dot.actor, dot.n);
    // The dots of a batch are consecutive.
    const own = dots[dot.n - (dots[0]?.n ?? 0)];
    return own?.actor === dot.actor && own.n === dot.n;
  }

  /**
   * Rejects with `StorageFailed` or `StorageFull` if it cannot be stored. Check `facts.isRetrying` before you repeat it:
   * - If that is set, the write is kept, and is stored once the storage works again. Await it again. A repeat would count twice.
   * - Otherwise it is lost, and no peer has it.
   *
   * With `w`, also rejects like `Receipt.replicated`.
   */
  // oxlint-disable-next-line unicorn/no-thenable -- being awaited is what it is for
  then<Kept = Receipt, Lost = never>(
    onDurable?: ((receipt: Receipt) => Kept | PromiseLike<Kept>) | null,
    onFailed?: ((error: HearsayError) => Lost | PromiseLike<Lost>) | null,
  ): Promise<Kept | Lost> {
    if (this.limit === undefined) return this.#then(onDurable, onFailed);
    const waitsOnlyForCommit = this.#replication === undefined && this.successor === undefined;
    if (waitsOnlyForCommit && this.#commit !== undefined)
      return this.#then(onDurable, onFailed, this.#commit.limitedBy(this.limit));
    return this.limit(this.#then()).then(onDurable, onFailed);
  }

  #then<Kept = Receipt, Lost = never>(
    onDurable?: ((receipt: Receipt) => Kept | PromiseLike<Kept>) | null,
    onFailed?: ((error: HearsayError) => Lost | PromiseLike<Lost>) | null,
    limitedCommit?: Promise<void>,
  ): Promise<Kept | Lost> {
    // A batch ends in the turn in which it began.
    if (this.#commit === undefined)
      return (this.#settled ?? Promise.resolve()).then(() => this.#then(onDurable, onFailed));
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
      if (replication?.isSloppy) Object.assign(receipt, { isSloppy: true });
      return onDurable ? onDurable(receipt) : (receipt as unknown as Kept);
    };
    const promise = limitedCommit ?? this.#commit.promise;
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

/** A large removal can have a million dots, so their strings are built on first access. */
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

/** Returns the last `count` dots, in order. */
function latestOf(events: Clock, count: number): Dot[] {
  const runs: { readonly actor: Actor; readonly from: number; readonly to: number }[] = [];
  events.forEach((actor, from, to) => runs.push({ actor, from, to }));
  const latest: Dot[] = [];
  for (const { actor, from, to } of runs.toReversed())
    for (let n = to; n >= from && latest.length < count; n--) latest.push({ actor, n });
  return latest.toReversed();
}

/** All dots of one run share an actor, so its text is cached. */
let lastActor: Actor | undefined;
let lastActorText = '';

function dotText({ actor, n }: Dot): string {
  if (actor !== lastActor) {
    lastActor = actor;
    lastActorText = `${formatActor(actor)}:`;
  }
  return lastActorText + n;
}
