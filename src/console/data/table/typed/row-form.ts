/**
 * The two forms of a described row: a dialog with all fields, and the editor of one cell. A failed save keeps what was
 * typed.
 *
 * A row is *described* if the app's published schema has its collection (src/core/schema/description.ts).
 * field-drafts.ts converts the typed text, and save-row.ts writes it.
 */
import type { VNode } from 'preact';
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { isId } from '../../../../../crdts/rows/row-layout.ts';
import { ClientError, type Value } from '../../../../api/client/index.ts';
import { newId } from '../../../../platform/system/row-ids.ts';
import type { DescribedCollection } from '../../../../core/schema/catalog.ts';
import type { DescribedField } from '../../../../core/schema/described-field.ts';
import type { RowIssue } from '../../../../core/schema/row-input.ts';
import { Dialog } from '../../../dialog.ts';
import { html } from '../../../html.ts';
import { useSession } from '../../../session.ts';
import { ErrorNotice } from '../../../states.ts';
import { typedIn } from '../../forms.ts';
import { Name, useAction } from '../../parts.ts';
import { cellAt, columnOf, type Row, valueAt } from '../rows.ts';
import { CellChanged } from '../save.ts';
import { FieldControl } from './field-control.ts';
import { type FieldDraft, fieldDraftOf, sentenceOf, valueOfField } from './field-drafts.ts';
import { insertRow, updateRow } from './save-row.ts';

interface FormProps {
  readonly collection: DescribedCollection;
  /** Undefined creates a row. */
  readonly row?: Row | undefined;
  /** The one field of a cell's editor. */
  readonly only?: DescribedField;
  readonly onClose: (savedKey?: string) => void;
}

/** The messages to show, by the name of the field in the app. */
type Issues = ReadonlyMap<string, string>;

const SAVED_BEFORE = 'An earlier try was saved, without your later changes. Close this form, and edit the row again.';

const NO_ROW: Row = { key: '', fields: [] };

export const RowDialog = (props: FormProps): VNode =>
  html`<${Dialog} title=${props.row ? `Edit ${props.row.key}` : `New row of ${props.collection.name}`} onClose=${() => props.onClose()}>
    <${RowForm} ...${props} />
  <//>`;

export function RowForm({ collection, row = NO_ROW, only, onClose }: FormProps): VNode {
  const { space } = useSession();
  const isNew = row === NO_ROW;
  const first = useMemo(() => firstDrafts(row, only ? [only] : collection.fields), []);
  const [drafts, setDrafts] = useState(first);
  const [id, setId] = useState(newId);
  const [issues, setIssues] = useState<Issues>(new Map());
  const { error, isBusy, on } = useAction();
  const form = useRef<HTMLFormElement>(null);
  useLayoutEffect(() => focusIn(form.current as HTMLFormElement, only !== undefined), [issues]);

  const [idempotencyKey] = useState(newId);
  const mustWrite = (field: DescribedField, draft: FieldDraft): boolean =>
    draft.text !== first.get(field)?.text ||
    (field.description.isRequired === true && cellAt(row, columnOf(field)) === undefined) ||
    (only !== undefined && cellAt(row, columnOf(field))?.hasConflict === true);
  const saveOver = (seen: Row) =>
    on(async () => {
      const { values, issues: found } = valuesOf([...drafts].filter(([field, draft]) => mustWrite(field, draft)));
      if (!isId(id)) found.set('id', 'Enter an id without a slash.');
      setIssues(found);
      if (found.size > 0) return;
      const edit = { row: isNew ? { key: `${collection.name}/${id}`, fields: [] } : row, values, idempotencyKey };
      try {
        await (isNew ? insertRow(space, edit, [...first.keys()]) : updateRow(space, edit, seen));
        onClose(edit.row.key);
      } catch (thrown) {
        if (thrown instanceof ClientError && thrown.code === 'IdempotencyKeyReused')
          throw new Error(SAVED_BEFORE, { cause: thrown });
        const placed = issuesIn(thrown, [...first.keys()]);
        if (placed === undefined) throw thrown;
        setIssues(placed);
      }
    });
  const onCellKey = (event: KeyboardEvent): void => {
    event.stopPropagation();
    if (event.isComposing) return;
    if (event.key === 'Escape') onClose();
    if (event.key === 'Enter' && !event.shiftKey && !(event.target instanceof HTMLButtonElement))
      void saveOver(row)(event);
  };

  const controls = Array.from(drafts, ([field, draft]) => {
    const { name, isRequired } = field.description;
    return html`<label class="field">
      ${!only && html`<span><${Name} text=${name} />${isRequired && html` <span class="muted">(required)</span>`}</span>`}
      <${FieldControl} collection=${collection} field=${field} label=${only ? `New value of ${name}` : name} draft=${draft}
        issue=${issues.get(name)} onDraft=${(next: FieldDraft) => setDrafts((old) => new Map(old).set(field, next))} />
      ${only && ['text', 'lines'].includes(draft.control) && html`<span class="muted small">Shift+Enter starts a new line.</span>`}
    </label>`;
  });
  const size = only ? 'small' : '';
  return html`<form ref=${form} class="stack ${only ? 'cell-editor' : 'data-form'}" novalidate onSubmit=${saveOver(row)} onKeyDown=${only && onCellKey}>
    ${controls}
    ${
      isNew &&
      html`<label class="field">id<input class="mono" aria-label="id" aria-invalid=${issues.has('id')} autocapitalize="off" spellcheck=${false}
          value=${id} onInput=${(event: Event) => setId(typedIn(event))} />
        ${issues.has('id') && html`<span class="small field-issue" role="alert">${issues.get('id')}</span>`}</label>`
    }
    <${ErrorNotice} error=${error} />
    <div class="actions">
      ${error instanceof CellChanged && html`<button type="button" class="danger ${size}" onClick=${saveOver(error.row)}>Overwrite</button>`}
      <button type="button" class=${size} onClick=${() => onClose()}>Cancel</button>
      <button class="primary ${size}" aria-busy=${isBusy}>${isNew ? 'Create' : 'Save'}</button>
    </div>
  </form>`;
}

