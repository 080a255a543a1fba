/**
 * The cluster's settings for spaces, and the *owners* that follow from them: the members that a slot should be on.
 *
 * A member is a *participant* once it has learned that spaces are enabled. Members may disagree about owners for a
 * while. That is safe, because only holders count for quorums.
 *
 * A member's *site* is its zone and its weight. Zones and weights apply only while every participant has a site.
 * An entry that an earlier release has stored lacks one until its member announces itself again.
 */
import type { MemberStatus } from '../cluster/membership.ts';
import { ownersOf, type Placed } from '../cluster/placement.ts';
import {
  type CopiesChange,
  type CopyCount,
  ENTRIES_MAX,
  hasSites,
  type Participant,
  readSettings,
  type Settings,
  type Site,
  SLOTS,
  writeSettings,
} from '../protocol/spaces.ts';
import { readChecked } from './checked.ts';
import type { Context } from './context.ts';
import type { KnownMember } from './contract.ts';
import { sizeOf } from './copy-counts.ts';
import { written } from './directory.ts';
import { nextVersion } from './holder-list.ts';
import { CHANGED, SETTINGS, SLOT_COUNT } from './keys.ts';
import type { Eligibility } from './summary.ts';

export interface OwnersParts {
  readonly context: Context;
  /** The owners of any slot may have changed. */
  readonly changed: () => void;
  /** This member has changed its own entry, or the number of copies. */
  readonly declared: () => void;
  /** Spaces were enabled, or another part of the cluster has enabled them with more copies. */
  readonly copiesChanged: () => void;
}

const NO_SITE: Site = { zone: '', weight: 1 };

const textOf = (site: Site | undefined): string => (site === undefined ? '' : `${site.weight} ${site.zone}`);

/** At the same version, an entry with a site wins over one that an earlier release has stored without it. */
const isNewer = (a: Participant, b: Participant): boolean =>
  (a.version - b.version || Number(a.isDraining) - Number(b.isDraining) || Number(textOf(a.site) > textOf(b.site))) > 0;

/** Of two concurrent changes, the one with more copies wins. */
export const isLaterChange = (a: CopiesChange | undefined, b: CopiesChange | undefined): boolean =>
  a !== undefined &&
  (b === undefined || a.version > b.version || (a.version === b.version && sizeOf(a.copies) > sizeOf(b.copies)));

export class Owners {
  /** The number of copies with which spaces were enabled. Null until then. */
  firstCopies: CopyCount | null = null;
  change: CopiesChange | undefined;
  readonly #site: Site;
  readonly #parts: OwnersParts;
  readonly #participants = new Map<string, Participant>();
  #statuses = new Map<string, MemberStatus>();
  #isDraining = false;
  /** The members that can own slots, sorted. */
  #candidates: readonly string[] = [];
  #placed: readonly Placed[] = [];
  #rankings: (readonly string[] | undefined)[] = [];

  constructor(parts: OwnersParts) {
    this.#parts = parts;
    const saved = parts.context.store.get(SETTINGS);
    const settings = readChecked(SETTINGS, saved, readSettings);
    // Spaces are then off here, until a peer sends the settings or they are enabled again.
    if (saved !== undefined && settings === undefined) parts.context.corrupt(SETTINGS);
    this.firstCopies = settings?.copies ?? null;
    this.change = settings?.change;
    for (const participant of settings?.participants ?? []) this.#participants.set(participant.node, participant);
    // A start without the options must not move data.
    const kept = this.siteOf(parts.context.node) ?? NO_SITE;
    const { zone = kept.zone, weight = kept.weight } = parts.context.options.site ?? {};
    this.#site = { zone, weight };
  }

  /** The number of copies that the cluster wants. Null until spaces are enabled. */
  get copies(): CopyCount | null {
    return this.change?.copies ?? this.firstCopies;
  }

  /** Undefined until the member has announced its site. */
  siteOf(node: string): Site | undefined {
    return this.#participants.get(node)?.site;
  }

  /** Null until spaces are enabled. */
  get settings(): Settings | null {
    const { firstCopies: copies, change } = this;
    return copies === null ? null : { copies, change, participants: [...this.#participants.values()] };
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
    return (this.#rankings[slot] ??= ownersOf(slot, this.#placed, Infinity, this.#parts.context.options.hash));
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
  merge({ copies, change, participants }: Settings): void {
    const before = this.firstCopies;
    const isMore = before === null || sizeOf(copies) > sizeOf(before);
    const isChanged = isLaterChange(change, this.change);
    const newer = participants.filter((each) => {
      const known = this.#participants.get(each.node);
      return known === undefined ? !this.#isGone(each.node) : isNewer(each, known);
    });
    if (!isMore && !isChanged && newer.length === 0) return;
    for (const each of newer)
      if (this.#participants.size < ENTRIES_MAX - 1 || this.#participants.has(each.node))
        this.#participants.set(each.node, each);
    if (isMore) this.firstCopies = copies;
    const { context } = this.#parts;
    if (isChanged) {
      this.change = change;
      context.isForced = true;
      context.log('info', 'the number of copies has changed', { copies: this.copies });
      this.#parts.declared();
    }
    if (isMore && context.slotCount !== SLOTS)
      context.putChecked(
        SLOT_COUNT,
        written((writer) => writer.varint(context.slotCount)),
      );
    if (isMore && before !== null)
      this.#parts.context.log('warn', 'spaces were enabled twice with different copies; using the greater', { copies });
    if (isMore) this.#parts.copiesChanged();
    this.#update(true, isMore || isChanged);
  }

  changeCopies(copies: CopyCount): void {
    this.merge({ ...(this.settings as Settings), change: { version: nextVersion(this.change), copies } });
  }

  /** Stores the settings again. */
  rewrite(): void {
    if (this.copies !== null) this.#update(true);
  }

  /** A member that is gone is dropped from the participants. If it returns after leaving, it announces itself again. */
  #isGone(node: string): boolean {
    const status = this.#statuses.get(node);
    return status === 'removed' || status === 'left';
  }

  #update(isUnsaved: boolean, hasChanged = false): void {
    const { context, changed, declared } = this.#parts;
    const own = this.#participants.get(context.node);
    const isWrong = own?.isDraining !== this.#isDraining || textOf(own.site) !== textOf(this.#site);
    if (isWrong)
      this.#participants.set(context.node, {
        node: context.node,
        version: nextVersion(own),
        isDraining: this.#isDraining,
        site: this.#site,
      });
    const gone = [...this.#participants.keys()].filter((node) => this.#isGone(node) && node !== context.node);
    for (const node of gone) this.#participants.delete(node);
    if (isWrong || isUnsaved || gone.length > 0) {
      if (this.change !== undefined) context.putChecked(CHANGED, new Uint8Array());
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
    const isSpread = hasSites([...this.#participants.values()]);
    const placed = candidates.map((id) => ({ id, ...((isSpread && this.siteOf(id)) || NO_SITE) }));
    const isSame = JSON.stringify(placed) === JSON.stringify(this.#placed);
    if (!isSame) [this.#candidates, this.#placed, this.#rankings] = [candidates, placed, []];
    if (!isSame || hasChanged) changed();
  }
}
