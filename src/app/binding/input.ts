/** Converts between a form control and the draft of a field (draft.ts), for all frameworks. */
import { inForm } from '../collections/schema/conversion.ts';
import type { Column } from '../collections/schema/definition.ts';
import { isValid, readingOf } from '../collections/schema/validation.ts';
import type { Draft, Shown } from './draft.ts';

/** An `<input>`, `<textarea>` or `<select>`. */
export interface Control {
  readonly value: string;
  readonly type?: string;
  readonly checked?: boolean;
  readonly validity?: { readonly badInput: boolean };
}

/** Returns the `value` of a control. */
export const textOf = ({ value, text }: Shown): string =>
  text ?? (typeof value === 'string' || typeof value === 'number' ? String(value) : '');

/** Makes the control's content the draft, as a text, a number or a boolean. */
export function enter(draft: Draft, control: Control): void {
  if (control.type === 'checkbox') return draft.set(control.checked);
  const { column } = draft;
  const text = control.value;
  const isNumber =
    control.type === 'number' || typeof draft.stored.get() === 'number' || wantsNumber(inForm('shown', column), text);
  if (!isNumber) return draft.set(text, text);
  const number = text.trim() === '' ? undefined : Number(text);
  // Writing undefined would store the default, which an empty input does not show.
  const isBad =
    control.validity?.badInput === true || (number === undefined ? hasDefault(column) : !Number.isFinite(number));
  draft.set(number, text, isBad ? 'expected a number' : undefined);
}

const hasDefault = (column: Column): boolean => readingOf(column, undefined)?.output !== undefined;

/** A validator does not tell its type, so a field without a value is tried with a few numbers. */
function wantsNumber(column: Column, text: string): boolean {
  if (isValid(column, text)) return false;
  return [Number(text), 0, 1, 100, Number.MAX_SAFE_INTEGER].some((number) => {
    const reading = readingOf(column, number);
    return reading !== undefined && typeof reading.output !== 'string';
  });
}
