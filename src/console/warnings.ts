/** Shows the node's problems and warnings above a page, and whether its data is current. Nobody opens the Health page while all seems well. */
import type { VNode } from 'preact';
import type { Status } from '../api/client/index.ts';
import type { Found } from '../api/diagnosis/finding.ts';
import { lackText } from '../api/diagnosis/freshness.ts';
import { networkProblemsOf } from '../api/diagnosis/network.ts';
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

/** Only the server of `hearsay demo` adds this tag. */
export const isDemo = (): boolean => document.querySelector('meta[name="hearsay-demo"]') !== null;

/** The demo cuts links inside its own relays, so there the symptoms would name a wrong cause. */
export const shownProblemsOf = (status: Status): Found[] => (isDemo() ? [] : networkProblemsOf(status, WORDING));

export const ProblemNotice = ({ state, text, todo }: Found): VNode =>
  html`<p class="notice ${state === 'bad' ? 'bad' : 'warn'}"><strong>${text}</strong> ${todo}</p>`;

export function Warnings({ warnings }: { readonly warnings: readonly Found[] }): VNode | null {
  if (warnings.length === 0) return null;
  return html`<section class="warnings" aria-label="Warnings">
    ${warnings.slice(0, SHOWN_MAX).map(ProblemNotice)}
    ${warnings.length > SHOWN_MAX && html`<a href=${hrefOf('health')}>Show all ${warnings.length} warnings</a>`}
  </section>`;
}
