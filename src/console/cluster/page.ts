/** The Cluster page: whether the data is safe, a map of the members and their links, and the same as a table. */
import type { VNode } from 'preact';
import { useRef } from 'preact/hooks';
import { ClientError, type Topology } from '../../api/client/index.ts';
import { shownStatus } from '../../api/diagnosis/shown-status.ts';
import { plural } from '../format.ts';
import { html } from '../html.ts';
import { usePoll } from '../poll.ts';
import { useSession } from '../session.ts';
import { ErrorNotice, Loading, PageHeader } from '../states.ts';
import { isDemo, ProblemNotice, shownProblemsOf } from '../warnings.ts';
import { Agreement } from './agreement.ts';
import { Feeds } from './feeds.ts';
import { graphOf } from './graph.ts';
import { type History, recorded } from './history.ts';
import { ClusterMap } from './map.ts';
import { Members } from './members.ts';
import { Placement } from './placement.ts';
import { safetyOf } from './safety.ts';

if (isDemo()) void import('../demo/panel.ts').then(({ showDemoPanel }) => showDemoPanel());

const TONES = { ok: 'good', busy: 'info', warn: 'warn', bad: 'bad' } as const;

/** If the node refuses the request, the links of other members are drawn as unknown. */
function noReports(error: unknown): Topology {
  if (error instanceof ClientError && error.code !== 'Unreachable') return { items: [] };
  throw error;
}

export function ClusterPage(): VNode {
  const { client } = useSession();
  const history = useRef<History>(new Map());
  const { data, error } = usePoll(async (signal) => {
    const [reported, topology] = await Promise.all([
      client.status({ signal }),
      client.topology({ signal }).catch(noReports),
    ]);
    const status = shownStatus(reported);
    history.current = recorded(history.current, status, performance.now());
    return { status, graph: graphOf(status, topology) };
  }, 1_000);

  // An old map and an old "all is safe" would mislead, so an error replaces them.
  if (data === undefined || error !== undefined)
    return html`<${PageHeader} title="Cluster" />${error ? html`<${ErrorNotice} error=${error} />` : html`<${Loading} />`}`;

  const { status, graph } = data;
  const { level, sentence, advice } = safetyOf(status, graph);
  const problems = shownProblemsOf(status);
  const members = plural(status.members.filter(({ isCurrent }) => isCurrent).length, 'member');
  const leafCount = status.leafCount ?? status.links.filter(({ role }) => role === 'leaf').length;
  const leaves = leafCount > 0 ? ` and ${plural(leafCount, 'connected leaf', 'connected leaves')}` : '';
  return html`<${PageHeader} title="Cluster" lead=${`${members}${leaves}, as seen from ${status.name}`} />
    ${problems.length > 0 && html`<section class="warnings" aria-label="Network">${problems.map(ProblemNotice)}</section>`}
    <div class="notice safety ${TONES[level]}">
      <strong role="status">${sentence}</strong>
      ${advice && html`<p>${advice}</p>`}
      ${status.spaces && html`<p>This covers the default space. For named spaces, see Placement below.</p>`}
    </div>
    <section class="card" aria-label="Map"><${ClusterMap} graph=${graph} /></section>
    <section class="card">
      <${Members} graph=${graph} history=${history.current} />
      <p class="muted small">
        φ grows while a member is silent. The line shows the last minute; above the dashes, the member is suspect. Lag counts writes.
      </p>
    </section>
    <${Feeds} status=${status} />
    <${Placement} status=${status} />
    <${Agreement} status=${status} />`;
}
