/**
 * A follower tab: one that does not have the store open itself. It sends its writes to the leader tab. It reads from a
 * copy of the store (mirror.ts), with its own pending writes laid on top. So reads are synchronous, as in the leader,
 * and show a write immediately.
 *
 *     write ─▶ pending, visible here ─▶ leader ─▶ durable, in the mirror with its progress mark ─▶ no longer pending
 *                                         └─ replies ─▶ the write resolves
 *
 * When the leader changes, the tab resends all unanswered writes and calls. No write is applied twice, because the
 * store keeps a *progress mark* for each tab: the number of its last applied write (forwarded-writes/applier.ts). If
 * the new leader is this tab itself, the tab resends in the same way, and keeps reading from the copy until everything
 * is answered. This class is then idle until another tab leads.
 *
 * A pending write has provisional dots (provisional.ts), and replaces only what this tab had shown (shown.ts).
 *
 * This file keeps the pending writes in order, and sends them. The other jobs have their own files:
 *
 *     overlay.ts         what reads show
 *     awaited-writes.ts  settles the `Write` that the app holds
 *     pending-calls.ts   the unanswered calls to the leader
 *
 * Invariant: once the copy has loaded, reads show a state that was durable at some moment, plus this tab's own writes in order.
 */
import type { Dot } from '../../../crdts/causality/dot.ts';
import type { Edit } from '../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { removalOf } from '../../../crdts/handles/handles.ts';
import type { Lists } from '../../../crdts/lists/list-counts.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import { soon } from '../../platform/system/timers.ts';
import { PENDING_BYTES_MAX } from '../../runtime/node/limits.ts';
import type { Write } from '../../runtime/node/write.ts';
import { requiredCount } from '../../core/quorum/levels.ts';
import { Drafting } from '../../api/store/space/drafting.ts';
import type { SpaceContext } from '../../api/store/space/context.ts';
import type { ResolvedWriteOptions } from '../../api/types/hosts.ts';
import { intentOf } from '../forwarded-writes/intent.ts';
import { renaming, withKept } from '../leader/forward-kept.ts';
import { ForwardedWriteNames } from '../forwarded-writes/names.ts';
import { earlierOf } from '../forwarded-writes/results.ts';
import { LISTED_REMOVALS_MAX, shownAt, shownUnder } from '../forwarded-writes/shown.ts';
import type { Successor, Kept } from '../leader/own-writes.ts';
import type { Done, FromLeader, ForwardedWrite, ToLeader } from '../tabs/tabs.ts';
import { fail, type OpenWrite, AwaitedWrites } from './awaited-writes.ts';
import { type OverlaidWrite, Overlay, type Source } from './overlay.ts';
import { PendingCalls } from './pending-calls.ts';
import type { TabWriter } from '../store/moving-host.ts';
import { batchNumberOf, isProvisional, provisionalDot } from '../../../crdts/causality/provisional.ts';

/** A write of this tab that the leader has not answered. */
interface Pending extends OverlaidWrite {
  /** What the app holds. It settles with the answer. */
  readonly write: Write;
  /** Gives the leader's answer to `write`. Called once, after the write has left `#pending`. */
  readonly onAnswer: (answer: Done) => void;
}

export class Following implements TabWriter, Successor {
  readonly records: TabWriter['records'] = this;
  /** This tab's random name. The leader keeps the tab's progress mark under it. */
  readonly #tab: string;
  /** Posts a message to whichever tab leads. The message is lost if no tab does. */
  readonly #send: (message: ToLeader) => void;
  /** The options of a write that specifies none. */
  readonly #writeOptions: ResolvedWriteOptions;
  /** The state that this tab's handles and live values share, wherever the store is. */
  readonly #context: SpaceContext;
  /** The number of members, as last reported by the leader. Null while it is unknown. */
  memberCount: number | null = null;

  /** What reads show outside a batch. It must be told of each change of `#pending`. */
  readonly #overlay: Overlay;
  /** Creates and settles the `Write` of each forwarded write. */
  readonly #writes = new AwaitedWrites((method, ...values) => this.ask(method, ...values));
  /** The unanswered calls. */
  readonly #calls: PendingCalls;

  /** Holds the edits of the running `batch()`, so that reads inside the batch show them. */
  readonly #drafting: Drafting;
  /** The `Write` of the running `batch()`, which all writes inside the batch return. Null outside a batch. */
  #batch: Write | null = null;

