/**
 * The node: a replica with a real disk, real connections and real time around it. (The simulator is the other one.)
 *
 *     write ─▶ replica.write ─┐
 *     message ─▶ .receive ────┼─▶ dirty ─▶ group commit (group-commit.ts) ─▶ durable ─▶ messages go, writes resolve
 *     time ─▶ .tick ──────────┘
 *
 * When a commit fails, this node is over: what it holds in memory is ahead of the disk. Every pending write fails, all
 * links are closed (no peer has heard of what was lost, since nothing is told before it is durable), writes are refused,
 * and reads show what the disk has. Opening the store again begins from there.
 *
 * Always true: the replica's effects are carried out in their order; the state never goes back: open, closing, failed, closed.
 */
import type { Effect, LinkId, Now, PeerState, PresenceWord } from '../protocol/terms.ts';
import type { Dot } from '../../crdts/dot.ts';
import type { Edit, Engine } from '../../crdts/engine.ts';
import { HearsayError } from '../../crdts/error.ts';
import type { Path } from '../../crdts/path.ts';
import type { Clock } from '../../crdts/clock.ts';
import { Write } from './write.ts';
import { GOODBYE_MS, PENDING_BYTES_MAX } from './limits.ts';
import { type Commit, DURABLE, GroupCommit } from './group-commit.ts';
import { Meter } from '../telemetry/meter.ts';
import { BatchSpan } from '../telemetry/batch-span.ts';
import type { Spans } from '../telemetry/spans.ts';
import type { Storage } from '../storage/contract.ts';
import type { Connection } from '../transport/contract.ts';
import { idle, soon, type Timer } from '../system/timers.ts';
import type { Logger } from './logger.ts';
import { unreachable } from '../protocol/unreachable.ts';
import type { Subject } from '../inspect/subject.ts';
import type { Proven } from '../cluster/grants.ts';
import type { MemberEntry } from '../cluster/membership.ts';
import type { ListedToken } from '../cluster/tokens.ts';
import { Quorum } from './quorum.ts';
import { RemovalWaiters, type Removing } from './removing.ts';
import { UnsentWrites } from './unsent-writes.ts';
import { type WaitOptions, Waiters } from './waiters.ts';
import type { Expected } from '../replica/meeting.ts';
import type { ReplicaCore, ReplicaMeasures, ReplicaStatus } from '../replica/contract.ts';
import type { Removals } from '../replica/removals.ts';

export interface NodeEvents {
  /** A batch was sealed, and these paths have changed in it; null: too many to note. The clock contains it, and nothing later. */
  readonly batchClosed: (changed: readonly Path[] | null) => void;
  /** Something was sent, received or made durable; at most once in a turn of the event loop. */
  readonly moved: () => void;
  /** The table of members has changed. */
  readonly members?: (() => void) | undefined;
  /** The failure detector has changed its mind about a member. */
  readonly livenessState?: ((node: string, state: PeerState) => void) | undefined;
  /** Somebody elsewhere says something of himself. */
  readonly presence?: ((word: PresenceWord) => void) | undefined;
  /** The storage has failed, or the replica has; once. `lostCount` writes were pending and nobody awaits them. */
  readonly failed: (error: HearsayError, lostCount: number) => void;
}

type NodeReplica = ReplicaCore & { readonly engine: Engine; readonly removals: Removals };

export interface NodeOptions {
  readonly storage: Storage;
  readonly replica: NodeReplica;
  readonly logger: Logger;
  readonly events: NodeEvents;
  /** Absent: nothing is traced. */
  readonly spans?: Spans | null | undefined;
}

export interface ConnectOptions {
  readonly isDialer: boolean;
  /** What a handshake has proven of the other end; the hello has to say the same. Absent: nothing. */
  readonly proven?: Proven | undefined;
  /** Of an address that was dialled: who had it. Absent: anybody may answer. */
  readonly expected?: Expected | undefined;
  /** Told who is at the other end, once its hello was accepted. */
  readonly identified?: ((node: string) => void) | undefined;
}

