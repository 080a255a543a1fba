/** Describes the backups that a member takes by itself, for `status`, `doctor` and the console. */
import type { BackupsStatus } from '../../runtime/backup/history/contract.ts';
import { bytesText, counted } from './text.ts';

const UNITS = [
  ['day', 86_400_000],
  ['hour', 3_600_000],
  ['minute', 60_000],
] as const;

/** `3 hours`. */
export function spanText(ms: number): string {
  const [unit, unitMs] = UNITS.find(([, each]) => ms >= 2 * each || (ms > 0 && ms === each)) ?? ['second', 1_000];
  return counted(Math.round(ms / unitMs), unit);
}

export function backupsText({ ageMs, count, bytes, everyMs, isOnDataDisk, isFailing }: BackupsStatus): string {
  // A member that has started without its disk does not know what is on it.
  if (ageMs === null && isFailing) return `none available; one is due every ${spanText(everyMs)}`;
  const last = ageMs === null ? 'none yet' : `the last good one is ${spanText(ageMs)} old`;
  const where = isOnDataDisk ? ', on the same disk as the data' : '';
  return `${last}; ${count.toLocaleString('en-US')} kept (${bytesText(bytes)}), one every ${spanText(everyMs)}${where}`;
}

/** Returns what is wrong and what to do, or undefined. */
export function backupsProblemOf(status: BackupsStatus): readonly [what: string, todo: string] | undefined {
  const { isFailing, isOverdue, failure, ageMs } = status;
  const last = ageMs === null ? 'No good backup is available.' : `The last good backup is ${spanText(ageMs)} old.`;
  if (isFailing) return [`The latest backup has failed. ${last}`, failure?.message ?? ''];
  return isOverdue ? [`A backup is overdue. ${last}`, 'Take one with: hearsay backups now'] : undefined;
}
