/**
 * The interface between a member's spaces (spaces.ts) and its platform.
 *
 * `Spaces` decides which copies are loaded, who they sync with, and where each slot belongs. It is synchronous and does
 * no I/O. The platform runs one replica per loaded copy, and drives `Spaces` with this loop:
 *
 *     call received / tick / …
 *       → takeEffects(), and carry them out in order
 *       → if isDirty: { batch, isForced } = closeBatch(); commit the shared store; then durable(batch, now)
 *
 * A running copy calls back at any time, through its channels and `CopyParts`. Those calls only record what happened and
 * call `SpacesOptions.wake`. The platform then calls `tick` once its current call has returned. So `Spaces` never calls
 * a copy from within that copy's own call, other than to read its state.
 */
import type { Actor } from '../../../crdts/causality/dot.ts';
import type { HearsayError } from '../../../crdts/errors/error.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import type { MemberStatus } from '../cluster/membership.ts';
import type { Effect, Now } from '../protocol/terms.ts';
import type { Quorums } from './holder-list.ts';

export interface SpacesOptions {
  /** The member's whole store, which the default space also uses. */
  readonly store: OrderedStore;
  /** A collision-resistant hash of at least 16 bytes, the same on all members. Its buffer may be reused. */
  readonly hash: (bytes: Uint8Array) => Uint8Array;
  readonly random: () => number;
  readonly randomBytes: (count: number) => Uint8Array;
  readonly now: Now;
  /** This member's node id. */
  readonly node: string;
  /** Starts the replica of a copy. If it throws, only that space is unavailable. */
  readonly load: (parts: CopyParts) => RunningCopy;
  /** Asks for a `tick` as soon as the current call has returned. */
  readonly wake: () => void;
  readonly limits?: Partial<SpacesLimits> | undefined;
  /** This member's zone and weight. What is left out stays as it was stored. */
  readonly site?: { readonly zone?: string | undefined; readonly weight?: number | undefined } | undefined;
  /** For the simulator: fewer slots than `SLOTS`, the same on all members. */
  readonly slotCount?: number | undefined;
}

export interface SpacesLimits {
  /** Copies in memory. Each takes about 50 kB. */
  readonly loadedMax: number;
  /** Copies that stay in memory after a single use. At least 1. */
  readonly probationMax: number;
  /** A copy closes its channels after this long without work, and is unloaded unless it is pinned. */
  readonly idleMs: number;
  /** The interval between comparisons of directories and holder lists. */
  readonly compareMs: number;
  /** The first delay before a refused channel or question is tried again. */
  readonly retryMs: number;
  /** A question or a transfer is given up after this long without progress. */
  readonly stallMs: number;
  /** The first delay before an unloaded space is loaded for its tombstones, expiries or removals. */
  readonly dueMs: number;
  /** The interval between steps of the scrub, which serves all spaces. */
  readonly scrubMs: number;
}

export const SPACES_LIMITS: SpacesLimits = {
  loadedMax: 2_000,
  probationMax: 64,
  idleMs: 10_000,
  compareMs: 5_000,
  retryMs: 100,
  stallMs: 15_000,
  dueMs: 60_000,
  scrubMs: 1_000,
};

/** One end of an ordered stream of messages between two members. It has the shape of a transport's `Connection`. */
export interface Channel {
  /** The peer's node id. */
  readonly remote: string;
  readonly bufferedBytes: number;
  /** Neither callback is called from within `send` or `close`. `onClose` is called once, whichever side closes. */
  onMessage: (bytes: Uint8Array) => void;
  onClose: (code: string, reason: string) => void;
  send(bytes: Uint8Array): void;
  /** Closes the channel after the messages already sent. Idempotent. */
  close(code: string, reason: string): void;
}

/** What a replica knows about the slot of its space. */
export interface SlotView {
  /** Null while the slot's holder list is unknown. It changes only right before `RunningCopy.holdersChanged`. */
  quorums(): Quorums | null;
  /**
   * Whether this member has compared the space with the other serving holders since it started. It may have compared the
   * whole slot with some, and only this space with those in `caughtUp`.
   */
  isVerified(caughtUp?: ReadonlySet<string>): boolean;
}

