/**
 * The spaces of one member, as a state machine. contract.ts describes how the platform drives it.
 *
 * A *space* is a named key space with its own clock and its own replica. Its name hashes to one of 1,024 *slots*, and
 * each slot is kept by N members. This file only dispatches:
 *
 *     the membership changes  → owners.ts → hand-over.ts → lists.ts: holder lists change
 *     a holder list changes   → copies.ts: channels reopen; fetching.ts: a pending holder catches up
 *     a slot is released      → guests.ts: its copies are handed over and erased
 *     a space is opened       → copies.ts → copy.ts: channels to the holders
 *     time passes             → comparing.ts → fetching.ts; upkeep.ts
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import type { Grant } from '../cluster/grants.ts';
import { checkSpaceName, isSpaceName } from '../cluster/space-name.ts';
import type { Finding } from '../inspect/verify.ts';
import { type CopyCount, decodeSpacesMessage, type SpacesMessage } from '../protocol/spaces.ts';
import type { LinkId, Now } from '../protocol/terms.ts';
import { unreachable } from '../protocol/unreachable.ts';
import { Comparing } from './comparing.ts';
import { Context } from './context.ts';
import type { Channel, Done, KnownMember, Pin, SpacesEffect, SpacesOptions } from './contract.ts';
import { Copies, type CopiesParts } from './copies.ts';
import { CopyStore } from './copy-store.ts';
import { countCreation } from './creations.ts';
import { Directory, type Row } from './directory.ts';
import { Fetching } from './fetching.ts';
import { Guests } from './guests.ts';
import { HandOver } from './hand-over.ts';
import type { Quorums } from './holder-list.ts';
import { prefixOfCopy } from './keys.ts';
import { Lists } from './lists.ts';
import { type NamesPage, Operations } from './operations.ts';
import { Owners } from './owners.ts';
import type { Peer } from './peer.ts';
import { Peers, REFUSED } from './peers.ts';
import { type BorrowedCopy, QuorumReads, type QuorumRows } from './quorum-reads.ts';
import { type PlacementReport, reportOf, type SlotReport, slotReportOf } from './report.ts';
import { repairDirectory } from './repair.ts';
import { Upkeep } from './upkeep.ts';

/** Answers and summaries that may wait for the disk. Beyond it, questions are refused. Each is at most 45 kB. */
const WAITING_MAX = 5_000;

/** The spaces on this member. */
export interface LocalSpaces {
  /** Directory rows, including those of deleted spaces. */
  readonly stored: number;
  readonly loaded: number;
  /** The rows in slots that this member does not hold. */
  readonly guests: number;
  /** Slots that are being fetched or wait for their turn. */
  readonly fetching: number;
  /** Event counters since the start. */
  readonly counts: Readonly<Record<string, number>>;
}

export interface SlotSum {
  readonly list: bigint;
  readonly quorums: Quorums | null;
  readonly sum: bigint | null;
}

export class Spaces {
  /** Takes the channels that other members open with `openTunnel`. Without it they are refused. */
  onTunnel: ((channel: Channel, header: Uint8Array) => void) | undefined;
  /** Whether a tunnel is refused while spaces are not enabled. */
  needsSpaces: (header: Uint8Array) => boolean = () => true;
  readonly #parts: CopiesParts;
  readonly #copies: Copies;
  readonly #fetching: Fetching;
  readonly #comparing: Comparing;
  readonly #handOver: HandOver;
  readonly #guests: Guests;
  readonly #upkeep: Upkeep;
  readonly #operations: Operations;
  readonly #reads: QuorumReads;

  constructor(options: SpacesOptions) {
    const context = new Context(options);
    const peers = new Peers(context);
    const owners: Owners = new Owners({
      context,
      changed: () => this.#handOver.schedule(),
      declared: () => this.#comparing.sendSummaryNow(),
      copiesChanged: () => lists.reset(),
    });
    const lists: Lists = new Lists({
      context,
      peers,
      copies: () => owners.firstCopies ?? 'all',
      changed: (slot) => {
        this.#copies.listChanged(slot);
        this.#handOver.listChanged(slot);
      },
      confirmed: (slot) => this.#handOver.schedule(slot),
    });
    const parts = (this.#parts = { context, peers, owners, lists, directory: new Directory(context) });
    const copies = (this.#copies = new Copies(parts));
    const fetching = (this.#fetching = new Fetching({
      ...parts,
      copies,
      ended: (slot) => this.#handOver.schedule(slot),
    }));
    this.#comparing = new Comparing({ ...parts, fetching });
    this.#handOver = new HandOver({ ...parts, fetching });
    this.#guests = new Guests({ ...parts, copies });
    this.#upkeep = new Upkeep({ ...parts, copies });
    this.#reads = new QuorumReads({ ...parts, copies });
    this.#operations = new Operations({ ...parts, copies });
  }

