/**
 * Tracks which of a leaf's writes have reached a member, and when the leaf was last connected to one. `status().leaf` reports
 * both. leaves/unsent-writes.ts and leaves/last-contact.ts store them, and this file decides when they are updated and committed.
 *
 * On a member it stores nothing, and counts only the large removals (pending-removals.ts) that are in progress.
 */
import { Clock } from '../../../crdts/causality/clock.ts';
import type { Actor, Dot } from '../../../crdts/causality/dot.ts';
import type { ReplicaCore } from '../../core/replica/contract.ts';
import type { Storage } from '../../platform/storage/contract.ts';
import { type Lacking, LastContact } from '../leaves/last-contact.ts';
import { UnsentWrites } from '../leaves/unsent-writes.ts';
import type { GroupCommit } from './group-commit.ts';
import type { NodeState, ReplicaView } from './replica-view.ts';

/**
 * Of a member that lacks more ranges of dots than this, nothing is stored. Each range adds about 50 bytes to a commit.
 */
const LACKING_RANGES_MAX = 32;

export interface DeliveryParts {
  readonly node: ReplicaView & { readonly state: NodeState };
  readonly storage: Storage;
  readonly replica: ReplicaCore;
  readonly commits: GroupCommit;
  /** Makes the node fail. */
  readonly fail: (cause: unknown) => void;
}

export class Delivery {
  /**
   * Set while members turn a leaf away from a space because they lack events that it has (history-check.ts). The leaf
   * keeps the space, which counts as one unsent write.
   */
  isTurnedAway = false;
  readonly #node: DeliveryParts['node'];
  readonly #storage: Storage;
  readonly #replica: ReplicaCore;
  readonly #commits: GroupCommit;
  readonly #fail: DeliveryParts['fail'];
  /** Null on a member. */
  readonly #unsent: UnsentWrites | null;
  /** Null on a member. */
  readonly #contact: LastContact | null;
  #hadMember = false;
  #disconnectedMs: number | undefined;

  constructor({ node, storage, replica, commits, fail }: DeliveryParts) {
    this.#node = node;
    this.#storage = storage;
    this.#replica = replica;
    this.#commits = commits;
    this.#fail = fail;
    const { identity } = node.subject();
    this.#unsent =
      identity.self.role === 'leaf' ? new UnsentWrites(replica.engine, (actor) => identity.isOwn(actor)) : null;
    this.#contact = this.#unsent && new LastContact(storage);
  }

