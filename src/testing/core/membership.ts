/**
 * Membership of a simulated cluster, and the operator actions that change it: leave, remove and rejoin.
 *
 * The nodes' own membership tables are under test, so this file tracks the true membership from the actions taken.
 */
import { Clock } from '../../../crdts/causality/clock.ts';
import type { ReplicaCore } from '../../core/replica/contract.ts';
import type { Disasters } from './disasters.ts';
import { clockOn } from './disk-clocks.ts';
import type { Oracle } from './oracle.ts';
import type { Processes } from './processes.ts';
import { textOf } from './quorums.ts';
import type { SimulatedNode } from './simulated-node.ts';

export interface MembershipParts {
  readonly processes: Processes;
  readonly oracle: Oracle;
  readonly disasters: Disasters;
}

export class Membership {
  readonly #processes: Processes;
  readonly #oracle: Oracle;
  readonly #disasters: Disasters;
  /** Ids of nodes that an operator removed. */
  readonly #removed = new Set<string>();

  constructor({ processes, oracle, disasters }: MembershipParts) {
    this.#processes = processes;
    this.#oracle = oracle;
    this.#disasters = disasters;
  }

  /** Whether the node has left or been removed under its current id. */
  isOut(node: SimulatedNode): boolean {
    return (node.hasLeft && node.core === null) || this.#removed.has(node.id);
  }

  /** Returns the current members, whether they are up or down. */
  currentMembers(): SimulatedNode[] {
    return this.#processes.nodes.filter(
      (node) => node.role === 'member' && !node.hasLeft && !this.#removed.has(node.id),
    );
  }

  /**
   * Whether a node was removed. A leaf's clock may then have events that only that node had and that the leaf cannot
   * resend.
   */
  get hasLostMember(): boolean {
    return this.#removed.size > 0;
  }

  /**
   * Returns the members according to all other joined members, or an empty set if they disagree. The node's own table
   * is under test. It is used only to detect that the node formed a separate cluster with other new nodes, which also
   * gives an empty set.
   */
  membersFor(node: SimulatedNode): ReadonlySet<string> {
    const tables = this.currentMembers()
      .filter((other) => other !== node && other.core !== null && this.#isIn(other))
      .map(({ core }) => (core as ReplicaCore).memberIds());
    const [first = new Set<string>()] = tables;
    const own = node.core !== null && this.#isIn(node) ? node.core.memberIds() : first;
    const isAgreed = tables.every((table) => textOf(table) === textOf(first));
    return isAgreed && [...own].some((id) => first.has(id)) ? first : new Set();
  }

  /** Whether the node's own table says that it has joined and not left. */
  #isIn(node: SimulatedNode): boolean {
    return !this.#processes
      .statusOf(node)
      .members.some(({ isSelf, status }) => isSelf && (status === 'joining' || status === 'left'));
  }

  // ---------------------------------------------------------------- leaving

  leave(node: SimulatedNode): boolean {
    const { core } = node;
    if (core === null || node.role !== 'member' || node.isLeaving || this.isOut(node)) return false;
    if (this.#processes.isPaused(node) || this.currentMembers().length < 2) return false;
    if (this.#processes.statusOf(node).isReturning) return false;
    node.isLeaving = true;
    this.#processes.call(node, (now) => core.admin.leave(now));
    this.#processes.after(node);
    return true;
  }

  /** Cancels leaving, unless the node has already left. */
  stay(node: SimulatedNode): void {
    const { core } = node;
    if (core === null || !node.isLeaving) return;
    node.isLeaving = false;
    this.#processes.call(node, (now) => core.admin.stay(now));
    this.#processes.after(node);
  }

  // ---------------------------------------------------------------- removing

  /** Removes `node`. At least one member remains, and a node that is out of the cluster cannot remove another. */
  remove(by: SimulatedNode, node: SimulatedNode): boolean {
    const { core } = by;
    if (core === null || by.role !== 'member' || node.role !== 'member' || by === node) return false;
    if (this.#processes.isPaused(by) || this.isOut(by) || this.isOut(node) || by.isLeaving) return false;
    if (!core.memberIds().has(node.id)) return false;
    this.#processes.call(by, (now) => core.admin.remove(node.id, true, now));
    this.#removed.add(node.id);
    this.#oracle.losses.removed(
      node.run.node,
      this.currentMembers().map(({ disk }) => clockOn(disk)),
    );
    this.#processes.after(by);
    return true;
  }

  /**
   * Repeats removals that the remaining members never learned of, because the nodes that knew are gone too. A node
   * whose departure was lost in the same way looks down to the others, and is also removed.
   */
  repeatRemovals(): boolean {
    const isWordLost = this.hasLostMember || this.#disasters.hasGoneBack;
    const left = isWordLost ? this.#processes.nodes.filter((node) => node.hasLeft && node.core === null) : [];
    let isAny = false;
    for (const node of this.currentMembers()) {
      for (const id of [...this.#removed, ...left.flatMap(({ ids }) => [...ids])]) {
        if (node.core?.memberIds().has(id) !== true) continue;
        this.#removed.add(id);
        isAny = true;
        node.core.admin.remove(id, true, this.#processes.now(node));
        this.#processes.after(node);
      }
    }
    return isAny;
  }

  /** Makes a removed node rejoin under a new id. */
  rejoin(node: SimulatedNode): boolean {
    const { core } = node;
    if (core === null || this.#processes.isPaused(node) || !this.#processes.statusOf(node).isRemoved) return false;
    this.#oracle.losses.cameBack(node.run.node);
    this.#processes.call(node, (now) => core.admin.rejoin(now));
    node.isLeaving = false;
    this.#processes.after(node);
    // A node makes its new id durable before it does anything else.
    this.#processes.syncAll(node);
    return true;
  }

  /** Tells the oracle that events which only removed nodes had may be lost. */
  excuseOutsiders(): void {
    const { nodes } = this.#processes;
    const others = nodes.filter((node) => node.role === 'member' && !this.isOut(node)).map(({ disk }) => clockOn(disk));
    for (const node of nodes) {
      if (this.#removed.has(node.id)) this.#oracle.losses.wentBack(clockOn(node.disk), new Clock(), others);
    }
  }

  // ---------------------------------------------------------------- deadlocks

  /**
   * If all remaining members are returning or joining and wait for a node that is gone, an operator tells one of them
   * to continue alone. Returns true if it did.
   */
  breakDeadlock(): boolean {
    const currentMembers = this.#processes.nodes.filter((node) => node.role === 'member' && !this.isOut(node));
    const returning = currentMembers.filter((node) => this.#processes.statusOf(node).isReturning);
    const isWaiting = (node: SimulatedNode): boolean => returning.includes(node) || !this.#isIn(node);
    // A node that removed all others before it rejoined has no member to admit it. New nodes admit each other, unless a
    // joined member disappeared before it admitted them.
    const isAlone = currentMembers.length === 1 || (returning.length === 0 && this.#isFounderGone(currentMembers));
    const [node] = isAlone ? currentMembers : returning;
    if (node === undefined || !currentMembers.every(isWaiting)) return false;
    this.#processes.call(node, (now) => node.core?.admin.standAlone(now));
    this.#processes.after(node);
    return true;
  }

  #isFounderGone(left: readonly SimulatedNode[]): boolean {
    const isGone = (id: string): boolean => !left.some((node) => node.id === id);
    return left.some((node) =>
      this.#processes.statusOf(node).members.some(({ node: id, status }) => status === 'up' && isGone(id)),
    );
  }
}
