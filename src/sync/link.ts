/**
 * A link: one replica's state for one connection, and its send queue. Both sides open with a `hello` message and then
 * compare clocks:
 *
 *     hello ──peer's hello──▶ comparing ──peer's clock is known──▶ ready ──▶ closed
 *
 * The queue gives two guarantees:
 *
 * - Durability: a message is not sent until everything that was in the store when it was queued is durable. Each
 *   message records the number of the commit batch that it waits for.
 * - Order: no message overtakes an earlier one, because its meaning depends on the earlier ones. For example, the peer
 *   joins a record using the sender's clock as the earlier messages have reported it.
 *
 * A message longer than a *frame* (the most that is sent in one piece) is split into *parts* when it is sent. On a link
 * with a leaf, pacer.ts sets the frame size.
 *
 * Heartbeats and acknowledgements of parts say nothing about data, so they bypass the queue.
 */
import type { Effect, LinkId, Now, PresenceWord, Role } from '../protocol/terms.ts';
import { Reader, Writer } from '../../crdts/bytes.ts';
import { Clock } from '../../crdts/clock.ts';
import type { Actor } from '../../crdts/dot.ts';
import { HearsayError } from '../../crdts/error.ts';
import { endOfPrefix, keyRange, type Path } from '../../crdts/path.ts';
import type { LeafRights, Proven } from '../cluster/grants.ts';
import { encodeMessage } from '../protocol/codec.ts';
import { writeIds } from '../protocol/ids.ts';
import { FRAME_BYTES_MAX, type Message, SUSPECTS_MAX, WINDOW_BYTES_MAX } from '../protocol/messages.ts';
import type { ClusterWord } from '../cluster/identity.ts';
import { Pacer } from './pacer.ts';
import { PeerClock } from './peer-clock.ts';

/**
 * Size of a clock in a message. Each gap costs two bytes on the wire and some hundred to decode. During its first sync,
 * a member has a gap for every overwritten event. This allows four million gaps.
 */
export const CLOCK_BYTES_MAX = 8 * 1024 * 1024;

/** Space reserved in a frame for the header of a part. */
const PART_HEAD_BYTES = 64;
/**
 * Authors whose latest presence update may wait for a slow connection. Other updates are dropped; authors repeat them.
 */
const HELD_PRESENCE_MAX = 256;
/**
 * Each byte received extends the time for comparing clocks by this much: 8 kbit/s is enough for a clock of any size.
 */
const COMPARING_MS_PER_BYTE = 1;
/**
 * Clock intervals per acknowledgement, at most 25 bytes each. An acknowledgement is never split into parts, so a larger
 * clock goes in a separate message before it.
 */
const ACK_INTERVALS_MAX = 2_000;

/**
 * Limit on each field of `Backlog`, summed over all links. Above it, nothing more is queued for leaves: there may be
 * thousands, they are untrusted, and what they do not read stays in this member's memory. With a lower limit, large
 * values would reach many leaves one after another.
 */
export const BACKLOG_BYTES_MAX = 64 * 1024 * 1024;
/** Memory overhead of a queued message or an open request. */
const WAITING_BYTES = 200;
/**
 * Bytes queued for one peer, excluding messages larger than a frame. The window already bounds data, so this bounds the
 * other messages that wait behind a large record. Without it, a leaf's requests could grow the queue indefinitely.
 */
const QUEUE_BYTES_MAX = { leaf: 1024 * 1024, member: 16 * 1024 * 1024 } as const;
/** A leaf that acknowledges no outstanding part for this long is disconnected to free the memory. */
const STANDSTILL_MS = 3 * 60_000;

/** Memory in bytes held for one link, or for all links. */
export interface Backlog {
  /** Messages waiting to be sent. */
  queued: number;
  /** Requests waiting for an answer. */
  asked: number;
}

