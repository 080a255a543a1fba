/**
 * Runs the simulated processes as src/runtime/node/node.ts runs a real one. For each process, this file creates a replica from
 * the node's disk, passes it the time, and carries out the effects that each call to the replica returns:
 *
 *     call ─▶ effects, in order ─▶ if it wrote, close the batch (now or later) ─▶ durable (later still) ─▶ more effects
 *
 * A process is up, down or paused. Time advances only when the caller sets `nowMs`.
 */
import type { Effect, Now, Pace, Role } from '../../core/protocol/terms.ts';
import { documentsAt } from '../../../crdts/documents/chunk-path.ts';
import type { DetectorOptions } from '../../core/cluster/detector.ts';
import type { ReplicaCore, ReplicaOptions, ReplicaStatus } from '../../core/replica/contract.ts';
import { roleInPage } from '../../core/replica/leaf-role.ts';
import { roleInNode } from '../../core/replica/roles.ts';
import { type Backup, SimulatedDisk } from './disk.ts';
import { failure, SimulationFailure } from '../kit/failure.ts';
import type { ProcessRun } from './event.ts';
import type { Oracle } from './oracle.ts';
import { cheapHash, Random } from '../kit/random.ts';
import { SimulatedNode } from './simulated-node.ts';
import type { Views } from './views.ts';

/** The wall clock at the beginning of every simulation: 2025-01-01. */
const EPOCH_MS = 1_735_689_600_000;
/** Wall clocks within this distance count as agreeing. */
const AGREEING_MS = 10_000;

const CLUSTER = '00112233445566778899aabbccddeeff';
const NODE_NAMES = 'ABCDEFGHIJKLMNOPQRSTUVWXYZ';

/** Records per slice of a removal. It is small, so that a removal takes several turns. */
const SLICE_RECORDS = 2;

/** Only this many recent pauses are kept. Older ones cannot affect a liveness check. */
const PAUSES_MAX = 64;

/** The maximum number of batches that one call may cause. */
const TURNS_MAX = 100;

export type ReplicaMaker = (options: ReplicaOptions) => ReplicaCore;

export interface ProcessesOptions {
  readonly seed: number;
  readonly create: ReplicaMaker;
  readonly pace: Partial<Pace>;
  readonly baseIntervals?: number;
  readonly historyBytes?: number | undefined;
  /** How long a batch stays open. `syncMs` is the further time until it is durable. */
  readonly sealMs: number;
  readonly syncMs: number;
}

export interface ProcessesParts {
  readonly options: ProcessesOptions;
  readonly detector: DetectorOptions;
  readonly oracle: Oracle;
  readonly views: Views;
  readonly carryOut: (node: SimulatedNode, effect: Effect) => void;
  /** Called after a replica call that wrote a document record. */
  readonly documentChanged: (node: SimulatedNode) => void;
  /** Called when an ephemeral node restarts and needs an empty store. */
  readonly emptied: (node: SimulatedNode) => void;
  /** Called when a process ends, for any reason. */
  readonly ended: (node: SimulatedNode) => void;
}

const runOf = ({ index, name, isEphemeral }: Pick<SimulatedNode, 'index' | 'name' | 'isEphemeral'>): ProcessRun => ({
  node: index,
  name,
  isEphemeral,
  batchClosed: 0,
  durable: 0,
  wallMs: 0,
});

export class Processes {
  nowMs = 0;
  readonly nodes: SimulatedNode[] = [];
  /** The replicas' counts, summed over all their runs. */
  readonly counts = new Map<string, number>();
  readonly #parts: ProcessesParts;
  /**
   * An error that the oracle threw inside a replica. It is saved because replicas catch errors while handling messages.
   */
  #found: unknown;

  constructor(parts: ProcessesParts) {
    this.#parts = parts;
  }

  // ---------------------------------------------------------------- starting and stopping

  /** Adds a machine and starts its process. */
  add(role: Role, interests: readonly string[] | null = null, backup?: Backup, isEphemeral = false): SimulatedNode {
    const index = this.nodes.length;
    const run = runOf({ index, name: NODE_NAMES[index] ?? `N${index}`, isEphemeral });
    const node = new SimulatedNode(index, role, interests, this.makeDisk(index, backup), run);
    this.nodes.push(node);
    this.start(node);
    return node;
  }

