import type { PresenceUpdate, Role } from './terms.ts';
/**
 * All messages that two replicas exchange, as one closed union. docs/internals/PROTOCOL.md describes them in
 * chronological order. codec.ts sends a type as a number and the fields by position, so their names are not
 * transmitted. It also says which changes are compatible.
 *
 * The clocks and records inside messages are encoded by crdts/, so they have the same format on the wire, in the change
 * sets of `hearsay/crdts`, and in tests.
 *
 * Some fields occur in many messages:
 *
 * - `told` holds the dots that the sender's clock has gained since the sender last reported its clock on this
 *   connection.
 * - Fields whose names start with `floors` refer to the GC watermarks: per actor, the highest dot whose tombstone may
 *   have been dropped (src/core/sync/tombstones/watermarks.ts).
 */

/**
 * The protocol versions that this build supports. Both have the same messages. Every release up to 0.6.0 announces only 1, so
 * the number cannot tell 0.6.0 from those that are turned away (`Hello.isOutdated`). The next release can require 2.
 */
export const VERSION_MIN = 1;
export const VERSION_MAX = 2;

/** The oldest release that runs beside this one. */
export const RELEASE_MIN = '0.6.0';

/** Why a peer of an older release is turned away. Both sides show it. */
export const OUTDATED_REASONS: Readonly<Record<Role, string>> = {
  member: `A member runs a release of hearsay before ${RELEASE_MIN}. Upgrade that member.`,
  leaf: `The app uses a release of hearsay before ${RELEASE_MIN}. Update the app, which then sends its unsent work.`,
};

/**
 * Maximum size of a message on the wire, or of one part of a larger message. It is small, so that a heartbeat never
 * waits long.
 */
export const FRAME_BYTES_MAX = 64 * 1024;

/**
 * Maximum bytes in flight to one peer, which it has not confirmed receiving. Four frames saturate a LAN and cost little
 * if lost.
 */
export const WINDOW_BYTES_MAX = 256 * 1024;

/** Maximum size of a message sent in parts. It fits the largest record, with many concurrent values. */
export const MESSAGE_BYTES_MAX = 64 * 1024 * 1024;

export const NAME_CHARS_MAX = 64;

export const NODE_ID_BYTES = 16;
/** Maximum number of suspects in one heartbeat (16 kB). Suspects beyond it are not marked down on suspicion alone. */
export const SUSPECTS_MAX = 1_000;
/** Maximum number of members in a `linked` message. Writes of further members may reach the node twice. */
export const LINKED_MAX = 256;
/** Maximum number of members in a `horizon` message (35 kB). Further ones are heard only directly. */
export const HORIZON_ROWS_MAX = 1_000;

/**
 * Limits for a trace's context and for the dots of one write, which are a few intervals. They bound what is kept for
 * records that may never arrive.
 */
export const TRACE_CONTEXT_BYTES_MAX = 64;
export const TRACE_DOTS_BYTES_MAX = 1_024;

/** Maximum size of a presence state, such as a name, a colour and a cursor. Larger data belongs in the store. */
export const PRESENCE_BYTES_MAX = 4_096;

/** The first message on a link, in both directions. */
export interface Hello {
  readonly type: 'hello';
  readonly versionMin: number;
  readonly versionMax: number;
  /** 16 bytes. Empty if the store has no cluster yet and adopts the peer's. */
  readonly cluster: Uint8Array;
  /** The node id: 16 bytes, fixed for the lifetime of the store. */
  readonly node: Uint8Array;
  readonly name: string;
  readonly role: Role;
  /** 8 bytes, or empty if the node has not written in this run. All other actors of the node have ended. */
  readonly actor: Uint8Array;
  /** 8 random bytes per process. They distinguish two processes with the same node id. */
  readonly nonce: Uint8Array;
  /** The encoded key prefixes of a leaf, or null if the sender holds everything. */
  readonly interests: Uint8Array | null;
  readonly wallMs: number;
  /** 8 bytes each. If the hashes are equal, the clocks need not be compared. */
  readonly clockHash: Uint8Array;
  readonly floorsHash: Uint8Array;
  /** True if the sender is alone in its cluster, so it may join the receiver's. */
  readonly isLone: boolean;
  /** Rises when clusters without a key merge (cluster/lineage.ts). Absent for 0. */
  readonly generation?: number;
  /** The sender cannot be of `RELEASE_MIN` or later, because it has version 1 and lacks flags that those set (codec.ts). */
  readonly isOutdated?: true;
  /** The sender is a member that takes `Upload` on this link. */
  readonly readsUploads?: true;
  /** The sender is a member that applies write rules or a quota to the receiver's writes. */
  readonly judges?: true;
  /** The sender's rules understand the marks of deletes. Set only with `judges`. */
  readonly readsMarks?: true;
  /** The sender knows that spaces are enabled. */
  readonly hasSpaces?: true;
  /** The sender stores spaces from a backup, which wait for spaces to be enabled. */
  readonly hasRestoredSpaces?: true;
  /** Only with `isLone`: the sender holds keys, which would be merged into the cluster that it joins. */
  readonly hasKeys?: true;
  /** The sender is a leaf that returns its confirmed state when it gets `recovery`. */
  readonly returns?: true;
  /** The sender is a member that may rest on links to other members. */
  readonly restsWithMembers?: true;
  /** From a leaf: an `offer` follows. From a member: it understands `offer`. */
  readonly offers?: true;
  /** The sender is a leaf that sends `keeping`, and understands `held`, `given-up` and `rights-notes`. */
  readonly keepsLost?: true;
}

