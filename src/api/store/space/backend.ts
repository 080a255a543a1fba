/**
 * What the data API (space-api.ts) calls to reach a space. There is one implementation for each place where the data can be:
 *
 *     local-space.ts                 in this process
 *     features/space-handle.ts       in a local space that other handles share
 *     src/browser/store/tab-space.ts       in whichever tab leads
 *
 * The methods have the contracts of those in space-api.ts.
 */
import type { PresenceUpdate } from '../../../core/protocol/terms.ts';
import type { Level } from '../../../core/quorum/levels.ts';
import type { BackupOptions } from '../../../runtime/backup/backup.ts';
import type { ExportedItem } from '../../../runtime/backup/export.ts';
import type { Replication } from '../../../runtime/node/write.ts';
import type { Emitter } from '../emitter.ts';
import type { StoreEvents } from '../events.ts';
import type { AgreementCalls } from '../features/feature.ts';
import type { StoreStatus } from '../../types/status.ts';
import type { Copies } from '../../types/data.ts';
import type { ExportOptions, RefreshOptions, SessionOptions, SyncedOptions } from './calls.ts';
import type { Inspector } from './inspector.ts';
import type { WritingHost } from './store-host.ts';
import type { Watch } from './watch.ts';
import type { WatchOptions } from '../../types/data.ts';
import type { Reclaimed, ReclaimOptions } from '../../types/stock.ts';

export interface BackendEvents extends StoreEvents {
  /** The space has begun to close, or has failed. Apps do not see this event. src/app/live/space-state.ts listens for it. */
  stopped: [];
}

export type CatchUpOptions = Pick<SessionOptions, 'timeoutMs' | 'signal' | 'scope'>;

export interface SpaceBackend {
  readonly host: WritingHost;
  readonly emitter: Emitter<BackendEvents>;
  /** The default of `WriteOptions.w`. */
  readonly w: Level | undefined;
  /** A handle's own calls. Default: those of the space's feature. */
  readonly agreement?: AgreementCalls | undefined;
  readonly isReady: boolean;
  /** True once the status will not change any more. */
  readonly isOver: boolean;
  flush(): Promise<void>;
  refresh(key: string, options: RefreshOptions): Promise<Replication>;
  /** Resolves when the space has everything that a session's token describes. */
  catchUp(token: string | undefined, options: CatchUpOptions): Promise<void>;
  sessionToken(): Promise<string>;
  copies(key: string): Copies;
  /** Absent, or returns undefined, in a tab. */
  reclaimStock?(holder: string, options: ReclaimOptions): Promise<Reclaimed> | undefined;
  watch(prefix: string, options: WatchOptions): Watch;
  sendPresence(update: PresenceUpdate): void;
  backup(options: BackupOptions): AsyncGenerator<Uint8Array, void>;
  export(options: ExportOptions): AsyncGenerator<ExportedItem, void>;
  synced(options: SyncedOptions): Promise<void>;
  ready(options: SyncedOptions): Promise<void>;
  status(): StoreStatus;
  inspect(): Inspector;
  close(): Promise<void>;
}