  // ---------------------------------------------------------------- the loop

  get isDirty(): boolean {
    return this.#parts.context.isDirty;
  }

  /** Call right before committing the shared store. With `isForced`, that commit must be fsynced. */
  closeBatch(): { readonly batch: number; readonly isForced: boolean } {
    return this.#parts.context.closeBatch();
  }

  durable(batch: number, now: Now): void {
    this.#run(now, () => this.#parts.context.durable(batch));
  }

  takeEffects(): SpacesEffect[] {
    return this.#parts.context.effects.splice(0);
  }

  /** Call after `SpacesOptions.wake`, and no later than `nextTickMs`. Extra calls are harmless. */
  tick(now: Now): void {
    this.#run(now, () => this.#parts.peers.tick());
  }

  /** Gives the time to the calls that a running copy makes. Call it before running a copy after a pause. */
  setNow(now: Now): void {
    this.#parts.context.now = now;
  }

  nextTickMs(): number {
    const { peers } = this.#parts;
    if (this.copies === null) return peers.nextMs();
    const components = [
      peers,
      this.#copies,
      this.#comparing,
      this.#handOver,
      this.#guests,
      this.#upkeep,
      this.#operations,
      this.#reads,
    ];
    return Math.min(...components.map((component) => component.nextMs()));
  }

