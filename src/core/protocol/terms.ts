/**
 * Types that all modules share: time, roles and ids, requests, and the effects that a replica asks its host to perform.
 */
import type { Clock } from '../../../crdts/causality/clock.ts';
import type { Path } from '../../../crdts/encoding/path.ts';

/** A machine's monotonic clock and wall clock, passed in with every event. */
export interface Now {
  /** Monotonic milliseconds from an arbitrary origin. Used for delays and timeouts. */
  readonly monoMs: number;
  /** Milliseconds since 1970, possibly wrong. Used for timestamps and times to live. */
  readonly wallMs: number;
}

/** A member is a full replica. A leaf syncs only with members, and never counts towards quorums. */
export type Role =
  /** A full replica. It counts towards quorums, and tombstones are kept until it has seen them. */
  | 'member'
  /** Syncs only with members, may hold only some prefixes, and never counts towards quorums. */
  | 'leaf';

/** The intervals of syncing and sweeping. */
export interface Pace {
  /**
   * Time in ms that pushes and other peers get before an anti-entropy round sends what is missing. Jittered by ± 40 %.
   * Default 150.
   */
  readonly roundDelayMs: number;
  /** Interval in ms between clock checks on an idle link. Jittered by ± 20 %. Default 5,000. */
  readonly checkMs: number;
  /** Silence in ms after which any link is closed. It should span several heartbeats. Default 15,000. */
  readonly silenceMs: number;
  /** Interval in ms between sweeps for droppable tombstones and expired records. Default 1,000. */
  readonly sweepMs: number;
  /** Time in ms after its expiry at which a record is deleted permanently. Default 60,000. */
  readonly expiryGraceMs: number;
  /**
   * Interval in ms between pages of the scrub, which continuously rereads all records, 200 at a time, to detect data
   * loss on disk. At the default of 1,000, it costs about 7 ms per second and covers a million records in three hours.
   */
  readonly scrubMs: number;
}

/** Identifies one connection. The replica's host assigns it and never reuses it. */
export type LinkId = number;

export type PeerState = 'alive' | 'suspect' | 'down';

/**
 * The last thing known of a member.
 *
 * - `running`: it is connected, or it was still on when the last member that saw it stopped.
 * - `stopped`: it has closed cleanly.
 * - `vanished`: a member lost its link without a clean stop, and then marked it down.
 */
export type SeenAs = 'running' | 'stopped' | 'vanished';

export type RequestId = number;

/** A range of paths, `start` <= path < `end`. */
export interface PathRange {
  readonly start: Path;
  readonly end: Path;
}

/** How many copies a read or write requires, including this node's own: a named level or a number. */
export type Level = 'one' | 'two' | 'three' | 'quorum' | 'all' | number;

export interface Outcome {
  readonly request: RequestId;
  readonly isReached: boolean;
  /** Number of members that had to answer, including this one. Null if the member count was not known in time. */
  readonly required: number | null;
  /** The ids of the members that answered, and of the other members that count towards the quorum. */
  readonly acknowledged: readonly string[];
  readonly missing: readonly string[];
  /** Present if a write in a space reached its quorum only because guest copies were counted. */
  readonly isSloppy?: true;
  /** Present if a leaf's write can never be confirmed. */
  readonly failure?: WriteFailure;
}

/** See src/core/replica/outcomes/outcomes.ts. */
export interface WriteFailure {
  readonly type: 'refused' | 'withheld' | 'forgotten';
  /** For a recent refusal: the batch's first key, and the member's reason. */
  readonly key?: string;
  readonly reason?: string;
}

/** Identifies a prefix removal within one store. */
export type RemovalId = number;

/** The result of a prefix removal. */
export interface Removed {
  readonly removal: RemovalId;
  readonly events: Clock;
  /** Has the events of the records that were already deleted, and later ones of their writers. */
  readonly skipped: Clock;
  /** Number of records that could not be read and were left in place. */
  readonly damagedCount: number;
}

/**
 * A presence message: one participant's ephemeral state for a key. It is sent to all replicas that hold the key, and is
 * never stored.
 */
export interface PresenceUpdate {
  /** The path prefix of the key. */
  readonly path: Uint8Array;
  /** 8 random bytes that identify the participant. */
  readonly author: Uint8Array;
  /** The author's sequence number, which increases with each message. */
  readonly number: number;
  /** An encoded value, or empty if the participant has left. */
  readonly body: Uint8Array;
}

