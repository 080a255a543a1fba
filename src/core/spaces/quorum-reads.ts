/**
 * Quorum reads of whole slots and spaces, on any member. A backup of the cluster consists of them.
 *
 *     rows     merges a page of a slot's directory from a read quorum of its holders
 *     borrow   pins a space until the local copy has everything from a read quorum, including GC watermarks
 *
 * A guest copy that exists only because it was borrowed is erased when it is returned. Waiting for N holders to confirm
 * it (guests.ts) would pile up the whole cluster on this member while one holder is down.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { type RowDigest, ROWS_MAX } from '../protocol/spaces.ts';
import type { Done, Pin } from './contract.ts';
import type { Copies, CopiesParts } from './copies.ts';
import type { Copy } from './copy.ts';
import type { Quorums } from './holder-list.ts';
import type { Slot } from './lists.ts';
import { joinPages } from './operations.ts';

export interface QuorumRow {
  readonly name: string;
  readonly isDeleted: boolean;
  /** The digest of all copies that the quorum has, or null if they differ. */
  readonly digest: bigint | null;
  /** Whether a write quorum has that digest, durably. */
  readonly isWritten: boolean;
}

export interface QuorumRows {
  readonly rows: readonly QuorumRow[];
  /** The `after` for the next page, or null at the end. */
  readonly next: string | null;
}

/** Keeps a borrowed copy in the store. */
export interface BorrowedCopy {
  /** Call once. Tick afterwards. */
  release(): void;
}

interface Read {
  readonly slot: Slot;
  readonly deadlineMs: number;
  /** Takes the next step, if there is one. It is called on every tick. */
  readonly step: () => void;
  readonly fail: (error: HearsayError) => void;
}

export interface QuorumReadsParts extends CopiesParts {
  readonly copies: Copies;
}

export class QuorumReads {
  readonly #parts: QuorumReadsParts;
  readonly #reads = new Set<Read>();
  #nextPollMs = 0;

  constructor(parts: QuorumReadsParts) {
    this.#parts = parts;
  }