export type NodeState = 'open' | 'failed' | 'closing' | 'closed';

export const now = (): Now => ({ monoMs: performance.now(), wallMs: Date.now() });

/** The longest delay that timers take; longer ones fire at once. */
const TIMER_MS_MAX = 2 ** 31 - 1;

export class Node {
  /** What it has counted so far. */
  readonly meter = new Meter();
  /** null: nothing is traced. */
  readonly spans: Spans | null;
  /** What is waited for at other members. */
  readonly quorum: Quorum;
  readonly #storage: Storage;
  readonly #replica: NodeReplica;
  readonly #logger: Logger;
  readonly #events: NodeEvents;
  #isLastTurn = false;
  #state: NodeState = 'open';
  #failure: HearsayError | undefined;
  #closing: Promise<void> | undefined;
  /** From the end on: there is no storage to look into any more. */
  #lastStatus: ReplicaStatus | undefined;

  readonly #commits: GroupCommit;
  readonly #removals = new RemovalWaiters();
  /** null: this node is a member. */
  readonly #unsent: UnsentWrites | null;
  readonly #leaving = new Waiters<'leave'>();

  readonly #links = new Map<LinkId, Connection>();
  readonly #identified = new Map<LinkId, (node: string) => void>();
  /** Connections that have not ended, also those that are closing and no link any more. */
  readonly #connections = new Set<Connection>();
  #linkCount = 0;
  #partedMs: number | undefined;
  /** When the message came that is being taken in; kept where something is traced. */
  #arrivedMs = 0;

  #timer: Timer | undefined;
  #timerMs = Number.POSITIVE_INFINITY;
  #isMoved = false;

