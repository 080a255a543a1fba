/**
 * Computes which events this replica and the other members are known to have seen.
 *
 * A session's token names the events seen here, so that the session can continue on another node without reading older
 * data (quorum/session.ts).
 */
import { Clock, clockOf } from '../../../../crdts/causality/clock.ts';
import type { Dot } from '../../../../crdts/causality/dot.ts';
import { notEverywhere } from '../../quorum/session.ts';
import type { Core } from '../../sync/core.ts';
import { expectOnAll } from '../../sync/link.ts';
import type { Tombstones } from '../../sync/tombstones/tombstones.ts';

/**
 * ⚑ in-vain: returns the part of the causal context that some member has or may have, and that a round will deliver.
 * Events that only a leaf or a removed member had may never arrive, so nothing may wait for them
 * (docs/internals/decisions/0015).
 */
export function causalContextToCome({ engine }: Core, tombstones: Tombstones): Clock {
  const toCome = new Clock();
  if (!engine.hasCausalContext) return toCome;
  const { causalContext } = engine;
  for (const { clock } of tombstones.others())
    toCome.addAll(clock === undefined ? causalContext : causalContext.intersect(clock.ahead));
  return toCome;
}

/** For a whole token: returns a clock that only a replica with everything seen here contains. */
export function sessionClock(core: Core, tombstones: Tombstones): Clock {
  const clock = core.bases.witness();
  clock.addAll(causalContextToCome(core, tombstones));
  return clock;
}

/** For a partial token: returns everything seen here, minus what every member is known to have. */
export function seenHere(core: Core, tombstones: Tombstones): Clock {
  const { engine, identity } = core;
  const seen = engine.clock.clone();
  seen.addAll(causalContextToCome(core, tombstones));
  // ⚑ known-members: while the membership is unknown, nothing can be assumed to be on every member.
  if (core.holders.copies() === null) return seen;
  const others = tombstones.others().map((other) => other.clock);
  const named = notEverywhere(seen, engine.clock, others);
  // ⚑ token-maker: the node that continues the session must know of this node. Two nodes that founded a cluster
  // separately cannot know what the other's token leaves out.
  const run = identity.nodes().get(identity.node)?.runs.at(-1);
  if (run !== undefined && others.some((other) => other?.has(run.actor, 1) === true)) named.add(run.actor, 1, 1);
  return named;
}

/**
 * Returns the ids of the members that have advertised these dots. Includes this node once they are in its clock. The members at
 * quiet links are asked, so a later call knows more.
 */
export function holdersOf(core: Core, dots: readonly Dot[]): string[] {
  const { engine, identity } = core;
  const holders: string[] = [];
  expectOnAll(core.memberLinks, () => clockOf(dots));
  for (const node of core.holders.listed()) {
    const clock = node === identity.node ? engine.clock : core.clockOf(node);
    if (clock !== undefined && dots.every(({ actor, n }) => clock.has(actor, n))) holders.push(node);
  }
  return holders;
}
