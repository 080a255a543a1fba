/**
 * Finds the named spaces that have changed, without loading any.
 *
 *     a holder reports a change              ──▶ that space
 *     a slot's sum differs from the stored one ──▶ its rows, from a read quorum ──▶ the spaces whose digests differ from their marks
 *
 * Sums are compared at the start, after a report may have been lost, and at intervals. So an idle space costs nothing, and a
 * changed one costs the rows of its slot: a thousandth of the directory.
 *
 * Whatever fails in a slot, the slot is listed again after a pause. That is the only retry.
 *
 * The *directory* has one *row* per space, with a *digest* of its state. A slot's *sum* is the XOR of those digests
 * (src/core/spaces/directory.ts). A *mark* says how far a space has been delivered (src/core/feed/marks.ts). A *sweep*
 * compares all sums, and to *list* a slot is to read its rows. The listing of a space, in `Found`, is something else:
 * the delivery of all its keys (src/runtime/feed/session.ts).
 */
import { Clock } from '../../../crdts/causality/clock.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { deletionMark, type Mark } from '../../core/feed/marks.ts';
import type { QuorumRow, QuorumRows } from '../../core/spaces/quorum-reads.ts';
import type { ReadRequest } from './holder.ts';
import { Holders } from './holders.ts';
import { ask, type FeedMember } from './member.ts';
import type { Outbox } from './outbox.ts';
import type { Progress } from './progress.ts';

/** A space that waits to be read. */
export interface Found extends Pick<ReadRequest, 'isUnsure' | 'agreed'> {
  /** The wall-clock time from which it may have had unacknowledged changes. */
  readonly sinceMs: number;
  /** The same for the changes that its unfinished listing may miss. Default: `sinceMs`. */
  readonly unlistedMs?: number | undefined;
  /** Whether a write was reported while it waited. */
  readonly isBusy?: boolean | undefined;
}

export interface FinderParts {
  readonly member: FeedMember;
  readonly prefix: string;
  readonly progress: Progress;
  readonly outbox: Outbox;
  /** From when changes may have been missed before this session. */
  readonly sinceMs: number;
  /** The `sinceMs` for work that is noticed now. */
  readonly nowMs: () => number;
  /** Whether more spaces can wait to be read. */
  readonly hasRoom: () => boolean;
  readonly found: (space: string, found: Found) => void;
  readonly failed: (error: unknown) => void;
  /** Asks for a call of `advance`. */
  readonly wake: () => void;
}

/** The slots that are listed at once. */
const LISTINGS_MAX = 4;

/** The mark of an empty space. */
const EMPTY_MARK: Mark = { digest: 0n, position: new Clock(), witness: new Clock(), cursor: '', isDeleted: false };

export class Finder {
  readonly holders: Holders;
  readonly #parts: FinderParts;
  /** The slots to list now, after the next tick, and those being listed. Each has the time from which it is in doubt. */
  readonly #due = new Map<number, number>();
  readonly #paused = new Map<number, number>();
  readonly #listing = new Map<number, number>();
  /** The slots in which every space that an earlier session may have delivered further has been found. */
  readonly #sure = new Set<number>();
  /** Since when the sums need comparing, or null. */
  #unsweptMs: number | null;
  #isSweeping = false;
  #nextSweepMs = 0;
  #unreachable: ReadonlySet<number> | undefined;

