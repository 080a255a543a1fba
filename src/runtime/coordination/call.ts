/**
 * One operation, from its first try to its outcome. All tries carry the same id and `since`, so the table executes the
 * operation at most once however often it is sent.
 *
 * Invariant: once a try may have been executed, the only possible error is `OutcomeUnknown`. Every other error means
 * that the operation was not executed and never will be. Reads change nothing, so they are never in doubt.
 *
 * The *table* is the agreement table, and a *try* is one request to it. src/core/protocol/agreement.ts defines `since`
 * and says what each type of answer proves about a try.
 */
import { hasCode, HearsayError } from '../../../crdts/errors/error.ts';
import type { Answer, Operation, Outcome } from '../../core/protocol/agreement.ts';
import type { Task } from '../../platform/system/task.ts';
import type { Caller } from './caller.ts';
import type { CallOptions } from './arguments.ts';
import { Stopwatch } from './stopwatch.ts';

/** An election takes up to 2 s. A call that has found no leader after this long fails with `NoMajority`. */
const NO_MAJORITY_MS = 3000;
export const TIMEOUT_MS = 5000;

export interface SendOptions extends CallOptions {
  /** True for a release or an acknowledgement, which may still be sent while the store closes. */
  readonly isLate?: boolean;
  /** Prevents further tries, but waits for the answer to one that is on its way. */
  readonly stop?: AbortSignal;
}

export class Call {
  readonly #caller: Caller;
  readonly #operation: Operation;
  readonly #id: string;
  #since: number | undefined;
  #isInFlight = false;
  /** An earlier try may have been executed. */
  #wasLost = false;
  #isOver = false;
  #reason = 'no answer';
  /** Runs from the first try. Set by the time that `send` resolves. */
  stopwatch!: Stopwatch;

  /** `since` defaults to a recent revision. */
  constructor(caller: Caller, operation: Operation, since?: number) {
    this.#since = since;
    this.#caller = caller;
    this.#operation = operation;
    this.#id = caller.environment.id();
  }

  /** True if `send` failed with `OutcomeUnknown`, and sending again can still find the outcome. */
  get isUnresolved(): boolean {
    return this.#wasLost && !this.#isOver;
  }

  get #isInDoubt(): boolean {
    return (this.#isInFlight || this.#wasLost) && this.#operation.type !== 'read';
  }

  async send({ signal, timeoutMs, isLate, stop }: SendOptions = {}): Promise<Outcome> {
    const task = this.#caller.task(signal, isLate);
    task.after(timeoutMs ?? TIMEOUT_MS, () => task.abort(this.#noMajority()));
    // Stopping before the timeout keeps it from cutting off a try, which would turn a failure into an unknown outcome.
    let isOverdue = false;
    const giveUp = (): void => {
      if (isOverdue && !this.#isInFlight && !this.#isInDoubt) task.abort(this.#noMajority());
    };
    task.after(timeoutMs === undefined ? NO_MAJORITY_MS : Math.ceil(timeoutMs * 0.9), () => {
      isOverdue = true;
      giveUp();
    });
    try {
      for (let failures = 1; ; failures++) {
        const outcome = this.#outcomeOf(await this.#try(task, stop));
        if (outcome !== undefined) return outcome;
        giveUp();
        stop?.throwIfAborted();
        await task.backOff(failures, 20, 200);
      }
    } catch (error) {
      if (!this.#isInDoubt) throw error;
      this.#wasLost = true;
      const { type, name } = this.#operation;
      const text = `The operation "${type}" on ${JSON.stringify(name)} was sent, but its outcome is unknown. It may have taken effect, or may do so later. Read the current state before you repeat it.`;
      throw new HearsayError('OutcomeUnknown', text, { operation: type, name }, error);
    } finally {
      this.#isInFlight = false;
      task.end();
    }
  }

  async #try(task: Task, stop: AbortSignal | undefined): Promise<Answer> {
    const { signal } = task;
    signal.throwIfAborted();
    const gateway = await task.race(this.#caller.gateway());
    try {
      this.#since ??= await task.race(gateway.since(signal));
    } catch (error) {
      if (signal.aborted || !hasCode(error, ['NoMajority'])) throw error;
      return { type: 'unavailable', reason: error.message };
    }
    signal.throwIfAborted();
    stop?.throwIfAborted();
    // ⚑ agreed-sent: the leader's timer may start at any time after the first try, so the holder's starts before it.
    this.stopwatch ??= new Stopwatch(this.#caller.environment);
    this.#isInFlight = true;
    const request = { id: this.#id, since: this.#since, operation: this.#operation };
    const answer = await task.race(gateway.submit(request, signal));
    this.#isInFlight = false;
    return answer;
  }

  /** Returns undefined if another try should follow. */
  #outcomeOf(answer: Answer): Outcome | undefined {
    switch (answer.type) {
      case 'outcome':
        this.#isOver = true;
        return answer;
      case 'unavailable':
        this.#reason = answer.reason;
        return undefined;
      case 'lost':
        this.#wasLost = true;
        return undefined;
      case 'forgotten':
        this.#isOver = this.#isInDoubt;
        if (this.#isOver) throw new HearsayError('Timeout', 'The voters have forgotten the outcomes of that time.');
        // No try was executed, so this is as good as a first try.
        this.#since = answer.revision;
        return undefined;
      case 'refused':
        this.#isOver = true;
        throw new HearsayError(answer.code, answer.message, { name: this.#operation.name });
    }
  }

  #noMajority(): HearsayError {
    const reason = this.#reason;
    if (this.#isInDoubt) return new HearsayError('Timeout', 'The voters did not answer in time.', { reason });
    const text = `Cannot reach a majority of the voters (${reason.replace(/\.$/, '')}). Nothing was changed. Retry later, or check the voters with \`hearsay status\`.`;
    return new HearsayError('NoMajority', text, { name: this.#operation.name, reason });
  }
}

/** Sends one operation. Only `timeoutMs` and `signal` of the user's options apply. */
export const send = (caller: Caller, operation: Operation, { timeoutMs, signal }: CallOptions): Promise<Outcome> =>
  new Call(caller, operation).send({ timeoutMs, signal });

/** True for errors that end when the voters can be reached again. */
export const isOutage = (error: unknown): boolean =>
  hasCode(error, ['NoMajority', 'OutcomeUnknown', 'Overloaded', 'Unreachable']);
