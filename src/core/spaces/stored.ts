/**
 * The spaces in a store, for tools that run no member: backup, restore, salvage, verification and read-only views.
 *
 * directory.ts explains the directory's rows and the copy numbers, and keys.ts lists the stored keys.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Key, OrderedStore, RangeOptions } from '../../../crdts/ordered/store.ts';
import { shardOf } from '../cluster/placement.ts';
import { type CopyCount, readList, readSettings, SLOTS } from '../protocol/spaces.ts';
import { readChecked, withChecksum } from './checked.ts';
import { rangeUnder } from './copy-store.ts';
import { Directory } from './directory.ts';
import { isServing, stateOf } from './holder-list.ts';
import {
  COPIES,
  endOf,
  keyInside,
  keyOfSlot,
  LISTS,
  NUMBER_BYTES,
  numberOfKey,
  prefixOfCopy,
  SETTINGS,
  SLOT_COUNT,
} from './keys.ts';
import { Rows, written } from './rows.ts';

export type Hash = (bytes: Uint8Array) => Uint8Array;

export class StoredSpaces {
  readonly store: OrderedStore;
  readonly hash: Hash;
  readonly rows: Rows;
  #slotCount: number | undefined;

  constructor(store: OrderedStore, hash: Hash) {
    this.store = store;
    this.hash = hash;
    this.rows = new Rows(store, this.slotOf);
  }

  readonly slotOf = (name: string): number => shardOf(name, this.slotCount, this.hash);

  get slotCount(): number {
    return (this.#slotCount ??=
      readChecked(SLOT_COUNT, this.store.get(SLOT_COUNT), (reader) => reader.varint()) ?? SLOTS);
  }

  /** Call before any row is stored. */
  set slotCount(count: number) {
    if (count === this.slotCount) return;
    this.#slotCount = count;
    this.store.put(
      SLOT_COUNT,
      withChecksum(
        SLOT_COUNT,
        written((writer) => writer.varint(count)),
      ),
    );
  }

  /** Null if spaces are not enabled, as after a restore. */
  get copies(): CopyCount | null {
    const settings = readChecked(SETTINGS, this.store.get(SETTINGS), readSettings);
    return (settings?.change ?? settings)?.copies ?? null;
  }

  /** The slots of which `node` is no serving holder. Its copies in them, if any, may be incomplete. */
  missingSlots(node: string): number[] {
    return Array.from({ length: this.slotCount }, (_, slot) => slot).filter((slot) => {
      const key = LISTS + keyOfSlot(slot);
      return !isServing(stateOf(readChecked(key, this.store.get(key), readList) ?? [], node));
    });
  }

  /** The keys of one copy, as a store of its own. Writes go straight to the shared store. */
  copy(copy: number): OrderedStore {
    return new CopyView(this.store, prefixOfCopy(copy));
  }

  /** Yields the number of every copy that has keys, whether or not it has a row. The caller may write in between. */
  *copyNumbers(): Generator<number, void> {
    for (let from = COPIES; ; ) {
      const [[key] = []] = this.store.range(from, endOf(COPIES), { limit: 1 });
      if (key === undefined) return;
      const prefix = key.slice(0, COPIES.length + NUMBER_BYTES).padEnd(COPIES.length + NUMBER_BYTES, '\0');
      yield numberOfKey(prefix.slice(COPIES.length));
      from = endOf(prefix);
    }
  }

  /** Reads the sums of all slots, so keep the result. */
  directory(): Directory {
    const { store, hash, slotOf } = this;
    return new Directory({
      store,
      slotOf,
      options: { hash },
      putChecked: (key, value) => store.put(key, withChecksum(key, value)),
      delete: (key) => store.delete(key),
      corrupt: () => {},
    });
  }
}

class CopyView implements OrderedStore {
  readonly #shared: OrderedStore;
  readonly #prefix: Key;

  constructor(shared: OrderedStore, prefix: Key) {
    this.#shared = shared;
    this.#prefix = prefix;
  }

  get(key: Key): Uint8Array | undefined {
    try {
      return this.#shared.get(this.#prefix + key);
    } catch (error) {
      throw this.#inside(error);
    }
  }

  *range(start: Key, end: Key, options?: RangeOptions): Generator<readonly [Key, Uint8Array], void> {
    try {
      yield* rangeUnder(this.#shared, this.#prefix, start, end, options);
    } catch (error) {
      throw this.#inside(error);
    }
  }

  put(key: Key, value: Uint8Array): void {
    this.#shared.put(this.#prefix + key, value);
  }

  delete(key: Key): void {
    this.#shared.delete(this.#prefix + key);
  }

  /** `PageDamaged` names the unreadable keys, so that readers can skip them. They must be keys of this store. */
  #inside(error: unknown): unknown {
    if (!(error instanceof HearsayError) || error.code !== 'PageDamaged') return error;
    const { start, end } = error.facts;
    if (typeof start !== 'string' || typeof end !== 'string') return error;
    const range = { start: keyInside(this.#prefix, start), end: keyInside(this.#prefix, end) };
    return new HearsayError(error.code, error.message, { ...error.facts, ...range }, error);
  }
}
