/**
 * Runs one schedule (schedule.ts): builds the cluster, executes the steps, ends all faults, and checks the invariants
 * (docs/internals/TESTING.md).
 *
 * shrink.ts shortens a failing schedule by removing steps, so every step must be valid whatever came before it. Node
 * numbers are therefore taken modulo the number of nodes, and a step that cannot be executed does nothing.
 */
import { isCorruptionError } from '../../../crdts/engine/engine.ts';
import { prefixesOf, writableOf } from '../../core/cluster/grants.ts';
import { bothOf } from '../../core/cluster/prefixes.ts';
import { unreachable } from '../../core/protocol/unreachable.ts';
import { Cluster } from './cluster.ts';
import { SimulationFailure } from '../kit/failure.ts';
import { Random } from '../kit/random.ts';
import { checkFinal, checkMidway, checkReplicas, settle } from './invariants.ts';
import type { Direction } from './network.ts';
import type { Edit } from '../../../crdts/engine/engine.ts';
import { describeOperation, editsOf, isHeld, keyOfPlace, type Operation, prefixOf } from './operations.ts';
import type { ReplicaMaker } from './processes.ts';
import { checkBlocked, checkNoticed, checkProgress, checkSpread, dial } from './progress.ts';
import { createReplica } from './replica-maker.ts';
import type { MessageType, Schedule, Step, StockCall } from './schedule.ts';
import type { SimulatedNode } from './simulated-node.ts';
import { checkStocks } from './stock-checks.ts';
import { type Tampering, tampered } from './tampering.ts';
import { resumeWatch } from './watchers.ts';
import { readFrame } from './wire.ts';

/**
 * The step `clone` does nothing once the cluster has this many nodes. More clones find no new bugs, and a full mesh of
 * them is slow. A setup may have more nodes.
 */
const NODES_MAX = 8;
/** The key prefix that `age` writes to. Leaves' prefixes select keys by their first letter. */
const AGE_KEY = 'aged';
/** Steps between invariant checks. Checking more often finds a failure closer to its cause, but takes longer. */
const CHECK_STEPS = 8;

export interface RunOptions {
  /** Creates each replica, to test another implementation. Default: the real replica. */
  readonly create?: ReplicaMaker | undefined;
  /** Receives a line-by-line trace of the run. Tracing slows the run down. */
  readonly tell?: ((line: string) => void) | undefined;
  /** Also trace every message. */
  readonly isTellingAll?: boolean | undefined;
  /** Runs instead of the schedule's steps, after the cluster is built and before the faults end. */
  readonly play?: ((cluster: Cluster) => void) | undefined;
  /** An additional check, run after the built-in ones. */
  readonly check?: ((cluster: Cluster) => void) | undefined;
}

export interface RunResult {
  readonly failure: SimulationFailure | null;
  /** How often each kind of step had an effect, and how often each replica branch was reached. */
  readonly counts: ReadonlyMap<string, number>;
  readonly events: number;
  readonly messages: number;
  readonly bytes: number;
}

/** Runs a schedule deterministically. A replica's misbehaviour is returned as `failure`, never thrown. */
export function runSchedule(schedule: Schedule, options: RunOptions = {}): RunResult {
  const counts = new Map<string, number>();
  const { create = createReplica, isTellingAll = false, tell } = options;
  const cluster = new Cluster({ historyBytes: 0, ...schedule.setup, seed: schedule.seed, create, tell, isTellingAll });
  let failure: SimulationFailure | null = null;
  try {
    build(cluster, schedule);
    if (options.play !== undefined) options.play(cluster);
    else play(cluster, schedule.steps, counts);
    settle(cluster);
    checkFinal(cluster);
    checkStocks(cluster, Random.of(schedule.seed, 12));
    options.check?.(cluster);
  } catch (error) {
    // Any other error is a bug in the simulator.
    if (!(error instanceof SimulationFailure)) throw error;
    failure = error;
  }
  const counted = failure === null ? cluster.collectCounts() : cluster.processes.counts;
  for (const [name, count] of counted) counts.set(name, (counts.get(name) ?? 0) + count);
  return {
    failure,
    counts,
    events: cluster.oracle.eventCount,
    messages: cluster.messageCount,
    bytes: cluster.byteCount,
  };
}

