/**
 * A schedule is everything that happens to a simulated cluster, as plain data. Saved as JSON, it is a test case.
 *
 * Node numbers are taken modulo the number of nodes, and a step that cannot be executed does nothing, as when its node
 * is down (run.ts). Any subset of a schedule's steps is therefore a valid schedule, which lets the shrinker remove
 * steps from a failing one.
 *
 * The seed determines everything else: jitter, the replicas' randomness, and their ids.
 *
 * The JSON is a public format, which test/schedules and users keep. So the names of the steps and of all fields must
 * not change, even where the code now uses another word, as for `sealMs` and `areLeavesFleeting`.
 */
import type { Pace } from '../../core/protocol/terms.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { DetectorOptions } from '../../core/cluster/detector.ts';
import type { Message } from '../../core/protocol/messages.ts';
import type { Operation } from './operations.ts';

export interface Schedule {
  readonly format: 1;
  /** For saved schedules: what the schedule tests. */
  readonly name?: string;
  /** For scripts: the branch that the script must reach, by its name in `status().counts`. */
  readonly reaches?: string;
  readonly seed: number;
  readonly profile?: string;
  readonly setup: Setup;
  readonly steps: readonly Step[];
}

export interface Setup {
  /** The number of members. Nodes are numbered in this order: members, leaves, clones. */
  readonly members: number;
  /** The key prefixes of each leaf. Null means all keys. */
  readonly leaves: readonly (readonly string[] | null)[];
  /** The leaves are ephemeral: their stores end with their processes, and they share one token. Default: false. */
  readonly areLeavesFleeting?: boolean;
  /** The initial connections between members. Except with `none`, each leaf is connected to one member. */
  readonly links: 'mesh' | 'line' | 'none';
  /** The base message delay. Each message adds up to `jitterMs`, and each connection adds up to `spreadMs`. */
  readonly latencyMs: number;
  readonly jitterMs: number;
  readonly spreadMs?: number;
  /** How long a batch stays open. `syncMs` is the further time until it is durable. 0 means immediately. */
  readonly sealMs: number;
  readonly syncMs: number;
  /** The delay before a broken connection is redialled. Null means not until the faults end. */
  readonly redialMs: number | null;
  /** How often members dial the members that they suspect or have no link with. Default: never. */
  readonly dialMs?: number;
  /** Attach trace context to every write. Default: false. */
  readonly isTraced?: boolean;
  readonly pace: Partial<Pace>;
  /** See `ReplicaOptions.baseIntervals`. With 0 or 1, even the small clocks of a simulation are abbreviated. */
  readonly baseIntervals?: number;
  /** See `ReplicaOptions.historyBytes`. Default: 0, so that a schedule saved by an earlier release runs as it did. */
  readonly historyBytes?: number;
  /** Overrides of the failure detector's LAN settings. By default, heartbeats are so rare that they hardly matter. */
  readonly detector?: Partial<DetectorOptions>;
}

/** A direction from one node to another, over all their connections. */
interface NodeDirection {
  readonly from: number;
  readonly to: number;
}

interface OfNode {
  readonly node: number;
}

export type MessageType = Message['type'];

/**
 * A call on the stock at a place. `sell` is a take that has already happened, and does nothing unless the node knows that
 * a member has called `allow`. `stand` is a standing reservation of a leaf. `allow` and `release` ignore the amount.
 */
export interface StockCall {
  readonly how: 'add' | 'take' | 'allow' | 'sell' | 'reserve' | 'stand' | 'release';
  readonly at: string;
  readonly amount: number;
}

