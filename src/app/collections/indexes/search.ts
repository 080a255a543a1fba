/**
 * Finds the rows of a search in the index of words, whose entries are a key (../search/words.ts) and an id.
 *
 * The entries of one key are a *list* of ids in order. A prefix is the union of the lists of its keys, and a search is
 * the intersection of its prefixes. Each list can seek, so a rare word skips most entries of a common one, and the
 * first results cost the same in a collection of any size.
 *
 * fit.ts defines *fit*, keys.ts defines *part*, and word-index-manager.ts defines *wildcard*.
 */
import type { Key } from '../../../../crdts/ordered/store.ts';
import { endOfKeys } from '../../../../crdts/ordered/stored-map.ts';
import type { QueryPlan } from '../queries/query-plan.ts';
import type { ValidRow } from '../queries/row-list.ts';
import type { Fit } from './fit.ts';
import { partOf, PartReader } from './keys.ts';
import { type Layout, PARTS_BYTES_MAX } from './layout.ts';
import type { StoredSet } from './stored-set.ts';
import { WILDCARD } from './word-index-manager.ts';

/** Only the longest prefixes are looked up. The others are tested on the rows. */
const PREFIXES_MAX = 6;

/** This many rows are read rather than searched for in another index. That takes a few milliseconds. */
const FEW_ROWS = 200;

/** With more results, reading the rows of another index finds them sooner than listing their ids. */
const MANY_ROWS = 2_000;

const PAGE_MAX = 512;

/**
 * Either the ids of the rows to read, which are in the query's order if that is by id, or the fit whose candidates to
 * read, as far as they are `among` some ids. Both may have rows that do not match.
 */
export type Way =
  | { readonly fit?: undefined; readonly ids: Iterable<string> }
  | { readonly fit: Fit; readonly among?: ReadonlySet<string> | undefined };

/** The plan must have a search if there is no fit. Throws `CorruptIndex`, `Malformed`. */
export function wayOf(
  stored: StoredSet,
  layout: Layout,
  fit: Fit | undefined,
  { search, byId }: QueryPlan,
  after: ValidRow | undefined,
): Way {
  if (search === undefined) return { fit: fit! };
  const words = new Words(stored, stored.prefixOf(layout.indexes.length), byId === 'desc');
  const prefixes = search.prefixes.toSorted((a, b) => b.length - a.length).slice(0, PREFIXES_MAX);
  const ids = words.idsWithAll(prefixes, byId && after?.id);
  if (fit === undefined || (byId !== undefined && fit.fixedCount + fit.bounds.length === 0)) return { ids };
  const among = new Set<string>();
  for (const id of ids) if (among.add(id).size > MANY_ROWS) return { fit };
  return among.size > FEW_ROWS ? { fit, among } : { ids: among };
}

/** Returns the first id that does not precede `target`, as a part of a key. Targets must not go back. */
type Seek = (target: string) => string | undefined;

class Words {
  readonly #stored: StoredSet;
  readonly #prefix: Key;
  readonly #isReversed: boolean;

  constructor(stored: StoredSet, prefix: Key, isReversed: boolean) {
    this.#stored = stored;
    this.#prefix = prefix;
    this.#isReversed = isReversed;
  }

  /** Yields the rows from the id `from` on that have a key with each prefix, or a wildcard. */
  *idsWithAll(prefixes: readonly string[], from: string | undefined): Generator<string> {
    const wildcards = this.#listsOf(WILDCARD);
    const seeks = prefixes.map((prefix) => this.#union([...this.#listsOf(prefix), ...wildcards]));
    const part = from === undefined ? '' : partOf(from, 'asc')!;
    // A store may refuse a bound that is too long.
    let target = part !== '' && part.length < PARTS_BYTES_MAX - 100 ? part : this.#isReversed ? '\xff' : '';
    for (let at = 0, agreeCount = 0; seeks.length > 0; at = (at + 1) % seeks.length) {
      const found = seeks[at]!(target);
      if (found === undefined) return;
      agreeCount = found === target ? agreeCount + 1 : 1;
      target = found;
      if (agreeCount < seeks.length) continue;
      yield new PartReader(found, 0).value('asc', '') as string;
      // A part ends with a zero, so no other part lies between it and either of these.
      target = this.#isReversed ? found.slice(0, -1) : `${found}\0`;
      agreeCount = 0;
    }
  }

  #precedes(a: string, b: string): boolean {
    return this.#isReversed ? a > b : a < b;
  }

  /** It costs one read for each key with the prefix. */
  #listsOf(prefix: string): Seek[] {
    const lists: Seek[] = [];
    let start = this.#prefix + partOf(prefix, 'asc')!.slice(0, -1);
    for (let end = endOfKeys(start); ; ) {
      const [[first] = []] = this.#stored.entries(start, end, { reverse: this.#isReversed, limit: 1 });
      if (first === undefined) return lists;
      const reader = new PartReader(first, this.#prefix.length);
      reader.value('asc', '');
      const key = first.slice(0, reader.at);
      lists.push(this.#list(key, first.slice(key.length)));
      if (this.#isReversed) end = key;
      else start = endOfKeys(key);
    }
  }

  /** Pages grow while they are used, and start small again after a leap. */
  #list(key: Key, first: string): Seek {
    let page = [first];
    let [at, limit, useCount] = [0, 1, 0];
    return (target) => {
      useCount++;
      while (at < page.length && this.#precedes(page[at]!, target)) at++;
      if (at < page.length || page.length < limit) return page[at];
      limit = Math.min(Math.max(4, 4 * (useCount - 1)), PAGE_MAX);
      const [start, end] = this.#isReversed ? [key, `${key}${target}\0`] : [key + target, endOfKeys(key)];
      page = this.#stored
        .entries(start, end, { reverse: this.#isReversed, limit })
        .map(([each]) => each.slice(key.length));
      [at, useCount] = [0, 1];
      return page[0];
    };
  }

  /** Each level of the tree remembers its first id, so a step visits only the lists that it moves. */
  #union(lists: readonly Seek[]): Seek {
    if (lists.length < 2) return lists[0] ?? (() => undefined);
    const middle = lists.length >> 1;
    const [left, right] = [this.#union(lists.slice(0, middle)), this.#union(lists.slice(middle))];
    let head: string | undefined | null = null;
    return (target) => {
      if (head === undefined || (head !== null && !this.#precedes(head, target))) return head;
      const [a, b] = [left(target), right(target)];
      return (head = a === undefined || (b !== undefined && this.#precedes(b, a)) ? b : a);
    };
  }
}
