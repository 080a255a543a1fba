/**
 * Runs one data command, or those of a `MULTI`, as one batch. Most jobs end in their first step. A long read takes a step for each
 * page, and an attempt that throws `Again` is repeated in the next step. Only a long delete has several batches, one in each step.
 * An exclusive command may first have to wait for other members (permits.ts).
 */
import { HearsayError, hasCode } from '../../../crdts/errors/error.ts';
import type { Call, Paged, Request } from './commands/command.ts';
import type { Cursors } from './commands/cursors.ts';
import { exclusiveKeysOf } from './commands/exclusive.ts';
import type { Keyspace } from './data/keyspace.ts';
import { Again, tooMuchWork, type Transaction } from './data/transaction.ts';
import type { Claim } from './permits.ts';
import { type Bytes, RedisError, type Reply } from './replies.ts';

/** Enough for ten million tombstones. It ends a job whose caches keep being emptied. */
const ATTEMPTS_MAX = 1_000;

export interface Result {
  /** Undefined if the job needs another step: it has written a part, or waits for permits. */
  readonly reply: Reply | undefined;
  /** The reply or the next step must wait for this. If it rejects, the client gets that error instead. */
  readonly written?: PromiseLike<unknown> | undefined;
}

const isPaged = (result: Reply | Paged): result is Paged => (result as Paged | null)?.type === 'paged';

export class Job {
  readonly #keyspace: Keyspace;
  readonly #cursors: Cursors;
  /** An array for a `MULTI`. */
  readonly #requests: Request | Request[];
  /** Undefined unless the job is exclusive. */
  readonly #exclusiveKeys: readonly Bytes[] | undefined;
  #claim: Claim | undefined;
  /** The read or delete that a lone command has begun. */
  #paged: Paged | undefined;
  #attemptCount = 0;
  #isTooLargeForBatch = false;
  #hasDeleted = false;

  constructor(keyspace: Keyspace, cursors: Cursors, requests: Request | Request[]) {
    this.#keyspace = keyspace;
    this.#cursors = cursors;
    this.#requests = requests;
    this.#exclusiveKeys = exclusiveKeysOf(requests);
  }

  get heldBytes(): number {
    return this.#paged?.heldBytes() ?? 0;
  }

  /** Returns undefined if the job needs another step. If it throws, this step has written nothing. */
  step(): Result | undefined {
    const requests = this.#requests;
    const keys = this.#exclusiveKeys;
    const { space, permits } = this.#keyspace;
    if (keys !== undefined && this.#claim === undefined) {
      this.#claim = permits.claim(space, keys);
      if (this.#claim !== undefined) return { reply: undefined, written: this.#claim.ready };
    }
    const transaction = this.#keyspace.begin();
    let reply: Reply | undefined;
    try {
      reply = this.#attempt(transaction);
    } catch (error) {
      if (this.#turnsToSlices(error)) return undefined;
      if (!(error instanceof Again)) throw error;
      this.#attemptCount++;
      if (this.#attemptCount > ATTEMPTS_MAX) throw tooMuchWork();
      if (error.expiredKey !== undefined) space.removeExpired(error.expiredKey);
      return undefined;
    }
    const isWrite = Array.isArray(requests)
      ? requests.some(({ command }) => command.isWrite)
      : requests.command.isWrite;
    if (!isWrite) return reply === undefined ? undefined : { reply };
    const written = space.commit(transaction);
    if (keys !== undefined && transaction.hasWritten)
      permits.wrote(space, keys, () => transaction.edits.map(({ path }) => path));
    if (reply === undefined) {
      this.#attemptCount = 0;
      this.#hasDeleted ||= transaction.hasWritten;
      this.release();
    }
    return { reply, written };
  }

  /** Lets other members have the job's keys. Call when the job is over or dropped. Idempotent. */
  release(): void {
    this.#claim?.release();
    this.#claim = undefined;
  }

  /** Returns the error for the client, who must learn that earlier steps stand. */
  explain(error: unknown): unknown {
    if (!this.#hasDeleted || !(error instanceof HearsayError)) return error;
    return new HearsayError(error.code, `Some keys were deleted before a batch failed: ${error.message}`);
  }

  #turnsToSlices(error: unknown): boolean {
    const requests = this.#requests;
    if (this.#isTooLargeForBatch || Array.isArray(requests) || requests.command.runInSlices === undefined) return false;
    this.#isTooLargeForBatch = hasCode(error, ['BatchTooLarge', 'AnswerTooLarge']);
    return this.#isTooLargeForBatch;
  }

  #attempt(transaction: Transaction): Reply | undefined {
    const requests = this.#requests;
    try {
      if (Array.isArray(requests)) return requests.map((request) => this.#runQueued(request, transaction));
      return this.#runAlone(requests, transaction);
    } finally {
      transaction.end();
    }
  }

  #runAlone(request: Request, transaction: Transaction): Reply | undefined {
    const call = this.#callOf(request, transaction);
    const run = this.#isTooLargeForBatch ? request.command.runInSlices! : request.command.run;
    const result = this.#paged ?? run(call, request.args);
    if (!isPaged(result)) return result;
    this.#paged = result;
    return result.step(call);
  }

  #runQueued(request: Request, transaction: Transaction): Reply {
    const call = this.#callOf(request, transaction);
    try {
      const result = request.command.run(call, request.args);
      if (!isPaged(result)) return result;
      let reply: Reply | undefined;
      while (reply === undefined) reply = result.step(call);
      return reply;
    } catch (error) {
      if (error instanceof RedisError) return error;
      throw error;
    }
  }

  #callOf({ name, command }: Request, transaction: Transaction): Call {
    const keyspace = this.#keyspace;
    return {
      name,
      keyspace,
      transaction,
      cursors: this.#cursors,
      isAlone: !Array.isArray(this.#requests),
      key: (bytes) => keyspace.key(transaction, bytes, command.isWrite),
    };
  }
}
