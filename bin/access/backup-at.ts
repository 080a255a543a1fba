/** `--at`: finds the backup that a command reads, and names it. */
import type { KeptBackup, RemoteSpace } from '../../src/api/client/index.ts';
import { spanText } from '../../src/api/diagnosis/backups.ts';
import { offsetText, secondText, unheardText } from '../../src/api/diagnosis/freshness.ts';
import { WORDING } from '../formats/freshness-text.ts';
import { EXIT, Failure, usageFailure } from '../output/failure.ts';
import { oneLine } from '../output/output.ts';
import { timeText } from '../formats/records.ts';
import { type At, isFuture } from '../input/times.ts';

/** How long a request may stay silent. The node sends nothing while it takes or unpacks a backup. */
export const BACKUP_WAIT_MS = 6 * 3_600_000;

export const backupsOf = async (data: RemoteSpace): Promise<readonly KeptBackup[]> =>
  (await data.request<{ items: KeptBackup[] }>('GET', '/v1/backups', { waitMs: BACKUP_WAIT_MS })).json.items;

/** Returns the last backup that was taken at or before the time. */
export async function backupAt(data: RemoteSpace, at: At): Promise<KeptBackup> {
  const backups = await backupsOf(data);
  const [found, oldest] = [findBackup(backups, at), backups[0]];
  if (found !== undefined) return found;
  const text =
    oldest === undefined
      ? 'The member has no backup yet.'
      : 'id' in at
        ? `The member has no backup ${at.id}.`
        : `There is no backup from ${secondText(at.ms)} or earlier. The oldest is ${backupText(oldest)}.`;
  throw new Failure(EXIT.failed, 'BackupMissing', text, { hint: 'See: hearsay backups list' });
}

/** `backups` are in the order in which they were taken. After a clock was set back, their times are not. */
export function findBackup(backups: readonly KeptBackup[], at: At): KeptBackup | undefined {
  if ('id' in at) return backups.findLast(({ id }) => id.startsWith(at.id));
  const candidates = backups.filter(({ createdMs }) => createdMs <= at.lastMs);
  const exact = candidates.findLast(({ createdMs }) => createdMs >= at.ms);
  if (exact === undefined && isFuture(at.ms))
    throw usageFailure('That time is in the future.', 'See: hearsay backups list');
  return exact ?? candidates.at(-1);
}

/** Returns for each backup a time that selects it. Backups of the same second get milliseconds. */
export function listedTimes(backups: readonly KeptBackup[]): string[] {
  const seconds = backups.map(({ createdMs }) => Math.floor(createdMs / 1_000));
  return backups.map(({ createdMs }) => {
    const second = Math.floor(createdMs / 1_000);
    const isAlone = seconds.indexOf(second) === seconds.lastIndexOf(second);
    return isAlone ? secondText(createdMs) : timeText(createdMs) + offsetText(createdMs);
  });
}

/** `5d1c09c4, taken by ann at 2030-01-01 12:00:00+01:00 (2 hours ago)`. */
export function backupText({ id, member, createdMs, unheard }: KeptBackup): string {
  const ageMs = Date.now() - createdMs;
  const age = ageMs < 0 ? '' : ` (${spanText(ageMs)} ago)`;
  const lack = unheard === undefined ? '' : `, which may lack ${unheardText(unheard, WORDING)}`;
  return `${id.slice(0, 8)}, taken by ${oneLine(member)} at ${secondText(createdMs)}${age}${lack}`;
}
