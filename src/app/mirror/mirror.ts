/**
 * Runs a mirror: reads the position from Postgres, follows the feed from there, and starts over after an outage.
 *
 * Only one process at a time has the feed, and any other is a *standby*. A standby does not wait inside the feed,
 * because the position that it has read would be old by the time it gets the feed. It asks once a second, each time
 * with the current position. One batch is planned while the one before is written, so at most two are in memory.
 * src/core/feed/change.ts defines *resets*, and plan.ts *generations*.
 */
import { hasCode, HearsayError } from '../../../crdts/errors/error.ts';
import { backoffMs } from '../../core/cluster/backoff.ts';
import { abortWith, pause, unlessAborted } from '../../platform/system/abort.ts';
import { SETUP_ERRORS } from '../../runtime/feed/consumer.ts';
import { guarded, type Logger, silent } from '../../runtime/node/logger.ts';
import { Collections } from './collections.ts';
import { Database } from './database.ts';
import { NO_DATABASE, sqlStateOf } from './errors.ts';
import { limitsOf, type MirrorLimits } from './limits.ts';
import { type MirrorOptions, type MirrorSource, type Settings, settingsOf } from './options.ts';
import { checkCluster } from './other-cluster.ts';
import { type Plan, planOf } from './plan.ts';
import { RestoreWatch } from './restores.ts';
import { readState } from './state.ts';
import { Tables } from './tables.ts';
import { Writer } from './writer.ts';
import type { FeedBatch } from '../../index.ts';

const SILENCE_MS_MAX = 600_000;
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
  /**
   * Describes the collections and the feed's scope. It is stored in `mirror_state`. If the stored one differs, all data
   * is copied again, so a change of its format reloads every existing mirror.
   */
  readonly #signature: string;
  readonly #log: Logger;
  readonly #limits: MirrorLimits;
  readonly #restores: RestoreWatch;
  #mustReload: boolean;
  /** Whether it has written or stood by: ever, and on its latest connection. */
  #hasWorked = false;
  #isWorking = false;
  /** Each doubles the next deadline, for a slow link, or a server that cannot be asked whether a statement is running. */
  #timeoutCount = 0;
  #retryCount = 0;
  /** What was last logged about the state, so that nothing is logged twice in a row. */
  #status = '';

  constructor(source: MirrorSource, options: MirrorOptions) {
    this.#limits = limitsOf(options);
    this.#restores = new RestoreWatch(this.#limits.settleMs);
    this.#source = source;
    this.#options = options;
    this.#settings = settingsOf(options);
    this.#collections = new Collections(options);
    this.#signature = JSON.stringify([this.#collections.signature, this.#settings.scope]);
    this.#log = guarded(options.logger ?? CONSOLE);
    this.#mustReload = options.reload === true;
  }

  async run(): Promise<void> {
    const { signal } = this.#options;
    const isStopped = (): boolean => signal?.aborted === true;
    while (!isStopped()) {
      try {
        return await this.#connect();
      } catch (error) {
        if (isStopped()) return;
        if (!this.#mayPass(error)) throw error;
        this.#isWorking = false;
        const what = hasCode(error, SETUP_ERRORS) ? 'read the feed' : 'write to Postgres';
        this.#say('warn', `cannot ${what}; retrying`, { reason: (error as Error).message });
      }
      await pause(backoffMs(this.#retryCount++, RETRY_FIRST_MS, RETRY_MAX_MS), signal).catch(() => {});
    }
  }

  /** Whether the error may be transient, so that `run` connects again instead of throwing it. */
  #mayPass(error: unknown): boolean {
    // The writer ends the connection with `FeedInUse`. The next one reads what the other process has written.
    if (hasCode(error, ['FeedInUse'])) return true;
    if (this.#options.once === true) return false;
    if (hasCode(error, SETUP_ERRORS) || sqlStateOf(error) === NO_DATABASE) return this.#hasWorked;
    // A restore can make a statement fail in many ways. The next connection finds out whether one is running.
    return hasCode(error, this.#isWorking ? ['MirrorUnavailable', 'MirrorRefused'] : ['MirrorUnavailable']);
  }

  /** Runs for as long as one connection to Postgres lasts. */
  async #connect(): Promise<void> {
    const ending = new AbortController();
    const database = await Database.create({
      url: this.#settings.to,
      silenceMs: backoffMs(this.#timeoutCount, this.#limits.silenceMs, SILENCE_MS_MAX),
      onLost: (error) => ending.abort(error),
      onWait: (reason) => this.#say('warn', 'waiting for Postgres', { reason }),
    });
    const stopListening = abortWith(ending, this.#options.signal);
    try {
      await unlessAborted(database.connect(), ending.signal);
      for (;;) {
        try {
          return await this.#follow(database, ending);
        } catch (error) {
          if (ending.signal.aborted || !hasCode(error, ['FeedInUse'])) throw error;
          this.#hasWorked = this.#isWorking = true;
          this.#say('info', 'another process has the feed; waiting as a standby');
          await pause(this.#limits.standbyMs, ending.signal);
        }
      }
    } finally {
      stopListening();
      ending.abort();
      database.close();
      if (database.hasTimedOut) this.#timeoutCount++;
    }
  }

  async #follow(database: Database, ending: AbortController): Promise<void> {
    const { signal } = ending;
    const { schema, name, scope } = this.#settings;
    const wanted = this.#collections.all.map(({ table }) => table);
    const { state, catalog } = await unlessAborted(readState(database, this.#settings, wanted, this.#restores), signal);
    const tables = new Tables(schema, state.tables, catalog, this.#collections.all);
    const writer = new Writer(database, this.#settings, this.#collections.all, this.#signature, {
      revision: state.revision,
      tables: tables.all,
      catalog,
    });
    writer.cluster = state.cluster;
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
        // Check at each connection, because another cluster may have taken the member's address.
        const recorded = this.#mustReload ? undefined : writer.cluster;
        writer.cluster = await checkCluster(this.#source, this.#settings, recorded, signal);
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
      writer
        .checkUnchanged()
        .then(() => writer.retryParked())
        .then(
          () => checking?.refresh(),
          (error: unknown) => ending.abort(error),
        );
    };
    try {
      for await (const batch of feed) {
        checking ??= setTimeout(check, this.#limits.checkMs);
        // A reset deletes by generation, and the rows may be newer than a state that was dropped or restored.
        if (isReset(batch)) {
          const generation = Math.max(progress.generation, await unlessAborted(writer.lastGeneration(), signal));
          progress = { ...progress, generation };
        }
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
    if (isReset(batch)) this.#say('info', 'copying all data');
    const problems = await writer.write(plan, batch.isCaughtUp && !this.hasCaughtUp);
    this.#mustReload = false;
    this.#retryCount = this.#timeoutCount = 0;
    this.#hasWorked = this.#isWorking = true;
    this.#restores.sawComplete();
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

const isReset = ({ changes }: FeedBatch): boolean => changes.some(({ type }) => type === 'reset');