/** Creates the nodes and their initial connections. */
function build(cluster: Cluster, { setup }: Schedule): void {
  for (let i = 0; i < setup.members; i++) cluster.processes.add('member');
  for (const interests of setup.leaves)
    cluster.processes.add('leaf', interests, undefined, setup.areLeavesFleeting === true);
  if (setup.links === 'none') return;
  const { nodes } = cluster;
  for (let b = 1; b < setup.members; b++) {
    for (let a = setup.links === 'line' ? b - 1 : 0; a < b; a++)
      cluster.connect(nodes[a] as SimulatedNode, nodes[b] as SimulatedNode);
  }
  for (let i = setup.members; i < nodes.length; i++) {
    cluster.connect(nodes[i] as SimulatedNode, nodes[i % setup.members] as SimulatedNode);
  }
}

function play(cluster: Cluster, steps: readonly Step[], counts: Map<string, number>): void {
  for (let i = 0; i < steps.length; i++) {
    const step = steps[i] as Step;
    if (takeStep(cluster, step, i)) counts.set(step.do, (counts.get(step.do) ?? 0) + 1);
  }
}

/** Traces and executes the step at `index` of its schedule. Checks each replica after it, and compares them every `CHECK_STEPS` steps. */
export function takeStep(cluster: Cluster, step: Step, index: number): boolean {
  if (cluster.tell !== undefined) cluster.tell(`${index + 1}. ${describeStep(cluster, step)}`);
  const isDone = take(cluster, step);
  checkReplicas(cluster);
  if (index % CHECK_STEPS === CHECK_STEPS - 1) checkMidway(cluster);
  return isDone;
}

const nodeAt = ({ nodes }: Cluster, index: number): SimulatedNode =>
  nodes[Math.abs(index) % nodes.length] as SimulatedNode;

/** Executes one step. Returns false if it could not be executed. */
function take(cluster: Cluster, step: Step): boolean {
  switch (step.do) {
    case 'write':
      return write(cluster, step);
    case 'wait':
      cluster.run(step.ms);
      return true;
    case 'connect': {
      const a = nodeAt(cluster, step.a);
      const b = nodeAt(cluster, step.b);
      if (cluster.network.between(a.index, b.index).length > 1) return false;
      cluster.connect(a, b);
      return true;
    }
    case 'break':
      return breakOff(cluster, step);
    case 'hold':
    case 'release':
      return onDirection(cluster, step, (from, to) => {
        if (cluster.directions.isHeld(from, to) === (step.do === 'hold')) return false;
        cluster.directions.hold(from, to, step.do === 'hold', cluster.nowMs);
        return true;
      });
    case 'partition':
      return partition(cluster, step);
    case 'heal':
      cluster.directions.heal(cluster.nowMs);
      return true;
    case 'deliver':
      return deliver(cluster, step);
    case 'lose':
    case 'repeat':
    case 'garble':
    case 'refuse':
      return tamper(cluster, step);
    case 'forge':
      return nodeAt(cluster, step.from).role === 'leaf' && tamper(cluster, step);
    case 'latency':
      return onDirection(cluster, step, (from, to) => {
        for (const { ends } of cluster.network.connections)
          for (const { out } of ends) if (out.from === from && out.to === to) out.latencyMs = step.ms;
        return true;
      });
    case 'check':
      checkMidway(cluster);
      return true;
    case 'dial':
      dial(cluster);
      return true;
    case 'progress':
      return checkProgress(cluster);
    case 'spread':
      checkSpread(cluster, step.withinMs);
      return true;
    case 'noticed':
      checkNoticed(cluster, step.withinMs);
      return true;
    case 'blocked-at-most':
      return checkBlocked(cluster, step.at, step.amount);
    case 'quorum-write': {
      const node = nodeAt(cluster, step.node);
      const edits = heldEdits(cluster, node, step.ops);
      return edits.length > 0 && cluster.clients.write(node, edits, step.w);
    }
    case 'quorum-read':
      return cluster.clients.read(nodeAt(cluster, step.node), step.key, step.r);
    case 'session':
      return cluster.clients.carrySession(nodeAt(cluster, step.from), nodeAt(cluster, step.to));
    case 'remove':
      return cluster.membership.remove(nodeAt(cluster, step.by), nodeAt(cluster, step.node));
    case 'move': {
      const leaf = nodeAt(cluster, step.leaf);
      const member = nodeAt(cluster, step.to);
      if (cluster.processes.isPaused(leaf)) return false;
      if (leaf.role !== 'leaf' || member.role !== 'member' || leaf.core === null) return false;
      for (const { ends } of [...cluster.network.connections]) {
        for (const end of ends) if (end.node === leaf.index) cluster.drop(end);
      }
      cluster.connect(leaf, member);
      return true;
    }
    default:
      return takeAt(cluster, step, nodeAt(cluster, step.node));
  }
}