  constructor(parts: FinderParts) {
    this.#parts = parts;
    this.#unsweptMs = parts.sinceMs;
    this.holders = new Holders(parts.member, parts.prefix, (space) => this.#changed(space));
  }

  /** For each pending sweep or slot comparison, the earliest time of a change that it may find. */
  doubts(): number[] {
    const slots = [...this.#due.values(), ...this.#paused.values(), ...this.#listing.values()];
    return this.#unsweptMs === null ? slots : [this.#unsweptMs, ...slots];
  }

  slotOf(space: string): number {
    return this.#parts.member.spaces.look((machine) => machine.slotOf(space));
  }

  #changed(space: string): void {
    const { nowMs, hasRoom, found, wake } = this.#parts;
    const [slot, sinceMs] = [this.slotOf(space), nowMs()];
    if (this.#sure.has(slot) && hasRoom()) found(space, { sinceMs, isUnsure: false, agreed: null, isBusy: true });
    else this.#doubt(slot, sinceMs);
    wake();
  }

  #doubt(slot: number, sinceMs: number): void {
    note(this.#paused.has(slot) ? this.#paused : this.#due, slot, sinceMs);
  }

  /** A read or a listing in the slot has failed. */
  retry(slot: number, sinceMs: number): void {
    this.#sure.delete(slot);
    note(this.#paused, slot, sinceMs);
  }

  /** Throws `QuorumNotReached`, so that no read waits for members that are known to be down. */
  checkReachable(slot: number): void {
    this.#unreachable ??= new Set(this.#parts.member.spaces.look((machine) => machine.unreachableSlots()));
    if (!this.#unreachable.has(slot)) return;
    const text = `Too few holders of ${this.#unreachable.size} slots are connected. "hearsay placement" shows the members that are down.`;
    throw new HearsayError('QuorumNotReached', text);
  }

  tick(): void {
    const { environment, limits } = this.#parts.member;
    const { monoMs } = environment.now();
    this.#unreachable = undefined;
    for (const [slot, sinceMs] of this.#paused) note(this.#due, slot, sinceMs);
    this.#paused.clear();
    if (this.#isSweeping || !(this.holders.connect() || monoMs >= this.#nextSweepMs)) return;
    this.#nextSweepMs = monoMs + limits.sweepMs;
    this.#isSweeping = true;
    this.#run(this.#sweep((this.#unsweptMs ??= this.#parts.nowMs())).finally(() => (this.#isSweeping = false)));
  }

  advance(): void {
    const { hasRoom, outbox } = this.#parts;
    for (const [slot, sinceMs] of this.#due) {
      if (this.#listing.size >= LISTINGS_MAX || !hasRoom() || outbox.isFull) return;
      if (this.#listing.has(slot)) continue;
      this.#due.delete(slot);
      this.#listing.set(slot, sinceMs);
      const listed = this.#list(slot, sinceMs).catch((error: unknown) => {
        this.retry(slot, sinceMs);
        throw error;
      });
      this.#run(listed.finally(() => this.#listing.delete(slot)));
    }
  }

  #run(work: Promise<void>): void {
    void work.catch(this.#parts.failed).then(this.#parts.wake);
  }

  async #sweep(sinceMs: number): Promise<void> {
    const { member, progress } = this.#parts;
    const reports = await Promise.all(
      this.holders.all().map(async ([node, holder]) => ({ node, sums: await holder.sums().catch(() => []) })),
    );
    for (const [slot, { list, quorums }] of member.spaces.look((machine) => machine.slotSums()).entries()) {
      const expected = progress.sumOf(slot) ^ list;
      const holders = reports.filter(({ sums }) => typeof sums[slot] === 'bigint');
      const isRead = quorums?.isRead('quorum', new Set(holders.map(({ node }) => node))) === true;
      if (isRead && holders.every(({ sums }) => sums[slot] === expected)) this.#sure.add(slot);
      else this.#doubt(slot, sinceMs);
    }
    this.#unsweptMs = null;
  }

  async #list(slot: number, sinceMs: number): Promise<void> {
    const { member, prefix, progress, outbox, found } = this.#parts;
    this.checkReachable(slot);
    const rows = await this.#rowsOf(slot);
    const marks = progress.marksIn(slot);
    let sum = 0n;
    for (const { name, digest } of rows) if (!name.startsWith(prefix)) sum ^= digest ?? 0n;
    for (const { digest } of marks.values()) sum ^= digest;
    const sumUpdates = progress.setSum(slot, sum);
    outbox.add({ changes: [], updates: sumUpdates, sinceMs: member.environment.now().wallMs });
    this.#sure.add(slot);
    for (const { name: space, digest, isDeleted, isWritten } of rows) {
      const mark = marks.get(space);
      marks.delete(space);
      if (!space.startsWith(prefix) || digest === mark?.digest || (isDeleted && mark?.isDeleted === true)) continue;
      // ⚑ feed-written: a deletion, too, is delivered only when a write quorum has it.
      if (isDeleted && !isWritten) note(this.#paused, slot, sinceMs);
      else if (isDeleted) {
        const updates = progress.setMark(slot, space, deletionMark(digest as bigint));
        outbox.add({ changes: [{ type: 'space-deleted', space }], updates, sinceMs });
      } else {
        // The cluster was restored to a time before the deletion.
        if (mark?.isDeleted === true)
          outbox.add({ changes: [], updates: progress.setMark(slot, space, EMPTY_MARK), sinceMs });
        // ⚑ feed-read: the holder that is asked may lack what the quorum has reported.
        found(space, { sinceMs, isUnsure: true, agreed: isWritten ? digest : null });
      }
    }
    // The cluster has lost these spaces, or they were created after the rows were read.
    for (const [space, mark] of marks) {
      if (mark.isDeleted) outbox.add({ changes: [], updates: progress.setMark(slot, space, EMPTY_MARK), sinceMs });
      else if (!mark.witness.isEmpty) found(space, { sinceMs, isUnsure: true, agreed: null });
    }
  }

  async #rowsOf(slot: number): Promise<QuorumRow[]> {
    const { spaces, limits } = this.#parts.member;
    const rows: QuorumRow[] = [];
    for (let after: string | null = ''; after !== null; ) {
      const from: string = after;
      const page: QuorumRows = await ask(spaces, (machine, at, done) =>
        machine.readRows(slot, from, limits.quorumMs, at, done),
      );
      rows.push(...page.rows);
      after = page.next;
    }
    return rows;
  }
}

function note(slots: Map<number, number>, slot: number, sinceMs: number): void {
  slots.set(slot, Math.min(sinceMs, slots.get(slot) ?? sinceMs));
}
