/**
 * A member's feed sessions for remote consumers. No connection belongs to a session, so its requests can take any path.
 *
 * Invariants: a session holds at most one batch, because the consumer asks for each. It ends when no request has arrived for
 * its `ttlMs`. A closed connection does not end it: the consumer may be cut off behind a proxy, and still at work.
 * For the same reason, only the consumer can release the feed before the time that `renew` has promised.
 */
import { randomBytes } from 'node:crypto';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { abortWith } from '../../../platform/system/abort.ts';
import type { FeedScope, FeedSession, SessionBatch } from '../../../runtime/feed/contract.ts';
import { invalidRequest } from '../request.ts';

/** The interval between checks of a session's token. */
const TOKEN_CHECK_MS = 1_000;

/** Returns an error if the caller's token has expired or was revoked. */
export type TokenRefusal = () => Error | undefined;

export class RemoteSessions {
  /**
   * The id of this member. The ids of its sessions must begin with it, because that prefix tells other members where to
   * relay a request (src/api/http/routes/feeds.ts).
   */
  readonly node: string;
  readonly #sessions = new Map<string, RemoteSession>();

  constructor(node: string) {
    this.node = node;
  }

  /** Returns the id of the session. */
  add(session: FeedSession, scope: FeedScope, ttlMs: number, refusal: TokenRefusal): string {
    const id = this.node + randomBytes(16).toString('hex');
    const remote = new RemoteSession(session, scope, ttlMs, () => this.#sessions.delete(id));
    this.#sessions.set(id, remote);
    remote.touch(refusal);
    return id;
  }

  get(id: string): RemoteSession | undefined {
    return this.#sessions.get(id);
  }
}

export const sessionEnded = (why: string): HearsayError =>
  new HearsayError('LeaseLost', `The feed session has ended. Open a new one. ${why}`);

export class RemoteSession {
  readonly scope: FeedScope;
  readonly ttlMs: number;
  readonly #session: FeedSession;
  readonly #forget: () => void;
  readonly #ended = new AbortController();
  #refusal: TokenRefusal = () => undefined;
  #timer: NodeJS.Timeout | undefined;
  /** Monotonic times: when the session expires, and until when `renew` has promised the feed to the consumer. */
  #expiresMs = 0;
  #promisedMs = 0;
  /** The sequence of the last batch that the consumer has received, and the one after it, whose response may be lost. */
  #received = 0;
  #sent: SessionBatch | undefined;
  #acknowledged = 0;
  /**
   * The feed's own sequences of the batches from `#acknowledged` on. The consumer gets 1, 2, 3 and so on instead, because
   * an empty batch repeats the feed's sequence, and `after` must tell the two apart.
   */
  readonly #sequences: (number | undefined)[] = [undefined];
  /** The request for a batch that is in progress. */
  #poll: { readonly stop: AbortController; readonly done: Promise<unknown> } | undefined;

  constructor(session: FeedSession, scope: FeedScope, ttlMs: number, forget: () => void) {
    this.#session = session;
    this.scope = scope;
    this.ttlMs = ttlMs;
    this.#forget = forget;
  }

  /** Notes a request. The session then depends on that request's token. Throws `LeaseLost`. */
  touch(refusal: TokenRefusal): void {
    this.#throwIfEnded();
    this.#refusal = refusal;
    this.#expiresMs = performance.now() + this.ttlMs;
    if (this.#timer === undefined) this.#check();
  }

  /** Returns for how long no other consumer can get the feed. */
  async renew(): Promise<number> {
    const reservedMs = await this.#session.reserve?.().catch((error: unknown) => this.#rethrow(error));
    this.#throwIfEnded();
    const heldMs = Math.max(0, Math.floor(Math.min(reservedMs ?? 0, this.#expiresMs - performance.now())));
    this.#promisedMs = Math.max(this.#promisedMs, performance.now() + heldMs);
    return heldMs;
  }

  /** Returns the batch after `after`, or null if none comes in `waitMs`. A later call ends this one's wait. */
  async next(after: number, waitMs: number, signal: AbortSignal, changesMax?: number): Promise<SessionBatch | null> {
    if (after !== this.#received) {
      if (after !== this.#sent?.sequence)
        throw invalidRequest(`'after' must be the sequence of the last batch that was received in this session.`);
      this.#received = after;
      this.#sent = undefined;
    }
    const [earlier, refusal, stop] = [this.#poll, this.#refusal, new AbortController()];
    earlier?.stop.abort();
    const done = this.#fetch(earlier?.done, stop.signal, changesMax);
    this.#poll = { stop, done: done.catch(() => {}) };
    const stopListening = abortWith(stop, signal, this.#ended.signal);
    const timer = setTimeout(() => stop.abort(), waitMs);
    await done.finally(() => {
      clearTimeout(timer);
      stopListening();
    });
    const refused = refusal();
    if (refused !== undefined) throw refused;
    signal.throwIfAborted();
    this.#throwIfEnded();
    return after === this.#received ? (this.#sent ?? null) : null;
  }

  async #fetch(earlier: Promise<unknown> | undefined, signal: AbortSignal, changesMax?: number): Promise<void> {
    await earlier;
    if (this.#sent !== undefined) return;
    try {
      const batch = await this.#session.next(signal, changesMax);
      this.#sequences.push(batch.sequence);
      this.#sent = { ...batch, sequence: this.#received + 1 };
    } catch (error) {
      if (!signal.aborted && !this.#session.signal.aborted) throw error;
    }
  }

  async ack(sequence: number): Promise<void> {
    const steps = Math.max(0, sequence - this.#acknowledged);
    const own = this.#sequences[steps];
    if (own === undefined) throw invalidRequest(`This session has delivered no batch with the sequence ${sequence}.`);
    this.#sequences.splice(0, steps);
    this.#acknowledged += steps;
    await this.#session.ack(own).catch((error: unknown) => this.#rethrow(error));
  }

  /** Releases the feed at once. */
  close(why = 'It was closed.'): Promise<void> {
    this.#ended.abort(sessionEnded(why));
    clearTimeout(this.#timer);
    this.#forget();
    return this.#session.close();
  }

  #check(): void {
    const refused = this.#session.signal.aborted ? undefined : this.#refusal();
    if (refused !== undefined) this.#ended.abort(sessionEnded(refused.message));
    const hasEnded = this.#ended.signal.aborted || this.#session.signal.aborted;
    const leftMs = (hasEnded ? this.#promisedMs : this.#expiresMs) - performance.now();
    if (leftMs <= 0) void this.close(`No request has arrived for ${this.ttlMs} ms.`);
    else this.#timer = setTimeout(() => this.#check(), Math.min(Math.ceil(leftMs), TOKEN_CHECK_MS)).unref();
  }

  /** A consumer treats all ends of a session alike. */
  #rethrow(error: unknown): never {
    this.#throwIfEnded();
    throw error;
  }

  #throwIfEnded(): void {
    this.#ended.signal.throwIfAborted();
    const { aborted, reason } = this.#session.signal;
    if (aborted) throw sessionEnded(reason instanceof HearsayError ? reason.message : 'See the log of the member.');
  }
}
