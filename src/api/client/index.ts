/**
 * `hearsay/client`: a typed client for the HTTP API (docs/reference/HTTP.md). It runs wherever `fetch` exists. Start
 * with `Client`.
 */
export type {
  ActorReport,
  BucketDigests,
  ClockAnswer,
  ClockReport,
  ComparedMember,
  Comparison,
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
  MissingFile,
  MissingFiles,
  NamedDot,
  Outcome,
  PendingDelete,
  PendingDeletes,
  RecordDigest,
  RecordDigests,
  RecordPlace,
  ReplacedValue,
  SeenChain,
  StockAccount,
  VerifyEvent,
  VerifyFinding,
  VerifyProgress,
  VerifyReport,
  WaitsFor,
} from '../../core/inspect/reports.ts';
export type {
  AddJobOptions,
  AgreedKey,
  AgreedReadOptions,
  AgreedUpdate,
  AgreedValue,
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
} from '../../runtime/coordination/coordination.ts';
export type { AgreementReport, InitOptions, RecoverOptions } from '../../runtime/coordination/operator.ts';
export type { FeedChange, FeedMarker, FeedWriter, KeyDeleted, KeySet, KeyUnreadable } from '../../core/feed/change.ts';
export type {
  Feed,
  FeedBatch,
  FeedOptions,
  FeedStatus,
  OpenFeed,
  RowChange,
  RowFeedOptions,
} from '../../runtime/feed/contract.ts';
export type {
  BackupChanges,
  BackupsStatus,
  KeptBackup,
  KeyCount,
  Undeleted,
} from '../../runtime/backup/history/contract.ts';
export type { RemoteFeeds } from './feeds.ts';
export { fromJson, type Json, parseJson, toJson } from '../http/json.ts';
export type { Value } from '../../../crdts/encoding/value.ts';
export type { RecoveryDevice, RecoveryOptions, RecoveryStatus, SuspendedRight, TurnedAway } from '../types/recovery.ts';
export type { Warning } from '../types/warnings.ts';
export type { Finding } from '../diagnosis/diagnosis.ts';
export type * from '../types/responses.ts';
export type { Storable } from '../../../crdts/encoding/value.ts';
export {
  Client,
  type ClientOptions,
  type IssueOptions,
  type RemoteAgreement,
  type RemoteRecovery,
  type TokenOptions,
} from './client.ts';
export type { SpacesSummary } from '../../core/spaces/summary.ts';
export type { StockReport, StockShare } from '../../core/inspect/stock/stocks.ts';
export type { HappenedTake } from '../../core/inspect/stock/take-notes.ts';
export type { Reclaimed, ReclaimOptions } from '../types/stock.ts';
export type { BatchOperation, RowOperation } from './batch.ts';
export type { ShardedKeys } from './sharded.ts';
export type { BackupOptions, ListOptions, RemoteSession, RemoteSpace, ReportPage } from './space.ts';
export type { Placement, RemoteSpaces, SpaceChange, SpaceLocation, SpaceNames } from './spaces.ts';
export type { FileDownload, FileGetOptions, FileProgress, FilePutOptions, RemoteFile, RemoteFiles } from './files.ts';
export type { LeftRecord, MoveOptions, MoveResult } from './move.ts';
export type { ServerEvent } from './events.ts';
export {
  type BiasOption,
  type DeleteOptions,
  type ReadOptions,
  type RemoteCounter,
  type RemoteFlag,
  type RemoteList,
  type RemoteMap,
  type RemotePlace,
  type RemoteRegister,
  type RemoteSet,
  type RemoteStock,
  type TtlOption,
  type WriteOptions,
} from './places.ts';
export type { FieldEdit } from '../../../crdts/rows/row-layout.ts';
export type {
  ListedRow,
  RemoteRows,
  RowField,
  RowPageOptions,
  RowReadOptions,
  RowWriteOptions,
  RowWritten,
} from './rows.ts';
export type { CallOptions, PageOptions } from './requests.ts';
export {
  ClientError,
  type ClientTokenFunction,
  type Fetch,
  type FetchInit,
  type FetchResponse,
  type Query,
  type SendOptions,
} from './http.ts';
export type { Change, Interruption, ListingMark, Socket, SocketClass, WatchItem, WatchOptions } from './watch.ts';
