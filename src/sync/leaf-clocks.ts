/**
 * How much a leaf may claim to have seen. A clock costs its sender two bytes an interval, and nobody can tell events that are
 * still to come from events that never were: what this member lacks of a leaf's clock stays with the records that the leaf
 * brings, as residue, until a round of somebody contains it. Of invented events none ever does.
 *
 * So a leaf's clocks are limited, and so is the residue that it can cause: beside much of it a leaf brings only little more. An
 * honest leaf is stopped where it has seen far more than this member: one that was away, and will have caught up when the leaf
 * tries again. Weakness: a cluster of more runs than `RESIDUE_INTERVALS_MAX` of which a leaf alone is left cannot take it back.
 */
import type { Clock } from '../../crdts/clock.ts';
import type { Actor } from '../../crdts/dot.ts';
import type { Engine } from '../../crdts/engine.ts';
import { HearsayError } from '../../crdts/error.ts';
import type { SentRecord } from '../../crdts/record.ts';
import { decodeClock, type Link } from './link.ts';

/**
 * The whole clock of a leaf, told once on a link. While its first sync goes on it has a gap for each event of other keys, two bytes
 * or more: of two million, and to take in as many lasts a second.
 */
const WHOLE_CLOCK_BYTES_MAX = 4 * 1024 * 1024;
/** Any other clock: 45,000 runs of nodes. */
export const LEAF_CLOCK_BYTES_MAX = 512 * 1024;
/**
 * Intervals of one actor in it. Joining them with others may take the square of their number: of so many, some 20 ms. An
 * honest leaf needs as many where it lists what it still holds (`ALIVE_DOTS`, and what it lost meanwhile: round.ts).
 */
const ACTOR_INTERVALS_MAX = 20_000;
/**
 * Residue to which a leaf may add, about 11 bytes an interval: all of it is written again whenever some of it changes. Also
 * what a leaf may have seen that this member has not.
 */
const CAUSAL_CONTEXT_INTERVALS_MAX = 10_000;
/** What a round of a leaf tells of piece by piece is in the end its clock: so many runs without gaps are in the largest. */
const SCOPES_INTERVALS_MAX = LEAF_CLOCK_BYTES_MAX / 10;
/** What a leaf's records may always have: events that were under way when it moved from one member to the next. */
const CAUSAL_CONTEXT_INTERVALS_FREE = 100;

/**
 * Gaps between what this member has seen and what its leaves have, of all of them: 16 bytes each for as long as the links last, and some
 * 60 more while a round goes on. One leaf alone never has as many. Each has some for free.
 */
const GAPS_MAX = 2_500_000;
const GAPS_FREE = 20_000;

/** A clock that the peer has sent. Throws `ClockTooLarge` for one that no leaf has. */
export function readClock({ rights }: Link, bytes: Uint8Array): Clock {
  if (rights === null) return decodeClock(bytes);
  if (bytes.length > LEAF_CLOCK_BYTES_MAX) throw clockTooLarge();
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

/** The clock of the peer, as it is when the link begins. Throws `ClockTooLarge`. */
export function readWholeClock({ rights }: Link, bytes: Uint8Array): Clock {
  if (rights !== null && bytes.length > WHOLE_CLOCK_BYTES_MAX) throw clockTooLarge();
  return decodeClock(bytes);
}

/** The peer has told of its clock. Throws `ClockTooLarge` when a leaf has seen too much that is unknown here. */
export function checkAhead({ rights, peer }: Link): void {
  if (rights !== null && peer.ahead.intervalCount > CAUSAL_CONTEXT_INTERVALS_MAX) throw clockTooLarge();
}

/** The peer has told of its whole clock. Throws `ClockTooLarge` when those of all leaves are too much together. */
export function checkGaps(link: Link, links: Iterable<Link>): void {
  if (link.rights === null || gapsOf(link) <= GAPS_FREE) return;
  let count = 0;
  for (const each of links) if (each.rights !== null) count += gapsOf(each);
  if (count > GAPS_MAX) throw clockTooLarge();
}

const gapsOf = ({ peer }: Link): number => peer.ahead.intervalCount + peer.behind.intervalCount;

/** `scopes`: of what a leaf has said by now in this round what is alive. Throws `ClockTooLarge` for more than its clock can have. */
export function checkScopes(scopes: Clock): void {
  if (scopes.intervalCount > SCOPES_INTERVALS_MAX) throw clockTooLarge();
}

/** Before a leaf's records are taken. Throws `ClockTooLarge` when too much residue would come of them. */
export function checkCausalContext(engine: Engine, { peer }: Link, records: readonly SentRecord[]): void {
  const causalContext = peer.ahead.clone();
  for (const record of records) {
    for (const part of [record.causalContext, engine.causalContextOf(engine.read(record.path), record.path)])
      if (part !== null) causalContext.addAll(part);
  }
  causalContext.removeAll(engine.clock);
  if (causalContext.intervalCount <= CAUSAL_CONTEXT_INTERVALS_FREE) return;
  causalContext.addAll(engine.causalContext);
  if (causalContext.intervalCount > CAUSAL_CONTEXT_INTERVALS_MAX) throw clockTooLarge();
}

const clockTooLarge = (): HearsayError =>
  new HearsayError('ClockTooLarge', 'a leaf has seen more that is unknown here than a member takes: try again later');
