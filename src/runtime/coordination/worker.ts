/**
 * A worker claims jobs and runs a handler for each. One loop does all the claiming, so an idle worker has one wait
 * whatever its concurrency. While claims succeed, the loop doubles how many it sends at once.
 *
 * Every claim counts as an attempt, so the worker never abandons one needlessly: `stop` lets a claim that is on its way
 * finish and runs its job, and a claim with an unknown outcome is sent again instead of a new one.
 *
 * A job whose claims keep expiring is a *suspect*: it may be crashing its workers. It runs alone (isolation.ts). A worker
 * that is busy gives it back with its attempt, and claims again when it is alone.
 *
 * Invariant: a job is acknowledged only if a handler returned, and cannot have noticed a lost claim or a closing store.
 */
import { hasCode, HearsayError } from '../../../crdts/errors/error.ts';
import { decodeValue } from '../../../crdts/types/register.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import { fitText } from '../../core/protocol/agreement-check.ts';
import { CLAIM_EXPIRED, type JobRow, type Operation, TTL_MS_MAX } from '../../core/protocol/agreement.ts';
import { retryDelayMs, type Task } from '../../platform/system/task.ts';
import { Call, isOutage, TIMEOUT_MS } from './call.ts';
import type { Caller } from './caller.ts';
import { checkFunction, checkInteger } from '../../platform/system/checks.ts';
import { checkLabel, checkTtl } from './arguments.ts';
import { Hold } from './hold.ts';
import type { Turn } from './turns.ts';

const VISIBILITY_MS = 30_000;
/** Handlers may never end, so isolation holds up other jobs only for this long, or for the visibility timeout. */
const ISOLATION_MS = 60_000;

export interface Job<T = Value> {
  readonly id: string;
  readonly value: T;
  /** 1 for the first attempt. */
  readonly attempt: number;
  readonly attemptsMax: number;
  /** The fencing token. Each later attempt has a greater one. */
  readonly token: number;
  /**
   * Aborts with `LeaseLost` when another worker may get the job, and with `StorageClosed` when the store closes. If the
   * handler has read this property, an attempt whose claim was lost counts as failed even if the handler returns.
   */
  readonly signal: AbortSignal;
  /** Checks the clocks, without a request. */
  readonly isHeld: () => boolean;
}

export interface WorkOptions<T = Value> {
  /** How many jobs run at once, 1–1,000. Default: 1. */
  readonly concurrency?: number | undefined;
  /** How long after this worker's crash a job is ready again. It is extended while the handler runs. Default: 30,000. */
  readonly visibilityMs?: number | undefined;
  /**
   * The delay in milliseconds after a failed attempt, or a function that returns it. Default: up to 1 s, doubling with
   * each attempt to at most 1 hour.
   */
  readonly backoff?: number | ((attempt: number, error: unknown) => number) | undefined;
  /** A label that others see on this worker's claims. */
  readonly owner?: string | undefined;
  /** Has the effect of `stop()`. */
  readonly signal?: AbortSignal | undefined;
  /** Gets the errors of handlers, with their job, and of the worker itself. Default: writes them to the console. */
  readonly onError?: ((error: unknown, job?: Job<T>) => void) | undefined;
}

export interface QueueWorker {
  /** Stops claiming jobs. Resolves when the running handlers have finished. Idempotent. Do not await it in a handler. */
  stop(): Promise<void>;
}

export function startWorker<T>(
  caller: Caller,
  name: string,
  handler: (job: Job<T>) => unknown,
  options: WorkOptions<T>,
): QueueWorker {
  const { concurrency = 1, visibilityMs = VISIBILITY_MS, owner = caller.owner, backoff, signal, onError } = options;
  caller.enter({ signal });
  checkFunction('handler', handler);
  checkInteger('concurrency', concurrency, 1, 1000);
  checkTtl('visibilityMs', visibilityMs);
  checkLabel('owner', owner);
  if (backoff !== undefined && typeof backoff !== 'function') checkInteger('backoff', backoff, 0, TTL_MS_MAX);
  if (onError !== undefined) checkFunction('onError', onError);
  const task = caller.task(signal);
  task.keepAlive();
  const settings = { name, handler, concurrency, visibilityMs, owner, backoff, onError };
  const done = caller.track(new Worker(caller, task, settings).run());
  return {
    stop() {
      task.abort();
      return done;
    },
  };
}

interface Settings<T> extends Pick<WorkOptions<T>, 'backoff' | 'onError'> {
  readonly name: string;
  readonly handler: (job: Job<T>) => unknown;
  readonly concurrency: number;
  readonly visibilityMs: number;
  readonly owner: string;
}

interface Attempt<T> {
  readonly row: JobRow;
  readonly hold: Hold;
  /** Absent if the value cannot be decoded. */
  job?: Job<T>;
}

type Ending = Extract<Operation, { type: 'extend' | 'ack' | 'nack' }>;

