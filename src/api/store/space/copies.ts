/**
 * The answer of `copies(key)`. A running replica compares the key's dots with the clocks of the members. A follower tab has no
 * such clocks, and neither has a leaf that was reopened offline. They use two records that the leaf commits with its data:
 *
 *     unsent-writes.ts   the dots that no member has
 *     last-contact.ts    the further dots that each member lacks
 *
 * Known limit: a member that has since received a record from another member is named only after the leaf's next commit.
 */
import type { Clock } from '../../../../crdts/causality/clock.ts';
import type { Dot } from '../../../../crdts/causality/dot.ts';
import { endOfPrefix, keyPrefix } from '../../../../crdts/encoding/path.ts';
import type { Engine } from '../../../../crdts/engine/engine.ts';
import { PendingRemovals } from '../../../core/replica/data/pending-removals.ts';
import { contactIn, type Lacking } from '../../../runtime/leaves/last-contact.ts';
import type { Copies } from '../../types/data.ts';

/** Returns the dots of all values and tombstones under `key`. */
export function dotsUnder(engine: Engine, key: string): Dot[] {
  const start = keyPrefix(key);
  const dots: Dot[] = [];
  for (const [, { entries }] of engine.records(start, endOfPrefix(start)))
    for (const entry of entries) dots.push(entry);
  return dots;
}

export function copiesAmong(members: Iterable<string>, holders: readonly string[], dots: readonly Dot[]): Copies {
  const missing = [...members].filter((id) => !holders.includes(id));
  return { events: dots.length, holders: [...holders].sort(), missing: missing.sort() };
}

/** Returns a leaf's answer from its stored records. `dots` are those under `key`, and `unsent` those that no member has. */
export function storedCopies(engine: Engine, key: string, dots: readonly Dot[], unsent: Clock): Copies {
  const contact = contactIn(engine.store);
  // Earlier versions have stored only the members that had every write.
  const lacking: Lacking = contact.lacking ?? Object.fromEntries(contact.savedOn.map((id) => [id, []]));
  // The dots of a large removal count as unsent only when it ends.
  const isRemoving = new PendingRemovals(engine).under([keyPrefix(key)]).length > 0;
  const isUnsent = isRemoving || dots.some(({ actor, n }) => unsent.has(actor, n));
  const hasAll = (member: string): boolean =>
    lacking[member]?.every(
      ([actor, from, to]) => !dots.some((dot) => dot.actor === actor && dot.n >= from && dot.n <= to),
    ) === true;
  const members = Object.keys(lacking);
  return copiesAmong(members, isUnsent ? [] : members.filter(hasAll), dots);
}
