/**
 * What all measurements share: child processes, medians, and result rows with limits.
 *
 * Each measurement runs in its own process, so that it inherits no heap, compiled code or open files. hearsay and the
 * reference alternate in each round, so that other load on the machine affects both. Their medians are compared. A
 * missed limit never fails the run: the row only shows whether it is `ok`.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

/** The sizes and repetitions of a run. The figures of `--quick` are not meaningful. */
export interface Effort {
  readonly isQuick: boolean;
  readonly rounds: number;
  /** Sizes from the command line. Each group that reads one has its own default. */
  readonly sizes: Readonly<Partial<Record<'runs' | 'leaves' | 'members' | 'records' | 'spaces', number>>>;
  /** The parts of the group `calls` to run. Empty means all. */
  readonly parts: readonly string[];
}

export type Limit = { readonly atLeast: number } | { readonly atMost: number };

/** One line of the table. The limit applies to ours ÷ reference, or to ours alone if there is no reference. */
export interface Row {
  /** Unique, and stable from version to version. */
  readonly name: string;
  readonly unit: string;
  readonly ours: number;
  readonly reference?: { readonly name: string; readonly value: number } | undefined;
  /** Absent if the row is informational. */
  readonly limit?: Limit | undefined;
  /** Why there is no figure. Such a row is never within its limit. */
  readonly failure?: string | undefined;
}

/** A part of the bench, such as `writes`. It yields rows as they are measured. */
export interface Group {
  readonly name: string;
  readonly run: (effort: Effort) => AsyncIterable<Row>;
}

export const valueOf = ({ ours, reference }: Row): number => (reference === undefined ? ours : ours / reference.value);

/** null: there is no limit. */
export function isWithin(row: Row): boolean | null {
  if (row.failure !== undefined) return false;
  if (row.limit === undefined) return null;
  return 'atLeast' in row.limit ? valueOf(row) >= row.limit.atLeast : valueOf(row) <= row.limit.atMost;
}

export function median(numbers: readonly number[]): number {
  const sorted = numbers.toSorted((a, b) => a - b);
  const middle = sorted.length >> 1;
  const upper = sorted[middle] ?? Number.NaN;
  return sorted.length % 2 === 1 ? upper : ((sorted[middle - 1] ?? Number.NaN) + upper) / 2;
}

export type Figures = Readonly<Record<string, number>>;

/** Returns the error instead of throwing it, so that a failure of the product becomes a row (`rowOf`). */
export const attempt = (measure: () => Promise<Figures>): Promise<Figures | Error> =>
  measure().catch((error: unknown) => (error instanceof Error ? error : new Error(String(error))));

/** Makes a row from one figure of a measurement, and from the same figure of its reference. */
export function rowOf(
  head: Pick<Row, 'name' | 'unit' | 'limit'>,
  figure: string,
  ours: Figures | Error,
  reference?: readonly [name: string, theirs: Figures | Error],
): Row {
  const numberOf = (figures: Figures | Error): number =>
    (figures instanceof Error ? undefined : figures[figure]) ?? Number.NaN;
  const [name, theirs] = reference ?? [];
  const failure =
    ours instanceof Error ? ours.message : theirs instanceof Error ? `${name}: ${theirs.message}` : undefined;
  return {
    ...head,
    ours: numberOf(ours),
    reference: reference && { name: reference[0], value: numberOf(reference[1]) },
    failure: failure?.replaceAll(IN_CHILD, '').split('\n')[0],
  };
}

/** Runs the measurements alternately, `rounds` times each, and returns the median of every figure. */
export async function inTurns<Name extends string>(
  rounds: number,
  measurements: Readonly<Record<Name, () => Promise<Figures>>>,
): Promise<Record<Name, Figures>> {
  const names = Object.keys(measurements) as Name[];
  const taken = new Map<Name, Figures[]>(names.map((name) => [name, []]));
  for (let round = 0; round < rounds; round++) {
    for (const name of names) taken.get(name)?.push(await measurements[name]());
  }
  return Object.fromEntries(names.map((name) => [name, medians(taken.get(name) ?? [])])) as Record<Name, Figures>;
}

