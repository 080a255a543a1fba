/**
 * The interface between a replica and its platform: events and time go in, and effects come out.
 *
 * `ReplicaInput` is everything that happens to a replica, and `ReplicaOutput` is the work that results. They correspond
 * to `Step` and `Ready` in etcd's raft. The other interfaces serve single features.
 *
 * The replica (replica.ts) is synchronous and does no I/O: it owns no timer, socket, file or random source. Two
 * platforms run it: src/runtime/node/node.ts with a real disk and real sockets, and src/testing with simulated ones. Both use
 * this loop:
 *
 *     call write / receive / tick / …
 *       → takeEffects(), and carry them out in order
 *       → if isDirty: batch = closeBatch(now); storage.commit().then(() => durable(batch, now)); takeEffects()
 *
 * The platform must guarantee the following:
 * - Effects are carried out in order. The messages of a link arrive in order and without gaps, and a link that loses
 *   one is closed. The replica checks this and closes the link on a repeated or missing message.
 * - `durable(n)` means that batch n and all earlier batches are on disk. The replica holds back messages until their
 *   data is durable, so effects may be carried out immediately.
 * - After a failed commit, the replica is discarded and a new one is created from the reopened store.
 *
 * The fields of `ReplicaStatus`, `MemberReport` and `SyncProgress` are part of the public `status()`, so they must not
 * be renamed.
 */
import type {
  Effect,
  LinkId,
  LinkStatus,
  Now,
  Pace,
  PathRange,
  PeerReport,
  PresenceUpdate,
  RemovalId,
  RequestId,
  Role,
  SyncState,
} from '../protocol/terms.ts';
import type { Dot } from '../../../crdts/causality/dot.ts';
import type { Edit, Engine } from '../../../crdts/engine/engine.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import type { Grant, Proven } from '../cluster/grants.ts';
import type { ListedToken, NewToken } from '../cluster/tokens.ts';
import type { DetectorOptions } from '../cluster/detector.ts';
import type { MemberEntry } from '../cluster/membership.ts';
import type { Prefixes } from '../cluster/prefixes.ts';
import type { Identity, IdentityOptions } from '../cluster/identity.ts';
import type { JournalBounds } from '../inspect/journal.ts';
import type { FeedPositions } from './data/feed.ts';
import type { Subject } from '../inspect/subject.ts';
import type { Level } from '../quorum/levels.ts';
import type { Clock } from '../../../crdts/causality/clock.ts';
import type { DataFile } from '../repair/guard.ts';
import type { Expected } from './links/hello-exchange.ts';
import type { RoleMaker } from './role.ts';
import type { SpaceOptions } from './space-hooks.ts';
import type { History } from '../sync/upload/history.ts';
import type { Core } from '../sync/core.ts';
import type { Holders } from '../sync/holders.ts';
import type { AuthorWait } from '../sync/author-wait.ts';
import type { Outcomes } from './outcomes/outcomes.ts';
import type { RefusalInbox } from './outcomes/refusal-inbox.ts';
import type { Removals } from './data/removals.ts';
import type { Freshness } from './members/freshness.ts';
import type { Rules } from './rules/rules.ts';
import type { ClockTrouble, WallClock } from './checks/wall-clock.ts';
import type { Duplicates } from './retries/duplicates.ts';
import type { ShareManager } from './stock/share-manager.ts';
import type { StockStatus } from './stock/audits.ts';

export type IsUnread = (replica: Pick<Core, 'engine' | 'bases'>, tombstone: Dot, nowMs: number) => boolean;

