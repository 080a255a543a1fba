/**
 * Groups the exports of `hearsay`, and the options of `open`, by the task that a reader has.
 *
 * The groups name their contents, so moving a source file changes no page. A new export or option must be added here,
 * or the generator fails.
 */

/** The names in each group, by its title, in the order of the page. */
export type Groups = Readonly<Record<string, string>>;

/** Returns the items of each group, in its order. Throws unless the groups name each item exactly once, and nothing else. */
export function grouped<Item extends { readonly name: string }>(
  groups: Groups,
  items: readonly Item[],
): [title: string, items: Item[]][] {
  const left = new Map(items.map((item) => [item.name, item]));
  const take = (name: string): Item => {
    const item = left.get(name);
    if (item === undefined) throw new Error(`site/api/tasks.ts lists ${name} twice, or it no longer exists.`);
    left.delete(name);
    return item;
  };
  const result = Object.entries(groups).map(([title, names]): [string, Item[]] => [title, namesIn(names).map(take)]);
  if (left.size > 0) throw new Error(`Add these to a group in site/api/tasks.ts: ${[...left.keys()].join(', ')}.`);
  return result;
}

export const namesIn = (group: string): string[] => group.trim().split(/\s+/);

export const OPEN_OPTIONS: Groups = {
  'Store the data': 'dir storage durability name role',
  'Connect to a cluster': 'join listen key discovery swarm addresses cluster alone rejoin',
  'Run a leaf': 'token user interests space appVersion',
  'Serve an app from a member':
    'validate withoutRules functions oidc authorize authorizeCacheMs authorizeTimeoutMs minAppVersion',
  'Operate a member': 'backups spaces',
  'Tune consistency and timing': 'w r pace detector',
  'Log and debug': 'logger journal',
};

/** Within a group, functions come first, then the main types, then the types that those use. */
export const EXPORTS: Groups = {
  'Open a store': `
    open OpenOptions ListenOptions Store AppStore Space StoreEvents SpaceEvents DestroyOptions Role Durability
    JournalOptions Logger Log`,
  'Read and write': `
    View RegisterHandle CounterHandle FlagHandle SetHandle MapHandle List ListItem Place Value Storable TtlOption
    BiasOption ScanOptions ScanItem Thing Completion`,
  'Watch changes': 'Watch WatchOptions WatchItem WatchChange ListingBegins ListingEnds',
  'Wait for other nodes': `
    WriteOptions Level Write Receipt ReplicatedOptions Replication Session SessionOptions RefreshOptions SyncedOptions
    Copies Scope`,
  'Handle errors': 'HearsayError ErrorCode',
  'Sell from a stock': 'StockHandle TakeOptions ReserveOptions ReclaimOptions Reclaimed',
  'Run a device': `
    Device DeviceStatus DeviceSpace DropOptions LostSpace Tally UnsavedCounts LeafStatus CatchUp SpaceStatus
    TokenFunction
    SignInStatus UpdateRequired`,
  'Manage keys and tokens': `
    generateKey parseKey loadKey saveKey keyInUse asOwner issueToken ClusterKey KeySource KeyStatus MemberKeys LockedOut
    IssueOptions TokenOptions TokenEntry ListedToken AppClaims Invitation`,
  'Sign users in and grant rights': `
    OidcOptions Identify IdentifyRequest Identity ProviderClaims Authorize AuthorizeRequest Authorization
    ReauthorizeOptions SpaceRight`,
  'Write rules and server functions': `
    Rule ReadingRule BatchRule AnyRule ProposedWrite SpaceReader Backend ServerFunctions ServerFunction FunctionCall`,
  'Manage spaces': 'SpacesOperator ListSpacesOptions SpaceChange SpacesWait OpenSpaceOptions Placement',
  'Use agreed keys, locks and queues': `
    Coordinating CallOptions AgreedKey AgreedValue AgreedUpdate AgreedReadOptions LockOptions HeldLock LeaseHandle Lease
    LeaseOptions LeaseHolder Queue AddJobOptions WorkOptions QueueWorker Job QueuedJob QueueCounts AgreementOperator
    InitOptions RecoverOptions AgreementReport HeldLease QueueDepth`,
  'Consume a change feed': `
    OpenFeed Feed FeedOptions RowFeedOptions FeedCollection FeedScope FeedBatch FeedChange KeySet KeyDeleted
    KeyUnreadable FeedMarker FeedRowChange FeedWriter FeedsOperator FeedStatus`,
  'Back up and export': `
    backupInfo backupSince BackupOptions BackupInfo BackupSpaces BackupsOptions BackupsOperator BackupsStatus KeptBackup
    TakeBackupOptions ExportOptions ExportedItem ImportResult`,
  'Restore and repair': `
    restore restoreCluster planClusterRestore compact RestoreOptions RestoreProgress Restored RestoredSpaces
    ClusterRestoreOptions ClusterRestoreProgress RestoredCluster ClusterRestorePlan PlannedChain PlannedSpaces
    DamagedBackup RecoveryOperator RecoveryOptions RecoveryStatus RecoveryDevice TurnedAway SuspendedRight CompactOptions
    Compacted Lost`,
  'Find and tune peers': 'nearby NearbyOptions Nearby Sighting SwarmOptions SwarmStatus Pace DetectorOptions',
  'Read the status': `
    StoreStatus StoreFailure ReplicaStatus SyncProgress Freshness UnheardMember ClockTrouble StockStatus MemberReport
    MemberEntry MemberStatus PeersStatus PeerReport PeerState SeenAs LinkStatus MeshStatus TargetStatus DiscoveryStatus
    OutdatedLeaf`,
  'Inspect a store': 'openReadOnly OpenReadOnlyOptions ReadOnlyStore Inspector',
  'Supply your own storage': 'Storage Snapshot OrderedStore RangeOptions',
};

/** What the methods of `Inspector` take and return. Few programs need these, so they have a page of their own. */
export const INSPECT_REPORTS: Groups = {
  'Explain a key': 'ExplainOptions Explanation ExplainedRecord ExplainedDot ReplacedValue NamedDot',
  'Find records and writers': 'FindOptions Findable Found FoundRecord ActorReport SeenChain ClockAnswer',
  'Compare replicas': `
    Comparison ComparedMember Differences DifferingRecord DifferingDot Outcome BucketDigests RecordDigests RecordDigest
    RecordPlace`,
  'List contents and pending deletes':
    'ContentsOptions Contents PendingDeletes PendingDelete WaitsFor PageOptions Page',
  'Audit stocks': 'StocksOptions StockPage StockReport StockShare HappenedTake',
};
