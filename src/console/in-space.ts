/** Runs the Data or Why page in the space that the URL names, below a bar that chooses another one. */
import type { FunctionComponent, VNode } from 'preact';
import { useState } from 'preact/hooks';
import { typedIn } from './data/forms.ts';
import { Name } from './data/parts.ts';
import { Dialog } from './dialog.ts';
import { html } from './html.ts';
import { usePoll } from './poll.ts';
import { hrefOf, type PageProps } from './router.ts';
import { SessionContext, sessionIn, useSession } from './session.ts';
import { Empty, ErrorNotice, Loading } from './states.ts';

const PAGE_SIZE = 20;

export const inSpace =
  (page: string, component: FunctionComponent<PageProps>) =>
  ({ params }: PageProps): VNode => {
    const outer = useSession();
    const { client, rights, isAdmin } = outer;
    // A URL cannot hold the names "." and "..", and no space has them.
    const name = /^\.{0,2}$/.test(params['space'] ?? '') ? undefined : params['space'];
    const enter = async (signal: AbortSignal) =>
      name === undefined ? null : { name, session: await sessionIn(outer, name, signal) };
    const { data: entered, error } = usePoll(enter, null, [client, rights.token?.id, name]);
    const session = name === undefined ? outer : entered?.name === name ? entered.session : undefined;
    const { data: isOn } = usePoll(async (signal) => isAdmin && 'spaces' in (await client.status({ signal })), null);
    const [isChoosing, setChoosing] = useState(false);
    // A token that names only spaces has no prefixes.
    const isClosed = session?.rights.prefixes?.length === 0;
    return html`${
      (isOn || rights.spaces || name || isClosed) &&
      html`<div class="row space-bar">
        <span class="muted">Space</span>
        <strong>${name === undefined ? 'Default' : html`<span class="mono"><${Name} text=${name} /></span>`}</strong>
        <button class="small" onClick=${() => setChoosing(true)}>Choose space</button>
      </div>`
    }
    ${
      session === undefined
        ? error
          ? html`<${ErrorNotice} error=${error} />`
          : html`<${Loading} />`
        : isClosed
          ? html`<${Empty} title="Your token does not cover this space" />`
          : html`<${SessionContext.Provider} key=${name} value=${session}><${component} params=${params} /><//>`
    }
    ${isChoosing && html`<${Chooser} page=${page} onClose=${() => setChoosing(false)} />`}`;
  };

function Chooser({ page, onClose }: { readonly page: string; readonly onClose: () => void }): VNode {
  const { client } = useSession();
  const [prefix, setPrefix] = useState('');
  const [cursors, setCursors] = useState<readonly string[]>([]);
  const after = cursors.at(-1);
  const load = (signal: AbortSignal) => client.spaces.list({ prefix, after, limit: PAGE_SIZE, signal });
  const { data, error } = usePoll(load, null, [prefix, after]);
  const search = (event: Event): void => {
    setPrefix(typedIn(event));
    setCursors([]);
  };
  const link = (space: string | undefined, label?: string): VNode =>
    html`<li><a href=${hrefOf(page, { space })} onClick=${onClose}>
      <span class=${label ? '' : 'mono'}>${label}${space && html`<${Name} text=${space} />`}</span>
    </a></li>`;
  const pager = (text: string, to: readonly string[] | false): VNode =>
    html`<button type="button" aria-disabled=${!to} onClick=${() => to && setCursors(to)}>${text}</button>`;
  // A space is created by its first write, and the list fails while holders are down. So any name can be opened.
  const isUnlisted = prefix !== '' && after === undefined && (error ?? (data && data.names[0] !== prefix));
  return html`<${Dialog} title="Choose a space" onClose=${onClose}>
    <input type="search" aria-label="Space name" placeholder="Filter by the start of the name" autocapitalize="off" spellcheck=${false} onInput=${search} />
    <${ErrorNotice} error=${error} />
    <ul class="data-rows space-list" aria-label="Spaces">
      ${prefix === '' && after === undefined && link(undefined, 'Default space')}
      ${data?.names.map((space) => link(space))}
      ${isUnlisted && link(prefix, 'Open by name: ')}
      ${!data && !error && html`<li><${Loading} /></li>`}
    </ul>
    <form method="dialog" class="actions">
      ${pager('Previous', after !== undefined && cursors.slice(0, -1))}
      ${pager('Next', !!data?.next && [...cursors, data.next])}
      <button>Cancel</button>
    </form>
  <//>`;
}
