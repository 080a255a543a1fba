/**
 * Tracks the data messages in flight to one peer, from when they are queued until the peer has them on disk.
 *
 * The *send window* limits the bytes in flight. Without it, messages for a slow peer would pile up here and be stale
 * when sent. The peer confirms in two steps: `arrived` when it has applied a message, and an acknowledgement when the
 * message is durable.
 *
 *     send ──▶ in flight, occupies the window ──arrived──▶ window space is freed
 *                                             └──acknowledged──▶ removed; the peer's clock has its dots
 *
 * Invariant: a message is started only if the window has room. A record too large for one message is sent in portions.
 *
 * ⚑ one-instant: a message's records, and the local clock that is sent with them, are read in one synchronous step.
 *
 * Other modules decide what to send: pushes (sender.ts), anti-entropy rounds (round.ts), answers to reads
 * (answers.ts) and a leaf's uploads (upload/).
 *
 * A *split* counter is stored under several keys (crdts/engine/large-counters.ts). A *return* is a leaf's round during
 * a recovery window (src/core/replica/recovery/returns.ts).
 */
import { assert } from '../../../../crdts/errors/assert.ts';
import { Writer } from '../../../../crdts/encoding/bytes.ts';
import { documentsAt } from '../../../../crdts/documents/chunk-path.ts';
import { Clock, dotCountOf } from '../../../../crdts/causality/clock.ts';
import { isCorruptionError } from '../../../../crdts/engine/engine.ts';
import { SplitRecord } from '../../../../crdts/engine/large-counters.ts';
import { endOfPrefix, type Path } from '../../../../crdts/encoding/path.ts';
import {
  type Entry,
  NO_BYTES,
  pushed,
  type StoredRecord,
  type SentRecord,
  writeRecords,
} from '../../../../crdts/records/record.ts';
import { FRAME_BYTES_MAX, type Message, MESSAGE_BYTES_MAX, WINDOW_BYTES_MAX } from '../../protocol/messages.ts';
import type { Core } from '../core.ts';
import type { Link } from '../link.ts';
import { isIgnoredByMembers } from '../rounds/replication-backlog.ts';
import { BACKLOG_BYTES_MAX } from './send-queue.ts';
import { sizeOf } from './sizes.ts';
import { isBelow } from '../tombstones/watermarks.ts';

/** Payload bytes of one record per message. It is well below `MESSAGE_BYTES_MAX` to leave room for the metadata. */
const PORTION_BYTES_MAX = MESSAGE_BYTES_MAX / 4;

/** Each push of a document repeats its chunks in flight (document-whole). So no push follows while such pushes hold more than this. */
const DOCUMENT_BYTES_MAX = 512;

/**
 * Bytes before compression that may be unacknowledged, including those that have arrived. Their dots are tracked here until then. With a
 * lower limit, sending would stall during a slow fsync on the peer. With many peers, each gets less.
 */
const HELD_BYTES_MAX = 2 * 2 ** 20;

/** Shared by all peers. This is safe because each message is written and encoded in one synchronous step. */
const writer = new Writer();

/** Why records are sent, if that matters: for a push, or by a round's walk. Only the latter are compressed. */
type Reason = 'push' | 'walk';

/** A message with data that is not acknowledged yet. */
interface InFlight {
  readonly number: number;
  /** What it takes of the send window, and of `HELD_BYTES_MAX`. */
  readonly bytes: number;
  readonly heldBytes: number;
  /** Its size if it is a push with a document, and otherwise 0. */
  documentBytes: number;
  hasArrived: boolean;
  readonly isPush: boolean;
  /**
   * Once the message is acknowledged, the peer's clock contains `dots`, and `target` if the message completes a round.
   */
  readonly dots: Clock;
  target: Clock | null;
}

export class Outbox {
  /** The dots in flight. */
  readonly dots = new Clock();
  readonly #core: Core;
  readonly #link: Link;
  readonly #onSent: (record: SentRecord, nowMs: number) => void;
  readonly #flight: InFlight[] = [];
  /** Bytes that have not arrived yet. `#heldBytes` counts those that are not acknowledged yet. */
  #bytes = 0;
  #heldBytes = 0;
  #acked = 0;
  /** The pushes in flight, and when the latest was queued. */
  #pushCount = 0;
  #pushedMs = 0;
  /** The bytes of the unacknowledged pushes that have a document. */
  #documentBytes = 0;

