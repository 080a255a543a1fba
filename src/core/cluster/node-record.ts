/**
 * The format of a *node record*: a node's entry in the membership table, and the list of its runs. identity.ts explains
 * their purpose, and node-table.ts finds them.
 *
 * The value is a list that all releases read by position (`readRecord`), so items may only be appended. A record can
 * come from any peer, so a malformed one is ignored and causes no error.
 */
import { Reader, Writer } from '../../../crdts/encoding/bytes.ts';
import type { Actor } from '../../../crdts/causality/dot.ts';
import { type Path, SYSTEM } from '../../../crdts/encoding/path.ts';
import type { StoredRecord } from '../../../crdts/records/record.ts';
import { decodeValue } from '../../../crdts/types/register.ts';
import { NAME_CHARS_MAX } from '../protocol/messages.ts';
import {
  ADDRESS_CHARS_MAX,
  ADDRESSES_MAX,
  MEMBER_STATUSES,
  type MemberEntry,
  type MemberStatus,
  mergeEntries,
} from './membership.ts';

/** One run of one node. */
export interface Run {
  readonly actor: Actor;
  readonly sinceMs: number;
  /**
   * The run's last event number, as known when the node started its next run. 0 if the run is not known to have ended.
   */
  readonly ended: number;
}

export interface NodeRecord {
  readonly entry: MemberEntry;
  /** Oldest first. */
  readonly runs: readonly Run[];
  /** The ids of the seeds that the node has reached, if it may lead its cluster (lineage.ts). */
  readonly seeds?: readonly string[];
  /** Set for a member that knows version 2 of the fingerprint (src/core/repair/dot-hash.ts). */
  readonly canRehash?: true;
}

/** The most seeds per node. Further join addresses are dialled too, but cannot move a cluster. */
export const SEEDS_MAX = 64;

/**
 * The path prefixes of node records and removal records. The node id follows the prefix. Callers rely on both having
 * the same length.
 */
export const NODES: Path = `${SYSTEM}n`;
export const REMOVALS: Path = `${SYSTEM}x`;

export const pathOfNode = (node: string): Path => NODES + node;

export function encodeRuns(runs: readonly Run[]): Uint8Array {
  const writer = new Writer();
  for (const { actor, sinceMs, ended } of runs) {
    writer.byteString(actor);
    writer.varint(Math.floor(sinceMs / 1000));
    writer.varint(ended);
  }
  return writer.finish();
}

/** Several processes may have written the record concurrently. Their lists of runs are merged. */
export function recordOf(node: string, row: StoredRecord | null | undefined): NodeRecord | undefined {
  let entry: MemberEntry | undefined;
  let seeds: NodeRecord['seeds'];
  let canRehash = true;
  const runs = new Map<Actor, Run>();
  for (const { kind, body } of row?.entries ?? []) {
    const version = kind === 'live' ? readRecord(node, body) : null;
    if (version === null) continue;
    entry = entry === undefined ? version.entry : mergeEntries(entry, version.entry);
    for (const run of version.runs) addRun(runs, run);
    seeds ??= version.seeds;
    canRehash &&= version.canRehash === true;
  }
  return entry && { entry, runs: [...runs.values()], ...(seeds && { seeds }), ...(canRehash && { canRehash }) };
}

function addRun(runs: Map<Actor, Run>, { actor, sinceMs, ended }: Run): void {
  runs.set(actor, { actor, sinceMs, ended: Math.max(ended, runs.get(actor)?.ended ?? 0) });
}

/** Returns null if the record is malformed, which is possible because it came from a peer. */
export function readRecord(node: string, body: Uint8Array): NodeRecord | null {
  try {
    // Records from the earliest builds end after the runs.
    const items = decodeValue(body) as unknown[];
    const [
      name,
      role,
      packed,
      incarnation = 0,
      rank = MEMBER_STATUSES.indexOf('up'),
      addresses = [],
      seeds,
      canRehash,
    ] = items;
    if (typeof name !== 'string' || (role !== 'member' && role !== 'leaf') || !(packed instanceof Uint8Array))
      return null;
    const status = statusOf(rank);
    if (status === null || !Number.isSafeInteger(incarnation) || !isAddressList(addresses)) return null;
    const runs = new Map<Actor, Run>();
    const reader = new Reader(packed);
    while (!reader.done)
      addRun(runs, { actor: reader.byteString(8) as Actor, sinceMs: reader.varint() * 1000, ended: reader.varint() });
    // Reports repeat a name for each of the node's writes.
    const shown = name.slice(0, NAME_CHARS_MAX);
    const entry: MemberEntry = { node, name: shown, role, incarnation: incarnation as number, status, addresses };
    return {
      entry,
      runs: [...runs.values()],
      ...(isSeedList(seeds) && { seeds }),
      ...(canRehash === true && { canRehash }),
    };
  } catch {
    return null;
  }
}

/**
 * Returns what a removal record changes in its node's entry, or undefined if the node is not removed. Its value is the time,
 * the id of the member that wrote it, and `true` if that member replaces the node.
 */
export function removalOf(
  row: StoredRecord | null | undefined,
): Pick<MemberEntry, 'status' | 'replacedBy'> | undefined {
  const removal = row?.entries.find(({ kind }) => kind === 'live');
  if (removal === undefined) return undefined;
  try {
    const [, replacedBy, isReplaced] = decodeValue(removal.body) as unknown[];
    if (isReplaced === true && typeof replacedBy === 'string') return { status: 'removed', replacedBy };
  } catch {
    // A malformed record still removes the node.
  }
  return { status: 'removed' };
}

/** Up to this many runs are searched, which saves a map for each of a member's leaves. */
const SEARCHED_RUNS_MAX = 16;
const RUNS = new WeakMap<NodeRecord, ReadonlyMap<Actor, Run>>();

/** Returns an actor's run in constant time. A leaf can list 100,000 runs. */
export function runOf(record: NodeRecord, actor: Actor): Run | undefined {
  if (record.runs.length <= SEARCHED_RUNS_MAX) return record.runs.find((run) => run.actor === actor);
  const runs = RUNS.get(record) ?? new Map(record.runs.map((run) => [run.actor, run]));
  RUNS.set(record, runs);
  return runs.get(actor);
}

/** A node cannot declare itself removed. */
function statusOf(rank: unknown): MemberStatus | null {
  const status = MEMBER_STATUSES[rank as number];
  return status === undefined || status === 'removed' ? null : status;
}

const isSeedList = (value: unknown): value is string[] =>
  Array.isArray(value) &&
  value.length <= SEEDS_MAX &&
  value.every((node) => typeof node === 'string' && /^[\da-f]{32}$/.test(node));

const isAddressList = (value: unknown): value is string[] =>
  Array.isArray(value) &&
  value.length <= ADDRESSES_MAX &&
  value.every((address) => typeof address === 'string' && address.length <= ADDRESS_CHARS_MAX);
