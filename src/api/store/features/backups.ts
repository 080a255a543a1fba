/** The backups that a member takes by itself, and what is read from them. It is loaded only with the option `backups`. */
import { resolve } from 'node:path';
import { keyPrefix, keysPrefix } from '../../../../crdts/encoding/path.ts';
import { hasRevocationBeyond, isRevocationPath } from '../../../core/cluster/revocations.ts';
import { changesBetween } from '../../../runtime/backup/history/changes.ts';
import type { Undeleted } from '../../../runtime/backup/history/contract.ts';
import { scanForExpired } from '../../../runtime/backup/history/deletes.ts';
import { recordsOf } from '../../../runtime/node/records-of.ts';
import { Schedule } from '../../../runtime/backup/history/schedule.ts';
import { chooseBackup, KeyTally, Undelete } from '../../../runtime/backup/history/undelete.ts';
import type { BackupsConfig } from '../../../runtime/options/backups.ts';
import type { ApiBackups } from '../../types/api-backups.ts';
import type { LocalSpace } from '../space/local-space.ts';
import { BackupCopies } from './backup-copies.ts';
import type { Feature } from './feature.ts';

export interface MemberBackups extends Feature {
  readonly operator: ApiBackups;
  /** Call once the store is open. */
  start(): Promise<void>;
}

export function memberBackups(local: LocalSpace, options: BackupsConfig): MemberBackups {
  const config = { ...options, dir: resolve(options.dir) };
  const schedule: Schedule = new Schedule({
    config,
    home: local.config.dir === null ? null : resolve(local.config.dir),
    node: () => local.node.id,
    logger: local.config.logger,
    backup: (each) => local.backup(each),
    hasRevocationBeyond: (clock) => hasRevocationBeyond(local.replica.engine, clock),
    isReady: () => local.isReady,
    tidy: () => copies.drop(),
  });
  const copies = new BackupCopies(schedule, config.dir);

  const undelete: ApiBackups['undelete'] = async ({ space, target, catalog }, asked) => {
    const { prefix, withParts = false, addsAmounts = false, addsCounters = false, isDryRun = false, signal } = asked;
    const start = asked.isExact ? keyPrefix(prefix) : keysPrefix(prefix);
    await schedule.list();
    const choose = (closing: AbortSignal): Promise<Pick<Undeleted, 'backup' | 'earlier'>> =>
      chooseBackup(schedule.directory, target, { start, space, withParts, signal: AbortSignal.any([signal, closing]) });
    const chosen = asked.backup === undefined ? await schedule.inTurn(choose) : undefined;
    const [id, earlier] = [asked.backup ?? chosen?.backup?.id, chosen?.earlier ?? []];
    const none = new KeyTally();
    if (id === undefined)
      return {
        backup: null,
        restored: none,
        files: 0,
        summed: none,
        recounted: none,
        expiring: none,
        kept: none,
        withoutContents: none,
        withoutParent: none,
        missingParents: none,
        earlier,
      };
    const { backup, engine: source, release } = await copies.open(id, space);
    try {
      const expired = await schedule.inTurn((closing) =>
        scanForExpired(schedule.directory, id, recordsOf(source), {
          start,
          space,
          signal: AbortSignal.any([signal, closing]),
        }),
      );
      const done = await new Undelete({
        backup,
        source,
        expired,
        target,
        catalog,
        start,
        withParts,
        addsAmounts,
        addsCounters,
        isDryRun,
        signal,
      }).run();
      if (!isDryRun) local.config.logger.info({ space, file: backup.file, keys: done.restored.count }, 'undeleted');
      return { ...done, earlier };
    } finally {
      release();
    }
  };

  return {
    start: () => schedule.start(),
    pathsChanged: (paths) => {
      if (paths === null || paths.some(isRevocationPath)) schedule.revoked(paths !== null);
    },
    close: async () => schedule.stop(),
    closed: () => {
      const { identity } = local.replica;
      // A member that has left has handed its spaces over. Its newest backup must stay one that has them.
      const isWanted = identity.isKnown && !(identity.hasSpaces && identity.self.status === 'left');
      return schedule.close(isWanted ? (each) => local.finalBackup(each) : null, () =>
        copies
          .drop(true)
          .catch((error: unknown) => local.config.logger.warn({ error }, 'cannot remove the copy of a backup')),
      );
    },
    operator: {
      status: () => schedule.status(),
      list: () => schedule.list(),
      take: (asked) => schedule.take(asked),
      open: (id, space) => copies.open(id, space),
      changes: async (id, { space, target }, prefix, after) => {
        const { backup, engine, release } = await copies.open(id, space);
        try {
          return changesBetween(engine, backup.createdMs, target.node.subject().engine, prefix, after);
        } finally {
          release();
        }
      },
      undelete,
    },
  };
}
