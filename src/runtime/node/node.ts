/**
 * The node runs a replica against a real disk, real connections and real time. (The simulator is the replica's other
 * driver.)
 *
 *     write ─▶ replica.write ─┐
 *     message ─▶ .receive ────┼─▶ dirty ─▶ group commit (group-commit.ts) ─▶ durable ─▶ send messages, resolve writes
 *     time ─▶ .tick ──────────┘
 *
 * If a commit fails, the node fails permanently, because its memory is ahead of the disk. Pending writes fail, all
 * links close, new writes are refused, and reads normally return what is on disk. No peer has seen the lost writes,
 * because only durable data is sent. Reopening the store resumes from the state on disk.
 *
 * This file is the loop and its states. The connections are in links.ts, the plain reads in replica-view.ts, a full disk in
 * full-disk.ts, and the count of a leaf's unsent writes in delivery.ts.
 *
 * A *stall* is not a failure: the storage cannot commit for now, as on a full disk, and retries (stall.ts).
 *
 * Invariants: the replica's effects run in order. The state only moves forward: open, closing, failed, closed.
 */
import type { Effect, LinkId, Now, PeerState, PresenceUpdate } from '../../core/protocol/terms.ts';
import type { Dot } from '../../../crdts/causality/dot.ts';
import type { Edit } from '../../../crdts/engine/engine.ts';
import { HearsayError, hasCode } from '../../../crdts/errors/error.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Clock } from '../../../crdts/causality/clock.ts';
import { storeClosed } from '../../platform/storage/refusals.ts';
import { type Replicate, Write } from './write.ts';
import { PENDING_BYTES_MAX } from './limits.ts';
import { type Commit, DURABLE, GroupCommit } from './group-commit.ts';
import { Meter } from '../../platform/telemetry/meter.ts';
import type { BatchSpan, Spans } from '../../platform/telemetry/spans.ts';
import type { Storage } from '../../platform/storage/contract.ts';
import type { Connection } from '../../platform/transport/contract.ts';
import { soon } from '../../platform/system/timers.ts';
import { failureOf, isCleanRefusal } from './failure.ts';
import { type ConnectOptions, Links } from './links.ts';
import type { Logger } from './logger.ts';
import { unreachable } from '../../core/protocol/unreachable.ts';
import { type PendingWrites, pendingWritesOf } from './pending-writes.ts';
import { Quorum } from './quorum.ts';
import { RemovalWaiters, type Removing } from './removing.ts';
import { type NodeState, ReplicaView } from './replica-view.ts';
import { TickTimer } from './tick-timer.ts';
import { type WaitOptions, Waiters } from '../../platform/system/waiters.ts';
import type { ReplicaCore, ReplicaStatus } from '../../core/replica/contract.ts';
import { unlessStalled } from '../../platform/storage/stall.ts';
import { Delivery } from './delivery.ts';
import { DISK_FULL, FullDisk } from './full-disk.ts';

export interface NodeEvents {
  /**
   * A batch has closed. `changed` lists its paths, or is null if there were too many. The clock contains this batch and
   * nothing later.
   */
  readonly batchClosed: (changed: readonly Path[] | null) => void;
  /** Something was sent, received or made durable. Called at most once per turn of the event loop. */
  readonly moved: () => void;
  /** The membership table has changed. */
  readonly members?: (() => void) | undefined;
  /** A member's liveness state has changed. */
  readonly livenessState?: ((node: string, state: PeerState) => void) | undefined;
  /** A presence update has arrived from a peer. */
  readonly presence?: ((update: PresenceUpdate) => void) | undefined;
  /**
   * The storage or the replica has failed. Called once. `lostCount` is the number of pending writes that were not
   * awaited.
   */
  readonly failed: (error: HearsayError, lostCount: number) => void;
}

export interface NodeOptions {
  readonly storage: Storage;
  readonly replica: ReplicaCore;
  readonly logger: Logger;
  readonly events: NodeEvents;
  /** Absent if tracing is off. */
  readonly spans?: Spans | null | undefined;
}

