/**
 * The copy of a store that another tab writes: read from the browser's database once, then kept up by the frames that the writer
 * sends. What is missing between two of them is read from the database, so a frame that was lost costs a look, and nothing else.
 *
 * Always true: it shows the store as it was after some durable commit, whole.
 */
import { decodeRow, Engine } from '../../crdts/engine.ts';
import { Lists } from '../../crdts/list-counts.ts';
import { MemoryStore } from '../../crdts/memory.ts';
import type { Path } from '../../crdts/path.ts';
import type { Entry } from '../../crdts/record.ts';
import type { Key } from '../../crdts/store.ts';
import type { Snapshot } from '../storage/contract.ts';
import { MemorySnapshot } from '../storage/memory.ts';
import { type Birth, Database, type DatabaseOptions, isCleared } from '../storage/indexeddb/indexeddb-frames.ts';
import { type Frame, type Marks, RollingLog } from '../storage/indexeddb/rolling-log.ts';
import { RemovalNotes } from '../replica/removal-notes.ts';
import type { Watched } from '../store/watches.ts';
import { savedIdentity } from '../cluster/identity.ts';
import { pathsOf } from '../replica/holding.ts';

/** More are not noted one by one: whoever watches looks at all. */
const CHANGED_MAX = 10_000;

export class Mirror {
  readonly #database: Database;
  readonly #changed: (paths: readonly Path[] | null) => void;
  readonly lists = new Lists();
  #memory = new NotingStore(this.lists);
  #log = new RollingLog();
  #engine: Engine | undefined;
  #notes: RemovalNotes | undefined;
  #reading: Promise<void> | undefined;
  #isBehind = false;

  /** `changed`: told of the paths that have, or null: too many to name. */
  constructor(options: DatabaseOptions, changed: (paths: readonly Path[] | null) => void) {
    this.#database = new Database(options);
    this.#changed = changed;
  }

  /** See `DatabaseOptions`. */
  get birth(): Birth | undefined {
    return this.#database.birth;
  }

  /** The number of the last frame. */
  get last(): number {
    return this.#log.next - 1;
  }

  get marks(): Marks {
    return this.#log.marks;
  }

  /** For reading alone. Another one after each change. */
  get engine(): Engine {
    return (this.#engine ??= new Engine(this.#memory));
  }

  get #removals(): RemovalNotes {
    return (this.#notes ??= new RemovalNotes(this.engine));
  }

  entries(path: Path): readonly Entry[] {
    return this.#removals.seen(path, this.engine.read(path).entries);
  }

  *scan(start: Path, end: Path, reverse: boolean): Generator<readonly [Path, readonly Entry[]]> {
    for (const [path, { entries }] of this.engine.rows(start, end, reverse)) {
      yield [path, this.#removals.seen(path, entries)];
    }
  }

  /** What it shows now, and goes on to show. */
  snapshot(): Snapshot {
    return new MemorySnapshot(this.#memory.range('', '\u0100'), new Map(), () => {});
  }

  /** Frames from whoever writes, in their order. Returns false where one before them is missing: `catchUp` brings it. */
  take(frames: readonly Pick<Frame, 'number' | 'bytes'>[]): boolean {
    if (this.#reading !== undefined || (frames[0]?.number ?? 0) > this.#log.next) return false;
    for (const { number, bytes } of frames) if (number === this.#log.next) this.#log.load(number, bytes, this.#memory);
    this.#tell();
    return true;
  }

  /** Reads what the database has and this lacks. Throws `StorageFailed`, `StorageCleared`. */
  catchUp(): Promise<void> {
    // What is read already is of an earlier moment.
    this.#isBehind = true;
    this.#reading ??= this.#readAll().finally(() => (this.#reading = undefined));
    return this.#reading;
  }

  async #readAll(): Promise<void> {
    while (this.#isBehind) {
      this.#isBehind = false;
      await this.#read();
    }
  }

  async #read(): Promise<void> {
    try {
      await this.#readFrom(this.last);
    } catch (error) {
      if (isCleared(error)) throw error;
      // The log has gone on without it: what it needs next is not there any more.
      const before = this.#memory;
      try {
        await this.#database.again(() => this.#readAnew());
      } catch (error) {
        this.#memory = before;
        throw this.#database.failureOf(error);
      }
      this.#memory.changed = null;
    }
    this.#tell();
  }

  async #readAnew(): Promise<void> {
    this.#memory = new NotingStore(this.lists);
    this.#log = new RollingLog();
    await this.#readFrom(0);
  }

  async #readFrom(last: number): Promise<void> {
    await this.#database.read(last, (number, bytes) => this.#log.load(number, bytes, this.#memory));
    this.#log.loaded();
  }

  #tell(): void {
    this.#engine = undefined;
    this.#notes = undefined;
    const { changed, hasNoted } = this.#memory;
    this.#memory.changed = new Set();
    this.#memory.hasNoted = false;
    // What is being removed in slices is hidden from now on, or another memory is read.
    if (hasNoted || changed === null) this.lists.forget('');
    if (changed === null || changed.size > 0) this.#changed(changed === null ? null : this.#withoutLetGo([...changed]));
  }