export interface ReplicaOptions extends IdentityOptions {
  readonly store: OrderedStore & DataFile;
  /**
   * A collision-resistant hash of at least 16 bytes, such as the first half of SHA-256. Each result
   * is read before the next call, so its buffer may be reused.
   */
  readonly hash: (bytes: Uint8Array) => Uint8Array;
  /** Leaves only. True if release 0.6.0 may read the store, so that its fingerprint must not get version 2. */
  readonly keepsOldFingerprint?: boolean | undefined;
  /** Creates the code for `role`: `roleInNode` (roles.ts), or `roleInPage` (leaf-role.ts) for a leaf. */
  readonly makeRole: RoleMaker;
  /** Randomness for jitter: 0 <= x < 1. */
  readonly random: () => number;
  readonly now: Now;
  /** The release of hearsay to state to peers, which only display it. Default: none. */
  readonly release?: string | undefined;
  /** Leaves only: the claims of the leaf's token. A write that members would reject throws `NotPermitted` locally. */
  readonly grant?: Grant | undefined;
  /** Timing parameters. The defaults suit a LAN, and the simulator varies them. */
  readonly pace?: Partial<Pace> | undefined;
  /** Keeps overwritten values in a journal within these bounds. By default none are kept. */
  readonly journal?: JournalBounds | undefined;
  /** Whether the store is lost when this process ends. */
  readonly isEphemeral?: boolean | undefined;
  /** Leaves only: the size of the history of unsent writes. With 0, they are sent as records, without batches. For tests. */
  readonly historyBytes?: number | undefined;
  /** Records per slice when a large container is removed. Default 128, which takes about 10 ms. */
  readonly removalRecords?: number | undefined;
  /** Intervals that a member's clock may gain before it creates a base (base-maker.ts). For tests. Default: 12. */
  readonly baseIntervals?: number | undefined;
  /** Validated failure detector settings: the heartbeat interval and the suspect and down thresholds. Default: LAN. */
  readonly detector?: DetectorOptions | undefined;
  /** Makes the replica one copy of a named space (src/core/spaces/space-replica.ts). */
  readonly space?: SpaceOptions | undefined;
  /** Tells whether a change feed needs a tombstone (src/core/feed/retention.ts). */
  readonly isUnread?: IsUnread | undefined;
}

/** One row of the membership table. */
export interface MemberReport extends MemberEntry {
  readonly isSelf: boolean;
  /** Whether it counts towards N and must have a tombstone before that is dropped. */
  readonly isCurrent: boolean;
  /** This node's view of the member. Null for this node itself, and for a node that left or was removed. */
  readonly peer: PeerReport | null;
}

/**
 * How much of a connected member's data is here. It includes what earlier runs and connections have received. Events
 * that were overwritten, or that a leaf does not hold, are never sent, and count only when the sync completes.
 */
export interface SyncProgress {
  readonly events: number;
  /** `events`, plus the events to receive from the member that is furthest ahead. */
  readonly eventsTotal: number;
  /** A whole number from 0 to 99. */
  readonly percent: number;
}

export interface ReplicaStatus {
  readonly cluster: string | null;
  readonly node: string;
  readonly name: string;
  readonly role: Role;
  /** The release of hearsay that the node runs. Absent in a named space, and for a directory. */
  readonly release?: string;
  /** 16 hexadecimal digits; null before the first write of this run. */
  readonly actor: string | null;
  /**
   * 32 hexadecimal digits: the sum over all live dots. Replicas with equal clocks and no per-record causal context must
   * have equal fingerprints, if those have the same version.
   */
  readonly fingerprint: string;
  /** 2, or 1 until an upgrade from 0.6.0 has ended. A node of 0.6.0 omits it. */
  readonly fingerprintVersion?: number;
  /** 16 hexadecimal digits: a hash of the clock. */
  readonly clock: string;
  readonly actors: number;
  readonly hasResidue: boolean;
  /** A peer had events of this node that were missing here: the disk was lost, or restored from a backup. */
  readonly wentBack: boolean;
  /** A wall clock problem that exists or occurred within the last day. Null if none is known. */
  readonly clockTrouble: ClockTrouble | null;
  /** All nodes that were ever members, including this one, sorted by id. */
  readonly members: readonly MemberReport[];
  /** This node was away and has not caught up with a current member yet. It receives data but sends none. */
  readonly isReturning: boolean;
  /** An operator removed this node. It does not sync until it rejoins under a new id. */
  readonly isRemoved: boolean;
  /** Ids of the members that block tombstone collection, as of the last sweep. */
  readonly blockedBy: readonly string[];
  readonly sync: SyncState;
  /** Whether this node's data in this space is current, and if not, as of when. Absent on a leaf. */
  readonly freshness?: Freshness;
  /** Present while a connected member has events that this node lacks, as during a first sync. */
  readonly progress?: SyncProgress;
  /** Members only. Present while a stock of this space is overdrawn or short, or has a share that no take can reach. */
  readonly stock?: StockStatus;
  readonly links: readonly LinkStatus[];
  /**
   * Event counters since the start, such as refused frames and consistency guard alarms. docs/internals/PROTOCOL.md
   * lists the names.
   */
  readonly counts: Readonly<Record<string, number>>;
}

