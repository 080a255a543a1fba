/**
 * The table of the Data page, which is loaded on first use. The URL holds its filter and order, or else its page.
 *
 * Without a filter or an order, a page is one listing. With one, a search collects the matching keys, and a page reads the rows of
 * some of them. Their values stay live, but the matches are those of the search. So a row does not vanish when it is edited.
 */
import type { ComponentChildren, VNode } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { formatCount, plural } from '../../format.ts';
import { html } from '../../html.ts';
import { navigate, type Params } from '../../router.ts';
import { useSession } from '../../session.ts';
import { Empty, ErrorNotice, Loading } from '../../states.ts';
import { type Changes, notify, useLive } from '../live.ts';
import { PAGE_SIZE, type Position, readPage } from '../paging.ts';
import { collectionUnder, useCatalog } from '../schema.ts';
import { filterOf, keyOfFilter } from './filter.ts';
import { Grid } from './grid.ts';
import { useJob } from './job.ts';
import { type Column, columnsOf, listingOf, nameOf, readRow, type Row } from './rows.ts';
import { type Matches, search, type Selection } from './scans.ts';
import { Download, FilterForm, Folders } from './toolbar.ts';
import { type Sort, sortOf } from './sort.ts';
import { focusOpenEditor } from './editor.ts';

// These share most of the table's code, so they load with it.
export { RowDialog } from './typed/row-form.ts';
export { RowView } from './typed/row-view.ts';

export interface TableProps {
  readonly prefix: string;
  readonly params: Params;
  readonly changes: Changes;
}

interface ViewProps extends TableProps {
  readonly selection: Selection;
  readonly sort: Sort | undefined;
  readonly onRows: (rows: readonly Row[]) => void;
}

export function Table(props: TableProps): VNode {
  const { prefix, params } = props;
  const { space } = useSession();
  const collection = collectionUnder(useCatalog(), prefix);
  const selection = { space, prefix, filter: filterOf(params, collection) };
  const sort = sortOf(params, collection);
  const [round, setRound] = useState(0);
  // The filter offers the columns of earlier pages too, because the current one may have no rows.
  const [columns, setColumns] = useState<readonly Column[]>([]);
  const onRows = (rows: readonly Row[]): void =>
    setColumns((old) => {
      const known = new Set(old.map(nameOf));
      const added = columnsOf(rows, collection).columns.filter((column) => !known.has(nameOf(column)));
      return added.length === 0 ? old : [...old, ...added].slice(-CHOICES_MAX);
    });
  const filterKey = keyOfFilter(selection.filter);
  return html`<${Folders} prefix=${prefix} />
    <div class="row rows-toolbar">
      <${FilterForm} ...${selection} params=${params} columns=${columns} onRepeat=${() => setRound(round + 1)} />
      <${Download} key=${filterKey} selection=${selection} />
    </div>
    <${(selection.filter ?? sort) ? MatchingRows : AllRows} key=${[filterKey, round, params['sort'], params['order']].join()}
      ...${props} selection=${selection} sort=${sort} onRows=${onRows} />`;
}

/** The most columns that the filter offers. */
const CHOICES_MAX = 1_000;

function AllRows(props: ViewProps): VNode {
  const { prefix, params, changes, selection } = props;
  const position: Position = { after: params['after'], ...(params['reverse'] !== undefined && { reverse: true }) };
  const load = (signal: AbortSignal) => readPage(listingOf(selection.space, prefix, signal), position);
  const { data, error } = useLive(changes, undefined, load, [position.after, position.reverse]);
  const { items, previous, next } = data ?? {};
  const go = (to: Position | undefined) =>
    to &&
    ((): void => {
      const page = { after: to.after, reverse: to.reverse && '' };
      navigate('data', { view: 'table', prefix: prefix || undefined, ...page }, { isReplacing: true });
    });
  const steps = [previous || error ? {} : undefined, previous, next, next && ({ reverse: true } as const)];
  const empty = html`<${Empty} title=${prefix === '' ? 'No maps yet' : 'No maps begin with this prefix'}>
    The table has a row for each map. The list of keys shows the other types.<//>`;
  return html`<${Rows} ...${props} rows=${items} error=${error} empty=${empty} steps=${steps.map(go)}
    status=${items && items.length > 0 && `${plural(items.length, 'row')}${(previous ?? next) ? ' on this page' : ''}`} />`;
}