type NodeStep = Extract<Step, { readonly node: number }>;

/** Steps that concern one machine. */
type MachineStep = Exclude<NodeStep, { do: 'write' | 'quorum-write' | 'quorum-read' | 'remove' }>;

function takeAt(cluster: Cluster, step: MachineStep, node: SimulatedNode): boolean {
  switch (step.do) {
    case 'empty':
      return mayWrite(node, keyOfPlace(step.at)) && cluster.writes.empty(node, prefixOf(step.at));
    case 'stock':
      return mayWrite(node, keyOfPlace(step.at)) && cluster.stocks.call(node, step);
    case 'hand-over':
      return cluster.stocks.handOver(node);
    case 'leave':
      return cluster.membership.leave(node);
    case 'rejoin':
      return cluster.membership.rejoin(node);
    case 'pause':
      return cluster.processes.pause(node, step.ms);
    case 'pause-neighbours':
      return pauseNeighbours(cluster, node, step);
    case 'starve':
      [node.starvedUntilMs, node.costMs] = [cluster.nowMs + step.ms, step.costMs];
      return true;
    case 'hold-disk':
      if (node.isDiskHeld) return false;
      node.isDiskHeld = true;
      return true;
    case 'sync-disk':
      if (cluster.processes.isPaused(node)) return false;
      node.isDiskHeld = false;
      cluster.processes.syncAll(node);
      return true;
    case 'crash':
      if (node.core === null) return false;
      cluster.disasters.crash(node, step.kept);
      return true;
    case 'stop':
      if (node.core === null) return false;
      cluster.processes.stop(node);
      return true;
    case 'start':
      if (node.core !== null) return false;
      cluster.processes.start(node);
      return true;
    case 'backup':
      cluster.disasters.backup(node);
      return true;
    case 'restore':
      if (node.saved === null) return false;
      cluster.disasters.restore(node, node.saved);
      return true;
    case 'clone':
      if (cluster.nodes.length >= NODES_MAX || node.isEphemeral) return false;
      cluster.disasters.clone(node);
      return true;
    case 'wipe':
      cluster.disasters.restore(node, new Map());
      return true;
    case 'depart':
      return cluster.disasters.depart(node);
    case 'watch':
      return resumeWatch(cluster, node);
    case 'rot':
      return cluster.disasters.rot(node, step.index, step.whole ? 'whole' : step.garbled === true ? 'garbled' : 'row');
    case 'age':
      if (!mayWrite(node, AGE_KEY)) return false;
      for (let i = 0; i < step.runs; i++) {
        cluster.processes.stop(node);
        cluster.processes.start(node);
        const host = cluster.writes.hostOf(node);
        cluster.writes.write(node, editsOf({ op: 'insert', at: `${AGE_KEY}${i % 8}`, element: i }, host));
      }
      return true;
    case 'skew':
      node.skews.push(step.ms);
      return true;
    case 'prefixes':
      if (node.role !== 'leaf' || cluster.processes.isPaused(node)) return false;
      node.interests = node.asked = node.grant ? bothOf(step.prefixes, prefixesOf(node.grant)) : step.prefixes;
      for (const prefix of step.prefixes ?? ['']) node.granted.add(prefix);
      return holdOthers(cluster, node);
    case 'regrant':
      return cluster.rights.regrant(node, step.write, step.read);
    default:
      return unreachable(step);
  }
}

