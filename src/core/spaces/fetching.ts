/**
 * Fetches a slot from one holder: asks for its directory rows, a page at a time, and syncs each space that differs.
 * A pending holder does this to catch up, and every holder does it when a comparison shows a difference.
 *
 * A slot is fetched from one holder at a time, so the next one finds most rows equal. A fetch counts only under the
 * holder list that it began with.
 *
 * A pending holder with rows of its own (`Slot.hasOwnRows`) then pushes to an owner the spaces that the owner lacks.
 *
 * holder-list.ts describes the states of a holder, and `Lists.isVerified` what it means to have *verified* a slot.
 */
import { isSpaceName } from '../cluster/space-name.ts';
import { type Answer, type HolderList, type Question, type RowDigest, ROWS_MAX } from '../protocol/spaces.ts';
import type { Copies, CopiesParts } from './copies.ts';
import type { Copy } from './copy.ts';
import type { Slot } from './lists.ts';
import type { Peer } from './peer.ts';
import { ACCEPTED, REFUSED } from './peers.ts';

/** Slots whose rows are being listed at once. Most have nothing to transfer. */
const FETCHES_MAX = 64;
/** Slots whose spaces are being transferred at once, and spaces per slot. */
const TRANSFERRING_MAX = 4;
const SPACES_MAX = 8;

interface Pull {
  readonly slot: Slot;
  readonly peer: Peer;
  readonly list: HolderList;
  /** The name after which the next page starts. Null after the last page. */
  after: string | null;
  isAsking: boolean;
  /** Every page came from a holder that had verified the slot, and every space was synced. */
  isVerified: boolean;
  isWhole: boolean;
  /** The spaces to sync, each with the peer's digest, or with null if the peer lacks it. */
  readonly todo: { readonly name: string; readonly digest: bigint | null }[];
  readonly syncing: Set<Copy>;
  /** The names that the peer has listed. Null if this member has nothing to give it. */
  readonly theirs: Set<string> | null;
  /** All pages are fetched, and `todo` and `syncing` have the spaces that the peer lacks. */
  isPushing: boolean;
}

export interface FetchingParts extends CopiesParts {
  readonly copies: Copies;
  /** A fetch of the slot has ended, with or without success. */
  readonly ended: (slot: Slot, isDone: boolean) => void;
}

export class Fetching {
  readonly #parts: FetchingParts;
  /** Per slot: the holders to fetch from, in order. */
  readonly #wanted = new Map<Slot, Set<string>>();
  readonly #pulls = new Map<Slot, Pull>();

  constructor(parts: FetchingParts) {
    this.#parts = parts;
  }

  /** The number of slots that are being fetched or wait for their turn. */
  get size(): number {
    return this.#pulls.size + this.#wanted.size;
  }

  isFetching(slot: Slot): boolean {
    return this.#pulls.has(slot) || this.#wanted.has(slot);
  }

  want(slot: Slot, node: string): void {
    if (this.#pulls.get(slot)?.peer.node === node) return;
    this.#wanted.set(slot, (this.#wanted.get(slot) ?? new Set<string>()).add(node));
  }

  advance(): void {
    let transferringCount = 0;
    for (const pull of this.#pulls.values()) {
      if (pull.slot.list !== pull.list || pull.peer.isClosed) this.#end(pull, false);
      else if (this.#advance(pull, transferringCount < TRANSFERRING_MAX)) transferringCount++;
    }
    for (const [slot, nodes] of this.#wanted) {
      if (this.#pulls.size >= FETCHES_MAX) return;
      if (this.#pulls.has(slot) || !slot.isSettled) continue;
      const node = nodes.values().next().value as string;
      nodes.delete(node);
      if (nodes.size === 0) this.#wanted.delete(slot);
      this.#begin(slot, node);
    }
  }

  #begin(slot: Slot, node: string): void {
    const { lists, owners, peers, ended } = this.#parts;
    const peer = peers.to(node);
    if (peer === undefined || !lists.isListed(slot) || !lists.isListed(slot, node)) return ended(slot, false);
    const pull = {
      slot,
      peer,
      list: slot.list,
      after: '',
      isAsking: false,
      isVerified: true,
      isWhole: true,
      todo: [],
      syncing: new Set<Copy>(),
      theirs: slot.hasOwnRows === true && owners.of(slot.number).includes(node) ? new Set<string>() : null,
      isPushing: false,
    };
    this.#pulls.set(slot, pull);
    this.#ask(pull, '');
  }

  #ask(pull: Pull, after: string): void {
    pull.isAsking = true;
    this.#parts.peers.ask(pull.peer, { type: 'ask-rows', after, ...pull.slot.fence }, (answer) => {
      if (this.#pulls.get(pull.slot) !== pull) return;
      if (answer?.isAccepted === true) this.#take(pull, answer);
      else this.#end(pull, false);
    });
  }

  #take(pull: Pull, { rows, isVerified }: Answer): void {
    const { context, copies, directory } = this.#parts;
    pull.isAsking = false;
    pull.isVerified &&= isVerified;
    pull.after = rows.length < ROWS_MAX ? null : (rows.at(-1) as RowDigest).name;
    for (const row of rows) {
      if (!isSpaceName(row.name) || context.slotOf(row.name) !== pull.slot.number) return this.#end(pull, false);
      pull.theirs?.add(row.name);
      const mine = directory.get(row.name);
      if (row.isDeleted) copies.delete(row.name);
      else if (mine?.isDeleted !== true && mine?.digest !== row.digest) pull.todo.push(row);
    }
  }

