/** The snapshot of a node that every metric reads. It is taken at scrape time. */
import type { AgreementStatus } from '../../../core/agreement/contract.ts';
import type { ReplicaMeasures, ReplicaStatus } from '../../../core/replica/contract.ts';
import type { SpacesSummary } from '../../../core/spaces/summary.ts';
import type { HttpMeter } from '../http-meter.ts';
import type { Meter } from '../meter.ts';

export interface Observed {
  readonly status: ReplicaStatus;
  readonly measures: ReplicaMeasures;
  readonly meter: Meter;
  /** Null if the node does not serve the API. */
  readonly http: HttpMeter | null;
  readonly store: {
    readonly isReady: boolean;
    readonly hasFailed: boolean;
    /** The number of open watches. */
    readonly watches: number;
    readonly pendingBytes: number;
    readonly pendingBytesMax: number;
    /** The size of the store's files, and the free disk space. Null for an in-memory store. */
    readonly diskBytes: number | null;
    readonly diskFreeBytes: number | null;
  };
  readonly mesh: {
    readonly targets: readonly { readonly state: string }[];
    readonly dialling: number;
    readonly refusedTargets: number;
    readonly refusedAddresses: number;
    readonly refusedSightings: number;
    /** Null without a cluster key. */
    readonly refusedProofs: Readonly<Record<string, number>> | null;
    readonly discovery: {
      readonly state: string;
      readonly sightings: readonly unknown[];
      readonly refused: number;
    } | null;
    readonly swarmConnections: number | null;
  };
  /** Connections rejected at the port, by reason. */
  readonly refused: Readonly<Record<string, number>>;
  /** Absent on a leaf. */
  readonly agreement?: ObservedAgreement | undefined;
  /** Absent on a leaf, and until spaces are enabled. */
  readonly spaces?: ObservedSpaces | undefined;
  /** Absent if there is nothing to report. */
  readonly stock?: ReplicaStatus['stock'] | undefined;
  /** Absent on a leaf. */
  readonly feeds?: readonly ObservedFeed[] | undefined;
  readonly backups?: ObservedBackups | undefined;
  /** The number of warnings of every kind. */
  readonly warnings?: readonly { readonly kind: string; readonly count: number }[] | undefined;
  /** Absent without TLS. */
  readonly certificateExpiresMs?: number | undefined;
}

interface ObservedBackups {
  readonly ageMs: number | null;
  readonly bytes: number;
  readonly isOverdue: boolean;
  readonly isFailing: boolean;
}

export interface ObservedFeed {
  readonly name: string;
  readonly node: string | null;
  readonly lagMs: number;
  readonly pendingSpaces: number;
  readonly error: string | null;
}

export interface ObservedSpaces extends SpacesSummary {
  readonly counts: Readonly<Record<string, number>>;
}

export interface ObservedAgreement extends AgreementStatus {
  readonly queueCount: number;
  readonly failure: object | null;
}