/** Metrics for monitoring, in addition to `ReplicaStatus`. Computing them does not depend on the size of the store. */
export interface ReplicaMeasures {
  /** Events in the clock. The next two fields count the events written here and received in this run. */
  readonly events: number;
  readonly eventsWritten: number;
  readonly eventsReceived: number;
  /** Tombstones, and how many of them wait for a member, as of the last complete pass. */
  readonly tombstones: number;
  readonly blockedTombstones: number;
  /** Events that are in some record's causal context but not in the clock. */
  readonly residueEvents: number;
  /** Pending requests that wait for other members. */
  readonly requests: number;
}

/** A whole replica. Code that needs only a part of it should ask for that part. */
export interface ReplicaCore
  extends ReplicaInput,
    ReplicaOutput,
    ReplicaData,
    ReplicaQuorums,
    ReplicaSessions,
    LeafControls,
    ReplicaReports,
    ReplicaRepair {
  readonly admin: ReplicaAdmin;
}

/** What happens to a replica: local writes, messages, connections and time. */
export interface ReplicaInput {
  /**
   * Applies the edits as events of this replica, all in the current batch, and returns their dots. `trace` is a trace
   * context of 1–64 bytes, passed to the platforms of the members to which this replica pushes the events.
   * `client` is `userOf` the verified token of a request. A member notes its user (cluster/authors.ts).
   */
  write(edits: readonly Edit[], now: Now, trace?: Uint8Array, client?: string): Dot[];
  /**
   * Removes everything under a prefix, in slices over time. Readers that use `removals.notes` see it disappear at once.
   * The effect `removed` follows, even across a restart. Throws `Overloaded` and the errors of `write`.
   * It counts towards the share of `user` (cluster/fair-share.ts), by default the owner.
   */
  removeUnder(prefix: Path, now: Now, user?: string): RemovalId;
  /** Sends a local user's presence update to all replicas that hold the key. They emit the effect `presence`. */
  share(update: PresenceUpdate, now: Now): void;
  /** Runs `work`, which begins a wait of `stocks`, and sends the requests for it. */
  withStocks(now: Now, work: () => void): void;
  /**
   * Adds a connection that is open in both directions. The replica sends the hello itself.
   *
   * - `isDialer`: this side opened it. If two nodes dial each other at once, both close one of the links with
   *   `Duplicate`.
   * - `proven`: the peer's authenticated identity. A hello that contradicts it closes the link (`NotAsProven`). Without
   *   it, the hello is trusted.
   * - `expected`: the nodes known at the dialled address. An unrelated store there is refused (`ClusterMismatch`).
   */
  connect(link: LinkId, now: Now, isDialer?: boolean, proven?: Proven, expected?: Expected): void;
  /**
   * Handles one whole message as it was sent. Never throws, whatever the bytes. Returns false for a leaf's routine
   * heartbeat or check: it has caused no effect or write, and no earlier `nextTickMs`.
   */
  receive(link: LinkId, bytes: Uint8Array, now: Now): boolean;
  /** Reports that part of a message has arrived, which counts as a sign of life. */
  receiving(link: LinkId, now: Now): void;
  /** Reports that a connection has closed. Unknown and already closed links are ignored. */
  disconnect(link: LinkId, now: Now): void;
  /** Runs timers. Call it no later than `nextTickMs`. Extra calls are harmless. */
  tick(now: Now): void;
  /** Closes every link with a `bye`. The caller then calls `closeBatch` and shuts down. */
  close(now: Now): void;
}

/** What the platform must do for a replica. Check it after every input. */
export interface ReplicaOutput {
  takeEffects(): Effect[];
  /** Whether the store was written to since the last `closeBatch`. */
  readonly isDirty: boolean;
  /** Closes the current batch and returns its number, for `durable`. Call it right before `storage.commit()`. */
  closeBatch(now: Now): number;
  /**
   * For change feeds: the paths changed in the last closed batch, possibly with duplicates. Call it right after
   * `closeBatch`. Returns null if there were too many.
   */
  takeChanged(): Path[] | null;
  durable(batch: number, now: Now): void;
  /** The monotonic time at which `tick` next has work. */
  nextTickMs(): number;
}

