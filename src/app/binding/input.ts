/** Converts between a form control and the draft of a field (draft.ts), for all frameworks. */
import { inForm } from '../collections/schema/conversion.ts';
import type { Column } from '../collections/schema/definition.ts';
import { isSame } from '../collections/schema/equality.ts';
import { isValid, readingOf } from '../collections/schema/validation.ts';
import type { Control } from './control.ts';
import { isDateType, momentFrom, momentOf, textOfMoment } from './dates.ts';
import type { Draft, Shown } from './draft.ts';

export type FormControl = HTMLInputElement | HTMLTextAreaElement | HTMLSelectElement;

const NO_DATE = 'expected a date';

// ---------------------------------------------------------------- from the draft to the control

/** Returns the `value` of a control of this type. */
export function textOf({ value, text }: Shown, type?: string): string {
  const moment = value instanceof Date || isDateType(type) ? momentOf(value) : undefined;
  if (text !== undefined || moment !== undefined) return text ?? textOfMoment(moment!, type);
  return ['string', 'number', 'boolean'].includes(typeof value) ? String(value) : '';
}

/** Returns the chosen options if the field holds several, also before its row has arrived. */
export function textsOf({ column }: Draft, { value }: Shown): string[] | undefined {
  if (Array.isArray(value)) return value.map(String);
  return value === undefined && (column.type === 'set' || (isValid(column, []) && !isValid(column, '')))
    ? []
    : undefined;
}

/** Returns true if the radio button or checkbox that stands for `option` is checked. */
export const isChosen = ({ value }: Shown, option: unknown): boolean =>
  Array.isArray(value) ? value.some((each) => isSame(each, option)) : isSame(value, option);

/** Makes the element show the draft. It leaves an equal text alone, because assigning one erases a half-typed number or date. */
export function show(draft: Draft, element: FormControl): void {
  const shown = draft.shown.get();
  const text = textOf(shown, element.type);
  if (element.type === 'checkbox') (element as HTMLInputElement).checked = shown.value === true;
  else if (element.type === 'select-multiple') {
    const texts = textsOf(draft, shown) ?? [];
    for (const option of Array.from((element as HTMLSelectElement).options))
      option.selected = texts.includes(option.value);
  } else if (element.value !== text) element.value = text;
}

/** A `<select>` can take a value only once it has that option. Returns a function that stops the calls. */
export function onOptions(element: FormControl, changed: () => void): () => void {
  if (element.localName !== 'select') return () => {};
  const options = new MutationObserver(changed);
  options.observe(element, { childList: true, subtree: true });
  return () => options.disconnect();
}

// ---------------------------------------------------------------- from the control to the draft

/** Makes the control's content the draft, in the type of the field. */
export function enter(draft: Draft, control: Control): void {
  draft.use(control);
  const { type, value: text } = control;
  if (type === 'checkbox') return draft.set(control.checked);
  if (type === 'select-multiple') return enterOptions(draft, control as HTMLSelectElement);
  const column = inForm('shown', draft.column);
  const isBad = control.validity?.badInput === true;
  if (isDateType(type)) {
    if (isBad) return draft.set(undefined, text, NO_DATE);
    if (text !== '')
      return draft.set(dateFor(column, text, momentFrom(text, type, momentOf(draft.stored.get()))), text);
  } else if (type === 'number' || typeof draft.stored.get() === 'number' || wantsNumber(column, text)) {
    const number = text.trim() === '' ? undefined : Number(text);
    const isNumber = !isBad && (number === undefined ? !hasDefault(draft.column) : Number.isFinite(number));
    return draft.set(number, text, isNumber ? undefined : 'expected a number');
  }
  if (/^(?:true|false)$/.test(text) && !isValid(column, text)) return draft.set(text === 'true', text);
  draft.set(orCleared(draft, text), text);
}

/** The control has lost the focus. A date input sends no event when its last part is cleared, because its value stays empty. */
export function leave(draft: Draft, control?: Control): void {
  if (draft.shown.get().issue === NO_DATE && control?.validity?.badInput === false) enter(draft, control);
  draft.blur();
}

/** Checks or unchecks the radio button or checkbox that stands for `option`. */
export function choose(draft: Draft, option: unknown, control: Control): void {
  draft.use(control);
  if (control.type === 'radio') return draft.set(option);
  const others = itemsOf(draft).filter((each) => !isSame(each, option));
  draft.set(control.checked === true ? [...others, option] : others);
}

function enterOptions(draft: Draft, select: HTMLSelectElement): void {
  const texts = Array.from(select.selectedOptions, ({ value }) => value);
  const { column } = draft;
  const fits = (item: unknown): boolean => isValid(inForm('shown', column), column.type === 'set' ? item : [item]);
  const itemOf = (text: string): unknown =>
    itemsOf(draft).find((each) => String(each) === text) ?? (!fits(text) && fits(Number(text)) ? Number(text) : text);
  draft.set(withUnoffered(draft, texts.map(itemOf), select));
}

export function itemsOf(draft: Draft): readonly unknown[] {
  const { value } = draft.shown.get();
  return Array.isArray(value) ? value : [];
}

/** Adds the items for which the select has no option. The user cannot have removed those. */
export function withUnoffered(draft: Draft, items: readonly unknown[], { options }: HTMLSelectElement): unknown[] {
  const known = [...Array.from(options, ({ value }) => value), ...items.map(String)];
  return [...items, ...itemsOf(draft).filter((each) => !known.includes(String(each)))];
}

/** An empty control clears an optional field, unless the field can hold the empty value itself. */
export function orCleared({ column }: Draft, value: unknown): unknown {
  const isEmpty = (value === '' || value === null) && !isValid(inForm('shown', column), value);
  if (!isEmpty) return value;
  if (isValid(column, undefined) && !hasDefault(column)) return undefined;
  return isValid(inForm('shown', column), null) ? null : value;
}

/** Writing undefined would store the default, which an empty input does not show. */
const hasDefault = (column: Column): boolean => readingOf(column, undefined)?.output !== undefined;

/** A text without a zone would be another moment in each zone, so it is stored only in a field of text. */
function dateFor(column: Column, text: string, moment: Date): unknown {
  if (typeof readingOf(column, text)?.output === 'string' || Number.isNaN(+moment)) return text;
  return [moment, moment.toISOString(), +moment].find((each) => isValid(column, each)) ?? text;
}

/** A validator does not tell its type, so a field without a value is tried with a few numbers. */
function wantsNumber(column: Column, text: string): boolean {
  if (isValid(column, text)) return false;
  return [Number(text), 0, 1, 100, Number.MAX_SAFE_INTEGER].some((number) => {
    const output = readingOf(column, number)?.output;
    return output !== undefined && typeof output !== 'string' && !(output instanceof Date);
  });
}
