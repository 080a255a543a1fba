/** The public types of `store.spaces`. member-spaces.ts implements them. */
import type { CopyCount } from '../../core/protocol/spaces.ts';
import type { NamesPage } from '../../core/spaces/operations.ts';
import type { PlacementReport, SlotReport } from '../../core/spaces/report.ts';
import type { LocalSpaces } from '../../core/spaces/spaces.ts';
import type { Replication } from '../node/write.ts';
import type { ReauthorizeOptions } from './rights/authorize.ts';

export interface SpacesWait {
  /** Maximum wait in milliseconds, at least 1. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface OpenSpaceOptions extends SpacesWait {
  /**
   * On a member: opens the space at once, and reads it even if no holder has sent it. Reads may then miss data.
   */
  readonly sloppy?: boolean | undefined;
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
   * Enables spaces, once per cluster. `copies` defaults to `all`. Every member must answer, and the call waits for a
   * slow or absent one up to `timeoutMs`, by default 30 s.
   * Repeating the call with the same `copies` does nothing, also after `setCopies`. Throws `SpacesRefused`.
   */
  enable(options?: SpacesWait & { readonly copies?: CopyCount | undefined }): Promise<void>;
  /**
   * Changes how many members hold each space. Resolves once the reachable members know; `settled` waits for the data.
   * Throws `SpacesRefused` if a member has not connected yet, if one is unreachable and the number falls, if half are
   * unreachable, or if a concurrent change wins. After `Timeout`, by default at 5 s, the change still spreads.
   */
  setCopies(copies: CopyCount, options?: SpacesWait): Promise<void>;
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
  /**
   * Makes every member ask `authorize` again about a user, a space, both or everything. Call it after the answers have
   * changed. It resolves when this member's connections follow the new answers, and the connected members have the call
   * or `timeoutMs` is over. The members in `missing` apply it when they are back.
   */
  reauthorize(options?: ReauthorizeOptions & SpacesWait): Promise<Replication>;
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
