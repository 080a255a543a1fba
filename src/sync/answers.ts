/**
 * Answers to reads: what a peer's clock lacks of a range of paths, sent at once and not with the next round.
 *
 *     fetch(request, range) ──▶ every record of the range with a dot that the peer lacks, or with residue ──▶ fetched(request)
 *
 * It is a push in all but name, so it costs what the two replicas differ by: in sync, one small message each way. What the
 * peer may conclude from *fetched*: of this range, everything that my clock contained when the request arrived is there.
 *
 * A record that lost dots and got none is found too: by its ghost, by the dot that replaced what it lost, by its residue,
 * or, where the ghost has been forgotten and the peer's clock is below that floor, by telling what of the range is alive.
 * ⚑ one-instant: the records of a page, what is alive in it, and the clocks that both are told with.
 *
 * Requests of one link are answered one after the other, each in short reads, as the window has room.
 * ⚑ returning: whoever may lack what all members have answers only once he has it: he counts as one who has what was acknowledged.
 */
import { toByteString, Writer } from '../../crdts/bytes.ts';
import { documentsAt } from '../../crdts/chunk-path.ts';
import { Clock } from '../../crdts/clock.ts';
import { HearsayError } from '../../crdts/error.ts';
import { type Path, PATH_BYTES_MAX } from '../../crdts/path.ts';
import type { Row, SentRecord } from '../../crdts/record.ts';
import type { Fetch } from '../protocol/messages.ts';
import type { Core } from './core.ts';
import { isBelow } from './watermarks.ts';
import { encodeClock, type Link } from './link.ts';
import type { Outbox } from './outbox.ts';
import { sizeOf } from './sizes.ts';

/** Requests of one peer at a time: twice what one process may have open in all is a bug or malice. */
const FETCHES_MAX = 20_000;
/** Of a leaf, while those of all take too much memory. */
const FETCHES_MIN = 100;
/** Rows read before others get a turn: about 10 ms. */
const ROWS_A_STEP = 1_000;

interface Answer {
  /** null: of one request there are more ranges to come. */
  readonly request: number | null;
  readonly end: Path;
  at: Path;
  /** Of both ends, as they were asked about. */
  readonly bytes: number;
}

export class Answers {
  readonly #core: Core;
  readonly #link: Link;
  readonly #outbox: Outbox;
  readonly #answers: Answer[] = [];

  constructor(core: Core, link: Link, outbox: Outbox) {
    this.#core = core;
    this.#link = link;
    this.#outbox = outbox;
  }

  get isIdle(): boolean {
    return this.#answers.length === 0;
  }

  /** The peer asks for what it lacks of a range. Throws `TooManyRequests`. */
  add(question: Fetch): void {
    const limit = this.#link.mayAsk ? FETCHES_MAX : FETCHES_MIN;
    if (this.#answers.length >= limit) {
      throw new HearsayError('TooManyRequests', 'a peer asks for more at once than it may', { limit });
    }
    const ranges = this.#link.askable(boundOf(question.start), boundOf(question.end));
    ranges.forEach(({ start, end }, i) => {
      const isLast = i === ranges.length - 1;
      const bytes = start.length + end.length;
      this.#answers.push({ request: isLast ? question.request : null, at: start, end, bytes });
      this.#link.asked(bytes);
    });
  }