interface Queued {
  /** Null for an acknowledgement (`ack`), which is encoded only when it is sent. */
  readonly bytes: Uint8Array | null;
  readonly ack: Acknowledgement | null;
  /** Waits until this batch is durable. */
  readonly batch: number;
  readonly number: number;
  /** The peer will acknowledge it. */
  readonly isData: boolean;
}

/** Consecutive acknowledgements that wait for the same batch are merged. */
interface Acknowledgement {
  readonly number: number;
  /** The value of `Link.taken` when it was queued. */
  taken: number;
  readonly shard: number;
  upTo: number;
  readonly told: Clock;
  readonly refused: boolean;
}

/** A message that was queued: its number on this link, and its size on the wire. */
export interface Said {
  readonly number: number;
  readonly bytes: number;
}

/** What the peer reported in its hello. */
export interface PeerInfo {
  readonly node: string;
  readonly name: string;
  readonly role: Role;
  readonly nonce: string;
  /** The path prefixes that the peer holds, or null if it holds everything. */
  readonly interests: readonly string[] | null;
  /** See `Hello.readsGone`. */
  readonly readsGone: boolean;
  readonly readsSketches: boolean;
  /** See `Hello.readsPartial`. */
  readonly readsPartial: boolean;
}

/** Whether a peer gets a writer's events only from here, and until when that is assumed. */
interface Route {
  readonly isNeeded: boolean;
  readonly untilMs: number;
}

/** What a parked link needs from the code that has parked it (src/replica/parking.ts). */
export interface ParkingHooks {
  /** Brings the link's clocks up to date, and ends its parking. */
  wake(link: Link): void;
  /** Whether the link's clocks are up to date although it is parked. */
  isCurrent(link: Link): boolean;
  /** The link has a message to send. */
  queued(link: Link): void;
}

export type LinkState = 'hello' | 'comparing' | 'ready' | 'closed';

export class Link {
  readonly id: LinkId;
  state: LinkState = 'hello';
  info: PeerInfo | null = null;
  /** The peer's actor in its current run. Null before its first write. */
  actor: Actor | null = null;
  readonly peer: PeerClock;
  /** What this side's hello said about its cluster. */
  introduction: ClusterWord = { cluster: null, isLone: false };
  /**
   * The peer has sent its request to compare clocks. It has a base for this side's clock updates, so it may be sent
   * data.
   */
  isAsked = false;
  /** Dots in the local clock that were neither advertised to this peer nor received from it. */
  readonly unadvertised = new Clock();
  readonly unadvertisedWatermarks = new Clock();
  /** The list of reachable members last advertised to this peer (forwarding.ts). */
  advertisedLinked = '';
  /** The peer's routes by writer node (forwarding.ts). Null until it has been in sync, and empty in a full mesh. */
  routes: Map<string | null, Route> | null = null;

  /** The credentials that the peer proved before its hello. Null if none were required. */
  readonly proven: Proven | null;
  /** The peer's permissions, if it is a leaf. */
  rights: LeafRights | null = null;
  /** GC watermarks that a leaf sent before its actors were known. */
  earlyWatermarks: Clock | null = null;
  /**
   * For a leaf: other writers' events that it has seen but its last round did not deliver. Members must supply them.
   */
  notToCome: Clock | null = null;
  /** The number of the peer's last message that was refused in whole or in part. */
  refused = 0;
  /** Bytes of records received from the peer. `#acknowledged` counts those that were acknowledged. */
  taken = 0;
  #acknowledged = 0;
  /** The components that track the peer were notified of this link. */
  isMet = false;
  /** The link joins two members' copies of a space (src/spaces/space-upkeep.ts). */
  isChannel = false;
  /** The peer is sent no records. It is a guest copy that only hands its own over. */
  isMuted = false;

  /** Set while the link is parked. `peer` and `unadvertised` then omit the dots that are unrelated to the leaf. */
  parking: ParkingHooks | null = null;
  /** For a leaf: a record that it holds may have changed since the local clock was last advertised. */
  isOwed = true;
  /** For a leaf: dots that were learned while the link was parked, and that changed none of its records. */
  unrelated: Clock | null = null;

