/** Small components that the Data and Why pages share. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { Value } from '../../api/client/index.ts';
import { formatAgo, formatTime, plural } from '../format.ts';
import { html } from '../html.ts';
import type { Place } from './place.ts';
import { draftOf, escapeOf, HIDDEN } from './text.ts';

/** Shows a name unambiguously: hidden characters become marked escapes, and its direction does not affect other text. */
export function Name({ text }: { readonly text: string }): VNode {
  if (text === '') return html`<i class="muted">empty name</i>`;
  const parts = text.split(HIDDEN).map((part, i) => (i % 2 === 0 ? part : html`<mark>${escapeOf(part)}</mark>`));
  return html`<bdi class="data-name">${parts}</bdi>`;
}

export const Path = ({ place: { key, fields } }: { readonly place: Place }): VNode =>
  html`<span class="mono">${[key, ...fields].map((text, i) => html`${i > 0 && ' › '}<${Name} text=${text} />`)}</span>`;

/** Laying out a megabyte of text takes a browser about a second. */
const SHOWN_MAX = 10_000;

export function ValueText({ value }: { readonly value: Value }): VNode {
  const [isWhole, setWhole] = useState(false);
  const { text } = draftOf(value);
  const isCut = !isWhole && text.length > SHOWN_MAX;
  return html`<div>
    <pre class="data-value" tabindex="0">${isCut ? `${text.slice(0, SHOWN_MAX)}…` : text || html`<i class="muted">empty text</i>`}</pre>
    ${isCut && html`<button class="small quiet" onClick=${() => setWhole(true)}>Show all ${plural(text.length, 'character')}</button>`}
  </div>`;
}

export const expiryText = (ms: number): string => `Expires ${formatAgo(ms)} (${formatTime(ms)})`;

export interface Action {
  readonly error: (Error & { readonly code?: string }) | undefined;
  readonly isBusy: boolean;
  /** Returns an event handler that runs `act`. */
  readonly on: (act: () => Promise<unknown>) => (event?: Event) => Promise<void>;
}

/** Runs the user's actions and keeps the last error. `isExclusive` ignores a second click while an action runs. */
export function useAction({ isExclusive = true, after = (): void => {} } = {}): Action {
  const [error, setError] = useState<Error | undefined>(undefined);
  const [isBusy, setBusy] = useState(false);
  const on: Action['on'] = (act) => async (event) => {
    event?.preventDefault();
    if (isBusy && isExclusive) return;
    setBusy(true);
    setError(undefined);
    await act().catch(setError);
    setBusy(false);
    after();
  };
  return { error, isBusy, on };
}
