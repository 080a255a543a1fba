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

/** The overlay holds any number of writes, so the limits of one batch do not apply to it. */
const WITHOUT_LIMITS = { operations: Number.POSITIVE_INFINITY, bytes: Number.POSITIVE_INFINITY };

/** The `Write` that the app holds for an order. It is created before the order's outcome is known. */
interface OpenWrite {
  readonly write: Write;
  /** Wakes those who await `write`. Call it after `write.settle`. */
  readonly wake: () => void;
}

/** A write of this tab that the leader has not answered. */
interface Pending {
  readonly write: Write;
  /** What is sent to the leader, and sent again to each later leader. */
  readonly order: Order;
  /** What reads show of the write until the mirror has it. Empty if an earlier pending write has the same operation id. */
  readonly edits: readonly Edit[];
  /** The dots that the write had while this tab was the leader. Empty for a write that it made as a follower. */
  readonly formerDots: readonly Dot[];
  /** Gives the leader's answer to `write`. Called once, after the write has left `#pending`. */
  readonly onAnswer: (answer: Done) => void;
  /** Called if the leader has stored the order's undo note. */
  onNoteStored?: () => void;
}

/** A call of a method in the leader that the leader has not answered. */
interface PendingCall {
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
  /** The progress marks of all tabs. Set for the mirror. */
  readonly marks?: Pick<Marks, 'get'>;
  /** Set for the mirror. */
  readonly engine?: Engine;
}

/** The source before there is a mirror. */
export const NOTHING: Source = { entries: () => [], scan: () => [] };

export class Following implements WritingHost, Successor {
  /** This tab's random name. The leader keeps the tab's progress mark under it. */
  readonly #tab: string;
  /** Posts a message to whichever tab leads. The message is lost if no tab does. */
  readonly #send: (message: ToLeader) => void;
  /** The options of a write that specifies none. */
  readonly #demand: Demand;
  readonly #context: SpaceContext;
  /** The number of members, as last reported by the leader. Null while it is unknown. */
  memberCount: number | null = null;

  /** The data under the pending writes. */
  #source: Source = NOTHING;
  /** The source with the pending writes applied on top. Null when it is outdated, until the next read rebuilds it. */
  #overlay: Draft | null = null;
  /** The results of this tab's orders in the mirror. Undefined after each change of the source, until they are needed. */
  #loadedResults: OrderResults | undefined;

  /** Holds the edits of the running `batch()`, so that reads inside the batch show them. */
  readonly #drafting: Drafting;
  /** The `Write` of the running `batch()`, which all writes inside the batch return. Null outside a batch. */
  #batch: Write | null = null;

  /** The unanswered writes by the numbers of their orders, oldest first. */
  #pending = new Map<number, Pending>();
  /** The size of the paths and values in `#pending`. Above `PENDING_BYTES_MAX`, new writes throw `Overloaded`. */
  #pendingBytes = 0;
  /** The number of each write's order. An undo note names writes, and the leader knows only their numbers. */
  readonly #orderNumbers = new WeakMap<Write, number>();
  /** The number of this tab's latest write, as a follower or as the leader. */
  #lastNumber = 0;
  /** The pending orders that have not been sent yet. Those of one event loop turn travel in one message. */
  #outbox: Order[] = [];
  /** The callers of `flush`, who wait until `isBusy` is false. */
  readonly #flushWaiters: (() => void)[] = [];

  /** The unanswered calls, by id. */
  readonly #calls = new Map<number, PendingCall>();
  #lastCallId = 0;

  /**
   * True from `hold` to `release`, while this tab changes from leader to follower. No order is sent meanwhile, because the
   * writes that the tab made as leader may have to go first.
   */
  #isHeld = false;
  /**
   * Set from `adopt` until the source changes. Reads still show the dots that the adopted writes had in this tab, so a new
   * order may name those. This adds the provisional dots by which the next leader knows the same edits (kept-orders.ts).
   */
  #addProvisionalDots: ((order: Order) => Order) | undefined;
  /** Set for good by `end`. All later writes and calls fail with it. */
  #endError: HearsayError | undefined;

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

