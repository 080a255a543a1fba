// docs/reference/ERRORS.md is generated from the comments in this type. A line comment starts a group. A doc comment
// says what happened and, after "Remedy:", what to do.

/** Every error code that this version can raise. */
export type ErrorCode =
  // App authors: The first twenty
  /**
   * The value is a function, class instance or invalid date, or has a lone surrogate or a wrong JSON tag. Or the key is
   * not a string.
   * Remedy: See [VALUES.md](docs/reference/VALUES.md).
   */
  | 'InvalidValue'
  /** The encoded value exceeds 1 MiB. Remedy: Split it. */
  | 'ValueTooLarge'
  /**
   * The values do not fit the collection's schema. `facts.issues` lists each field and why.
   * Over HTTP, `facts.key` and `facts.field` name the place.
   * Remedy: Correct the values.
   */
  | 'InvalidRow'
  /** The collection already has a row with that id. Remedy: Use `update`, or another id. */
  | 'RowExists'
  /** The batch function returned a promise. Remedy: Await before the batch, not inside it. */
  | 'BatchNotSynchronous'
  /**
   * A write rule or the token's quota does not allow the write. `facts` has `key` and `reason`, unless a leaf asks long
   * afterwards.
   * Remedy: Change the write, or delete data. Open a document anew.
   */
  | 'WriteRefused'
  /** The caller's rights do not cover this key or operation. Remedy: Get a token that does. */
  | 'NotPermitted'
  /** The token has expired. Remedy: Get a new token. */
  | 'TokenExpired'
  /** The token was revoked. Remedy: Get a new token. */
  | 'TokenRevoked'
  /**
   * This leaf does not hold the key, or its user may not read it.
   * Remedy: Ask a member, or open the leaf with a matching prefix.
   */
  | 'OutsideInterests'
  /** `synced`, `ready` or catching up with a session timed out. Remedy: Check the connection, and retry. */
  | 'Timeout'
  /**
   * No connected member has the file's contents, or none is connected.
   * Remedy: Retry later, or call `prefetch` while online.
   */
  | 'FileUnavailable'
  /**
   * The store holds another user's data, or was opened without its user's `token` or `user`.
   * Remedy: Use one store per user, or open it without `token` and `user` and call `destroy()`.
   */
  | 'UserMismatch'
  /**
   * `destroy()` or `device.drop()` would lose work that no member has, or `device.saved()` found only refused or
   * withheld writes. `facts.count` counts them.
   * Remedy: Sync, dismiss those writes, or set `isForced`.
   */
  | 'WritesUnsent'
  /** An option of `open` or another call is invalid. Remedy: Correct the one in `facts.option`. */
  | 'InvalidOption'
  /**
   * A page cannot listen, be a member, use a directory or hold the cluster key.
   * Remedy: Use the alternative that the message names.
   */
  | 'NotInBrowser'
  /** The store is closed. Remedy: Reopen it. */
  | 'StorageClosed'
  /**
   * The disk has no free space or inodes, or a quota or the store's limit is reached. Committed data is safe.
   * Remedy: Free what the message names. Reopen the store only if its state is `failed`. With `facts.isRetrying`, do not repeat the write.
   * `facts.bytesNeeded` is the room that the migration of an older store needs.
   */
  | 'StorageFull'
  /** The store's files were deleted, or the user or the browser cleared its data. Remedy: Reopen it to start empty. */
  | 'StorageCleared'
  /**
   * The disk or an internal check failed. Committed data is safe.
   * Remedy: Check `cause`, and reopen the store. With `facts.isRetrying`, leave it open, and do not repeat the write.
   */
  | 'StorageFailed'
  // App authors: Other reads and writes
  /** The value has more than 32 levels, or a cycle. Remedy: Flatten it. */
  | 'ValueTooDeep'
  /** Key, fields and element together exceed 1 KiB encoded. Remedy: Shorten them. */
  | 'PathTooLong'
  /** A counter or stock cannot use this amount. Remedy: Pass an integer within ±(2^53 − 1); for a stock, from 0. */
  | 'InvalidAmount'
  /**
   * The stock has less than the amount, as far as this replica knows. Nothing was taken. `facts` has `wanted` and `left`.
   * Remedy: Take less, or add to the stock.
   */
  | 'SoldOut'
  /**
   * The stock has enough, but other replicas hold it. Nothing was taken. `facts` has `wanted`, `left`, `share` and `holders`.
   * Remedy: Use `withStock` instead of `batch`, or reserve a share first.
   */
  | 'ShareTooSmall'
  /**
   * The stock has enough, but the replicas that hold it did not answer. Nothing was taken. `facts.holders` has their ids.
   * After a take has asked for them, `facts.shares` lists each one's `holder`, `name` and `share`, the largest first.
   * With `facts.isDeleted`, an import without `restartsStocks` would [restart a deleted stock](docs/lan/STOCK.md#deleting) of which devices have shares.
   * Remedy: Retry when they are back, or reclaim the share of a replica that is lost.
   */
  | 'ShareUnreachable'
  /** The time to live (TTL) is invalid. Remedy: Pass a positive number of milliseconds. */
  | 'InvalidTtl'
  /** The batch exceeds 10,000 operations or 8 MiB. Remedy: Split it. */
  | 'BatchTooLarge'
  /** The list or collection has no item with that index or id. Remedy: Read the list again. */
  | 'ItemUnknown'
  /**
   * The call addresses a field of a list item that is stored as one object. On the command line: a field of a list, or
   * list items of a map. In a whole map or an import: a value that its field's type cannot hold.
   * Remedy: Use the stored type.
   */
  | 'TypeMismatch'
  /** `since` did not come from a watch of this space. Remedy: Pass a position that a watch returned. */
  | 'InvalidClock'
  /** `after` did not come from the same query. Remedy: Pass the `next` of the previous page. */
  | 'InvalidCursor'
  /**
   * The node's wall clock is unset, or so far behind that the TTL has already ended on other nodes.
   * Remedy: Correct it, or use another node.
   */
  | 'ClockWrong'
  /**
   * 64 MiB of writes are not durable yet, too many requests are open, or 100,000 operation ids were used in 10 minutes.
   * Remedy: Await pending writes, or retry later.
   */
  | 'Overloaded'
  /** The file exceeds 100 MiB. Remedy: Compress or split it. */
  | 'FileTooLarge'
  /** The file's contents do not match their hash. Remedy: Store the file again. */
  | 'FileCorrupt'
  /**
   * The file was replaced or deleted during a download, or does not match `If-Match`.
   * Remedy: Start the download again.
   */
  | 'FileChanged'
  /** The range starts after the end of the file. Remedy: See `facts.size`. */
  | 'RangeInvalid'
  // App authors: Opening and connecting
  /**
   * The store is already open for writing, or this process still has a read-only view of it.
   * Remedy: Close that first.
   */
  | 'StorageLocked'
  /** The store was created with the other role. Remedy: Use another directory. */
  | 'RoleChanged'
  /** The store belongs to another cluster. Remedy: Use another directory. */
  | 'ClusterMismatch'
  /** The address to join, or the URL of a client, is invalid. Remedy: Use `http://host:port`. */
  | 'InvalidUrl'
  /**
   * The token is malformed, has invalid claims, or was not created with this cluster's key.
   * Remedy: Get a new token.
   */
  | 'InvalidToken'
  /**
   * A page may not sync with this node: it has another origin, or used an untrusted host name.
   * Remedy: See [origins](docs/backend/HTTP-API.md#origins).
   */
  | 'OriginForbidden'
  /**
   * The leaf would hold over 100 prefixes, including those that it is still releasing.
   * Remedy: Release some, sync with a member, then add the others.
   */
  | 'TooManyPrefixes'
  /**
   * The feature needs an optional package. In `hearsay/client`, the runtime has no WebSocket.
   * Remedy: Install `facts.package`, or pass a WebSocket in the client's options.
   */
  | 'DependencyMissing'
  // App authors: Spaces
  /**
   * Spaces are not enabled in this cluster or on a [restored node](docs/lan/BACKUP.md#spaces), or the node is a leaf.
   * Remedy: Run `hearsay spaces enable` once.
   */
  | 'SpacesOff'
  /** The name of a space is empty, too long, `.` or `..`, or has a control character. Remedy: Use another name. */
  | 'InvalidSpace'
  /** The space was deleted. Remedy: Use another name. */
  | 'SpaceDeleted'
  /**
   * The leaf's store holds another space or the default space, or a salvage has lost the name of its space.
   * Remedy: Use one directory per space. After a salvage, export the data and use a new directory.
   */
  | 'SpaceMismatch'
  /** A batch wrote to a second space. Remedy: Write to it after the batch. */
  | 'CrossSpaceBatch'
  /**
   * The member has created `spacesMax` spaces for the token's user, or the device has 10,000.
   * Remedy: Delete a space, or raise `spacesMax`. On a device, drop one.
   */
  | 'TooManySpaces'
  // Backends and HTTP clients: Quorums, sessions and retries
  /**
   * Too few members responded in time. A write is kept and still replicates (`isKept`). If members are switched off,
   * `off` lists them, and `available` is the number to wait for instead. `facts` also has `acknowledged`, `missing` and
   * `required` (null if this node has not met its cluster yet).
   * Remedy: Check the missing members.
   */
  | 'QuorumNotReached'
  /** The call requires more copies than there are members. Remedy: Require fewer, or add members. */
  | 'QuorumImpossible'
  /**
   * The node has no complete copy of the space, and reaches no member that serves it. Nothing was written.
   * Remedy: Retry, or open and write with `sloppy`.
   */
  | 'SpaceUnavailable'
  /**
   * The app's `authorize` threw, gave no valid answer in time, or was asked too often by this user. Nothing was
   * written, and no right is lost.
   * Remedy: Retry. The member's log has the cause.
   */
  | 'AuthorizeFailed'
  /**
   * Members refuse a right that this device had, and lack data of the space that they once confirmed, as after a restore.
   * The device keeps its copy, and does not sync it.
   * Remedy: Grant the user that access again. `hearsay recovery status` lists them.
   */
  | 'HistoryLost'
  /** The session token is invalid, or from another cluster or space. Remedy: Start a new session. */
  | 'InvalidSession'
  /**
   * The node is so far out of sync that the session token would exceed 2 kB.
   * Remedy: Retry when the node is in sync, or use quorum reads.
   */
  | 'SessionTooLarge'
  /**
   * This node has the operation id of an earlier attempt, but its data did not arrive in time. Nothing was written.
   * Remedy: Retry with the same id.
   */
  | 'OperationPending'
  /**
   * A different write with this idempotency key or `operationId` was applied. This one wrote nothing.
   * Remedy: Give each write its own key, and pass the same values in a retry.
   */
  | 'IdempotencyKeyReused'
  /**
   * A record or an agreed key has another version than the HTTP request named. Nothing was written.
   * Remedy: Read it again, then decide.
   */
  | 'ValueChanged'
  // Backends and HTTP clients: Locks, agreed keys and queues
  /** The cluster has no voters yet. Remedy: Run `hearsay agreement init`. */
  | 'AgreementOff'
  /**
   * A majority of the voters could not be reached. The operation was not executed.
   * Remedy: Retry later. Check the voters with `hearsay status`.
   */
  | 'NoMajority'
  /**
   * The operation was sent, but no answer came. It may have taken effect, or may do so later. A client with several
   * URLs also throws it if the node fails during a write.
   * Remedy: Read the current state before you repeat it.
   */
  | 'OutcomeUnknown'
  /** A lease or the claim on a job has ended. Another caller may hold it. Remedy: Stop the work that it protects. */
  | 'LeaseLost'
  /**
   * `lock` with `ifAvailable` found the lease held. `facts` has `owner` and `token`.
   * Remedy: Skip the work, or wait for the lock.
   */
  | 'LockHeld'
  /**
   * The table has no room for this queue, key or space. Renewals, claims and deletes still work.
   * Remedy: Delete agreed keys or dead letters, or add workers.
   */
  | 'AgreementFull'
  // Backends and HTTP clients: Change feeds
  /**
   * Another process has the feed, and this call does not wait.
   * Remedy: Stop that process. After a crash, the feed is free within 10 s.
   */
  | 'FeedInUse'
  /**
   * The consumer has asked for too many batches without acknowledging one.
   * Remedy: Call `batch.ack()` after handling a batch.
   */
  | 'FeedUnacknowledged'
  /** The cluster has the most feeds that it allows. Remedy: Delete a feed that is no longer used. */
  | 'TooManyFeeds'
  // Backends and HTTP clients: The mirror in Postgres
  /**
   * Postgres refused the password, the connection or a statement. `facts` has its `sqlState`.
   * Remedy: Follow the message, and start the mirror again.
   */
  | 'MirrorRefused'
  /**
   * A table or column is not the mirror's own, the schema mirrors another feed or cluster, the database is not
   * UTF-8, or the options match nothing and would delete rows.
   * Remedy: Rename it, use another schema, or correct the options.
   */
  | 'MirrorConflict'
  /** Postgres is down or busy. Only `once` throws this. Otherwise the mirror retries. Remedy: Run it again later. */
  | 'MirrorUnavailable'
  // Backends and HTTP clients: Tokens and access
  /** Creating a token needs the cluster key, and this store has none. Remedy: Use a node with the key. */
  | 'KeyMissing'
  /** The token list has 10,000 entries. Remedy: Create tokens with an expiry. */
  | 'TooManyTokens'
  /**
   * A request had no token. The node has a cluster key, or the request came through a proxy or from a page of another origin.
   * Remedy: Send a token, or run the command as the node's user or as root.
   */
  | 'TokenRequired'
  /**
   * The `authorization` header holds no token of this cluster, or a JWT [failed a
   * check](docs/apps/SIGN-IN.md#when-sign-in-fails).
   * Remedy: Check the token.
   */
  | 'TokenRefused'
  /** A request to a node without a key used a name other than `localhost` or the node's address. Remedy: Use one of those. */
  | 'ForeignHost'
  /** The page's origin is not allowed. Remedy: Allow it with `--cors`. */
  | 'ForeignPage'
  /** The invitation is wrong, used, or over a day old. Remedy: Get a new one. */
  | 'InvitationRefused'
  /** The invitation is wrong, and this address sent ten wrong ones within a minute. Remedy: Get a new invitation. */
  | 'TooManyTries'
  /**
   * Invitations need a web app and a cluster key, and this node lacks one.
   * Remedy: Start it with `--serve` and a key.
   */
  | 'AppMissing'
  /** The node has no sign-in provider. Remedy: Start it with `--oidc-issuer`. */
  | 'SignInOff'
  /**
   * The member cannot fetch the key of a provider's JWT, or `identify` gave no valid answer.
   * Remedy: Retry. The member's log has the cause.
   */
  | 'SignInUnavailable'
  // Backends and HTTP clients: HTTP requests
  /**
   * An imported line, row or item is invalid or ambiguous.
   * Remedy: See [FORMATS.md](docs/reference/FORMATS.md#exports).
   */
  | 'InvalidItem'
  /** The URL, query or body does not fit the route. Remedy: See `detail`. */
  | 'InvalidRequest'
  /** The body, or an element in the query, is not JSON. Remedy: Correct it. */
  | 'InvalidJson'
  /** The value does not exist. Remedy: Check the key and type. */
  | 'NotFound'
  /** No route has this path. Remedy: Check the path. */
  | 'RouteUnknown'
  /** The route does not support this method. Remedy: See the `allow` header. */
  | 'MethodNotAllowed'
  /** The request did not arrive in time. Remedy: Send it again. */
  | 'RequestTimeout'
  /** The body exceeds 8 MiB. Remedy: Split the request. */
  | 'BodyTooLarge'
  /** The content type is wrong. Remedy: Send `application/json`. */
  | 'BodyNotJson'
  /**
   * The container exceeds 10,000 items or 8 MiB. In `hearsay/client`, the response may instead exceed the client's
   * limit.
   * Remedy: Read pages, or one element or field. For the client's limit, raise `answerBytesMax`.
   */
  | 'AnswerTooLarge'
  /** The URL and headers exceed 64 KiB. Remedy: Shorten them. */
  | 'HeadersTooLarge'
  /** The node hit a bug. Remedy: See its log. */
  | 'Internal'
  /** The node is shutting down. Remedy: Use another node. */
  | 'Closing'
  /**
   * This node is leaving its cluster, or was removed from it. It refuses writes.
   * Remedy: Write to another node. Restart a removed one with `--rejoin`.
   */
  | 'Leaving'
  /**
   * The node has not caught up with its cluster yet, or is building an index that a write rule needs. For `/readyz`, it may also be closing or have failed.
   * Remedy: Retry, or check its status.
   */
  | 'NotReady'
  /**
   * Another member has the feed session, and this one cannot forward the request to it.
   * Remedy: Retry, or send it to the member in `facts.node`.
   */
  | 'FeedElsewhere'
  // Backends and HTTP clients: `hearsay/client`
  /**
   * No node responds, a proxy reaches none, or the response is truncated. A write may have been applied. A command
   * exits with 3.
   * Remedy: Check the URL, or start the node. Retry a read.
   */
  | 'Unreachable'
  /** The response is not from a hearsay node. A command exits with 3. Remedy: Check the URL and any proxy. */
  | 'AnswerInvalid'
  /** A sharded key space cannot list, watch or start a session. Remedy: Use each of its spaces. */
  | 'CrossShard'
  // Operators: Data directories
  /** The directory cannot be created or written. Remedy: Check its permissions. */
  | 'DirectoryNotWritable'
  /** A read-only open found no store, one that was never used, or no copy of the space. Remedy: Check the directory. */
  | 'StorageMissing'
  /** A read-only store cannot write, watch or query peers. Remedy: Use a running node. */
  | 'StorageReadOnly'
  /**
   * A file cannot be read, or only the store's owner may read it.
   * Remedy: Check the path and permissions. Run as the owner, or query the node.
   */
  | 'FileUnreadable'
  /**
   * A node is writing to the store, and this user cannot register as a reader in `lock.mdb`.
   * Remedy: Run as the node's user, or query the node.
   */
  | 'ReaderUnseen'
  /**
   * A process in another container uses the store under the same process id. LMDB identifies readers by that id.
   * Remedy: Run the command in that container (`docker exec`).
   */
  | 'ProcessIdTaken'
  /**
   * The directory holds other data, or a store of another word size.
   * Remedy: Use another directory. This one is unchanged.
   */
  | 'FormatForeign'
  /** A newer version wrote the store. It was not changed. Remedy: Upgrade hearsay. */
  | 'FormatTooNew'
  /** `lmdb` has no prebuilt binary for this platform. Remedy: Use a supported platform. */
  | 'StorageUnavailable'
  // Operators: Corruption and repair
  /** The record is corrupt on disk. The node fetches it from the next connected peer. Remedy: Retry after that. */
  | 'RecordDamaged'
  /** An LMDB page or the write-ahead log is corrupt. Remedy: Stop the node and run `hearsay compact --salvage`. */
  | 'PageDamaged'
  /**
   * The data file is truncated, or its write-ahead log is missing.
   * Remedy: Copy the whole directory again, or restore a backup.
   */
  | 'StorageTorn'
  /** A repair fetches data from a member, and none is connected. Remedy: Connect one, and retry. */
  | 'RepairNeedsPeer'
  // Operators: Backups
  /**
   * The base backup is from another node, covers other spaces, or has events that this store lacks.
   * Remedy: Make a full backup.
   */
  | 'BackupAhead'
  /**
   * The file is not a backup, or is from a different node than the files before it.
   * Remedy: Check the list of files.
   */
  | 'BackupForeign'
  /**
   * The file is corrupt, truncated or inconsistent with the store that it was taken from.
   * Remedy: Use another backup.
   */
  | 'BackupBroken'
  /**
   * The first file is not a full backup, or a file does not follow its predecessor.
   * Remedy: Pass the full backup, then each incremental one in order.
   */
  | 'BackupOrder'
  /**
   * The restore of a lost cluster would lack data: a newer backup is corrupt, or some spaces are in none of the backups.
   * Remedy: Add the backups of the other members, or accept the loss with `--allow-incomplete`.
   */
  | 'BackupIncomplete'
  /** The node takes no backups by itself. Remedy: Start a member with `--backups`, or the option `backups`. */
  | 'BackupsOff'
  /** The directory of backups cannot be written or read. Remedy: Check the directory and its disk. */
  | 'BackupFailed'
  /** The member has no backup from that time, or with that id. Remedy: Choose one from `hearsay backups list`. */
  | 'BackupMissing'
  /** The space did not exist yet, or the member did not hold it. Remedy: Use a later backup, or another member. */
  | 'BackupLacksSpace'
  /** The directory to restore into is not empty. Remedy: Use an empty one. */
  | 'DirectoryInUse'
  // Operators: Members and voters
  /**
   * The other members did not receive all data, or take over its vote, in time. The node is still a member.
   * Remedy: Check its links, and retry.
   */
  | 'LeaveFailed'
  /** No known node has that id. Remedy: Look it up with `status`. */
  | 'MemberUnknown'
  /** The node to remove is connected. Remedy: Let it leave, or force the removal and lose what only it holds. */
  | 'MemberAlive'
  /** A node cannot remove itself. Remedy: Let it leave, or remove it from another node. */
  | 'RemoveSelf'
  /** The node does not know that it was removed. Remedy: Start it without rejoining. If it was removed while it was off, it then learns that. */
  | 'NotRemoved'
  /**
   * Spaces cannot be enabled, or `copies` changed: a member is not connected or too old, or another call has set a
   * different number.
   * Remedy: See the message.
   */
  | 'SpacesRefused'
  /** Two parts of the cluster each bootstrapped a table. Remedy: Run `hearsay agreement recover` from one of them. */
  | 'AgreementConflict'
  /**
   * An init, a recovery or a change of voters cannot be done, or a member is too old for agreement in spaces.
   * Remedy: See the message for the cause.
   */
  | 'AgreementRefused'
  // Operators: Listening and discovery
  /** Another program listens on the port. Remedy: Use another port, or 0 for any. */
  | 'PortInUse'
  /** This user may not listen on the port. Remedy: Use another port. */
  | 'PortForbidden'
  /** The host is not an address of this machine, or an invitation would have none that others can reach. Remedy: Correct the host. */
  | 'AddressUnavailable'
  /** The node already maintains connections to 1,000 nodes. Remedy: Join fewer. */
  | 'TooManyPeers'
  /**
   * Discovery finds no nodes, or only some: multicast is unavailable, port 5353 is taken, or permission is denied. This
   * is a warning, and the node keeps running.
   * Remedy: Name the peers with `--join`.
   */
  | 'DiscoveryUnavailable'
  /**
   * A TLS file is unreadable or holds no certificate or key, or the key is encrypted or does not match.
   * Remedy: Pass a certificate and its unencrypted key.
   */
  | 'InvalidCertificate'
  // Operators: Keys and connections
  /** The text is not a cluster key. The error does not quote it. Remedy: Copy the key again. */
  | 'InvalidKey'
  /** Other users may read or write the key file. Remedy: Run `chmod 600` on it. */
  | 'KeyFileExposed'
  /** The key file cannot be read. Remedy: Check its path and permissions. */
  | 'KeyFileUnreadable'
  /** The key file cannot be written. Remedy: Check its path and permissions. */
  | 'KeyFileNotWritable'
  /** The key file exists, and is never overwritten. Remedy: Use another path. */
  | 'KeyFileExists'
  /**
   * The cluster key was not changed on every member: one is missing, the old key is still needed, or the supplied key is
   * not new. Remedy: See `hearsay key status`, and repeat the command.
   */
  | 'KeyChangeRefused'
  /** The two nodes have different keys, or the token is from another cluster. Remedy: Check the key or token. */
  | 'WrongKey'
  /**
   * This node has no cluster key, but the peer has one, or this node should listen to other machines.
   * Remedy: Start this node with the key.
   */
  | 'KeyRequired'
  /** This node has a cluster key and the peer has none. Remedy: Start the peer with the key. */
  | 'KeyUnexpected'
  /** A node, a tab, an app or its copy of hearsay is too old. Remedy: Upgrade the older node, update the app, or reload all tabs. */
  | 'VersionMismatch'
  /** The handshake timed out. Remedy: Check the network if it persists. */
  | 'HandshakeTimeout'
  /** Too many connections were open. Remedy: Check the network if it persists. */
  | 'Refused'
  /** The connection broke. Remedy: Check the network if it persists. */
  | 'Lost'
  /**
   * An encrypted frame was changed, lost, repeated or reordered. The node reconnects.
   * Remedy: Check the network if it persists.
   */
  | 'SealBroken'
  /** The link has sent 2^48 frames. The node reconnects with new keys. Remedy: Nothing. */
  | 'SealSpent'
  // Command line
  /** The arguments are invalid. The exit code is 2. Remedy: See `--help`. */
  | 'Usage'
  /** A file is binary, or not valid in its encoding, by default UTF-8. Remedy: Pass `--encoding`, or save it as UTF-8. */
  | 'InvalidText'
  /** Writing to standard output or a file failed. Remedy: Check the destination. */
  | 'OutputFailed'
  /** `verify` found corruption. Remedy: Run it with `--repair`. */
  | 'Damaged'
  /** `schema check` found a breaking change. Remedy: [Change the schema safely](docs/apps/VERSIONS.md). */
  | 'SchemaIncompatible'
  /** `top`, or a prompt for the key, needs a terminal. Remedy: Use `top --json`, or set `HEARSAY_KEY`. */
  | 'NoTerminal'
  /** `lock` cannot start its command. The exit code is 126 or 127. Remedy: Check the program's path. */
  | 'CommandFailed'
  /** The prompt for the key got no input, or `mirror --once` was stopped. Remedy: Run the command again. */
  | 'Cancelled'
  // Protocol and tests: `hearsay/crdts` and `hearsay/testing`
  /** The replica has no actor. Remedy: Use a new actor for every run. */
  | 'NoActor'
  /** The replica's actor was used before. Remedy: Use a new actor for every run. */
  | 'ActorInUse'
  /** The actor is malformed. Remedy: Pass 8 bytes or 16 hexadecimal digits. */
  | 'InvalidActor'
  /** The bytes are not a valid clock, change set, path or record. Remedy: Check their source. */
  | 'Malformed'
  /** `merge` received changes computed for another clock. Remedy: Request them again with the current clock. */
  | 'ChangesOutOfOrder'
  /** The text is not a simulator schedule. Remedy: Check the file. */
  | 'InvalidSchedule'
  /**
   * `testConvergence` found replicas that differ.
   * Remedy: Read the steps in the message. Repeat the run with `facts.seed`.
   */
  | 'NotConverged'
  /**
   * A law, a check or your code failed in a simulated test.
   * Remedy: Read the trace in the message. Repeat the run with `facts.seed`.
   */
  | 'InvariantViolated'
  // Protocol and tests: Storage engines
  /** A `Storage` was given an empty key. Remedy: Check the code that calls the storage. */
  | 'KeyEmpty'
  /** A `Storage` was given an overlong key. Remedy: Check the code that calls the storage. */
  | 'KeyTooLong'
  // Protocol and tests: Between nodes
  /** A connection to a peer could not be opened. */
  | 'DialFailed'
  /** This node tried to send a message over the size limit of its connection. This is a bug in hearsay. */
  | 'MessageTooLong'
  /** A multi-part message is too large. */
  | 'MessageTooLarge'
  /** A message was lost or repeated on the link. */
  | 'MessageLost'
  /** The first message of the peer was not a hello. */
  | 'HelloExpected'
  /** The peer sent a second hello. */
  | 'HelloRepeated'
  /** Data or a request arrived before the clocks were compared. */
  | 'AskExpected'
  /** The peer asked for clocks twice. */
  | 'AskRepeated'
  /** The peer sent a clock that was not requested. */
  | 'EntriesUnexpected'
  /** The clocks differ unexpectedly, and are compared again. */
  | 'ClocksDiffer'
  /** The peer's clock has too many gaps, or a leaf is too far ahead of the member. */
  | 'ClockTooLarge'
  /** The peer has too many open requests. */
  | 'TooManyRequests'
  /** The node was removed from the cluster. */
  | 'Removed'
  /** The holders of the space have changed. */
  | 'HoldersChanged';
