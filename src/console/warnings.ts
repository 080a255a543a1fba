/** Shows the node's warnings above a page. Nobody opens the Health page while all seems well. */
import type { VNode } from 'preact';
import type { Warning } from '../api/client/index.ts';
import { html } from './html.ts';
import { hrefOf } from './router.ts';

/** More would push the page off a phone's screen. */
const SHOWN_MAX = 2;

export function Warnings({ warnings }: { readonly warnings: readonly Warning[] }): VNode | null {
  if (warnings.length === 0) return null;
  return html`<section class="warnings" aria-label="Warnings">
    ${warnings
      .slice(0, SHOWN_MAX)
      .map(
        ({ state, text, todo }) =>
          html`<p class="notice ${state === 'bad' ? 'bad' : 'warn'}"><strong>${text}</strong> ${todo}</p>`,
      )}
    ${warnings.length > SHOWN_MAX && html`<a href=${hrefOf('health')}>Show all ${warnings.length} warnings</a>`}
  </section>`;
}
