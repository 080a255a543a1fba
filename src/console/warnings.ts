/** Shows the node's warnings above a page, and whether its data is current. Nobody opens the Health page while all seems well. */
import type { VNode } from 'preact';
import type { Status, Warning } from '../api/client/index.ts';
import { lackText } from '../api/diagnosis/freshness.ts';
import { WORDING } from './format.ts';
import { html } from './html.ts';
import { hrefOf } from './router.ts';

/** More would push the page off a phone's screen. */
const SHOWN_MAX = 2;

/** Renders nothing while the node is current. */
export function FreshnessNotice({ status }: { readonly status: Status | undefined }): VNode | null {
  const freshness = status?.freshness;
  if (freshness === undefined || freshness.state === 'current') return null;
  const tone = freshness.state === 'stale' ? 'warn' : 'info';
  return html`<section class="warnings" aria-label="Freshness">
    <p class="notice ${tone}">This node ${lackText(freshness, WORDING)}.</p>
  </section>`;
}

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
