/** What the Why page says about records and members, and which conflicts it offers to resolve. */
import { AT, TO } from '../../../crdts/lists/list-fields.ts';
import type { ComparedMember, RecordPlace } from '../../core/inspect/reports.ts';
import { isDocumentField } from '../data/place.ts';
import { escaped } from '../data/text.ts';
import { formatDuration } from '../format.ts';
import { shownName } from '../../api/diagnosis/shown-name.ts';

/** Returns true for the records of documents and of list moves. Their types merge concurrent versions themselves. */
export const isInternal = ({ fields = [] }: RecordPlace): boolean =>
  fields.some((name) => name === TO || name === AT || isDocumentField(name));

/** Returns a node's name, with hidden characters escaped. */
export const nameOf = (named: {
  readonly name: string | null;
  readonly deviceName?: string;
  readonly node: string | null;
}): string => escaped(shownName(named) ?? named.node?.slice(0, 8) ?? 'an unknown node');

/** Returns what cannot be known about a member from this node, or undefined if its clock is current. */
export function caveatOf(member: ComparedMember): string | undefined {
  const { knowledge, silenceS } = member;
  const name = nameOf(member);
  if (knowledge === 'none')
    return `This node has not reached ${name} since it started, so it does not know what ${name} has. Open the console on ${name}.`;
  if (knowledge !== 'stale') return undefined;
  const age = silenceS === null ? 'of unknown age' : `at least ${formatDuration(silenceS * 1_000)} old`;
  return `${name} is unreachable. What this node knows of it is ${age}. What ${name} has written or received since cannot be known from here.`;
}