  /** The unanswered writes by their numbers, oldest first. */
  #pending = new Map<number, Pending>();
  /** The size of the paths and values in `#pending`. Above `PENDING_BYTES_MAX`, new writes throw `Overloaded`. */
  #pendingBytes = 0;
  /** The number of this tab's latest write, as a follower or as the leader. */
  #lastNumber = 0;
  /** The pending forwarded writes that have not been sent yet. Those of one event loop turn travel in one message. */
  #outbox: ForwardedWrite[] = [];
  /** The callers of `flush`, who wait until `isBusy` is false. */
  readonly #flushWaiters: (() => void)[] = [];

  /**
   * True from `hold` to `release`, while this tab changes from leader to follower. No forwarded write is sent
   * meanwhile, because the writes that the tab made as leader may have to go first.
   */
  #isHeld = false;
  /**
   * Set from `adopt` until the source changes. Reads still show the dots that the adopted writes had in this tab, so a
   * new forwarded write may name those. This adds the provisional dots by which the next leader knows the same edits
   * (forward-kept.ts).
   */
  #addProvisionalDots: ((forwarded: ForwardedWrite) => ForwardedWrite) | undefined;
  /** Set for good by `end`. All later writes and calls fail with it. */
  #endError: HearsayError | undefined;

  /** `writeOptions` is the default for writes that specify none. */
  constructor(
    tab: string,
    writeOptions: ResolvedWriteOptions,
    context: SpaceContext,
    send: (message: ToLeader) => void,
  ) {
    this.#context = context;
    this.#writeOptions = writeOptions;
    this.#tab = tab;
    this.#send = send;
    this.#calls = new PendingCalls(tab, send);
    this.#overlay = new Overlay({ tab, pending: () => this.#pending.values(), nextDot: () => this.#nextDot() });
    this.#drafting = new Drafting({
      entries: (path) => this.#overlay.seen.entries(path),
      scan: (...range) => this.#overlay.seen.scan(...range),
      nextDot: () => this.#nextDot(),
      lists: () => this.#overlay.seen.lists,
    });
  }

  /** Returns the first provisional dot of the next write. */
  #nextDot(): Dot {
    return provisionalDot(this.#tab, this.#lastNumber + 1);
  }

  // ---------------------------------------------------------------- reading

  /** Called when the source's contents have changed, or to replace the source. */
  changed(source: Source = this.#overlay.source): void {
    this.#addProvisionalDots = undefined;
    this.#overlay.setSource(source);
    // The overlay leaves out a forwarded write as soon as the mirror has the write's result. Live values must learn
    // that now, because the answer may take until the next leader.
    for (const pending of this.#pending.values()) {
      const { number } = pending.forwarded;
      if (number > this.#overlay.mark) break;
      const isRejected = this.#overlay.results?.of(number)?.error !== undefined;
      this.#reportIfWithdrawn(pending, isRejected);
    }
  }

  /**
   * Call when a write leaves the overlay. If the leader has rejected it, or has found that its operation id is a repeat, no
   * record of the mirror changes. Live values would then go on showing the write, so they are told to read its records again.
   */
  #reportIfWithdrawn({ forwarded, edits }: Pending, isRejected: boolean): void {
    if (isRejected || forwarded.operationId) this.#context.observer?.withdrawn?.(edits);
  }

  entries(path: Path): readonly Entry[] {
    return this.#drafting.draft?.entries(path) ?? this.#overlay.seen.entries(path);
  }

  scan(start: Path, end: Path, reverse = false, maySkip = false): Iterable<readonly [Path, readonly Entry[]]> {
    return (this.#drafting.draft ?? this.#overlay.seen).scan(start, end, reverse, maySkip);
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
    return this.#overlay.seen.edits;
  }

  get lists(): Lists | undefined {
    return (this.#drafting.draft ?? this.#overlay.seen).lists;
  }

  // ---------------------------------------------------------------- writing

  write(edits: readonly Edit[], writeOptions: ResolvedWriteOptions = this.#writeOptions): Write {
    if (this.#batch === null) return this.#forward(edits, edits.map(intentOf), writeOptions);
    this.#drafting.add(edits);
    return this.#batch;
  }

  removeUnder(prefix: Path, writeOptions: ResolvedWriteOptions = this.#writeOptions): Write {
    const edits = this.#context.skipped.removalsUnder(this, prefix);
    // A large removal is forwarded with only its prefix. Inside a batch, every removal must list its records.
    const isListed = this.#batch !== null || edits.length <= LISTED_REMOVALS_MAX;
    return isListed ? this.write(edits, writeOptions) : this.#forward(edits, { removeUnder: prefix }, writeOptions);
  }

  batch(compose: () => unknown, writeOptions: ResolvedWriteOptions = this.#writeOptions): Write {
    if (this.#batch !== null) {
      // A nested batch is part of the outer one.
      this.#drafting.compose(compose);
      return this.#batch;
    }
    // The writes inside `compose` return the batch's `Write`, so that must exist before the batch is forwarded.
    const opened = this.#writes.open();
    this.#batch = opened.write;
    try {
      const edits = this.#drafting.compose(compose);
      this.#batch = null;
      return this.#forward(edits, edits.map(intentOf), writeOptions, opened);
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

  /**
   * Makes a write pending, shows it to reads, and queues it for the leader. `what` is the form of `edits` that can be
   * sent. A batch passes the `Write` that it has `opened`. If this throws, the write has no effect.
   */
  #forward(
    edits: readonly Edit[],
    what: ForwardedWrite['what'],
    writeOptions: ResolvedWriteOptions,
    opened?: OpenWrite,
  ): Write {
    if (this.#endError !== undefined) throw this.#endError;
    const { w, timeoutMs, operationId, reliesOn, signal, scope } = this.#context.skipped.takeInto(writeOptions);
    signal?.throwIfAborted();
    // This throws if `w` is invalid, or asks for more members than there are.
    if (w !== undefined) requiredCount(w, this.memberCount, 'w');
    if (this.#pendingBytes > PENDING_BYTES_MAX && !edits[0]?.isSequel) {
      const text = `${this.#pendingBytes} bytes of writes are not durable yet. Await some before writing more.`;
      throw new HearsayError('Overloaded', text, { pendingBytes: this.#pendingBytes, limit: PENDING_BYTES_MAX });
    }
    // The leader applies an operation only once, so reads must not show it twice.
    const visibleEdits = this.#hasPendingOperation(writeOptions.operationId) ? [] : edits;
    // Until the mirror has loaded, reads come from the store that this tab had as leader.
    const engine = this.#overlay.source.engine ?? this.#context.observed?.engine;
    const shown = engine && ('removeUnder' in what ? shownUnder(engine, what.removeUnder) : shownAt(engine, edits));
    const number = this.nextNumber();
    const oldest = this.#pending.keys().next().value ?? number;
    // `shown` includes the forwarded writes that were answered, and those that the mirror has before their answer.
    const since = Math.max(oldest, this.#overlay.mark + 1);
    const request = scope?.request;
    const plain: ForwardedWrite = { number, what, w, timeoutMs, operationId, request, reliesOn, oldest, shown, since };
    const forwarded = this.#addProvisionalDots?.(plain) ?? plain;
    const write = this.#addPending(forwarded, visibleEdits, signal, undefined, opened);
    this.#overlay.add(visibleEdits, number);
    if (this.#outbox.length === 0) soon(() => this.sendOutbox());
    this.#outbox.push(forwarded);
    return write;
  }

  #hasPendingOperation(operationId: string | undefined): boolean {
    if (operationId === undefined) return false;
    for (const { forwarded } of this.#pending.values()) if (forwarded.operationId === operationId) return true;
    return false;
  }

  /** Takes the number for a new write of this tab, whichever tab applies it. The numbers strictly increase. */
  readonly nextNumber = (): number => {
    this.#lastNumber++;
    return this.#lastNumber;
  };

  /**
   * Adds a forwarded write to `#pending`, and returns the `Write` that settles with the leader's answer. `former` is
   * the `Write` that the app got for it while this tab was the leader.
   */
  #addPending(
    forwarded: ForwardedWrite,
    edits: readonly Edit[],
    signal: AbortSignal | undefined,
    former: Write | undefined,
    opened: OpenWrite = this.#writes.open(),
  ): Write {
    const { write } = opened;
    const { number, what } = forwarded;
    const formerDots = former?.dots ?? [];
    const formerEarlier = former && earlierOf([former]);
    const dotsInMirror = (): readonly Dot[] | undefined => this.#overlay.dotsOf(number, formerDots);
    const names = new ForwardedWriteNames(this.#tab, number, edits.length, {
      dots: dotsInMirror,
      time: () => this.#overlay.results?.of(number)?.time,
    });
    write.names = names;
    const bytes = sizeOf(what);
    this.#pendingBytes += bytes;
    const settle = this.#writes.awaitAnswer(opened, { forwarded, signal, names, dotsInMirror, formerEarlier });
    const onAnswer = (answer: Done): void => {
      this.#pendingBytes -= bytes;
      settle(answer);
    };
    this.#pending.set(number, { write, forwarded, edits, formerDots, onAnswer });
    return write;
  }

  /** Sends the writes of this event loop turn without waiting for the turn to end. */
  sendOutbox(): void {
    if (this.#isHeld) return;
    const forwardedWrites = this.#outbox;
    this.#outbox = [];
    if (forwardedWrites.length > 0) this.#send({ tab: this.#tab, type: 'orders', orders: forwardedWrites });
  }

  /** The unanswered writes, oldest first. */
  get forwardedWrites(): ForwardedWrite[] {
    return Array.from(this.#pending.values(), ({ forwarded }) => forwarded);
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
    this.#overlay.discard();
    const replacements = new Map<Kept, Write>();
    const laterForwarded = Array.from(later.values(), ({ forwarded }) => forwarded);
    for (const [index, forwarded] of withKept(this.#tab, kept, laterForwarded).entries()) {
      const keptWrite = kept[index];
      if (keptWrite === undefined) {
        // This is a later write. `withKept` has adapted it to the kept writes before it.
        this.#pending.set(forwarded.number, { ...(later.get(forwarded.number) as Pending), forwarded });
        continue;
      }
      const { what, writeOptions, shown, write: former } = keptWrite;
      const edits = 'removeUnder' in what ? (shown?.paths ?? []).map(removalOf) : what;
      const write = this.#addPending(forwarded, edits, writeOptions.signal, former);
      // The app still holds the former `Write`, which must tell under which dots reads show it from now on.
      if (former !== undefined) former.names = write.names;
      replacements.set(keptWrite, write);
    }
    this.#addProvisionalDots = renaming(this.#tab, kept);
    this.#overlay.discard();
    return replacements;
  }

  /** Ends `hold`, and sends all that is unanswered. */
  release(): void {
    this.#isHeld = false;
    this.repeat();
    this.#wakeFlushWaitersIfIdle();
  }

  /** Returns a replacement for a write that this tab has made durable as leader. Its quorum is awaited at the next leader. */
  standIn(kept: Kept): Write {
    return this.#writes.standIn(kept);
  }

  // ---------------------------------------------------------------- the leader

  /** Calls a method on the leader and resolves to its result. Each new leader gets the call again until one answers. */
  ask(method: string, ...values: readonly unknown[]): Promise<unknown> {
    if (this.#endError !== undefined) return Promise.reject(this.#endError);
    return this.#calls.ask(method, values);
  }

  /** Handles the leader's answers to this tab's forwarded writes and calls. Ignores all other messages. */
  received(message: FromLeader): void {
    if (message.type === 'done' && message.tab === this.#tab) {
      for (const answer of message.done) this.#finishWrite(answer);
    }
    if (message.type === 'answer' && message.tab === this.#tab) this.#calls.finish(message);
  }

  #finishWrite(answer: Done): void {
    const pending = this.#pending.get(answer.number);
    // A forwarded write that was sent twice can be answered twice.
    if (pending === undefined) return;
    this.#pending.delete(answer.number);
    this.#overlay.discard();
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
    // The forwarded writes in the outbox are pending too, so they go with the others.
    this.#outbox = [];
    const { forwardedWrites } = this;
    if (forwardedWrites.length > 0) this.#send({ tab: this.#tab, type: 'orders', orders: forwardedWrites });
    this.#calls.repeat();
  }

  /** Fails all pending writes and calls, because no answer will arrive. */
  end(error: HearsayError): void {
    this.#endError = error;
    this.#isHeld = false;
    for (const number of this.#pending.keys()) this.#finishWrite({ number, error });
    this.#calls.rejectAll(error);
    this.#wakeFlushWaitersIfIdle();
  }
}

/** Returns the size of a forwarded write's paths and values. */
function sizeOf(what: ForwardedWrite['what']): number {
  if ('removeUnder' in what) return what.removeUnder.length;
  return what.reduce(
    (sum, intent) => sum + intent.path.length + ('body' in intent ? (intent.body?.length ?? 0) : 0),
    0,
  );
}
