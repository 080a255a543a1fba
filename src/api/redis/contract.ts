/**
 * All that the Redis port uses of the store. src/api/store/redis-store.ts implements it for a member.
 *
 *     RedisStore ──verify──▶ Token ──▶ ClientSpace ──copy──▶ SpaceCopy
 *     the member             a login   a space, with the     the member's records of that
 *                                      rights of one client  space, which all clients share
 *
 * The other files of the port import only this one, the data model and pure helpers. test/quick/project/layers.test.ts checks that.
 */
import type { Clock } from '../../../crdts/causality/clock.ts';
import type { Actor } from '../../../crdts/causality/dot.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Host } from '../../../crdts/handles/host.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import type { Edit } from '../../../crdts/records/records.ts';
import type { Grant } from '../../core/cluster/grants.ts';
import type { Catalog } from '../../core/schema/catalog.ts';
import type { Channel } from '../../core/spaces/contract.ts';

export type { Catalog, Channel };

export interface RedisStore {
  /** This member's id. */
  readonly node: string;
  /** True if the member was started alone, or has caught up with those that are on. */
  isReady(): boolean;
  isConnected(): boolean;
  /** True while it may lack acknowledged writes of the default space, as a new or restored member may. */
  isBehind(): boolean;

  /** Returns the default space with all rights, or undefined if the node has a key. */
  withoutToken(): ClientSpace | undefined;
  /** Only if the node has a key. Throws the errors of a token. */
  verify(token: string): Token;

  /** Returns the ids of the other connected members that hold the space. The default space has the empty name. */
  otherHolders(space: string): readonly string[];
  /** Opens a channel to the Redis port of another member. Returns undefined if that is not connected. */
  tunnel(node: string): Channel | undefined;
  onTunnel(accept: (channel: Channel) => void): void;
  /** Resolves to true once `holds` does, or to false after the timeout. Rejects if the store closes. */
  until(holds: () => boolean, timeoutMs: number): Promise<boolean>;
}

export interface Token {
  readonly rights: Pick<Grant, 'prefixes' | 'spaces'>;
  /** True once it has expired or was revoked. */
  hasEnded(): boolean;
  inDefaultSpace(): ClientSpace;
  /** Throws `NotPermitted`, `SpaceUnavailable`, and the other errors of opening a space. */
  inSpace(name: string, lifetime: Lifetime): Promise<ClientSpace>;
}

export interface Lifetime {
  /** Abort it to release the space, also after a failure to open it. */
  readonly signal: AbortSignal;
  /** Called if the right to the space changes. */
  readonly changed: () => void;
  /** Called if the member takes the space back. */
  readonly revoke: (reason: Error) => void;
}

/** What a transaction has collected (data/transaction.ts). */
export interface Changes {
  readonly edits: readonly Edit[];
  readonly largeRemoval: Path | undefined;
  readonly retimed: ReadonlyMap<Path, readonly Path[]>;
}

export interface ClientSpace {
  /** Empty for the default space. */
  readonly name: string;
  /** The name under which the client counts for the shared limits. */
  readonly user: string;
  /** The key prefixes that the client may read. Null means all keys. */
  readonly prefixes: readonly string[] | null;
  readonly records: Pick<Host<unknown>, 'entries' | 'scan' | 'lists'> & Required<Pick<Host<unknown>, 'check'>>;
  readonly copy: SpaceCopy;
  /** Whether the member was started with write rules. */
  readonly hasRules: boolean;
  /**
   * Whether write rules or a quota apply to this client. They validate whole batches, so the store must not remove a
   * large key in the background (`largeRemoval`). commands/removal.ts deletes it in several batches instead.
   */
  readonly isValidated: boolean;
  /** The collections that are published, or that the member's rules or program use. */
  catalog(): Catalog;

  /** For a named space: waits for the writes that its copy may lack. Throws `Timeout`. */
  catchUp(): Promise<void>;
  /** For a named space: throws once this member's copy has ended. A new connection opens it again. */
  checkOpen(): void;
  /** Throws `NotPermitted`. */
  checkRight(key: string, isWrite: boolean): void;
  /** Throws `NotPermitted` if the client may only read. */
  writablePrefixes(): readonly string[];
  /** Throws if the write rules would refuse these edits. It writes nothing. */
  checkEdits(edits: readonly Edit[], read: (path: Path) => readonly Entry[], nowMs: number): void;

  /** Writes one batch, and returns what the reply must wait for. Without edits, that is the earlier writes. Throws like any write. */
  commit(changes: Changes): PromiseLike<unknown>;
  /** The node deletes an expired key in its own name. That stands even if the write that asked for it is then refused. */
  removeExpired(key: Path): void;
  /**
   * Waits until `wanted` other members have this node's earlier writes on their disks, but not for more members than there are.
   * Returns how many have them, also after the timeout. Rejects like a write, or with the signal's reason.
   */
  waitForCopies(wanted: number, timeoutMs: number, signal: AbortSignal): Promise<number>;
}

/** Null if it is corrupt. */
type StoredRecord = { readonly entries: readonly Entry[] } | null;

/** There is one object for each loaded space, so caches can use it as their key. */
export interface SpaceCopy {
  storedRows(start: Path, end: Path): Iterable<readonly [Path, StoredRecord]>;
  /** `listener` is called inside the write, and must not read. */
  onChange(listener: (path: Path) => void): void;
  /** Keeps the lengths of so many lists in memory. */
  countLists(count: number): void;

  /** Under which this member writes. Null until its first write. */
  readonly actor: Actor | null;
  isOfLeaf(actor: Actor): boolean;
  /** Returns the number of the actor's latest event at `path`. Without a path, or an event there, of its latest in the space. */
  lastEventOf(actor: Actor, path?: Path): number;
  /** Whether these events have arrived. With `path`, so has one that the record there has replaced. */
  hasEvents(events: Clock, path?: Path): boolean;
}
