/** The tables of connected leaves and listed tokens. Each shows one page, so thousands of rows cost no more than a few. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { ConnectedLeaf, LeafPage, ListedToken } from '../../api/client/index.ts';
import { formatAgo, formatCount, formatTime, plural } from '../format.ts';
import { html } from '../html.ts';
import { usePoll } from '../poll.ts';
import { useSession } from '../session.ts';
import { Empty, ErrorNotice, Loading } from '../states.ts';
import { shownName } from '../../api/diagnosis/shown-name.ts';

const PAGE_ROWS = 25;

/** A user, or one token. */
export type Revocable = { readonly user: string } | { readonly id: string; readonly name: string };

interface TableProps {
  /** Changes when the page has changed a token, so that the table loads again. */
  readonly version: number;
  readonly onRevoke: (target: Revocable) => void;
}

export function Leaves({ version, onRevoke }: TableProps): VNode {
  const { client } = useSession();
  const [search, setSearch] = useState('');
  // The cursor of each page after the first, up to the current one.
  const [cursors, setCursors] = useState<readonly string[]>([]);
  const after = cursors.at(-1);
  const { data, error } = usePoll(
    (signal) => client.leaves({ search: search || undefined, after, limit: PAGE_ROWS, signal }),
    2_000,
    [search, after, version],
  );
  const next = data?.next;
  const rowOf = (leaf: ConnectedLeaf): VNode => {
    const { link, address, token, sinceMs, state, eventsToSend, eventsToReceive } = leaf;
    const target =
      token && (token.user === null ? { id: token.id, name: token.name ?? token.id } : { user: token.user });
    const lag = eventsToSend + eventsToReceive;
    return html`<tr key=${link}>
      <th scope="row"><bdi>${shownName(leaf)}</bdi><div class="muted small">${address}</div>${leaf.appVersion !== undefined && html`<div class="muted small">App version ${leaf.appVersion}</div>`}</th>
      <td data-label="Signed in">
        ${target ? html`<span class="muted">${'user' in target ? 'User ' : 'Token '}</span><bdi>${labelOf(target)}</bdi>` : 'No token'}
      </td>
      <td data-label="Access">${spacesOf(leaf)}</td>
      <td data-label="Connected" title=${formatTime(sinceMs)}>${formatAgo(sinceMs)}</td>
      <td data-label="Lag">
        <span class="badge ${state === 'equal' ? 'good' : 'info'}" title="${eventsToSend} to send, ${eventsToReceive} to receive">
          ${state === 'equal' ? 'In sync' : lag > 0 ? plural(lag, 'event') : 'Syncing'}
        </span>
      </td>
      <td>${target && revokeButton(target, onRevoke)}</td>
    </tr>`;
  };
  return html`<${Listing}
    title="Connected leaves"
    columns=${['Name', 'Signed in as', 'Access', 'Connected', 'Lag']}
    empty="Web pages and apps appear here while they sync with this node."
    rows=${data?.items.map(rowOf)}
    total=${data?.total}
    error=${error}
    search=${search}
    onSearch=${(text: string) => {
      setSearch(text);
      setCursors([]);
    }}
    page=${cursors.length}
    onPrevious=${() => setCursors(cursors.slice(0, -1))}
    onNext=${next && (() => setCursors([...cursors, next]))}
  />
  ${data?.outdated && html`<${Outdated} outdated=${data.outdated} minAppVersion=${data.minAppVersion} />`}`;
}

