/**
 * What a caller can ask of the agreement table, and what it gets back. The library, the HTTP API and the simulator all
 * use these types. docs/backend/AGREEMENT.md describes the features, and src/core/agreement/ decides the requests.
 *
 * Keys, leases and queues have separate names. A token's prefixes apply to all three.
 * Values are encoded like those of registers. Voters never decode them.
 *
 * A *row* here is one key, lease or job of the table. The leader changes the table in *steps*, and raises the table's
 * *revision* for each step and each request that it executes. A recovery starts a new *epoch*, whose revisions are
 * above all earlier ones. docs/internals/AGREEMENT.md explains these terms.
 */

export const VOTERS_MAX = 5;
/** A full table refuses new data, but allows renewals, claims and deletes. See src/core/agreement/table-room.ts. */
export const TABLE_BYTES_MAX = 8 * 2 ** 20;
/** The most row changes and outcomes in one message. A full table has at most 140,000, and 2 MiB of steps 230,000. */
export const CHANGES_MAX = 2 ** 18;
export const VALUE_BYTES_MAX = 16 * 1024;
/** In UTF-8, for names, job ids, owners and error texts. */
export const NAME_BYTES_MAX = 512;
/** The range of a lease's duration and of a job's visibility timeout. The maximum also limits a delay. */
export const TTL_MS_MIN = 100;
export const TTL_MS_MAX = 7 * 86_400_000;

export type RowKind = 'key' | 'lease' | 'job';

interface Versioned {
  readonly name: string;
  /** The revision that last wrote the row. Versions never repeat. */
  readonly version: number;
}

export interface KeyRow extends Versioned {
  readonly kind: 'key';
  readonly value: Uint8Array;
}

export interface LeaseRow extends Versioned {
  readonly kind: 'lease';
  readonly owner: string;
  readonly ttlMs: number;
  /** The fencing token: the revision that granted the lease. After a recovery it is -1, which nobody can renew. */
  readonly token: number;
}

/** `name` is the queue. */
export interface JobRow extends Versioned {
  readonly kind: 'job';
  readonly job: string;
  readonly value: Uint8Array;
  /** The revision that added the job. Ready jobs are claimed in this order. */
  readonly added: number;
  readonly state: 'delayed' | 'ready' | 'claimed' | 'dead';
  readonly attempts: number;
  readonly attemptsMax: number;
  /** The visibility timeout while it is claimed, the delay while it is delayed, and otherwise 0. */
  readonly ttlMs: number;
  /** As for a lease while it is claimed, and otherwise 0. */
  readonly token: number;
  /** As for a lease while it is claimed, and otherwise an annotation of the leader (src/core/agreement/job-annotations.ts) or ''. */
  readonly owner: string;
  /** Why the last attempt failed, or ''. */
  readonly error: string;
}

export type AgreedRow = KeyRow | LeaseRow | JobRow;

/** Identifies a row. `job` is present only for a job. */
export interface RowId {
  readonly kind: RowKind;
  readonly name: string;
  readonly job?: string;
}

export type Operation = { readonly name: string } & (
  | /** A linearizable read of one row. */ { readonly type: 'read'; readonly kind: RowKind; readonly job?: string }
  /** Compare-and-set. Version 0 means absent, and null means any version. The value null deletes. */
  | { readonly type: 'put'; readonly version: number | null; readonly value: Uint8Array | null }
  | { readonly type: 'acquire'; readonly owner: string; readonly ttlMs: number }
  /** `release` with a queue and the token of a claim gives back a job that has not started, and its attempt. */
  | { readonly type: 'renew' | 'release'; readonly token: number }
  /** Fails if the queue has a job with this id, in any state. */
  | {
      readonly type: 'enqueue';
      readonly job: string;
      readonly value: Uint8Array;
      readonly delayMs: number;
      readonly attemptsMax: number;
    }
  /** Takes the oldest ready job, and counts an attempt. */
  | { readonly type: 'claim'; readonly owner: string; readonly ttlMs: number }
  /** `extend` restarts the visibility timeout. `ack` deletes the job, also if its last claim has expired. */
  | { readonly type: 'extend' | 'ack'; readonly job: string; readonly token: number }
  /** Ends a failed attempt. The job is ready again after the delay, or dead after its last attempt. */
  | {
      readonly type: 'nack';
      readonly job: string;
      readonly token: number;
      readonly delayMs: number;
      readonly error: string;
    }
  /** `requeue` makes a dead job ready, with no attempts. `discard` deletes a job in any state. */
  | { readonly type: 'requeue' | 'discard'; readonly job: string }
);

