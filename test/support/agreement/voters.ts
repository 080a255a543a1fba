/** A manual clock, and a gateway over a real table whose answers a test can delay, lose or replace. */
import { Table, type TableLimits } from '../../../src/core/agreement/table.ts';
import { timeoutOf } from '../../../src/core/agreement/table-operations.ts';
import { type Coordination, coordinate } from '../../../src/runtime/coordination/coordination.ts';
import type { Environment, Gateway } from '../../../src/runtime/coordination/gateway.ts';
import { checkRequest } from '../../../src/core/protocol/agreement-codec.ts';
import type { AgreementRequest, Answer, RowKind, RowRange, ViewedRows } from '../../../src/core/protocol/agreement.ts';

const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

export class Clock implements Environment {
  monoMs = 0;
  wallMs = 0;
  readonly timers = new Set<{ readonly atMs: number; readonly callback: () => void }>();
  readonly warnings: unknown[] = [];
  keptAlive = 0;
  #ids = 0;
  #seed = 1;

  now = () => ({ monoMs: this.monoMs, wallMs: this.wallMs });
  random = (): number => (this.#seed = (this.#seed * 48_271) % 0x7fffffff) / 0x7fffffff;
  id = (): string => (++this.#ids).toString(16).padStart(32, '0');
  warn = (_: string, error: unknown): void => void this.warnings.push(error);

  after(ms: number, callback: () => void): () => void {
    const timer = { atMs: this.monoMs + ms, callback };
    this.timers.add(timer);
    return () => void this.timers.delete(timer);
  }

  keepAlive(): () => void {
    this.keptAlive++;
    return () => void this.keptAlive--;
  }

  sleep = (ms: number): Promise<void> => new Promise((resolve) => this.after(ms, resolve));

  /** Runs the timers of the next `ms`, and all that follows from each. */
  async run(ms = 0): Promise<void> {
    const endMs = this.monoMs + ms;
    for (;;) {
      await settle();
      const [next] = [...this.timers].filter(({ atMs }) => atMs <= endMs).sort((a, b) => a.atMs - b.atMs);
      const passedMs = Math.max(0, (next?.atMs ?? endMs) - this.monoMs);
      this.monoMs += passedMs;
      this.wallMs += passedMs;
      if (next === undefined) return;
      this.timers.delete(next);
      next.callback();
    }
  }
}

/** Decides one try. `execute` runs it on the table. */
export type Script = (execute: () => Answer, request: AgreementRequest) => Answer | Promise<Answer>;

export const unavailable: Script = () => ({ type: 'unavailable', reason: 'no leader' });
export const silent: Script = () => new Promise(() => {});
export const executedButLost: Script = (execute) => {
  execute();
  return { type: 'lost' };
};

export class Voters implements Gateway {
  readonly clock = new Clock();
  readonly table: Table;
  readonly requests: AgreementRequest[] = [];
  readonly waits = new Set<() => boolean>();
  /** For the next tries, in order. After them, `script` applies. */
  readonly next: Script[] = [];
  script: Script = (execute) => execute();

  constructor(limits?: TableLimits) {
    this.table = new Table(limits);
  }

  connect = (owner = 'me'): Coordination => coordinate(this, this.clock, { owner });
  sent = (type: string): AgreementRequest[] => this.requests.filter(({ operation }) => operation.type === type);
  rows = (kind: RowKind, name: string) => this.table.rows.range({ kind, name });

  since = async (): Promise<number> => this.table.revision;

  async submit(request: AgreementRequest): Promise<Answer> {
    checkRequest(request);
    this.requests.push(request);
    return (this.next.shift() ?? this.script)(() => {
      const answer = this.table.execute(request);
      this.#changed();
      return answer;
    }, request);
  }

  /** Delays the answer to a try that is executed at once. */
  slow =
    (ms: number): Script =>
    (execute) => {
      const answer = execute();
      return this.clock.sleep(ms).then(() => answer);
    };

  #changed(): void {
    for (const { row } of this.table.takeChanges().rows) {
      const ms = timeoutOf(row);
      if (row !== null && ms !== null) this.clock.after(ms, () => this.table.expire(row) && this.#changed());
    }
    for (const isOver of this.waits) if (isOver()) this.waits.delete(isOver);
  }

  #until(holds: () => boolean, signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      const abort = (): void => void (this.waits.delete(isOver) && reject(signal.reason));
      const isOver = (): boolean => {
        if (!holds() && !this.#isWaking) return false;
        signal.removeEventListener('abort', abort);
        resolve();
        return true;
      };
      signal.addEventListener('abort', abort);
      if (!isOver()) this.waits.add(isOver);
    });
  }

  #isWaking = false;

  /** Ends all waits, as a change of leader does. */
  wake(): void {
    this.#isWaking = true;
    this.#changed();
    this.#isWaking = false;
  }

  wait(kind: RowKind, name: string, after: number, signal: AbortSignal): Promise<void> {
    return this.#until(() => this.table.isWaitOver(kind, name, after), signal);
  }

  async view(range: RowRange): Promise<ViewedRows> {
    return { revision: this.table.revision, rows: this.table.rows.range(range) };
  }

  async *watch(range: RowRange, signal: AbortSignal): AsyncGenerator<ViewedRows> {
    for (;;) {
      const view = await this.view(range);
      yield view;
      await this.#until(() => this.table.revision > view.revision, signal);
    }
  }
}

/** Shows how a promise has settled so far. */
export function observe<T>(promise: Promise<T>): { state: string; value?: T; error?: unknown } {
  const seen: { state: string; value?: T; error?: unknown } = { state: 'pending' };
  promise.then(
    (value) => Object.assign(seen, { state: 'done', value }),
    (error: { code?: unknown; message?: string }) =>
      Object.assign(seen, { state: typeof error.code === 'string' ? error.code : error.message, error }),
  );
  return seen;
}

export function collect<T>(items: AsyncIterable<T>): { readonly items: T[]; readonly end: { state: string } } {
  const seen: T[] = [];
  const read = async (): Promise<void> => {
    for await (const item of items) seen.push(item);
  };
  return { items: seen, end: observe(read()) };
}

export const aborted = (signal: AbortSignal): Promise<void> =>
  new Promise((resolve) => signal.addEventListener('abort', () => resolve()));
