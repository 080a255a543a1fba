/**
 * Appends frames (log-frames.ts) to the write-ahead log (WAL). A commit costs one append and one sync. The WAL
 * alternates between two files, and each switch is called a *turn*. The numbers here are frames:
 *
 *     file 0   1 2 3 4 5 ·turn·            11 12 13 …      overwritten once 1–5 are checkpointed
 *     file 1             6 7 8 9 10 ·turn·                 written while 1–5 are being checkpointed
 *
 * A file syncs faster if its size is unchanged. The files are therefore overwritten in place, so they stop growing
 * after their first cycle, and they are truncated only after a crash.
 *
 * Invariant: a frame is written only after the previous one is durable, so a power cut can leave only the last frame
 * incomplete. The exception is `relaxed` durability, which syncs only before a checkpoint. In that mode, any frame
 * written since the last sync may be incomplete.
 */
import { randomBytes } from 'node:crypto';
import { HEAD_BYTES, headOf, type CheckpointPosition, type SeriesId } from './log-frames.ts';
import type { LogFiles, Turn } from './log-files.ts';

/** The end position of a WAL that is completely on disk. */
export interface LogEnd {
  readonly series: SeriesId;
  /** The number of the last frame. `turn` is its file, and `at` the offset at which it ends. */
  readonly last: number;
  readonly turn: Turn;
  readonly at: number;
}

const newSeries = (): LogEnd => ({ series: randomBytes(8).toString('latin1'), last: 0, turn: 0, at: 0 });

export class WriteLog {
  readonly series: SeriesId;
  readonly #files: LogFiles;
  readonly #isRelaxed: boolean;
  #turn: Turn;
  /** The offset of the next frame. */
  #at: number;
  #last: number;
  #lastAt = 0;
  /** The last frame is not durable yet. */
  #isInFlight = false;
  #synced: number;

  constructor(files: LogFiles, isRelaxed: boolean, { series, last, turn, at }: LogEnd = newSeries()) {
    this.series = series;
    this.#turn = turn;
    this.#at = at;
    this.#last = last;
    this.#synced = last;
    this.#files = files;
    this.#isRelaxed = isRelaxed;
  }

  /** The number of the last frame. */
  get last(): number {
    return this.#last;
  }

  /** Bytes of frames in the current file. */
  get bytes(): number {
    return this.#at;
  }

  checkpointPosition(has: number, begun: number): CheckpointPosition {
    return { series: this.series, has, begun };
  }

  /**
   * Appends a frame and resolves once it is durable. Returns undefined if there is nothing to wait for. Only one append
   * may be in flight, and none may follow a failed one.
   */
  append(entries: Uint8Array): Promise<void> | undefined {
    const frame = [headOf({ series: this.series, number: ++this.#last, synced: this.#synced }, entries), entries];
    this.#lastAt = this.#at;
    this.#at += HEAD_BYTES + entries.length;
    this.#isInFlight = true;
    const written = this.#files.write(this.#turn, frame, this.#lastAt);
    if (!this.#isRelaxed || written !== undefined) return this.#finish(written);
    this.#isInFlight = false;
    return undefined;
  }

  async #finish(written: Promise<void> | undefined): Promise<void> {
    // Avoid a needless await: it would delay the sync until the end of a turn that may be long.
    if (written !== undefined) await written;
    if (!this.#isRelaxed) {
      await this.#files.sync(this.#turn);
      this.#synced = this.#last;
    }
    this.#isInFlight = false;
  }

  /**
   * Invalidates the frame in flight, if any, because it will never be acknowledged. If the disk still accepts writes,
   * recovery will not find the frame.
   */
  invalidateInFlight(): void {
    if (!this.#isInFlight) return;
    try {
      this.#files.write(this.#turn, [new Uint8Array(HEAD_BYTES)], this.#lastAt)?.catch(() => {});
    } catch {
      // The frame may survive, but it is still recovered completely or not at all.
    }
  }

  /**
   * Switches to the other file, which must be fully checkpointed. ⚑ log-first: resolves with the number of the last
   * frame once the previous file is on disk.
   */
  async turn(): Promise<number> {
    const [turn, last] = [this.#turn, this.#last];
    this.#turn = turn === 0 ? 1 : 0;
    this.#at = 0;
    if (this.#isRelaxed) {
      await this.#files.sync(turn);
      this.#synced = Math.max(this.#synced, last);
    }
    return last;
  }
}
