/// <reference lib="esnext.disposable" preserve="true" />
/**
 * `hearsay`: a replicated key-value store whose values are CRDTs. Start with `open`. In a browser, all other functions throw.
 */
export type { LinkStatus, Pace, PeerReport, PeerState, Role, SeenAs } from './core/protocol/terms.ts';
export type { Freshness, UnheardMember } from './core/replica/members/freshness.ts';
export type {
  ActorReport,
  BucketDigests,
  ClockAnswer,
  ComparedMember,
  Comparison,
  Contents,
  Differences,
  DifferingDot,
  DifferingRecord,
  ExplainOptions,
  ExplainedDot,
  ExplainedRecord,
  Explanation,
  FindOptions,
  Findable,
  Found,
  FoundRecord,
  NamedDot,
  Outcome,
  Page,
  PageOptions,
  PendingDelete,
  PendingDeletes,
  RecordDigest,
  RecordDigests,
  RecordPlace,
  ReplacedValue,
  SeenChain,
  WaitsFor,
} from './core/inspect/reports.ts';
export { HearsayError } from '../crdts/errors/error.ts';
export type { ErrorCode } from '../crdts/errors/error-code.ts';
export type {
  BiasOption,
  CounterHandle,
  FlagHandle,
  List,
  ListItem,
  MapHandle,
  Place,
  RegisterHandle,
  ScanItem,
  ScanOptions,
  SetHandle,
  Thing,
  TtlOption,
} from '../crdts/handles/handles.ts';
export type { StockHandle, TakeOptions } from '../crdts/stocks/stock.ts';
export type { Completion, ReserveOptions } from '../crdts/handles/host.ts';
export type {
  RecoveryDevice,
  RecoveryOperator,
  RecoveryOptions,
  RecoveryStatus,
  SuspendedRight,
  TurnedAway,
} from './api/types/recovery.ts';
export type { Reclaimed, ReclaimOptions } from './api/types/stock.ts';
export type { StockPage, StockReport, StockShare, StocksOptions } from './core/inspect/stock/stocks.ts';
export type { HappenedTake } from './core/inspect/stock/take-notes.ts';
export type { StockStatus } from './core/replica/stock/audits.ts';
export type { AppStore } from './api/store/app-store.ts';
export type { OrderedStore, RangeOptions } from '../crdts/ordered/store.ts';
export type { Storable, Value } from '../crdts/encoding/value.ts';
export type {
  AddJobOptions,
  AgreedKey,
  AgreedReadOptions,
  AgreedUpdate,
  AgreedValue,
  CallOptions,
  Coordinating,
  HeldLock,
  Job,
  Lease,
  LeaseHandle,
  LeaseHolder,
  LeaseOptions,
  LockOptions,
  Queue,
  QueueCounts,
  QueuedJob,
  QueueWorker,
  WorkOptions,
} from './runtime/coordination/coordination.ts';
export type {
  AgreementOperator,
  AgreementReport,
  HeldLease,
  InitOptions,
  QueueDepth,
  RecoverOptions,
} from './runtime/coordination/operator.ts';
export type { DetectorOptions } from './core/cluster/detector.ts';
export type { MemberEntry, MemberStatus } from './core/cluster/membership.ts';
export type { ListedToken, TokenEntry } from './core/cluster/tokens.ts';
export type { SpaceReader } from './core/replica/rules/validation/reader.ts';
export type { AnyRule, BatchRule, ProposedWrite, ReadingRule, Rule } from './core/replica/rules/validation/rule.ts';
export type { AppClaims } from './core/cluster/grants.ts';
export type { Receipt, ReplicatedOptions, Replication, Write } from './runtime/node/write.ts';
export {
  backupInfo,
  backupSince,
  compact,
  openReadOnly,
  planClusterRestore,
  restore,
  restoreCluster,
} from './api/store/maintenance.ts';
export type { ClusterRestoreOptions, ClusterRestoreProgress, RestoredCluster } from './api/store/restore-cluster.ts';
export type { DamagedBackup } from './runtime/backup/catalog.ts';
export type { ClusterRestorePlan, PlannedChain, PlannedSpaces } from './runtime/backup/cluster-plan.ts';
export type { Compacted, CompactOptions } from './runtime/backup/compact.ts';
export type { Lost } from './runtime/backup/salvage.ts';
export type { ExportedItem } from './runtime/backup/export.ts';
export type { ImportResult } from './core/replica/data/import-items.ts';
export type { BackupOptions } from './runtime/backup/backup.ts';
export type {
  BackupsOperator,
  BackupsStatus,
  KeptBackup,
  TakeBackupOptions,
} from './runtime/backup/history/contract.ts';
export type { BackupsOptions } from './runtime/options/backups.ts';
export type { BackupSpaces } from './runtime/backup/format.ts';
export type {
  BackupInfo,
  Restored,
  RestoredSpaces,
  RestoreOptions,
  RestoreProgress,
} from './runtime/backup/restore.ts';
export type {
  JournalOptions,
  ListenOptions,
  OpenOptions,
  SwarmOptions,
  TokenFunction,
} from './runtime/options/options.ts';
export type { UpdateRequired } from './runtime/leaves/app-update.ts';
export type { OutdatedLeaf } from './runtime/leaves/version-gate.ts';
export type { SignInStatus } from './runtime/leaves/sign-in.ts';
export type { DestroyOptions } from './api/store/destroying.ts';
export type { DiscoveryStatus, Sighting } from './platform/discovery/contract.ts';
export { type Nearby, nearby, type NearbyOptions } from './platform/discovery/nearby.ts';
export type { Durability, Snapshot, Storage } from './platform/storage/contract.ts';
export { type ClusterKey, generateKey, parseKey } from './platform/auth/key.ts';
export { type IssueOptions, issueToken } from './platform/auth/issuer.ts';
export type {
  FeedChange,
  FeedMarker,
  FeedWriter,
  KeyDeleted,
  KeySet,
  KeyUnreadable,
} from './core/feed/change.ts';
export type {
  Feed,
  FeedBatch,
  FeedCollection,
  FeedOptions,
  FeedScope,
  FeedsOperator,
  FeedStatus,
  OpenFeed,
  RowChange as FeedRowChange,
  RowFeedOptions,
} from './runtime/feed/contract.ts';
export type { SpaceStatus } from './runtime/spaces/leaves/space-leaf.ts';
export type { SpaceRight } from './core/cluster/grants.ts';
export type {
  Authorization,
  Authorize,
  AuthorizeRequest,
  ReauthorizeOptions,
} from './runtime/spaces/rights/authorize.ts';
export type {
  Identify,
  IdentifyRequest,
  Identity,
  OidcOptions,
  ProviderClaims,
} from './runtime/leaves/oidc/options.ts';
export type { FunctionCall, ServerFunction, ServerFunctions } from './runtime/options/functions.ts';
export type { Backend } from './api/store/app-backend.ts';
export type { Invitation } from './platform/auth/invitation.ts';
export { type KeySource, loadKey, saveKey } from './platform/auth/key-file.ts';
export { asOwner } from './api/store/as-owner.ts';
export { keyInUse } from './platform/auth/keyring-file.ts';
export type { KeyStatus, MemberKeys } from './runtime/keys/rotation.ts';
export type { LockedOut } from './runtime/keys/token-uses.ts';
export type { ContentsOptions, Inspector } from './api/store/space/inspector.ts';
export type { Log, Logger } from './runtime/node/logger.ts';
export type { MeshStatus } from './runtime/mesh/mesh.ts';
export type { TargetStatus } from './runtime/mesh/target.ts';
export type { SwarmStatus } from './platform/transport/contract.ts';
export type { PeersStatus } from './runtime/mesh/network.ts';
export type { Level } from './core/quorum/levels.ts';
export type { OpenReadOnlyOptions, ReadOnlyStore } from './api/store/read-only.ts';
export type { MemberReport, ReplicaStatus, SyncProgress } from './core/replica/contract.ts';
export type { ClockTrouble } from './core/replica/checks/wall-clock.ts';
export type { Scope } from './runtime/node/scope.ts';
export type { Copies } from './api/types/data.ts';
export type { ExportOptions, RefreshOptions, SessionOptions, SyncedOptions } from './api/store/space/calls.ts';
export type { Space } from './api/store/space/space-api.ts';
export type { Store, TokenOptions } from './api/store/store.ts';
export type { SpaceEvents, StoreEvents } from './api/store/events.ts';
export type {
  Device,
  DeviceSpace,
  DeviceStatus,
  StoreFailure,
  DropOptions,
  LostSpace,
  Tally,
  UnsavedCounts,
} from './api/types/device.ts';
export type { StoreStatus } from './api/types/status.ts';
export { open } from './api/store/open.ts';
export type {
  ListSpacesOptions,
  OpenSpaceOptions,
  Placement,
  SpaceChange,
  SpacesOperator,
  SpacesWait,
} from './runtime/spaces/operator.ts';
export type { CatchUp, LeafStatus } from './api/types/status.ts';
export type { Session, View, WriteOptions } from './api/store/space/view.ts';
export type { ListingBegins, ListingEnds, WatchChange, WatchItem, WatchOptions } from './api/types/data.ts';
export type { Watch } from './api/store/space/watch.ts';
