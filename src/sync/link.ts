/**
 * A link: what one replica knows of one connection, and the queue of what it says on it.
 *
 *     hello ──their hello──▶ comparing ──their clock is known──▶ ready ──▶ closed
 *
 * The queue keeps two promises. Nothing leaves before all that was in the store when it was said is durable: each message
 * carries the number of the batch it waits for. And order: what is said later never overtakes, since a message means
 * something only with all that was told before it (a record's coverage is the clock as told so far). Heartbeats and
 * acknowledgements of parts tell nothing about data, and do overtake.
 *
 * A message that is longer than a frame is cut into parts as it leaves. On a link with a leaf, pacer.ts sets the frame size.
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
 * A clock in a message. It costs two bytes for each gap, and some hundred to take in. A member that is in the middle of its first sync has a
 * gap wherever an event was replaced by a later one: of four million.
 */
export const CLOCK_BYTES_MAX = 8 * 1024 * 1024;

/** Room for the head of a part, so that it fits into a frame. */
const PART_HEAD_BYTES = 64;
/** Authors whose newest presence waits for a slow line. That of further ones is dropped; they repeat it. */
const HELD_PRESENCE_MAX = 256;
/** Each byte received extends the time for comparing clocks by this much: 8 kbit/s is enough for a clock of any size. */
const COMPARING_MS_PER_BYTE = 1;
/** An acknowledgement is never sent in parts: of my clock it tells so many intervals, of 25 bytes at worst. More go before it. */
const ACK_INTERVALS_MAX = 2_000;

/**
 * Of either kind, for all peers. While more is queued, leaves are sent nothing further: there may be hundreds, each may be anybody's, and what
 * one does not take stays in this member's memory. Less: large values reach many leaves one after the other.
 */
export const BACKLOG_BYTES_MAX = 64 * 1024 * 1024;
/** A message, or a question, costs so much besides its bytes. */
const WAITING_BYTES = 200;
/**
 * Messages that wait for one peer, without parts: data keeps to a window, so this is what else there is to say while a large record is under
 * way. Of a leaf's own questions it could be any amount.
 */
const QUEUE_BYTES_MAX = { leaf: 1024 * 1024, member: 16 * 1024 * 1024 } as const;
/** A leaf that has taken no part for so long, while one waits for it, is not worth the memory. */
const STANDSTILL_MS = 3 * 60_000;

/** In bytes, of one link or of all together. */
export interface Backlog {
  /** Messages that wait to leave. */
  queued: number;
  /** Questions that wait for an answer. */
  asked: number;
}

interface Queued {
  /** null: the acknowledgement beside it, which is encoded when it leaves. */
  readonly bytes: Uint8Array | null;
  readonly ack: Acknowledgement | null;
  /** Waits until this batch is durable. */
  readonly batch: number;
  readonly number: number;
  /** The peer will acknowledge it. */
  readonly isData: boolean;
}

/** Several in a row that wait for the same batch become one. */
interface Acknowledgement {
  readonly number: number;
  /** What had been taken in by then, in bytes. */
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

/** What the peer said of itself. */
export interface PeerInfo {
  readonly node: string;
  readonly name: string;
  readonly role: Role;
  readonly nonce: string;
  /** Path prefixes; null: everything. */
  readonly interests: readonly string[] | null;
  /** See `Hello.readsGone`. */
  readonly readsGone: boolean;
}

export type LinkState = 'hello' | 'comparing' | 'ready' | 'closed';

export class Link {
  readonly id: LinkId;
  state: LinkState = 'hello';
  info: PeerInfo | null = null;
  /** The actor that the peer writes under in this run; null before its first write. */
  actor: Actor | null = null;
  readonly peer: PeerClock;
  /** What our hello said of our cluster. */
  introduction: ClusterWord = { cluster: null, isLone: false };
  /** The peer has asked its question, so it has a clock of mine to add to: from here on it may be sent data. */
  isAsked = false;
  /** Dots that I have learned and not told this peer, nor had from it. */
  readonly unadvertised = new Clock();
  readonly unadvertisedWatermarks = new Clock();
  /** What it was told last of whom I hear (linked.ts). */
  advertisedLinked = '';

  /** What the peer has proven before its hello; null: nothing was asked for. */
  readonly proven: Proven | null;
  /** What the peer may do, when it is a leaf. */
  rights: LeafRights | null = null;
  /** Floors that a leaf told before it was known which actors are its own. */
  earlyWatermarks: Clock | null = null;
  /** Of a leaf: events of others that it has seen, and that its last round has not brought. They have to come from members. */
  notToCome: Clock | null = null;
  /** The last message of the peer of which something was refused. */
  refused = 0;
  /** Bytes of records taken in from the peer, and of those that were acknowledged. */
  taken = 0;
  #acknowledged = 0;
  /** What became of it is known to those who watch its peer. */
  isMet = false;