/** Reading the stored data, and checking a write before it is made. All changes go through `ReplicaInput`. */
export interface ReplicaData {
  readonly engine: Engine;
  /** Converts between this replica's clock and feed positions. */
  readonly bases: FeedPositions;
  readonly identity: Identity;
  /** The large removals in progress. Readers must hide what these have not removed yet. */
  readonly removals: Removals;
  /** The edits so far that had nothing to do, such as the removal of an absent element. */
  readonly skippedCount: number;
  /** The write rules. Undefined on a leaf. */
  readonly rules: Rules | undefined;
  /** A leaf's refused writes, and any replica's work that has met a delete. */
  readonly refusals: RefusalInbox;
  /** What has become of a leaf's batches. Undefined on a member. */
  readonly outcomes: Outcomes | undefined;
  /** A leaf's wait for the authors of writes that members have lost. Undefined on a member. */
  readonly authorWait: AuthorWait | undefined;
  /** Null on a member. */
  readonly history: History | null;
  /** Null in a web page. */
  readonly wallClock: WallClock | null;
  /** This replica's shares of stocks. */
  readonly stocks: ShareManager;
  /** Reverts the writes that two members have applied. Undefined on a leaf. */
  readonly duplicates: Duplicates | undefined;
  /** Throws `OutsideInterests` or `NotPermitted` if a write at this path would. */
  checkWritable(path: Path): void;
}

/** Waiting for other members. */
export interface ReplicaQuorums {
  /** The members that count for quorums. */
  readonly holders: Holders;
  /**
   * Waits until `copies` members have these dots durably. `dots` may be a clock of this replica. This node counts if it
   * is a member. If the membership is not known yet, the request waits for it. With `isSloppy`, guest copies of a space
   * count too.
   *
   * The effect `outcome` follows by `deadlineMs` (monotonic; Infinity for no deadline). Throws `Overloaded`.
   */
  awaitCopies(dots: readonly Dot[] | Clock, copies: Level, deadlineMs: number, now: Now, isSloppy?: boolean): RequestId;
  /** Waits until this replica has what `copies` members hold in a range of paths. Otherwise like `awaitCopies`. */
  read(range: PathRange, copies: Level, deadlineMs: number, now: Now): RequestId;
  /**
   * Waits until this replica contains `clock` and, unless `isWhole`, also everything that all members have. Otherwise
   * like `awaitCopies`.
   */
  awaitClock(clock: Clock, isWhole: boolean, deadlineMs: number, now: Now): RequestId;
  /** Cancels a request. No `outcome` effect follows. */
  cancel(request: RequestId): void;
  /** Whether `memberIds` is complete: this node has the membership table of a cluster member, or stands alone. */
  readonly isCounted: boolean;
  /** The number of links to members. */
  memberLinkCount(): number;
  /** Ids of the known members that count towards N. */
  memberIds(): ReadonlySet<string>;
  /** Ids of the members that have advertised these dots as durable. Includes this node once they are durable here. */
  holdersOf(dots: readonly Dot[]): string[];
}

/** The clocks for sessions and sync points. */
export interface ReplicaSessions {
  /**
   * Whether this replica has everything reported to be on all members. False if it is new or may have been restored.
   */
  readonly isOneOfAll: boolean;
  /** Creates a base for a large clock at once, instead of with the next batch or sweep. */
  nameClock(now: Now): void;
  /** For sessions: a small clock. A replica that contains it has the clock and causal contexts of this one. */
  sessionClock(): Clock;
  /** For partial session tokens: the clock and causal contexts, minus what every member is known to have. */
  seenHere(): Clock;
  /** Creates a sync point. It is reached when the peers have what was here, and this replica has what they had. */
  markSync(): { isReached(): boolean };
  /** Asks the live members at quiet links for their current clocks or suspects. The result tells whether all have answered. */
  poll(about: 'clocks' | 'suspects'): () => boolean;
}

/** What a leaf holds, and whether its user is present. */
export interface LeafControls {
  /** The key prefixes that a leaf was asked to hold and that its token covers, or null for all keys. */
  readonly interests: Prefixes;
  /** Whether keys outside `interests` are still stored here, waiting to be evicted once a member has them. */
  readonly isLettingGo: boolean;
  /**
   * Leaves only: sets the key prefixes to hold. New keys arrive with the next connection to a member. Unwanted keys are
   * evicted once a member has them. Throws `TooManyPrefixes` or `NotPermitted`.
   */
  hold(prefixes: readonly string[], now: Now): void;
  /**
   * Leaves only: adopts the claims of another token and closes the links. Keys that it does not cover are evicted at
   * once, and unsent writes that it does not allow are withheld (withholding.ts). Throws `TooManyPrefixes`.
   */
  regrant(grant: Grant, now: Now): void;
  /**
   * Reports that a leaf's user has left, so that its process may end at any time, or has come back. This affects only
   * how many actors are created.
   */
  setAway(isAway: boolean, now: Now): void;
}