export type Step =
  /** Writes the operations as one batch. */
  | ({ readonly do: 'write'; readonly ops: readonly Operation[] } & OfNode)
  /** Removes everything at a place, in slices as time passes. */
  | ({ readonly do: 'empty'; readonly at: string } & OfNode)
  /** A take or a reservation may wait for shares while the next steps run. */
  | ({ readonly do: 'stock' } & StockCall & OfNode)
  /** Time passes: messages arrive, timers fire, disks sync. */
  | { readonly do: 'wait'; readonly ms: number }
  | { readonly do: 'connect'; readonly a: number; readonly b: number }
  /**
   * Breaks the oldest connection between two nodes. `arrives` says how many of the messages in flight from `a` are
   * still delivered. `a` notices the break immediately, and `b` after those messages.
   */
  | { readonly do: 'break'; readonly a: number; readonly b: number; readonly arrives: 'all' | 'half' | 'none' }
  /** Holds all messages in this direction until `release`, including those on new connections. */
  | ({ readonly do: 'hold' } & NodeDirection)
  | ({ readonly do: 'release' } & NodeDirection)
  /** Cuts these nodes off from all others. With `oneWay`, they can still receive but cannot send. */
  | { readonly do: 'partition'; readonly nodes: readonly number[]; readonly oneWay?: boolean }
  /** Releases all held directions. */
  | { readonly do: 'heal' }
  /** Delivers messages now, even if they are held: `count` of them, or all before the next one of type `until`. */
  | ({ readonly do: 'deliver'; readonly count?: number; readonly until?: MessageType } & NodeDirection)
  /** Drops, duplicates or corrupts one message. */
  | ({ readonly do: 'lose' | 'repeat' | 'garble'; readonly index: number } & NodeDirection)
  /** Makes one record unreadable in the next message with records. The receiver must reject only that record. */
  | ({ readonly do: 'refuse' } & NodeDirection)
  /**
   * Moves one record in a leaf's next message with records to a path that no leaf may write. The receiver must notice.
   */
  | ({ readonly do: 'forge' } & NodeDirection)
  /** Pauses the process but not its machine. Incoming messages and disk syncs wait. */
  | ({ readonly do: 'pause'; readonly ms: number } & OfNode)
  /** Pauses the members that this one watches. With `isIncluded`, it pauses too, and has no watcher left. */
  | ({ readonly do: 'pause-neighbours'; readonly ms: number; readonly isIncluded: boolean } & OfNode)
  /** For the next `ms`, the process is short of processor time: each message and each timer takes it `costMs`. */
  | ({ readonly do: 'starve'; readonly ms: number; readonly costMs: number } & OfNode)
  /** Time passes until each running member suspects exactly those that it cannot hear, which must take at most `withinMs`. */
  | { readonly do: 'noticed'; readonly withinMs: number }
  /** Time passes until the running members have each other's events, which must take at most `withinMs`. */
  | { readonly do: 'spread'; readonly withinMs: number }
  | ({ readonly do: 'latency'; readonly ms: number } & NodeDirection)
  /** Nothing becomes durable on this node until `sync-disk`, which makes all writes so far durable. */
  | ({ readonly do: 'hold-disk' } & OfNode)
  | ({ readonly do: 'sync-disk' } & OfNode)
  /** A power failure. `kept` is the number of unacknowledged batches that had reached the disk anyway. */
  | ({ readonly do: 'crash'; readonly kept: number } & OfNode)
  /** A clean shutdown. */
  | ({ readonly do: 'stop' } & OfNode)
  /** A member gives its shares of stocks to the others as time passes, and then shuts down. */
  | ({ readonly do: 'hand-over' } & OfNode)
  | ({ readonly do: 'start' } & OfNode)
  | ({ readonly do: 'backup' } & OfNode)
  /** Crashes the node and restarts it from its last `backup`. Does nothing if there is no backup. */
  | ({ readonly do: 'restore' } & OfNode)
  /** Starts another process from a copy of the node's durable data. */
  | ({ readonly do: 'clone' } & OfNode)
  /** The node loses its disk and restarts empty. */
  | ({ readonly do: 'wipe' } & OfNode)
  /** A stopped leaf is gone for good, and a new device takes its number. Does nothing while it has unsent writes. */
  | ({ readonly do: 'depart' } & OfNode)
  /** A watch resumes from its cursor on this node. */
  | ({ readonly do: 'watch' } & OfNode)
  /**
   * Simulates bit rot in one record of a stopped node. By default only the row is lost. With `whole`, all derived data
   * is lost too. With `garbled`, the row's bytes become garbage.
   */
  | ({ readonly do: 'rot'; readonly index: number; readonly whole: boolean; readonly garbled?: boolean } & OfNode)
  /** Restarts the node `runs` times with a write each time, which creates that many actors. */
  | ({ readonly do: 'age'; readonly runs: number } & OfNode)
  /** The node's wall clock is off by `ms` from now on. */
  | ({ readonly do: 'skew'; readonly ms: number } & OfNode)
  /** A member leaves the cluster once the others have its data, and its process ends. */
  | ({ readonly do: 'leave' } & OfNode)
  /** An operator on node `by` removes a member, even if it is reachable. */
  | ({ readonly do: 'remove'; readonly by: number } & OfNode)
  /** A member that knows that it was removed rejoins under a new id. */
  | ({ readonly do: 'rejoin' } & OfNode)
  /** Like `write`, but waits until `w` members have the write. 0 means a majority. */
  | ({ readonly do: 'quorum-write'; readonly ops: readonly Operation[]; readonly w: number } & OfNode)
  /** Reads a key from `r` members. 0 means a majority. */
  | ({ readonly do: 'quorum-read'; readonly key: string; readonly r: number } & OfNode)
  /** A session that has read everything on one member continues on another replica. */
  | ({ readonly do: 'session' } & NodeDirection)
  /** A leaf disconnects from all members and connects to member `to`. */
  | { readonly do: 'move'; readonly leaf: number; readonly to: number }
  /** Changes a leaf's prefixes. Null means all keys. */
  | ({ readonly do: 'prefixes'; readonly prefixes: readonly string[] | null } & OfNode)
  /** Gives a leaf a token that may write under the `write` prefixes, and only read under the `read` prefixes. */
  | ({ readonly do: 'regrant'; readonly write: readonly string[]; readonly read: readonly string[] } & OfNode)
  /** The running members connect to each other, and each running leaf to three of them. */
  | { readonly do: 'dial' }
  /** Like `dial`. Time then passes until the running nodes are in sync, which must happen although others are off. */
  | { readonly do: 'progress' }
  /** If a majority of the members runs, the others must not hold more than `amount` of the stock `at`. */
  | { readonly do: 'blocked-at-most'; readonly at: string; readonly amount: number }
  /** Checks the invariants now, in addition to the periodic checks. */
  | { readonly do: 'check' };

