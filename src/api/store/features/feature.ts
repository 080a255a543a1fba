/**
 * How a feature attaches to a space. A feature is created for one space, and `LocalSpace.attach` adds it. The space and its
 * store then call its hooks, in the order in which the features were attached. Every hook is optional.
 *
 * A tab has its own files and agreement, which it only offers to the app. Their hooks run in the leader's space.
 *
 * Two features need no hook. Write rules are part of the replica's role, and live values attach as an `ImportedFeature`
 * (src/api/access/imported.ts) and subscribe to the space.
 */
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { Connection } from '../../../platform/transport/contract.ts';
import type { FileTransfer } from '../../../runtime/backup/file-transfer.ts';
import type { Coordinating } from '../../../runtime/coordination/coordination.ts';
import type { Gateway } from '../../../runtime/coordination/gateway.ts';
import type { AgreementOperator } from '../../../runtime/coordination/operator.ts';
import type { WaitOptions } from '../../../platform/system/waiters.ts';
import type { SpacesStatus } from '../../types/status.ts';
import type { FileAccess, TrashAccess } from '../../access/features.ts';
import type { Catalog } from '../../../core/schema/catalog.ts';
import type { SpaceAccess } from '../../access/contract.ts';
import type { Write } from '../../../runtime/node/write.ts';

export interface Feature {
  /** False keeps the space from becoming ready. */
  isReady?(): boolean;
  /** Returns more fields of the space's status. */
  status?(): SpacesStatus;
  /** A batch has closed. `paths` is null if it changed too many to list. It must not call the replica's inputs. */
  pathsChanged?(paths: readonly Path[] | null): void;
  /** Called after each turn in which something happened. If `isWatched`, returns whether its status has changed. */
  moved?(isWatched: boolean): boolean;
  /** Makes the feature's own writes durable. Called before a snapshot. */
  flush?(): Promise<void> | undefined;
  /** Called when the membership table has changed. */
  membersChanged?(): void;
  /** Returns the server for an incoming connection, if the URL of its request asks for this feature. */
  serverFor?(url: string | undefined): { accept(connection: Connection): void } | undefined;
  /** Throws if `node` must not be removed from the cluster. */
  checkRemoval?(node: string, isForced: boolean): void;
  /** Throws if this node cannot leave. Called before any feature begins to leave. */
  checkLeave?(): void;
  /** Hands over this node's duties, and then calls `next` with the time that remains. Undefined if it has none. */
  leave?(options: WaitOptions, next: (options: WaitOptions) => Promise<void>): Promise<void> | undefined;
  /** Called when a member, or a leaf without a disk, begins to close. Undefined if it has no shares of stocks. Must not reject. */
  returnShares?(): Promise<unknown> | undefined;
  /** Waits a moment for peers to get the last writes, once the node takes no more. Idempotent. Must not reject. */
  deliver?(): Promise<void> | undefined;
  /**
   * Called before the space's node closes, or after a loaded copy has ended. Only a feature of the default space may reject,
   * and only to report lost writes. The store's `close` then rejects, after it has released everything.
   */
  close?(): Promise<void> | undefined;
  /** Called after the node's last commit, while its storage can still be read. Must not reject. */
  closed?(): Promise<void>;
}

export interface FilesFeature extends Feature, FileAccess {
  /** Members only: for the HTTP API, exports, imports and moves. */
  readonly transfer?: FileTransfer;
}

export interface AgreementCalls {
  /** `agreed`, `lock`, `lease` and `queue`. */
  readonly calls: Coordinating;
  /** Reaches the agreement table. It is called for every request, so it must be cheap after the first call. */
  readonly gateway: () => Promise<Gateway>;
  /** Returns calls with their own workers and leases, for one handle of a space. */
  readonly fork: (gateway?: () => Promise<Gateway>) => AgreementCalls;
  /** Stops workers and releases leases, also those of forks, while the connections are still open. Undefined if there are none. */
  readonly release: () => Promise<void> | undefined;
}

export interface AgreementFeature extends Feature, AgreementCalls {
  readonly operator: AgreementOperator;
}

export interface TrashFeature extends Feature, TrashAccess {
  /** The collections of the member's schema, and those that its program uses. */
  readonly catalog: Catalog;
  /** Whether the catalog has the collection of this key. */
  knowsRow(key: string): boolean;
  /** Deletes a row with its cascade. Returns undefined if the catalog lacks its collection. */
  deleteRow(host: SpaceAccess, key: string): Write | undefined;
}

/** The features that code outside the store uses. A space lacks those that do not work in it. */
export interface SpaceFeatures {
  readonly files?: FilesFeature | undefined;
  readonly agreement?: AgreementFeature | undefined;
}
