/**
 * Finds the rows of a query over HTTP in a member's indexes. It chooses and decodes ranges of entries as a store does, and the member only
 * reads them (member-indexes.ts). It does so only for a definition with the same signature, so the entries mean here what they mean there.
 *
 * Each result comes from one answer, which describes one instant. If that has too few entries, the next request starts again with a higher
 * limit. Joining pages instead would miss a row that moves between them.
 */
import { PATH_BYTES_MAX } from '../../../../crdts/encoding/path.ts';
import { TRASHED } from '../../../../crdts/rows/row-layout.ts';
import { firstIndex } from '../../../../crdts/ordered/search.ts';
import type { ReadOptions } from '../../../api/client/places.ts';
import type { RemoteRows } from '../../../api/client/rows.ts';
import {
  INDEX_ENTRIES_MAX,
  INDEX_RANGES_MAX,
  type IndexAnswer,
  type IndexRequest,
} from '../../../api/types/api-indexes.ts';
import type { Definition } from '../schema/definition.ts';
import { dependsOnEmpty, type QueryPlan } from '../queries/query-plan.ts';
import { rowOfValues, type ValidRow } from '../queries/row-list.ts';
import { allCandidates, sortedCandidates } from './candidates.ts';
import { bestFit, type Fit, rangeOf } from './fit.ts';
import { type Index, Layout } from './layout.ts';
import type { StoredSet } from './stored-set.ts';

/** A search with at most this many results reads them all, instead of the rows of another index. */
const FEW_ROWS = 1_000;

/**
 * Asks for all entries. A member gives no answer if there are more than `INDEX_ENTRIES_MAX`, so an answer to this limit
 * is never cut short.
 */
const ALL = INDEX_ENTRIES_MAX + 1;

export interface RemotePlan extends QueryPlan {
  /** A field for each of whose values the limit applies, such as the reference of included children. The result may have more rows. */
  readonly per?: string;
}

export interface Found {
  /** The rows to read and test. */
  readonly ids: readonly string[];
  /** Further rows that match, unless a row that they refer to is missing. They have only the values of their entries. */
  readonly matches: readonly ValidRow[];
  /** Rows that sort after one of these, and have its value in the field `per`, may have been left out. */
  readonly lasts?: readonly ValidRow[];
}

/** The member has sent only the start of a range. */
class Cut extends Error {}

export class RemoteFinder {
  readonly #definition: Definition;
  readonly #includesTrash: boolean;
  #cached: Layout | undefined;

  constructor(definition: Definition, includesTrash: boolean) {
    this.#includesTrash = includesTrash;
    this.#definition = definition;
  }

  get #layout(): Layout {
    return (this.#cached ??= new Layout(this.#definition));
  }

  /** Finds at least `count` rows that may match, or all. Returns undefined if the caller has to read the collection. */
  async find(
    rows: RemoteRows,
    plan: RemotePlan,
    wanted: 'rows' | 'ids',
    count: number,
    options: ReadOptions,
  ): Promise<Found | undefined> {
    const { search, byId, after, per } = plan;
    const fit = bestFit(this.#indexesFor(plan), plan, wanted);
    if (search !== undefined) {
      const isAlone = fit === undefined || (byId !== undefined && fit.fixedCount + fit.bounds.length === 0);
      const limit = !isAlone ? FEW_ROWS : byId === undefined || per !== undefined ? ALL : Math.min(count + 1, ALL);
      const from = byId && after && after.id.length <= PATH_BYTES_MAX ? after.id : undefined;
      const words = { prefixes: search.prefixes.slice(0, 100), from };
      const answer = await this.#ask(rows, { ranges: [], words, reverse: byId === 'desc', limit }, options);
      if (answer === undefined) return undefined;
      const { found, unindexed } = answer;
      const lasts = found.length < limit ? [] : [rowOfValues([['id', 'asc']], [found.at(-1)])];
      if (isAlone || lasts.length === 0) return { ids: [...found, ...unindexed], matches: [], lasts };
    }
    // A listing has the order of the ids too, and needs no second request.
    const isListing = wanted === 'rows' && byId !== undefined && plan.conditions.length === 0;
    if (fit === undefined || isListing || fit.combinations.length > INDEX_RANGES_MAX) return undefined;
    const isPerRange = per === undefined || fit.fields.slice(0, fit.fixedCount).some(([name]) => name === per);
    return this.#findIn(
      rows,
      fit,
      plan,
      wanted,
      fit.coversOrder && isPerRange ? count : Number.POSITIVE_INFINITY,
      options,
    );
  }

