/**
 * The questions that a node answers straight from its replica. They need no commit and no effects, and they keep
 * working after the node has failed. `Node` extends this class with everything that changes the replica.
 */
import type { Dot } from '../../../crdts/causality/dot.ts';
import type { MemberEntry } from '../../core/cluster/membership.ts';
import type { ListedToken } from '../../core/cluster/tokens.ts';
import type { Subject } from '../../core/inspect/subject.ts';
import type { Now } from '../../core/protocol/terms.ts';
import type { ReplicaCore, ReplicaMeasures } from '../../core/replica/contract.ts';

export type NodeState = 'open' | 'failed' | 'closing' | 'closed';

export class ReplicaView {
  readonly #replica: ReplicaCore;
  readonly #now: () => Now;

  constructor(replica: ReplicaCore, now: () => Now) {
    this.#replica = replica;
    this.#now = now;
  }

  /** This node's id, which changes only when a copy of its store is found running. */
  get id(): string {
    return this.#replica.node;
  }

  get cluster(): string | null {
    return this.#replica.cluster;
  }

  get isRemoved(): boolean {
    return this.#replica.isRemoved;
  }

  members(): readonly MemberEntry[] {
    return this.#replica.members();
  }

  /** Ids of the current members. */
  memberIds(): ReadonlySet<string> {
    return this.#replica.memberIds();
  }

  /** See `NodeOperations.isWatched`. */
  isWatched(node: string): boolean {
    return this.#replica.admin.isWatched(node);
  }

  /** True while a large removal is under way. */
  get hasPendingRemoval(): boolean {
    return !this.#replica.removals.isIdle;
  }

  /** See `ReplicaCore.markSync`. */
  markSync(): ReturnType<ReplicaCore['markSync']> {
    return this.#replica.markSync();
  }

  /** The tokens that were created, oldest first. `held` are the ids of the keys that this member accepts. */
  tokens(held?: readonly string[]): ListedToken[] {
    return this.#replica.admin.tokens(held);
  }

  /** Whether clocks have been compared with a connected member. */
  get hasMember(): boolean {
    return this.#replica.hasMember;
  }

  /** See `ReplicaStatus.freshness`. */
  freshness(): ReturnType<ReplicaCore['freshness']> {
    return this.#replica.freshness(this.#now());
  }

  /** The replica's state for the queries in src/core/inspect. */
  subject(): Subject {
    return this.#replica.subject(this.#now());
  }

  /** True if some local value is known to be corrupt and no peer has supplied the correct one yet. */
  get isDoubtful(): boolean {
    return this.#replica.isDoubtful;
  }

  /** Ids of the members that have stored these dots durably. */
  holdersOf(dots: readonly Dot[]): string[] {
    return this.#replica.holdersOf(dots);
  }

  /** See `ReplicaCore`. */
  get isOneOfAll(): boolean {
    return this.#replica.isOneOfAll;
  }

  /** See `ReplicaCore.isLone`. */
  get isLone(): boolean {
    return this.#replica.isLone;
  }

  measures(): ReplicaMeasures {
    return this.#replica.measures();
  }
}
