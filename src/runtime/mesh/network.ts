/** The interface that keeps a store connected. peers.ts implements it for Node, and the browser build for web pages. */
import type { Sighting } from '../../platform/discovery/contract.ts';
import type { DialOnce, SwarmStatus } from '../../platform/transport/contract.ts';
import type { Mesh, MeshStatus } from './mesh.ts';
import type { DiscoveryStatus } from '../../platform/discovery/contract.ts';
import type { Node } from '../node/node.ts';
import type { Role } from '../../core/protocol/terms.ts';
import type { Config } from '../options/options.ts';
import type { SignIn } from '../leaves/sign-in.ts';

export interface PeersStatus extends MeshStatus {
  /** Failed authentication handshakes, by reason. Null without a cluster key. */
  readonly refusedProofs: Readonly<Record<string, number>> | null;
  /** Null if LAN discovery is off. */
  readonly discovery: DiscoveryStatus | null;
  /** The number of hyperswarm connections. Null if hyperswarm is off. */
  readonly swarmConnections: number | null;
  /** Absent if hyperswarm is off. */
  readonly swarm?: SwarmStatus;
  /**
   * The IP addresses of this machine on networks that lead to other machines, as of the last 5 s. Empty if it is on no network.
   * Absent if that is unknown, as in a page.
   */
  readonly machineAddresses?: readonly string[];
  /**
   * The peers that this node has rejected in the last five minutes because their hearsay version is too old. The list is
   * omitted if it is empty. `node` and `name` are null if the peer had not sent them yet.
   */
  readonly outdated?: readonly { readonly node: string | null; readonly name: string | null; readonly role: Role }[];
}

export interface NetworkOptions {
  readonly config: Config;
  readonly node: Node;
  /** Undefined without the options `token` and `user`. */
  readonly signIn?: SignIn | undefined;
  /** Called when a node of another cluster is seen on the LAN. */
  readonly otherClusterSeen?: (sighting: Sighting) => void;
  /** Wraps the function that opens authenticated connections. */
  readonly wrapDial?: ((dial: DialOnce) => DialOnce) | undefined;
}

export interface Listening {
  readonly host: string;
  readonly port: number;
  readonly isTls: boolean;
}

export interface Network {
  /** Undefined for a named space that uses the connections of its store. */
  readonly mesh?: Mesh;
  /** Starts dialling the members and the `join` URLs. Throws `InvalidUrl`, `TooManyPeers`. */
  start(): void;
  /** Stays connected to whichever node answers at `url`. Throws `InvalidUrl`, `TooManyPeers`. */
  join(url: string): void;
  /** Returns a dial that authenticates with the store's key or token, and with the id of `node`. */
  dialAs(node: Node): DialOnce;
  /** Dials every missing node without waiting for its backoff. */
  redial(): void;
  /** Call when the membership table changes. */
  membersChanged(): void;
  /** Call when a peer's liveness state changes. */
  suspected(peer: string, isSuspected: boolean): void;
  /**
   * Call once the node is listening. Advertises its addresses to members and on the LAN. Throws `DependencyMissing`.
   */
  listening(listening: Listening): Promise<void>;
  /** Also finds peers through hyperswarm. Throws `DependencyMissing`. */
  joinSwarm(): Promise<void>;
  status(): PeersStatus;
  /** Stops dialling and withdraws announcements. Existing links stay open. Idempotent. */
  stop(): Promise<void>;
  /** Call after `stop`, once the links have closed. Releases what has carried them. */
  close?(): void;
}