function pauseNeighbours(
  { nodes, processes }: Cluster,
  node: SimulatedNode,
  { ms, isIncluded }: Extract<Step, { do: 'pause-neighbours' }>,
): boolean {
  if (node.core === null) return false;
  const watched = processes.statusOf(node).links.filter(({ role, isQuiet }) => role === 'member' && !isQuiet);
  for (const each of nodes)
    if (each === node ? isIncluded : watched.some((link) => link.node === each.id)) processes.pause(each, ms);
  return true;
}

const mayWrite = ({ interests, grant }: SimulatedNode, key: string): boolean =>
  isHeld(interests, key) && (grant === undefined || isHeld(writableOf(grant), key));

function holdOthers({ processes }: Cluster, node: SimulatedNode): boolean {
  const { core, interests } = node;
  // A stopped leaf gets its new prefixes when it starts.
  if (core === null) return true;
  processes.call(node, (now) => core.hold(interests ?? [''], now));
  processes.after(node);
  return true;
}

function write(cluster: Cluster, step: Extract<Step, { do: 'write' }>): boolean {
  const node = nodeAt(cluster, step.node);
  try {
    const edits = heldEdits(cluster, node, step.ops);
    if (edits.length === 0) return false;
    cluster.writes.write(node, edits);
    return true;
  } catch (error) {
    // Reading or writing a corrupt record is expected to throw.
    if (cluster.disasters.hasLostRecords && isCorruptionError(error)) return false;
    throw error;
  }
}

/** Returns the operations' edits for the keys that the node may write, or none if the node cannot accept writes. */
function heldEdits(cluster: Cluster, node: SimulatedNode, ops: readonly Operation[]): Edit[] {
  if (node.core === null || node.isLeaving || cluster.processes.isPaused(node)) return [];
  const host = cluster.writes.hostOf(node);
  for (const { op, at } of ops) if (op === 'change') cluster.writes.documents.keys.add(at);
  return ops.filter(({ at }) => mayWrite(node, keyOfPlace(at))).flatMap((op) => editsOf(op, host));
}

function onDirection(
  cluster: Cluster,
  direction: { from: number; to: number },
  act: (from: number, to: number) => boolean,
): boolean {
  const from = nodeAt(cluster, direction.from).index;
  const to = nodeAt(cluster, direction.to).index;
  return from !== to && act(from, to);
}

function breakOff(cluster: Cluster, step: Extract<Step, { do: 'break' }>): boolean {
  const a = nodeAt(cluster, step.a);
  const b = nodeAt(cluster, step.b);
  const connection = cluster.network.between(a.index, b.index)[0];
  if (connection === undefined) return false;
  const [x, y] = connection.ends;
  const near = x.node === a.index ? x : y;
  if (cluster.processes.isPaused(a)) return false;
  const { length } = near.out;
  near.out.truncate(step.arrives === 'all' ? length : step.arrives === 'half' ? Math.ceil(length / 2) : 0);
  cluster.drop(near);
  return true;
}

function partition(cluster: Cluster, step: Extract<Step, { do: 'partition' }>): boolean {
  const inside = new Set(step.nodes.map((index) => nodeAt(cluster, index).index));
  if (inside.size === 0 || inside.size >= cluster.nodes.length) return false;
  for (const { index: a } of cluster.nodes) {
    for (const { index: b } of cluster.nodes) {
      if (!inside.has(a) || inside.has(b)) continue;
      cluster.directions.hold(a, b, true, cluster.nowMs);
      if (step.oneWay !== true) cluster.directions.hold(b, a, true, cluster.nowMs);
    }
  }
  return true;
}

