/** The commands on the backups that a member takes by itself: `backups list`, `backups now`, `diff --at` and `undelete`. */
import type { BackupChanges, KeptBackup, KeyCount, Undeleted } from '../../src/api/client/index.ts';
import { counted } from '../../src/api/diagnosis/text.ts';
import { BACKUP_WAIT_MS, backupAt, backupsOf, backupText, listedTimes } from '../access/backup-at.ts';
import { confirm } from '../input/confirm.ts';
import { EXIT, Failure, usageFailure } from '../output/failure.ts';
import { bytesText, exactCountText } from '../formats/format.ts';
import { note, oneLine, print, printJson, table } from '../output/output.ts';
import { placeText, rowsText, valueText } from '../formats/records.ts';
import { type NodeOptions, sourceOf } from '../access/source.ts';
import type { At } from '../input/times.ts';
import { warnOfWildcards } from '../input/wildcards.ts';
import { collectionAt, collectionsFor } from './described-rows.ts';
import { secondText, unheardText } from '../../src/api/diagnosis/freshness.ts';
import { checkFreshness } from '../access/freshness.ts';
import { WORDING } from '../formats/freshness-text.ts';

const NONE: KeyCount = { count: 0, keys: [] };
const WAIT = { waitMs: BACKUP_WAIT_MS };

export async function listBackups({ json, ...options }: NodeOptions): Promise<void> {
  await using source = await sourceOf(options);
  const backups = await backupsOf(source.data);
  if (json) for (const backup of backups) await printJson(backup);
  else if (backups.length === 0) note('No backups yet.');
  else {
    const times = listedTimes(backups);
    const hasStale = backups.some(({ unheard }) => unheard !== undefined);
    const rows = backups.map(({ id, bytes, file, unheard }, i) => [
      id.slice(0, 8),
      times[i] as string,
      bytesText(bytes),
      oneLine(file),
      ...(hasStale ? [asOfText(unheard)] : []),
    ]);
    for (const line of table(['BACKUP', 'TAKEN', 'SIZE', 'FILE', ...(hasStale ? ['COMPLETE AS OF'] : [])], rows))
      await print(line);
  }
}

/** The time of a backup's data, if that is earlier than the backup, and the member that holds it back. */
function asOfText([oldest, ...more]: KeptBackup['unheard'] = []): string {
  if (oldest === undefined) return '';
  const time = oldest.heardMs === null ? 'unknown' : secondText(oldest.heardMs);
  return `${time} (${oneLine(oldest.name)}${more.length === 0 ? '' : ` and ${more.length} more`})`;
}

export interface TakeOptions extends NodeOptions {
  readonly acceptDisk?: boolean;
}

export async function takeBackup({ json, acceptDisk, ...options }: TakeOptions): Promise<void> {
  await using source = await sourceOf(options);
  const backup = await source.ask<KeptBackup>('POST', '/v1/backups', {}, { acceptDisk }, WAIT);
  await (json ? printJson(backup) : print(`${oneLine(backup.file)}: ${bytesText(backup.bytes)}`));
  if (backup.unheard !== undefined) note(`It may lack ${unheardText(backup.unheard, WORDING)}.`);
}

export interface ChangesOptions extends NodeOptions {
  readonly at: At;
  readonly limit?: number;
  readonly all?: boolean;
}

/** `hearsay diff --at`. */
export async function diffWithBackup({ at, json, limit = 1_000, all, ...options }: ChangesOptions): Promise<void> {
  await using source = await sourceOf(options);
  await checkFreshness(source, options);
  const backup = await backupAt(source.data, at);
  note(`Comparing with the backup ${backupText(backup)}.`);
  const sideText = (side: BackupChanges['items'][number]['now']): string => (side ? valueText(side) : '(absent)');
  const rows: string[][] = [];
  let count = 0;
  for (let after: string | null | undefined; after !== null; ) {
    const page: BackupChanges = await source.ask(
      'GET',
      '/v1/backup-changes',
      { backup: backup.id, after },
      undefined,
      WAIT,
    );
    for (const item of page.items) {
      if (++count > limit && !all) continue;
      if (json) await printJson(item);
      else
        rows.push([
          placeText(item as Parameters<typeof placeText>[0]),
          item.type,
          sideText(item.before),
          sideText(item.now),
        ]);
    }
    after = page.next;
  }
  for (const line of rowsText(['WHERE', 'TYPE', 'THEN', 'NOW'], rows)) await print(line);
  const more = count > limit && !all ? ` The first ${exactCountText(limit)} are shown; add --all for the rest.` : '';
  note(count === 0 ? 'No value has changed.' : `${counted(count, 'record has', 'records have')} changed.${more}`);
  if (count > 0) process.exitCode = EXIT.failed;
}

export interface UndeleteOptions extends NodeOptions {
  readonly at?: At;
  readonly exact?: boolean;
  readonly parts?: boolean;
  readonly addAmounts?: boolean;
  readonly addCounters?: boolean;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
}

