/**
 * Reads of a file that is still being looked through: before LMDB follows the pages that lead to a key, they are looked at. ⚑ damage-first
 *
 *     root ─▶ branch ─▶ leaf      each page once, at some 10 µs; a leaf is good for all keys that lie between its borders
 *
 * Nobody may write meanwhile.
 */
import { firstIndex } from '../../../crdts/search.ts';
import type { Key } from '../../../crdts/store.ts';
import { isKnownHere, LmdbFile } from './lmdb-file.ts';
import { type Step, Walk } from './soundness.ts';

/** Keys from `start` on and before `end`. */
export interface Keys {
  readonly start: Key;
  readonly end: Key;
}

/** LMDB's trees have fewer levels. Of a damaged file the pages may lead in a circle. */
const LEVELS_MAX = 32;
/** Behind every key. */
const KEYS_END: Key = '\u0100';

export class LookingAhead {
  readonly #file: LmdbFile;
  readonly #walk: Walk | undefined;
  readonly #root: Step | undefined;
  /** What is below each page that is good; nothing: it is a leaf. */
  readonly #below = new Map<number, readonly Step[]>();
  /** Whether LMDB may not even open it. */
  readonly isDamaged: boolean;

  /** Throws the file system's errors. To be closed. */
  constructor(path: string, database: string) {
    this.#file = new LmdbFile(path);
    const [meta, earlier] = this.#file.metas();
    const root = meta === undefined ? null : this.#file.rootOf(database, meta);
    this.isDamaged = isKnownHere && (earlier === undefined || root === undefined);
    if (meta === undefined || root === null || root === undefined) return;
    this.#walk = new Walk(this.#file, meta);
    this.#root = { page: Number(root), low: '', high: '' };
  }

  /**
   * The keys around `key` that LMDB may read in order; null: the disk has damaged what leads there. `isBefore`: those before `key`, and not
   * `key` itself. At a border a cursor turns to the next leaf to see what is there.
   */
  around(key: Key, isBefore = false): Keys | null {
    const leaf = this.leaf(key, isBefore);
    if (leaf === null || (leaf.end !== KEYS_END && this.leaf(leaf.end) === null)) return null;
    return leaf.start !== '' && this.leaf(leaf.start, true) === null ? null : leaf;
  }

  /** The same where nothing but a single key is read. */
  leaf(key: Key, isBefore = false): Keys | null {
    let step = this.#root;
    if (step === undefined) return { start: '', end: KEYS_END };
    for (let level = 0; level < LEVELS_MAX; level++) {
      const below = this.#look(step);
      if (below === null) return null;
      if (below.length === 0) return { start: step.low, end: step.high === '' ? KEYS_END : step.high };
      const next = firstIndex(below.length, (i) => {
        const { low } = below[i] as Step;
        return isBefore ? low >= key : low > key;
      });
      step = below[Math.max(0, next - 1)] as Step;
    }
    return null;
  }

  #look(step: Step): readonly Step[] | null {
    const known = this.#below.get(step.page);
    if (known !== undefined) return known;
    const below = this.#walk?.page(step) ?? null;
    if (below !== null) this.#below.set(step.page, below);
    return below;
  }

  close(): void {
    this.#file.close();
  }
}
