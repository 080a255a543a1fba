/**
 * Moves slots between members. For each slot, a member checks whether it is an owner according to its own membership
 * table, and then advances its entry in the slot's holder list:
 *
 *     it is an owner      released ──▶ pending ──has fetched the slot from a read quorum──▶ ready ◀── draining
 *     it is not an owner  ready ──▶ draining ──N other ready holders have the same list──▶ released ◀── pending
 *
 * A pending holder that had rows of its own, as after a restore, also gives them to the other owners before it is ready.
 * Releasing moves no data. The slot's spaces become guest copies, and guests.ts erases those later.
 * A member that is down keeps its slots. Only the membership and the settings change the owners.
 * The entry also follows the number of copies (copy-counts.ts).
 *
 * holder-list.ts defines the states and N. A *row* is a space's entry in the directory (directory.ts).
 */
import type { CopyCount, HolderEntry, HolderState } from '../protocol/spaces.ts';
import type { CopiesParts } from './copies.ts';
import { adoptedCount, countsOf, withEarlier } from './copy-counts.ts';
import type { Fetching } from './fetching.ts';
import { entryOf, isServing, type Quorums } from './holder-list.ts';
import type { Slot } from './lists.ts';

/** A step that waits for other members is repeated after this many times `retryMs`. */
const RETRY_FACTOR = 5;

export interface HandOverParts extends CopiesParts {
  readonly fetching: Fetching;
}

export class HandOver {
  readonly #parts: HandOverParts;
  readonly #scheduled = new Set<Slot>();
  /** The slots whose step waits for other members. */
  readonly #waiting = new Set<Slot>();
  /** Per slot: the holders whose turn has ended without success. The others are tried first. */
  readonly #tried = new Map<Slot, Set<string>>();
  #retryMs = 0;

  constructor(parts: HandOverParts) {
    this.#parts = parts;
  }