  /** A row whose reference shows as cleared has its entries in the wrong place. That matters if the query may want it. */
  #indexesFor(plan: QueryPlan): readonly Index[] {
    const { indexes, references } = this.#definition;
    const misplaced = references.flatMap(({ column: { name }, onDelete }) =>
      onDelete === 'clear' && dependsOnEmpty(plan, name) ? name : [],
    );
    if (indexes.length === 0) return [];
    return this.#layout.indexes.filter(({ fields }) => !fields.some(([name]) => misplaced.includes(name)));
  }

  async #findIn(
    rows: RemoteRows,
    fit: Fit,
    plan: RemotePlan,
    wanted: 'rows' | 'ids',
    count: number,
    options: ReadOptions,
  ): Promise<Found | undefined> {
    const isSorted = Number.isFinite(count);
    const after = isSorted ? plan.after : undefined;
    const ranges = fit.combinations.map((combination) =>
      rangeOf(fit, combination, String.fromCharCode(fit.number), plan, after),
    );
    const parts = plan.per === undefined ? [fit] : fit.combinations.map((each) => ({ ...fit, combinations: [each] }));
    // Candidates are read in pages of 64, 128 and so on, and the last page that is needed must be whole.
    for (let limit = 2 * count + 64; ; limit *= 8) {
      const request = { ranges, reverse: fit.isReversed, limit: Math.min(limit, ALL) };
      const answer = await this.#ask(rows, request, options);
      if (answer === undefined) return undefined;
      const stored = setOf(request, answer);
      const unindexed = new Set(answer.unindexed);
      const isWanted = ({ id, row }: ValidRow): boolean =>
        !unindexed.has(id) && (this.#includesTrash || row[TRASHED] === undefined);
      const found: ValidRow[] = [];
      const lasts: ValidRow[] = [];
      try {
        for (const part of parts) {
          const end = found.length + count;
          for (const { values } of isSorted
            ? sortedCandidates(stored, part, plan, after)
            : allCandidates(stored, part, plan))
            if (isWanted(values) && found.push(values) === end) break;
          if (found.length === end) lasts.push(found.at(-1)!);
        }
      } catch (error) {
        if (error instanceof Cut) continue;
        throw error;
      }
      if (wanted === 'ids' && fit.coversFilter) return { ids: answer.unindexed, matches: found };
      return { ids: [...found.map(({ id }) => id), ...unindexed], matches: [], lasts };
    }
  }

  async #ask(
    rows: RemoteRows,
    request: Omit<IndexRequest, 'signature'>,
    options: ReadOptions,
  ): Promise<IndexAnswer | undefined> {
    const layout = this.#layout;
    const signature = request.words === undefined ? layout.baseSignature : layout.signature;
    const answer = await rows.index(`${this.#definition.name}/`, { ...request, signature }, options);
    return answer?.defaults.every(([name, encoded]) => layout.defaultOf(name) === encoded) ? answer : undefined;
  }
}

/** Returns the entries of an answer as candidates.ts reads them: each range page by page, with one bound that stays. */
function setOf({ ranges, reverse, limit }: Omit<IndexRequest, 'signature'>, answer: IndexAnswer): StoredSet {
  const lists = new Map(
    ranges.flatMap(({ start, end }, at) => (start < end ? [[reverse ? start : end, answer.entries[at]!]] : [])),
  );
  const set: Pick<StoredSet, 'prefixOf' | 'entries'> = {
    prefixOf: (index) => String.fromCharCode(index),
    entries(start, end, { limit: count = limit }) {
      const list = lists.get(reverse ? start : end)!;
      const from = firstIndex(list.length, (at) => (reverse ? list[at]![0] < end : list[at]![0] >= start));
      if (from + count > list.length && list.length === limit) throw new Cut();
      return list.slice(from, from + count);
    },
  };
  return set as StoredSet;
}
