/**
 * Keeps the index of words of one set. A batch of 1,000 articles has over a million entries, and a commit holds all its writes
 * in memory. So each batch has a budget, and the rows beyond it are *deferred* to background steps.
 *
 * A deferred row keeps its old entries, and gets one under a *wildcard*, a key that every search finds (search.ts). A search
 * tests the rows that it finds, so it is right meanwhile. The wildcard is stored in the row's batch, so it survives a crash.
 * The row's other indexes are never deferred, because rules and unique fields rely on them being fast.
 *
 * A *set* is an index set, and a row's *name* is its key after the set's prefix (src/core/replica/data/index-sets.ts).
 * The wildcards are stored keys, so changing one needs a new `WORDS_VERSION` (signature.ts).
 */
import { endOfKeys } from '../../../../crdts/ordered/stored-map.ts';
import { keysIn, textsIn } from '../search/words.ts';
import { partOf } from './keys.ts';
import { idOfName, isSearchableId } from './layout.ts';
import type { StoredSet } from './stored-set.ts';
import type { WordBudget } from '../../../core/schema/index-keys.ts';

/** Each wildcard starts with this, and no word does. */
export const WILDCARD = ' ';
const DEFERRED = partOf(`${WILDCARD}d`, 'asc')!;
/** The only key of a row that has more than `WORDS_MAX`. */
const TOO_MANY = `${WILDCARD}m`;

/** A row is indexed in one piece. */
const WORDS_MAX = 4_096;

/** Splitting this much text takes about as long as writing one entry. */
const CHARACTERS_PER_ENTRY = 64;

export class WordIndexManager {
  readonly #stored: StoredSet;
  readonly #index: number;
  readonly #onDeferred: () => void;

  constructor(stored: StoredSet, index: number, onDeferred: () => void) {
    this.#stored = stored;
    this.#index = index;
    this.#onDeferred = onDeferred;
  }

  /** Indexes or defers a row with these values in its `search` fields. Throws `CorruptIndex`. */
  update(name: string, values: readonly unknown[], budget: WordBudget): void {
    const id = partOf(idOfName(name), 'asc')!;
    if (!isSearchableId(id)) return;
    if (budget.entriesLeft <= 0) {
      this.#stored.putEntry(this.#stored.prefixOf(this.#index) + DEFERRED + id, name);
      this.#onDeferred();
      return;
    }
    const text = textsIn(values).join(' ');
    const keys = keysIn(text, WORDS_MAX) ?? [TOO_MANY];
    const words = [...keys].map((key) => partOf(key, 'asc')!);
    const writeCount = this.#stored.setWords(name, { index: this.#index, id, words });
    budget.entriesLeft -= writeCount + text.length / CHARACTERS_PER_ENTRY;
  }

  /** Yields the names of up to `limit` deferred rows while the budget lasts. The caller must update each. Throws `CorruptIndex`. */
  *takeDeferred(limit: number, budget: WordBudget): Generator<string> {
    const start = this.#stored.prefixOf(this.#index) + DEFERRED;
    for (const [key, name] of this.#stored.entries(start, endOfKeys(start), { limit })) {
      if (budget.entriesLeft <= 0) return;
      yield name;
      this.#stored.deleteEntry(key);
    }
  }

  get hasDeferred(): boolean {
    return this.#stored.hasEntries(this.#stored.prefixOf(this.#index) + DEFERRED);
  }
}
