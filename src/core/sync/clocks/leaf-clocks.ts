/**
 * Limits how much a leaf may claim to have seen.
 *
 * When a leaf sends records, the part of its clock that the member lacks is stored with them as causal context. The
 * context stays until an anti-entropy round delivers those events. If the leaf invented the events, they never arrive,
 * and the context stays forever. The member cannot tell invented events from real ones that have yet to arrive, and
 * inventing them is cheap: a clock takes only two bytes per interval to send.
 *
 * This module therefore limits the size of a leaf's clocks and the causal context that a leaf can create. When much
 * context is already stored, a leaf may add only a little. An honest leaf hits the limit only if it has seen far more
 * than this member. That means the member was offline, and it will have caught up when the leaf retries.
 *
 * Limitation: each process run adds an interval to the clock. So a cluster with more process runs than
 * `CAUSAL_CONTEXT_INTERVALS_MAX` cannot be restored from a leaf alone.
 *
 * A *scope* is a set of dots of which a full round lists the live ones (receiver.ts). A *return* is the round in which
 * a leaf gives its data back during a recovery window (src/core/replica/recovery/returns.ts).
 */
import type { Clock } from '../../../../crdts/causality/clock.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import type { Engine } from '../../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { SentRecord } from '../../../../crdts/records/record.ts';
import type { ClockLimits, Link } from '../link.ts';
import { decodeClock } from './wire-clock.ts';

/**
 * Size of a leaf's whole clock, which is sent once per link. During the leaf's first sync, it has a gap of at least two
 * bytes for each event on other keys. This allows two million gaps, which take a second to process.
 */
const WHOLE_CLOCK_BYTES_MAX = 4 * 1024 * 1024;
/** Size of any other clock from a leaf: enough for 45,000 process runs beyond the member's own. */
const LEAF_CLOCK_BYTES_MAX = 512 * 1024;
/** Both limits grow by this much for each actor in the member's clock. */
const BYTES_AN_ACTOR = 16;
/**
 * Intervals per actor in such a clock. Joining can take quadratic time: about 20 ms at this limit. An honest leaf needs
 * this many to list its live dots (`ALIVE_DOTS` plus the dots removed meanwhile; see round.ts).
 */
const ACTOR_INTERVALS_MAX = 20_000;
/**
 * Intervals of stored causal context up to which a leaf may add more. Each takes about 11 bytes, and any change
 * rewrites all of them. It also limits how far a leaf's clock may be ahead of this member's.
 */
const CAUSAL_CONTEXT_INTERVALS_MAX = 10_000;
/** The scopes of a leaf's round add up to its clock. This many intervals are allowed beyond one per known actor. */
const SCOPES_INTERVALS_MAX = LEAF_CLOCK_BYTES_MAX / 10;
/** Always allowed on a leaf's records, for the events that were in flight when it switched members. */
const CAUSAL_CONTEXT_INTERVALS_FREE = 100;

/**
 * Total gaps between this member's clock and those of its leaves. Each costs 16 bytes while its link is open, and about
 * 60 more during a round. A single leaf never has this many. A leaf with at most `GAPS_FREE` gaps is always accepted.
 */
const GAPS_MAX = 2_500_000;
const GAPS_FREE = 20_000;

/**
 * Intervals of one actor in the member's clock up to which a leaf's records may add more. A new interval shifts the later
 * ones, and each commit stores them all. An honest leaf has seen the events in its gaps, so `checkAhead` stops it first.
 */
const LOCAL_INTERVALS_MAX = 5 * CAUSAL_CONTEXT_INTERVALS_MAX;

/** The size limit for a clock or a causal context from a leaf. */
export const leafClockBytesMax = ({ peer }: Link): number =>
  LEAF_CLOCK_BYTES_MAX + BYTES_AN_ACTOR * peer.localActorCount;

export const LEAF_CLOCK_LIMITS: ClockLimits = { read, readWhole, checkAhead, checkGaps };

function read(link: Link, bytes: Uint8Array): Clock {
  if (bytes.length > leafClockBytesMax(link)) throw clockTooLarge();
  const clock = decodeClock(bytes);
  let last: Actor | null = null;
  let count = 0;
  clock.forEach((actor) => {
    count = actor === last ? count + 1 : 1;
    last = actor;
    if (count > ACTOR_INTERVALS_MAX) throw clockTooLarge();
  });
  return clock;
}

