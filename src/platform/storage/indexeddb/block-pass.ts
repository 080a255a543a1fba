/**
 * The compaction pass of a large store. In the background, it folds the changes into the blocks in key order
 * (loaded-store.ts), and replaces the stored segments that have changed. When it has passed the last key, the frames before
 * its start are obsolete. The first pass converts a store that has only a log.
 *
 * This is a fuzzy checkpoint: segments are as of different commits. Replaying a change that a segment already has does no
 * harm, so a pass may stop anywhere. If it cannot write, as over the quota, it pauses and commits go on.
 *
 * Writes go first: the pass works in their pauses (write-pauses.ts). It competes with them only when it is *overdue*, which
 * bounds the log of a store that never pauses.
 *
 * Invariant: the stored segments and the frames still needed give the state of the store at the last durable commit.
 *
 * rolling-log.ts defines *frames* and *marks*, block.ts *blocks*, and segment.ts *segments*.
 */
import { KEYS_END } from '../../../../crdts/engine/key-layout.ts';
import type { Key } from '../../../../crdts/ordered/store.ts';
import { soon } from '../../system/timers.ts';
import type { Database } from './indexeddb-frames.ts';
import type { Durable, LoadedStore } from './loaded-store.ts';
import type { RollingLog } from './rolling-log.ts';
import type { Segment } from './segment.ts';
import type { WritePauses } from './write-pauses.ts';

/** A smaller store loads quickly without blocks, and its reads need not decompress them. */
const STORE_BYTES_MIN = 2 ** 20;
/** A pass starts after this many bytes of changes, plus a share of the segments' size. More makes a reload slower. */
const BACKLOG = { bytes: 256 * 1024, share: 1 / 32 } as const;
/** The pause that a pass waits for. It shrinks as the backlog grows, so that a pass also fits between steady writes. */
const PAUSE_MS = { min: 20, max: 250 } as const;
/**
 * A pass is overdue once the backlog exceeds `bytesMin`, plus the segments' size, plus a multiple of the data's growth. So a
 * bulk insert ends first, unless it exceeds `bytesMax` or a share of the free quota. The blocks need room beside the log.
 */
const OVERDUE = { bytesMin: 2 ** 20, growthRatio: 2, bytesMax: 64 * 2 ** 20, quotaShare: 1 / 4 } as const;
/** The work per transaction, which a commit may have to wait for. It grows with the commits, so that an overdue pass keeps up. */
const STEP = { bytesMin: 512 * 1024, bytesMax: 16 * 2 ** 20, ratio: 4 } as const;
/** A pass that could not proceed is tried again after this many bytes of changes, or at the next run's first commit. */
const RETRY_BYTES = 64 * 1024;

export interface PassParts {
  readonly database: Pick<Database, 'freeBytes' | 'replaceSegments'>;
  readonly memory: LoadedStore;
  readonly log: RollingLog;
  readonly pauses: WritePauses;
  readonly durable: () => Durable;
  /** As of the last durable frame. A pass that starts now makes no later frame obsolete. */
  readonly durableSizes: () => LogSizes;
  /** Returns true once the storage has failed or is closing. */
  readonly isOver: () => boolean;
  /**
   * Stores the state of the log in a frame without changes. Do not call it while `log.needsFrame`: changed marks must wait
   * for the commit that they describe.
   */
  readonly appendFrame: () => Promise<void>;
}

export type LogSizes = Pick<RollingLog, 'changedBytes' | 'storeBytes'>;

export class BlockPass {
  readonly #parts: PassParts;
  #stored: readonly Segment[];
  #storedBytes: number;
  /** The current pass, if any: the first frame that it may miss, the log at its start, and the next key to fold. */
  #pass: { readonly since: number; readonly start: LogSizes; next: Key } | undefined;
  /** The log at the start of the last pass that has ended. */
  #folded: LogSizes = { changedBytes: 0, storeBytes: 0 };
  /** The log's `changedBytes` at the last step or wait, and for the next retry. */
  #steppedAt: number;
  #retryAt = 0;
  #freeBytes = Infinity;
  #isUrgent = false;
  #running: Promise<void> | undefined;

  constructor(parts: PassParts) {
    this.#parts = parts;
    this.#stored = parts.memory.segments;
    this.#storedBytes = sizeOf(this.#stored);
    this.#steppedAt = parts.log.changedBytes;
  }

