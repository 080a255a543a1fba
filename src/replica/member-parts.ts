/**
 * What a replica needs only as a member: it watches the other members, answers their reads, passes on their writes, and removes what has expired in turn with them; of leaves it knows their rights and how far they are believed,
 * finds what they hold and what is gone of it, and keeps their seats. Whoever makes a replica hands it over. So a web page, which is always
 * a leaf, does not load it. The checks of the wall clock are here for the same reason; a leaf in Node uses them too.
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
