/**
 * The discovery interface. A node announces itself and listens for others, so that it needs no configured addresses.
 *
 * Discovery is only a hint. An announcement may be forged, stale or wrong. It causes a dial, and the peer must then
 * authenticate. No announcement ever closes a link. A node also works without discovery: network and socket errors
 * become a status and a warning, never an exception.
 *
 * Clusters on one network are distinguished by their *tag*, which is derived from the cluster key and does not reveal
 * it. Nodes of other clusters are reported too, so that a node without a key can list the nodes nearby.
 *
 * test/support/network/discovery.contract.ts tests this contract against every implementation.
 */
import type { HearsayError } from '../../../crdts/errors/error.ts';

/** Longer names are truncated. */
export const ANNOUNCED_NAME_CHARS_MAX = 64;

/** An IPv4 address of a machine, with its subnet, such as `192.168.1.0/24`. */
export interface LanAddress {
  readonly address: string;
  readonly subnet: string;
}

export interface Announcement {
  /** The port that the node listens on. */
  readonly port: number;
  /** True if the port uses TLS. Default: false. */
  readonly isTls?: boolean | undefined;
  /** 16 hexadecimal digits. */
  readonly tag: string;
  /** The node id, 32 hexadecimal digits. */
  readonly node: string;
  /** A human-readable name. */
  readonly name: string;
  /** The version of the announcement format: 1. */
  readonly version: number;
}

/** A discovered node. */
export interface Sighting {
  readonly node: string;
  readonly name: string;
  readonly tag: string;
  readonly version: number;
  /** 0–8 URLs of the node, such as `http://192.168.1.7:7717`. The one most likely to work comes first. */
  readonly urls: readonly string[];
}

export interface DiscoveryEvents {
  /**
   * Called when a node is first discovered, when its announcement changes, and for repeats at most once a second.
   * `isOurs` is true if its tag matches this node's. Otherwise it is in another cluster, or this node has none.
   */
  readonly seen: (sighting: Sighting, isOurs: boolean) => void;
  /** Called when a node sends a goodbye or has been silent for some minutes. It may still be running. */
  readonly gone: (node: string) => void;
  /** Called when this machine's addresses change. Connections may be dead, and new ones may be possible. */
  readonly changed: () => void;
  /** Called with `DiscoveryUnavailable` when discovery fails for a new reason, and with null when it recovers. */
  readonly warned: (error: HearsayError | null) => void;
}

export interface DiscoveryOptions {
  /** The tag of this node's cluster, or null if it has none. The tag of an announcement overrides it. */
  readonly tag: string | null;
  readonly events: DiscoveryEvents;
}

export interface DiscoveryStatus {
  readonly state: 'listening' | 'failed' | 'stopped';
  /** The current problem, or null if there is none. */
  readonly warning: string | null;
  /** The local addresses on which discovery listens and announces. */
  readonly interfaces: readonly string[];
  /**
   * The nodes that were heard in the last five minutes. `isOurs` is true for those that announce this node's cluster, and
   * `silenceS` is the time in seconds since the last announcement.
   */
  readonly sightings: readonly (Sighting & { readonly isOurs: boolean; readonly silenceS?: number })[];
  /** The number of announcements ignored because they were malformed or over a limit. */
  readonly refused: number;
}

export interface Discovery {
  readonly status: DiscoveryStatus;
  /** Replaces this node's announcement. Null stops announcing. */
  announce(announcement: Announcement | null): void;
  /** Sends another query, for example because a peer is missing. Results arrive through `seen`. */
  search(): void;
  /** Sends a goodbye and stops listening. Resolves within about a second and never rejects. Idempotent. */
  stop(): Promise<void>;
}
