/** Shows a secret that the user takes to another device: as text to copy, or as a QR code. */
import type { VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { encode } from 'uqr';
import { html } from '../html.ts';

export function Copyable({ label, text }: { readonly label: string; readonly text: string }): VNode {
  const field = useRef<HTMLInputElement>(null);
  const button = useRef<HTMLButtonElement>(null);
  // This replaces the form that had the focus.
  useEffect(() => button.current?.focus(), []);
  const [result, setResult] = useState<{ readonly text: string; readonly isCopied: boolean }>();
  const copy = async (): Promise<void> => {
    field.current?.select();
    let isCopied = true;
    try {
      await navigator.clipboard.writeText(text);
    } catch {
      // A page on plain http has no clipboard API.
      isCopied = document.execCommand('copy');
    }
    setResult({ text, isCopied });
  };
  const caption =
    result?.text === text && (result.isCopied ? 'Copied.' : 'The browser refused to copy. Copy the selected text.');
  return html`<div>
    <div class="row">
      <input class="grow mono" readonly aria-label=${label} value=${text} ref=${field} />
      <button type="button" ref=${button} onClick=${copy}>Copy</button>
    </div>
    <p class="muted small" role="status">${caption}</p>
  </div>`;
}

/** The most characters that a phone can scan from a screen. A token with many prefixes is longer. */
const QR_CHARS_MAX = 1_000;

/** It is black on white in both colour schemes, because many phones cannot read an inverted code. */
export function QrCode({ text }: { readonly text: string }): VNode {
  if (text.length > QR_CHARS_MAX)
    return html`<p class="notice warn">The link is too long for a QR code. Copy it instead.</p>`;
  const { size, data } = encode(text, { border: 4 });
  const path = data.flatMap((row, y) => row.map((isDark, x) => (isDark ? `M${x} ${y}h1v1h-1z` : ''))).join('');
  return html`<svg class="qr" role="img" aria-label="QR code" viewBox="0 0 ${size} ${size}">
    <rect width=${size} height=${size} fill="#fff" /><path d=${path} fill="#000" />
  </svg>`;
}
