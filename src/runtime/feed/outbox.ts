/**
 * What a session has read, on its way to the consumer and back to the store:
 *
 *     entries ──take──▶ unacknowledged batches ──acknowledge──▶ updates to store
 *
 * ⚑ feed-order: an update is stored only when every change before it is acknowledged. An entry without changes needs no
 * batch of its own. It joins the last one, or is stored as soon as it comes first.
 *
 * A *change* is for the consumer. An *update* is a record of the feed's progress (src/runtime/feed/progress.ts): the
 * *mark* that says how far one space has been delivered, or the sum of a slot.
 */
import type { Path } from '../../../crdts/encoding/path.ts';
import type { FeedChange } from '../../core/feed/change.ts';
import type { Update } from './progress.ts';

export interface Entry {
  readonly changes: readonly FeedChange[];
  readonly bytes?: number;
  readonly updates: readonly Update[];
  /** See `Found`. */
  readonly sinceMs: number;
}

interface Batch {
  readonly sequence: number;
  readonly updates: Map<Path, Update>;
  /** The marks of the spaces that have changes in it. */
  readonly marks: readonly Update[];
  readonly sinceMs: number;
}

/** A batch takes no further entry beyond this size. Reading pauses when two batches wait. */
const BATCH_BYTES = 2 ** 20;
/** The limits for reading ahead (backlog.ts). */
const AHEAD_MAX = { entries: 10_000, changes: 100_000, bytes: 16 * 2 ** 20 };

export class Outbox {
  /** The numbers of the last batch that was taken, that was acknowledged, and that a quorum has stored. */
  taken: number;
  acknowledged: number;
  #stored: number;
  /** How many entries were ever added. They leave in the same order. */
  addedCount = 0;
  /** The consumer's limit for a batch. An entry is never split, so pages are read with it too. */
  changesMax: number;
  readonly #batchChanges: number;
  readonly #entries: Entry[] = [];
  #changeCount = 0;
  #byteCount = 0;
  /** Those after `#stored`. */
  #batches: Batch[] = [];
  #storable = new Map<Path, Update>();

  constructor(sequence: number, batchChanges: number, changesMax = Number.MAX_SAFE_INTEGER) {
    this.changesMax = changesMax;
    this.taken = this.acknowledged = this.#stored = sequence;
    this.#batchChanges = batchChanges;
  }

  get isEmpty(): boolean {
    return this.#entries.length === 0;
  }

  get removedCount(): number {
    return this.addedCount - this.#entries.length;
  }

  get isFull(): boolean {
    const count = Math.max(this.#changeCount, this.#entries.length);
    return count >= 2 * Math.min(this.#batchChanges, this.changesMax) || this.#byteCount >= 2 * BATCH_BYTES;
  }

  get canReadAhead(): boolean {
    const { entries, changes, bytes } = AHEAD_MAX;
    return this.#entries.length < entries && this.#changeCount < changes && this.#byteCount < bytes;
  }

  get storableCount(): number {
    return this.#storable.size;
  }

  add(entry: Entry): void {
    if (entry.changes.length + entry.updates.length === 0) return;
    this.#entries.push(entry);
    this.addedCount++;
    this.#changeCount += entry.changes.length;
    this.#byteCount += entry.bytes ?? 0;
    this.#passQuiet();
  }

  #passQuiet(): void {
    const to = this.acknowledged === this.taken ? this.#storable : (this.#batches.at(-1) as Batch).updates;
    while (this.#entries[0]?.changes.length === 0) merge(to, (this.#entries.shift() as Entry).updates);
  }

  /** Makes the next batch. The outbox must not be empty. */
  take(): FeedChange[] {
    const entries: Entry[] = [];
    let [count, bytes] = [0, 0];
    for (const entry of this.#entries) {
      if (count >= this.#batchChanges || bytes >= BATCH_BYTES) break;
      if (count > 0 && count + entry.changes.length > this.changesMax) break;
      entries.push(entry);
      count += entry.changes.length;
      bytes += entry.bytes ?? 0;
    }
    this.#entries.splice(0, entries.length);
    this.#changeCount -= count;
    this.#byteCount -= bytes;
    const updates = new Map<Path, Update>();
    for (const entry of entries) merge(updates, entry.updates);
    const marks = entries.flatMap((entry) => (entry.changes.length > 0 ? entry.updates : [])).filter(isMark);
    const sinceMs = Math.min(...entries.map((entry) => entry.sinceMs));
    this.#batches.push({ sequence: ++this.taken, updates, marks, sinceMs });
    this.#passQuiet();
    return entries.flatMap(({ changes }) => changes);
  }

  acknowledge(sequence: number): void {
    for (const batch of this.#batches)
      if (batch.sequence > this.acknowledged && batch.sequence <= sequence)
        merge(this.#storable, batch.updates.values());
    this.acknowledged = Math.max(this.acknowledged, sequence);
  }

  takeStorable(): Iterable<Update> {
    const storable = this.#storable;
    this.#storable = new Map();
    return storable.values();
  }

  /** A quorum has stored the acknowledgement of this batch. */
  stored(sequence: number): void {
    this.#stored = Math.max(this.#stored, sequence);
    this.#batches = this.#batches.filter((batch) => batch.sequence > sequence);
  }

  /** The last batch that a quorum has stored, and the latest mark of each space in the batches after it. */
  unstored(): { readonly base: number; readonly marks: readonly Update[] } {
    const marks = new Map<Path, Update>();
    for (const batch of this.#batches) merge(marks, batch.marks);
    return { base: this.#stored, marks: [...marks.values()] };
  }

  /** What is read or delivered, and not acknowledged. */
  waiting(): { readonly sinceMs: number; readonly spaces: readonly Update['space'][] }[] {
    const batches = this.#batches.filter(({ sequence }) => sequence > this.acknowledged);
    const entries = this.#entries.filter(({ changes }) => changes.length > 0);
    return [...batches, ...entries.map(({ sinceMs, updates }) => ({ sinceMs, marks: updates.filter(isMark) }))].map(
      ({ sinceMs, marks }) => ({ sinceMs, spaces: marks.map(({ space }) => space) }),
    );
  }
}

const isMark = ({ space }: Update): boolean => space !== undefined;

function merge(to: Map<Path, Update>, updates: Iterable<Update>): void {
  for (const update of updates) to.set(update.path, update);
}
