/**
 * One live query over several spaces. Each space runs the query by itself, with its own indexes, and the first rows of
 * their results are merged. Spaces share no batch, so each of them changes the result in steps of its own.
 */
import type { Space } from '../../../api/store/space/space-api.ts';
import { type Follow, type Live, LiveValue } from '../../live/live.ts';
import { isSameArray, reuseArray } from '../../live/sharing.ts';
import { sourceOf } from '../../live/source.ts';
import { liveSpaceState, type MissingSpace, type SpaceState } from '../../live/space-state.ts';
import { withView } from '../../live/view.ts';
import { WeakCache } from '../../live/weak-cache.ts';
import { localCollection } from '../collection.ts';
import { type Definition, isDefinition } from '../schema/definition.ts';
import type { Fields } from '../schema/fields.ts';
import { type Include, type Including, type Nothing, plansOfInclude, type RowWith } from './include.ts';
import type { Includes } from './includes.ts';
import type { SortedRows } from './query.ts';
import { keyOfQuery } from './query-key.ts';
import { planOf, type QueryOptions, type QueryPlan, checkIsOptions } from './query-plan.ts';
import type { ValidRow } from './row-list.ts';
import type { AnyRow } from '../reading/rows.ts';
import { compareRaw, invalidOption } from './sorting.ts';

export interface RowInSpace<R> {
  readonly space: Space;
  readonly row: R;
}

/** The answer is complete if `isLoading` is false and `missing` is empty. */
export interface RowsAcross<R> {
  readonly rows: readonly RowInSpace<R>[];
  /** The number of matching rows, whatever `limit` and `after` are. */
  readonly count: number;
  /** True while a space is opening or loading. The rows that are there already are included. */
  readonly isLoading: boolean;
  /** The spaces whose rows may be missing although they are not loading, by name. */
  readonly missing: readonly MissingSpace[];
}

type Options = QueryOptions<Fields> & Including<Include>;

const values = new WeakCache<object>();

/**
 * Returns a live query over open spaces, which the caller closes. Rows that tie, also by id, follow the names of their
 * spaces. A space that is listed twice counts once. Equal arguments give the same object. Throws `InvalidOption`.
 */
export function queryAcross<F extends Fields, I extends Include = Nothing>(
  spaces: readonly Space[],
  definition: Definition<F>,
  options: QueryOptions<F> & Including<I> = {},
): Live<RowsAcross<RowWith<F, I>>> {
  if (!Array.isArray(spaces) || !spaces.every((space) => typeof space?.name === 'string'))
    throw invalidOption('queryAcross() takes an array of spaces from store.space().');
  if (!isDefinition(definition))
    throw invalidOption('queryAcross() takes spaces and the result of defineCollection().');
  const given = options as Options;
  const key = keyOfQuery([definition, options]);
  const listed = distinct(spaces);
  return values.get(`all ${keyOfQuery(listed)} ${key}`, () => {
    // The options are checked even if the list is empty.
    const { include = {}, ...rest } = given;
    checkIsOptions(given);
    const plan = planOf(definition, rest);
    plansOfInclude(definition, include);
    // A query over another list reuses the parts of the spaces that stay.
    const liveOf = (isView: boolean): Live<RowsAcross<AnyRow>> => {
      const partOf = (space: Space): Part =>
        values.get(
          `part ${keyOfQuery([space, isView])} ${key}`,
          () => new Part(space, () => queriesOf(space, definition, given, isView)),
        );
      return merging(listed.map(partOf), plan);
    };
    return withView(liveOf(false), () => liveOf(true));
  }) as Live<RowsAcross<RowWith<F, I>>>;
}

/** Returns one handle of each space, by name. */
function distinct(spaces: readonly Space[]): Space[] {
  const byName = new Map<string, Space>();
  for (const space of spaces) {
    const first = byName.get(space.name) ?? space;
    if (sourceOf(first) !== sourceOf(space))
      throw invalidOption(`queryAcross() got two copies of the space ${JSON.stringify(space.name)}. Pass one.`);
    byName.set(space.name, first);
  }
  return [...byName.values()].sort((a, b) => compareRaw(a.name, b.name));
}

interface Found {
  readonly stored: ValidRow;
  readonly item: RowInSpace<AnyRow>;
}

interface Answer {
  readonly state: SpaceState;
  /** In order, up to the limit. It is the same array while nothing has changed. */
  readonly found: readonly Found[];
  readonly count: number;
}

const NONE: readonly never[] = Object.freeze([]);

/** By space and row, so that an item keeps its identity also when the options or the list change. */
const items = new WeakMap<Space, WeakMap<AnyRow, RowInSpace<AnyRow>>>();

