/**
 * The responses specified in docs/reference/HTTP.md, as `hearsay/client` exports them. They are derived from the
 * library's types. A field is declared again where a node of another version may omit it or send other values.
 * For example, `Status` widens `state` to `string`.
 *
 * Everything exported here is public API, and its docstrings become docs/reference/api/client.md. After a change, run
 * `npm run docs:api`. An import that is renamed to `Store…` or `Node…` is the library's type of the same name.
 */
import type { ProviderStatus } from '../../runtime/leaves/oidc/options.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import type { DeviceNamed, Level as StoreLevel, LinkStatus, PeerReport } from '../../core/protocol/terms.ts';
import type { ListedToken as StoreToken } from '../../core/cluster/tokens.ts';
import type { Topology as StoreTopology } from '../../core/inspect/topology.ts';
import type { MemberReport } from '../../core/replica/contract.ts';
import type { ClockTrouble } from '../../core/replica/checks/wall-clock.ts';
import type { BackupsStatus } from '../../runtime/backup/history/contract.ts';
import type { FeedStatus } from '../../runtime/feed/contract.ts';
import type { SpacesSummary } from '../../core/spaces/summary.ts';
import type { DiscoveryStatus, Sighting as NodeSighting } from '../../platform/discovery/contract.ts';
import type { ExportedItem as StoreItem } from '../../runtime/backup/export.ts';
import type { ImportResult as StoreImportResult } from '../../core/replica/data/import-items.ts';
import type { AgreementReport } from '../../runtime/coordination/operator.ts';
import type { PeersStatus } from '../../runtime/mesh/network.ts';
import type { TargetStatus } from '../../runtime/mesh/target.ts';
import type { AppServer } from './app-servers.ts';
import type { Copies as StoreCopies } from './data.ts';
import type { LeafStatus, StoreStatus } from './status.ts';
import type { Warning } from './warnings.ts';
import type { OutdatedLeaf } from '../../runtime/leaves/version-gate.ts';

export type TypeName = 'register' | 'counter' | 'flag' | 'flag-disable-wins' | 'set' | 'set-remove-wins' | 'map';

/** A number of members, including the node that receives the request. */
export type Level = StoreLevel;

/** The result of a write. */
export interface Written {
  /** The ids of its events. Empty if the write changed nothing. */
  readonly dots: readonly string[];
  /** Ids of the members that acknowledged the write. Present only if `w` was set. */
  readonly acknowledged?: readonly string[];
  /** Whether the write relies on members that are not holders of its space. Present only if `sloppy` was set. */
  readonly isSloppy?: boolean;
  /** Each warning names a row and a field that the app does not show, or what a delete has left. Omitted if there are no warnings. */
  readonly warnings?: readonly string[];
}

/**
 * One value at a _place_, which is a key or a field of a map. A place can hold a value of each type at once, such as a
 * register and a counter. So `things()` returns one `Thing` for each type that has data there.
 */
export interface Thing {
  readonly type: TypeName;
  /** The whole value: a set as an array, a map as an object. */
  readonly value: Value;
  /** All concurrent values of a register, winner first. Present only if there are several. */
  readonly conflicts?: readonly Value[];
}

export interface ListedKey {
  readonly key: string;
  readonly type: TypeName;
  /** Absent if values were not requested or this one is too large for a response. */
  readonly value?: Value;
  /** Part of the value is corrupt on the node's disk. */
  readonly isDamaged?: true;
}

export interface ListedField {
  readonly field: string;
  readonly type: TypeName;
  readonly value?: Value;
  readonly isDamaged?: true;
}

/** `next` is the `after` of the next page, or null on the last page. */
export interface Page<Item> {
  readonly items: readonly Item[];
  readonly next: string | null;
}

/** The argument of `Client.resolve`. It needs either `keep` or `value`. */
export interface Resolution {
  readonly fields?: readonly string[] | undefined;
  /** Default: register. */
  readonly type?: 'register' | 'flag-disable-wins' | 'set-remove-wins' | undefined;
  /** The element. Sets only. */
  readonly element?: Value | undefined;
  /** The dots from `explain` whose outcome is `wins` or `loses`. */
  readonly seen: readonly string[];
  /** The dot of the version to keep, with its expiry time. */
  readonly keep?: string | undefined;
  /** A new value. Registers only. */
  readonly value?: Value | undefined;
  /** With `value`: a new time to live, or null for none. Default: the expiry time stays. */
  readonly ttlMs?: number | null | undefined;
}

