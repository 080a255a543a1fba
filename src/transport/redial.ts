/**
 * When to dial a peer again: for ever, ever more rarely, and never all at once.
 *
 * The pause is drawn evenly from 0 to a ceiling that doubles with each failure, from 250 ms to a cap ("full jitter"). The
 * draw is the point: when a member comes back, everybody who lost it at the same moment dials at another one.
 *
 *     failures in a row    0       1       2      3     4     5     6      7 …
 *     ceiling, cap 30 s    250 ms  500 ms  1 s    2 s   4 s   8 s   16 s   30 s
 *     ceiling, cap 5 s     250 ms  500 ms  1 s    2 s   4 s   5 s …
 *
 * A connection counts as a success only once it has lasted: a peer that takes connections and closes them at once (another
 * cluster, a proxy without its server) is dialled ever more rarely too.
 *
 * News of a peer (it announced itself, it was heard, this machine woke up) is a *kick*: it ends the pause. Whoever can
 * send news can send a thousand a second, so a kick never makes two attempts begin within `KICK_PAUSE_MS`.
 *
 * Source: Brooker, *Exponential backoff and jitter* (AWS Architecture Blog, 2015).
 */

/** The first ceiling. Lower: a peer that restarts is met sooner, at the price of more attempts at one that is gone. */
export const REDIAL_MIN_MS = 250;

/**
 * The last ceiling: how long a peer that comes back is missed at worst. Lower: more packets to peers that are gone for
 * good; on a LAN they cost nothing, elsewhere somebody pays for them.
 */
export const REDIAL_CAP_MS = { lan: 5_000, wan: 30_000 } as const;
export const REDIAL_MAX_MS = REDIAL_CAP_MS.wan;

/** A connection that lasts this long has worked, and failures are counted from 0 again. */
export const LASTING_MS = 10_000;

/** Between the beginnings of two attempts, however many kicks there are. Longer: a peer that comes back is met later. */
export const KICK_PAUSE_MS = 1_000;

/**
 * A peer that says one of these will say it again, until people change something: it is another cluster's, or too old; one
 * of the two lacks the key, or was removed; or this one's token is not taken, or not for what it does; or it is a web page of
 * the wrong origin.
 */
const REFUSALS: ReadonlySet<string> = new Set([
  'ClusterMismatch',
  'VersionMismatch',
  'LeafToLeaf',
  'WrongKey',
  'KeyRequired',
  'KeyUnexpected',
  'InvalidToken',
  'TokenExpired',
  'TokenRevoked',
  'NotAsProven',
  'OutsideGrant',
  'NotPermitted',
  'OriginForbidden',
  'Removed',
  'PeerRemoved',
]);
export const isRefusal = (code: string): boolean => REFUSALS.has(code);

/** As pointless to repeat, and nothing is wrong: we ourselves answer there, or there is another link with the peer. */
const isNeedless = (code: string): boolean => code === 'SelfConnection' || code === 'Duplicate';

/** This leaf has ended it, to ask for other keys: nothing has failed. */
const isOwnWish = (code: string): boolean => code === 'PrefixesChanged';

/** As if so many attempts had failed: the last ceiling. */
const POINTLESS_FAILURES = 7;

export interface Redial {
  /** In a row, up to now. */
  readonly failures: number;
  /** Monotonic time at which the present connection was opened; null while there is none. */
  readonly openedMs: number | null;
}

export const NEVER_DIALLED: Redial = { failures: 0, openedMs: null };

export const opened = ({ failures }: Redial, nowMs: number): Redial => ({ failures, openedMs: nowMs });

/**
 * After an attempt has failed, or a connection has ended: how many ms to wait. `code`: what it ended with. `luck`: 0 <=
 * luck < 1. `capMs`: the last ceiling.
 */
export function ended(
  before: Redial,
  nowMs: number,
  randomness: number,
  code = '',
  capMs: number = REDIAL_MAX_MS,
): { redial: Redial; delayMs: number } {
  const lastedMs = before.openedMs === null ? 0 : nowMs - before.openedMs;
  const hasLasted = lastedMs >= LASTING_MS;
  // Soon, however many there are: moving to other keys ends a link twice, the second time when the old ones are let go.
  if (isOwnWish(code)) {
    const redial = { failures: hasLasted ? 0 : before.failures, openedMs: null };
    return { redial, delayMs: Math.max(0, REDIAL_MIN_MS - lastedMs) };
  }
  const failures = isRefusal(code) || isNeedless(code) ? POINTLESS_FAILURES : hasLasted ? 0 : before.failures;
  const ceilingMs = Math.min(capMs, REDIAL_MIN_MS * 2 ** Math.min(failures, 30));
  return { redial: { failures: failures + 1, openedMs: null }, delayMs: randomness * ceilingMs };
}

/**
 * The time of the next attempt after a kick: now, but not within `KICK_PAUSE_MS` of the beginning of the last attempt
 * (null: there was none), and never later than it was planned.
 */
export function kicked(plannedMs: number, lastAttemptMs: number | null, nowMs: number): number {
  const soonestMs = lastAttemptMs === null ? nowMs : Math.max(nowMs, lastAttemptMs + KICK_PAUSE_MS);
  return Math.min(plannedMs, soonestMs);
}
