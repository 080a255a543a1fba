/**
 * Runs a mirror: reads the position from Postgres, follows the feed from there, and starts over after an outage.
 *
 * A standby does not wait inside the feed, because the position that it has read would be old by the time it gets the feed.
 * It asks once a second, each time with the current position. One batch is planned while the one before is written, so at
 * most two are in memory.
 */
import { hasCode, HearsayError } from '../../../crdts/error.ts';
import { backoffMs } from '../../core/cluster/backoff.ts';
import { abortWith, pause, unlessAborted } from '../../platform/system/abort.ts';
import type { FeedBatch } from '../../runtime/feed/contract.ts';
import { guarded, type Logger, silent } from '../../runtime/node/logger.ts';
import { Collections } from './collections.ts';
import { Database } from './database.ts';
import { type MirrorOptions, type MirrorSource, type Settings, settingsOf } from './options.ts';
import { type Plan, planOf } from './plan.ts';
import { readState } from './state.ts';
import { Tables } from './tables.ts';
import { Writer } from './writer.ts';

const STANDBY_MS = 1_000;
/** How often an idle mirror checks that Postgres still has what it wrote. */
const CHECK_MS = 2_000;
const RETRY_FIRST_MS = 100;
const RETRY_MAX_MS = 5_000;
/** The problems of one batch that are logged. `mirror_problems` has all. */
const LOGGED_MAX = 10;

const CONSOLE: Logger = { ...silent, warn: (fields, message) => console.warn(`hearsay mirror: ${message}`, fields) };

/**
 * Keeps tables in Postgres equal to the cluster's data, until `signal` aborts or the store closes. It outlasts outages of
 * Postgres and of members. Throws `InvalidOption`, `DependencyMissing`, `MirrorRefused`, `MirrorConflict`, and the errors of a feed.
 *
 *     await mirror(store, { to: 'postgres://reports@db/app', collections: [tasks], signal });
 */
export async function mirror(source: MirrorSource, options: MirrorOptions): Promise<void> {
  const running = new Mirror(source, options);
  await running.run();
  if (options.once === true && !running.hasCaughtUp)
    throw new HearsayError('Cancelled', 'The mirror was stopped before it had caught up. Run it again to continue.');
}

class Mirror {
  hasCaughtUp = false;
  readonly #source: MirrorSource;
  readonly #options: MirrorOptions;
  readonly #settings: Settings;
  readonly #collections: Collections;
  readonly #signature: string;
  readonly #log: Logger;
  #mustReload: boolean;
  #retryCount = 0;
  /** What was last logged about the state, so that nothing is logged twice in a row. */
  #status = '';

  constructor(source: MirrorSource, options: MirrorOptions) {
    this.#source = source;
    this.#options = options;
    this.#settings = settingsOf(options);
    this.#collections = new Collections(options);
    this.#signature = JSON.stringify([this.#collections.signature, this.#settings.scope]);
    this.#log = guarded(options.logger ?? CONSOLE);
    this.#mustReload = options.reload === true;
  }

