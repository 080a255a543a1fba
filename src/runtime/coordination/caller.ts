/**
 * What all handles of one store or client share: the gateway, the clock, and the tasks that are running.
 *
 * Closing has two stages. First all calls and waits abort, and holders are told to stop. Releases and acknowledgements
 * then get a short time to finish, so that others need not wait for a timeout.
 *
 * A *holder* here is the code that holds a lease or a claim (hold.ts). src/platform/system/task.ts defines *tasks*.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { AgreedRow, RowKind, RowRange } from '../../core/protocol/agreement.ts';
import { Task } from '../../platform/system/task.ts';
import { checkWait } from '../../platform/system/checks.ts';
import type { CallOptions } from './arguments.ts';
import type { Environment, Gateway } from './gateway.ts';
import { Isolation } from './isolation.ts';
import { Turns } from './turns.ts';

/** How long closing waits for holders to stop and release. What is still held then expires by itself. */
const CLOSE_MS = 1000;

export interface CoordinationOptions {
  /** The default owner of leases and claims. Default: a random name. */
  readonly owner?: string | undefined;
  /** Runs at the start of each call, and throws if the call is not allowed. */
  readonly guard?: (() => void) | undefined;
}

export class Caller {
  readonly environment: Environment;
  readonly owner: string;
  readonly updates = new Turns();
  /** The callers that wait for a lease. */
  readonly acquires = new Turns();
  readonly isolation = new Isolation();
  readonly #source: Gateway | (() => Promise<Gateway>);
  readonly #guard: (() => void) | undefined;
  readonly #tasks = new Set<Task>();
  readonly #lateTasks = new Set<Task>();
  readonly #pending = new Set<Promise<unknown>>();
  #state: 'open' | 'closing' | 'closed' = 'open';
  #closing: Promise<void> | undefined;

  constructor(source: Gateway | (() => Promise<Gateway>), environment: Environment, options: CoordinationOptions) {
    this.#source = source;
    this.environment = environment;
    this.owner = options.owner ?? environment.id().slice(-8);
    this.#guard = options.guard;
  }

  async gateway(): Promise<Gateway> {
    return typeof this.#source === 'function' ? this.#source() : this.#source;
  }

  /** Every public method starts with this. */
  enter(options: CallOptions): void {
    this.#guard?.();
    checkWait(options);
    this.checkOpen();
  }

  checkOpen(): void {
    if (this.#state !== 'open') throw closed();
  }

  /** Starts a task that aborts when closing begins or, with `isLate`, when it ends. */
  task(signal?: AbortSignal, isLate = false): Task {
    const task = new Task(this.environment, isLate ? this.#lateTasks : this.#tasks, signal);
    if (this.#state === 'closed' || (this.#state === 'closing' && !isLate)) task.abort(closed());
    return task;
  }

  /** Starts a task that aborts with `Timeout`. `what` completes "Timed out waiting for". */
  timedTask(what: string, { signal, timeoutMs }: CallOptions): Task {
    const task = this.task(signal);
    if (timeoutMs !== undefined) {
      const text = `Timed out after ${timeoutMs} ms waiting for ${what}.`;
      task.after(timeoutMs, () => task.abort(new HearsayError('Timeout', text, { timeoutMs })));
    }
    return task;
  }

  /** Makes closing wait for `work`. */
  track<T>(work: Promise<T>): Promise<T> {
    const settled = work.catch(() => {});
    this.#pending.add(settled);
    // A new promise, so that a rejection that the user ignores is still reported as unhandled.
    return work.finally(() => this.#pending.delete(settled));
  }

  async wait(kind: RowKind, name: string, after: number, task: Task): Promise<void> {
    await task.race(this.gateway().then((gateway) => gateway.wait(kind, name, after, task.signal)));
  }

  async view(range: RowRange, options: CallOptions): Promise<readonly AgreedRow[]> {
    const task = this.timedTask('the local view', options);
    try {
      return (await task.race(this.gateway().then((gateway) => gateway.view(range, task.signal)))).rows;
    } finally {
      task.end();
    }
  }

  /** Yields `read(rows)` whenever `identify(rows)` differs from the last time. Ends on abort and on closing. */
  async *watch<T>(
    range: RowRange,
    signal: AbortSignal | undefined,
    identify: (rows: readonly AgreedRow[]) => unknown,
    read: (rows: readonly AgreedRow[]) => T,
  ): AsyncGenerator<T, void> {
    this.enter({ signal });
    const task = this.task(signal);
    let last: unknown;
    try {
      for await (const { rows } of (await task.race(this.gateway())).watch(range, task.signal)) {
        if (task.signal.aborted) return;
        const identity = identify(rows);
        if (identity !== last) yield read(rows);
        last = identity;
      }
    } catch (error) {
      if (!task.signal.aborted) throw error;
    } finally {
      task.abort();
    }
  }

  close(): Promise<void> {
    if (this.#state === 'open') {
      this.#state = 'closing';
      for (const task of this.#tasks) task.abort(closed());
    }
    return (this.#closing ??= this.#close());
  }

  async #close(): Promise<void> {
    const task = this.task(undefined, true);
    const late = task.sleep(CLOSE_MS).then(() => this.#pending.clear());
    while (this.#pending.size > 0) await Promise.race([Promise.all(this.#pending), late]);
    late.catch(() => {});
    this.#state = 'closed';
    for (const left of this.#lateTasks) left.abort(closed());
  }
}

const closed = (): HearsayError => new HearsayError('StorageClosed', 'The store or client is closed.');
