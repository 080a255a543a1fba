/** What the HTTP API and the servers for leaves need from a member's spaces. The store implements it. */
import type { Grant } from '../../core/cluster/grants.ts';
import type { CopyCount } from '../../core/protocol/spaces.ts';
import type { Channel } from '../../core/spaces/contract.ts';
import type { NamesPage } from '../../core/spaces/operations.ts';
import type { PlacementReport, SlotReport } from '../../core/spaces/report.ts';
import type { LocalSpaces } from '../../core/spaces/spaces.ts';
import type { ApiStore } from './api-store.ts';

export interface SpacesWait {
  /** Maximum wait in milliseconds, at least 1. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface ListSpacesOptions {
  readonly prefix?: string | undefined;
  /** The `next` of the previous page. */
  readonly after?: string | undefined;
  /** 1–10,000. Default: 1,000. */
  readonly limit?: number | undefined;
}

export interface SpaceChange {
  readonly name: string;
  readonly isDeleted: boolean;
}

export interface Placement extends PlacementReport {
  readonly local: LocalSpaces;
}

/** `store.spaces`. On a leaf, every method throws `InvalidOption`. All but `enable` throw `SpacesOff` until then. */
export interface SpacesOperator {
  /** How many members hold each space, or null while spaces are not enabled. */
  readonly copies: CopyCount | null;
  /**
   * Enables spaces, once per cluster. `copies` defaults to `all` and cannot be changed later. Every member must be
   * connected. Repeating the call with the same `copies` does nothing. Throws `SpacesRefused`.
   */
  enable(options?: SpacesWait & { readonly copies?: CopyCount | undefined }): Promise<void>;
  /** Lists the cluster's spaces by name. Throws `QuorumNotReached` if all holders of some spaces are unreachable. */
  list(options?: ListSpacesOptions): Promise<NamesPage>;
  /** Yields the names of the spaces that change on this member. A slow reader gets each name once. */
  watch(options?: {
    readonly prefix?: string | undefined;
    readonly signal?: AbortSignal | undefined;
  }): AsyncIterable<SpaceChange>;
  /**
   * Deletes a space for good: concurrent writes are discarded, and its name cannot be used again. Resolves once a quorum
   * of its holders has stored the deletion. After `QuorumNotReached`, the deletion still spreads.
   */
  delete(name: string, options?: SpacesWait): Promise<{ readonly acknowledged: readonly string[] }>;
  /** Reports the members that hold a space, or are about to. */
  where(name: string): SlotReport;
  /** Reports each member's share, and the unfinished moves. */
  placement(): Placement;
  /** Resolves when this member knows of no unfinished move, and has handed over its guest copies. Throws `Timeout`. */
  settled(options?: SpacesWait): Promise<void>;
  /**
   * Streams a full backup of the default space and all other spaces, each read from a quorum. `timeoutMs` limits each
   * wait for other members, and defaults to 30 s. Throws `QuorumNotReached`, whose facts name the `slots`, or like
   * `Store.backup`.
   */
  backup(options?: SpacesWait): AsyncGenerator<Uint8Array, void>;
}

/** An open space. Operations on the cluster, such as `remove`, are not available on it. */
export interface ApiSpace {
  readonly store: ApiStore;
  /** Lets the space be unloaded. Idempotent. */
  release(): void;
}

export interface SpaceRoute {
  /** Whether this member is a serving holder. */
  readonly isHere: boolean;
  /** The other serving holders that are connected. Suspected ones come last. */
  readonly nodes: readonly string[];
}

/** What a tunnel carries: forwarded HTTP requests, or a relayed leaf. */
export type TunnelKind = 'http' | 'leaf';

export interface ApiSpaces extends SpacesOperator {
  /** Throws `SpacesOff`, `InvalidSpace`, or `SpaceDeleted` if this member knows of the deletion. */
  route(name: string): SpaceRoute;
  /** Whether this member stores a copy of the space. */
  has(name: string): boolean;
  /**
   * Call after `open`, before a token's holder writes to the space. If the member does not have the space yet, it counts
   * against the token's `spacesMax`. Throws `TooManySpaces`.
   */
  countCreation(name: string, grant: Grant): void;
  /** Keeps only the names that are visible, so that other users' spaces cannot fill a slow reader's queue. */
  watch(
    options?: Parameters<SpacesOperator['watch']>[0],
    isVisible?: (name: string) => boolean,
  ): AsyncIterable<SpaceChange>;
  /**
   * Opens the space on this member, as a guest copy if it is not a holder. It counts against `user`'s share of the loaded
   * spaces. Throws like `Store.space`.
   */
  open(name: string, options?: SpacesWait, user?: SpaceUser): Promise<ApiSpace>;
  /** Opens a channel to a member's `onTunnel`. `header` has at most 16 kB. Undefined if it is not connected. */
  tunnel(node: string, kind: TunnelKind, header: Uint8Array): Channel | undefined;
  /** `accept` must set the channel's callbacks before it returns. A kind without a handler is refused. */
  onTunnel(kind: TunnelKind, accept: (channel: Channel, header: Uint8Array) => void): void;
}

/** The user for whom a space is opened. */
export interface SpaceUser {
  /** From `userOf` (cluster/fair-share.ts). */
  readonly user: string;
  /** Called if a user below the fair share needs the room. It must cause the space to be released. */
  readonly revoke: (reason: Error) => void;
}
