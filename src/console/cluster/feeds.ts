/** The Cluster page's section on change feeds: where each consumer is connected, and how far it is behind. */
import type { VNode } from 'preact';
import type { FeedStatus, Status } from '../../api/client/index.ts';
import { feedScopeText } from '../../api/diagnosis/feeds.ts';
import { formatCount, formatDuration } from '../format.ts';
import { html } from '../html.ts';

/** A feed that lags more is shown as behind. */
const BEHIND_MS = 60_000;

/** Renders nothing without feeds. */
export function Feeds({ status: { feeds, members } }: { readonly status: Status }): VNode | null {
  if (feeds === undefined) return null;
  const nameOf = (id: string): string => members.find(({ node }) => node === id)?.name ?? id.slice(0, 8);
  return html`<section class="card stack feeds" aria-label="Change feeds">
    <header><h2>Change feeds</h2></header>
    ${feeds.map(
      ({ name, error }) =>
        error !== null && html`<p class="notice bad"><strong><bdi>${name}</bdi>:</strong> ${error}</p>`,
    )}
    <div class="scroll" tabindex="0">
      <table class="table" aria-label="feeds">
        <thead><tr>${['Feed', 'State', 'Lag', 'Pending spaces', 'Connected to', 'Covers'].map((title) => html`<th>${title}</th>`)}</tr></thead>
        <tbody>
          ${feeds.map(
            (feed) => html`<tr key=${feed.name}>
              <th scope="row"><bdi>${feed.name}</bdi></th>
              <td>${badgeOf(feed)}</td>
              <td>${formatDuration(feed.lagMs)}</td>
              <td>${formatCount(feed.pendingSpaces)}</td>
              <td><bdi>${feed.node === null ? '–' : nameOf(feed.node)}</bdi></td>
              <td><bdi>${feedScopeText(feed)}</bdi></td>
            </tr>`,
          )}
        </tbody>
      </table>
    </div>
    <p class="muted small">
      Lag is the age of the oldest unacknowledged change. Without a consumer, it is the time since the feed was last caught up.
    </p>
  </section>`;
}

function badgeOf({ node, error, lagMs }: FeedStatus): VNode {
  if (node === null) return html`<span class="badge warn">no consumer</span>`;
  if (error !== null) return html`<span class="badge bad">blocked</span>`;
  return lagMs > BEHIND_MS
    ? html`<span class="badge warn">behind</span>`
    : html`<span class="badge good">running</span>`;
}
