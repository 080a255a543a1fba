/**
 * Change feeds for apps: `for await (const item of store.watch('user:'))`. The pure logic is in
 * src/core/replica/data/feed.ts, which defines a *walk* and a *listing*. This file adds the promises and builds the
 * items that apps see. An *eviction* is a leaf's removal of the keys that it no longer holds
 * (src/core/replica/leaves/holding.ts).
 *
 * A watch reads changes from its feed in groups, called pages. It reads a page only while the app is waiting for an
 * item, so a slow app uses no more memory than the feed's buffer. It also reads only between batches of writes, never
 * while one is open. Everything in the page is then durable after a single commit.
 */
import { Opaque } from '../../../../crdts/handles/opaque.ts';
import { readStored } from '../../../../crdts/errors/corruption.ts';
import { isCorruptionError } from '../../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { keyRange, type ParsedPath, type Path, parsePath } from '../../../../crdts/encoding/path.ts';
import { type Entry, liveEntries } from '../../../../crdts/records/record.ts';
import { Ledger } from '../../../../crdts/stocks/stock-ledger.ts';
import { isTransferPath, stockRecordAt } from '../../../../crdts/stocks/stock-path.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import type { Commit } from '../../../runtime/node/group-commit.ts';
import { soon } from '../../../platform/system/timers.ts';
import { check, isCount } from '../../../platform/system/checks.ts';
import { WATCH_BUFFER_DEFAULT, WATCH_BUFFER_MAX } from '../../../runtime/node/limits.ts';
import { bothOf, holdsAll, type Prefixes } from '../../../core/cluster/prefixes.ts';
import { placeOfCorrupt } from '../../../core/inspect/names.ts';
import { plainNumber, valueOf } from '../../../core/inspect/reading.ts';
import {
  Feed,
  type FeedItem,
  type FeedPage,
  type FeedPositions,
  type FeedSource,
  reportedOf,
} from '../../../core/replica/data/feed.ts';
import type { WatchOptions, WatchChange, WatchItem } from '../../types/data.ts';
import { type Cursor, cursorOf, textOf } from './cursor.ts';

/** The maximum number of records or dots per page. Larger pages block the event loop for longer. */
const PAGE_MAX = 256;
/**
 * Payload bytes per page. The record that exceeds the limit (at most 1 MiB) is the last. Each watch may hold one page.
 */
const PAGE_BYTES = 256 * 1024;

export interface WatchHost {
  readonly source: FeedSource;
  readonly positions: FeedPositions;
  /** The prefix of the cursors. See `spaceTagOf`. */
  readonly tag: string;
  /** See `Node.atBatchClose`. */
  atBatchClose(callback: (commit: Commit) => void): void;
  nowMs(): number;
  /** See `evictionNumberIn`. */
  evictionNumber(): number;
  /** The prefixes that the store holds. */
  interests(): Prefixes;
  /** Called with `Feed.isUnsettled` after every read. */
  setUnsettled(watch: Watch, isUnsettled: boolean): void;
  /** Called when the watch ends. */
  ended(watch: Watch): void;
}

interface Reader {
  readonly resolve: (result: IteratorResult<WatchItem, undefined>) => void;
  readonly reject: (error: HearsayError) => void;
}

const DONE = { done: true, value: undefined } as const;

/**
 * A running watch. It ends when you leave the loop, abort `signal` or close the store. Iteration throws `StorageFailed`
 * if the store fails.
 */
export class Watch extends Opaque implements AsyncIterableIterator<WatchItem, undefined> {
  /** The prefixes of the keys that the reader may have. */
  #held: Prefixes;
  readonly #prefix: string;
  readonly #host: WatchHost;
  readonly #feed: Feed;
  readonly #signal: AbortSignal | undefined;
  readonly #begin: string | Cursor;
  readonly #items: WatchItem[] = [];
  readonly #readers: Reader[] = [];
  #isReading = false;
  #isListing = false;
  /** See `Cursor`. */
  #evictionNumber: number;
  /** The store's number when the last listing began. It becomes the reader's when that listing ends. */
  #listedNumber = 0;
  #state: 'open' | 'ended' | HearsayError = 'open';

