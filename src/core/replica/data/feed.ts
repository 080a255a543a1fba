/**
 * A change feed reports which paths in a range have changed since a given position, with the latest state of each. Its
 * memory is bounded however slow the reader is.
 *
 * A *position* is a clock: the events that the reader has been told about so far. A large clock is abbreviated
 * (sync/clocks/clock-bases.ts). The feed is in one of three phases:
 *
 * - *Live*: it keeps a list of changed paths, and reports them.
 * - *Walking*: it catches up from a position, much like syncing with a peer. It looks up the dots of *clock minus
 *   position* in the dot index and reports their paths. This finds deletes too, because they leave tombstones in the
 *   index. If a slow reader lets the list of changed paths overflow, the feed discards the list and walks from the
 *   reader's last position.
 * - *Listing*: it reports the whole range, between a start marker and an end marker. Anything not listed does not
 *   exist.
 *
 *     since ──resume──▶ walking ─────────────────▶ live ──list overflows──▶ resume from the position
 *                └──below a watermark──▶ listing ──┘
 *
 * Listing is needed because tombstones are eventually dropped. An actor's *GC watermark* is the dot up to which that
 * may have happened. From a position below a watermark, a walk could miss a delete, so the feed lists instead. It also
 * lists after a leaf adds prefixes, because the position may already contain the dots of the newly fetched records, and
 * a walk would skip them.
 *
 * The mark of a row's delete (crdts/deletes/mark.ts) is never reported. It changes how the other records of its key read,
 * though they keep their dots. So a walk that finds a mark, its tombstone, or a move that voids it, reports them all.
 *
 * Invariant: a reader that has consumed all items before some item, and resumes from that item's position, gets every
 * state that it has not seen. It may get some twice.
 *
 * A walk has one more blind spot. A value may have been removed by an event that is in the record's causal context but
 * not yet in the clock. A live reader is notified of that change, but a walk cannot find it. So if any record has
 * causal context when a walk begins, the feed checks again once no record has any. If the clock has meanwhile gained
 * dots below a watermark, the feed lists the range.
 *
 * The caller decides when to read, and must deliver only durable data: read right after `closeBatch`, and deliver after
 * `durable`. The expiry of a record does not count as a change. The feed reports an expired record when it is removed,
 * or when the caller passes its path to `changed`.
 */
import { malformed, Reader, Writer } from '../../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../../crdts/causality/clock.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import type { MarkIndex } from '../../../../crdts/deletes/mark-index.ts';
import { isMarkPath } from '../../../../crdts/deletes/mark-path.ts';
import type { HeldDot } from '../../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { endOfPrefix, keyPrefixOf, type Path } from '../../../../crdts/encoding/path.ts';
import type { Entry, StoredRecord } from '../../../../crdts/records/record.ts';
import { WIDE_DOTS } from '../../../../crdts/records/records.ts';
import { POSITION_INTERVALS_MAX } from '../../sync/clocks/clock-bases.ts';

/** What a feed reads from: the engine. */
export interface FeedSource {
  readonly clock: Clock;
  /** See `Engine`. */
  unadvertisedUpTo(actor: Actor): number;
  readonly hasCausalContext: boolean;
  readonly marks: Pick<MarkIndex, 'coverAt' | 'decides'>;
  read(path: Path): StoredRecord;
  records(start: Path, end: Path): Iterable<readonly [Path, StoredRecord]>;
  walk(remaining: Clock, limit: number): HeldDot[];
}

/** Returns the dots that a feed reports of a record. Throws `RecordDamaged`. */
export const reportedOf = ({ marks }: FeedSource, path: Path, row: StoredRecord): readonly Entry[] =>
  marks.coverAt(path)?.show(path, row.entries) ?? row.summary ?? row.entries;

/** Converts between the source's clock and positions. See `ClockBases`. */
export interface FeedPositions {
  position(): Clock;
  missing(position: Clock): Clock;
}

