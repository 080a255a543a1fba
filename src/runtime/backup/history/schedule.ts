/**
 * Takes a member's backups when they are due, and keeps their status. backup-directory.ts has the files.
 *
 * The interval is measured by the monotonic clock, so a wall clock that is set back stops nothing. The wall clock counts
 * too, because the monotonic one stands still while a machine sleeps, and does not span a restart.
 *
 * Two events bring a backup forward: a revocation (revocation-pace.ts), and the member's stop. The latter never fails or
 * holds up the stop for longer than `LAST_BACKUP_MS`, whatever the disk does.
 */
import { Clock } from '../../../../crdts/causality/clock.ts';
import { HearsayError, hasCode } from '../../../../crdts/errors/error.ts';
import { shortageText } from '../../../platform/storage/disk-space.ts';
import { messageOf, storeClosed } from '../../../platform/storage/refusals.ts';
import { idle, type Timer } from '../../../platform/system/timers.ts';
import type { Logger } from '../../node/logger.ts';
import { type BackupsConfig, LAST_BACKUP_MS } from '../../options/backups.ts';
import type { BackupOptions } from '../backup.ts';
import { type BackupHeader, encodeSince, readBackup } from '../format.ts';
import { headerIn } from '../reading.ts';
import type { BackupsOperator, BackupsStatus, KeptBackup, TakeBackupOptions } from './contract.ts';
import { BackupDisk } from './disk.ts';
import { chainFilesMaxOf, EXTRA_FACTOR, isComplete, isTooShort } from './retention.ts';
import { RevocationPace } from './revocation-pace.ts';
import { bytesOf, type Chain, BackupDirectory, type StoredBackup } from './backup-directory.ts';

export type BackupSource = (options: BackupOptions) => AsyncIterable<Uint8Array>;

export interface ScheduleParts {
  readonly config: BackupsConfig;
  /** The data directory, or null for a store in memory. */
  readonly home: string | null;
  readonly node: () => string;
  readonly logger: Logger;
  readonly backup: BackupSource;
  /** Whether the store has a revocation whose event is not in the clock. */
  readonly hasRevocationBeyond: (clock: Clock) => boolean;
  readonly isReady: () => boolean;
  /** Frees temporary disk space before a backup. */
  readonly tidy: () => Promise<void>;
}

const TICK_MS_MIN = 250;
const TICK_MS_MAX = 10_000;
const DISK_CHECK_MS = 60_000;
const RETRY_MS = 5 * 60_000;
/** A member that has just started lacks recent writes. One that is cut off must still be backed up. */
const READY_WAIT_MS = 60_000;
const OVERDUE_SLACK_MS = 60_000;
/** A stop has no time to verify a longer chain. The next scheduled backup does that. */
const LAST_VERIFY_BYTES_MAX = 32 * 2 ** 20;

export class Schedule implements BackupsOperator {
  readonly directory: BackupDirectory;
  readonly #parts: ScheduleParts;
  readonly #disk: BackupDisk;
  readonly #revocations: RevocationPace;
  readonly #closing = new AbortController();
  readonly #startMs = performance.now();
  #queue: Promise<unknown> = Promise.resolve();
  #timer: Timer | undefined;
  /** The last backup of this run, with its monotonic time. Its clock is kept so that the disk can sleep. */
  #taken: { readonly id: string; readonly monoMs: number; readonly clock: Clock } | undefined;
  /** The monotonic time of the latest attempt, if it failed. */
  #failedMs: number | undefined;
  #hasFailedForDisk = false;
  #diskCheckedMs = this.#startMs;
  #failure: BackupsStatus['failure'] = null;

