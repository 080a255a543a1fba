/**
 * The directory: one row for each copy on this member, and for each deleted space. It lets members compare spaces, and
 * find those with work, without loading them. keys.ts has the layout.
 *
 * A row is written in the same commit as the batch that it describes. Only the sums of the slots are kept in memory.
 * An erased copy loses its row at once, and its keys in slices. Its number is never used again.
 */
import { concat, encodeUtf8, Reader, Writer } from '../../crdts/bytes.ts';
import type { Actor } from '../../crdts/dot.ts';
import { NO_BYTES } from '../../crdts/record.ts';
import type { Key, OrderedStore } from '../../crdts/store.ts';
import { hashOf, readHash, type RowDigest, SLOTS, writeHash } from '../protocol/spaces.ts';
import type { Context } from './context.ts';
import {
  DUE,
  endOf,
  ERASING,
  keyOfName,
  keyOfNumber,
  keyOfSlot,
  nameOfKey,
  NEXT_COPY,
  NUMBER_BYTES,
  numberOfKey,
  prefixOfCopy,
  ROWS,
  SLOT_ROWS,
  SLOT_SUMS,
} from './keys.ts';

/** Keys deleted per commit: about 5 ms. */
const ERASED_KEYS_MAX = 2_000;

export interface Row extends RowDigest {
  /** The copy's number, or 0 for a deleted space. */
  readonly copy: number;
  /** The copy's actor, and the process run in which it is valid. Both are empty if the copy has not written. */
  readonly actor: Actor | '';
  readonly run: string;
  /** See `CopySummary.dueMs`. */
  readonly workMs: number | null;
  /** When to look at that work, or 0. */
  readonly dueMs: number;
  /** How often the space was loaded for its work since it last changed. */
  readonly tryCount: number;
}

type Reading = Pick<OrderedStore, 'get' | 'range'>;

/** What a directory needs from its owner. A restore has no `Context`. */
export type DirectoryParts = Pick<Context, 'store' | 'put' | 'delete' | 'slotOf'> & {
  readonly options: Pick<Context['options'], 'hash'>;
};

export const NO_WORK = { actor: '', run: '', workMs: null, dueMs: 0, tryCount: 0 } as const;

export class Directory {
  /** Per slot: the XOR of its rows' digests, and the number of its rows. */
  readonly sums = new BigUint64Array(SLOTS);
  readonly counts = new Uint32Array(SLOTS);
  /** Whether `eraseSome` may have work. */
  isErasing: boolean;
  readonly #parts: DirectoryParts;

  constructor(parts: DirectoryParts) {
    this.#parts = parts;
    for (const [key, value] of parts.store.range(SLOT_SUMS, endOf(SLOT_SUMS))) {
      const reader = new Reader(value);
      const slot = numberOfKey(key.slice(SLOT_SUMS.length));
      this.sums[slot] = readHash(reader);
      this.counts[slot] = reader.varint();
    }
    this.isErasing = this.#firstKey(ERASING) !== undefined;
  }

  /** The number of rows. */
  get size(): number {
    return this.counts.reduce((sum, count) => sum + count, 0);
  }

  get(name: string): Row | undefined {
    return rowIn(this.#parts.store, name);
  }

  /** The digest of a copy with this `CopySummary.state`. The name is included, so that equal copies do not cancel out. */
  digestOf(name: string, state: Uint8Array | null): bigint {
    return hashOf(this.#parts.options.hash(concat([encodeUtf8(`${name}\0`), state ?? NO_BYTES])));
  }

  newCopy(): number {
    const saved = this.#parts.store.get(NEXT_COPY);
    const copy = saved === undefined ? 1 : new Reader(saved).varint();
    this.#parts.put(
      NEXT_COPY,
      written((writer) => writer.varint(copy + 1)),
    );
    return copy;
  }

  /** Replaces `before`, which must be the current row. */
  put(row: Row, before: Row | undefined, slot = this.#parts.slotOf(row.name)): void {
    const key = keyOfName(row.name);
    this.#parts.put(ROWS + key, encodeRow(row));
    this.#moveDue(key, before?.dueMs ?? 0, row.dueMs);
    if (row.digest === before?.digest) return;
    this.#parts.put(SLOT_ROWS + keyOfSlot(slot) + key, encodeDigest(row));
    this.#addToSlot(slot, row.digest ^ (before?.digest ?? 0n), before === undefined ? 1 : 0);
  }

  /** Removes a row and its copy. */
  erase(row: Row): void {
    const key = keyOfName(row.name);
    const slot = this.#parts.slotOf(row.name);
    this.#parts.delete(ROWS + key);
    this.#parts.delete(SLOT_ROWS + keyOfSlot(slot) + key);
    this.#moveDue(key, row.dueMs, 0);
    this.#addToSlot(slot, row.digest, -1);
    if (row.isDeleted) return;
    this.#parts.put(ERASING + keyOfNumber(row.copy), NO_BYTES);
    this.isErasing = true;
  }

  /** Erases the space's copy, if there is one, and records that the space is deleted. */
  markDeleted(name: string): void {
    const row = this.get(name);
    if (row !== undefined) this.erase(row);
    this.put(this.deletionOf(name), undefined);
  }

  deletionOf(name: string): Row {
    return { ...NO_WORK, name, copy: 0, digest: this.digestOf(name, Uint8Array.of(0)), isDeleted: true };
  }

  #moveDue(key: Key, beforeMs: number, dueMs: number): void {
    if (beforeMs === dueMs) return;
    if (beforeMs !== 0) this.#parts.delete(DUE + keyOfNumber(beforeMs) + key);
    if (dueMs !== 0) this.#parts.put(DUE + keyOfNumber(dueMs) + key, NO_BYTES);
  }

