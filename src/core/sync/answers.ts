/**
 * Answers a peer's reads. The peer names a range of paths, and gets the records in that range that it lacks, without
 * waiting for the next anti-entropy round.
 *
 *     fetch(request, range) ──▶ records with a dot that the peer lacks, or with causal context ──▶ fetched(request)
 *
 * An answer works like a push, so its cost depends on how much the replicas differ. If they are in sync, it is one
 * small message each way. After `fetched`, the peer has everything in the range that the local clock contained when the
 * request arrived.
 *
 * The peer also learns of values that were deleted or overwritten here. Such a record is sent because it holds a
 * tombstone or a replacing dot that the peer lacks, or because it has causal context. That fails if the tombstone was
 * already dropped, which the GC watermarks show (watermarks.ts). The answer then also lists the dots in the range that
 * are still live, and the peer removes the others.
 *
 * The requests of one link are answered in order, a page of records at a time, while the send window has room
 * (outbox.ts).
 *
 * ⚑ one-instant: a page's records, its live dots and the clocks sent with them are read in one synchronous step.
 * ⚑ returning: a member that may lack data that all other members hold, such as a new or restored one, catches up
 * before it answers. The reader assumes that the member has every write that it acknowledged.
 */
import { toByteString, Writer } from '../../../crdts/encoding/bytes.ts';
import { documentsAt } from '../../../crdts/documents/chunk-path.ts';
import { Clock } from '../../../crdts/causality/clock.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { endOfPrefix, keyRange, type Path, PATH_BYTES_MAX } from '../../../crdts/encoding/path.ts';
import { NO_BYTES, type StoredRecord, type SentRecord } from '../../../crdts/records/record.ts';
import type { Fetch } from '../protocol/messages.ts';
import type { PathRange } from '../protocol/terms.ts';
import type { Core } from './core.ts';
import { isBelow } from './tombstones/watermarks.ts';
import type { Link } from './link.ts';
import { encodeClock } from './clocks/wire-clock.ts';
import type { Outbox } from './flow/outbox.ts';
import { sizeOf } from './flow/sizes.ts';

/** Open requests per peer. This is twice what one process may have open in total, so more means a bug or an attack. */
const FETCHES_MAX = 20_000;
/** The limit for a leaf while the open requests of all links use too much memory. */
const FETCHES_MIN = 100;
/** Rows read before yielding to other work: about 10 ms. */
const ROWS_A_STEP = 1_000;

interface Answer {
  /** Null if more ranges of the same request follow. */
  readonly request: number | null;
  readonly end: Path;
  at: Path;
  /** Combined length of the requested start and end paths. */
  readonly bytes: number;
  /** See `Fetched.members`. */
  readonly members: Uint8Array | undefined;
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

  /** Queues a peer's request for what it lacks in a range. Throws `TooManyRequests`. */
  add(question: Fetch): void {
    const limit = this.#link.queue.mayAsk(this.#link.rights !== null) ? FETCHES_MAX : FETCHES_MIN;
    if (this.#answers.length >= limit) {
      throw new HearsayError('TooManyRequests', 'The peer has too many open requests.', { limit });
    }
    this.enqueue(question.request, { start: boundOf(question.start), end: boundOf(question.end) });
  }

