/**
 * Who has seen what, as far as this replica knows: it itself, and the other members.
 *
 * By what was seen here a session goes on at another node. What every member has is left out of it, so that it stays small.
 */
import { Clock } from '../../crdts/clock.ts';
import type { Dot } from '../../crdts/dot.ts';
import { notEverywhere } from '../quorum/session.ts';
import type { Core } from '../sync/core.ts';
import type { Tombstones } from '../sync/tombstones.ts';
import type { Roster } from './roster.ts';

/**
 * ⚑ in-vain: of the residue, what some member has, or may have: a round will bring it. Of what a leaf alone had, or a member that was
 * removed, nobody may ever hear; who waits for that waits in vain (docs/internals/decisions/0015).
 */
export function causalContextToCome({ engine }: Core, tombstones: Tombstones): Clock {
  const toCome = new Clock();
  if (!engine.hasCausalContext) return toCome;
  const { causalContext } = engine;
  for (const { clock } of tombstones.others())
    toCome.addAll(clock === undefined ? causalContext : causalContext.intersect(clock.ahead));
  return toCome;
}

/** All that was seen here, but for what every member has as far as is known. */
export function seenHere(core: Core, tombstones: Tombstones, roster: Roster): Clock {
  const { engine, identity } = core;
  const seen = engine.clock.clone();
  seen.addAll(causalContextToCome(core, tombstones));
  // ⚑ known-members: of whom nobody has told yet, nobody can say what they have.
  if (!roster.isKnown) return seen;
  const others = tombstones.others().map((other) => other.clock);
  const named = notEverywhere(seen, engine.clock, others);
  // ⚑ token-maker: whoever goes on has to have heard of this node: two that began a cluster apart do not know what the other leaves out.
  const run = identity.nodes().get(identity.node)?.runs.at(-1);
  if (run !== undefined && others.some((other) => other?.has(run.actor, 1) === true)) named.add(run.actor, 1, 1);
  return named;
}

/** Ids of the members that have these dots, as far as they told; this one once they are in its clock. */
export function holdersOf(core: Core, dots: readonly Dot[]): string[] {
  const { engine, identity } = core;
  const holders: string[] = [];
  for (const node of identity.members()) {
    const clock = node === identity.node ? engine.clock : core.clockOf(node);
    if (clock !== undefined && dots.every(({ actor, n }) => clock.has(actor, n))) holders.push(node);
  }
  return holders;
}
