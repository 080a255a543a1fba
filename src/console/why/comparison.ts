/** Compares two members in both directions, by what this node knows of their clocks. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { Member } from '../../api/client/index.ts';
import { stockChangeText, stockOf } from '../../api/diagnosis/stock.ts';
import type { Comparison, DifferingRecord } from '../../core/inspect/reports.ts';
import { typedIn } from '../data/forms.ts';
import { previewOf } from '../data/text.ts';
import { plural } from '../format.ts';
import { html } from '../html.ts';
import { type Polled, usePoll } from '../poll.ts';
import { useSession } from '../session.ts';
import { Empty, ErrorNotice, Loading } from '../states.ts';
import { hrefToWhy } from './conflicts.ts';
import { RecordTitle } from './versions.ts';
import { caveatOf, nameOf } from './wording.ts';

const POLL_MS = 2_000;

export function Compare({ members }: { readonly members: readonly Member[] }): VNode {
  const { isAdmin } = useSession();
  const [chosen, setChosen] = useState<readonly string[]>([]);
  const current = members
    .filter(({ isCurrent, role }) => isCurrent && role === 'member')
    .toSorted((a, b) => Number(b.isSelf) - Number(a.isSelf));
  const pair = [0, 1].map((i) => chosen[i] ?? current[i]?.node ?? '');
  const select = (i: number, label: string): VNode =>
    html`<select aria-label=${label} value=${pair[i]} onChange=${(event: Event) => setChosen(pair.with(i, typedIn(event)))}>
      ${current.map((member) => html`<option value=${member.node}>${nameOf(member)}${member.isSelf && ' (this node)'}</option>`)}
    </select>`;
  const blocker = isAdmin ? current.length < 2 && 'Only one member holds this data' : 'Comparing needs an admin token';
  return html`<section class="card stack" aria-label="Compare members">
    <header>
      <h2>Compare members</h2>
      ${!blocker && html`<div class="row">${select(0, 'First member')} and ${select(1, 'Second member')}</div>`}
    </header>
    ${blocker ? html`<${Empty} title=${blocker} />` : pair[0] === pair[1] ? html`<${Empty} title="Choose two different members" />` : html`<${Pair} key=${pair.join()} pair=${pair} />`}
  </section>`;
}

interface Direction extends Polled<Comparison> {
  readonly after: string | undefined;
  readonly setAfter: (after: string | undefined) => void;
}

function useDirection(from: string, to: string): Direction {
  const { space } = useSession();
  const [after, setAfter] = useState<string | undefined>(undefined);
  return {
    ...usePoll((signal) => space.compare(from, to, { after, limit: 20, signal }), POLL_MS, [after]),
    after,
    setAfter,
  };
}

function Pair({ pair: [a, b] }: { readonly pair: readonly [string, string] }): VNode {
  const [there, back] = [useDirection(a, b), useDirection(b, a)];
  const [data, error] = [there.data ?? back.data, there.error ?? back.error];
  return html`<${ErrorNotice} error=${error} />
    ${data ? [data.from, data.to].map(caveatOf).map((text) => text && html`<p class="notice warn">${text}</p>`) : !error && html`<${Loading} />`}
    ${data && data.events !== null && html`<div class="grid">${[there, back].map(sideOf)}</div>`}`;
}

function sideOf({ data, after, setAfter }: Direction): VNode {
  if (data === undefined) return html`<${Loading} />`;
  const { from, to, events, eventsNotHere, items, next, mayMissDeletes } = data;
  const row = (record: DifferingRecord): VNode => {
    const stock = stockOf(record);
    const title = html`<${RecordTitle} record=${stock ?? record} />`;
    const value = record.dots[0]?.value;
    const label = record.type === 'counter' ? 'one writer added ' : '';
    return html`<li class="row">
      <span class="grow">${record.key === null ? title : html`<a href=${hrefToWhy(stock ?? record)}>${title}</a>`}</span>
      <bdi class="muted mono">${record.key === null ? 'system' : stock ? stockChangeText(record) : record.isDeleted ? 'deleted' : value !== undefined && label + previewOf(value, 24)}</bdi>
    </li>`;
  };
  return html`<div class="stack why-side">
    <h3><bdi>${nameOf(from)}</bdi> has ${events ? plural(events, 'change') : 'no known change'} that <bdi>${nameOf(to)}</bdi> lacks</h3>
    ${items.length > 0 && html`<ul class="data-rows">${items.map(row)}</ul>`}
    ${!!eventsNotHere && html`<p class="muted">This node lacks ${plural(eventsNotHere, 'change')} too, and cannot list them.</p>`}
    ${mayMissDeletes && html`<p class="muted">Older deletes may be missing. <code>hearsay diff --deep</code> finds them.</p>`}
    ${
      (after ?? next) &&
      html`<div class="actions">
        <button class="small" disabled=${!after} onClick=${() => setAfter(undefined)}>First</button>
        <button class="small" disabled=${!next} onClick=${() => setAfter(next as string)}>Next</button>
      </div>`
    }
  </div>`;
}