function focusIn(form: HTMLFormElement, isCell: boolean): void {
  const control = form.querySelector<HTMLInputElement>(isCell ? '[aria-invalid]' : '[aria-invalid=true]');
  control?.focus();
  control?.select?.();
  (isCell ? form : control?.parentElement)?.scrollIntoView({ block: 'nearest', inline: 'nearest' });
}

/** Leaves out a value that is too large for a listing. It has its own view. */
function firstDrafts(row: Row, fields: readonly DescribedField[]): ReadonlyMap<DescribedField, FieldDraft> {
  const listed = fields.filter((field) => {
    const cell = cellAt(row, columnOf(field));
    return cell === undefined || cell.value !== undefined;
  });
  return new Map(listed.map((field) => [field, fieldDraftOf(field, valueAt(row, field))]));
}

function valuesOf(drafts: readonly (readonly [DescribedField, FieldDraft])[]): {
  values: Map<DescribedField, Value | undefined>;
  issues: Map<string, string>;
} {
  const values = new Map<DescribedField, Value | undefined>();
  const issues = new Map<string, string>();
  for (const [field, draft] of drafts) {
    try {
      values.set(field, valueOfField(field, draft));
    } catch (error) {
      issues.set(field.description.name, (error as Error).message);
    }
  }
  return { values, issues };
}

/** Returns undefined unless the node's error is only about these fields. */
function issuesIn(error: unknown, fields: readonly DescribedField[]): Issues | undefined {
  if (!(error instanceof ClientError)) return undefined;
  if (error.code === 'RowExists') return new Map([['id', 'A row with this id exists.']]);
  const issues = new Map<string, string>();
  for (const { field, message } of listedIn(error)) {
    const found = fields.find(({ description }) => description.name === field || description.storedName === field);
    if (found === undefined) return undefined;
    issues.set(found.description.name, sentenceOf(message));
  }
  return issues.size === 0 ? undefined : issues;
}

/** The refusal of a schema's rule lists its issues only as text: "…: title: too long; due: …." */
function listedIn({ message, facts }: ClientError): readonly RowIssue[] {
  if (Array.isArray(facts['issues'])) return facts['issues'] as readonly RowIssue[];
  const text = /Invalid row for .+?: (.+)$/s.exec(message)?.[1];
  return (text?.split('; ') ?? []).map((part) => {
    const [field = '', ...rest] = part.split(': ');
    return { field, message: rest.join(': ') };
  });
}
