/**
 * Hands over and erases *guest copies*: the spaces on this member in slots that it does not hold. They are a former
 * holder's data, hints of sloppy writes, restored backups, and spaces that local code has opened.
 *
 *     a page of directory rows is offered to the listed holders, of which only the ready ones count
 *       ├─ N of them have the same row  ──▶ erased without loading it
 *       └─ otherwise                    ──▶ loaded, and synced until N of them contain its clock ──▶ erased
 *
 * N is the number of copies (holder-list.ts). A pinned guest copy stays. It syncs by itself (copy.ts).
 */
import { assert } from '../../../crdts/errors/assert.ts';
import { isSpaceName } from '../cluster/space-name.ts';
import { type HolderList, type Question, type RowDigest, ROWS_MAX } from '../protocol/spaces.ts';
import type { Copies, CopiesParts } from './copies.ts';
import type { Copy } from './copy.ts';
import type { Quorums } from './holder-list.ts';
import type { Slot } from './lists.ts';
import type { Peer } from './peer.ts';
import { ACCEPTED, REFUSED } from './peers.ts';
import { LISTED_STOCKS } from '../replica/stock/stock-index.ts';
import { endOf, prefixOfCopy } from './keys.ts';
import type { Row } from './directory.ts';

/** Slots that are handed over at once, and loaded spaces per slot. */
const PASSES_MAX = 8;
const SPACES_MAX = 4;
/** The slots are searched for guest copies after this many times `retryMs`. */
const SEARCH_FACTOR = 10;
/** A slot whose copies cannot be erased, because a holder is down, is included only in one of this many searches. */
const BLOCKED_FACTOR = 10;

/** One pass over the rows of a slot, under one holder list. */
interface Pass {
  readonly slot: Slot;
  readonly list: HolderList;
  readonly quorums: Quorums;
  after: string | null;
  unansweredCount: number;
  /** The rows of the current page, each with the holders that have the same row. */
  readonly todo: { readonly row: RowDigest; readonly holders: Set<string> }[];
  readonly syncing: Set<Copy>;
}

export interface GuestsParts extends CopiesParts {
  readonly copies: Copies;
}

export class Guests {
  readonly #parts: GuestsParts;
  readonly #queue = new Set<Slot>();
  readonly #passes = new Map<Slot, Pass>();
  #searchMs = 0;
  #searchCount = 0;

  constructor(parts: GuestsParts) {
    this.#parts = parts;
  }

  /** The slots in which this member has guest copies or deletion rows. */
  slots(): Slot[] {
    const { directory, lists } = this.#parts;
    return lists.slots.filter((slot) => directory.counts[slot.number] !== 0 && !lists.isListed(slot));
  }

  /** ⚑ erase-covered: whether enough ready holders durably contain the clock of a loaded guest copy. */
  isCovered({ slot: { quorums }, running }: Copy): boolean {
    if (quorums === null || running.isDirty) return false;
    return quorums.isHandedOver(new Set([...quorums.ready].filter((node) => running.isContainedBy(node))));
  }

