/**
 * The compaction pass of a large store. In the background, it folds the changes into the blocks in key order
 * (loaded-store.ts), and replaces the stored segments that have changed. When it has passed the last key, the frames before
 * its start are obsolete. The first pass converts a store that has only a log.
 *
 * This is a fuzzy checkpoint: segments are as of different commits. Replaying a change that a segment already has does no
 * harm, so a pass may stop anywhere. If it cannot write, as over the quota, it pauses and commits go on.
 *
 * Invariant: the stored segments and the frames still needed give the state of the store at the last durable commit.
 */
import { KEYS_END } from '../../../../crdts/key-layout.ts';
import type { Key } from '../../../../crdts/store.ts';
import { soon } from '../../system/timers.ts';
import type { Database } from './indexeddb-frames.ts';
import type { Durable, LoadedStore } from './loaded-store.ts';
import type { RollingLog } from './rolling-log.ts';
import type { Segment } from './segment.ts';

/** A smaller store loads quickly without blocks, so it stays readable for earlier releases. */
const STORE_BYTES_MIN = 2 ** 20;
/** A pass starts after this many bytes of changes, plus a share of the segments' size. More makes a reload slower. */
const BACKLOG = { bytes: 256 * 1024, share: 1 / 32 } as const;
/** The work per transaction, which a commit may have to wait for. It grows with the commits, so that the pass keeps up. */
const STEP = { bytesMin: 512 * 1024, bytesMax: 16 * 2 ** 20, ratio: 4 } as const;
/** A pass that could not proceed is tried again after this many bytes of changes, or at the next run's first commit. */
const RETRY_BYTES = 64 * 1024;

export interface PassParts {
  readonly database: Pick<Database, 'freeBytes' | 'allowSegments' | 'replaceSegments'>;
  readonly memory: LoadedStore;
  readonly log: RollingLog;
  readonly durable: () => Durable;
  /** See `IndexedDbOptions`. */
  readonly mayConvert: () => Promise<boolean>;
  /** Returns true once the storage has failed or is closing. */
  readonly isOver: () => boolean;
  /** Called when frames have become obsolete. The next frame deletes them. */
  readonly ended: () => void;
}

export class BlockPass {
  readonly #parts: PassParts;
  #stored: readonly Segment[];
  /** The current pass, if any: the first frame that it may miss, and the next key to fold. */
  #pass: { readonly since: number; next: Key } | undefined;
  /** The log's `changedBytes` at the start of the last pass, at the last step, and for the next retry. */
  #startedAt = 0;
  #steppedAt: number;
  #retryAt = 0;
  #running: Promise<void> | undefined;

  constructor(parts: PassParts) {
    this.#parts = parts;
    this.#stored = parts.memory.segments;
    this.#steppedAt = parts.log.changedBytes;
  }

  /** Starts a pass if one is due. Returns undefined if none runs, or else a promise for the end of the work. */
  run(): Promise<void> | undefined {
    if (this.#running === undefined && this.#isDue) this.#running = this.#run();
    return this.#running;
  }

  get #isDue(): boolean {
    const { log, isOver } = this.#parts;
    if (isOver() || log.changedBytes < this.#retryAt) return false;
    if (this.#pass !== undefined) return true;
    if (!log.usesBlocks) return log.storeBytes >= STORE_BYTES_MIN;
    const excess = log.changedBytes - this.#startedAt - BACKLOG.bytes;
    return excess > 0 && excess > BACKLOG.share * this.#stored.reduce((sum, { bytes }) => sum + bytes.length, 0);
  }

  async #run(): Promise<void> {
    const { log } = this.#parts;
    do {
      const hasAdvanced = await (log.usesBlocks ? this.#step() : this.#convert());
      if (!hasAdvanced) this.#retryAt = log.changedBytes + RETRY_BYTES;
    } while (this.#isDue);
    this.#running = undefined;
  }

  async #convert(): Promise<boolean> {
    const { database, log, mayConvert, isOver } = this.#parts;
    // The log stays until the first pass ends. A pass that fills the quota would leave no room for commits.
    if ((await database.freeBytes()) < log.storeBytes) return false;
    if (!(await mayConvert()) || isOver() || !(await succeeds(database.allowSegments()))) return false;
    log.useBlocks();
    return true;
  }

  /** Folds some changes, and stores the result in one transaction. */
  async #step(): Promise<boolean> {
    const { memory, log, durable, isOver, ended } = this.#parts;
    // A transaction that reported a failure may have been committed. Only the very same one is safe in both cases.
    if (!(await this.#store())) return false;
    if (this.#pass === undefined) this.#startedAt = log.changedBytes;
    const pass = (this.#pass ??= { since: durable().frame + 1, next: '' });
    let leftBytes = Math.min(STEP.bytesMin + STEP.ratio * (log.changedBytes - this.#steppedAt), STEP.bytesMax);
    this.#steppedAt = log.changedBytes;
    while (leftBytes > 0 && pass.next !== KEYS_END) {
      await new Promise<void>(soon);
      if (isOver()) return false;
      const { next, workBytes } = memory.fold(pass.next, durable());
      pass.next = next;
      leftBytes -= workBytes;
    }
    if (!(await this.#store()) || isOver()) return false;
    if (pass.next !== KEYS_END) return true;
    this.#pass = undefined;
    log.foldedBefore(pass.since);
    ended();
    return true;
  }

  async #store(): Promise<boolean> {
    const { database, memory, durable } = this.#parts;
    const { segments } = memory;
    const [added, removed] = [without(segments, this.#stored), without(this.#stored, segments)];
    const isStored = added.length === 0 || (await succeeds(database.replaceSegments(removed, added, durable().frame)));
    if (isStored) this.#stored = segments;
    return isStored;
  }
}

/** The log still has all changes. If the failure lasts, the next commit meets it too, and reports it. */
const succeeds = (work: Promise<void>): Promise<boolean> =>
  work.then(
    () => true,
    () => false,
  );

function without(all: readonly Segment[], others: readonly Segment[]): Segment[] {
  const excluded = new Set(others);
  return all.filter((segment) => !excluded.has(segment));
}
