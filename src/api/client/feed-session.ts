/**
 * The consumer's side of a feed session over HTTP. Each of its requests can be repeated, and can go to any member.
 *
 * A renewal says for how long no other consumer can get the feed. The client counts that time from before it sent the
 * renewal, and trusts 90 % of it, as the holder of a lease does (src/runtime/coordination/hold.ts).
 *
 * Invariant: once that time has passed, the signal is aborted and no batch is returned, even one that has arrived.
 */
import { hasCode, HearsayError } from '../../../crdts/errors/error.ts';
import { backoffMs } from '../../core/cluster/backoff.ts';
import type { FeedChange, KeySet } from '../../core/feed/change.ts';
import { abortWith, pause, unlessAborted } from '../../platform/system/abort.ts';
import { idle, type Timer } from '../../platform/system/timers.ts';
import { Stopwatch } from '../../runtime/coordination/stopwatch.ts';
import { systemEnvironment } from '../../runtime/coordination/system.ts';
import type { FeedSession, SessionBatch } from '../../runtime/feed/contract.ts';
import { fromAnswer } from '../http/json.ts';
import { ClientError, type SendOptions } from './http.ts';
import type { Sender } from './sender.ts';

/** After a consumer is killed, others wait this long. A shorter time would end sessions at every long pause. */
export const TTL_MS = 5_000;
/** Renewals overlap, so that one that hangs at a frozen member does not end the session. */
const RENEW_MS = 1_000;
/** ⚑ agreed-margin: this clock may run slower than the member's. */
const TRUSTED_SHARE = 0.9;
/** How long one request waits for a batch. */
const POLL_MS = 10_000;
/** How long `close` tries to release the feed. The session expires anyway. */
const RELEASE_MS = 2_000;
/** Fits a batch with the largest key, even if its JSON is fully escaped. */
const BATCH_BYTES_MAX = 64 * 2 ** 20;

const TEMPORARY = ['Unreachable', 'FeedElsewhere', 'Overloaded', 'RequestTimeout', 'OutcomeUnknown'] as const;
const NODE_DOWN = ['Closing', 'Leaving', 'NotReady', 'StorageClosed', 'StorageFailed'] as const;

export const isTemporary = (error: unknown): boolean =>
  hasCode(error, [...TEMPORARY, ...NODE_DOWN]) ||
  (error instanceof ClientError && error.code === 'AnswerInvalid' && (error.status ?? 0) >= 500);

export class HttpFeedSession implements FeedSession {
  readonly #sender: Sender;
  readonly #path: string;
  readonly #controller = new AbortController();
  readonly #stopwatch = new Stopwatch(systemEnvironment);
  readonly #stopListening: () => void;
  readonly #renewals: Timer;
  #expiry: Timer | undefined;
  /** A reading of the stopwatch. Nothing is delivered before the first renewal, which gets this long. */
  #trustedMs = TTL_MS;
  #isRenewed = false;
  /** Why the last request failed, unless one has succeeded since. */
  #failure: Error | undefined;
  #received = 0;
  #changesMax: number | undefined;
  #pending: Promise<SessionBatch> | undefined;
  #closing: Promise<void> | undefined;

  private constructor(sender: Sender, id: string) {
    this.#sender = sender;
    this.#path = `/v1/feed-sessions/${encodeURIComponent(id)}`;
    this.#renewals = idle(setInterval(() => void this.#renew().catch(() => {}), RENEW_MS));
    this.#stopListening = abortWith(this.#controller, sender.signal);
    this.#watchExpiry();
  }

