/**
 * This member's holder lists, one per slot: their storage, and how they spread.
 *
 * A member sends its own declarations to every connected member. Summaries (comparing.ts) repair what was missed.
 *
 * ⚑ list-durable: a list is fsynced before it is sent or any message relies on it. Otherwise a member could
 * confirm a newcomer, restart, and take part in a quorum that leaves the newcomer out.
 */
import { Reader } from '../../../crdts/encoding/bytes.ts';
import {
  type CopyCount,
  ENTRIES_MAX,
  type Fence,
  hashOf,
  type HolderEntry,
  type HolderList,
  LIST_GROUPS,
  readList,
  writeList,
} from '../protocol/spaces.ts';
import type { LinkId } from '../protocol/terms.ts';
import { checkedBytes } from './checked.ts';
import type { Context } from './context.ts';
import { written } from './directory.ts';
import { entryOf, isSameList, mergeLists, nextVersion, Quorums } from './holder-list.ts';
import { endOf, keyOfSlot, LISTS, numberOfKey } from './keys.ts';
import type { Peer } from './peer.ts';
import type { Peers } from './peers.ts';

/** The size of the lists in one message. */
const MESSAGE_BYTES = 24 * 1024;

export class Slot {
  readonly number: number;
  list: HolderList = [];
  /** Null while the list is unknown. */
  quorums: Quorums | null = null;
  hash = 0n;
  byteCount = 0;
  /** The list is durable. */
  isSettled = true;
  /** The members that have shown the same list. */
  readonly confirmed = new Set<string>();
  /** The holders from which this member has fetched the whole slot under this list. */
  readonly fetched = new Set<string>();
  /**
   * Whether this member had rows in the slot when it began to catch up, as after a restore. Undefined unless it is
   * catching up.
   */
  hasOwnRows: boolean | undefined;
  /** The owners that have been given those rows under this list. */
  readonly pushedTo = new Set<string>();
  /** The serving holders with which this member has compared the slot since it started. */
  readonly compared = new Set<string>();
  /** Per serving holder: over which link and when this member last had everything that it had in the slot. */
  readonly heard = new Map<string, { readonly link: LinkId | undefined; readonly wallMs: number }>();
  /** See `Lists.isVerified`. */
  isVerified = false;

  constructor(number: number) {
    this.number = number;
  }

  /** What a message carries to say under which holder list it was sent. The receiver checks it with `Lists.merge`. */
  get fence(): Fence {
    return { slot: this.number, list: this.list };
  }

  /** The slot must be compared with the other holders again. */
  markUnverified(): void {
    this.isVerified = false;
    this.compared.clear();
    this.heard.clear();
  }
}

export interface ListsParts {
  readonly context: Context;
  readonly peers: Peers;
  /** The number of copies with which spaces were enabled. */
  readonly copies: () => CopyCount;
  /** Called as soon as a list has changed, and again with `isSettled` once it is durable. */
  readonly changed: (slot: Slot) => void;
  /** A member has shown the same list. */
  readonly confirmed: (slot: Slot) => void;
}

export class Lists {
  readonly slots: readonly Slot[];
  readonly #parts: ListsParts;
  readonly #context: Context;
  /** Per peer: the slots to send once they are settled, and whether to ask for its list in return. */
  readonly #unsent = new Map<Peer, Map<Slot, boolean>>();
  /** Per link, from its first summary on: the list of each slot that was last sent or shown on it. */
  readonly #exchanged = new WeakMap<Peer, Map<Slot, HolderList>>();
  #isSendDue = false;

  constructor(parts: ListsParts) {
    this.#parts = parts;
    this.#context = parts.context;
    this.slots = Array.from({ length: parts.context.slotCount }, (_, number) => new Slot(number));
    for (const [key, value] of parts.context.store.range(LISTS, endOf(LISTS))) {
      const bytes = checkedBytes(key, value);
      // A corrupt list counts as unknown. Peers resend it, and this member then catches up as after a rollback.
      if (bytes === null) parts.context.corrupt(key);
      else this.#show(this.at(numberOfKey(key.slice(LISTS.length))), readList(new Reader(bytes)), bytes);
    }
  }

  at(number: number): Slot {
    return this.slots[number] as Slot;
  }

