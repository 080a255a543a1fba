/**
 * The contents of a browser's store in memory. The entries that were in the log (rolling-log.ts) when it was opened
 * stay in their stored form, in one buffer with a sorted table of offsets. Making a string, an array and a Map entry of
 * each would take most of the time of a reload, and more memory than the data. Later writes go to a `MemoryStore`.
 *
 *     loaded     a  b  c  d        b was overwritten and c was deleted, so both are marked as replaced
 *     written       b        e     a range merges the two
 *
 * Invariant: a key is either written or live among the loaded entries, never both.
 * Known limits: the bytes of a replaced entry stay in memory until the store is opened again. Finding a loaded key takes a
 * binary search, which is slower than a Map.
 */
import { byteStringAt, concat, copyOf, Reader, refuseUnless } from '../../../../crdts/bytes.ts';
import { MemoryStore } from '../../../../crdts/memory.ts';
import { firstIndex } from '../../../../crdts/search.ts';
import { KEY_BYTES_MAX, type Key, type OrderedStore, type RangeOptions } from '../../../../crdts/store.ts';
import { sortedKeys } from './key-sort.ts';

/** If less than this share of the log is live, the live entries are copied and the rest is freed. */
const LIVE_SHARE_MIN = 0.75;

type Entry = readonly [Key, Uint8Array];

/** The entries of consecutive frames, oldest first. */
export class LogEntries {
  readonly parts: Uint8Array[] = [];
  /** Where each key starts and ends in the concatenated parts, and where its value ends. */
  readonly starts: number[] = [];
  readonly ends: number[] = [];
  readonly stops: number[] = [];
  /** Of each key with its value. 0 for a deletion. */
  readonly sizes: number[] = [];
  #length = 0;

  /** Adds the entries of one frame. Throws `Malformed`. */
  add(part: Uint8Array): void {
    for (const reader = new Reader(part); !reader.done; ) {
      const keyLength = reader.varint();
      this.starts.push(this.#length + reader.at);
      this.ends.push(this.#length + (reader.at += keyLength));
      const length = reader.varint();
      if (length > 0) reader.at += length - 1;
      this.stops.push(this.#length + reader.at);
      this.sizes.push(length && keyLength + length - 1);
      refuseUnless(reader.left >= 0 && keyLength > 0 && keyLength <= KEY_BYTES_MAX, 'an entry of the log');
    }
    this.parts.push(part);
    this.#length += part.length;
  }
}

export class LoadedStore implements OrderedStore {
  readonly #written = new MemoryStore();
  #bytes: Uint8Array = new Uint8Array(0);
  /** Where each loaded key starts and ends in `#bytes`, in key order. */
  #starts = new Int32Array(0);
  #ends = this.#starts;
  /** 1 for each loaded entry that has not been replaced. */
  #isLive = new Uint8Array(0);
  /** The result of the last search. */
  #found = 0;

  /** Sets the contents of an empty store, and consumes the entries. Returns the total size of its keys and values. */
  fill({ parts, starts, ends, stops, sizes }: LogEntries): number {
    const bytes = (this.#bytes = concat(parts));
    const order = sortedKeys(bytes, starts, ends).filter((i) => sizes[i]! > 0);
    const size = order.reduce((sum, i) => sum + sizes[i]!, 0);
    const liveBytes = order.reduce((sum, i) => sum + stops[i]! - starts[i]!, 0);
    if (liveBytes < LIVE_SHARE_MIN * bytes.length) {
      this.#bytes = new Uint8Array(liveBytes);
      let at = 0;
      for (const i of order) {
        const entry = bytes.subarray(starts[i], stops[i]);
        this.#bytes.set(entry, at);
        ends[i]! += at - starts[i]!;
        starts[i] = at;
        at += entry.length;
      }
    }
    this.#starts = order.map((i) => starts[i]!);
    this.#ends = order.map((i) => ends[i]!);
    this.#isLive = new Uint8Array(order.length).fill(1);
    return size;
  }

  get(key: Key): Uint8Array | undefined {
    const written = this.#written.get(key);
    if (written !== undefined) return written;
    const i = this.#find(key);
    return this.#isLive[i] === 1 ? this.#valueAt(i) : undefined;
  }

  put(key: Key, value: Uint8Array): void {
    const { size } = this.#written;
    this.#written.put(key, value);
    if (this.#written.size > size) this.#replace(key);
  }

  delete(key: Key): void {
    this.#written.delete(key);
    this.#replace(key);
  }

  *range(start: Key, end: Key, { reverse = false, limit = Infinity }: RangeOptions = {}): Generator<Entry, void> {
    const written = this.#written.range(start, end, { reverse });
    const from = this.#indexOf(start);
    const isLive = this.#isLive.subarray(from, this.#indexOf(end));
    // A native search skips replaced entries, of which a queue or a large removal leaves long runs.
    const after = (i: number): number =>
      reverse ? (i > 0 ? isLive.lastIndexOf(1, i - 1) : -1) : isLive.indexOf(1, i + 1);
    let i = after(reverse ? isLive.length : -1);
    let next = written.next().value;
    for (let left = limit; left > 0 && (i >= 0 || next); left--) {
      if (next && (i < 0 || this.#compare(from + i, next[0]) > 0 !== reverse)) {
        yield next;
        next = written.next().value;
      } else {
        yield [byteStringAt(this.#bytes, this.#starts[from + i]!, this.#ends[from + i]!), this.#valueAt(from + i)];
        i = after(i);
      }
    }
  }

  #replace(key: Key): void {
    const i = this.#find(key);
    if (i >= 0) this.#isLive[i] = 0;
  }

  /** Returns -1 if no loaded entry has the key. */
  #find(key: Key): number {
    const i = this.#indexOf(key);
    return i < this.#starts.length && this.#compare(i, key) === 0 ? i : -1;
  }

  /** Returns the index of the first loaded key that is >= `key`, or their number. */
  #indexOf(key: Key): number {
    const { length } = this.#starts;
    const isReached = (i: number): boolean => i >= length || (i >= 0 && this.#compare(i, key) >= 0);
    // A write reads its key first, and the keys of a row are neighbours. So most searches end where the last did, or one
    // further.
    const near = isReached(this.#found) ? this.#found : this.#found + 1;
    const isNear = near === this.#found ? !isReached(near - 1) : isReached(near);
    return (this.#found = isNear ? near : firstIndex(length, isReached));
  }

  /** Positive if the loaded key at `i` sorts after `key`, and 0 if they are equal. */
  #compare(i: number, key: Key): number {
    const bytes = this.#bytes;
    const start = this.#starts[i]!;
    const length = this.#ends[i]! - start;
    for (let at = 0, end = Math.min(length, key.length); at < end; at++) {
      const sign = bytes[start + at]! - key.charCodeAt(at);
      if (sign !== 0) return sign;
    }
    return length - key.length;
  }

  /** Returns a copy. A view would retain the whole buffer, and sending it to another tab would copy all of that. */
  #valueAt(i: number): Uint8Array {
    const reader = new Reader(this.#bytes, this.#ends[i]);
    return copyOf(reader.bytes(reader.varint() - 1));
  }
}