  /** `onSent` is called with each record whose current state was sent. */
  constructor(core: Core, link: Link, onSent: (record: SentRecord, nowMs: number) => void) {
    this.#core = core;
    this.#link = link;
    this.#onSent = onSent;
  }

  get hasRoom(): boolean {
    const link = this.#link;
    if (!link.queue.fitsWindow(this.#bytes, link.queue.frameBytes) || !link.hasRoom) return false;
    const heldMax = Math.min(HELD_BYTES_MAX, BACKLOG_BYTES_MAX / this.#core.links.size);
    return this.#heldBytes + FRAME_BYTES_MAX <= Math.max(WINDOW_BYTES_MAX, heldMax);
  }

  get isEmpty(): boolean {
    return this.#flight.length === 0;
  }

  get hasPush(): boolean {
    return this.#pushCount > 0;
  }

  /** The time from which the next push may be sent. Infinity if it must wait for an acknowledgement. */
  get pushMs(): number {
    const { pushesMax, pushGapMs } = this.#link.queue.roundTrip;
    if (!this.hasRoom || this.#pushCount >= pushesMax || this.#documentBytes > DOCUMENT_BYTES_MAX)
      return Number.POSITIVE_INFINITY;
    return this.hasPush ? this.#pushedMs + pushGapMs : 0;
  }

  /** The number of the last message that was acknowledged. */
  get acked(): number {
    return this.#acked;
  }

  /** Whether the peer has the dot, or the dot is in flight. */
  willHave({ actor, n }: Entry): boolean {
    return this.#link.peer.has(actor, n) || this.dots.has(actor, n);
  }

  /**
   * Narrows a split counter to the actors with an addition that the peer lacks. Returns any other row unchanged.
   * ⚑ partial-record: additions alone are sent only to a peer that has every reset that took effect here. Such a reset
   * is a tombstone in the row, a dropped tombstone below a GC watermark, or an event in the causal context.
   */
  needed(row: StoredRecord): StoredRecord {
    if (!(row instanceof SplitRecord)) return row;
    const { engine } = this.#core;
    const { behind } = this.#link.peer;
    const { tombstones, mayHideReset, liveCount } = row.head;
    if (tombstones.overlaps(behind) || isBelow(behind, engine.watermarks) || engine.isWidened) return row;
    if (mayHideReset && engine.ownCausalContextOf(row) !== null) return row;
    const live = behind.actorCount > liveCount ? row.entries : [...behind.actors()].flatMap((each) => row.liveOf(each));
    const actors = new Set(live.filter(({ actor, n }) => behind.has(actor, n)).map(({ actor }) => actor));
    return row.part(live.filter(({ actor, kind }) => kind === 'live' && actors.has(actor)));
  }

  /** Like `needed`. For a return, it is the confirmed state instead. */
  offered(path: Path, whole: StoredRecord): StoredRecord {
    const confirmed = this.#link.isReturning ? this.#core.confirmed() : undefined;
    return confirmed?.recordAt(path, whole) ?? this.needed(whole);
  }

  /**
   * The record's current state for sending. Dots that the peer already has lose their payload, or are left out if they
   * are tombstones.
   */
  recordOf(path: Path, whole: StoredRecord): SentRecord {
    const row = this.offered(path, whole);
    const { peer } = this.#link;
    let entries: Entry[] = [];
    for (const entry of row.entries) {
      if (!peer.has(entry.actor, entry.n)) entries = pushed(entries, entry);
      else if (entry.kind === 'live') entries.push(omitted(entry));
    }
    const causalContext = this.#link.isReturning ? null : this.#core.engine.causalContextOf(row, path);
    return row.isPartial ? { path, entries, causalContext, isPartial: true } : { path, entries, causalContext };
  }

  /** ⚑ one-instant: call this in the same synchronous step in which the records were read. */
  sendRecords(records: readonly SentRecord[], nowMs: number, reason?: Reason): void {
    const all = this.#withDocuments(records);
    for (const portion of portionsOf(this.#core.withAuthors(all, this.#link, this)))
      this.#sendPortion(portion, nowMs, reason);
  }

  /**
   * ⚑ document-whole: a record of a document is sent with every other record of it that the peer lacks. Otherwise the
   * peer could remove a replaced chunk before it has the replacement. Records in flight are sent again, because the
   * peer may refuse them.
   */
  #withDocuments(records: readonly SentRecord[]): readonly SentRecord[] {
    const places = new Set<Path>();
    for (const { path } of records) {
      const place = documentsAt(path);
      if (place !== null) places.add(place);
    }
    if (places.size === 0 || !this.#isMoreMissing(records)) return records;
    const all = new Map(records.map((record) => [record.path, record]));
    for (const place of places) {
      try {
        for (const [path, row] of this.#core.engine.records(place, endOfPrefix(place)))
          if (!all.has(path) && !row.entries.every(({ actor, n }) => this.#link.peer.has(actor, n)))
            all.set(path, this.recordOf(path, row));
      } catch (error) {
        // Corrupt records cannot be sent.
        if (!isCorruptionError(error)) throw error;
      }
    }
    return [...all.values()];
  }

  /** Whether the peer lacks more than these records, according to its acknowledgements. */
  #isMoreMissing(records: readonly SentRecord[]): boolean {
    let sent = 0;
    for (const { entries } of records) for (const { kind } of entries) if (kind !== 'omitted') sent++;
    return dotCountOf(this.#link.peer.behind) > sent;
  }

  #sendPortion(records: readonly SentRecord[], nowMs: number, reason?: Reason): void {
    const core = this.#core;
    // Without an addition, a partial record would read as a whole one that is empty.
    const sent = records.filter(({ isPartial, entries }) => !isPartial || entries.length > 0);
    const starts: number[] = [];
    writeRecords(writer.reset(), sent, starts);
    const bytes = writer.view();
    const compressed = reason === 'walk' ? core.compress({ records: sent, bytes, starts }, this.#link) : undefined;
    const told = this.#link.takeUnadvertised(nowMs);
    this.sendDots(
      { type: 'records', told, records: bytes, compressed },
      this.#dotsGivenBy(records),
      reason === 'push',
      nowMs,
    );
    if (reason === 'push' && sent.some(({ path }) => documentsAt(path) !== null)) {
      (this.#flight.at(-1) as InFlight).documentBytes = bytes.length;
      this.#documentBytes += bytes.length;
    }
    for (const record of records) this.#onSent(record, nowMs);
  }

  /** The dots that the peer has once it has acknowledged these records. */
  #dotsGivenBy(records: readonly SentRecord[]): Clock {
    const dots = new Clock();
    for (const { path, entries } of records)
      for (const { kind, actor, n } of entries)
        if (kind !== 'omitted' && !isIgnoredByMembers(this.#core, path, actor)) dots.add(actor, n);
    return dots;
  }

  /** Sends records that the peer must copy regardless of the clocks, after a consistency guard alarm. */
  sendCopies(records: readonly SentRecord[]): void {
    writeRecords(writer.reset(), records);
    this.send({ type: 'copies', records: writer.view() });
  }

  /** Sends a data message. Once the peer acknowledges it, the peer's clock contains `target`. */
  send(message: Message, target: Clock | null = null): void {
    this.#enqueue(message, new Clock(), false, target);
  }

  /** Sends a message that gives the peer these dots. */
  sendDots(message: Message, dots: Clock, isPush: boolean, nowMs: number): void {
    this.dots.addAll(dots);
    if (isPush) {
      if (this.hasPush) this.#core.count('push: several in flight');
      this.#pushCount++;
      this.#pushedMs = nowMs;
    }
    this.#enqueue(message, dots, isPush, null);
  }

  #enqueue(message: Message, dots: Clock, isPush: boolean, target: Clock | null): void {
    const queued = this.#link.send(message, this.#core.batch(), true);
    // A message sent in parts counts as one frame here, because parts have their own window.
    const bytes = Math.min(queued.windowBytes, FRAME_BYTES_MAX);
    const heldBytes = Math.min(queued.bytes, FRAME_BYTES_MAX);
    this.#bytes += bytes;
    this.#heldBytes += heldBytes;
    this.#flight.push({
      number: queued.number,
      bytes,
      heldBytes,
      documentBytes: 0,
      hasArrived: false,
      isPush,
      dots,
      target,
    });
  }

  /** The peer has applied all messages up to `upTo`, but they are not durable yet. */
  arrived(upTo: number): void {
    this.#link.queue.arrived(upTo, this.#link.lastReceivedMs);
    for (const message of this.#flight) {
      // A message larger than the window keeps its space until it is acknowledged. Otherwise the next edit of a
      // document would send all of it again (document-whole), which takes minutes on a slow connection.
      if (message.number > upTo || message.bytes > this.#link.queue.windowBytes) break;
      this.#land(message);
    }
  }

  #land(message: InFlight): void {
    if (!message.hasArrived) this.#bytes -= message.bytes;
    assert(this.#bytes >= 0, 'a message arrives once');
    message.hasArrived = true;
  }

  /**
   * Removes and returns the messages up to `upTo`, which are durable on the peer. If `isRefused`, the peer refused at
   * least part of message `upTo`, so that message is not returned.
   */
  acknowledged(upTo: number, isRefused: boolean): readonly Readonly<InFlight>[] {
    this.#acked = upTo;
    this.#link.queue.arrived(upTo, this.#link.lastReceivedMs);
    let count = 0;
    for (const message of this.#flight) {
      if (message.number > upTo) break;
      count++;
      this.#land(message);
      if (message.isPush) this.#pushCount--;
      this.#documentBytes -= message.documentBytes;
      this.#heldBytes -= message.heldBytes;
      assert(this.#heldBytes >= 0, 'a message is acknowledged once');
    }
    const arrived = this.#flight.splice(0, count);
    // One removal for all, because each shifts the intervals that stay. In a used store, most dots are intervals of their own.
    this.dots.removeAll(dotsIn(arrived));
    if (isRefused && arrived.at(-1)?.number === upTo) arrived.pop();
    return arrived;
  }

  /** The peer will acknowledge the messages with these dots, but has not stored the dots. */
  declined(dots: Clock): void {
    for (const message of this.#flight) message.dots.removeAll(dots);
    this.dots.removeAll(dots);
  }

  /** Prevents the messages in flight from completing a round. */
  forgetTargets(): void {
    for (const message of this.#flight) message.target = null;
  }
}

function dotsIn(messages: readonly InFlight[]): Clock {
  if (messages.length === 1) return (messages[0] as InFlight).dots;
  const all = new Clock();
  for (const { dots } of messages) all.addAll(dots);
  return all;
}

/** Uses a literal because V8 takes microseconds to build a spread with overwritten fields. */
export const omitted = ({ actor, n, time }: Pick<Entry, 'actor' | 'n' | 'time'>): Entry => ({
  actor,
  n,
  time,
  kind: 'omitted',
  expires: 0,
  body: NO_BYTES,
});

/**
 * Splits records into portions of one message each; usually there is one. A record too large for one message is split,
 * and each portion carries the payloads of some of its dots.
 * ⚑ omitted: a portion marks the other dots as omitted, so the receiver concludes nothing about them until they arrive.
 */
function portionsOf(records: readonly SentRecord[]): (readonly SentRecord[])[] {
  if (records.reduce((sum, record) => sum + sizeOf(record), 0) <= PORTION_BYTES_MAX) return [records];
  return groupsOf(records, sizeOf).flatMap((group) =>
    group.length === 1 ? portionsOfOne(group[0] as SentRecord) : [group],
  );
}

function portionsOfOne(record: SentRecord): (readonly SentRecord[])[] {
  const groups = groupsOf(record.entries, ({ body }) => body.length);
  if (groups.length === 1) return [[record]];
  return groups.map((group) => {
    const portion = new Set(group);
    return [{ ...record, entries: record.entries.map((entry) => (portion.has(entry) ? entry : omitted(entry))) }];
  });
}

/** Groups consecutive items up to `PORTION_BYTES_MAX`. A larger item gets its own group. */
function groupsOf<Each>(all: readonly Each[], sizeOfEach: (each: Each) => number): Each[][] {
  let group: Each[] = [];
  const groups = [group];
  let bytes = 0;
  for (const each of all) {
    const size = sizeOfEach(each);
    if (bytes + size > PORTION_BYTES_MAX && group.length > 0) {
      groups.push((group = []));
      bytes = 0;
    }
    group.push(each);
    bytes += size;
  }
  return groups;
}