  of(name: string): Slot {
    return this.at(this.#context.slotOf(name));
  }

  isListed({ quorums }: Slot, node = this.#context.node): boolean {
    return quorums?.listed.has(node) === true;
  }

  /**
   * ⚑ slot-verified: after a start, this member's disk may be an older copy. It trusts a slot only once it has
   * compared that slot with every other serving holder that is up, and at least one. Any single holder may lack a write
   * that this one has lost. Having caught up on the default space says nothing about it.
   */
  isVerified(slot: Slot, caughtUp?: ReadonlySet<string>): boolean {
    if (slot.isVerified || slot.quorums === null) return slot.isVerified;
    const others = [...slot.quorums.serving].filter((node) => node !== this.#context.node);
    if (others.length === 0) return true;
    const isEnough = (isCompared: (node: string) => boolean): boolean =>
      others.some(isCompared) && others.every((node) => isCompared(node) || this.#parts.peers.isAway(node));
    slot.isVerified = isEnough((node) => slot.compared.has(node));
    return slot.isVerified || isEnough((node) => slot.compared.has(node) || caughtUp?.has(node) === true);
  }

  /** This member has everything that another one had in the slot. */
  compared(slot: Slot, node: string): void {
    if (!this.isListed(slot) || slot.quorums?.serving.has(node) !== true) return;
    slot.heard.set(node, { link: this.#parts.peers.to(node)?.link, wallMs: this.#context.now.wallMs });
    if (slot.isVerified) return;
    slot.compared.add(node);
    this.isVerified(slot);
  }

  /** One hash per group of slots. Members compare these in summaries, so every release must compute the same ones. */
  hashes(): bigint[] {
    const hashes = new BigUint64Array(LIST_GROUPS);
    for (const { number, hash } of this.slots) (hashes[number % LIST_GROUPS] as bigint) ^= hash;
    return [...hashes];
  }

  /** Changes this member's own entry. */
  declare(slot: Slot, change: Pick<HolderEntry, 'state' | 'noted' | 'copies'>, list = slot.list): void {
    const { node } = this.#context;
    const version = nextVersion(entryOf(list, node));
    this.#set(slot, mergeLists(list, [{ ...change, node, version }]));
    this.#context.count(`slot: ${change.state}`);
    for (const peer of this.#parts.peers.all()) this.send(peer, slot);
  }

  /**
   * Merges a list that a peer has sent, and replies with a newer one.
   * ⚑ same-list: returns true only if both sides now have the same list, and it is durable here.
   */
  merge(peer: Peer, { slot: number, list }: Fence): boolean {
    const slot = this.at(number);
    const merged = mergeLists(slot.list, list);
    const own = entryOf(merged, this.#context.node);
    if (merged.length > ENTRIES_MAX) return false;
    // An entry of version 0 was made by the member that enabled spaces, so lacking it is no sign of a rollback.
    if (own !== undefined && own.version > 0 && own !== entryOf(slot.list, own.node)) this.#refute(slot, merged, own);
    else if (merged !== slot.list) this.#set(slot, merged);
    if (!isSameList(slot.list, list)) {
      if (this.#exchanged.get(peer)?.get(slot) !== slot.list) this.send(peer, slot);
      return false;
    }
    this.#exchanged.get(peer)?.set(slot, slot.list);
    if (!slot.confirmed.has(peer.node)) {
      slot.confirmed.add(peer.node);
      this.#parts.confirmed(slot);
    }
    return slot.isSettled;
  }

  /** A peer has an entry of this member that is missing here, so this disk was rolled back. It must catch up again. */
  #refute(slot: Slot, list: HolderList, { state, noted, copies }: HolderEntry): void {
    this.#context.count('slot: rolled back');
    slot.markUnverified();
    this.declare(slot, { state: state === 'released' ? state : 'pending', noted, copies }, list);
  }

  /** Recomputes all quorums, after the number of copies or this member's id has changed. */
  reset(): void {
    for (const slot of this.slots) this.rewrite(slot);
  }

  /** Stores the slot's list again. */
  rewrite(slot: Slot): void {
    if (slot.list.length > 0) this.#set(slot, [...slot.list]);
  }

  #set(slot: Slot, list: HolderList): void {
    const context = this.#context;
    const bytes = written((writer) => writeList(writer, list));
    context.putChecked(LISTS + keyOfSlot(slot.number), bytes);
    context.isForced = true;
    this.#show(slot, list, bytes);
    slot.isSettled = false;
    slot.confirmed.clear();
    slot.fetched.clear();
    slot.pushedTo.clear();
    this.#parts.changed(slot);
    context.afterDurable(() => {
      if (slot.list !== list) return;
      slot.isSettled = this.#isSendDue = true;
      this.#parts.changed(slot);
    });
  }

  #show(slot: Slot, list: HolderList, bytes: Uint8Array): void {
    slot.list = list;
    slot.quorums = new Quorums(list, this.#parts.copies());
    slot.byteCount = bytes.length;
    const numbered = written((writer) => {
      writer.varint(slot.number);
      writer.bytes(bytes);
    });
    slot.hash = hashOf(this.#context.options.hash(numbered));
  }

  /** Sends the slot's list as soon as it is durable. With `isAsked`, the peer replies with its own. */
  send(peer: Peer, slot: Slot, isAsked = false): void {
    if (slot.list.length === 0) return;
    const slots = this.#unsent.get(peer) ?? new Map<Slot, boolean>();
    this.#unsent.set(peer, slots.set(slot, isAsked || slots.get(slot) === true));
    this.#isSendDue ||= slot.isSettled;
  }

  /**
   * Sends the lists that may differ according to a summary, unless this link has carried them already. During a large
   * move every summary differs, and repeating all lists each time would crowd out the data.
   */
  repair(peer: Peer, slots: readonly Slot[]): void {
    const exchanged = this.#exchanged.get(peer) ?? new Map<Slot, HolderList>();
    this.#exchanged.set(peer, exchanged);
    for (const slot of slots) if (exchanged.get(slot) !== slot.list) this.send(peer, slot);
  }

  advance(): void {
    if (!this.#isSendDue) return;
    this.#isSendDue = false;
    for (const [peer, slots] of this.#unsent) {
      for (const isAsked of [false, true]) {
        const due = [...slots.keys()].filter((slot) => slot.isSettled && slots.get(slot) === isAsked);
        for (const slot of due) {
          slots.delete(slot);
          this.#exchanged.get(peer)?.set(slot, slot.list);
        }
        sendLists(peer, due, isAsked);
      }
      if (slots.size === 0 || peer.isClosed) this.#unsent.delete(peer);
    }
  }
}

function sendLists(peer: Peer, slots: readonly Slot[], isAsked: boolean): void {
  let lists: Fence[] = [];
  let byteCount = 0;
  for (const slot of slots) {
    if (lists.length > 0 && byteCount + slot.byteCount > MESSAGE_BYTES) {
      peer.sendControl({ type: 'lists', isAsked, lists });
      [lists, byteCount] = [[], 0];
    }
    lists.push(slot.fence);
    byteCount += slot.byteCount;
  }
  if (lists.length > 0) peer.sendControl({ type: 'lists', isAsked, lists });
}
