/**
 * Dials *targets*, the nodes and join URLs to connect to, and moves them through the phases in target.ts. An *attempt*
 * tries one address, and a *round* tries a target's addresses one after another. mesh.ts decides which targets to dial,
 * how long each waits before its next round, and what happens after every address has failed.
 *
 * After each address, the target goes to the back of the queue, so that a target with many addresses does not delay the
 * others.
 *
 * Targets with the same address share one attempt. This is common, because a join URL often leads to a member that is
 * also known from the previous run. Without sharing, that member would be connected twice and would send its initial
 * messages twice.
 *
 * A dial that takes longer than `dialTimeoutMs` counts as failed, so that a dead address does not hold up the round any
 * longer. The network may just be slow, however. So one such *late* dial per address is left open, and if it is
 * answered after all, it becomes an attempt again.
 *
 * Invariants: there are at most `DIALS_MAX` attempts and `DIALS_MAX` late dials, and at most one attempt per target.
 * `dialTimeoutMs` and `HELLO_TIMEOUT_MS` bound every attempt. A round tries at most `ADDRESSES_MAX` addresses, each
 * once.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Timers } from '../../platform/system/timers.ts';
import type { Connection, Dial, DialOnce } from '../../platform/transport/contract.ts';
import { isRefusal } from '../../platform/transport/redial.ts';
import { type Attempt, IDLE, isDoubtful, type Target } from './target.ts';

/**
 * The maximum number of concurrent attempts. More cause packet bursts that small routers drop; fewer slow the start of
 * a large cluster.
 */
export const DIALS_MAX = 32;

/** How many of those may go to doubtful members (choice.ts). The rest are kept for nodes that are known to exist. */
export const DOUBTFUL_DIALS_MAX = 24;

/**
 * The time allowed between connecting and the peer's hello. It bounds how long a silent port holds an attempt.
 */
export const HELLO_TIMEOUT_MS = 15_000;

/**
 * How long a late dial stays open. DNS, TCP, TLS, the upgrade and authentication take up to six round trips: 30 s on
 * the slowest link.
 */
export const LATE_DIAL_MS = 45_000;

/**
 * The maximum age of an attempt that another target may share. An older attempt may have lost its first packets, so a
 * new one would be faster. With a much lower limit, a known member and its join URL would be dialled separately.
 */
export const SHARED_MS = 1_000;

export interface DiallerParts {
  readonly timers: Timers;
  readonly dial: DialOnce;
  readonly dialTimeoutMs: number;
  /** 0 disables late dials. */
  readonly lateDialMs: number;
  /** False once no source lists the target. */
  readonly isKnown: (target: Target) => boolean;
  /** Whether the target needs a connection. */
  readonly isDue: (target: Target) => boolean;
  /** The round's next address, or undefined if all have been tried. */
  readonly untried: (target: Target) => string | undefined;
  /** Called when the target has no address to try. */
  readonly exhausted: (target: Target) => void;
  /** Called when a connection opens. The attempt lasts until the hello arrives; then call `over` or `failed`. */
  readonly opened: (attempt: Attempt, connection: Connection) => void;
  /** Called when the address reached none of the attempt's targets. */
  readonly missed: (attempt: Attempt, reason: string, code: string | undefined) => void;
}

export class Dialler {
  readonly #parts: DiallerParts;
  readonly #timers: Timers;
  /** Targets that are ready to be dialled, in order. */
  readonly #queue = new Set<Target>();
  /** The newest attempt at each address. */
  readonly #attempts = new Map<string, Attempt>();
  /** Late dials, by address. */
  readonly #late = new Map<string, { readonly dial: Dial; readonly timer: unknown }>();
  #diallingCount = 0;
  #doubtfulCount = 0;
  #isStopped = false;

  constructor(parts: DiallerParts) {
    this.#parts = parts;
    this.#timers = parts.timers;
  }