  /** Returns the first provisional dot of the next write. */
  #nextDot(): Dot {
    return provisionalDot(this.#tab, this.#lastNumber + 1);
  }

  /** The source, as the base of an overlay. */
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

  /** What reads show outside a batch: the source with the pending writes applied on top. */
  get #seen(): Draft {
    this.#overlay ??= this.#buildOverlay();
    return this.#overlay;
  }

  #buildOverlay(): Draft {
    const overlay = new Draft(this.#base, WITHOUT_LIMITS);
    for (const pending of this.#pending.values()) {
      if (this.#isInSource(pending)) continue;
      overlay.add(this.#editsAsInLeader(pending), provisionalDot(this.#tab, pending.order.number));
    }
    return overlay;
  }

  /** Returns true if the source already reflects the write. The overlay would then apply an addition a second time. */
  #isInSource({ order, formerDots }: Pending): boolean {
    const isMirror = this.#source.engine !== undefined;
    // The store that this tab had as leader shows the writes that got dots there, even those that never became durable.
    return isMirror ? order.number <= this.#mark : formerDots.length > 0;
  }

  /**
   * Returns a write's edits as the leader will apply them. Another tab's value may have reached the mirror since the write was
   * made. The leader will keep that value (shown.ts), so the overlay must keep it too.
   */
  #editsAsInLeader({ order, edits }: Pending): readonly Edit[] {
    const { what, shown, since = 0 } = order;
    const results = this.#results;
    if (shown === undefined || results === undefined) return edits;
    const values = new ShownValues(shown, since, results, this.#source.engine as Engine);
    const finalOf = (dot: Dot): Dot | undefined => (isProvisional(dot) ? results.finalOf(dot) : undefined);
    return edits.map((edit, index) => {
      // A chunk of a document names the chunks that it replaces. The mirror may have those under their final dots by now.
      const intent = edit.replaces === undefined || 'removeUnder' in what ? undefined : what[index];
      return intent === undefined ? values.confine(edit) : editOf(withReplaced(intent, finalOf));
    });
  }

  /** The number of this tab's last order that the mirror includes. It is 0 without a mirror. */
  get #mark(): number {
    return this.#source.marks?.get(this.#tab) ?? 0;
  }

  /** The results of this tab's orders that the mirror includes. Undefined without a mirror. */
  get #results(): OrderResults | undefined {
    const { engine } = this.#source;
    this.#loadedResults ??= engine && new OrderResults(engine.store, this.#tab, () => this.#mark);
    return this.#loadedResults;
  }

  /** Returns an order's dots if the mirror has them. */
  #dotsOf(number: number, formerDots: readonly Dot[]): readonly Dot[] | undefined {
    if (number > this.#mark) return undefined;
    const runs = this.#results?.of(number)?.runs;
    if (runs !== undefined) return dotsOfRuns(runs);
    // A leader stores no results for its own writes. If this tab's last commit as leader has succeeded after all, the mirror
    // has the write under its former dots.
    const [first] = formerDots;
    return first && this.#source.engine?.clock.has(first.actor, first.n) ? formerDots : undefined;
  }

  /** Called when the source's contents have changed, or to replace the source. */
  changed(source = this.#source): void {
    this.#source = source;
    this.#loadedResults = undefined;
    this.#addProvisionalDots = undefined;
    this.#discardOverlay();
    // The overlay leaves out an order as soon as the mirror has the order's result. Live values must learn that now, because
    // the answer may take until the next leader.
    for (const pending of this.#pending.values()) {
      const { number } = pending.order;
      if (number > this.#mark) break;
      const isRejected = this.#results?.of(number)?.error !== undefined;
      this.#reportIfWithdrawn(pending, isRejected);
    }
  }

  /**
   * Call when a write leaves the overlay. If the leader has rejected it, or has found that its operation id is a repeat, no
   * record of the mirror changes. Live values would then go on showing the write, so they are told to read its records again.
   */
  #reportIfWithdrawn({ order, edits }: Pending, isRejected: boolean): void {
    if (isRejected || order.operationId) this.#context.observer?.withdrawn?.(edits);
  }

  /** Makes the next read rebuild the overlay. */
  #discardOverlay(): void {
    this.#overlay?.end();
    this.#overlay = null;
  }

  entries(path: Path): readonly Entry[] {
    return this.#drafting.draft?.entries(path) ?? this.#seen.entries(path);
  }

  scan(start: Path, end: Path, reverse = false): Iterable<readonly [Path, readonly Entry[]]> {
    return (this.#drafting.draft ?? this.#seen).scan(start, end, reverse);
  }

  /** A follower does not track whether its records have changed, so no read is reused. */
  readonly revision = undefined;

  /** Returns the unanswered write that reads show under this provisional dot. */
  pendingWriteOf(dot: Dot): Write | undefined {
    return isProvisional(dot) ? this.#pending.get(batchNumberOf(dot))?.write : undefined;
  }

  get skipped(): SpaceContext['skipped'] {
    return this.#context.skipped;
  }

  /** The edits that reads show although the source lacks them. */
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
    if (this.#batch === null) return this.#placeOrder(edits, edits.map(intentOf), demand);
    this.#drafting.add(edits);
    return this.#batch;
  }

  removeUnder(prefix: Path, demand: Demand = this.#demand): Write {
    const edits = this.#context.skipped.removalsUnder(this, prefix);
    // The order of a large removal names only the prefix. Inside a batch, every removal must list its records.
    const isListed = this.#batch !== null || edits.length <= LISTED_REMOVALS_MAX;
    return isListed ? this.write(edits, demand) : this.#placeOrder(edits, { removeUnder: prefix }, demand);
  }

  batch(compose: () => unknown, demand: Demand = this.#demand): Write {
    if (this.#batch !== null) {
      // A nested batch is part of the outer one.
      this.#drafting.compose(compose);
      return this.#batch;
    }
    // The writes inside `compose` return the batch's `Write`, so that must exist before the batch has an order.
    const opened = this.#openWrite();
    this.#batch = opened.write;
    try {
      const edits = this.#drafting.compose(compose);
      this.#batch = null;
      return this.#placeOrder(edits, edits.map(intentOf), demand, opened);
    } catch (error) {
      this.#context.skipped.clear();
      // The app may be awaiting a write from inside the batch.
      fail(opened.write, error as HearsayError);
      opened.wake();
      throw error;
    } finally {
      this.#batch = null;
    }
  }

  #openWrite(): OpenWrite {
    let wake = (): void => {};
    const settled = new Promise<void>((resolve) => {
      wake = resolve;
    });
    return { write: new Write(this.#replicate, settled), wake };
  }

  /**
   * Makes a write pending, shows it to reads, and queues its order for the leader. `what` is the form of `edits` that can be
   * sent. A batch passes the `Write` that it has `opened`. If this throws, the write has no effect.
   */
  #placeOrder(edits: readonly Edit[], what: Order['what'], demand: Demand, opened?: OpenWrite): Write {
    if (this.#endError !== undefined) throw this.#endError;
    const { w, timeoutMs, operationId, reliesOn, signal } = this.#context.skipped.takeInto(demand);
    signal?.throwIfAborted();
    // This throws if `w` is invalid, or asks for more members than there are.
    if (w !== undefined) requiredCount(w, this.memberCount, 'w');
    if (this.#pendingBytes > PENDING_BYTES_MAX) {
      const text = `${this.#pendingBytes} bytes of writes are not durable yet. Await some before writing more.`;
      throw new HearsayError('Overloaded', text, { pendingBytes: this.#pendingBytes, limit: PENDING_BYTES_MAX });
    }
    // The leader applies an operation only once, so reads must not show it twice.
    const visibleEdits = this.#hasPendingOperation(demand.operationId) ? [] : edits;
    // Until the mirror has loaded, reads come from the store that this tab had as leader.
    const engine = this.#source.engine ?? this.#context.observed?.engine;
    const shown = engine && ('removeUnder' in what ? shownUnder(engine, what.removeUnder) : shownAt(engine, edits));
    const number = this.nextNumber();
    const oldest = this.#pending.keys().next().value ?? number;
    // `shown` includes the orders that were answered, and those that the mirror has before their answer.
    const since = Math.max(oldest, this.#mark + 1);
    const plain: Order = { number, what, w, timeoutMs, operationId, reliesOn, oldest, shown, since };
    const order = this.#addProvisionalDots?.(plain) ?? plain;
    const write = this.#addPending(order, visibleEdits, signal, undefined, opened);
    this.#overlay?.add(visibleEdits, provisionalDot(this.#tab, number));
    if (this.#outbox.length === 0) soon(() => this.sendOutbox());
    this.#outbox.push(order);
    return write;
  }

  #hasPendingOperation(operationId: string | undefined): boolean {
    if (operationId === undefined) return false;
    for (const { order } of this.#pending.values()) if (order.operationId === operationId) return true;
    return false;
  }

  /** Takes the number for a new write of this tab, whichever tab applies it. The numbers strictly increase. */
  readonly nextNumber = (): number => {
    this.#lastNumber++;
    return this.#lastNumber;
  };

  /**
   * Adds an order to `#pending`, and returns the `Write` that settles with the leader's answer. `former` is the `Write` that
   * the app got for the same order while this tab was the leader.
   */
  #addPending(
    order: Order,
    edits: readonly Edit[],
    signal: AbortSignal | undefined,
    former: Write | undefined,
    { write, wake }: OpenWrite = this.#openWrite(),
  ): Write {
    const { number, what, w } = order;
    const formerDots = former?.dots ?? [];
    const formerEarlier = former && earlierOf([former]);
    const names = new OrderNames(this.#tab, number, edits.length, {
      dots: () => this.#dotsOf(number, formerDots),
      time: () => this.#results?.of(number)?.time,
    });
    write.names = names;
    const bytes = sizeOf(what);
    this.#pendingBytes += bytes;

    // The app's wait ends with the leader's answer or with an abort, whichever comes first.
    let wait: 'waiting' | 'aborted' | 'answered' = 'waiting';
    // An abort ends only the app's wait. The order stays pending, and the leader still applies it.
    const onAbort = (): void => {
      if (wait !== 'waiting') return;
      wait = 'aborted';
      write.settle(DURABLE, []);
      write.waitingFor(Promise.reject(signal?.reason));
      wake();
    };
    const onAnswer = (answer: Done): void => {
      this.#pendingBytes -= bytes;
      signal?.removeEventListener('abort', onAbort);
      names.settle('dots' in answer ? answer.dots : undefined);
      if (wait !== 'waiting') return;
      wait = 'answered';
      if ('isRepeated' in answer) {
        // The leader does not know the order's dots, but the mirror may.
        this.#settleDurable(write, this.#dotsOf(number, formerDots), { ...order, signal }, formerEarlier);
      } else {
        if ('dots' in answer) write.replicatingBy(this.#replicateWith(answer.earlier));
        settleBy(write, answer, w !== undefined);
      }
      wake();
    };
    // Only the wait for a quorum can be aborted.
    if (w !== undefined) signal?.addEventListener('abort', onAbort);
    this.#pending.set(number, { write, order, edits, formerDots, onAnswer });
    this.#orderNumbers.set(write, number);
    return write;
  }

  /**
   * Adds the note of an undo to the order of the undo's write, which is still in the outbox. `stored` is called if the leader
   * stores the note. Does nothing if the write is not pending here, as for a write that this tab makes as leader.
   */
  attachUndoNote(note: UndoLineage<Write>, stored: () => void): void {
    const pendingOf = (write: Write): Pending | undefined => this.#pending.get(this.#orderNumbers.get(write) ?? 0);
    const pending = pendingOf(note.runs);
    if (pending === undefined) return;
    // A pending write may have no dots yet, so the note names it by the number of its order.
    pending.order.note = renamed(note, (write) => pendingOf(write)?.order.number ?? runsOf(write));
    pending.onNoteStored = stored;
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

  /** True while a write is unanswered, or while writes from this tab's time as leader may still be adopted. */
  get isBusy(): boolean {
    return this.#pending.size > 0 || this.#isHeld;
  }

  /** Resolves once every write made here is durable or rejected. */
  async flush(): Promise<void> {
    while (this.isBusy) await new Promise<void>((resolve) => this.#flushWaiters.push(resolve));
  }

  // ---------------------------------------------------------------- writes made while this tab was the leader

  /** Holds back new writes until `release`. Writes adopted in the meantime are sent before them. */
  hold(): void {
    this.#isHeld = true;
  }

  /**
   * Makes the `kept` writes pending, which this tab made as leader and could not make durable. They go before the writes
   * that it has made since `hold`. Returns the `Write` that settles in place of each.
   */
  adopt(kept: readonly Kept[]): ReadonlyMap<Kept, Write> {
    // A map keeps the order of insertion, so the later writes are taken out and added again.
    const later = this.#pending;
    this.#pending = new Map();
    this.#discardOverlay();
    const replacements = new Map<Kept, Write>();
    const laterOrders = Array.from(later.values(), ({ order }) => order);
    for (const [index, order] of withKept(this.#tab, kept, laterOrders).entries()) {
      const keptWrite = kept[index];
      if (keptWrite === undefined) {
        // This is a later write. `withKept` has adapted its order to the kept writes before it.
        this.#pending.set(order.number, { ...(later.get(order.number) as Pending), order });
        continue;
      }
      const { what, demand, shown, write: former } = keptWrite;
      const edits = 'removeUnder' in what ? (shown?.paths ?? []).map(removalOf) : what;
      const write = this.#addPending(order, edits, demand.signal, former);
      // The app still holds the former `Write`, which must tell under which dots reads show it from now on.
      if (former !== undefined) former.names = write.names;
      replacements.set(keptWrite, write);
    }
    this.#addProvisionalDots = renaming(this.#tab, kept);
    this.#discardOverlay();
    return replacements;
  }

  /** Ends `hold`, and sends all that is unanswered. */
  release(): void {
    this.#isHeld = false;
    this.repeat();
    this.#wakeFlushWaitersIfIdle();
  }

  /** Returns a replacement for a write that this tab has made durable as leader. Its quorum is awaited at the next leader. */
  standIn({ what, demand, write }: Kept): Write {
    const dots = write?.dots ?? [];
    // A large removal has no dots until it is complete.
    const areDotsKnown = dots.length > 0 || !('removeUnder' in what);
    const earlier = write && earlierOf([write]);
    return this.#settleDurable(new Write(this.#replicate), areDotsKnown ? dots : undefined, demand, earlier);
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
    if (w !== undefined) write.waitingFor(replicate(dots ?? [], { copies: w, timeoutMs, signal }));
    return write;
  }

  /** Returns a function that asks the leader to await a write's quorum. `earlier` are the events that the write relies on. */
  #replicateWith(earlier: Earlier | undefined): Replicate {
    return (dots, { signal, ...options }) =>
      until(signal, this.ask('replicate', dots, options, earlier) as ReturnType<Replicate>);
  }

  /** Awaits the quorum of a write that relies on no earlier events. */
  readonly #replicate = this.#replicateWith(undefined);

  // ---------------------------------------------------------------- the leader

  /** Calls a method on the leader and resolves to its result. Each new leader gets the call again until one answers. */
  ask(method: string, ...values: readonly unknown[]): Promise<unknown> {
    if (this.#endError !== undefined) return Promise.reject(this.#endError);
    this.#lastCallId++;
    const id = this.#lastCallId;
    try {
      this.#sendCall(id, method, values);
    } catch (error) {
      const text = `Cannot copy the arguments of ${method}() to the leader tab: ${(error as Error).message}`;
      return Promise.reject(new HearsayError('InvalidOption', text, {}, error));
    }
    return new Promise((resolve, reject) => this.#calls.set(id, { method, values, resolve, reject }));
  }

  #sendCall(id: number, method: string, values: readonly unknown[]): void {
    this.#send({ tab: this.#tab, type: questionTypeOf(method), question: { id, method, values } });
  }

  /** Handles the leader's answers to this tab's orders and calls. Ignores all other messages. */
  received(message: FromLeader): void {
    if (message.type === 'done' && message.tab === this.#tab) {
      for (const answer of message.done) this.#finishOrder(answer);
    }
    if (message.type === 'answer' && message.tab === this.#tab) {
      const call = this.#calls.get(message.id);
      this.#calls.delete(message.id);
      if (message.error === undefined) call?.resolve(message.value);
      else call?.reject(errorOf(message.error));
    }
  }

  #finishOrder(answer: Done): void {
    const pending = this.#pending.get(answer.number);
    // An order that was sent twice can be answered twice.
    if (pending === undefined) return;
    this.#pending.delete(answer.number);
    this.#discardOverlay();
    if ('dots' in answer && answer.isNoted === true) pending.onNoteStored?.();
    pending.onAnswer(answer);
    this.#reportIfWithdrawn(pending, 'error' in answer);
    this.#wakeFlushWaitersIfIdle();
  }

  #wakeFlushWaitersIfIdle(): void {
    if (this.isBusy) return;
    const waiters = this.#flushWaiters.splice(0);
    for (const wake of waiters) wake();
  }

  /** Resends everything unanswered, after the leader has changed. During a `hold`, it leaves that to `release`. */
  repeat(): void {
    if (this.#isHeld) return;
    // The orders in the outbox are pending too, so they go with the others.
    this.#outbox = [];
    const { orders } = this;
    if (orders.length > 0) this.#send({ tab: this.#tab, type: 'orders', orders });
    for (const [id, { method, values }] of this.#calls) this.#sendCall(id, method, values);
  }

  /** Fails all pending writes and calls, because no answer will arrive. */
  end(error: HearsayError): void {
    this.#endError = error;
    this.#isHeld = false;
    for (const number of this.#pending.keys()) this.#finishOrder({ number, error });
    for (const { reject } of this.#calls.values()) reject(error);
    this.#calls.clear();
    this.#wakeFlushWaitersIfIdle();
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
  let onAbort = (): void => {};
  const aborted = new Promise<never>((_, reject) => {
    onAbort = () => reject(signal.reason);
    signal.addEventListener('abort', onAbort);
  });
  return Promise.race([answer, aborted]).finally(() => signal.removeEventListener('abort', onAbort));
}

/** Returns the size of an order's paths and values. */
function sizeOf(what: Order['what']): number {
  if ('removeUnder' in what) return what.removeUnder.length;
  return what.reduce(
    (sum, intent) => sum + intent.path.length + ('body' in intent ? (intent.body?.length ?? 0) : 0),
    0,
  );
}

/** Settles a write by the leader's answer. With `hasQuorum`, the leader has awaited a quorum, and the receipt names its members. */
function settleBy(write: Write, answer: Exclude<Done, { isRepeated: true }>, hasQuorum: boolean): void {
  if ('error' in answer) {
    const error = errorOf(answer.error);
    const commit = fail(write, error);
    // The write was visible in this tab until now. If the app has not awaited it, only this warning says why it has vanished.
    soon(() => {
      if (commit.unawaitedCount > 0) console.warn('A write was rejected:', error);
    });
    return;
  }
  write.settle(DURABLE, answer.dots);
  if (hasQuorum) write.waitingFor(Promise.resolve({ acknowledged: answer.acknowledged, missing: [] }));
}

/** Makes `write` reject with `error`. Returns the failed commit, which counts whether the write is awaited. */
function fail(write: Write, error: HearsayError): Commit {
  const commit = new Commit();
  commit.fail(error);
  write.settle(commit, []);
  return commit;
}

const unknownCopies = (): HearsayError =>
  new HearsayError(
    'QuorumNotReached',
    'The leader tab closed before replication was confirmed. The write is durable here and will sync.',
  );
