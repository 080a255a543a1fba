/** The recovery window: a notice above every page while it is open, and its progress on the Devices page. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { RecoveryDevice, RecoveryStatus } from '../../api/client/index.ts';
import { admittedText, awaitedFirst, RECOVERY_RISK, returnsText } from '../../api/diagnosis/recovery.ts';
import { confirm } from '../dialog.ts';
import { formatAgo, formatCount, formatTime, plural } from '../format.ts';
import { html } from '../html.ts';
import { usePoll } from '../poll.ts';
import { hrefOf } from '../router.ts';
import { useSession } from '../session.ts';
import { ErrorNotice } from '../states.ts';
import { shownName } from '../../api/diagnosis/shown-name.ts';

/** More would push the other sections far down. */
const SHOWN_FIRST = 25;

const BADGES = { returned: ['Returned', 'good'], returning: ['Returning', 'info'], awaited: ['Awaited', 'warn'] };

export function RecoveryNotice({ recovery }: { readonly recovery: RecoveryStatus | undefined }): VNode | null {
  if (recovery?.isOpen !== true) return null;
  return html`<section class="warnings" aria-label="Recovery">
    <p class="notice info">
      <strong>The recovery window is open:</strong> ${returnsText(recovery)}. <a href=${hrefOf('devices')}>Show the devices</a>
    </p>
  </section>`;
}

export function Recovery(): VNode | null {
  const { client } = useSession();
  const [closed, setClosed] = useState<Error | number>();
  const [isExpanded, setExpanded] = useState(false);
  const { data: recovery, error } = usePoll((signal) => client.recovery.status({ signal }), 2_000, [closed]);
  if (!recovery) return null;
  const { isOpen, closesAtMs, users, returnedCount, awaitedCount } = recovery;
  const devices = awaitedFirst(recovery).slice(0, isExpanded ? undefined : SHOWN_FIRST);
  const restCount = returnedCount + awaitedCount - devices.length;

  const close = async (): Promise<void> => {
    const body = html`<p>${returnsText(recovery)}. A device that connects later keeps the saved work that the backup lacks, until you open a window again.</p>`;
    if (!(await confirm({ title: 'Close the recovery window?', body, action: 'Close window' }))) return;
    await client.recovery.close().then(() => setClosed(Date.now()), setClosed);
  };

  return html`<section class="card stack" aria-label="Recovery window">
    <header>
      <div>
        <h2>Recovery window</h2>
        <p class="muted">
          ${
            isOpen
              ? html`Open until ${formatTime(closesAtMs)} for <bdi>${admittedText(users)}</bdi>. ${RECOVERY_RISK}`
              : `Closed since ${formatTime(closesAtMs)}.`
          }
        </p>
      </div>
      ${isOpen && html`<button onClick=${close}>Close window</button>`}
    </header>
    <${ErrorNotice} error=${closed instanceof Error ? closed : error} />
    <p role="status"><strong>${returnsText(recovery)}.</strong></p>
    ${
      devices.length > 0 &&
      html`<div class="scroll" tabindex="0">
        <table class="table" aria-label="Recovery of devices">
          <thead><tr>${['Device', 'User', 'State', 'Records', 'Returned'].map((title) => html`<th>${title}</th>`)}</tr></thead>
          <tbody>${devices.map(rowOf)}</tbody>
        </table>
      </div>`
    }
    ${
      restCount > 0 &&
      html`<p class="muted small">
        ${plural(restCount, 'more device')} not shown.${' '}
        ${!isExpanded && html`<button class="small" onClick=${() => setExpanded(true)}>Show more</button>`}
      </p>`
    }
  </section>`;
}

function rowOf({ node, user, state, recordCount, returnedAtMs, ...names }: RecoveryDevice): VNode {
  const [label, tone] = BADGES[state];
  return html`<tr key=${node}>
    <th scope="row"><bdi>${shownName(names)}</bdi><div class="muted small">${node.slice(0, 8)}</div></th>
    <td><bdi>${user ?? '–'}</bdi></td>
    <td><span class="badge ${tone}">${label}</span></td>
    <td>${state === 'awaited' ? '–' : formatCount(recordCount)}</td>
    <td>${returnedAtMs === null ? '–' : formatAgo(returnedAtMs)}</td>
  </tr>`;
}
