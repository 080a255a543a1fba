/**
 * The replica as its surroundings see it: events and time go in, effects come out.
 *
 * The replica (replica.ts) is synchronous and pure: it owns no timer, socket, file or random source. Two surroundings run
 * it: src/node/node.ts, with a real disk and real sockets, and src/testing, with simulated ones. Both do the same dance:
 *
 *     call write / receive / tick / …
 *       → takeEffects(), carry them out in order
 *       → when isDirty: batch = seal(now); storage.commit().then(() => durable(batch, now)), and takeEffects() again
 *
 * What must hold, and what the replica relies on:
 * - Effects are carried out in order. Messages of one link arrive in the order they were sent, or not at all, and nothing
 *   arrives after a gap: a link that lost a message is closed. (The replica checks; a repeated or missing message ends the link.)
 * - `durable(n)` says that batch n and all before it are on disk. Nothing is told to any peer before it is durable: the
 *   replica holds its messages back until then, so effects may be carried out at once.
 * - After a failed commit the replica is thrown away; a new one is made from the reopened store.
 */
import type {
  Effect,
  LinkId,
  LinkStatus,
  Now,
  Pace,
  PathRange,
  PeerReport,
  PresenceWord,
  RemovalId,
  RequestId,
  Role,
  SyncState,
} from '../protocol/terms.ts';
import type { Dot } from '../../crdts/dot.ts';
import type { Edit } from '../../crdts/engine.ts';
import type { Path } from '../../crdts/path.ts';
import type { OrderedStore } from '../../crdts/store.ts';
import type { Grant, Proven } from '../cluster/grants.ts';
import type { ListedToken, TokenEntry } from '../cluster/tokens.ts';
import type { DetectorOptions } from '../cluster/detector.ts';
import type { MemberEntry } from '../cluster/membership.ts';
import type { Prefixes } from '../cluster/prefixes.ts';
import type { IdentityOptions } from '../cluster/identity.ts';
import type { JournalBounds } from '../inspect/journal.ts';
import type { Subject } from '../inspect/subject.ts';
import type { Level } from '../quorum/levels.ts';
import type { Clock } from '../../crdts/clock.ts';
import type { Expected } from './meeting.ts';
import type { MemberParts } from './member-parts.ts';
import type { ClockTrouble } from './wall-clock.ts';

export interface ReplicaOptions extends IdentityOptions {
  /** `refuseDamaged`: throws where what is missing may be there, and cannot be read (src/storage/contract.ts). */
  readonly store: OrderedStore & { readonly refuseDamaged?: () => void };
  /** A collision-resistant hash of at least 16 bytes, such as the first half of SHA-256; for the fingerprint. What it gives is read before the next call. */
  readonly hash: (bytes: Uint8Array) => Uint8Array;
  /** null: it is never a member, and loads nothing that only members need. */
  readonly memberParts: MemberParts | null;
  /** Luck for jitter: 0 <= x < 1. */
  readonly random: () => number;
  readonly now: Now;
  /** Leaves only: the claims of its token, so that it writes nothing that members would not take (`NotPermitted`). */
  readonly grant?: Grant | undefined;
  /** Pace; the defaults are for a LAN. The simulator turns them. */
  readonly pace?: Partial<Pace> | undefined;
  /** Keep the values that are replaced, so many of them at most; absent: none are. */
  readonly journal?: JournalBounds | undefined;
  /** The store ends with this process. */
  readonly isEphemeral?: boolean | undefined;
  /** Records that the removal of a large container takes at a time, before others get their turn. Default 128: some 10 ms. */
  readonly removalRecords?: number | undefined;
  /** When a member is suspected and when it is down, and how often heartbeats are sent; checked. Default: that of a LAN. */
  readonly detector?: DetectorOptions | undefined;
}

/** One line of the table of members. */
export interface MemberReport extends MemberEntry {
  readonly isSelf: boolean;
  /** It counts for N, and for when a delete may be forgotten. */
  readonly isCurrent: boolean;
  /** What this node sees of it; null of itself, and of a node that left or was removed. */
  readonly peer: PeerReport | null;
}

