/**
 * What is under way to one peer: messages with data, from the moment they are queued until the peer has them on disk.
 *
 *     send ──▶ in flight, and its bytes take room in the window ──arrived──▶ that room is free again
 *                                                              └──acknowledged──▶ gone, and the peer's clock has what it carried
 *
 * Without a window a slow peer would pile up frames here that are out of date by the time they leave. Always true: no message
 * begins that the window has no room for, and a record that is too large for one message goes in portions.
 *
 * ⚑ one-instant: records are read, and my clock told, in one synchronous step per frame.
 *
 * What is sent, and why, others decide: pushes (sender.ts), rounds (round.ts), answers to reads (answers.ts).
 */
import { Writer } from '../../crdts/bytes.ts';
import { documentsAt } from '../../crdts/chunk-path.ts';
import { Clock, dotCountOf } from '../../crdts/clock.ts';
import { isCorruptionError } from '../../crdts/engine.ts';
import { endOfPrefix, type Path } from '../../crdts/path.ts';
import { type Entry, NO_BYTES, pushed, type Row, type SentRecord, writeRecords } from '../../crdts/record.ts';
import { FRAME_BYTES_MAX, type Message, MESSAGE_BYTES_MAX, WINDOW_BYTES_MAX } from '../protocol/messages.ts';
import type { Core } from './core.ts';
import { BACKLOG_BYTES_MAX, type Link } from './link.ts';
import { sizeOf } from './sizes.ts';

/** Payloads of one record in a message: well below what a peer takes (`MESSAGE_BYTES_MAX`), with whatever is told beside them. */
const PORTION_BYTES_MAX = MESSAGE_BYTES_MAX / 4;

/**
 * Not acknowledged, though it has arrived: what it carried is remembered here until then. With less, a peer whose disk takes its time for a sync is
 * sent nothing meanwhile. With many peers it is less for each.
 */
const HELD_BYTES_MAX = 2 * 2 ** 20;

/** One for all peers: what is written is put into a message, and that is encoded, within one synchronous step. */
const writer = new Writer();

/** A message with data that is not acknowledged yet. */
interface InFlight {
  readonly number: number;
  readonly bytes: number;
  hasArrived: boolean;
  readonly isPush: boolean;
  /** What its acknowledgement says of the peer's clock: it has these dots, and, if this completes a round, the round's target. */
  readonly dots: Clock;
  target: Clock | null;
}

export class Outbox {
  /** Dots that are under way. */
  readonly dots = new Clock();
  readonly #core: Core;
  readonly #link: Link;
  readonly #onSent: (path: Path) => void;
  readonly #flight: InFlight[] = [];
  /** On their way, and not acknowledged. */
  #bytes = 0;
  #heldBytes = 0;
  #acked = 0;

  /** `onSent`: a record went out, as it is now. */
  constructor(core: Core, link: Link, onSent: (path: Path) => void) {
    this.#core = core;
    this.#link = link;
    this.#onSent = onSent;
  }

