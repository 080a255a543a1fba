/** The leader's timers for leases, claims and delays. They exist only in its memory. See expiries.ts. */
import type { AgreedRow, RowId } from '../protocol/agreement.ts';
import { timeoutOf } from './table-operations.ts';
import { keyOf } from './table-rows.ts';

export interface Timer {
  readonly row: AgreedRow;
  readonly dueMs: number;
  /** For a delay that an earlier leader began: its latest end. Otherwise null. */
  readonly limitMs: number | null;
  /** Its position in the heap. */
  index: number;
}

export class Timers {
  readonly #byRow = new Map<string, Timer>();
  /** A binary heap, earliest first. */
  readonly #heap: Timer[] = [];

  get dueMs(): number {
    return this.#heap[0]?.dueMs ?? Infinity;
  }

  all(): readonly Timer[] {
    return this.#heap;
  }

  /** Starts, restarts or stops the timer of a row that has changed. Returns the new timer, if any. */
  set(id: RowId, row: AgreedRow | null, nowMs: number): Timer | null {
    if (id.kind === 'key') return null;
    const before = this.#byRow.get(keyOf(id));
    if (before !== undefined) this.#remove(before);
    const timeoutMs = timeoutOf(row);
    if (row === null || timeoutMs === null) return null;
    // ⚑ agreed-timer
    const dueMs = nowMs + timeoutMs;
    return this.#add(row, dueMs, null);
  }

  setInherited(row: AgreedRow, dueMs: number, limitMs: number): void {
    this.set(row, null, 0);
    this.#add(row, dueMs, limitMs);
  }

  /** Stops the earliest timer if it is due, and returns it. */
  takeDue(nowMs: number): Timer | null {
    const first = this.#heap[0];
    if (first === undefined || first.dueMs > nowMs) return null;
    this.#remove(first);
    return first;
  }

  #add(row: AgreedRow, dueMs: number, limitMs: number | null): Timer {
    const timer = { row, dueMs, limitMs, index: this.#heap.length };
    this.#byRow.set(keyOf(row), timer);
    this.#place(timer, timer.index);
    return timer;
  }

  #remove(timer: Timer): void {
    this.#byRow.delete(keyOf(timer.row));
    const last = this.#heap.pop()!;
    if (last !== timer) this.#place(last, timer.index);
  }

  /** Puts a timer into the free position `start`, or above or below it as the order requires. */
  #place(timer: Timer, start: number): void {
    const heap = this.#heap;
    const dueAt = (index: number): number => heap[index]?.dueMs ?? Infinity;
    let free = start;
    const fillFrom = (index: number): void => {
      (heap[free] = heap[index]!).index = free;
      free = index;
    };
    while (free > 0 && dueAt((free - 1) >> 1) > timer.dueMs) fillFrom((free - 1) >> 1);
    for (;;) {
      const left = 2 * free + 1;
      const child = dueAt(left + 1) < dueAt(left) ? left + 1 : left;
      if (dueAt(child) >= timer.dueMs) break;
      fillFrom(child);
    }
    (heap[free] = timer).index = free;
  }
}
