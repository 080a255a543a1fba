/**
 * Reads the next changes of one space for a feed, as one result page. It keeps no state: the mark says where to
 * continue, on any copy.
 *
 *     no mark ──▶ listing ──▶ walking ──a missed tombstone may be gone──▶ listing
 *
 * A *walk* looks up the events after the mark's position in the dot index, and delivers their keys. A *listing*
 * delivers all keys in order. Its position is the clock at its start, so the walk after it finds what changed
 * meanwhile. replica/data/feed.ts does the same for a watch, record by record and in one process.
 *
 * The delete of a row and its restore write an event to each key that they hide or show (crdts/deletes/mark.ts), so a walk
 * finds those keys like any other.
 *
 * A *mark* says how far the space has been delivered (src/core/feed/marks.ts). Members send `Page`, and `PageRequest`
 * without `recordsMax`, to each other with these field names (src/runtime/feed/tunnel.ts), so do not rename them.
 */
import { Clock } from '../../../crdts/causality/clock.ts';
import type { Engine } from '../../../crdts/engine/engine.ts';
import { endOfPrefix, keyPrefixOf, keyRange, nameAt, type Path } from '../../../crdts/encoding/path.ts';
import { isTransferPath } from '../../../crdts/stocks/stock-path.ts';
import { ITEMS_MAX, WHOLE_BYTES_MAX, type WholeKey, wholeKeys } from '../inspect/listing.ts';
import type { ClockBases } from '../sync/clocks/clock-bases.ts';
import { isBelow } from '../sync/tombstones/watermarks.ts';
import type { FeedChange } from './change.ts';
import type { Mark } from './marks.ts';
import { writersIn } from './writers.ts';

export interface PageSource {
  readonly engine: Engine;
  readonly bases: ClockBases;
  /** The digest of its directory row. Any value but 0 for the default space. */
  readonly digest: bigint;
}

export interface PageRequest {
  readonly space: string | null;
  /** The prefix of the keys. */
  readonly prefix: string;
  /** Undefined starts a listing. */
  readonly mark: Mark | undefined;
  /** How many records or dots to examine. A key is never split. */
  readonly recordsMax: number;
  /** How many keys to deliver, at least 1. Default: no limit. */
  readonly changesMax?: number | undefined;
}

export interface Page {
  readonly changes: readonly FeedChange[];
  /** About the size of the changes. */
  readonly bytes: number;
  readonly mark: Mark;
  /** Whether the copy has nothing after this page. */
  readonly isDone: boolean;
  /** Whether the page may be used only once a write quorum has the witness of its mark. */
  readonly needsQuorum: boolean;
}

/** The key that takes a page past this size is its last. */
const PAGE_BYTES = 512 * 1024;
/** A position gains up to an interval for each one that it lacks. Beyond this many, a listing keeps the mark small. */
const MISSING_INTERVALS_MAX = 10_000;

/** Throws `RecordDamaged`. */
export function readPage(source: PageSource, request: PageRequest, nowMs: number): Page {
  const { engine, bases } = source;
  const { mark } = request;
  const page = new PageBuilder(source, request, nowMs);
  if (mark !== undefined && mark.cursor !== '') return page.list(mark.cursor, mark.position);
  const missing = mark && bases.missing(mark.position);
  // ⚑ feed-pruned: a walk finds a delete only by its tombstone.
  if (missing && missing.intervalCount <= MISSING_INTERVALS_MAX && !isBelow(missing, engine.watermarks))
    return page.walk(mark.position, missing);
  page.changes.push({ type: 'listing-begins', space: request.space });
  return page.list(keyRange(request.prefix).start, positionOf(source));
}

/** An abbreviation that leaves dots out would make every walk repeat them. */
function positionOf({ engine, bases }: PageSource): Clock {
  const position = bases.position();
  return bases.missing(position).isEmpty ? position : engine.clock.clone();
}

class PageBuilder {
  readonly changes: FeedChange[] = [];
  readonly #source: PageSource;
  readonly #request: PageRequest;
  readonly #nowMs: number;
  readonly #writerOf: ReturnType<typeof writersIn>;
  #bytes = 0;
  #recordCount = 0;