export type StepName = Step['do'];

/** The steps that count as faults of the network, a disk, a wall clock or an operator. */
export const FAULTS: ReadonlySet<StepName> = new Set<StepName>([
  'break',
  'hold',
  'partition',
  'lose',
  'repeat',
  'garble',
  'refuse',
  'forge',
  'pause',
  'pause-neighbours',
  'starve',
  'hold-disk',
  'crash',
  'restore',
  'clone',
  'wipe',
  'rot',
  'skew',
  'move',
  'leave',
  'remove',
]);

/** All step names. The compiler checks that the list is complete. */
export const STEP_NAMES = Object.keys({
  write: 0,
  empty: 0,
  stock: 0,
  wait: 0,
  connect: 0,
  break: 0,
  hold: 0,
  release: 0,
  partition: 0,
  heal: 0,
  deliver: 0,
  lose: 0,
  repeat: 0,
  garble: 0,
  refuse: 0,
  forge: 0,
  pause: 0,
  'pause-neighbours': 0,
  starve: 0,
  noticed: 0,
  spread: 0,
  latency: 0,
  'hold-disk': 0,
  'sync-disk': 0,
  crash: 0,
  stop: 0,
  'hand-over': 0,
  start: 0,
  backup: 0,
  restore: 0,
  clone: 0,
  wipe: 0,
  depart: 0,
  watch: 0,
  rot: 0,
  age: 0,
  skew: 0,
  move: 0,
  prefixes: 0,
  regrant: 0,
  leave: 0,
  remove: 0,
  rejoin: 0,
  'quorum-write': 0,
  'quorum-read': 0,
  session: 0,
  dial: 0,
  progress: 0,
  'blocked-at-most': 0,
  check: 0,
} satisfies Record<StepName, 0>) as StepName[];

/**
 * Parses a saved schedule. Throws `InvalidSchedule` for a wrong structure. It does not validate the steps' arguments.
 */
export function parseSchedule(text: string): Schedule {
  const schedule = parseJson(text) as Partial<Schedule> | null;
  const isOne =
    typeof schedule === 'object' &&
    schedule !== null &&
    schedule.format === 1 &&
    Number.isInteger(schedule.seed) &&
    typeof schedule.setup === 'object' &&
    Array.isArray(schedule.steps) &&
    schedule.steps.every((step) => STEP_NAMES.includes((step as Partial<Step>).do as StepName));
  if (isOne) return schedule as Schedule;
  throw new HearsayError(
    'InvalidSchedule',
    'The JSON does not have the structure of a schedule. Save schedules with formatSchedule.',
  );
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    throw new HearsayError('InvalidSchedule', 'The text is not valid JSON.', {}, error);
  }
}

/** Formats a schedule as JSON, with one step per line. */
export function formatSchedule(schedule: Schedule): string {
  const { steps, ...head } = schedule;
  const lines = steps.map((step) => `    ${JSON.stringify(step)}`);
  return `${JSON.stringify(head, null, 2).slice(0, -2)},\n  "steps": [\n${lines.join(',\n')}\n  ]\n}\n`;
}