function readWhole(link: Link, bytes: Uint8Array): Clock {
  if (bytes.length > WHOLE_CLOCK_BYTES_MAX + BYTES_AN_ACTOR * link.peer.localActorCount) throw clockTooLarge();
  return decodeClock(bytes);
}

function checkAhead(link: Link): void {
  // A return leaves no causal context, but each replaced event that the member has lost is a gap.
  const intervalsMax = link.window === null ? CAUSAL_CONTEXT_INTERVALS_MAX : LOCAL_INTERVALS_MAX;
  if (link.peer.ahead.intervalCount <= intervalsMax) return;
  throw clockTooLarge(link.window === null ? ' If the cluster was restored, open the recovery window.' : '');
}

/** Throws `ClockTooLarge` if the events that a returning leaf lists as seen are more than its clocks can have. */
export function checkSeenBytes(link: Link, bytes: Uint8Array): void {
  if (bytes.length > leafClockBytesMax(link)) throw clockTooLarge();
}

function checkGaps(link: Link, links: Iterable<Link>): void {
  if (gapsOf(link) <= GAPS_FREE) return;
  let count = 0;
  for (const each of links) if (each.rights !== null) count += gapsOf(each);
  if (count > GAPS_MAX) throw clockTooLarge();
}

const gapsOf = ({ peer }: Link): number => peer.ahead.intervalCount + peer.behind.intervalCount;

/** Throws `ClockTooLarge` if the scopes that a leaf has listed in this round are larger than its clock can be. */
export function checkScopes({ peer }: Link, scopes: Clock): void {
  if (scopes.intervalCount > SCOPES_INTERVALS_MAX + peer.localActorCount) throw clockTooLarge();
}

/** Call before applying a leaf's records. Throws `ClockTooLarge` if they would create too much causal context. */
export function checkCausalContext(engine: Engine, { peer }: Link, records: readonly SentRecord[]): void {
  const causalContext = peer.ahead.clone();
  // Thousands of rows may refer to one shared context by its number.
  const added = new Set<number>();
  // An upload may repeat a path thousands of times.
  for (const path of new Set(records.map((record) => record.path))) {
    const row = engine.read(path);
    const number = typeof row.causalContext === 'number' ? row.causalContext : null;
    const stored = number !== null && added.has(number) ? null : engine.causalContextOf(row, path);
    if (number !== null) added.add(number);
    if (stored !== null) causalContext.addAll(stored);
  }
  for (const record of records)
    for (const part of [record.causalContext, record.causes]) if (part) causalContext.addAll(part);
  causalContext.removeAll(engine.clock);
  if (causalContext.intervalCount <= CAUSAL_CONTEXT_INTERVALS_FREE) return;
  causalContext.addAll(engine.causalContext);
  if (causalContext.intervalCount > CAUSAL_CONTEXT_INTERVALS_MAX) throw clockTooLarge();
}

/** Call before applying a leaf's records. Throws `ClockTooLarge` if they would leave too many gaps in `clock`. */
export function checkNewGaps(clock: Clock, records: readonly SentRecord[]): void {
  const names = new Set<string>();
  const counts = new Map<Actor, number>();
  const has = (actor: Actor, n: number): boolean => clock.has(actor, n) || names.has(actor + n);
  for (const { entries } of records)
    for (const { kind, actor, n } of entries) {
      if (kind === 'omitted' || clock.has(actor, n)) continue;
      names.add(actor + n);
      if (has(actor, n - 1) || has(actor, n + 1)) continue;
      const count = (counts.get(actor) ?? clock.boundsOf(actor).length / 2) + 1;
      if (count > LOCAL_INTERVALS_MAX) throw clockTooLarge();
      counts.set(actor, count);
    }
}

/** Call before adding a range of a leaf's events to `clock`. Throws `ClockTooLarge` if it has too many gaps. */
export function checkNewRange(clock: Clock, actor: Actor, from: number): void {
  if (!clock.has(actor, from - 1) && clock.boundsOf(actor).length / 2 >= LOCAL_INTERVALS_MAX) throw clockTooLarge();
}

const clockTooLarge = (hint = ''): HearsayError =>
  new HearsayError('ClockTooLarge', `The leaf is too far ahead of this member. Try again later.${hint}`);