  openedMs: number;
  heardMs: number;
  beatMs: number;
  checkMs: number;
  advertisedMs: number;
  skewMs: number | null = null;
  /** What the peer's wall clock is ahead of my monotonic one, as it said last. */
  wallAheadMs = Number.NaN;
  bytesSent = 0;
  bytesReceived = 0;

  readonly #queue: Queued[] = [];
  #said = 0;
  #sent = 0;
  #heard = 0;
  /** Sizes of the parts that are under way, in order, and of all together. */
  readonly #parts: number[] = [];
  #partBytes = 0;
  /** How much of the first message in the queue has left as parts. */
  #cutBytes = 0;
  readonly #role: Role;
  /** null between members, and before the peer's hello. */
  #pacer: Pacer | null = null;
  readonly #heldPresence = new Map<string, PresenceWord>();
  /** When the window of parts was last seen to move. */
  #movedMs: number;
  #arrivedCount = 0;
  #movedCount = 0;
  readonly #backlog: Backlog = { queued: 0, asked: 0 };
  /** Of what is queued, messages of at most `FRAME_BYTES_MAX`. */
  #queueBytes = 0;
  readonly #all: Backlog;
  readonly #effects: Effect[];
  readonly #mayTell: (path: string) => boolean;

  /** `mayTell`: of which paths this side may send records. `all`: the backlog of all links, this one included. `role`: of this side. */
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

  /** What the peer has and this side lacks, as far as it is the peer that will bring it. */
  get toCome(): Clock {
    return this.notToCome === null ? this.peer.ahead : this.peer.ahead.minus(this.notToCome);
  }

  /** The peer says what its wall clock shows. */
  heardTime(wallMs: number, now: Now): void {
    this.skewMs = wallMs - now.wallMs;
    this.wallAheadMs = wallMs - now.monoMs;
  }

  /** True when both sides know each other's clocks. */
  get isReady(): boolean {
    return this.state === 'ready' && this.isAsked;
  }

  /** When the link is closed unless it is ready. Only the time for the hello is fixed: a large clock takes long on a slow line. */
  readyByMs(silenceMs: number): number {
    return this.openedMs + silenceMs + (this.state === 'hello' ? 0 : COMPARING_MS_PER_BYTE * this.bytesReceived);
  }

  /** Bytes of data that may be in flight, and as many again of parts. */
  get windowBytes(): number {
    return this.#pacer?.windowBytes ?? WINDOW_BYTES_MAX;
  }

  /** Whether `bytes` more may leave. The last frame may exceed a paced window: a window that is never filled would never grow. */
  fitsWindow(flightBytes: number, bytes: number): boolean {
    return flightBytes < this.windowBytes && flightBytes + bytes <= WINDOW_BYTES_MAX;
  }

  get frameBytes(): number {
    return this.#pacer?.frameBytes ?? FRAME_BYTES_MAX;
  }

  /** The most that the records of one frame take, unless it is a single record. The rest is for the clock sent with them. */
  get recordsBytes(): number {
    return this.frameBytes - (this.frameBytes >> 4);
  }

  /** Whether a record of that path may go to the peer. */
  wants(path: string): boolean {
    return this.#mayTell(path) && this.isHeldThere(path) && (this.rights?.mayRead(path) ?? true);
  }

  /** Whether the path lies under the prefixes that the peer holds. */
  isHeldThere(path: string): boolean {
    const interests = this.info?.interests ?? null;
    return interests === null || interests.some((prefix) => path.startsWith(prefix));
  }

  /**
   * Of the paths with `start` <= path < `end`, the ranges that the peer may ask about; an empty one when there are none. ⚑ leaf-range: an answer names paths where its pages
   * end, also of records that are not sent: so a leaf is answered about the keys under its prefixes alone.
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

  /** Queues a message that may leave once `batch` is durable. `isData`: the peer will acknowledge it. */
  say(message: Message, batch: number, isData = false): Said {
    const number = ++this.#said;
    const bytes = encodeMessage(message, number);
    this.#enqueue({ bytes, ack: null, batch, number, isData });
    return { number, bytes: bytes.length };
  }

  /** False when a message was lost or repeated before this one: then nothing on this link can be trusted any more. */
  isNext(number: number): boolean {
    if (number === 0) return true;
    this.#heard++;
    return number === this.#heard;
  }

  /** All messages up to number `upTo` are taken in, and durable with `batch`; refused: something of that last one was not. */
  acknowledge(shard: number, upTo: number, refused: boolean, batch: number): void {
    const advertisedCount = this.unadvertised.intervalCount + (this.#queue.at(-1)?.ack?.told.intervalCount ?? 0);
    if (advertisedCount > ACK_INTERVALS_MAX) this.sayUnadvertised(shard, batch);
    const last = this.#queue.at(-1);
    const ack = last?.batch === batch ? last.ack : null;
    if (ack !== null && !ack.refused && !refused) {
      ack.upTo = upTo;
      ack.taken = this.taken;
      ack.told.addAll(this.unadvertised);
    } else {
      const number = ++this.#said;
      const { taken } = this;
      const acknowledgement = { number, taken, shard, upTo, told: this.unadvertised.clone(), refused };
      this.#enqueue({ bytes: null, ack: acknowledgement, batch, number, isData: false });
    }
    this.unadvertised.clear();
  }

  /** Bytes of records that were taken in from the peer, and wait for the disk here. */
  get unacknowledged(): number {
    return this.taken - this.#acknowledged;
  }

  #enqueue(queued: Queued): void {
    this.#queue.push(queued);
    this.#weigh(queued, 1);
  }

