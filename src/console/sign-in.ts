/** The form that asks for a token. */
import type { VNode } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { html } from './html.ts';

export interface SignInProps {
  /** Why the last token was refused. */
  readonly problem: string | undefined;
  readonly onToken: (token: string) => void;
}

export function SignIn({ problem, onToken }: SignInProps): VNode {
  const field = useRef<HTMLInputElement>(null);
  useEffect(() => {
    document.title = 'Sign in · hearsay';
    field.current?.focus();
  }, []);
  const submit = (event: Event): void => {
    event.preventDefault();
    onToken(field.current?.value.trim() ?? '');
  };
  // Not a password field: a password manager may fill in a saved token on any port of this host, including an app's.
  return html`<main class="sign-in">
    <div class="brand"><img src="icon.svg" alt="" />hearsay</div>
    <form class="card stack" onSubmit=${submit}>
      <h1>Sign in</h1>
      ${problem && html`<p class="notice bad" role="alert">${problem}</p>`}
      <label class="field">
        Token
        <input ref=${field} class="mono" placeholder="ht1_…" autocomplete="off" autocapitalize="off" spellcheck=${false} required />
      </label>
      <button class="primary">Sign in</button>
      <p class="muted">A link signs you in until the node restarts. For a new one, run this on the node's machine:</p>
      <pre>hearsay console</pre>
      <p class="muted">Or create a lasting token there:</p>
      <pre>hearsay token create ui --mode admin</pre>
      <p class="muted">With <code>--mode read</code>, the console is read-only.</p>
    </form>
  </main>`;
}