function medians(all: readonly Figures[]): Figures {
  const keys = Object.keys(all[0] ?? {});
  return Object.fromEntries(keys.map((key) => [key, median(all.map((figures) => figures[key] ?? Number.NaN))]));
}

/** Several times as long as the longest phase takes on a busy machine. */
const PHASE_MS = 60_000;

/** Settles like `work`, or rejects after `limitMs` with an error that names the phase. It does not stop the work. */
export function within<Result>(phase: string, work: Promise<Result>, limitMs = PHASE_MS): Promise<Result> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => {
      const calls = [...unanswered].map(({ name }) => name).join(', ') || 'none';
      reject(new Error(`${phase} did not finish in ${limitMs / 1_000} s. Unanswered calls to children: ${calls}.`));
    }, limitMs);
    void work.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}

/** The calls to child processes that are still running. */
const unanswered = new Set<{ readonly name: string }>();

const IN_CHILD = 'in a child process: ';

/** These processes are killed when the bench exits or is interrupted. */
const running = new Set<ChildProcess>();
process.once('exit', () => {
  for (const child of running) child.kill('SIGKILL');
});

/** The process ids of the running children. */
export const childIds = (): number[] => [...running].flatMap(({ pid }) => pid ?? []);

/** Calls exported functions of `module` in another process. Arguments and results are copied. */
export class Child {
  readonly #process: ChildProcess;

  /** `module`: the `import.meta.url` of the file with the functions. */
  constructor(module: string) {
    this.#process = fork(fileURLToPath(new URL('./child.js', import.meta.url)), [module], {
      execArgv: ['--expose-gc', ...process.execArgv],
      serialization: 'advanced',
    });
    running.add(this.#process);
    this.#process.once('exit', () => running.delete(this.#process));
  }

  /** Calls `task` in the child. It must be exported under its own name. Only one call may run at a time. */
  call<Args extends readonly unknown[], Result>(
    task: (...args: Args) => Result | Promise<Result>,
    ...args: Args
  ): Promise<Result> {
    const child = this.#process;
    const call = { name: task.name };
    unanswered.add(call);
    return new Promise<Result>((resolve, reject) => {
      if (!child.connected) return reject(new Error(`${task.name} was called in a process that has ended`));
      const ended = (code: number | null): void => reject(new Error(`${task.name} ended its process, status ${code}`));
      child.once('exit', ended);
      child.once('message', (answer: { readonly result: Result; readonly error?: string }) => {
        child.off('exit', ended);
        if (answer.error === undefined) resolve(answer.result);
        else reject(new Error(IN_CHILD + answer.error));
      });
      child.send({ name: task.name, args });
    }).finally(() => unanswered.delete(call));
  }

  async end(): Promise<void> {
    if (this.#process.exitCode !== null || this.#process.signalCode !== null) return;
    const ended = new Promise((resolve) => this.#process.once('exit', resolve));
    this.#process.kill('SIGKILL');
    await within('killing a child process', ended);
  }
}

/** Runs `work`, and then ends every process that it has started with `spawn`. */
export async function withChildren<Result>(
  work: (spawn: (module: string) => Child) => Promise<Result>,
): Promise<Result> {
  const children: Child[] = [];
  try {
    return await work((module) => {
      const child = new Child(module);
      children.push(child);
      return child;
    });
  } finally {
    await Promise.all(children.map((child) => child.end()));
  }
}

/** One call in a process of its own. */
export async function inChild<Args extends readonly unknown[], Result>(
  module: string,
  task: (...args: Args) => Result | Promise<Result>,
  ...args: Args
): Promise<Result> {
  const child = new Child(module);
  try {
    return await child.call(task, ...args);
  } finally {
    await child.end();
  }
}

/** Runs `work` with a new directory, which is removed afterwards. */
export async function withDirectory<Result>(work: (dir: string) => Promise<Result>): Promise<Result> {
  const dir = mkdtempSync(join(tmpdir(), 'hearsay-bench-'));
  const remove = (): void => rmSync(dir, { recursive: true, force: true });
  // Also when the bench is interrupted.
  process.once('exit', remove);
  try {
    return await work(dir);
  } finally {
    process.off('exit', remove);
    remove();
  }
}