/** The state of the replica and its node, for people and monitoring. */
export interface ReplicaReports {
  readonly node: string;
  /** 32 hexadecimal digits. Null until this node belongs to a cluster. */
  readonly cluster: string | null;
  /** Undefined in the default space. */
  readonly spaceName: string | undefined;
  /** An operator removed this node from its cluster. */
  readonly isRemoved: boolean;
  /** Whether this node may still join another cluster. See `Identity.isLone`. */
  readonly isLone: boolean;
  /** Whether clocks have been compared with a connected member. */
  readonly hasMember: boolean;
  /** The monotonic time of the last message from a connected member that has sent all it had at first. Null without one. */
  readonly caughtUpMs: number | null;
  /** All nodes that were ever members, including this one. In a space: its holders. */
  members(): readonly MemberEntry[];
  status(now: Now): ReplicaStatus;
  /** `status().freshness`, at a cost that does not grow with the number of leaves. */
  freshness(now: Now): Freshness | undefined;
  measures(): ReplicaMeasures;
  /** The current state, for the queries in src/core/inspect. */
  subject(now: Now): Subject;
}

/** Maintenance of the stored data. */
export interface ReplicaRepair {
  /** Whether a stored value appears to be corrupt and no peer has supplied the original yet. */
  readonly isDoubtful: boolean;
  /**
   * Repairs what `verify` finds: drops corrupt records, rebuilds the indexes and the fingerprint, and fetches the
   * missing data from members. Throws `RepairNeedsPeer`, and changes nothing, if no member is connected.
   */
  repair(now: Now): void;
  /** Deletes the journal entries left by an earlier run. */
  clearJournal(): void;
  /** Deletes a stored key that belongs to no record, such as a withheld write, in the current batch. */
  deleteLocal(key: string): void;
}

/** What concerns the node rather than one space. Use it only on the replica of the default space. */
export interface ReplicaAdmin {
  /** Sets the URLs at which other nodes can dial this one. Changes are replicated. */
  announce(addresses: readonly string[], now: Now): void;
  /** Writes this node's record now, instead of with its first write. */
  register(now: Now): void;
  /**
   * Stops waiting for other members: this node bootstraps the cluster, or an operator declares it the only survivor.
   */
  standAlone(now: Now): void;
  /**
   * Starts leaving the cluster. The effect `left` follows once other members have all its data and know that it left.
   */
  leave(now: Now): void;
  /** Cancels `leave`. */
  stay(now: Now): void;
  /** Removes a node from the cluster permanently. Throws `MemberUnknown`, `RemoveSelf` or `MemberAlive`. */
  remove(node: string, isForced: boolean, now: Now, isReplaced?: boolean): void;
  /** Takes a new id after this node was removed. Throws `NotRemoved`. */
  rejoin(now: Now): void;
  /** Whether a member is suspect or down, and so should be dialled even if a link exists. */
  isSuspect(node: string): boolean;
  /** False if the member has a link, and is not a neighbour of this one (links/quiet-links.ts). */
  isWatched(node: string): boolean;
  /** Reports that dialling all addresses of a member failed again. This counts towards marking it down. */
  dialFailed(node: string, now: Now): void;
  /** Whether the token with this id is known here to be revoked. */
  isRevoked(token: string): boolean;
  /** Revokes a token and closes the links of leaves that use it. Throws `InvalidToken`. */
  revoke(token: string, now: Now): void;
  /** Adds an issued token to the token list, with the id of its key. Throws `InvalidToken` or `TooManyTokens`. */
  noteToken(token: NewToken, now: Now, key?: string): void;
  /** Applies edits from cluster/token-keys.ts. */
  noteTokenKeys(edits: readonly Edit[], now: Now): void;
  /** Writes a system record, such as the recovery window, and acts on it. */
  writeSystem(edit: Edit, now: Now): void;
  /** The issued tokens, oldest first. `held` are the ids of the keys that this member accepts. */
  tokens(held?: readonly string[]): ListedToken[];
}