  /** Both sides may send fewer heartbeats while they wait for nothing (src/replica/heartbeats.ts). */
  mayRest = false;
  /** When this side's announced rest ends. Null if its last heartbeat was an ordinary one. */
  restUntilMs: number | null = null;
  /** The rest that the peer's last heartbeat announced. */
  peerRestMs = 0;
  /** When this side sent the first ordinary heartbeat after it last heard the peer. */
  pingedMs = Number.NEGATIVE_INFINITY;
  /** This side does not rest before this time. */
  hurriedUntilMs = Number.NEGATIVE_INFINITY;

  openedMs: number;
  heardMs: number;
  beatMs: number;
  checkMs: number;
  advertisedMs: number;
  skewMs: number | null = null;
  /** The peer's last reported wall clock minus the local monotonic clock. */
  wallAheadMs = Number.NaN;
  bytesSent = 0;
  bytesReceived = 0;

  readonly #queue: Queued[] = [];
  #said = 0;
  #sent = 0;
  #heard = 0;
  /** Sizes of the parts in flight, oldest first, and their sum. */
  readonly #parts: number[] = [];
  #partBytes = 0;
  /** Bytes of the first queued message that were already sent as parts. */
  #cutBytes = 0;
  readonly #role: Role;
  /** Null between members, and before the peer's hello. */
  #pacer: Pacer | null = null;
  readonly #heldPresence = new Map<string, PresenceWord>();
  /** When the peer last acknowledged a part, or had none outstanding. */
  #movedMs: number;
  #arrivedCount = 0;
  #movedCount = 0;
  readonly #backlog: Backlog = { queued: 0, asked: 0 };
  /** Queued bytes, counting only messages of at most `FRAME_BYTES_MAX`. */
  #queueBytes = 0;
  readonly #all: Backlog;
  readonly #effects: Effect[];
  readonly #mayTell: (path: string) => boolean;

  /**
   * `mayTell` selects the paths whose records this side may send. `all` is the backlog of all links, including this
   * one. `role` is the role of this side.
   */
  constructor(
    id: LinkId,
    mine: Clock,
    effects: Effect[],
    nowMs: number,
    proven: Proven | null,
    mayTell: (path: string) => boolean,
    all: Backlog,
    role: Role,
  ) {
    this.#role = role;
    this.id = id;
    this.proven = proven;
    this.#mayTell = mayTell;
    this.#all = all;
    this.#movedMs = nowMs;
    this.peer = new PeerClock(mine);
    this.#effects = effects;
    this.openedMs = nowMs;
    this.heardMs = nowMs;
    this.beatMs = nowMs;
    this.checkMs = nowMs;
    this.advertisedMs = nowMs;
  }

  /** The dots that this side lacks and expects this peer to deliver. */
  get toCome(): Clock {
    return this.notToCome === null ? this.peer.ahead : this.peer.ahead.minus(this.notToCome);
  }

  /** Whether the link is parked, and its leaf has every record that it holds. */
  get isSettled(): boolean {
    return this.parking !== null && !this.isOwed;
  }

  /** The part of `dots` that may have changed a record that the peer holds. */
  related(dots: Clock): Clock {
    return this.unrelated === null ? dots : dots.minus(this.unrelated);
  }