export interface ReplicaStatus {
  readonly cluster: string | null;
  readonly node: string;
  readonly name: string;
  readonly role: Role;
  /** 16 hexadecimal digits; null before the first write of this run. */
  readonly actor: string | null;
  /** 32 hexadecimal digits: the sum over all live dots. Equal clocks without residue must mean equal fingerprints. */
  readonly fingerprint: string;
  /** 16 hexadecimal digits: a hash of the clock. */
  readonly clock: string;
  readonly actors: number;
  readonly hasResidue: boolean;
  /** A peer has had events of this node that are not here: the disk was lost, or restored from a backup. */
  readonly wentBack: boolean;
  /** What is wrong with a wall clock, or was within the last day; null: nothing is known. */
  readonly clockTrouble: ClockTrouble | null;
  /** All nodes that were ever members, this one included, by id. */
  readonly members: readonly MemberReport[];
  /** It was away and has not caught up with a current member yet: it takes, and gives nothing. */
  readonly isReturning: boolean;
  /** An operator removed it: it syncs with nobody until it rejoins under a new id. */
  readonly isRemoved: boolean;
  /** Ids of the members for whose sake deletes are still remembered, as of the last look. */
  readonly blockedBy: readonly string[];
  readonly sync: SyncState;
  readonly links: readonly LinkStatus[];
  /** What happened how often since the start: frames refused, guard alarms, timestamps too far ahead, … (names in docs/internals/PROTOCOL.md). */
  readonly counts: Readonly<Record<string, number>>;
}

/** Numbers for those who watch many nodes, beside what `ReplicaStatus` says. Nothing of it depends on how much is stored. */
export interface ReplicaMeasures {
  /** Events in the clock; and of this run, those made here, and those of others that came to be known. */
  readonly events: number;
  readonly eventsWritten: number;
  readonly eventsReceived: number;
  /** Deletes still remembered, and those of them that wait for a member, as of the last look at all of them. */
  readonly ghosts: number;
  readonly ghostsBlocked: number;
  /** Events that some records cover and the clock does not. */
  readonly residueEvents: number;
  /** Waits for other members under way. */
  readonly requests: number;
}

