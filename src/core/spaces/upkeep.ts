/**
 * A member's background work on its copies of named spaces. A loaded copy does its own work (space-upkeep.ts), so this
 * file loads the copies that nobody uses. It has three tasks, and limits the rate of each, whatever the number of
 * spaces:
 *
 * - It loads the copies that have tombstones, expiries, files to sweep or unfinished removals.
 * - It runs the *scrub*, which checks the records of one copy after another for corruption.
 * - It deletes the storage keys of erased copies.
 *
 * A *row* is a space's entry in the directory (directory.ts), and is a stored format (rows.ts). Its `workMs` is the
 * time at which the copy has work, and its `dueMs` is the time at which this file next looks at the row. Both are
 * wall-clock times, because they outlast the process. The steps of this class are timed by the monotonic clock.
 */
import { backoffMs } from '../cluster/backoff.ts';
import type { Copies, CopiesParts } from './copies.ts';
import type { Copy } from './copy.ts';

/** The most due rows that one step handles. Each may load a copy. */
const DUE_MAX = 50;
/** The longest backoff for work that a load does not finish, such as a tombstone that another holder lacks. */
const DUE_MS_MAX = 24 * 3_600_000;

export interface UpkeepParts extends CopiesParts {
  readonly copies: Copies;
}

export class Upkeep {
  readonly #parts: UpkeepParts;
  /** The monotonic time of the next step. A step handles the due rows, and then scrubs one page of records. */
  #stepMs: number;
  /** The batch that has the latest deletes of erased copies' keys. No more keys are deleted until it is durable. */
  #erasedBatch = 0;
  /** The copy that the scrub is checking. A hold keeps it loaded until the scrub has finished with it. */
  #scrubbed: Copy | null = null;
  /**
   * The scrub continues in `#slot`, with the first space whose name follows `#after`. It starts at a random slot, so
   * that short process runs do not all check the same spaces.
   */
  #slot: number;
  #after = '';

  constructor(parts: UpkeepParts) {
    const { now, limits, options, slotCount } = parts.context;
    this.#parts = parts;
    this.#stepMs = now.monoMs + limits.dueMs;
    this.#slot = Math.floor(options.random() * slotCount);
  }

  advance(): void {
    const { context, directory } = this.#parts;
    if (directory.isErasing && context.isDurable(this.#erasedBatch)) {
      directory.eraseSome();
      this.#erasedBatch = context.batch;
    }
    if (context.now.monoMs < this.#stepMs) return;
    this.#stepMs = context.now.monoMs + context.limits.scrubMs;
    for (let count = 0; count < DUE_MAX && this.#loadDue(); count++);
    this.#scrub();
  }

  nextMs(): number {
    return this.#stepMs;
  }

  /**
   * Reschedules the row that is due first, and loads its copy if the time of its work has come. Returns false if no row
   * is due.
   */
  #loadDue(): boolean {
    const { context, copies, directory } = this.#parts;
    const { wallMs } = context.now;
    const due = directory.firstDue();
    const before = due === undefined || due.dueMs > wallMs ? undefined : directory.get(due.name);
    if (before === undefined) return false;
    const workMs = before.workMs ?? 0;
    const retryMs = Math.ceil(wallMs + backoffMs(before.tryCount, context.limits.dueMs, DUE_MS_MAX));
    // A row can be due before its work, because `Copy` never postpones `dueMs` when it commits. Such a row only waits
    // for `workMs`. Otherwise the retry is scheduled now, since the load may fail or leave work undone.
    const row =
      workMs > wallMs ? { ...before, dueMs: workMs } : { ...before, dueMs: retryMs, tryCount: before.tryCount + 1 };
    directory.put(row, before);
    const copy = workMs > wallMs ? copies.get(row.name) : copies.tryLoad(row.name, 'due');
    // A loaded copy passes its cached row to `directory.put` as the current one, so the cache must not be stale.
    if (copy) copy.row = row;
    // The work may depend on the other holders: a tombstone is dropped only when all of them have it.
    if (workMs <= wallMs) copy?.keepConnected();
    return true;
  }

  #scrub(): void {
    const copy = this.#scrubbed ?? this.#nextToScrub();
    if (copy === null) return;
    const isDone = copy.isEnded || copy.running.scrub();
    if (isDone) this.#parts.copies.releaseHold(copy);
    this.#scrubbed = isDone ? null : copy;
  }

  #nextToScrub(): Copy | null {
    const { context, copies, directory } = this.#parts;
    for (let count = 0; count <= context.slotCount; count++) {
      const [row] = directory.counts[this.#slot] === 0 ? [] : directory.page(this.#slot, this.#after, 1);
      this.#after = row?.name ?? '';
      if (row === undefined) this.#slot = (this.#slot + 1) % context.slotCount;
      else {
        const wasLoaded = copies.get(row.name) !== undefined;
        const copy = row.isDeleted ? null : copies.hold(row.name, 'scrub');
        // A copy that was loaded only for the scrub counts as idle, so it is unloaded as soon as it is checked, unless
        // something else uses it meanwhile.
        if (copy !== null && !wasLoaded) copy.lastUsedMs = Number.NEGATIVE_INFINITY;
        return copy;
      }
    }
    return null;
  }
}