  /** That a record is not held here any more is no change of it. */
  #withoutLetGo(changed: readonly Path[]): readonly Path[] {
    const interests = savedIdentity(this.#memory)?.interests ?? null;
    if (interests === null) return changed;
    const held = pathsOf(interests);
    const isThere = (path: Path): boolean => this.#memory.get(RECORDS + path) !== undefined;
    return changed.filter((path) => held.some((prefix) => path.startsWith(prefix)) || isThere(path));
  }

  close(): void {
    this.#database.close();
  }
}

/** For watches: the engine of the moment. */
export const watchedIn = (mirror: Mirror): Watched => ({
  get clock() {
    return mirror.engine.clock;
  },
  unadvertisedUpTo: (actor) => mirror.engine.unadvertisedUpTo(actor),
  get hasCausalContext() {
    return mirror.engine.hasCausalContext;
  },
  read: (path) => mirror.engine.read(path),
  rows: (start, end) => mirror.engine.rows(start, end),
  walk: (remaining, limit) => mirror.engine.walk(remaining, limit),
  expired: (nowMs, limit, afterMs) => mirror.engine.expired(nowMs, limit, afterMs),
});

/** Notes which records have changed. A log repeats entries that have not. */
class NotingStore extends MemoryStore {
  changed: Set<Path> | null = new Set();
  /** Also which removals are under way. */
  hasNoted = false;
  readonly #lists: Lists;

  constructor(lists: Lists) {
    super();
    this.#lists = lists;
  }

  override put(key: Key, value: Uint8Array): void {
    const before = this.get(key);
    if (before !== undefined && isEqual(before, value)) return;
    super.put(key, value);
    this.#note(key, before, value);
  }

  override delete(key: Key): void {
    const before = this.get(key);
    if (before === undefined) return;
    super.delete(key);
    this.#note(key, before);
  }

  #note(key: Key, ...versions: readonly (Uint8Array | undefined)[]): void {
    if (key.startsWith(REMOVALS)) this.hasNoted = true;
    if (!key.startsWith(RECORDS)) return;
    const path = key.slice(RECORDS.length);
    if (!this.#lists.isEmpty) this.#lists.changed(path, ...versions.map(entriesOf));
    this.changed?.add(path);
    if (this.changed !== null && this.changed.size > CHANGED_MAX) this.changed = null;
  }
}

/** Of the one shard there is: see crdts/engine.ts. */
const RECORDS = 'r\0\0';
/** Their notes: see replica/removal-notes.ts. */
const REMOVALS = 'p';

const entriesOf = (row: Uint8Array | undefined): readonly Entry[] => (row && decodeRow(row)?.entries) ?? [];

const isEqual = (a: Uint8Array, b: Uint8Array): boolean => a.length === b.length && a.every((byte, i) => byte === b[i]);
