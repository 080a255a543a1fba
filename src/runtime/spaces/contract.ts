/** What a member's spaces need from the store, which is a layer above them. */
import type { Clock } from '../../../crdts/causality/clock.ts';
import type { Proven } from '../../core/cluster/grants.ts';
import type { SpacesWait } from './operator.ts';
import type { LinkId } from '../../core/protocol/terms.ts';
import type { CopyParts, RunningCopy } from '../../core/spaces/contract.ts';
import type { BorrowedCopy, QuorumRows } from '../../core/spaces/quorum-reads.ts';
import type { Snapshot, Storage } from '../../platform/storage/contract.ts';
import type { Connection } from '../../platform/transport/contract.ts';
import type { Logger } from '../node/logger.ts';
import type { Node } from '../node/node.ts';
import type { RightsSettings } from './rights/space-rights.ts';
import type { Arrival } from './arrival.ts';
import type { Driver, DriverLimits, DriverOptions } from './driver.ts';

export interface SpaceRoute {
  /** Whether this member is a serving holder. */
  readonly isHere: boolean;
  /** The other serving holders that are connected. Suspected ones come last. */
  readonly nodes: readonly string[];
}

/** A leaf's link, and the node of its space. There is no link if that node is closing. */
export interface AttachedLeaf {
  readonly node: Node;
  readonly link: LinkId | void;
}

/** A loaded copy with a `Node` of its own. `Handle` is what the store gives to a user of the space. */
export interface NodeCopy<Handle = unknown> extends RunningCopy {
  readonly arrival: Arrival;
  /** Why the copy has ended, once it has. */
  readonly failure: Error | undefined;
  /** Takes ownership of a leaf's connection. */
  attachLeaf(connection: Connection, proven: Proven | undefined): AttachedLeaf;
  /** Closes the links of leaves whose tokens are revoked. */
  revocationsChanged(): void;
  /** Lets open documents write their buffered changes, and waits until all writes are durable. Never rejects. */
  flush(): Promise<void>;
  /** Reads the whole space from a quorum. */
  refresh(wait: SpacesWait): Promise<unknown>;
  /** Whether this copy has all these events, or gets them from the other holders within a moment. */
  hasEvents(events: Clock, signal: AbortSignal | undefined): Promise<boolean>;
  /** Fetches corrupt records from the other holders. Resolves with the reason if that is impossible. */
  repair(signal: AbortSignal | undefined): Promise<string | undefined>;
  /** Commits pending writes and refuses new ones. Never rejects. */
  close(): Promise<void>;
  /** Returns a new handle, which calls `release` when it is closed. Unless `isSloppy`, it reads only data that has arrived. */
  open(release: () => void, isSloppy?: boolean): Handle;
}

/** What a backup needs from a running member. The reads reject with `QuorumNotReached`. */
export interface ClusterSource {
  readonly slotCount: number;
  /** A snapshot with everything that the earlier calls have read. */
  snapshot(): Promise<Snapshot>;
  /** Reads the default space from a quorum. */
  refresh(): Promise<unknown>;
  unreachableSlots(): readonly number[];
  rows(slot: number, after: string): Promise<QuorumRows>;
  /** Reads a space from a quorum. Also rejects with `SpaceDeleted`. */
  borrow(name: string): Promise<BorrowedCopy>;
}

/** The code that runs spaces. */
export interface SpacesRuntime<Handle = unknown> {
  newDriver(options: DriverOptions): Driver;
  /** The copy must call `ended` when it has ended. */
  newCopy(parts: CopyParts, driver: Driver, ended: () => void): NodeCopy<Handle>;
}

export interface MemberSpacesOptions<Handle = unknown> {
  /** The node of the default space. */
  readonly node: Node;
  readonly storage: Storage;
  readonly logger: Logger;
  readonly rights?: RightsSettings | undefined;
  readonly limits: DriverLimits;
  readonly backup: (source: ClusterSource, signal: AbortSignal | undefined) => AsyncGenerator<Uint8Array, void>;
  /** Given if the store has spaces. They then start at once. */
  readonly runtime: SpacesRuntime<Handle> | undefined;
  readonly importRuntime: () => Promise<SpacesRuntime<Handle>>;
  /** Called once spaces are enabled. */
  readonly enabled: () => void;
}
