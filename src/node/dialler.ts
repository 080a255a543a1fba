/**
 * Dials targets, each when its turn has come: the phases of target.ts, and what leads from one to the next. Whom to dial, when a
 * round begins, and what follows when all addresses have failed, mesh.ts decides.
 *
 * A round begins when the waiting is over. It tries one address after the other; between two of them the target queues again, so that
 * one with many addresses holds up nobody.
 *
 * Who answers at an address answers for all targets that have it: they share an attempt. A URL to join is often that of a member which is
 * known from the run before. Dialled for each, that member would be connected twice, and would say twice what it says at first.
 *
 * A dial that is not done after `dialTimeoutMs` has failed as far as the round is concerned, so a dead address delays nobody. But the
 * line may just be slow: one such *late* dial per address stays open, and becomes an attempt again if it gets an answer.
 *
 * Always true: at most `DIALS_MAX` late dials; at most one attempt at a target, and `DIALS_MAX` in all; an attempt ends, by `dialTimeoutMs` and
 * `HELLO_TIMEOUT_MS`; a round tries each address once, and at most `ADDRESSES_MAX`.
 */
import { HearsayError } from '../../crdts/error.ts';
import type { Timers } from '../system/timers.ts';
import type { Connection, Dial, DialOnce } from '../transport/contract.ts';
import { isRefusal } from '../transport/redial.ts';
import { type Attempt, IDLE, isDoubtful, type Target } from './target.ts';

/** Attempts at once. More: a burst of packets that a small router drops; fewer: a large cluster comes together later. */
export const DIALS_MAX = 32;

/** Of these, for nodes that only the member list knows of. The rest is free for those that were there. */
export const DOUBTFUL_DIALS_MAX = 24;

/** From the connection to the hello; both sides send theirs at once. Longer: a port that says nothing is held on to longer. */
export const HELLO_TIMEOUT_MS = 15_000;

/** How long a late dial stays open. DNS, TCP, TLS, the upgrade and the proof take up to six round trips: 30 s on the slowest line. */
export const LATE_DIAL_MS = 45_000;

/**
 * How old an attempt may be that another target shares. Older: its first packets may be lost, and a new attempt would get through at
 * once. Much less: members that are known are dialled beside the URL to join after all.
 */
export const SHARED_MS = 1_000;

export interface DiallerParts {
  readonly timers: Timers;
  readonly dial: DialOnce;
  readonly dialTimeoutMs: number;
  /** 0: there are no late dials. */
  readonly lateDialMs: number;
  /** False once nobody names the target any more. */
  readonly isKnown: (target: Target) => boolean;
  /** Whether a connection is wanted with it, and is not there. */
  readonly isDue: (target: Target) => boolean;
  /** The next address of the round; undefined when all were tried. */
  readonly untried: (target: Target) => string | undefined;
  /** It has no address to try. */
  readonly exhausted: (target: Target) => void;
  /** There is a connection. The attempt goes on until the hello has come: then `over` is to be called, or `failed`. */
  readonly opened: (attempt: Attempt, connection: Connection) => void;
  /** The address has led to none of the targets. */
  readonly missed: (attempt: Attempt, reason: string, code: string | undefined) => void;
}

export class Dialler {
  readonly #parts: DiallerParts;
  readonly #timers: Timers;
  /** Targets whose turn it is, in order. */
  readonly #queue = new Set<Target>();
  /** The newest attempt at each address. */
  readonly #attempts = new Map<string, Attempt>();
  /** By address. */
  readonly #late = new Map<string, { readonly dial: Dial; readonly timer: unknown }>();
  #diallingCount = 0;
  #doubtfulCount = 0;
  #isStopped = false;

  constructor(parts: DiallerParts) {
    this.#parts = parts;
    this.#timers = parts.timers;
  }

  /** Attempts under way. */
  get diallingCount(): number {
    return this.#diallingCount;
  }

  /** Begins a round at `atMs`, if it is due then. */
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

  /** Tries the next address of the round as soon as there is room. */
  enqueue(target: Target): void {
    target.phase = { type: 'queued' };
    this.#queue.add(target);
    this.pump();
  }

  /** Whoever has his turn, and room, is dialled. */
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
      this.failed(attempt, `no connection after ${dialTimeoutMs} ms`);
    });
    attempt.dial = dial(
      url,
      (connection) => {
        const current = attempt.isOver ? this.#resume(attempt) : attempt;
        if (current === undefined) connection.close('Duplicate', 'this connection is not needed any more');
        else this.#opened(current, connection);
      },
      (error) => {
        const code = error instanceof HearsayError ? error.code : undefined;
        if (!attempt.isOver) return this.failed(attempt, error.message, code);
        // The failure was counted at the timeout. Only a refusal is news.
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
      connection: undefined,
      isOver: false,
    };
    this.#attempts.set(url, attempt);
    for (const target of targets) target.phase = { type: 'dialling', attempt };
    this.#diallingCount++;
    if (attempt.isDoubtful) this.#doubtfulCount++;
    return attempt;
  }

  /** Takes the dial out of an attempt that has timed out, so that it is not cancelled with it. */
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

  /** A late dial has an answer. Returns a new attempt for those of its targets that still need one; undefined if none does. */
  #resume({ url, targets }: Attempt): Attempt | undefined {
    this.#endLate(url);
    const due = [...targets].filter((target) => this.#parts.isKnown(target) && this.#parts.isDue(target));
    for (const target of due) this.rest(target);
    const idle = due.filter(({ phase }) => phase.type === 'idle');
    return idle.length === 0 ? undefined : this.#begin(url, idle);
  }

  #opened(attempt: Attempt, connection: Connection): void {
    attempt.connection = connection;
    this.#limit(attempt, HELLO_TIMEOUT_MS, () => connection.close('Silence', 'no hello came'));
    this.#parts.opened(attempt, connection);
  }

  #limit(attempt: Attempt, ms: number, expire: () => void): void {
    this.#timers.clearTimeout(attempt.timer);
    attempt.timer = this.#timers.setTimeout(expire, ms);
  }

  /** It has come to nothing. Idempotent. */
  failed(attempt: Attempt, reason: string, code?: string): void {
    if (attempt.isOver) return;
    this.over(attempt);
    this.#parts.missed(attempt, reason, code);
    this.pump();
  }

  /** Whatever became of it; `pump` is to follow, for there is room for the next. Idempotent. */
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

  /** It goes on while there are others for whom it is. */
  #leave(attempt: Attempt, target: Target): void {
    attempt.targets.delete(target);
    target.phase = IDLE;
    if (attempt.targets.size === 0) this.over(attempt);
  }

  /** Ends the waiting, and an attempt that is no connection yet. One that waits for the hello goes on. */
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

  /** As `rest`, and ends an attempt that waits for the hello: it would be in the way when the node is named again. */
  drop(target: Target, reason: string): void {
    this.rest(target);
    const { phase } = target;
    if (phase.type !== 'dialling') return;
    this.#leave(phase.attempt, target);
    if (phase.attempt.isOver) phase.attempt.connection?.close('Refused', reason);
  }

  /** Dials no more. */
  stop(targets: Iterable<Target>): void {
    this.#isStopped = true;
    for (const url of this.#late.keys()) this.#endLate(url);
    for (const target of targets) this.rest(target);
  }
}
