/**
 * Decides which backups stay. It does no I/O.
 *
 * A chain expires when the later ones reach back `keepMs`. The time from one backup to the next counts as at most one
 * interval, so neither a wall clock that jumps nor a long outage makes the history expire at once.
 *
 * A year of hourly backups is more than `BACKUPS_MAX` files. The oldest chains then keep only their full backup, which
 * leaves one a day. The sequence numbers still tell how many intervals lie between two of those.
 *
 * A *chain* is a full backup and the incremental ones after it (backup-directory.ts). The *interval* is `everyMs`, the
 * time between two scheduled backups.
 */
import { BACKUPS_MAX, type BackupsConfig } from '../../options/backups.ts';

type Retention = Pick<BackupsConfig, 'everyMs' | 'keepMs'>;

interface Numbered {
  readonly number: number;
  readonly backup: { readonly createdMs: number };
}

/** Reading a backup replays its chain, and a corrupt file costs the rest of its chain. */
const CHAIN_FILES_MAX = 24;

/** Such a retention is a mistake, like `6m` for six months. No backup expires by it. */
export const isTooShort = ({ everyMs, keepMs }: Retention): boolean => keepMs < everyMs;

const reachMsOf = (retention: Retention): number =>
  isTooShort(retention) ? Number.POSITIVE_INFINITY : retention.keepMs;

/** Chains expire whole, so long ones would keep data far beyond the retention. */
export const chainFilesMaxOf = (retention: Retention): number =>
  Math.min(CHAIN_FILES_MAX, Math.ceil(reachMsOf(retention) / retention.everyMs / 2));

/** Revocations and stops add files to a chain, up to this many times its usual length. */
export const EXTRA_FACTOR = 6;

/**
 * Whether the next scheduled backup should start a new chain. A chain must also span its usual time, because more full
 * backups would make the size limit delete the oldest ones early.
 */
export function isComplete(chain: readonly Numbered[], retention: Retention): boolean {
  const filesMax = chainFilesMaxOf(retention);
  if (chain.length >= EXTRA_FACTOR * filesMax) return true;
  const spanMs = chain.slice(1).reduce((sum, file, at) => sum + gapMs(chain[at] as Numbered, file, retention), 0);
  // Half an interval allows for backups that are a little early by the wall clock.
  return chain.length >= filesMax && spanMs >= (filesMax - 1.5) * retention.everyMs;
}

/** Returns the files to keep, oldest first, like `chains`. They include the whole newest chain. */
export function retained<File extends Numbered>(chains: readonly (readonly File[])[], retention: Retention): File[] {
  const unexpired = chains.slice(expiredCount(chains, retention));
  let excess = unexpired.flat().length - BACKUPS_MAX;
  const kept: File[] = [];
  for (const chain of unexpired) {
    const files = excess > 0 && chain !== unexpired.at(-1) ? chain.slice(0, 1) : chain;
    excess -= chain.length - files.length;
    kept.push(...files);
  }
  return kept.slice(-BACKUPS_MAX);
}

function expiredCount(chains: readonly (readonly Numbered[])[], retention: Retention): number {
  let ageMs = 0;
  let later: Numbered | undefined;
  for (const chain of chains.toReversed()) {
    for (const file of chain.toReversed()) {
      if (later !== undefined) ageMs += gapMs(file, later, retention);
      later = file;
    }
    if (ageMs >= reachMsOf(retention)) return chains.indexOf(chain);
  }
  return 0;
}

function gapMs(earlier: Numbered, later: Numbered, retention: Retention): number {
  // More than a chain is missing if the backups in between went to another disk.
  const intervals = Math.min(later.number - earlier.number, chainFilesMaxOf(retention));
  return Math.max(0, Math.min(later.backup.createdMs - earlier.backup.createdMs, intervals * retention.everyMs));
}
