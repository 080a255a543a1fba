/** `--at`: finds the backup that a command reads, and names it. */
import type { KeptBackup, RemoteSpace } from '../src/api/client/index.ts';
import { spanText } from '../src/api/diagnosis/backups.ts';
import { EXIT, Failure } from './failure.ts';
import { oneLine } from './output.ts';
import { timeText } from './records.ts';
import type { At } from './times.ts';

/** The node sends nothing while it takes or unpacks a backup. */
export const BACKUP_WAIT_MS = 6 * 3_600_000;

export const backupsOf = async (data: RemoteSpace): Promise<readonly KeptBackup[]> =>
  (await data.request<{ items: KeptBackup[] }>('GET', '/v1/backups', { waitMs: BACKUP_WAIT_MS })).json.items;

/** Returns the last backup that was taken at or before the time. */
export async function backupAt(data: RemoteSpace, at: At): Promise<KeptBackup> {
  const backups = await backupsOf(data);
  // Times are printed and typed in whole seconds.
  const isMet = ({ id, createdMs }: KeptBackup): boolean =>
    'id' in at ? id.startsWith(at.id) : createdMs <= at.ms + (at.ms % 1_000 === 0 ? 999 : 0);
  const [found, oldest] = [backups.findLast(isMet), backups[0]];
  if (found !== undefined) return found;
  const text =
    oldest === undefined
      ? 'The member has no backup yet.'
      : 'id' in at
        ? `The member has no backup ${at.id}.`
        : `There is no backup from ${secondText(at.ms)} or earlier. The oldest is ${backupText(oldest)}.`;
  throw new Failure(EXIT.failed, 'BackupMissing', text, { hint: 'See: hearsay backups list' });
}

export const secondText = (ms: number): string => timeText(ms).slice(0, -4);

/** `5d1c09c4, taken by ann at 2030-01-01 12:00:00 (2 hours ago)`. */
export function backupText({ id, member, createdMs }: KeptBackup): string {
  const ageMs = Date.now() - createdMs;
  const age = ageMs < 0 ? '' : ` (${spanText(ageMs)} ago)`;
  return `${id.slice(0, 8)}, taken by ${oneLine(member)} at ${secondText(createdMs)}${age}`;
}
