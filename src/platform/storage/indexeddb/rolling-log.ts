/**
 * A self-compacting log of commits. It persists an in-memory store where there is no LMDB, as in a browser, and stays
 * below four times the size of the store. This module does no I/O. indexeddb.ts stores the log.
 *
 * Each commit appends one *frame*, which holds the changed entries. Once the log is more than twice the size of the
 * store, a compaction *pass* starts. During a pass, each new frame also gets a copy of the store's next few entries, in
 * key order. When the pass has copied the last key, the frames before its start are obsolete:
 *
 *     frames   1  2  3  4  5  6  7         4 starts a pass: it holds its changes and the entries from the first key on
 *                       ╰── a … k … z      7 ends the pass: 4–7 hold every entry, so 1–3 can be deleted
 *
 * Each frame records the oldest frame still needed (`from`) and the position of the pass, so a reopened log resumes
 * where it stopped.
 *
 * The pass of a large store writes blocks instead (block-pass.ts), and its frames hold only changes.
 *
 * Invariant: replaying the oldest needed frame and all later ones, over any blocks, gives the state of the store at the
 * last commit.
 *
 * The bytes of a frame are a stored format. Follower tabs also replay them (src/browser/follower/mirror.ts). A change
 * to what `append` writes needs a new version of the frames.
 */
import { copyOf, Reader, refuseUnless, Writer } from '../../../../crdts/encoding/bytes.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { KEY_BYTES_MAX, type Key, type OrderedStore } from '../../../../crdts/ordered/store.ts';
import type { LoadedStore } from './loaded-store.ts';

export interface Frame {
  readonly number: number;
  readonly bytes: Uint8Array;
  /** The oldest frame still needed. Earlier frames may be deleted in the transaction that writes this one. */
  readonly from: number;
}

/** Frames of version 1 have the same bytes. They were written before a store had split a large counter. */
const VERSION = 2;
/** Added to the version once the store may have blocks. */
const WITH_BLOCKS = 1;
/** Added to the version once the store is packed (layout.ts). */
const PACKED = 2;

/** Smaller logs are not compacted, because they load quickly anyway. */
const LOG_BYTES_MIN = 256 * 1024;
/** A pass starts when the log exceeds the size of the store by this factor. */
const LOG_RATIO = 2;
/** Bytes that a pass copies per byte of changes. A lower ratio lets the log grow more before the pass ends. */
const PASS_RATIO = 2;

/** In the place of a pass's next key, once the log is incomplete without the blocks. Their loss is then detected. */
const NEEDS_BLOCKS = 'b';

export const isPackedFrame = (frame: Uint8Array): boolean => frame[0]! >= VERSION + PACKED;

/** Calls `take` with each frame of a log, oldest first. */
export type FrameSource = (take: (number: number, bytes: Uint8Array) => void) => Promise<void>;

/** Named numbers stored with the log. Keep them few and small, because every frame contains all of them. */
export class Marks {
  readonly #marks = new Map<string, number>();
  isChanged = false;

  get(name: string): number | undefined {
    return this.#marks.get(name);
  }

  /** Undefined deletes the mark. */
  set(name: string, value: number | undefined): void {
    if (value === undefined) this.#marks.delete(name);
    else this.#marks.set(name, value);
    this.isChanged = true;
  }

