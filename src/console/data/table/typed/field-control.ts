/**
 * The form control of a described field, with its hint or its error below it.
 *
 * A field is *described* if the app's published schema lists it. src/core/schema/description.ts defines the properties
 * of a description. A *draft* is the kind of control and its text (field-drafts.ts).
 */
import type { VNode } from 'preact';
import { useId } from 'preact/hooks';
import type { DescribedCollection } from '../../../../core/schema/catalog.ts';
import type { DescribedField } from '../../../../core/schema/described-field.ts';
import { nameOfType } from '../../../../core/schema/value-types.ts';
import { html } from '../../../html.ts';
import { usePoll } from '../../../poll.ts';
import { useSession } from '../../../session.ts';
import { plainText } from '../drafts.ts';
import { listingOf, titleOf } from '../rows.ts';
import { choicesOf, type FieldDraft, jsonOf, sentenceOf } from './field-drafts.ts';

interface FieldControlProps {
  readonly collection: DescribedCollection;
  readonly field: DescribedField;
  readonly label: string;
  readonly draft: FieldDraft;
  readonly issue: string | undefined;
  readonly onDraft: (draft: FieldDraft) => void;
}

/** The text of a date that is typed in part. The browser gives '' for it, which would remove the value. */
const INCOMPLETE = '?';
const SUGGESTIONS_MAX = 100;

export function FieldControl(props: FieldControlProps): VNode {
  const { field, label, draft, issue, onDraft } = props;
  const id = useId();
  const onInput = (event: Event): void => {
    const { value, validity } = event.currentTarget as HTMLInputElement;
    const text = validity.badInput ? INCOMPLETE : value;
    if (text !== draft.text) onDraft({ ...draft, text });
  };
  const attributes = {
    'aria-label': label,
    'aria-describedby': id,
    'aria-invalid': issue !== undefined,
    'aria-required': field.description.isRequired,
    value: draft.control === 'date' && draft.text === INCOMPLETE ? '' : draft.text,
    onInput,
    // A part of a date causes no input event.
    onKeyUp: onInput,
  };
  return html`${controlOf(props, attributes)}
    <span id=${id} class="small ${issue ? 'field-issue' : 'muted'}" role=${issue && 'alert'}>${issue ?? hintOf(field, draft)}</span>`;
}

function controlOf({ collection, field: { description }, draft }: FieldControlProps, attributes: object): VNode {
  const { control, text } = draft;
  if (control === 'date') return html`<input type="datetime-local" step="any" ...${attributes} />`;
  if (control === 'number' || control === 'bigint') return html`<input class="mono" ...${attributes} />`;
  if (control === 'reference')
    return html`<${ReferenceInput} prefix="${collection.under}${description.reference?.collection}/" text=${text} attributes=${attributes} />`;
  if (control === 'choice') {
    const options = new Map(choicesOf(description)?.map((value) => [jsonOf(value), plainText(value)]));
    if (text !== '' && !options.has(text)) options.set(text, `${text} (invalid)`);
    return html`<select ...${attributes}>
      ${description.defaultValue === undefined && html`<option value="">No value</option>`}
      ${Array.from(options, ([value, name]) => html`<option value=${value}>${name}</option>`)}
    </select>`;
  }
  const lineCount = Math.min(8, text.split('\n').length + Math.floor(text.length / 48));
  return html`<textarea class=${control === 'json' ? 'mono' : ''} rows=${lineCount} autocapitalize="off" spellcheck=${false} ...${attributes} />`;
}

interface ReferenceInputProps {
  readonly prefix: string;
  readonly text: string;
  readonly attributes: object;
}

/** Suggests the first rows, which the browser filters by title and id, and the rows whose id begins with the text. */
function ReferenceInput({ prefix, text, attributes }: ReferenceInputProps): VNode {
  const { space } = useSession();
  const id = useId();
  const read = (start: string) => (signal: AbortSignal) =>
    listingOf(space, start, signal).read({ limit: SUGGESTIONS_MAX });
  // A token that cannot read those rows gets no suggestions.
  const first = usePoll(read(prefix), null).data;
  const typed = first?.next ? text : '';
  const more = usePoll(async (signal) => (typed === '' ? undefined : read(prefix + typed)(signal)), null, [typed]).data;
  const rows = [...(first?.items ?? []), ...(more?.items ?? [])].filter(({ key }) => !key.includes('/', prefix.length));
  const titles = new Map(rows.map((row) => [row.key.slice(prefix.length), titleOf(row)]));
  return html`<input class="mono" list=${id} autocomplete="off" autocapitalize="off" spellcheck=${false} ...${attributes} />
    <datalist id=${id}>${Array.from(titles, ([value, title]) => html`<option value=${value}>${title}</option>`)}</datalist>`;
}

function hintOf({ description }: DescribedField, { control }: FieldDraft): string {
  const { type, accepts, reference, shows } = description;
  if (type === 'counter' || type === 'stock') return 'The total. Saving applies the difference.';
  const expected = nameOfType(accepts);
  const hints: Partial<Record<FieldDraft['control'], string>> = {
    choice: '',
    date: 'Date and time in UTC.',
    reference: `The id of a row of ${reference?.collection}.`,
    lines: expected === 'text' || accepts === 'any' ? 'One on each line.' : `On each line: ${expected}.`,
    json: type === 'set' ? 'A JSON array, such as ["a", "b"].' : `As JSON: ${expected}. Text needs quotes.`,
  };
  const hint = hints[control] ?? (expected === 'text' || accepts === 'any' ? '' : sentenceOf(expected));
  return shows === undefined ? hint : `${hint} Enter the stored form, which the app may convert.`;
}