  async run(): Promise<void> {
    const { signal, once = false } = this.#options;
    const isStopped = (): boolean => signal?.aborted === true;
    while (!isStopped()) {
      try {
        return await this.#connect();
      } catch (error) {
        if (isStopped()) return;
        // The writer ends the connection with `FeedInUse`. The next one reads what the other process has written.
        if (!hasCode(error, once ? ['FeedInUse'] : ['FeedInUse', 'MirrorUnavailable'])) throw error;
        this.#say('warn', 'cannot write to Postgres; retrying', { reason: error.message });
      }
      await pause(backoffMs(this.#retryCount++, RETRY_FIRST_MS, RETRY_MAX_MS), signal).catch(() => {});
    }
  }

  /** Runs for as long as one connection to Postgres lasts. */
  async #connect(): Promise<void> {
    const ending = new AbortController();
    const database = await Database.create(this.#settings.to, (error) => ending.abort(error));
    const stopListening = abortWith(ending, this.#options.signal);
    try {
      await unlessAborted(database.connect(), ending.signal);
      for (;;) {
        try {
          return await this.#follow(database, ending);
        } catch (error) {
          if (ending.signal.aborted || !hasCode(error, ['FeedInUse'])) throw error;
          this.#say('info', 'another process has the feed; waiting as a standby');
          await pause(STANDBY_MS, ending.signal);
        }
      }
    } finally {
      stopListening();
      ending.abort();
      database.close();
    }
  }

  async #follow(database: Database, ending: AbortController): Promise<void> {
    const { signal } = ending;
    const { schema, name, scope } = this.#settings;
    const { state, catalog } = await unlessAborted(readState(database, this.#settings), signal);
    const tables = new Tables(schema, state.tables, catalog, this.#collections.all);
    const writer = new Writer(database, this.#settings, this.#signature, state.revision);
    const canResume = !this.#mustReload && tables.isIntact && state.signature === this.#signature;
    let position = canResume ? state.position : null;
    let { progress } = state;
    let writing = Promise.resolve();
    let acknowledging: Promise<unknown> = Promise.resolve();
    const feed = this.#source.feed(name, {
      ...scope,
      // After an outage of the feed, it must continue exactly after the batch that is being written.
      from: async () => {
        await writing;
        await writer.checkUnchanged();
        return position;
      },
      ifAvailable: true,
      signal,
      onError: (error) => {
        if (this.#options.once === true) ending.abort(error);
        else this.#say('warn', 'cannot read the feed; retrying', { reason: error.message });
      },
    });
    const write = async (batch: FeedBatch, plan: Plan): Promise<void> => {
      await this.#write(writer, batch, plan);
      // The feed allows only so many unacknowledged batches.
      await acknowledging;
      acknowledging = batch.ack();
    };
    const finish = async (): Promise<void> => {
      await unlessAborted(
        writing.then(() => acknowledging),
        signal,
      );
      signal.throwIfAborted();
    };
    // A standby has nothing to check.
    let checking: NodeJS.Timeout | undefined;
    const check = (): void => {
      writer.checkUnchanged().then(
        () => checking?.refresh(),
        (error: unknown) => ending.abort(error),
      );
    };
    try {
      for await (const batch of feed) {
        checking ??= setTimeout(check, CHECK_MS);
        const plan = planOf(batch, progress, this.#collections, tables);
        ({ progress, position } = plan);
        await unlessAborted(writing, signal);
        signal.throwIfAborted();
        writing = write(batch, plan).catch((error: unknown) => ending.abort(error));
        if (batch.isCaughtUp && this.#options.once === true) return await finish();
      }
    } finally {
      clearTimeout(checking);
      checking = undefined;
      await finish();
    }
  }

  async #write(writer: Writer, batch: FeedBatch, plan: Plan): Promise<void> {
    const isReset = batch.changes.some(({ type }) => type === 'reset');
    if (isReset) this.#say('info', 'copying all data');
    const problems = await writer.write(plan);
    this.#mustReload = false;
    this.#retryCount = 0;
    for (const { change, reason } of problems.slice(0, LOGGED_MAX)) {
      const fields = { space: change.space, key: change.key, reason: reason.slice(0, 200), inBatch: problems.length };
      this.#log.warn(fields, 'a value does not fit; see the table mirror_problems');
    }
    this.#log.debug({ changes: batch.changes.length }, 'wrote a batch');
    this.hasCaughtUp ||= batch.isCaughtUp;
    if (batch.isCaughtUp) this.#say('info', 'the mirror has caught up');
  }

  #say(level: keyof Logger, message: string, fields: { readonly reason?: string } = {}): void {
    const status = message + (fields.reason ?? '');
    if (status !== this.#status) this.#log[level]({ feed: this.#settings.name, ...fields }, message);
    this.#status = status;
  }
}
