/**
 * Frees the contents that no key describes: deleted and replaced files, and abandoned uploads. use.ts decides that for each blob.
 *
 * The replica that received an upload (its *owner*) frees it. The owner wrote the description, so if that is gone here, it
 * was deleted or replaced. Any other replica might just not have received it yet. If the owner is gone, another one takes
 * over, but only after it has heard from all members (home.ts).
 */
import type { Engine } from '../../../crdts/engine/engine.ts';
import { endOfPrefix, type Path } from '../../../crdts/encoding/path.ts';
import type { Pace } from '../../core/protocol/terms.ts';
import { idle, type Timer } from '../../platform/system/timers.ts';
import type { Logger } from '../node/logger.ts';
import type { FileContents } from './contents.ts';
import type { FileHome } from './home.ts';
import { HEADERS, ownerOf } from './records.ts';
import { FileUse, type Use } from './use.ts';

/** Blobs checked per sweep. With one sweep every 5 s, a pass over 100,000 files takes 17 minutes. */
export const BLOBS_A_SWEEP = 500;
/** The interval between sweeps, in units of `Pace.sweepMs`. */
const SWEEP_INTERVALS = 5;
export const TIMER_MS_MAX = 2 ** 31 - 1;

const NEVER = Number.POSITIVE_INFINITY;

export class FileSweeper {
  readonly use: FileUse;
  readonly intervalMs: number;
  /** How long unused contents stay, for downloads in progress and for replicas that have not seen the delete yet. */
  readonly graceMs: number;
  readonly #home: FileHome;
  readonly #engine: Engine;
  readonly #contents: FileContents;
  readonly #logger: Logger;
  #next: Path = HEADERS;
  /** The result of the running pass so far. */
  #dueMs = NEVER;

  constructor(home: FileHome, contents: FileContents, pace: Partial<Pace>, logger: Logger) {
    const { sweepMs = 1_000, expiryGraceMs = 60_000 } = pace;
    this.#home = home;
    this.#engine = home.node.subject().engine;
    this.#contents = contents;
    this.#logger = logger;
    this.intervalMs = Math.min(SWEEP_INTERVALS * sweepMs, TIMER_MS_MAX);
    this.graceMs = expiryGraceMs;
    this.use = new FileUse(home, expiryGraceMs);
  }

  /** Sweeps at intervals, until the node closes or the returned function is called. */
  repeat(): () => void {
    let timer: Timer;
    const run = async (graceMs: number): Promise<void> => {
      await this.sweep(graceMs);
      if (this.#home.node.state === 'open') timer = idle(setTimeout(() => void run(this.graceMs), this.intervalMs));
    };
    // The first sweep grants no grace period. Otherwise a short-lived process would never free anything.
    timer = idle(setTimeout(() => void run(0), 0));
    return () => clearTimeout(timer);
  }

  /**
   * Checks the next blobs. Returns undefined until a pass over all of them has ended. Then returns the wall-clock time at
   * which another pass is needed if no record changes: 0 if something waits for other members, or Infinity. Never rejects.
   */
  async sweep(graceMs = this.graceMs): Promise<number | undefined> {
    try {
      await this.#sweep(graceMs);
    } catch (error) {
      // The node reports its own failures, and repairs corrupt records. The next pass tries again.
      this.#logger.debug({ reason: String(error) }, 'cannot free file contents');
      this.#dueMs = 0;
    }
    if (this.#next !== HEADERS) return undefined;
    const dueMs = this.#dueMs;
    this.#dueMs = NEVER;
    return dueMs;
  }

  async #sweep(graceMs: number): Promise<void> {
    const mayDecide = this.#home.mayDecide();
    const toConfirm: Path[] = [];
    let checkedCount = 0;
    const from = this.#next;
    this.#next = HEADERS;
    for (const [blob, { entries }] of this.#engine.records(from, endOfPrefix(HEADERS))) {
      this.#next = `${blob}\0`;
      const use = this.use.of(blob, entries);
      const isSure = ownerOf(blob) === this.#home.owner() && (use.type !== 'unused' || use.isSettled);
      const dueMs = this.#dueMsOf(blob, use, () => isSure || mayDecide(blob), graceMs);
      if (dueMs !== 'now') this.#dueMs = Math.min(this.#dueMs, dueMs);
      else if (isSure) await this.#free(blob);
      else toConfirm.push(blob);
      if (++checkedCount === BLOBS_A_SWEEP) break;
    }
    if (checkedCount < BLOBS_A_SWEEP) this.#next = HEADERS;
    if (toConfirm.length === 0) return;
    const confirmed = await this.#home.confirmUnused(toConfirm);
    if (confirmed.length < toConfirm.length) this.#dueMs = 0;
    for (const blob of confirmed) if (this.use.of(blob).type === 'unused') await this.#free(blob);
  }

  /** When to free the blob, or to look at it again. */
  #dueMsOf(blob: Path, use: Use, mayDecide: () => boolean, graceMs: number): number | 'now' {
    const { limits } = this.#home;
    if (use.type === 'unused' && mayDecide()) {
      const leftMs = use.state === 'committed' && graceMs > 0 ? limits.graces.leftMs(blob, graceMs) : 0;
      return leftMs <= 0 ? 'now' : Math.ceil(Date.now() + leftMs);
    }
    limits.graces.end(blob);
    if (use.type === 'absent' || use.type === 'described') return NEVER;
    if (use.type === 'reserved') return Math.ceil(use.untilMs);
    return 0;
  }

  #free(blob: Path): Promise<void> {
    this.#home.limits.graces.end(blob);
    return this.#contents.remove(blob);
  }
}