  advance(): void {
    const { now, limits } = this.#parts.context;
    if (now.monoMs >= this.#searchMs) {
      this.#searchMs = now.monoMs + SEARCH_FACTOR * limits.retryMs;
      const isWhole = this.#searchCount++ % BLOCKED_FACTOR === 0;
      for (const slot of this.slots())
        if (!this.#passes.has(slot) && (isWhole || this.#mayErase(slot))) this.#queue.add(slot);
    }
    for (const pass of this.#passes.values()) this.#advance(pass);
    for (const slot of this.#queue) {
      if (this.#passes.size >= PASSES_MAX) return;
      this.#queue.delete(slot);
      const { list, quorums, isSettled } = slot;
      if (quorums === null || !isSettled || this.#parts.lists.isListed(slot)) continue;
      const pass = { slot, list, quorums, after: '', unansweredCount: 0, todo: [], syncing: new Set<Copy>() };
      this.#passes.set(slot, pass);
      this.#advance(pass);
    }
  }

  #mayErase({ quorums }: Slot): boolean {
    const connected = [...(quorums?.ready ?? [])].filter((node) => this.#parts.peers.to(node) !== undefined);
    return quorums?.isHandedOver(new Set(connected)) === true;
  }

  nextMs(): number {
    return this.#searchMs;
  }

  #advance(pass: Pass): void {
    const { context, copies } = this.#parts;
    const { slot, syncing, todo } = pass;
    if (slot.list !== pass.list) return this.#end(pass);
    for (const copy of syncing) {
      const isErased = !copy.isEnded && copy.row !== undefined && this.#isFree(copy) && this.isCovered(copy);
      if (isErased && copy.row !== undefined) copies.erase(copy.row);
      if (copy.isEnded || copy.isPinned || context.now.monoMs >= copy.lastUsedMs + context.limits.idleMs / 2) {
        syncing.delete(copy);
        copies.releaseHold(copy);
      }
    }
    if (pass.unansweredCount > 0) return;
    while (copies.mayHold && syncing.size < SPACES_MAX && todo.length > 0)
      this.#settle(pass, todo.pop() as Pass['todo'][number]);
    if (syncing.size > 0 || todo.length > 0) return;
    if (pass.after === null) this.#end(pass);
    else this.#offer(pass, pass.after);
  }

  #offer(pass: Pass, after: string): void {
    const { copies, directory, peers } = this.#parts;
    const holders = [...pass.quorums.listed].flatMap((node) => peers.to(node) ?? []);
    if (holders.length === 0) return this.#end(pass);
    const page = directory.page(pass.slot.number, after, ROWS_MAX);
    const rows = page.filter(({ name }) => copies.get(name)?.isPinned !== true);
    pass.after = page.length < ROWS_MAX ? null : (page.at(-1) as RowDigest).name;
    if (rows.length === 0) return this.#advance(pass);
    const items = new Map(rows.map((row) => [row.name, { row, holders: new Set<string>() }]));
    pass.todo.push(...items.values());
    pass.unansweredCount = holders.length;
    for (const peer of holders)
      peers.ask(peer, { type: 'offer', rows, ...pass.slot.fence }, (answer) => {
        pass.unansweredCount--;
        assert(pass.unansweredCount >= 0, 'a holder answers an offer once');
        for (const { name, digest, isDeleted } of answer?.rows ?? []) {
          const item = items.get(name);
          if (digest === item?.row.digest) item.holders.add(peer.node);
          else if (item !== undefined && isDeleted) copies.delete(name);
        }
      });
  }

  #settle({ quorums, syncing }: Pass, { row: offered, holders }: Pass['todo'][number]): void {
    const { context, copies, directory, peers } = this.#parts;
    const row = directory.get(offered.name);
    const loaded = copies.get(offered.name);
    if (row === undefined || (loaded !== undefined && !this.#isFree(loaded))) return;
    // Only a loaded copy can hand over its shares of stocks.
    const isSame = row.digest === offered.digest && (loaded !== undefined || !this.#hasStocks(row));
    if (isSame && quorums.isHandedOver(holders)) return copies.erase(row);
    // Syncing helps only if a connected holder lacks something.
    const isLacking = (node: string): boolean => peers.to(node) !== undefined && !(isSame && holders.has(node));
    const copy = row.isDeleted || ![...quorums.listed].some(isLacking) ? null : copies.hold(row.name, 'guest');
    if (copy === null) return;
    copy.keepConnected();
    context.count('guest: streamed');
    syncing.add(copy);
  }

  #hasStocks({ copy, isDeleted }: Row): boolean {
    const start = prefixOfCopy(copy) + LISTED_STOCKS;
    return !isDeleted && [...this.#parts.context.store.range(start, endOf(start), { limit: 1 })].length > 0;
  }

  /** A space that local code has just closed is likely to be opened again, so it stays for a while. */
  #isFree(copy: Copy): boolean {
    const { context, owners } = this.#parts;
    return copy.isEvictable && (owners.isDraining || context.now.monoMs >= copy.unpinnedMs + context.limits.idleMs);
  }

  #end({ slot, syncing }: Pass): void {
    this.#passes.delete(slot);
    for (const copy of syncing) this.#parts.copies.releaseHold(copy);
  }

  /** Answers an offer with this holder's rows of those names, after adopting the offer's deletions. */
  offered(peer: Peer, offer: Extract<Question, { type: 'offer' }>): void {
    const { context, copies, directory, lists } = this.#parts;
    const { id, slot } = offer;
    const isValid = offer.rows.every(({ name }) => isSpaceName(name) && context.slotOf(name) === slot);
    if (!isValid || !lists.merge(peer, offer) || !lists.isListed(lists.at(slot)))
      return peer.sendControl({ ...REFUSED, id });
    for (const { name, isDeleted } of offer.rows) if (isDeleted) copies.delete(name);
    const rows = offer.rows.flatMap(({ name }) => directory.get(name) ?? []);
    context.afterDurable(() => peer.sendControl({ ...ACCEPTED, id, rows }));
  }
}