  /** Resolves once the session can be trusted. The request that opened it may have waited for any time. */
  static async begin(sender: Sender, id: string, signal: AbortSignal | undefined): Promise<HttpFeedSession> {
    const session = new HttpFeedSession(sender, id);
    try {
      await unlessAborted(session.#renew(), signal);
      return session;
    } catch (error) {
      await session.close();
      throw error;
    }
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  async next(signal?: AbortSignal, changesMax?: number): Promise<SessionBatch> {
    this.#changesMax = changesMax;
    const isEarly = this.#pending !== undefined;
    let batch: SessionBatch;
    try {
      batch = await unlessAborted((this.#pending ??= this.#poll()), signal);
    } catch (error) {
      if (!hasCode(error, ['FeedUnacknowledged'])) throw error;
      this.#pending = undefined;
      // An early request was sent before this call, to read ahead. The consumer may have acknowledged a batch since, so
      // its refusal may be out of date.
      if (isEarly) return this.next(signal, changesMax);
      throw error;
    }
    this.#throwIfEnded();
    this.#received = batch.sequence;
    // The member reads the next batch of a backlog while the consumer works on this one.
    this.#pending = batch.isCaughtUp ? undefined : this.#poll();
    this.#pending?.catch(() => {});
    return batch;
  }

  async ack(sequence: number): Promise<void> {
    await this.#ask('ack', { body: { sequence } });
  }

  close(): Promise<void> {
    this.#end(lost('it was closed'));
    return (this.#closing ??= this.#release());
  }

  async #poll(): Promise<SessionBatch> {
    const waitMs = Math.min(POLL_MS, this.#sender.options.waitMaxMs ?? POLL_MS);
    for (;;) {
      const body = { after: this.#received, waitMs, changesMax: this.#changesMax };
      const options = { body, silenceMs: waitMs + TTL_MS, answerBytesMax: BATCH_BYTES_MAX };
      const { batch } = await this.#ask<{ batch: SessionBatch | null }>('next', options);
      if (batch !== null) return { ...batch, changes: batch.changes.map(changeOf) };
    }
  }

  async #renew(): Promise<void> {
    const sentMs = this.#stopwatch.elapsedMs();
    const { heldMs } = await this.#ask<{ heldMs: number }>('renew', { body: {}, silenceMs: TTL_MS });
    this.#trustedMs = Math.max(this.#isRenewed ? this.#trustedMs : 0, sentMs + heldMs * TRUSTED_SHARE);
    this.#isRenewed = true;
    this.#watchExpiry();
    this.signal.throwIfAborted();
  }

  /** Repeats a request until it succeeds or the session ends. */
  async #ask<Answer extends object>(action: string, options: SendOptions): Promise<Answer> {
    const { signal } = this;
    for (let failures = 0; ; failures++) {
      this.#throwIfEnded();
      try {
        const { json } = await this.#sender.ask<Answer>('POST', `${this.#path}/${action}`, { ...options, signal });
        this.#failure = undefined;
        return json;
      } catch (error) {
        if (action === 'next' && hasCode(error, ['FeedUnacknowledged', 'InvalidRequest'])) throw error;
        if (isTemporary(error)) this.#failure = error as Error;
        else this.#end(error);
        await this.#backOff(error, failures, signal);
      }
    }
  }

  /** The first retries are quick, because a load balancer may give the next one to the right member. */
  #backOff(error: unknown, failures: number, signal: AbortSignal): Promise<void> {
    if (hasCode(error, ['FeedElsewhere'])) this.#sender.moveOn();
    return pause(backoffMs(failures, 1, 250), signal);
  }

  async #release(): Promise<void> {
    const signal = AbortSignal.timeout(RELEASE_MS);
    for (let failures = 0; !signal.aborted; failures++) {
      try {
        return void (await this.#sender.ask('DELETE', this.#path, { signal }));
      } catch (error) {
        if (!hasCode(error, ['FeedElsewhere'])) return;
        await this.#backOff(error, failures, signal).catch(() => {});
      }
    }
  }

  /** Timers stand still in sleep, so this wakes at least once per renewal. */
  #watchExpiry(): void {
    clearTimeout(this.#expiry);
    const leftMs = this.#trustedMs - this.#stopwatch.elapsedMs();
    if (leftMs <= 0 || this.signal.aborted) this.#end(lost('it was not renewed in time', this.#failure));
    else this.#expiry = idle(setTimeout(() => this.#watchExpiry(), Math.min(Math.ceil(leftMs), RENEW_MS)));
  }

  /** Reads the clocks, because after a pause a response can come before the timer. */
  #throwIfEnded(): void {
    this.#watchExpiry();
    this.signal.throwIfAborted();
  }

  /** Only the first reason counts. */
  #end(reason: unknown): void {
    clearInterval(this.#renewals);
    clearTimeout(this.#expiry);
    this.#stopListening();
    this.#controller.abort(reason);
  }
}

const lost = (why: string, cause?: Error): HearsayError =>
  new HearsayError('LeaseLost', `The feed session has ended: ${why}.${cause ? ` ${cause.message}` : ''}`, {}, cause);

function changeOf(change: FeedChange): FeedChange {
  if (change.type !== 'set') return change;
  const otherValues = change.otherValues && (fromAnswer(change.otherValues) as KeySet['otherValues']);
  return { ...change, value: fromAnswer(change.value), ...(otherValues && { otherValues }) };
}