/** The query in one space. */
class Part {
  readonly #space: Space;
  readonly #state: Live<SpaceState>;
  readonly #create: () => Queries;
  #queries: Queries | undefined;
  #found: readonly Found[] = NONE;
  /** The rows of `#found`. */
  #rows: readonly AnyRow[] = NONE;
  #changeCount = -1;

  constructor(space: Space, create: () => Queries) {
    this.#space = space;
    this.#state = liveSpaceState(space);
    this.#create = create;
    if (!items.has(space)) items.set(space, new WeakMap());
  }

  read(): Answer {
    const state = this.#state.get();
    // A member keeps the records of a deleted space for a while, and a closed space cannot be read.
    if (typeof state === 'object' && state.reason !== 'unsynced') return { state, found: NONE, count: 0 };
    const { sorted, includes, count } = (this.#queries ??= this.#create());
    const rows = includes?.attach(sorted.rows()) ?? sorted.rows();
    // A row that moves in the manual order may keep its identity and its place in this space.
    if (rows !== this.#rows || this.#changeCount !== sorted.changeCount()) {
      const first = rows.length === 0 ? NONE : sorted.first(rows.length);
      this.#found = first.map((stored, at) => ({ stored, item: this.#itemOf(rows[at]!) }));
      this.#rows = rows;
      this.#changeCount = sorted.changeCount();
    }
    return { state, found: this.#found, count: count?.get() ?? this.#found.length };
  }

  #itemOf(row: AnyRow): RowInSpace<AnyRow> {
    const own = items.get(this.#space)!;
    if (!own.has(row)) own.set(row, Object.freeze({ space: this.#space, row }));
    return own.get(row)!;
  }

  readonly follow: Follow = (wake) => {
    const { sorted, includes } = (this.#queries ??= this.#create());
    const stops = [this.#state.subscribe(wake), sorted.cursor.follow(wake), includes?.follow(wake)];
    return () => stops.forEach((stop) => stop?.());
  };
}

function merging(parts: readonly Part[], plan: QueryPlan): Live<RowsAcross<AnyRow>> {
  let lists: readonly (readonly Found[])[] = NONE;
  let shown: RowsAcross<AnyRow> = Object.freeze({ rows: NONE, count: 0, isLoading: false, missing: NONE });
  const get = (): RowsAcross<AnyRow> => {
    const answers = parts.map((part) => part.read());
    const found = answers.map((answer) => answer.found);
    const rows = isSameArray(lists, found) ? shown.rows : merge(found, plan).map(({ item }) => item);
    lists = found;
    const states = answers.map(({ state }) => state);
    const next = {
      rows: reuseArray(shown.rows, rows),
      count: answers.reduce((sum, { count }) => sum + count, 0),
      isLoading: states.includes('loading'),
      missing: reuseArray(
        shown.missing,
        states.filter((state) => typeof state === 'object'),
      ),
    };
    return isSameArray(Object.values(shown), Object.values(next)) ? shown : (shown = Object.freeze(next));
  };
  return new LiveValue(get, (wake) => {
    const stops = parts.map((part) => part.follow(wake));
    return () => stops.forEach((stop) => stop());
  });
}

/** Returns the first rows of the sorted lists. Of rows that tie, those of the earlier list come first. */
function merge(lists: readonly (readonly Found[])[], plan: QueryPlan): readonly Found[] {
  if (lists.length < 2) return lists[0] ?? NONE;
  const half = lists.length >> 1;
  const [left, right] = [merge(lists.slice(0, half), plan), merge(lists.slice(half), plan)];
  const merged: Found[] = [];
  for (let [i, j] = [0, 0]; i + j < Math.min(plan.limit, left.length + right.length); ) {
    const [a, b] = [left[i], right[j]];
    const isLeft = b === undefined || (a !== undefined && plan.compare(a.stored, b.stored) <= 0);
    merged.push(isLeft ? left[i++]! : right[j++]!);
  }
  return merged;
}

interface Queries {
  readonly sorted: SortedRows;
  readonly includes: Includes | undefined;
  /** Undefined if the query has all matching rows. */
  readonly count: Live<number> | undefined;
}

function queriesOf(space: Space, definition: Definition, { include, ...options }: Options, isView: boolean): Queries {
  const rows = localCollection(space, definition);
  const { orderBy: _, isRanked: _isRanked, limit, after, ...filter } = options;
  return {
    sorted: rows.sorted(options, isView),
    includes: rows.includes(include),
    count: limit === undefined && after === undefined ? undefined : rows.count(filter),
  };
}
