/**
 * The feed that an app iterates over, in a store or a client. It opens a session, and a new one whenever that ends, so the
 * loop outlasts outages. A batch belongs to its session: once that has ended, its `ack` resolves with false.
 *
 * A feed has one consumer at a time. A *standby* is a consumer that waits for the feed while another has it.
 */
import { hasCode, HearsayError } from '../../../crdts/errors/error.ts';
import type { FeedChange } from '../../core/feed/change.ts';
import {
  check,
  checkFunction,
  checkInteger,
  checkOptions,
  checkSignal,
  hasMethods,
} from '../../platform/system/checks.ts';
import { Task } from '../../platform/system/task.ts';
import type { Environment } from '../coordination/gateway.ts';
import { systemEnvironment } from '../coordination/system.ts';
import type {
  Feed,
  FeedBatch,
  FeedCollection,
  FeedGateway,
  FeedOptions,
  FeedSession,
  OpenFeed,
  RowChange,
  SessionBatch,
  SessionOptions,
} from './contract.ts';
import { Pace } from './pace.ts';

/** The errors that a later session may not meet. Any other one ends the iteration. */
const OUTAGES = [
  'Closing',
  'LeaseLost',
  'Leaving',
  'NoMajority',
  'NotReady',
  'OutcomeUnknown',
  'Overloaded',
  'QuorumNotReached',
  'Timeout',
  'TooManyRequests',
  'Unreachable',
] as const;

/** For a feed that has worked, these are outages too: an operator is restoring the cluster, or adding its second member. */
export const SETUP_ERRORS = ['AgreementOff', 'SpacesOff'] as const;

const RETRY_FIRST_MS = 100;
const RETRY_MS_MAX = 5_000;
/** How often a standby with a stored position asks for the feed. */
const STANDBY_MS = 1_000;
/** How many different causes of one outage are reported. */
const CAUSES_MAX = 20;

type Options = FeedOptions & { readonly collection?: FeedCollection<unknown> | undefined };
type AnyBatch = FeedBatch<FeedChange | RowChange<unknown>>;

const DONE = { done: true, value: undefined } as const;

export const feedOpener = (gateway: FeedGateway, environment: Environment = systemEnvironment): OpenFeed =>
  ((name: string, options?: Options) => new Consumer(gateway, environment, name, options ?? {})) as OpenFeed;

class Consumer implements Feed<FeedChange | RowChange<unknown>> {
  readonly #open: (options: SessionOptions) => Promise<FeedSession>;
  readonly #onError: (error: Error) => void;
  readonly #collection: Options['collection'];
  readonly #task: Task;
  readonly #pace: Pace;
  /** What the next session starts with. `from` follows the acknowledgements. */
  #options: FeedOptions;
  #session: FeedSession | undefined;
  /** Counts the batches, so that a late `ack` does not move `from` back. */
  #batchCount = 0;
  #acknowledgedCount = 0;
  #reading: Promise<unknown> = Promise.resolve();
  #closing: Promise<void> | undefined;