  /** Queues an answer. With `members`, this replica has read the range from them since the request arrived. */
  enqueue(request: number, range: PathRange, members?: Uint8Array): void {
    const ranges = permittedRanges(this.#link, range);
    ranges.forEach(({ start, end }, i) => {
      const isLast = i === ranges.length - 1;
      const bytes = start.length + end.length;
      this.#answers.push({ request: isLast ? request : null, at: start, end, bytes, members });
      this.#link.queue.asked(bytes);
    });
  }

  /**
   * Sends as much as the window allows. Returns true if it yielded to other work and should be called again at once.
   */
  advance(nowMs: number): boolean {
    if (this.#core.holders.isBehind()) return false;
    let rowsLeft = ROWS_A_STEP;
    for (let answer = this.#answers[0]; answer !== undefined; answer = this.#answers[0]) {
      if (!this.#outbox.hasRoom) return false;
      if (rowsLeft <= 0) return true;
      if (answer.at < answer.end) rowsLeft -= this.#sendPage(answer, rowsLeft, nowMs);
      else this.#finish(answer, nowMs);
    }
    return false;
  }

  /** Sends one frame of records, and the list of live dots if needed. Returns the number of rows read. */
  #sendPage(answer: Answer, rowsMax: number, nowMs: number): number {
    const { engine } = this.#core;
    const { behind } = this.#link.peer;
    const start = answer.at;
    // The peer is in sync, so there is nothing to find.
    if (behind.isEmpty && !engine.hasCausalContext) {
      answer.at = answer.end;
      return 0;
    }
    const alive = isBelow(behind, engine.watermarks) ? new Clock() : null;
    const records: SentRecord[] = [];
    let bytes = 0;
    let count = 0;
    let isAtEnd = true;
    for (const [path, row] of engine.records(start, answer.end)) {
      const isNeeded =
        (engine.causalContextOf(row, path) !== null || !this.#hasAll(row, alive === null)) && this.#link.wants(path);
      const record = isNeeded ? this.#outbox.recordOf(path, row) : null;
      if (record !== null) bytes += sizeOf(record);
      const isFull = count >= rowsMax || (bytes > this.#link.queue.recordsBytes && records.length > 0);
      // ⚑ document-whole: a list of live dots never covers only part of a document.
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
    // Compute the scope before sending: sent records count as known to the peer, but do not belong in the scope.
    // ⚑ answer-alive: dots already in flight do belong in it. The peer applies them before this list, so those removed
    // since would otherwise stay live there.
    const scope = alive === null ? null : engine.clock.minus(behind);
    scope?.addAll(this.#outbox.dots);
    const seen = scope === null ? NO_BYTES : encodeClock(behind);
    if (records.length > 0) this.#outbox.sendRecords(records, nowMs);
    if (scope !== null && alive !== null) this.#sendAlive(start, answer.at, scope, scope.intersect(alive), seen);
    return count;
  }

  /**
   * Whether the peer has all dots of the row. With `isSoonEnough`, dots in flight count too.
   * ⚑ answer-alive: they must not count when live dots are listed. The peer could refuse them and still apply the list.
   */
  #hasAll(row: StoredRecord, isSoonEnough: boolean): boolean {
    const { entries } = this.#outbox.needed(row);
    const { peer } = this.#link;
    return entries.every((entry) => (isSoonEnough ? this.#outbox.willHave(entry) : peer.has(entry.actor, entry.n)));
  }

  #sendAlive(start: Path, end: Path, scope: Clock, held: Clock, seen: Uint8Array): void {
    this.#core.count('read: answered with what is alive');
    this.#outbox.send({
      type: 'alive-range',
      start: bytesOf(start),
      end: bytesOf(end),
      scope: encodeClock(scope),
      held: encodeClock(held),
      seen,
    });
  }

  #finish(answer: Answer, nowMs: number): void {
    this.#answers.shift();
    this.#link.queue.answered(answer.bytes);
    if (answer.request === null) return;
    const advertised = this.#link.takeUnadvertised(nowMs);
    const { request, members } = answer;
    this.#link.send({ type: 'fetched', told: advertised, request, members }, this.#core.batch());
    this.#core.count('read: answered');
  }
}

/** Whether `path` belongs to the same document as `before`, which is a path plus a suffix. */
function isOneDocument(path: Path, before: Path): boolean {
  const place = documentsAt(path);
  return place !== null && before.startsWith(place);
}

/** Converts a range bound to a path. Bytes beyond the maximum path length have no effect and are dropped. */
export const boundOf = (bytes: Uint8Array): Path => toByteString(bytes.subarray(0, PATH_BYTES_MAX + 1));

const writer = new Writer();

/** Encodes a path for a message. */
export function bytesOf(path: Path): Uint8Array {
  writer.reset().byteString(path);
  return writer.finish();
}

/**
 * Restricts the range `start` <= path < `end` to what the peer may ask about. Returns one empty range if nothing
 * remains.
 * ⚑ leaf-range: an answer reveals the paths at which its pages end, even of records that are not sent. A leaf
 * therefore gets answers only for keys under its prefixes.
 */
function permittedRanges(link: Link, { start, end }: PathRange): PathRange[] {
  if (link.rights === null) return [{ start, end }];
  const keys = keyRange('');
  const ranges = (link.info?.interests ?? [keys.start]).map((prefix) => ({
    start: [start, keys.start, prefix].reduce(greater),
    end: [end, keys.end, endOfPrefix(prefix)].reduce(lesser),
  }));
  const asked = ranges.filter((range) => range.start < range.end);
  return asked.length > 0 ? asked : [{ start, end: start }];
}

const greater = (a: Path, b: Path): Path => (a > b ? a : b);
const lesser = (a: Path, b: Path): Path => (a < b ? a : b);
