/**
 * The components that a replica needs only if it is a member. Some monitor other members, answer reads, forward writes
 * and schedule expiry. The rest serve connected leaves: they check a leaf's rights, validate its input, judge its
 * writes, find the records that it holds and those that were removed, and store its writer id for reuse.
 *
 * The replica does not import these components; its creator passes them in. That way a web page, which is always a
 * leaf, does not have to load them. The wall clock checks are also listed here to keep them out of web pages, although
 * a leaf in Node does use them.
 */
import { FailureDetector } from '../cluster/detector.ts';
import { LeafRights } from '../cluster/grants.ts';
import { Answers } from '../sync/answers.ts';
import { packGone } from '../sync/gone.ts';
import { LeafTrust } from '../sync/leaf-trust.ts';
import { PathOrder } from '../sync/path-order.ts';
import { SecondHop } from '../sync/second-hop.ts';
import { assign } from '../sync/shared-delivery.ts';
import { BaseMaker, basesOfRound } from './base-maker.ts';
import { ExpiryTurns } from './expiry-turns.ts';
import { Parking } from './parking.ts';
import type { Rule } from './rules/rule.ts';
import { Rules, type RulesParts } from './rules/rules.ts';
import { Vouching } from './vouching.ts';
import { WriterIds } from './writer-ids.ts';
import { WallClock } from './wall-clock.ts';

export const memberParts = {
  Answers,
  assign,
  BaseMaker,
  basesOfRound,
  ExpiryTurns,
  FailureDetector,
  LeafRights,
  LeafTrust,
  Parking,
  PathOrder,
  rulesOf: (parts: RulesParts): Rules => new Rules(parts),
  Seats: WriterIds,
  SecondHop,
  packGone,
  vouchingOf: (...parts: ConstructorParameters<typeof Vouching>): Vouching => new Vouching(...parts),
  WallClock,
} as const;

export type MemberParts = typeof memberParts;

/** Returns the components of a member that has these write rules. */
export const memberPartsWith = (rules: readonly Rule[]): MemberParts => ({
  ...memberParts,
  rulesOf: (parts) => new Rules(parts, rules),
});
