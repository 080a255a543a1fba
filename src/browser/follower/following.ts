/**
 * A follower tab: one that does not have the store open itself. It sends its writes to the leader tab. It reads from a
 * copy of the store (mirror.ts), with its own pending writes laid on top. So reads are synchronous, as in the leader,
 * and show a write immediately.
 *
 *     write ─▶ pending, visible here ─▶ leader ─▶ durable, in the mirror with its progress mark ─▶ no longer pending
 *                                         └─ replies ─▶ the write resolves
 *
 * When the leader changes, the tab resends all unanswered writes and calls. No write is applied twice, because the
 * store keeps a *progress mark* for each tab: the number of its last applied write (orders.ts). If the new leader is
 * this tab itself, the tab resends in the same way, and keeps reading from the copy until everything is answered. This
 * class is then idle until another tab leads.
 *
 * A pending write has provisional dots (provisional.ts), and replaces only what this tab had shown (shown.ts).
 *
 * Invariant: reads show a state that was durable at some moment, plus this tab's own writes in order.
 */
import type { Dot } from '../../../crdts/causality/dot.ts';
import type { Edit, Engine } from '../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { removalOf } from '../../../crdts/handles/handles.ts';
import type { Lists } from '../../../crdts/lists/list-counts.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import { soon } from '../../platform/system/timers.ts';
import { check, checkHandleOptions } from '../../platform/system/checks.ts';
import { Commit, DURABLE } from '../../runtime/node/group-commit.ts';
import { PENDING_BYTES_MAX } from '../../runtime/node/limits.ts';
import { type Replicate, Write } from '../../runtime/node/write.ts';
import { requiredCount } from '../../core/quorum/levels.ts';
import { Draft, type DraftBase } from '../../api/store/space/draft.ts';
import { Drafting } from '../../api/store/space/drafting.ts';
import type { SpaceContext } from '../../api/store/space/context.ts';
import type { Demand, WritingHost } from '../../api/store/space/store-host.ts';
import { renamed, runsOf, type UndoLineage } from '../../api/store/space/undo-lineage.ts';
import { batchNumberOf, isProvisional, provisionalDot } from '../../api/store/space/provisional.ts';
import { editOf, intentOf, withReplaced } from '../orders/intent.ts';
import { renaming, withKept } from '../leader/kept-orders.ts';
import { OrderNames } from '../orders/order-names.ts';
import { dotsOfRuns, earlierOf, OrderResults } from '../orders/order-results.ts';
import { LISTED_REMOVALS_MAX, shownAt, shownUnder, ShownValues } from '../orders/shown.ts';
import type { Successor, Kept } from '../leader/own-writes.ts';
import type { Marks } from '../../platform/storage/indexeddb/rolling-log.ts';
import {
  type Done,
  type Earlier,
  errorOf,
  type FromLeader,
  type Order,
  questionTypeOf,
  type ToLeader,
} from '../tabs/tabs.ts';
import { positions } from '../../api/store/space/positions.ts';

const WITHOUT_LIMITS = { operations: Number.POSITIVE_INFINITY, bytes: Number.POSITIVE_INFINITY };

interface Pending {
  readonly write: Write;
  readonly order: Order;
  readonly edits: readonly Edit[];
  readonly bytes: number;
  /** The dots that the write had while this tab was the leader. */
  readonly formerDots: readonly Dot[];
  readonly done: (done: Done) => void;
  /** Called if the leader has stored the order's note. */
  noted?: () => void;
}

interface Asked {
  readonly method: string;
  readonly values: readonly unknown[];
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: Error) => void;
}

/** The data that reads use: the mirror or, until that has loaded, the store that this tab had as leader. */
export interface Source {
  entries(path: Path): readonly Entry[];
  scan(start: Path, end: Path, reverse: boolean): Iterable<readonly [Path, readonly Entry[]]>;
  readonly lists?: Lists | undefined;
  readonly marks?: Pick<Marks, 'get'>;
  /** Set for the mirror. */
  readonly engine?: Engine;
}

