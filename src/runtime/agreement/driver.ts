/**
 * Runs a member's agreement state machine against a real disk, real links and real time.
 *
 *     requests, lane messages, finished fsyncs, the timer ─▶ machine ─▶ once per turn of the event loop: its effects
 *
 * A write of the voting state waits for room on a full disk. To the machine, that is a slow fsync.
 *
 * If the write fails otherwise, or the machine throws, this member's agreement stops until the store is opened
 * again. Ordinary data and the local view keep working, and the other members treat this one as absent.
 *
 * The voting state belongs to one node id. A member that takes a new id starts without it.
 *
 * src/core/agreement/contract.ts describes the machine, src/runtime/mesh/lanes.ts a *lane*, and voting-file.ts the
 * voting state.
 */
import { randomBytes } from 'node:crypto';
import { HearsayError, hasCode } from '../../../crdts/errors/error.ts';
import type { ErrorCode } from '../../../crdts/errors/error-code.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import { Agreement } from '../../core/agreement/agreement.ts';
import {
  type AgreementEffect,
  type AgreementMachine,
  type Command,
  LANE_BYTE,
  type SavedView,
  type Ticket,
} from '../../core/agreement/contract.ts';
import type { Answer, RowChange } from '../../core/protocol/agreement.ts';
import type { Now } from '../../core/protocol/terms.ts';
import { unreachable } from '../../core/protocol/unreachable.ts';
import { messageOf, storeClosed } from '../../platform/storage/refusals.ts';
import { isFull } from '../../platform/storage/disk-space.ts';
import { soon, type Timer } from '../../platform/system/timers.ts';
import type { Logger } from '../node/logger.ts';
import { type Node, now } from '../node/node.ts';
import { Waiters } from '../../platform/system/waiters.ts';
import { Lanes } from '../mesh/lanes.ts';
import { ViewSaver } from './saved-view.ts';
import type { LoadedVote, VotingDisk } from './voting-file.ts';

export interface DriverOptions {
  readonly node: Node;
  readonly store: OrderedStore;
  readonly vote: LoadedVote;
  readonly isWan: boolean;
  readonly logger: Logger;
}

export type ViewListener = (revision: number, changes: readonly RowChange[]) => void;

type Persist = Extract<AgreementEffect, { type: 'persist' }>;
type Commanded = Extract<AgreementEffect, { type: 'commanded' }>;
/** What ends a call: a request's answer, a command's error or null, or nothing for a wait. */
type Result = Answer | Commanded['error'] | undefined;

/** The longest delay that timers support. */
const TIMER_MS_MAX = 2 ** 31 - 1;

export class Driver {
  readonly lanes: Lanes;
  readonly #options: DriverOptions;
  readonly #node: Node;
  readonly #identity: { hasAgreement: boolean };
  readonly #disk: VotingDisk;
  readonly #saver: ViewSaver;
  #machine: AgreementMachine;
  /** The node id that the machine runs under. */
  #id: string;
  #failure: HearsayError | null = null;
  #isClosed = false;
  #handOverCount = 0;

  readonly #calls = new Waiters<Ticket, Result>((ticket) => this.#run((machine) => machine.cancel(ticket)));
  #ticketCount = 0;
  readonly #viewListeners = new Set<ViewListener>();

  #unwritten: Persist[] = [];
  /** The last operation on the disk. Each waits for the one before. */
  #diskTurn: Promise<void> = Promise.resolve();

  #isScheduled = false;
  #timer: Timer | undefined;
  #timerMs = Number.POSITIVE_INFINITY;

