/** A work queue with at-least-once delivery. This file adds and inspects jobs, and worker.ts runs them. */
import { decodeValue } from '../../../crdts/types/register.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import { checkName } from '../../core/protocol/agreement-check.ts';
import { type AgreedRow, type JobRow, TTL_MS_MAX } from '../../core/protocol/agreement.ts';
import { send } from './call.ts';
import type { Caller } from './caller.ts';
import { checkInteger } from '../../platform/system/checks.ts';
import { type CallOptions, checkLabel, encoded } from './arguments.ts';
import { type Job, type QueueWorker, startWorker, type WorkOptions } from './worker.ts';

export interface AddJobOptions extends CallOptions {
  /** While the queue has a job with this id, in any state, another is not added. Default: a random id. */
  readonly id?: string | undefined;
  /** The job becomes ready after this many milliseconds, at most 7 days. Default: 0. */
  readonly delayMs?: number | undefined;
  /** How often the job is tried before it becomes a dead letter, 1–1,000. Default: 5. */
  readonly attempts?: number | undefined;
}

export interface QueuedJob<T> {
  readonly id: string;
  readonly value: T;
  readonly state: 'delayed' | 'ready' | 'claimed' | 'dead';
  /** How often it has been claimed. */
  readonly attempts: number;
  readonly attemptsMax: number;
  /** Why the last attempt failed, or ''. */
  readonly error: string;
}

export type QueueCounts = Readonly<Record<QueuedJob<unknown>['state'], number>>;

export interface Queue<T = Value> {
  /** Adds a job. `isAdded` is false if the queue already has one with this id. */
  add(value: T, options?: AddJobOptions): Promise<{ readonly id: string; readonly isAdded: boolean }>;
  /** Runs `handler` for each job. If it returns, the job is deleted. If it throws, the job is retried. */
  work(handler: (job: Job<T>) => unknown, options?: WorkOptions<T>): QueueWorker;
  /** Returns a job, or null if it is finished or was never added. The read is linearizable. */
  get(id: string, options?: CallOptions): Promise<QueuedJob<T> | null>;
  /** Counts the jobs in the local view, which may be stale. */
  counts(options?: CallOptions): Promise<QueueCounts>;
  /** Yields the counts in the local view, and again when they change. */
  watch(options?: Pick<CallOptions, 'signal'>): AsyncIterable<QueueCounts>;
  /** Lists the jobs in the local view that have used up their attempts, oldest first. */
  deadLetters(options?: CallOptions): Promise<QueuedJob<T>[]>;
  /** Makes a dead letter ready, with all its attempts. Returns false if there is none with this id. */
  requeue(id: string, options?: CallOptions): Promise<boolean>;
  /** Deletes a job in any state. Returns false if there is none with this id. */
  discard(id: string, options?: CallOptions): Promise<boolean>;
}

export function queue<T>(caller: Caller, name: string): Queue<T> {
  checkName(name);
  const range = { kind: 'job', name } as const;
  const jobOf = ({ job, value, state, attempts, attemptsMax, error }: JobRow): QueuedJob<T> => ({
    id: job,
    value: decodeValue(value) as T,
    state,
    attempts,
    attemptsMax,
    error,
  });
  const change =
    (type: 'requeue' | 'discard') =>
    async (job: string, options: CallOptions = {}): Promise<boolean> => {
      caller.enter(options);
      checkLabel('id', job);
      return (await send(caller, { type, name, job }, options)).isDone;
    };

  return {
    async add(value, options = {}) {
      caller.enter(options);
      const { id = caller.environment.id(), delayMs = 0, attempts = 5 } = options;
      checkLabel('id', id);
      checkInteger('delayMs', delayMs, 0, TTL_MS_MAX);
      checkInteger('attempts', attempts, 1, 1000);
      const job = { job: id, value: encoded(value), delayMs, attemptsMax: attempts };
      return { id, isAdded: (await send(caller, { type: 'enqueue', name, ...job }, options)).isDone };
    },

    work: (handler, options = {}) => startWorker(caller, name, handler, options),

    async get(job, options = {}) {
      caller.enter(options);
      checkLabel('id', job);
      const { row } = await send(caller, { type: 'read', ...range, job }, options);
      return row === null ? null : jobOf(row as JobRow);
    },

    async counts(options = {}) {
      caller.enter(options);
      return countsOf(await caller.view(range, options));
    },

    watch: ({ signal } = {}) => caller.watch(range, signal, (rows) => JSON.stringify(countsOf(rows)), countsOf),

    async deadLetters(options = {}) {
      caller.enter(options);
      const dead = ((await caller.view(range, options)) as readonly JobRow[]).filter(({ state }) => state === 'dead');
      return dead.sort((a, b) => a.added - b.added).map(jobOf);
    },

    requeue: change('requeue'),
    discard: change('discard'),
  };
}

function countsOf(rows: readonly AgreedRow[]): QueueCounts {
  const counts = { delayed: 0, ready: 0, claimed: 0, dead: 0 };
  for (const row of rows) if (row.kind === 'job') counts[row.state]++;
  return counts;
}