/** Delivers messages on all connections from one node to another, oldest connection first. */
function deliver(cluster: Cluster, step: Extract<Step, { do: 'deliver' }>): boolean {
  return onDirection(cluster, step, (from, to) => {
    let delivered = 0;
    for (
      let direction = cluster.directions.under(from, to)[0];
      direction !== undefined;
      direction = cluster.directions.under(from, to)[0]
    ) {
      if (cluster.processes.isPaused(nodeAt(cluster, to))) break;
      if (step.until === undefined ? delivered >= (step.count ?? 1) : isNext(direction, step.until)) break;
      cluster.deliver(direction);
      delivered++;
    }
    return delivered > 0;
  });
}

function isNext(direction: Direction, type: MessageType): boolean {
  const bytes = direction.at(0);
  return bytes !== null && bytes !== undefined && readFrame(bytes)?.message?.type === type;
}

/** Tampers with the message at the step's index, counting messages in flight and then future ones. */
function tamper(cluster: Cluster, step: Extract<Step, { do: Tampering }>): boolean {
  if (step.do === 'forge') cluster.disasters.hasForged = true;
  return onDirection(cluster, step, (from, to) => {
    let index = 'index' in step ? step.index : 0;
    for (const direction of cluster.directions.under(from, to)) {
      for (let at = 0; at < direction.length; at++) {
        const bytes = direction.at(at);
        const arriving = bytes === null || bytes === undefined ? null : tampered(bytes, step.do);
        if (arriving === null || index-- > 0) continue;
        direction.replace(at, ...arriving);
        return true;
      }
    }
    cluster.directions.tamperLater(from, to, step.do, index);
    return true;
  });
}

/** Describes a step for the trace, with node names and context. */
export function describeStep(cluster: Cluster, step: Step): string {
  const name = (index: number): string => nodeAt(cluster, index).name;
  switch (step.do) {
    case 'write':
      return `${name(step.node)} ${step.ops.map(describeOperation).join(' and ')}${circumstances(cluster, nodeAt(cluster, step.node))}`;
    case 'wait':
      return `${step.ms} ms pass`;
    case 'connect':
      return `${name(step.a)} connects to ${name(step.b)}`;
    case 'break':
      return `the connection between ${name(step.a)} and ${name(step.b)} breaks; ${step.arrives} of the messages in flight from ${name(step.a)} arrive`;
    case 'hold':
      return `messages from ${name(step.from)} to ${name(step.to)} are held`;
    case 'release':
      return `messages from ${name(step.from)} to ${name(step.to)} are released`;
    case 'partition':
      return `${step.nodes.map(name).join(', ')} ${step.oneWay ? 'cannot send to' : 'cut off from'} the others`;
    case 'heal':
      return 'all partitions heal';
    case 'deliver':
      return `messages from ${name(step.from)} reach ${name(step.to)}: ${step.until === undefined ? (step.count ?? 1) : `all before the next "${step.until}"`}`;
    case 'lose':
    case 'repeat':
    case 'garble': {
      const what = { lose: 'is lost', repeat: 'arrives twice', garble: 'is corrupted' }[step.do];
      return `a message from ${name(step.from)} to ${name(step.to)} ${what}`;
    }
    case 'forge':
      return `leaf ${name(step.from)} sends ${name(step.to)} a record at a path that it may not write`;
    case 'refuse':
      return `a record in flight from ${name(step.from)} to ${name(step.to)} becomes unreadable`;
    case 'latency':
      return `messages from ${name(step.from)} to ${name(step.to)} take ${step.ms} ms from now on`;
    case 'quorum-write':
      return `${name(step.node)} ${step.ops.map(describeOperation).join(' and ')} and waits for ${copiesText(step.w)}${circumstances(cluster, nodeAt(cluster, step.node))}`;
    case 'quorum-read':
      return `${name(step.node)} reads ${step.key} from ${copiesText(step.r)}${circumstances(cluster, nodeAt(cluster, step.node))}`;
    case 'session':
      return `a session moves from ${name(step.from)} to ${name(step.to)}`;
    case 'remove':
      return `an operator on ${name(step.by)} removes ${name(step.node)}`;
    case 'dial':
      return 'the running nodes connect';
    case 'progress':
      return 'the running nodes connect, and must get in sync';
    case 'spread':
      return `within ${step.withinMs} ms, each member must have the events of all`;
    case 'noticed':
      return `within ${step.withinMs} ms, each member must know which others it cannot hear`;
    case 'blocked-at-most':
      return `a majority must reach all but ${step.amount} of ${step.at}`;
    case 'check':
      return 'the invariants are checked';
    case 'move':
      return `leaf ${name(step.leaf)} moves to ${name(step.to)}`;
    default:
      return describeNodeStep(step, name(step.node));
  }
}

