/** The list of conflicts. It changes only when the user acts, so a click applies to the versions that were shown. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { RemoteSpace, Found, FoundRecord } from '../../api/client/index.ts';
import { paramsOf } from '../data/place.ts';
import { Prefixes } from '../data/prefixes.ts';
import { plural } from '../format.ts';
import { html } from '../html.ts';
import { usePoll } from '../poll.ts';
import { hrefOf } from '../router.ts';
import { useSession } from '../session.ts';
import { Empty, ErrorNotice } from '../states.ts';
import { idOf, RecordTitle, REFUSED, type Version, Versions } from './versions.ts';
import { isInternal } from './wording.ts';

const LIMIT = 20;

/** Continues past empty pages until it has found a conflict or reached the end. */
export async function findConflicts(
  space: Pick<RemoteSpace, 'find'>,
  options: { readonly prefix: string; readonly after?: string | undefined; readonly signal?: AbortSignal },
  progress: (scanned: number) => void,
): Promise<Found> {
  for (let [after, scanned] = [options.after, 0]; ; ) {
    const page = await space.find({ ...options, what: 'conflicts', limit: LIMIT, after });
    const items = page.items.filter((item) => item.isDamaged ?? !isInternal(item));
    scanned += page.scanned;
    if (items.length > 0 || page.next === null) return { items, scanned, next: page.next };
    progress(scanned);
    after = page.next;
  }
}

export const hrefToWhy = ({ key, fields = [] }: Pick<FoundRecord, 'key' | 'fields'>): string =>
  hrefOf('why', paramsOf({ key: key ?? '', fields }));

export function Conflicts({ prefix }: { readonly prefix: string }): VNode {
  const { space } = useSession();
  const [search, setSearch] = useState<{ after?: string }>({});
  const [scanned, setScanned] = useState(0);
  const [isRefused, setRefused] = useState<boolean | undefined>(undefined);
  const load = (signal: AbortSignal) => findConflicts(space, { ...search, prefix, signal }, setScanned);
  const { data, error, refresh } = usePoll(load, null, [search]);
  const [resolved, setResolved] = useState<readonly FoundRecord[]>([]);
  const searchFrom = (after?: string): void => {
    setScanned(0);
    setRefused(undefined);
    setResolved([]);
    setSearch(after === undefined ? {} : { after });
  };
  const row = (record: FoundRecord): VNode => {
    const title = html`<${RecordTitle} record=${record} />`;
    if (record.isDamaged)
      return html`<p class="notice bad">${title} is corrupt on this node. Run <code>hearsay verify --repair</code>.</p>`;
    if (resolved.includes(record))
      return html`<p class="notice good" role="status"><strong>Resolved.</strong> ${title}</p>`;
    const versions = (record.dots ?? []).map(
      (dot, i) => ({ ...dot, value: record.values?.[i], outcome: i === 0 ? 'wins' : 'loses' }) as Version,
    );
    const onResolved = (isChanged: boolean): void => {
      setRefused(isChanged);
      if (isChanged) refresh();
      else setResolved((old) => [...old, record]);
    };
    const key = idOf(record) + versions.map(({ dot }) => dot).join();
    return html`<${Versions} key=${key} record=${record} versions=${versions} total=${record.versions} href=${hrefToWhy(record)} onResolved=${onResolved} />`;
  };
  return html`<section class="card stack" aria-label="Conflicts">
    <header>
      <div>
        <h2>Conflicts</h2>
        <p class="muted">Values that were written concurrently. Reads return the winner; the others stay until the next write.</p>
      </div>
      <button class="small" onClick=${() => searchFrom()}>Search again</button>
    </header>
    <${Prefixes} page="why" />
    <${ErrorNotice} error=${error} />
    ${isRefused && REFUSED}
    ${!data && !error && html`<p class="empty loading" role="status">Searching… ${scanned > 0 && plural(scanned, 'record')}</p>`}
    ${data?.items.length === 0 && html`<${Empty} title=${search.after ? 'No more conflicts' : 'No conflicts'}>Searched ${plural(data.scanned, 'record')} on this node.<//>`}
    ${data?.items.map(row)}
    ${data?.next && html`<div class="actions"><button onClick=${() => searchFrom(data.next as string)}>Find more</button></div>`}
  </section>`;
}