  /** The number of attempts in progress. */
  get diallingCount(): number {
    return this.#diallingCount;
  }

  /** Starts a round at `atMs` if the target still needs a connection then. */
  wait(target: Target, atMs: number): void {
    this.rest(target);
    const timer = this.#timers.setTimeout(
      () => {
        target.phase = IDLE;
        if (!this.#parts.isDue(target)) return;
        target.lastRoundMs = this.#timers.now();
        target.tried.clear();
        this.enqueue(target);
      },
      Math.max(0, atMs - this.#timers.now()),
    );
    target.phase = { type: 'waiting', atMs, timer };
  }

  /** Tries the round's next address as soon as the limit on concurrent dials allows. */
  enqueue(target: Target): void {
    target.phase = { type: 'queued' };
    this.#queue.add(target);
    this.pump();
  }

  /** Dials queued targets while the limit on concurrent dials allows. */
  pump(): void {
    for (const target of this.#queue) {
      if (this.#diallingCount >= DIALS_MAX || this.#isStopped) return;
      if (isDoubtful(target) && this.#doubtfulCount >= DOUBTFUL_DIALS_MAX) continue;
      this.#queue.delete(target);
      target.phase = IDLE;
      if (this.#parts.isDue(target)) this.#attempt(target);
    }
  }

  #attempt(target: Target): void {
    const url = this.#parts.untried(target);
    if (url === undefined) return this.#parts.exhausted(target);
    target.tried.add(url);
    const shared = this.#attempts.get(url);
    if (shared === undefined || this.#timers.now() - shared.beganMs > SHARED_MS) return this.#dial(url, target);
    shared.targets.add(target);
    target.phase = { type: 'dialling', attempt: shared };
  }

  #dial(url: string, target: Target): void {
    const attempt = this.#begin(url, [target]);
    const { dial, dialTimeoutMs } = this.#parts;
    this.#limit(attempt, dialTimeoutMs, () => {
      this.#keepLate(attempt);
      this.failed(attempt, `no connection after ${dialTimeoutMs} ms`, attempt.isAccepted ? 'NoAnswer' : 'Timeout');
    });
    attempt.dial = dial(
      url,
      (connection) => {
        const current = attempt.isOver ? this.#resume(attempt) : attempt;
        if (current === undefined) connection.close('Duplicate', 'this connection is not needed');
        else this.#opened(current, connection);
      },
      (error) => {
        const code = codeOf(error);
        if (!attempt.isOver) return this.failed(attempt, error.message, code);
        // The failure was counted at the timeout. Only a refusal adds information.
        if (!isRefusal(code ?? '')) return this.#endLate(url);
        const current = this.#resume(attempt);
        if (current !== undefined) this.failed(current, error.message, code);
      },
    );
  }

  #begin(url: string, targets: readonly Target[]): Attempt {
    const attempt: Attempt = {
      url,
      targets: new Set(targets),
      beganMs: this.#timers.now(),
      isDoubtful: targets.every(isDoubtful),
      dial: undefined,
      timer: undefined,
      isAccepted: false,
      connection: undefined,
      isOver: false,
    };
    this.#attempts.set(url, attempt);
    for (const target of targets) target.phase = { type: 'dialling', attempt };
    this.#diallingCount++;
    if (attempt.isDoubtful) this.#doubtfulCount++;
    return attempt;
  }

  /** Detaches the dial from a timed-out attempt, so that it is not cancelled with the attempt. */
  #keepLate(attempt: Attempt): void {
    const { url, dial } = attempt;
    const { lateDialMs } = this.#parts;
    if (dial === undefined || lateDialMs === 0 || this.#late.has(url) || this.#late.size >= DIALS_MAX) return;
    attempt.dial = undefined;
    this.#late.set(url, { dial, timer: this.#timers.setTimeout(() => this.#endLate(url), lateDialMs) });
  }

