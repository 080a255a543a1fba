/**
 * A circuit breaker for requests to one peer. After several consecutive failures, requests avoid that peer for a while.
 *
 * Without it, a peer that accepts requests but never responds would cost every quorum read its full timeout, although
 * other peers are available. The failure detector misses this case, because the peer still sends heartbeats.
 *
 *     closed ──5 failures in a row──▶ open ──the pause is over──▶ half-open: one trial ──success──▶ closed
 *                                      ▲                                │
 *                                      └────failure: a longer pause─────┘
 *
 * The pause is a random time between half of a ceiling and the full ceiling. The ceiling doubles with each failed
 * trial, from 0.5 s to 30 s. The lower bound prevents an immediate trial, and the jitter keeps the trials of different
 * nodes apart.
 *
 * A success closes the breaker in any state, even a late response to a request sent before it opened. A late failure
 * does not affect an open breaker. A trial whose result never arrives counts as failed after a timeout, so the breaker
 * cannot stay half-open forever.
 *
 * The breaker is advisory: if all breakers are open, a caller may send a request anyway. Each peer has one breaker of
 * constant size. Time and randomness are passed in.
 *
 * Source: Nygard, *Release It!*, 2nd edition (2018), "Circuit Breaker". The book uses a fixed pause. Here it grows,
 * like the reconnection backoff.
 */
import { backoffMs, withJitter } from '../cluster/backoff.ts';

/**
 * Consecutive failures that open the breaker. With fewer, one lost connection with requests in flight would open it.
 * With more, more callers would wait in vain.
 */
export const BREAKER_FAILURES = 5;

/** The first and the largest ceiling of the pause. A recovered peer gets a trial after at most the largest. */
export const BREAKER_PAUSE_MIN_MS = 500;
export const BREAKER_PAUSE_MAX_MS = 30_000;

/**
 * A trial fails if it has no result after this time. It exceeds the usual request deadline, so real results arrive
 * first.
 */
export const BREAKER_TRIAL_MS = 10_000;

export type Breaker =
  | { readonly state: 'closed'; readonly failures: number }
  /** `openings` counts how often the breaker has opened since the last success. */
  | { readonly state: 'open'; readonly untilMs: number; readonly openings: number }
  | { readonly state: 'half-open'; readonly trialMs: number; readonly openings: number };

export const CLOSED: Breaker = { state: 'closed', failures: 0 };

/**
 * Asks whether one request may be sent. `breaker` is the next state, even if the request is not admitted. An admitted
 * caller reports the result with `succeeded` or `failed`, unless it does not send the request.
 */
export function admit(before: Breaker, nowMs: number): { isAdmitted: boolean; breaker: Breaker } {
  switch (before.state) {
    case 'closed':
      return { isAdmitted: true, breaker: before };
    case 'open':
      return nowMs < before.untilMs ? { isAdmitted: false, breaker: before } : tried(before.openings, nowMs);
    case 'half-open':
      return nowMs - before.trialMs < BREAKER_TRIAL_MS
        ? { isAdmitted: false, breaker: before }
        : tried(before.openings + 1, nowMs);
  }
}

/** Only one of several concurrent callers gets the trial. The others find it in progress. */
const tried = (openings: number, nowMs: number): { isAdmitted: boolean; breaker: Breaker } => ({
  isAdmitted: true,
  breaker: { state: 'half-open', trialMs: nowMs, openings },
});

/** The peer responded, even if with an error. */
export const succeeded = (_before: Breaker): Breaker => CLOSED;

/** The request timed out or the link closed. `randomness` is in [0, 1). */
export function failed(before: Breaker, nowMs: number, randomness: number): Breaker {
  switch (before.state) {
    case 'closed':
      return before.failures + 1 < BREAKER_FAILURES
        ? { state: 'closed', failures: before.failures + 1 }
        : opened(1, nowMs, randomness);
    case 'open':
      return before;
    case 'half-open':
      return opened(before.openings + 1, nowMs, randomness);
  }
}

function opened(openings: number, nowMs: number, randomness: number): Breaker {
  const ceilingMs = backoffMs(openings - 1, BREAKER_PAUSE_MIN_MS, BREAKER_PAUSE_MAX_MS);
  return { state: 'open', untilMs: nowMs + withJitter(ceilingMs, randomness), openings };
}