  /** Throws `InvalidClock`, `InvalidOption`, `PathTooLong`. */
  constructor(host: WatchHost, prefix: string, { since, signal, bufferMax = WATCH_BUFFER_DEFAULT }: WatchOptions) {
    super();
    check('prefix', prefix, typeof prefix === 'string', 'a string');
    check('since', since, since === undefined || typeof since === 'string', 'the clock of a watch item');
    check('bufferMax', bufferMax, isCount(bufferMax, 1, WATCH_BUFFER_MAX), 'an integer from 1 to 1,000,000');
    check('signal', signal, signal === undefined || signal instanceof AbortSignal, 'an AbortSignal');
    this.#held = [(this.#prefix = prefix)];
    this.#host = host;
    this.#signal = signal;
    const cursor = since === undefined || since === 'start' ? undefined : cursorOf(since, host.tag);
    this.#feed = new Feed(
      host.source,
      { ...keyRange(prefix), since: cursor?.position ?? (since === 'start' ? since : 'now'), bufferMax },
      host.positions,
    );
    this.#evictionNumber = host.evictionNumber();
    if (cursor !== undefined && this.#mayHaveMissedEviction(cursor)) {
      this.#evictionNumber = cursor.evictionNumber;
      this.#feed.list();
    }
    this.#begin = since ?? { tag: host.tag, position: this.#feed.position, evictionNumber: this.#evictionNumber };
    host.setUnsettled(this, this.#feed.isUnsettled);
    if (signal?.aborted === true) this.end();
    else signal?.addEventListener('abort', this.#abort);
  }

  #mayHaveMissedEviction({ evictionNumber }: Cursor): boolean {
    const interests = this.#host.interests();
    // A device erases a lost space together with its number.
    if (interests?.length === 0) return true;
    // If the whole prefix is held again after an eviction, the feed lists it because of that widening.
    return evictionNumber !== this.#evictionNumber && !holdsAll(interests, [this.#prefix]);
  }

  readonly #abort = (): void => this.end();