export const RELEASE_CHARS_MAX = 32;

/** A hello has six bits for the generation. Each merge of two clusters adds about one. */
export const GENERATION_MAX = 63;

/** Requests the peer's clock or GC watermarks, because the hashes differ. */
export interface Ask {
  readonly type: 'ask';
  /**
   * Null requests nothing, and empty requests everything. A tally (crdts/causality/clock-sketch.ts) requests a sketch.
   */
  readonly clock: Uint8Array | null;
  readonly floors: Uint8Array | null;
  /** How many sketches in a row were too short for the sender. Each doubles the length of the next. */
  readonly retries?: number;
  /** The sender's release of hearsay, such as `0.6.0`. It is only displayed. The tuple of a hello has no room for it. */
  readonly release?: string;
}

/** The reply to `ask`: the requested clocks. The `Buckets` field before each is empty if it is whole, and otherwise null. */
export interface Entries {
  readonly type: 'entries';
  readonly clockBuckets: Uint8Array | null;
  readonly clock: Uint8Array;
  readonly floorsBuckets: Uint8Array | null;
  readonly floors: Uint8Array;
  /** Bit 1: `clock` is a sketch. Bit 2: `floors` is a sketch. */
  readonly sketches?: number;
}

/** From a leaf, right after its hello: what it would answer to an `ask`, and its own `ask`. */
export interface Offer {
  readonly type: 'offer';
  readonly entries: Entries;
  readonly ask: Ask;
}

/** Advertises the dots that the sender's clock has gained. */
export interface Told {
  readonly type: 'told';
  readonly told: Uint8Array;
}

/**
 * Records read at one instant, and the dots that the sender's clock had gained by then. It is a push or part of an
 * anti-entropy round.
 */
export interface Records {
  readonly type: 'records';
  readonly told: Uint8Array;
  readonly records: Uint8Array;
  /** From a member: sent in place of `records` (compression.ts). Decoding restores them, and sets `Frame.isCompressed`. */
  readonly compressed?: Uint8Array | undefined;
}

/** A leaf's own writes, as whole batches in the order of writing (src/core/sync/upload/format.ts). */
export interface Upload {
  readonly type: 'upload';
  readonly told: Uint8Array;
  /** The last sequence number that the leaf had seen acknowledged. If a later message was refused, so is this one. */
  readonly acked: number;
  /** The leaf's events from the first batch on. */
  readonly unsent: Uint8Array;
  readonly heads: Uint8Array;
  readonly records: Uint8Array;
  /** As in `Begin`. */
  readonly awaitsAuthors?: true;
  /** Sent in place of `records`, which decoding restores. */
  readonly compressed?: Uint8Array | undefined;
}

