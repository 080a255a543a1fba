/** The option `backups`: where and how often a member backs itself up. */
import { sep } from 'node:path';
import { check, checkNames, isCount, isText } from '../../platform/system/checks.ts';
import { realPathOf } from '../../platform/system/real-path.ts';

export interface BackupsOptions {
  /** The directory of the backups, preferably on another disk. It is created if necessary. Several members may share it. */
  readonly dir: string;
  /** The time between backups, at least one second. Default: one hour. */
  readonly everyMs?: number | undefined;
  /**
   * How far back the backups reach, at most 100,000 times `everyMs`. If it is less than `everyMs`, no backup expires, and
   * the member logs a warning. Default: 7 days, but from 1 to 5,000 times `everyMs`.
   */
  readonly keepMs?: number | undefined;
  /** The most bytes that this member's backups may take. Default: a quarter of the disk. */
  readonly bytesMax?: number | undefined;
}

export interface BackupsConfig {
  readonly dir: string;
  readonly everyMs: number;
  readonly keepMs: number;
  readonly bytesMax: number | undefined;
}

/** Each backup is a file, and the directory is listed for every backup. */
export const BACKUPS_MAX = 5_000;
/** A stop waits this long for its backup. `docker stop` allows 10 s by default, and the files in ops/ allow 20 s. */
export const LAST_BACKUP_MS = 8_000;
/**
 * The largest `keepMs`, in multiples of `everyMs`. A *chain* is a full backup and the incremental ones after it. Old
 * chains keep only their full backup (src/runtime/backup/history/retention.ts), so the files of such a long history
 * still fit `BACKUPS_MAX`.
 */
const INTERVALS_MAX = 100_000;
const HOUR_MS = 3_600_000;

interface Options {
  readonly backups?: BackupsOptions | undefined;
  readonly role?: unknown;
  readonly listen?: unknown;
}

/** Returns the option with its defaults, and the other options. Throws `InvalidOption`. */
export function splitBackups<All extends Options>(options: All): [BackupsConfig | undefined, All] {
  if (typeof options !== 'object' || options === null || !('backups' in options)) return [undefined, options];
  const { backups, ...others } = options;
  if (backups === undefined) return [undefined, others as All];
  check('backups', backups, typeof backups === 'object' && backups !== null, "an object such as { dir: './backups' }");
  check('backups', '(an object)', options.role !== 'leaf', 'omitted for a leaf. Back up a member');
  checkNames(backups, ['dir', 'everyMs', 'keepMs', 'bytesMax']);
  const { dir, everyMs = HOUR_MS, keepMs = defaultKeepMs(everyMs), bytesMax } = backups;
  check('backups.dir', dir, isText(dir) && dir !== '' && !dir.includes('\0'), 'the path of a directory');
  const served = (options.listen as { readonly serve?: unknown } | undefined)?.serve;
  const isServed = isText(served) && (realPathOf(dir) + sep).startsWith(realPathOf(served) + sep);
  check('backups.dir', dir, !isServed, 'outside the directory of the web app, whose files anybody can download');
  check('backups.everyMs', everyMs, isCount(everyMs, 1_000, 8_760 * HOUR_MS), 'from one second to one year, in ms');
  const range = 'from 1 ms to 100,000 times the time between backups';
  check('backups.keepMs', keepMs, isCount(keepMs, 1, INTERVALS_MAX * everyMs), range);
  const isSize = bytesMax === undefined || isCount(bytesMax, 1, Number.MAX_SAFE_INTEGER);
  check('backups.bytesMax', bytesMax, isSize, 'a positive number of bytes');
  return [{ dir, everyMs, keepMs, bytesMax }, others as All];
}

const defaultKeepMs = (everyMs: number): number => Math.max(everyMs, Math.min(168 * HOUR_MS, BACKUPS_MAX * everyMs));
