/**
 * The memory of a simulated disk. It keeps every entry twice: as it was written, and in the packed layout of a data file
 * (crdts/packed). Each read runs on both, and throws if they differ. It returns the bytes as written,
 * because the checkers recognise versions of a record by their identity.
 */
import { MemoryStore } from '../../../crdts/ordered/memory.ts';
import type { Key, RangeOptions } from '../../../crdts/ordered/store.ts';
import { mapKeyOf } from '../../../crdts/engine/key-layout.ts';
import { PackedStore } from '../../../crdts/packed/packed-store.ts';

type Entry = readonly [Key, Uint8Array];

/** The layout passes all other keys through. */
const isPacked = (key: Key): boolean => mapKeyOf(key) !== undefined;

export class CheckedStore extends MemoryStore {
  readonly #packed = new PackedStore(new MemoryStore());

  override get(key: Key): Uint8Array | undefined {
    const value = super.get(key);
    if (isPacked(key) && !isSame(value, this.#packed.get(key))) throw differs(key);
    return value;
  }

  override put(key: Key, value: Uint8Array): void {
    super.put(key, value);
    if (isPacked(key)) this.#packed.put(key, value);
  }

  override delete(key: Key): void {
    super.delete(key);
    if (isPacked(key)) this.#packed.delete(key);
  }

  closeBatch(): void {
    this.#packed.closeBatch();
  }

  override *range(start: Key, end: Key, options?: RangeOptions): Generator<Entry, void> {
    let packed: Iterator<Entry, void> | undefined;
    for (const entry of super.range(start, end, options)) {
      if (isPacked(entry[0])) {
        packed ??= this.#packed.range(start, end, options)[Symbol.iterator]();
        const other = packed.next().value;
        if (other?.[0] !== entry[0] || !isSame(other[1], entry[1])) throw differs(entry[0]);
      }
      yield entry;
    }
    const extra = options?.limit === undefined ? packed?.next().value : undefined;
    if (extra !== undefined) throw differs(extra[0]);
  }
}

function isSame(left: Uint8Array | undefined, right: Uint8Array | undefined): boolean {
  if (left === undefined || right === undefined || left.length !== right.length) return left === right;
  for (let i = 0; i < left.length; i++) if (left[i] !== right[i]) return false;
  return true;
}

const differs = (key: Key): Error => new Error(`The packed layout reads differently at key ${JSON.stringify(key)}.`);