  constructor(options: DriverOptions) {
    const { node, store, vote } = options;
    this.#options = options;
    this.#node = node;
    this.#identity = node.subject().identity;
    this.#id = node.id;
    this.#disk = vote.disk;
    this.#saver = new ViewSaver(node, store);
    this.lanes = new Lanes(node, LANE_BYTE, {
      opened: (link, peer) => this.#run((machine, at) => machine.connect(link, peer, at)),
      received: (link, bytes) => this.#run((machine, at) => machine.receive(link, bytes, at)),
      closed: (link) => this.#run((machine, at) => machine.disconnect(link, at)),
    });
    this.#machine = this.#begin(vote.found);
    if (vote.found.type === 'unreadable') this.#failDisk(vote.found.cause);
    // The store may take a new id before the first turn.
    else if (this.#machine.nextTickMs() < Number.POSITIVE_INFINITY) this.#schedule();
  }

  // ---------------------------------------------------------------- starting

  #begin(found: LoadedVote['found']): AgreementMachine {
    const view = this.#loadView();
    if (view !== null) this.#identity.hasAgreement = true;
    if (found.type === 'corrupt') this.#wipe(found.reason);
    if (found.type !== 'state') return this.#create([], view);
    if (found.node !== this.#id) {
      this.#onDisk(() => this.#disk.erase());
      return this.#create([], view);
    }
    try {
      return this.#create(found.entries, view);
    } catch (error) {
      this.#wipe(messageOf(error));
      return this.#create([], view);
    }
  }

  #create(stored: readonly Uint8Array[], view: SavedView | null): AgreementMachine {
    const { isWan } = this.#options;
    return new Agreement({ node: this.#id, stored, view, isWan, random: Math.random, randomBytes, now: now() });
  }

  #loadView(): SavedView | null {
    try {
      const view = this.#saver.load();
      // Try the view alone, so that a bad one does not cost the vote.
      if (view !== null) this.#create([], view);
      return view;
    } catch (error) {
      this.#saver.discard();
      const message = 'the saved view of the agreement table is unreadable; fetching it from other members';
      this.#options.logger.error({ reason: messageOf(error) }, message);
      return null;
    }
  }