export type Effect =
  | { readonly type: 'send'; readonly link: LinkId; readonly bytes: Uint8Array }
  /** The membership table has changed. */
  | { readonly type: 'members' }
  /** A request has succeeded or timed out. */
  | { readonly type: 'outcome'; readonly outcome: Outcome }
  /** The data under a prefix has been removed, in the open batch. */
  | { readonly type: 'removed'; readonly removed: Removed }
  /** This node has left the cluster as requested. Other members have all its data and know that it has left. */
  | { readonly type: 'left' }
  /** The peer's hello has been accepted. Gives the peer's identity. */
  | {
      readonly type: 'identified';
      readonly link: LinkId;
      readonly node: string;
      readonly role: Role;
      /** See `Hello`. */
      readonly hasSpaces?: true | undefined;
      readonly hasRestoredSpaces?: true | undefined;
    }
  /** The peer runs a release before `RELEASE_MIN`, and the link is about to close. */
  | {
      readonly type: 'outdated';
      readonly link: LinkId;
      readonly node: string;
      readonly name: string;
      readonly role: Role;
    }
  /** A member's liveness state has changed, as seen from this node. `reason` is human-readable. */
  | { readonly type: 'liveness'; readonly node: string; readonly state: PeerState; readonly reason: string }
  /** Events that a peer is tracing have arrived and are in the open batch. `context` is the peer's trace context. */
  | { readonly type: 'traced'; readonly node: string; readonly context: Uint8Array }
  /** A presence message has arrived for a key held here. */
  | { readonly type: 'presence'; readonly word: PresenceUpdate }
  /**
   * Close the connection. `code` gives the reason (docs/internals/PROTOCOL.md). Earlier messages in the list must still
   * be sent.
   */
  | { readonly type: 'close'; readonly link: LinkId; readonly code: string; readonly reason: string }
  /** Write a line to the log. */
  | {
      readonly type: 'log';
      readonly level: 'debug' | 'info' | 'warn' | 'error';
      readonly message: string;
      readonly fields: Readonly<Record<string, unknown>>;
    };

export interface DeviceNamed {
  /** The name in the invitation of this device. Absent for any other node. Only members know it. */
  readonly deviceName?: string;
}

/** One connection to a peer. */
export interface LinkStatus extends DeviceNamed {
  readonly link: LinkId;
  /**
   * - `hello`: nothing is known about the peer yet.
   * - `comparing`: the clocks are being compared.
   * - `syncing`: one side lacks events.
   * - `equal`: neither side lacks events.
   */
  readonly state: 'hello' | 'comparing' | 'syncing' | 'equal';
  readonly node: string | null;
  readonly name: string | null;
  readonly role: Role | null;
  /** The release of hearsay that the peer runs, such as `0.6.0`. Absent if it states none, like a leaf of 0.5.0 or earlier. */
  readonly release?: string;
  /**
   * In a cluster of more than ten members: the two are not neighbours. The peer is then heard only every 25 s, and
   * `eventsToSend` leaves out the recent events that it gets from other members.
   */
  readonly isQuiet?: true;
  /** Number of local events that the peer lacks, and of the peer's events that this node lacks. */
  readonly eventsToSend: number;
  readonly eventsToReceive: number;
  readonly bytesSent: number;
  readonly bytesReceived: number;
  /** The peer's wall clock minus ours in ms, corrected for network delay. Null until it is known. */
  readonly clockSkewMs: number | null;
}

/** The state of another member, as seen from this node. */
export interface PeerReport {
  /**
   * Null if the member is not monitored. A leaf monitors no members. Above 256 members, a node monitors only those that
   * it has been connected to.
   */
  readonly state: PeerState | null;
  /**
   * The failure detector's φ, the silence in seconds, and a human-readable conclusion. Null if the member is not
   * monitored. The rest of a quiet link does not count as silence.
   */
  readonly phi: number | null;
  readonly silenceS: number | null;
  readonly reason: string | null;
  /** While this node does not hear the member: the ids of the members that still do. */
  readonly heardBy?: readonly string[];
  /** The state of the newest link, or null if there is no link. */
  readonly link: LinkStatus['state'] | null;
  /** How many links in a row have opened, and then closed or fallen silent before any missing event had crossed. */
  readonly failedLinks?: number;
  /** The release of hearsay that it ran on its last link. Null if it stated none, or has not connected in this run. */
  readonly release?: string | null;
  /**
   * Number of local events that the member lacks, and the reverse, based on its advertised clock. Null if never
   * connected in this run.
   */
  readonly eventsToSend: number | null;
  readonly eventsToReceive: number | null;
  /** 0 if the clocks are equal now, null if they never were in this run. Accurate to one heartbeat. */
  readonly secondsSinceEqual: number | null;
  /**
   * This node has everything that the member had at this wall clock time, directly or through other members. Null if unknown.
   * Like the next two fields, it outlasts a restart, and is absent on a leaf.
   */
  readonly heardMs?: number | null;
  /** The last wall clock time at which any member is known to have seen it run, and its state then. Null if never. */
  readonly seenMs?: number | null;
  readonly seenAs?: SeenAs | null;
  /** Totals over all links in this run. */
  readonly bytesSent: number;
  readonly bytesReceived: number;
}

/**
 * - `cut off`: there are other members, but no link to any of them.
 * - `in sync`: every member that is not down is linked and has the same events as this node.
 * - `catching up`: neither of the above, or a member is linked and this node is in the middle of a large delete.
 *
 * For a leaf, only the links that it has count.
 */
export type SyncState = 'in sync' | 'catching up' | 'cut off';

export function hex(bytes: Uint8Array): string {
  let text = '';
  for (const byte of bytes) text += HEX[byte];
  return text;
}

export function unhex(text: string): Uint8Array {
  const bytes = new Uint8Array(text.length / 2);
  for (let i = 0; i < bytes.length; i++) bytes[i] = 16 * digitOf(text, 2 * i) + digitOf(text, 2 * i + 1);
  return bytes;
}

/** The two hexadecimal digits of each byte. */
export const HEX = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'));

/** Returns the value of a digit `0`–`9` or `a`–`f`. It avoids creating a substring, because links are opened often. */
function digitOf(text: string, at: number): number {
  const code = text.charCodeAt(at);
  return code < 0x3a ? code - 0x30 : code - 0x57;
}
