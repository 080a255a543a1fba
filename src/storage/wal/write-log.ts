/**
 * The log that is written before the tree: a commit costs one append and one sync.
 *
 *     file 0   1 2 3 4 5 ·turn·            11 12 13 …      written over once the tree has 1–5
 *     file 1             6 7 8 9 10 ·turn·                 while these are moved into the tree
 *
 * It is cut only after a crash, and after its first round it does not grow: a file that keeps its size is synced in less time.
 *
 * Always true: one frame is being written, and the next one only once it is durable, so that a power cut can tear the last one alone. (`relaxed`:
 * nothing is synced but before a move, and a power cut may tear any since.)
 */
import { randomBytes } from 'node:crypto';
import { HEAD_BYTES, headOf, type LogNote, type Run } from './log-frames.ts';
import type { LogFiles, Turn } from './log-files.ts';

/** Where a log ends, all of which is on the disk. */
export interface LogEnd {
  readonly run: Run;
  /** The last frame, its file, and where it ends there. */
  readonly last: number;
  readonly turn: Turn;
  readonly at: number;
}

const newRun = (): LogEnd => ({ run: randomBytes(8).toString('latin1'), last: 0, turn: 0, at: 0 });

export class WriteLog {
  readonly run: Run;
  readonly #files: LogFiles;
  readonly #isRelaxed: boolean;
  #turn: Turn;
  /** Where the next frame goes. */
  #at: number;
  #last: number;
  #lastAt = 0;
  /** The last frame is not durable yet. */
  #isUnderWay = false;
  #synced: number;

  constructor(files: LogFiles, isRelaxed: boolean, { run, last, turn, at }: LogEnd = newRun()) {
    this.run = run;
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

  /** Bytes of frames in the file that is written. */
  get bytes(): number {
    return this.#at;
  }

  note(has: number, begun: number): LogNote {
    return { run: this.run, has, begun };
  }

  /** Resolves once it is durable; undefined: it is. None other may be under way. After one that has failed, nothing more is to be written. */
  append(entries: Uint8Array): Promise<void> | undefined {
    const frame = [headOf({ run: this.run, number: ++this.#last, synced: this.#synced }, entries), entries];
    this.#lastAt = this.#at;
    this.#at += HEAD_BYTES + entries.length;
    this.#isUnderWay = true;
    const written = this.#files.write(this.#turn, frame, this.#lastAt);
    if (!this.#isRelaxed || written !== undefined) return this.#finish(written);
    this.#isUnderWay = false;
    return undefined;
  }

  async #finish(written: Promise<void> | undefined): Promise<void> {
    // Not even a moment later: the disk would wait for the end of a turn that may be long.
    if (written !== undefined) await written;
    if (!this.#isRelaxed) {
      await this.#files.sync(this.#turn);
      this.#synced = this.#last;
    }
    this.#isUnderWay = false;
  }

  /** The frame that is under way, if one is, will be promised to nobody: as far as the disk still listens, it is not there at the next start. */
  forgetUnderWay(): void {
    if (!this.#isUnderWay) return;
    try {
      this.#files.write(this.#turn, [new Uint8Array(HEAD_BYTES)], this.#lastAt)?.catch(() => {});
    } catch {
      // Whether it is there or not, it is whole.
    }
  }

  /**
   * The next frame goes to the other file, of which the tree has everything. ⚑ log-first: resolves once this one is on the disk, with the number of its last
   * frame.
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
