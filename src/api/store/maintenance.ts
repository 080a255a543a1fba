/** The functions of `hearsay` that work on a directory or a backup. Few programs call them, so each loads its code when it is called. */
import type * as Compact from '../../runtime/backup/compact.ts';
import type * as Restore from '../../runtime/backup/restore.ts';
import type * as ReadOnly from './read-only.ts';
import type * as RestoreCluster from './restore-cluster.ts';

const restoring = (): Promise<typeof Restore> => import('../../runtime/backup/restore.ts');

export const openReadOnly: typeof ReadOnly.openReadOnly = async (options) =>
  (await import('./read-only.ts')).openReadOnly(options);

export const compact: typeof Compact.compact = async (options) =>
  (await import('../../runtime/backup/compact.ts')).compact(options);

export const restore: typeof Restore.restore = async (options) => (await restoring()).restore(options);

export const planClusterRestore: typeof RestoreCluster.planClusterRestore = async (options) =>
  (await import('./restore-cluster.ts')).planClusterRestore(options);

export const restoreCluster: typeof RestoreCluster.restoreCluster = async (options) =>
  (await import('./restore-cluster.ts')).restoreCluster(options);

export const backupInfo: typeof Restore.backupInfo = async (file) => (await restoring()).backupInfo(file);

export const backupSince: typeof Restore.backupSince = async (file) => (await restoring()).backupSince(file);
