/** The dialogs that give a device access: a new token, and an invitation. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { Client, ClientError, MadeToken, TokenMode } from '../../api/client/index.ts';
import { Dialog } from '../dialog.ts';
import { formatTime } from '../format.ts';
import { html } from '../html.ts';
import { usePoll } from '../poll.ts';
import { useSession } from '../session.ts';
import { ErrorNotice, Loading } from '../states.ts';
import { addressesOf } from './addresses.ts';
import { Copyable, QrCode } from './secret.ts';

interface Closable {
  readonly onClose: () => void;
}

const done = (): VNode => html`<form method="dialog" class="actions"><button>Done</button></form>`;

export function NewToken({ onClose }: Closable): VNode {
  const [made, setMade] = useState<MadeToken>();
  return html`<${Dialog} title="Create a token" onClose=${onClose}>
    ${
      made
        ? html`<p>Copy the token for <strong>${made.name}</strong> now. It cannot be shown again.</p>
          <${Copyable} label="Token" text=${made.token} />${done()}`
        : html`<${TokenForm} modes=${['read', 'write', 'admin']} onCreated=${setMade} onClose=${onClose} />`
    }
  <//>`;
}

interface Offer {
  readonly addresses: readonly string[];
  /** Null if the node serves no app. */
  readonly invitation: { readonly code: string; readonly expiresMs: number } | null;
}

async function offerOf(client: Client): Promise<Offer> {
  const status = await client.status();
  const invitation = await client
    .request<NonNullable<Offer['invitation']>>('POST', '/v1/invitations', { body: {} })
    .then(
      ({ json }) => json,
      (error: ClientError) => (error.code === 'AppMissing' ? null : Promise.reject(error)),
    );
  return { invitation, addresses: addressesOf(status, client.url, invitation !== null) };
}

export function Invite({ onClose }: Closable): VNode {
  const { client } = useSession();
  const { data, error } = usePoll(() => offerOf(client), null);
  const [made, setMade] = useState<MadeToken>();
  const [chosen, setChosen] = useState<string>();
  const content = (): VNode => {
    if (data === undefined)
      return html`${error ? html`<${ErrorNotice} error=${error} />` : html`<${Loading} />`}${done()}`;
    const { addresses, invitation } = data;
    const address = chosen ?? addresses[0];
    if (address === undefined) {
      return html`<p class="notice warn">
          <strong>Other devices cannot reach this node.</strong> It has only a loopback address.
        </p>
        <p>Restart it with <code>--lan</code> or <code>--host 0.0.0.0</code>. Behind a proxy, give its public URL with <code>--address</code>.</p>
        ${done()}`;
    }
    if (invitation === null && made === undefined) {
      return html`<p class="muted">This node serves no web app, so the QR code holds its address and a new token.</p>
        <${TokenForm} modes=${['write', 'read']} onCreated=${setMade} onClose=${onClose} />`;
    }
    const link = address + (invitation ? `#invite=${invitation.code}` : `#token=${made?.token}`);
    return html`<${QrCode} text=${link} />
      <p>
        ${
          invitation
            ? `Scan this code to open the app with write access to all keys. It works once, until ${formatTime(invitation.expiresMs)}.`
            : 'Scan this code to open the console with the new token, or give the address and the token in it to an app. It cannot be shown again.'
        }
      </p>
      ${
        addresses.length > 1 &&
        html`<label class="field">
          Address that the device can reach
          <select onChange=${(event: Event) => setChosen((event.target as HTMLSelectElement).value)}>
            ${addresses.map((each) => html`<option>${each}</option>`)}
          </select>
        </label>`
      }
      <${Copyable} label="Link" text=${link} />${done()}`;
  };
  return html`<${Dialog} title="Invite a device" onClose=${onClose}>${content()}<//>`;
}

const DAY_MS = 86_400_000;
const MODES = { read: 'Read', write: 'Read and write', admin: 'Admin: all keys, tokens and backups' } as const;

interface TokenFormProps extends Closable {
  /** The first is the default. */
  readonly modes: readonly TokenMode[];
  readonly onCreated: (token: MadeToken) => void;
}

function TokenForm({ modes, onCreated, onClose }: TokenFormProps): VNode {
  const { client } = useSession();
  const [mode, setMode] = useState(modes[0] ?? 'read');
  const [state, setState] = useState<Error | 'busy'>();
  const submit = (event: Event): void => {
    event.preventDefault();
    const form = new FormData(event.target as HTMLFormElement);
    const textOf = (name: string): string => (form.get(name) as string | null) ?? '';
    const prefixes = textOf('prefixes').split(/\r?\n/).filter(Boolean);
    const days = Number(textOf('days'));
    setState('busy');
    client
      .createToken({
        name: textOf('name'),
        mode,
        prefixes: prefixes.length > 0 ? prefixes : undefined,
        expiresMs: days > 0 ? Date.now() + days * DAY_MS : null,
      })
      .then(onCreated, setState);
  };
  return html`<form class="stack" onSubmit=${submit}>
    <label class="field">Name<input name="name" required maxlength="64" autofocus autocomplete="off" /></label>
    <label class="field">
      Access
      <select onChange=${(event: Event) => setMode((event.target as HTMLSelectElement).value as TokenMode)}>
        ${modes.map((each) => html`<option value=${each}>${MODES[each]}</option>`)}
      </select>
    </label>
    ${
      mode !== 'admin' &&
      html`<label class="field">
        Key prefixes
        <textarea name="prefixes" class="mono" rows="2" spellcheck=${false} autocapitalize="off" />
        <span class="muted small">One per line. Leave empty for all keys.</span>
      </label>`
    }
    <label class="field">
      Expires
      <select name="days">
        <option value="0">Never</option>
        ${[1, 30, 365].map((days) => html`<option value=${days}>After ${days === 1 ? '1 day' : `${days} days`}</option>`)}
      </select>
    </label>
    <${ErrorNotice} error=${state === 'busy' ? null : state} />
    <div class="actions">
      <button type="button" onClick=${onClose}>Cancel</button>
      <button class="primary" disabled=${state === 'busy'}>Create</button>
    </div>
  </form>`;
}
