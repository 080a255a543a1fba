/**
 * A link: one replica's state for one connection. Both sides open with a `hello` message and then compare clocks:
 *
 *     hello ──peer's hello──▶ comparing ──peer's clock is known──▶ ready ──▶ closed
 *
 * The link holds what is known about the peer, and what the peer was told. Its messages wait in send-queue.ts, and
 * heartbeat-state.ts has its heartbeat schedule. Each group of fields below names the files that may write to it.
 */
import type { DeviceNamed, Effect, LinkId, Now, Role } from '../protocol/terms.ts';
import { Clock } from '../../../crdts/causality/clock.ts';
import type { Actor } from '../../../crdts/causality/dot.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { LeafRights, Proven } from '../cluster/grants.ts';
import { writeIds } from '../protocol/ids.ts';
import { type Message, SUSPECTS_MAX } from '../protocol/messages.ts';
import { HeartbeatState } from './heartbeat-state.ts';
import { PeerClock } from './clocks/peer-clock.ts';
import type { RewriteBudget } from './validation/rewrite-budget.ts';
import { type Backlog, type QueuedInfo, SendQueue } from './flow/send-queue.ts';
import { decodeClock, encodeClock } from './clocks/wire-clock.ts';

/**
 * Each byte received extends the time for comparing clocks by this much: 8 kbit/s is enough for a clock of any size.
 */
const COMPARING_MS_PER_BYTE = 1;
/**
 * Clock intervals per acknowledgement, at most 25 bytes each. An acknowledgement is never split into parts, so a larger
 * clock goes in a separate message before it.
 */
const ACK_INTERVALS_MAX = 2_000;

/** What the peer reported in its hello. */
export interface PeerInfo extends DeviceNamed {
  readonly node: string;
  readonly name: string;
  readonly role: Role;
  readonly nonce: string;
  /** The path prefixes that the peer holds, or null if it holds everything. */
  readonly interests: readonly string[] | null;
  /** See `Hello.readsUploads` and `Hello.judges`. */
  readonly readsUploads: boolean;
  readonly appliesRules: boolean;
  /** See `Hello.readsMarks`. */
  readonly readsMarks: boolean;
  /** See `Hello.returns`. */
  readonly returns: boolean;
  /** See `Hello.keepsLost`. */
  readonly keepsLost: boolean;
}

/** Whether a peer gets a writer's events only from here, and until when that is assumed. */
interface Route {
  readonly isNeeded: boolean;
  readonly untilMs: number;
}

/** What a parked link needs from the code that has parked it (src/core/replica/links/parking.ts). */
export interface ParkingHooks {
  /** Brings the link's clocks up to date, and ends its parking. */
  wake(link: Link): void;
  /** Whether the link's clocks are up to date although it is parked. */
  isCurrent(link: Link): boolean;
  /** The link has a message to send. */
  queued(link: Link): void;
}

export type LinkState = 'hello' | 'comparing' | 'ready' | 'closed';

/** What all links of a replica share. */
export interface LinkParts {
  /** The local clock. */
  readonly clock: Clock;
  /** The role of this side. */
  readonly role: Role;
  readonly effects: Effect[];
  /** The backlog of all links. */
  readonly backlog: Backlog;
  readonly heartbeatMs: number;
  /** Selects the paths whose records this side may send. */
  readonly maySend: (path: Path) => boolean;
}

/** The limits for a leaf's clocks (leaf-clocks.ts). Each function throws `ClockTooLarge`. */
export interface ClockLimits {
  read(link: Link, bytes: Uint8Array): Clock;
  /** Decodes the whole clock, which the leaf sends when the link opens. */
  readWhole(link: Link, bytes: Uint8Array): Clock;
  /** Call after the leaf advertises dots. It must not be too far ahead of this member. */
  checkAhead(link: Link): void;
  /** Call after the leaf sends its whole clock. All leaves together must not have too many gaps. */
  checkGaps(link: Link, links: Iterable<Link>): void;
}

export class Link {
  readonly id: LinkId;
  readonly openedMs: number;
  /** The credentials that the peer proved before its hello. Null if none were required. */
  readonly proven: Proven | null;
  readonly queue: SendQueue;
  readonly heartbeat: HeartbeatState;
  readonly peer: PeerClock;
  /** Dots in the local clock that were neither advertised to this peer nor received from it. */
  readonly unadvertised = new Clock();
  readonly unadvertisedWatermarks = new Clock();

