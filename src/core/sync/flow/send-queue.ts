/**
 * The messages that wait to be sent on one link (link.ts).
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
import { assert } from '../../../../crdts/errors/assert.ts';
import type { Clock } from '../../../../crdts/causality/clock.ts';
import { encodeMessage } from '../../protocol/codec.ts';
import { FRAME_BYTES_MAX, type Message, WINDOW_BYTES_MAX } from '../../protocol/messages.ts';
import type { Effect, LinkId, PresenceUpdate } from '../../protocol/terms.ts';
import { Pacer } from './pacer.ts';
import { RoundTrip } from './round-trip.ts';
import { encodeClock } from '../clocks/wire-clock.ts';

/** Space reserved in a frame for the header of a part. */
const PART_HEAD_BYTES = 64;
/**
 * Authors whose latest presence update may wait for a slow connection. Other updates are dropped; authors repeat them.
 */
const HELD_PRESENCE_MAX = 256;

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
const STALL_TIMEOUT_MS = 3 * 60_000;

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
  /** Its `QueuedInfo.windowBytes` if the peer will acknowledge it, and otherwise 0. */
  readonly dataBytes: number;
}

/** Consecutive acknowledgements that wait for the same batch are merged. */
interface Acknowledgement {
  readonly number: number;
  /** The value of `Link.taken` when it was queued. */
  taken: number;
  upTo: number;
  readonly told: Clock;
  readonly refused: boolean;
}

/** A message that was queued. */
export interface QueuedInfo {
  /** Its number on this link. */
  readonly number: number;
  /** Its size before compression, on which the receiver's work and memory depend. */
  readonly bytes: number;
  /** What it takes of the send window: the same, or on a distant link its size on the wire (round-trip.ts). */
  readonly windowBytes: number;
}

/** The number of a link's first message. The peer's `ask` answers it. */
export const HELLO_NUMBER = 1;

export class SendQueue {
  bytesSent = 0;
  /** The number of the last queued message that was sent. */
  sentNumber = 0;
  /** The value of `Link.taken` in the last acknowledgement that was sent. */
  acknowledgedBytes = 0;
  readonly roundTrip = new RoundTrip();

  readonly #link: LinkId;
  readonly #effects: Effect[];
  readonly #queue: Queued[] = [];
  #queuedCount = 0;
  /** Sizes of the parts in flight, oldest first, and their sum. */
  readonly #parts: number[] = [];
  #partBytes = 0;
  /** Bytes of the first queued message that were already sent as parts. */
  #cutBytes = 0;
  /** Null between members, and before the peer's hello. */
  #pacer: Pacer | null = null;
  readonly #heldPresence = new Map<string, PresenceUpdate>();
  /** When the peer last acknowledged a part, or had none outstanding. */
  #movedMs: number;
  #arrivedCount = 0;
  #movedCount = 0;
  readonly #backlog: Backlog = { queued: 0, asked: 0 };
  /** Queued bytes, counting only messages of at most `FRAME_BYTES_MAX`. */
  #queueBytes = 0;
  readonly #all: Backlog;
  #isClosed = false;

  /** `all` is the backlog of all links, including this one. */
  constructor(link: LinkId, effects: Effect[], all: Backlog, nowMs: number) {
    this.#link = link;
    this.#effects = effects;
    this.#all = all;
    this.#movedMs = nowMs;
  }

  // ---------------------------------------------------------------- queueing

  /** See `Link.send`. */
  add(message: Message, batch: number, isData: boolean): QueuedInfo {
    const number = ++this.#queuedCount;
    const bytes = encodeMessage(message, number);
    const saved =
      'compressed' in message && message.compressed ? message.records.length - message.compressed.length : 0;
    const size = bytes.length + saved;
    const windowBytes = this.roundTrip.isDistant ? bytes.length : size;
    this.#enqueue({ bytes, ack: null, batch, number, dataBytes: isData ? windowBytes : 0 });
    return { number, bytes: size, windowBytes };
  }

  /** Queues an acknowledgement, with a copy of `told`. Returns false if it was merged into the previous one. */
  addAck(upTo: number, refused: boolean, taken: number, told: Clock, batch: number): boolean {
    const last = this.#queue.at(-1);
    const ack = last?.batch === batch ? last.ack : null;
    if (ack !== null && !ack.refused && !refused) {
      ack.upTo = upTo;
      ack.taken = taken;
      ack.told.addAll(told);
      return false;
    }
    const number = ++this.#queuedCount;
    const acknowledgement = { number, taken, upTo, told: told.clone(), refused };
    this.#enqueue({ bytes: null, ack: acknowledgement, batch, number, dataBytes: 0 });
    return true;
  }

  /** Clock intervals in the acknowledgement at the end of the queue, if there is one. */
  get ackIntervalCount(): number {
    return this.#queue.at(-1)?.ack?.told.intervalCount ?? 0;
  }

  get isEmpty(): boolean {
    return this.#queue.length === 0;
  }

