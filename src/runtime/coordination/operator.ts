/** The operator's interface to agreement: `store.agreement`. docs/backend/AGREEMENT.md says when to use each call. */
import type { AgreementStatus } from '../../core/agreement/contract.ts';

/** The most leases, and the most queues, that a report lists. */
export const REPORTED_MAX = 100;

export interface InitOptions {
  /** The ids of 1–5 members. Default: up to three of the members. */
  readonly voters?: readonly string[] | undefined;
  /**
   * Counts a restarted voter's vote at once, as etcd does. Agreement then survives a restart while another voter is
   * away, but is unsafe if a voter ever runs from a copy of its directory. Default: false.
   */
  readonly trustDisks?: boolean | undefined;
}

export interface RecoverOptions {
  /** The ids of all members that do not take part. Make sure that they are stopped. */
  readonly absent: readonly string[];
  /** The ids of 1–5 members that take part. Default: up to three of them. */
  readonly voters?: readonly string[] | undefined;
  /** A fencing token that new tokens must exceed. Needed if no member that takes part saw the latest recovery. */
  readonly above?: number | undefined;
}

export interface HeldLease {
  readonly name: string;
  readonly owner: string;
  readonly token: number;
  readonly ttlMs: number;
}

/** The number of jobs in each state. */
export interface QueueDepth {
  readonly name: string;
  readonly delayed: number;
  readonly ready: number;
  readonly claimed: number;
  readonly dead: number;
}

export interface AgreementReport extends AgreementStatus {
  /** The first 100 leases by name, from this member's view. `leaseCount` counts all. */
  readonly leases: readonly HeldLease[];
  /** The first 100 queues that have jobs, by name. */
  readonly queues: readonly QueueDepth[];
  readonly queueCount: number;
  /** Why this member takes no part until it restarts, such as a failed disk. Null if it works. */
  readonly failure: { readonly code: string; readonly message: string } | null;
}

/**
 * Only members have these calls. On a leaf they throw `NotPermitted`. Those that change something end within about 30
 * seconds, and throw `InvalidOption`, `AgreementRefused` with the cause, or `StorageClosed`.
 */
export interface AgreementOperator {
  /**
   * Turns agreement on for the cluster. Every member must be connected to this one, and support it. A store without `dir`
   * keeps its vote in memory, and loses it on closing.
   */
  init(options?: InitOptions): Promise<void>;
  /** Makes the connected members agree again after a majority of the voters was lost. Recent changes may be lost. */
  recover(options: RecoverOptions): Promise<void>;
  /** Makes exactly these 1–5 members the voters. Also throws `AgreementOff` and `NoMajority`. */
  setVoters(ids: readonly string[]): Promise<void>;
  /** Returns what this member knows, as plain JSON values. */
  status(): AgreementReport;
}
