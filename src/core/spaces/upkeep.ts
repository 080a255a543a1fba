/**
 * Background work for spaces that nobody uses: loading those with tombstones, expiries or unfinished removals, the
 * scrub, and deleting the keys of erased copies. All of it is rate-limited, whatever the number of spaces.
 */
import { backoffMs } from '../cluster/backoff.ts';
import type { Copies, CopiesParts } from './copies.ts';
import type { Copy } from './copy.ts';

/** Spaces loaded for their work per step. */
const DUE_MAX = 50;
/** Work that a load does not finish, such as a tombstone that a holder lacks, is retried at least once a day. */
const DUE_MS_MAX = 24 * 3_600_000;

export interface UpkeepParts extends CopiesParts {
  readonly copies: Copies;
}

export class Upkeep {
  readonly #parts: UpkeepParts;
  #stepMs: number;
  /** The batch of the last slice of erased keys. The next slice waits for it. */
  #erasedBatch = 0;
  #scrubbed: Copy | null = null;
  /** Where the scrub continues. It starts at a random slot, so that short runs do not all check the same spaces. */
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

  /** Returns false if nothing is due. */
  #loadDue(): boolean {
    const { context, copies, directory } = this.#parts;
    const { wallMs } = context.now;
    const due = directory.firstDue();
    const before = due === undefined || due.dueMs > wallMs ? undefined : directory.get(due.name);
    if (before === undefined) return false;
    const workMs = before.workMs ?? 0;
    const retryMs = Math.ceil(wallMs + backoffMs(before.tryCount, context.limits.dueMs, DUE_MS_MAX));
    const row =
      workMs > wallMs ? { ...before, dueMs: workMs } : { ...before, dueMs: retryMs, tryCount: before.tryCount + 1 };
    directory.put(row, before);
    const copy = workMs > wallMs ? copies.get(row.name) : copies.tryLoad(row.name, 'due');
    if (copy) copy.row = row;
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
        // Unless something else uses it meanwhile, it is unloaded as soon as it is checked.
        if (copy !== null && !wasLoaded) copy.lastUsedMs = Number.NEGATIVE_INFINITY;
        return copy;
      }
    }
    return null;
  }
}