export interface Copies extends StoreCopies {
  readonly key: string;
}

/** A document of another library, such as Yjs or Automerge. */
export interface StoredDocument {
  readonly kind: string;
  readonly bytes: number;
  readonly chunks: number;
  /** Wall-clock time of the last change. */
  readonly changedMs: number;
  /** Present if the document contains only one text and the node has its library. */
  readonly text?: string;
  /** The contents by name. Present if the node has the document's library. */
  readonly value?: Value;
}

export type LinkState = 'hello' | 'comparing' | 'syncing' | 'equal';

export interface Link extends LinkStatus {
  readonly state: LinkState;
}

export interface Member extends Omit<MemberReport, 'peer'> {
  readonly role: 'member' | 'leaf';
  readonly peer: Peer | null;
}

/** Another member, as seen from the node that responded. */
export interface Peer extends Omit<PeerReport, 'state'> {
  readonly state: string | null;
}

/** What the connected members report about their own links. A member that is not listed has reported nothing. */
export type Topology = Pick<StoreTopology, 'items'>;

/** A node that the responding node has discovered on its local network. The two need not be connected. */
export interface Sighting extends Pick<NodeSighting, 'node' | 'name' | 'urls'> {
  /** Whether it announces the same cluster as the responding node's. This is only its claim: a connection proves the key. */
  readonly isOurs: boolean;
  /** Seconds since its last announcement. */
  readonly silenceS?: number;
}

export interface Target extends Omit<TargetStatus, 'sources'> {}

/** The fields of a store's status that `Status` declares as they are. */
type CommonStatus = Omit<
  StoreStatus,
  'clockTrouble' | 'members' | 'sync' | 'state' | 'peers' | 'refused' | 'signIn' | 'space' | 'local' | 'spaceLeaves'
>;

/** The response of `GET /v1/status`. It has more fields than are declared here; see docs/reference/HTTP.md. */
export interface Status extends CommonStatus {
  /** What will stop the node or its cluster, worst first. Absent for a directory and a user token. */
  readonly warnings?: readonly Warning[];
  /** Absent while agreement is off. */
  readonly agreement?: AgreementReport;
  /** The members that serve a web app. Omitted if no member does. */
  readonly appServers?: readonly AppServer[];
  /** Present while this member accepts several cluster keys: `switched` once it uses the newest. */
  readonly keyRotation?: 'spreading' | 'switched';
  /** Absent if the node has no sign-in provider. With a list of providers, the first. */
  readonly oidc?: ProviderStatus;
  /** Present with a list of providers. */
  readonly oidcProviders?: readonly ProviderStatus[];
  /** Absent on a leaf, and until spaces are enabled. */
  readonly spaces?: SpacesSummary;
  /** The change feeds visible to the caller. Omitted if the list is empty. */
  readonly feeds?: readonly FeedStatus[];
  /** Present if the member takes backups by itself. User tokens do not see it. */
  readonly backups?: BackupsStatus;
  /** The number of leaves that `leaves()` lists. Present with `spaces`. */
  readonly leafCount?: number;
  readonly role: 'member' | 'leaf';
  /** A wall-clock problem that is current or occurred within the last day. */
  readonly clockTrouble?: Pick<ClockTrouble, 'kind' | 'offsetMs'> | null;
  readonly members: readonly Member[];
  /** Null for a read-only view of a directory, where no node is running. */
  readonly sync: string | null;
  readonly links: readonly Link[];
  /** Present on a leaf. */
  readonly leaf?: Pick<LeafStatus, 'onlyHere' | 'savedOn' | 'offlineSinceMs' | 'waitingFor' | 'keepsLostUntilMs'>;
  readonly state: string;
  readonly peers: Pick<
    PeersStatus,
    'dialling' | 'refusedProofs' | 'swarmConnections' | 'machineAddresses' | 'outdated'
  > & {
    readonly targets: readonly Target[];
    readonly discovery: Discovery | null;
    readonly swarm?: { readonly dht: string; readonly hasRandomNat: boolean; readonly isPublic: boolean };
  };
  readonly refused: Readonly<Partial<Record<string, number>>>;
}

