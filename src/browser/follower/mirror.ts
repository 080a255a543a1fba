/**
 * A read-only copy of a store that another tab, the leader, writes. It is loaded from IndexedDB once. After that, the
 * leader broadcasts each commit as a numbered *frame* of changes, and the mirror applies it. If a broadcast is lost,
 * the mirror reads that frame from the database, so the loss costs just one read.
 *
 * Invariant: the mirror shows the complete state of the store after some durable commit.
 */
import type { Clock } from '../../../crdts/causality/clock.ts';
import { Engine } from '../../../crdts/engine/engine.ts';
import { refuseUnless } from '../../../crdts/encoding/bytes.ts';
import { hasCode } from '../../../crdts/errors/error.ts';
import { KEYS_END, RECORD_KEYS } from '../../../crdts/engine/key-layout.ts';
import { isBlank } from '../../../crdts/handles/host.ts';
import { BlankRanges } from '../../../crdts/records/blank-ranges.ts';
import { Lists } from '../../../crdts/lists/list-counts.ts';
import { type Path, keyPrefixOf, endOfPrefix } from '../../../crdts/encoding/path.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import type { Key } from '../../../crdts/ordered/store.ts';
import { ShownRecords } from '../../core/replica/data/shown-records.ts';
import type { Snapshot } from '../../platform/storage/contract.ts';
import { MemorySnapshot } from '../../platform/storage/memory.ts';
import {
  type StoreId,
  Database,
  type DatabaseOptions,
  isCleared,
} from '../../platform/storage/indexeddb/indexeddb-frames.ts';
import { type Frame, isPackedFrame, type Marks, RollingLog } from '../../platform/storage/indexeddb/rolling-log.ts';
import { soon } from '../../platform/system/timers.ts';
import { IndexSets } from '../../core/replica/data/index-sets.ts';
import { PendingRemovals } from '../../core/replica/data/pending-removals.ts';
import { ClockBases } from '../../core/sync/clocks/clock-bases.ts';
import type { Watched } from '../../api/store/space/watches.ts';
import { savedIdentity } from '../../core/cluster/identity.ts';
import type { Prefixes } from '../../core/cluster/prefixes.ts';
import { pathsOf } from '../../core/replica/leaves/holding.ts';
import { TrackingStore } from './tracking-store.ts';
import { isMarkPath } from '../../../crdts/deletes/mark-path.ts';

/**
 * Beyond this many, changed keys are folded into the compressed blocks in memory (loaded-store.ts). Deleted keys would
 * otherwise add up forever.
 */
const UNFOLDED_MAX = 20_000;

export class Mirror {
  readonly isMirror = true;
  readonly #database: Database;
  readonly #changed: (paths: readonly Path[] | null) => void;
  readonly lists: Lists = new Lists(() => this.engine.mayHaveDeadlines);
  /** The key prefixes that the store holds. The same object until they change. */
  interests: Prefixes = null;
  readonly #blanks = new BlankRanges();
  #memory = new TrackingStore(this.lists, this.#blanks);
  #log = new RollingLog();
  #engine: Engine | undefined;
  #bases: ClockBases | undefined;
  #shownRecords: ShownRecords | undefined;
  #reading: Promise<void> | undefined;
  /** The read that follows `#reading`, if one has been requested. */
  #nextRead: Promise<void> | undefined;
  #isFolding = false;

  /** `changed` is called after each update with the changed paths, or with null after a reload or if there are too many to list. */
  constructor(options: DatabaseOptions, changed: (paths: readonly Path[] | null) => void) {
    this.#database = new Database(options);
    this.#changed = changed;
  }

  /** See `DatabaseOptions`. */
  get storeId(): StoreId | undefined {
    return this.#database.storeId;
  }

  /** The number of the last frame. */
  get last(): number {
    return this.#log.next - 1;
  }