  get #isOver(): boolean {
    return this.#node.state === 'failed' || this.#node.state === 'closed';
  }

  /** Call with the dots of each local write. */
  written(dots: readonly Dot[]): void {
    this.#unsent?.written(dots);
  }

  /** Call with the events of a large removal when it ends. */
  removed(events: Clock): void {
    this.#unsent?.add(events);
  }

  /** True if `save` would store another list of unsent writes. */
  get isChanged(): boolean {
    return this.#unsent?.isChanged === true;
  }

  /**
   * The wall-clock time at which the last working link to a member ended. Undefined while there is one, and before the
   * first. A link that is refused does not count.
   */
  get disconnectedMs(): number | undefined {
    this.#noteContact();
    return this.#disconnectedMs;
  }

  #noteContact(): void {
    const { hasMember } = this.#node;
    if (hasMember !== this.#hadMember) this.#disconnectedMs = hasMember ? undefined : Date.now();
    if (this.#contact !== null && (hasMember || this.#hadMember))
      this.#contact.metMs = this.#disconnectedMs ?? Date.now();
    this.#hadMember = hasMember;
  }

  /** On a leaf: the wall-clock time at which a member was last connected, in this run or an earlier one. */
  get metMs(): number | undefined {
    return this.#contact?.metMs;
  }

  /** On a leaf: the number of the user's writes that no member is known to have. */
  unsentCount(): number {
    this.#updateUnsent();
    return this.#countedUnsent;
  }

  /** The dots of the writes that `unsentCount` counts, except those of a large removal in progress. Empty on a member. */
  unsentDots(): Clock {
    this.#updateUnsent();
    return this.#unsent?.dots ?? new Clock();
  }

  /** True on a leaf until a member has reported its clock in this run. Only the stored records tell what members have. */
  get isUninformed(): boolean {
    if (this.#unsent === null || this.#isOver) return false;
    const { advertised, members } = this.#node.subject();
    return members.every((member) => advertised?.clockOf(member) === undefined);
  }

  /** Stores the progress of an upload now. Otherwise it waits for another commit, or for the upload's end. */
  commitProgress(): void {
    if (this.#node.state !== 'open' || !this.isChanged) return;
    this.#commits.begin();
    this.#commits.schedule();
  }

  get #countedUnsent(): number {
    return (this.#unsent?.count ?? 0) + this.#replica.removals.notes.size || Number(this.isTurnedAway);
  }

  /**
   * On a leaf: the ids of the members that have all the user's writes, including those that the token does not allow it to
   * send. For a member that has not reported its clock in this run, the answer of the last run stands.
   */
  savedOn(): readonly string[] {
    if (this.#contact === null || this.#countedUnsent > 0) return [];
    const { savedOn } = this.#contact;
    if (this.#isOver) return savedOn;
    const { advertised, members } = this.#node.subject();
    return members.filter((member) => {
      const behind = advertised?.clockOf(member)?.behind;
      return behind === undefined ? savedOn.includes(member) : this.#unsent?.isAnyAmong(behind) === false;
    });
  }

  /** Call after each step of the node. It may schedule a commit. */
  update(): void {
    this.#updateUnsent();
    this.#updateContact();
  }

  #updateContact(): void {
    this.#noteContact();
    if (this.#contact === null) return;
    try {
      this.#contact.savedOn = this.savedOn();
    } catch (error) {
      return this.#fail(error);
    }
    if (this.#node.state !== 'open' || !this.#contact.isDue(this.#hadMember)) return;
    this.#commits.begin();
    this.#commits.schedule();
  }

  /** Call just before each commit. */
  save(): void {
    if (this.#contact === null || this.#unsent === null) return;
    this.#unsent.save(this.#storage);
    if (this.#countedUnsent > 0) this.#contact.savedOn = [];
    if (!this.#isOver && !this.isUninformed) this.#contact.lacking = this.#lackingBesides(this.#unsent.dots);
    this.#contact.save();
  }

  #lackingBesides(unsent: Clock): Lacking {
    const { advertised, members } = this.#node.subject();
    const rangesOf = (member: string): Lacking[string] => {
      const dots = advertised?.clockOf(member)?.behind.minus(unsent);
      if (dots === undefined || dots.intervalCount > LACKING_RANGES_MAX) return null;
      const ranges: [Actor, number, number][] = [];
      dots.forEach((...range) => ranges.push(range));
      return ranges;
    };
    return Object.fromEntries(members.map((member) => [member, rangesOf(member)]));
  }

  #updateUnsent(): void {
    const unsent = this.#unsent;
    if (unsent === null || this.#isOver) return;
    // The writes of a large removal are counted when it ends.
    if (!this.#replica.removals.isIdle) return;
    const pending = this.#replica.outcomes?.pending();
    if (pending === undefined) return;
    const before = unsent.count;
    try {
      unsent.update(pending);
    } catch (error) {
      return this.#fail(error);
    }
    // Other changes go with the next commit. After the last acknowledgement there may be none before the process ends.
    if (before > 0 && unsent.count === 0) this.#commits.begin();
    this.#commits.schedule();
  }

  /** Stores the exact time of the last contact. Call when closing, after the last group commit. */
  async commitContact(): Promise<void> {
    // Only the group commit may store an open batch of the replica.
    if (!this.#replica.isDirty && this.#contact?.save(0) === true) await this.#storage.commit();
  }
}