  get hasRoom(): boolean {
    const link = this.#link;
    if (!link.fitsWindow(this.#bytes, link.frameBytes) || !link.hasRoom) return false;
    const heldMax = Math.min(HELD_BYTES_MAX, BACKLOG_BYTES_MAX / this.#core.links.size);
    return this.#heldBytes + FRAME_BYTES_MAX <= Math.max(WINDOW_BYTES_MAX, heldMax);
  }

  get isEmpty(): boolean {
    return this.#flight.length === 0;
  }

  get hasPush(): boolean {
    return this.#flight.some((message) => message.isPush);
  }

  /** The number of the last message that was acknowledged. */
  get acked(): number {
    return this.#acked;
  }

  /** The peer has that dot, or is about to. */
  willHave({ actor, n }: Entry): boolean {
    return this.#link.peer.has(actor, n) || this.dots.has(actor, n);
  }

  /** The record as it is now; payloads only of dots that the peer has not acknowledged, ghosts only if it has never had them. */
  recordOf(path: Path, row: Row): SentRecord {
    const { peer } = this.#link;
    let entries: Entry[] = [];
    for (const entry of row.entries) {
      if (!peer.has(entry.actor, entry.n)) entries = pushed(entries, entry);
      else if (entry.kind === 'live') entries.push(omitted(entry));
    }
    return { path, entries, causalContext: this.#core.engine.causalContextOf(row, path) };
  }

  /** ⚑ one-instant: called in the same synchronous step in which the records were read. */
  sendRecords(records: readonly SentRecord[], nowMs: number, isPush = false): void {
    for (const portion of portionsOf(this.#withDocuments(records))) this.#sendPortion(portion, nowMs, isPush);
  }

  /**
   * ⚑ document-whole: of a document, all that the peer lacks goes with one of its records. A chunk that was replaced would be gone there before
   * the one that has its text. What is under way goes once more: it may be refused.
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
        for (const [path, row] of this.#core.engine.rows(place, endOfPrefix(place)))
          if (!all.has(path) && !row.entries.every(({ actor, n }) => this.#link.peer.has(actor, n)))
            all.set(path, this.recordOf(path, row));
      } catch (error) {
        // Of what the disk has damaged nobody can be told.
        if (!isCorruptionError(error)) throw error;
      }
    }
    return [...all.values()];
  }

  /** Whether the peer lacks anything beside these records, for all that it has acknowledged. */
  #isMoreMissing(records: readonly SentRecord[]): boolean {
    let sent = 0;
    for (const { entries } of records) for (const { kind } of entries) if (kind !== 'omitted') sent++;
    return dotCountOf(this.#link.peer.behind) > sent;
  }

  #sendPortion(records: readonly SentRecord[], nowMs: number, isPush: boolean): void {
    const { shard } = this.#core.engine;
    writeRecords(writer.reset(), records);
    const advertised = this.#link.takeUnadvertised(nowMs);
    const dots = new Clock();
    for (const { entries } of records)
      for (const { kind, actor, n } of entries) if (kind !== 'omitted') dots.add(actor, n);
    this.dots.addAll(dots);
    this.#say({ type: 'records', shard, told: advertised, records: writer.view() }, dots, isPush, null);
    for (const { path } of records) this.#onSent(path);
  }

  /** Records to be copied whatever the clocks say, after a guard alarm. */
  sendCopies(records: readonly SentRecord[]): void {
    writeRecords(writer.reset(), records);
    this.send({ type: 'copies', shard: this.#core.engine.shard, records: writer.view() });
  }

  /** `target`: what the peer's clock contains once it has acknowledged this. */
  send(message: Message, target: Clock | null = null): void {
    this.#say(message, new Clock(), false, target);
  }

  #say(message: Message, dots: Clock, isPush: boolean, target: Clock | null): void {
    const said = this.#link.say(message, this.#core.batch(), true);
    // Of a message in parts, the parts have a window of their own.
    const bytes = Math.min(said.bytes, FRAME_BYTES_MAX);
    this.#bytes += bytes;
    this.#heldBytes += bytes;
    this.#flight.push({ number: said.number, bytes, hasArrived: false, isPush, dots, target });
  }

  /** All up to that number has been taken in there, and is not durable yet. */
  arrived(upTo: number): void {
    this.#link.arrived(upTo);
    for (const message of this.#flight) {
      // Until it is acknowledged, the next edit of a document would carry all of it again (document-whole): minutes on a slow line.
      if (message.number > upTo || message.bytes > this.#link.windowBytes) break;
      this.#land(message);
    }
  }

  #land(message: InFlight): void {
    if (!message.hasArrived) this.#bytes -= message.bytes;
    message.hasArrived = true;
  }

  /**
   * All up to that number is durable there: returns what that was. `isRefused`: something of that message itself was not taken; it
   * implies nothing, and is left out.
   */
  acknowledged(upTo: number, isRefused: boolean): readonly Readonly<InFlight>[] {
    this.#acked = upTo;
    this.#link.arrived(upTo);
    let count = 0;
    for (const message of this.#flight) {
      if (message.number > upTo) break;
      count++;
      this.#land(message);
      this.#heldBytes -= message.bytes;
      this.dots.removeAll(message.dots);
    }
    const arrived = this.#flight.splice(0, count);
    if (isRefused && arrived.at(-1)?.number === upTo) arrived.pop();
    return arrived;
  }

  /** Nothing that is under way completes a round. */
  forgetTargets(): void {
    for (const message of this.#flight) message.target = null;
  }
}

/** A literal, not a spread: V8 builds spreads with overwritten fields through slow transitions, microseconds each. */
const omitted = ({ actor, n, time }: Entry): Entry => ({ actor, n, time, kind: 'omitted', expires: 0, body: NO_BYTES });

/**
 * What goes in one message each: mostly all of it. Of a record that is too large for one, each portion has the payloads of some
 * dots. ⚑ omitted: it names the others as omitted: the receiver concludes nothing about them, and gets them with the next.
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

/** Side by side, each no larger than a message may be, or alone. */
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
