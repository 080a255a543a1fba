/**
 * The editor inside a cell. Enter saves and Escape cancels. It stays open, with what was typed, if a save fails.
 *
 * A *draft* is the typed text and the kind of value to parse it as (drafts.ts). A column's `type` is its CRDT type, such
 * as register or counter. save.ts writes the value and detects concurrent changes.
 */
import type { VNode } from 'preact';
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { fromAnswer } from '../../../api/http/json.ts';
import { html } from '../../html.ts';
import { useSession } from '../../session.ts';
import { ErrorNotice } from '../../states.ts';
import { typedIn } from '../forms.ts';
import { useAction } from '../parts.ts';
import { kindOf } from '../text.ts';
import { type CellDraft, cellDraftOf, formOf, KINDS, valueOfDraft } from './drafts.ts';
import { cellAt, type Column, isSet, type Row } from './rows.ts';
import { CellChanged, saveCell } from './save.ts';

interface EditorProps {
  readonly row: Row;
  readonly column: Column;
  /** The rows on screen. They suggest the kind of value for an empty cell. */
  readonly rows: readonly Row[];
  readonly onClose: (isSaved: boolean) => void;
}

export function CellEditor({ row, column, rows, onClose }: EditorProps): VNode {
  const { space } = useSession();
  const cell = cellAt(row, column);
  // Only a register that is empty or null lets the user choose the kind of value.
  const isNew = column.type === 'register' && (cell?.value ?? null) === null;
  const first = useMemo(() => firstDraft(row, column, rows), []);
  const [draft, setDraft] = useState(first);
  // `crypto.randomUUID` is missing on a page without TLS.
  const editorId = useMemo(() => crypto.getRandomValues(new Uint32Array(4)).join('-'), []);
  const { error, isBusy, on } = useAction();
  const input = useRef<HTMLTextAreaElement>(null);
  useLayoutEffect(() => {
    input.current?.focus({ preventScroll: true });
    input.current?.select?.();
  }, [draft.kind]);
  useLayoutEffect(() => input.current?.form?.scrollIntoView({ block: 'nearest', inline: 'nearest' }), [error]);

  // Returns an event handler. `base` is the row that the edit is compared with. After `CellChanged`, the Overwrite button
  // passes the newer row from that error.
  const saveFrom = (base: Row) =>
    on(async () => {
      // An empty cell that was only opened stays empty.
      if (isNew && draft === first && draft.text === '') return onClose(false);
      const value = valueOfDraft(draft);
      // Only counters use the operation id. Saving the same text again repeats the id, so a retry does not add twice.
      await saveCell(space, { row: base, column, value, operationId: `${editorId} ${draft.text.trim().slice(-30)}` });
      onClose(true);
    });
  const save = saveFrom(row);
  const onKeyDown = (event: KeyboardEvent): void => {
    event.stopPropagation();
    if (event.isComposing) return;
    if (event.key === 'Escape') onClose(false);
    const isInText = event.target === input.current;
    if (event.key === 'Enter' && isInText && !(event.shiftKey && isMultiline)) void save(event);
  };
  const onInput = (event: Event): void => setDraft({ ...draft, text: typedIn(event) });
  const isMultiline = ['text', 'array', 'object'].includes(draft.kind);
  const lineCount = Math.min(8, draft.text.split('\n').length + Math.floor(draft.text.length / 32));
  const label = `New value of ${column.field}`;
  return html`<form class="stack cell-editor" onSubmit=${save} onKeyDown=${onKeyDown}>
    ${
      draft.kind === 'boolean'
        ? html`<select ref=${input} aria-label=${label} value=${draft.text} onInput=${onInput}><option>true</option><option>false</option></select>`
        : html`<textarea ref=${input} aria-label=${label} class=${draft.kind === 'text' ? '' : 'mono'} rows=${lineCount}
            autocapitalize="off" spellcheck=${false} value=${draft.text} onInput=${onInput} />`
    }
    ${
      isNew &&
      html`<select aria-label="Type" value=${draft.kind} onChange=${(event: Event) => setDraft(emptyDraft(typedIn(event), draft.text))}>
        ${Object.keys(KINDS).map((kind) => html`<option>${kind}</option>`)}
      </select>`
    }
    ${!error && html`<p class="muted small">${hintOf(column, draft)}${cell?.hasConflict && ' Saving replaces all concurrent versions.'}</p>`}
    <${ErrorNotice} error=${error} />
    <div class="row">
      <button class="small primary" aria-busy=${isBusy}>Save</button>
      <button type="button" class="small" onClick=${() => onClose(false)}>Cancel</button>
      ${error instanceof CellChanged && html`<button type="button" class="small danger" onClick=${saveFrom(error.row)}>Overwrite</button>`}
    </div>
  </form>`;
}

/** An editor keeps its text until the user saves or cancels. Call this before an action that would close it, and stop if it returns true. */
export function focusOpenEditor(): boolean {
  const control = document.querySelector<HTMLElement>('.rows-table .cell-editor :is(textarea, select, input)');
  control?.focus();
  return control !== null;
}

const emptyDraft = (kind: string, text = ''): CellDraft => ({ kind, text: kind === 'boolean' ? 'false' : text });

/** Returns the cell's value as a draft. An empty register gets the kind of the first value in its column, or else text. */
function firstDraft(row: Row, column: Column, rows: readonly Row[]): CellDraft {
  const json = cellAt(row, column)?.value ?? null;
  if (column.type === 'counter') return { kind: 'bigint', text: String(fromAnswer(json ?? 0) as bigint) };
  if (json !== null) return cellDraftOf(fromAnswer(json));
  if (column.type !== 'register') return cellDraftOf(isSet(column) ? [] : false);
  const other = rows.map((each) => cellAt(each, column)?.value ?? null).find((value) => value !== null);
  return emptyDraft(kindOf(fromAnswer(other ?? '')));
}

function hintOf(column: Column, draft: CellDraft): string {
  if (column.type === 'counter') return 'Enter the new total. Saving adds the difference.';
  if (isSet(column)) return 'Enter the elements as a JSON array. Saving adds and removes those that differ.';
  if (draft.kind === 'boolean') return '';
  return draft.kind === 'text' && !draft.isQuoted ? 'Shift+Enter starts a new line.' : `Enter ${formOf(draft)}.`;
}
