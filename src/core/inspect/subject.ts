/**
 * The view of a replica that the queries in this directory need, and helpers for display names.
 *
 * Queries use the same code and data that make the real decisions: the CRDT read functions (crdts/types), the tombstone
 * garbage collection rule (src/core/sync/tombstones/tombstones.ts) and the clocks that peers have advertised. They duplicate no rule
 * and never write.
 */
import type { Deadline } from '../../../crdts/deadlines/deadline.ts';
import type { DeviceNamed, PeerReport } from '../protocol/terms.ts';
import { type Actor, type Dot, formatActor, formatDot } from '../../../crdts/causality/dot.ts';
import type { Engine } from '../../../crdts/engine/engine.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import { AHEAD_MAX_MS, type Timestamp, wallMsOf } from '../../../crdts/causality/timestamp.ts';
import type { Wait } from '../sync/tombstones/tombstones.ts';
import type { PeerClock } from '../sync/clocks/peer-clock.ts';
import type { Identity } from '../cluster/identity.ts';
import type { NamedDot } from './reports.ts';
import type { Journal } from './journal.ts';
import type { LostDeletes } from './lost-deletes.ts';
import type { MemberEntry } from '../cluster/membership.ts';
import { deviceNameIn } from '../cluster/device-names.ts';

export interface Subject {
  readonly engine: Engine;
  /**
   * Returns the record's visible entries. It hides those that a large delete has yet to remove, and those whose key has
   * expired (src/core/replica/data/shown-records.ts).
   */
  readonly seen: (path: Path, entries: readonly Entry[]) => readonly Entry[];
  /** Returns the deadline of this path's key. */
  readonly deadlineAt: (path: Path) => Deadline | undefined;
  readonly identity: Identity;
  /** Ids of the current members, sorted. */
  readonly members: readonly string[];
  readonly journal: Journal | null;
  /** Absent on a leaf. */
  readonly lostDeletes?: LostDeletes | undefined;
  /** What peers have advertised. Null for a read-only store. */
  readonly advertised: Advertised | null;
  /** See `ReplicaOptions.hash`. */
  readonly hash: (bytes: Uint8Array) => Uint8Array;
  /** Wall-clock time. */
  readonly nowMs: number;
}

export interface Advertised {
  /** Returns a member's last known clock, or undefined if it has not been reached in this run. */
  clockOf(node: string): PeerClock | undefined;
  /** Returns what a tombstone is waiting for. */
  waitsOf(tombstone: Dot): readonly Wait[];
  /** Returns this node's view of another member. */
  reportOf(node: string): PeerReport | null;
  /** In a space: returns a member's entry in the default space. */
  memberOf?(node: string): MemberEntry | undefined;
  /** Whether the node is linked to this one and not suspect, or is a holder of an idle space that seems to be up. */
  isReachable?(node: string): boolean;
  /** Returns, for each connected member, its wall time minus this node's monotonic time. */
  wallOffsetsMs(): readonly number[];
  /** Returns the members that a connected member cannot reach, or undefined if it is not connected. Absent on a leaf. */
  unreachableFrom?(node: string): readonly string[] | undefined;
}

export function namedDot(subject: Subject, { actor, n, time }: Dot & { time: Timestamp }): NamedDot {
  const { identity, nowMs } = subject;
  const node = identity.nodeOf(actor);
  return {
    dot: formatDot(actor, n),
    actor: formatActor(actor),
    n,
    node,
    ...namesOfNode(subject, node),
    timeMs: wallMsOf(time),
    ...(isAhead(time, nowMs) && { isAhead: true }),
  };
}

export const isAhead = (time: Timestamp, nowMs: number): boolean => wallMsOf(time) > nowMs + AHEAD_MAX_MS;

/** Returns a node's display name, or null if it is unknown. */
export const nameOf = (identity: Identity, node: string | null): string | null =>
  node === null
    ? null
    : (identity.nodes().get(node)?.entry.name ?? (node === identity.node ? identity.self.name : null));

/** Returns the fields with which a report names a node. */
export const namesOfNode = (
  { engine, identity }: Subject,
  node: string | null,
): DeviceNamed & { name: string | null } => ({
  name: nameOf(identity, node),
  ...deviceNameIn(engine, node),
});

/** Returns the display name of an actor's node, falling back to a node or actor id. A name that members share gets the id too. */
export function writerOf(subject: Subject, actor: Actor): string {
  const node = subject.identity.nodeOf(actor);
  const { deviceName, name } = namesOfNode(subject, node);
  if (node === null) return `an unknown node (actor ${formatActor(actor)})`;
  if (deviceName !== undefined || name === null) return deviceName ?? shortId(node);
  const isShared = subject.members.some((other) => other !== node && nameOf(subject.identity, other) === name);
  return isShared ? `${name} ${shortId(node)}` : name;
}

/** Shortens a node id for display. */
export const shortId = (node: string): string => node.slice(0, 8);

const UNITS: readonly (readonly [name: string, ms: number])[] = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['min', 60_000],
];

/** Formats a duration in at most two units: `3.2 s`, `4 min 10 s`, `23 h 59 min`. */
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
