/** The dialogs that edit a value and create one. They own what the user types, so a live update cannot replace it. */
import type { ComponentChildren, VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { Value } from '../../api/client/index.ts';
import { Dialog } from '../dialog.ts';
import { html } from '../html.ts';
import { useSession } from '../session.ts';
import { ErrorNotice } from '../states.ts';
import { useAction } from './parts.ts';
import { isReserved, type Place, type Type, TYPE_LABELS } from './place.ts';
import { type Draft, draftOf, kindOf, ttlOf, valueOf } from './text.ts';

export const typedIn = (event: Event): string => (event.currentTarget as HTMLInputElement).value;

export interface Entered {
  readonly value: Value;
  /** Null means no expiry, and undefined that the field was left empty. */
  readonly ttlMs: number | null | undefined;
}

interface ValueDialogProps {
  readonly title: string;
  readonly action: string;
  readonly initial?: Value;
  readonly ttlHint?: string;
  /** False if the form has only its `children`. */
  readonly hasValue?: boolean;
  /** The dialog stays open if this throws or returns false. */
  readonly save: (entered: Entered) => Promise<unknown>;
  /** Adds a second button, for a save that was or would be refused. */
  readonly overwrite?: ((entered: Entered) => Promise<unknown>) | false;
  readonly onClose: () => void;
  readonly children?: ComponentChildren;
}

export function ValueDialog(props: ValueDialogProps): VNode {
  const { title, action, initial = '', ttlHint = 'never', hasValue = true, save, overwrite, onClose, children } = props;
  const [draft, setDraft] = useState(() => draftOf(initial));
  const [ttl, setTtl] = useState('');
  const { error, isBusy, on } = useAction();
  const submit = (write: typeof save) =>
    on(async () => {
      const entered = hasValue ? { value: valueOf(draft), ttlMs: ttlOf(ttl) } : { value: null, ttlMs: undefined };
      if ((await write(entered)) !== false) onClose();
    });
  const fields = html`<label class="field">Value<textarea class="mono" rows="8" spellcheck=${false} value=${draft.text}
        onInput=${(event: Event) => setDraft({ ...draft, text: typedIn(event) })} /></label>
    <div class="row">
      <select aria-label="Format" value=${draft.format}
        onChange=${(event: Event) => setDraft({ ...draft, format: typedIn(event) as Draft['format'] })}>
        <option value="text">Text</option><option value="json">JSON</option>
      </select>
      <span class="muted grow">${validationText(draft)}</span>
    </div>
    ${draft.format === 'json' && html`<p class="muted small">Tags: <code>${TAGS}</code></p>`}
    <label class="field"><span>Time to live <span class="muted">(30s, 15m, 2h, 7d or never)</span></span>
      <input placeholder=${ttlHint} value=${ttl} onInput=${(event: Event) => setTtl(typedIn(event))} />
    </label>`;
  return html`<${Dialog} title=${title} onClose=${onClose}>
    <form class="stack data-form" onSubmit=${submit(save)}>
      ${children}${hasValue && fields}
      <${ErrorNotice} error=${error} />
      <div class="actions">
        ${overwrite && html`<button type="button" class="danger" onClick=${submit(overwrite)}>Overwrite</button>`}
        <button type="button" onClick=${onClose}>Cancel</button>
        <button class="primary" aria-busy=${isBusy}>${action}</button>
      </div>
    </form>
  <//>`;
}

const TAGS = '{"$bigint": "12"}, {"$date": "2030-01-31T12:00:00Z"}, {"$bytes": "aGk="}';

function validationText(draft: Draft): string {
  try {
    return `Stored as ${kindOf(valueOf(draft))}`;
  } catch {
    return 'Not valid JSON yet';
  }
}

interface CreateDialogProps {
  /** The map that gets a field. Undefined creates a key. */
  readonly parent?: Place;
  readonly prefix?: string;
  readonly onCreated: (place: Place) => void;
  readonly onClose: () => void;
}

/** Only a register is written here. Other types exist once they have contents, so the dialog opens them empty. */
export function CreateDialog({ parent, prefix = '', onCreated, onClose }: CreateDialogProps): VNode {
  const { space, canWrite } = useSession();
  const [name, setName] = useState(prefix);
  const [type, setType] = useState<Type>('register');
  const isRegister = type === 'register';
  const save = async (entered: Entered): Promise<void> => {
    const { key, fields } = parent ? { ...parent, fields: [...parent.fields, name] } : { key: name, fields: [] };
    if (!canWrite(key)) throw new Error('Your token cannot write this key.');
    if (parent && isReserved(name)) throw new Error('This name is reserved for lists, documents and stocks.');
    if (isRegister) {
      await space.resolve(key, { fields, seen: [], ...entered }).catch((error: { code?: string }) => {
        throw error.code === 'ValueChanged'
          ? new Error('A register with this name exists. Open it to edit it.')
          : error;
      });
    }
    onCreated({ key, fields, type });
  };
  const types = Object.entries(TYPE_LABELS).filter(([each]) => each !== 'document');
  return html`<${ValueDialog} title=${parent ? 'New field' : 'New key'} action=${isRegister ? 'Create' : 'Continue'}
    hasValue=${isRegister} save=${save} onClose=${onClose}>
    <label class="field">Name<input class="mono" autocapitalize="off" spellcheck=${false} value=${name}
      onInput=${(event: Event) => setName(typedIn(event))} /></label>
    <label class="field">Type<select value=${type} onChange=${(event: Event) => setType(typedIn(event) as Type)}>
      ${types.map(([each, label]) => html`<option value=${each}>${label}</option>`)}
    </select></label>
    ${!isRegister && html`<p class="muted">It is stored when you first write to it, in the next step.</p>`}
  <//>`;
}