  /** Schedules the next step for one slot, or for all. */
  schedule(slot?: Slot): void {
    for (const each of slot === undefined ? this.#parts.lists.slots : [slot]) this.#scheduled.add(each);
  }

  /** A holder list has changed, or has become durable. */
  listChanged(slot: Slot): void {
    this.#waiting.delete(slot);
    this.#tried.delete(slot);
    this.schedule(slot);
  }

  advance(): void {
    const { now, limits } = this.#parts.context;
    if (now.monoMs >= this.#retryMs) {
      this.#retryMs = now.monoMs + RETRY_FACTOR * limits.retryMs;
      for (const slot of this.#waiting) this.schedule(slot);
      this.#waiting.clear();
    }
    for (const slot of this.#scheduled) {
      this.#scheduled.delete(slot);
      if (slot.quorums !== null && slot.isSettled) this.#step(slot, slot.quorums);
      else if (slot.quorums === null) this.#takeIfAlone(slot);
    }
  }

  /** A list that was lost to corruption comes back from peers. The cluster's only member has none to wait for. */
  #takeIfAlone(slot: Slot): void {
    const { context, lists, owners } = this.#parts;
    // A newcomer may learn the settings before the membership, so the members that the settings list (*participants*,
    // owners.ts) decide.
    const isGone = (node: string): boolean => owners.statusOf(node) === 'left' || owners.statusOf(node) === 'removed';
    const others = owners.settings?.participants.filter(({ node }) => node !== context.node && !isGone(node));
    if (others?.length === 0 && owners.statusOf(context.node) === 'up' && owners.members.length === 1)
      lists.declare(slot, { state: 'ready', noted: [] });
  }

  nextMs(): number {
    if (this.#scheduled.size > 0) return this.#parts.context.now.monoMs;
    return this.#waiting.size > 0 ? this.#retryMs : Number.POSITIVE_INFINITY;
  }

  /** Whether a holder has confirmed that this member released the slot. Without that, holders could wait forever. */
  isKnownReleased({ list, quorums, confirmed }: Slot): boolean {
    const state = entryOf(list, this.#parts.context.node)?.state;
    return state === undefined || (state === 'released' && [...confirmed].some((node) => quorums?.ready.has(node)));
  }

  #step(slot: Slot, quorums: Quorums): void {
    const { context, lists, owners } = this.#parts;
    // Until the membership is known, or after its removal, a member decides nothing.
    if ((owners.statusOf(context.node) ?? 'removed') === 'removed') return;
    const own = entryOf(slot.list, context.node);
    const state = own?.state ?? 'released';
    const noted = slot.list
      .filter(
        ({ node, state: theirs }) =>
          theirs !== 'released' && (owners.statusOf(node) === 'removed' || own?.noted.includes(node)),
      )
      .map(({ node }) => node);
    const hasNewRemovals = state !== 'released' && noted.some((node) => !own?.noted.includes(node));
    const next = hasNewRemovals ? state : this.#nextState(slot, quorums, state);
    slot.hasOwnRows = next === 'pending' ? this.#hasOwnRows(slot) : undefined;
    const copies = next === 'released' ? undefined : this.#nextCounts(slot, quorums, own);
    if (next === state && !hasNewRemovals && (next === 'released' || copies?.join() === own?.copies?.join())) return;
    if (next === 'released') slot.markUnverified();
    else if (state === 'pending' && next === 'ready') slot.isVerified = true;
    lists.declare(slot, { state: next, noted, ...(copies && { copies }) });
  }

  /** Returns undefined for the number with which spaces were enabled. */
  #nextCounts(slot: Slot, quorums: Quorums, entry: HolderEntry | undefined): readonly CopyCount[] | undefined {
    const { owners } = this.#parts;
    const [first, wanted] = [owners.firstCopies, owners.copies] as [CopyCount, CopyCount];
    const own = entry === undefined || entry.state === 'released' ? [] : countsOf(entry, first);
    const count = adoptedCount({ quorums, own, wanted, owners: owners.of(slot.number) });
    // ⚑ change-catch-up: the earlier numbers go only after a fetch under a list that has the new one.
    const isDone = own.length > 1 && own[0] === count && this.#hasCaughtUp(slot, quorums);
    // A pending holder fetches the slot anyway.
    const counts = isDone || !isServing(entry?.state ?? 'released') ? [count] : withEarlier(count, own);
    return counts.length === 1 && count === first ? undefined : counts;
  }

  /** Whether this serving holder has fetched the slot from a read quorum. If not, it goes on fetching. */
  #hasCaughtUp(slot: Slot, quorums: Quorums): boolean {
    const { context, lists } = this.#parts;
    const self = lists.isVerified(slot) ? [context.node] : [];
    if (quorums.isRead('quorum', new Set([...self, ...slot.fetched]))) return true;
    this.#catchUp(
      slot,
      quorums,
      [...quorums.listed].filter((node) => !slot.fetched.has(node)),
    );
    return false;
  }

  #nextState(slot: Slot, quorums: Quorums, state: HolderState): HolderState {
    const { context, owners } = this.#parts;
    if (owners.of(slot.number).includes(context.node)) {
      if (state !== 'pending') return state === 'released' ? 'pending' : 'ready';
      // ⚑ catch-up: a read quorum has every acknowledged write. One holder may not.
      const hasAll = quorums.isRead('quorum', new Set([context.node, ...slot.fetched]));
      const sources = hasAll
        ? this.#lacking(slot, quorums)
        : [...quorums.listed].filter((node) => !slot.fetched.has(node));
      if (hasAll && sources.length === 0) return 'ready';
      this.#catchUp(slot, quorums, sources);
      return state;
    }
    // ⚑ drain-first: two ready holders could otherwise each count the other, and both release.
    if (state === 'ready') return 'draining';
    if (state === 'released' ? !owners.isDraining || this.isKnownReleased(slot) : quorums.isHandedOver(slot.confirmed))
      return 'released';
    this.#askToConfirm(slot, quorums);
    return state;
  }

  #hasOwnRows(slot: Slot): boolean {
    return slot.hasOwnRows ?? this.#parts.directory.counts[slot.number] !== 0;
  }

  /**
   * The reachable owners that may lack this member's own rows. Unless they get those rows, they would serve the slot
   * without those spaces.
   */
  #lacking(slot: Slot, { listed }: Quorums): string[] {
    const { owners, peers } = this.#parts;
    if (!this.#hasOwnRows(slot)) return [];
    return owners
      .of(slot.number)
      .filter((node) => listed.has(node) && peers.isReachable(node) && !slot.pushedTo.has(node));
  }

  #catchUp(slot: Slot, { serving }: Quorums, sources: readonly string[]): void {
    const { fetching, peers } = this.#parts;
    this.#waiting.add(slot);
    if (fetching.isFetching(slot)) return;
    const tried = this.#tried.get(slot) ?? new Set<string>();
    const rank = (node: string): number => 2 * Number(peers.suspects.has(node)) + Number(!serving.has(node));
    const [source] = sources
      .filter((node) => !tried.has(node) && peers.to(node) !== undefined)
      .toSorted((a, b) => rank(a) - rank(b));
    if (source === undefined) return void this.#tried.delete(slot);
    this.#tried.set(slot, tried.add(source));
    fetching.want(slot, source);
  }

  #askToConfirm(slot: Slot, quorums: Quorums): void {
    const { lists, peers } = this.#parts;
    // A change of the list schedules the slot.
    if (!quorums.isHandedOver(quorums.ready) || this.#waiting.has(slot)) return;
    this.#waiting.add(slot);
    for (const node of quorums.ready) {
      const peer = peers.to(node);
      if (peer !== undefined && !slot.confirmed.has(node)) lists.send(peer, slot, true);
    }
  }
}