  /** The watch's starting position. Pass it as `since` to resume if no item has arrived yet. */
  get clock(): string {
    return typeof this.#begin === 'string' ? this.#begin : textOf(this.#begin);
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  next(): Promise<IteratorResult<WatchItem, undefined>> {
    const item = this.#items.shift();
    if (item !== undefined) return Promise.resolve({ done: false, value: item });
    if (this.#state === 'open') {
      return new Promise((resolve, reject) => {
        this.#readers.push({ resolve, reject });
        this.#read();
      });
    }
    const failure = this.#state;
    this.#state = 'ended';
    return failure === 'ended' ? Promise.resolve(DONE) : Promise.reject(failure);
  }

  return(): Promise<IteratorResult<WatchItem, undefined>> {
    this.end();
    return Promise.resolve(DONE);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.end();
  }

  /**
   * Internal: called when a batch closes, or when none is open. `changed` lists the paths that changed or expired, or
   * is null if there were too many to track.
   */
  batchClosed(changed: readonly Path[] | null): void {
    if (changed === null) this.#feed.missed();
    else this.#feed.changed(changed);
    this.#read();
  }

  /** Internal: the store has keys only under `held`. An eviction is no delete, so a listing reports it. */
  holds(held: Prefixes, mayList = true): void {
    const before = this.#held;
    this.#held = bothOf(held, [this.#prefix]);
    if (!mayList || holdsAll(this.#held, before)) return;
    this.#feed.list();
    this.#read();
  }

  /** Internal: false once the watch has ended or failed. */
  get isOpen(): boolean {
    return this.#state === 'open';
  }

  /** Ends the watch and discards undelivered items. Idempotent. */
  end(): void {
    this.#close('ended');
    this.#items.length = 0;
    for (const { resolve } of this.#readers.splice(0)) resolve(DONE);
  }

  /** Internal: ends the watch with an error, which is delivered once. */
  fail(error: HearsayError): void {
    if (this.#state !== 'open') return;
    this.#close(error);
    const [first, ...others] = this.#readers.splice(0);
    if (first === undefined) return;
    this.#state = 'ended';
    first.reject(error);
    for (const { resolve } of others) resolve(DONE);
  }

  #close(state: 'ended' | HearsayError): void {
    if (this.#state === 'open') this.#host.ended(this);
    this.#state = state;
    this.#signal?.removeEventListener('abort', this.#abort);
  }

  /** Reads a page if a reader is waiting and the feed may have more. */
  #read(): void {
    if (this.#state !== 'open' || this.#isReading || this.#readers.length === 0 || !this.#feed.hasMore) return;
    this.#isReading = true;
    this.#host.atBatchClose((commit) => {
      if (this.#state !== 'open') return;
      let items: WatchItem[];
      try {
        items = this.#itemsOf(this.#feed.read(PAGE_MAX, PAGE_BYTES));
      } catch (error) {
        // A corrupt record cannot be delivered. A resumed watch gets it once it has been repaired from a peer.
        if (error instanceof HearsayError && isCorruptionError(error)) return this.fail(error);
        throw error;
      }
      this.#host.setUnsettled(this, this.#feed.isUnsettled);
      if (commit.isDurable) this.#deliver(items);
      // If the commit fails, the store fails and notifies all its watches.
      else commit.promise.then(() => this.#deliver(items)).catch(() => {});
    });
  }

  #deliver(items: readonly WatchItem[]): void {
    this.#isReading = false;
    if (this.#state !== 'open') return;
    for (const item of items) {
      const reader = this.#readers.shift();
      if (reader === undefined) this.#items.push(item);
      else reader.resolve({ done: false, value: item });
    }
    // A walk may pass over a million dots of other keys, so yield to the event loop between pages.
    if (this.#readers.length > 0) soon(() => this.#read());
  }

  #itemsOf(page: FeedPage | null): WatchItem[] {
    if (page === null) return [];
    const { before, after } = page;
    const { tag } = this.#host;
    const reported = withStocksOnce(page.items);
    const last = reported.at(-1);
    const items: WatchItem[] = [];
    for (const item of reported) {
      if (item.type === 'listing-begins') this.#listedNumber = this.#host.evictionNumber();
      if (item.type === 'listing-ends') this.#evictionNumber = this.#listedNumber;
      const cursor = { tag, position: item === last ? after : before, evictionNumber: this.#evictionNumber };
      if (item.type === 'state') {
        const stock = stockRecordAt(item.path)?.map;
        const change =
          stock === undefined
            ? changeOf(item.path, item.entries, this.#host.nowMs(), cursor)
            : stockChangeOf(this.#host.source, stock, item.path, cursor);
        // A listing omits absent records, such as expired ones.
        if (change.isPresent || !this.#isListing) items.push(change);
      } else {
        this.#isListing = item.type === 'listing-begins';
        const { type } = item;
        items.push(
          visible({
            type,
            get clock() {
              return textOf(cursor);
            },
          }),
        );
      }
    }
    return items;
  }
}

function changeOf(path: Path, entries: readonly Entry[], nowMs: number, cursor: Cursor): WatchChange {
  const { key, fields, type, element } = placeIn(path);
  const isPresent =
    type === 'register' || type === 'counter'
      ? liveEntries(entries, nowMs).length > 0
      : valueOf(type, entries, nowMs) !== undefined;
  const change = visible({
    type,
    key,
    fields,
    ...(element !== undefined && { element }),
    isPresent,
    get state() {
      return stateOf(path, entries, nowMs);
    },
    get clock() {
      return textOf(cursor);
    },
  });
  if (!isPresent) return change;
  // Decode lazily: the value may be large, and the reader may already have it from another watch.
  let value: Value | undefined;
  return Object.defineProperty(change, 'value', {
    get: () => (value ??= readStored(path, () => valueOf(parsePath(path).type, entries, nowMs))),
    enumerable: true,
  });
}

/** Keeps one record of each stock whose amount may have changed. A transfer between holders leaves it as it is. */
function withStocksOnce(items: readonly FeedItem[]): FeedItem[] {
  const maps = new Set<Path>();
  return items.filter((item) => {
    if (item.type !== 'state') return true;
    const map = stockRecordAt(item.path)?.map;
    return map === undefined || (!isTransferPath(item.path) && !maps.has(map) && maps.add(map));
  });
}

/** `path` is that of any record of the stock. Throws `RecordDamaged`. */
function stockChangeOf(source: FeedSource, map: Path, path: Path, cursor: Cursor): WatchChange {
  const scan = (start: Path, end: Path): [Path, readonly Entry[]][] =>
    Array.from(source.records(start, end), ([each, row]) => [each, reportedOf(source, each, row)]);
  const { exists, amount } = new Ledger({ scan }, map);
  const { key, fields } = placeIn(path);
  return visible({
    type: 'stock',
    key,
    fields: fields.slice(0, -1),
    isPresent: exists,
    ...(exists && { value: plainNumber(amount) }),
    state: `${map}\0stock ${exists && amount}`,
    get clock() {
      return textOf(cursor);
    },
  });
}

/** Parses a path, even a corrupt one. A record that was omitted from a listing would be mistaken for a deleted one. */
function placeIn(path: Path): ParsedPath {
  try {
    return parsePath(path);
  } catch {
    return { ...placeOfCorrupt(path), fields: [] };
  }
}

/** The hook that `console.log` calls in Node, Deno and Bun. */
const INSPECT = Symbol.for('nodejs.util.inspect.custom');

/** Makes `console.log` print the values of lazy getters. Hides `state`, which is only for programs. */
const visible = <Item extends object>(item: Item): Item =>
  Object.defineProperty(item, INSPECT, {
    value: () => {
      const { state: _, ...shown } = item as Partial<WatchChange>;
      return shown;
    },
  });

/** A record's dots determine its contents, and the number of live dots determines whether it has expired. */
const stateOf = (path: Path, entries: readonly Entry[], nowMs: number): string =>
  `${path}\0${liveEntries(entries, nowMs).length} ${entries.map(({ actor, n }) => `${actor}${n}`).join(' ')}`;