  /**
   * Starts a pass if one is due. An urgent one waits for no pause. Returns a promise for the end of the work, if this call
   * has started it or is urgent.
   */
  run(isUrgent: boolean): Promise<void> | undefined {
    if (this.#running === undefined) {
      this.#isUrgent = isUrgent;
      return this.#isDue ? (this.#running = this.#run()) : undefined;
    }
    this.#isUrgent ||= isUrgent;
    if (!this.#mayWait) this.#parts.pauses.interrupt();
    return isUrgent ? this.#running : undefined;
  }

  get #isDue(): boolean {
    const { log, isOver } = this.#parts;
    if (isOver() || log.changedBytes < this.#retryAt) return false;
    if (this.#pass !== undefined) return true;
    if (!log.usesBlocks) return log.storeBytes >= STORE_BYTES_MIN && !log.needsFrame;
    return this.#backlogBytes > this.#dueBytes;
  }

  get #backlogBytes(): number {
    return this.#parts.durableSizes().changedBytes - this.#folded.changedBytes;
  }

  get #dueBytes(): number {
    return BACKLOG.bytes + BACKLOG.share * this.#storedBytes;
  }

  get #mayWait(): boolean {
    const { durableSizes, isOver } = this.#parts;
    const growth = Math.max(0, durableSizes().storeBytes - this.#folded.storeBytes);
    const overdueBytes = Math.min(
      OVERDUE.bytesMin + this.#storedBytes + OVERDUE.growthRatio * growth,
      OVERDUE.bytesMax,
      OVERDUE.quotaShare * this.#freeBytes,
    );
    return !this.#isUrgent && !isOver() && this.#backlogBytes < overdueBytes;
  }

  /** Resolves in a later task, once the pass may do its next piece of work. Returns false if the storage is over. */
  async #yieldToWrites(): Promise<boolean> {
    const { log, pauses, isOver } = this.#parts;
    await new Promise<void>(soon);
    while (!pauses.isPaused && this.#mayWait) {
      await pauses.watch(Math.max(PAUSE_MS.min, PAUSE_MS.max * Math.min(1, this.#dueBytes / this.#backlogBytes)));
      this.#steppedAt = log.changedBytes;
    }
    return !isOver();
  }

  async #run(): Promise<void> {
    const { database, log } = this.#parts;
    do {
      if (this.#pass === undefined) this.#freeBytes = await database.freeBytes();
      if (!(await this.#yieldToWrites())) break;
      const hasAdvanced = await (log.usesBlocks ? this.#step() : this.#convert());
      if (!hasAdvanced) this.#retryAt = log.changedBytes + RETRY_BYTES;
    } while (this.#isDue);
    this.#running = undefined;
  }

  async #convert(): Promise<boolean> {
    const { database, log, appendFrame, isOver } = this.#parts;
    // The log stays until the first pass ends. A pass that fills the quota would leave no room for commits.
    if ((await database.freeBytes()) < log.storeBytes || isOver()) return false;
    // The pass is due again after the next commit.
    if (log.needsFrame) return true;
    log.useBlocks();
    // Older code must be locked out before the first segment. Its compaction drops deletes that the segments need.
    await appendFrame();
    return true;
  }

  /** Folds some changes, and stores the result in one transaction. */
  async #step(): Promise<boolean> {
    const { memory, log, durable, durableSizes, isOver, appendFrame } = this.#parts;
    // A transaction that reported a failure may have been committed. Only the very same one is safe in both cases.
    if (!(await this.#store())) return false;
    const pass = (this.#pass ??= { since: durable().frame + 1, start: durableSizes(), next: '' });
    let leftBytes = Math.min(STEP.bytesMin + STEP.ratio * (log.changedBytes - this.#steppedAt), STEP.bytesMax);
    this.#steppedAt = log.changedBytes;
    while (leftBytes > 0 && pass.next !== KEYS_END) {
      const { next, workBytes } = memory.fold(pass.next, durable());
      pass.next = next;
      leftBytes -= workBytes;
      if (!(await this.#yieldToWrites())) return false;
    }
    if (!(await this.#store()) || isOver()) return false;
    if (pass.next !== KEYS_END) return true;
    this.#pass = undefined;
    this.#folded = pass.start;
    log.foldedBefore(pass.since);
    // The next frame deletes the obsolete ones.
    if (!log.needsFrame) void appendFrame();
    return true;
  }

  async #store(): Promise<boolean> {
    const { database, memory, durable } = this.#parts;
    const { segments } = memory;
    const [added, removed] = [without(segments, this.#stored), without(this.#stored, segments)];
    const isStored = added.length === 0 || (await succeeds(database.replaceSegments(removed, added, durable().frame)));
    if (isStored) [this.#stored, this.#storedBytes] = [segments, sizeOf(segments)];
    return isStored;
  }
}

/** The log still has all changes. If the failure lasts, the next commit meets it too, and reports it. */
const succeeds = (work: Promise<void>): Promise<boolean> =>
  work.then(
    () => true,
    () => false,
  );

const sizeOf = (segments: readonly Segment[]): number => segments.reduce((sum, { bytes }) => sum + bytes.length, 0);

function without(all: readonly Segment[], others: readonly Segment[]): Segment[] {
  const excluded = new Set(others);
  return all.filter((segment) => !excluded.has(segment));
}