/** The source before there is a mirror. */
export const NOTHING: Source = { entries: () => [], scan: () => [] };

export class Following implements WritingHost, Successor {
  readonly #tab: string;
  #source: Source = NOTHING;
  readonly #send: (message: ToLeader) => void;
  readonly #demand: Demand;
  readonly #context: SpaceContext;
  /** The unanswered writes, by number, in order. */
  #pending = new Map<number, Pending>();
  readonly #numbers = new WeakMap<Write, number>();
  readonly #asked = new Map<number, Asked>();
  #outbox: Order[] = [];
  /** While true, nothing is sent, because writes that this tab made as leader may have to go first. */
  #isHeld = false;
  #lastNumber = 0;
  #lastId = 0;
  #pendingBytes = 0;
  /** The pending writes layered over the mirror. Built on first read. */
  #overlay: Draft | null = null;
  /** Those in the mirror. Loaded on first use. */
  #loadedResults: OrderResults | undefined;
  /** Set while reads still show the former dots of adopted writes. */
  #rename: ((order: Order) => Order) | undefined;
  readonly #drafting: Drafting;
  #batch: Write | null = null;
  #end: HearsayError | undefined;
  /** As last reported by the leader. */
  memberCount: number | null = null;

  /** `demand` is the default for writes that specify none. */
  constructor(tab: string, demand: Demand, context: SpaceContext, send: (message: ToLeader) => void) {
    this.#context = context;
    this.#demand = demand;
    this.#tab = tab;
    this.#send = send;
    this.#drafting = new Drafting({
      entries: (path) => this.#seen.entries(path),
      scan: (start, end, reverse) => this.#seen.scan(start, end, reverse),
      nextDot: () => this.#nextDot(),
      lists: () => this.#seen.lists,
    });
  }

  #nextDot(): Dot {
    return provisionalDot(this.#tab, this.#lastNumber + 1);
  }

  get #base(): DraftBase {
    const source = this.#source;
    return {
      entries: (path) => source.entries(path),
      scan: (start, end, reverse) => source.scan(start, end, reverse),
      nextDot: () => this.#nextDot(),
      lists: () => source.lists,
    };
  }

  // ---------------------------------------------------------------- reading

  /** The mirror with the pending writes applied on top. */
  get #seen(): Draft {
    if (this.#overlay !== null) return this.#overlay;
    const overlay = new Draft(this.#base, WITHOUT_LIMITS);
    const mark = this.#mark;
    for (const pending of this.#pending.values()) {
      const isInSource =
        this.#source.engine === undefined ? pending.formerDots.length > 0 : pending.order.number <= mark;
      if (!isInSource) overlay.add(this.#asInLeader(pending), provisionalDot(this.#tab, pending.order.number));
    }
    return (this.#overlay = overlay);
  }

  /** Returns the edits as the leader will apply them, because the mirror may have changed since they were made. */
  #asInLeader({ order: { what, shown, since = 0 }, edits }: Pending): readonly Edit[] {
    const results = this.#results;
    if (shown === undefined || results === undefined) return edits;
    const values = new ShownValues(shown, since, results, this.#source.engine as Engine);
    const finalOf = (dot: Dot): Dot | undefined => (isProvisional(dot) ? results.finalOf(dot) : undefined);
    return edits.map((edit, index) => {
      const intent = edit.replaces === undefined || 'removeUnder' in what ? undefined : what[index];
      return intent === undefined ? values.confine(edit) : editOf(withReplaced(intent, finalOf));
    });
  }

  /** The number of this tab's last order that the mirror includes. */
  get #mark(): number {
    return this.#source.marks?.get(this.#tab) ?? 0;
  }

  get #results(): OrderResults | undefined {
    const { engine } = this.#source;
    return (this.#loadedResults ??= engine && new OrderResults(engine.store, this.#tab, () => this.#mark));
  }

  /** Returns an order's dots if the mirror has them. */
  #dotsOf(number: number, formerDots: readonly Dot[]): readonly Dot[] | undefined {
    if (number > this.#mark) return undefined;
    const runs = this.#results?.of(number)?.runs;
    if (runs !== undefined) return dotsOfRuns(runs);
    // This tab's last commit as leader may have succeeded after all.
    const [first] = formerDots;
    return first && this.#source.engine?.clock.has(first.actor, first.n) ? formerDots : undefined;
  }

  /** Called when the source's contents have changed, or to replace the source. */
  changed(source = this.#source): void {
    this.#source = source;
    this.#loadedResults = this.#rename = undefined;
    this.#uncover();
    // Reads leave out an order from now on if the mirror has its result. The answer may take until the next leader.
    for (const pending of this.#pending.values()) {
      const { number } = pending.order;
      if (number > this.#mark) break;
      this.#withdraw(pending, this.#results?.of(number)?.error !== undefined);
    }
  }

  /** Tells live values of an order that may have changed nothing. An operation id may turn out to be a repeat. */
  #withdraw({ order, edits }: Pending, isRejected: boolean): void {
    if (isRejected || order.operationId) this.#context.observer?.withdrawn?.(edits);
  }

  /** Discards the overlay, so that the next read rebuilds it. */
  #uncover(): void {
    this.#overlay?.end();
    this.#overlay = null;
  }

  entries(path: Path): readonly Entry[] {
    return this.#drafting.draft?.entries(path) ?? this.#seen.entries(path);
  }

  scan(start: Path, end: Path, reverse = false): Iterable<readonly [Path, readonly Entry[]]> {
    return (this.#drafting.draft ?? this.#seen).scan(start, end, reverse);
  }

  readonly revision = undefined;

  pendingWriteOf(dot: Dot): Write | undefined {
    return isProvisional(dot) ? this.#pending.get(batchNumberOf(dot))?.write : undefined;
  }

  get skipped(): SpaceContext['skipped'] {
    return this.#context.skipped;
  }

  get unapplied(): readonly Edit[] {
    return this.#seen.edits;
  }

  get lists(): Lists | undefined {
    return (this.#drafting.draft ?? this.#seen).lists;
  }

  nowMs(): number {
    return Date.now();
  }

  readonly check = checkHandleOptions;
  readonly positions = positions;

  // ---------------------------------------------------------------- writing

  write(edits: readonly Edit[], demand: Demand = this.#demand): Write {
    if (this.#batch === null) return this.#order(edits, edits.map(intentOf), demand);
    this.#drafting.add(edits);
    return this.#batch;
  }

  removeUnder(prefix: Path, demand: Demand = this.#demand): Write {
    const edits = this.#context.skipped.removalsUnder(this, prefix);
    const isListed = this.#batch !== null || edits.length <= LISTED_REMOVALS_MAX;
    return isListed ? this.write(edits, demand) : this.#order(edits, { removeUnder: prefix }, demand);
  }

  batch(compose: () => unknown, demand: Demand = this.#demand): Write {
    if (this.#batch !== null) {
      this.#drafting.compose(compose);
      return this.#batch;
    }
    let settle = (): void => {};
    const write = new Write(this.#replicate, new Promise((resolve) => (settle = resolve)));
    this.#batch = write;
    try {
      const edits = this.#drafting.compose(compose);
      this.#batch = null;
      return this.#order(edits, edits.map(intentOf), demand, write, settle);
    } catch (error) {
      this.#context.skipped.clear();
      fail(write, error as HearsayError);
      settle();
      throw error;
    } finally {
      this.#batch = null;
    }
  }

  #order(edits: readonly Edit[], what: Order['what'], demand: Demand, existing?: Write, settled?: () => void): Write {
    if (this.#end !== undefined) throw this.#end;
    const { w, timeoutMs, operationId, reliesOn, signal } = this.#context.skipped.takeInto(demand);
    signal?.throwIfAborted();
    if (w !== undefined) requiredCount(w, this.memberCount, 'w');
    if (this.#pendingBytes > PENDING_BYTES_MAX) {
      const text = `${this.#pendingBytes} bytes of writes are not durable yet. Await some before writing more.`;
      throw new HearsayError('Overloaded', text, { pendingBytes: this.#pendingBytes, limit: PENDING_BYTES_MAX });
    }
    const seen = this.#isRepeated(demand) ? [] : edits;
    const engine = this.#source.engine ?? this.#context.observed?.engine;
    const shown = engine && ('removeUnder' in what ? shownUnder(engine, what.removeUnder) : shownAt(engine, edits));
    const number = this.nextNumber();
    const oldest = this.#pending.keys().next().value ?? number;
    const since = Math.max(oldest, this.#mark + 1);
    const made: Order = { number, what, w, timeoutMs, operationId, reliesOn, oldest, shown, since };
    const order = this.#rename?.(made) ?? made;
    const write = this.#take(order, seen, signal, undefined, existing, settled);
    this.#overlay?.add(seen, provisionalDot(this.#tab, number));
    if (this.#outbox.length === 0) soon(() => this.sendOutbox());
    this.#outbox.push(order);
    return write;
  }

  /** Returns true if a pending write has the same operation id. Such an operation is applied only once. */
  #isRepeated({ operationId }: Demand): boolean {
    if (operationId === undefined) return false;
    for (const { order } of this.#pending.values()) if (order.operationId === operationId) return true;
    return false;
  }

  /** Numbers this tab's writes, whichever tab applies them. The numbers strictly increase. */
  readonly nextNumber = (): number => ++this.#lastNumber;

  #take(
    order: Order,
    edits: readonly Edit[],
    signal: AbortSignal | undefined,
    former: Write | undefined,
    existing?: Write,
    settled?: () => void,
  ): Write {
    const { number, what, w } = order;
    const [formerDots, formerEarlier] = [former?.dots ?? [], former && earlierOf([former])];
    let settle = settled ?? ((): void => {});
    const write = existing ?? new Write(this.#replicate, new Promise((resolve) => (settle = resolve)));
    const names = new OrderNames(this.#tab, number, edits.length, {
      dots: () => this.#dotsOf(number, formerDots),
      time: () => this.#results?.of(number)?.time,
    });
    write.names = names;
    const bytes = sizeOf(what);
    this.#pendingBytes += bytes;
    let isOver = false;
    const over = (notify: () => void): void => {
      if (isOver) return;
      isOver = true;
      notify();
      settle();
    };
    const done = (answer: Done): void => {
      this.#pendingBytes -= bytes;
      signal?.removeEventListener('abort', leave);
      names.settle('dots' in answer ? answer.dots : undefined);
      over(() => {
        if ('isRepeated' in answer) {
          this.#settleDurable(write, this.#dotsOf(number, formerDots), { ...order, signal }, formerEarlier);
          return;
        }
        if ('dots' in answer) write.replicatingBy(this.#replicateWith(answer.earlier));
        settleBy(write, answer, w !== undefined);
      });
    };
    // On abort, stop waiting for replication. The write itself continues.
    const leave = (): void => over(() => void write.settle(DURABLE, []).waitingFor(Promise.reject(signal?.reason)));
    if (w !== undefined) signal?.addEventListener('abort', leave);
    this.#pending.set(number, { write, order, edits, bytes, formerDots, done });
    this.#numbers.set(write, number);
    return write;
  }

  /** Adds the note to the order of its write, which is still in the outbox. Does nothing for a write as leader. */
  attachUndoNote(note: UndoLineage<Write>, stored: () => void): void {
    const pendingOf = (write: Write): Pending | undefined => this.#pending.get(this.#numbers.get(write) ?? 0);
    const pending = pendingOf(note.runs);
    if (pending === undefined) return;
    pending.order.note = renamed(note, (write) => pendingOf(write)?.order.number ?? runsOf(write));
    pending.noted = stored;
  }

  /** Sends the writes of this event loop turn without waiting for the turn to end. */
  sendOutbox(): void {
    if (this.#isHeld) return;
    const orders = this.#outbox;
    this.#outbox = [];
    if (orders.length > 0) this.#send({ tab: this.#tab, type: 'orders', orders });
  }

  /** The unanswered writes, oldest first. */
  get orders(): Order[] {
    return Array.from(this.#pending.values(), ({ order }) => order);
  }

  get isBusy(): boolean {
    return this.#pending.size > 0 || this.#isHeld;
  }

  /** Resolves once every write made here is durable or rejected. */
  async flush(): Promise<void> {
    while (this.isBusy) await new Promise<void>((resolve) => this.#flushWaiters.push(resolve));
  }

  readonly #flushWaiters: (() => void)[] = [];

  // ---------------------------------------------------------------- writes made while this tab was the leader

  /** Holds back new writes until `release`. Writes adopted in the meantime are sent before them. */
  hold(): void {
    this.#isHeld = true;
  }

  adopt(kept: readonly Kept[]): ReadonlyMap<Kept, Write> {
    const later = this.#pending;
    this.#pending = new Map();
    this.#uncover();
    const writes = new Map<Kept, Write>();
    const laterOrders = Array.from(later.values(), ({ order }) => order);
    for (const [index, order] of withKept(this.#tab, kept, laterOrders).entries()) {
      const one = kept[index];
      if (one === undefined) {
        this.#pending.set(order.number, { ...(later.get(order.number) as Pending), order });
        continue;
      }
      const { what, demand, shown, write: former } = one;
      const edits = 'removeUnder' in what ? (shown?.paths ?? []).map(removalOf) : what;
      const write = this.#take(order, edits, demand.signal, former);
      if (former !== undefined) former.names = write.names;
      writes.set(one, write);
    }
    this.#rename = renaming(this.#tab, kept);
    this.#uncover();
    return writes;
  }

  release(): void {
    this.#isHeld = false;
    this.repeat();
    this.#wakeFlushed();
  }

  standIn({ what, demand, write }: Kept): Write {
    const dots = write?.dots ?? [];
    // A large removal has no dots until it is complete.
    const isKnown = dots.length > 0 || !('removeUnder' in what);
    return this.#settleDurable(
      new Write(this.#replicate),
      isKnown ? dots : undefined,
      demand,
      write && earlierOf([write]),
    );
  }

  /** Settles a write that an earlier leader has made durable. If its dots are unknown, no quorum can confirm it. */
  #settleDurable(
    write: Write,
    dots: readonly Dot[] | undefined,
    { w, timeoutMs, signal }: Demand,
    earlier: Earlier | undefined,
  ): Write {
    const replicate: Replicate =
      dots === undefined ? () => Promise.reject(unknownCopies()) : this.#replicateWith(earlier);
    write.settle(DURABLE, dots ?? [], replicate);
    return w === undefined ? write : write.waitingFor(replicate(dots ?? [], { copies: w, timeoutMs, signal }));
  }

  /** `earlier` are the events that the write relies on. */
  #replicateWith(earlier: Earlier | undefined): Replicate {
    return (dots, { signal, ...options }) =>
      until(signal, this.ask('replicate', dots, options, earlier) as ReturnType<Replicate>);
  }

  readonly #replicate = this.#replicateWith(undefined);

  // ---------------------------------------------------------------- the leader

  /** Calls a method on the leader and resolves to its result. */
  ask(method: string, ...values: readonly unknown[]): Promise<unknown> {
    if (this.#end !== undefined) return Promise.reject(this.#end);
    const id = ++this.#lastId;
    try {
      this.#send({ tab: this.#tab, type: questionTypeOf(method), question: { id, method, values } });
    } catch (error) {
      const text = `Cannot copy the arguments of ${method}() to the leader tab: ${(error as Error).message}`;
      return Promise.reject(new HearsayError('InvalidOption', text, {}, error));
    }
    return new Promise((resolve, reject) => this.#asked.set(id, { method, values, resolve, reject }));
  }

  received(message: FromLeader): void {
    if (message.type === 'done' && message.tab === this.#tab) {
      for (const done of message.done) this.#done(done);
    }
    if (message.type === 'answer' && message.tab === this.#tab) {
      const asked = this.#asked.get(message.id);
      this.#asked.delete(message.id);
      if (message.error === undefined) asked?.resolve(message.value);
      else asked?.reject(errorOf(message.error));
    }
  }

  #done(done: Done): void {
    const pending = this.#pending.get(done.number);
    if (pending === undefined) return;
    this.#pending.delete(done.number);
    this.#uncover();
    if ('dots' in done && done.isNoted === true) pending.noted?.();
    pending.done(done);
    this.#withdraw(pending, 'error' in done);
    this.#wakeFlushed();
  }

  #wakeFlushed(): void {
    if (!this.isBusy) for (const resolve of this.#flushWaiters.splice(0)) resolve();
  }

  /** Resends everything unanswered, after the leader has changed. */
  repeat(): void {
    if (this.#isHeld) return;
    this.#outbox = [];
    const { orders } = this;
    if (orders.length > 0) this.#send({ tab: this.#tab, type: 'orders', orders });
    for (const [id, { method, values }] of this.#asked)
      this.#send({ tab: this.#tab, type: questionTypeOf(method), question: { id, method, values } });
  }

  /** Fails all pending writes and calls, because no answer will arrive. */
  end(error: HearsayError): void {
    this.#end = error;
    this.#isHeld = false;
    for (const number of this.#pending.keys()) this.#done({ number, error });
    for (const { reject } of this.#asked.values()) reject(error);
    this.#asked.clear();
    this.#wakeFlushed();
  }
}

/**
 * Races `answer` against `signal`. A signal cannot be sent to another tab, so an abort ends the wait and the answer is
 * ignored.
 */
export async function until<Answer>(signal: AbortSignal | undefined, answer: Promise<Answer>): Promise<Answer> {
  answer.catch(() => {});
  check('signal', signal, signal === undefined || signal instanceof AbortSignal, 'an AbortSignal');
  if (signal === undefined) return answer;
  signal.throwIfAborted();
  let leave = (): void => {};
  const left = new Promise<never>((_, reject) =>
    signal.addEventListener('abort', (leave = () => reject(signal.reason))),
  );
  return Promise.race([answer, left]).finally(() => signal.removeEventListener('abort', leave));
}

function sizeOf(what: Order['what']): number {
  if ('removeUnder' in what) return what.removeUnder.length;
  return what.reduce(
    (sum, intent) => sum + intent.path.length + ('body' in intent ? (intent.body?.length ?? 0) : 0),
    0,
  );
}

function settleBy(write: Write, done: Exclude<Done, { isRepeated: true }>, isReplicated: boolean): void {
  if ('error' in done) {
    const error = errorOf(done.error);
    const refused = fail(write, error);
    // The write was visible in this tab until now. Warn if the caller did not await it.
    return soon(() => refused.unawaitedCount > 0 && console.warn('A write was rejected:', error));
  }
  write.settle(DURABLE, done.dots);
  if (isReplicated) write.waitingFor(Promise.resolve({ acknowledged: done.acknowledged, missing: [] }));
}

function fail(write: Write, error: HearsayError): Commit {
  const never = new Commit();
  never.fail(error);
  write.settle(never, []);
  return never;
}

const unknownCopies = (): HearsayError =>
  new HearsayError(
    'QuorumNotReached',
    'The leader tab closed before replication was confirmed. The write is durable here and will sync.',
  );
