/**
 * The directory: one row for each copy on this member, and for each deleted space. It lets members compare spaces, and
 * find those with work, without loading them. keys.ts has the layout.
 *
 * A row is written in the same commit as the batch that it describes. Only the sums of the slots are kept in memory.
 * Sums and copy numbers that are corrupt are recomputed.
 * An erased copy loses its row at once, and its keys in slices. Its number is never used again.
 */
import { concat, decodeUtf8, encodeUtf8, type Reader } from '../../../crdts/encoding/bytes.ts';
import { NO_BYTES } from '../../../crdts/records/record.ts';
import type { Key } from '../../../crdts/ordered/store.ts';
import { hashOf, readHash, type RowDigest, ROWS_MAX, SLOTS, writeHash } from '../protocol/spaces.ts';
import { COPY_NAME_KEY } from '../cluster/identity.ts';
import { checkedBytes, readChecked } from './checked.ts';
import type { Context } from './context.ts';
import {
  COPIES,
  DUE,
  endOf,
  ERASING,
  keyOfName,
  keyOfNumber,
  keyOfSlot,
  NEXT_COPY,
  NUMBER_BYTES,
  numberOfKey,
  prefixOfCopy,
  SLOT_SUMS,
} from './keys.ts';
import {
  encodeRow,
  encodeSlotRow,
  keyOfRow,
  keyOfSlotRow,
  readableName,
  NO_WORK,
  type Reading,
  type Row,
  Rows,
  written,
} from './rows.ts';

export { NO_WORK, type Row, written };

/** Keys deleted per commit: about 5 ms. */
const ERASED_KEYS_MAX = 2_000;

/** What a directory needs from its owner. A restore has no `Context`. */
export type DirectoryParts = Pick<Context, 'store' | 'putChecked' | 'delete' | 'slotOf' | 'corrupt'> & {
  readonly options: Pick<Context['options'], 'hash'>;
};

/** The XOR of a slot's digests, and the number of its rows. */
export interface SlotSum {
  readonly sum: bigint;
  readonly count: number;
}

export const readSlotSum = (reader: Reader): SlotSum => ({ sum: readHash(reader), count: reader.varint() });

/**
 * The digest of a copy with this `CopySummary.state`. The name is included, so that equal copies do not cancel out in a
 * slot's sum. Digests are stored and compared between members, so every release must compute the same ones, also in
 * `deletionOf`.
 */
export const digestOf = (name: string, state: Uint8Array | null, hash: Context['options']['hash']): bigint =>
  hashOf(hash(concat([encodeUtf8(`${name}\0`), state ?? NO_BYTES])));

/** The name that a copy stores. Undefined if it is corrupt, or the copy is being erased. */
export function nameOfCopy(store: Reading, copy: number): string | undefined {
  const key = prefixOfCopy(copy) + COPY_NAME_KEY;
  const bytes = checkedBytes(key, store.get(key));
  return bytes === null ? undefined : decodeUtf8(bytes);
}

export class Directory {
  /** Per slot: the XOR of its rows' digests, and the number of its rows. */
  readonly sums = new BigUint64Array(SLOTS);
  readonly counts = new Uint32Array(SLOTS);
  /** Whether `eraseSome` may have work. */
  isErasing: boolean;
  readonly rows: Rows;
  readonly #parts: DirectoryParts;

  constructor(parts: DirectoryParts) {
    this.#parts = parts;
    this.rows = new Rows(
      parts.store,
      (name) => parts.slotOf(name),
      (key) => parts.corrupt(key),
    );
    let isCorrupt = false;
    for (const [key, value] of parts.store.range(SLOT_SUMS, endOf(SLOT_SUMS))) {
      const stored = readChecked(key, value, readSlotSum);
      if (stored === undefined) parts.corrupt(key);
      else this.#show(numberOfKey(key.slice(SLOT_SUMS.length)), stored);
      isCorrupt ||= stored === undefined;
    }
    // The key may be corrupt too, so any slot without a sum may be the one.
    for (let slot = 0; isCorrupt && slot < SLOTS; slot++)
      if (this.counts[slot] === 0) this.#show(slot, this.#sumOf(slot));
    this.isErasing = this.#firstKey(ERASING) !== undefined;
  }

  /** The number of rows. */
  get size(): number {
    return this.counts.reduce((sum, count) => sum + count, 0);
  }

  get(name: string): Row | undefined {
    return this.rows.get(name);
  }

  digestOf(name: string, state: Uint8Array | null): bigint {
    return digestOf(name, state, this.#parts.options.hash);
  }

  newCopy(name: string): number {
    const copy = this.#nextCopy();
    this.#putNextCopy(copy + 1);
    this.nameCopy(copy, name);
    return copy;
  }

  nameCopy(copy: number, name: string): void {
    this.#parts.putChecked(prefixOfCopy(copy) + COPY_NAME_KEY, encodeUtf8(name));
  }

  /** Without a valid counter, any number is free that is greater than those in the store. */
  #nextCopy(): number {
    const { store } = this.#parts;
    const lastIn = (prefix: Key): number[] =>
      Array.from(store.range(prefix, endOf(prefix), { reverse: true, limit: 1 }), ([key]) =>
        numberOfKey(key.slice(prefix.length, prefix.length + NUMBER_BYTES)),
      );
    const saved = readChecked(NEXT_COPY, store.get(NEXT_COPY), (reader) => reader.varint());
    return saved ?? Math.max(0, ...lastIn(COPIES), ...lastIn(ERASING)) + 1;
  }