/** ⚑ agreed-suspect: most crashes have another cause, so one expiry alone does not make jobs run one by one. */
const isSuspect = ({ error, attempts, attemptsMax }: JobRow): boolean =>
  error === CLAIM_EXPIRED && attempts >= Math.min(3, attemptsMax);

class Worker<T> {
  readonly #caller: Caller;
  /** Aborts when the worker should stop claiming. */
  readonly #task: Task;
  readonly #settings: Settings<T>;
  readonly #running = new Set<Promise<void>>();
  /** By `added`, how the running attempt of each job ends. */
  readonly #endings = new Map<number, Promise<Ending>>();
  #unresolved: Call[] = [];
  /** The claims that were sent last. */
  #claiming: Promise<unknown> | undefined;
  /** True if the last claim got a suspect, so that the next one must be alone. */
  #claimsSingly = false;
  /** The turn in which it claims alone. A suspect takes it over. */
  #exclusive: Turn | undefined;
  #onFreeCapacity: (() => void) | undefined;

  constructor(caller: Caller, task: Task, settings: Settings<T>) {
    this.#caller = caller;
    this.#task = task;
    this.#settings = settings;
  }

  async run(): Promise<void> {
    const task = this.#task;
    let width = 1;
    let failures = 0;
    let reported: unknown;
    while (!task.signal.aborted) {
      try {
        if (failures > 0) await task.backOff(failures, 100, 2000);
        while (this.#freeCapacity === 0)
          await task.race(new Promise<void>((resolve) => (this.#onFreeCapacity = resolve)));
        const count = Math.min(width, this.#freeCapacity);
        width = 1;
        const emptyAt = await this.#claimInTurn(count);
        if (emptyAt === undefined) width = count * 2;
        else await this.#caller.wait('job', this.#settings.name, emptyAt, task);
        failures = 0;
      } catch (error) {
        if (task.signal.aborted || hasCode(error, ['StorageClosed'])) break;
        // An outage is reported once, not at every retry.
        const code = (error as Partial<HearsayError> | undefined)?.code;
        if (failures++ === 0 || code !== reported) this.#report(error);
        reported = code;
      }
    }
    task.end();
    await Promise.all(this.#running);
  }

  get #freeCapacity(): number {
    return this.#settings.concurrency - this.#running.size;
  }

  get #isolationMs(): number {
    return Math.max(ISOLATION_MS, this.#settings.visibilityMs);
  }

  /** Returns a revision at which no job was ready, or undefined if there may be more. */
  async #claimInTurn(count: number): Promise<number | undefined> {
    const { isolation } = this.#caller;
    const task = this.#task;
    const shared = this.#claimsSingly ? undefined : isolation.takeShared();
    try {
      if (shared !== undefined) await task.race(shared.begun);
      if (!this.#claimsSingly) return await this.#claimSome(count);
      this.#exclusive = isolation.takeExclusive();
      await task.race(this.#exclusive.begun);
      await task.race(this.#withinIsolation(isolation.drained()));
      this.#claimsSingly = false;
      return await this.#claimSome(1);
    } finally {
      shared?.end();
      this.#exclusive?.end();
      this.#exclusive = undefined;
    }
  }

  /** Resolves when `work` has ended, isolation has lasted too long, or the store closes. */
  async #withinIsolation(work: Promise<unknown>): Promise<void> {
    const task = this.#caller.task();
    await Promise.race([work, task.sleep(this.#isolationMs)]).catch(() => {});
    task.end();
  }

  async #claimSome(count: number): Promise<number | undefined> {
    const { name, owner, visibilityMs: ttlMs } = this.#settings;
    const calls = this.#unresolved;
    while (calls.length < count) calls.push(new Call(this.#caller, { type: 'claim', name, owner, ttlMs }));
    const results = await (this.#claiming = Promise.allSettled(calls.map((call) => this.#claim(call))));
    this.#unresolved = calls.filter((call) => call.isUnresolved);
    let emptyAt: number | undefined;
    for (const result of results) {
      if (result.status === 'rejected') throw result.reason;
      emptyAt = result.value ?? emptyAt;
    }
    return emptyAt;
  }

  async #claim(call: Call): Promise<number | undefined> {
    const leave = this.#caller.isolation.enter();
    let running: Promise<void> | undefined;
    try {
      const { isDone, revision, row } = await call.send({ isLate: true, stop: this.#task.signal });
      if (!isDone) return revision;
      // The claim of a repeated request may have expired, and the job may belong to another worker.
      if (row?.kind !== 'job' || row.token !== revision) return undefined;
      let turn: Turn | undefined;
      if (isSuspect(row) && !this.#endings.has(row.added)) {
        this.#claimsSingly = true;
        turn = this.#exclusive ?? this.#caller.isolation.takeIfAlone();
        this.#exclusive = undefined;
        if (turn === undefined && (await this.#giveBack(row))) return undefined;
      }
      running = this.#runJob(call, row).then(() => {
        this.#running.delete(running!);
        leave();
        this.#onFreeCapacity?.();
      });
      this.#running.add(running);
      if (turn !== undefined) void this.#withinIsolation(running).then(() => turn.end());
      return undefined;
    } finally {
      if (running === undefined) leave();
    }
  }

  /** Resolves to false if the leader is too old to take a job back. The job must then run. */
  async #giveBack({ name, token }: JobRow): Promise<boolean> {
    const call = new Call(this.#caller, { type: 'release', name, token });
    // A claim outlasts an outage of the voters. Left to expire, it would cost the job an attempt that never ran.
    for (let failures = 1; ; failures++) {
      try {
        return (await call.send({ isLate: true })).isDone;
      } catch (error) {
        const mayRetry = hasCode(error, ['OutcomeUnknown']) ? call.isUnresolved : isOutage(error);
        if (!mayRetry) throw error;
        if (failures === 1) this.#report(error);
        await this.#task.backOff(failures, 100, 2000);
      }
    }
  }

  /** Never rejects. */
  async #runJob(claim: Call, row: JobRow): Promise<void> {
    const { name, token, job: id, added } = row;
    const { visibilityMs } = this.#settings;
    const hold = new Hold(this.#caller, claim, { type: 'extend', name, job: id, token }, visibilityMs);
    const attempt: Attempt<T> = { row, hold };
    const handled = this.#handle(attempt, this.#endings.get(added));
    this.#endings.set(added, handled);
    const ending = await handled;
    hold.end();
    try {
      const timeoutMs = Math.max(TIMEOUT_MS, Math.min(visibilityMs, VISIBILITY_MS));
      const { isDone } = await new Call(this.#caller, ending).send({ isLate: true, timeoutMs });
      if (isDone || ending.type === 'nack') return;
      // The later claim may be this worker's own. It then finishes the job.
      await this.#claiming;
      if (this.#endings.get(added) !== handled) return;
      const text = `Job ${JSON.stringify(id)} finished after its claim had ended. It may run again.`;
      throw new HearsayError('LeaseLost', text, { name, job: id, token });
    } catch (error) {
      if (!hasCode(error, ['StorageClosed'])) this.#report(error, attempt.job);
    } finally {
      if (this.#endings.get(added) === handled) this.#endings.delete(added);
    }
  }

  /** Runs the handler. `earlier` is this worker's attempt whose claim expired, if it has not ended. Never rejects. */
  async #handle(attempt: Attempt<T>, earlier: Promise<Ending> | undefined): Promise<Ending> {
    const { row, hold } = attempt;
    const { name, token, job: id, attempts, attemptsMax } = row;
    const { signal } = hold;
    const target = { name, job: id, token };
    let mayHaveSeenAbort = false;
    try {
      attempt.job = {
        id,
        value: decodeValue(row.value) as T,
        attempt: attempts,
        attemptsMax,
        token,
        get signal() {
          mayHaveSeenAbort = true;
          return signal;
        },
        isHeld() {
          const isHeld = hold.isHeld();
          mayHaveSeenAbort ||= !isHeld;
          return isHeld;
        },
      };
      await hold.begin();
      if (earlier !== undefined && (await earlier).type === 'ack') return { type: 'ack', ...target };
      hold.isHeld();
      signal.throwIfAborted();
      await this.#settings.handler.call(undefined, attempt.job);
      // A handler may return early without having done the work: because of the signal, or because its store closes.
      if (mayHaveSeenAbort) signal.throwIfAborted();
      this.#caller.checkOpen();
      return { type: 'ack', ...target };
    } catch (thrown) {
      const error: unknown = signal.aborted ? signal.reason : thrown;
      const delayMs = signal.aborted ? 0 : this.#delayAfter(attempts, error);
      if (!signal.aborted || !hasCode(error, ['StorageClosed'])) this.#report(error, attempt.job);
      return { type: 'nack', ...target, delayMs, error: textOf(error) };
    }
  }

  #delayAfter(attempt: number, error: unknown): number {
    const { backoff } = this.#settings;
    try {
      const delayMs =
        typeof backoff === 'function' ? Math.min(Math.ceil(backoff(attempt, error)), TTL_MS_MAX) : backoff;
      if (delayMs !== undefined) {
        checkInteger('backoff', delayMs, 0, TTL_MS_MAX);
        return delayMs;
      }
    } catch (thrown) {
      this.#report(thrown);
    }
    return retryDelayMs(this.#caller.environment, attempt, 1000, 3_600_000);
  }

  #report(error: unknown, job?: Job<T>): void {
    const { name, onError } = this.#settings;
    const what = job === undefined ? 'The worker' : `Job ${JSON.stringify(job.id)}`;
    const warn = (cause: unknown): void =>
      this.#caller.environment.warn?.(`${what} of queue ${JSON.stringify(name)} had an error:`, cause);
    if (onError === undefined) warn(error);
    else (async () => onError(error, job))().catch(warn);
  }
}

function textOf(error: unknown): string {
  try {
    return fitText(String(error instanceof Error ? error.message : error));
  } catch {
    // An object without a prototype has no text.
    return 'The handler failed.';
  }
}
