/** What simulated members and leaves have in common: a process that can end, its clocks, and commits to its disk. */
import type { Now } from '../../core/protocol/terms.ts';
import type { Timeline } from '../kit/timeline.ts';
import type { Random } from '../kit/random.ts';
import { Disk } from './disk.ts';

const WALL_START_MS = Date.UTC(2030, 0, 1);

export class Machine {
  readonly name: string;
  readonly random: Random;
  disk = new Disk();
  /** The longest time that a commit takes. */
  commitMs = 2;
  /** While it is true, no commit completes. */
  isDiskHeld = false;
  /** Only forced commits are fsynced. */
  isRelaxed = false;
  /** Called when a commit has removed a copy or changed a holder list. */
  onMoved: () => void = () => {};
  readonly #timeline: Timeline;
  #run = 0;
  /** Per commit in flight: whether it is forced, and who waits for it. */
  #commits: { readonly isForced: boolean; readonly waiting: (() => void)[] }[] = [];

  constructor(name: string, timeline: Timeline, random: Random) {
    this.name = name;
    this.#timeline = timeline;
    this.random = random;
  }

  now(): Now {
    return { monoMs: this.#timeline.nowMs, wallMs: WALL_START_MS + Math.floor(this.#timeline.nowMs) };
  }

  /** Runs `action` later, unless the process has ended by then. */
  after(ms: number, action: () => void): void {
    const run = this.#run;
    this.#timeline.after(ms, () => {
      if (run === this.#run) action();
    });
  }

  /** Returns a function that sets the time of the next call of `action`. The call may come early. */
  timer(action: () => void): (monoMs: number) => void {
    let dueMs = Number.POSITIVE_INFINITY;
    return (monoMs) => {
      if (monoMs >= dueMs) return;
      dueMs = monoMs;
      this.after(Math.max(0, monoMs - this.#timeline.nowMs) + 0.01, () => {
        if (dueMs !== monoMs) return;
        dueMs = Number.POSITIVE_INFINITY;
        action();
      });
    };
  }

  commit(isForced: boolean, waiting: (() => void)[]): void {
    this.disk.commit();
    if (this.#commits.push({ isForced, waiting }) === 1) this.#write();
  }

  /** Runs `action` once no earlier commit is in flight. */
  afterCommits(action: () => void): void {
    const last = this.#commits.at(-1);
    if (last === undefined) this.after(0, action);
    else last.waiting.push(action);
  }

  #write(): void {
    this.after(this.commitMs * (0.1 + 0.9 * this.random.next()), () => {
      if (this.isDiskHeld) return this.#write();
      const commits = this.#commits.splice(0, this.random.between(1, this.#commits.length));
      if (this.#commits.length > 0) this.#write();
      const moves = commits.filter(({ isForced }) => this.disk.acknowledge(isForced || !this.isRelaxed));
      if (moves.length > 0) this.onMoved();
      for (const { waiting } of commits) for (const action of waiting) action();
    });
  }

  /** Ends the process. */
  halt(): void {
    this.#run++;
    this.#commits = [];
    this.isDiskHeld = false;
  }
}
