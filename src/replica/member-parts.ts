/**
 * The components that a replica needs only as a member. They monitor other members, answer reads, forward writes and
 * schedule expiry. For leaves, they check rights, validate input, find held and removed records, and store writer ids.
 *
 * The creator of a replica passes them in, so a web page, which is always a leaf, does not load them. The wall clock
 * checks are here for the same reason, although a leaf in Node uses them too.
 */
import { FailureDetector } from '../cluster/detector.ts';
import { LeafRights } from '../cluster/grants.ts';
import { Answers } from '../sync/answers.ts';
import { packGone } from '../sync/gone.ts';
import { LeafTrust } from '../sync/leaf-trust.ts';
import { PathOrder } from '../sync/path-order.ts';
import { SecondHop } from '../sync/second-hop.ts';
import { ExpiryTurns } from './expiry-turns.ts';
import { WriterIds } from './writer-ids.ts';
import { WallClock } from './wall-clock.ts';

export const memberParts = {
  Answers,
  ExpiryTurns,
  FailureDetector,
  LeafRights,
  LeafTrust,
  PathOrder,
  Seats: WriterIds,
  SecondHop,
  packGone,
  WallClock,
} as const;

export type MemberParts = typeof memberParts;