  get names(): readonly string[] {
    return [...this.#marks.keys()];
  }

  write(writer: Writer): void {
    writer.varint(this.#marks.size);
    for (const [name, value] of this.#marks) {
      writer.byteStringBlob(name);
      writer.varint(value);
    }
    this.isChanged = false;
  }

  read(reader: Reader): void {
    this.#marks.clear();
    for (let count = reader.varint(); count > 0; count--) this.#marks.set(reader.byteStringBlob(), reader.varint());
  }
}

export class RollingLog {
  readonly marks = new Marks();
  /** Whether the entries have the packed layout (layout.ts), as of the last frame loaded and for the next. */
  isPacked = false;
  /** The size of each frame, starting at `#from`. */
  readonly #sizes: number[] = [];
  #from = 1;
  #logBytes = 0;
  #storeBytes = 0;
  #changedBytes = 0;
  #needsBlocks = false;
  /** The current pass, if any: the number of its first frame and the next key to copy. */
  #pass: { readonly since: number; readonly next: Key } | null = null;
  /** The oldest frame needed, according to the last frame loaded. */
  #needed = 0;
  #usesBlocks = false;

  /** Whether a frame must be written even if no entry has changed. */
  get needsFrame(): boolean {
    return this.marks.isChanged;
  }

  get next(): number {
    return this.#from + this.#sizes.length;
  }

  /** The total size of all keys and values. Once the store uses blocks, only its changes are meaningful. */
  get storeBytes(): number {
    return this.#storeBytes;
  }

  /** The size of all frames loaded or appended, plus the room that the appended ones have freed. It only grows. */
  get changedBytes(): number {
    return this.#changedBytes;
  }

  get usesBlocks(): boolean {
    return this.#usesBlocks;
  }

  /** Leaves compaction to block-pass.ts from now on. */
  useBlocks(): void {
    this.#usesBlocks = true;
    this.#pass = null;
  }

  /** Call it when the stored blocks include all frames before `number`. */
  foldedBefore(number: number): void {
    this.#needsBlocks = true;
    this.#forgetBefore(number);
  }

  /**
   * Builds the frame for a commit. `changes` maps each key written since the last commit to its previous value. `store`
   * holds the new values.
   */
  append(changes: ReadonlyMap<Key, Uint8Array | undefined>, store: OrderedStore): Frame {
    const number = this.next;
    const entries = new Writer();
    for (const [key, before] of changes) {
      const value = store.get(key);
      const growth = sizeOf(key, value) - sizeOf(key, before);
      this.#storeBytes += growth;
      if (growth < 0) this.#changedBytes -= growth;
      write(entries, key, value);
    }
    if (!this.usesBlocks && this.#pass === null && this.#logBytes > LOG_BYTES_MIN + LOG_RATIO * this.#storeBytes)
      this.#pass = { since: number, next: '' };
    if (this.#pass !== null) this.#goOn(this.#pass, entries, store);
    const head = new Writer();
    head.varint(VERSION + (this.#usesBlocks ? WITH_BLOCKS : 0) + (this.isPacked ? PACKED : 0));
    head.varint(this.#from);
    head.varint(this.#pass?.since ?? 0);
    head.byteStringBlob(this.#pass?.next ?? (this.#needsBlocks ? NEEDS_BLOCKS : ''));
    this.marks.write(head);
    const bytes = new Uint8Array(head.length + entries.length);
    bytes.set(head.view());
    bytes.set(entries.view(), head.length);
    this.#note(bytes.length);
    return { number, bytes, from: this.#from };
  }

  /** Writes the next entries of the pass. */
  #goOn({ since, next }: { since: number; next: Key }, entries: Writer, store: OrderedStore): void {
    const end = (1 + PASS_RATIO) * entries.length;
    for (const [key, value] of store.range(next, PAST_ALL_KEYS)) {
      if (entries.length >= end) {
        this.#pass = { since, next: key };
        return;
      }
      write(entries, key, value);
    }
    // Every entry is in a frame written since the pass started.
    this.#forgetBefore(since);
    this.#pass = null;
  }

  #note(bytes: number): void {
    this.#sizes.push(bytes);
    this.#logBytes += bytes;
    this.#changedBytes += bytes;
  }

  /**
   * Loads a whole log into an empty store. `read` must give the store its segments first. Throws `Malformed` if a frame is
   * missing or corrupt.
   */
  async loadAll(read: FrameSource, store: LoadedStore): Promise<void> {
    await read((number, bytes) =>
      readEntries(this.#begin(number, bytes), (key, value) => store.replay(number, key, value)),
    );
    this.loaded();
    const { segments } = store;
    refuseUnless(segments.length > 0 || !this.#needsBlocks, 'a segment is missing');
    refuseUnless(
      segments.every(({ frame }) => frame < this.next),
      `frame ${this.next} of the log is missing`,
    );
    if (segments.length === 0) this.#storeBytes = store.replayedBytes;
  }

  /**
   * Replays the next frame into `store`. Call `loaded` after the last one. Throws `Malformed` if a frame is missing or
   * corrupt.
   */
  load(number: number, bytes: Uint8Array, store: Pick<OrderedStore, 'put' | 'delete'>): void {
    // Copy the value, because a view would keep the whole frame in memory.
    readEntries(this.#begin(number, bytes), (key, value) =>
      value ? store.put(key, copyOf(value)) : store.delete(key),
    );
  }

  /** Reads the head of a frame. Returns a reader at its first entry. Throws `Malformed` or `FormatTooNew`. */
  #begin(number: number, bytes: Uint8Array): Reader {
    if (this.#sizes.length === 0) this.#from = number;
    refuseUnless(number === this.next, `frame ${this.next} of the log is missing`);
    const reader = new Reader(bytes);
    const version = reader.varint();
    if (version > VERSION + WITH_BLOCKS + PACKED)
      throw new HearsayError('FormatTooNew', 'A newer version of this app has written the store. Reload the page.');
    refuseUnless(version > 0, 'the version of the log');
    this.isPacked = isPackedFrame(bytes);
    this.#usesBlocks = version - (this.isPacked ? PACKED : 0) === VERSION + WITH_BLOCKS;
    this.#needed = reader.varint();
    const [since, next] = [reader.varint(), reader.byteStringBlob()];
    this.#pass = since === 0 ? null : { since, next };
    this.#needsBlocks = since === 0 && next === NEEDS_BLOCKS;
    this.marks.read(reader);
    this.#note(bytes.length);
    return reader;
  }

  /** Call after the last frame is loaded. New frames, from any writer, continue after it. */
  loaded(): void {
    refuseUnless(this.#needed === 0 || this.#needed >= this.#from, `frame ${this.#needed} of the log is missing`);
    this.#forgetBefore(this.#needed);
  }

  #forgetBefore(number: number): void {
    while (this.#from < number) {
      this.#logBytes -= this.#sizes.shift() as number;
      this.#from++;
    }
  }
}

const PAST_ALL_KEYS: Key = '\u0100';

const sizeOf = (key: Key, value: Uint8Array | undefined): number =>
  value === undefined ? 0 : key.length + value.length;

/** Writes the key, the value's length plus one (0 for a deletion), and the value. */
function write(writer: Writer, key: Key, value: Uint8Array | undefined): void {
  writer.byteStringBlob(key);
  writer.varint(value === undefined ? 0 : value.length + 1);
  if (value !== undefined) writer.bytes(value);
}

/** Reads what `write` wrote, up to the end of the frame. The values are views. */
function readEntries(reader: Reader, take: (key: Key, value: Uint8Array | undefined) => void): void {
  while (!reader.done) {
    const key = reader.byteStringBlob();
    refuseUnless(key.length > 0 && key.length <= KEY_BYTES_MAX, 'an entry of the log');
    const length = reader.varint();
    take(key, length === 0 ? undefined : reader.bytes(length - 1));
  }
}