const wholeClocks = (source: FeedSource): FeedPositions => ({
  position: () => source.clock.clone(),
  missing: (position) => source.clock.minus(position),
});

export interface FeedOptions {
  /** The range of paths to report: `start` <= path < `end`. */
  readonly start: Path;
  readonly end: Path;
  /**
   * The position to resume from. 'start' begins with a listing of the whole range. 'now' reports only future changes.
   */
  readonly since: Clock | 'start' | 'now';
  /** Changed paths to buffer between reads; at least 1. */
  readonly bufferMax: number;
}

/** The current record at `path`. It has no live dots if it was removed, or if a delete covers them. */
interface StateItem {
  readonly type: 'state';
  readonly path: Path;
  readonly entries: readonly Entry[];
}

export type FeedItem = StateItem | { readonly type: 'listing-begins' } | { readonly type: 'listing-ends' };

export interface FeedPage {
  /** May be empty although more follows. The caller should yield between reads, because an empty page costs as much. */
  readonly items: readonly FeedItem[];
  /** `before` is the position of all items but the last, and `after` that of the last. Neither is modified later. */
  readonly before: Clock;
  readonly after: Clock;
}

type Phase =
  | { readonly type: 'live' }
  | {
      readonly type: 'walking';
      readonly target: Clock;
      /** The position at which the walk began. */
      readonly from: Clock;
      readonly missing: Clock;
      readonly remaining: Clock;
      /** Paths that the walk has found and not yet reported. */
      found: Path[];
    }
  | { readonly type: 'listing'; readonly target: Clock; cursor: Path; hasBegun: boolean };

const LIVE: Phase = { type: 'live' };

export class Feed {
  readonly #source: FeedSource;
  readonly #positions: FeedPositions;
  readonly #start: Path;
  readonly #end: Path;
  readonly #bufferMax: number;
  /** Paths changed since they were last read, oldest change first. */
  readonly #changed = new Set<Path>();
  #hasOverflowed = false;
  #phase: Phase = LIVE;
  #position: Clock;
  /** The position of the clock at the last resume, if causal context existed then and has not all been pruned. */
  #unsettled: Clock | null = null;

  constructor(source: FeedSource, { start, end, since, bufferMax }: FeedOptions, positions = wholeClocks(source)) {
    this.#source = source;
    this.#positions = positions;
    this.#start = start;
    this.#end = end;
    this.#bufferMax = bufferMax;
    this.#position = typeof since === 'string' ? (since === 'now' ? positions.position() : new Clock()) : since;
    if (since === 'start') this.list();
    else if (since !== 'now') this.#resume();
  }

  /** The position after the last reported item. */
  get position(): Clock {
    return this.#position;
  }

