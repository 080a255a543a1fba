/**
 * What is looked into: a replica, as far as the questions of this folder need it, and names for people.
 *
 * The answers are made of the very functions that decide: the types' own reading (crdts/types), the ghosts' own condition
 * (src/sync/tombstones.ts), the clocks that peers have told. Nothing here decides anything a second time, and nothing writes.
 */
import type { PeerReport } from '../protocol/terms.ts';
import { type Actor, type Dot, formatActor, formatDot } from '../../crdts/dot.ts';
import type { Engine } from '../../crdts/engine.ts';
import type { Path } from '../../crdts/path.ts';
import type { Entry } from '../../crdts/record.ts';
import { AHEAD_MAX_MS, type Timestamp, wallMsOf } from '../../crdts/timestamp.ts';
import type { Wait } from '../sync/tombstones.ts';
import type { PeerClock } from '../sync/peer-clock.ts';
import type { Identity } from '../cluster/identity.ts';
import type { NamedDot } from './reports.ts';
import type { Journal } from './journal.ts';

export interface Subject {
  readonly engine: Engine;
  /** What is to be read of a record: nothing, while it is being removed with much else. */
  readonly seen: (path: Path, entries: readonly Entry[]) => readonly Entry[];
  readonly identity: Identity;
  /** Ids of the members that count, in order. */
  readonly members: readonly string[];
  readonly journal: Journal;
  /** What peers have told; null where no node runs, and a directory is looked into. */
  readonly told: Told | null;
  /** As `ReplicaOptions.hash`. */
  readonly hash: (bytes: Uint8Array) => Uint8Array;
  /** Wall time. */
  readonly nowMs: number;
}

export interface Told {
  /** The last clock of another member that is known; undefined: it was not met in this run. */
  clockOf(node: string): PeerClock | undefined;
  /** What a ghost is kept for. */
  waitsOf(tombstone: Dot): readonly Wait[];
  /** How another member looks from here. */
  reportOf(node: string): PeerReport | null;
}

export function namedDot({ identity, nowMs }: Subject, { actor, n, time }: Dot & { time: Timestamp }): NamedDot {
  const node = identity.nodeOf(actor);
  return {
    dot: formatDot(actor, n),
    actor: formatActor(actor),
    n,
    node,
    name: nameOf(identity, node),
    timeMs: wallMsOf(time),
    ...(isAhead(time, nowMs) && { isAhead: true }),
  };
}

export const isAhead = (time: Timestamp, nowMs: number): boolean => time > (nowMs + AHEAD_MAX_MS) * 1000;

/** What people call a node; null of an unknown one. */
export const nameOf = (identity: Identity, node: string | null): string | null =>
  node === null
    ? null
    : (identity.nodes().get(node)?.entry.name ?? (node === identity.node ? identity.self.name : null));

/** For sentences: the name of the node behind an actor, or what is known instead. */
export function writerOf({ identity }: Subject, actor: Actor): string {
  const node = identity.nodeOf(actor);
  return nameOf(identity, node) ?? (node === null ? `an unknown node (actor ${formatActor(actor)})` : shortId(node));
}

/** Enough of an id to tell nodes apart. */
export const shortId = (node: string): string => node.slice(0, 8);

const UNITS: readonly (readonly [name: string, ms: number])[] = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['min', 60_000],
];

/** How long, to two units at most: `3.2 s`, `4 min 10 s`, `23 h 59 min`. */
export function duration(ms: number): string {
  if (ms < 1_000) return `${Math.round(ms)} ms`;
  if (ms < 60_000) return `${Math.floor(ms / 100) / 10} s`;
  for (const [i, [name, unitMs]] of UNITS.entries()) {
    if (ms < unitMs) continue;
    const [smaller, smallerMs] = UNITS[i + 1] ?? ['s', 1_000];
    const rest = Math.floor((ms % unitMs) / smallerMs);
    return `${Math.floor(ms / unitMs)} ${name}${rest === 0 ? '' : ` ${rest} ${smaller}`}`;
  }
  return '0 ms';
}
