/**
 * Decides what a token's holder may do in a named space. Every way into a space asks here, on the member that has
 * authenticated the caller. That member passes the grant on to a holder, and ends the connection when the grant changes.
 *
 *     the token covers the space ─▶ its rights
 *     otherwise, for a user      ─▶ a cached answer ─▶ or the app's `authorize` (questions.ts)
 *
 * A *question* is a call of `authorize`, and an *answer* is its result. A connection *follows* an answer if it has
 * passed a `Follow`, to be told when the answer changes. An answer is dropped when its time is over, or when a
 * `reauthorize` names it (reauthorizations.ts). If a connection follows that answer, the member asks again at once.
 *
 * Invariants: a failure of the app, or its absence on this member (app-marker.ts), is never reported as a missing right.
 * An answer is not used if its question began before a `reauthorize` that this member knows of, or if a restore has put
 * it in doubt (src/core/cluster/rights-changes.ts).
 */
import { createHash } from 'node:crypto';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { AppClaims, Grant } from '../../../core/cluster/grants.ts';
import { checkAnswer } from '../../../core/cluster/rights-changes.ts';
import {
  accessOf,
  containsAccess,
  grantIn,
  grantWith,
  NO_ACCESS,
  type SpaceAccess,
  spaceNotCovered,
} from '../../../core/cluster/space-grants.ts';
import { checkSpaceName } from '../../../core/cluster/space-name.ts';
import { SPACES_MAX } from '../../../platform/auth/issuer.ts';
import type { Logger } from '../../node/logger.ts';
import type { Node } from '../../node/node.ts';
import type { Write } from '../../node/write.ts';
import { AppMarker } from './app-marker.ts';
import type { Authorize, ReauthorizeOptions } from './authorize.ts';
import { authorizeFailed, Questions } from './questions.ts';
import { Reauthorizations } from './reauthorizations.ts';

/** The cached answers that no connection follows, at about 600 bytes each. The least recently used one is dropped. */
const ANSWERS_MAX = 50_000;
/**
 * "No right" is cached only briefly, so that a user who has just been added to a team gets in even if the app does not
 * call `reauthorize`.
 */
const REFUSAL_MS_MAX = 2_000;
/** How often a question is asked while calls of `reauthorize` keep overtaking its answer. */
const TRIES_MAX = 5;
const NO_CLAIMS: AppClaims = Object.freeze({});

export interface RightsSettings {
  readonly authorize?: Authorize | undefined;
  readonly cacheMs?: number | undefined;
  readonly timeoutMs?: number | undefined;
}

export interface Follow {
  /** Abort it when the grant is no longer used. */
  readonly signal: AbortSignal;
  /** Called at most once: the answer has changed, or the app has failed to confirm it. */
  readonly changed: () => void;
  /** True if a wider right is of no interest. */
  readonly isGainIgnored?: boolean | undefined;
}

interface Answer {
  readonly key: string;
  readonly user: string;
  readonly space: string;
  readonly claims: AppClaims;
  /** Undefined while it is unknown or out of date. */
  access: SpaceAccess | undefined;
  /** The last one, also once it is out of date. */
  lastAccess?: SpaceAccess;
  /** Monotonic. */
  answeredMs: number;
  asking: Promise<SpaceAccess> | undefined;
  /** Whether a `reauthorize` has arrived since the app was last called. */
  isOvertaken: boolean;
  /** The access that each follower was given. Undefined while it waits for the first. */
  readonly followers: Map<Follow, SpaceAccess | undefined>;
  timer: NodeJS.Timeout | undefined;
}

const stillJoining = (): HearsayError =>
  new HearsayError('NotReady', "This member is still joining, and cannot decide a user's rights yet. Retry.");

export class SpaceRights {
  /**
   * Called when a `reauthorize` drops an answer that gave the user a right. A device may have that space closed, and so
   * has no connection that would end. doubt-server.ts tells it.
   */
  onDoubt: (user: string) => void = () => {};
  /** Called with the spaces that were deleted, or that a `reauthorize` names for all users. Tokens may list them. */
  onSpacesDoubt: (spaces: readonly string[]) => void = () => {};
  readonly #node: Node;
  readonly #marker: AppMarker;
  readonly #questions: Questions | undefined;
  readonly #calls: Reauthorizations;
  readonly #cacheMs: number;
  readonly #byUser = new Map<string, Map<string, Answer>>();
  /** The answers that may be dropped, least recently used first. */
  readonly #idle = new Set<Answer>();
  #isStarted = false;