function describeNodeStep(step: MachineStep, name: string): string {
  switch (step.do) {
    case 'empty':
      return `${name} begins to remove everything at ${step.at}`;
    case 'stock':
      return `${name} ${stockCallText(step)}`;
    case 'hand-over':
      return `${name} begins to hand over its shares and to stop`;
    case 'leave':
      return `${name} begins to leave the cluster`;
    case 'rejoin':
      return `removed node ${name} rejoins under a new id`;
    case 'pause':
      return `${name} pauses for ${step.ms} ms`;
    case 'pause-neighbours':
      return `${step.isIncluded ? `${name} and its neighbours` : `the neighbours of ${name}`} pause for ${step.ms} ms`;
    case 'starve':
      return `for ${step.ms} ms, each message and timer takes ${name} ${step.costMs} ms`;
    case 'hold-disk':
      return `the disk of ${name} stalls: nothing becomes durable`;
    case 'sync-disk':
      return `the disk of ${name} syncs`;
    case 'crash':
      return `${name} crashes; ${step.kept === 0 ? 'writes that were not durable are lost' : `${step.kept} unacknowledged batches had reached the disk`}`;
    case 'stop':
      return `${name} stops`;
    case 'start':
      return `${name} starts`;
    case 'backup':
      return `${name} is backed up`;
    case 'restore':
      return `${name} is restored from its backup`;
    case 'clone':
      return `the directory of ${name} is cloned and the copy is started`;
    case 'wipe':
      return `${name} loses its disk and restarts empty`;
    case 'depart':
      return `${name} is gone for good, and a new device takes its place`;
    case 'watch':
      return `a watch resumes on ${name}`;
    case 'rot':
      return `the disk of ${name} ${step.whole ? 'loses a record without a trace' : step.garbled ? 'corrupts a record' : 'loses a record'}`;
    case 'age':
      return `${name} restarts ${step.runs} times and writes each time`;
    case 'prefixes':
      return `${name} switches to ${step.prefixes === null ? 'all keys' : `the keys under ${step.prefixes.join(', ')}`}`;
    case 'regrant':
      return `${name} may write under ${step.write.join(', ') || 'nothing'} and read under ${[...step.write, ...step.read].join(', ')}`;
    case 'skew':
      return `the wall clock of ${name} is off by ${step.ms} ms`;
    default:
      return unreachable(step);
  }
}

const stockCallText = ({ how, at, amount }: StockCall): string =>
  ({
    add: `adds ${amount} to stock ${at}`,
    take: `takes ${amount} of stock ${at}`,
    allow: `allows a shortfall in stock ${at}`,
    sell: `takes ${amount} of stock ${at}, which has already happened`,
    reserve: `reserves ${amount} of stock ${at}`,
    stand: `makes a standing reservation of ${amount} of stock ${at}`,
    release: `releases its reservation of stock ${at}`,
  })[how];

const copiesText = (copies: number): string => (copies === 0 ? 'a majority of the members' : `${copies} members`);

/**
 * Says why a write at this node may not spread: the node is down, has no connections, is cut off, or its disk stalls.
 */
function circumstances(cluster: Cluster, node: SimulatedNode): string {
  if (node.core === null) return ' (it is down)';
  const peers = [...cluster.network.connections].flatMap(({ ends }) =>
    ends.filter((end) => end.isOpen && end.node === node.index).map((end) => end.out.to),
  );
  if (peers.length === 0) return ' while disconnected';
  if (peers.every((peer) => cluster.directions.isHeld(node.index, peer))) return ' while cut off';
  return node.isDiskHeld ? ' while its disk stalls' : '';
}
