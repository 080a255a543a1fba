/**
 * With whom connections are wanted: `Target.isWanted` changes here alone. neighbours.ts chooses, among those of whom there is hope.
 *
 * The member list may name thousands that never were (member-list.ts). Where there are too many members for a full mesh, a doubtful
 * one that fails for `DOUBTFUL_ROUNDS` rounds is given up for a while, and others have their turn, after pauses that grow. So those
 * few that are there are found, and whoever was connected once is dialled again as soon as ever.
 *
 * Always true: whom people have named to join is wanted; a leaf wants a few members, and tries no more.
 */
import type { Timers } from '../system/timers.ts';
import { type KnownNode, MemberList } from './member-list.ts';
import { type Candidate, CHOSEN_COUNT, neighboursOf, neighboursOfLeaf } from './neighbours.ts';
import { isDoubtful, type Target } from './target.ts';
import type { Targets } from './targets.ts';

/** As many as make a member *down* (detector.ts). */
const DOUBTFUL_ROUNDS = 3;
/** Pauses until others take the place of those that were given up; each is twice the last one, until there is news or one answers. */
const REPLACE_MS = { first: 1_000, last: 60_000 } as const;

export interface ChoiceParts {
  readonly self: () => string;
  readonly role: 'member' | 'leaf';
  readonly targets: Targets;
  readonly timers: Timers;
  readonly random: () => number;
  readonly isLinked: (target: Target) => boolean;
  /** Whether one more newcomer may have its turn at once. */
  readonly mayTry: () => boolean;
  /** A target's `isWanted` has changed, or its addresses have. */
  readonly changed: (target: Target) => void;
  /** It is not to be dialled for now. */
  readonly rest: (target: Target) => void;
}

export class Choice {
  readonly #parts: ChoiceParts;
  readonly #targets: Targets;
  readonly #list = new MemberList();
  #replaceMs: number = REPLACE_MS.first;
  #replaceTimer: unknown = null;
  #isStopped = false;

  constructor(parts: ChoiceParts) {
    this.#parts = parts;
    this.#targets = parts.targets;
  }

