/**
 * What feeds need from the member that runs them. src/api/store/features/feeds.ts implements it, and so does the
 * simulator.
 *
 * src/runtime/feed/session.ts defines the terms of feeds, such as *mark*. A *page* here is a result page: the changes
 * from one read of one space.
 */
import type { Clock } from '../../../crdts/causality/clock.ts';
import type { Edit, Engine } from '../../../crdts/engine/engine.ts';
import type { Now } from '../../core/protocol/terms.ts';
import type { Channel, Done, RunningCopy } from '../../core/spaces/contract.ts';
import type { Spaces } from '../../core/spaces/spaces.ts';
import type { ClockBases } from '../../core/sync/clocks/clock-bases.ts';
import type { Environment } from '../coordination/gateway.ts';

/** A running replica. Each wait rejects by itself when it takes too long, or when the replica ends. */
export interface FeedReplica {
  readonly engine: Engine;
  readonly bases: ClockBases;
  /** Runs `read` when no batch is open, and resolves once what it read is durable. */
  batchClosed<Value>(read: () => Value): Promise<Value>;
  /** Resolves when a write quorum has these events. */
  replicated(clock: Clock): Promise<unknown>;
}

/** The default space, which also stores the feeds. */
export interface FeedHome extends FeedReplica {
  /** Fetches all records that a read quorum has. */
  refresh(): Promise<unknown>;
  /** Resolves with false if these events do not arrive in time. */
  awaitClock(clock: Clock): Promise<boolean>;
  /** Applies the edits at once, and resolves when a write quorum has them. */
  write(edits: readonly Edit[]): Promise<unknown>;
  /** Calls back when a key under `prefix` may have changed. Returns a function that stops that. */
  watch(prefix: string, changed: () => void): () => void;
}

export interface FeedSpaces {
  /** While spaces are off: whether this member or one that it has met was restored from a backup with spaces. */
  areRestored(): boolean;
  /** The methods below need this to have resolved. Rejects with `SpacesOff` or `NotReady`. */
  whenOn(signal: AbortSignal | undefined): Promise<unknown>;
  /** Runs an action on the member's spaces. Throws `StorageClosed`, or what the action throws. */
  call<Result>(action: (machine: Spaces, at: Now) => Result): Result;
  /** Like `call`, for an action that changes nothing. */
  look<Result>(action: (machine: Spaces) => Result): Result;
  replicaOf(copy: RunningCopy): FeedReplica;
  /** The connected members. Suspected ones come last. */
  peers(): readonly string[];
  /** The member passes the other end to `serveTunnel`. Returns undefined if it is not connected. */
  tunnel(node: string, header: Uint8Array): Channel | undefined;
  /** Calls back when a copy on this member has changed or was deleted. Returns a function that stops that. */
  watch(changed: (space: string) => void): () => void;
}

export interface FeedLimits {
  /** The records that one read examines. A larger page blocks its holder for longer: about 10 ms for the default. */
  readonly pageRecords: number;
  /** A batch takes no further page beyond this many changes. */
  readonly batchChanges: number;
  /** The spaces that wait to be read. Beyond it, only their slots are remembered. */
  readonly pendingMax: number;
  /** The interval of retries, and of storing marks that no batch carries. */
  readonly tickMs: number;
  /** The interval at which all slots are compared, and the lag is stored. */
  readonly sweepMs: number;
  /** The longest wait for a quorum. */
  readonly quorumMs: number;
}

export const FEED_LIMITS: FeedLimits = {
  pageRecords: 4_000,
  batchChanges: 1_000,
  pendingMax: 5_000,
  tickMs: 500,
  sweepMs: 15_000,
  quorumMs: 5_000,
};

export interface FeedMember {
  readonly environment: Environment;
  readonly limits: FeedLimits;
  readonly home: FeedHome;
  readonly spaces: FeedSpaces;
  node(): string;
  /** The other members that the failure detector suspects, and those that are gone. */
  lost(): readonly string[];
}

/** Starts an operation of the spaces, which ends it by itself in time. */
export const ask = <Result>(
  spaces: FeedSpaces,
  start: (machine: Spaces, at: Now, done: Done<Result>) => void,
): Promise<Result> =>
  new Promise((resolve, reject) =>
    spaces.call((machine, at) =>
      start(machine, at, (error, result) => (error === null ? resolve(result as Result) : reject(error))),
    ),
  );

export const sleep = (environment: Environment, ms: number): Promise<void> =>
  new Promise((resolve) => void environment.after(ms, resolve));
