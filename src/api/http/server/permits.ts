/**
 * Limits concurrent requests and streams, and the memory that they hold. A request or stream holds a *permit* while it
 * runs. Users share each limit by the rule of cluster/fair-share.ts.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { type Claim, FairShare, userOf } from '../../../core/cluster/fair-share.ts';
import type { Caller } from '../route.ts';

/**
 * The limit on concurrent requests, excluding streams. Each costs a few kB plus its body and response. A request may be
 * a write, so it is never revoked. Even then the total stays below the 10,000 waits for a quorum that a replica allows.
 */
const REQUESTS_MAX = 1_024;
/** The limit on event and byte streams. Each costs about 20 kB plus its share of the store's change feed. */
export const STREAMS_MAX = 2_048;
/** The limit on the bodies of running requests, which may wait for minutes. It fits 256 of the largest value. */
const BODIES_BYTES_MAX = 288 * 2 ** 20;
/** The limit on response bytes that clients have not read. It allows several slow readers of large responses. */
const UNREAD_BYTES_MAX = 64 * 2 ** 20;

/** The limit on users' exports. Each holds a snapshot of the storage for as long as its client reads. */
const EXPORTS_MAX = 16;

/** The user of requests that are not authenticated. */
export const ANONYMOUS = 'stranger';

export type Kind = 'request' | 'stream';

/** One admitted request. */
export class RequestPermit {
  readonly kind: Kind;
  readonly caller: Caller;
  readonly user: string;
  #controller: AbortController | undefined;
  #listeners: Set<(reason: unknown) => void> | undefined;
  #isAborted = false;
  #reason: unknown;

  constructor(kind: Kind, caller: Caller, user: string) {
    this.kind = kind;
    this.caller = caller;
    this.user = user;
  }

  /** Created lazily, because most requests never wait. */
  get controller(): AbortController {
    if (this.#controller === undefined) {
      this.#controller = new AbortController();
      if (this.#isAborted) this.#controller.abort(this.#reason);
    }
    return this.#controller;
  }

  /** See `Call.onAbort`. */
  onAbort(callback: (reason: unknown) => void): () => void {
    if (this.#isAborted) callback(this.#reason);
    else (this.#listeners ??= new Set()).add(callback);
    return () => void this.#listeners?.delete(callback);
  }

  /** Idempotent. The first reason is kept. */
  abort(reason?: unknown): void {
    if (this.#isAborted) return;
    this.#isAborted = true;
    this.#reason = reason;
    this.#controller?.abort(reason);
    for (const listener of this.#listeners ?? []) listener(reason);
  }
}

export class RequestPermits {
  readonly unread = new FairShare(UNREAD_BYTES_MAX);
  readonly #limits = { request: new FairShare(REQUESTS_MAX), stream: new FairShare(STREAMS_MAX) };
  readonly #bodies = new FairShare(BODIES_BYTES_MAX);
  readonly #exports = new FairShare(EXPORTS_MAX);
  readonly #open = new Map<RequestPermit, Pick<Claim, 'release'>[]>();

  /**
   * The caller must release the permit with `end`. A revocable permit is aborted if a user below the fair share needs
   * its room. Throws `Overloaded`.
   */
  take(kind: Kind, caller: Caller, isRevocable = false): RequestPermit {
    const permit = new RequestPermit(kind, caller, userOf(caller.token));
    if (!this.unread.admits(permit.user, 0)) throw overloaded('unread responses');
    const revoke = isRevocable ? () => permit.abort(overloaded(`concurrent ${kind}s`)) : undefined;
    const claim = this.#limits[kind].claim(permit.user, revoke);
    if (!claim.take()) throw overloaded(`concurrent ${kind}s`);
    this.#open.set(permit, [claim]);
    return permit;
  }

  /** Counts a request's body until the permit ends. Throws `Overloaded`. */
  holdBody(permit: RequestPermit, bytes: number): void {
    const claims = this.#open.get(permit);
    if (claims === undefined) return;
    const claim = this.#bodies.claim(permit.user);
    if (!claim.take(bytes)) throw overloaded('large requests in progress');
    claims.push(claim);
  }

  /** Counts a permit as a user's export until it ends, or another user needs its room. Throws `Overloaded`. */
  holdExport(permit: RequestPermit): void {
    const claim = this.#exports.claim(permit.user, () => permit.abort(overloaded('concurrent exports')));
    if (!claim.take()) throw overloaded('concurrent exports');
    this.#open.get(permit)?.push(claim);
  }

  /** Returns a signal that is aborted when the permit ends. */
  lifeOf(permit: RequestPermit): AbortSignal {
    const controller = new AbortController();
    const claims = this.#open.get(permit);
    if (claims === undefined) controller.abort();
    else claims.push({ release: () => controller.abort(null) });
    return controller.signal;
  }

  /** Idempotent. */
  end(permit: RequestPermit): void {
    for (const claim of this.#open.get(permit) ?? []) claim.release();
    this.#open.delete(permit);
  }

  all(): Iterable<RequestPermit> {
    return this.#open.keys();
  }

  count(kind: Kind): number {
    return this.#limits[kind].used;
  }
}

export const overloaded = (what: string): HearsayError =>
  new HearsayError('Overloaded', `Too many ${what}. Try again shortly.`);