  /** Returns true while the fetch transfers spaces. */
  #advance(pull: Pull, mayTransfer: boolean): boolean {
    const { context, copies, directory } = this.#parts;
    const { peer, syncing, todo } = pull;
    const isSynced = (copy: Copy): boolean =>
      pull.isPushing ? copy.running.isContainedBy(peer.node) : copy.hasCaughtUpWith(peer.node);
    for (const copy of syncing) {
      const isDone = copy.isEnded ? directory.get(copy.name)?.isDeleted === true : isSynced(copy);
      if (isDone || copy.isEnded || context.now.monoMs >= copy.lastUsedMs + context.limits.stallMs) {
        pull.isWhole &&= isDone;
        syncing.delete(copy);
        copies.releaseHold(copy);
      }
    }
    while (mayTransfer && copies.mayHold && syncing.size < SPACES_MAX && todo.length > 0) {
      const { name, digest } = todo.pop() as Pull['todo'][number];
      const mine = directory.get(name);
      if (mine?.isDeleted === true || mine?.digest === digest) continue;
      const copy = copies.hold(name, 'differs');
      // One space that cannot be loaded must not keep the others from syncing.
      if (copy === null) pull.isWhole = false;
      else {
        copy.lastUsedMs = context.now.monoMs;
        syncing.add(copy);
      }
    }
    for (const copy of syncing) copy.connect(peer.node, 'pull');
    if (syncing.size > 0) return true;
    if (todo.length > 0 || pull.isAsking) return false;
    if (pull.after !== null) this.#ask(pull, pull.after);
    else if (pull.theirs === null || pull.isPushing) this.#end(pull, pull.isWhole);
    else {
      this.#beginPush(pull, pull.theirs);
      return this.#advance(pull, mayTransfer);
    }
    return false;
  }

  #beginPush(pull: Pull, theirs: ReadonlySet<string>): void {
    pull.isPushing = true;
    const pageAfter = (after: string): RowDigest[] => this.#parts.directory.page(pull.slot.number, after, ROWS_MAX);
    for (let page = pageAfter(''); page.length > 0; page = pageAfter((page.at(-1) as RowDigest).name))
      for (const { name } of page) if (!theirs.has(name)) pull.todo.push({ name, digest: null });
  }

  #end({ slot, peer, syncing, isVerified, isPushing }: Pull, isWhole: boolean): void {
    this.#pulls.delete(slot);
    for (const copy of syncing) this.#parts.copies.releaseHold(copy);
    if (isWhole) this.#parts.lists.compared(slot, peer.node);
    if (isWhole && isVerified) slot.fetched.add(peer.node);
    if (isWhole && isPushing) slot.pushedTo.add(peer.node);
    this.#parts.ended(slot, isWhole && isVerified);
  }

  /** Answers another holder's question for rows. */
  asked(peer: Peer, question: Extract<Question, { type: 'ask-rows' }>): void {
    const { context, directory, lists } = this.#parts;
    const { id } = question;
    const slot = lists.at(question.slot);
    if (!lists.merge(peer, question) || !lists.isListed(slot)) return peer.sendControl({ ...REFUSED, id });
    const rows = directory.page(slot.number, question.after, ROWS_MAX);
    // The only serving holder counts as verified without a comparison. Setting the flag keeps it verified when the
    // asking member becomes the second serving holder.
    const isVerified = (slot.isVerified = lists.isVerified(slot));
    context.afterDurable(() => peer.sendControl({ ...ACCEPTED, id, isVerified, rows }));
  }
}
