/**
 * What the node answers, as types: the shapes that docs/reference/HTTP.md promises. Written down here and not taken from the store,
 * whose declarations need Node's; a test holds the two together.
 */
import type { Value } from '../../crdts/value.ts';

export type TypeName = 'register' | 'counter' | 'flag' | 'flag-disable-wins' | 'set' | 'set-remove-wins' | 'map';

/** How many members, this one included. */
export type Level = 'one' | 'two' | 'three' | 'quorum' | 'all' | number;

/** What a write was. */
export interface Written {
  /** The names of its events, none when there was nothing to do. */
  readonly dots: readonly string[];
  /** Ids of the members that have it; only where `w` was asked for. */
  readonly acknowledged?: readonly string[];
}

/** What lives at a place, as one type. */
export interface Thing {
  readonly type: TypeName;
  readonly value: Value;
  /** Of a register with several concurrent values: all of them, the winner first. */
  readonly conflicts?: readonly Value[];
}

export interface ListedKey {
  readonly key: string;
  readonly type: TypeName;
  /** Absent where it was not asked for, or is too large for one answer. */
  readonly value?: Value;
  /** The disk of the node has damaged some of it. */
  readonly isDamaged?: true;
}

export interface ListedField {
  readonly field: string;
  readonly type: TypeName;
  readonly value?: Value;
  readonly isDamaged?: true;
}

/** `next`, where it is not null, is the `after` of the next page. */
export interface Page<Item> {
  readonly items: readonly Item[];
  readonly next: string | null;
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
  /** Wall time of its last change. */
  readonly changedMs: number;
  /** Where it is nothing but a text, and the node has its library. */
  readonly text?: string;
  /** All that is in it, by name, where the node has its library. */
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
  /** How often it has said anew that it is there. */
  readonly incarnation: number;
  readonly status: 'joining' | 'up' | 'leaving' | 'left' | 'removed';
  readonly addresses: readonly string[];
  readonly isSelf: boolean;
  readonly isCurrent: boolean;
  readonly peer: Peer | null;
}

/** What the node that was asked sees of another member. */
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
  /** Why it will not come about until people change something. Of a node from before 0.2.0 it is missing. */
  readonly refusal?: string | null;
  readonly nextAttemptMs: number | null;
}

/** `GET /v1/status`. The node tells more than is named here; docs/reference/HTTP.md has it. */
export interface Status {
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
  /** What is wrong with a wall clock, or was within the last day. Older nodes leave it out. */
  readonly clockTrouble?: {
    readonly kind: 'unset' | 'set back' | 'future writes';
    readonly offsetMs: number | null;
  } | null;
  readonly members: readonly Member[];
  readonly isReturning: boolean;
  readonly isRemoved: boolean;
  readonly blockedBy: readonly string[];
  /** null: no node runs there, a directory is looked into. */
  readonly sync: string | null;
  readonly links: readonly Link[];
  /** Of a leaf: writes that no member is known to have, members that have all, and since when none is connected. */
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

/** One thing as an export has it: a register, counter or flag, or one element of a set. */
export interface ExportedItem {
  readonly key: string;
  /** The way through maps. */
  readonly fields?: readonly string[] | undefined;
  readonly type: Exclude<TypeName, 'map'>;
  /** Of a set. */
  readonly element?: Value | undefined;
  /** Of a register its value, of a counter its sum; a flag and an element are there or not. */
  readonly value?: Value | undefined;
  /** The wall time at which its time to live ends. */
  readonly expiresMs?: number | undefined;
}

export interface ImportResult {
  readonly written: number;
  /** They were so already. */
  readonly unchanged: number;
  /** Their time to live is over. */
  readonly expired: number;
}

export type TokenMode = 'read' | 'write' | 'admin';

export interface ListedToken {
  readonly id: string;
  readonly name: string;
  readonly mode: TokenMode;
  readonly prefixes: readonly string[];
  readonly expiresMs: number | null;
  readonly createdMs: number;
  readonly isRevoked: boolean;
}

export interface MadeToken {
  /** The secret; it is not told again. */
  readonly token: string;
  readonly id: string;
  readonly name: string;
  readonly mode: TokenMode;
  readonly prefixes: readonly string[];
  readonly expiresMs: number | null;
}