  /** Records the wall clock that the peer reported. */
  heardTime(wallMs: number, now: Now): void {
    this.skewMs = wallMs - now.wallMs;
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

  /** Bytes of data that may be in flight. Parts have a separate window of the same size. */
  get windowBytes(): number {
    return this.#pacer?.windowBytes ?? WINDOW_BYTES_MAX;
  }

  /** Whether `bytes` more may be sent. The last frame may exceed a paced window, which grows only when it is filled. */
  fitsWindow(flightBytes: number, bytes: number): boolean {
    return flightBytes < this.windowBytes && flightBytes + bytes <= WINDOW_BYTES_MAX;
  }

  get frameBytes(): number {
    return this.#pacer?.frameBytes ?? FRAME_BYTES_MAX;
  }

  /** Bytes of records per frame; a single record may exceed this. The rest of the frame is for the clock. */
  get recordsBytes(): number {
    return this.frameBytes - (this.frameBytes >> 4);
  }

  /** Whether a record at this path may be sent to the peer. */
  wants(path: string): boolean {
    return this.#mayTell(path) && this.isHeldThere(path) && (this.rights?.mayRead(path) ?? true);
  }

  /** Whether the path lies under the prefixes that the peer holds. */
  isHeldThere(path: string): boolean {
    const interests = this.info?.interests ?? null;
    return interests === null || interests.some((prefix) => path.startsWith(prefix));
  }

  /**
   * Restricts the range `start` <= path < `end` to what the peer may ask about. Returns one empty range if nothing
   * remains.
   * ⚑ leaf-range: an answer reveals the paths at which its pages end, even of records that are not sent. A leaf
   * therefore gets answers only for keys under its prefixes.
   */
  askable(start: Path, end: Path): { start: Path; end: Path }[] {
    if (this.rights === null) return [{ start, end }];
    const keys = keyRange('');
    const ranges = (this.info?.interests ?? [keys.start]).map((prefix) => ({
      start: [start, keys.start, prefix].reduce(greater),
      end: [end, keys.end, endOfPrefix(prefix)].reduce(lesser),
    }));
    const asked = ranges.filter((range) => range.start < range.end);
    return asked.length > 0 ? asked : [{ start, end: start }];
  }

  /** Queues a message to be sent once `batch` is durable. `isData` means that the peer will acknowledge it. */
  say(message: Message, batch: number, isData = false): Said {
    const number = ++this.#said;
    const bytes = encodeMessage(message, number);
    this.#enqueue({ bytes, ack: null, batch, number, isData });
    return { number, bytes: bytes.length };
  }

  /** Checks the sequence number. Returns false if a message was lost or repeated, which makes the link unusable. */
  isNext(number: number): boolean {
    if (number === 0) return true;
    this.#heard++;
    return number === this.#heard;
  }

  /**
   * Acknowledges all messages up to `upTo` once `batch` is durable. `refused` means that message `upTo` was refused in
   * whole or in part.
   */
  acknowledge(shard: number, upTo: number, refused: boolean, batch: number): void {
    // A parked leaf that heard of unrelated dots would need a round to complete them.
    const told = this.parking === null ? this.unadvertised : new Clock();
    const advertisedCount = told.intervalCount + (this.#queue.at(-1)?.ack?.told.intervalCount ?? 0);
    if (advertisedCount > ACK_INTERVALS_MAX) this.sayUnadvertised(shard, batch);
    const last = this.#queue.at(-1);
    const ack = last?.batch === batch ? last.ack : null;
    if (ack !== null && !ack.refused && !refused) {
      ack.upTo = upTo;
      ack.taken = this.taken;
      ack.told.addAll(told);
    } else {
      const number = ++this.#said;
      const { taken } = this;
      const acknowledgement = { number, taken, shard, upTo, told: told.clone(), refused };
      this.#enqueue({ bytes: null, ack: acknowledgement, batch, number, isData: false });
    }
    told.clear();
    if (this.parking === null) this.isOwed = false;
  }

  /** Bytes of records received from the peer that are not yet durable here. */
  get unacknowledged(): number {
    return this.taken - this.#acknowledged;
  }

  #enqueue(queued: Queued): void {
    this.#queue.push(queued);
    this.#weigh(queued, 1);
    this.parking?.queued(this);
  }

  #weigh({ bytes }: Queued, sign: 1 | -1): void {
    const length = bytes?.length ?? 0;
    const change = sign * (length + WAITING_BYTES);
    this.#change('queued', change);
    if (length <= FRAME_BYTES_MAX) this.#queueBytes += change;
  }

  /** Accounts for a request from the peer that occupies `bytes` until it is answered. */
  asked(bytes: number): void {
    this.#change('asked', bytes + WAITING_BYTES);
  }

