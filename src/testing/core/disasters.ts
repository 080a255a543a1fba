/**
 * Faults of simulated nodes: crashes, lost disks, restored backups, bit rot and cloned directories.
 *
 * Some of these faults weaken the guarantees, so this file records which ones have happened, and the simulator's checks
 * allow for them. For example, after a disk is rolled back, alarms from the consistency guard (src/core/repair/guard.ts) are
 * not a failure. The oracle (oracle.ts) is told which events existed only on the affected disk, so that it does not
 * expect them at the end.
 */
import type { Clock } from '../../../crdts/causality/clock.ts';
import { clockOn, hasDurable } from './disk-clocks.ts';
import type { Backup } from './disk.ts';
import { type CorruptionKind, corruptRecord } from './corruption.ts';
import type { Oracle } from './oracle.ts';
import type { Processes } from './processes.ts';
import { rebuilt } from './rebuilt.ts';
import type { SimulatedNode } from './simulated-node.ts';

export class Disasters {
  readonly #processes: Processes;
  readonly #oracle: Oracle;
  #hasGoneBack = false;
  #corrupted: SimulatedNode | null = null;
  /** True once a leaf has forged a record. */
  hasForged = false;
  /** The nodes whose disks were rolled back, corrupted or copied from another node. */
  readonly affected = new Set<SimulatedNode>();

  constructor(processes: Processes, oracle: Oracle) {
    this.#processes = processes;
    this.#oracle = oracle;
  }

  /** True once a disk was rolled back, emptied or corrupted, which makes guard alarms and lost events possible. */
  get hasGoneBack(): boolean {
    return this.#hasGoneBack;
  }

  /** True once a disk silently lost records. The consistency guards must then repair it, and deletes may be undone. */
  get hasLostRecords(): boolean {
    return this.#corrupted !== null;
  }

  /** True once two processes share one history. */
  get hasCloned(): boolean {
    return this.#processes.nodes.some(({ isClone }) => isClone);
  }

  /** Kills the process. Non-durable writes are lost, except for the oldest `kept` closed batches. */
  crash(node: SimulatedNode, kept = 0): void {
    if (node.core === null) return;
    // After another disk's rollback, this node's non-durable writes may include the last copy of an event.
    const before = this.#hasGoneBack ? clockOn(node.disk) : null;
    this.#processes.end(node);
    node.run.durable += Math.min(kept, node.disk.pendingCount);
    node.disk.crash(kept);
    this.#oracle.crashed(node.run);
    if (before !== null) this.#wentBack(node, before);
    // Exclude the corrupt disk, whose indexes may still list dots that it has lost.
    if (this.#corrupted !== null)
      this.#oracle.losses.checkCorruptDots(this.#otherMembers(this.#corrupted).map(({ disk }) => disk));
  }

  backup(node: SimulatedNode): void {
    node.savedBefore = node.saved;
    node.saved = node.disk.backup();
  }

  /** Crashes the node and restarts it with `saved` as its disk. */
  restore(node: SimulatedNode, saved: Backup): void {
    const before = clockOn(node.disk);
    this.crash(node);
    const copy = rebuilt(saved, saved === node.saved ? node.savedBefore : null, this.hasLostRecords);
    node.disk = this.#processes.makeDisk(node.index, copy);
    this.#wentBack(node, before);
    this.#processes.start(node);
  }

  /** Gives an ephemeral node an empty disk for its next run. */
  empty(node: SimulatedNode): void {
    const before = clockOn(node.disk);
    node.disk = this.#processes.makeDisk(node.index);
    this.#wentBack(node, before);
  }

  /**
   * Replaces a stopped leaf by a new device with an empty disk. Returns false unless every event of the leaf is durable
   * on a member. Nothing is lost, so no check is weakened.
   */
  depart(node: SimulatedNode): boolean {
    if (node.role !== 'leaf' || node.core !== null || node.isEphemeral) return false;
    const members = this.#otherMembers(node);
    for (const { run, actor, n } of this.#oracle.events()) {
      if (run.node === node.index && !members.some(({ disk }) => hasDurable(disk, actor, n))) return false;
    }
    node.disk = this.#processes.makeDisk(node.index);
    return true;
  }

  #wentBack(node: SimulatedNode, before: Clock): void {
    this.#hasGoneBack = true;
    this.affected.add(node);
    this.#oracle.losses.wentBack(
      before,
      clockOn(node.disk),
      this.#otherMembers(node).map(({ disk }) => clockOn(disk)),
    );
  }

  #otherMembers(node: SimulatedNode): SimulatedNode[] {
    return this.#processes.nodes.filter((other) => other !== node && other.role === 'member');
  }

  /**
   * Corrupts the user record at `index` on a stopped member. Returns false if the node has no user records or is the
   * only member. Also returns false if another disk already has bit rot, because data that all members lose cannot be
   * repaired.
   */
  rot(node: SimulatedNode, index: number, how: CorruptionKind): boolean {
    if (node.core !== null || node.role !== 'member' || (this.#corrupted ?? node) !== node) return false;
    const others = this.#otherMembers(node).map(({ disk }) => disk);
    if (others.length === 0) return false;
    const corruption = corruptRecord(node.disk, index, how);
    if (corruption === null) return false;
    this.#oracle.losses.corrupted(corruption, others);
    this.#hasGoneBack = true;
    this.#corrupted = node;
    this.affected.add(node);
    return true;
  }

  clone(node: SimulatedNode): SimulatedNode {
    const copy = this.#processes.add(node.role, node.interests, node.disk.backup());
    copy.isClone = true;
    this.affected.add(copy);
    return copy;
  }
}