  constructor(source: PageSource, request: PageRequest, nowMs: number) {
    this.#source = source;
    this.#request = request;
    this.#nowMs = nowMs;
    this.#writerOf = writersIn(source.engine);
  }

  get #isFull(): boolean {
    const { recordsMax, changesMax = Infinity } = this.#request;
    const keyCount = this.changes.length - Number(this.changes[0]?.type === 'listing-begins');
    return this.#bytes > PAGE_BYTES || this.#recordCount >= recordsMax || keyCount >= changesMax;
  }

  list(start: Path, position: Clock): Page {
    const { space, prefix } = this.#request;
    for (const key of wholeKeys(this.#source.engine, start, keyRange(prefix).end, this.#nowMs)) {
      if (this.#isFull) return this.#page(position, key.place, false);
      this.#add(key, false);
    }
    this.changes.push({ type: 'listing-ends', space });
    return this.#page(position, '', this.#source.bases.missing(position).isEmpty);
  }

  walk(from: Clock, missing: Clock): Page {
    const { engine } = this.#source;
    const { start, end } = keyRange(this.#request.prefix);
    const remaining = missing.clone();
    const delivered = new Set<Path>();
    const dots = engine.walk(remaining, this.#request.recordsMax);
    for (const { actor, n, path } of dots) {
      const place = keyPrefixOf(path);
      if (path < start || path >= end || delivered.has(place) || isTransferPath(path)) continue;
      if (this.#isFull) {
        remaining.add(actor, n);
        continue;
      }
      delivered.add(place);
      for (const key of wholeKeys(engine, place, endOfPrefix(place), this.#nowMs)) {
        this.#add(key, true);
        // The other dots of a large key would lead to it again on each later page.
        if (key.recordCount > this.#request.recordsMax) forgetDots(engine, place, remaining);
      }
    }
    if (remaining.isEmpty) return this.#page(positionOf(this.#source), '', true);
    const position = missing.minus(remaining);
    position.addAll(from);
    return this.#page(position, '', false);
  }

  #add({ place, things, fieldTypes, latest, recordCount, bytes }: WholeKey, isDeleteWanted: boolean): void {
    this.#recordCount += recordCount;
    const first = things.find(({ type }) => type === 'map') ?? things[0];
    if (latest === undefined || (first === undefined && !isDeleteWanted)) return;
    const { space } = this.#request;
    const [key, writer] = [nameAt(place, 0), this.#writerOf(latest.path, latest.entry)];
    if (first === undefined) return void this.changes.push({ type: 'delete', space, key, writer });
    if (first.value === undefined || things.some(({ value }) => value === undefined))
      return void this.changes.push({ type: 'unreadable', space, key, reason: TOO_LARGE, writer });
    this.#bytes += bytes;
    // A map that is only a list has no fields to name.
    const types = fieldTypes !== undefined && !Array.isArray(first.value) && { fieldTypes };
    const valueType = first.type === 'map' && typeof first.value !== 'object' ? 'stock' : first.type;
    const change = { type: 'set', space, key, valueType, value: first.value, ...types, writer } as const;
    if (things.length === 1) return void this.changes.push(change);
    const others = things.filter((thing) => thing !== first).map(({ type, value }) => [type, value]);
    this.changes.push({ ...change, otherValues: Object.fromEntries(others) });
  }

  #page(position: Clock, cursor: Path, isDone: boolean): Page {
    const { bases, digest } = this.#source;
    // ⚑ feed-written: an unfinished walk has passed overwritten events, and relies on finding what replaced them.
    const needsQuorum = this.changes.length > 0 || !isDone;
    const witness = needsQuorum ? bases.witness() : (this.#request.mark?.witness ?? new Clock());
    const mark = { digest: isDone ? digest : 0n, position, witness, cursor, isDeleted: false };
    return { changes: this.changes, bytes: this.#bytes, mark, isDone, needsQuorum };
  }
}

function forgetDots(engine: Engine, place: Path, dots: Clock): void {
  for (const [, { entries }] of engine.records(place, endOfPrefix(place)))
    for (const { actor, n } of entries) dots.remove(actor, n);
}

const TOO_LARGE = `The value has more than ${ITEMS_MAX} items or ${WHOLE_BYTES_MAX / 2 ** 20} MiB. Read it from its space.`;
