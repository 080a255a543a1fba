/** The Health page: the findings of `hearsay doctor`, charts of the node's metrics, and a backup download. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { Client, Finding } from '../../api/client/index.ts';
import { isExposed } from '../../platform/transport/sealed-http/contract.ts';
import { formatBytes, formatDuration, plural } from '../format.ts';
import { html } from '../html.ts';
import { lazy } from '../lazy.ts';
import { usePoll } from '../poll.ts';
import { saveFile } from '../save-file.ts';
import { useSession } from '../session.ts';
import { Empty, ErrorNotice, Loading, PageHeader } from '../states.ts';
import { useHistory } from './recorder.ts';
import type { Point } from './samples.ts';

const Chart = lazy(async () => (await import('../chart.ts')).Chart);

export function HealthPage(): VNode {
  return html`<${PageHeader} title="Health" lead="Checks, load and backups of this node." />
    <${Findings} />
    <${Charts} />
    <${Backup} />`;
}

/** The label and tone of each state, most urgent first. */
const STATES = {
  bad: ['Problem', 'bad'],
  warning: ['Warning', 'warn'],
  good: ['OK', 'good'],
  skipped: ['Skipped', ''],
} as const;

const rankOf = ({ state }: Finding): number => Object.keys(STATES).indexOf(state);

function Findings(): VNode {
  const { client } = useSession();
  const { data, error } = usePoll((signal) => client.doctor({ signal }), 2_000);
  const findings = data?.items.toSorted((a, b) => rankOf(a) - rankOf(b)) ?? [];
  const open = findings.filter(({ todo }) => todo !== null);
  const summary =
    open.length === 0 ? 'No problems found' : `${plural(open.length, 'finding needs', 'findings need')} attention`;
  return html`<section class="card stack" aria-label="Findings">
    <header>
      <h2>Findings</h2>
      ${data && !error && html`<span role="status" class="badge ${STATES[open[0]?.state ?? 'good'][1]}">${summary}</span>`}
    </header>
    <${ErrorNotice} error=${error} />
    ${!data && !error && html`<${Loading} />`}
    <ul class="findings">
      ${findings.map(
        ({ check, state, text, todo }) => html`<li>
          <span class="badge ${STATES[state][1]}">${STATES[state][0]}</span>
          <span class="muted">${check}</span>
          <div><p>${text}</p>${todo && html`<p class="muted">${todo}</p>`}</div>
        </li>`,
      )}
    </ul>
    <p class="muted small">
      ${data !== undefined && data.omitted > 0 && `${plural(data.omitted, 'more finding')} not shown. `}
      Run <code>hearsay doctor</code> on the node's machine to also test its files, ports and network.
    </p>
  </section>`;
}

const formatRate = (rate: number): string => `${rate.toLocaleString(undefined, { notation: 'compact' })}/s`;

function Charts(): VNode {
  const { points, error } = useHistory(useSession().client);
  const times = points.map(({ timeMs }) => timeMs);
  const freeBytes = points.findLast((point) => point.freeBytes !== null)?.freeBytes;
  const card = (
    title: string,
    caption: string,
    format: (value: number) => string,
    fields: Readonly<Record<string, keyof Point>>,
    empty: string,
  ): VNode => {
    const series = Object.entries(fields).map(([label, field]) => ({
      label,
      values: points.map((each) => each[field]),
    }));
    const hasData = series.some(({ values }) => values.some((value) => value !== null));
    return html`<section class="card health-chart" aria-label=${title}>
      <header><h2>${title}</h2><span class="muted small">${caption}</span></header>
      ${
        hasData && points.length > 1
          ? html`<${Chart} label=${`${title} over time`} times=${times} series=${series} format=${format} />`
          : html`<${Empty} title=${error ? 'No data' : points.length > 1 ? empty : 'Measuring…'} />`
      }
    </section>`;
  };
  return html`<${ErrorNotice} error=${(error as { code?: string } | undefined)?.code === 'Unreachable' ? null : error} />
    <div class="grid">
      ${card('Writes', 'per second', formatRate, { Local: 'writesPerS', Peers: 'receivedPerS' }, 'Measuring…')}
      ${card('Write latency', 'until durable, over 30 s', formatDuration, { Median: 'medianMs', p99: 'p99Ms' }, 'No writes to measure')}
      ${card('Disk', typeof freeBytes === 'number' ? `${formatBytes(freeBytes)} free` : '', formatBytes, { Store: 'storedBytes' }, 'The store is in memory')}
    </div>`;
}

function Backup(): VNode {
  const { client, isAdmin } = useSession();
  const [outcome, setOutcome] = useState<Error | 'reading' | 'started'>();
  const download = async (): Promise<void> => {
    try {
      if (isExposed(client.url)) {
        setOutcome('reading');
        await saveBackup(client);
      } else {
        // The browser streams the response to a file, and marks the download as failed if the response is cut short.
        Object.assign(document.createElement('a'), { href: await client.backupUrl(), download: '' }).click();
      }
      setOutcome('started');
    } catch (error) {
      setOutcome(error as Error);
    }
  };
  return html`<section class="card stack" aria-label="Backup">
    <header>
      <div>
        <h2>Backup</h2>
        <p class="muted">All data of this node in one file, which is not encrypted. Restore it with <code>hearsay restore</code>.</p>
      </div>
      ${
        isAdmin
          ? html`<button class="primary" onClick=${download} disabled=${outcome === 'reading'}>Download backup</button>`
          : html`<span class="badge">Needs an admin token</span>`
      }
    </header>
    ${
      outcome === 'started'
        ? html`<p class="notice info" role="status">The download has started. Your browser's list of downloads shows whether it completes.</p>`
        : outcome === 'reading'
          ? html`<p class="notice info" role="status">Reading the backup. Keep this tab open until the download starts.</p>`
          : html`<${ErrorNotice} error=${outcome} />`
    }
  </section>`;
}

/** How much of a backup the page holds before it becomes a Blob, which the browser may keep on disk. */
const PART_BYTES = 8 * 2 ** 20;

/** A link would fetch the backup in clear text, so the page reads it over the client's encrypted connection. */
async function saveBackup(client: Client): Promise<void> {
  const { node } = await client.status();
  const parts: Blob[] = [];
  let [chunks, bytes] = [[] as BlobPart[], 0];
  for await (const chunk of await client.backup()) {
    chunks.push(chunk as BlobPart);
    if ((bytes += chunk.length) < PART_BYTES) continue;
    parts.push(new Blob(chunks));
    [chunks, bytes] = [[], 0];
  }
  const file = new Blob([...parts, ...chunks]);
  // A Blob for which the browser has no room fails only when it is read.
  await file
    .slice(-1)
    .arrayBuffer()
    .catch(() => Promise.reject(new Error('The browser has no room for the backup. Use "hearsay backup".')));
  const time = new Date().toISOString().replace(/[-:]|\.\d+/g, '');
  saveFile(file, `hearsay-${node.slice(0, 8)}-${time}.backup`);
}