/** Starts an anti-entropy round. Its target is the sender's clock as advertised with this message. */
export interface Begin {
  readonly type: 'begin';
  readonly told: Uint8Array;
  /**
   * True for a full anti-entropy round: the receiver's clock is below the sender's GC watermark, so `alive` precedes
   * `complete`.
   */
  readonly slow: boolean;
  /**
   * The last sequence number that the sender had seen acknowledged. The round does not account for messages rejected
   * after it.
   */
  readonly acked: number;
  /** From a leaf: the actors that the round completes, 8 bytes each. Null means all actors. */
  readonly actors: Uint8Array | null;
  /** From a leaf: the member lacks saved events of it, so it should decline what the leaf forwards instead of refusing it. */
  readonly awaitsAuthors?: true;
  /**
   * From a leaf in a recovery window: the round returns its confirmed state. It leaves out the `pending` events. `seen` lists
   * the events that the leaf has seen and the member lacks, and `forgotten` the dead ones of its earlier returns
   * (src/core/sync/clocks/seen-lists.ts).
   */
  readonly returned?: { readonly pending: Uint8Array; readonly seen: Uint8Array; readonly forgotten: Uint8Array };
}

/**
 * Lists the dots in `scope` that the sender still holds: those in `held` or, if `gone` is present, all except those in
 * `gone`.
 */
export interface Alive {
  readonly type: 'alive';
  readonly scope: Uint8Array;
  readonly held: Uint8Array;
  /** Sent only by members. */
  readonly gone?: Uint8Array;
  /**
   * The hash of the sender's clock when the round began. If present, the scope is that clock *except* the dots in
   * `scope`, in the order of the actors' ids, and an empty `gone` is absent.
   */
  readonly clockHash?: Uint8Array;
}

/**
 * Ends a round: all records of its target have been sent. `floors` is the growth of the sender's GC watermarks as of
 * this message.
 */
export interface Complete {
  readonly type: 'complete';
  readonly floors: Uint8Array;
  /** From a member: the bases whose markers the round delivers (src/core/sync/clocks/clock-bases.ts). */
  readonly bases?: Uint8Array;
}

/** All messages up to number `upTo` are durable on the sender. This implicitly acknowledges their dots and targets. */
export interface Ack {
  readonly type: 'ack';
  readonly upTo: number;
  readonly told: Uint8Array;
  /** True if one of the messages was rejected. The open round, if any, cannot complete. */
  readonly refused: boolean;
}

/**
 * Flow control: all messages up to number `upTo` have been received, so the peer may send more. An `ack` follows once
 * they are durable.
 */
export interface Arrived {
  readonly type: 'arrived';
  readonly upTo: number;
}

/**
 * A `complete` cannot take effect: the sender of this message holds these dots, and the round neither sent them nor had
 * them in a scope.
 */
export interface Named {
  readonly type: 'named';
  readonly dots: Uint8Array;
}

/**
 * Checks whether the replicas are in sync. `fingerprint` is empty while the sender has a per-record causal context or
 * an open round. It is the result of `Fingerprint.tagged`.
 */
export interface Check {
  readonly type: 'check';
  readonly clockHash: Uint8Array;
  readonly fingerprint: Uint8Array;
}

/**
 * For these reset tombstones (dots), the listed actors have been heard from, as of the sender's clock advertised with
 * this message.
 */
export interface Heard {
  readonly type: 'heard';
  readonly told: Uint8Array;
  readonly heard: Uint8Array;
}

/**
 * A leaf asks which of its tombstones every member has seen. A member asks which of its reset tombstones the peer has
 * dropped.
 */
export interface AskStable {
  readonly type: 'ask-stable';
  readonly dots: Uint8Array;
}

export interface Stable {
  readonly type: 'stable';
  readonly dots: Uint8Array;
}

/** From a member to a leaf: a write was refused. The leaf has the notice and the compensating writes once it has `dots`. */
export interface RefusalAhead {
  readonly type: 'refusal';
  readonly dots: Uint8Array;
}

/** From a member to a leaf: the batch with `dots` has no validation result yet, so send it again. It waits for `members`, if any. */
export interface Postponed {
  readonly type: 'postponed';
  readonly dots: Uint8Array;
  readonly members: Uint8Array;
}

/** From a member to a leaf that awaits authors: it has not stored `dots`. They are empty if it has only ignored a removal. */
export interface Declined {
  readonly type: 'declined';
  readonly dots: Uint8Array;
}

/**
 * From a leaf: it keeps saved data that the member lacks, such as `dots`. Empty `dots` end that. Replaces the last one.
 * A member sends it back once it knows that all members lack that data.
 */
export interface Keeping {
  readonly type: 'keeping';
  readonly dots: Uint8Array;
  /** The leaf has lost the right to all that data. */
  readonly isHidden: boolean;
  /** Own events of the leaf, some of which a held batch may have overwritten. No round may complete those that have not arrived. */
  readonly alsoHeld: Uint8Array;
}