  /** Decides anew with whom a connection is wanted. */
  choose(): void {
    const known = [...this.#targets.nodes()];
    const hopeful = known.filter(({ node }) => !this.#isGivenUp(node as string));
    const chosen = this.#neighbours(hopeful);
    for (const target of known) {
      const isWanted = target.book.has('join') || chosen.has(target.node as string);
      if (target.isWanted === isWanted) continue;
      target.isWanted = isWanted;
      this.#parts.changed(target);
    }
  }

  #neighbours(hopeful: readonly Target[]): ReadonlySet<string> {
    const { role, self } = this.#parts;
    if (role === 'leaf') return neighboursOfLeaf(hopeful.map((target) => this.#candidateOf(target)));
    // Where some never were, there may be thousands: among those no choice would find the few that are there.
    const isTrusted = (target: Target): boolean => !this.#list.isDoubted || !isDoubtful(target);
    const chosen = neighboursOf(
      self(),
      hopeful.filter(isTrusted).map((target) => this.#candidateOf(target)),
    );
    const tried = hopeful.filter((target) => target.isWanted && !isTrusted(target)).map(({ node }) => node as string);
    return new Set([...chosen, ...tried]);
  }

  #candidateOf(target: Target): Candidate {
    const { node, rank, isMet, redial } = target;
    return { node: node as string, rank, isLinked: this.#parts.isLinked(target), isMet, failures: redial.failures };
  }

  // ---------------------------------------------------------------- the member list

  /** See `Mesh.setMembers`. */
  setMembers(members: readonly KnownNode[]): void {
    const { news, others } = this.#list.set(members);
    for (const target of [...this.#targets.nodes()]) {
      const isNamed = this.#list.get(target.node as string) !== undefined;
      if (target.book.has('member') && !isNamed) this.#targets.withdraw(target, 'member');
    }
    if (news.length > 0) this.#replaceMs = REPLACE_MS.first;
    // Newcomers first: they are likelier to be there than those that found no room before.
    const changed = [...this.#name(news, 1), ...this.#name(others, Number.POSITIVE_INFINITY)];
    this.choose();
    if (this.#list.isDoubted) this.#tryMore(this.#targetsOf(news));
    for (const { node } of changed) {
      const target = this.#targets.of(node);
      if (target !== undefined) this.#parts.changed(target);
    }
  }

  /** Newcomers have their turn at once, but not a flood of them: as with announcements. */
  *#targetsOf(news: readonly KnownNode[]): Generator<Target> {
    for (const { node } of news) {
      const target = this.#targets.of(node);
      if (target === undefined) continue;
      if (!this.#parts.mayTry()) return;
      yield target;
    }
  }

  /** Those for which there is a target now. Without room, they take the places of doubtful ones that have failed `failuresMin` times. */
  #name(members: readonly KnownNode[], failuresMin: number): KnownNode[] {
    let isFull = false;
    return members.filter(({ node, addresses }) => {
      if (this.#targets.of(node) === undefined) {
        if (this.#isGivenUp(node)) return false;
        isFull ||= this.#targets.isFull && !this.#targets.makeRoom(failuresMin);
        if (isFull) {
          this.#targets.refusedCount++;
          return false;
        }
      }
      return this.#targets.name(node, 'member', addresses) !== undefined;
    });
  }

  /** The target of a node that has come by itself. Of a member there was none if it had found no room. */
  met(node: string): Target | undefined {
    const member = this.#list.get(node);
    this.#list.forgive(node);
    if (member !== undefined) this.#name([member], 0);
    return this.#targets.of(node);
  }

  /** There is a first link with it: from now on there is no doubt that it exists. */
  trust(target: Target): void {
    target.isMet = true;
    this.#list.forgive(target.node as string);
    this.#replaceMs = REPLACE_MS.first;
    this.choose();
  }

  // ---------------------------------------------------------------- giving up

  #isGivenUp(node: string): boolean {
    return this.#list.isGivenUp(node, this.#parts.timers.now());
  }

  /** None of its addresses has led to it, once more. */
  failed(target: Target): void {
    const isHopeless = isDoubtful(target) && target.redial.failures >= DOUBTFUL_ROUNDS && this.#targets.has(target);
    if (!isHopeless || !this.#list.giveUp(target.node as string, this.#parts.timers.now())) return;
    target.isWanted = false;
    this.#parts.rest(target);
    if (this.#list.size > this.#targets.nodeCount) this.#targets.withdraw(target, 'member');
    this.#replaceSoon();
  }

  #replaceSoon(): void {
    if (this.#replaceTimer !== null || this.#isStopped) return;
    const { timers, random } = this.#parts;
    const delayMs = this.#replaceMs * (0.5 + random() / 2);
    this.#replaceMs = Math.min(REPLACE_MS.last, 2 * this.#replaceMs);
    this.#replaceTimer = timers.setTimeout(() => this.#replace(), delayMs);
  }

  /** Others have their turn, in place of those that were given up. */
  #replace(): void {
    this.#replaceTimer = null;
    while (!this.#targets.isFull) {
      const member = this.#list.next();
      if (member === undefined) break;
      if (this.#targets.of(member.node) === undefined) this.#name([member], Number.POSITIVE_INFINITY);
    }
    this.choose();
    this.#tryMore(this.#targets.nodes());
    if (this.#list.isDoubted) this.#replaceSoon();
  }

  /** Wants connections with these as well, until there are as many neighbours as a member chooses. */
  #tryMore(targets: Iterable<Target>): void {
    if (this.#parts.role === 'leaf') return;
    let count = 0;
    for (const { isWanted } of this.#targets.nodes()) if (isWanted) count++;
    for (const target of targets) {
      if (count >= CHOSEN_COUNT) return;
      if (target.isWanted || this.#isGivenUp(target.node as string)) continue;
      count++;
      target.isWanted = true;
      this.#parts.changed(target);
    }
  }

  /** This machine has woken up, or its network is another: nobody is given up. */
  forgiveAll(): void {
    this.#list.forgiveAll();
    this.#replaceMs = REPLACE_MS.first;
    this.choose();
  }

  stop(): void {
    this.#isStopped = true;
    this.#parts.timers.clearTimeout(this.#replaceTimer);
  }
}