function Outdated({ outdated = [], minAppVersion }: Pick<LeafPage, 'outdated' | 'minAppVersion'>): VNode {
  const [search, setSearch] = useState('');
  const [page, setPage] = useState(0);
  // The node lists them by their latest attempt, which would shuffle the rows at every poll.
  const matching = outdated
    .map((leaf) => ({
      ...leaf,
      label: leaf.user ?? leaf.tokenName ?? leaf.tokenId ?? 'No token',
      key: leaf.node ?? leaf.address,
    }))
    .filter(({ label, address }) => `${label} ${address}`.toLowerCase().includes(search.toLowerCase()))
    .toSorted((a, b) => a.label.localeCompare(b.label) || a.key.localeCompare(b.key));
  const end = (page + 1) * PAGE_ROWS;
  const rows = matching.slice(end - PAGE_ROWS, end).map(
    ({ key, label, address, appVersion, minRelease, lastMs }) => html`<tr key=${key}>
      <th scope="row"><bdi>${label}</bdi><div class="muted small">${address}</div></th>
      <td data-label="Version">${appVersion || 'None'}, needs ${minRelease ? `hearsay ${minRelease}` : minAppVersion}</td>
      <td data-label="Last try" title=${formatTime(lastMs)}>${formatAgo(lastMs)}</td>
      <td></td>
    </tr>`,
  );
  return html`<${Listing}
    title="Outdated leaves"
    columns=${['Signed in as', 'App version', 'Last try']}
    empty="Leaves appear here when this node turns them away because their app is older than version ${minAppVersion}."
    rows=${rows}
    total=${matching.length}
    search=${search}
    onSearch=${(text: string) => {
      setSearch(text);
      setPage(0);
    }}
    page=${page}
    onPrevious=${() => setPage(page - 1)}
    onNext=${end < matching.length && (() => setPage(page + 1))}
  />`;
}

export function Tokens({ version, onRevoke }: TableProps): VNode {
  const { client, rights } = useSession();
  const [search, setSearch] = useState('');
  const [page, setPage] = useState(0);
  const { data, error } = usePoll((signal) => client.tokens({ signal }), 5_000, [version]);
  const matching = data
    ?.filter(({ id, name, prefixes }) =>
      [id, name, ...prefixes].some((text) => text.toLowerCase().includes(search.toLowerCase())),
    )
    .toSorted((a, b) => b.createdMs - a.createdMs);
  const end = (page + 1) * PAGE_ROWS;
  const rowOf = ({
    id,
    name,
    mode,
    prefixes,
    createdMs,
    expiresMs,
    isRevoked,
    isEnded,
    lacksKey,
  }: ListedToken): VNode => {
    const isExpired = expiresMs !== null && expiresMs <= Date.now();
    const state = isRevoked ? 'Revoked' : isExpired ? 'Expired' : isEnded ? 'Ended' : lacksKey ? 'Refused' : 'Active';
    return html`<tr key=${id}>
      <th scope="row">
        <bdi>${name}</bdi> ${id === rights.token?.id && html`<span class="badge info">This console</span>`}
        <div class="muted small mono">${id}</div>
      </th>
      <td data-label="Access">${accessOf(mode, prefixes)}</td>
      <td data-label="Created" title=${formatTime(createdMs)}>${formatAgo(createdMs)}</td>
      <td data-label="Expires">${expiresMs === null ? 'Never' : formatTime(expiresMs)}</td>
      <td data-label="State"><span class="badge ${{ Active: 'good', Revoked: 'bad', Expired: '', Ended: '', Refused: '' }[state]}">${state}</span></td>
      <td>${(state === 'Active' || state === 'Refused') && revokeButton({ id, name }, onRevoke)}</td>
    </tr>`;
  };
  return html`<${Listing}
    title="Tokens"
    columns=${['Name', 'Access', 'Created', 'Expires', 'State']}
    empty="A token gives another device access. Tokens that an app issues to its users are not listed."
    rows=${matching?.slice(end - PAGE_ROWS, end).map(rowOf)}
    total=${matching?.length}
    error=${error}
    search=${search}
    onSearch=${(text: string) => {
      setSearch(text);
      setPage(0);
    }}
    page=${page}
    onPrevious=${() => setPage(page - 1)}
    onNext=${end < (matching?.length ?? 0) && (() => setPage(page + 1))}
  />`;
}

export const labelOf = (target: Revocable): string => ('user' in target ? target.user : target.name);

const revokeButton = (target: Revocable, onRevoke: TableProps['onRevoke']): VNode =>
  html`<button class="small danger" aria-label="Revoke ${labelOf(target)}" onClick=${() => onRevoke(target)}>Revoke</button>`;

/** A device has up to 256 spaces open. The others are folded away. */
const SPACES_SHOWN = 3;

