/** The frame around every page: the navigation, the node's name and warnings, and the caller's rights. */
import type { ComponentChildren, VNode } from 'preact';
import { useEffect, useErrorBoundary, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { shownStatus } from '../api/diagnosis/shown-status.ts';
import { RecoveryNotice } from './devices/recovery.ts';
import { html } from './html.ts';
import { PAGES } from './pages.ts';
import { usePoll } from './poll.ts';
import { hrefOf, useRoute } from './router.ts';
import { useSession } from './session.ts';
import { FreshnessNotice, shownProblemsOf, Warnings } from './warnings.ts';
import type { Status } from '../api/client/index.ts';

/** Warnings change slowly, and the status of a node with many leaves is large. */
const STATUS_MS = 15_000;
/** While the node says that it may lack writes. That ends as soon as it has synced. */
const STALE_STATUS_MS = 1_000;

export function Shell({ onSignOut }: { readonly onSignOut: (() => void) | undefined }): VNode {
  const { client, rights, canWrite } = useSession();
  const route = useRoute();
  const page = PAGES.find(({ name }) => name === route.page) ?? PAGES[0];
  const [isStale, setStale] = useState(false);
  const load = async (signal: AbortSignal): Promise<Status> => shownStatus(await client.status({ signal }));
  const { data: status } = usePoll(load, isStale ? STALE_STATUS_MS : STATUS_MS, [client]);
  useEffect(() => setStale((status?.freshness?.state ?? 'current') !== 'current'), [status]);
  // A warning such as "is connecting" ends before the next poll. The Cluster page polls faster, and shows its own list.
  const problems = status ? shownProblemsOf(status).filter(({ state }) => state === 'bad') : [];
  const isOnCluster = page.name === 'cluster';
  const nodeName = status?.name;
  const main = useRef<HTMLElement>(null);
  const shown = useRef(page);

  useEffect(() => {
    document.title = [page.title, nodeName, 'hearsay'].filter(Boolean).join(' · ');
  }, [page, nodeName]);
  // A keyboard or screen reader continues in the new page. A change of parameters leaves the focus alone.
  useLayoutEffect(() => {
    if (shown.current === page) return;
    shown.current = page;
    scrollTo(0, 0);
    if (!main.current?.contains(document.activeElement)) main.current?.focus({ preventScroll: true });
  }, [page]);

  // Following the link would change the route.
  const skip = (event: Event): void => {
    event.preventDefault();
    main.current?.focus();
  };
  return html`<a class="skip button" href="#main" onClick=${skip}>Skip to content</a>
    <header class="top">
      <a class="brand" href="#/"><img src="icon.svg" alt="" />hearsay</a>
      <nav aria-label="Pages">
        ${PAGES.map(
          ({ name, title }) =>
            html`<a href=${hrefOf(name)} aria-current=${name === page.name ? 'page' : undefined}>${title}</a>`,
        )}
      </nav>
      <div class="caller">
        <span class="node-name muted" title="The node that serves this console">${nodeName}</span>
        ${!canWrite() && !rights.spaces?.some(({ mode }) => mode === 'write') && html`<span class="badge">Read-only</span>`}
        ${onSignOut && html`<button class="small" onClick=${onSignOut}>Sign out</button>`}
      </div>
    </header>
    <main id="main" tabindex="-1" aria-label=${page.title} ref=${main}>
      ${page.name !== 'health' && html`<${Warnings} warnings=${[...(isOnCluster ? [] : problems), ...(status?.warnings ?? [])]} />`}
      ${!(isOnCluster && problems.length > 0) && html`<${FreshnessNotice} status=${status} />`}
      ${page.name !== 'devices' && html`<${RecoveryNotice} recovery=${status?.recovery} />`}
      <${Boundary} key=${page.name}><${page.component} params=${route.params} /><//>
    </main>`;
}

/** Keeps the navigation usable if a page fails to render. */
function Boundary({ children }: { readonly children: ComponentChildren }): ComponentChildren {
  const [error, retry] = useErrorBoundary((thrown) => console.error(thrown)) as [unknown, () => void];
  if (!error) return children;
  return html`<div class="notice bad row" role="alert">
    <span class="grow"><strong>This page failed.</strong> ${(error as Error).message}</span>
    <button onClick=${retry}>Try again</button>
  </div>`;
}
