/**
 * The cluster's settings for spaces, and the *owners* that follow from them: the members that a slot should be on.
 *
 * A member is a *participant* once it has learned that spaces are enabled. An older build never becomes one, and so owns
 * nothing. Members may disagree about owners for a while. That is safe, because only holders count for quorums.
 */
import type { MemberStatus } from '../cluster/membership.ts';
import { ownersOf } from '../cluster/placement.ts';
import {
  type CopyCount,
  ENTRIES_MAX,
  type Participant,
  readSettings,
  type Settings,
  SLOTS,
  writeSettings,
} from '../protocol/spaces.ts';
import { readChecked } from './checked.ts';
import type { Context } from './context.ts';
import type { KnownMember } from './contract.ts';
import { written } from './directory.ts';
import { nextVersion } from './holder-list.ts';
import { SETTINGS, SLOT_COUNT } from './keys.ts';
import type { Eligibility } from './summary.ts';

export interface OwnersParts {
  readonly context: Context;
  /** The owners of any slot may have changed. */
  readonly changed: () => void;
  /** This member has changed its own entry, or the number of copies. */
  readonly declared: () => void;
  readonly copiesChanged: () => void;
}

export class Owners {
  /** Null until spaces are enabled. */
  copies: CopyCount | null = null;
  readonly #parts: OwnersParts;
  readonly #participants = new Map<string, Participant>();
  #statuses = new Map<string, MemberStatus>();
  #isDraining = false;
  /** The members that can own slots, sorted. */
  #candidates: readonly string[] = [];
  #rankings: (readonly string[] | undefined)[] = [];

  constructor(parts: OwnersParts) {
    this.#parts = parts;
    const saved = parts.context.store.get(SETTINGS);
    const settings = readChecked(SETTINGS, saved, readSettings);
    // Spaces are then off here, until a peer sends the settings or they are enabled again.
    if (saved !== undefined && settings === undefined) parts.context.corrupt(SETTINGS);
    if (settings === undefined) return;
    const { copies, participants } = settings;
    this.copies = copies;
    for (const participant of participants) this.#participants.set(participant.node, participant);
  }

  /** Null until spaces are enabled. */
  get settings(): Settings | null {
    return this.copies === null ? null : { copies: this.copies, participants: [...this.#participants.values()] };
  }

  get isDraining(): boolean {
    return this.#isDraining;
  }

  get candidates(): readonly string[] {
    return this.#candidates;
  }

  statusOf(node: string): MemberStatus | undefined {
    return this.#statuses.get(node);
  }

  eligibilityOf(node: string): Eligibility {
    const [status, participant] = [this.#statuses.get(node), this.#participants.get(node)];
    if (status === 'removed') return 'removed';
    if (participant === undefined) return 'unaware';
    if (participant.isDraining || status === 'leaving' || status === 'left') return 'leaving';
    return status === 'up' ? 'active' : 'joining';
  }

  /** The members that have not left and were not removed. */
  get members(): string[] {
    return [...this.#statuses.keys()].filter((node) => !this.#isGone(node));
  }

  /** All candidates, from the best owner of the slot to the worst. */
  ranking(slot: number): readonly string[] {
    const members = (): { id: string; weight: number; zone: string }[] =>
      this.#candidates.map((id) => ({ id, weight: 1, zone: '' }));
    return (this.#rankings[slot] ??= ownersOf(slot, members(), Infinity, this.#parts.context.options.hash));
  }

  of(slot: number): readonly string[] {
    return typeof this.copies === 'number' ? this.ranking(slot).slice(0, this.copies) : this.#candidates;
  }

  setMembers(members: readonly KnownMember[]): void {
    const isSame =
      members.length === this.#statuses.size &&
      members.every(({ node, status }) => this.#statuses.get(node) === status);
    this.#statuses = new Map(members.map(({ node, status }) => [node, status]));
    if (this.copies !== null) this.#update(false, !isSame);
  }

  /** A draining member owns nothing. A restart ends draining. */
  drain(isDraining: boolean): void {
    this.#isDraining = isDraining;
    if (this.copies !== null) this.#update(false, true);
  }

  /** Adopts settings. If two parts of a cluster enabled spaces separately, the greater number of copies wins. */
  merge({ copies, participants }: Settings): void {
    const before = this.copies;
    const isMore = before === null || (before !== 'all' && (copies === 'all' || copies > before));
    const newer = participants.filter((each) => {
      const known = this.#participants.get(each.node);
      if (known === undefined) return !this.#isGone(each.node);
      return each.version > known.version || (each.version === known.version && each.isDraining && !known.isDraining);
    });
    if (!isMore && newer.length === 0) return;
    for (const each of newer)
      if (this.#participants.size < ENTRIES_MAX - 1 || this.#participants.has(each.node))
        this.#participants.set(each.node, each);
    if (isMore) this.copies = copies;
    const { context } = this.#parts;
    if (isMore && context.slotCount !== SLOTS)
      context.putChecked(
        SLOT_COUNT,
        written((writer) => writer.varint(context.slotCount)),
      );
    if (isMore && before !== null)
      this.#parts.context.log('warn', 'spaces were enabled twice with different copies; using the greater', { copies });
    if (isMore) this.#parts.copiesChanged();
    this.#update(true, isMore);
  }

  /** Stores the settings again. */
  rewrite(): void {
    if (this.copies !== null) this.#update(true);
  }

  /** A member that returns after leaving announces itself again. */
  #isGone(node: string): boolean {
    const status = this.#statuses.get(node);
    return status === 'removed' || status === 'left';
  }

  #update(isUnsaved: boolean, hasChanged = false): void {
    const { context, changed, declared } = this.#parts;
    const own = this.#participants.get(context.node);
    const isWrong = own?.isDraining !== this.#isDraining;
    if (isWrong)
      this.#participants.set(context.node, {
        node: context.node,
        version: nextVersion(own),
        isDraining: this.#isDraining,
      });
    if (isWrong || isUnsaved) {
      for (const node of this.#participants.keys())
        if (this.#isGone(node) && node !== context.node) this.#participants.delete(node);
      context.putChecked(
        SETTINGS,
        written((writer) => writeSettings(writer, this.settings as Settings)),
      );
    }
    if (isWrong) declared();
    const candidates = [...this.#participants.values()]
      .filter(({ node, isDraining }) => !isDraining && this.#statuses.get(node) === 'up')
      .map(({ node }) => node)
      .toSorted();
    const isSame = candidates.join() === this.#candidates.join();
    if (!isSame) [this.#candidates, this.#rankings] = [candidates, []];
    if (!isSame || hasChanged) changed();
  }
}