function MatchingRows(props: ViewProps): VNode {
  const { changes, selection, sort } = props;
  const { state, result, error: searchError, start, cancel } = useJob<Matches>();
  const run = (): void => start((signal) => search(selection, signal, sort));
  useEffect(run, []);
  const { keys = [], matchCount = 0, readCount = 0, warnings = [] } = result ?? {};
  const [asked, setPage] = useState(0);
  const lastPage = Math.max(0, Math.ceil(keys.length / PAGE_SIZE) - 1);
  const page = Math.min(asked, lastPage);
  const shown = keys.slice(page * PAGE_SIZE, (page + 1) * PAGE_SIZE);
  const { rows, error } = useRows(changes, shown, page);

  const isRunning = state === 'running' || state === 'idle';
  const found = `${plural(matchCount, 'match', 'matches')} in`;
  const read = plural(readCount, 'row');
  const text = isRunning
    ? `Searching: ${found} ${read} so far…`
    : state === 'done'
      ? `${selection.filter ? found : 'Sorted'} ${read}.`
      : `The search stopped early: ${found} the first ${read}.${sort ? ' Only a complete search can be sorted.' : ''}`;
  const range = lastPage > 0 && ` Page ${formatCount(page + 1)} of ${formatCount(lastPage + 1)}.`;
  const status = html`${isRunning && html`<progress aria-label="Search" />`}<span>${[text, ...warnings].join(' ')}${range}</span>
    <button class="small" onClick=${isRunning ? cancel : run}>${isRunning ? 'Stop' : 'Search again'}</button>`;
  const steps = [0, page - 1, page + 1, lastPage].map(
    (to) => to !== page && to >= 0 && to <= lastPage && (() => setPage(to)),
  );
  const empty = state === 'done' && keys.length === 0 && html`<${Empty} title="No rows match" />`;
  return html`<${Rows} ...${props} rows=${rows} error=${searchError ?? error} empty=${empty} steps=${steps} status=${status} page=${page} />`;
}

/** Reads the rows at `keys`, and again those that change. While one page gains keys, it keeps its earlier rows. */
function useRows(
  changes: Changes,
  keys: readonly string[],
  page: number,
): { readonly rows: Row[] | undefined; readonly error: Error | undefined } {
  const { space } = useSession();
  const cache = useMemo(() => ({ reads: new Map<string, Promise<Row | undefined>>(), rows: [] as Row[] }), [page]);
  useEffect(() => {
    const forget = (key: string | undefined): unknown =>
      key === undefined ? cache.reads.clear() : cache.reads.delete(key);
    changes.add(forget);
    return () => void changes.delete(forget);
  }, [cache]);
  const read = (key: string): Promise<Row | undefined> => {
    const row =
      cache.reads.get(key) ??
      readRow(space, key).catch((error: unknown) => {
        cache.reads.delete(key);
        throw error;
      });
    cache.reads.set(key, row);
    return row;
  };
  const load = async (): Promise<Row[]> => (await Promise.all(keys.map(read))).filter((row) => row !== undefined);
  const { data, error } = useLive(changes, undefined, load, [cache, keys.join('\n')]);
  return { rows: (cache.rows = data ?? cache.rows), error };
}

interface RowsProps extends ViewProps {
  readonly rows: readonly Row[] | undefined;
  readonly error: Error | undefined;
  readonly empty: ComponentChildren;
  readonly status: ComponentChildren;
  readonly page?: number;
  /** What First, Previous, Next and Last do, if they lead to another page. */
  readonly steps: readonly ((() => void) | false | undefined)[];
}

function Rows({ prefix, params, sort, changes, rows, error, empty, status, page, steps, onRows }: RowsProps): VNode {
  useEffect(() => rows && onRows(rows), [rows]);
  // The buttons stay in place and focusable while a page loads, so that the keyboard focus is not lost.
  const pager = useMemo(() => ({ isShown: false }), []);
  pager.isShown ||= steps.some(Boolean);
  return html`<div class="row">
      <div class="row grow muted rows-count" role="status">${status}</div>
      ${
        pager.isShown &&
        html`<nav class="actions" aria-label="Pages of rows">${['First', 'Previous', 'Next', 'Last'].map(
          (text, at) =>
            html`<button class="small" aria-disabled=${!steps[at]} onClick=${() => steps[at] && !focusOpenEditor() && steps[at]()}>${text}</button>`,
        )}</nav>`
      }
    </div>
    <${ErrorNotice} error=${error} />
    ${
      rows === undefined
        ? !error && html`<${Loading} />`
        : html`<${Grid} key=${page} prefix=${prefix} params=${params} sort=${sort} rows=${rows} empty=${empty} onSaved=${(key: string) => notify(changes, key)} />`
    }`;
}