  /** Creates a disk that the oracle watches. */
  makeDisk(index: number, backup?: Backup): SimulatedDisk {
    return new SimulatedDisk(backup, (from, key, value) => {
      try {
        const node = this.nodes[index] as SimulatedNode;
        if (documentsAt(key) !== null) node.hasDocumentChanges = true;
        this.#parts.oracle.watch(node.run, from, key, value);
      } catch (error) {
        this.#found ??= error;
        throw error;
      }
    });
  }

  start(node: SimulatedNode): void {
    if (node.core !== null) return;
    const { options, detector } = this.#parts;
    node.hasLeft = false;
    node.upSinceMs = this.nowMs;
    node.pausedUntilMs = 0;
    node.runCount++;
    node.run = runOf(node);
    if (node.isEphemeral && node.runCount > 1) this.#parts.emptied(node);
    const randomness = Random.of(options.seed, 1, node.index, node.runCount);
    const names = Random.of(options.seed, 2, node.index, node.runCount);
    node.core = this.call(node, (now) =>
      options.create({
        store: node.disk,
        hash: cheapHash,
        // Leaves run without the member-only parts, as in a web page.
        makeRole: node.role === 'leaf' ? roleInPage : roleInNode,
        random: () => randomness.next(),
        randomBytes: (count) => names.bytes(count),
        now,
        name: node.name,
        role: node.role,
        cluster: CLUSTER,
        // An existing store keeps its previous interests if they are omitted, so request all keys explicitly.
        interests: node.asked ?? (node.role === 'leaf' && node.runCount > 1 ? [''] : undefined),
        grant: node.grant,
        pace: options.pace,
        baseIntervals: options.baseIntervals,
        historyBytes: options.historyBytes,
        detector,
        removalRecords: SLICE_RECORDS,
        isEphemeral: node.isEphemeral,
      }),
    );
    this.#parts.views.started(node, this.nowMs);
    this.after(node);
  }

  /** Shuts down cleanly: notifies the peers and makes all writes durable. */
  stop(node: SimulatedNode): void {
    const { core } = node;
    if (core === null) return;
    this.resume(node);
    this.call(node, (now) => core.close(now));
    this.#carryOutAll(node, core.takeEffects());
    if (core.isDirty) this.#closeBatch(node);
    while (node.syncs.length > 0) this.#sync(node);
    this.end(node);
  }

  /** Ends the process. Non-durable writes stay on the disk. */
  end(node: SimulatedNode): void {
    this.#collectCounts(node);
    node.core = null;
    node.host = null;
    node.isLeaving = false;
    node.tickAtMs = Number.POSITIVE_INFINITY;
    node.batchCloseAtMs = Number.POSITIVE_INFINITY;
    node.syncs.length = 0;
    this.#parts.ended(node);
  }

  isPaused(node: SimulatedNode): boolean {
    return node.pausedUntilMs > this.nowMs;
  }

  pause(node: SimulatedNode, ms: number): boolean {
    if (node.core === null || this.isPaused(node)) return false;
    node.pausedUntilMs = this.nowMs + ms;
    node.pauses.push({ fromMs: this.nowMs, toMs: node.pausedUntilMs });
    if (node.pauses.length > PAUSES_MAX) node.pauses.shift();
    return true;
  }

  /** Call after the node has handled a message or a timer. A process that is short of processor time falls behind. */
  charge(node: SimulatedNode): void {
    if (this.nowMs < node.starvedUntilMs) node.busyUntilMs = this.nowMs + node.costMs;
  }

  resume(node: SimulatedNode): void {
    node.pausedUntilMs = Math.min(node.pausedUntilMs, this.nowMs);
  }

  // ---------------------------------------------------------------- calls

  wallMs(node: SimulatedNode): number {
    return Math.floor(EPOCH_MS + this.nowMs + node.skewMs);
  }

  /**
   * Returns the latest time that a node may assume when it deletes expired records. If no other node's wall clock ever
   * agreed with its own, that is the true time.
   */
  safeWallMs(node: SimulatedNode): number {
    const isAlone = (node.core?.memberIds().size ?? 0) <= 1;
    // Past skews count too, because a node may not have received a newer heartbeat.
    const isShared = this.nodes.some(
      (other) => other !== node && other.skews.some((skewMs) => Math.abs(skewMs - node.skewMs) <= AGREEING_MS),
    );
    return isAlone || isShared ? this.wallMs(node) : Math.floor(EPOCH_MS + this.nowMs);
  }

  now(node: SimulatedNode): Now {
    const wallMs = this.wallMs(node);
    node.run.wallMs = wallMs;
    return { monoMs: this.nowMs + node.monoBaseMs, wallMs };
  }

