/**
 * The view of a stock: what is left, who holds it, and the buttons that change it.
 *
 * A *holder* here is a shareholder. To *reclaim* is to take over the shares of one that is lost.
 */
import type { VNode } from 'preact';
import { useRef, useState } from 'preact/hooks';
import type { RemotePlace, RemoteSpace, StockAccount, StockReport, StockShare } from '../../api/client/index.ts';
import {
  ACCOUNT_COLUMNS,
  holderName,
  isOutOfReach,
  mayBeLost,
  MOVE_UNFINISHED,
  RECLAIM_RISK,
  stateText,
} from '../../api/diagnosis/stock.ts';
import { confirm } from '../dialog.ts';
import { formatCount, plural } from '../format.ts';
import { html } from '../html.ts';
import { usePoll } from '../poll.ts';
import { useSession } from '../session.ts';
import { ErrorNotice, Loading } from '../states.ts';
import type { ViewProps } from './containers.ts';
import { typedIn } from './forms.ts';
import { Name, Path } from './parts.ts';
import type { Place } from './place.ts';

/** No watch reports that a share has moved or that a holder is gone, so this view polls. */
const POLL_MS = 1_000;

/** The most stocks that the question before a reclaim lists. */
const PLANNED_MAX = 8;

const TONES: Readonly<Record<StockShare['state'], string>> = {
  self: 'info',
  reachable: 'good',
  unreachable: 'warn',
  left: 'bad',
  removed: 'bad',
  moving: 'warn',
};

const remotePlace = (space: RemoteSpace, { key, fields }: Place): RemotePlace =>
  fields.reduce((place, name) => place.map().field(name), space.key(key));

export function StockView({ place, isWritable, on }: ViewProps): VNode {
  const { space, isAdmin } = useSession();
  const stock = remotePlace(space, place).stock();
  const { data, error, refresh } = usePoll(async (signal) => (await stock.report({ signal })) ?? null, POLL_MS);
  const [text, setText] = useState('1');
  // A take may wait seconds for its share, and a second click would take again.
  const isBusy = useRef(false);
  const run = (act: () => Promise<unknown>) =>
    on(async () => {
      if (isBusy.current) return;
      isBusy.current = true;
      await act().finally(() => {
        isBusy.current = false;
        refresh();
      });
    });
  const change = (op: 'add' | 'take' | 'recount') =>
    run(async () => {
      if (!/^\d+$/.test(text.trim()) || !Number.isSafeInteger(Number(text)))
        throw new Error('The amount must be a whole number from 0, below 2^53.');
      await stock[op](Number(text));
    });
  if (data === undefined) return error ? html`<${ErrorNotice} error=${error} />` : html`<${Loading} />`;
  const shares = data?.shares ?? [];
  const sumOf = (read: (each: StockShare) => number): number => shares.reduce((sum, each) => sum + read(each), 0);
  const [overdraft, unpaid] = [sumOf((each) => each.overdraft), sumOf((each) => each.unpaid)];
  const away = sumOf((each) => (isOutOfReach(each) ? each.share : 0));
  const canReclaim = isAdmin && shares.some(mayBeLost);
  const row = (each: StockShare): VNode => html`<tr key=${each.holder}>
    <th scope="row" title=${each.holder}><${Name} text=${holderName(each)} />${each.role === 'leaf' && html` <span class="muted small">device</span>`}</th>
    <td><span class="badge ${TONES[each.state]}">${each.state === 'self' ? 'this node' : stateText(each)}</span></td>
    <td class="number">${formatCount(each.share)}</td>
    ${overdraft > 0 && html`<td class="number">${formatCount(each.overdraft)}</td>`}
    ${canReclaim && html`<td class="number">${mayBeLost(each) && html`<button class="small danger" onClick=${run(() => reclaim(space, each))}>Reclaim</button>`}</td>`}
  </tr>`;
  return html`<${ErrorNotice} error=${error} />
    <div><output class="data-figure">${formatCount(data?.amount ?? 0)}</output> <span class="muted">left${away > 0 && `, ${formatCount(away)} out of reach`}</span></div>
    ${
      overdraft > 0 &&
      html`<p class="notice bad"><strong>Overdrawn by ${formatCount(overdraft)}.</strong>${' '}
        A share was spent twice, after a reclaim or from a copied or restored disk.${' '}
        ${unpaid > 0 ? `The other shares have not covered ${formatCount(unpaid)} of it. The next additions will.` : 'The other shares have covered it.'}</p>`
    }
    ${data?.shortfall && html`<${Shortfall} shortfall=${data.shortfall} />`}
    ${
      isWritable &&
      html`<form class="row" onSubmit=${change('add')}>
        <input aria-label="Amount" size="10" inputmode="numeric" value=${text} onInput=${(event: Event) => setText(typedIn(event))} />
        <button>Add</button><button type="button" onClick=${change('take')}>Take</button>
        <button type="button" title="Records that this amount is on the shelf" onClick=${change('recount')}>Recount</button>
      </form>`
    }
    ${shares.some(({ state }) => state === 'moving') && html`<p class="notice warn">${MOVE_UNFINISHED}</p>`}
    ${data === null && html`<p class="muted">There is no stock here. Adding creates it.</p>`}
    ${
      shares.length > 0 &&
      html`<div class="scroll"><table class="table" aria-label="Shares">
        <thead><tr>
          <th scope="col">Holder</th><th scope="col">State</th><th scope="col" class="number">Share</th>
          ${overdraft > 0 && html`<th scope="col" class="number">Overdraft</th>`}
          ${canReclaim && html`<th scope="col"><span class="visually-hidden">Actions</span></th>`}
        </tr></thead>
        <tbody>${shares.map(row)}</tbody>
      </table></div>`
    }`;
}

