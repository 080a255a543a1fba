/** The Devices page: who is connected and who has a token, and the ways to give and revoke access. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { confirm } from '../dialog.ts';
import { html } from '../html.ts';
import { usePoll } from '../poll.ts';
import { useSession } from '../session.ts';
import { Empty, ErrorNotice, Loading, PageHeader } from '../states.ts';
import { Invite, NewToken } from './granting.ts';
import { Recovery } from './recovery.ts';
import { labelOf, Leaves, type Revocable, Tokens } from './tables.ts';

const LEAD = 'Leaves that sync with this node, and the tokens that let them in.';

export function DevicesPage(): VNode {
  if (useSession().isAdmin) return html`<${Devices} />`;
  return html`<${PageHeader} title="Devices" lead=${LEAD} />
    <div class="card">
      <${Empty} title="This page needs an admin token">
        It shows who has access. Create one with <code>hearsay token create NAME --mode admin</code>.
      <//>
    </div>`;
}

function Devices(): VNode {
  const { client, rights } = useSession();
  const { data: status, error } = usePoll((signal) => client.status({ signal }), null);
  const [dialog, setDialog] = useState<typeof Invite | null>(null);
  const [version, setVersion] = useState(0);
  const [outcome, setOutcome] = useState<Error | string>();
  const reload = (): void => setVersion((count) => count + 1);
  const hasKey = status?.role === 'member' && status.peers.refusedProofs !== null;

  const revoke = async (target: Revocable): Promise<void> => {
    const isUser = 'user' in target;
    const effect = isUser
      ? 'All tokens issued to this user so far stop working, and their devices disconnect. Your app can issue new ones.'
      : `Every device that uses this token disconnects${target.id === rights.token?.id ? ', including this console' : ''}. This cannot be undone.`;
    const body = html`<p><strong>${labelOf(target)}</strong></p><p>${effect} Data that is already on a device stays there.</p>`;
    if (!(await confirm({ title: `Revoke this ${isUser ? 'user' : 'token'}?`, body, action: 'Revoke' }))) return;
    setOutcome(`Revoking ${labelOf(target)}…`);
    try {
      await (isUser ? client.revokeUser(target.user) : client.revokeToken(target.id));
      setOutcome(`Revoked ${labelOf(target)}.`);
      reload();
    } catch (thrown) {
      setOutcome(thrown as Error);
    }
  };
  const revokeUser = (event: Event): void => {
    event.preventDefault();
    void revoke({ user: new FormData(event.target as HTMLFormElement).get('user') as string });
  };
  const close = (): void => {
    setDialog(null);
    reload();
  };

  return html`<${PageHeader} title="Devices" lead=${LEAD}>
      ${
        hasKey &&
        html`<button onClick=${() => setDialog(() => NewToken)}>Create token</button>
          <button class="primary" onClick=${() => setDialog(() => Invite)}>Invite a device</button>`
      }
    <//>
    <${ErrorNotice} error=${error} />
    ${
      status &&
      !hasKey &&
      html`<p class="notice info">
        <strong>This node has no cluster key, so it cannot create tokens or invite devices.</strong>${' '}
        ${
          status.role === 'leaf'
            ? 'It is a leaf. Open the console of a member.'
            : html`Restart it with <code>hearsay start --lan</code>, which creates a key and accepts connections from your network.`
        }
      </p>`
    }
    ${
      typeof outcome === 'string'
        ? html`<p class="notice info" role="status">${outcome}</p>`
        : html`<${ErrorNotice} error=${outcome} />`
    }
    ${status?.role === 'member' && html`<${Recovery} />`}
    ${status ? html`<${Leaves} version=${version} onRevoke=${revoke} />` : !error && html`<${Loading} />`}
    ${
      hasKey &&
      html`<${Tokens} version=${version} onRevoke=${revoke} />
        <section class="card stack" aria-label="Users">
          <header>
            <div>
              <h2>Users</h2>
              <p class="muted">Revoke the tokens that your app has issued to a user, who need not be connected.</p>
            </div>
            <form class="row" onSubmit=${revokeUser}>
              <input class="grow" name="user" required placeholder="User id" aria-label="User id" autocomplete="off" autocapitalize="off" />
              <button class="danger">Revoke user</button>
            </form>
          </header>
        </section>`
    }
    ${dialog && html`<${dialog} onClose=${close} />`}`;
}