  answered(bytes: number): void {
    this.#change('asked', -bytes - WAITING_BYTES);
  }

  #change(what: keyof Backlog, bytes: number): void {
    if (this.state === 'closed') return;
    this.#backlog[what] += bytes;
    this.#all[what] += bytes;
  }

  /** Marks the link as closed and releases its share of the total backlog. */
  close(): void {
    for (const what of ['queued', 'asked'] as const) this.#change(what, -this.#backlog[what]);
    this.state = 'closed';
  }

  /** Whether the memory limits allow queueing more for the peer. The send window is checked separately. */
  get hasRoom(): boolean {
    // Answers to requests accumulate while a large record is being sent.
    if (this.#queueBytes > 2 * WINDOW_BYTES_MAX) return false;
    return this.rights === null || this.#all.queued <= BACKLOG_BYTES_MAX;
  }

  /** Whether the peer may open the full number of requests. */
  get mayAsk(): boolean {
    return this.rights === null || this.#all.asked <= BACKLOG_BYTES_MAX;
  }

  /** Whether the peer is a slow consumer: its send queue is over the limit, or it is a leaf that has stalled. */
  isClogged(nowMs: number): boolean {
    if (this.#queueBytes > QUEUE_BYTES_MAX[this.rights === null ? 'member' : 'leaf']) return true;
    if (this.#parts.length === 0 || this.#arrivedCount !== this.#movedCount) {
      this.#movedCount = this.#arrivedCount;
      this.#movedMs = nowMs;
    }
    return this.rights !== null && nowMs - this.#movedMs >= STANDSTILL_MS;
  }

  /** Sends a message immediately, bypassing the queue. Use it only for messages that say nothing about data. */
  sayNow(message: Message): void {
    if (this.state !== 'closed') this.#send(encodeMessage(message));
  }

  /** Sends presence, bypassing the queue. While the connection is busy, only the latest update per `author` is kept. */
  sayPresence(author: string, word: PresenceWord, nowMs: number): void {
    const held = this.#heldPresence;
    if (held.size < HELD_PRESENCE_MAX || held.has(author)) held.set(author, word);
    this.#pumpPresence(nowMs);
  }

  #pumpPresence(nowMs: number): void {
    const pacer = this.#pacer;
    for (const [author, word] of this.#heldPresence) {
      if (pacer !== null && pacer.presenceLoad >= 1) return;
      this.#heldPresence.delete(author);
      const bytes = encodeMessage({ ...word, type: 'presence' });
      pacer?.sentPresence(bytes.length);
      // Every peer acknowledges parts, so sending this as a single part frees the presence allowance. If another
      // message is being sent in parts, its next part does that instead.
      if (pacer !== null && pacer.presenceLoad >= 0.5 && this.#cutBytes === 0) this.#sendPart(bytes, true, nowMs);
      else this.#send(bytes);
    }
  }

  /** Sends the queued messages that are ready. All batches up to `durable` are on disk. */
  pump(durable: number, nowMs: number): void {
    // Pace only after the peer's hello. Otherwise the peer would acknowledge a part of this side's hello before sending
    // its own.
    if (this.info !== null && (this.#role === 'leaf' || this.info.role === 'leaf')) this.#pacer ??= new Pacer();
    if (this.#heldPresence.size > 0) this.#pumpPresence(nowMs);
    let sent = 0;
    for (const { bytes, ack, batch, number, isData } of this.#queue) {
      if (batch > durable) break;
      if (bytes === null) {
        if (ack !== null) {
          this.#acknowledged = ack.taken;
          this.#send(encodeMessage({ ...ack, type: 'ack', told: encodeClock(ack.told) }, ack.number));
        }
      } else if (this.#cutBytes === 0 && bytes.length <= this.frameBytes) {
        if (isData) this.#pacer?.sent(number, bytes.length, nowMs);
        this.#send(bytes);
      } else if (!this.#sendInParts(bytes, nowMs)) break;
      sent++;
      this.#sent = number;
    }
    if (sent > 0) for (const queued of this.#queue.splice(0, sent)) this.#weigh(queued, -1);
  }

  /** Sends more parts of the first queued message, as the window allows. Returns true once the last part is sent. */
  #sendInParts(bytes: Uint8Array, nowMs: number): boolean {
    while (this.#cutBytes < bytes.length) {
      const part = bytes.subarray(this.#cutBytes, this.#cutBytes + this.frameBytes - PART_HEAD_BYTES);
      if (!this.fitsWindow(this.#partBytes, part.length + PART_HEAD_BYTES)) return false;
      this.#cutBytes += part.length;
      this.#sendPart(part, this.#cutBytes === bytes.length, nowMs);
    }
    this.#cutBytes = 0;
    return true;
  }

  #sendPart(bytes: Uint8Array, isLast: boolean, nowMs: number): void {
    const frame = encodeMessage({ type: 'part', bytes, isLast });
    this.#parts.push(frame.length);
    this.#partBytes += frame.length;
    this.#pacer?.sent(0, frame.length, nowMs);
    this.#send(frame);
  }

  /**
   * Handles the acknowledgement of the oldest part in flight.
   * ⚑ sent-size: this frees the size that was sent, not the size that the peer reports. A few bytes of difference per
   * part would eventually close the window.
   */
  partArrived(): void {
    this.#partBytes -= this.#parts.shift() ?? 0;
    this.#arrivedCount++;
    this.#pacer?.partArrived(this.heardMs);
  }

  /** Records that the peer has received all messages up to `upTo`. */
  arrived(upTo: number): void {
    this.#pacer?.arrived(upTo, this.heardMs);
  }

  /** Sends a heartbeat. It bypasses the queue and carries the number of the last message sent. */
  beat(wallMs: number, suspected: readonly string[], restMs: number): void {
    const suspects = writeIds(suspected, SUSPECTS_MAX);
    const beat = { type: 'beat', wallMs: Math.max(0, Math.floor(wallMs)), sent: this.#sent, suspects } as const;
    this.sayNow(restMs === 0 ? beat : { ...beat, restMs });
  }

  /** Returns false if the number in the peer's heartbeat differs from the number of messages received. */
  hasHeardAll(sent: number): boolean {
    return sent === this.#heard;
  }

  get isQueueEmpty(): boolean {
    return this.#queue.length === 0;
  }

  #send(bytes: Uint8Array): void {
    this.bytesSent += bytes.length;
    this.#effects.push({ type: 'send', link: this.id, bytes });
  }

  /** Advertises the unadvertised dots to the peer, if there are any. */
  sayUnadvertised(shard: number, batch: number, nowMs = this.advertisedMs): void {
    this.parking?.wake(this);
    if (!this.unadvertised.isEmpty) this.say({ type: 'told', shard, told: this.takeUnadvertised(nowMs) }, batch);
  }

  /** Returns the unadvertised dots, encoded, and marks them as advertised. */
  takeUnadvertised(nowMs: number): Uint8Array {
    this.parking?.wake(this);
    this.isOwed = false;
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

const greater = (a: Path, b: Path): Path => (a > b ? a : b);
const lesser = (a: Path, b: Path): Path => (a < b ? a : b);

const writer = new Writer();

/** Encodes a clock for a message. An empty clock takes zero bytes. */
export function encodeClock(clock: Clock): Uint8Array {
  if (clock.isEmpty) return new Uint8Array(0);
  clock.write(writer.reset());
  return writer.finish();
}

/** Decodes a clock from a message. Throws `Malformed` or `ClockTooLarge`. */
export function decodeClock(bytes: Uint8Array): Clock {
  if (bytes.length > CLOCK_BYTES_MAX)
    throw new HearsayError('ClockTooLarge', "The peer's clock has too many gaps.", {
      limit: CLOCK_BYTES_MAX,
    });
  return bytes.length === 0 ? new Clock() : Clock.read(new Reader(bytes));
}
