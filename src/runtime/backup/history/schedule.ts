/**
 * Takes a member's backups when they are due, and keeps their status. shelf.ts has the files.
 *
 * The interval is measured by the monotonic clock, so a wall clock that is set back stops nothing. The wall clock counts
 * too, because the monotonic one stands still while a machine sleeps, and does not span a restart.
 */
import { HearsayError, hasCode } from '../../../../crdts/errors/error.ts';
import { messageOf, storeClosed } from '../../../platform/storage/refusals.ts';
import { idle, type Timer } from '../../../platform/system/timers.ts';
import type { Logger } from '../../node/logger.ts';
import type { BackupsConfig } from '../../options/backups.ts';
import type { BackupOptions } from '../backup.ts';
import { backupSince } from '../restore.ts';
import type { BackupsOperator, BackupsStatus, KeptBackup, TakeBackupOptions } from './contract.ts';
import { BackupDisk } from './disk.ts';
import { chainFilesMaxOf, isTooShort } from './retention.ts';
import { bytesOf, Shelf, type Shelved } from './shelf.ts';

export interface ScheduleParts {
  readonly config: BackupsConfig;
  /** The data directory, or null for a store in memory. */
  readonly home: string | null;
  readonly node: () => string;
  readonly logger: Logger;
  readonly backup: (options: BackupOptions) => AsyncIterable<Uint8Array>;
  readonly isReady: () => boolean;
  /** Frees temporary disk space before a backup. */
  readonly tidy: () => Promise<void>;
}

const TICK_MS_MAX = 10_000;
const DISK_CHECK_MS = 60_000;
const RETRY_MS = 5 * 60_000;
/** A member that has just started lacks recent writes. One that is cut off must still be backed up. */
const READY_WAIT_MS = 60_000;
const OVERDUE_SLACK_MS = 60_000;

export class Schedule implements BackupsOperator {
  readonly shelf: Shelf;
  readonly #parts: ScheduleParts;
  readonly #disk: BackupDisk;
  readonly #closing = new AbortController();
  readonly #startMs = performance.now();
  #queue: Promise<unknown> = Promise.resolve();
  #timer: Timer | undefined;
  /** The last backup of this run, with its monotonic time. */
  #taken: { readonly id: string; readonly monoMs: number } | undefined;
  /** The monotonic time of the latest attempt, if it failed. */
  #failedMs: number | undefined;
  #hasFailedForDisk = false;
  #diskCheckedMs = this.#startMs;
  #failure: BackupsStatus['failure'] = null;