/** From a member to a leaf that has sent `keeping`: it has neither stored nor reverted `dots`. No round on this link completes them. */
export interface Held {
  readonly type: 'held';
  readonly dots: Uint8Array;
  /** The member's values that the batch would have replaced. */
  readonly replaced: Uint8Array;
}

/** From a member to a leaf, before its `ask`: the operator has declined the recovery window with this id, of 8 bytes. */
export interface GivenUp {
  readonly type: 'given-up';
  readonly window: Uint8Array;
}

/** Sealed notes of changed rights (src/core/replica/recovery/rights-notes.ts). A member hands them out, and a leaf returns them. */
export interface RightsNotes {
  readonly type: 'rights-notes';
  readonly notes: Uint8Array;
}

/** From a member to a leaf, before its `ask`: this recovery window admits the leaf. */
export interface Recovery {
  readonly type: 'recovery';
  /** The window's id: 8 bytes. */
  readonly window: Uint8Array;
}

/** From a leaf: it has returned so many records to this window. Without `isDone`, some of its named spaces are left. */
export interface Returned {
  readonly type: 'returned';
  readonly window: Uint8Array;
  readonly recordCount: number;
  readonly isDone: boolean;
}

/** From a member to a leaf: its clock has `dots`, but a notice about them may be on its way. Replaces the last one. */
export interface Unsettled {
  readonly type: 'unsettled';
  readonly dots: Uint8Array;
}

/**
 * Requests the records with `start` <= path < `end` that have dots missing from the sender's clock, as advertised with
 * this message.
 */
export interface Fetch {
  readonly type: 'fetch';
  readonly told: Uint8Array;
  /** A request id chosen by the sender. */
  readonly request: number;
  readonly start: Uint8Array;
  readonly end: Uint8Array;
  /** From a leaf: the member also reads the range from this many members, itself included, and then replies again. */
  readonly copies?: number | undefined;
}

/**
 * Ends the reply to a `fetch`: everything in the range that the sender's clock contained at the time of the request has
 * been sent.
 */
export interface Fetched {
  readonly type: 'fetched';
  readonly told: Uint8Array;
  readonly request: number;
  /** In the second reply to a `fetch` with `copies`: the ids of the members whose records the reply includes. */
  readonly members?: Uint8Array | undefined;
}

/** If `node` is empty: asks which other members have these dots. Otherwise, from a member: `node` has these of them durably. */
export interface Holds {
  readonly type: 'holds';
  readonly dots: Uint8Array;
  readonly node: Uint8Array;
  /** In a member's question: the ids of the members that it has passed, from the one that waits to the sender. */
  readonly route?: Uint8Array | undefined;
  /** With `route`: the ids of the members that it asks about. */
  readonly members?: Uint8Array | undefined;
}

/**
 * Like `alive`, but in one message and only for the paths with `start` <= path < `end`. For those paths, the receiver
 * has been sent everything that it lacked of the sender's clock. `seen` holds the dots of that clock that the receiver
 * lacks.
 */
export interface AliveRange {
  readonly type: 'alive-range';
  readonly start: Uint8Array;
  readonly end: Uint8Array;
  readonly scope: Uint8Array;
  readonly held: Uint8Array;
  readonly seen: Uint8Array;
}

/**
 * Fingerprints of 256 buckets of paths, 16 bytes each. Sent after the consistency guard finds a mismatch and both sides
 * pass their self-check.
 */
export interface Buckets {
  readonly type: 'buckets';
  readonly sums: Uint8Array;
  /** True in a reply to the peer's buckets, which needs no further reply. */
  readonly isAnswer: boolean;
}

/** The records of a bucket that differs. The receiver copies what it lacks, regardless of the clocks. */
export interface RepairRecords {
  readonly type: 'copies';
  readonly records: Uint8Array;
}

/** These events of the sender belong to a trace, and their records follow. Sent to members for traced writes. */
export interface Trace {
  readonly type: 'trace';
  readonly dots: Uint8Array;
  /** 1–64 bytes for the receiver's platform layer, which identify the trace and the parent span. */
  readonly context: Uint8Array;
}

export interface Presence extends PresenceUpdate {
  readonly type: 'presence';
}

/**
 * Negotiates a leaf's reusable writer id. From a member: the leaf may write as `actor` once it has everything that the
 * member had. From a leaf: it is writing as `actor`, or, if `actor` is empty, it requests a writer id.
 */
