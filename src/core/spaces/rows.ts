/**
 * Encodes and reads the directory's rows. A row is stored twice: whole under its name, and in short under its slot. If
 * one entry is corrupt or missing, the other stands in. If both are, the member reads the space as absent and fetches
 * it again. A corrupt row is never read as a deletion.
 *
 * Both encodings are stored formats, which later releases must read. keys.ts has their keys.
 */
import { type Reader, Writer } from '../../../crdts/encoding/bytes.ts';
import type { Actor } from '../../../crdts/causality/dot.ts';
import type { Key, OrderedStore } from '../../../crdts/ordered/store.ts';
import { readHash, type RowDigest, writeHash } from '../protocol/spaces.ts';
import { readChecked } from './checked.ts';
import { endOf, keyOfName, keyOfSlot, nameOfKey, ROWS, SLOT_ROWS } from './keys.ts';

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

export const NO_WORK = { actor: '', run: '', workMs: null, dueMs: 0, tryCount: 0 } as const;

export type Reading = Pick<OrderedStore, 'get' | 'range'>;

export const keyOfRow = (name: string): Key => ROWS + keyOfName(name);
export const keyOfSlotRow = (slot: number, name: string): Key => SLOT_ROWS + keyOfSlot(slot) + keyOfName(name);

export class Rows {
  readonly #store: Reading;
  readonly #slotOf: (name: string) => number;
  readonly #corrupt: (key: Key) => void;

  /** `corrupt` is called for each corrupt entry that a read meets. */
  constructor(store: Reading, slotOf: (name: string) => number, corrupt: (key: Key) => void = () => {}) {
    this.#store = store;
    this.#slotOf = slotOf;
    this.#corrupt = corrupt;
  }

  get(name: string): Row | undefined {
    return this.byName(name) ?? this.bySlot(name);
  }

  /** Reads only the entry under the name. */
  byName(name: string, value = this.#store.get(keyOfRow(name))): Row | undefined {
    return this.#read(keyOfRow(name), value, (reader) => readRow(name, reader));
  }

  /** Reads only the entry under the slot. It has no actor and no work. */
  bySlot(name: string, slot = this.#slotOf(name), value = this.#store.get(keyOfSlotRow(slot, name))): Row | undefined {
    return this.#read(keyOfSlotRow(slot, name), value, (reader) => ({ ...NO_WORK, ...readShort(name, reader) }));
  }

  #read(key: Key, value: Uint8Array | undefined, read: (reader: Reader) => Row): Row | undefined {
    const row = readChecked(key, value, read);
    if (row === undefined && value !== undefined) this.#corrupt(key);
    return row;
  }

  /** The first rows of a slot whose names follow `after`. */
  inSlot(slot: number, after: string, limit: number): Row[] {
    const prefix = SLOT_ROWS + keyOfSlot(slot);
    const read = (name: string, value: Uint8Array): Row | undefined =>
      this.bySlot(name, slot, value) ?? (this.#slotOf(name) === slot ? this.byName(name) : undefined);
    return this.#page(prefix.length, `${keyOfSlotRow(slot, after)}\0`, endOf(prefix), limit, read);
  }

  /** The first rows, in the byte order of their names, that start with `prefix` and follow `after`. */
  named(prefix: string, after: string, limit: number): Row[] {
    const [first, next] = [keyOfRow(prefix), `${keyOfRow(after)}\0`];
    const read = (name: string, value: Uint8Array): Row | undefined => this.byName(name, value) ?? this.bySlot(name);
    return this.#page(ROWS.length, first > next ? first : next, endOf(first), limit, read);
  }

  /** Yields all rows by name. The caller may write between two rows. */
  *all(): Generator<Row, void> {
    for (let rows = this.named('', '', 200); rows.length > 0; rows = this.named('', (rows.at(-1) as Row).name, 200))
      yield* rows;
  }

  /** Skips unreadable rows, and still fills the page: a short page means that no rows follow. */
  #page(
    nameAt: number,
    start: Key,
    end: Key,
    limit: number,
    read: (name: string, value: Uint8Array) => Row | undefined,
  ): Row[] {
    const rows: Row[] = [];
    for (let from = start, isMore = true; isMore && rows.length < limit; ) {
      const wanted = limit - rows.length;
      const entries = [...this.#store.range(from, end, { limit: wanted })];
      isMore = entries.length === wanted;
      for (const [key, value] of entries) {
        const name = readableName(key.slice(nameAt));
        if (name === undefined) this.#corrupt(key);
        const row = name === undefined ? undefined : read(name, value);
        if (row !== undefined) rows.push(row);
        from = `${key}\0`;
      }
    }
    return rows;
  }
}

/** Returns undefined if the bytes are not UTF-8. */
export function readableName(key: Key): string | undefined {
  try {
    return nameOfKey(key);
  } catch {
    return undefined;
  }
}

const scratch = new Writer();

export function written(write: (writer: Writer) => void): Uint8Array {
  write(scratch.reset());
  return scratch.finish();
}

function writeShort(writer: Writer, { copy, digest }: Row): void {
  writer.varint(copy);
  writeHash(writer, digest);
}

function readShort(name: string, reader: Reader): RowDigest & Pick<Row, 'copy'> {
  const copy = reader.varint();
  return { name, copy, digest: readHash(reader), isDeleted: copy === 0 };
}

export const encodeSlotRow = (row: Row): Uint8Array => written((writer) => writeShort(writer, row));

export const encodeRow = (row: Row): Uint8Array =>
  written((writer) => {
    writeShort(writer, row);
    writer.byteStringBlob(row.actor);
    writer.byteStringBlob(row.run);
    writer.varint((row.workMs ?? -1) + 1);
    writer.varint(row.dueMs);
    writer.varint(row.tryCount);
  });

function readRow(name: string, reader: Reader): Row {
  const short = readShort(name, reader);
  const [actor, run] = [reader.byteStringBlob() as Actor, reader.byteStringBlob()];
  const [work, dueMs, tryCount] = [reader.varint(), reader.varint(), reader.varint()];
  return { ...short, actor, run, workMs: work === 0 ? null : work - 1, dueMs, tryCount };
}