  /** Sends what the window has room for. True when it stopped for others' sake, and wants to go on at once. */
  advance(nowMs: number): boolean {
    if (this.#core.isBehind()) return false;
    let rowsLeft = ROWS_A_STEP;
    for (let answer = this.#answers[0]; answer !== undefined; answer = this.#answers[0]) {
      if (!this.#outbox.hasRoom) return false;
      if (rowsLeft <= 0) return true;
      if (answer.at < answer.end) rowsLeft -= this.#sendPage(answer, rowsLeft, nowMs);
      else this.#finish(answer, nowMs);
    }
    return false;
  }

  /** One frame of records, and what is alive beside them; returns how many rows were read for it. */
  #sendPage(answer: Answer, rowsMax: number, nowMs: number): number {
    const { engine } = this.#core;
    const { behind } = this.#link.peer;
    const start = answer.at;
    // In sync there is nothing to find.
    if (behind.isEmpty && !engine.hasCausalContext) {
      answer.at = answer.end;
      return 0;
    }
    const alive = isBelow(behind, engine.watermarks) ? new Clock() : null;
    const records: SentRecord[] = [];
    let bytes = 0;
    let count = 0;
    let isAtEnd = true;
    for (const [path, row] of engine.rows(start, answer.end)) {
      const isNeeded =
        (engine.causalContextOf(row, path) !== null || !this.#hasAll(row, alive === null)) && this.#link.wants(path);
      const record = isNeeded ? this.#outbox.recordOf(path, row) : null;
      if (record !== null) bytes += sizeOf(record);
      const isFull = count >= rowsMax || (bytes > this.#link.recordsBytes && records.length > 0);
      // ⚑ document-whole: what is alive of a document is told with all of it.
      if (isFull && (count === 0 || !isOneDocument(path, answer.at))) {
        isAtEnd = false;
        break;
      }
      count++;
      answer.at = `${path}\0`;
      if (record !== null) records.push(record);
      if (alive !== null) for (const { actor, n } of row.entries) alive.add(actor, n);
    }
    if (isAtEnd) answer.at = answer.end;
    // As of now: the peer takes the records for known as soon as they are sent, and they are no part of what both have seen.
    // ⚑ answer-alive: but what is under way to it is: it takes that in before this, and what has died since would look alive.
    const scope = alive === null ? null : engine.clock.minus(behind);
    scope?.addAll(this.#outbox.dots);
    const seen = encodeClock(behind);
    if (records.length > 0) this.#outbox.sendRecords(records, nowMs);
    if (scope !== null && alive !== null) this.#sendAlive(start, answer.at, scope, scope.intersect(alive), seen);
    return count;
  }

  /**
   * Whether the peer has all dots of the row, or (`isSoonEnough`) is about to. ⚑ answer-alive: beside a list of what is alive that is not
   * enough: what is under way may be refused, and the list would be taken.
   */
  #hasAll({ entries }: Row, isSoonEnough: boolean): boolean {
    const { peer } = this.#link;
    return entries.every((entry) => (isSoonEnough ? this.#outbox.willHave(entry) : peer.has(entry.actor, entry.n)));
  }

  #sendAlive(start: Path, end: Path, scope: Clock, held: Clock, seen: Uint8Array): void {
    this.#core.count('read: answered with what is alive');
    this.#outbox.send({
      type: 'alive-range',
      shard: this.#core.engine.shard,
      start: bytesOf(start),
      end: bytesOf(end),
      scope: encodeClock(scope),
      held: encodeClock(held),
      seen,
    });
  }

  #finish(answer: Answer, nowMs: number): void {
    this.#answers.shift();
    this.#link.answered(answer.bytes);
    if (answer.request === null) return;
    const advertised = this.#link.takeUnadvertised(nowMs);
    const { shard } = this.#core.engine;
    this.#link.say({ type: 'fetched', shard, told: advertised, request: answer.request }, this.#core.batch());
    this.#core.count('read: answered');
  }
}

/** `before`: a path, with more behind it. */
function isOneDocument(path: Path, before: Path): boolean {
  const place = documentsAt(path);
  return place !== null && before.startsWith(place);
}

/** Where a range begins or ends: what lies beyond the longest path makes no difference, and is not kept. */
const boundOf = (bytes: Uint8Array): Path => toByteString(bytes.subarray(0, PATH_BYTES_MAX + 1));

const writer = new Writer();

/** A path as messages carry it. */
export function bytesOf(path: Path): Uint8Array {
  writer.reset().byteString(path);
  return writer.finish();
}