  #addToSlot(slot: number, digest: bigint, count: number): void {
    const sum = (this.sums[slot] = (this.sums[slot] as bigint) ^ digest);
    const total = (this.counts[slot] = (this.counts[slot] as number) + count);
    const value = written((writer) => {
      writeHash(writer, sum);
      writer.varint(total);
    });
    if (total === 0) this.#parts.delete(SLOT_SUMS + keyOfSlot(slot));
    else this.#parts.put(SLOT_SUMS + keyOfSlot(slot), value);
  }

  /** The first rows of a slot whose names follow `after`. */
  page(slot: number, after: string, limit: number): RowDigest[] {
    const prefix = SLOT_ROWS + keyOfSlot(slot);
    const entries = this.#parts.store.range(`${prefix}${keyOfName(after)}\0`, endOf(prefix), { limit });
    return Array.from(entries, ([key, value]) => {
      const reader = new Reader(value);
      return { name: nameOfKey(key.slice(prefix.length)), digest: readHash(reader), isDeleted: reader.byte() === 1 };
    });
  }

  /** The space whose work is due first. */
  firstDue(): { readonly name: string; readonly dueMs: number } | undefined {
    const key = this.#firstKey(DUE);
    if (key === undefined) return undefined;
    return { name: nameOfKey(key.slice(NUMBER_BYTES)), dueMs: numberOfKey(key.slice(0, NUMBER_BYTES)) };
  }

  /** Deletes the next slice of the keys of erased copies. */
  eraseSome(): void {
    for (let left = ERASED_KEYS_MAX; left > 0; ) {
      const copy = this.#firstKey(ERASING);
      this.isErasing = copy !== undefined;
      if (copy === undefined) return;
      const prefix = prefixOfCopy(numberOfKey(copy));
      const keys = Array.from(this.#parts.store.range(prefix, endOf(prefix), { limit: left }), ([key]) => key);
      for (const key of keys) this.#parts.delete(key);
      if (keys.length < left) this.#parts.delete(ERASING + copy);
      left -= keys.length + 1;
    }
  }

  #firstKey(prefix: Key): Key | undefined {
    for (const [key] of this.#parts.store.range(prefix, endOf(prefix), { limit: 1 })) return key.slice(prefix.length);
    return undefined;
  }
}

export function rowIn(store: Reading, name: string): Row | undefined {
  const value = store.get(ROWS + keyOfName(name));
  return value === undefined ? undefined : decodeRow(name, value);
}

/** The first rows, in the byte order of their names, that start with `prefix` and follow `after`. */
export function rowsIn(store: Reading, prefix: string, after: string, limit: number): Row[] {
  const [first, next] = [ROWS + keyOfName(prefix), `${ROWS}${keyOfName(after)}\0`];
  const entries = store.range(first > next ? first : next, endOf(first), { limit });
  return Array.from(entries, ([key, value]) => decodeRow(nameOfKey(key.slice(ROWS.length)), value));
}

const scratch = new Writer();

export function written(write: (writer: Writer) => void): Uint8Array {
  write(scratch.reset());
  return scratch.finish();
}

const encodeDigest = ({ digest, isDeleted }: RowDigest): Uint8Array =>
  written((writer) => {
    writeHash(writer, digest);
    writer.byte(Number(isDeleted));
  });

const encodeRow = (row: Row): Uint8Array =>
  written((writer) => {
    writer.varint(row.copy);
    writeHash(writer, row.digest);
    writer.byteStringBlob(row.actor);
    writer.byteStringBlob(row.run);
    writer.varint((row.workMs ?? -1) + 1);
    writer.varint(row.dueMs);
    writer.varint(row.tryCount);
  });

function decodeRow(name: string, value: Uint8Array): Row {
  const reader = new Reader(value);
  const [copy, digest] = [reader.varint(), readHash(reader)];
  const [actor, run] = [reader.byteStringBlob() as Actor, reader.byteStringBlob()];
  const [work, dueMs, tryCount] = [reader.varint(), reader.varint(), reader.varint()];
  return {
    name,
    copy,
    digest,
    isDeleted: copy === 0,
    actor,
    run,
    workMs: work === 0 ? null : work - 1,
    dueMs,
    tryCount,
  };
}