export interface WriterId {
  readonly type: 'seat';
  readonly node: Uint8Array;
  readonly actor: Uint8Array;
}

/**
 * The leaf stops writing as `actor` until it is granted that writer id again. `isFree` means that it will never request
 * it back.
 */
export interface WriterIdLeft {
  readonly type: 'seat-left';
  readonly node: Uint8Array;
  readonly actor: Uint8Array;
  readonly isFree: boolean;
}

/**
 * The members that the sender has working links with, 16 bytes each. The writes of other members must be forwarded to
 * it. Empty means all members.
 */
export interface Linked {
  readonly type: 'linked';
  readonly members: Uint8Array;
}

/** Asks for a share of a stock (src/core/replica/stock/escrow-requests.ts). */
export interface Want {
  readonly type: 'want';
  readonly request: number;
  /** The path of the map that holds the stock. */
  readonly path: Uint8Array;
  /** What the receiver's gifts to the sender should add up to, including all earlier ones. */
  readonly total: number;
  /** When the take began, and the id of its node. Together they order all wants. */
  readonly sinceMs: number;
  readonly origin: Uint8Array;
  /** How many more times it may be passed on. */
  readonly hops: number;
  /** It is for a reservation, so it is not passed on to leaves. */
  readonly isReserving: boolean;
}

/** The sender has given all that it will for a `want`. Its ledger has these sums of its own lines, and of all takes. */
export interface Gave {
  readonly type: 'gave';
  readonly request: number;
  readonly written: number;
  readonly taken: number;
}

/** Between members: the sender wants to take over the shares of this holder (src/core/replica/stock/reclaims.ts). */
export interface Reclaim {
  readonly type: 'reclaim';
  readonly request: number;
  readonly holder: string;
}

/** The reply to `reclaim`. Either flag is an objection: the sender reaches the holder, or is reclaiming from it too. */
export interface Consent {
  readonly type: 'consent';
  readonly request: number;
  readonly isReachable: boolean;
  readonly isClaiming: boolean;
}

/** The sending member is about to close, and may hand over its shares. It must be given none that it has not asked for. */
export interface Stopping {
  readonly type: 'stopping';
}

/** A member's reply to `stopping`: it is running, sees no other member missing, and takes the shares. */
export interface Staying {
  readonly type: 'staying';
}

/** Between members: up to when the sender has each member's data, as of its clock advertised with this message. */
export interface HorizonRows {
  readonly type: 'horizon';
  readonly told: Uint8Array;
  /** See src/core/replica/members/horizon-rows.ts. */
  readonly rows: Uint8Array;
}

export interface Beat {
  readonly type: 'beat';
  readonly wallMs: number;
  /**
   * The sequence number of the last message sent before this one. If the receiver's last number differs, a message was
   * lost.
   */
  readonly sent: number;
  /** The ids of the members that the sender considers suspect or down, 16 bytes each. Omitted on the wire if empty. */
  readonly suspects: Uint8Array;
  /** The next heartbeat may take this long. Between members, both hellos must have `restsWithMembers`. */
  readonly restMs?: number;
}

/** One part of a message that is longer than a frame. The last part completes the message. */
export interface Part {
  readonly type: 'part';
  readonly bytes: Uint8Array;
  readonly isLast: boolean;
}

/** A part has arrived, so its bytes no longer count as in flight. */
export interface PartAck {
  readonly type: 'part-ack';
  readonly byteCount: number;
}

/** The sender is closing the link. `code` gives the reason (see docs/internals/PROTOCOL.md). */
export interface Bye {
  readonly type: 'bye';
  readonly code: string;
  readonly reason: string;
}

export type Message =
  | Hello
  | Ask
  | Entries
  | Offer
  | Told
  | Records
  | Upload
  | Begin
  | Alive
  | Complete
  | Ack
  | Arrived
  | Named
  | Check
  | Heard
  | AskStable
  | Stable
  | RefusalAhead
  | Postponed
  | Declined
  | Keeping
  | Held
  | GivenUp
  | RightsNotes
  | Unsettled
  | Recovery
  | Returned
  | Buckets
  | RepairRecords
  | Fetch
  | Fetched
  | Holds
  | AliveRange
  | Trace
  | Presence
  | WriterId
  | WriterIdLeft
  | Linked
  | Want
  | Gave
  | Reclaim
  | Consent
  | Stopping
  | Staying
  | HorizonRows
  | Beat
  | Part
  | PartAck
  | Bye;