  #enqueue(queued: Queued): void {
    this.#queue.push(queued);
    this.#weigh(queued, 1);
  }

  // ---------------------------------------------------------------- memory limits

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
    if (this.#isClosed) return;
    this.#backlog[what] += bytes;
    this.#all[what] += bytes;
  }

  /** Releases this link's share of the total backlog. */
  close(): void {
    for (const what of ['queued', 'asked'] as const) this.#change(what, -this.#backlog[what]);
    this.#isClosed = true;
  }

  /** See `Link.hasRoom`. */
  hasRoom(isToLeaf: boolean): boolean {
    // Answers to requests accumulate while a large record is being sent.
    if (this.#queueBytes > 2 * WINDOW_BYTES_MAX) return false;
    return !isToLeaf || this.#all.queued <= BACKLOG_BYTES_MAX;
  }

  /** Whether the peer may open the full number of requests. */
  mayAsk(isToLeaf: boolean): boolean {
    return !isToLeaf || this.#all.asked <= BACKLOG_BYTES_MAX;
  }

  /** Whether the peer is a slow consumer: the queue is over its limit, or the peer is a leaf that has stalled. */
  isSlowConsumer(isToLeaf: boolean, nowMs: number): boolean {
    if (this.#queueBytes > QUEUE_BYTES_MAX[isToLeaf ? 'leaf' : 'member']) return true;
    if (this.#parts.length === 0 || this.#arrivedCount !== this.#movedCount) {
      this.#movedCount = this.#arrivedCount;
      this.#movedMs = nowMs;
    }
    return isToLeaf && nowMs - this.#movedMs >= STALL_TIMEOUT_MS;
  }

  // ---------------------------------------------------------------- the send window

  /** Adapts the window and the frame size to the connection from now on. */
  pace(): void {
    this.#pacer ??= new Pacer();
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

  // ---------------------------------------------------------------- sending

  /** The hello may wait for the disk. Until it is sent, only a `bye` may bypass the queue. */
  get isHelloSent(): boolean {
    return this.sentNumber >= HELLO_NUMBER;
  }

  /** See `Link.sendNow`. */
  sendNow(message: Message): void {
    if (!this.#isClosed) this.#send(encodeMessage(message));
  }

  /** Sends presence, bypassing the queue. While the connection is busy, only the latest update per `author` is kept. */
  sendPresence(author: string, update: PresenceUpdate, nowMs: number): void {
    const held = this.#heldPresence;
    if (held.size < HELD_PRESENCE_MAX || held.has(author)) held.set(author, update);
    this.#pumpPresence(nowMs);
  }

  #pumpPresence(nowMs: number): void {
    const pacer = this.#pacer;
    for (const [author, update] of this.#heldPresence) {
      if (pacer !== null && pacer.presenceLoad >= 1) return;
      this.#heldPresence.delete(author);
      const bytes = encodeMessage({ ...update, type: 'presence' });
      pacer?.sentPresence(bytes.length);
      // Every peer acknowledges parts, so sending this as a single part frees the presence allowance. If another
      // message is being sent in parts, its next part does that instead.
      if (pacer !== null && pacer.presenceLoad >= 0.5 && this.#cutBytes === 0) this.#sendPart(bytes, true, nowMs);
      else this.#send(bytes);
    }
  }

  /** Sends the queued messages that are ready. All batches up to `durable` are on disk. */
  pump(durable: number, nowMs: number): void {
    if (this.#heldPresence.size > 0) this.#pumpPresence(nowMs);
    let sent = 0;
    for (const { bytes, ack, batch, number, dataBytes } of this.#queue) {
      if (batch > durable) break;
      if (bytes === null) {
        if (ack !== null) {
          this.acknowledgedBytes = ack.taken;
          this.#send(encodeMessage({ ...ack, type: 'ack', told: encodeClock(ack.told) }, ack.number));
        }
      } else if (this.#cutBytes === 0 && bytes.length <= this.frameBytes) {
        if (dataBytes > 0) this.#pacer?.sent(number, dataBytes, nowMs);
        if (dataBytes > 0 || number === HELLO_NUMBER) this.roundTrip.sent(number, nowMs);
        this.#send(bytes);
      } else if (!this.#sendInParts(bytes, nowMs)) break;
      sent++;
      this.sentNumber = number;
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
  partArrived(nowMs: number): void {
    this.#partBytes -= this.#parts.shift() ?? 0;
    assert(this.#partBytes >= 0, 'a part frees no more than it has taken');
    this.#arrivedCount++;
    this.#pacer?.partArrived(nowMs);
  }

  /** Records that the peer has received all messages up to `upTo`. */
  arrived(upTo: number, nowMs: number): void {
    this.#pacer?.arrived(upTo, nowMs);
    this.roundTrip.confirmed(upTo, nowMs);
  }

  #send(bytes: Uint8Array): void {
    this.bytesSent += bytes.length;
    this.#effects.push({ type: 'send', link: this.#link, bytes });
  }
}
