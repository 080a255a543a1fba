/** The heading of a page, and its loading, empty and error states. */
import type { ComponentChildren, VNode } from 'preact';
import { html } from './html.ts';

interface Titled {
  readonly title: string;
  readonly children?: ComponentChildren;
}

/** `children` are actions, shown beside the title. */
export const PageHeader = ({ title, lead, children }: Titled & { readonly lead?: string }): VNode =>
  html`<header class="page-header">
    <div><h1>${title}</h1>${lead && html`<p class="muted">${lead}</p>`}</div>
    <div class="row">${children}</div>
  </header>`;

export const Loading = (): VNode => html`<p class="empty loading" role="status">Loading…</p>`;

export const Empty = ({ title, children }: Titled): VNode =>
  html`<div class="empty"><strong>${title}</strong><div>${children}</div></div>`;

/** Renders nothing without an error. */
export const ErrorNotice = ({ error }: { readonly error: Error | null | undefined }): VNode | null =>
  error ? html`<p class="notice bad" role="alert">${error.message}</p>` : null;