  #run(now: Now, action: () => void): void {
    const { lists, peers } = this.#parts;
    this.setNow(now);
    action();
    peers.deliver();
    if (this.copies === null) return;
    this.#handOver.advance();
    this.#fetching.advance();
    this.#guests.advance();
    this.#upkeep.advance();
    this.#operations.advance();
    this.#reads.advance();
    this.#copies.advance();
    this.#comparing.advance();
    lists.advance();
  }

  /** Ends all copies with `error`, drops their uncommitted writes, and closes the tunnels. Make no other call afterwards. */
  end(error: HearsayError): void {
    this.#copies.end(error);
    this.#reads.end(error);
    this.#parts.peers.end();
  }

  // ---------------------------------------------------------------- members

  /** Call at the start, and whenever the membership table or this member's id changes. */
  setMembers(node: string, members: readonly KnownMember[], now: Now): void {
    const { context, lists, owners } = this.#parts;
    this.#run(now, () => {
      if (node !== context.node) {
        // The new id is in no holder list, so every copy becomes a guest copy.
        context.node = node;
        this.#copies.renamed();
        for (const slot of lists.slots) slot.markUnverified();
        lists.reset();
      }
      owners.setMembers(members);
    });
  }

  setSuspected(node: string, isSuspected: boolean, now: Now): void {
    const { suspects } = this.#parts.peers;
    if (isSuspected) suspects.add(node);
    else suspects.delete(node);
    this.#run(now, () => this.#copies.peersChanged());
  }

  /** The lane for the messages of spaces (src/runtime/mesh/lanes.ts) has opened to a member that supports them. */
  opened(link: LinkId, node: string, now: Now): void {
    this.#run(now, () => {
      this.#comparing.sendSummaryNow([this.#parts.peers.opened(link, node)]);
      this.#copies.peersChanged();
    });
  }

  closed(link: LinkId, now: Now): void {
    this.#run(now, () => {
      this.#parts.peers.closed(link);
      // Another link to the same member may take over.
      this.#comparing.sendSummaryNow([]);
    });
  }

  /** Handles a message that starts with `SPACES_BYTE`. A malformed one closes the link. */
  received(link: LinkId, bytes: Uint8Array, now: Now): void {
    const peer = this.#parts.peers.at(link);
    if (peer === undefined || peer.isClosed) return;
    this.#run(now, () => {
      let message: SpacesMessage | null;
      try {
        message = decodeSpacesMessage(bytes);
        if (message?.type === 'open') this.#checkName(message);
        if (message?.type === 'open' || message?.type === 'tunnel') peer.checkOpening(message);
      } catch (error) {
        if (!(error instanceof HearsayError)) throw error;
        this.#parts.context.count('refused: message');
        return peer.hangUp(error.code, error.message);
      }
      if (message?.type !== 'credit') peer.arrived(bytes.length);
      if (message !== null) this.#handle(peer, message);
    });
  }

  #checkName({ name, slot }: { readonly name: string; readonly slot: number }): void {
    if (!isSpaceName(name) || this.#parts.context.slotOf(name) !== slot)
      throw new HearsayError('Malformed', 'The peer named an invalid space.');
  }

  #handle(peer: Peer, message: SpacesMessage): void {
    const { context, lists, peers } = this.#parts;
    const isOff = this.copies === null;
    switch (message.type) {
      case 'data':
      case 'close':
      case 'credit':
        return peer.take(message);
      case 'open':
        return isOff ? peer.accept(message).close(...NOT_YET) : this.#copies.opened(peer, message);
      case 'tunnel':
        if ((isOff && this.needsSpaces(message.header)) || this.onTunnel === undefined)
          return peer.accept(message).close(...NOT_YET);
        return this.onTunnel(peer.accept(message), message.header);
      case 'summary':
        return this.#comparing.summarised(peer, message);
      case 'sums':
        return this.#comparing.summed(peer, message);
      case 'lists':
        // A list means nothing without the number of copies. The summary that brings it causes the lists to be resent.
        for (const fence of isOff ? [] : message.lists) {
          lists.merge(peer, fence);
          if (message.isAsked) lists.send(peer, lists.at(fence.slot));
        }
        return;
      case 'answer':
        return peers.answered(peer, message);
      case 'propose':
        return this.#operations.proposed(peer, message);
      case 'ask-rows':
      case 'offer':
      case 'ask-names':
        if (isOff || context.waitingCount > WAITING_MAX) return peer.sendControl({ ...REFUSED, id: message.id });
        if (message.type === 'ask-names') return this.#operations.askedNames(peer, message);
        return message.type === 'offer' ? this.#guests.offered(peer, message) : this.#fetching.asked(peer, message);
      default:
        return unreachable(message);
    }
  }

  // ---------------------------------------------------------------- using spaces

  /** Null until spaces are enabled. */
  get copies(): CopyCount | null {
    return this.#parts.owners.copies;
  }

  /** Throws `SpacesOff`. */
  checkOn(): CopyCount {
    if (this.copies !== null) return this.copies;
    const stored = this.#parts.directory.size;
    if (stored > 0) throw new HearsayError('SpacesOff', RESTORED, { stored });
    throw new HearsayError('SpacesOff', 'Spaces are not enabled in this cluster. Run "hearsay spaces enable" once.');
  }

  /** Enables spaces for the cluster. The membership must be known. Fails with `SpacesRefused`. */
  enable(copies: CopyCount, now: Now, done: Done): void {
    this.#run(now, () => this.#operations.enable(copies, done));
  }

  /** Starts a change of the number of copies. Throws `SpacesOff`, and fails with `SpacesRefused`. */
  setCopies(copies: CopyCount, now: Now, done: Done): void {
    this.checkOn();
    this.#run(now, () => this.#operations.setCopies(copies, done));
  }

  /** Whether every reachable member has stored the current number of copies. */
  get isChangeKnown(): boolean {
    return this.#operations.isChangeKnown;
  }

  /**
   * Loads a space and keeps it loaded. It never waits for the network. Throws `SpacesOff`, `InvalidSpace`,
   * `SpaceDeleted`, or `Overloaded` if no loaded space can make room.
   */
  pin(name: string, now: Now): Pin {
    this.checkOn();
    checkSpaceName(name);
    this.setNow(now);
    const pin = this.#copies.pin(name);
    this.tick(now);
    return pin;
  }

  /** Call with the space pinned, before a token's holder may create it here. Throws `SpacesOff`, `InvalidSpace` or `TooManySpaces`. */
  countCreation(name: string, grant: Grant, now: Now): void {
    this.checkOn();
    checkSpaceName(name);
    const isUnused = (other: string): boolean =>
      this.isServing(other) && this.#copies.get(other)?.isEvictable !== false;
    this.#run(now, () => countCreation({ ...this.#parts, isUnused }, name, grant));
  }

  /** Counts a caller that has given up because `pin` kept throwing `Overloaded`. */
  countOverload(): void {
    this.#parts.context.count('load refused: Overloaded');
  }

  /** Lists one page of the cluster's spaces. Throws `SpacesOff`, and fails with `QuorumNotReached`. */
  list(prefix: string, after: string, now: Now, done: Done<NamesPage>): void {
    this.checkOn();
    this.#run(now, () => this.#operations.list(prefix, after, done));
  }

  /** Deletes a space for good. Throws `SpacesOff` or `InvalidSpace`, and fails with `QuorumNotReached`. */
  delete(name: string, deadlineMs: number, now: Now, done: Done<readonly string[]>): void {
    this.checkOn();
    checkSpaceName(name);
    this.#run(now, () => this.#operations.delete(name, deadlineMs, done));
  }

  /** Opens a channel that the member's `onTunnel` takes. Returns undefined if the member is not connected. */
  openTunnel(node: string, header: Uint8Array): Channel | undefined {
    return this.#parts.peers.to(node)?.open({ type: 'tunnel', header });
  }

  // ---------------------------------------------------------------- backing up the cluster (quorum-reads.ts)

  /** Throws `SpacesOff`. */
  unreachableSlots(): number[] {
    this.checkOn();
    return this.#reads.unreachableSlots();
  }

  readRows(slot: number, after: string, timeoutMs: number, now: Now, done: Done<QuorumRows>): void {
    this.#run(now, () => this.#reads.rows(this.#parts.lists.at(slot), after, now.monoMs + timeoutMs, done));
  }

  borrow(name: string, timeoutMs: number, now: Now, done: Done<BorrowedCopy>): void {
    this.#run(now, () => this.#reads.borrow(name, timeoutMs, done));
  }

  // ---------------------------------------------------------------- change feeds

  slotOf(name: string): number {
    return this.#parts.context.slotOf(name);
  }

  /** For each slot: its holder list's hash and quorums, and its sum if this member counts for a read of it. */
  slotSums(): SlotSum[] {
    const { context, directory, lists } = this.#parts;
    return lists.slots.map((slot) => {
      const quorums = slot.isSettled ? slot.quorums : null;
      const isCounted = quorums?.serving.has(context.node) === true && lists.isVerified(slot);
      return { list: slot.hash, quorums, sum: isCounted ? (directory.sums[slot.number] as bigint) : null };
    });
  }

  /** Returns the stored keys of a copy, for reading in this turn without loading it. */
  storeOf({ copy }: Row): OrderedStore {
    return new CopyStore(this.#parts.context.options.store, prefixOfCopy(copy));
  }

  // ---------------------------------------------------------------- leaving

  /** Throws `LeaveFailed` if fewer members would remain than each space needs. */
  checkDrain(): void {
    const { context, owners } = this.#parts;
    const required = this.copies === 'all' ? 1 : (this.copies ?? 0);
    const remaining = owners.candidates.filter((node) => node !== context.node).length;
    if (remaining >= required) return;
    const text = `Each space needs ${required} members, but only ${remaining} would remain. Add a member first.`;
    throw new HearsayError('LeaveFailed', text, { required, remaining });
  }

  /** Starts or stops giving up all slots. Throws like `checkDrain`. Wait for `isHandedOver` before leaving the cluster. */
  drain(isDraining: boolean, now: Now): void {
    if (isDraining) this.checkDrain();
    this.#run(now, () => this.#parts.owners.drain(isDraining));
  }

  /** ⚑ leave-spaces: whether this member holds no slot, and the holders have everything that it still stores. */
  get isHandedOver(): boolean {
    const { directory, lists } = this.#parts;
    if (!lists.slots.every((slot) => slot.isSettled && this.#handOver.isKnownReleased(slot))) return false;
    const loaded = [...this.#copies.all()].filter(({ row, running }) => row !== undefined || running.isDirty);
    return loaded.length === directory.size && loaded.every((copy) => this.#guests.isCovered(copy));
  }

  // ---------------------------------------------------------------- inspection

  /** Repairs the findings of a verification that concern the directory, the holder lists or the settings. */
  repair(findings: readonly Finding[], now: Now): void {
    this.#run(now, () => repairDirectory({ ...this.#parts, copies: this.#copies }, findings));
  }

  /** The quorums of the space's slot, or null while its holder list is unknown or not yet durable. */
  quorumsOf(name: string): Quorums | null {
    const slot = this.#parts.lists.of(name);
    return slot.isSettled ? slot.quorums : null;
  }

  /** The members that own slots: those that are up, know that spaces are enabled, and are not draining. */
  get candidates(): readonly string[] {
    return this.#parts.owners.candidates;
  }

  /** ⚑ leaf-serving: whether leaves may sync here. A pending holder or a guest may lack deletes whose tombstones are gone. */
  isServing(name: string): boolean {
    return this.quorumsOf(name)?.serving.has(this.#parts.context.node) === true;
  }

  isLoaded(name: string): boolean {
    return this.#copies.get(name) !== undefined;
  }

  /** This member's directory row of the space. */
  rowOf(name: string): Row | undefined {
    return this.#parts.directory.get(name);
  }

  /** Throws `SpacesOff` or `InvalidSpace`. */
  where(name: string): SlotReport {
    this.checkOn();
    checkSpaceName(name);
    return slotReportOf(this.#parts, this.#parts.lists.of(name));
  }

  /** Throws `SpacesOff`. */
  placement(): PlacementReport {
    return reportOf(this.#parts, this.checkOn());
  }

  local(): LocalSpaces {
    const { context, directory } = this.#parts;
    return {
      stored: directory.size,
      loaded: this.#copies.size,
      guests: this.#guests.slots().reduce((sum, { number }) => sum + (directory.counts[number] as number), 0),
      fetching: this.#fetching.size,
      counts: { ...context.counts },
    };
  }
}

const RESTORED =
  'This store holds restored spaces, but spaces are not enabled here yet. Connect it to a member that has them enabled. ' +
  'If none is left, remove the lost members ("hearsay members remove"), then run "hearsay spaces enable".';

const NOT_YET = ['SpacesOff', 'This member has not learned that spaces are enabled.'] as const;