  constructor({ storage, replica, logger, events, spans }: NodeOptions) {
    this.spans = spans ?? null;
    this.#storage = storage;
    this.#replica = replica;
    this.#logger = logger;
    this.#events = events;
    const { identity } = this.subject();
    this.#unsent =
      identity.self.role === 'leaf' ? new UnsentWrites(replica.engine, (actor) => identity.isOwn(actor)) : null;
    this.#commits = new GroupCommit({
      storage,
      replica,
      meter: this.meter,
      now,
      run: (action) => this.#run(action),
      committing: () => this.#unsent?.save(),
      batchClosed: (changed) => events.batchClosed(changed),
      failed: (cause) => this.#fail(cause),
    });
    this.quorum = new Quorum({
      replica,
      meter: this.meter,
      spans: this.spans,
      logger,
      now,
      checkOpen: () => this.#checkOpen(),
      asked: () => this.#run(() => {}),
    });
    void storage.damage?.then((failure) => this.#fail(failure));
    this.#carryOn();
  }

  get state(): NodeState {
    return this.#state;
  }

  get failure(): HearsayError | undefined {
    return this.#failure;
  }

  /** Wall time at which the last connection ended; undefined while there is one, and before the first. */
  get partedMs(): number | undefined {
    return this.#links.size === 0 ? this.#partedMs : undefined;
  }

  get linkCount(): number {
    return this.#links.size;
  }

  // ---------------------------------------------------------------- writing

  /**
   * Carries the edits out, all in one batch. Throws `Overloaded`, `StorageClosed`, and after a failure that failure; then
   * nothing was written. `write`: one that was made before.
   */
  write(edits: readonly Edit[], write = new Write(this.quorum.replicate), follower?: BatchSpan): Write {
    this.#admitWrite();
    const begin = now();
    const dots = this.#apply(edits, begin, follower?.span.context);
    this.meter.writes++;
    this.#unsent?.written(dots);
    if (follower !== undefined) this.#commits.open.follow(follower);
    this.#commits.schedule();
    write.settle(this.#commits.open, dots);
    this.#commits.wrote(begin.monoMs);
    return write;
  }

  /**
   * Removes all that lies under a prefix, in slices between which others get their turns. To who reads by `removals.notes`, it is
   * gone at once. After a crash, or a close in the middle, it goes on at the next start. Throws as `write` does.
   */
  removeUnder(prefix: Path): Removing {
    this.#admitWrite();
    const removal = this.#replica.removeUnder(prefix, now());
    this.meter.writes++;
    const removing = this.#removals.begun(removal, this.quorum.replicate);
    // Its note is as durable as any other write.
    this.#commits.begin();
    this.#commits.schedule();
    this.#run(() => {});
    return removing;
  }

  /** What was written before, under the same operation id: durable with what is under way, at the latest. */
  repeated(dots: readonly Dot[], write = new Write(this.quorum.replicate), follower?: BatchSpan): Write {
    this.#admitWrite();
    this.#commits.begin();
    if (follower !== undefined) this.#commits.open.follow(follower);
    this.#commits.schedule();
    return write.settle(this.#commits.open, dots);
  }

  /** What is written in this turn is the last there will be: it is taken however far the disk is behind. */
  takeLast(): void {
    this.#isLastTurn = true;
  }

  #admitWrite(): void {
    try {
      this.#admit();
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
    if (this.#state !== 'open') throw closedError();
  }

  #admit(): void {
    this.#checkOpen();
    if (this.#leaving.size > 0) throw new HearsayError('Leaving', 'this node is leaving its cluster: write elsewhere');
    const { pendingBytes } = this.#storage;
    if (pendingBytes <= PENDING_BYTES_MAX || this.#isLastTurn) return;
    throw new HearsayError(
      'Overloaded',
      `${pendingBytes} bytes of writes are not durable yet: await some of them before writing more`,
      { pendingBytes, limit: PENDING_BYTES_MAX },
    );
  }

  #apply(edits: readonly Edit[], at: Now, trace: Uint8Array | undefined): Dot[] {
    this.#commits.begin();
    try {
      return this.#replica.write(edits, at, trace);
    } catch (error) {
      const isStorages = isOfStorage(error);
      // Of a single edit, nothing is written before it is decided.
      const isWhole = error instanceof HearsayError && (edits.length === 1 || EARLY_REFUSALS.has(error.code));
      // Otherwise half of a batch is written, which must never be committed.
      if (isStorages || !isWhole) this.#fail(error);
      this.#refused(error);
      throw error;
    }
  }

  /** Resolves once all that was written up to now is durable. Rejects as an awaited write does. */
  async flush(): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure;
    return this.#commits.flush();
  }

  /**
   * Calls back at a moment when everything that can be read is sealed, at once if it is, with the commit that makes it
   * durable. Never, once the node has failed or closed.
   */
  atBatchClose(callback: (commit: Commit) => void): void {
    if (this.#state !== 'failed' && this.#state !== 'closed') this.#commits.atBatchClose(callback);
  }

  // ---------------------------------------------------------------- what is here, and elsewhere

  /** Ids of the members that count. */
  memberIds(): ReadonlySet<string> {
    return this.#replica.memberIds();
  }

  /** See `ReplicaCore.markSync`. */
  markSync(): ReturnType<ReplicaCore['markSync']> {
    return this.#replica.markSync();
  }

  /** What is seen here, durable; see `ReplicaCore.seenHere`. */
  seenHere(): Promise<Clock> {
    return this.batchClosed(() => this.#replica.seenHere());
  }

  /**
   * What `read` gives at a moment when everything that can be read is sealed; resolves once that is durable, so that nobody
   * is told of what may be lost. Rejects with what `read` throws, and when the node ends.
   */
  batchClosed<Value>(read: () => Value): Promise<Value> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    if (this.#state === 'closed') return Promise.reject(closedError());
    return this.#commits.read(read);
  }

  /** On a leaf: the number of the user's writes that no member is known to have. */
  unsentCount(): number {
    this.#updateUnsent();
    return (this.#unsent?.count ?? 0) + this.#replica.removals.notes.size;
  }

  /** On a leaf: whether this member lacks one of the user's writes, including those that the token does not allow it to send. */
  isLacking(member: string): boolean {
    if (this.#state !== 'open') return false;
    const behind = this.subject().told?.clockOf(member)?.behind;
    return behind === undefined || this.#unsent?.writtenAmong(behind).isEmpty === false;
  }

  #updateUnsent(): void {
    const unsent = this.#unsent;
    if (unsent === null || this.#state === 'failed' || this.#state === 'closed') return;
    // The writes of a large removal are counted when it ends.
    if (!this.#replica.removals.isIdle) return;
    const { members, told } = this.subject();
    const lacking = members.flatMap((member) => told?.clockOf(member)?.behind ?? []);
    if (lacking.length === 0) return;
    const before = unsent.count;
    try {
      unsent.update(lacking.reduce((all, each) => all.intersect(each)));
    } catch (error) {
      return this.#fail(error);
    }
    // Other changes go with the next commit. After the last acknowledgement there may be none before the process ends.
    if (before > 0 && unsent.count === 0) this.#commits.begin();
    this.#commits.schedule();
  }

  /** For the questions of src/inspect. */
  subject(): Subject {
    return this.#replica.subject(now());
  }

  /** Some value here is not what was written, as far as is known, and no peer has said yet what it was. */
  get isDoubtful(): boolean {
    return this.#replica.isDoubtful;
  }

  /** Ids of the members that have these dots, durable. */
  holdersOf(dots: readonly Dot[]): string[] {
    return this.#replica.holdersOf(dots);
  }

  /** See `ReplicaCore`. */
  get isOneOfAll(): boolean {
    return this.#replica.isOneOfAll;
  }

  /** See `ReplicaCore.isLone`. */
  get isLone(): boolean {
    return this.#replica.isLone;
  }

  // ---------------------------------------------------------------- membership

  /** This node's id, which changes only when a copy of its store is found running. */
  get id(): string {
    return this.#replica.node;
  }

  get cluster(): string | null {
    return this.#replica.cluster;
  }

  get isRemoved(): boolean {
    return this.#replica.isRemoved;
  }

  members(): readonly MemberEntry[] {
    return this.#replica.members();
  }

  /** A peer could not be reached at any of its addresses. */
  dialFailed(peer: string): void {
    this.#run(() => this.#replica.dialFailed(peer, now()));
  }

  /** Whether a token was revoked, as far as is known here. */
  isRevoked(id: string): boolean {
    return this.#replica.isRevoked(id);
  }

  /** Tokens that were made, the oldest first. */
  tokens(): ListedToken[] {
    return this.#replica.tokens();
  }

  /** Where it takes connections, as others may dial it. However far the disk is behind: a few bytes, and nobody is there who could try again. */
  announce(urls: readonly string[]): void {
    if (this.#state === 'open' && this.#leaving.size === 0) this.#run(() => this.#replica.announce(urls, now()));
  }

  /** Something that changes what this node says of itself or of others; throws what the replica throws. */
  change(act: (replica: ReplicaCore, now: Now) => void): void {
    this.#admit();
    act(this.#replica, now());
    this.#run(() => {});
  }

  /** As that of the replica. */
  setAway(isAway: boolean): void {
    this.#run(() => this.#replica.setAway(isAway, now()));
  }

  /** As that of the replica. Where the store takes no writes, it is nothing. */
  share(word: PresenceWord): void {
    this.#run(() => this.#replica.share(word, now()));
  }

  /**
   * Resolves once others have all that is here, and know that this node has left. Refuses writes from now on. When it rejects,
   * `stay` is to follow; when it throws, nothing has begun.
   */
  leave(options: WaitOptions, tooLate: () => Error): Promise<void> {
    this.#admit();
    const left = this.#leaving.wait('leave', options, tooLate);
    this.#run(() => this.#replica.leave(now()));
    return left;
  }

  /** Gives up leaving. */
  stay(): void {
    this.#run(() => this.#replica.stay(now()));
  }

  // ---------------------------------------------------------------- connections

  /** Takes over a connection that is open. */
  connect(connection: Connection, { isDialer, proven, expected, identified }: ConnectOptions): void {
    if (this.#state !== 'open') return connection.close('Closing', 'this node is shutting down');
    const link = ++this.#linkCount;
    this.#links.set(link, connection);
    if (identified !== undefined) this.#identified.set(link, identified);
    this.#connections.add(connection);
    this.meter.connections++;
    this.#logger.info({ remote: connection.remote, link }, 'connected');
    connection.onMessage = (bytes) => {
      this.meter.bytesReceived += bytes.length;
      if (this.spans !== null) this.#arrivedMs = performance.now();
      if (this.#links.has(link)) this.#run(() => this.#replica.receive(link, bytes, now()));
    };
    connection.onProgress = () => this.#run(() => this.#replica.receiving(link, now()));
    connection.onClose = (code, reason) => {
      this.#connections.delete(connection);
      this.#identified.delete(link);
      this.#logger.info({ remote: connection.remote, link, code, reason }, 'disconnected');
      this.#partedMs = Date.now();
      if (this.#links.delete(link)) this.#run(() => this.#replica.disconnect(link, now()));
    };
    this.#run(() => this.#replica.connect(link, now(), isDialer, proven, expected));
  }

  // ---------------------------------------------------------------- the loop

  /** Hands something to the replica, then does what follows from it. */
  #run(action: () => void): void {
    if (this.#state === 'failed' || this.#state === 'closed') return;
    try {
      action();
      this.#carryOn();
    } catch (error) {
      this.#fail(error);
    }
  }

  #carryOn(): void {
    for (const effect of this.#replica.takeEffects()) this.#carryOut(effect);
    this.#commits.schedule();
    this.#setTimer();
    this.#announce();
  }

  #carryOut(effect: Effect): void {
    switch (effect.type) {
      case 'send':
        this.meter.bytesSent += effect.bytes.length;
        return this.#links.get(effect.link)?.send(effect.bytes);
      case 'close':
        return this.#disconnect(effect.link, effect.code, effect.reason);
      case 'identified':
        return this.#identified.get(effect.link)?.(effect.node);
      case 'members':
        return this.#events.members?.();
      case 'outcome':
        return this.quorum.answered(effect.outcome);
      case 'removed':
        this.#unsent?.add(effect.removed.events);
        return this.#removals.over(effect.removed, this.#commits.open);
      case 'traced':
        return this.#followReceived(effect.node, effect.context);
      case 'presence':
        return this.#events.presence?.(effect.word);
      case 'verdict':
        return this.#events.livenessState?.(effect.node, effect.state);
      case 'left':
        return this.#leaving.resolve('leave');
      case 'log':
        return this.#logger[effect.level](effect.fields, effect.message);
      default:
        return unreachable(effect);
    }
  }

  /** A peer's write that is traced there has come; what is open is sealed with it in it. */
  #followReceived(node: string, context: Uint8Array): void {
    const attributes = { 'hearsay.node': this.id, 'hearsay.from': node };
    const span = this.spans?.received(context, { attributes, beginMs: this.#arrivedMs });
    if (span === undefined || span === null) return;
    this.#commits.current.follow(new BatchSpan(span));
  }

  #disconnect(link: LinkId, code: string, reason: string): void {
    const connection = this.#links.get(link);
    this.#links.delete(link);
    connection?.close(code, reason);
  }

  #setTimer(): void {
    const nextMs = this.#replica.nextTickMs();
    // Waking up too early costs nothing: the replica looks at its clock, and says again when it wants to be called.
    if (nextMs >= this.#timerMs) return;
    this.#timerMs = nextMs;
    clearTimeout(this.#timer);
    const delayMs = Math.min(Math.max(0, nextMs - performance.now()), TIMER_MS_MAX);
    // After the messages that have arrived by now: after a pause of this process they are what shows that peers are alive.
    this.#timer = setTimeout(() => soon(() => this.#tick()), delayMs);
    // A store that is open, and does nothing, does not keep its process alive.
    if (this.#removals.isIdle) idle(this.#timer);
  }

  #tick(): void {
    this.#timerMs = Number.POSITIVE_INFINITY;
    this.#run(() => this.#replica.tick(now()));
  }

  #announce(): void {
    if (this.#isMoved) return;
    this.#isMoved = true;
    soon(() => {
      this.#isMoved = false;
      this.#updateUnsent();
      this.#events.moved();
    });
  }

  // ---------------------------------------------------------------- the end

  #fail(cause: unknown): void {
    // The storage takes back what is not durable, without telling the engine.
    this.#replica.engine.lists.forget('');
    if (this.#state === 'failed' || this.#state === 'closed') return;
    const failure = failureOf(cause);
    const isClosing = this.#state === 'closing';
    this.#state = 'failed';
    this.#failure = failure;
    clearTimeout(this.#timer);
    this.#logger.error(
      { code: failure.code, reason: failure.message, cause: failure.cause },
      'the store has failed: it takes no more writes until it is opened again',
    );
    // Half a batch may be among what is pending.
    this.#storage.abandon(failure);
    const lostCount = this.#commits.fail(failure);
    this.#rejectWaiters(failure);
    this.#removals.fail(failure);
    for (const link of [...this.#links.keys()]) {
      this.#disconnect(link, 'StorageFailed', 'the store of this node has failed');
    }
    if (!isClosing || lostCount > 0) this.#events.failed(failure, lostCount);
  }

  #rejectWaiters(error: HearsayError): void {
    this.quorum.end(error);
    this.#leaving.rejectAll(error);
  }

  /** Refuses writes from now on: the first step of closing, for those who have more to do before the rest. */
  stopWriting(): void {
    if (this.#state === 'open') this.#state = 'closing';
  }

  /**
   * Finishes what is under way, commits, says goodbye to peers and closes the storage. Rejects when the last commit fails;
   * everything is released all the same. Idempotent.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    try {
      this.stopWriting();
      this.#rejectWaiters(closedError());
      if (this.#state === 'closing') {
        await this.flush();
        this.#updateUnsent();
        this.#run(() => this.#unsent?.save());
        this.#run(() => this.#replica.close(now()));
        await this.flush();
        this.#removals.postpone(DURABLE, closedError());
      }
    } finally {
      if (this.#state !== 'failed') this.#state = 'closed';
      this.#commits.rejectReaders(closedError());
      clearTimeout(this.#timer);
      await this.#allDisconnected();
      this.#lastStatus = this.#replica.status(now());
      await this.#storage.close();
      this.#state = 'closed';
    }
  }

  /** Waits for the connections to end; each was told to, and those that take too long are left to their transport. */
  async #allDisconnected(): Promise<void> {
    for (const connection of this.#connections) connection.close('Closing', 'this node is shutting down');
    if (this.#connections.size === 0) return;
    let timer: Timer | undefined;
    const tooLate = new Promise<void>((resolve) => {
      timer = setTimeout(resolve, GOODBYE_MS);
    });
    const ended = [...this.#connections].map(
      (connection) =>
        new Promise<void>((resolve) => {
          const { onClose } = connection;
          connection.onClose = (code, reason) => {
            onClose(code, reason);
            resolve();
          };
        }),
    );
    await Promise.race([Promise.all(ended), tooLate]);
    clearTimeout(timer);
  }

  // ---------------------------------------------------------------- looking in

  status(): ReplicaStatus {
    return this.#lastStatus ?? this.#replica.status(now());
  }

  measures(): ReplicaMeasures {
    return this.#replica.measures();
  }
}

/** What a leaf may not write, and what the disk has damaged, is found out before the first of a batch is written. */
const EARLY_REFUSALS: ReadonlySet<string> = new Set(['OutsideInterests', 'NotPermitted', 'RecordDamaged']);

const closedError = (): HearsayError => new HearsayError('StorageClosed', 'this store is closed: open it again');

const isOfStorage = (cause: unknown): cause is HearsayError =>
  cause instanceof HearsayError && /^(Storage|PageDamaged$|FormatTooNew$)/.test(cause.code);

function failureOf(cause: unknown): HearsayError {
  if (isOfStorage(cause)) return cause;
  const text = 'the store has failed and takes no more writes; what was committed before is kept. Open it again.';
  return new HearsayError('StorageFailed', text, {}, cause);
}
