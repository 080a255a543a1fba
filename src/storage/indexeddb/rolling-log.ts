/**
 * A log of commits that has a whole store in it, and stays below four times its size: how a store that lives in memory is
 * kept where there is no tree on a disk, as in a browser. Pure: where frames are put is `indexeddb.ts`' business.
 *
 * Each commit is one frame. It has what was changed, and, while the log is more than twice the store, also the next entries
 * of a *pass* over everything there is, in the order of keys. When a pass has come to the end, all that is older than its
 * beginning is not needed any more:
 *
 *     frames   1  2  3  4  5  6  7         4 begins a pass: it has some changes, and the entries from the first key on
 *                       ╰── a … k … z      7 ends it: with 4–7 every entry is there, and 1–3 can go
 *
 * A frame says which is the oldest that is needed with it, and where its pass stands; so a log goes on where it was left.
 *
 * Always true: the frames from `from` to the last, read in order, make the store as it was when the last one was made.
 */
import { Reader, refuseUnless, Writer } from '../../../crdts/bytes.ts';
import type { Key, OrderedStore } from '../../../crdts/store.ts';

export interface Frame {
  readonly number: number;
  readonly bytes: Uint8Array;
  /** The oldest frame that is still needed; those before it may be deleted together with writing this one. */
  readonly from: number;
}

const VERSION = 1;

/** Below it the log is not made smaller: a few frames are read at once anyway. */
const LOG_BYTES_MIN = 256 * 1024;
/** How much larger than the store the log may be before a pass begins. */
const LOG_RATIO = 2;
/** Bytes of a pass for each byte of changes: less lets the log grow further until the pass has ended. */
const PASS_RATIO = 2;

/** Numbers by name, few and small: each frame has all of them. */
export class Marks {
  readonly #marks = new Map<string, number>();
  isChanged = false;

  get(name: string): number | undefined {
    return this.#marks.get(name);
  }

  /** undefined: it is no longer needed. */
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
  /** Of each frame from `#from` on. */
  readonly #sizes: number[] = [];
  #from = 1;
  #logBytes = 0;
  /** Of all entries: keys and values. */
  #storeBytes = 0;
  /** Where the pass stands: the number of its first frame, and the next key. null: none is under way. */
  #pass: { readonly since: number; readonly next: Key } | null = null;
  /** What the last frame that was loaded says is the oldest one needed. */
  #needed = 0;

  /** There is something to write, also where the store has not changed. */
  get hasNews(): boolean {
    return this.marks.isChanged;
  }

  get next(): number {
    return this.#from + this.#sizes.length;
  }

  /**
   * The frame for a commit. `changes`: the keys that were written since the last one, with the value that each had before it;
   * `store` has the new ones.
   */
  append(changes: ReadonlyMap<Key, Uint8Array | undefined>, store: OrderedStore): Frame {
    const number = this.next;
    const entries = new Writer();
    for (const [key, before] of changes) {
      const value = store.get(key);
      this.#storeBytes += sizeOf(key, value) - sizeOf(key, before);
      write(entries, key, value);
    }
    if (this.#pass === null && this.#logBytes > LOG_BYTES_MIN + LOG_RATIO * this.#storeBytes)
      this.#pass = { since: number, next: '' };
    if (this.#pass !== null) this.#goOn(this.#pass, entries, store);
    const head = new Writer();
    head.varint(VERSION);
    head.varint(this.#from);
    head.varint(this.#pass?.since ?? 0);
    head.byteStringBlob(this.#pass?.next ?? '');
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
    // Every entry stands in this frame, or in one since the pass began.
    this.#forgetBefore(since);
    this.#pass = null;
  }

  #note(bytes: number): void {
    this.#sizes.push(bytes);
    this.#logBytes += bytes;
  }

  /**
   * Puts the next frame of a log that was written before into a store that was empty: each there is, the oldest first, and then
   * `loaded`. Throws `Malformed` where one is missing or is not what was written.
   */
  load(number: number, bytes: Uint8Array, store: OrderedStore): void {
    if (this.#sizes.length === 0) this.#from = number;
    refuseUnless(number === this.next, `frame ${this.next} of the log is missing`);
    const reader = new Reader(bytes);
    refuseUnless(reader.varint() === VERSION, 'the version of the log');
    this.#needed = reader.varint();
    const [since, next] = [reader.varint(), reader.byteStringBlob()];
    this.#pass = since === 0 ? null : { since, next };
    this.marks.read(reader);
    while (!reader.done) this.#read(reader, store);
    this.#note(bytes.length);
  }

  #read(reader: Reader, store: OrderedStore): void {
    const key = reader.byteStringBlob();
    const length = reader.varint();
    // A copy: a view would keep all of the frame in memory.
    const value = length === 0 ? undefined : copyOf(reader.bytes(length - 1));
    this.#storeBytes += sizeOf(key, value) - sizeOf(key, store.get(key));
    if (value === undefined) store.delete(key);
    else store.put(key, value);
  }

  /** All frames were read that there are: those to come go on behind them, whoever writes them. */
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

/** A key, and the length of its value plus one; 0 of one that was deleted. */
function write(writer: Writer, key: Key, value: Uint8Array | undefined): void {
  writer.byteStringBlob(key);
  writer.varint(value === undefined ? 0 : value.length + 1);
  if (value !== undefined) writer.bytes(value);
}

const copies = new Writer();

/** Small ones share a buffer. One for each would take a sixth of the time in which a large store is read. */
const copyOf = (bytes: Uint8Array): Uint8Array => {
  copies.reset().bytes(bytes);
  return copies.finish();
};