  #endLate(url: string): void {
    const late = this.#late.get(url);
    this.#late.delete(url);
    this.#timers.clearTimeout(late?.timer);
    late?.dial.cancel();
  }

  /**
   * Handles the answer to a late dial. Returns a new attempt for the targets that still need one, or undefined if none
   * does.
   */
  #resume({ url, targets }: Attempt): Attempt | undefined {
    this.#endLate(url);
    const due = [...targets].filter((target) => this.#parts.isKnown(target) && this.#parts.isDue(target));
    for (const target of due) this.rest(target);
    const idle = due.filter(({ phase }) => phase.type === 'idle');
    return idle.length === 0 ? undefined : this.#begin(url, idle);
  }

  /** The machine at `url` has accepted a TCP connection. */
  accepted(url: string): void {
    const attempt = this.#attempts.get(url);
    if (attempt !== undefined) attempt.isAccepted = true;
  }

  #opened(attempt: Attempt, connection: Connection): void {
    attempt.connection = connection;
    this.#limit(attempt, HELLO_TIMEOUT_MS, () => connection.close('Silence', 'no hello received'));
    this.#parts.opened(attempt, connection);
  }

  #limit(attempt: Attempt, ms: number, expire: () => void): void {
    this.#timers.clearTimeout(attempt.timer);
    attempt.timer = this.#timers.setTimeout(expire, ms);
  }

  /** Ends the attempt as failed. Idempotent. */
  failed(attempt: Attempt, reason: string, code?: string): void {
    if (attempt.isOver) return;
    this.over(attempt);
    this.#parts.missed(attempt, reason, code);
    this.pump();
  }

  /** Ends the attempt, whatever its outcome. Call `pump` next to start another. Idempotent. */
  over(attempt: Attempt): void {
    if (attempt.isOver) return;
    attempt.isOver = true;
    attempt.dial?.cancel();
    this.#timers.clearTimeout(attempt.timer);
    this.#diallingCount--;
    if (attempt.isDoubtful) this.#doubtfulCount--;
    if (this.#attempts.get(attempt.url) === attempt) this.#attempts.delete(attempt.url);
    for (const target of attempt.targets) target.phase = IDLE;
  }

  /** Removes the target from the attempt, which continues if it has other targets. */
  #leave(attempt: Attempt, target: Target): void {
    attempt.targets.delete(target);
    target.phase = IDLE;
    if (attempt.targets.size === 0) this.over(attempt);
  }

  /** Cancels the target's wait or unconnected attempt. An attempt that is waiting for the hello continues. */
  rest(target: Target): void {
    const { phase } = target;
    if (phase.type === 'idle') return;
    if (phase.type === 'waiting') this.#timers.clearTimeout(phase.timer);
    if (phase.type === 'queued') this.#queue.delete(target);
    if (phase.type === 'dialling') {
      if (phase.attempt.connection !== undefined && !this.#isStopped) return;
      this.#leave(phase.attempt, target);
    }
    target.phase = IDLE;
  }

  /**
   * Like `rest`, but also ends an attempt that is waiting for the hello. It would be in the way if the node were added
   * again.
   */
  drop(target: Target, reason: string): void {
    this.rest(target);
    const { phase } = target;
    if (phase.type !== 'dialling') return;
    this.#leave(phase.attempt, target);
    if (phase.attempt.isOver) phase.attempt.connection?.close('Refused', reason);
  }

  /** Stops dialling. */
  stop(targets: Iterable<Target>): void {
    this.#isStopped = true;
    for (const url of this.#late.keys()) this.#endLate(url);
    for (const target of targets) this.rest(target);
  }
}

/** For a socket's error, returns the system's code, which says more than `DialFailed`. */
function codeOf(error: Error): string | undefined {
  if (!(error instanceof HearsayError)) return undefined;
  const code = error.code === 'DialFailed' && (error.cause as { code?: unknown } | undefined)?.code;
  return typeof code === 'string' ? code : error.code;
}
