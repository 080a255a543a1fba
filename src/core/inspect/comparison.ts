/**
 * Compares two members by what this replica knows: its own clock, and the clock that each other member last reported.
 * Nothing is requested from either member, so the comparison also works during a partition.
 *
 * Of the events that `from` has and `to` lacks, only those that this replica has too can be listed as records. The
 * others are counted. The clock of a member that is not connected is as old as the last contact with it.
 */
import { Clock, dotCountOf } from '../../../crdts/causality/clock.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { recordsWith } from './differences.ts';
import type { ValueBudget } from './place.ts';
import type { ComparedMember, Comparison, PageOptions } from './reports.ts';
import { nameOf, type Subject } from './subject.ts';

/** A clock as its difference from the local one. */
interface RelativeClock {
  readonly behind: Clock;
  readonly ahead: Clock;
}

/** Returns a page of what `from` has and `to` lacks. Throws `MemberUnknown`, `InvalidCursor`, `RecordDamaged`. */
export function compare(
  subject: Subject,
  ids: { readonly from: string; readonly to: string },
  options: PageOptions,
  budget: ValueBudget,
): Comparison {
  const members = { from: describe(subject, ids.from), to: describe(subject, ids.to) };
  const [from, to] = [clockOf(subject, ids.from), clockOf(subject, ids.to)];
  if (from === undefined || to === undefined)
    return { ...members, items: [], next: null, events: null, eventsNotHere: null, mayMissDeletes: false };
  const page = recordsWith(subject, to.behind.minus(from.behind), options, budget);
  const eventsNotHere = dotCountOf(from.ahead.minus(to.ahead));
  return { ...members, ...page, events: page.events + eventsNotHere, eventsNotHere };
}

const clockOf = ({ identity, advertised }: Subject, node: string): RelativeClock | undefined =>
  node === identity.node ? { behind: new Clock(), ahead: new Clock() } : advertised?.clockOf(node);

function describe(subject: Subject, node: string): ComparedMember {
  const { identity, members, advertised } = subject;
  const name = nameOf(identity, node);
  if (node === identity.node) return { node, name, knowledge: 'own', silenceS: null };
  if (!members.includes(node))
    throw new HearsayError('MemberUnknown', `No current member has the id ${node}.`, { node });
  const { link = null, state = null, silenceS = null } = advertised?.reportOf(node) ?? {};
  if (clockOf(subject, node) === undefined) return { node, name, knowledge: 'none', silenceS: null };
  // A link can stay open for a while after its peer has stopped responding.
  const isLive = (link === 'equal' || link === 'syncing') && (state === 'alive' || state === null);
  return { node, name, knowledge: isLive ? 'live' : 'stale', silenceS };
}
