/**
 * What a store needs of the place it runs in: `open.ts` has that of a process of Node, the browser build that of a page. What a place
 * cannot do throws, by name, when it is asked for.
 */
import type { BackupOptions } from '../backup/backup.ts';
import type { ApiStore } from '../http/api-store.ts';
import type { HttpMeter } from '../telemetry/http-meter.ts';
import type { Spans } from '../telemetry/spans.ts';
import type { Snapshot, Storage } from '../storage/contract.ts';
import type { Invitation } from '../auth/invitation.ts';
import type { Token, TokenClaims } from '../auth/token.ts';
import type { Network, NetworkOptions } from '../node/network.ts';
import type { Node } from '../node/node.ts';
import type { MemberParts } from '../replica/member-parts.ts';
import type { Config } from '../node/options.ts';
import type { WaitOptions } from '../node/waiters.ts';
import type { Inspector, InspectorHost } from './inspector.ts';
import type { Observable } from './observation.ts';
import type { WritingHost } from './store-host.ts';

// A user's compiler reads all that this file names, and may not know the types of Node.

export interface ServingParts {
  readonly store: ApiStore;
  readonly node: Node;
  readonly metrics: () => Promise<string>;
  /** Leaves the cluster; resolves to what ends the node, for when the answer is sent. */
  readonly leave: (options: WaitOptions) => Promise<() => void>;
}

export interface LeafMemory {
  /** Wall time at which a member was connected last. */
  readonly metMs: number | undefined;
}

/** A port that is served. */
export interface Served {
  readonly host: string;
  readonly port: number;
  /** What it has answered. */
  readonly meter: HttpMeter;
  readonly sync: {
    /** What was turned away, how often. */
    readonly refused: Readonly<Record<PortRefusal, number>>;
    /** Breaks the connections of peers: say goodbye first. */
    close(): void;
  };
  /** To the web app; undefined: there is none, or no key. */
  readonly invitations: { create(): Invitation } | undefined;
  /** Ends the API; connections of peers stay. */
  readonly close: () => Promise<void>;
}

/** Why something was turned away at the port: the names that transport/ws.ts counts under. */
export type PortRefusal = 'garbage' | 'handshake' | 'subprotocol' | 'origin' | 'tooMany' | 'badMessage';

export interface Platform {
  readonly config: Config;
  /** The store closes it. */
  readonly storage: Storage;
  /** See `ReplicaOptions`. */
  readonly hash: (bytes: Uint8Array) => Uint8Array;
  readonly randomBytes: (count: number) => Uint8Array;
  /** See `ReplicaOptions`. */
  readonly memberParts: MemberParts | null;
  /** The id of the cluster that this store founds when there is none yet; undefined: any. */
  readonly founding: string | undefined;
  /** null: nothing is traced. */
  readonly spans: Spans | null;
  /** Keeps the store connected. */
  readonly network: (options: NetworkOptions) => Network;
  /** Listens, as `config.listen` says, which is not null. */
  readonly serve: (parts: ServingParts) => Promise<Served>;
  readonly inspector: (host: InspectorHost) => Inspector;
  /** Of a snapshot that stays open; the options are checked before there is one. */
  readonly backup: (options: BackupOptions) => (snapshot: Snapshot) => AsyncGenerator<Uint8Array, void>;
  readonly createToken: (claims: Omit<TokenClaims, 'id'>) => Token;
  /** What a leaf remembers of the members it has met, from one run to the next; absent: nothing. */
  readonly memory?: LeafMemory | undefined;
  /** Told what the store's handles write to, and what is behind it. */
  readonly hosted?: ((host: WritingHost, node: Node) => void) | undefined;
  /** Metrics as text. */
  readonly exporter: (look: () => Observable) => () => Promise<string>;
  /** The store has failed, and the app does not listen for that. */
  readonly warn: (error: Error & { readonly code: string }) => void;
}
