/** What `status()` returns, for a store and for a space. */
import type { SyncState } from '../../core/protocol/terms.ts';
import type { ReplicaStatus } from '../../core/replica/contract.ts';
import type { StockStatus } from '../../core/replica/stock/audits.ts';
import type { SignInStatus } from '../../runtime/leaves/sign-in.ts';
import type { PeersStatus } from '../../runtime/mesh/network.ts';
import type { NodeState } from '../../runtime/node/replica-view.ts';
import type { SpaceStatus } from '../../runtime/spaces/leaves/space-leaf.ts';
import type { DeviceStatus, StoreFailure, Tally, UnsavedCounts } from './device.ts';
import type { RecoveryStatus, SuspendedRight, TurnedAway } from './recovery.ts';
import type { UpdateRequired } from '../../runtime/leaves/app-update.ts';

export interface StoreStatus extends Omit<ReplicaStatus, 'sync' | 'stock'>, SpacesStatus {
  /**
   * The overall sync state. It is also `cut off` if the node has a cluster to join and has not reached a member yet.
   * Null for a read-only store.
   */
  readonly sync: SyncState | null;
  /**
   * The node's lifecycle state, or `read-only` for a store opened with `openReadOnly`. A store that has `failed` has no
   * `links`, and is `cut off` if one led to a member. The other fields about peers keep their last values.
   */
  readonly state: NodeState | 'read-only';
  /** Why writes cannot be stored, or null. Unless `isRetrying` is set, the store has failed. */
  readonly failure: StoreFailure | null;
  readonly storage: { readonly kind: string; readonly dir: string | null; readonly pendingBytes: number };
  /** `consolePort` is absent if the console is off. */
  readonly listening: { readonly host: string; readonly port: number; readonly consolePort?: number } | null;
  /** See `Store.isReady`. */
  readonly isReady: boolean;
  /** The nodes that this node connects to, and the state of discovery. */
  readonly peers: PeersStatus;
  /** Leaves only: how much of the local data is on members, and when the leaf went offline. */
  readonly leaf?: LeafStatus;
  /** Only with the option `token` or `user`: the current token, and whether the user must sign in. */
  readonly signIn?: SignInStatus;
  /** Only for a leaf's store: present if members demand a newer `appVersion`, or another tab has one. */
  readonly updateRequired?: UpdateRequired;
  /** The number of connections refused at the port, by reason. */
  readonly refused: Readonly<Partial<Record<PortRefusal, number>>>;
}

export interface LeafStatus {
  /** The user's writes that no member is known to have, including those of earlier runs. A batch counts as one. */
  readonly onlyHere: number;
  /** The number of members known to have all local data. It is remembered across runs. */
  readonly savedOn: number;
  /**
   * The wall-clock time since which no member has been connected, also across runs. Null if one is connected or none has
   * ever been. After a crash, it can be about a minute early.
   */
  readonly offlineSinceMs: number | null;
  /** Present while the next write cannot be validated until these members answer or are removed: their ids. */
  readonly waitingFor?: readonly string[];
  /**
   * Present while this leaf keeps saved data that the members have lost and their rules do not take back, as after a restore
   * without a recovery window. That lasts until the operator decides, so the value is the latest time that a `Date` can have.
   */
  readonly keepsLostUntilMs?: number;
}

/** Why a connection was refused at the port, as counted by transport/ws.ts. */
export type PortRefusal = 'garbage' | 'handshake' | 'subprotocol' | 'origin' | 'tooMany' | 'badMessage';

export interface MemberStockStatus extends StockStatus {
  /** Up to 10 of the named spaces that the counts include. */
  readonly spaces?: readonly string[];
}

/** Whether a leaf's copy of a space has what the members have. */
export interface CatchUp {
  /**
   * - `caught up`: a member is connected, and has sent all that it had then. Later writes arrive as they are made.
   * - `catching up`: that is under way, or the first attempt to connect is. The attempt counts for 5 s at most.
   * - `offline`: no member is connected, as without a network, during a pause, or while members refuse the leaf.
   */
  readonly state: 'caught up' | 'catching up' | 'offline';
  /** The wall-clock time at which the copy was last caught up, in any run. Null while it is, and if it never was. */
  readonly asOfMs: number | null;
}

export interface SpacesStatus {
  /** Leaves only. Live values can be behind it, so an app that shows them uses `liveCatchUp`. */
  readonly catchUp?: CatchUp;
  /**
   * Members only, and absent if the cluster has no write rules. `missing` means that this member was started without them,
   * and so takes no writes from users. A read-only store says `on`.
   */
  readonly writeRules?: 'on' | 'missing';
  /** Members only: the recovery window and its progress, until 30 days after it has closed. */
  readonly recovery?: RecoveryStatus;
  /**
   * Members only, and absent if empty: the users whose devices keep saved data that the cluster lacks. It is what the devices
   * claim. An entry goes when the data is back or the operator declines it, or after 30 days without its device.
   */
  readonly turnedAway?: readonly TurnedAway[];
  /** Members only, and absent if empty: the rights that a restore has put in doubt. `spaces.reauthorize` for the user ends that. */
  readonly suspended?: readonly SuspendedRight[];
  /**
   * Members only. Present while a stock is overdrawn or short, or has a share that no take can reach. A store's counts include the
   * named spaces that it stores, each as of when it was last loaded.
   */
  readonly stock?: MemberStockStatus;
  /** Only for a leaf's store: whether everything is saved, in all its spaces. */
  readonly device?: DeviceStatus;
  /**
   * Only for a space from a leaf's `store.space`: its part of `device`. Absent if it has failed. It omits the files in a
   * page's outbox: follow those with `files.live()`.
   */
  readonly local?: Tally;
  /** Only for a store that was opened with `space`: its work that is on no member, from all tabs. */
  readonly unsaved?: UnsavedCounts;
  /** Only for a leaf's named space: whether the leaf reaches it, and why not. */
  readonly space?: SpaceStatus;
  /**
   * Only for a leaf's named space: false until this device has caught up with a member once, in any run. Until then, its
   * copy may lack anything. It is false again after the user has lost the space.
   */
  readonly hasSynced?: boolean;
  /** Members only, while spaces are enabled: the connected leaves of spaces. They are not among `links`. */
  readonly spaceLeaves?: { readonly attached: number; readonly relayed: number };
}