  // Who the peer is: set from its hello, and again when it takes an actor or a writer id.
  info: PeerInfo | null = null;
  /** The peer's actor in its current run. Null before its first write. */
  actor: Actor | null = null;
  /** The peer's permissions, if it is a leaf. */
  rights: LeafRights | null = null;
  /** Set with `rights`. */
  clockLimits: ClockLimits | undefined;

  // src/core/replica/links/comparing.ts
  state: LinkState = 'hello';
  /**
   * The peer has sent its request to compare clocks. It has a base for this side's clock updates, so it may be sent
   * data.
   */
  isAsked = false;
  /** See `Ask.release`. */
  release: string | null = null;
  /** GC watermarks that a leaf sent before its actors were known. leaf-trust.ts takes them. */
  earlyWatermarks: Clock | null = null;

  // receiver.ts, with its leaf-trust.ts and its gate
  /**
   * For a leaf: other writers' events that it has seen but its last round did not deliver. Members must supply them.
   */
  notToCome: Clock | null = null;
  /** For a leaf: `awaitsAuthors` of its latest `begin` or `upload`. */
  awaitsAuthors = false;
  /** The number of the peer's last message that was refused in whole or in part. */
  refused = 0;
  /** For a leaf that has sent records: the work that it may still cause with large ones. */
  rewrites: RewriteBudget | null = null;
  /** Bytes of records received from the peer. */
  taken = 0;

  // src/core/replica/dispatch.ts
  /** On a leaf: the dots that this member has announced with `refusal`. */
  refusalDots: Clock | null = null;
  /** On a leaf: this member's latest `postponed`. */
  postponed: { readonly dots: Clock; readonly members: ReadonlySet<string> } | null = null;

  // sender.ts
  /** On a leaf: the events of others that this member has declined (author-wait.ts). */
  declined: Clock | null = null;
  /** On a leaf: the events of others that this member cannot validate until another member answers. */
  deferred: Clock | null = null;

  // src/core/replica/recovery
  /** The recovery window that admits the leaf of this link. */
  window: { readonly id: string } | null = null;
  /** On a leaf: this link carries the return of its confirmed state, and no other data. */
  isReturning = false;
  /** On a leaf: the id of the window that the operator has declined. */
  declinedWindow: string | null = null;
  /** The dots of the leaf's latest `keeping`. Null while it keeps nothing. */
  keeps: Clock | null = null;
  /** Whether they are all in hidden records. No refusal can erase those, so none is held back. */
  keepsOnlyHidden = false;
  /** See `Keeping.alsoHeld`. */
  alsoHeld: Clock | null = null;
  /** The leaf's events that the member has held back on this link (rules/compensation/declines.ts and sender.ts add them). */
  readonly held = new Clock();

  // src/core/spaces
  /** The link joins two members' copies of a space. */
  isChannel = false;
  /** The peer is sent no records. It is a guest copy that only hands its own over. */
  isMuted = false;

  // src/core/replica/links/parking.ts
  /** Set while the link is parked. `peer` and `unadvertised` then omit the dots that are unrelated to the leaf. */
  parking: ParkingHooks | null = null;
  /** For a leaf: a record that it holds may have changed since the local clock was last advertised. */
  mayHaveChanges = true;
  /** For a leaf: dots that were learned while the link was parked, and that changed none of its records. */
  unrelated: Clock | null = null;

  // src/core/replica/links/quiet-links.ts
  /** False for a member that is not a neighbour of this one. */
  isWatched = true;
  /** Null unless the link is quiet. Then it has the dots that this side must deliver, if the peer lacks them. */
  owed: Clock | null = null;

  // src/core/replica/links/link-timers.ts
  /** Before this time, a quiet link has no work, and the loops after each event skip it. `rouse` ends that. */
  idleUntilMs = 0;

  // reassembly.ts
  /** When a part of a large message last arrived. */
  lastPartMs = Number.NEGATIVE_INFINITY;

  // forwarding.ts
  /** The peer's routes by writer node. Null until it has been in sync, and empty in a full mesh. */
  routes: Map<string | null, Route> | null = null;

  // src/core/replica/checks/contents.ts, or src/core/spaces for a channel
  /** When the next consistency check is due. */
  checkMs: number;

  // This file
  lastReceivedMs: number;
  advertisedMs: number;
  bytesReceived = 0;
  skewMs: number | null = null;
  /** The peer's last reported wall clock minus the local monotonic clock. */
  wallAheadMs = Number.NaN;
  #receivedCount = 0;
  readonly #parts: LinkParts;

