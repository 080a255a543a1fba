/** The Why page. */
import type { VNode } from 'preact';
import { html } from '../html.ts';
import type { PageProps } from '../router.ts';
import { PageHeader } from '../states.ts';

export function WhyPage(_: PageProps): VNode {
  return html`<${PageHeader} title="Why" />`;
}
