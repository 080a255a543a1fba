/**
 * When to redial a peer: indefinitely, with exponential backoff and jitter.
 *
 * The delay is uniform between 0 and a ceiling that doubles with each failure, from 250 ms up to a cap ("full jitter").
 * Jitter matters because all nodes lose a member at the same moment and must not all redial it together.
 *
 *     failures in a row    0       1       2      3     4     5     6      7 …
 *     ceiling, cap 30 s    250 ms  500 ms  1 s    2 s   4 s   8 s   16 s   30 s
 *     ceiling, cap 5 s     250 ms  500 ms  1 s    2 s   4 s   5 s …
 *
 * A connection counts as a success only after it has lasted a while. Backoff therefore also applies to a peer that
 * accepts connections and closes them at once (another cluster, or a proxy whose server is down).
 *
 * A *kick* ends the delay early. It follows news that the peer may be reachable: the peer announced itself or was heard
 * from, or this machine woke up. An attacker could send a thousand announcements per second, so kicks never start two
 * attempts within `KICK_PAUSE_MS`.
 *
 * Source: Brooker, *Exponential backoff and jitter* (AWS Architecture Blog, 2015).
 */
import { backoffMs } from '../../core/cluster/backoff.ts';

/** The first ceiling. A lower one reconnects sooner after a restart, but makes more attempts on a dead peer. */
export const REDIAL_MIN_MS = 250;

/**
 * The highest ceiling, and so the longest delay before a returning peer is dialled. A lower cap sends more packets to
 * dead peers, which is free on a LAN but may cost money elsewhere.
 */
export const REDIAL_CAP_MS = { lan: 5_000, wan: 30_000 } as const;
export const REDIAL_MAX_MS = REDIAL_CAP_MS.wan;

/** A connection that lasts this long counts as a success and resets the failure count. */
export const STABLE_MS = 10_000;

/** The minimum interval between attempts started by kicks. A longer one delays reconnecting to a returning peer. */
export const KICK_PAUSE_MS = 1_000;

/**
 * Close codes that will recur until an operator intervenes: a different cluster, an incompatible version, a missing
 * key, a removed node, a rejected or insufficient token, a forbidden page origin, or a refused space.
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
  'HistoryLost',
  'OriginForbidden',
  'Removed',
  'PeerRemoved',
  'SpacesOff',
  'TooManySpaces',
]);
export const isRefusal = (code: string): boolean => REFUSALS.has(code);

/**
 * Retrying is pointless, but nothing is wrong: the address is this node's own, or the peer already has another link.
 */
const isRedundant = (code: string): boolean => code === 'SelfConnection' || code === 'Duplicate';

/** This leaf closed the link to change its prefixes, or the holders of its space have changed. That is not a failure. */
const isIntentionalClose = (code: string): boolean => code === 'PrefixesChanged' || code === 'HoldersChanged';

/** The penalty that gives the highest ceiling. */
const PENALTY_OF_REFUSAL = 7;

export interface Redial {
  /** Consecutive failures so far. */
  readonly failures: number;
  /** The exponent of the backoff. Each failure adds one, and a refusal raises it to the highest ceiling at once. */
  readonly penalty: number;
  /** Monotonic time at which the current connection opened, or null if there is none. */
  readonly openedMs: number | null;
}

export const NEVER_DIALLED: Redial = { failures: 0, penalty: 0, openedMs: null };

export const opened = (before: Redial, nowMs: number): Redial => ({ ...before, openedMs: nowMs });

/**
 * Returns the new state and the delay in ms after an attempt fails or a connection ends. `code` is the close code,
 * `randomness` is in [0, 1), and `capMs` is the highest ceiling.
 */
export function ended(
  before: Redial,
  nowMs: number,
  randomness: number,
  code = '',
  capMs: number = REDIAL_MAX_MS,
): { redial: Redial; delayMs: number } {
  const lastedMs = before.openedMs === null ? 0 : nowMs - before.openedMs;
  const counted = lastedMs >= STABLE_MS ? NEVER_DIALLED : before;
  // Redial quickly without backoff. Changing prefixes closes the link twice, the second time to drop the old ones.
  if (isIntentionalClose(code)) {
    const redial = { ...counted, openedMs: null };
    return { redial, delayMs: Math.max(0, REDIAL_MIN_MS - lastedMs) };
  }
  const penalty = isRefusal(code) || isRedundant(code) ? PENALTY_OF_REFUSAL : counted.penalty;
  const ceilingMs = backoffMs(penalty, REDIAL_MIN_MS, capMs);
  return {
    redial: { failures: counted.failures + 1, penalty: penalty + 1, openedMs: null },
    delayMs: randomness * ceilingMs,
  };
}

/**
 * Returns the time of the next attempt after a kick. That is now, but at least `KICK_PAUSE_MS` after the start of the
 * last attempt (null if there was none), and never later than planned.
 */
export function kicked(plannedMs: number, lastAttemptMs: number | null, nowMs: number): number {
  const soonestMs = lastAttemptMs === null ? nowMs : Math.max(nowMs, lastAttemptMs + KICK_PAUSE_MS);
  return Math.min(plannedMs, soonestMs);
}