  constructor(parts: LinkParts, id: LinkId, proven: Proven | null, nowMs: number) {
    this.#parts = parts;
    this.id = id;
    this.proven = proven;
    this.queue = new SendQueue(id, parts.effects, parts.backlog, nowMs);
    // The hello carries the wall clock, so it counts as the first heartbeat.
    this.heartbeat = new HeartbeatState(nowMs + parts.heartbeatMs);
    this.peer = new PeerClock(parts.clock);
    this.openedMs = this.lastReceivedMs = this.checkMs = this.advertisedMs = nowMs;
  }

  /** Records a sign of life. `byteCount` is the size of a whole message, or 0 for a part of one. */
  recordActivity(byteCount: number, nowMs: number): void {
    this.lastReceivedMs = nowMs;
    this.bytesReceived += byteCount;
    this.rouse();
  }

  /** Call when the link may have work. */
  rouse(): void {
    this.idleUntilMs = 0;
  }

  /** Whether the peer reports the dots that it gets from others only now and then. */
  get isQuiet(): boolean {
    return this.owed !== null;
  }

  /** Between members: whether at least one side has chosen the other as a neighbour, or waits for it. */
  get isEitherWatching(): boolean {
    return this.isWatched || this.heartbeat.peerRestMs === 0;
  }

  /** The dots that the peer lacks. On a quiet link, it leaves out those that the peer is expected to get from others. */
  get lacking(): Clock {
    return this.owed === null ? this.peer.behind : this.peer.behind.intersect(this.owed);
  }

  /** Makes sure that this side soon knows the peer to have these dots, if they are here. Only a quiet link needs that. */
  expect(dots: Clock = this.peer.behind): void {
    if (this.owed === null) return;
    const unreported = dots.intersect(this.peer.behind);
    if (this.owed.contains(unreported)) return;
    this.owed.addAll(unreported);
    this.ping();
  }

  /** Has a heartbeat sent with the next tick. See `HeartbeatState.hurry`. */
  ping(wantsAnswer = true): void {
    this.heartbeat.hurry(wantsAnswer);
    this.rouse();
  }

  /** The dots that this side lacks and expects this peer to deliver. */
  get toCome(): Clock {
    return this.notToCome === null ? this.peer.ahead : this.peer.ahead.minus(this.notToCome);
  }

  /** Whether the link is parked, and its leaf has every record that it holds. */
  get isSettled(): boolean {
    return this.parking !== null && !this.mayHaveChanges;
  }

  /** The part of `dots` that may have changed a record that the peer holds. */
  related(dots: Clock): Clock {
    return this.unrelated === null ? dots : dots.minus(this.unrelated);
  }

  /** Records the wall clock that the peer reported. */
  recordPeerTime(wallMs: number, now: Now): void {
    const skewMs = wallMs - now.wallMs;
    // A heartbeat that has waited behind records makes the peer's clock look late.
    this.skewMs = this.toCome.isEmpty ? skewMs : Math.max(skewMs, this.skewMs ?? skewMs);
    this.wallAheadMs = wallMs - now.monoMs;
  }

  /** True when both sides know each other's clocks. */
  get isReady(): boolean {
    return this.state === 'ready' && this.isAsked;
  }

  /**
   * The deadline for becoming ready. After the hello it grows with the bytes received, because a large clock takes long
   * on a slow connection.
   */
  readyByMs(silenceMs: number): number {
    return this.openedMs + silenceMs + (this.state === 'hello' ? 0 : COMPARING_MS_PER_BYTE * this.bytesReceived);
  }

  /** Whether a record at this path may be sent to the peer. */
  wants(path: string): boolean {
    return this.#parts.maySend(path) && this.isHeldThere(path) && (this.rights?.mayRead(path) ?? true);
  }

  /** Whether the path lies under the prefixes that the peer holds. */
  isHeldThere(path: string): boolean {
    const interests = this.info?.interests ?? null;
    return interests === null || interests.some((prefix) => path.startsWith(prefix));
  }

  /** Queues a message to be sent once `batch` is durable. `isData` means that the peer will acknowledge it. */
  send(message: Message, batch: number, isData = false): QueuedInfo {
    const queued = this.queue.add(message, batch, isData);
    this.parking?.queued(this);
    this.rouse();
    return queued;
  }