  constructor(node: Node, logger: Logger, { authorize, cacheMs = 300_000, timeoutMs = 10_000 }: RightsSettings = {}) {
    this.#questions = authorize && new Questions(authorize, timeoutMs, logger);
    this.#node = node;
    this.#calls = new Reauthorizations(node);
    this.#marker = new AppMarker(node);
    this.#cacheMs = cacheMs;
  }

  /** Call once spaces are enabled. */
  start(): void {
    this.#isStarted = true;
    if (this.#questions !== undefined) this.#marker.keep();
  }

  /**
   * Returns the rights inside the space. It does not check whether the token has expired or was revoked. Rejects with
   * `NotPermitted`, `InvalidSpace`, or `AuthorizeFailed` or `NotReady`, which are temporary.
   */
  async grant(token: Grant, space: string, follow?: Follow): Promise<Grant> {
    return grantFrom(token, space, await this.access(token, space, follow));
  }

  /** Like `grant`, but no right is a result. */
  async access(token: Grant, space: string, follow?: Follow): Promise<SpaceAccess> {
    const listed = grantIn(token, space);
    if (listed !== null) return accessOf(listed);
    if (token.user === undefined) return NO_ACCESS;
    if (this.#questions === undefined) return this.#withoutApp(space);
    checkSpaceName(space);
    // The app may look for the user in data that has not arrived, and its "no right" would take the space from a device.
    if (this.#marker.isJoining) throw stillJoining();
    const answer = this.#answerFor(token.user, token.claims ?? NO_CLAIMS, space);
    const lifeMs = answer.access?.read.length === 0 ? Math.min(this.#cacheMs, REFUSAL_MS_MAX) : this.#cacheMs;
    if (performance.now() - answer.answeredMs >= lifeMs) answer.access = undefined;
    if (follow?.signal.aborted === false) {
      const leave = (): void => void (answer.followers.delete(follow) && this.#file(answer));
      answer.followers.set(follow, answer.access);
      follow.signal.addEventListener('abort', leave, { once: true });
    }
    const result = answer.access ?? this.#ask(answer, false);
    this.#file(answer);
    return result;
  }

  #withoutApp(space: string): SpaceAccess {
    const { isSet } = this.#marker;
    if (isSet === false) return NO_ACCESS;
    if (isSet) throw authorizeFailed(space, 'this member was started without it');
    throw stillJoining();
  }

  /** Stores the call for all members. `applied` resolves when this member's connections follow the new answers. */
  reauthorize(call: ReauthorizeOptions): { readonly write: Write; readonly applied: () => Promise<unknown> } {
    const applied = () => Promise.allSettled(this.#namedBy(call).flatMap(({ asking }) => asking ?? []));
    return { write: this.#calls.write(call), applied };
  }

  /** Makes all members tell the devices that may hold the space. If that fails, they learn it from their next question. */
  async announceDeletion(space: string): Promise<void> {
    try {
      await this.#calls.write({ space });
    } catch {
      // The space is deleted all the same.
    }
  }

  /** Call when a batch of the default space has closed. */
  pathsChanged(paths: readonly Path[] | null): void {
    if (!this.#isStarted && this.#questions === undefined) return;
    const calls = this.#calls.changed(paths);
    const spaces = calls.flatMap(({ user, space }) => (user === undefined ? (space ?? []) : []));
    if (spaces.length > 0) this.onSpacesDoubt(spaces);
    const users = new Set<string>();
    for (const answer of calls.flatMap((call) => this.#namedBy(call))) {
      if (answer.access?.read.length !== 0) users.add(answer.user);
      this.#outdate(answer);
    }
    for (const user of users) this.onDoubt(user);
  }

  close(): void {
    this.#marker.close();
    this.#questions?.close();
    for (const { timer } of this.#namedBy({})) clearTimeout(timer);
  }

  #namedBy({ user, space }: ReauthorizeOptions): Answer[] {
    const groups = user === undefined ? this.#byUser.values() : [this.#byUser.get(user)];
    const named: Answer[] = [];
    for (const group of groups)
      for (const answer of group?.values() ?? []) if ((space ?? answer.space) === answer.space) named.push(answer);
    return named;
  }

  #answerFor(user: string, claims: AppClaims, space: string): Answer {
    const key = claims === NO_CLAIMS ? space : `${space}\n${digestOf(claims)}`;
    const group = this.#byUser.get(user) ?? new Map<string, Answer>();
    const answer = group.get(key) ?? {
      key,
      user,
      space,
      claims,
      access: undefined,
      answeredMs: 0,
      asking: undefined,
      isOvertaken: false,
      followers: new Map(),
      timer: undefined,
    };
    this.#byUser.set(user, group.set(key, answer));
    return answer;
  }

  #outdate(answer: Answer): void {
    answer.access = undefined;
    answer.isOvertaken = true;
    // The rejection can be ignored, because `#notify` tells the followers of a failure.
    if (answer.followers.size > 0) this.#ask(answer, true).catch(() => {});
    this.#file(answer);
  }

  /** Joins the question that is under way, if there is one. */
  #ask(answer: Answer, isFree: boolean): Promise<SpaceAccess> {
    return (answer.asking ??= this.#askApp(answer, isFree));
  }

  async #askApp(answer: Answer, isFree: boolean): Promise<SpaceAccess> {
    const { user, claims, space } = answer;
    const begun = (): void => void (answer.isOvertaken = false);
    try {
      for (let tries = 0; tries < TRIES_MAX; tries++) {
        const question = { user, claims, space, begun, isFree: isFree || tries > 0 };
        const access = await (this.#questions as Questions).ask(question);
        if (answer.isOvertaken) continue;
        this.#checkDoubts(answer, access);
        return (answer.access = answer.lastAccess = access);
      }
      throw authorizeFailed(space, 'reauthorize was called again before each answer');
    } finally {
      answer.asking = undefined;
      answer.answeredMs = performance.now();
      this.#notify(answer);
      this.#file(answer);
    }
  }

  /** Notes a changed answer for a later restore. Throws `AuthorizeFailed` if the right is suspended, so devices keep their data. */
  #checkDoubts({ user, space, lastAccess: before }: Answer, access: SpaceAccess): void {
    const { isSuspended, edits } = checkAnswer(
      this.#node.subject().engine,
      { user, space },
      { access, before },
      Date.now(),
    );
    try {
      for (const edit of edits) this.#node.change((replica, at) => replica.admin.writeSystem(edit, at));
    } catch (error) {
      // The store is full, leaving or has failed, and reports that itself.
      if (!(error instanceof HearsayError)) throw error;
    }
    if (!isSuspended) return;
    const text = `The right to the space ${JSON.stringify(space)} is suspended, because it was changed after the backup from which the server was restored. Ask the operator to check "hearsay recovery status".`;
    throw new HearsayError('AuthorizeFailed', text, { space });
  }

  #notify({ access, followers }: Answer): void {
    for (const [follow, before] of [...followers]) {
      if (access !== undefined && before === undefined) followers.set(follow, access);
      else if (!isKept(follow, before, access) && followers.delete(follow) && before) queueMicrotask(follow.changed);
    }
  }

  /** Call after each change. Sets the answer's timer, or makes it one that may be dropped, or drops it. */
  #file(answer: Answer): void {
    clearTimeout(answer.timer);
    answer.timer = undefined;
    this.#idle.delete(answer);
    if (answer.asking !== undefined) return;
    if (answer.access === undefined) return this.#drop(answer);
    if (answer.followers.size > 0) {
      const leftMs = answer.answeredMs + this.#cacheMs - performance.now();
      answer.timer = setTimeout(() => this.#outdate(answer), Math.max(1, leftMs)).unref();
      return;
    }
    if (this.#idle.add(answer).size <= ANSWERS_MAX) return;
    const [oldest = answer] = this.#idle;
    this.#idle.delete(oldest);
    this.#drop(oldest);
  }

  #drop({ user, key }: Answer): void {
    const group = this.#byUser.get(user);
    group?.delete(key);
    if (group?.size === 0) this.#byUser.delete(user);
  }
}

/** Returns the grant for the result of `SpaceRights.access`. Throws `NotPermitted`. */
export function grantFrom(token: Grant, space: string, access: SpaceAccess): Grant {
  if (access.read.length === 0) throw spaceNotCovered(space, access.isFromApp);
  return grantIn(token, space) ?? grantWith({ spacesMax: SPACES_MAX.authorized, ...token }, access);
}

function isKept({ isGainIgnored }: Follow, before: SpaceAccess | undefined, after: SpaceAccess | undefined): boolean {
  if (before === undefined || after === undefined) return false;
  return containsAccess(after, before) && (isGainIgnored === true || containsAccess(before, after));
}

const digestOf = (claims: AppClaims): string => createHash('sha256').update(JSON.stringify(claims)).digest('base64');