export const now = (): Now => ({ monoMs: performance.now(), wallMs: Date.now() });

export class Node extends ReplicaView {
  /** The node's counters and histograms. */
  readonly meter = new Meter();
  /** Null if tracing is off. */
  readonly spans: Spans | null;
  /** Requests that wait for other members. */
  readonly quorum: Quorum;
  readonly disk: FullDisk;
  readonly delivery: Delivery;
  readonly #guards: (() => void)[] = [];
  readonly #storage: Storage;
  readonly #replica: ReplicaCore;
  readonly #logger: Logger;
  readonly #events: NodeEvents;
  #isOverloadLimitLifted = false;
  #state: NodeState = 'open';
  #failure: HearsayError | undefined;
  #closing: Promise<void> | undefined;
  /** The final status, saved before the storage closes. */
  #lastStatus: ReplicaStatus | undefined;

  readonly #commits: GroupCommit;
  readonly #pendingWrites: PendingWrites;
  readonly #removals = new RemovalWaiters();
  readonly #leaving = new Waiters<'leave'>();

  readonly #links: Links;
  readonly #timer = new TickTimer(() => this.#run(() => this.#replica.tick(now())));
  #isMovedQueued = false;
  #hasFailedClosing = false;

  constructor({ storage, replica, logger, events, spans }: NodeOptions) {
    super(replica, now);
    this.spans = spans ?? null;
    this.#storage = storage;
    this.#pendingWrites = pendingWritesOf(storage);
    this.#replica = replica;
    this.#logger = logger;
    this.#events = events;
    this.#links = new Links({
      replica,
      meter: this.meter,
      logger,
      isTraced: this.spans !== null,
      now,
      run: (action, hasChanged) => this.#run(action, hasChanged),
    });
    this.#commits = new GroupCommit({
      storage,
      replica,
      meter: this.meter,
      now,
      run: (action) => this.#run(action),
      committing: () => this.delivery.save(),
      batchClosed: (changed) => events.batchClosed(changed),
      failed: (cause) => this.#fail(cause),
    });
    this.disk = new FullDisk(storage, logger, this.#links);
    const fail = (cause: unknown): void => this.#fail(cause);
    this.delivery = new Delivery({ node: this, storage, replica, commits: this.#commits, fail });
    this.quorum = new Quorum({
      replica,
      meter: this.meter,
      spans: this.spans,
      logger,
      now,
      checkOpen: () => this.#checkOpen(),
      asked: () => this.#run(() => {}),
    });
    this.disk.ownRoom?.follow(() => {
      if (this.#state !== 'open') return;
      this.disk.roomChanged();
      this.#reportMoved();
    });
    void storage.damage?.then((failure) => this.#fail(failure));
    this.#afterStep();
  }

  get state(): NodeState {
    return this.#state;
  }

  get failure(): HearsayError | undefined {
    return this.#failure;
  }

  /** False as soon as either side has closed the link. */
  hasLink(link: LinkId): boolean {
    return this.#links.has(link);
  }

  get #hasPendingWrites(): boolean {
    return this.#commits.hasPendingWrites || !this.#removals.isIdle;
  }

  // ---------------------------------------------------------------- writing

  /**
   * Applies the edits in one batch. Throws `Overloaded`, `StorageFull`, `StorageClosed`, or the node's failure, and then writes
   * nothing. Pass `write` to settle an existing `Write`. `user` is the HTTP client whose share the write uses.
   */
  write(edits: readonly Edit[], write = new Write(this.quorum.replicate), follower?: BatchSpan, user?: string): Write {
    this.#admitWrite(user, edits[0]?.isSequel && { isSequel: true });
    const begin = now();
    const bytesBefore = user === undefined ? 0 : this.#storage.pendingBytes;
    const dots = this.#apply(edits, begin, follower?.span.context, user);
    if (user !== undefined) this.#pendingWrites.add(user, this.#storage.pendingBytes - bytesBefore, this.#commits.open);
    this.meter.writes++;
    this.delivery.written(dots);
    if (follower !== undefined) this.#commits.open.follow(follower);
    this.#commits.schedule();
    write.limit ??= this.#storage.room?.limit;
    write.settle(this.#commits.open, dots);
    this.#commits.afterWrite(begin.monoMs);
    return write;
  }

  /**
   * Removes everything under a prefix in slices, yielding between them. Readers that consult `removals.notes` see the
   * removal immediately. After a crash or close, it resumes at the next start. Throws the same errors as `write`.
   */
  removeUnder(prefix: Path, user?: string): Removing {
    this.#admitWrite(user);
    const removal = this.#replica.removeUnder(prefix, now(), user);
    this.meter.writes++;
    const removing = this.#removals.of(removal, this.quorum.replicate);
    removing.write.limit ??= this.#storage.room?.limit;
    // Commit the pending removal like any other write.
    this.#commits.begin();
    this.#commits.schedule();
    this.#run(() => {});
    return removing;
  }

  /** See `Quorum.relyingOn`. The write has skipped something under `prefixes`. */
  relyingOn(earlier: Clock, prefixes: readonly Path[]): Replicate {
    const removals = this.#replica.removals.notes.under(prefixes);
    return this.quorum.relyingOn(
      earlier,
      removals.map((removal) => this.#removals.of(removal, this.quorum.replicate).removed),
      prefixes,
    );
  }

  /** Returns a `Write` for a retried operation id. The earlier `dots` are durable once the open commit is. */
  repeated(dots: readonly Dot[], write = new Write(this.quorum.replicate), follower?: BatchSpan, user?: string): Write {
    // A full disk must not refuse a write that is already applied.
    this.#admitWrite(user, { needsRoom: false });
    this.#commits.begin();
    if (follower !== undefined) this.#commits.open.follow(follower);
    this.#commits.schedule();
    write.limit ??= this.#storage.room?.limit;
    return write.settle(this.#commits.open, dots);
  }

  /**
   * Exempts all further writes from the `Overloaded` limit, and from the margin of free space. Call it only just before
   * the store emits `closing`, so that the last writes of its listeners are not refused.
   */
  liftOverloadLimit(): void {
    this.#isOverloadLimitLifted = true;
  }

  /** From now on, `guard` is called before each write. It refuses the write by throwing. */
  addGuard(guard: () => void): void {
    this.#guards.push(guard);
  }

  /** Throws if a guard would refuse a write now. */
  checkGuards(): void {
    for (const guard of this.#guards) guard();
  }

  #admitWrite(user: string | undefined, options?: { readonly needsRoom?: false; readonly isSequel?: true }): void {
    try {
      this.#admit(user, options?.isSequel);
      if (options?.needsRoom !== false && !this.#isOverloadLimitLifted) this.disk.checkRoom();
      this.checkGuards();
    } catch (error) {
      this.#refused(error);
      throw error;
    }
  }

  #refused(error: unknown): void {
    this.meter.refusedWrites.add(error instanceof HearsayError ? error.code : 'Internal');
  }

  #checkOpen(): void {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#state !== 'open') throw storeClosed();
  }

  #admit(user?: string, isSequel = false): void {
    this.#checkOpen();
    if (this.#leaving.size > 0)
      throw new HearsayError('Leaving', 'This node is leaving its cluster. Write to another node.');
    const { pendingBytes } = this.#storage;
    if (this.#pendingWrites.admits(pendingBytes, user) || this.#isOverloadLimitLifted || isSequel) return;
    throw new HearsayError(
      'Overloaded',
      `${pendingBytes} bytes of writes are not durable yet. Await some before writing more.`,
      { pendingBytes, limit: PENDING_BYTES_MAX },
    );
  }

  #apply(edits: readonly Edit[], at: Now, trace: Uint8Array | undefined, user: string | undefined): Dot[] {
    this.#commits.begin();
    try {
      return this.#replica.write(edits, at, trace, user);
    } catch (error) {
      if (!isCleanRefusal(error, edits.length)) this.#fail(error);
      this.#refused(error);
      throw error;
    }
  }

  /** Resolves when all earlier writes are durable. It waits through a stall, and rejects if the node fails. */
  async flush(): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure;
    return this.#commits.flush();
  }

  /** A user's `flush`. On a full disk it ends like an awaited write, or resolves if only the node's own records wait. */
  async flushWrites(): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure;
    await (this.#hasPendingWrites ? this.disk.limited(this.flush()) : this.disk.unlessFull(() => this.flush()));
  }

  /** Like `flush`, but it also resolves if the storage stalls. Never use it to confirm a user's write. */
  flushUnlessStalled(): Promise<void> {
    return unlessStalled(this.#storage.stall, this.flush());
  }

  /**
   * Calls back as soon as no batch is open, with the commit that makes all readable data durable. Never calls back once
   * the node has failed or closed.
   */
  atBatchClose(callback: (commit: Commit) => void): void {
    if (this.#state !== 'failed' && this.#state !== 'closed') this.#commits.atBatchClose(callback);
  }

  // ---------------------------------------------------------------- local and remote state

  /** Resolves with the events that this node has seen, once they are durable. See `ReplicaCore.seenHere`. */
  seenHere(): Promise<Clock> {
    return this.batchClosed(() => this.#replica.seenHere());
  }

  /**
   * Runs `read` when no batch is open. Resolves once the data it read is durable, so that callers never see data that
   * could be lost. Rejects if `read` throws or the node closes or fails.
   */
  batchClosed<Value>(read: () => Value): Promise<Value> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    if (this.#state === 'closed') return Promise.reject(storeClosed());
    // Each read would stay in memory until the stall ends.
    const { room } = this.#storage;
    if (room?.isOverdue) return Promise.reject(room.refusal());
    return this.disk.limited(this.#commits.read(read));
  }

  /** Like `batchClosed`, but on a full disk it reads what is in memory, as the handles of a store always do. */
  async readEvenIfFull<Value>(read: () => Value): Promise<Value> {
    if (this.#state !== 'open') return this.batchClosed(read);
    let durable: { readonly value: Value } | undefined;
    await this.disk.unlessFull(async () => (durable = { value: await this.batchClosed(read) }));
    return durable === undefined ? read() : durable.value;
  }

  /** On a leaf: the ids of the members that must answer before its next batch can be validated. */
  awaitedMembers(): string[] {
    return this.#state === 'open' ? (this.#replica.outcomes?.awaitedMembers ?? []) : [];
  }

  /** Whether this leaf keeps saved data that a member has refused to take back. */
  get keepsLost(): boolean {
    return this.#replica.authorWait?.isOn === true || this.#replica.outcomes?.isHeldBack === true;
  }

  // ---------------------------------------------------------------- membership

  /** Reports that a peer could not be reached at any of its addresses. */
  dialFailed(peer: string): void {
    this.#run(() => this.#replica.admin.dialFailed(peer, now()));
  }

  /**
   * Advertises the node's addresses. Skips the `Overloaded` check, because the write is tiny and no caller would retry
   * it.
   */
  announce(urls: readonly string[]): void {
    if (this.#state === 'open' && this.#leaving.size === 0) this.#run(() => this.#replica.admin.announce(urls, now()));
  }

  /**
   * Runs an action that changes the replica's metadata, such as membership or tokens. Rethrows the replica's errors.
   */
  change(act: (replica: ReplicaCore, now: Now) => void): void {
    this.#admit();
    act(this.#replica, now());
    this.#run(() => {});
  }

  /** Stores a key of the node's own state with the next commit. */
  keep(key: string, value: Uint8Array): void {
    this.keepAll(() => this.#storage.put(key, value));
  }

  /** See `GroupCommit.keepOpen`. */
  keepCommitOpen(): void {
    this.#commits.keepOpen();
  }

  /** Like `keep`, for a function that changes such keys in the storage. If it throws, the node fails. */
  keepAll(write: () => void): void {
    this.#run(() => {
      this.#commits.begin();
      write();
    });
  }

  /** Runs an action on the replica, then its effects. If it throws, the node fails. Does nothing once the node is over. */
  run(action: () => void): void {
    this.#run(action);
  }

  /** See `ReplicaCore.setAway`. */
  setAway(isAway: boolean): void {
    this.#run(() => this.#replica.setAway(isAway, now()));
  }

  /** See `ReplicaCore.share`. Does nothing once the node has failed or closed. */
  sendPresence(update: PresenceUpdate): void {
    this.#run(() => this.#replica.share(update, now()));
  }

  /**
   * Refuses new writes, and resolves once other members have all local data and know that this node has left. If it
   * rejects, the caller must call `stay`. If it throws synchronously, nothing has changed.
   */
  leave(options: WaitOptions, tooLate: () => Error): Promise<void> {
    this.#admit();
    this.disk.checkRoom();
    const left = this.#leaving.wait('leave', options, tooLate);
    this.#run(() => this.#replica.admin.leave(now()));
    return left;
  }

  get isLeaving(): boolean {
    return this.#leaving.size > 0;
  }

  /** Cancels `leave`. */
  stay(): void {
    this.#run(() => this.#replica.admin.stay(now()));
  }

  // ---------------------------------------------------------------- connections

  /** Takes ownership of an open connection. Returns the id of its link, or nothing if the node refuses it. */
  connect(connection: Connection, options: ConnectOptions): LinkId | void {
    if (this.#state !== 'open') return connection.close('Closing', 'this node is shutting down');
    if (this.disk.ownRoom?.isOverdue) return connection.close(...DISK_FULL);
    return this.#links.add(connection, options);
  }

  // ---------------------------------------------------------------- the loop

  /** Runs an action on the replica, then its effects. */
  #run(action: () => void, hasChanged?: () => boolean): void {
    if (this.#state === 'failed' || this.#state === 'closed') return;
    try {
      action();
      if (hasChanged?.() ?? true) this.#afterStep();
    } catch (error) {
      this.#fail(error);
    }
  }

  #afterStep(): void {
    for (const effect of this.#replica.takeEffects()) this.#carryOut(effect);
    this.#commits.schedule();
    // An idle store must not keep the process alive.
    this.#timer.set(this.#replica.nextTickMs(), !this.#removals.isIdle);
    this.#reportMoved();
  }

  #carryOut(effect: Effect): void {
    switch (effect.type) {
      case 'send':
        return this.#links.send(effect.link, effect.bytes);
      case 'close':
        return this.#links.close(effect.link, effect.code, effect.reason);
      case 'identified':
      case 'outdated':
        return this.#links.identified(effect);
      case 'members':
        return this.#events.members?.();
      case 'outcome':
        return this.quorum.answered(effect.outcome);
      case 'removed':
        this.delivery.removed(effect.removed.events);
        return this.#removals.over(effect.removed, this.#commits.open);
      case 'traced':
        return this.#followReceived(effect.node, effect.context);
      case 'presence':
        return this.#events.presence?.(effect.word);
      case 'liveness':
        return this.#events.livenessState?.(effect.node, effect.state);
      case 'left':
        return this.#leaving.resolve('leave');
      case 'log':
        return this.#logger[effect.level](effect.fields, effect.message);
      default:
        return unreachable(effect);
    }
  }

  /** Traces a write that arrived with a peer's trace context, until the commit that contains it is durable. */
  #followReceived(node: string, context: Uint8Array): void {
    const span = this.spans?.received(context, this.id, node, this.#links.arrivedMs);
    if (span) this.#commits.current.follow(span);
  }

  #reportMoved(): void {
    if (this.#isMovedQueued) return;
    this.#isMovedQueued = true;
    soon(() => {
      this.#isMovedQueued = false;
      this.delivery.update();
      this.#events.moved();
    });
  }

  // ---------------------------------------------------------------- closing and failure

  /** Stops at once, like a failure, without another commit. Callers get `error`, except those of a commit in flight. */
  end(error: HearsayError): void {
    this.#fail(error, error, { isStorageIntact: true });
  }

  #fail(cause: unknown, failure = failureOf(cause), { isStorageIntact = false } = {}): void {
    // The storage may roll back uncommitted data without notifying the engine.
    this.#replica.engine.forgetShown('');
    if (this.#state === 'failed' || this.#state === 'closed') return;
    const isClosing = this.#state === 'closing';
    this.#state = 'failed';
    this.#failure = failure;
    this.#hasFailedClosing = isClosing;
    const { room } = this.#storage;
    if (room && failure.code === 'StorageFull' && this.#hasPendingWrites) room.hasLostWrites = true;
    this.#timer.stop();
    this.#logger.error(
      { code: failure.code, reason: failure.message, cause: failure.cause },
      'store failed; writes are refused until it is reopened',
    );
    // The pending data may include a partial batch.
    this.#storage.abandon(failure);
    const lostCount = this.#commits.fail(failure, { isStorageIntact });
    this.#rejectWaiters(failure);
    this.#removals.fail(failure);
    if (failure.code === 'SpaceDeleted') this.#links.closeAll(failure.code, failure.message);
    else this.#links.closeAll('StorageFailed', "this node's store has failed");
    if (!isClosing || lostCount > 0) this.#events.failed(failure, lostCount);
  }

  #rejectWaiters(error: HearsayError): void {
    this.quorum.end(error);
    this.#leaving.rejectAll(error);
  }

  /** Refuses new writes. This is the first step of closing, for callers that have other work to do before `close`. */
  stopWriting(): void {
    if (this.#state === 'open') this.#state = 'closing';
    // That work may wait for a commit.
    this.disk.ownRoom?.stall.giveUp();
  }

  /**
   * Commits pending writes, says goodbye to peers and closes the storage. Rejects if the last commit fails, but still
   * releases everything. Idempotent. `readLast` runs just before the storage closes, and must not reject.
   */
  close(readLast?: () => Promise<unknown>): Promise<void> {
    this.#closing ??= this.#close(readLast).catch((error: unknown) => {
      // The next start makes up for the node's own records and for the last checkpoint.
      const isHarmless = hasCode(error, ['StorageFull']) && this.disk.ownRoom?.hasLostWrites === false;
      if (!isHarmless) throw error;
    });
    return this.#closing;
  }

  async #close(readLast: (() => Promise<unknown>) | undefined): Promise<void> {
    try {
      this.stopWriting();
      this.#storage.stall?.giveUp();
      this.#rejectWaiters(storeClosed());
      if (this.#state === 'closing') {
        await this.flush();
        // The replica sends its last messages only if all its data is durable, so nothing more may arrive.
        this.#links.stopReceiving();
        this.delivery.update();
        if (this.delivery.isChanged) this.#commits.begin();
        await this.flush();
        this.#run(() => this.#replica.close(now()));
        await this.flush();
        this.#removals.postpone(DURABLE, storeClosed());
        // All data is durable. A disk without room for the exact time must not fail the call.
        await this.delivery.commitContact().catch(() => {});
      }
      // A commit may have failed between `stopWriting` and this call. The owner of a named space reports its failure.
      const isOwnFailure = this.#replica.spaceName === undefined && this.#failure?.code === 'StorageFailed';
      if (this.#hasFailedClosing && (this.disk.ownRoom !== undefined || isOwnFailure)) throw this.#failure;
    } finally {
      if (this.#state !== 'failed') this.#state = 'closed';
      this.#commits.rejectReaders(storeClosed());
      this.#timer.stop();
      await this.#links.shutDown();
      this.#lastStatus = this.#replica.status(now());
      if (readLast !== undefined) await readLast();
      await this.#storage.close();
      this.#state = 'closed';
    }
  }

  // ---------------------------------------------------------------- inspection

  status(): ReplicaStatus {
    return this.#lastStatus ?? this.#replica.status(now());
  }
}
