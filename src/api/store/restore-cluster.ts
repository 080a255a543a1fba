/**
 * Restores a cluster whose members are all lost, as one member that only needs to be started.
 *
 *     choose and verify backups ─▶ check the key, and that no old member runs ─▶ merge ─▶ take over ─▶ move into place
 *     catalog.ts                   cluster-plan.ts, old-members.ts      cluster-build.ts  take-over.ts   target.ts
 *
 * Invariant: the directory gets a store only as the last step. So nothing can start before the recovery window is open.
 */
import { join } from 'node:path';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { saveKey } from '../../platform/auth/key-file.ts';
import { ClusterKey, parseKey } from '../../platform/auth/key.ts';
import { check, checkOptions, checkSignal, isText } from '../../platform/system/checks.ts';
import { callListener } from '../../platform/system/listeners.ts';
import { catalogOf } from '../../runtime/backup/catalog.ts';
import { buildCluster } from '../../runtime/backup/cluster-build.ts';
import { type ClusterRestorePlan, planOf } from '../../runtime/backup/cluster-plan.ts';
import { refuseRunning } from '../../runtime/backup/old-members.ts';
import { buildInside, checkTarget } from '../../runtime/backup/target.ts';
import type { RecoveryOptions } from '../types/recovery.ts';
import { checkRecovery } from './features/recovery.ts';
import { open } from './open.ts';
import { takeOver } from './take-over.ts';