export async function undelete(prefix: string, flags: UndeleteOptions): Promise<void> {
  const { at, exact, parts, addAmounts, addCounters, dryRun, yes, json, ...options } = flags;
  await using source = await sourceOf(options);
  const ask = (backup: KeptBackup | undefined, isDryRun: boolean): Promise<Undeleted> =>
    source.ask(
      'POST',
      '/v1/undelete',
      {},
      { prefix, exact, backup: backup?.id, parts, addAmounts, addCounters, dryRun: isDryRun },
      WAIT,
    );
  // This refuses a node that is too old, whose plan would lack fields.
  await source.client.status();
  const plan = await ask(at && (await backupAt(source.data, at)), true);
  const latest = plan.backup ?? (await backupsOf(source.data)).at(-1);
  if (latest === undefined)
    throw new Failure(EXIT.failed, 'BackupMissing', 'The member has no backup yet.', { hint: 'See: hearsay status' });
  if (!json) for (const line of planLines(plan, latest, parts === true)) await print(line);
  if (plan.restored.count === 0) warnOfWildcards(prefix, 'hearsay undelete');
  if (!json) await noteTrash(prefix, options);
  const doubt = doubtOf(plan);
  if (doubt !== undefined && yes && !dryRun) throw usageFailure(`${doubt[0]} Nothing was changed.`, doubt[1]);
  if (doubt !== undefined) note(doubt.join(' '));
  let result = plan;
  if (!dryRun && plan.backup !== null) {
    if (!yes && plan.restored.count > 0) await confirm('An undelete', 'undelete');
    // With nothing left to restore, this still closes an interrupted undelete.
    if (yes || plan.restored.count > 0) result = { ...(await ask(plan.backup, false)), earlier: plan.earlier };
    if (!json && plan.restored.count > 0) await print(`Brought back ${restoredText(result)}.`);
  }
  if (json) await printJson({ ...result, isDryRun: dryRun === true });
  if (result.withoutContents.count > 0 || result.withoutParent?.count > 0) process.exitCode = EXIT.failed;
}

async function noteTrash(prefix: string, options: NodeOptions): Promise<void> {
  const key = prefix.includes('/') ? prefix : `${prefix}/`;
  if (collectionAt(await collectionsFor(options), key)?.trash === undefined) return;
  note('A row in the trash is not missing, and one that the backup has in the trash returns there. See: hearsay trash');
}

/**
 * Returns a warning if an earlier delete was larger than the one that is being undone. The user probably wants to undo that
 * one, and a small, unrelated delete has followed it.
 */
function doubtOf({
  backup,
  restored,
  recounted,
  earlier,
}: Undeleted): readonly [what: string, todo: string] | undefined {
  const [largest] = earlier.toSorted((a, b) => b.count - a.count);
  const count = restored.count + recounted.count;
  if (backup === null || largest === undefined || largest.count <= count || count === 0) return undefined;
  return [
    `An earlier delete, of ${counted(largest.count, 'key')}, is larger than the latest one.`,
    `Choose it with --at ${largest.backup.id.slice(0, 8)}, or the latest one with --at ${backup.id.slice(0, 8)}.`,
  ];
}

const restoredText = ({ restored, files }: Undeleted): string =>
  `${counted(restored.count, 'key')}${files > 0 ? `, including ${counted(files, 'file')}` : ''}`;

/** `latest` is the member's latest backup, if the plan has none. */
function planLines(plan: Undeleted, latest: KeptBackup, withParts: boolean): string[] {
  const { backup, restored, summed, recounted, expiring, kept, withoutContents, earlier } = plan;
  // A member of 0.6.0 does not report these.
  const { withoutParent = NONE, missingParents = NONE } = plan as Partial<Undeleted>;
  const section = (title: string, { count, keys }: KeyCount): string[] => [
    ...(count > 0 ? [title] : []),
    ...keys.map((key) => `  ${oneLine(key)}`),
    ...(count > keys.length ? [`  and ${exactCountText(count - keys.length)} more`] : []),
  ];
  const parts = withParts ? '' : ' For fields or elements of keys that exist, add --parts.';
  return [
    ...(backup === null
      ? [
          `Nothing to bring back: no ${earlier.length > 0 ? 'further ' : ''}key that the backups have under this prefix is missing.${parts}`,
          `The latest backup is ${backupText(latest)}. For keys that were written after it, try another member.`,
        ]
      : [`Backup: ${backupText(backup)}`, ...(restored.count === 0 ? ['Nothing to bring back.'] : [])]),
    ...section(`To bring back ${restoredText(plan)}:`, restored),
    ...section(`To add old amounts to new ones in ${counted(summed.count, 'key')}:`, summed),
    ...section(
      `To leave the new amount in ${counted(recounted.count, 'key')} whose counter or stock has begun again; --add-amounts adds the old one, with --parts once the rest of the key is back:`,
      recounted,
    ),
    ...section(
      `In ${counted(expiring.count, 'key')}, what comes back ends at a deadline that was set after the backup, unless you remove that deadline:`,
      expiring,
    ),
    ...section(
      `To leave ${counted(kept.count, 'existing key')} with parts missing; --parts brings those back, unless the key had a deadline:`,
      kept,
    ),
    ...section(`The backup lacks the contents of ${counted(withoutContents.count, 'file')}:`, withoutContents),
    ...section(
      `To leave ${counted(withoutParent.count, 'key')} deleted, which would not show without a parent:`,
      withoutParent,
    ),
    ...section('First bring back these parents, with "hearsay trash restore" or "hearsay undelete":', missingParents),
    ...(earlier.length > 0 ? ['Earlier deletes, which stay unless you choose their backup:'] : []),
    ...earlier.map(
      ({ backup: { id, createdMs }, count }) =>
        `  --at ${id.slice(0, 8)}   ${counted(count, 'key')} deleted after ${secondText(createdMs)}`,
    ),
  ];
}
