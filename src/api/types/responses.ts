/**
 * Types of the responses specified in docs/reference/HTTP.md. They are not imported from the store, because the
 * store's type declarations need @types/node. A test keeps the two consistent.
 */
import type { AgreementReport } from '../../runtime/coordination/operator.ts';
import type { SpacesSummary } from '../../core/spaces/summary.ts';
import type { Value } from '../../../crdts/value.ts';

export type TypeName = 'register' | 'counter' | 'flag' | 'flag-disable-wins' | 'set' | 'set-remove-wins' | 'map';

/** A number of members, including the node that receives the request. */
export type Level = 'one' | 'two' | 'three' | 'quorum' | 'all' | number;

/** The result of a write. */
export interface Written {
  /** The ids of its events. Empty if the write changed nothing. */
  readonly dots: readonly string[];
  /** Ids of the members that acknowledged the write. Present only if `w` was set. */
  readonly acknowledged?: readonly string[];
  /** Whether the write relies on members that are not holders of its space. Present only if `sloppy` was set. */
  readonly isSloppy?: boolean;
}

/** The value of one type at a place. */
export interface Thing {
  readonly type: TypeName;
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

export interface Copies {
  readonly key: string;
  readonly events: number;
  readonly holders: readonly string[];
  readonly missing: readonly string[];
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

export interface Link {
  readonly link: number;
  readonly state: LinkState;
  readonly node: string | null;
  readonly name: string | null;
  readonly role: 'member' | 'leaf' | null;
  readonly eventsToSend: number;
  readonly eventsToReceive: number;
  readonly bytesSent: number;
  readonly bytesReceived: number;
  readonly clockSkewMs: number | null;
}

export interface Member {
  readonly node: string;
  readonly name: string;
  readonly role: 'member' | 'leaf';
  /** The version of the member's entry. Only the member itself increases it. */
  readonly incarnation: number;
  readonly status: 'joining' | 'up' | 'leaving' | 'left' | 'removed';
  readonly addresses: readonly string[];
  readonly isSelf: boolean;
  readonly isCurrent: boolean;
  readonly peer: Peer | null;
}

/** Another member, as seen from the node that responded. */
export interface Peer {
  readonly state: string | null;
  readonly phi: number | null;
  readonly silenceS: number | null;
  readonly reason: string | null;
  readonly link: LinkState | null;
  readonly eventsToSend: number | null;
  readonly eventsToReceive: number | null;
  readonly secondsSinceEqual: number | null;
  readonly bytesSent: number;
  readonly bytesReceived: number;
}

/** What the connected members report about their own links. A member that is not listed has reported nothing. */
export interface Topology {
  readonly items: readonly { readonly node: string; readonly unreachable: readonly string[] }[];
}

export interface Sighting {
  readonly node: string;
  readonly name: string;
  readonly urls: readonly string[];
  readonly isOurs: boolean;
}

export interface Target {
  readonly node: string | null;
  readonly state: 'linked' | 'dialling' | 'waiting' | 'idle';
  readonly addresses: readonly string[];
  readonly failures: number;
  readonly lastError: string | null;
  /** Why the connection cannot succeed until an operator intervenes. Nodes before 0.2.0 omit it. */
  readonly refusal?: string | null;
  readonly nextAttemptMs: number | null;
}

/** The response of `GET /v1/status`. It has more fields than are declared here; see docs/reference/HTTP.md. */
export interface Status {
  /** Absent while agreement is off. */
  readonly agreement?: AgreementReport;
  /** Absent on a leaf, and until spaces are enabled. */
  readonly spaces?: SpacesSummary;
  readonly cluster: string | null;
  readonly node: string;
  readonly name: string;
  readonly role: 'member' | 'leaf';
  readonly actor: string | null;
  readonly fingerprint: string;
  readonly clock: string;
  readonly actors: number;
  readonly hasResidue: boolean;
  readonly wentBack: boolean;
  /** A wall-clock problem that is current or occurred within the last day. Older nodes omit it. */
  readonly clockTrouble?: {
    readonly kind: 'unset' | 'set back' | 'future writes';
    readonly offsetMs: number | null;
  } | null;
  readonly members: readonly Member[];
  readonly isReturning: boolean;
  readonly isRemoved: boolean;
  readonly blockedBy: readonly string[];
  /** Null for a read-only view of a directory, where no node is running. */
  readonly sync: string | null;
  readonly links: readonly Link[];
  /**
   * Present on a leaf: the writes that no member is known to have, the members that have all writes, and since when no
   * member has been connected.
   */
  readonly leaf?: { readonly onlyHere: number; readonly savedOn: number; readonly offlineSinceMs: number | null };
  readonly counts: Readonly<Record<string, number>>;
  readonly state: string;
  readonly failure: { readonly code: string; readonly message: string } | null;
  readonly storage: { readonly kind: string; readonly dir: string | null; readonly pendingBytes: number };
  readonly listening: { readonly host: string; readonly port: number } | null;
  readonly isReady: boolean;
  readonly peers: {
    readonly targets: readonly Target[];
    readonly dialling: number;
    readonly refusedProofs: Readonly<Record<string, number>> | null;
    readonly discovery: {
      readonly state: string;
      readonly warning: string | null;
      readonly interfaces: readonly string[];
      readonly sightings: readonly Sighting[];
      readonly refused: number;
    } | null;
    readonly swarmConnections: number | null;
  };
  readonly refused: Readonly<Partial<Record<string, number>>>;
}

export type { Finding } from '../diagnosis/diagnosis.ts';

/** One item of an export: a register, a counter, a flag or one element of a set. */
export interface ExportedItem {
  readonly key: string;
  /** The path through nested maps. */
  readonly fields?: readonly string[] | undefined;
  readonly type: Exclude<TypeName, 'map'>;
  /** The element. Sets only. */
  readonly element?: Value | undefined;
  /** A register's value or a counter's sum. Flags and set elements need none: they are either present or not. */
  readonly value?: Value | undefined;
  /** Wall-clock time at which the item expires. */
  readonly expiresMs?: number | undefined;
}

export interface ImportResult {
  readonly written: number;
  /** Items that already matched. */
  readonly unchanged: number;
  /** Items that had already expired. */
  readonly expired: number;
}

export type TokenMode = 'read' | 'write' | 'admin';

/** What a caller may do. */
export interface Rights {
  readonly mode: TokenMode;
  /** The key prefixes that it may read. Null means all keys. */
  readonly prefixes: readonly string[] | null;
  /** The key prefixes that it may write. Null means all keys. */
  readonly writable: readonly string[] | null;
  /** The named spaces that a user token covers, each by its name or by a prefix of names. */
  readonly spaces?: readonly { readonly name?: string; readonly prefix?: string; readonly mode: 'read' | 'write' }[];
  /** Null if it sent no token. */
  readonly token: { readonly id: string; readonly expiresMs: number | null } | null;
}

export interface ListedToken {
  readonly id: string;
  readonly name: string;
  readonly mode: TokenMode;
  readonly prefixes: readonly string[];
  readonly expiresMs: number | null;
  readonly createdMs: number;
  readonly isRevoked: boolean;
}

/** A leaf that is connected to the node. */
export interface ConnectedLeaf {
  /** The id of the connection. */
  readonly link: number;
  readonly node: string;
  readonly name: string;
  readonly state: LinkState;
  /** The remote address of the connection. */
  readonly address: string;
  /** Absent for the default space. */
  readonly space?: string;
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

/** How much a node stores. All fields are null for a token that may read only some prefixes. */
export interface Usage {
  /** The number of keys. A lower bound while `countedMs` is null. */
  readonly keys: number | null;
  /** When the keys were counted. A large store is not counted again for every request. */
  readonly countedMs: number | null;
  /** The size of the data directory. Null for a store in memory. */
  readonly diskBytes: number | null;
}
