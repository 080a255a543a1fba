/** The words that all rooms share: what time is, who is who, what was asked for, and what a replica wants done. */
import type { Clock } from '../../crdts/clock.ts';
import type { Path } from '../../crdts/path.ts';

/** The two clocks of a machine, handed in with every event. */
export interface Now {
  /** Monotonic milliseconds, from any beginning: for delays and timeouts. */
  readonly monoMs: number;
  /** Milliseconds since 1970, however wrong: for timestamps and times to live. */
  readonly wallMs: number;
}

export type Role =
  /** A full replica; counts for N, and for when a delete may be forgotten. */
  | 'member'
  /** Syncs with members only, may hold only some prefixes, never counts. */
  | 'leaf';

export interface Pace {
  /** ms that pushes and other peers get before a round sends what is missing; jittered ± 40 %. Default 150. */
  readonly roundDelayMs: number;
  /** ms between clock checks on an idle link; jittered ± 20 %. Default 5,000. */
  readonly checkMs: number;
  /** Silence after which a link is closed, whoever is behind it. Some heartbeats long. Default 15,000. */
  readonly silenceMs: number;
  /** ms between looks at which ghosts may go and which records have expired. Default 1,000. */
  readonly sweepMs: number;
  /** ms after its expiry at which a record is removed for good. Default 60,000. */
  readonly expiryGraceMs: number;
  /**
   * ms between two pages of the scrub, which reads all records again and again, 200 at a time, to find what the disk has
   * lost. At 1,000, the default, it costs 2 ms a second and gets around a million records in three hours.
   */
  readonly scrubMs: number;
}

/** One connection, as named by whoever runs the replica; never used again after it was closed. */
export type LinkId = number;

export type PeerState = 'alive' | 'suspect' | 'down';

export type RequestId = number;

/** A range of paths, `start` <= path < `end`. */
export interface PathRange {
  readonly start: Path;
  readonly end: Path;
}

export interface Outcome {
  readonly request: RequestId;
  readonly isReached: boolean;
  /** How many members had to answer, this one included; null: it did not become known in time how many there are. */
  readonly required: number | null;
  /** Ids of those that did, and of the other members that count. */
  readonly acknowledged: readonly string[];
  readonly missing: readonly string[];
}

/** Of those that are noted in one store. */
export type RemovalId = number;

/** What became of one. */
export interface Removed {
  readonly removal: RemovalId;
  readonly events: Clock;
  /** Records that could not be read, and stay. */
  readonly damagedCount: number;
}

/** What somebody says of himself beside a key, to all who hold it; nobody stores it. */
export interface PresenceWord {
  /** What the paths of the key begin with. */
  readonly path: Uint8Array;
  /** 8 random bytes. */
  readonly author: Uint8Array;
  /** The author's own: greater with each word. */
  readonly number: number;
  /** A value; empty: he is gone. */
  readonly body: Uint8Array;
}

export type Effect =
  | { readonly type: 'send'; readonly link: LinkId; readonly bytes: Uint8Array }
  /** The table of members has changed. */
  | { readonly type: 'members' }
  /** What somebody waited for has come, or has not in time. */
  | { readonly type: 'outcome'; readonly outcome: Outcome }
  /** What lay under a prefix is removed, in the open batch. */
  | { readonly type: 'removed'; readonly removed: Removed }
  /** This node has left the cluster, as it was told to: others have all it had, and know that it is gone. */
  | { readonly type: 'left' }
  /** The peer's hello is here and was accepted: this is who it is. */
  | { readonly type: 'identified'; readonly link: LinkId; readonly node: string; readonly role: Role }
  /** A member is in another state than before, as far as this node can tell; `reason` is for people. */
  | { readonly type: 'verdict'; readonly node: string; readonly state: PeerState; readonly reason: string }
  /** Events that a peer traces have come, and are in the open batch. `context`: what its surroundings have to tell. */
  | { readonly type: 'traced'; readonly node: string; readonly context: Uint8Array }
  /** Somebody says something of himself beside a key that is held here. */
  | { readonly type: 'presence'; readonly word: PresenceWord }
  /** Close the connection; `code` says why (docs/internals/PROTOCOL.md). Messages before it in the list are still to be sent. */
  | { readonly type: 'close'; readonly link: LinkId; readonly code: string; readonly reason: string }
  /** Something worth a line in the log. */
  | {
      readonly type: 'log';
      readonly level: 'debug' | 'info' | 'warn' | 'error';
      readonly message: string;
      readonly fields: Readonly<Record<string, unknown>>;
    };

export interface LinkStatus {
  readonly link: LinkId;
  /** hello: nothing known yet; comparing: clocks are being compared; syncing: one side lacks something; equal: neither does. */
  readonly state: 'hello' | 'comparing' | 'syncing' | 'equal';
  readonly node: string | null;
  readonly name: string | null;
  readonly role: Role | null;
  /** Events here that the peer lacks, and the other way round. */
  readonly eventsToSend: number;
  readonly eventsToReceive: number;
  readonly bytesSent: number;
  readonly bytesReceived: number;
  /** The peer's wall time less ours, ms, without the way; null before it is known. */
  readonly clockSkewMs: number | null;
}

/** Another member, as it looks from here. */
export interface PeerReport {
  /** null: not watched. A leaf watches nobody; in a cluster too large for a full mesh, only those it was connected with are. */
  readonly state: PeerState | null;
  /** φ of the silence, the silence itself in seconds, and what follows from it, for people; null: not watched. */
  readonly phi: number | null;
  readonly silenceS: number | null;
  readonly reason: string | null;
  /** Of the newest link; null: there is none. */
  readonly link: LinkStatus['state'] | null;
  /** Events here that it lacks, and the other way round, as far as it has told; null: never connected in this run. */
  readonly eventsToSend: number | null;
  readonly eventsToReceive: number | null;
  /** 0: now; null: never in this run. Exact to a heartbeat. */
  readonly secondsSinceEqual: number | null;
  /** In this run, over all links. */
  readonly bytesSent: number;
  readonly bytesReceived: number;
}

/**
 * cut off: there are other members, and no link with any; in sync: each of them that is not down is linked and has what is
 * here, and the other way round; catching up: neither. A leaf asks for no more links than it has.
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

const HEX = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'));

/** Of `0`–`9` and `a`–`f`, without making a string of it: links are opened often. */
function digitOf(text: string, at: number): number {
  const code = text.charCodeAt(at);
  return code < 0x3a ? code - 0x30 : code - 0x57;
}
