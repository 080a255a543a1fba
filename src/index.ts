/// <reference lib="esnext.disposable" preserve="true" />
/**
 * `hearsay`: a replicated key-value store whose values are CRDTs. Start with `open`.
 */
export type { LinkStatus, Pace, PeerReport, PeerState, Role } from './protocol/terms.ts';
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
} from './inspect/reports.ts';
export { HearsayError } from '../crdts/error.ts';
export type { ErrorCode } from '../crdts/error-code.ts';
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
} from '../crdts/handles.ts';
export type { AppStore } from './store/app-store.ts';
export type { OrderedStore, RangeOptions } from '../crdts/store.ts';
export type { Storable, Value } from '../crdts/value.ts';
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
} from './coordination/coordination.ts';
export type {
  AgreementOperator,
  AgreementReport,
  HeldLease,
  InitOptions,
  QueueDepth,
  RecoverOptions,
} from './coordination/operator.ts';
export type { DetectorOptions } from './cluster/detector.ts';
export type { MemberEntry, MemberStatus } from './cluster/membership.ts';
export type { ListedToken, TokenEntry } from './cluster/tokens.ts';
export type { SpaceReader } from './replica/rules/reader.ts';
export type { AnyRule, BatchRule, ProposedWrite, ReadingRule, Rule } from './replica/rules/rule.ts';
export type { AppClaims } from './cluster/grants.ts';
export type { Receipt, ReplicatedOptions, Replication, Write } from './node/write.ts';
export { type Compacted, compact, type CompactOptions } from './backup/compact.ts';
export type { Lost } from './backup/salvage.ts';
export type { ExportedItem } from './backup/export.ts';
export type { ImportResult } from './backup/import.ts';
export type { BackupOptions } from './backup/backup.ts';
export type { BackupSpaces } from './backup/format.ts';
export {
  type BackupInfo,
  backupInfo,
  backupSince,
  type Restored,
  type RestoredSpaces,
  restore,
  type RestoreOptions,
  type RestoreProgress,
} from './backup/restore.ts';
export type { JournalOptions, ListenOptions, OpenOptions, SwarmOptions, TokenFunction } from './node/options.ts';
export type { SignInStatus } from './node/sign-in.ts';
export type { DestroyOptions } from './store/destroying.ts';
export type { DiscoveryStatus, Sighting } from './discovery/contract.ts';
export { type Nearby, nearby, type NearbyOptions } from './discovery/nearby.ts';
export type { Durability, Snapshot, Storage } from './storage/contract.ts';
export { type ClusterKey, generateKey, parseKey } from './auth/key.ts';
export { type IssueOptions, issueToken } from './auth/issuer.ts';
export type { SpaceStatus } from './node/space-leaves/space-leaf.ts';
export type { SpaceRight } from './cluster/grants.ts';
export type { Invitation } from './auth/invitation.ts';
export { type KeySource, loadKey, saveKey } from './auth/key-file.ts';
export type { ContentsOptions, Inspector } from './store/inspector.ts';
export type { Log, Logger } from './node/logger.ts';
export type { MeshStatus } from './node/mesh.ts';
export type { TargetStatus } from './node/target.ts';
export type { PeersStatus } from './node/network.ts';
export type { Level } from './quorum/levels.ts';
export { type OpenReadOnlyOptions, openReadOnly, type ReadOnlyStore } from './store/read-only.ts';
export type { MemberReport, ReplicaStatus } from './replica/contract.ts';
export type { ClockTrouble } from './replica/wall-clock.ts';
export type { Scope } from './node/scope.ts';
export {
  type Copies,
  type ExportOptions,
  type RefreshOptions,
  type SessionOptions,
  type Space,
  type SpaceEvents,
  type Store,
  type StoreEvents,
  type StoreStatus,
  type SyncedOptions,
  type TokenOptions,
} from './store/store.ts';
export { open } from './store/open.ts';
export type { ListSpacesOptions, Placement, SpaceChange, SpacesOperator, SpacesWait } from './http/api-spaces.ts';
export type { LeafStatus } from './store/standing.ts';
export type { Session, View, WriteOptions } from './store/view.ts';
export type { ListingBegins, ListingEnds, Watch, WatchChange, WatchItem, WatchOptions } from './store/watch.ts';