  #weigh({ bytes }: Queued, sign: 1 | -1): void {
    const length = bytes?.length ?? 0;
    const change = sign * (length + WAITING_BYTES);
    this.#change('queued', change);
    if (length <= FRAME_BYTES_MAX) this.#queueBytes += change;
  }

  /** The peer has asked something that takes `bytes` until it is answered. */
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

  /** Nobody waits for anything on this link any more. */
  close(): void {
    for (const what of ['queued', 'asked'] as const) this.#change(what, -this.#backlog[what]);
    this.state = 'closed';
  }

  /** Whether more may be queued for the peer, beside the window that its data keeps to. */
  get hasRoom(): boolean {
    // Answers to questions, as long as a large record is under way.
    if (this.#queueBytes > 2 * WINDOW_BYTES_MAX) return false;
    return this.rights === null || this.#all.queued <= BACKLOG_BYTES_MAX;
  }

  /** Whether it may ask as much as it likes. */
  get mayAsk(): boolean {
    return this.rights === null || this.#all.asked <= BACKLOG_BYTES_MAX;
  }

  /** The peer takes less than it brings about. */
  isClogged(nowMs: number): boolean {
    if (this.#queueBytes > QUEUE_BYTES_MAX[this.rights === null ? 'member' : 'leaf']) return true;
    if (this.#parts.length === 0 || this.#arrivedCount !== this.#movedCount) {
      this.#movedCount = this.#arrivedCount;
      this.#movedMs = nowMs;
    }
    return this.rights !== null && nowMs - this.#movedMs >= STANDSTILL_MS;
  }

  /** Sends at once, past the queue: only what tells nothing about data. */
  sayNow(message: Message): void {
    if (this.state !== 'closed') this.#send(encodeMessage(message));
  }

  /** Sends presence past the queue. While the line is busy, only the newest word of each `author` is kept. */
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
      // Every peer confirms a part, so a message in one part frees the allowance. Inside another message, its next part does that.
      if (pacer !== null && pacer.presenceLoad >= 0.5 && this.#cutBytes === 0) this.#sendPart(bytes, true, nowMs);
      else this.#send(bytes);
    }
  }

  /** Lets go what may go, now that all batches up to `durable` are on disk. */
  pump(durable: number, nowMs: number): void {
    // Not before the peer's hello: it would confirm a part of this side's hello before its own has left.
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

  /** Sends further parts of the first message in the queue, as far as the window allows. True when the last one has left. */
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
   * The first part that was under way has arrived. ⚑ sent-size: its size is what was sent, whatever the peer counts: a few bytes of difference
   * with each part would close the window in the end.
   */
  partArrived(): void {
    this.#partBytes -= this.#parts.shift() ?? 0;
    this.#arrivedCount++;
    this.#pacer?.partArrived(this.heardMs);
  }

  /** The peer has just confirmed all messages up to that number. */
  arrived(upTo: number): void {
    this.#pacer?.arrived(upTo, this.heardMs);
  }

  /** A heartbeat: overtakes what waits, and tells how much was sent before it. */
  beat(wallMs: number, suspected: readonly string[]): void {
    const suspects = writeIds(suspected, SUSPECTS_MAX);
    this.sayNow({ type: 'beat', wallMs: Math.max(0, Math.floor(wallMs)), sent: this.#sent, suspects });
  }

  /** False when what the peer had sent before its heartbeat is not what has arrived. */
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

  /** Tells the peer what it was not told of my clock, if there is anything. */
  sayUnadvertised(shard: number, batch: number, nowMs = this.advertisedMs): void {
    if (!this.unadvertised.isEmpty) this.say({ type: 'told', shard, told: this.takeUnadvertised(nowMs) }, batch);
  }

  /** What was learned since this was last asked, encoded; it counts as told from now on. */
  takeUnadvertised(nowMs: number): Uint8Array {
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

/** A clock as messages carry it: nothing at all for an empty one. */
export function encodeClock(clock: Clock): Uint8Array {
  if (clock.isEmpty) return new Uint8Array(0);
  clock.write(writer.reset());
  return writer.finish();
}

/** Throws `Malformed`, `ClockTooLarge`. */
export function decodeClock(bytes: Uint8Array): Clock {
  if (bytes.length > CLOCK_BYTES_MAX)
    throw new HearsayError('ClockTooLarge', 'a peer has a clock with more gaps than are taken in', {
      limit: CLOCK_BYTES_MAX,
    });
  return bytes.length === 0 ? new Clock() : Clock.read(new Reader(bytes));
}