export interface ClusterRestoreOptions {
  /** The directory for the new store. It must be empty or not exist. It may be a mount point or a link, and keeps its owner and mode. */
  readonly dir: string;
  /** The directories of the members' backups. Files can be listed too. */
  readonly from: readonly string[];
  /** The cluster key, which no backup contains. It is saved in `dir`, for `hearsay start`. */
  readonly key?: ClusterKey | string | undefined;
  /** Accepts another key than the backups name, or none. For a key that has changed since the backup, or is lost. */
  readonly skipsKeyCheck?: boolean | undefined;
  /** Restores although a newer backup is corrupt, or slots of spaces are missing. */
  readonly allowsIncomplete?: boolean | undefined;
  /** Opens the recovery window, in which devices return what the backups lack. `{}` has the defaults. Without it, devices keep what write rules would refuse. */
  readonly recovery?: RecoveryOptions | undefined;
  /** The result of `planClusterRestore`, to restore exactly what an operator has seen. Default: a new plan. */
  readonly plan?: ClusterRestorePlan | undefined;
  readonly onProgress?: ((progress: ClusterRestoreProgress) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface ClusterRestoreProgress {
  readonly step: 'verifying' | 'restoring' | 'merging' | 'taking over';
  /** The bytes of backups that were verified, and in the later steps restored. */
  readonly bytes: number;
  /** Null while verifying. */
  readonly bytesTotal: number | null;
}

export interface RestoredCluster {
  /** The id of the new member. */
  readonly node: string;
  readonly plan: ClusterRestorePlan;
  readonly spaceCount: number;
}

/**
 * Verifies the backups and returns what `restoreCluster` would do. It changes nothing, and throws like `restoreCluster`, except
 * that it returns an incomplete plan.
 */
export async function planClusterRestore(options: ClusterRestoreOptions): Promise<ClusterRestorePlan> {
  const key = checked(options);
  const { dir, from, skipsKeyCheck = false, signal } = options;
  await checkTarget(dir);
  const onRead = (bytes: number): void => report(options, { step: 'verifying', bytes, bytesTotal: null });
  const plan = planOf(await catalogOf(from, { onRead, signal }), key, skipsKeyCheck);
  await refuseRunning(plan, key, signal);
  return plan;
}

/**
 * Restores a lost cluster from the newest good backups of its members, merged. The result is the cluster's only member: the old
 * ones are removed, it has their shares of stocks, and agreement and spaces work. See docs/lan/RECOVERY.md.
 *
 * After an error or a kill, `dir` has no store, and the call can be repeated. Throws:
 *   - `MemberAlive` if an old member answers at an address in the backups
 *   - `WrongKey` or `KeyMissing`, unless `skipsKeyCheck` is set
 *   - `BackupBroken` if no chain is good, and `BackupIncomplete` unless `allowsIncomplete` is set
 *   - `BackupForeign` if there is no backup of a member, or there are backups of several clusters
 *   - `InvalidOption`, `InvalidKey`, `DirectoryInUse`, `StorageLocked`, and the disk's errors as `restore` does
 *   - the signal's reason if it is aborted
 */
export async function restoreCluster(options: ClusterRestoreOptions): Promise<RestoredCluster> {
  const key = checked(options);
  const { dir, recovery, signal } = options;
  const plan = options.plan ?? (await planClusterRestore(options));
  if (!plan.isComplete && options.allowsIncomplete !== true) throw incomplete(plan);
  await checkTarget(dir);
  const bytesTotal = plan.chains.reduce((sum, { bytes }) => sum + bytes, 0);
  return buildInside(dir, async (storeDir) => {
    const { spaceCount, spacesWithStocks } = await buildCluster(storeDir, plan, {
      // If the old member has met a device since its backup, it has founded the cluster with this id.
      cluster: plan.cluster ?? key?.foundingId ?? plan.chains[0]?.node ?? null,
      onProgress: (step, bytes) => report(options, { step, bytes, bytesTotal }),
      signal,
    });
    report(options, { step: 'taking over', bytes: bytesTotal, bytesTotal });
    // With several old members, the new one is none of them.
    const [only, second] = plan.members;
    const store = await open({ dir: storeDir, key, alone: true, name: second === undefined ? only?.name : undefined });
    // The calls below fail with the same error.
    store.on('error', () => {});
    const { node } = store.status();
    try {
      await takeOver(store, { copies: plan.spaces?.copies, spacesWithStocks, recovery, signal });
    } finally {
      await store.close();
    }
    if (key !== undefined) saveKey(join(storeDir, 'cluster.key'), key);
    // A member may have been switched on since the plan was made.
    await refuseRunning(plan, key, signal);
    signal?.throwIfAborted();
    return { node, plan, spaceCount };
  });
}

const report = ({ onProgress }: ClusterRestoreOptions, progress: ClusterRestoreProgress): void =>
  callListener('progress', () => onProgress?.(progress));

/** Returns the key. */
function checked(options: ClusterRestoreOptions): ClusterKey | undefined {
  checkOptions(options, NAMES);
  const { dir, from, key, recovery, signal } = options;
  const isList = (list: unknown): boolean =>
    Array.isArray(list) && list.length > 0 && list.every((each) => isText(each) && each !== '');
  check('dir', dir, isList([dir]), 'the path of a directory');
  check('from', from, isList(from), 'a list of directories or files');
  check('key', undefined, key === undefined || typeof key === 'string' || key instanceof ClusterKey, 'a cluster key');
  checkSignal(signal);
  if (recovery !== undefined) checkRecovery(recovery);
  return typeof key === 'string' ? parseKey(key) : key;
}

const NAMES = ['dir', 'from', 'key', 'skipsKeyCheck', 'allowsIncomplete', 'recovery', 'plan', 'onProgress', 'signal'];

function incomplete({ damaged, spaces, createdMs, asOfMs }: ClusterRestorePlan): HearsayError {
  const missingSlotCount = spaces?.missingSlotCount ?? 0;
  const why =
    damaged[0]?.reason ??
    `The spaces of ${missingSlotCount} of ${spaces?.slots} slots are in none of these backups. Add those of the other members.`;
  const text = `${why} Nothing was changed. What can be restored is as of ${new Date(asOfMs ?? createdMs).toISOString()}.`;
  return new HearsayError('BackupIncomplete', text, { files: damaged.map(({ file }) => file), missingSlotCount });
}
