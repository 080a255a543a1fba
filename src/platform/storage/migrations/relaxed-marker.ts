/**
 * Handles the marker file of stores that an earlier build did not sync.
 *
 * With `relaxed` durability, earlier builds never synced. They left a file named `relaxed` that holds the machine's
 * boot id. If the machine has rebooted since, unsynced pages may have been lost, so the data file is rejected with
 * `StorageTorn`.
 */
import { existsSync } from 'node:fs';
import { readFile, rm } from 'node:fs/promises';
import { uptime } from 'node:os';
import { join } from 'node:path';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { syncFile } from '../fsync.ts';

const RELAXED_FILE = 'relaxed';

/**
 * Returns true if an earlier build left unsynced `relaxed` writes during this boot. Throws `StorageTorn` if it did so
 * during an earlier boot.
 */
export async function checkRelaxedMarker(dir: string, bootId: () => Promise<string>): Promise<boolean> {
  if (!existsSync(join(dir, RELAXED_FILE))) return false;
  const lastBootId = await readFile(join(dir, RELAXED_FILE), 'latin1').catch(() => undefined);
  if (lastBootId === undefined) return false;
  if (isSameBoot(lastBootId, await bootId())) return true;
  const text =
    `The machine stopped while an earlier version had the store in ${dir} open with durability 'relaxed', so its data file may be corrupt. ` +
    'Move the directory away and let this node fetch its data from its peers, or restore a backup.';
  throw new HearsayError('StorageTorn', text, { dir });
}

/** Syncs first, so that the marker file is removed only once the data is safe. */
export async function endRelaxed(dir: string, dataPath: string): Promise<void> {
  await syncFile(dataPath);
  await rm(join(dir, RELAXED_FILE), { force: true });
}

/** Linux provides a boot id. Other systems use the boot time in seconds, estimated from the wall clock. */
export async function readBootId(): Promise<string> {
  const id = await readFile('/proc/sys/kernel/random/boot_id', 'latin1').catch(() => undefined);
  return id?.trim() ?? `second ${Math.round(Date.now() / 1_000 - uptime())}`;
}

/** The wall clock may have been adjusted, so boot times within two minutes count as the same boot. */
const BOOT_SECONDS_APART_MAX = 120;

function isSameBoot(left: string, right: string): boolean {
  const [leftSecond, rightSecond] = [left, right].map((id) => /^second (\d+)$/.exec(id)?.[1]);
  if (leftSecond === undefined || rightSecond === undefined) return left === right;
  return Math.abs(Number(leftSecond) - Number(rightSecond)) <= BOOT_SECONDS_APART_MAX;
}