  /**
   * Calls a replica. The caller must call `after` next. A replica must never throw, so any error becomes the failure
   * `Threw`. A failure that the oracle finds during the call keeps its own code.
   */
  call<T>(node: SimulatedNode, work: (now: Now) => T): T {
    try {
      const result = work(this.now(node));
      if (this.#found !== undefined) throw this.#found;
      return result;
    } catch (error) {
      if (this.#found !== undefined) throw this.#found;
      if (error instanceof SimulationFailure) throw error;
      throw new SimulationFailure(
        'Threw',
        `${node.name} threw ${error instanceof Error ? error.stack : String(error)}`,
        error,
      );
    }
  }

  /** Carries out a replica's effects after a call, in the order that its contract requires. */
  after(node: SimulatedNode): void {
    const { sealMs } = this.#parts.options;
    const core = node.core as ReplicaCore;
    if (node.hasDocumentChanges) {
      node.hasDocumentChanges = false;
      this.#parts.documentChanged(node);
    }
    for (let turns = 0; ; turns++) {
      this.#carryOutAll(node, core.takeEffects());
      if (!core.isDirty || node.batchCloseAtMs !== Number.POSITIVE_INFINITY) break;
      if (sealMs > 0) {
        node.batchCloseAtMs = this.nowMs + sealMs;
        break;
      }
      this.#closeBatch(node);
      if (turns > TURNS_MAX) failure('Restless', `${node.name} writes again every time its writes become durable.`);
    }
    if (node.id !== core.node) {
      node.id = core.node;
      node.ids.add(core.node);
    }
    node.tickAtMs = core.nextTickMs() - node.monoBaseMs;
    if (node.isLeaving && node.hasLeft) this.stop(node);
  }

  #carryOutAll(node: SimulatedNode, effects: readonly Effect[]): void {
    for (const effect of effects) this.#parts.carryOut(node, effect);
  }

  /** Handles the node's timer that is due. */
  wake(node: SimulatedNode): void {
    const core = node.core as ReplicaCore;
    if (node.syncAtMs <= this.nowMs) this.#sync(node);
    else if (node.batchCloseAtMs <= this.nowMs) this.#closeBatch(node);
    else this.call(node, (now) => core.tick(now));
    this.after(node);
  }

  // ---------------------------------------------------------------- batches

  #closeBatch(node: SimulatedNode): void {
    const { syncMs } = this.#parts.options;
    const core = node.core as ReplicaCore;
    node.batchCloseAtMs = Number.POSITIVE_INFINITY;
    const batch = this.call(node, (now) => core.closeBatch(now));
    node.disk.commit();
    node.run.batchClosed++;
    core.takeChanged();
    this.#parts.views.batchClosed(node, this.nowMs);
    node.syncs.push({ batch, atMs: this.nowMs + syncMs });
    if (syncMs === 0 && !node.isDiskHeld) while (node.syncs.length > 0) this.#sync(node);
  }

  /** Makes the oldest batch durable. */
  #sync(node: SimulatedNode): void {
    const { batch } = node.syncs.shift() as { batch: number };
    node.disk.sync();
    node.run.durable++;
    this.call(node, (now) => (node.core as ReplicaCore).durable(batch, now));
  }

  /** Makes all writes so far durable. */
  syncAll(node: SimulatedNode): void {
    if (node.core === null) return;
    if (node.core.isDirty) this.#closeBatch(node);
    while (node.syncs.length > 0) this.#sync(node);
    this.after(node);
  }

  // ---------------------------------------------------------------- status and counts

  /** The node must be up. */
  statusOf(node: SimulatedNode): ReplicaStatus {
    return (node.core as ReplicaCore).status(this.now(node));
  }

  /** Returns a count summed over all runs so far. */
  countOf(name: string): number {
    return this.nodes.reduce(
      (sum, node) => sum + (node.core === null ? 0 : (this.statusOf(node).counts[name] ?? 0)),
      this.counts.get(name) ?? 0,
    );
  }

  /** Adds a process's current counts to the simulation's totals. */
  #collectCounts(node: SimulatedNode): void {
    if (node.core !== null) this.collect(Object.entries(this.statusOf(node).counts));
  }

  collect(counts: Iterable<readonly [string, number]>): void {
    for (const [name, count] of counts) this.counts.set(name, (this.counts.get(name) ?? 0) + count);
  }

  collectAll(): void {
    for (const node of this.nodes) this.#collectCounts(node);
  }
}