  constructor(parts: ScheduleParts) {
    this.#parts = parts;
    this.#revocations = new RevocationPace(parts.config.everyMs);
    this.#disk = new BackupDisk(parts.config.dir, parts.home, parts.logger);
    this.directory = new BackupDirectory(parts.config, this.#disk, parts.node, parts.logger);
  }

  /** Never rejects: a node must also start while the disk of its backups is broken. */
  async start(): Promise<void> {
    const { config, logger } = this.#parts;
    if (isTooShort(config))
      logger.warn(
        { keepMs: config.keepMs, everyMs: config.everyMs },
        'ignoring --backup-keep (backups.keepMs), which is shorter than the time between backups; no backup expires. Note that m means minutes, and mo months',
      );
    await this.inTurn(() => this.directory.scan()).catch((error: unknown) => this.#failed(error));
    // The last run may have been killed just after a revocation.
    if (this.#parts.hasRevocationBeyond(new Clock())) this.#revocations.noticed(performance.now(), true);
    this.#tickIn(0);
  }

  /** Call when a revocation has arrived, or may have if not `isSure`. */
  revoked(isSure: boolean): void {
    const { dueMs } = this.#revocations;
    this.#revocations.noticed(performance.now(), isSure);
    if (this.#timer !== undefined && this.#revocations.dueMs < dueMs) this.#tickIn(0);
  }

  /** Runs `work` while nothing else uses the files. The signal is aborted when the node closes. */
  inTurn<Result>(work: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
    const { signal } = this.#closing;
    const result = this.#queue.then(() => (signal.aborted ? Promise.reject(storeClosed()) : work(signal)));
    this.#queue = result.catch(() => {});
    return result;
  }

  /** Aborts the work in progress, and starts no more. */
  stop(): void {
    this.#closing.abort(storeClosed());
    clearTimeout(this.#timer);
  }

  /**
   * Call after `stop`. Runs `tidy`, and backs up the store's final state unless `source` is null or the last backup has
   * that state. Never rejects: a failure is in the status and the log.
   */
  async close(source: BackupSource | null, tidy: () => Promise<void>): Promise<void> {
    const { config, logger } = this.#parts;
    const limit = new AbortController();
    const text = `The backup in ${config.dir} did not finish within ${LAST_BACKUP_MS / 1_000} s. Check its disk, or run "hearsay backups now" before a stop.`;
    const error = new HearsayError('Timeout', text);
    const timer = setTimeout(() => limit.abort(error), LAST_BACKUP_MS);
    // A hung disk ignores the signal.
    const expired = new Promise((_, reject) => limit.signal.addEventListener('abort', () => reject(error)));
    const work = this.#queue.then(tidy).then(async () => {
      if (source !== null) await this.#takeLast(source, limit.signal);
    });
    try {
      await Promise.race([work, expired]);
    } catch (cause) {
      const { code, message } = this.#noteFailure(cause === error ? error : this.#errorOf(cause));
      logger.warn({ code, reason: message }, 'stopping without a last backup; the data directory has all writes');
    } finally {
      clearTimeout(timer);
    }
  }

  async #takeLast(source: BackupSource, signal: AbortSignal): Promise<void> {
    const { config, logger } = this.#parts;
    await this.directory.scan();
    if (bytesOf(this.directory.chains.at(-1) ?? []) <= LAST_VERIFY_BYTES_MAX) await this.directory.verifyNewest(signal);
    signal.throwIfAborted();
    const chain = this.directory.chains.at(-1) ?? [];
    const last = chain.at(-1);
    if (last !== undefined && (await hasStateOf(source({ signal }), await headerIn(last.path)))) return;
    // An incremental backup is quicker, so a complete chain is continued too.
    const { backup } = await this.#write(source, chain.length < EXTRA_FACTOR * chainFilesMaxOf(config), signal);
    logger.info({ file: backup.file, bytes: backup.bytes }, 'took a backup before stopping');
    await this.directory.prune();
  }

  #tickIn(delayMs: number): void {
    clearTimeout(this.#timer);
    if (!this.#closing.signal.aborted) this.#timer = idle(setTimeout(() => void this.#tick(), delayMs));
  }

  async #tick(): Promise<void> {
    this.#timer = undefined;
    // A failure is in the status and the log.
    await this.inTurn(async (signal) => {
      if (await this.#isDue()) await this.#take(signal, (chain) => !isComplete(chain, this.#parts.config));
      else await this.#watchDisk();
    }).catch(() => {});
    // A revocation stays due while the member waits for its cluster.
    const revocationMs = Math.max(this.#revocations.dueMs - performance.now(), TICK_MS_MIN);
    this.#tickIn(
      Math.min(this.#parts.config.everyMs / 10, TICK_MS_MAX, this.#failedMs === undefined ? revocationMs : Infinity),
    );
  }

  async #isDue(): Promise<boolean> {
    const { config, isReady } = this.#parts;
    const monoMs = performance.now();
    if (this.#taken === undefined && !isReady() && monoMs - this.#startMs < READY_WAIT_MS) return false;
    if (this.#failedMs !== undefined)
      return monoMs - this.#failedMs >= Math.min(config.everyMs, RETRY_MS) || this.#isDiskBack();
    const ageMs = this.#ageMs();
    return ageMs === null || ageMs < 0 || ageMs >= config.everyMs || this.#isRevocationDue(monoMs);
  }

  async #isRevocationDue(monoMs: number): Promise<boolean> {
    const last = this.directory.chains.at(-1)?.at(-1);
    if (last === undefined || !this.#revocations.takeDue(monoMs)) return false;
    const known = last.backup.id === this.#taken?.id ? this.#taken : await headerIn(last.path).catch(() => undefined);
    if (known !== undefined && !this.#parts.hasRevocationBeyond(known.clock)) return false;
    this.#revocations.taken(monoMs);
    return true;
  }

  /** Notices an unmount between two backups. It reads only attributes that the system caches, so the disk can sleep. */
  async #watchDisk(): Promise<void> {
    if (this.#failedMs !== undefined || performance.now() - this.#diskCheckedMs < DISK_CHECK_MS) return;
    this.#diskCheckedMs = performance.now();
    await this.requireDisk();
  }

  /** Throws `BackupFailed` if the disk is missing, and records that in the status. Call it within `inTurn`. */
  requireDisk(): Promise<void> {
    return this.#disk.check().catch((error: unknown) => Promise.reject(this.#failed(error)));
  }

  /** A disk that is mounted just after the node has started should not have to wait for the next retry. */
  async #isDiskBack(): Promise<boolean> {
    if (!this.#hasFailedForDisk) return false;
    return this.#disk.check().then(
      () => true,
      () => false,
    );
  }

  /** Negative if the backup is from an earlier run, and the wall clock was set back. */
  #ageMs(): number | null {
    const last = this.directory.chains.at(-1)?.at(-1)?.backup;
    if (last === undefined) return null;
    const byWall = Date.now() - last.createdMs;
    return last.id === this.#taken?.id ? Math.max(byWall, performance.now() - this.#taken.monoMs) : byWall;
  }

  status(): BackupsStatus {
    const { everyMs } = this.#parts.config;
    const files = this.directory.chains.flat();
    const [measuredMs, upMs] = [this.#ageMs(), performance.now() - this.#startMs];
    const ageMs = measuredMs === null ? null : Math.round(measuredMs < 0 ? upMs : measuredMs);
    return {
      everyMs,
      count: files.length,
      bytes: bytesOf(files),
      oldestMs: files[0]?.backup.createdMs ?? null,
      ageMs,
      // After a night, the last backup is old until the member has had time to take one.
      isOverdue: (ageMs ?? upMs) > 2 * everyMs + OVERDUE_SLACK_MS && !this.#isStarting(upMs),
      isFailing: this.#failedMs !== undefined,
      failure: this.#failure,
      isOnDataDisk: this.#disk.state === 'data-disk',
    };
  }

  #isStarting(upMs: number): boolean {
    return this.#taken === undefined && this.#failedMs === undefined && upMs < READY_WAIT_MS + OVERDUE_SLACK_MS;
  }

  list(): Promise<KeptBackup[]> {
    return this.inTurn(async () => {
      await this.directory.scan().catch((error: unknown) => Promise.reject(this.#failed(error)));
      return this.directory.chains.flat().map(({ backup }) => backup);
    });
  }

  take(options?: TakeBackupOptions): Promise<KeptBackup> {
    const filesMax = chainFilesMaxOf(this.#parts.config);
    return this.inTurn((signal) => this.#take(signal, (chain) => chain.length < filesMax, options));
  }

  async #take(
    signal: AbortSignal,
    hasRoom: (chain: Chain) => boolean,
    options?: TakeBackupOptions,
  ): Promise<KeptBackup> {
    const { directory } = this;
    try {
      await this.#parts.tidy();
      if (options?.acceptDisk === true) await this.#disk.accept();
      await directory.scan();
      await directory.verifyNewest(signal);
      const monoMs = performance.now();
      const { backup, path } = await this.#write(this.#parts.backup, hasRoom(directory.chains.at(-1) ?? []), signal);
      this.#taken = { id: backup.id, monoMs, clock: (await headerIn(path)).clock };
      await directory.prune();
      this.#failedMs = undefined;
      this.#parts.logger.debug({ file: backup.file, bytes: backup.bytes }, 'took a backup');
      return backup;
    } catch (error) {
      throw signal.aborted ? storeClosed() : this.#failed(error);
    }
  }

  async #write(backup: BackupSource, mayContinue: boolean, signal: AbortSignal): Promise<StoredBackup> {
    const last = this.directory.chains.at(-1)?.at(-1);
    if (last !== undefined && mayContinue) {
      try {
        return await this.directory.add(backup({ since: encodeSince(await headerIn(last.path)), signal }), signal);
      } catch (error) {
        // The store was rolled back or repaired since.
        if (!hasCode(error, ['BackupAhead'])) throw error;
      }
    }
    return this.directory.add(backup({ signal }), signal);
  }

  #errorOf(cause: unknown): HearsayError {
    if (cause instanceof HearsayError && hasCode(cause, ['BackupFailed', 'StorageFull', 'RecordDamaged'])) return cause;
    const { dir } = this.#parts.config;
    const advice = shortageText(dir, cause, 'Check the directory and its disk.');
    const text = `Cannot keep backups in ${dir} (${messageOf(cause)}). ${advice}`;
    return new HearsayError('BackupFailed', text, { dir }, cause);
  }

  #failed(cause: unknown): HearsayError {
    const error = this.#noteFailure(this.#errorOf(cause));
    this.#parts.logger.warn({ code: error.code, reason: error.message }, 'a backup failed');
    return error;
  }

  #noteFailure(error: HearsayError): HearsayError {
    this.#failedMs = performance.now();
    this.#hasFailedForDisk = this.#disk.state === 'missing';
    this.#failure = { code: error.code, message: error.message, atMs: Date.now() };
    return error;
  }
}

/** Whether a backup would have the same state as an earlier one. It reads only the header. */
async function hasStateOf(backup: AsyncIterable<Uint8Array>, earlier: BackupHeader): Promise<boolean> {
  const restOf = ({ cluster, agreement, removals, spaces }: BackupHeader): string =>
    JSON.stringify([cluster, agreement, removals, spaces?.copies, spaces?.sums]);
  for await (const piece of readBackup(backup, 'the store'))
    if (piece.type === 'header')
      return piece.header.clock.equals(earlier.clock) && restOf(piece.header) === restOf(earlier);
  return false;
}
