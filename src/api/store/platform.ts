/**
 * The services that a store needs from its platform. `open-in.ts` implements them for Node, and the browser build for web
 * pages. Using a feature that the platform lacks throws an error that names it.
 */
import type { BackupOptions } from '../../runtime/backup/backup.ts';
import type { ApiStore } from '../types/api-store.ts';
import type { HttpMeter } from '../../platform/telemetry/http-meter.ts';
import type { Spans } from '../../platform/telemetry/spans.ts';
import type { Snapshot, Storage } from '../../platform/storage/contract.ts';
import type { Invitation } from '../../platform/auth/invitation.ts';
import type { UserTokens } from '../../runtime/leaves/user-tokens.ts';
import type { Token, TokenClaims } from '../../platform/auth/token.ts';
import type { Network, NetworkOptions } from '../../runtime/mesh/network.ts';
import type { Node } from '../../runtime/node/node.ts';
import type { ReplicaOptions } from '../../core/replica/contract.ts';
import type { RoleMaker } from '../../core/replica/role.ts';
import type { Config } from '../../runtime/options/options.ts';
import type { SignIn } from '../../runtime/leaves/sign-in.ts';
import type { WaitOptions } from '../../platform/system/waiters.ts';
import type { DestroyOptions, DestroyParts } from './destroying.ts';
import type { Inspector, InspectorHost } from './space/inspector.ts';
import type { Observable } from './observation.ts';
import type { LeafMemory, Readiness } from './space/readiness.ts';
import type { PortRefusal, SpacesStatus } from '../types/status.ts';
import type { StoreHost } from './space/store-host.ts';

// A user's compiler reads every type that this file imports, and may not have Node's types.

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
  /** Stops the HTTP API. Peer connections stay open. */
  readonly close: () => Promise<void>;
}

export interface Platform {
  readonly config: Config;
  /** The store closes it. */
  readonly storage: Storage;
  /** See `ReplicaOptions`. */
  readonly hash: (bytes: Uint8Array) => Uint8Array;
  readonly randomBytes: (count: number) => Uint8Array;
  /** See `ReplicaOptions`. */
  readonly makeRole: RoleMaker;
  /** Makes the store one copy of a named space. See `ReplicaOptions`. */
  readonly space?: ReplicaOptions['space'];
  /** The cluster id to use if this store founds a cluster. Undefined lets the store choose. */
  readonly founding: string | undefined;
  /** Null if tracing is off. */
  readonly spans: Spans | null;
  /** Holds the token. Undefined without the options `token` and `user`. Throws `UserMismatch`. */
  readonly signIn?: ((...parts: ConstructorParameters<typeof SignIn>) => SignIn) | undefined;
  /** Called when `status().signIn` may have changed. `renewed` is set once the token function has supplied a token. */
  readonly signInChanged?: ((renewed: Token | null) => void) | undefined;
  readonly destroy: (parts: DestroyParts, options: DestroyOptions) => Promise<void>;
  /** Keeps the store connected. */
  readonly network: (options: NetworkOptions) => Network;
  /** Listens as configured by `config.listen`, which must not be null. */
  readonly serve: (parts: ServingParts) => Promise<Served>;
  readonly inspector: (host: InspectorHost) => Inspector;
  /**
   * Validates the options, then returns a function that backs up a snapshot. That function does not close the snapshot.
   */
  readonly backup: (options: BackupOptions) => (snapshot: Snapshot) => AsyncGenerator<Uint8Array, void>;
  /** Members only: makes the writes to spaces durable. Called before a snapshot. */
  readonly flushSpaces?: () => Promise<void> | undefined;
  readonly createToken: (claims: Omit<TokenClaims, 'id'>) => Token;
  /** Absent in a page, whose store refuses these calls itself. */
  readonly userTokens?: (node: Node) => UserTokens;
  /** What a leaf remembers about members between runs, if anything. */
  readonly memory?: LeafMemory | undefined;
  /** Receives the host that the store's handles write to, and its node. */
  readonly hosted?: ((host: StoreHost, node: Node) => void) | undefined;
  /** Decides when the store is ready and in sync, if the default does not apply. */
  readonly readiness?: (node: Node) => Readiness | undefined;
  /** Members only: passes on this node's vote and its spaces, and then calls `leave` with the time that remains. */
  readonly leaving?: (options: WaitOptions, leave: (options: WaitOptions) => Promise<void>) => Promise<void>;
  /** Throws if the node may not be removed. */
  readonly removing?: (node: string) => void;
  /** Called before the node closes. Must not reject. */
  readonly closing?: () => Promise<void> | undefined;
  /** Returns more fields of the store's status. */
  readonly status?: (() => SpacesStatus) | undefined;
  /** Returns a function that renders the metrics as text. */
  readonly exporter: (look: () => Observable) => () => Promise<string>;
  /** Called if the store fails and the app has no `error` listener. */
  readonly warn: (error: Error & { readonly code: string }) => void;
}
