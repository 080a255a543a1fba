/** Modal dialogs. The `<dialog>` element traps the focus, closes on Escape and returns the focus to where it was. */
import { type ComponentChildren, render, type VNode } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { html } from './html.ts';

export interface DialogProps {
  readonly title: string;
  /** Called on Escape, or with the value of the button that submitted a `<form method="dialog">`. Stop rendering then. */
  readonly onClose: (value: string) => void;
  readonly children?: ComponentChildren;
}

/** Open for as long as it is rendered. Put its buttons in a `<div class="actions">`. */
export function Dialog({ title, onClose, children }: DialogProps): VNode {
  const ref = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const dialog = ref.current;
    dialog?.showModal();
    return () => dialog?.close();
  }, []);
  const closed = (): void => {
    if (ref.current?.isConnected) onClose(ref.current.returnValue);
  };
  return html`<dialog ref=${ref} aria-label=${title} onClose=${closed}><h2>${title}</h2>${children}</dialog>`;
}

export interface Question {
  readonly title: string;
  readonly body?: ComponentChildren;
  /** The label of the confirming button, such as "Delete". */
  readonly action: string;
  /** Default: true, which makes the button red. */
  readonly isDangerous?: boolean;
}

/** Resolves to true if the user confirms. The focus starts on Cancel, and leaving the page cancels. */
export function confirm({ title, body, action, isDangerous = true }: Question): Promise<boolean> {
  const host = document.body.appendChild(document.createElement('div'));
  return new Promise((resolve) => {
    const close = (value: unknown): void => {
      removeEventListener('hashchange', close);
      render(null, host);
      host.remove();
      resolve(value === 'yes');
    };
    addEventListener('hashchange', close);
    render(
      html`<${Dialog} title=${title} onClose=${close}>
        <div>${body}</div>
        <form method="dialog" class="actions">
          <button autofocus>Cancel</button>
          <button value="yes" class=${isDangerous ? 'danger solid' : 'primary'}>${action}</button>
        </form>
      <//>`,
      host,
    );
  });
}