  constructor(parts: ScheduleParts) {
    this.#parts = parts;
    this.#disk = new BackupDisk(parts.config.dir, parts.home, parts.logger);
    this.shelf = new Shelf(parts.config, this.#disk, parts.node, parts.logger);
  }

  /** Never rejects: a node must also start while the disk of its backups is broken. */
  async start(): Promise<void> {
    const { config, logger } = this.#parts;
    if (isTooShort(config))
      logger.warn(
        { keepMs: config.keepMs, everyMs: config.everyMs },
        'ignoring --backup-keep (backups.keepMs), which is shorter than the time between backups; no backup expires. Note that m means minutes, and mo months',
      );
    await this.inTurn(() => this.shelf.scan()).catch((error: unknown) => this.#failed(error));
    this.#tickIn(0);
  }

  /** Runs `work` while nothing else uses the files. The signal is aborted when the node closes. */
  inTurn<Result>(work: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
    const { signal } = this.#closing;
    const result = this.#queue.then(() => (signal.aborted ? Promise.reject(storeClosed()) : work(signal)));
    this.#queue = result.catch(() => {});
    return result;
  }

  async close(): Promise<void> {
    this.#closing.abort(storeClosed());
    clearTimeout(this.#timer);
    await this.#queue;
  }

  #tickIn(delayMs: number): void {
    if (!this.#closing.signal.aborted) this.#timer = idle(setTimeout(() => void this.#tick(), delayMs));
  }

  async #tick(): Promise<void> {
    // A failure is in the status and the log.
    await this.inTurn(async (signal) => {
      if (await this.#isDue()) await this.#take(signal);
      else await this.#watchDisk();
    }).catch(() => {});
    this.#tickIn(Math.min(this.#parts.config.everyMs / 10, TICK_MS_MAX));
  }

  async #isDue(): Promise<boolean> {
    const { config, isReady } = this.#parts;
    const monoMs = performance.now();
    if (this.#taken === undefined && !isReady() && monoMs - this.#startMs < READY_WAIT_MS) return false;
    if (this.#failedMs !== undefined)
      return monoMs - this.#failedMs >= Math.min(config.everyMs, RETRY_MS) || this.#isDiskBack();
    const ageMs = this.#ageMs();
    return ageMs === null || ageMs < 0 || ageMs >= config.everyMs;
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
    const last = this.shelf.chains.at(-1)?.at(-1)?.backup;
    if (last === undefined) return null;
    const byWall = Date.now() - last.createdMs;
    return last.id === this.#taken?.id ? Math.max(byWall, performance.now() - this.#taken.monoMs) : byWall;
  }

  status(): BackupsStatus {
    const { everyMs } = this.#parts.config;
    const files = this.shelf.chains.flat();
    const [measuredMs, upMs] = [this.#ageMs(), performance.now() - this.#startMs];
    const ageMs = measuredMs === null ? null : Math.round(measuredMs < 0 ? upMs : measuredMs);
    return {
      everyMs,
      count: files.length,
      bytes: bytesOf(files),
      oldestMs: files[0]?.backup.createdMs ?? null,
      ageMs,
      isOverdue: (ageMs ?? upMs) > 2 * everyMs + OVERDUE_SLACK_MS,
      isFailing: this.#failedMs !== undefined,
      failure: this.#failure,
      isOnDataDisk: this.#disk.state === 'data-disk',
    };
  }

  list(): Promise<KeptBackup[]> {
    return this.inTurn(async () => {
      await this.shelf.scan().catch((error: unknown) => Promise.reject(this.#failed(error)));
      return this.shelf.chains.flat().map(({ backup }) => backup);
    });
  }

  take(options?: TakeBackupOptions): Promise<KeptBackup> {
    return this.inTurn((signal) => this.#take(signal, options));
  }

  async #take(signal: AbortSignal, options?: TakeBackupOptions): Promise<KeptBackup> {
    const { shelf } = this;
    try {
      await this.#parts.tidy();
      if (options?.acceptDisk === true) await this.#disk.accept();
      await shelf.scan();
      await shelf.verifyNewest(signal);
      const monoMs = performance.now();
      const { backup } = await this.#write(signal);
      this.#taken = { id: backup.id, monoMs };
      await shelf.prune();
      this.#failedMs = undefined;
      this.#parts.logger.debug({ file: backup.file, bytes: backup.bytes }, 'took a backup');
      return backup;
    } catch (error) {
      throw signal.aborted ? storeClosed() : this.#failed(error);
    }
  }

  async #write(signal: AbortSignal): Promise<Shelved> {
    const { config, backup } = this.#parts;
    const chain = this.shelf.chains.at(-1) ?? [];
    const last = chain.at(-1);
    if (last !== undefined && chain.length < chainFilesMaxOf(config)) {
      try {
        return await this.shelf.add(backup({ since: await backupSince(last.path), signal }), signal);
      } catch (error) {
        // The store was rolled back or repaired since.
        if (!hasCode(error, ['BackupAhead'])) throw error;
      }
    }
    return this.shelf.add(backup({ signal }), signal);
  }

  #errorOf(cause: unknown): HearsayError {
    if (cause instanceof HearsayError && hasCode(cause, ['BackupFailed', 'StorageFull', 'RecordDamaged'])) return cause;
    const { dir } = this.#parts.config;
    const text = `Cannot keep backups in ${dir} (${messageOf(cause)}). Check the directory and its disk.`;
    return new HearsayError('BackupFailed', text, { dir }, cause);
  }

  #failed(cause: unknown): HearsayError {
    const error = this.#errorOf(cause);
    this.#failedMs = performance.now();
    this.#hasFailedForDisk = this.#disk.state === 'missing';
    this.#failure = { code: error.code, message: error.message, atMs: Date.now() };
    this.#parts.logger.warn({ code: error.code, reason: error.message }, 'a backup failed');
    return error;
  }
}
