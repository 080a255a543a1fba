/** The dialog that brings back deleted keys from a backup. It shows the node's plan before anything is written. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { KeptBackup, KeyCount, Undeleted } from '../../api/client/index.ts';
import { Dialog } from '../dialog.ts';
import { unheardText } from '../../api/diagnosis/freshness.ts';
import { WORDING, formatAgo, formatCount, plural } from '../format.ts';
import { html } from '../html.ts';
import { usePoll } from '../poll.ts';
import { useSession } from '../session.ts';
import { ErrorNotice, Loading } from '../states.ts';
import { typedIn } from './forms.ts';
import { Name } from './parts.ts';

/** The node sends nothing while it unpacks a backup. */
const waitMs = 3_600_000;

const takenText = ({ createdMs, unheard }: KeptBackup): string =>
  `${new Date(createdMs).toLocaleString()} (${formatAgo(createdMs)}${unheard ? `; may lack ${unheardText(unheard, WORDING)}` : ''})`;

export function UndeleteDialog({ prefix, onClose }: { readonly prefix: string; readonly onClose: () => void }): VNode {
  const { space } = useSession();
  const [chosen, setChosen] = useState('');
  const [only, setOnly] = useState<string>();
  const [parts, setParts] = useState(false);
  const [addAmounts, setAddAmounts] = useState(false);
  const [outcome, setOutcome] = useState<Undeleted | Error | 'running'>();
  const ask = async (backup: string | undefined, dryRun: boolean, signal?: AbortSignal): Promise<Undeleted> =>
    (
      await space.request<Undeleted>('POST', '/v1/undelete', {
        body: { prefix: only ?? prefix, exact: only !== undefined, backup, parts, addAmounts, dryRun },
        waitMs,
        signal,
      })
    ).json;
  const { data: backups } = usePoll(
    async (signal) =>
      (await space.request<{ items: KeptBackup[] }>('GET', '/v1/backups', { waitMs, signal })).json.items,
    null,
  );
  const { data: plan, error } = usePoll((signal) => ask(chosen || undefined, true, signal), null, [
    chosen,
    only,
    parts,
    addAmounts,
  ]);
  const run = (): void => {
    setOutcome('running');
    ask(plan?.backup?.id, false).then(setOutcome, setOutcome);
  };
  const done = typeof outcome === 'object' && 'restored' in outcome ? outcome : undefined;
  const isRunning = outcome === 'running';
  const scope =
    only === undefined
      ? html`the missing keys${prefix !== '' && html` that begin with <span class="mono"><${Name} text=${prefix} /></span>`}`
      : html`only <span class="mono"><${Name} text=${only} /></span>`;
  const form = html`<p>
      Brings back ${scope}. Later changes stay.
      ${only !== undefined && html` <button class="small" disabled=${isRunning} onClick=${() => setOnly(undefined)}>All keys</button>`}
    </p>
    <label class="stack">Backup
      <select aria-label="Backup" disabled=${isRunning} onChange=${(event: Event) => setChosen(typedIn(event))}>
        <option value="">The one before the latest delete</option>
        ${backups?.toReversed().map((backup) => html`<option value=${backup.id}>${takenText(backup)}</option>`)}
      </select>
    </label>
    <label class="row">
      <input type="checkbox" checked=${parts} disabled=${isRunning} onChange=${() => setParts(!parts)} />
      Also parts of keys that exist
    </label>
    ${
      (addAmounts || Boolean(plan?.recounted.count)) &&
      html`<label class="row">
        <input type="checkbox" checked=${addAmounts} disabled=${isRunning} onChange=${() => setAddAmounts(!addAmounts)} />
        Add old amounts to counters and stocks that have begun again
      </label>`
    }
    <${ErrorNotice} error=${outcome instanceof Error ? outcome : error} />
    ${plan ? html`<${Plan} plan=${plan} onPick=${plan.restored.count > 1 && only === undefined && !isRunning ? setOnly : undefined} />` : !error && html`<${Loading} />`}`;
  return html`<${Dialog} title="Undelete" onClose=${onClose}>
    <div class="stack">
      ${
        done
          ? html`<p class="notice info" role="status">Brought back ${plural(done.restored.count, 'key')}.</p>
            <${Keys} title="Files whose contents the backup lacks" of=${done.withoutContents} />`
          : form
      }
    </div>
    <form method="dialog" class="actions">
      <button>${done || isRunning ? 'Close' : 'Cancel'}</button>
      ${
        !done &&
        html`<button type="button" class="primary" disabled=${isRunning || !plan?.restored.count} onClick=${run}>
          ${isRunning ? 'Working…' : 'Bring back'}
        </button>`
      }
    </form>
  <//>`;
}

type OnPick = ((key: string) => void) | undefined;

function Plan({ plan, onPick }: { readonly plan: Undeleted; readonly onPick: OnPick }): VNode {
  const { backup, restored, summed, recounted, expiring, kept, withoutContents, earlier } = plan;
  return html`<div class="stack" role="status">
    ${backup && html`<p class="muted">From the backup that ${backup.member} took on ${takenText(backup)}.</p>`}
    ${restored.count === 0 && html`<p>Nothing to bring back.</p>`}
    <${Keys} title="Keys to bring back" of=${restored} onPick=${onPick} />
    <${Keys} title="Keys whose old amounts are added to those entered since" of=${summed} />
    <${Keys} title="Counters and stocks that have begun again, and keep their new amounts" of=${recounted} />
    ${expiring && html`<${Keys} title="Keys whose old data ends at their new deadline" of=${expiring} />`}
    <${Keys} title="Keys that exist and stay without their removed parts" of=${kept} />
    <${Keys} title="Files whose contents the backup lacks" of=${withoutContents} />
    <${Keys} title="Rows that stay deleted, because a parent is" of=${plan.withoutParent} />
    <${Keys} title="Parents to bring back first" of=${plan.missingParents} />
    ${earlier.map(
      (each) => html`<p class=${each.count > restored.count ? 'notice warn' : 'muted small'}>
        Earlier: ${plural(each.count, 'key')} deleted after the backup of ${takenText(each.backup)}. To undo that, choose it above.
      </p>`,
    )}
  </div>`;
}

interface KeysProps {
  readonly title: string;
  /** A member of an earlier release omits some. */
  readonly of?: KeyCount;
  readonly onPick?: OnPick;
}

function Keys({ title, of: { count, keys } = { count: 0, keys: [] }, onPick }: KeysProps): VNode | null {
  if (count === 0) return null;
  return html`<div>
    <strong>${title}: ${formatCount(count)}</strong>
    <ul class="undelete-keys mono small" aria-label=${title} tabindex="0">
      ${keys.map((key) => html`<li><${Name} text=${key} />${onPick && html` <button class="small" onClick=${() => onPick(key)}>Only this</button>`}</li>`)}
      ${count > keys.length && html`<li class="muted">and ${formatCount(count - keys.length)} more</li>`}
    </ul>
  </div>`;
}
