/** The controls above the table: links to longer prefixes, the filter and the CSV download. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { Page, RemoteSpace } from '../../../api/client/index.ts';
import { plural } from '../../format.ts';
import { html } from '../../html.ts';
import { saveFile } from '../../save-file.ts';
import { usePoll } from '../../poll.ts';
import { hrefOf, navigate, type Params } from '../../router.ts';
import { useSession } from '../../session.ts';
import { ErrorNotice } from '../../states.ts';
import { typedIn } from '../forms.ts';
import type { Listed } from '../listing.ts';
import { Name } from '../parts.ts';
import { TYPE_LABELS } from '../place.ts';
import { useCatalog } from '../schema.ts';
import { escaped } from '../text.ts';
import { TESTS } from './filter.ts';
import { useJob } from './job.ts';
import { type Column, labelOf, nameOf } from './rows.ts';
import { type Csv, csvOf, type Selection } from './scans.ts';
import { focusOpenEditor } from './editor.ts';

/** The most links to longer prefixes, and the most requests that look for them. */
const FOLDERS_MAX = 12;

export function Folders({ prefix }: { readonly prefix: string }): VNode | null {
  const { space } = useSession();
  const { data = [] } = usePoll((signal) => foldersOf(space, prefix, signal), null, [prefix]);
  // A collection without rows has no keys to find it by.
  const described = useCatalog()
    .descriptions.map(({ name }) => `${name}/`)
    .filter((each) => each !== prefix && each.startsWith(prefix));
  const folders = [...new Set([...described.slice(0, FOLDERS_MAX), ...data])];
  if (folders.length === 0) return null;
  return html`<nav class="row small" aria-label="Longer prefixes">
    <span class="muted">Narrow to</span>
    ${folders.map((folder) => html`<a class="mono" href=${hrefOf('data', { view: 'table', prefix: folder })}><${Name} text=${folder} /></a>`)}
  </nav>`;
}

/** Finds the first prefixes that end at the next slash and have maps. It skips over the keys of each. */
async function foldersOf(space: RemoteSpace, prefix: string, signal: AbortSignal): Promise<string[]> {
  type Keys = Page<Listed & { readonly key: string }>;
  const folderOf = (key: string): string => key.slice(0, key.indexOf('/', prefix.length) + 1);
  const folders = new Set<string>();
  let after: string | undefined;
  for (let left = FOLDERS_MAX; left > 0; left--) {
    const { items, next } = (await space.request<Keys>('GET', '/v1/keys', { query: { prefix, after }, signal })).json;
    for (const { key, type, kinds } of items) if (type === 'map' && !kinds && folderOf(key)) folders.add(folderOf(key));
    if (next === null || folderOf(next) === '') break;
    after = `${folderOf(next)}\u{10ffff}`;
  }
  return [...folders].slice(0, FOLDERS_MAX);
}

interface FilterProps extends Selection {
  readonly params: Params;
  readonly columns: readonly Column[];
  /** Called if the filter is applied unchanged. */
  readonly onRepeat: () => void;
}

export function FilterForm({ prefix, params, filter, columns, onRepeat }: FilterProps): VNode {
  const applied = {
    column: filter?.column ? nameOf(filter.column) : '',
    test: filter?.test ?? 'contains',
    value: filter?.text ?? '',
  };
  const [typed, setTyped] = useState(applied);
  useEffect(() => setTyped(applied), Object.values(applied));
  const change = (name: string) => (event: Event) => setTyped((old) => ({ ...old, [name]: typedIn(event) }));
  const base = { view: 'table', prefix: prefix || undefined, sort: params['sort'], order: params['order'] };
  const submit = (event: Event): void => {
    event.preventDefault();
    if (focusOpenEditor()) return;
    if (JSON.stringify(typed) === JSON.stringify(applied)) onRepeat();
    else navigate('data', { ...base, ...typed, column: typed.column || undefined });
  };
  const choices = new Map([...columns, ...(filter?.column ? [filter.column] : [])].map((each) => [nameOf(each), each]));
  return html`<form class="row grow rows-filter" role="search" aria-label="Filter by value" onSubmit=${submit}>
    <select aria-label="Column" value=${typed.column} onChange=${change('column')}>
      <option value="">Any column</option>
      ${Array.from(choices, ([name, column]) => html`<option value=${name}>${escaped(labelOf(column))}${column.type !== 'register' && ` (${TYPE_LABELS[column.type]})`}</option>`)}
    </select>
    <select aria-label="Test" value=${typed.test} onChange=${change('test')}>
      ${Object.entries(TESTS).map(([test, label]) => html`<option value=${test}>${label}</option>`)}
    </select>
    <input type="search" aria-label="Value" placeholder="Value" autocapitalize="off" spellcheck=${false}
      disabled=${typed.test === 'empty'} value=${typed.value} onInput=${change('value')} />
    <button>Filter</button>
    ${filter && html`<a class="button quiet" href=${hrefOf('data', base)}>Clear</a>`}
  </form>`;
}

/** One button starts and cancels the download, so that it keeps the keyboard focus. */
export function Download({ selection }: { readonly selection: Selection }): VNode {
  const { state, result, error, start, cancel } = useJob<Csv>();
  async function* download(signal: AbortSignal): AsyncGenerator<Csv, void> {
    for await (const { file, ...progress } of csvOf(selection, signal)) {
      if (file !== undefined && !signal.aborted) saveCsv(file.text, selection.prefix);
      yield { ...progress, ...(file && { file: { ...file, text: '' } }) };
    }
  }
  const isRunning = state === 'running';
  const texts = {
    idle: '',
    failed: '',
    running: `Preparing the CSV file: ${plural(result?.readCount ?? 0, 'row')} read…`,
    cancelled: 'The download was cancelled.',
    done: [`Downloaded ${plural(result?.file?.rowCount ?? 0, 'row')}.`, ...(result?.warnings ?? [])].join(' '),
  };
  return html`<button onClick=${isRunning ? cancel : () => start(download)}>${isRunning ? 'Cancel download' : 'Download CSV'}</button>
    <p class="rows-status muted" role="status" hidden=${texts[state] === ''}>${isRunning && html`<progress aria-label="Download" />`}${texts[state]}</p>
    <${ErrorNotice} error=${error} />`;
}

function saveCsv(text: string, prefix: string): void {
  const name = prefix.match(/[\p{L}\p{N}]+/gu)?.join('-') ?? 'rows';
  saveFile(new Blob([text], { type: 'text/csv' }), `${name.slice(0, 100)}.csv`);
}