  /** Sends a message immediately, bypassing the queue. Use it only for messages that say nothing about data. */
  sendNow(message: Message): void {
    this.queue.sendNow(message);
  }

  /** Checks the sequence number. Returns false if a message was lost or repeated, which makes the link unusable. */
  isNext(number: number): boolean {
    if (number === 0) return true;
    this.#receivedCount++;
    return number === this.#receivedCount;
  }

  /**
   * Acknowledges all messages up to `upTo` once `batch` is durable. `refused` means that message `upTo` was refused in
   * whole or in part.
   */
  acknowledge(upTo: number, refused: boolean, batch: number): void {
    // A parked leaf that heard of unrelated dots would need a round to complete them.
    const advertised = this.parking === null ? this.unadvertised : new Clock();
    if (advertised.intervalCount + this.queue.ackIntervalCount > ACK_INTERVALS_MAX) this.advertise(batch);
    if (this.queue.addAck(upTo, refused, this.taken, advertised, batch)) this.parking?.queued(this);
    advertised.clear();
    if (this.parking === null) this.mayHaveChanges = false;
  }

  /** Bytes of records received from the peer that are not yet durable here. */
  get unacknowledged(): number {
    return this.taken - this.queue.acknowledgedBytes;
  }

  /** Whether the memory limits allow queueing more for the peer. The send window is checked separately. */
  get hasRoom(): boolean {
    return this.queue.hasRoom(this.rights !== null);
  }

  /** Sends the queued messages that are ready. All batches up to `durable` are on disk. */
  pump(durable: number, nowMs: number): void {
    // Pace only after the peer's hello. Otherwise the peer would acknowledge a part of this side's hello before sending
    // its own.
    if (this.info !== null && (this.#parts.role === 'leaf' || this.info.role === 'leaf')) this.queue.pace();
    this.queue.pump(durable, nowMs);
  }

  close(): void {
    this.queue.close();
    this.state = 'closed';
  }

  /** Sends a heartbeat. It bypasses the queue and carries the number of the last message sent. */
  beat(wallMs: number, suspected: readonly string[], restMs: number): void {
    const suspects = writeIds(suspected, SUSPECTS_MAX);
    const sent = this.queue.sentNumber;
    const beat = { type: 'beat', wallMs: Math.max(0, Math.floor(wallMs)), sent, suspects } as const;
    this.sendNow(restMs === 0 ? beat : { ...beat, restMs });
  }

  /** Returns false if the number in the peer's heartbeat differs from the number of messages received. */
  hasReceivedAll(sent: number): boolean {
    return sent === this.#receivedCount;
  }

  /** Advertises the unadvertised dots to the peer, if there are any. */
  advertise(batch: number, nowMs = this.advertisedMs): void {
    this.parking?.wake(this);
    if (!this.unadvertised.isEmpty) this.send({ type: 'told', told: this.takeUnadvertised(nowMs) }, batch);
  }

  /** Returns the unadvertised dots, encoded, and marks them as advertised. */
  takeUnadvertised(nowMs: number): Uint8Array {
    this.parking?.wake(this);
    this.mayHaveChanges = false;
    this.advertisedMs = nowMs;
    return this.#take(this.unadvertised);
  }

  takeUnadvertisedWatermarks(): Uint8Array {
    return this.#take(this.unadvertisedWatermarks);
  }

  #take(clock: Clock): Uint8Array {
    if (clock.isEmpty) return new Uint8Array(0);
    const bytes = encodeClock(clock);
    clock.clear();
    return bytes;
  }
}

/** Calls `Link.expect` on each link. `dots` is called only if one of them is quiet. */
export function expectOnAll(links: Iterable<Link>, dots: () => Clock): void {
  let expected: Clock | undefined;
  for (const link of links) if (link.isQuiet) link.expect((expected ??= dots()));
}

/** Returns those of `dots` that the peer lacks. Some of them may be missing from the local `clock` too. */
export function lackedBy({ peer }: Link, dots: Clock, clock: Clock): Clock {
  const lacked = dots.minus(clock).minus(peer.ahead);
  lacked.addAll(dots.intersect(peer.behind));
  return lacked;
}

/** Decodes a clock from the peer. Throws `ClockTooLarge` if it exceeds the limits for a leaf. */
export const readClock = (link: Link, bytes: Uint8Array): Clock =>
  link.clockLimits?.read(link, bytes) ?? decodeClock(bytes);
