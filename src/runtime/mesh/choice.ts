/**
 * Decides which nodes this node *wants* a connection to. This file determines which nodes are eligible, and `select`
 * chooses among them. A leaf uses `Choice` itself, and a member uses the subclass in member-choice.ts. Only these two
 * classes change `Target.isWanted`.
 *
 * A *target* is a node that this node could dial (target.ts), and targets.ts keeps them in a table of limited size. A
 * target's `book` has its addresses by source: `join` for a URL from the user, `member` for the member list, and
 * `sighting` for an announcement on the LAN. A *dial round* tries each address of a target once.
 *
 * The member list may contain thousands of nodes that never existed (member-list.ts). A member is therefore *doubtful*
 * if it is known only from that list and has never been linked. If the list is too long to be
 * true, a doubtful member is *given up* after `DOUBTFUL_ROUNDS` failed dial rounds: it is not eligible for a while.
 * Others are tried in its place, with increasing delays. This eventually finds the few real members, without delaying
 * the redial of a member that was connected before.
 *
 * Invariants: a node that the user asked to join is always wanted. A leaf wants only a few members and dials no others.
 */
import type { Timers } from '../../platform/system/timers.ts';
import { backoffMs, withJitter } from '../../core/cluster/backoff.ts';
import { type KnownNode, MemberList } from './member-list.ts';
import { type Candidate, membersOfLeaf } from './ranking.ts';
import { isDoubtful, type Target } from './target.ts';
import type { Targets } from './targets.ts';

/**
 * The same number of failed dials that marks a member *down* (src/core/cluster/detector.ts). It is compared with the
 * target's *redial penalty*, the exponent of its backoff (src/platform/transport/redial.ts). Each failed dial round
 * adds one to the penalty, and a refusal raises it above this limit at once.
 */
const DOUBTFUL_ROUNDS = 3;
/**
 * The delay before replacing members that were given up. It doubles each time, until a new member appears or one
 * answers.
 */
const REPLACE_MS = { first: 1_000, last: 60_000 } as const;

export interface ChoiceParts {
  readonly self: () => string;
  readonly targets: Targets;
  readonly timers: Timers;
  readonly random: () => number;
  readonly isLinked: (target: Target) => boolean;
  /** Whether the rate limit allows dialling one more new member now. */
  readonly mayTry: () => boolean;
  /** Called when a target's `isWanted` or addresses change. */
  readonly changed: (target: Target) => void;
  /** Stops dialling the target for now. */
  readonly rest: (target: Target) => void;
}

export class Choice {
  readonly #parts: ChoiceParts;
  readonly #targets: Targets;
  protected readonly list = new MemberList();
  #replaceCount = 0;
  #replaceTimer: unknown = null;
  #isStopped = false;

  constructor(parts: ChoiceParts) {
    this.#parts = parts;
    this.#targets = parts.targets;
  }

