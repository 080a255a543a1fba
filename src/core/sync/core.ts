/**
 * What the components of a replica share: the engine, the node's identity, counters and logging. components.ts creates it
 * and passes it to each component.
 */
import type { Effect, Now, Pace, Role } from '../protocol/terms.ts';
import type { Clock } from '../../../crdts/causality/clock.ts';
import type { Actor, Dot } from '../../../crdts/causality/dot.ts';
import type { Engine } from '../../../crdts/engine/engine.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Entry, StoredRecord, SentRecord } from '../../../crdts/records/record.ts';
import type { DetectorOptions } from '../cluster/detector.ts';
import type { Identity } from '../cluster/identity.ts';
import type { AuthorWait } from './author-wait.ts';
import type { WrittenRecords } from './rounds/compressed-rounds.ts';
import type { Forwarding } from './forwarding.ts';
import type { Holders, SpaceRules } from './holders.ts';
import type { Link } from './link.ts';
import type { PathOrder } from './rounds/path-order.ts';
import type { ClockBases } from './clocks/clock-bases.ts';
import type { ConfirmedState } from './upload/confirmed.ts';
import type { PeerClock } from './clocks/peer-clock.ts';

/** This node's part of a round that several members share. */
export interface Assignment {
  /** Whether this node sends the actor's dots first. */
  readonly isMine: (actor: Actor) => boolean;
  /** How long to wait without progress before sending the dots of others. */
  readonly stallMs: number;
}

/** A part of `Outbox`. */
export interface Sending {
  willHave(entry: Entry): boolean;
  recordOf(path: Path, row: StoredRecord): SentRecord;
}

export interface Core {
  readonly bases: ClockBases;
  readonly engine: Engine;
  readonly identity: Identity;
  readonly holders: Holders;
  /** Undefined in the default space. */
  readonly space: SpaceRules | undefined;
  readonly forwarding: Forwarding;
  readonly role: Role;
  readonly pace: Pace;
  readonly detector: DetectorOptions;
  readonly random: () => number;
  /** All open links, in any state. A member may have thousands, so do not loop over them per event. */
  readonly links: ReadonlyMap<number, Link>;
  /** The open links to members, from their hello on. */
  readonly memberLinks: ReadonlySet<Link>;
  /** The open links to one node, oldest first. A link is listed once its hello has been handled. */
  linksTo(node: string): readonly Link[];
  /** Whether a connected leaf writes under this actor. */
  isOfLinkedLeaf(actor: Actor): boolean;
  /** The number of the batch whose commit makes the store's current contents durable. */
  batch(): number;
  /** The last known clock of another member. Returns undefined if it has not connected in this run. */
  clockOf(node: string): PeerClock | undefined;
  /** Whether this node was away and must catch up before it sends anything. */
  isSilent(): boolean;
  /** Whether a change feed has yet to deliver this tombstone. */
  isUnread(tombstone: Dot): boolean | undefined;
  /** Returns false if this is a leaf and the path is outside its prefixes. */
  isHeldHere(path: string): boolean;
  /** Reads the records under a leaf's prefixes in path order. Returns null if this node is a leaf. */
  inPathOrder(prefixes: readonly Path[]): PathOrder | null;
  /** Divides a large round among the members (shared-delivery.ts). Returns null if it is not divided. */
  assign(link: Link, dotCount: number): Assignment | null;
  /**
   * Encodes `seen` minus `held` compactly (removed-dots.ts). Returns null if that does not fit one message or this node is a
   * leaf.
   */
  packGone(seen: Clock, held: Clock): Uint8Array | null;
  /** Encodes the bases whose markers a round with this target delivers (clock-bases.ts). A leaf sends none. */
  packBases(link: Link, target: Clock): Uint8Array | undefined;
  /** Returns undefined on a member. */
  authorWait(): AuthorWait | undefined;
  /** Returns undefined on a member, and on a leaf without a history. */
  confirmed(): ConfirmedState | undefined;
  /** See `Horizon.isStable`. Returns false on a leaf. */
  readonly isStable: (dot: Dot) => boolean;
  /** Adds the records that say who wrote these, if both sides are members and the peer lacks them. */
  withAuthors(records: readonly SentRecord[], link: Link, outbox: Sending): readonly SentRecord[];
  /** Returns undefined if the records should be sent as they are (compressed-rounds.ts), as a leaf's always are. */
  compress(written: WrittenRecords, link: Link): Uint8Array | undefined;
  /** Increments an event counter of `status().counts`. Add a new name to "Event counts" in docs/internals/PROTOCOL.md. */
  count(name: string): void;
  log(level: (Effect & { type: 'log' })['level'], message: string, fields?: Readonly<Record<string, unknown>>): void;
}

/** Returns `ms`, randomly increased or decreased by a fraction of up to `spread`. */
export const jittered = (ms: number, spread: number, random: () => number): number =>
  ms * (1 - spread + 2 * spread * random());

export type { Now };