  #wipe(reason: string): void {
    const message =
      'the voting state is corrupt and was discarded; this member has no vote until it is made a voter again';
    this.#options.logger.error({ reason }, message);
    this.#onDisk(() => this.#disk.erase());
  }

  /** Starts again without a vote. The replica has closed all links. */
  #takeNewId(): void {
    this.#id = this.#node.id;
    this.#takeViews();
    this.#saver.save();
    this.#unwritten = [];
    this.#onDisk(() => this.#disk.erase());
    this.#machine = this.#create([], this.#loadView());
    for (const ticket of this.#calls.keys()) this.#calls.resolve(ticket, { type: 'lost' });
  }

  // ---------------------------------------------------------------- calls

  /** Why agreement has stopped on this member, or null. */
  get failure(): HearsayError | null {
    return this.#failure ?? this.#node.failure ?? null;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** The machine, for reading only. */
  get state(): Pick<AgreementMachine, 'revision' | 'rows' | 'spaceRows' | 'status' | 'isPeerLeaving'> {
    if (!this.#isClosed && this.#id !== this.#node.id) this.#run(() => {});
    return this.#machine;
  }

  /**
   * Starts a call on the machine, and resolves with what ends it. That is `lost` for any kind of call if the machine is
   * discarded first. Rejects with the signal's reason or `StorageClosed`.
   */
  call(
    start: (machine: AgreementMachine, ticket: Ticket, at: Now) => void,
    signal: AbortSignal | undefined,
  ): Promise<Result> {
    if (this.#isClosed) throw storeClosed();
    this.#run(() => {});
    if (this.#failure !== null) return Promise.resolve({ type: 'lost' });
    const ticket = ++this.#ticketCount;
    const result = this.#calls.wait(ticket, { signal });
    this.#run((machine, at) => start(machine, ticket, at));
    return result;
  }

  /** Cancels a call, which resolves with `lost`. Does nothing to one that has ended. */
  abandon(ticket: Ticket): void {
    this.#calls.resolve(ticket, { type: 'lost' });
    this.#run((machine) => machine.cancel(ticket));
  }

  /** Rejects with the command's error, the signal's reason or `StorageClosed`. */
  async command(command: Command, signal?: AbortSignal): Promise<void> {
    const error = await this.call((machine, ticket, at) => machine.command(ticket, command, at), signal);
    if (error === null || error === undefined) return;
    if ('code' in error) throw new HearsayError(error.code as ErrorCode, error.message);
    throw (
      this.failure ?? new HearsayError('AgreementRefused', 'This node took a new id. Check the status and try again.')
    );
  }

  /** Keeps this member from being made a voter while `work` runs, and then for as long as the node is leaving. */
  async whileLeaving<Value>(work: () => Promise<Value>): Promise<Value> {
    this.#handOverCount++;
    this.#run((machine) => machine.setLeaving(true));
    try {
      return await work();
    } finally {
      this.#handOverCount--;
    }
  }

  /** Calls `listener` after each change of the view, until the returned function is called. */
  onView(listener: ViewListener): () => void {
    this.#viewListeners.add(listener);
    return () => void this.#viewListeners.delete(listener);
  }

  /** Returns what `read` finds in the view, once that view is durable. */
  async readDurable<Value>(read: () => Value): Promise<Value> {
    if (this.#isClosed) throw storeClosed();
    if (this.#isScheduled) this.#turn();
    const value = read();
    await this.#node.disk.limited(this.#saver.durable());
    return value;
  }

  /** Adds the view to the store's open commit, so that a backup has it. */
  saveView(): void {
    if (this.#isScheduled) this.#turn();
    this.#saver.save();
  }

  // ---------------------------------------------------------------- the loop

  /** Runs an action on the machine. Its effects follow at the end of this turn, so that requests share a step. */
  #run(action: (machine: AgreementMachine, at: Now) => void): void {
    if (this.#attempt(() => action(this.#machine, now()))) this.#schedule();
  }

  /** Returns false if agreement has stopped. */
  #attempt(action: () => void): boolean {
    if (this.#failure !== null || this.#isClosed) return false;
    try {
      if (this.#node.failure !== undefined) throw this.#node.failure;
      if (this.#id !== this.#node.id) this.#takeNewId();
      action();
      return true;
    } catch (cause) {
      const text = `Agreement has stopped on this member (${messageOf(cause)}). Open the store again.`;
      this.#fail(this.#node.failure ?? new HearsayError('StorageFailed', text, {}, cause));
      return false;
    }
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    soon(() => {
      this.#isScheduled = false;
      this.#turn();
    });
  }

  #turn(): void {
    this.#attempt(() => {
      this.lanes.prune();
      this.#machine.setLeaving(this.#handOverCount > 0 || this.#node.isLeaving);
      for (const effect of this.#machine.takeEffects(now())) this.#carryOut(effect);
      this.#setTimer();
    });
  }

  #carryOut(effect: AgreementEffect): void {
    switch (effect.type) {
      case 'send':
        return this.lanes.send(effect.link, effect.bytes);
      case 'close':
        return this.lanes.close(effect.link, effect.code, effect.reason);
      case 'persist':
        if (this.#unwritten.push(effect) === 1) this.#onDisk(() => this.#write());
        return;
      case 'answer':
        return this.#calls.resolve(effect.ticket, effect.answer);
      case 'wake':
        return this.#calls.resolve(effect.ticket, undefined);
      case 'commanded':
        return this.#calls.resolve(effect.ticket, effect.error);
      case 'view':
        this.#identity.hasAgreement = true;
        this.#saver.add(effect.head, effect.changes);
        for (const listener of this.#viewListeners) listener(effect.revision, effect.changes);
        return;
      case 'log':
        return this.#options.logger[effect.level](effect.fields, effect.message);
      default:
        return unreachable(effect);
    }
  }

  /** Carries out only the changes of the view, for a machine that is being discarded. */
  #takeViews(): void {
    for (const effect of this.#machine.takeEffects(now())) if (effect.type === 'view') this.#carryOut(effect);
  }

  #setTimer(): void {
    const nextMs = this.#machine.nextTickMs();
    // An early tick is harmless.
    if (nextMs < this.#timerMs) {
      this.#timerMs = nextMs;
      clearTimeout(this.#timer);
      const delayMs = Math.min(Math.max(0, Math.ceil(nextMs - performance.now())), TIMER_MS_MAX);
      // Tick after the messages that have already arrived. After a pause, they show that the leader is alive.
      this.#timer = setTimeout(() => soon(() => this.#tick()), delayMs);
    }
    // Only a waiting caller keeps the process alive.
    if (this.#calls.size > 0) this.#timer?.ref();
    else this.#timer?.unref();
  }

  #tick(): void {
    this.#timerMs = Number.POSITIVE_INFINITY;
    const isRunning = this.#attempt(() => {
      this.#machine.setPeerClocks(this.#node.subject().advertised?.wallOffsetsMs() ?? []);
      this.#machine.tick(now());
    });
    if (isRunning) this.#turn();
  }

  // ---------------------------------------------------------------- the disk

  #onDisk(operation: () => Promise<void>): void {
    this.#diskTurn = this.#diskTurn
      .then(() => (this.#failure === null ? operation() : undefined))
      .catch((cause: unknown) => this.#failDisk(cause));
  }

  /** Makes all waiting entries durable with one fsync. */
  async #write(): Promise<void> {
    const machine = this.#machine;
    const waiting = this.#unwritten.splice(0);
    const last = waiting.at(-1);
    if (last === undefined) return;
    const wholeAt = waiting.findLastIndex(({ isWhole }) => isWhole);
    const entries = waiting.slice(Math.max(0, wholeAt)).map(({ bytes }) => bytes);
    const id = this.#id;
    const hasSpaces = waiting.some((each) => each.hasSpaces);
    const write = (): Promise<void> => this.#disk.write(id, entries, wholeAt >= 0, hasSpaces);
    try {
      await write();
    } catch (cause) {
      const room = this.#node.disk.ownRoom;
      if (room === undefined) throw cause;
      await room.retry(write, cause);
    }
    this.#run((current, at) => current === machine && machine.persisted(last.number, at));
  }

  // ---------------------------------------------------------------- failure and closing

  #failDisk(cause: unknown): void {
    this.#attempt(() => this.#takeViews());
    if (hasCode(cause, ['FormatTooNew'])) return this.#fail(cause);
    const [code, advice] = isFull(cause)
      ? (['StorageFull', 'Check the free space, inodes and quota of its disk'] as const)
      : DISK_FAILED;
    const text = `Agreement has stopped on this member, because its voting state cannot be stored (${messageOf(cause)}). ${advice}, then open the store again.`;
    this.#fail(new HearsayError(code, text, {}, cause));
  }

  #fail(failure: HearsayError): void {
    if (this.#failure !== null) return;
    this.#failure = failure;
    const { code, message, cause } = failure;
    this.#options.logger.error({ code, reason: message, cause }, 'agreement has stopped on this member');
    clearTimeout(this.#timer);
    this.#saver.save();
    this.lanes.stop();
    for (const ticket of this.#calls.keys()) this.#calls.resolve(ticket, { type: 'lost' });
  }

  /** Ends all calls and saves the view. Resolves when the voting state is closed. Call it before the node closes. */
  async close(): Promise<void> {
    if (!this.#isClosed) {
      this.#turn();
      this.#isClosed = true;
      clearTimeout(this.#timer);
      this.#saver.save();
      this.#calls.rejectAll(storeClosed());
    }
    await this.#diskTurn;
    await this.#disk.close().catch(() => {});
  }
}

const DISK_FAILED = ['StorageFailed', 'Check the disk'] as const;