  /** Throws `InvalidOption`. The first `next` checks the rest. */
  constructor(gateway: FeedGateway, environment: Environment, name: string, options: Options) {
    checkOptions(options, [
      'spaces',
      'defaultSpace',
      'prefix',
      'collection',
      'from',
      'changesMax',
      'ifAvailable',
      'signal',
      'onError',
    ]);
    const warn = (error: Error): void => environment.warn?.(`the feed ${name} is interrupted, and will retry`, error);
    const { collection, onError = warn, signal, changesMax, ...others } = options;
    checkFunction('onError', onError);
    checkSignal(signal);
    if (changesMax !== undefined) checkInteger('changesMax', changesMax, 1);
    if (collection !== undefined) {
      check('collection', collection, hasMethods(collection, ['fromFeed']), 'the result of defineCollection()');
      check('prefix', others.prefix, others.prefix === undefined, 'omitted with a collection');
    }
    this.#pace = new Pace(environment, changesMax);
    this.#open = (each) => gateway.open(name, { ...each, changesMax: this.#pace.changesMax });
    this.#onError = onError;
    this.#collection = collection;
    this.#options = collection === undefined ? others : { ...others, prefix: `${collection.name}/` };
    this.#task = new Task(environment, new Set(), signal);
    this.#task.signal.addEventListener('abort', () => void this.close());
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  next(): Promise<IteratorResult<AnyBatch, undefined>> {
    const result = this.#reading.then(() => this.#next());
    this.#reading = result.catch(() => {});
    return result;
  }

  async #next(): Promise<IteratorResult<AnyBatch, undefined>> {
    const { signal } = this.#task;
    const causes = new Set<string>();
    for (let failures = 1; !signal.aborted; failures++) {
      try {
        const session = this.#session ?? (await this.#connect());
        return { done: false, value: this.#batchOf(session, await session.next(signal, this.#pace.changesMax)) };
      } catch (error) {
        // Like a watch, a feed ends with its store.
        if (signal.aborted || hasCode(error, ['StorageClosed'])) break;
        if (!hasCode(error, this.#batchCount > 0 ? [...OUTAGES, ...SETUP_ERRORS] : OUTAGES)) {
          await this.close();
          throw error;
        }
        const cause = this.#pace.interrupted(error) ?? error;
        // A stuck consumer (pace.ts) would get the same batch for ever, unless it advances by its own position.
        if (this.#pace.isStuck && this.#options.from === undefined) {
          await this.close();
          throw cause;
        }
        void this.#session?.close();
        this.#session = undefined;
        if (causes.size < CAUSES_MAX && !causes.has(cause.message)) {
          causes.add(cause.message);
          this.#onError(cause);
        }
        await this.#task.backOff(failures, RETRY_FIRST_MS, RETRY_MS_MAX).catch(() => {});
      }
    }
    return this.return();
  }

  async #connect(): Promise<FeedSession> {
    const { signal } = this.#task;
    const { from, ifAvailable } = this.#options;
    let session: FeedSession | undefined;
    if (typeof from !== 'function') session = await this.#open({ ...this.#options, from, signal });
    // With a `from` function, a standby polls and reads its position for each attempt. If it waited for the lease, the
    // active consumer would have advanced that position in the meantime.
    else
      while (session === undefined) {
        const options = { ...this.#options, from: (await from()) ?? null, ifAvailable: true, signal };
        session = await this.#open(options).catch(async (error: unknown) => {
          if (ifAvailable === true || !hasCode(error, ['FeedInUse'])) throw error;
          return this.#task.sleep(STANDBY_MS).then(() => undefined);
        });
      }
    if (signal.aborted) await session.close();
    // After an outage, the lease of this consumer's own earlier session may still be held.
    this.#options = { ...this.#options, ifAvailable: undefined };
    return (this.#session = session);
  }

  #batchOf(session: FeedSession, { changes, isCaughtUp, position, sequence }: SessionBatch): AnyBatch {
    const count = ++this.#batchCount;
    this.#pace.delivered(changes.length);
    const ack = async (): Promise<boolean> => {
      if (count === this.#batchCount) this.#pace.stopMeasuring();
      const { from } = this.#options;
      if ((from === null || typeof from === 'string') && count > this.#acknowledgedCount)
        this.#options = { ...this.#options, from: position };
      this.#acknowledgedCount = Math.max(this.#acknowledgedCount, count);
      const isStored = await session.ack(sequence).then(
        () => true,
        () => false,
      );
      if (isStored) this.#pace.confirmed(changes.length);
      return isStored;
    };
    const collection = this.#collection;
    const shown = collection === undefined ? changes : changes.flatMap((change) => rowChangeOf(collection, change));
    return { changes: shown, isCaughtUp, position, signal: session.signal, ack };
  }

  async return(): Promise<IteratorResult<AnyBatch, undefined>> {
    await this.close();
    return DONE;
  }

  close(): Promise<void> {
    this.#pace.stopMeasuring();
    this.#closing ??= this.#session?.close() ?? Promise.resolve();
    this.#task.abort(new HearsayError('Cancelled', 'The feed was closed.'));
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

function rowChangeOf<Row>(collection: FeedCollection<Row>, change: FeedChange): RowChange<Row> | [] {
  if (!('key' in change)) return change;
  const { space, key, writer } = change;
  const read = collection.fromFeed(key, change.type === 'set' && change.valueType === 'map' ? change : undefined);
  if (read === null) return [];
  const { id, row, reason = change.type === 'unreadable' ? change.reason : undefined } = read;
  if (row !== undefined) return { type: 'set', space, key, id, row, writer };
  return reason === undefined
    ? { type: 'delete', space, key, id, writer }
    : { type: 'unreadable', space, key, id, reason, writer };
}
