/**
 * Virtual time for real stores. Every timer, disk commit and message is a task. Tasks run one at a time, in the order of
 * their times, and all promise callbacks run between two tasks. A run therefore depends only on its seed.
 *
 * Each task belongs to a simulated process. `AsyncLocalStorage` follows the process across `await`, so that globals.ts
 * can give it its own timers and randomness, and a crash can end all its work.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { SimulationFailure } from '../kit/failure.ts';
import type { Random } from '../kit/random.ts';

/** The wall clock time at which every run begins: 1 January 2030. */
const START_MS = Date.UTC(2030, 0, 1);
/** This many tasks at one instant mean that something loops without waiting. */
const INSTANT_TASKS_MAX = 100_000;

/** Taken now, because a run or a test framework's fake timers replace the global. */
const realImmediate = setImmediate;
const running = new AsyncLocalStorage<Process | undefined>();

/** Returns undefined for code that is not part of a simulation. */
export const currentProcess = (): Process | undefined => running.getStore();

/** Runs `work` with the real globals. */
export const outside = <Result>(work: () => Result): Result => running.run(undefined, work);

const endless = (): Error => new SimulationFailure('Stuck', 'A task repeats without any delay.');

/** Has the methods of Node's timers. */
export class Task {
  atMs = 0;
  delayMs = 0;
  isCancelled = false;
  readonly process: Process;
  readonly callback: () => unknown;
  /** Real work that the scheduler waits for, with virtual time stopped, before it calls `callback`. */
  awaited: Promise<unknown> | undefined;

  constructor(process: Process, callback: () => unknown) {
    this.process = process;
    this.callback = callback;
  }

  refresh(): this {
    this.process.scheduler.remove(this);
    this.process.scheduler.add(this, this.delayMs);
    return this;
  }

  cancel(): void {
    this.isCancelled = true;
    this.process.scheduler.remove(this);
  }

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }
}

export class Process {
  readonly scheduler: Scheduler;
  readonly random: Random;
  /** Once set, none of its tasks runs. */
  isDead = false;
  /** For a tab: the browser's APIs, by name. */
  globals: Readonly<Record<string, unknown>> | undefined;

  constructor(scheduler: Scheduler, random: Random) {
    this.scheduler = scheduler;
    this.random = random;
  }

  run<Result>(work: () => Result): Result {
    return running.run(this, work);
  }

  after(delayMs: number, callback: () => unknown): Task {
    return this.scheduler.add(new Task(this, callback), delayMs);
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.after(ms, resolve));
  }

  /** Settles like `real`, at the current virtual time, however long it really takes. */
  adopt<Result>(real: Promise<Result>): Promise<Result> {
    return new Promise((resolve) => {
      this.after(0, () => resolve(real)).awaited = real.catch(() => {});
    });
  }
}

export class Scheduler {
  nowMs = 0;
  /** How far the wall clock has been set ahead. No timer notices that. */
  skippedMs = 0;
  /** Set by a caller of `runDue`, which cannot wait for the real ones. */
  microtasks: (() => void)[] | undefined;
  /** The next task is last. */
  readonly #tasks: Task[] = [];
  #end: { readonly error: unknown } | 'done' | undefined;

  get wallMs(): number {
    return START_MS + this.skippedMs + Math.floor(this.nowMs);
  }

  add(task: Task, delayMs: number): Task {
    if (task.isCancelled) return task;
    task.delayMs = delayMs;
    task.atMs = this.nowMs + delayMs;
    this.#tasks.splice(this.#tasks.findLastIndex(({ atMs }) => atMs > task.atMs) + 1, 0, task);
    return task;
  }

  remove(task: Task): void {
    const index = this.#tasks.lastIndexOf(task);
    if (index >= 0) this.#tasks.splice(index, 1);
  }

  /** Ends the run with `error` after the current task. The first error counts. */
  fail(error: unknown): void {
    this.#end ??= { error };
  }

  /** Runs the microtasks, and the tasks that are due, without advancing the time. No promise callback runs meanwhile. */
  runDue(): void {
    for (let count = 0; count < INSTANT_TASKS_MAX; count++) {
      const microtask = this.microtasks?.shift();
      if (microtask !== undefined) microtask();
      else if ((this.#tasks.at(-1)?.atMs ?? Infinity) <= this.nowMs) this.#tasks.pop()?.callback();
      else return;
    }
    throw endless();
  }

  /** Runs tasks until `main` has finished. The remaining tasks are dropped. */
  async run(process: Process, main: () => Promise<void>): Promise<void> {
    process.after(0, () =>
      main().then(
        () => (this.#end ??= 'done'),
        (error: unknown) => this.fail(error),
      ),
    );
    try {
      for (let instantCount = 0; this.#end === undefined; ) {
        const task = this.#tasks.pop();
        if (task === undefined) throw new SimulationFailure('Stuck', 'The run waits, but no timer is left.');
        if (task.process.isDead) continue;
        instantCount = task.atMs === this.nowMs ? instantCount + 1 : 0;
        if (instantCount > INSTANT_TASKS_MAX) throw endless();
        this.nowMs = task.atMs;
        if (task.awaited !== undefined) await task.awaited;
        task.process.run(task.callback);
        await new Promise((resolve) => realImmediate(resolve));
      }
    } finally {
      running.disable();
    }
    if (this.#end !== 'done') throw this.#end.error;
  }
}
