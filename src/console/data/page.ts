/** The Data page: the keys under a prefix, beside the open value, or its maps as a table. The URL holds all that. */
import type { VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { Page } from '../../api/client/index.ts';
import { remoteCatalog } from '../../api/client/schema.ts';
import { html } from '../html.ts';
import { lazy } from '../lazy.ts';
import { usePoll } from '../poll.ts';
import { hrefOf, navigate, type PageProps, routeOf } from '../router.ts';
import { useSession } from '../session.ts';
import { Empty, Loading, PageHeader } from '../states.ts';
import { Detail } from './detail.ts';
import { CreateDialog, typedIn } from './forms.ts';
import { type Listed, Paged, rowsOf } from './listing.ts';
import { notify, useWatch } from './live.ts';
import type { Listing } from './paging.ts';
import { Prefixes } from './prefixes.ts';
import { paramsOf, type Place, placeOf } from './place.ts';
import { CatalogContext, collectionUnder, NO_SCHEMA, useCatalog } from './schema.ts';
import { byName } from './text.ts';

type Key = Listed & { readonly key: string };

const UndeleteDialog = lazy(async () => (await import('./undelete.ts')).UndeleteDialog);
const Table = lazy(async () => (await import('./table/table.ts')).Table);
const RowDialog = lazy(async () => (await import('./table/table.ts')).RowDialog);

/** A schema changes with a deploy, which no watch reports. */
const SCHEMA_POLL_MS = 30_000;

export function DataPage({ params }: PageProps): VNode {
  const { space } = useSession();
  // The data stays within reach if the schema cannot be read.
  const { data, error } = usePoll(() => remoteCatalog(space, params['space'] || undefined), SCHEMA_POLL_MS);
  if (data === undefined && error === undefined) return html`<${Loading} />`;
  return html`<${CatalogContext.Provider} value=${data ?? NO_SCHEMA}><${Browser} params=${params} /><//>`;
}

function Browser({ params }: PageProps): VNode {
  const { space, rights, canWrite, isAdmin } = useSession();
  const [isCreating, setCreating] = useState(false);
  const [isInserting, setInserting] = useState(false);
  const [isUndeleting, setUndeleting] = useState(false);
  const view = params['view'] === 'table' ? 'table' : undefined;
  const place = view ? undefined : placeOf(params);
  // One watch serves the list and the open value, so the prefix must cover its key.
  const covers = (prefix: string): boolean => place?.key.startsWith(prefix) ?? true;
  const prefix = [params['prefix'] ?? [], rights.prefixes ?? ''].flat().find(covers) ?? place?.key ?? '';
  const changes = useWatch(space, prefix);

  const input = useRef<HTMLInputElement>(null);
  useEffect(() => {
    // While the user types, the URL can be a keystroke ahead of this render.
    if (input.current && routeOf(location.hash).params['prefix'] === params['prefix']) input.current.value = prefix;
  }, [prefix]);

  const hrefTo = (to: Place): string => hrefOf('data', { prefix: prefix || undefined, ...paramsOf(to) });
  const listing = (signal: AbortSignal): Listing<Key> => ({
    read: async (query) =>
      (await space.request<Page<Key>>('GET', '/v1/keys', { query: { ...query, prefix, values: true }, signal })).json,
    cursorOf: ({ key }) => key,
    order: (a, b) => byName(a.key, b.key),
  });
  const row = ({ key, ...item }: Key): VNode[] =>
    rowsOf(
      key,
      { key, ...item },
      (type) => hrefTo({ key, fields: [], type }),
      key === place?.key && place.fields.length === 0 ? place.type : undefined,
    );
  const empty = html`<${Empty} title=${prefix === '' ? 'No keys yet' : 'No keys begin with this prefix'}>
    Keys appear here as soon as they are written.<//>`;
  const tablePrefix = prefix || place?.key.slice(0, place.key.lastIndexOf('/') + 1);
  const collection = collectionUnder(useCatalog(), tablePrefix ?? '');
  const canInsert = collection !== undefined && canWrite(`${collection.name}/`);
  const onInserted = (key?: string): void => {
    setInserting(false);
    if (key === undefined) return;
    if (view) notify(changes, key);
    else location.assign(hrefTo({ key, fields: [], type: 'map' }));
  };

  return html`<${PageHeader} title="Data" lead="The keys ${params['space'] ? 'in this space' : 'on this node'}. Values update as they change.">
      <nav class="data-views" aria-label="View">
        <a class="button" href=${hrefOf('data', { prefix: prefix || undefined })} aria-current=${!view || undefined}>Keys</a>
        <a class="button" href=${hrefOf('data', { view: 'table', prefix: tablePrefix || undefined })} aria-current=${!!view || undefined}>Table</a>
      </nav>
      ${isAdmin && html`<button onClick=${() => setUndeleting(true)}>Undelete</button>`}
      ${canWrite() ? html`<button class=${canInsert ? '' : 'primary'} onClick=${() => setCreating(true)}>New key</button>` : html`<span class="muted">Your token cannot write.</span>`}
      ${canInsert && html`<button class="primary" onClick=${() => setInserting(true)}>New row</button>`}
    <//>
    <div class="data-panes">
      <section class="card stack data-keys ${view ? 'data-table' : ''}" aria-label="Browse">
        <input ref=${input} type="search" aria-label="Key prefix" placeholder="Filter by key prefix" autocapitalize="off" spellcheck=${false}
          onInput=${(event: Event) => navigate('data', { view, prefix: typedIn(event) }, { isReplacing: true })} />
        <${Prefixes} page="data" view=${view} />
        ${
          view
            ? html`<${Table} key=${prefix} prefix=${prefix} params=${params} changes=${changes} />`
            : html`<${Paged} key=${prefix} label="Keys" changes=${changes} listing=${listing} row=${row} empty=${empty} />`
        }
      </section>
      ${place && html`<${Detail} key=${hrefTo(place)} place=${place} prefix=${prefix} changes=${changes} />`}
    </div>
    ${isInserting && collection && html`<${RowDialog} key=${collection.name} collection=${collection} onClose=${onInserted} />`}
    ${isUndeleting && html`<${UndeleteDialog} prefix=${prefix} onClose=${() => setUndeleting(false)} />`}
    ${
      isCreating &&
      html`<${CreateDialog} prefix=${prefix} onCreated=${(made: Place) => location.assign(hrefTo(made))} onClose=${() => setCreating(false)} />`
    }`;
}
