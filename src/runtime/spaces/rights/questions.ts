/**
 * Calls the app's `authorize`, and protects the app from its users. Any user can name any space, so each name could cost
 * a database query.
 *
 * Users take turns, and each has a few calls running at most. Each also has a budget of questions, which refills slowly
 * (a token bucket). It lets a user with a thousand spaces ask about all of them at once.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { SpaceAccess } from '../../../core/cluster/space-grants.ts';
import type { Logger } from '../../node/logger.ts';
import { type Authorize, type AuthorizeRequest, accessFrom } from './authorize.ts';

const RUNNING_MAX = { all: 64, user: 8 } as const;
const WAITING_MAX = 50_000;
const BUDGET = { max: 2_000, perSecond: 20 } as const;
/** The users whose budgets are remembered. The one who asked longest ago gets a full budget again. */
const BUDGETS_MAX = 10_000;
/** An app that is down fails every call, so at most one failure is logged in this time. */
const LOG_PAUSE_MS = 1_000;

export interface Question extends Omit<AuthorizeRequest, 'signal'> {
  /** True if the member asks for its own reasons. That does not count against the user's budget. */
  readonly isFree: boolean;
  /** Called just before the app is. */
  readonly begun: () => void;
}

interface Turns {
  readonly waiting: Set<() => void>;
  runningCount: number;
}

export class Questions {
  readonly #authorize: Authorize;
  readonly #timeoutMs: number;
  readonly #logger: Logger;
  readonly #turns = new Map<string, Turns>();
  /** The users who have a waiting question and may start it, in the order of their turns. */
  readonly #ready = new Set<Turns>();
  readonly #budgets = new Map<string, { readonly left: number; readonly atMs: number }>();
  /** Ends each question that is waiting or running. */
  readonly #open = new Set<(why: string) => void>();
  #runningCount = 0;
  #loggedMs = Number.NEGATIVE_INFINITY;
  #isClosed = false;

  constructor(authorize: Authorize, timeoutMs: number, logger: Logger) {
    this.#authorize = authorize;
    this.#timeoutMs = timeoutMs;
    this.#logger = logger;
  }

  /** Rejects with `AuthorizeFailed`. The time limit includes the wait for a turn. */
  ask({ isFree, begun, ...request }: Question): Promise<SpaceAccess> {
    const { user, space } = request;
    if (this.#isClosed) return Promise.reject(authorizeFailed(space, CLOSING));
    if (this.#open.size >= WAITING_MAX || !(isFree || this.#spend(user)))
      return Promise.reject(authorizeFailed(space, 'it was asked too many questions'));
    const turns = this.#turns.get(user) ?? { waiting: new Set(), runningCount: 0 };
    this.#turns.set(user, turns);
    return new Promise((resolve, reject) => {
      const controller = new AbortController();
      const end = (): boolean => {
        if (!this.#open.delete(fail)) return false;
        clearTimeout(timer);
        if (!turns.waiting.delete(start)) this.#count(turns, -1);
        if (turns.waiting.size + turns.runningCount === 0) this.#turns.delete(user);
        this.#next(turns);
        return true;
      };
      const fail = (why: string, cause?: unknown): void => {
        if (!end()) return;
        const error = authorizeFailed(space, why);
        // A JSON logger writes an `Error` as `{}`.
        this.#log({ user, space, cause: cause instanceof Error ? (cause.stack ?? cause.message) : cause }, why);
        controller.abort(error);
        reject(error);
      };
      const start = (): void => {
        begun();
        new Promise((answered) => answered(this.#authorize({ ...request, signal: controller.signal })))
          .then(accessFrom)
          .then(
            (access) => end() && resolve(access),
            // The app's error may contain private data, so only the log gets it.
            (cause: unknown) => fail("it failed (see the member's log)", cause),
          );
      };
      const timer = setTimeout(fail, this.#timeoutMs, `it did not answer within ${this.#timeoutMs} ms`);
      this.#open.add(fail);
      turns.waiting.add(start);
      // The caller may be inside the replica, and the app may use the store.
      queueMicrotask(() => this.#next(turns));
    });
  }

  #spend(user: string): boolean {
    const atMs = performance.now();
    const before = this.#budgets.get(user) ?? { left: BUDGET.max, atMs };
    const left = Math.min(BUDGET.max, before.left + ((atMs - before.atMs) / 1_000) * BUDGET.perSecond);
    this.#budgets.delete(user);
    this.#budgets.set(user, { left: left < 1 ? left : left - 1, atMs });
    const [oldest = user] = this.#budgets.keys();
    if (this.#budgets.size > BUDGETS_MAX) this.#budgets.delete(oldest);
    return left >= 1;
  }

  #count(turns: Turns, change: number): void {
    turns.runningCount += change;
    this.#runningCount += change;
  }

  /** Call when a user's turns have changed. Starts as many questions as may run. */
  #next(changed: Turns): void {
    const mayStart = ({ waiting, runningCount }: Turns): boolean => waiting.size > 0 && runningCount < RUNNING_MAX.user;
    if (mayStart(changed)) this.#ready.add(changed);
    for (const turns of this.#ready) {
      if (this.#isClosed || this.#runningCount >= RUNNING_MAX.all) return;
      this.#ready.delete(turns);
      const [start] = turns.waiting;
      if (start === undefined) continue;
      turns.waiting.delete(start);
      this.#count(turns, 1);
      if (mayStart(turns)) this.#ready.add(turns);
      start();
    }
  }

  #log(fields: Record<string, unknown>, reason: string): void {
    const nowMs = performance.now();
    if (this.#isClosed || nowMs - this.#loggedMs < LOG_PAUSE_MS) return;
    this.#loggedMs = nowMs;
    this.#logger.error({ ...fields, reason }, 'authorize gave no answer; the user is refused for now');
  }

  close(): void {
    this.#isClosed = true;
    for (const fail of [...this.#open]) fail(CLOSING);
  }
}

const CLOSING = 'the member is shutting down';

export const authorizeFailed = (space: string, why: string): HearsayError =>
  new HearsayError(
    'AuthorizeFailed',
    `The app's authorize function gave no answer for the space ${JSON.stringify(space)}: ${why}. Retry.`,
    { space },
  );
