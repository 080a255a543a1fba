/** What keeps a store connected: peers.ts for a process of Node, the browser build for a page. */
import type { Sighting } from '../discovery/contract.ts';
import type { MeshStatus } from './mesh.ts';
import type { DiscoveryStatus } from '../discovery/contract.ts';
import type { Node } from './node.ts';
import type { Config } from './options.ts';

export interface PeersStatus extends MeshStatus {
  /** Handshakes that came to nothing, by why; null without a key. */
  readonly refusedProofs: Readonly<Record<string, number>> | null;
  /** null when it does not look around on the LAN. */
  readonly discovery: DiscoveryStatus | null;
  /** Connections through hyperswarm; null without it. */
  readonly swarmConnections: number | null;
}

export interface NetworkOptions {
  readonly config: Config;
  readonly node: Node;
  /** A node of another cluster was heard on the LAN. */
  readonly stranger: (sighting: Sighting) => void;
}

export interface Listening {
  readonly host: string;
  readonly port: number;
  readonly isTls: boolean;
}

export interface Network {
  /** Begins to dial: the members, and whom `join` names. Throws `InvalidUrl`, `TooManyPeers`. */
  start(): void;
  /** Keeps this node connected with whoever is at `url`. Throws `InvalidUrl`, `TooManyPeers`. */
  join(url: string): void;
  /** The table of members has changed. */
  membersChanged(): void;
  /** The failure detector has changed its mind. */
  suspected(peer: string, isSuspected: boolean): void;
  /** This node takes connections: it is announced, to members and on the LAN. Throws `DependencyMissing`. */
  listening(listening: Listening): Promise<void>;
  /** Meets peers through hyperswarm too. Throws `DependencyMissing`. */
  joinSwarm(): Promise<void>;
  status(): PeersStatus;
  /** Dials no more, and takes back what was announced. Links stay. Idempotent. */
  stop(): Promise<void>;
}
