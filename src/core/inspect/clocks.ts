/** Reports a replica's clock by actor, with the node behind each actor. */
import { type Actor, formatActor } from '../../../crdts/causality/dot.ts';
import { type Clock, dotCountOf } from '../../../crdts/causality/clock.ts';
import { hashOf } from '../../../crdts/causality/hashed-clock.ts';
import type { ActorReport, ClockReport, PageOptions } from './reports.ts';
import { actorOfToken, LIMIT_DEFAULT } from './place.ts';
import { namesOfNode, type Subject } from './subject.ts';

/** Ranges reported per actor. Gaps exist only during an anti-entropy round. */
const RANGES_MAX = 100;

/** Returns a page of actors, in order. Throws `InvalidCursor`. */
export function clockReport(subject: Subject, { after, limit = LIMIT_DEFAULT }: PageOptions = {}): ClockReport {
  const { engine } = subject;
  const behind = after === undefined ? '' : actorOfToken(after);
  const actors = [...engine.clock.actors()].filter((actor) => actor > behind).sort();
  const page = actors.slice(0, limit);
  return {
    hash: clockHash(engine.clock),
    actors: engine.clock.actorCount,
    events: dotCountOf(engine.clock),
    residue: dotCountOf(engine.causalContext),
    items: page.map((actor) => actorReport(subject, actor)),
    next: page.length < actors.length ? formatActor(page.at(-1) as Actor) : null,
  };
}

function actorReport(subject: Subject, actor: Actor): ActorReport {
  const { engine, identity } = subject;
  const ranges = engine.clock.intervalsOf(actor);
  const node = identity.nodeOf(actor);
  return {
    actor: formatActor(actor),
    node,
    ...namesOfNode(subject, node),
    events: ranges.reduce((sum, { from, to }) => sum + to - from + 1, 0),
    ranges: ranges.slice(0, RANGES_MAX).map(({ from, to }) => [from, to] as const),
    isEnded: hasEnded({ engine, identity }, actor, node),
  };
}

function hasEnded(
  { engine, identity }: Pick<Subject, 'engine' | 'identity'>,
  actor: Actor,
  node: string | null,
): boolean {
  if (node === null) return false;
  if (node === identity.node) return actor !== engine.actor;
  const record = identity.nodes().get(node);
  const isGone = record?.entry.status === 'left' || record?.entry.status === 'removed';
  return isGone || record?.runs.some((run) => run.actor === actor && run.ended !== 0) === true;
}

/** 16 hexadecimal digits, as in `status`. */
export const clockHash = (clock: Clock): string =>
  hashOf(clock)
    .map((word) => word.toString(16).padStart(8, '0'))
    .join('');