/** One line per space. Without a token, a leaf may write everything. */
function spacesOf({ token, space, spaces = [] }: ConnectedLeaf): VNode {
  const own = token ?? { prefixes: [''], writable: [''] };
  const hasDefault = space === undefined && own.prefixes.length > 0;
  if (spaces.length === 0) return hasDefault ? html`${rightsOf(own)}` : html`<span class="muted">No space open</span>`;
  const line = (label: VNode, rights: KeyRights): VNode =>
    html`<div class="space-rights">${label}${rightsOf(rights)}</div>`;
  const lines = [
    ...(hasDefault ? [line(html`<span class="muted">Default space</span>`, own)] : []),
    ...spaces.map((each) => line(html`<bdi class="mono">${each.name}</bdi>`, each)),
  ];
  const shownCount = lines.length > SPACES_SHOWN + 1 ? SPACES_SHOWN : lines.length;
  const more = lines.slice(shownCount);
  return html`<div class="leaf-spaces">
    ${lines.slice(0, shownCount)}
    ${more.length > 0 && html`<details><summary class="muted">${more.length} more spaces</summary>${more}</details>`}
  </div>`;
}

interface KeyRights {
  readonly prefixes: readonly string[];
  readonly writable: readonly string[];
}

/** A user may write some prefixes and only read the others. */
function rightsOf({ prefixes, writable }: KeyRights): VNode[] {
  const rights = { write: writable, read: prefixes.filter((prefix) => !writable.includes(prefix)) };
  return Object.entries(rights).flatMap(([mode, covered]) =>
    covered.length > 0 ? [html`<span class="right">${accessOf(mode, covered)}</span>${' '}`] : [],
  );
}

/** A token has up to 100 prefixes. The others are in a tooltip. */
const PREFIXES_SHOWN = 3;

function accessOf(mode: string, prefixes: readonly string[]): VNode {
  const more = prefixes.length - PREFIXES_SHOWN;
  return html`<span class="badge">${mode}</span>${' '}
    ${prefixes.includes('') ? 'all keys' : prefixes.slice(0, PREFIXES_SHOWN).map((prefix) => html`<code>${prefix}</code>${' '}`)}
    ${more > 0 && html`<span class="muted" title=${prefixes.join('\n')}>and ${more} more</span>`}`;
}

interface ListingProps {
  readonly title: string;
  readonly columns: readonly string[];
  readonly empty: string;
  /** Undefined while loading. */
  readonly rows: readonly VNode[] | undefined;
  readonly total: number | undefined;
  readonly error: Error | undefined;
  readonly search: string;
  readonly onSearch: (text: string) => void;
  /** Counts from 0. */
  readonly page: number;
  readonly onPrevious: () => void;
  readonly onNext: (() => void) | false | null | undefined;
}

function Listing(props: ListingProps): VNode {
  const { title, columns, empty, rows, total, error, search, onSearch, page, onPrevious, onNext } = props;
  const content = (): VNode | null => {
    if (rows === undefined) return error ? null : html`<${Loading} />`;
    if (total === 0 && search === '') return html`<${Empty} title="No ${title.toLowerCase()}">${empty}<//>`;
    if (rows.length === 0) return html`<${Empty} title=${total === 0 ? 'No matches' : 'Nothing on this page'} />`;
    return html`<table class="table devices">
      <thead><tr>${columns.map((name) => html`<th>${name}</th>`)}<th><span class="visually-hidden">Actions</span></th></tr></thead>
      <tbody>${rows}</tbody>
    </table>`;
  };
  // The buttons use aria-disabled, because a disabled button would lose the focus while the next page loads.
  return html`<section class="card" aria-label=${title}>
    <header>
      <h2>${title} ${total !== undefined && html`<span class="badge">${formatCount(total)}</span>`}</h2>
      <input type="search" placeholder="Filter" aria-label="Filter ${title.toLowerCase()}" value=${search}
        onInput=${(event: Event) => onSearch((event.target as HTMLInputElement).value)} />
    </header>
    <${ErrorNotice} error=${error} />
    <div>${content()}</div>
    ${
      (page > 0 || onNext) &&
      html`<div class="row devices-pager">
        <span class="muted grow">Page ${page + 1}</span>
        <button class="small" aria-disabled=${page === 0} onClick=${page > 0 ? onPrevious : undefined}>Previous</button>
        <button class="small" aria-disabled=${!onNext} onClick=${onNext || undefined}>Next</button>
      </div>`
    }
  </section>`;
}