  /** The progress mark of each tab, as of the last frame (src/browser/forwarded-writes/applier.ts). */
  get marks(): Marks {
    return this.#log.marks;
  }

  has(key: Key): boolean {
    return this.#memory.seen.get(key) !== undefined;
  }

  /** For reading only. A new engine is created after each change. */
  get engine(): Engine {
    return (this.#engine ??= new Engine(this.#memory.seen));
  }

  /** For reading only. */
  get indexSets(): IndexSets {
    return new IndexSets(this.engine);
  }

  /** See `FeedPositions`. */
  position(): Clock {
    return this.#clockBases.position();
  }

  missing(position: Clock): Clock {
    return this.#clockBases.missing(position);
  }

  get #clockBases(): ClockBases {
    return (this.#bases ??= new ClockBases(this.engine));
  }

  get #shown(): ShownRecords {
    return (this.#shownRecords ??= new ShownRecords(this.engine, new PendingRemovals(this.engine), () => Date.now()));
  }

  entries(path: Path): readonly Entry[] {
    return this.#shown.entries(path);
  }

  /** See `Host`. */
  scan(start: Path, end: Path, reverse: boolean, maySkip = false): Generator<readonly [Path, readonly Entry[]]> {
    if (!maySkip) return this.#scan(start, end, reverse);
    return this.#blanks.scan((from, to) => this.#scan(from, to, reverse), isBlank, start, end, reverse);
  }

  *#scan(start: Path, end: Path, reverse: boolean): Generator<readonly [Path, readonly Entry[]]> {
    // A frame may arrive during the scan, and replace `#shown`.
    for (const [path, row] of this.engine.records(start, end, reverse)) yield [path, this.#shown.of(path, row)];
  }

  /** Returns a snapshot of the current contents. Later changes do not affect it. */
  snapshot(): Snapshot {
    return new MemorySnapshot(this.#memory.seen.range('', '\u0100'), new Map(), () => {});
  }

  /**
   * Applies frames from the leader, in order. Returns false if a read is in progress, an earlier frame is missing, or a
   * frame has another format. Then call `catchUp`.
   */
  take(frames: readonly Pick<Frame, 'number' | 'bytes'>[]): boolean {
    if (this.#reading !== undefined || (frames[0]?.number ?? 0) > this.#log.next) return false;
    if (!frames.every(({ bytes }) => this.#hasLayoutOf(bytes))) return false;
    try {
      for (const { number, bytes } of frames) if (number === this.#log.next) this.#load(number, bytes);
    } catch (error) {
      if (hasCode(error, ['FormatTooNew'])) return false;
      throw error;
    }
    this.#notify();
    return true;
  }

  /** The frame that migrates the store moves every record, so the mirror must then be loaded again. */
  #hasLayoutOf(frame: Uint8Array): boolean {
    return isPackedFrame(frame) === this.#log.isPacked;
  }

  #load(number: number, bytes: Uint8Array): void {
    refuseUnless(this.#hasLayoutOf(bytes), 'the layout of a frame');
    this.#memory.seen.changing?.('');
    this.#memory.applyFrame((store) => this.#log.load(number, bytes, store));
  }

  /** Reads the missing frames from the database. Throws `StorageFailed`, `StorageCleared` or `FormatTooNew`. */
  catchUp(): Promise<void> {
    if (this.#reading === undefined) return this.#beginRead();
    // The read in progress may show an older state. Wait for one more, and no longer: while another tab writes without a
    // pause, each read is followed by another.
    this.#nextRead ??= this.#reading
      .catch(() => {})
      .then(() => {
        this.#nextRead = undefined;
        return this.#reading ?? this.#beginRead();
      });
    return this.#nextRead;
  }

  #beginRead(): Promise<void> {
    this.#reading = this.#read().finally(() => (this.#reading = undefined));
    return this.#reading;
  }

  async #read(): Promise<void> {
    try {
      await (this.last === 0 ? this.#reload() : this.#readNew());
    } catch (error) {
      if (isCleared(error)) throw error;
      // Reload everything. For example, the log may have rolled past the next frame that the mirror needs.
      try {
        await this.#database.again(() => this.#reload());
      } catch (error) {
        throw this.#database.failureOf(error);
      }
    }
    this.#notify();
  }

  async #reload(): Promise<void> {
    const [memory, log] = [new TrackingStore(this.lists, this.#blanks), new RollingLog()];
    await log.loadAll((take) => this.#database.read(0, take, memory.loadSegments), memory);
    memory.changed = null;
    if (log.isPacked) memory.usePacks();
    [this.#memory, this.#log] = [memory, log];
  }

  async #fold(): Promise<void> {
    this.#isFolding = true;
    for (let next = ''; next !== KEYS_END; ) {
      await new Promise<void>(soon);
      ({ next } = this.#memory.fold(next, { frame: this.last, undo: [] }));
    }
    this.#isFolding = false;
  }

  async #readNew(): Promise<void> {
    await this.#database.read(this.last, (number, bytes) => this.#load(number, bytes));
    this.#log.loaded();
  }

  #notify(): void {
    if (!this.#isFolding && this.#log.usesBlocks && this.#memory.changeCount > UNFOLDED_MAX) void this.#fold();
    this.#engine = undefined;
    this.#bases = undefined;
    this.#shownRecords = undefined;
    const interests = savedIdentity(this.#memory)?.interests ?? null;
    if (JSON.stringify(interests) !== JSON.stringify(this.interests)) this.interests = interests;
    const { changed, haveRemovalsChanged } = this.#memory;
    this.#memory.changed = new Set();
    this.#memory.haveRemovalsChanged = false;
    // A sliced removal has started to hide records, or the contents were reloaded.
    if (haveRemovalsChanged || changed === null) this.#forgetShown('');
    this.#changed(changed && this.#withoutEvicted(this.#withCovered(changed)));
  }

  #forgetShown(prefix: Path): void {
    this.lists.forget(prefix);
    this.#blanks.forget(prefix);
  }

  /** Adds the other records of the keys with marks, because a delete or restore changes how they read. */
  #withCovered(changed: Set<Path>): Path[] {
    const { engine } = this;
    const keys = [...changed].filter((path) => isMarkPath(path) || engine.marks.has(path)).map(keyPrefixOf);
    for (const key of new Set(keys)) {
      this.#forgetShown(key);
      for (const [path] of engine.storedRows(key, endOfPrefix(key))) changed.add(path);
    }
    return [...changed];
  }

  /**
   * Filters out the records that were dropped because the store stopped holding their prefix. That is not a change to
   * the data.
   */
  #withoutEvicted(changed: readonly Path[]): readonly Path[] {
    if (this.interests === null) return changed;
    const held = pathsOf(this.interests);
    const isThere = (path: Path): boolean => this.#memory.seen.get(RECORD_KEYS + path) !== undefined;
    return changed.filter((path) => held.some((prefix) => path.startsWith(prefix)) || isThere(path));
  }

  close(): void {
    this.#database.close();
  }
}

/** Adapts a mirror for watches, always using its current engine. */
export const watchedIn = (mirror: Mirror): Watched => ({
  get clock() {
    return mirror.engine.clock;
  },
  get store() {
    return mirror.engine.store;
  },
  unadvertisedUpTo: (actor) => mirror.engine.unadvertisedUpTo(actor),
  get hasCausalContext() {
    return mirror.engine.hasCausalContext;
  },
  get marks() {
    return mirror.engine.marks;
  },
  read: (path) => mirror.engine.read(path),
  records: (start, end) => mirror.engine.records(start, end),
  walk: (remaining, limit) => mirror.engine.walk(remaining, limit),
  expired: (nowMs, limit, afterMs) => mirror.engine.expired(nowMs, limit, afterMs),
});
