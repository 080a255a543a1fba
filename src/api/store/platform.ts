/**
 * What a space and a store need from their platform. `open-in.ts` implements it for Node, and the browser build for web
 * pages. Using something that the platform lacks throws an error that names it.
 */
import type { ReplicaOptions } from '../../core/replica/contract.ts';
import type { Invitation } from '../../platform/auth/invitation.ts';
import type { IssueOptions } from '../../platform/auth/issuer.ts';
import type { Token, TokenClaims } from '../../platform/auth/token.ts';
import type { Snapshot } from '../../platform/storage/contract.ts';
import type { HttpMeter } from '../../platform/telemetry/http-meter.ts';
import type { Spans } from '../../platform/telemetry/spans.ts';
import type { BackupOptions } from '../../runtime/backup/backup.ts';
import type { Network, NetworkOptions } from '../../runtime/mesh/network.ts';
import type { Node } from '../../runtime/node/node.ts';
import type { WaitOptions } from '../../platform/system/waiters.ts';
import type { ApiStore } from '../types/api-store.ts';
import type { DestroyOptions, DestroyParts } from './destroying.ts';
import type { Observable } from './observation.ts';
import type { UnheardMember } from '../../core/replica/members/freshness.ts';
import type { Inspector, InspectorHost } from './space/inspector.ts';
import type { PortRefusal } from '../types/status.ts';
import type { PortFacts } from '../types/warnings.ts';
import type { IndexesFeature } from '../access/features.ts';
import type { IndexedSpace } from '../access/contract.ts';

// A user's compiler reads every type that this file imports, and may not have Node's types.

/** What every space needs. */
export interface Platform extends Required<Pick<ReplicaOptions, 'hash' | 'randomBytes' | 'makeRole'>> {
  readonly isUnread?: ReplicaOptions['isUnread'];
  /** Members only: creates the feature for one space, if their rules name collections. */
  readonly indexes?: ((space: IndexedSpace) => IndexesFeature) | undefined;
  /** Null if tracing is off. */
  readonly spans: Spans | null;
  readonly inspector: (host: InspectorHost) => Inspector;
  /**
   * Validates the options, then returns a function that backs up a snapshot. That function does not close the snapshot.
   */
  readonly backup: (options: BackupOptions) => (snapshot: Snapshot) => AsyncGenerator<Uint8Array, void>;
  /** Members only: those whose writes this node may lack, for the header of a backup. */
  readonly unheard?: () => readonly UnheardMember[] | undefined;
  /** Called if the space fails and the app has no `error` listener. */
  readonly warn: (error: Error & { readonly code: string }) => void;
}

/** What a store needs besides its default space. */
export interface StoreServices {
  /** Keeps the store connected. */
  readonly network: (options: NetworkOptions) => Network;
  /** Listens as configured by `config.listen`, which must not be null. */
  readonly serve: (parts: ServingParts) => Promise<Served>;
  readonly issuer: Issuer;
  /** Returns a function that renders the metrics as text. */
  readonly exporter: (sample: () => Observable) => () => Promise<string>;
  readonly destroy: (parts: DestroyParts, options: DestroyOptions) => Promise<void>;
}

/** What needs the cluster key. */
export interface Issuer {
  createToken(claims: Omit<TokenClaims, 'id'>): Token;
  issueToken(options: IssueOptions): Token;
  revokeUser(user: string): Promise<void>;
}

export interface ServingParts {
  readonly store: ApiStore;
  readonly node: Node;
  readonly metrics: () => Promise<string>;
  /** Leaves the cluster. Resolves to a function that closes the node, to be called after the response is sent. */
  readonly leave: (options: WaitOptions) => Promise<() => void>;
}

/** A listening port. */
export interface Served {
  readonly host: string;
  readonly port: number;
  /** Undefined if the console is off. */
  readonly consolePort?: number | undefined;
  /** Undefined if the Redis port is off. */
  readonly redisPort?: number | undefined;
  /** Statistics of the requests served. */
  readonly meter: HttpMeter;
  readonly sync: {
    /** The number of refused connections, by reason. */
    readonly refused: Readonly<Record<PortRefusal, number>>;
    /** Terminates peer connections. Say goodbye to the peers first. */
    close(): void;
  };
  /** Invitations to the web app. Undefined if there is no app or no cluster key. */
  readonly invitations: { create(): Invitation } | undefined;
  /** For the node's warnings. A simulated port has none. */
  readonly facts?: () => PortFacts;
  /** Stops the HTTP API. Peer connections stay open. */
  readonly close: () => Promise<void>;
}
