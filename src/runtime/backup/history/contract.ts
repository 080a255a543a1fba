/** What a member reports about the backups that it takes by itself, and about what they bring back. */
import type { Value } from '../../../../crdts/encoding/value.ts';
import type { UnheardMember } from '../../../core/replica/members/freshness.ts';

export interface KeptBackup {
  /** 32 hexadecimal digits. */
  readonly id: string;
  /** The name of its file in the directory of backups. */
  readonly file: string;
  /** The name of the member that took it. */
  readonly member: string;
  readonly createdMs: number;
  readonly bytes: number;
  /** An incremental backup needs those before it, back to the last full one. */
  readonly isIncremental: boolean;
  /** The members whose writes it may lack, each with the time up to which it has them. Absent if none is known. */
  readonly unheard?: readonly UnheardMember[];
}

export interface BackupsStatus {
  readonly everyMs: number;
  /** The number and total size of the backups that can be restored. */
  readonly count: number;
  readonly bytes: number;
  /** When the oldest of them was taken. Null if there is none. */
  readonly oldestMs: number | null;
  /** The age of the last good backup. Null if there is none. */
  readonly ageMs: number | null;
  /**
   * Whether the last good backup, or else the start of the node, is more than two intervals and a minute ago. A node
   * that has just started gets 2 minutes to take one.
   */
  readonly isOverdue: boolean;
  /** Whether the latest attempt has failed. */
  readonly isFailing: boolean;
  /** The last failure since the node started, or null. */
  readonly failure: { readonly code: string; readonly message: string; readonly atMs: number } | null;
  /** Whether the backups are on the file system of the data directory, and would be lost with it. */
  readonly isOnDataDisk?: boolean;
}

export interface TakeBackupOptions {
  /** Uses the disk that the directory is on now, although the earlier one is not mounted. Later backups do so too. */
  readonly acceptDisk?: boolean | undefined;
}

export interface BackupsOperator {
  status(): BackupsStatus;
  /** Lists the backups that can be restored, oldest first. Throws `BackupFailed` if their disk is missing. */
  list(): Promise<KeptBackup[]>;
  /** Takes a backup at once. It has all earlier writes. Throws `BackupFailed`, `StorageFull` or `RecordDamaged`. */
  take(options?: TakeBackupOptions): Promise<KeptBackup>;
}

export interface UndeleteOptions {
  readonly prefix: string;
  /** Treats `prefix` as one whole key, so `people/1` leaves out `people/10`. */
  readonly isExact?: boolean | undefined;
  /** The id of a backup. Default: the one before the latest delete under the prefix. */
  readonly backup?: string | undefined;
  /** Also brings back what is missing inside keys that exist. */
  readonly withParts?: boolean | undefined;
  /** Adds the old amount to a counter or stock that has begun again after the delete. */
  readonly addsAmounts?: boolean | undefined;
  /** Does so only for counters. */
  readonly addsCounters?: boolean | undefined;
  readonly isDryRun?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface KeyCount {
  readonly count: number;
  /** The first 20. */
  readonly keys: readonly string[];
}

/** What an undelete has done, or would do. */
export interface Undeleted {
  /** Null if no backup has anything to bring back. */
  readonly backup: KeptBackup | null;
  /** The keys that come back, or get parts back. */
  readonly restored: KeyCount;
  /** How many of them are files. */
  readonly files: number;
  /** Those of them with a counter or stock that was added to after the delete. Its old amount is added to the new one. */
  readonly summed: KeyCount;
  /** The keys with a counter or stock that has begun again, and keeps its new amount. */
  readonly recounted: KeyCount;
  /** The restored keys that got a deadline after the backup. What comes back ends at that deadline too. */
  readonly expiring: KeyCount;
  /** The keys that exist and stay as they are, although they lack parts that the backup has. */
  readonly kept: KeyCount;
  /** The files that cannot come back, because the backup lacks their contents. */
  readonly withoutContents: KeyCount;
  /** The rows that stay deleted, with their documents and files, because they would not show without `missingParents`. */
  readonly withoutParent: KeyCount;
  /** The deleted rows to bring back first. */
  readonly missingParents: KeyCount;
  /** The backups before the 10 largest earlier deletes, newest first, each with the number of keys that are still missing. */
  readonly earlier: readonly { readonly backup: KeptBackup; readonly count: number }[];
}

/** A record whose value differs from that in a backup. */
export interface BackupChange {
  readonly key: string;
  readonly fields: readonly string[];
  readonly type: string;
  readonly element?: Value;
  /** Null if the record is absent. A value of more than 1 kB is given by its size. */
  readonly before: { readonly value?: Value; readonly valueBytes?: number } | null;
  readonly now: BackupChange['before'];
}

export interface BackupChanges {
  readonly items: readonly BackupChange[];
  readonly next: string | null;
}