function Shortfall({ shortfall: { amount, takes } }: Required<Pick<StockReport, 'shortfall'>>): VNode {
  return html`<div class="notice warn"><strong>Short by ${formatCount(amount)}.</strong>${' '}
    More was taken than was recorded. Add the missing delivery, or recount.
    <ul aria-label="Latest takes">${takes.map(
      (take) =>
        html`<li>${formatCount(take.amount)} by <${Name} text=${holderName(take)} /> on ${new Date(take.atMs).toLocaleString()}${take.keys.map((key) => html`, <span class="mono"><${Name} text=${key} /></span>`)}</li>`,
    )}</ul></div>`;
}

/** A lost holder is lost for every stock, so this takes all its shares in the space. */
async function reclaim(space: RemoteSpace, lost: StockShare): Promise<void> {
  const { amount, stockCount, stocks } = await space.reclaimStock(lost.holder, { dryRun: true });
  const shown = stocks.slice(0, PLANNED_MAX);
  const body = html`<div class="stack">
    <p><${Name} text=${holderName(lost)} /> holds ${formatCount(amount)} in ${plural(stockCount, 'stock')}:</p>
    <ul>
      ${shown.map((each) => html`<li><${Path} place=${each} />: ${formatCount(each.amount)}</li>`)}
      ${stockCount > shown.length && html`<li class="muted">and ${formatCount(stockCount - shown.length)} more</li>`}
    </ul>
    <p class="notice warn">${RECLAIM_RISK}</p>
  </div>`;
  if (await confirm({ title: 'Reclaim these shares?', body, action: 'Reclaim' })) await space.reclaimStock(lost.holder);
}

/** What each holder has done. It leaves out the totals that are 0 for all. */
export function Accounts({ accounts }: { readonly accounts: readonly StockAccount[] }): VNode {
  const columns = [
    ...ACCOUNT_COLUMNS.filter(([name]) => accounts.some((each) => each[name] > 0)),
    ['share', 'share'] as const,
  ];
  return html`<div class="scroll"><table class="table" aria-label="Accounts">
    <thead><tr>
      <th scope="col">Holder</th>
      ${columns.map(([, label]) => html`<th scope="col" class="number">${label.charAt(0).toUpperCase() + label.slice(1)}</th>`)}
    </tr></thead>
    <tbody>${accounts.map(
      (each) => html`<tr key=${each.holder}>
        <th scope="row" title=${each.holder}><${Name} text=${holderName(each)} /></th>
        ${columns.map(([name]) => html`<td class="number">${formatCount(each[name])}</td>`)}
      </tr>`,
    )}</tbody>
  </table></div>`;
}