export interface AgreementRequest {
  /** 32 hexadecimal digits. Retries keep the id and `since`, so that the operation runs at most once. */
  readonly id: string;
  /** A recent decided revision that the caller learned before its first try. */
  readonly since: number;
  readonly operation: Operation;
}

export interface Outcome {
  /** False if a comparison failed, the lease is held, the token is wrong, no job is ready, or the row is absent. */
  readonly isDone: boolean;
  /** The operation's own revision. It is the version of the row that it wrote, and the token of a new lease or claim. */
  readonly revision: number;
  /**
   * The row after the operation, or null if there is none. Remembered outcomes have no values, so a repeated request
   * gets the row as it is at the time of the repeat: a claim that has since expired comes with another token or none.
   */
  readonly row: AgreedRow | null;
}

/** The answer to one try. */
export type Answer =
  | ({ readonly type: 'outcome' } & Outcome)
  /** This try was certainly not executed and never will be. An earlier try may have been. Retrying can help. */
  | { readonly type: 'unavailable'; readonly reason: string }
  /** This try may have been executed, or may be later: its leader resigned or a link closed. Retrying can help. */
  | { readonly type: 'lost' }
  /** `since` is outside of what the table remembers. This try was not executed. `revision` is a newer `since`. */
  | { readonly type: 'forgotten'; readonly revision: number }
  /** This try was not executed, and retrying will not help: `AgreementOff`, `AgreementFull`, `NotPermitted` and so on. */
  | { readonly type: 'refused'; readonly code: string; readonly message: string };

/** A change of the view. `row` is null for a delete. */
export interface RowChange extends RowId {
  readonly row: AgreedRow | null;
}

/** Selects rows of one kind: those with exactly this name, or with `isPrefix` all whose name starts with it. */
export interface RowRange {
  readonly kind: RowKind;
  readonly name: string;
  readonly isPrefix?: boolean;
}

/** Rows of the local view, in the order of name and job id, as of a decided revision. They may be stale. */
export interface ViewedRows {
  readonly revision: number;
  readonly rows: readonly AgreedRow[];
}

/** What the table remembers of a write, so that it can answer a retry. */
export interface Remembered {
  readonly id: string;
  readonly revision: number;
  readonly result: 'done' | 'failed' | 'full';
}

/** What a step did to the table. Applied to an empty table, it can also hold a whole one. */
export interface TableChanges {
  readonly revision: number;
  /** The revision of the newest forgotten outcome. */
  readonly floor: number;
  readonly rows: readonly RowChange[];
  /** New outcomes, oldest first. */
  readonly outcomes: readonly Remembered[];
}

/** The most attempts that a job can be given. */
export const ATTEMPTS_MAX = 1_000_000;

/** The `error` of a job whose last claim has expired. */
export const CLAIM_EXPIRED = 'The visibility timeout passed.';

/** Half of the revisions of an epoch. No table gets that far, so this bit of a revision is free. */
const TICKET_FLAG = 2 ** 39;

/**
 * Returns the `after` of a wait for a lease whose next `acquire` will have `ticket` as its `since`. The leader then keeps
 * the lease for it (src/core/agreement/lease-waiters.ts).
 */
export const afterTicket = (ticket: number): number => ticket + TICKET_FLAG;

/** The inverse of `afterTicket`. Returns null for a plain revision. */
export const ticketOf = (after: number): number | null =>
  after % (2 * TICKET_FLAG) >= TICKET_FLAG ? after - TICKET_FLAG : null;