interface Discovery extends Omit<DiscoveryStatus, 'state' | 'sightings'> {
  readonly state: string;
  readonly sightings: readonly Sighting[];
}

/** One item of an export: a register, a counter, a flag or one element of a set. */
export type ExportedItem = StoreItem;

export type ImportResult = StoreImportResult;

export type TokenMode = 'read' | 'write' | 'admin';

/** What a caller may do. */
export interface Rights {
  readonly mode: TokenMode;
  /** The key prefixes that it may read. Null means all keys. */
  readonly prefixes: readonly string[] | null;
  /** The key prefixes that it may write. Null means all keys. */
  readonly writable: readonly string[] | null;
  /** The named spaces that a user token covers, each by its name or by a prefix of names. */
  readonly spaces?: readonly {
    readonly name?: string;
    readonly prefix?: string;
    readonly mode: 'read' | 'write';
    readonly keys?: readonly string[];
  }[];
  /** Null for the node's owner, and on a node without a key. */
  readonly token: { readonly id: string; readonly expiresMs: number | null } | null;
}

export interface ListedToken
  extends Pick<
    StoreToken,
    'id' | 'name' | 'prefixes' | 'expiresMs' | 'createdMs' | 'isRevoked' | 'isEnded' | 'lacksKey'
  > {
  readonly mode: TokenMode;
}

/** A leaf that is connected to the node. */
export interface ConnectedLeaf extends DeviceNamed {
  /** The id of the connection. */
  readonly link: number;
  readonly node: string;
  readonly name: string;
  readonly state: LinkState;
  /** The remote address of the connection. */
  readonly address: string;
  /** Absent if the leaf states none. */
  readonly appVersion?: number;
  /** The space of `link` and of the rights in `token`. Absent for the default space. */
  readonly space?: string;
  /** The named spaces that it syncs with or through the node, and its rights in each. Absent if there are none. */
  readonly spaces?: readonly {
    readonly name: string;
    readonly prefixes: readonly string[];
    readonly writable: readonly string[];
  }[];
  /** Wall-clock time at which the leaf connected. */
  readonly sinceMs: number;
  readonly eventsToSend: number;
  readonly eventsToReceive: number;
  /** Null in a cluster without a key. `name` is set for a listed token, and `user` for a user token. */
  readonly token: {
    readonly id: string;
    readonly name: string | null;
    readonly user: string | null;
    readonly mode: TokenMode;
    readonly prefixes: readonly string[];
    /** The prefixes that may also be written. */
    readonly writable: readonly string[];
  } | null;
}

export interface LeafPage extends Page<ConnectedLeaf> {
  /** Absent if the node demands none. */
  readonly minAppVersion?: number;
  /**
   * The leaves that the node has rejected as outdated, most recent first. Search and paging do not affect this list. It is
   * omitted if it is empty and `minAppVersion` is not set.
   */
  readonly outdated?: readonly (OutdatedLeaf & { readonly tokenName: string | null })[];
  /** The number of leaves that match the search, on all pages. */
  readonly total: number;
}

export interface MadeToken {
  /** The secret. It cannot be retrieved again. */
  readonly token: string;
  readonly id: string;
  readonly name: string;
  readonly mode: TokenMode;
  readonly prefixes: readonly string[];
  readonly expiresMs: number | null;
}

export interface IssuedToken {
  /** The secret. It cannot be retrieved again. */
  readonly token: string;
  readonly id: string;
  readonly user: string;
  readonly expiresMs: number;
}

/** How much of a named space the caller may read, and how much of their quota it takes. */
export interface SpaceUsage {
  readonly keys: number;
  /** Each value counts with its key, and a file with its size. */
  readonly bytes: number;
  /** Null if the token has no quota. `usedBytes` is the size of the keys that the caller may write, whoever wrote them. */
  readonly quota: { readonly usedBytes: number; readonly limitBytes: number } | null;
}

/** How much a node stores. All fields are null for a token that may read only some prefixes. */
export interface Usage {
  /** The number of keys. A lower bound while `countedMs` is null. */
  readonly keys: number | null;
  /** When the keys were counted. A large store is not counted again for every request. */
  readonly countedMs: number | null;
  /** The size of the data directory. Null for a store in memory. */
  readonly diskBytes: number | null;
  /** An estimate of what `hearsay compact` would free. Null if unknown. */
  readonly reclaimableBytes: number | null;
}
