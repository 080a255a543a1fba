/** The Devices page. */
import type { VNode } from 'preact';
import { html } from '../html.ts';
import type { PageProps } from '../router.ts';
import { PageHeader } from '../states.ts';

export function DevicesPage(_: PageProps): VNode {
  return html`<${PageHeader} title="Devices" />`;
}