/** What a copy knows about another serving holder. */
export interface HolderContact {
  readonly node: string;
  /** `compared`: the copy has what the holder had at some time since their link came up. */
  readonly state: 'compared' | 'connected' | 'absent';
  /** The wall-clock time at which this member last had all of the holder's slot. Null if not since its start. */
  readonly heardMs: number | null;
}

/** The state of a copy at the end of a batch. */
export interface CopySummary {
  /** Equal for copies with the same clock, GC watermarks and contents. Null if the clock is empty. */
  readonly state: Uint8Array | null;
  /** The actor of this run, if the copy has written. */
  readonly actor: Actor | null;
  /** The wall-clock time of the next expiry, purge or sweep of files, or 0 if there are tombstones or unfinished removals. Otherwise null. */
  readonly dueMs: number | null;
}

/** What the platform gets to run a copy. */
export interface CopyParts {
  readonly name: string;
  /** Buffers its writes until `commit`. */
  readonly store: OrderedStore & { readonly pendingBytes: number };
  readonly slot: SlotView;
  /** The other serving holders. */
  holders(): HolderContact[];
  /** The actor that this copy used earlier in this process run. The replica continues it. */
  readonly actor: Actor | null;
  /**
   * Moves a closed batch to the shared store, with the copy's directory row. The batch is durable with the next commit
   * of `Spaces`, or at once if `Spaces` has nothing to commit and no commit in flight.
   * ⚑ reload-durable: a new replica must commit once before it sends anything, because the batches of its predecessor
   * may still be in flight.
   */
  commit(summary: CopySummary): void;
  /** A caller waits for other members. With `isSloppy`, members that are not holders are asked too. */
  demand(isSloppy?: boolean): void;
  /** The replica has failed. Its buffered writes are dropped, and it is unloaded. */
  fail(error: HearsayError): void;
}

/** The replica of a loaded copy, as the platform runs it. */
export interface RunningCopy {
  /** Syncs over a channel to a member. With `isMuted`, the replica sends that member no records. */
  attach(channel: Channel, options: { readonly isDialer: boolean; readonly isMuted: boolean }): void;
  /**
   * The holder list or this member's id has changed. The channels are closed, but have not reported that yet.
   * ⚑ same-list: the replica first forgets all answers to pending requests, and its peers' clocks. It then closes all
   * its links. Leaves return with the new list.
   */
  holdersChanged(): void;
  /** Whether the replica has everything that this member had when their current channel opened. */
  hasCaughtUpWith(node: string): boolean;
  /** Whether this member has advertised, under the current holder list, a clock that contains the replica's. */
  isContainedBy(node: string): boolean;
  /** Whether the replica has changes that it has not passed to `CopyParts.commit`. */
  readonly isDirty: boolean;
  /** Whether a caller or a peer waits for an answer, or a removal is in progress. */
  readonly isWaiting: boolean;
  /** Checks the next records for corruption. Returns true when it has finished a pass over all of them. */
  scrub(): boolean;
  /** Stops the replica at once, without another commit. Its users get `error`, which is null for an idle copy. */
  end(error: HearsayError | null): void;
}

/** Keeps a copy loaded. */
export interface Pin {
  readonly running: RunningCopy;
  /** Idempotent. */
  release(): void;
}

/** A member, as the default space's membership table lists it. */
export interface KnownMember {
  readonly node: string;
  readonly status: MemberStatus;
}

export type SpacesEffect =
  /** `close` means that the peer broke the protocol or is too slow. */
  | Extract<Effect, { readonly type: 'send' | 'close' | 'log' }>
  /** A copy on this member was written to or deleted. */
  | { readonly type: 'changed'; readonly name: string; readonly isDeleted: boolean };

/** Called once with the result of an operation, from within a call to `Spaces`. It must not call `Spaces`. */
export type Done<Result = void> = (error: HearsayError | null, result?: Result) => void;