  /** The slots whose reachable holders make no read quorum. */
  unreachableSlots(): number[] {
    const { lists } = this.#parts;
    const isReadable = ({ quorums }: Slot): boolean =>
      quorums?.isRead('quorum', new Set([...quorums.listed].filter((node) => this.#isReachable(node)))) === true;
    return lists.slots.filter((slot) => !isReadable(slot)).map(({ number }) => number);
  }

  #isReachable(node: string): boolean {
    return node === this.#parts.context.node || this.#parts.peers.isReachable(node);
  }

  /** This member, if its own copy counts for a read of the slot. */
  #selfIn(slot: Slot): string[] {
    const { context, lists } = this.#parts;
    return lists.isListed(slot) && lists.isVerified(slot) ? [context.node] : [];
  }

  /** This member's own rows are included, even if it is not a holder. Fails with `QuorumNotReached`. */
  rows(slot: Slot, after: string, deadlineMs: number, done: Done<QuorumRows>): void {
    const { context, directory, peers } = this.#parts;
    let retryMs = 0;
    /** The holders that have not answered yet. They are not asked twice. */
    const asked = new Set<string>();
    let under = { list: slot.list, pages: new Map<string, readonly RowDigest[]>() };
    const step = (): void => {
      const { quorums, list } = slot;
      if (quorums === null || !slot.isSettled) return;
      // ⚑ same-list: answers count only under the list that they were given for.
      if (under.list !== list) under = { list, pages: new Map() };
      const { pages } = under;
      if (quorums.isRead('quorum', new Set([...pages.keys(), ...this.#selfIn(slot)]))) {
        this.#reads.delete(read);
        const all = new Map([[context.node, directory.page(slot.number, after, ROWS_MAX)], ...pages]);
        return context.afterDurable(() => done(null, mergeRows(all, quorums)));
      }
      if (context.now.monoMs < retryMs) return;
      retryMs = context.now.monoMs + context.limits.retryMs;
      for (const peer of [...quorums.listed].flatMap((node) => peers.to(node) ?? [])) {
        if (pages.has(peer.node) || asked.has(peer.node)) continue;
        asked.add(peer.node);
        peers.ask(peer, { type: 'ask-rows', after, ...slot.fence }, (answer) => {
          asked.delete(peer.node);
          if (answer?.isAccepted === true && answer.isVerified) pages.set(peer.node, answer.rows);
        });
      }
    };
    const read: Read = { slot, deadlineMs, step, fail: done };
    this.#reads.add(read);
  }

  /**
   * Calls back once the copy is durable. The deadline moves while data arrives. Fails with `QuorumNotReached`,
   * `SpaceDeleted`, `Overloaded`, or the error of a copy that cannot be loaded.
   */
  borrow(name: string, timeoutMs: number, done: Done<BorrowedCopy>): void {
    const { context, copies, directory, lists } = this.#parts;
    const slot = lists.of(name);
    const { list } = slot;
    const isNew = directory.get(name) === undefined && copies.get(name) === undefined;
    let held: { readonly pin: Pin; readonly copy: Copy; readonly sources: () => ReadonlySet<string> } | null = null;
    let digest: bigint | undefined;
    const release = (): void => {
      held?.pin.release();
      const copy = held?.copy;
      if (!isNew || copy?.row === undefined || copy.isEnded || slot.list !== list) return;
      if (isOnlyBorrowed(copy)) copies.erase(copy.row);
    };
    const fail = (error: HearsayError): void => {
      this.#reads.delete(read);
      release();
      done(error);
    };
    const step = (): void => {
      try {
        if (held?.copy.isEnded !== false) {
          const [pin, copy] = [copies.pin(name), copies.get(name) as Copy];
          held = { pin, copy, sources: copy.beginCatchUp() };
        }
      } catch (error) {
        return fail(error instanceof HearsayError ? error : new HearsayError('StorageFailed', String(error)));
      }
      const { copy } = held;
      if (copy.row?.digest !== digest) read.deadlineMs = context.now.monoMs + timeoutMs;
      digest = copy.row?.digest;
      const sources = held.sources();
      if (slot.quorums?.isRead('quorum', new Set([...sources, ...this.#selfIn(slot)])) !== true)
        return copy.keepConnected();
      this.#reads.delete(read);
      context.afterDurable(() => done(null, { release }));
    };
    const read = { slot, deadlineMs: context.now.monoMs + timeoutMs, step, fail };
    this.#reads.add(read);
  }

  advance(): void {
    const { now, limits } = this.#parts.context;
    if (now.monoMs >= this.#nextPollMs) this.#nextPollMs = now.monoMs + limits.retryMs;
    for (const read of this.#reads) {
      read.step();
      if (now.monoMs >= read.deadlineMs && this.#reads.delete(read)) read.fail(this.#noQuorum(read.slot));
    }
  }

  nextMs(): number {
    return this.#reads.size > 0 ? this.#nextPollMs : Number.POSITIVE_INFINITY;
  }

  /** Fails all reads, because the member stops. */
  end(error: HearsayError): void {
    for (const read of this.#reads) read.fail(error);
    this.#reads.clear();
  }

  #noQuorum({ number }: Slot): HearsayError {
    const { lists } = this.#parts;
    const slots = [...new Set([number, ...this.unreachableSlots()])].toSorted((a, b) => a - b);
    const holders = new Set(slots.flatMap((slot) => [...(lists.at(slot).quorums?.listed ?? [])]));
    const missing = [...holders].filter((node) => !this.#isReachable(node));
    const named = slots.slice(0, 10).join(', ') + (slots.length > 10 ? ` and ${slots.length - 10} more` : '');
    const text = `Too few holders answered for these slots: ${named}. "hearsay placement" shows the members that are down. Retry when they are back.`;
    return new HearsayError('QuorumNotReached', text, { slots, missing });
  }
}

/** A sloppy write may have counted this copy, so the holders must have a write quorum of all that it contains. */
function isOnlyBorrowed({ isGuest, isEvictable, hasAccepted, row, running, slot: { quorums } }: Copy): boolean {
  if (!isGuest || !isEvictable || hasAccepted || row?.actor !== '' || quorums === null) return false;
  return quorums.isWritten('quorum', new Set([...quorums.listed].filter((node) => running.isContainedBy(node))));
}

function mergeRows(pages: ReadonlyMap<string, readonly RowDigest[]>, quorums: Quorums): QuorumRows {
  const { rows, next } = joinPages([...pages.values()]);
  const merged = new Map<string, Omit<QuorumRow, 'isWritten'>>();
  for (const { name, digest, isDeleted } of rows) {
    const known = merged.get(name) ?? { digest, isDeleted };
    merged.set(name, {
      name,
      isDeleted: isDeleted || known.isDeleted,
      digest: digest === known.digest ? digest : null,
    });
  }
  const names = Array.from(pages, ([node, page]) => [node, new Set(page.map(({ name }) => name))] as const);
  const isWritten = (name: string): boolean =>
    quorums.isWritten('quorum', new Set(names.filter(([, held]) => held.has(name)).map(([node]) => node)));
  return {
    rows: Array.from(merged.values(), (row) => ({ ...row, isWritten: row.digest !== null && isWritten(row.name) })),
    next,
  };
}
