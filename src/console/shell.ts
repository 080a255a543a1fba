/** The frame around every page: the navigation, the node's name and the caller's rights. */
import type { VNode } from 'preact';
import { html } from './html.ts';
import { PAGES } from './pages.ts';
import { hrefOf, useRoute } from './router.ts';

export function Shell(): VNode {
  const route = useRoute();
  const page = PAGES.find(({ name }) => name === route.page) ?? PAGES[0];
  return html`<header class="top">
      <a class="brand" href="#/"><img src="icon.svg" alt="" />hearsay</a>
      <nav aria-label="Pages">
        ${PAGES.map(
          ({ name, title }) =>
            html`<a href=${hrefOf(name)} aria-current=${name === page.name ? 'page' : undefined}>${title}</a>`,
        )}
      </nav>
    </header>
    <main><${page.component} params=${route.params} /></main>`;
}
