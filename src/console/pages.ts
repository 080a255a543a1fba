/** The pages, in the order of the navigation. The first one is the start page. */
import type { FunctionComponent } from 'preact';
import { ClusterPage } from './cluster/page.ts';
import { DataPage } from './data/page.ts';
import { DevicesPage } from './devices/page.ts';
import { HealthPage } from './health/page.ts';
import { inSpace } from './in-space.ts';
import type { PageProps } from './router.ts';
import { WhyPage } from './why/page.ts';

export interface Page {
  /** Its name in the route. */
  readonly name: string;
  readonly title: string;
  readonly component: FunctionComponent<PageProps>;
}

export const PAGES: readonly [Page, ...Page[]] = [
  { name: 'cluster', title: 'Cluster', component: ClusterPage },
  { name: 'data', title: 'Data', component: inSpace('data', DataPage) },
  { name: 'why', title: 'Why', component: inSpace('why', WhyPage) },
  { name: 'devices', title: 'Devices', component: DevicesPage },
  { name: 'health', title: 'Health', component: HealthPage },
];
