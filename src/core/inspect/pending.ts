/**
 * Lists the tombstones that this replica still holds, including those left by counter resets, and explains why each
 * cannot be dropped yet. The reasons come from the garbage collection rule itself (src/core/sync/tombstones/tombstones.ts).
 */
import type { Wait } from '../sync/tombstones/tombstones.ts';
import type { MayWrite } from '../sync/tombstones/reset-tombstones.ts';
import { unreachable } from '../protocol/unreachable.ts';
import type { PageOptions, PendingDelete, PendingDeletes, WaitsFor } from './reports.ts';
import { type ReadRecord, readRecords } from './dot-records.ts';
import { dotOfToken, dotToken, LIMIT_DEFAULT, placeOf, ValueBudget, VALUES_BYTES } from './place.ts';
import { duration, nameOf, namedDot, namesOfNode, shortId, type Subject, writerOf } from './subject.ts';

/** Counting is capped because each tombstone costs an index read. */
const COUNT_MAX = 1_000;
/** A page is shorter if its tombstones could list more members than this. */
const MEMBER_WAITS_MAX = 50_000;

/** Throws `InvalidCursor`, `RecordDamaged`. */
export function pending(subject: Subject, { after, limit = LIMIT_DEFAULT }: PageOptions = {}): PendingDeletes {
  const { engine } = subject;
  // Each tombstone may wait for every member.
  const most = Math.min(limit, Math.ceil(MEMBER_WAITS_MAX / (subject.members.length + 1)));
  const tombstones = engine.tombstones(most, after === undefined ? undefined : dotOfToken(after));
  const count = engine.tombstones(COUNT_MAX + 1).length;
  const held = tombstones.flatMap((dot) => {
    const path = engine.pathOf(dot.actor, dot.n);
    return path === null ? [] : [{ ...dot, path }];
  });
  const budget = new ValueBudget(VALUES_BYTES);
  const page = readRecords(held, budget, ({ path }) => engine.read(path));
  const items = new Map(
    page.records.flatMap((record) => explainRecord(subject, record)).map((item) => [item.dot, item]),
  );
  const isCut = page.count < held.length;
  const last = isCut ? held[page.count - 1] : tombstones.at(-1);
  return {
    items: held.flatMap((dot) => items.get(dotToken(dot)) ?? []),
    next: last !== undefined && (isCut || tombstones.length === most) ? dotToken(last) : null,
    count: Math.min(count, COUNT_MAX),
    isMore: count > COUNT_MAX,
  };
}

function explainRecord(subject: Subject, { path, row, entries }: ReadRecord): PendingDelete[] {
  const { engine, advertised } = subject;
  const hasResidue = engine.causalContextOf(row, path) !== null;
  return entries.map((entry) => ({
    ...placeOf(path),
    ...namedDot(subject, entry),
    kind: entry.body.length > 0 ? 'reset' : 'delete',
    waitsFor: advertised === null ? null : advertised.waitsOf(entry).map((wait) => explainWait(subject, wait)),
    hasResidue,
  }));
}

function explainWait(subject: Subject, wait: Wait): WaitsFor {
  const node = nodeOf(subject, wait);
  return { for: wait.for, node, ...namesOfNode(subject, node), why: whyOf(subject, wait) };
}

function nodeOf({ identity }: Subject, wait: Wait): string | null {
  if ('node' in wait) return wait.node;
  return 'actor' in wait ? identity.nodeOf(wait.actor) : null;
}

function whyOf(subject: Subject, wait: Wait): string {
  switch (wait.for) {
    case 'member':
      return wait.hasConnected
        ? `${memberText(subject, wait.node)} is not known to have it${stateOf(subject, wait.node)}`
        : `${memberText(subject, wait.node)} has not been reached since this node started, so its state is unknown`;
    case 'residue':
      return "the anti-entropy round that covers the record's causal context has not completed";
    case 'feed':
      return 'a change feed has not acknowledged it';
    case 'chain':
      return `the counter still holds additions by ${writerOf(subject, wait.actor)} that the reset cancels`;
    case 'actor':
      return mayWriteText(writerOf(subject, wait.actor), wait.reason);
    case 'clock':
      return (
        `${memberText(subject, wait.node)} has not reported all it has from ${writerOf(subject, wait.actor)}, ` +
        `whose additions were reset${stateOf(subject, wait.node)}`
      );
    case 'leaf':
      return `${writerOf(subject, wait.actor)}, a leaf, may hold additions that have not arrived`;
    case 'turn':
      return 'queued behind other resets';
    case 'word':
      return 'this leaf needs a member to confirm that all members have it';
    default:
      return unreachable(wait);
  }
}

function mayWriteText(writer: string, reason: MayWrite): string {
  switch (reason) {
    case 'runs':
      return `${writer} may have added to the counter before it saw the reset; waiting for its clock to include the reset`;
    case 'removed':
      return `${writer} was removed, but not every member has seen the removal and forwarded its writes`;
    case 'left':
      return `${writer} has left, but some of its writes have not arrived`;
    case 'unknown':
      return `${writer} may have added to the counter`;
    default:
      return unreachable(reason);
  }
}

const memberText = ({ identity }: Subject, node: string): string => nameOf(identity, node) ?? shortId(node);

/** Describes the member's state if that explains the wait. */
function stateOf({ advertised }: Subject, node: string): string {
  const report = advertised?.reportOf(node) ?? null;
  if (report === null) return '';
  const { state, silenceS, link } = report;
  const silence = silenceS === null ? '' : `, silent for ${duration(1_000 * silenceS)}`;
  if (state === 'down' || state === 'suspect') return `: it is ${state}${silence}`;
  return link === null ? `: it is not connected${silence}` : '';
}
