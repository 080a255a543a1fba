/** Links to the prefixes of a limited token. The node lists and searches only under one of them at a time. */
import type { VNode } from 'preact';
import { html } from '../html.ts';
import { hrefOf } from '../router.ts';
import { searchablePrefixes, useSession } from '../session.ts';
import { Name } from './parts.ts';

export function Prefixes({ page, view }: { readonly page: string; readonly view?: string }): VNode | null {
  const { rights } = useSession();
  // Only the list of keys takes a right such as `user:1` as its prefix.
  const prefixes = page === 'data' && view === undefined ? rights.prefixes : searchablePrefixes(rights);
  if (prefixes === null || prefixes.includes('')) return null;
  return html`<div class="row small">
    <span class="muted">Your token covers</span>
    ${prefixes.map((prefix) => html`<a class="mono" href=${hrefOf(page, { view, prefix })}><${Name} text=${prefix} /></a>`)}
  </div>`;
}
