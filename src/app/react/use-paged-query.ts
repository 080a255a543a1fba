/**
 * A list with "load more". Inline options can differ in every render, through a function or the current time. So no state
 * is set from them: each new query takes its length from the list on the screen.
 */
import { useCallback, useEffect, useMemo, useRef, useState } from 'react';
import type { Definition, Fields, QueryOptions } from '../collections/index.ts';
import type { Include, Including, Nothing, RowWith } from '../collections/queries/include.ts';
import type { LoadedRows } from '../collections/queries/loaded-rows.ts';
import { keyOfQuery } from '../collections/queries/query-key.ts';
import { invalidOption } from '../collections/queries/sorting.ts';
import type { Live } from '../live/index.ts';
import { useCollection } from './hooks.ts';
import { useLive } from './use-live.ts';

export interface PagedQuery<R> {
  /** The rows of all pages so far. */
  readonly rows: readonly R[];
  readonly hasMore: boolean;
  /** Shows `limit` more rows. */
  readonly loadMore: () => void;
}

/** The rows by which a list grows without `loadMore`. A large import must not render all its rows. */
const GROWTH_MAX = 5_000;

interface List<R> {
  /** The options, apart from functions and times. */
  readonly key: string;
  readonly rangeKey: string;
  /** The calls of `loadMore` that it has answered. */
  readonly loadCount: number;
  /** The number of rows that the user has asked for. */
  readonly asked: number;
  readonly live: Live<LoadedRows<R>>;
}

/**
 * Like `useQuery`, for a list with "load more". `limit` is the size of a page. All pages are one live query, so a row
 * that moves is never missing or shown twice. After `loadMore`, new rows lengthen the list. It returns to one page when
 * an option other than a function or `include` changes. For a time in `range`, it does so only if none of its rows is left.
 */
export function usePagedQuery<F extends Fields, I extends Include = Nothing>(
  definition: Definition<F>,
  options: QueryOptions<F> & Including<I> & { readonly limit: number },
): PagedQuery<RowWith<F, I>> {
  const source = useCollection(definition);
  if (!(Number.isSafeInteger(options?.limit) && options.limit > 0))
    throw invalidOption('usePagedQuery needs a limit that is an integer, 1 or more.');
  const { limit, where, orderBy, range } = options;
  const key = keyOfQuery([
    source,
    { ...options, where: dataOf(where), orderBy: dataOf(orderBy), range: untimed(range), include: undefined },
  ]);
  const [loadCount, setLoadCount] = useState(0);
  const shown = useRef<List<RowWith<F, I>>>(undefined);

  const list = useMemo(() => {
    const rangeKey = keyOfQuery(range);
    const listOf = (asked: number, length = 0): List<RowWith<F, I>> => {
      const countMax = asked > limit ? asked + GROWTH_MAX : limit;
      const live = source.loadedRows({ ...options, limit: Math.max(asked, length) }, countMax);
      return { key, rangeKey, loadCount, asked, live };
    };
    const before = shown.current;
    if (before?.key !== key) return listOf(limit);
    const { rows } = before.live.get();
    const next = listOf(before.loadCount === loadCount ? before.asked : rows.length + limit, rows.length);
    return before.rangeKey === rangeKey || sharesRow(rows, next.live.get().rows) ? next : listOf(limit);
  }, [keyOfQuery([source, options]), loadCount]);
  useEffect(() => void (shown.current = list), [list]);

  const rows = useLive(list.live, rowsIn);
  const hasMore = useLive(list.live, hasMoreIn);
  const loadMore = useCallback(() => void (hasMore && setLoadCount(loadCount + 1)), [key, loadCount, hasMore]);
  return useMemo(() => ({ rows, hasMore, loadMore }), [rows, hasMore, loadMore]);
}

const rowsIn = <R>({ rows }: LoadedRows<R>): readonly R[] => rows;
const hasMoreIn = ({ hasMore }: LoadedRows<unknown>): boolean => hasMore;

function sharesRow(a: readonly { readonly id: string }[], b: readonly { readonly id: string }[]): boolean {
  const ids = new Set(a.map(({ id }) => id));
  return b.some(({ id }) => ids.has(id));
}

const dataOf = (option: unknown): unknown => (typeof option === 'function' ? undefined : option);

/** A date, its ISO text, or seconds or milliseconds since 1970. Taking another value for a time only keeps a list longer. */
const isTime = (value: unknown): boolean =>
  value instanceof Date ||
  (typeof value === 'number' && value >= 1e9) ||
  (typeof value === 'string' && /^\d{4}-\d\d-\d\d[T ]\d/.test(value));

function untimed(value: unknown): unknown {
  if (isTime(value)) return null;
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, part]) => [name, untimed(part)]));
}