  #putNextCopy(copy: number): void {
    this.#parts.putChecked(
      NEXT_COPY,
      written((writer) => writer.varint(copy)),
    );
  }

  /** Replaces `before`, which must be the current row. */
  put(row: Row, before: Row | undefined, slot = this.#parts.slotOf(row.name)): void {
    this.#parts.putChecked(keyOfRow(row.name), encodeRow(row));
    this.#moveDue(keyOfName(row.name), before?.dueMs ?? 0, row.dueMs);
    if (row.digest === before?.digest) return;
    this.#parts.putChecked(keyOfSlotRow(slot, row.name), encodeSlotRow(row));
    this.#addToSlot(slot, row.digest ^ (before?.digest ?? 0n), before === undefined ? 1 : 0);
  }

  /** Removes a row and its copy. */
  erase(row: Row): void {
    const slot = this.#parts.slotOf(row.name);
    this.#parts.delete(keyOfRow(row.name));
    this.#parts.delete(keyOfSlotRow(slot, row.name));
    this.#moveDue(keyOfName(row.name), row.dueMs, 0);
    this.#addToSlot(slot, row.digest, -1);
    if (!row.isDeleted) this.eraseCopy(row.copy);
  }

  /** Starts deleting the keys of a copy that has no row. */
  eraseCopy(copy: number): void {
    // Without its name, a repair cannot take a partly deleted copy for one whose row was lost.
    this.#parts.delete(prefixOfCopy(copy) + COPY_NAME_KEY);
    this.#parts.putChecked(ERASING + keyOfNumber(copy), NO_BYTES);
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
    if (dueMs !== 0) this.#parts.putChecked(DUE + keyOfNumber(dueMs) + key, NO_BYTES);
  }

  #addToSlot(slot: number, digest: bigint, change: number): void {
    const count = (this.counts[slot] as number) + change;
    // A negative count means that the stored sum was lost.
    this.#putSum(slot, count < 0 ? this.#sumOf(slot) : { sum: (this.sums[slot] as bigint) ^ digest, count });
  }

  #putSum(slot: number, { sum, count }: SlotSum): void {
    this.#show(slot, { sum, count });
    const value = written((writer) => {
      writeHash(writer, sum);
      writer.varint(count);
    });
    if (count === 0) this.#parts.delete(SLOT_SUMS + keyOfSlot(slot));
    else this.#parts.putChecked(SLOT_SUMS + keyOfSlot(slot), value);
  }

  #show(slot: number, { sum, count }: SlotSum): void {
    this.sums[slot] = sum;
    this.counts[slot] = count;
  }

  #sumOf(slot: number): SlotSum {
    let [sum, count] = [0n, 0];
    for (let page = this.page(slot, '', ROWS_MAX); page.length > 0; ) {
      for (const { digest } of page) sum ^= digest;
      count += page.length;
      page = this.page(slot, (page.at(-1) as RowDigest).name, ROWS_MAX);
    }
    return { sum, count };
  }

  /** The first rows of a slot whose names follow `after`. */
  page(slot: number, after: string, limit: number): RowDigest[] {
    return this.rows.inSlot(slot, after, limit);
  }

  /** The space whose work is due first. An entry that does not match its row is dropped. */
  firstDue(): { readonly name: string; readonly dueMs: number } | undefined {
    for (let key = this.#firstKey(DUE); key !== undefined; key = this.#firstKey(DUE)) {
      const [name, dueMs] = [readableName(key.slice(NUMBER_BYTES)), numberOfKey(key.slice(0, NUMBER_BYTES))];
      if (name !== undefined && this.get(name)?.dueMs === dueMs) return { name, dueMs };
      this.#parts.delete(DUE + key);
    }
    return undefined;
  }

  /** Deletes the next slice of the keys of erased copies. */
  eraseSome(): void {
    for (let left = ERASED_KEYS_MAX; left > 0; ) {
      const copy = this.#firstKey(ERASING);
      this.isErasing = copy !== undefined;
      if (copy === undefined) return;
      const prefix = prefixOfCopy(numberOfKey(copy));
      // A corrupt entry may name a copy that is in use.
      const isIntact = checkedBytes(ERASING + copy, this.#parts.store.get(ERASING + copy)) !== null;
      const entries = isIntact ? this.#parts.store.range(prefix, endOf(prefix), { limit: left }) : [];
      const keys = Array.from(entries, ([key]) => key);
      for (const key of keys) this.#parts.delete(key);
      if (keys.length < left) this.#parts.delete(ERASING + copy);
      left -= keys.length + 1;
    }
  }

  // ---------------------------------------------------------------- repair

  /** Rewrites both entries of a row from the intact one, or deletes them if there is none. */
  repairRow(name: string): void {
    const [row, slot] = [this.get(name), this.#parts.slotOf(name)];
    if (row === undefined) for (const key of [keyOfRow(name), keyOfSlotRow(slot, name)]) this.#parts.delete(key);
    else {
      this.#parts.putChecked(keyOfRow(name), encodeRow(row));
      this.#parts.putChecked(keyOfSlotRow(slot, name), encodeSlotRow(row));
      this.#moveDue(keyOfName(name), 0, row.dueMs);
      if (!row.isDeleted) this.nameCopy(row.copy, name);
    }
    this.repairSum(slot);
  }

  repairSum(slot: number): void {
    this.#putSum(slot, this.#sumOf(slot));
  }

  repairNextCopy(): void {
    this.#putNextCopy(this.#nextCopy());
  }

  #firstKey(prefix: Key): Key | undefined {
    for (const [key] of this.#parts.store.range(prefix, endOf(prefix), { limit: 1 })) return key.slice(prefix.length);
    return undefined;
  }
}
