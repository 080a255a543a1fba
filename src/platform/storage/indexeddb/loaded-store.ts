/**
 * The contents of a browser's store in memory. Most of a large store stays in compressed blocks (block-table.ts). Making
 * a string, an array and a Map entry of each entry would take most of the time of a reload, and more memory than the data.
 * Recent changes lie on top, until they are *folded* into the blocks. A small store has only those.
 *
 *     changes       b  ×     e     b was overwritten and c was deleted
 *     blocks     a  b  c  d        a range merges the two
 *
 * Invariant: the blocks hold only durable values.
 * Known limit: a range passes over deleted entries one by one until they are folded.
 *
 * A *tombstone* here is only the placeholder of a deleted key among the changes (crdts/ordered/overlay.ts).
 * rolling-log.ts defines *frames*.
 */
import { copyOf } from '../../../../crdts/encoding/bytes.ts';
import { KEYS_END } from '../../../../crdts/engine/key-layout.ts';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import type { Key, OrderedStore, RangeOptions } from '../../../../crdts/ordered/store.ts';
import { type Entry, overlaid, TOMBSTONE, visible } from '../../../../crdts/ordered/overlay.ts';
import { sizeOfEntry } from './block.ts';
import { BlockTable } from './block-table.ts';
import type { Segment } from './segment.ts';

/** The changes that one fold takes. With the segment that they go into, that is some milliseconds of work. */
const FOLD_BYTES_MAX = 256 * 1024;

/** Which part of the contents is durable. */
export interface Durable {
  /** The number of the last durable frame. */
  readonly frame: number;
  /** For each later batch, oldest first: the previous values of the keys that it wrote. */
  readonly undo: readonly ReadonlyMap<Key, Uint8Array | undefined>[];
}

export interface Folded {
  /** Where the next fold continues. `KEYS_END` after the last. */
  readonly next: Key;
  readonly workBytes: number;
}

export class LoadedStore implements OrderedStore {
  /** It has tombstones only if there is a table. */
  readonly #changes = new MemoryStore();
  #table: BlockTable | undefined;
  #replayedBytes = 0;

  /** The total size of the keys and values that `replay` has left in a store without blocks. */
  get replayedBytes(): number {
    return this.#replayedBytes;
  }

  /** Empty if the store does not use blocks. */
  get segments(): readonly Segment[] {
    return this.#table?.segments ?? [];
  }

  /** The number of keys that are not folded. */
  get changeCount(): number {
    return this.#changes.size;
  }

  /** Call it before `replay`. Throws `Malformed` if a segment is missing. */
  readonly loadSegments = (segments: readonly Segment[]): void => {
    if (segments.length > 0) this.#table = new BlockTable(segments);
  };

  /** Applies a change from the log, unless the blocks include it. Copies the value. Undefined deletes the key. */
  replay(frame: number, key: Key, value: Uint8Array | undefined): void {
    if (frame <= (this.#table?.segmentOf(key).frame ?? 0)) return;
    const before = this.#changes.get(key);
    this.#replayedBytes += (value ? key.length + value.length : 0) - (before ? key.length + before.length : 0);
    if (value === undefined) this.#delete(key);
    else this.#changes.put(key, copyOf(value));
  }

  get(key: Key): Uint8Array | undefined {
    const value = this.#changes.get(key) ?? this.#table?.get(key);
    return value === TOMBSTONE ? undefined : value;
  }

  put(key: Key, value: Uint8Array): void {
    this.#changes.put(key, value);
  }

  delete(key: Key): void {
    this.#delete(key);
  }

  #delete(key: Key): void {
    if (this.#table === undefined) this.#changes.delete(key);
    else this.#changes.put(key, TOMBSTONE);
  }

  range(start: Key, end: Key, options: RangeOptions = {}): Generator<Entry, void> {
    if (this.#table === undefined) return this.#changes.range(start, end, options);
    const { reverse = false, limit = Infinity } = options;
    const changes = this.#changes.range(start, end, { reverse });
    return visible(overlaid(changes, this.#table.range(start, end, reverse), reverse), limit);
  }

  /** Moves the next few durable changes, from the key `from` on, into the blocks. Reads return the same afterwards. */
  fold(from: Key, { frame, undo }: Durable): Folded {
    const table = this.#table ?? this.#startTable(undo);
    const [first] = this.#changes.range(from, KEYS_END);
    if (first === undefined) return { next: KEYS_END, workBytes: 0 };
    const old = table.around(first[0]);
    const durable: Entry[] = [];
    const settled: Key[] = [];
    let next = old.at(-1)!.end;
    let bytes = 0;
    for (const entry of this.#changes.range(old[0]!.start, next)) {
      const [key] = entry;
      if (bytes >= FOLD_BYTES_MAX) {
        next = key;
        break;
      }
      // Earlier keys do not count, or steady writes to them could keep a pass from advancing.
      if (key >= from) bytes += sizeOfEntry(entry);
      const before = undo.find((batch) => batch.has(key));
      durable.push(before === undefined ? entry : [key, before.get(key) ?? TOMBSTONE]);
      if (before === undefined) settled.push(key);
    }
    const oldFrame = Math.min(...old.map((segment) => segment.frame));
    const workBytes = table.rewrite(old, durable, (end) => (end <= next ? frame : oldFrame));
    for (const key of settled) this.#changes.delete(key);
    return { next, workBytes };
  }

  #startTable(undo: Durable['undo']): BlockTable {
    // A key whose deletion is not durable yet will be in the blocks, so it needs a tombstone.
    for (const batch of undo)
      for (const key of batch.keys()) if (this.#changes.get(key) === undefined) this.#changes.put(key, TOMBSTONE);
    return (this.#table = new BlockTable());
  }
}