  /** Recomputes which connections are wanted. */
  choose(): void {
    const known = [...this.#targets.nodes()];
    const eligible = known.filter(({ node }) => !this.isGivenUp(node as string));
    const chosen = this.select(eligible);
    for (const target of known) {
      const isWanted = target.book.has('join') || chosen.has(target.node as string);
      if (target.isWanted === isWanted) continue;
      target.isWanted = isWanted;
      this.#parts.changed(target);
    }
  }

  /** Returns the ids of the nodes to connect to. This is a leaf's choice of a few members (ranking.ts). */
  protected select(eligible: readonly Target[]): ReadonlySet<string> {
    return membersOfLeaf(eligible.map((target) => this.#candidateOf(target)));
  }

  /**
   * Called after members were given up, with the targets that could be tried instead. It does nothing on a leaf, whose
   * `select` already replaces the members that are no longer eligible.
   */
  protected tryMore(_targets: Iterable<Target>): void {}

  /** Like `tryMore`, for members that were just added to the list. */
  protected tryAdded(_added: readonly KnownNode[]): void {}

  #candidateOf(target: Target): Candidate {
    const { node, rank, hasConnected, redial } = target;
    return {
      node: node as string,
      rank,
      isLinked: this.#parts.isLinked(target),
      hasConnected,
      failures: redial.penalty,
    };
  }

  // ---------------------------------------------------------------- the member list

  /** See `Mesh.setMembers`. */
  setMembers(members: readonly KnownNode[]): void {
    const { added, others } = this.list.set(members);
    for (const target of [...this.#targets.nodes()]) {
      const isNamed = this.list.get(target.node as string) !== undefined;
      if (target.book.has('member') && !isNamed) this.#targets.withdraw(target, 'member');
    }
    if (added.length > 0) this.#replaceCount = 0;
    // New members go first. They are more likely to exist than those that found no room earlier.
    const changed = [...this.#name(added, 1), ...this.#name(others, Number.POSITIVE_INFINITY)];
    this.choose();
    if (this.list.hasGivenUpAny) this.tryAdded(added);
    for (const { node } of changed) {
      const target = this.#targets.of(node);
      if (target !== undefined) this.#parts.changed(target);
    }
  }

  /**
   * Creates or updates the targets of these members, and returns the members that have a target. If the table is full,
   * it evicts targets known only from an announcement, or doubtful ones whose redial penalty is at least `penaltyMin`.
   * So 0 lets it evict any doubtful target, 1 only those that have failed, and infinity none.
   */
  #name(members: readonly KnownNode[], penaltyMin: number): KnownNode[] {
    let isFull = false;
    return members.filter(({ node, addresses }) => {
      if (this.#targets.of(node) === undefined) {
        if (this.isGivenUp(node)) return false;
        isFull ||= this.#targets.isFull && !this.#targets.makeRoom(penaltyMin);
        if (isFull) {
          this.#targets.refusedCount++;
          return false;
        }
      }
      return this.#targets.name(node, 'member', addresses) !== undefined;
    });
  }

  /**
   * Returns the target of a node that has connected. Creates it if the node is a member for which there was no room.
   */
  connected(node: string): Target | undefined {
    const member = this.list.get(node);
    this.list.retry(node);
    if (member !== undefined) this.#name([member], 0);
    return this.#targets.of(node);
  }

  /** Called on the first link with the node, which proves that it exists. */
  trust(target: Target): void {
    target.hasConnected = true;
    this.list.retry(target.node as string);
    this.#replaceCount = 0;
    this.choose();
  }

  // ---------------------------------------------------------------- giving up

  protected isGivenUp(node: string): boolean {
    return this.list.isGivenUp(node, this.#parts.timers.now());
  }

  /** Called when another dial round has failed at every address of the target. */
  failed(target: Target): void {
    const isHopeless = isDoubtful(target) && target.redial.penalty >= DOUBTFUL_ROUNDS && this.#targets.has(target);
    if (!isHopeless || !this.list.giveUp(target.node as string, this.#parts.timers.now())) return;
    target.isWanted = false;
    this.#parts.rest(target);
    // Some listed members have no target, so this one makes room for them in the table.
    if (this.list.size > this.#targets.nodeCount) this.#targets.withdraw(target, 'member');
    this.#replaceSoon();
  }

  #replaceSoon(): void {
    if (this.#replaceTimer !== null || this.#isStopped) return;
    const { timers, random } = this.#parts;
    const delayMs = withJitter(backoffMs(this.#replaceCount++, REPLACE_MS.first, REPLACE_MS.last), random());
    this.#replaceTimer = timers.setTimeout(() => this.#replace(), delayMs);
  }

  /** Tries other members in place of those that were given up. */
  #replace(): void {
    this.#replaceTimer = null;
    while (!this.#targets.isFull) {
      const member = this.list.next();
      if (member === undefined) break;
      if (this.#targets.of(member.node) === undefined) this.#name([member], Number.POSITIVE_INFINITY);
    }
    this.choose();
    this.tryMore(this.#targets.nodes());
    if (this.list.hasGivenUpAny) this.#replaceSoon();
  }

  /** Makes all members eligible again. Call it after the machine wakes up or changes network. */
  retryAll(): void {
    this.list.retryAll();
    this.#replaceCount = 0;
    this.choose();
  }

  stop(): void {
    this.#isStopped = true;
    this.#parts.timers.clearTimeout(this.#replaceTimer);
  }
}
