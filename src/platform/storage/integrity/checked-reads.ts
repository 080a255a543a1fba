/**
 * Checks pages on demand: for all reads while the check of the whole LMDB file (soundness.ts) is still running, and
 * later for the scrub (src/core/repair/guard.ts), which looks for pages that have become corrupt since.
 *
 * ⚑ damage-first: before LMDB looks up a key, this module checks the B+ tree pages that the lookup will visit.
 *
 *     root ─▶ branch ─▶ leaf      each page is checked once, in about 10 µs
 *
 * Once a leaf page is checked, every key in its range is safe to read. The pages of the last committed state must
 * not be reused until `close`.
 */
import { firstIndex } from '../../../../crdts/ordered/search.ts';
import type { Key } from '../../../../crdts/ordered/store.ts';
import { isKnownHere, LmdbFile } from './lmdb-file.ts';
import { type Branch, type Step, Walk } from './soundness.ts';

/** A key range, from `start` (inclusive) to `end` (exclusive). */
export interface Keys {
  readonly start: Key;
  readonly end: Key;
}

/** Deeper than any valid LMDB tree. Pages of a corrupt file may form a cycle. */
const LEVELS_MAX = 32;
/** A scan asks for each leaf three times: as the next, the current and the previous one. */
const RECENT_LEAVES = 3;
/** Sorts after every key. */
const KEYS_END: Key = '\u0100';

export class PageLookahead {
  readonly #file: LmdbFile;
  readonly #walk: Walk | undefined;
  readonly #root: Step | undefined;
  /** The checked pages. */
  readonly #below = new Map<number, Branch | 'leaf'>();
  /** The ranges of the last leaves found, the latest first. */
  readonly #recent: Keys[] = [];
  /** True if the file is too corrupt for LMDB to open. */
  readonly isDamaged: boolean;

  /** Throws file system errors. The caller must call `close`. */
  constructor(path: string, database: string) {
    this.#file = new LmdbFile(path);
    try {
      const [meta, earlier] = this.#file.metas();
      const root = meta === undefined ? null : this.#file.rootOf(database, meta);
      this.isDamaged = isKnownHere && (earlier === undefined || root === undefined);
      if (meta === undefined || root === null || root === undefined) return;
      this.#walk = new Walk(this.#file, meta);
      this.#root = { page: Number(root), low: '', high: '' };
    } catch (error) {
      this.#file.close();
      throw error;
    }
  }

  /**
   * Returns the range around `key` that LMDB can safely scan, or null if a page is corrupt. With `isBefore`, it is the
   * range just before `key`. The neighbouring leaves are checked too, because a cursor reads them at the bounds.
   */
  around(key: Key, isBefore = false): Keys | null {
    const leaf = this.leaf(key, isBefore);
    if (leaf === null || (leaf.end !== KEYS_END && this.leaf(leaf.end) === null)) return null;
    return leaf.start !== '' && this.leaf(leaf.start, true) === null ? null : leaf;
  }

  /** Like `around`, but for a single lookup, so it does not check the neighbouring leaves. */
  leaf(key: Key, isBefore = false): Keys | null {
    if (this.#root === undefined) return { start: '', end: KEYS_END };
    const isInside = ({ start, end }: Keys): boolean =>
      isBefore ? start < key && key <= end : start <= key && key < end;
    const known = this.#recent.find(isInside);
    if (known !== undefined) return known;
    let step: Step = this.#root;
    for (let level = 0; level < LEVELS_MAX; level++) {
      const below = this.#inspect(step);
      if (below === null) return null;
      if (below === 'leaf') return this.#remember({ start: step.low, end: step.high === '' ? KEYS_END : step.high });
      const next = firstIndex(below.length, (i) => (isBefore ? below.low(i) >= key : below.low(i) > key));
      step = below.child(Math.max(0, next - 1));
    }
    return null;
  }

  #remember(leaf: Keys): Keys {
    if (this.#recent.unshift(leaf) > RECENT_LEAVES) this.#recent.pop();
    return leaf;
  }

  #inspect(step: Step): Branch | 'leaf' | null {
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
