/**
 * The holder's side of a lease or of a claimed job. It renews the grant, and knows without asking anyone whether the
 * grant can still be trusted.
 *
 * The leader expires a grant no earlier than `ttlMs` after it executed the last renewal. The holder counts from before
 * it first sent that renewal, and stops at 90 %. With a duration of 10 s, a renewal sent at 3 s and answered at 5 s is
 * trusted until 12 s. The holder therefore stops first, unless the clocks' rates differ by more than the margin.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Operation } from '../../core/protocol/agreement.ts';
import type { Task } from '../../platform/system/task.ts';
import { Call } from './call.ts';
import type { Caller } from './caller.ts';
import type { Stopwatch } from './stopwatch.ts';

/** ⚑ agreed-margin: the holder's clock may run slower than the leader's. */
const TRUSTED_SHARE = 0.9;
/** Leaves more than half of the duration for an election and retries. */
const RENEW_SHARE = 1 / 3;
/** Timers stand still in sleep. After waking, the signal aborts within this time. */
const CHECK_MS = 1000;

export class Hold {
  readonly #caller: Caller;
  readonly #renewal: Operation;
  readonly #ttlMs: number;
  /** Aborts when the grant is lost or given up. */
  readonly #holding: Task;
  /** Also aborts when the holder is asked to stop. The grant is renewed until the holder has done so. */
  readonly #using: Task;
  #stopwatch: Stopwatch;
  #failure: unknown;

  /** `grant` is the call that succeeded. `signal` asks the holder to stop. */
  constructor(caller: Caller, grant: Call, renewal: Operation, ttlMs: number, signal?: AbortSignal) {
    this.#caller = caller;
    this.#renewal = renewal;
    this.#ttlMs = ttlMs;
    this.#stopwatch = grant.stopwatch;
    this.#holding = caller.task(undefined, true);
    this.#using = caller.task(signal);
  }

  get signal(): AbortSignal {
    return this.#using.signal;
  }

  /** Resolves to true if the grant can be used. One that arrived too late to be trusted is renewed first. */
  async begin(): Promise<boolean> {
    if (this.leftMs() <= 0) await this.#renew();
    if (!this.isHeld()) return false;
    this.#watchExpiry();
    // It rejects only when the hold has ended.
    this.#keepRenewing().catch(() => {});
    return true;
  }

  /** Reads the clocks, and aborts the signal if the grant has run out. */
  readonly isHeld = (): boolean => {
    if (this.leftMs() <= 0) this.lose('it was not renewed in time');
    return !this.#holding.signal.aborted;
  };

  /** Stops renewing, for a holder that has finished. The signal does not abort. */
  end(): void {
    this.#holding.abort(null);
    this.#using.end();
  }

  /** Stops renewing, and aborts the signal with `LeaseLost`. Only the first call counts. */
  lose(why: string): void {
    if (this.#holding.signal.aborted) return;
    const { name, token, job } = this.#renewal as { name: string; token: number; job?: string };
    const what = job === undefined ? 'lease' : `claim on job ${JSON.stringify(job)} of queue`;
    const text = `The ${what} ${JSON.stringify(name)} has ended: ${why}. Stop the work that it protects.`;
    const error = new HearsayError('LeaseLost', text, { name, token }, this.#failure);
    this.#holding.abort(error);
    this.#using.abort(error);
  }

  /** For how long the grant is still trusted. */
  leftMs(): number {
    return this.#ttlMs * TRUSTED_SHARE - this.#stopwatch.elapsedMs();
  }

  #watchExpiry(): void {
    if (this.isHeld()) this.#holding.after(Math.min(Math.ceil(this.leftMs()), CHECK_MS), () => this.#watchExpiry());
  }

  async #keepRenewing(): Promise<void> {
    for (let failures = 0; ; failures = (await this.#renew()) ? 0 : failures + 1) {
      if (failures > 0) await this.#holding.backOff(failures, 50, 1000);
      else await this.#holding.sleep(Math.max(0, Math.ceil(this.#ttlMs * RENEW_SHARE - this.#stopwatch.elapsedMs())));
    }
  }

  /** Resolves to false if there was no outcome. */
  async #renew(): Promise<boolean> {
    const call = new Call(this.#caller, this.#renewal);
    try {
      const { isDone } = await call.send({ signal: this.#holding.signal, isLate: true });
      this.#failure = undefined;
      if (isDone) this.#stopwatch = call.stopwatch;
      else this.lose('it has expired or was removed');
      return true;
    } catch (error) {
      this.#failure = error;
      return false;
    }
  }
}
