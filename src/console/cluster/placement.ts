/** The Cluster page's section on spaces: each member's share of the slots, and what unfinished moves wait for. */
import type { VNode } from 'preact';
import type { Status } from '../../api/client/index.ts';
import { spacesProblemsOf } from '../../api/diagnosis/spaces.ts';
import { formatCount, plural } from '../format.ts';
import { html } from '../html.ts';

const MOVES = { in: 'gains', out: 'gives up', removed: 'was removed from', copies: 'changes the copies of' } as const;

function holdersText({ copies, members }: NonNullable<Status['spaces']>): string {
  if (copies === 'all') return 'every member';
  const count = members.filter(({ standing }) => standing !== 'removed').length;
  return count < copies ? `${plural(count, 'member')}, of ${copies} wanted` : plural(copies, 'member');
}

/** Renders nothing until spaces are enabled. */
export function Placement({ status }: { readonly status: Status }): VNode | null {
  const { spaces, members } = status;
  if (spaces === undefined) return null;
  const { slots, moves, local } = spaces;
  const nameOf = (id: string): string => members.find(({ node }) => node === id)?.name ?? id.slice(0, 8);
  const isStuck = moves.some(({ stuckSlots }) => stuckSlots > 0);
  const [tone, state] = isStuck ? ['warn', 'stuck'] : moves.length > 0 ? ['info', 'moving'] : ['', 'no moves'];
  const isChanging = moves.some(({ direction }) => direction === 'copies');
  const row = ({ node, standing, isReachable, zone, weight, owned }: (typeof spaces.members)[number]): VNode => {
    const own = moves.filter((group) => group.node === node);
    const placed = owned - (own.find(({ direction }) => direction === 'in')?.slots ?? 0);
    return html`<li key=${node}>
      <div>
        <strong><bdi>${nameOf(node)}</bdi></strong>${' '}
        ${zone && html`<span class="badge">zone <bdi>${zone}</bdi></span> `}
        ${weight !== 1 && html`<span class="badge">weight ${weight}</span> `}
        ${standing !== 'active' && html`<span class="badge warn">${standing}</span>`}
        ${!isReachable && standing !== 'removed' && html`<span class="badge bad">unreachable</span>`}
      </div>
      <div>
        <div class="share" aria-hidden="true">
          ${[owned, placed].map((count) => html`<i style=${{ width: `${(100 * count) / slots}%` }} />`)}
        </div>
        <span class="muted small">
          Owns ${Math.round((100 * owned) / slots)}% of the slots${owned > 0 && `: ${formatCount(placed)} of ${formatCount(owned)} in place`}
        </span>
      </div>
      <div class="small">
        ${own.map(
          ({ direction, slots: count, waitsFor }) => html`<p>
            It ${MOVES[direction]} ${plural(count, 'slot')}, waiting for${' '}
            ${waitsFor.map(
              (each) =>
                html`<span class="badge ${each.isReachable ? '' : 'bad'}"><bdi>${nameOf(each.node)}</bdi> (${formatCount(each.slots)}${!each.isReachable && ', unreachable'})</span> `,
            )}
          </p>`,
        )}
      </div>
    </li>`;
  };
  return html`<section class="card stack" aria-label="Placement">
    <header>
      <h2>Placement <span class="badge ${tone}">${state}</span>${isChanging && html` <span class="badge info">changing copies</span>`}</h2>
      <span class="muted">
        Each space ${isChanging ? 'will be' : 'is'} on ${holdersText(spaces)} · ${plural(local.stored, 'space')} on this node, ${formatCount(local.loaded)} loaded
      </span>
    </header>
    ${spacesProblemsOf(status).map(
      (found) =>
        html`<p class="notice ${found.state === 'bad' ? 'bad' : 'warn'}"><strong>${found.text}</strong> ${found.todo}</p>`,
    )}
    <ul class="placement">${spaces.members.toSorted((a, b) => nameOf(a.node).localeCompare(nameOf(b.node))).map(row)}</ul>
  </section>`;
}
