/**
 * Converts a described field to the text of its control, and back. The description chooses the control. A stored value that
 * this control would change, such as a number in a text field, is edited as JSON instead.
 *
 * A field is *described* if the app's published schema lists it. src/core/schema/description.ts defines the properties
 * of a description. A *backfill* is the app's way to give a value to rows that lack one
 * (src/app/collections/writing/backfill.ts).
 */
import { fromJson, parseJson, toJson, type Value } from '../../../../api/client/index.ts';
import type { DescribedField } from '../../../../core/schema/described-field.ts';
import type { FieldDescription } from '../../../../core/schema/description.ts';
import { hasKind } from '../../../../core/schema/value-types.ts';
import { draftOf, escaped } from '../../text.ts';
import { valueOfDraft } from '../drafts.ts';

/** `lines` is a set of texts, one on each line. */
export type Control = 'text' | 'reference' | 'choice' | 'date' | 'number' | 'bigint' | 'lines' | 'json';

export interface FieldDraft {
  readonly control: Control;
  readonly text: string;
}

export const jsonOf = (value: Value): string => escaped(JSON.stringify(toJson(value)));

/** Returns all values of the field, if its description lists them. */
export function choicesOf({ accepts }: FieldDescription): Value[] | undefined {
  if (accepts === 'any') return undefined;
  const all = accepts.map(
    ({ kind, choices }) => choices ?? (kind === 'boolean' ? [true, false] : kind === 'null' ? [null] : undefined),
  );
  return all.includes(undefined) ? undefined : (all.flat() as Value[]);
}

const CONTROLS: Readonly<Record<string, Control>> = {
  string: 'text',
  date: 'date',
  number: 'number',
  bigint: 'bigint',
};

function controlOf(description: FieldDescription, value: Value | undefined): Control {
  const { type, accepts, reference } = description;
  if (type === 'counter' || type === 'stock') return 'number';
  if (reference !== undefined) return 'reference';
  if (type === 'register' && choicesOf(description) !== undefined) return 'choice';
  // Only a value can tell the type of `field<T>()` or `set<T>()`.
  const samples = type === 'set' ? (value as readonly Value[]) : [value];
  const kinds =
    accepts === 'any'
      ? samples.map((each) => (each instanceof Date ? 'date' : typeof each))
      : accepts.map(({ kind }) => kind);
  const control = CONTROLS[[...new Set<string>(kinds)].filter((kind) => kind !== 'null').join()] ?? 'json';
  if (type !== 'set') return control;
  return control === 'text' ? 'lines' : 'json';
}

/** `value` is the stored one, or else the default. */
export function fieldDraftOf({ description }: DescribedField, value: Value | undefined): FieldDraft {
  const control = controlOf(description, value);
  if (value === undefined) return { control, text: '' };
  const text = textOf(control, value);
  return text === undefined ? { control: 'json', text: jsonOf(value) } : { control, text };
}

const isLine = (value: Value): boolean =>
  value !== '' && draftOf(value).format === 'text' && !(value as string).includes('\n');

/** Returns undefined if the control cannot hold the value. */
function textOf(control: Control, value: Value): string | undefined {
  if (control === 'choice' || control === 'json') return jsonOf(value);
  if (value === null || value === '') return '';
  switch (control) {
    case 'text':
      return draftOf(value).format === 'text' ? (value as string) : undefined;
    case 'reference':
      return isLine(value) ? (value as string) : undefined;
    case 'date':
      return value instanceof Date
        ? /^(\d{4}-.*?T\d\d:\d\d.*?)(?::00\.000|\.000)?Z$/.exec(value.toISOString())?.[1]
        : undefined;
    case 'lines':
      return (value as readonly Value[]).every(isLine) ? (value as readonly string[]).join('\n') : undefined;
    default:
      return typeof value === control ? String(value as number) : undefined;
  }
}

/** Returns the value to store, or undefined for none. Throws what to tell the user. */
export function valueOfField(field: DescribedField, draft: FieldDraft): Value | undefined {
  const { type } = field.description;
  const value = draft.text === '' ? emptyValue(field, draft) : parse(draft);
  if (type === 'set' && !Array.isArray(value)) throw new Error('Enter a JSON array, such as ["a", "b"].');
  for (const each of type === 'set' ? (value as readonly Value[]) : [value]) {
    const { issue } = field.toShown(each);
    if (issue !== undefined) throw new Error(sentenceOf(issue));
  }
  return value;
}

export const sentenceOf = (issue: string): string =>
  issue.charAt(0).toUpperCase() + issue.slice(1).replace(/\.?$/, '.');

/** Where the app stores a value for an emptied field, this does too. A backfill would fill a deleted one again. */
function emptyValue(field: DescribedField, { control }: FieldDraft): Value | undefined {
  const { type, accepts, shows, isRequired, isClearable, defaultValue, hasVaryingDefault } = field.description;
  if (type !== 'register') return type === 'set' ? [] : 0;
  const none = isClearable ? null : undefined;
  if (!isRequired && !hasVaryingDefault && defaultValue === undefined) return none;
  if (accepts !== 'any' && hasKind(accepts, 'null')) return null;
  if (isRequired) return undefined;
  // Without a value, the app would show the default again.
  if (control === 'text') return '';
  if (hasVaryingDefault) throw new Error('Enter a value. Otherwise each device would compute its own default.');
  const canStoreDefault = shows === undefined && field.toShown(defaultValue).issue === undefined;
  return canStoreDefault ? defaultValue : none;
}

function parse({ control, text }: FieldDraft): Value {
  if (control === 'text' || control === 'reference') return text;
  if (control === 'lines') return text.split('\n').filter((line) => line !== '');
  if (control === 'number' || control === 'bigint') return valueOfDraft({ kind: control, text });
  if (control === 'date') {
    const date = new Date(`${text}Z`);
    if (Number.isNaN(date.getTime())) throw new Error('Enter a complete date and time.');
    return date;
  }
  try {
    return fromJson(parseJson(text));
  } catch (error) {
    throw error instanceof SyntaxError ? new Error('Enter JSON. Text needs quotes, as in "tea".') : error;
  }
}