export interface ReplicaCore {
  readonly node: string;
  /** 32 hexadecimal digits; null before it belongs to one. */
  readonly cluster: string | null;
  /** An operator removed this node from its cluster. */
  readonly isRemoved: boolean;
  /** Writes to the store since the last `seal`. */
  readonly isDirty: boolean;
  /**
   * Carries the edits out as events of this replica, all in the current batch; returns their dots. `trace`: 1–64 bytes for
   * the surroundings of the members that get them by push from here.
   */
  write(edits: readonly Edit[], now: Now, trace?: Uint8Array): Dot[];
  /**
   * Removes all that lies under a prefix, in slices while time passes; it is gone at once for who reads by `removals.notes`. The
   * effect `removed` follows, also after a restart. Throws `Overloaded`, and what `write` throws.
   */
  removeUnder(prefix: Path, now: Now): RemovalId;
  /** Leaves only: the key prefixes to hold from now on. What is new comes with the next member; what is not wanted any more goes once a member has it. Throws `TooManyPrefixes`, `NotPermitted`. */
  hold(prefixes: readonly string[], now: Now): void;
  /** The key prefixes that a leaf was asked to hold; null: all keys. */
  readonly interests: Prefixes;
  /** Other keys lie here than those, until a member has them. */
  readonly isLettingGo: boolean;
  /** Closes the current batch: call right before `storage.commit()`. Returns its number, for `durable`. */
  closeBatch(now: Now): number;
  durable(batch: number, now: Now): void;
  /**
   * A connection is open in both directions; the core says hello by itself. `isDialer`: this side opened it. When two nodes
   * dial each other at once, one of the links is closed again on both sides, with code `Duplicate`. `proven`: who is behind
   * it, for certain; a hello that says otherwise ends the link (`NotAsProven`). Without it the hello is believed.
   * `expected`: who had the address that was dialled; an unrelated store that answers there is refused (`ClusterMismatch`).
   */
  connect(link: LinkId, now: Now, isDialer?: boolean, proven?: Proven, expected?: Expected): void;
  /** One message, whole, as it was sent. Never throws, whatever the bytes. */
  receive(link: LinkId, bytes: Uint8Array, now: Now): void;
  /** Bytes of a message that is not whole yet have arrived: a sign of life. */
  receiving(link: LinkId, now: Now): void;
  /** The connection is gone; unknown and already closed ones are fine. */
  disconnect(link: LinkId, now: Now): void;
  /** Suspect or down: to be dialled beside its link. */
  isSuspect(node: string): boolean;
  /** All addresses of a member were dialled once more, and none led to it. One of the grounds for holding it for down. */
  dialFailed(node: string, now: Now): void;
  /** Lets time pass. Call at `nextTickMs` at the latest; earlier and more often is fine. */
  tick(now: Now): void;
  /** The monotonic time at which `tick` has something to do. */
  nextTickMs(): number;
  takeEffects(): Effect[];
  /** Paths changed in the batch that the last `seal` closed, some more than once. Asked right after `seal`; for change feeds. null: too many. */
  takeChanged(): Path[] | null;
  status(now: Now): ReplicaStatus;
  measures(): ReplicaMeasures;
  /**
   * Waits until so many members have these dots (a clock: of this replica), durable; this one counts when it is a member. While it is not known who counts,
   * it waits for that. The effect `outcome` follows, at `deadlineMs` (monotonic; Infinity: never) at the latest. Throws `Overloaded`.
   */
  awaitCopies(dots: readonly Dot[] | Clock, copies: Level, deadlineMs: number, now: Now): RequestId;
  /** Waits until what so many members have of a range of paths is here; else as `awaitCopies`. */
  read(range: PathRange, copies: Level, deadlineMs: number, now: Now): RequestId;
  /**
   * Waits until this replica has all of a clock, and, unless that is `whole`, all that every member has; else as `awaitCopies`.
   */
  awaitClock(clock: Clock, isWhole: boolean, deadlineMs: number, now: Now): RequestId;
  /** Whatever is said to be on all members is here: it is not new, nor may its disk have been put back to an older copy. */
  readonly isOneOfAll: boolean;
  /** Nobody else is in its cluster, as far as is known, so it may yet join another. */
  readonly isLone: boolean;
  /** What this replica has seen, residue included, but for what every member has as far as is known: for sessions. */
  seenHere(): Clock;
  /** Notes this moment, to ask later whether peers have what was here, and this replica what they had. */
  markSync(): { isReached(): boolean };
  /** Nobody waits for it any more: no outcome follows. */
  cancel(request: RequestId): void;
  /** Tells all who hold the key what somebody here says of himself. Others hear of it by the effect `presence`. */
  share(word: PresenceWord, now: Now): void;
  /** All nodes that were ever members, this one included. */
  members(): readonly MemberEntry[];
  /** Ids of the members that count, as far as they are known. */
  memberIds(): ReadonlySet<string>;
  /** True once these are all that there are: this node has the table of somebody who belongs to the cluster, or stands alone. */
  readonly isCounted: boolean;
  /** Ids of the members that have these dots, durable, as far as they told; this one once they are durable here. */
  holdersOf(dots: readonly Dot[]): string[];
  /** Where this node takes connections, as others may dial it: URLs. Told to the others when it is news. */
  announce(addresses: readonly string[], now: Now): void;
  /** It waits for nobody: it founds the cluster, or an operator says that it is what is left of it. */
  standAlone(now: Now): void;
  /** Begins to leave the cluster; the effect `left` follows once others have everything and know of it. */
  leave(now: Now): void;
  /** Gives up leaving. */
  stay(now: Now): void;
  /** Removes a node from the cluster for good. Throws `MemberUnknown`, `RemoveSelf`, `MemberAlive`. */
  remove(node: string, isForced: boolean, now: Now): void;
  /** True when the token of this id was revoked, as far as is known here. */
  isRevoked(token: string): boolean;
  /** Revokes a token, and ends the links of leaves that came with it. Throws `InvalidToken`. */
  revoke(token: string, now: Now): void;
  /** Puts a token that was made on the list. Throws `InvalidToken`, `TooManyTokens`. */
  noteToken(token: TokenEntry, now: Now): void;
  /** Tokens that were made, the oldest first. */
  tokens(): ListedToken[];
  /** Takes a new id after this node was removed. Throws `NotRemoved`. */
  rejoin(now: Now): void;
  /**
   * Heals what `verify` finds: lets go of records that are damaged, makes indexes and fingerprint anew from the others, and has
   * members send again whatever else there is. Throws `RepairNeedsPeer` when no member is connected; then nothing is done.
   */
  repair(now: Now): void;
  /** Some value here is not what was written, as far as is known, and no peer has said yet what it was. */
  readonly isDoubtful: boolean;
  /** For the questions of src/inspect, as of now. */
  subject(now: Now): Subject;
  /** Forgets what a journal of an earlier run has kept. */
  clearJournal(): void;
  /** A leaf's user has turned away, and its process may end at any time, or he is back. Nothing depends on it but how many actors there come to be. */
  setAway(isAway: boolean, now: Now): void;
  /** Says goodbye on every link; what follows is `seal`, and the end. */
  close(now: Now): void;
}
