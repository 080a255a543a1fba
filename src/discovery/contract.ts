/**
 * What a node needs to find others on its network without being told an address: it announces itself, and hears others.
 *
 * Discovery is a convenience and no source of truth. What is heard may be forged, late or wrong: it is a reason to dial
 * somebody, who then has to prove that he belongs here. Nothing that is heard ends a link. And a node works without it:
 * whatever happens to the network or its sockets becomes a status and a warning, never an exception.
 *
 * Two clusters on one network are told apart by their *tag*, which is derived from the cluster key and tells nothing about
 * it. Nodes of another cluster are reported too: a node that has no key yet wants to say whom it hears.
 *
 * Written once as tests in test/discovery/discovery.contract.ts, and run over each implementation.
 */
import type { HearsayError } from '../../crdts/error.ts';

/** Characters of a name; more are cut off. */
export const ANNOUNCED_NAME_CHARS_MAX = 64;

export interface Announcement {
  /** Where the node listens. */
  readonly port: number;
  /** The port speaks TLS. Default: no. */
  readonly isTls?: boolean | undefined;
  /** 16 hexadecimal digits. */
  readonly tag: string;
  /** The node id, 32 hexadecimal digits. */
  readonly node: string;
  /** For people. */
  readonly name: string;
  /** Of the announcement's format: 1. */
  readonly version: number;
}

/** A node that was heard. */
export interface Sighting {
  readonly node: string;
  readonly name: string;
  readonly tag: string;
  readonly version: number;
  /** Where it may be reached, the likeliest first, such as `http://192.168.1.7:7717`; at most 8, perhaps none. */
  readonly urls: readonly string[];
}

export interface DiscoveryEvents {
  /**
   * A node was heard: for the first time, with something new, or again (at most once a second). `isOurs`: its tag is this
   * node's; if not, it belongs to another cluster, or this node to none.
   */
  readonly seen: (sighting: Sighting, isOurs: boolean) => void;
  /** A node has said goodbye, or was not heard for some minutes. It may still be there. */
  readonly gone: (node: string) => void;
  /** The addresses of this machine have changed: connections may be dead, and others possible. */
  readonly changed: () => void;
  /** It does not work, for a new reason (`DiscoveryUnavailable`), or does again (null). */
  readonly warned: (error: HearsayError | null) => void;
}

export interface DiscoveryOptions {
  /** The tag of this node's cluster; null while it has none. An announcement brings its own. */
  readonly tag: string | null;
  readonly events: DiscoveryEvents;
}

export interface DiscoveryStatus {
  readonly state: 'listening' | 'failed' | 'stopped';
  /** What does not work; null when all does. */
  readonly warning: string | null;
  /** The addresses of this machine at which it listens and announces. */
  readonly interfaces: readonly string[];
  readonly sightings: readonly (Sighting & { readonly isOurs: boolean })[];
  /** Announcements that were nonsense, or for which there was no room. */
  readonly refused: number;
}

export interface Discovery {
  readonly status: DiscoveryStatus;
  /** Announces this node from now on, instead of what it announced before; null: not any more. */
  announce(announcement: Announcement | null): void;
  /** Asks who is there, once more: somebody is missed. What is heard is told as ever. */
  look(): void;
  /** Says goodbye and hears nothing more. Resolves within about a second; never rejects. Idempotent. */
  stop(): Promise<void>;
}
