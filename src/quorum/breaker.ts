/**
 * A circuit breaker for requests to one peer: after several failures in a row, no request waits for it for a while.
 *
 * Without one, a peer that takes requests and never answers them costs every quorum read its whole timeout, although
 * others could be asked. The failure detector does not see that: such a peer still sends heartbeats.
 *
 *     closed ──5 failures in a row──▶ open ──the pause is over──▶ half-open: one trial ──success──▶ closed
 *                                      ▲                                │
 *                                      └────failure: a longer pause─────┘
 *
 * The pause is drawn from the upper half of a ceiling that doubles with each trial that fails, 0.5 … 30 s: never short, or
 * the trial would come at once; never the same everywhere, or everybody's trials would come together.
 *
 * An answer is an answer: a success closes the breaker in any state, also a late one of a request made before it opened.
 * A late failure says nothing new of a breaker that is open. A trial that never ends (its caller went away) counts as
 * failed after a while, so that a lost result cannot keep the breaker half-open for ever.
 *
 * A breaker steers, it does not decide: with everybody's breaker open a caller may ask all the same. Constant size, one
 * a peer; time and luck are arguments.
 *
 * Source: Nygard, *Release It!*, 2nd edition (2018), "Circuit Breaker". There any failure of a trial starts the same pause
 * again; ours grows, as that of redialling does.
 */

/** Failures in a row that open it. Fewer: one lost connection with some requests in flight opens it; more: more callers wait in vain. */
export const BREAKER_FAILURES = 5;

/** The first ceiling of the pause, and the last one: a peer that answers again is found out at most that much later. */
export const BREAKER_PAUSE_MIN_MS = 500;
export const BREAKER_PAUSE_MAX_MS = 30_000;

/** A trial without a result for so long has failed. Above the usual deadline of a request, so that real results come first. */
export const BREAKER_TRIAL_MS = 10_000;

export type Breaker =
  | { readonly state: 'closed'; readonly failures: number }
  /** `openings`: in a row, without a success between them. */
  | { readonly state: 'open'; readonly untilMs: number; readonly openings: number }
  | { readonly state: 'half-open'; readonly trialMs: number; readonly openings: number };

export const CLOSED: Breaker = { state: 'closed', failures: 0 };

/**
 * Asks for leave to send one request. `breaker` is the next state, also when the answer is no. Who is admitted reports
 * `succeeded` or `failed`; who does not send after all may leave it at that.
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

/** Only one of those that ask at the same time gets the trial: the next call finds it under way. */
const tried = (openings: number, nowMs: number): { isAdmitted: boolean; breaker: Breaker } => ({
  isAdmitted: true,
  breaker: { state: 'half-open', trialMs: nowMs, openings },
});

/** The peer has answered, if only with an error of its own. */
export const succeeded = (_before: Breaker): Breaker => CLOSED;

/** No answer: a timeout, or the link ended. `luck`: 0 <= luck < 1. */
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
  const ceilingMs = Math.min(BREAKER_PAUSE_MAX_MS, BREAKER_PAUSE_MIN_MS * 2 ** Math.min(openings - 1, 30));
  return { state: 'open', untilMs: nowMs + (ceilingMs * (1 + randomness)) / 2, openings };
}