  /**
   * Reports changed paths, in order. Call it for every batch that changes the range, while the clock contains that batch
   * and no later one. A call for any other batch advances the position, so that later walks can skip it.
   */
  changed(paths: readonly Path[]): void {
    const hadMore = this.hasMore;
    for (const path of paths) {
      if (path < this.#start || path >= this.#end || this.#hasOverflowed || isMarkPath(path)) continue;
      // The listing has yet to reach this path and will report its state then.
      if (this.#phase.type === 'listing' && path >= this.#phase.cursor) continue;
      this.#changed.add(path);
      if (this.#changed.size > this.#bufferMax) this.missed();
    }
    if (!hadMore && !this.hasMore) this.#position = this.#positions.position();
  }

  /** Signals that some changes were not passed to `changed`. The next read finds them in the dot index. */
  missed(): void {
    this.#hasOverflowed = true;
    this.#changed.clear();
  }

  /** Whether the feed has more to do once the source has no causal context, even if no path changes. */
  get isUnsettled(): boolean {
    return this.#unsettled !== null;
  }

  /** Whether `read` has something to do. */
  get hasMore(): boolean {
    return (
      this.#changed.size > 0 ||
      this.#hasOverflowed ||
      this.#phase.type !== 'live' ||
      (this.#unsettled !== null && !this.#source.hasCausalContext)
    );
  }

  /**
   * Returns the next items, or null if there are none. It examines at most `limit` records or dots, and stops after the
   * item that takes the payloads past `bytesMax`. Without that limit, a few readers of large values would need
   * gigabytes.
   */
  read(limit: number, bytesMax = Number.POSITIVE_INFINITY): FeedPage | null {
    this.#settle();
    if (this.#phase.type === 'live' && this.#hasOverflowed) this.#resume();
    switch (this.#phase.type) {
      case 'live':
        return this.#readChanged(limit, bytesMax);
      case 'walking':
        return this.#readWalk(this.#phase, limit, bytesMax);
      case 'listing':
        return this.#readListing(this.#phase, limit, bytesMax);
    }
  }

  #settle(): void {
    if (this.#unsettled === null || this.#source.hasCausalContext) return;
    const learned = this.#positions.missing(this.#unsettled);
    this.#unsettled = null;
    if (this.#isBelowWatermark(learned)) this.list();
  }

  /**
   * Whether `dots` may include deletes whose tombstones were dropped. A GC watermark covers all dots from 1 up to it.
   */
  #isBelowWatermark(dots: Clock): boolean {
    for (const actor of dots.actors()) {
      if ((dots.firstRun(actor, 0)?.from ?? Number.POSITIVE_INFINITY) <= this.#source.unadvertisedUpTo(actor))
        return true;
    }
    return false;
  }

  #forget(): void {
    this.#changed.clear();
    this.#hasOverflowed = false;
  }

  /** Resumes from the current position. */
  #resume(): void {
    const from = this.#position;
    const missing = this.#positions.missing(from);
    if (this.#isBelowWatermark(missing)) return this.list();
    this.#forget();
    const target = this.#positions.position();
    this.#unsettled = this.#source.hasCausalContext ? target : null;
    this.#phase = missing.isEmpty
      ? LIVE
      : { type: 'walking', target, from, missing, remaining: missing.clone(), found: [] };
  }

  /** Starts a listing, for changes that no event shows. */
  list(): void {
    this.#forget();
    this.#unsettled = null;
    this.#phase = { type: 'listing', target: this.#positions.position(), cursor: this.#start, hasBegun: false };
  }

  #readChanged(limit: number, bytesMax: number): FeedPage | null {
    if (this.#changed.size === 0) return null;
    const items: FeedItem[] = [];
    let bytes = 0;
    for (const path of this.#changed) {
      if (items.length === limit || bytes > bytesMax) break;
      this.#changed.delete(path);
      const item = this.#state(path);
      bytes += bytesOf(item);
      items.push(item);
    }
    return this.#page(items, this.#changed.size === 0 ? this.#positions.position() : this.#position);
  }

  #readWalk(phase: Phase & { type: 'walking' }, limit: number, bytesMax: number): FeedPage | null {
    const { target, missing, remaining } = phase;
    // The walk misses a tombstone that is dropped ahead of it. Only the list of changed paths has that delete, so the
    // position must not advance until it has been reported.
    const mayMissDeletes = this.#isBelowWatermark(missing);
    if (mayMissDeletes && this.#hasOverflowed) {
      this.list();
      return this.read(limit, bytesMax);
    }
    if (phase.found.length === 0) phase.found = this.#pathsChangedBy(this.#source.walk(remaining, limit));
    const items: FeedItem[] = [];
    let bytes = 0;
    for (const path of phase.found) {
      if (items.length === limit || bytes > bytesMax) break;
      this.#changed.delete(path);
      const item = this.#state(path);
      bytes += bytesOf(item);
      items.push(item);
      // The other dots of a wide record would lead to it again on each later page.
      if (item.entries.length >= WIDE_DOTS) for (const { actor, n } of item.entries) remaining.remove(actor, n);
    }
    phase.found = phase.found.slice(items.length);
    // The walk is ahead of the reported items, so the position stays until they catch up.
    if (phase.found.length > 0) return this.#page(items, this.#position);
    if (remaining.isEmpty) return this.#page(items, this.#goLive(mayMissDeletes ? this.#position : target));
    return this.#page(items, mayMissDeletes ? this.#position : this.#progress(phase));
  }

  #pathsChangedBy(dots: readonly HeldDot[]): Path[] {
    const paths = new Set(dots.map(({ path }) => path).filter((path) => path >= this.#start && path < this.#end));
    const keys = new Set([...paths].filter((path) => this.#source.marks.decides(path, [{ path }])).map(keyPrefixOf));
    for (const key of keys) for (const [path] of this.#source.records(key, endOfPrefix(key))) paths.add(path);
    return [...paths].filter((path) => !isMarkPath(path));
  }

  /** Returns the position after the dots walked so far, or the current one if that would be too large. */
  #progress({ from, missing, remaining }: Phase & { type: 'walking' }): Clock {
    if (missing.actorCount - remaining.actorCount > POSITION_INTERVALS_MAX) return this.#position;
    const reported = missing.minus(remaining);
    reported.addAll(from);
    return reported.intervalCount > POSITION_INTERVALS_MAX ? this.#position : reported;
  }

  #readListing(phase: Phase & { type: 'listing' }, limit: number, bytesMax: number): FeedPage {
    const items: FeedItem[] = phase.hasBegun ? [] : [{ type: 'listing-begins' }];
    phase.hasBegun = true;
    let count = 0;
    let bytes = 0;
    for (const [path, row] of this.#source.records(phase.cursor, this.#end)) {
      const entries = reportedOf(this.#source, path, row);
      phase.cursor = `${path}\x00`;
      const item = { type: 'state', path, entries } as const;
      if (entries.some(({ kind }) => kind === 'live')) {
        bytes += bytesOf(item);
        items.push(item);
      }
      if (++count === limit || bytes > bytesMax) return this.#page(items, this.#position);
    }
    items.push({ type: 'listing-ends' });
    return this.#page(items, this.#goLive(phase.target));
  }

  /**
   * Switches to live mode and returns the new position. Everything in `reported` was reported, and later changes are in the
   * list unless it overflowed.
   */
  #goLive(reported: Clock): Clock {
    this.#phase = LIVE;
    return this.#changed.size === 0 && !this.#hasOverflowed ? this.#positions.position() : reported;
  }

  #state(path: Path): StateItem {
    return { type: 'state', path, entries: reportedOf(this.#source, path, this.#source.read(path)) };
  }

  #page(items: readonly FeedItem[], after: Clock): FeedPage {
    const before = this.#position;
    this.#position = after;
    return { items, before, after };
  }
}

const bytesOf = ({ entries }: StateItem): number => entries.reduce((sum, { body }) => sum + body.length, 0);

/** Apps store encoded positions inside cursors (src/api/store/space/cursor.ts), so this format must stay readable. */
const POSITION_FORMAT = 1;

export function encodePosition(position: Clock): Uint8Array {
  const writer = new Writer();
  writer.byte(POSITION_FORMAT);
  position.write(writer);
  return writer.finish();
}

/** Decodes a feed position. Throws `InvalidClock`. */
export function decodePosition(bytes: Uint8Array): Clock {
  try {
    const reader = new Reader(bytes);
    if (reader.byte() !== POSITION_FORMAT) throw malformed('unknown position format');
    const position = Clock.read(reader);
    if (!reader.done) throw malformed('trailing bytes in a position');
    return position;
  } catch (cause) {
    const text = 'Invalid feed position. Pass the clock of a feed item, or none.';
    throw new HearsayError('InvalidClock', text, {}, cause);
  }
}
