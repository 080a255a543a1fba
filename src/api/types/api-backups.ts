/** What the HTTP API needs from the backups that a member takes by itself. */
import type { Catalog } from '../../core/schema/catalog.ts';
import type { FileTransfer } from '../../runtime/backup/file-transfer.ts';
import type {
  BackupChanges,
  BackupsOperator,
  Undeleted,
  UndeleteOptions,
} from '../../runtime/backup/history/contract.ts';
import type { ApiSpace } from './api-spaces.ts';

/** A running space. `space` is undefined for the default one. */
export interface LiveSpace {
  readonly space: string | undefined;
  readonly target: FileTransfer;
  readonly catalog: Catalog | undefined;
}

/** The methods that read a backup throw `NotFound`, `BackupBroken`, `BackupFailed`, `StorageFull` and `Overloaded`. */
export interface ApiBackups extends BackupsOperator {
  /** Opens a space as it is in a backup, read-only. */
  open(id: string, space: string | undefined): Promise<ApiSpace>;
  changes(id: string, live: LiveSpace, prefix: string, after: string | undefined): Promise<BackupChanges>;
  undelete(live: LiveSpace, options: UndeleteOptions & { readonly signal: AbortSignal }): Promise<Undeleted>;
}
